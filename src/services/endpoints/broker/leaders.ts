// The filters of the partitions that this broker leads. A filter opens with its first event, and
// ends with its leader epoch. All share one memory. At its limit the largest forgets its oldest
// events with a warning, because a repeat is a smaller harm than an event that is refused.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import { leaderOf } from '../../../broker/cluster-log/partition-lookup.ts'
import { within } from '../../../flow/backoff.ts'
import { FailureLog } from '../../../flow/failure-log.ts'
import { LogLimiter } from '../../../flow/log-limiter.ts'
import { Loop } from '../../../flow/loop.ts'
import type { Counter } from '../../../ports/telemetry.ts'
import { int32At } from '../../../record/header.ts'
import type { Partition } from '../../../replication/partition.ts'
import { Identities } from '../core/identities.ts'
import { MAY_REPEAT, type Event } from '../core/record.ts'
import { MEMORY_SETTING } from '../settings.ts'
import { EventFilter, notLeading } from './filter.ts'
import type { Offer, Verdicts } from './methods.ts'
import { findMissing } from './original.ts'

/** The pause between two looks for checkpoints that are due. */
const ROUND_MS = 1_000
/** A checkpoint may fail for this long without a warning, as while its new partition opens. */
const QUIET_MS = 5_000
/** A stopping broker gives its last checkpoints this long. */
const LEAVE_MS = 2_000
/** A table takes at most this share of the memory, so that little is forgotten at once. */
const TABLE_SHARE = 1 / 16

type Place = Verdicts['places'][number]

/** Names an event in the log. */
function fieldsOf({ topic, index: partition }: Partition, { headers }: Event): object {
  const text = (bytes?: Uint8Array | null): string =>
    new TextDecoder().decode(bytes?.subarray(0, 200))
  const label = (name: string): string => text(headers.find(({ key }) => text(key) === name)?.value)
  return { topic, partition, id: label('event-id'), type: label('event-type') }
}

/** The leaders' side of one broker. */
export class EventLeaders {
  readonly loop: Loop
  readonly #broker: Shared
  readonly #filters = new Map<Partition, EventFilter>()
  /** The time of the first failure since a partition's last checkpoint. */
  readonly #failedMs = new WeakMap<EventFilter, number>()
  readonly #bytesMax: number
  readonly #forgotten: Counter
  readonly #lookalikes: Counter
  readonly #repeatLines = new LogLimiter({ linesMax: 1_000 })
  readonly #warnings = new LogLimiter({ linesMax: 10 })
  readonly #failures: FailureLog

