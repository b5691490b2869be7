// Drains the intake, which holds records that gateways accepted while no broker was reachable. The
// drain appends an object's batches, writes its receipt and only then deletes it. After an
// interruption it starts again, and producer sequences prevent duplicates. A busy log forgets
// producers, so the drain then first searches the log for the batches of the interrupted wave.
// It does the same for a batch whose gateway has had no response from a broker. A long backlog
// makes the log forget too, so the drain then searches for retries that have gone to a broker.
//
// A topic's objects are appended in waves, in order of arrival, which preserves each sender's
// order. A permanently rejected object is quarantined. A deferred object keeps its position.
//
//   pending ──appended──▶ receipt written ──▶ deleted
//   pending ──rejected──▶ quarantined ──▶ receipt written ──▶ deleted
import { Cache } from '../../base/collections/cache.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../base/errors.ts'
import { forEachConcurrent } from '../../flow/for-each.ts'
import { lazy } from '../../flow/lazy.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import type { Appended } from '../../ports/upstream.ts'
import * as header from '../../record/header.ts'
import { isInDoubt } from '../../record/named-producers.ts'
import { listAll } from '../bucket/bulk-operations.ts'
import { unmarkedView } from '../encryption/refusal.ts'
import {
  INTAKE_PREFIX,
  RECEIPTS_PREFIX,
  parseIntakeKey,
  receiptKey,
  rejectedKey,
} from './intake-keys.ts'
import type { IntakeBatch, IntakeRequest } from './intake-object.ts'
import { DeleteQueue } from './delete-queue.ts'
import { encodeReceipts, type CommittedRange, type Receipt } from './receipt.ts'
import { StoreOrder, continuesProducer, type OtherIntakes } from './store-order.ts'
import type { ListedIntake, ReadIntake, WavesDeps } from './waves.ts'

const wavesCode = lazy(() => import('./waves.ts'))

/** An appended batch. It has a `partition` other than -1 if a service has chosen that. */
type Placed = Appended & { readonly partition?: number }

/** Finds those batches in a topic's log that were appended since the wall time `sinceMs`. */
export type Finder = (
  batches: readonly IntakeBatch[],
  sinceMs: number,
) => Promise<ReadonlyMap<IntakeBatch, Appended>>

/** Dependencies of Drain. */
export interface DrainDeps extends Pick<WavesDeps, 'isMerged'> {
  readonly store: ObjectStore
  /** The broker's other stores, whose intakes may hold a producer's earlier requests. */
  readonly others?: readonly ObjectStore[]
  readonly clock: Pick<Clock, 'wallMs'>
  readonly crypto: Pick<Crypto, 'crc32c'>
  /** Whether this cluster still owns the bucket. If not, a newer life drains it. */
  isOurs(): Promise<boolean>
  /** The id that a topic has now. The objects under all of its ids keep one order. */
  present?(topicId: string): string
  /** Whether this broker drains the topic. Defaults to true. Other objects count as left. */
  drains?(topicId: string): boolean
  /**
   * Appends a batch to a topic, with the semantics of an Upstream. With `needsProducer`, it fails
   * with OPERATION_NOT_ATTEMPTED unless the log knows the batch's producer.
   */
  append(topicId: string, batch: IntakeBatch, needsProducer: boolean): Promise<Placed>
  /** A number that changes whenever another broker may have drained the topic. */
  tenure?(topicId: string): number
  /** Whether a service finds the repeats of a batch without its producer. */
  isRecalled?(batchView: Uint8Array): boolean
  /** Finds those batches in the log that were appended since the wall time `sinceMs`. */
  findAppended?(
    topicId: string,
    batches: readonly IntakeBatch[],
    sinceMs: number,
  ): Promise<ReadonlyMap<IntakeBatch, Appended>>
  /** Like `findAppended`, for all waves of one round. It reads each part of the log only once. */
  retryFinder?(topicId: string): Promise<Finder>
  /** Reports the rejected requests of an object, which the bucket keeps under `key`. */
  rejected?(key: string, count: number, why: string): void
}

