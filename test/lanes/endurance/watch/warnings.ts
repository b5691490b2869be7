// Finds the warnings and errors that no injected fault explains. A fault explains only the messages
// that are listed for its kind, and only from its start until shortly after the site has healed.
import type { Fault } from '../faults.ts'

/** Leadership returns to a broker up to this long after it is healthy. */
const AFTERMATH_MS = 45_000

/** Workers reject some jobs, segments go cold minutes before their end, and requests have keys. */
const ON_PURPOSE = [
  'share group gave up records and kept them',
  'a cold class costs more than it saves',
  'a partition forgets producers early',
]
const LINK = 'a link has a problem'
const SOURCE_AWAY = [`${LINK}: unready`, `${LINK}: unreachable`]
/** A paused process leaves its TLS handshakes unfinished. */
const HANDSHAKE = 'connection rejected'
const CUT = 'the cut for restores is not advancing'
const REPEAT = 'webhook repeats an event whose record is missing'

const BROKER_AWAY = [
  'cannot reach a broker',
  'fenced a broker',
  'this broker is fenced',
  'cannot write to the audit topic',
  'cannot save the identities of events',
  'replication has stalled and starts again',
  // A starting broker serves before it has reached the store.
  ...['cannot archive', 'cannot upload a pack', 'cannot update a replica'],
  HANDSHAKE,
  ...['group', 'transaction', 'share-state'].flatMap((log) => [
    `${log}.append-failed`,
    `${log}.load-failed`,
  ]),
  ...SOURCE_AWAY,
  CUT,
]
const NO_QUORUM = [
  ...BROKER_AWAY,
  'no controller',
  'cannot register with the controller',
  'partitions cannot accept writes',
  'cannot load the access rules',
  'cannot write dead letters',
]
const DAMAGE = [
  ...BROKER_AWAY,
  'a damaged file was rewritten',
  'a segment is damaged',
  'a segment was repaired',
  'a replica is incomplete',
  'the data directory is damaged',
  'the metadata log is damaged and is copied again',
  'replicas may be incomplete until they catch up',
  'partition quarantined',
  'rebuilding a table index',
  'cannot update a table index',
  'cannot read',
]
const STORE_AWAY = [
  'cannot archive',
  'cannot read',
  'cannot upload a pack',
  'cannot collect packs',
  'cannot write the order of diskless topics',
  'cannot remove archives of deleted topics',
  'cannot update an Iceberg table',
  `${REPEAT}: unreadable`,
  ...SOURCE_AWAY,
  CUT,
]

const EXPLAINED: Readonly<Record<Fault['kind'], readonly string[]>> = {
  // The first requests of the clients create the coordinators, which delays the link's cut.
  start: ['waiting for other brokers', ...SOURCE_AWAY],
  'kill a broker': BROKER_AWAY,
  'kill two brokers': NO_QUORUM,
  'restart a broker': BROKER_AWAY,
  // A leader that wakes up finds its writes stalled, before it learns of its successor.
  'pause a broker': [...BROKER_AWAY, 'partitions cannot accept writes'],
  'kill a client side': SOURCE_AWAY,
  'pause a client side': [...SOURCE_AWAY, HANDSHAKE],
  'damage a file': DAMAGE,
  'store is down': STORE_AWAY,
  'store has errors': STORE_AWAY,
  'store is slow': STORE_AWAY,
  'lose the east': [
    ...SOURCE_AWAY,
    'rebuilding a table index',
    // The bucket lacks its secret, until the files are applied again.
    'push stopped',
    'starting without the configured peers',
    'a transaction was aborted at an offset gap',
  ],
}

/** A line of a log, with the level `warn` or above. */
export interface Warning {
  readonly atMs: number
  readonly message: string
  readonly line: string
}

/** Returns the warnings in the log of a broker or gateway. */
export function warningsOf(log: string): Warning[] {
  return log
    .split('\n')
    .filter((line) => /^\{.*"level":"(warn|error|fatal)"/.test(line))
    .map((line) => {
      const fields = JSON.parse(line) as Fields
      return { atMs: Date.parse(fields.time), message: messageOf(fields), line }
    })
}

type Fields = Record<'time' | 'event' | 'kind' | 'why', string>

/** Adds the cause to an event of which a fault explains only some causes. */
function messageOf({ event, kind, why }: Fields): string {
  if (event === LINK) return `${event}: ${kind}`
  return event === REPEAT && why.includes('s3://') ? `${event}: unreadable` : event
}

/** Other damage must leave the audit files whole. */
const explainedBy = ({ kind, path }: Fault): readonly string[] =>
  path?.startsWith('audit/') ? [...EXPLAINED[kind], 'audit files lack entries'] : EXPLAINED[kind]

/** Whether one of the faults explains a warning. */
export const isExplained = ({ atMs, message }: Warning, faults: readonly Fault[]): boolean =>
  ON_PURPOSE.includes(message) ||
  faults.some(
    (one) =>
      one.fromMs <= atMs && atMs <= one.toMs + AFTERMATH_MS && explainedBy(one).includes(message),
  )