  constructor(broker: Shared) {
    const { clock, telemetry } = broker.ports
    this.#broker = broker
    this.#bytesMax = broker.settings.read.number(MEMORY_SETTING)
    this.#forgotten = telemetry.counter(
      'stratalog_events_forgotten_total',
      'Events of endpoints that were forgotten early for lack of memory.',
    )
    this.#lookalikes = telemetry.counter(
      'stratalog_events_lookalikes_total',
      'Webhooks that were taken for a repeat, but had another id, type or body.',
    )
    telemetry.gauge('stratalog_events_memory_bytes', 'Memory for the identities of events.', () =>
      this.#bytes(),
    )
    this.#failures = new FailureLog(telemetry, clock, {
      failing: 'cannot save the identities of events',
      recovered: 'the identities of events are saved again',
    })
    this.loop = new Loop(
      { clock, background: (name, work) => broker.supervisor.watch(name, work) },
      { name: 'save events', pauseMs: ROUND_MS, round: () => this.#round() },
    )
  }

  /** Serves `OFFER_EVENTS`. */
  async offer(offer: Offer): Promise<Verdicts> {
    const { member, log, partitions, ports } = this.#broker
    const count = (): number => member.image().topicById(offer.topicId)?.partitions.size ?? 0
    if (count() < offer.partitions) await log.fresh.catchUp()
    const found = leaderOf(partitions, offer)
    const leader = found instanceof Promise ? await found : found
    if (leader.pending !== null) await leader.pending
    if (!leader.isOpen) throw notLeading()
    const admit = (): void => {
      // A link may yet take back the records of a mirror, so it has no duplicates either.
      const { readOnly } = leader.rules
      if (readOnly !== undefined && !(readOnly.isDraining && offer.isFromIntake))
        throw new KafkaError(readOnly.code, readOnly.message ?? 'The topic is read-only')
      if (count() !== offer.partitions)
        throw new KafkaError(ErrorCode.INVALID_PARTITIONS, 'The topic has gained partitions')
    }
    admit()
    let filter = this.#filters.get(leader)
    if (filter?.recall.isLeading !== true) {
      const tableBytesMax = this.#bytesMax * TABLE_SHARE
      const budget = { tableBytesMax, reserve: (bytes: number) => this.#reserve(bytes) }
      const identities = new Identities(budget, int32At(ports.crypto.randomBytes(4), 0))
      this.#filters.set(leader, (filter = new EventFilter(this.#broker, leader, identities)))
    }
    const verdicts = await filter.offer(offer, admit)
    if (!verdicts.places.some(({ isDuplicate }) => isDuplicate)) return verdicts
    const places = await Promise.all(
      verdicts.places.map((place, at) =>
        this.#confirm(filter, { ...offer, events: [offer.events[at] as Event] }, place, admit),
      ),
    )
    return { ...verdicts, places }
  }

  /** Stores a repeat whose record is lost. Reports one that the sender may have meant as news. */
  async #confirm(
    filter: EventFilter,
    single: Offer,
    place: Place,
    admit: () => void,
  ): Promise<Place> {
    if (!place.isDuplicate) return place
    const [{ leader }, { offset }, event] = [filter, place, single.events[0] as Event]
    const fields = { ...fieldsOf(leader, event), offset }
    const { isLost = false, why } = (await findMissing(this.#broker, leader, offset)) ?? {}
    const { clock, telemetry } = this.#broker.ports
    const admits = (text = ''): boolean =>
      this.#repeatLines.admits(clock.monotonicMs(), text + JSON.stringify(fields))
    if (isLost) {
      if (admits(why)) telemetry.log('warn', MAY_REPEAT, { ...fields, why })
      return (await filter.offer(single, admit, offset)).places[0] as Place
    }
    if (why !== undefined && admits(why))
      telemetry.log('warn', 'webhook repeats an event whose record is missing', { ...fields, why })
    if (!filter.identities.hasOtherLabel(event.identity)) return place
    this.#lookalikes.value++
    if (admits()) telemetry.log('warn', 'webhook differs from its first delivery', fields)
    return place
  }

  /** Saves all events, because their records may be gone before the next leader reads them. */
  async leave(): Promise<void> {
    const saving = this.loop.close().then(() => this.#round(true))
    this.#broker.supervisor.watch(
      'save the last events',
      saving.then(() => undefined),
    )
    await within(this.#broker.ports.clock, LEAVE_MS, saving)
  }

  #bytes(): number {
    return [...this.#filters.values()].reduce((sum, { identities }) => sum + identities.bytes, 0)
  }

  #reserve(bytes: number): void {
    const { clock, telemetry } = this.#broker.ports
    for (const [leader, filter] of this.#filters) if (!filter.recall.isLeading) this.#drop(leader)
    while (this.#filters.size > 0 && this.#bytes() + bytes > this.#bytesMax) {
      const { leader, identities } = [...this.#filters.values()].reduce((largest, next) =>
        next.identities.bytes > largest.identities.bytes ? next : largest,
      )
      const dropped = identities.dropOldest()
      if (dropped === undefined) return
      this.#forgotten.value += dropped.count
      const { topic, index: partition } = leader
      if (!this.#warnings.admits(clock.monotonicMs(), topic)) continue
      const hours = ((clock.wallMs() - dropped.newestMs) / 3_600_000).toFixed(1)
      const why = `events are forgotten after ${hours} hours: raise ${MEMORY_SETTING}`
      telemetry.log('warn', MAY_REPEAT, { topic, partition, why })
    }
  }

  #drop(leader: Partition): void {
    this.#filters.delete(leader)
    this.#failures.clear(leader)
  }

  async #round(isLast = false): Promise<number> {
    let pauseMs = ROUND_MS
    for (const [leader, filter] of this.#filters) {
      if (this.loop.isClosed && !isLast) break
      if (!filter.recall.isLeading) {
        this.#drop(leader)
        continue
      }
      if (!isLast) this.#broker.supervisor.watch('read events', filter.retry())
      filter.identities.expire(this.#broker.ports.clock.wallMs())
      try {
        if (await filter.recall.save(isLast)) pauseMs = 0
        this.#failedMs.delete(filter)
        this.#failures.clear(leader)
      } catch (error) {
        if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
        if (!filter.recall.isLeading || this.#broker.log.waits.isClosed) continue
        const nowMs = this.#broker.ports.clock.monotonicMs()
        const failedMs = this.#failedMs.get(filter) ?? nowMs
        this.#failedMs.set(filter, failedMs)
        if (nowMs - failedMs < QUIET_MS && !isLast) continue
        const failure = new OperatingError('retry', error.message, error)
        this.#failures.report(leader, failure, { topic: leader.topic, partition: leader.index })
      }
    }
    return pauseMs
  }
}
