// The readable part of a replica: the records below its high watermark, and the readers that wait
// for more. On a leader, reads and timestamp searches span the archive and the local disk. Both
// return the same outcomes, so clients cannot tell where a record is stored.
import { ErrorCode } from '../../base/error-codes.ts'
import { OperatingError, asError, isClosed } from '../../base/errors.ts'
import type { LeaderEpoch, Offset } from '../../base/units.ts'
import { leaderEpoch, offset } from '../../base/units.ts'
import type { LogRead } from '../../log/cache/log-read.ts'
import type { PartitionLog } from '../../log/partition/partition-log.ts'
import type { PartitionReader } from '../../log/partition/partition-reader.ts'
import {
  findMaxTimestamp,
  findTimestamp,
  type BatchReader,
} from '../../log/partition/timestamp-search.ts'
import { abortedIn, isInDoubt } from '../../log/partition/transactions.ts'
import type { Lineage } from '../../log/state/lineage.ts'
import type { LogStore } from '../../log/store/log-store.ts'
import type { RecordTools } from '../../record/section.ts'
import { archiveEnd } from '../../tier/manifest/manifest.ts'
import type { PartitionTier } from '../../tier/partition-tier.ts'
import type { ColdLimits } from '../../tier/read/cold-reader.ts'
import type { Frozen, ReplicaState } from '../core/state.ts'
import { hasRecords } from './empty-batches.ts'
import type { ReplicaHost } from '../host.ts'
import type { TopicTraffic } from '../metrics.ts'
import type {
  FetchLimits,
  Isolation,
  PartitionOffsets,
  ReadOutcome,
  TimestampHit,
} from '../partition.ts'
import { TrafficMeter } from '../traffic-meter.ts'

/** Readable bytes reported for an archived offset. It satisfies any fetch's `min_bytes`. */
const ARCHIVED_BYTES = 2 ** 31
const NO_GAP = { from: 0, to: 0 }

/** Serves the reads of one replica. See Partition for the contracts of its methods. */
export class PartitionView {
  readonly log: PartitionLog
  readonly traffic: TopicTraffic
  readonly meter: TrafficMeter
  /** The archive. Null on a follower, and while the topic is not tiered. */
  tier: PartitionTier | null = null
  /** Resolves once `tier` is set. Null unless an archive is being opened. */
  tierOpening: Promise<void> | null = null
  /** The archive as a follower with placeholders reads it. */
  #followed: { readonly epoch: number; readonly tier: Promise<PartitionTier | null> } | null = null
  readonly #host: ReplicaHost
  readonly #store: LogStore
  readonly #tools: RecordTools
  readonly #reader: PartitionReader
  readonly #state: Frozen<ReplicaState>
  #watchers = new Set<() => void>()
  /** The state at the last `update`. */
  #seenHighWatermark = -1
  #seenEpoch = -1
  #wasServing = false
  /** A read has found only empty batches in `[from, to)`. A new epoch may have truncated them. */
  #gap = NO_GAP

  constructor(
    host: ReplicaHost,
    log: PartitionLog,
    reader: PartitionReader,
    state: Frozen<ReplicaState>,
    traffic: TopicTraffic,
  ) {
    this.traffic = traffic
    this.meter = new TrafficMeter(host.store.clock.monotonicMs())
    this.log = log
    this.#host = host
    this.#store = host.store
    this.#tools = host.tools
    this.#reader = reader
    this.#state = state
  }

  /** Whether this replica leads an open epoch. Only then does it know where the log ends. */
  get isOpen(): boolean {
    return this.#state.lead?.stage === 'open'
  }

  /** Whether this replica is receiving its leader's log. */
  get isFollowing(): boolean {
    return this.#state.lead === null && this.#state.inbound?.stage === 'flowing'
  }

  get offsets(): PartitionOffsets {
    return {
      logStart: this.log.logStart,
      lastStable: this.#lastStable(),
      highWatermark: this.#highWatermark,
      logEnd: this.log.nextOffset,
    }
  }

