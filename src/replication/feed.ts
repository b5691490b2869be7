// Reads the local log for one stream and passes the batches to its channel. A replica that has
// caught up is served from the write cache in the turn of the append. One that lags is served from
// segment files, one read at a time.
import { OperatingError } from '../base/errors.ts'
import { KiB, offset } from '../base/units.ts'
import { RETRY_MS } from '../flow/retry-policies.ts'
import type { LogRead } from '../log/cache/log-read.ts'
import type { PartitionLog } from '../log/partition/partition-log.ts'
import type { PartitionReader } from '../log/partition/partition-reader.ts'
import { isOvertakenByPurge } from './core/purge.ts'
import { sendRecords, sendStarts } from './core/sender.ts'
import type { Core, Frozen, Stream } from './core/state.ts'
import type { ReplicaHost } from './host.ts'
import type { Channel, Source } from './transport/channel.ts'
import type { Sleeper } from './transport/pacing.ts'

/** Bytes that one stream may send before the others get their turn. */
const PORTION_BYTES = 512 * KiB
/** A stream that lags and sends nothing for this long no longer delays a purge. */
const STUCK_MS = 60_000
/** Maximum number of unacknowledged lag samples. */
const SAMPLES_MAX = 64
const NO_PARTS: readonly Uint8Array[] = []

/** The replica that a feed reads. */
export interface FeedOrigin {
  readonly host: ReplicaHost
  readonly core: Frozen<Core>
  readonly log: PartitionLog
  readonly reader: PartitionReader
  /** The high watermark that followers are told. */
  readonly sharedHighWatermark: number
}

/** Sends one partition to one replica. */
export class Feed implements Source, Sleeper {
  readonly stream: Frozen<Stream>
  readonly #origin: FeedOrigin
  readonly #channel: Channel
  /** Whether the feed waits in the channel's queue or for a read. */
  #isActive = false
  #retryAtMs = 0
  /** When the stream began, or last sent records that it had to read from the disk. */
  #movedMs: number
  /** The value of `#offsets` when the last append was sent. */
  #sentOffsets = -1
  /** The sum of the start offsets in the last append. */
  #sentStarts = -1
  readonly #samples: { readonly end: number; readonly atMs: number }[] = []

  constructor(origin: FeedOrigin, stream: Frozen<Stream>, channel: Channel) {
    this.#origin = origin
    this.stream = stream
    this.#channel = channel
    this.#movedMs = origin.host.store.clock.monotonicMs()
  }

  /** Whether the stream still exists. */
  get isCurrent(): boolean {
    return this.#origin.core.state.streams.includes(this.stream) && !this.#channel.isClosed
  }