/** The result of a round. */
export interface Drained {
  /** Numbers of committed and rejected requests. */
  readonly committed: number
  readonly rejected: number
  /** Number of objects left for a later round. */
  readonly left: number
}

/** Maximum number of objects per round. */
const ROUND_MAX = 10_000
const TOPIC_CONCURRENCY = 4
/** The least age up to which an out-of-order batch waits for its producer's earlier batches. */
const SEQUENCE_GAP_TIMEOUT_MS = 600_000

/** An interrupted wave has the oldest pending objects, and a new drain can split it in two. */
const DOUBTFUL_WAVES = 2
/** A round of so many batches displaces much of the log's memory of 10,000 producers. */
const BACKLOG_BATCHES = 2000
/** A gateway's clock may be this far ahead. */
const SKEW_MS = 60_000

/** Transient error codes. A later round retries the request. */
const TRANSIENT_CODES: ReadonlySet<number> = new Set([
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.REQUEST_TIMED_OUT,
  ErrorCode.BROKER_NOT_AVAILABLE,
  ErrorCode.NOT_ENOUGH_REPLICAS,
  ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  ErrorCode.KAFKA_STORAGE_ERROR,
  ErrorCode.THROTTLING_QUOTA_EXCEEDED,
])

/**
 * The outcome of a request. `later` means that earlier batches of its producer are missing, or that
 * its key in a table is full of siblings. `stopped` means that the topic is temporarily
 * unavailable.
 */
type Outcome = Receipt | 'later' | 'stopped'

/** The outcome of an object. */
interface ObjectOutcome {
  readonly committed: number
  readonly rejected: number
  readonly next: 'remove' | 'wait' | 'stop'
}

/** Maps each producer with a sequence gap to its first deferred sequence. */
type Deferred = Map<number, number>

/** The state of one topic during a round. */
interface TopicRound {
  readonly deferred: Deferred
  /** Null until an object continues a producer. */
  others: OtherIntakes | null
  /** The batches of the current wave that the search has found. */
  found: ReadonlyMap<IntakeBatch, Appended>
  /** Whether another drain may have begun the backlog. */
  readonly isResumed: boolean
  /** The number of batches up to the current wave. */
  batches: number
  findRetries?: Finder | undefined
}

const isDeferred = (deferred: Deferred, { bytes }: IntakeBatch): boolean =>
  header.baseSequence(bytes, 0) > (deferred.get(header.producerId(bytes, 0)) ?? Infinity)

function defer(deferred: Deferred, { bytes }: IntakeBatch): void {
  const producer = header.producerId(bytes, 0)
  deferred.set(
    producer,
    Math.min(deferred.get(producer) ?? Infinity, header.baseSequence(bytes, 0)),
  )
}

/** Drains the intake of one bucket. Rounds must not overlap. */
export class Drain {
  readonly #deps: DrainDeps
  readonly #order: StoreOrder
  /**
   * The appended batches that no receipt covers yet, by object, request and position. A busy log
   * forgets their producers while the store or another partition is unavailable.
   */
  readonly #appended = new Map<string, Map<number, Placed[]>>()
  /** The tenure of each topic whose last round has left no append in doubt. */
  readonly #certain = new Cache<string, number>({ entriesMax: ROUND_MAX })
  /** The wall time of each topic's last wave of a backlog. Retries before it may be forgotten. */
  readonly #backlogMs = new Cache<string, number>({ entriesMax: ROUND_MAX })
  /** The lowest topic id of the next round. It rotates so that a stuck topic starves no others. */
  #firstTopicId = ''

  constructor(deps: DrainDeps) {
    this.#deps = deps
    this.#order = new StoreOrder(deps.others ?? [], deps.clock)
  }