  /** Nothing is readable while the log is being truncated or replaced. */
  get #highWatermark(): Offset {
    return this.#state.isBusy ? this.log.logStart : offset(this.#state.highWatermark)
  }

  /** Counts bytes that were sent to a client. */
  countFetched(bytes: number): void {
    this.traffic.fetchedBytes.value += bytes
    this.meter.fetched += bytes
  }

  /** Replaces the archive. The previous one stops its work. */
  attach(opening: Promise<PartitionTier> | null): void {
    this.tier?.resign()
    this.tier = null
    this.tierOpening = null
    if (opening === null) return
    const finish = (tier: PartitionTier | null): void => {
      if (this.tierOpening !== attached) return tier?.resign()
      this.tier = tier
      this.tierOpening = null
    }
    const attached: Promise<void> = opening.then(finish, (error: unknown) => {
      this.#report(error, -1)
      finish(null)
    })
    this.tierOpening = attached
  }

  /** Wakes the readers if the high watermark, the epoch or the role has changed. */
  update(): void {
    const { highWatermark, assignment } = this.#state
    const isServing = this.isOpen || this.isFollowing
    const isSame = highWatermark === this.#seenHighWatermark && assignment.epoch === this.#seenEpoch
    if (isSame && isServing === this.#wasServing) return
    if (assignment.epoch !== this.#seenEpoch) this.#gap = NO_GAP
    this.#seenHighWatermark = highWatermark
    this.#seenEpoch = assignment.epoch
    this.#wasServing = isServing
    // This also forgets the stable transactions of a replica that has no readers.
    this.#lastStable()
    this.wake()
  }

  read(from: Offset, limits: FetchLimits): ReadOutcome | Promise<ReadOutcome> {
    return this.#readRecords(from, limits, from)
  }

  /** The offsets `[asked, from)` have no records. */
  #readRecords(
    from: Offset,
    limits: FetchLimits,
    asked: Offset,
  ): ReadOutcome | Promise<ReadOutcome> {
    const read = this.#readFrom(from, limits)
    if (!(read instanceof Promise)) return this.#skipEmptyBatches(read, limits, asked)
    return read.then((found) => this.#skipEmptyBatches(found, limits, asked))
  }

  /** Reads past a result that has only empty batches. Some clients get stuck on such a result. */
  #skipEmptyBatches(
    read: ReadOutcome,
    limits: FetchLimits,
    asked: Offset,
  ): ReadOutcome | Promise<ReadOutcome> {
    if (read.bytes === 0 || hasRecords(read.parts)) return read
    const { nextOffset: to } = read
    if (to >= this.#visibleEnd(limits.isolation)) {
      this.#gap = { from: to === this.#gap.to ? Math.min(asked, this.#gap.from) : asked, to }
      return read
    }
    read.release()
    return this.#readRecords(to, limits, asked)
  }

  /** Exclusive end offset of the records visible at this isolation level. */
  #visibleEnd(isolation: Isolation): Offset {
    return isolation === 1 ? this.#lastStable() : this.#highWatermark
  }

  #readFrom(from: Offset, limits: FetchLimits): ReadOutcome | Promise<ReadOutcome> {
    if (from < this.log.logStart || (from > this.log.nextOffset && this.isOpen)) {
      return failedRead(ErrorCode.OFFSET_OUT_OF_RANGE, from)
    }
    const { maxBytes, atLeastOne, isolation } = limits
    const end = this.#visibleEnd(isolation)
    if (from < this.log.localStart) return this.#readArchived(from, { ...limits, end })
    // The log start may lie inside the batch of an open transaction.
    if (isolation === 1 && from >= end) return { ...failedRead(ErrorCode.NONE, from), aborted: [] }
    const purgedTo = this.log.purgeOffset.value
    const read = this.#readerAt(from).read(from, { end, maxBytes, atLeastOne })
    if (!(read instanceof Promise)) return this.#toReadOutcome(read, from, isolation)
    return read.then(
      (found) => {
        this.#store.reportRead(this.log.identity, from)
        const isOutdated = from < this.log.localStart || purgedTo !== this.log.purgeOffset.value
        if (isolation === 0 || !isOutdated) return this.#toReadOutcome(found, from, isolation)
        // The aborted transactions of these batches may have left with their segment or markers.
        found.release()
        return this.#readFrom(from, limits)
      },
      // Retention may have evicted the segment during the read. The archive has it then.
      (error: unknown) =>
        from < this.log.localStart ? this.#readFrom(from, limits) : this.#readFailure(error, from),
    )
  }

  /** Whether the records at `from` may be remote, so that a read may wait for a store. */
  isRemote(from: number): boolean {
    return from < this.#highWatermark && this.#reader.segmentOf(offset(from)).packed !== undefined
  }

  /** A follower may get placeholders before the metadata that allows them. */
  #readerAt(from: Offset): BatchReader {
    const { log } = this
    const mayReach = log.settings.mayHavePlaceholders === true && from < log.active.base
    if (!mayReach && !this.isRemote(from)) return this.#reader
    const archive = (): Promise<PartitionTier | null> => this.#openArchive()
    const places = { log, reader: this.#reader, archive }
    return { read: (at, limits) => this.#host.remote.read(places, at, limits) }
  }

  async #openArchive(): Promise<PartitionTier | null> {
    await this.tierOpening
    const { lead, assignment } = this.#state
    if (lead !== null) return this.tier
    if (this.#followed?.epoch !== assignment.epoch) {
      const opening = this.#host.openTier(this.log, leaderEpoch(assignment.epoch))
      // After its resignation an archive only reads.
      const tier = Promise.resolve(opening).then((opened) => {
        opened?.resign()
        return opened
      })
      this.#followed = { epoch: assignment.epoch, tier }
    }
    return this.#followed.tier
  }

  #toReadOutcome(read: LogRead, from: Offset, isolation: Isolation): ReadOutcome {
    const { parts, bytes, nextOffset, release } = read
    if (isolation === 0) return { code: 0, parts, bytes, nextOffset, aborted: null, release }
    const aborted = bytes === 0 ? [] : abortedIn(this.log, from, nextOffset)
    return this.#unlessInDoubt({ code: 0, parts, bytes, nextOffset, aborted, release }, from)
  }

  /** Fails a read_committed result if a damaged segment may list its aborted transactions. */
  #unlessInDoubt(read: ReadOutcome, from: Offset): ReadOutcome {
    if (read.aborted === null || !this.#store.damage.has(this.log.identity)) return read
    if (!isInDoubt(this.log, { from, to: read.nextOffset }, read.parts)) return read
    read.release()
    const why = 'A damaged segment hides whether these records were committed'
    return failedRead(ErrorCode.KAFKA_STORAGE_ERROR, from, why)
  }

  /** Reads records that have been evicted from the local disk. */
  #readArchived(from: Offset, limits: ArchivedLimits): Promise<ReadOutcome> {
    if (this.tierOpening !== null) return this.tierOpening.then(() => this.#readFrom(from, limits))
    if (from >= limits.end) return Promise.resolve(failedRead(ErrorCode.NONE, from))
    if (this.#state.lead !== null || this.log.settings.mayHavePlaceholders !== true)
      return this.#readIn(this.tier, from, limits)
    return this.#openArchive().then(
      (tier) => this.#readIn(tier, from, limits),
      (error: unknown) => this.#readFailure(error, from),
    )
  }

  #readIn(tier: PartitionTier | null, from: Offset, limits: ArchivedLimits): Promise<ReadOutcome> {
    if (tier === null) {
      const code =
        this.#state.lead === null ? ErrorCode.NOT_LEADER_OR_FOLLOWER : ErrorCode.KAFKA_STORAGE_ERROR
      return Promise.resolve(failedRead(code, from))
    }
    return readArchived(tier, from, limits).then(
      (read) => {
        this.#store.reportRead(this.log.identity, from)
        // Compaction may have removed the last archived batches. Continue with the local log.
        return read.bytes === 0 && read.nextOffset > from
          ? this.read(read.nextOffset, limits)
          : this.#unlessInDoubt(read, from)
      },
      // A follower can miss a deletion that the archive knows. Only the leader can adopt that.
      (error: unknown) =>
        this.#state.lead === null &&
        this.log.logStart <= from &&
        from < (tier.manifest?.logStart ?? 0)
          ? failedRead(ErrorCode.NOT_LEADER_OR_FOLLOWER, from)
          : this.#readFailure(error, from),
    )
  }

  #readFailure(error: unknown, from: Offset): ReadOutcome {
    // The archive may have moved to another store.
    this.#followed = null
    // Retention deleted the segment during the read, so the offset is now out of range.
    if (from < this.log.logStart) return failedRead(ErrorCode.OFFSET_OUT_OF_RANGE, from)
    if (!isClosed(error)) this.#report(error, from)
    return failedRead(ErrorCode.KAFKA_STORAGE_ERROR, from, asError(error).message)
  }

  /** A read that outlasts a deleted topic finds its objects gone, which is no fault. */
  #report(error: unknown, from: number): void {
    if (this.log.closed && error instanceof OperatingError) return
    this.#store.reportReadError(error, this.log.identity, from)
  }

  /**
   * Counts the bytes readable from `from`, for `min_bytes`, without reading record data. The count
   * is approximate below the write cache. It is 0 in a known gap at the end.
   */
  readableBytes(from: Offset, isolation: Isolation): number {
    if (from < this.log.logStart || from >= this.#highWatermark) return 0
    const gap = this.#gap
    if (from < gap.to && from >= gap.from && this.#visibleEnd(isolation) <= gap.to) return 0
    if (from < this.log.localStart && this.tier?.reads.hasRecords(from) !== false)
      return ARCHIVED_BYTES
    return this.#reader.bytesBetween(from, this.#visibleEnd(isolation))
  }

  watch(wake: () => void): () => void {
    this.#watchers.add(wake)
    return () => this.#watchers.delete(wake)
  }

  async findTimestamp(timestampMs: number, isolation: Isolation): Promise<TimestampHit | null> {
    // Without the archive, a search would find a later record.
    while (this.tierOpening !== null) await this.tierOpening
    const end = this.#visibleEnd(isolation)
    return searchArchiveThenLocal(
      this.log,
      () => this.#archive?.findTimestamp(this.#tools, timestampMs) ?? null,
      () => findTimestamp(this.log, this.#searched, this.#tools, timestampMs, end),
    )
  }

  async findMaxTimestamp(isolation: Isolation = 0): Promise<TimestampHit | null> {
    while (this.tierOpening !== null) await this.tierOpening
    const end = this.#visibleEnd(isolation)
    const local = await findMaxTimestamp(this.log, this.#searched, this.#tools, end)
    const archived = (await this.#archive?.findMaxTimestamp(this.#tools)) ?? null
    return newerOf(archived, local)
  }

  get #searched(): BatchReader {
    return { read: (from, limits) => this.#readerAt(from).read(from, limits) }
  }

  /** The archive, unless all records are on the local disk. */
  get #archive(): PartitionTier['reads'] | undefined {
    return this.log.logStart < this.log.localStart ? this.tier?.reads : undefined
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

  #lastStable(): Offset {
    const highWatermark = this.#highWatermark
    const stable = Math.max(this.log.state.lastStable(highWatermark), this.log.logStart)
    return offset(Math.min(stable, highWatermark))
  }

  wake(): void {
    if (this.#watchers.size === 0) return
    const waiting = this.#watchers
    this.#watchers = new Set()
    for (const wake of waiting) wake()
  }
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
  // The disk has the later records. Those of the archive may be from another history, and a log
  // that has copied compacted records cannot tell which of them were aborted.
  const end = Math.min(limits.end, tier.log.localStart)
  const read = await tier.reads.read(from, { ...limits, end: offset(end) })
  // Unless compaction has removed them, the records are neither on disk nor archived. An empty
  // result would look like the log end.
  if (read.nextOffset === from && limits.maxBytes > 0 && limits.atLeastOne) {
    const isCompacted = from < end && tier.manifest !== null && archiveEnd(tier.manifest) >= end
    read.release()
    if (isCompacted) return failedRead(ErrorCode.NONE, offset(end))
    return failedRead(ErrorCode.KAFKA_STORAGE_ERROR, from)
  }
  try {
    const aborted = limits.isolation === 1 ? await tier.reads.aborted(from, read.nextOffset) : null
    return { ...read, code: 0, aborted, release: () => read.release() }
  } catch (error) {
    read.release()
    throw error
  }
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
