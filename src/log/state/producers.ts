// The idempotent producers and transactions of one partition. Detects duplicates and out-of-order
// sequences, and tracks open transactions for the last stable offset.
//
// `check` validates a batch without changing state. `update` and `complete` apply appended batches
// on the leader, on replicas and during recovery. They never reject a batch that is in the log.
//
//   unknown ──batch──▶ known ──transactional batch──▶ open ──marker──▶ known ──idle──▶ unknown
//
// The caller supplies the time. Batches of known producers allocate nothing. Only the transaction
// coordinator knows which partitions a transaction spans (KIP-98, KIP-890).
import { assert } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { offset, type Offset } from '../../base/units.ts'
import type { AbortedSpan } from './aborted.ts'
import type { MarkerValue } from './marker.ts'
import { OpenTransactions } from './open-transactions.ts'
import { NONE, ProducerEntry } from './producer-entry.ts'

/** The producer fields of a batch. Callers on the hot path reuse one object. */
export interface ProducerBatch {
  /** Must not be -1. Batches of non-idempotent producers bypass this module. */
  producerId: number
  producerEpoch: number
  /**
   * Sequence of the first record; -1 for a coordinator's own transactional writes, which have none.
   */
  baseSequence: number
  lastOffsetDelta: number
  transactional: boolean
  maxTimestamp: number
}

/** The result of `check`. The object is reused, so it is valid only until the next call. */
export interface ProducerVerdict {
  /** 0, or the Kafka error code with which to reject the batch. */
  readonly code: number
  /** Whether the batch has the sequences of a stored one. If so, do not append it. */
  readonly duplicate: boolean
  /** First offset, exclusive end and timestamp of the original; -1 unless a duplicate. */
  readonly baseOffset: Offset
  readonly endOffset: Offset
  readonly timestampMs: number
}

/** A transaction marker and its producer. */
export interface ProducerMarker extends MarkerValue {
  readonly producerId: number
  readonly producerEpoch: number
}

/** One producer in a DescribeProducers response. */
export interface ProducerDescription {
  readonly producerId: number
  readonly producerEpoch: number
  /** -1 when the window is empty. */
  readonly lastSequence: number
  readonly lastTimestamp: number
  /** -1 when no marker was seen. */
  readonly coordinatorEpoch: number
  /** -1 when no transaction is open. */
  readonly transactionStart: Offset
}

/** Limits of one partition's producer state. */
export interface ProducerLimits {
  /** Maximum number of producers. Beyond it, idle ones without a transaction are evicted. */
  readonly producersMax: number
  /** Idle time after which a producer expires: `producer.id.expiration.ms`. */
  readonly expirationMs: number
}

/** The producers with an id below `producerIds`, as they were before an offset and a time. */
export interface ForeignProducers {
  readonly producerIds: number
  readonly end: number
  readonly atMs: number
}

/** `sequence + count`, wrapping from 2^31 - 1 to 0. */
export function advanceSequence(sequence: number, count: number): number {
  const sum = sequence + count
  return sum > 0x7fffffff ? sum - 0x80000000 : sum
}

/** Whether the sequence `earlier` comes before `later`, also across the wrap. */
export function precedes(earlier: number, later: number): boolean {
  const distance = (later - earlier) & 0x7fffffff
  return distance > 0 && distance < 0x40000000
}

interface MutableVerdict {
  code: number
  duplicate: boolean
  baseOffset: Offset
  endOffset: Offset
  timestampMs: number
}