  /** Drains the appendable objects. A store error stops only its topic, and propagates. */
  async round(): Promise<Drained> {
    const waiting = await this.#listPending().catch((error: unknown) => {
      // A gateway may have left an object here, and a copy of it in another store.
      this.#certain.clear()
      throw error
    })
    const total = { committed: 0, rejected: 0, left: 0 }
    const byTopic = Map.groupBy(
      waiting,
      ({ name: { topicId } }) => this.#deps.present?.(topicId) ?? topicId,
    )
    this.#order.keep(new Set(waiting.map(({ name }) => name.topicId)))
    if (waiting.length === 0 || !(await this.#deps.isOurs())) return total
    const failures: unknown[] = []
    await forEachConcurrent([...byTopic], TOPIC_CONCURRENCY, async ([topicId, waiting]) => {
      if (this.#deps.drains?.(topicId) === false) {
        total.left += waiting.length
        return
      }
      const done = await this.#drainTopic(topicId, waiting).catch(
        (error: unknown) => void failures.push(error),
      )
      if (done === undefined) return
      total.committed += done.committed
      total.rejected += done.rejected
      total.left += done.left
    })
    if (failures.length > 0) throw failures[0]
    return total
  }

  /** Deletes receipts written before `beforeMs` by the store's clock. Returns their number. */
  async expireReceipts(beforeMs: number): Promise<number> {
    const { store } = this.#deps
    let count = 0
    for await (const { key, modifiedMs } of listAll(store, RECEIPTS_PREFIX)) {
      if (modifiedMs < 0 || modifiedMs >= beforeMs) continue
      if (count === 0 && !(await this.#deps.isOurs())) break
      await store.delete([key])
      count++
    }
    return count
  }

  async #listPending(): Promise<ListedIntake[]> {
    const waiting: ListedIntake[] = []
    const first = this.#firstTopicId
    this.#firstTopicId = ''
    for await (const { key, modifiedMs, size } of listAll(this.#deps.store, INTAKE_PREFIX)) {
      const name = parseIntakeKey(key)
      if (name === null || name.topicId < first) continue
      if (waiting.length === ROUND_MAX) {
        const fillsRound = waiting[0]?.name.topicId === name.topicId
        this.#firstTopicId = fillsRound ? `${name.topicId}~` : name.topicId
        break
      }
      waiting.push({ key, name, modifiedMs, size })
    }
    if (first === '' && this.#firstTopicId === '') {
      const keys = new Set(waiting.map(({ key }) => key))
      for (const key of this.#appended.keys()) if (!keys.has(key)) this.#appended.delete(key)
    }
    return waiting.length === 0 && first !== '' ? this.#listPending() : waiting.sort(byArrival)
  }

  /** Drains one topic wave by wave. Stops early if it is unavailable or waits for another store. */
  async #drainTopic(topicId: string, waiting: readonly ListedIntake[]): Promise<Drained> {
    const done = { committed: 0, rejected: 0, left: waiting.length }
    const tenure = this.#deps.tenure?.(topicId) ?? 0
    const isResumed = this.#certain.get(topicId) !== tenure
    const round: TopicRound = {
      deferred: new Map(),
      others: null,
      found: new Map(),
      isResumed,
      batches: 0,
    }
    let searches = isResumed ? DOUBTFUL_WAVES : 0
    let isCertain = true
    this.#certain.delete(topicId)
    const deleter = new DeleteQueue(this.#deps.store)
    const { wavesOf } = await wavesCode()
    for await (const whole of wavesOf(this.#deps, waiting)) {
      const continuing = whole.find(continuesProducer)
      if (continuing) round.others ??= await this.#order.look(continuing.name.topicId)
      const wave = round.others?.admit(whole) ?? whole
      const found = await this.#search(topicId, wave, round, searches > 0)
      isCertain = found !== 'stopped'
      if (found === 'stopped') break
      round.found = found ?? new Map()
      const settled = await Promise.allSettled(
        wave.map((object) => this.#drainObject(object, round)),
      )
      const outcomes = settled.map((result) =>
        result.status === 'fulfilled' ? result.value : null,
      )
      const finished = wave.filter((_, i) => outcomes[i]?.next === 'remove').map(({ key }) => key)
      deleter.add(finished)
      done.left -= finished.length
      for (const result of outcomes) {
        done.committed += result?.committed ?? 0
        done.rejected += result?.rejected ?? 0
      }
      for (const result of settled) if (result.status === 'rejected') throw result.reason
      if (found?.size === 0 && finished.length === wave.length) searches--
      const isHeld = wave.length < whole.length
      isCertain = !outcomes.some((result) => result?.next === 'stop') && !(isHeld && searches > 0)
      if (isHeld || !isCertain) break
    }
    if (isCertain) this.#certain.set(topicId, tenure)
    await deleter.flush()
    return done
  }

  /** Searches the log for a wave's pending batches: for all, for those in doubt, or for retries. */
  async #search(
    topicId: string,
    wave: readonly ReadIntake[],
    round: TopicRound,
    seeksAll: boolean,
  ): Promise<TopicRound['found'] | 'stopped' | null> {
    const batches = wave
      .flatMap(({ key, requests, storedReceipts }) =>
        (requests ?? []).flatMap((request, i) => {
          if ((storedReceipts[i] ?? PENDING).state !== 'pending') return []
          return request.filter((_, at) => this.#appended.get(key)?.get(i)?.[at] === undefined)
        }),
      )
      .filter(({ bytes }) => this.#deps.isRecalled?.(bytes) !== true)
    const { doubtful = [], others = [] } = Object.groupBy(batches, ({ bytes }) =>
      seeksAll || isInDoubt(bytes) ? 'doubtful' : 'others',
    )
    const sinceMs = Math.min(...wave.flatMap(({ requests, madeMs }) => (requests ? madeMs : [])))
    round.batches += batches.length
    if (round.batches >= BACKLOG_BATCHES) this.#backlogMs.set(topicId, this.#deps.clock.wallMs())
    const isBacklog =
      round.isResumed || sinceMs < (this.#backlogMs.get(topicId) ?? -Infinity) + SKEW_MS
    try {
      const found =
        doubtful.length === 0 ? null : await this.#deps.findAppended?.(topicId, doubtful, sinceMs)
      if (others.length === 0 || !isBacklog) return found ?? null
      round.findRetries ??= await this.#deps.retryFinder?.(topicId)
      return new Map([...(found ?? []), ...((await round.findRetries?.(others, sinceMs)) ?? [])])
    } catch (error) {
      if (isTransient(error)) return 'stopped'
      throw error
    }
  }

  /** Appends one object's requests and writes its receipts. */
  async #drainObject(object: ReadIntake, round: TopicRound): Promise<ObjectOutcome> {
    const { bytes, requests, name, storedReceipts } = object
    if (bytes === null) return { committed: 0, rejected: 0, next: 'remove' }
    const outcomes =
      requests === null ? [corruptReceipt(object)] : await this.#appendAll(object, requests, round)
    // The broker that took over may have written more complete receipts.
    if (this.#deps.drains?.(name.topicId) === false)
      return { committed: 0, rejected: 0, next: 'stop' }
    const receipts = outcomes.map((outcome) => (typeof outcome === 'string' ? PENDING : outcome))
    const changed = receipts.filter(
      ({ state }, i) => state !== (storedReceipts[i] ?? PENDING).state,
    )
    const rejected = changed.filter(({ state }) => state === 'rejected').length
    const { store } = this.#deps
    // Quarantine the object unchanged, because its records were acknowledged as durable.
    if (rejected > 0) await store.put(rejectedKey(name), unmarkedView(bytes))
    if (changed.length > 0) await store.put(receiptKey(name), encodeReceipts(receipts))
    const appended = this.#appended.get(object.key)
    for (const [index, { state }] of receipts.entries())
      if (state !== 'pending') appended?.delete(index)
    if (appended?.size === 0) this.#appended.delete(object.key)
    const first = changed.find((receipt) => receipt.state === 'rejected')
    if (first !== undefined) this.#deps.rejected?.(rejectedKey(name), rejected, first.why)
    const committed = changed.length - rejected
    if (outcomes.includes('stopped')) return { committed, rejected, next: 'stop' }
    return { committed, rejected, next: outcomes.includes('later') ? 'wait' : 'remove' }
  }

  /** Appends the object's pending requests. All appends start in the same turn. */
  #appendAll(
    object: ReadIntake,
    requests: readonly IntakeRequest[],
    round: TopicRound,
  ): Promise<Outcome[]> {
    const outcomes = requests.map(async (request, index): Promise<Outcome> => {
      const receipt = object.storedReceipts[index] ?? PENDING
      return receipt.state === 'pending' ? this.#append(object, index, request, round) : receipt
    })
    return Promise.all(outcomes)
  }

  /** Appends a request, unless earlier batches of its producer are deferred. */
  async #append(
    object: ReadIntake,
    index: number,
    request: IntakeRequest,
    { deferred, others: intakes, found }: TopicRound,
  ): Promise<Outcome> {
    const { name, madeMs } = object
    if (request.some((batch) => isDeferred(deferred, batch))) return 'later'
    const mayBePreceded = intakes?.mayPrecede(object) === true
    const partitions: CommittedRange[] = []
    const appended = this.#appended.get(object.key) ?? new Map<number, Placed[]>()
    this.#appended.set(object.key, appended)
    const placed = appended.get(index) ?? []
    const byPartition = [...Map.groupBy(request.entries(), ([, one]) => one.partition).values()]
    const settled = await Promise.allSettled(
      byPartition.map(async (batches) => {
        for (const [at, batch] of batches) {
          const isLater = header.baseSequence(batch.bytes, 0) > 0
          const range: Placed =
            placed[at] ??
            found.get(batch) ??
            (await this.#deps.append(name.topicId, batch, isLater && mayBePreceded))
          placed[at] = range
          appended.set(index, placed)
          const { baseOffset, endOffset, partition: chosen = -1 } = range
          const partition = chosen < 0 ? batch.partition : chosen
          partitions.push({ partition, baseOffset, endOffset })
        }
      }),
    )
    const errors = settled.flatMap((result) =>
      result.status === 'rejected' ? [result.reason as unknown] : [],
    )
    if (errors.length === 0) {
      return {
        state: 'committed',
        partitions: partitions.sort((a, b) => a.partition - b.partition),
      }
    }
    // Transient errors take precedence over rejections, so the final receipt covers every batch.
    for (const error of errors) if (!isTransient(error) && !isRejection(error)) throw error
    if (errors.some(isTransient)) return 'stopped'
    const [rejection] = errors.filter(isRejection) as [KafkaError]
    if (rejection.code === ErrorCode.OPERATION_NOT_ATTEMPTED) return 'later'
    // The previous drain may have completed the request since the download.
    const { readReceipts } = await wavesCode()
    const receipt = (await readReceipts(this.#deps.store, name))[index] ?? PENDING
    if (receipt.state !== 'pending') return receipt
    const isYoung = this.#deps.clock.wallMs() - madeMs < SEQUENCE_GAP_TIMEOUT_MS
    const isEarly = isYoung || intakes?.mayFill(object) === true
    if (rejection.code === ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER && isEarly) {
      for (const batch of request) defer(deferred, batch)
      return 'later'
    }
    const count = partitions.reduce((sum, range) => sum + range.endOffset - range.baseOffset, 0)
    const others = count === 0 ? '' : `; ${count} other records of the request were appended`
    return { state: 'rejected', why: rejection.message + others, code: rejection.code }
  }
}

const PENDING: Receipt = { state: 'pending' }

const corruptReceipt = ({ fault }: ReadIntake): Receipt => {
  return { state: 'rejected', why: fault, code: ErrorCode.CORRUPT_MESSAGE }
}

const isRejection = (error: unknown): error is KafkaError => error instanceof KafkaError

/** Whether a later round may succeed with an append that failed with `error`. */
export const isTransient = (error: unknown): boolean =>
  error instanceof OperatingError ||
  (error instanceof KafkaError && TRANSIENT_CODES.has(error.code))

/**
 * Orders objects by the store's timestamp, because gateway clocks differ. Stores report only whole
 * seconds, so the name breaks ties.
 */
function byArrival(a: ListedIntake, b: ListedIntake): number {
  const seconds = Math.floor(a.modifiedMs / 1000) - Math.floor(b.modifiedMs / 1000)
  if (seconds !== 0) return seconds
  return a.name.madeMs - b.name.madeMs || a.name.count - b.name.count || (a.key < b.key ? -1 : 1)
}
