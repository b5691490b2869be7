// The leader of one partition. It validates and de-duplicates produced batches, appends them to the
// local log and counts acknowledgements in the epoch's quorum. When the high watermark advances, it
// completes produce requests and wakes readers. The copyset contains only the local replica, so
// that replica is the quorum.
//
// Reads and timestamp searches span the archive and the local disk. Both return the same outcomes,
// so clients cannot tell where a record is stored.
//
//   leading ──▶ resigned (partition deleted or leadership moved; all waiters fail)
import { assert } from '../base/assert.ts'
import { ErrorCode } from '../base/error-codes.ts'
import { asError, isClosed } from '../base/errors.ts'
import type { LeaderEpoch, Offset } from '../base/units.ts'
import { offset } from '../base/units.ts'
import type { Lineage } from '../log/state/lineage.ts'
import type { LogRead } from '../log/cache/log-read.ts'
import type { AbortedSpan } from '../log/state/aborted.ts'
import type { LogListener, PartitionLog } from '../log/partition/partition-log.ts'
import type { PartitionReader } from '../log/partition/partition-reader.ts'
import { findMaxTimestamp, findTimestamp } from '../log/partition/timestamp-search.ts'
import type { LogStore } from '../log/store/log-store.ts'
import type { Codec } from '../ports/compression.ts'
import { recompress } from '../record/builder.ts'
import * as header from '../record/header.ts'
import type { RecordTools } from '../record/section.ts'
import { type BatchRules, BatchVerdict, validateBatch } from '../record/validate.ts'
import type { PartitionTier } from '../tier/partition-tier.ts'
import type { ColdLimits } from '../tier/read/cold-reader.ts'
import { hasRecords } from './empty-batches.ts'
import type {
  AbortedTransaction,
  AppendOutcome,
  FetchLimits,
  Isolation,
  Partition,
  PartitionOffsets,
  ReadOutcome,
  TimestampHit,
} from './partition.ts'
import { DataQuorum } from './quorum.ts'
import { Waiters } from './waiters.ts'

const NONE = offset(-1)
const NO_INDEXES: readonly number[] = []
/** Readable bytes reported for an archived offset. It satisfies any fetch's `min_bytes`. */
const ARCHIVED_BYTES = 2 ** 31
/** Maximum time that an offset lookup waits for a pending sync. */
const READABLE_WAIT_MS = 5000

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

/** A topic's parsed settings. The leader sets `nowMs` and `produceVersion` for each append. */
export interface TopicRules extends BatchRules {
  /** The topic's `compression.type`. `producer` keeps the client's codec. */
  readonly compression: Codec | 'producer'
}

/** Dependencies of a leader. */
export interface LeaderDeps {
  readonly store: LogStore
  readonly log: PartitionLog
  readonly reader: PartitionReader
  readonly tools: RecordTools
  /** Id of this broker: the replica that acknowledges local appends. */
  readonly replicaId: number
}

/** A partition led by this broker. */
export class Leader implements Partition, LogListener {
  readonly topicId: string
  readonly topic: string
  readonly index: number
  readonly log: PartitionLog
  /** The partition's archive; null while its topic is not tiered. */
  tier: PartitionTier | null = null
  readonly #store: LogStore
  readonly #reader: PartitionReader
  readonly #tools: RecordTools
  readonly #replicaId: number
  readonly #quorum: DataQuorum
  #rules: Mutable<TopicRules>
  #highWatermark: Offset
  /** End offset of the records written to the local journal. */
  #writtenEnd: Offset
  /** End offset of the acks=1 appends that have been or are about to be acknowledged. */
  #leaderAckedEnd = NONE
  #resigned = false
  readonly #commitWaiters = new Waiters()
  readonly #writeWaiters = new Waiters()
  #watchers = new Set<() => void>()
  readonly #verdict = new BatchVerdict()
  readonly #outcome = newOutcome()