  /** The sum of the offsets that an append reports. Each only grows, so any change changes it. */
  get #offsets(): number {
    const { sharedHighWatermark, log } = this.#origin
    return sharedHighWatermark + log.logStart + log.localStart + log.active.base
  }

  /** Whether the log has entries that have not been sent. */
  get isBehind(): boolean {
    const { log } = this.#origin.core
    return this.stream.end < log.end || this.stream.lastEpoch < log.lastEpoch
  }

  /** The offset from which the receiver still needs tombstones. A stuck one must do without. */
  get purgeLimit(): number {
    const idleMs = this.#origin.host.store.clock.monotonicMs() - this.#movedMs
    return this.isCurrent && idleMs < STUCK_MS ? this.stream.end : Infinity
  }

  /** Sends new entries in this turn, and new offsets shortly. */
  wake(): void {
    const { host } = this.#origin
    if (this.#isActive) return
    if (this.isBehind) this.wakeNow()
    else if (this.#offsets !== this.#sentOffsets) host.pacing.soon(this)
  }

  wakeNow(): void {
    if (this.#isActive) return
    this.#isActive = true
    this.#channel.enqueue(this)
  }

  /**
   * Serves a receiver whose disk is full. It grants no credit, but it needs the start offsets to
   * free space. If `holdsUpEpoch`, it also gets records, because retention waits for the epoch.
   */
  relieve(holdsUpEpoch: boolean): void {
    const { core, log } = this.#origin
    if (!this.#channel.isBlocked || !this.isCurrent) return
    if (holdsUpEpoch && !this.#isLearner) this.#channel.overdraw(this)
    if (sendStarts(core, this.stream) < 0) return
    if (log.logStart + log.localStart !== this.#sentStarts)
      this.#send(this.stream.end, log.active.base, NO_PARTS)
  }

  /** Starts to measure how long the receiver takes to acknowledge the current log end. */
  sample(atMs: number): void {
    const { core } = this.#origin
    if (this.#samples.length >= SAMPLES_MAX || this.#isLearner) return
    this.#samples.push({ end: core.log.end, atMs })
  }

  /** Completes the samples that have been acknowledged. */
  acknowledged(): void {
    const { metrics, store } = this.#origin.host
    for (let first = this.#samples[0]; first !== undefined; first = this.#samples[0]) {
      if (first.end > this.stream.ackedEnd) return
      metrics.lag.observe((store.clock.monotonicMs() - first.atMs) / 1000)
      this.#samples.shift()
    }
  }

  get #isLearner(): boolean {
    return this.#origin.core.state.assignment.learners.includes(this.stream.to)
  }

  pump(): void {
    const { core, log, reader, host } = this.#origin
    const { stream } = this
    this.#isActive = false
    if (!this.isCurrent) return
    const limit = sendStarts(core, stream)
    if (limit < 0) return
    if (limit <= stream.end) {
      if (this.#offsets !== this.#sentOffsets) this.#send(stream.end, log.active.base, NO_PARTS)
      return
    }
    if (this.#isLearner && !host.pacing.mayBackfill()) return host.pacing.soon(this)
    // The replica's next tick wakes the feed again.
    if (this.#retryAtMs > 0 && host.store.clock.monotonicMs() < this.#retryAtMs) return
    const limits = { end: offset(limit), maxBytes: PORTION_BYTES, atLeastOne: true }
    const read = reader.read(offset(Math.max(stream.end, log.localStart)), limits)
    if (read instanceof Promise) void this.#awaitRead(read, limit)
    else this.#sendRead(read, limit)
  }

  /** Reserves credit during the read, which bounds the number of concurrent reads. */
  async #awaitRead(reading: Promise<LogRead>, limit: number): Promise<void> {
    const { stream } = this
    const { lastEpoch, end } = stream
    this.#isActive = true
    this.#spend(PORTION_BYTES)
    const read = await reading.catch((error: unknown) => this.#readFailed(error))
    this.#spend(-PORTION_BYTES)
    this.#isActive = false
    if (read === undefined) return
    this.#movedMs = this.#origin.host.store.clock.monotonicMs()
    const isUnmoved =
      stream.stage === 'flowing' && stream.lastEpoch === lastEpoch && stream.end === end
    if (this.isCurrent && isUnmoved) this.#sendRead(read, limit)
    else read.release()
  }

  #sendRead(read: LogRead, limit: number): void {
    const { core, log, host } = this.#origin
    const from = this.stream.end
    if (isOvertakenByPurge(core.log, this.stream)) {
      read.release()
      return this.wakeNow()
    }
    // Only compaction leaves holes, and only in sealed segments. Deleted records are not a hole.
    if (from < core.log.localStart || (read.bytes === 0 && limit > log.active.base)) {
      read.release()
      return this.#readFailed(new OperatingError('corrupt', `The log has no batch at ${from}`))
    }
    if (this.#retryAtMs > 0) host.store.reportRead(log.identity, from)
    this.#retryAtMs = 0
    const to = read.bytes === 0 ? limit : Math.min(read.nextOffset, limit)
    const segment =
      log.active.base < to ? log.active : log.segments.findLast(({ base }) => base < to)
    const hasHoles =
      from < log.active.base &&
      log.segments.some(({ base, end, isCompacted }) => isCompacted && base < to && end > from)
    this.#send(to, segment?.base ?? 0, read.parts, hasHoles)
    this.#channel.whenWritten(read.release)
    this.#spend(read.bytes)
    host.metrics.sentBytes.value += read.bytes
    this.wake()
  }

  #send(to: number, segmentBase: number, parts: readonly Uint8Array[], hasHoles = false): void {
    const { core, log } = this.#origin
    sendRecords(core, this.stream, { to, segmentBase, parts, hasHoles })
    this.#sentStarts = log.logStart + log.localStart
    this.#sentOffsets = segmentBase === log.active.base ? this.#offsets : -1
  }

  #spend(bytes: number): void {
    this.#channel.spend(bytes)
    if (this.#isLearner) this.#origin.host.pacing.backfilled(bytes)
  }

  #readFailed(error: unknown): undefined {
    const { core, log, host } = this.#origin
    if (!this.isCurrent || this.stream.end < core.log.localStart) return
    this.#retryAtMs = host.store.clock.monotonicMs() + RETRY_MS.step
    host.store.reportReadError(error, log.identity, this.stream.end)
  }
}
