// Drops the repeats among the events of a partition that this broker leads, and appends the rest.
// It lives for one leader epoch, and keeps this rule:
//
//   An event is a duplicate only if its record is committed, and is appended only if no record of
//   it is in the log or on its way there.
//
// Appends overlap, and only a copy of an event in flight waits for that event's outcome. If an
// outcome is unknown, all wait until the log has shown it. All wait too if the intake meets a
// gateway's own copy, which may still be uploading: the intake's later events would pass that.
//
//   behind ──the log's end is committed and read──▶ current
//   current ──an unknown outcome, such a copy, or new rules of the topic──▶ behind
import { assert } from '../../../base/assert.ts'
import { ErrorCode, errorName } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import { APPEND_MAX_MS } from '../../../broker/cluster-log/appends.ts'
import type { Staged } from '../../../broker/cluster-log/methods.ts'
import { hasCode } from '../../../broker/cluster-log/partition-lookup.ts'
import { within } from '../../../flow/backoff.ts'
import type { Appended } from '../../../ports/upstream.ts'
import { buildBatch } from '../../../record/builder.ts'
import type { Partition } from '../../../replication/partition.ts'
import {
  LABEL_AT,
  REMEMBERED_MS,
  recordOf,
  type Event,
  type Sighting,
  withKey,
} from '../core/record.ts'
import type { Identities } from '../core/identities.ts'
import type { Offer, Verdicts } from './methods.ts'
import { Recall, type EventDeps } from './recall.ts'

/** How long events wait for the log to be read, or for their copies. Senders wait 10 s at most. */
const WAIT_MS = 8_000

const nameOf = ({ identity }: Event): string =>
  String.fromCharCode.apply(null, identity.subarray(0, LABEL_AT) as unknown as number[])

/** Creates the error after which a broker looks for the leader again. */
export const notLeading = (): KafkaError =>
  new KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, 'The partition changes its leader: retry')

/** The events of one partition. */
export class EventFilter {
  readonly leader: Partition
  readonly identities: Identities
  readonly recall: Recall
  readonly #deps: EventDeps
  /** The time of the newest event that was stored with each number of partitions. */
  readonly #layouts = new Map<number, number>()
  /** The events in flight. `landed` resolves once the outcome has been noted. */
  readonly #inFlight = new Map<string, { landed: Promise<unknown>; isFromIntake: boolean }>()
  /** The rules for which the filter is current. A link may have appended under others. */
  #rules: Partition['rules'] | null = null
  #catchingUp: Promise<void> | null = null