  constructor(
    deps: LeaderDeps,
    topic: { readonly id: string; readonly name: string; readonly index: number },
    rules: TopicRules,
    epoch: LeaderEpoch,
  ) {
    this.topicId = topic.id
    this.topic = topic.name
    this.index = topic.index
    this.log = deps.log
    this.#store = deps.store
    this.#reader = deps.reader
    this.#tools = deps.tools
    this.#replicaId = deps.replicaId
    this.#rules = { ...rules }
    const latest = this.log.state.lineage.latestEpoch
    if (latest === null || epoch > latest) this.log.startEpoch(epoch)
    // With a single replica, every recovered record is committed.
    this.#highWatermark = this.log.nextOffset
    this.#writtenEnd = this.#highWatermark
    this.#quorum = new DataQuorum({
      copyset: [deps.replicaId],
      writeQuorum: 1,
      sealQuorum: 1,
      consistency: 'safe',
      epoch: this.log.epoch,
      start: this.#highWatermark,
      highWatermark: this.#highWatermark,
    })
    this.log.listener = this
  }

  get leaderEpoch(): LeaderEpoch {
    return this.log.epoch
  }

  get offsets(): PartitionOffsets {
    return {
      logStart: this.log.logStart,
      lastStable: this.#lastStable(),
      highWatermark: this.#highWatermark,
      logEnd: this.log.nextOffset,
    }
  }

  get sizeBytes(): number {
    return this.log.sizeBytes
  }

  /** Applies changed topic settings. */
  configure(rules: TopicRules): void {
    this.#rules = { ...rules }
  }

  append(batch: Uint8Array, produceVersion: number): AppendOutcome {
    const outcome = clearOutcome(this.#outcome)
    if (this.#resigned) return this.#reject(ErrorCode.NOT_LEADER_OR_FOLLOWER, null)
    if (this.#store.failure !== null) {
      return this.#reject(ErrorCode.KAFKA_STORAGE_ERROR, 'The broker cannot write to its disk')
    }
    if (this.#store.full) {
      return this.#reject(ErrorCode.KAFKA_STORAGE_ERROR, 'The broker has too little free disk')
    }
    const rules = this.#rules
    const nowMs = this.#store.clock.wallMs()
    rules.nowMs = nowMs
    rules.produceVersion = produceVersion
    const verdict = this.#verdict
    if (!validateBatch(batch, rules, this.#tools, verdict)) {
      outcome.badRecordIndexes = verdict.badIndexes
      return this.#reject(verdict.code, verdict.message)
    }
    if (verdict.transactional) {
      // There is no transaction coordinator. The transaction would stay open and block
      // read_committed consumers forever.
      return this.#reject(ErrorCode.INVALID_TXN_STATE, 'Transactions are not served')
    }
    if (verdict.producerId >= 0 && this.#checkProducer(verdict)) return outcome
    return this.#appendValid(batch, nowMs)
  }

  /** Checks producer state. For a duplicate or rejection, sets the outcome and returns true. */
  #checkProducer(verdict: BatchVerdict): boolean {
    const outcome = this.#outcome
    const found = this.log.state.producers.check(verdict, false)
    if (found.code !== 0) {
      this.#reject(found.code, null)
      return true
    }
    if (!found.duplicate) return false
    outcome.baseOffset = found.baseOffset
    outcome.endOffset = found.endOffset
    outcome.isDuplicate = true
    if (this.#rules.timestampType === 'append') outcome.logAppendTimeMs = found.timestampMs
    return true
  }

  #appendValid(batch: Uint8Array, nowMs: number): AppendOutcome {
    const outcome = this.#outcome
    const rules = this.#rules
    let stored = batch
    if (rules.compression !== 'producer' && rules.compression !== this.#verdict.codec) {
      stored = recompress(batch, rules.compression, this.#tools, rules.decompressedMax)
      if (stored.length > rules.maxBytes) {
        return this.#reject(ErrorCode.MESSAGE_TOO_LARGE, 'Recompressed batch exceeds the limit')
      }
    }
    if (rules.timestampType === 'append') {
      header.setLogAppendTime(stored, 0, nowMs)
      outcome.logAppendTimeMs = nowMs
    } else if (this.#verdict.maxTimestampDiffers) {
      header.setMaxTimestamp(stored, 0, this.#verdict.maxTimestamp)
    }
    return this.#accept(this.log.append(stored, nowMs))
  }

  #accept(base: Offset): AppendOutcome {
    this.#outcome.baseOffset = base
    this.#outcome.endOffset = this.log.nextOffset
    assert(this.#outcome.endOffset > base, 'A batch takes at least one offset')
    return this.#outcome
  }

  #reject(code: number, message: string | null): AppendOutcome {
    this.#outcome.code = code
    this.#outcome.message = message
    return this.#outcome
  }

  /** Appends a batch built by the broker, such as group records, without validating it. */
  appendOwn(batch: Uint8Array): AppendOutcome {
    clearOutcome(this.#outcome)
    if (this.#resigned) return this.#reject(ErrorCode.NOT_LEADER_OR_FOLLOWER, null)
    const { failure, stalled } = this.#store
    if (failure !== null || stalled) return this.#reject(ErrorCode.KAFKA_STORAGE_ERROR, null)
    return this.#accept(this.log.append(batch, this.#store.clock.wallMs()))
  }

  acknowledged(end: Offset, deadlineMs: number, done: (code: number) => void): void {
    if (end <= this.#highWatermark) done(0)
    else if (this.#resigned) done(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    else this.#commitWaiters.add(end, deadlineMs, done)
  }

  appended(end: Offset, done: (code: number) => void): void {
    if (end <= this.#highWatermark) return done(0)
    if (end > this.#leaderAckedEnd) this.#leaderAckedEnd = end
    this.#writeWaiters.add(end, Infinity, done)
  }

  /**
   * Resolves once all records acknowledged with acks=1 are readable. Returns null if they already
   * are. An acks=1 response precedes the sync, so a lookup of the log end has to wait for that
   * sync. With followers, acks=1 guarantees nothing to readers and the result is always null.
   */
  readable(): Promise<void> | null {
    const end = this.#leaderAckedEnd
    if (end <= this.#highWatermark || this.#resigned) return null
    if (this.#quorum.copyset.length > 1) return null
    const deadlineMs = this.#store.clock.monotonicMs() + READABLE_WAIT_MS
    return new Promise((resolve) => this.#commitWaiters.add(end, deadlineMs, () => resolve()))
  }

  /** Completes acks=1 requests. Called when the local journal has all records below `end`. */
  written(end: Offset): void {
    this.#writtenEnd = end
    this.#writeWaiters.completeUpTo(end)
  }

  /**
   * Fails waiting producers because the disk is full. Their batches keep their offsets and are
   * written once space is available, so an idempotent retry is recognized as a duplicate.
   */
  delayed(): void {
    this.#writeWaiters.fail(ErrorCode.KAFKA_STORAGE_ERROR)
    this.#commitWaiters.failAbove(this.#writtenEnd, ErrorCode.KAFKA_STORAGE_ERROR)
  }

  /** Acknowledges the local replica's records below `end`, now at the topic's durability level. */
  held(end: Offset): void {
    const before = this.#highWatermark
    const after = this.#quorum.acknowledge(this.#replicaId, end)
    if (after <= before) return
    assert(after <= this.log.nextOffset, 'High watermark exceeds the log end offset')
    this.#highWatermark = after
    this.#commitWaiters.completeUpTo(after)
    this.#wake()
  }

  /** Fails produce requests that are past their deadline. The broker calls it periodically. */
  expire(nowMs: number): void {
    if (this.#commitWaiters.size > 0) this.#commitWaiters.expire(nowMs, ErrorCode.REQUEST_TIMED_OUT)
  }

  /** Stops leading and fails all waiters with `code`. */
  resign(code: number): void {
    if (this.#resigned) return
    this.#resigned = true
    this.log.listener = null
    this.#commitWaiters.fail(code)
    this.#writeWaiters.fail(code)
    this.#wake()
  }

  read(from: Offset, limits: FetchLimits): ReadOutcome | Promise<ReadOutcome> {
    const read = this.#readFrom(from, limits)
    if (!(read instanceof Promise)) return this.#skipEmptyBatches(read, limits)
    return read.then((found) => this.#skipEmptyBatches(found, limits))
  }

  /** Reads past a result that has only empty batches. Some clients get stuck on such a result. */
  #skipEmptyBatches(read: ReadOutcome, limits: FetchLimits): ReadOutcome | Promise<ReadOutcome> {
    if (read.bytes === 0 || hasRecords(read.parts)) return read
    if (read.nextOffset >= this.#visibleEnd(limits.isolation)) return read
    read.release()
    return this.read(read.nextOffset, limits)
  }

  /** Exclusive end offset of the records visible at this isolation level. */
  #visibleEnd(isolation: Isolation): Offset {
    return isolation === 1 ? this.#lastStable() : this.#highWatermark
  }

  #readFrom(from: Offset, limits: FetchLimits): ReadOutcome | Promise<ReadOutcome> {
    if (from < this.log.logStart || from > this.log.nextOffset) {
      return failedRead(ErrorCode.OFFSET_OUT_OF_RANGE, from)
    }
    const { maxBytes, atLeastOne, isolation } = limits
    const end = this.#visibleEnd(isolation)
    if (from < this.log.localStart) return this.#readArchived(from, { ...limits, end })
    const read = this.#reader.read(from, { end, maxBytes, atLeastOne })
    if (!(read instanceof Promise)) return this.#toReadOutcome(read, from, isolation)
    return read.then(
      (found) => {
        this.#store.reportRead(this, from)
        return this.#toReadOutcome(found, from, isolation)
      },
      (error: unknown) => this.#readFailure(error, from),
    )
  }

  #toReadOutcome(read: LogRead, from: Offset, isolation: Isolation): ReadOutcome {
    const aborted = isolation === 1 ? this.#abortedIn(from, read.nextOffset) : null
    const { parts, bytes, nextOffset, release } = read
    return { code: 0, parts, bytes, nextOffset, aborted, release }
  }

  /** Reads records that have been evicted from the local disk. */
  #readArchived(from: Offset, limits: ArchivedLimits): Promise<ReadOutcome> {
    if (this.tier === null) {
      return Promise.resolve(failedRead(ErrorCode.KAFKA_STORAGE_ERROR, from))
    }
    return readArchived(this.tier, from, limits).then(
      (read) => {
        this.#store.reportRead(this, from)
        // Compaction may have removed the last archived batches. Continue with the local log.
        return read.bytes === 0 && read.nextOffset > from
          ? this.read(read.nextOffset, limits)
          : read
      },
      (error: unknown) => this.#readFailure(error, from),
    )
  }

  #readFailure(error: unknown, from: Offset): ReadOutcome {
    // Retention deleted the segment during the read, so the offset is now out of range.
    if (from < this.log.logStart) return failedRead(ErrorCode.OFFSET_OUT_OF_RANGE, from)
    if (!isClosed(error)) this.#store.reportReadError(error, this, from)
    return failedRead(ErrorCode.KAFKA_STORAGE_ERROR, from, asError(error).message)
  }

  readableBytes(from: Offset, isolation: Isolation): number {
    if (from < this.log.logStart) return 0
    if (from < this.log.localStart && this.tier?.hasRecords(from) !== false) return ARCHIVED_BYTES
    return this.#reader.bytesBetween(from, this.#visibleEnd(isolation))
  }

  watch(wake: () => void): () => void {
    this.#watchers.add(wake)
    return () => this.#watchers.delete(wake)
  }

  findTimestamp(timestampMs: number, isolation: Isolation): Promise<TimestampHit | null> {
    const end = this.#visibleEnd(isolation)
    return searchArchiveThenLocal(
      this.log,
      () => this.#archive?.findTimestamp(this.#tools, timestampMs) ?? null,
      () => findTimestamp(this.log, this.#reader, this.#tools, timestampMs, end),
    )
  }

  async findMaxTimestamp(): Promise<TimestampHit | null> {
    const local = await findMaxTimestamp(this.log, this.#reader, this.#tools, this.#highWatermark)
    const archived = (await this.#archive?.findMaxTimestamp(this.#tools)) ?? null
    return newerOf(archived, local)
  }

  /** The archive, or null if all records are on the local disk. */
  get #archive(): PartitionTier | null {
    return this.log.logStart < this.log.localStart ? this.tier : null
  }

  get #lineage(): Lineage {
    return this.#archive?.lineage() ?? this.log.state.lineage
  }

  endOfEpoch(epoch: LeaderEpoch): { readonly epoch: LeaderEpoch; readonly end: Offset } | null {
    return this.#lineage.endOfEpoch(epoch, this.log.nextOffset)
  }

  /** Epoch of the record at `at`, or the current one at the end of the log. */
  epochAt(at: number): LeaderEpoch {
    return this.#lineage.epochAt(offset(at)) ?? this.log.epoch
  }

  async deleteRecords(to: Offset): Promise<{ readonly code: number; readonly logStart: Offset }> {
    if (to < 0 || to > this.#highWatermark) {
      return { code: ErrorCode.OFFSET_OUT_OF_RANGE, logStart: NONE }
    }
    try {
      await this.log.advanceLogStart(to)
    } catch (error) {
      if (!isClosed(error)) throw error
      return { code: ErrorCode.NOT_LEADER_OR_FOLLOWER, logStart: NONE }
    }
    this.#wake()
    return { code: 0, logStart: this.log.logStart }
  }

  #lastStable(): Offset {
    return this.log.state.lastStable(this.#highWatermark)
  }

  #abortedIn(from: Offset, to: Offset): AbortedTransaction[] {
    const spans: AbortedSpan[] = []
    for (const segment of this.log.segments) {
      if (segment.end <= from) continue
      if (segment.aborted.collect(from, to, spans)) break
    }
    return spans.map(({ producerId, firstOffset }) => ({ producerId, firstOffset }))
  }

  #wake(): void {
    if (this.#watchers.size === 0) return
    const waiting = this.#watchers
    this.#watchers = new Set()
    for (const wake of waiting) wake()
  }
}

/** Each leader reuses one outcome object, so the append path does not allocate. */
const newOutcome = (): Mutable<AppendOutcome> => ({
  code: 0,
  baseOffset: NONE,
  endOffset: NONE,
  isDuplicate: false,
  logAppendTimeMs: -1,
  message: null,
  badRecordIndexes: NO_INDEXES,
})

/** Resets `outcome` for the next append and returns it. */
function clearOutcome(outcome: Mutable<AppendOutcome>): Mutable<AppendOutcome> {
  outcome.code = 0
  outcome.baseOffset = NONE
  outcome.endOffset = NONE
  outcome.isDuplicate = false
  outcome.logAppendTimeMs = -1
  outcome.message = null
  outcome.badRecordIndexes = NO_INDEXES
  return outcome
}

/** Limits of a read from the archive. */
interface ArchivedLimits extends ColdLimits {
  readonly isolation: Isolation
}

/** Reads archived batches, starting with the one that contains `from`. Throws archive errors. */
async function readArchived(
  tier: PartitionTier,
  from: Offset,
  limits: ArchivedLimits,
): Promise<ReadOutcome> {
  const read = await tier.read(from, limits)
  // The records are neither on disk nor archived. An empty result would look like the log end.
  if (read.nextOffset === from && limits.maxBytes > 0 && limits.atLeastOne) {
    return failedRead(ErrorCode.KAFKA_STORAGE_ERROR, from)
  }
  const aborted = limits.isolation === 1 ? await tier.aborted(from, read.nextOffset) : null
  return { ...read, code: 0, aborted, release: () => read.release() }
}

/**
 * Searches the archive, then the local disk, and returns the first hit. Restarts if a segment is
 * evicted from disk meanwhile, because both searches could miss that segment.
 */
async function searchArchiveThenLocal(
  log: Pick<PartitionLog, 'localStart'>,
  archived: () => Promise<TimestampHit | null> | null,
  local: () => Promise<TimestampHit | null>,
): Promise<TimestampHit | null> {
  for (;;) {
    const { localStart } = log
    const archivedHit = await archived()
    if (archivedHit !== null) return archivedHit
    if (log.localStart > localStart) continue
    const localHit = await local()
    if (log.localStart === localStart) return localHit
  }
}

/** An empty read result with an error code and an optional reason. */
const failedRead = (code: number, from: Offset, why?: string): ReadOutcome => ({
  code,
  ...(why !== undefined && { why }),
  parts: [],
  bytes: 0,
  nextOffset: from,
  aborted: null,
  release: () => undefined,
})

/** The hit with the later timestamp. A tie goes to `first`, which has the lower offset. */
function newerOf(first: TimestampHit | null, second: TimestampHit | null): TimestampHit | null {
  if (first === null || second === null) return first ?? second
  return second.timestampMs > first.timestampMs ? second : first
}