/** Producer state of one partition. One writer. */
export class Producers {
  readonly limits: ProducerLimits
  /** How long the latest evicted producer had been idle, or null. Its reader may reset it. */
  evictedAfterMs: number | null = null
  /** The caller's token for the last `forget`. A repair may bring producers back, and clears it. */
  forgotten: object | null = null
  readonly #entries = new Map<number, ProducerEntry>()
  readonly #open = new OpenTransactions()
  readonly #verdict: MutableVerdict = {
    code: 0,
    duplicate: false,
    baseOffset: NONE,
    endOffset: NONE,
    timestampMs: -1,
  }

  constructor(limits: ProducerLimits) {
    assert(limits.producersMax > 0, 'The producer limit is positive')
    this.limits = limits
  }

  /** Number of tracked producers. */
  get size(): number {
    return this.#entries.size
  }

  /** Whether a tracked producer has ended a transaction here. */
  get hasMarkers(): boolean {
    for (const { coordinatorEpoch } of this.#entries.values())
      if (coordinatorEpoch >= 0) return true
    return false
  }

  /** Whether the producer is tracked. */
  has(producerId: number): boolean {
    return this.#entries.has(producerId)
  }

  /**
   * Classifies a client's batch as acceptable, duplicate or invalid, without changing state.
   * `epochBumps` means that the coordinator bumps the epoch for every transaction (transaction
   * version 2). An unknown producer must then start at sequence 0. `maySkip` allows a gap.
   */
  check(batch: ProducerBatch, epochBumps: boolean, maySkip = false): ProducerVerdict {
    const verdict = this.#verdict
    verdict.duplicate = false
    verdict.baseOffset = NONE
    verdict.endOffset = NONE
    verdict.timestampMs = -1
    const entry = this.#entries.get(batch.producerId)
    if (entry === undefined) {
      verdict.code = this.#checkUnknown(batch, epochBumps)
      return verdict
    }
    if (batch.baseSequence >= 0 && batch.producerEpoch === entry.epoch) {
      if (batch.transactional && entry.hasEnded(batch.baseSequence)) {
        // librdkafka reuses a sequence after an abort. This error makes it bump its epoch.
        verdict.code = ErrorCode.UNKNOWN_PRODUCER_ID
        return verdict
      }
      const lastSequence = advanceSequence(batch.baseSequence, batch.lastOffsetDelta)
      const i = entry.find(batch.baseSequence, lastSequence)
      if (i >= 0) {
        verdict.code = 0
        verdict.duplicate = true
        verdict.baseOffset = entry.baseOffsetAt(i)
        verdict.endOffset = entry.endOffsetAt(i)
        verdict.timestampMs = entry.timestampAt(i)
        return verdict
      }
    }
    verdict.code = checkKnown(entry, batch, maySkip)
    return verdict
  }

  /**
   * Applies a data batch appended at `[base, base + lastOffsetDelta]`. Idle time is measured by
   * `nowMs`, the broker's clock, because clients control the record timestamps.
   */
  update(batch: ProducerBatch, base: Offset, nowMs: number): void {
    assert(batch.producerId >= 0, 'Only batches with a producer id have producer state')
    const entry = this.#entry(batch.producerId, nowMs)
    entry.moveTo(batch.producerEpoch)
    const end = offset(base + batch.lastOffsetDelta + 1)
    if (batch.baseSequence >= 0) {
      const last = advanceSequence(batch.baseSequence, batch.lastOffsetDelta)
      entry.push(batch.baseSequence, last, base, end, batch.maxTimestamp)
    }
    entry.lastTimestamp = batch.maxTimestamp
    entry.touchedMs = nowMs
    if (batch.transactional && entry.transactionStart === NONE) {
      entry.transactionStart = base
      this.#open.begin(batch.producerId, base)
    }
  }

  /**
   * Returns 0 if a coordinator's marker may be appended, or else an error code. With transaction
   * version 2 a marker must bump the epoch, unless it is a retry for a completed transaction.
   */
  checkMarker(marker: ProducerMarker, transactionVersion: number): number {
    const entry = this.#entries.get(marker.producerId)
    if (entry === undefined) return ErrorCode.NONE
    const isRetry = marker.producerEpoch === entry.epoch && entry.transactionStart === NONE
    const epochMin = transactionVersion >= 2 && !isRetry ? entry.epoch + 1 : entry.epoch
    if (marker.producerEpoch < epochMin) return ErrorCode.INVALID_PRODUCER_EPOCH
    return marker.coordinatorEpoch < entry.coordinatorEpoch
      ? ErrorCode.TRANSACTION_COORDINATOR_FENCED
      : ErrorCode.NONE
  }

  /**
   * Applies a marker appended at `at`. Returns the transaction that it aborts. Returns null for a
   * commit, or if the producer had no open transaction on this partition.
   */
  complete(
    marker: ProducerMarker,
    at: Offset,
    timestampMs: number,
    nowMs: number,
  ): AbortedSpan | null {
    const entry = this.#entry(marker.producerId, nowMs)
    const isNewEpoch = marker.producerEpoch !== entry.epoch
    entry.moveTo(marker.producerEpoch)
    entry.coordinatorEpoch = marker.coordinatorEpoch
    entry.lastTimestamp = timestampMs
    entry.touchedMs = nowMs
    const firstOffset = entry.transactionStart
    if (firstOffset !== NONE || isNewEpoch)
      entry.hasAborted = firstOffset !== NONE && !marker.commit
    if (firstOffset === NONE) return null
    entry.transactionStart = NONE
    this.#open.end(marker.producerId, firstOffset, at)
    if (marker.commit) return null
    const lastStableOffset = this.#open.firstUndecided() ?? offset(at + 1)
    return { producerId: marker.producerId, firstOffset, lastOffset: at, lastStableOffset }
  }

  /**
   * Returns the first offset of the oldest transaction that is open or has its marker at or above
   * `highWatermark`, or null. The last stable offset is the minimum of this offset and the high
   * watermark, but at least the log start offset.
   */
  firstUnstable(highWatermark: Offset): Offset | null {
    return this.#open.firstUnstable(highWatermark)
  }

  /** Removes expired producers that have no open transaction, and returns their number. */
  expire(nowMs: number): number {
    let expired = 0
    for (const [id, entry] of this.#entries) {
      if (entry.transactionStart !== NONE) continue
      if (nowMs - entry.touchedMs < this.limits.expirationMs) continue
      this.#entries.delete(id)
      expired++
    }
    return expired
  }

  /** Forgets the batches of another cluster's producers, whose ids this cluster has issued too. */
  forget({ producerIds, end, atMs }: ForeignProducers): void {
    for (const [id, entry] of this.#entries) {
      if (id >= producerIds) continue
      // A marker can empty the window. Only its timestamp then tells who wrote it.
      const isForeign =
        entry.count > 0 ? entry.baseOffsetAt(entry.count - 1) < end : entry.lastTimestamp <= atMs
      if (isForeign && entry.transactionStart === NONE) this.#entries.delete(id)
      else entry.dropBelow(end)
      // The other cluster's coordinator must not fence the first marker of this one's.
      if (entry.transactionStart !== NONE)
        entry.coordinatorEpoch = Math.min(entry.coordinatorEpoch, 0)
    }
  }

  /** Lists all tracked producers, for DescribeProducers. */
  describe(): ProducerDescription[] {
    return Array.from(this.#entries.values(), descriptionOf)
  }

  /** The producer's epoch, or -1 if it is unknown. */
  epochOf(producerId: number): number {
    return this.#entries.get(producerId)?.epoch ?? -1
  }

  /** Whether the marker that began the producer's `epoch` is known to have aborted records. */
  wasAbortedInto(producerId: number, epoch: number): boolean {
    const entry = this.#entries.get(producerId)
    return entry?.epoch === epoch && entry.hasAborted && entry.count === 0
  }

  /** Describes a producer if it has an open transaction. */
  openTransaction(producerId: number): ProducerDescription | null {
    const entry = this.#entries.get(producerId)
    return entry === undefined || entry.transactionStart === NONE ? null : descriptionOf(entry)
  }

  /** A borrowed view of the entries and transactions, for snapshots and compaction. */
  get parts(): {
    readonly entries: Iterable<ProducerEntry>
    readonly count: number
    readonly open: OpenTransactions
  } {
    return { entries: this.#entries.values(), count: this.#entries.size, open: this.#open }
  }

  /** Restores an entry from a snapshot. Transactions are restored separately, in offset order. */
  adopt(entry: ProducerEntry): void {
    assert(!this.#entries.has(entry.producerId), 'A snapshot names a producer once')
    this.#entries.set(entry.producerId, entry)
  }

  /**
   * Takes over the entries of `other` that have a later batch, without their transactions, and the
   * earlier batches of the others. Returns whether there were any.
   */
  adoptNewer(other: Producers): boolean {
    let hasAdopted = false
    this.forgotten = null
    const endOf = (entry: ProducerEntry | undefined): number =>
      entry === undefined || entry.count === 0 ? -1 : entry.endOffsetAt(entry.count - 1)
    for (const [id, entry] of other.#entries) {
      const known = this.#entries.get(id)
      const hasRoom = known !== undefined || this.#entries.size < this.limits.producersMax
      if (known?.backfill(entry) === true) hasAdopted = true
      if (!hasRoom || endOf(entry) <= endOf(known)) continue
      if (entry.epoch < (known?.epoch ?? -1)) continue
      entry.transactionStart = known?.transactionStart ?? NONE
      this.#entries.set(id, entry)
      hasAdopted = true
    }
    return hasAdopted
  }

  #checkUnknown(batch: ProducerBatch, epochBumps: boolean): number {
    if (epochBumps && batch.transactional && batch.baseSequence > 0) {
      return ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    }
    // Only hanging transactions can fill the whole table. Clients retry on this error.
    if (this.#entries.size >= this.limits.producersMax && this.#open.count >= this.#entries.size) {
      return ErrorCode.NOT_ENOUGH_REPLICAS
    }
    return ErrorCode.NONE
  }

  #entry(producerId: number, nowMs: number): ProducerEntry {
    const known = this.#entries.get(producerId)
    if (known !== undefined) {
      known.referenced = true
      return known
    }
    if (this.#entries.size >= this.limits.producersMax) this.#evict(nowMs)
    const entry = new ProducerEntry(producerId, nowMs)
    this.#entries.set(producerId, entry)
    return entry
  }

  /**
   * Evicts 1/64 of the capacity with the second-chance algorithm, oldest entries first. A producer
   * that was recently active or has an open transaction moves to the back of the queue instead.
   */
  #evict(nowMs: number): void {
    let evictionsLeft = Math.max(1, Math.floor(this.limits.producersMax / 64))
    let visitsLeft = 2 * this.#entries.size
    for (const [id, entry] of this.#entries) {
      if (evictionsLeft === 0 || visitsLeft-- === 0) break
      this.#entries.delete(id)
      if (entry.referenced || entry.transactionStart !== NONE) {
        entry.referenced = false
        this.#entries.set(id, entry)
      } else {
        evictionsLeft--
        this.evictedAfterMs = nowMs - entry.touchedMs
      }
    }
  }
}

const descriptionOf = (entry: ProducerEntry): ProducerDescription => ({
  producerId: entry.producerId,
  producerEpoch: entry.epoch,
  lastSequence: entry.lastSequence,
  lastTimestamp: entry.lastTimestamp,
  coordinatorEpoch: entry.coordinatorEpoch,
  transactionStart: entry.transactionStart,
})

/** Validates a non-duplicate batch against `entry`. Returns 0 or an error code. */
function checkKnown(entry: ProducerEntry, batch: ProducerBatch, maySkip: boolean): number {
  if (batch.producerEpoch < entry.epoch) return ErrorCode.INVALID_PRODUCER_EPOCH
  if (batch.baseSequence >= 0) {
    // If a marker started the epoch, `lastSequence` is -1 and the expected sequence is 0.
    const isNewEpoch = batch.producerEpoch > entry.epoch
    const expected = isNewEpoch ? 0 : advanceSequence(entry.lastSequence, 1)
    const isNext = maySkip ? batch.baseSequence >= expected : batch.baseSequence === expected
    if (!isNext) return ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
  }
  if (entry.transactionStart !== NONE && !batch.transactional) return ErrorCode.INVALID_TXN_STATE
  return ErrorCode.NONE
}