  constructor(deps: EventDeps, leader: Partition, identities: Identities) {
    this.leader = leader
    this.identities = identities
    this.recall = new Recall(deps, leader, (sighting, isNew) => this.#note(sighting, isNew))
    this.#deps = deps
  }

  /**
   * Serves an offer. `admit` runs in the turn of the decision, and may throw. The record at the
   * offset `lost` does not count.
   */
  async offer(offer: Offer, admit: () => void, lost = -1): Promise<Verdicts> {
    const { clock } = this.#deps.ports
    const names = offer.events.map(nameOf)
    const untilMs = clock.monotonicMs() + WAIT_MS
    const obstacle = (): Promise<unknown> | undefined => this.#obstacle(names, offer.isFromIntake)
    for (let wait = obstacle(); wait !== undefined; wait = obstacle()) {
      await within(clock, untilMs - clock.monotonicMs(), wait)
      if (clock.monotonicMs() >= untilMs)
        throw new OperatingError('retry', 'The leader is still reading earlier events: retry')
    }
    admit()
    const nowMs = clock.wallMs()
    /** The index of each new event in the batch. */
    const indexes = new Map<string, number>()
    const fresh: Event[] = []
    const places = offer.events.map((event, at) => {
      const found = this.identities.find(event.identity, nowMs)
      const known = found === lost ? null : found
      if (known !== null || offer.isSearch) return { known, index: -1, isDuplicate: known !== null }
      const name = names[at] as string
      const isDuplicate = indexes.has(name)
      if (!isDuplicate) indexes.set(name, fresh.push(event) - 1)
      return { known, index: indexes.get(name) as number, isDuplicate }
    })
    const base = fresh.length === 0 ? 0 : await this.#store(offer, fresh, [...indexes.keys()])
    return {
      places: places.map(({ known, index, isDuplicate }) => {
        return { offset: known ?? base + index, isDuplicate }
      }),
      layouts: [...this.#layouts].flatMap(([n, atMs]) => (atMs + REMEMBERED_MS > nowMs ? n : [])),
    }
  }

  /** Repeats a failed read without an event, so that only an unbroken failure ends the patience. */
  async retry(): Promise<void> {
    if (!this.recall.hasFailed || this.#catchingUp !== null) return
    await this.#obstacle([])?.catch((error: unknown) => {
      if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
    })
  }

  /** Returns what must end before the events can be judged. */
  #obstacle(names: readonly string[], isFromIntake = false): Promise<unknown> | undefined {
    if (!this.recall.isLeading) throw notLeading()
    const copy = this.#inFlight.get(names.find((name) => this.#inFlight.has(name)) ?? '')
    if (isFromIntake && copy?.isFromIntake === false) this.#rules = null
    if (this.#rules !== this.leader.rules || this.#catchingUp !== null)
      return (this.#catchingUp ??= this.#catchUp().finally(() => (this.#catchingUp = null)))
    return copy?.landed
  }

  async #catchUp(): Promise<void> {
    const { leader } = this
    await Promise.all(Array.from(this.#inFlight.values(), ({ landed }) => landed))
    const { rules } = leader
    const deadlineMs = this.#deps.ports.clock.monotonicMs() + APPEND_MAX_MS
    try {
      const code = await new Promise<number>((resolve) =>
        leader.acknowledged(leader.offsets.logEnd, deadlineMs, resolve),
      )
      if (code !== 0) throw new KafkaError(code, errorName(code))
      await this.recall.catchUp()
    } catch (error) {
      if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
      if (!this.recall.isLeading) throw notLeading()
      // The drain would take a KafkaError for a rejection of the event.
      const text = `Cannot read the earlier events of ${leader.topic}: ${error.message}`
      throw new OperatingError('retry', text, error)
    }
    this.#rules = rules
  }

  /** Appends new events, and returns the offset of the first once they are committed. */
  #store(offer: Offer, events: readonly Event[], names: readonly string[]): Promise<number> {
    const { ports } = this.#deps
    const { partitions } = offer
    // The clocks of gateways decide neither how long an event is remembered nor when it expires.
    const storedMs = ports.clock.wallMs()
    const { compacted } = this.leader.rules
    const records = events.map((one) => recordOf(withKey(one, compacted), partitions, storedMs))
    this.#noteLayout(partitions, storedMs)
    const storing = this.#append(offer, buildBatch(records, {}, ports)).then(
      ({ baseOffset }) => {
        for (const [at, { identity }] of events.entries())
          this.#note({ identity, partitions, offset: baseOffset + at, storedMs }, true)
        return baseOffset
      },
      (error: unknown) => {
        if (!(error instanceof KafkaError)) this.#rules = null
        throw hasCode(error, ErrorCode.FENCED_LEADER_EPOCH) ? notLeading() : error
      },
    )
    const land = (): void => names.forEach((name) => this.#inFlight.delete(name))
    const flight = { landed: storing.then(land, land), isFromIntake: offer.isFromIntake }
    for (const name of names) {
      assert(!this.#inFlight.has(name), 'An event is in flight once')
      this.#inFlight.set(name, flight)
    }
    return storing
  }

  /** Appends in this epoch or not at all. The records of a diskless topic are uploaded first. */
  #append({ topicId, partition, isFromIntake }: Offer, batch: Uint8Array): Promise<Appended> {
    const { log } = this.#deps
    const target = { topicId, partition }
    const here = async ({ batch, isPlaceholder }: Staged): Promise<Appended> => {
      if (!this.recall.isLeading) throw notLeading()
      const options = { isPlaceholder, isFromIntake, leaderEpoch: this.recall.epoch }
      return log.appendHere(target, batch, options)
    }
    if (isFromIntake) return here({ batch, isPlaceholder: false })
    return log.write(target, batch, {}, (staged) => ({
      kind: 'single attempt',
      local: () => here(staged),
      remote: () => Promise.reject(notLeading()),
    }))
  }

  #note(sighting: Sighting, isNew: boolean): void {
    this.identities.add(sighting, this.#deps.ports.clock.wallMs(), isNew)
    this.#noteLayout(sighting.partitions, sighting.storedMs)
  }

  #noteLayout(partitions: number, storedMs: number): void {
    if (storedMs <= (this.#layouts.get(partitions) ?? 0)) return
    // Any writer can forge a header, so only the numbers that the topic may have had count.
    const topic = this.#deps.member.image().topicById(this.leader.topicId)
    if (partitions <= (topic?.partitions.size ?? 0)) this.#layouts.set(partitions, storedMs)
  }
}
