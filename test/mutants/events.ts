// Deliberate bugs in the storing of events. The seeds of test/simulator/events must find the first
// table, and a directed scenario each of the second. The simulator lane checks that.
import type { DirectedMutant } from './directed.ts'
import type { Mutant } from './load.ts'

const bug = (file: string, find: string, replace = 'false'): Mutant => [
  { file: `src/services/endpoints/${file}.ts`, find, replace },
]
const rare = (scenario: string, ...edit: Parameters<typeof bug>): DirectedMutant => ({
  scenario,
  edits: bug(...edit),
})
const [FILTER, RECALL, SERVICE] = ['broker/filter', 'broker/recall', 'broker/service']
const SEND = 'routes/send'

/** The mutants of the simulation, by name. */
export const EVENT_MUTANTS: Readonly<Record<string, Mutant>> = {
  'event-ignores-copy-in-flight': bug(FILTER, 'this.#inFlight.set(name, flight)', 'void flight'),
  'event-ignores-copy-in-batch': bug(FILTER, 'indexes.has(name)'),
  'leader-skips-log-after-checkpoint': bug(RECALL, 'while (to < end)', 'while (false)'),
  'leader-skips-checkpointed-events': bug(RECALL, 'of own.sightings', 'of []'),
  'event-ignores-earlier-layouts': bug(SERVICE, 'earlier.length > 0'),
  'drain-appends-repeats': bug(SERVICE, 'if (!this.#isOffered) {', 'if (true) {'),
}

/** The mutants of directed scenarios, by name. */
export const RARE_EVENT_MUTANTS: Readonly<Record<string, DirectedMutant>> = {
  'event-expires-early': rare('An event is remembered for', 'core/record', '8 * 86', '6 * 86'),
  'leader-reads-bodies': rare('A new leader reads', RECALL, 'saved.to >= 0'),
  'event-ends-with-record': rare(
    'An event is remembered beyond',
    RECALL,
    'of own.sightings',
    'of []',
  ),
  'event-is-forgotten-silently': rare('Events that expire before', RECALL, 'missing > 0'),
  'gone-events-cause-no-warning': rare('A leader without checkpoints', RECALL, 'promised > 0'),
  'lost-segment-refuses-for-ever': rare(
    'A lost segment refuses',
    RECALL,
    '< PATIENCE_MS',
    '< Infinity',
  ),
  'two-faults-count-as-one': rare('Two short faults', FILTER, '!this.recall.hasFailed', 'true'),
  'recall-holds-the-thread': {
    scenario: 'A leader lets other work run',
    edits: [{ file: 'src/broker/cluster-log/scan.ts', find: 'await nextTurn(clock)', replace: '' }],
  },
  'events-take-any-memory': rare(
    'A full memory',
    'broker/leaders',
    'this.#bytes() + bytes > this.#bytesMax',
  ),
  'unknown-outcome-counts-as-failure': rare(
    'An event whose append has timed out',
    FILTER,
    'if (!(error instanceof KafkaError)) this.#rules',
    'if (false) this.#rules',
  ),
  'filter-reads-unsettled-log': rare(
    'An event whose append has timed out',
    FILTER,
    'leader.offsets.logEnd',
    'leader.offsets.highWatermark',
  ),
  'leader-takes-old-layout': rare(
    'A leader refuses events for fewer',
    'broker/leaders',
    'count() !== offer.partitions',
  ),
  'offline-partition-refuses-all': rare(
    'An offline partition',
    SERVICE,
    'hasCode(error, ...OFFLINE)',
  ),
  'offline-partition-is-forgotten': rare(
    'A repeat is found once',
    SERVICE,
    'lastingMs: OFFLINE_MS',
    'lastingMs: Infinity',
  ),
  'storage-fault-refuses-event': rare(
    'An event goes to the intake if',
    'routes/store',
    '!isAway',
    'true',
  ),
  'event-overtakes-intake': rare('An event does not overtake', SERVICE, 'tiering?.mayBeBehind'),
  'intake-passes-late-copy': rare(
    'The intake keeps its order',
    FILTER,
    'copy?.isFromIntake === false',
  ),
  'event-overtakes-silently': rare(
    'An event that overtakes',
    SEND,
    'inbox && trailOf',
    'false && trailOf',
  ),
  'event-overtakes-own-intake': rare(
    'An event follows its gateway',
    'routes/store',
    'event.key !== null',
  ),
  'new-gateway-ignores-intake': rare(
    "An event follows into the intake after its gateway's",
    SEND,
    'receipt === null ?',
    'receipt == null ?',
  ),
  'failed-look-counts-as-empty': rare('An event follows into an intake', SEND, 'receipt !== null'),
  'silent-store-counts-as-full': rare('A silent store', SEND, 'receipt !== null', 'true'),
  'events-follow-for-ever': rare(
    'Events leave a slow intake',
    'core/following',
    'elapsedMs < PERIOD_MS',
    'true',
  ),
  'order-costs-events': rare('The order of a key', 'routes/store', '(!isBehind)', '(true)'),
  'leader-refuses-keyless': rare(
    'An event without a key',
    FILTER,
    'withKey(one, compacted)',
    'one',
  ),
  'stop-forgets-events': rare('A clean stop', RECALL, '!isDue && !isLast', '!isDue'),
  'intake-skips-schema': rare('An event that its topic', 'routes/store', 'topic.isValidated'),
  'copy-counts-as-event': rare("A client's copy of an event", RECALL, 'producerId >= 0'),
  'copy-is-drained-as-event': rare(
    "A client's copy of an event",
    'declaration',
    'leaderEpoch(batchView, 0) === INTAKE_EVENT',
    'true',
  ),
  'events-ignore-level': rare(
    'A cluster below level 5',
    SERVICE,
    'return allowsHistory(',
    'return true || allowsHistory(',
  ),
  'checkpoint-outlives-loss': rare('An event of a lost disk', RECALL, 'rewinds, gaps,', 'rewinds,'),
  'event-outlives-skip': rare(
    'An event whose record an operator',
    'broker/leaders',
    'if (isLost)',
    'if (false)',
  ),
  'lost-record-hides-its-successor': rare(
    'An event whose record an operator',
    'core/identities',
    '?? -1) >= offset',
    '?? -1) >= 0',
  ),
  'checkpoint-outlives-lossy-failover': rare(
    'An event that an available topic loses',
    RECALL,
    'leader.mayLoseRecords',
  ),
  'checkpoint-outlives-rewind': rare('An event whose offset', RECALL, 'rewinds, gaps,', 'gaps,'),
  'mirror-reports-duplicates': rare(
    'An event follows a link',
    'broker/leaders',
    'readOnly !== undefined',
  ),
  'filter-overlooks-copied-events': rare(
    'An event follows a link',
    FILTER,
    'this.#rules !== this.leader.rules',
    'this.#rules === null',
  ),
}
