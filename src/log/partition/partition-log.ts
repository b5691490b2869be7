// The local log of one partition: a sequence of segments, the last of which is active. It assigns
// offsets, copies batches into the write cache, stages each turn's appends in the journal, and
// rolls and seals segments. The partition leader decides on acknowledgements and read limits.
// SegmentBytes writes the files.
//
//   opening ──▶ open ──▶ closed        (a deleted partition is closed before its files are removed)
import { assert, must } from '../../base/assert.ts'
import { crc32cRange } from '../../base/crc32c.ts'
import { KiB, leaderEpoch, offset } from '../../base/units.ts'
import type { LeaderEpoch, Offset } from '../../base/units.ts'
import * as header from '../../record/header.ts'
import type { Journal, JournalOwner } from '../journal/journal.ts'
import { FrameKind, uuidBytes } from '../journal/journal-format.ts'
import type { DirtyLog, LogHost, LogSettings, PartitionIdentity } from '../store/log-host.ts'
import { LogBounds, type LogStarts } from './log-start.ts'
import type { StopFrame } from '../journal/stop-file.ts'
import { Segment } from '../segment/segment.ts'
import type { PartitionState } from '../state/partition-state.ts'
import type { SegmentBytes } from '../cache/segment-bytes.ts'

/** A log may use the stop file if at most this many bytes follow its last sidecar checkpoint. */
const STOP_FILE_BYTES_MAX = 512 * KiB

/** Callbacks from the local log to the partition leader. */
export interface LogListener {
  /** Offsets below `end` have reached the topic's `ackAfter` level on this replica. */
  held(end: Offset): void
  /** Offsets below `end` are written to the local journal, but not necessarily synced. */
  written(end: Offset): void
  /** The disk is full. Appends not yet `written` wait for space, possibly for a long time. */
  delayed(): void
}

/** The log of one partition. All methods that change it are called by one writer. */
export class PartitionLog implements JournalOwner, DirtyLog {
  readonly identity: PartitionIdentity
  readonly state: PartitionState
  readonly host: LogHost
  readonly #topicIdBytes: Uint8Array
  #settings: LogSettings
  /** All segments, ascending; the last is active. */
  readonly segments: Segment[]
  readonly #bounds: LogBounds
  #nextOffset: Offset
  #epoch: LeaderEpoch
  #persistedEnd: Offset
  #persisting: Promise<void> | null = null
  #closed = false

  // Position in the active segment up to which appends have been staged.
  #stagedTo: number
  /** Parts of segment files that may be written once the journal holds the log up to `end`. */
  #awaitingJournal: { readonly bytes: SegmentBytes; readonly to: number; readonly end: Offset }[] =
    []
  #pendingSettings: LogSettings | null = null
  /** Resolves when all queued segment replacements and deletions have finished. */
  #changing: Promise<void> = Promise.resolve()
  /** The running compaction job, if any. It is aborted before the files are closed. */
  compacting: { abort(): Promise<void> } | null = null
  #runBase = 0
  #runDigest = 0
  /** Whether this log is in the store's dirty list. The store maintains this flag. */
  dirty = false
  /** Exclusive end offset of the appends that are staged or bypass the journal. */
  stagedEnd: Offset

  /** Set once by the partition leader, which decides on acknowledgements. */
  listener: LogListener | null = null

  constructor(
    host: LogHost,
    identity: PartitionIdentity,
    settings: LogSettings,
    opened: {
      readonly segments: Segment[]
      readonly state: PartitionState
      readonly logStart: Offset
      readonly localStart: Offset
      readonly nextOffset: Offset
      readonly persistedEnd: Offset
    },
  ) {
    assert(opened.segments.length > 0, 'A partition log has an active segment')
    assert(opened.localStart <= opened.nextOffset, 'A log starts at or before its end')
    this.host = host
    this.identity = identity
    this.#topicIdBytes = uuidBytes(identity.topicId)
    this.#settings = settings
    this.segments = opened.segments
    this.state = opened.state
    this.#bounds = new LogBounds({ log: opened.logStart, local: opened.localStart }, (starts) =>
      host.saveLogStart(identity, starts),
    )
    this.#nextOffset = opened.nextOffset
    this.#persistedEnd = opened.persistedEnd
    this.#epoch = opened.state.lineage.latestEpoch ?? leaderEpoch(0)
    this.#stagedTo = this.active.bytes.length
    this.stagedEnd = opened.nextOffset
    if (settings.ackAfter !== 'memory') this.active.bytes.restrict(this.#stagedTo)
  }

  /** The first offset retained locally or in the archive. */
  get logStart(): Offset {
    return this.#bounds.log
  }

  /** The first offset on local disk. Offsets in [logStart, localStart) are only in the archive. */
  get localStart(): Offset {
    return this.#bounds.local
  }

  /** The log end offset, which the next appended record receives. */
  get nextOffset(): Offset {
    return this.#nextOffset
  }

  /** Epoch of the current leader. */
  get epoch(): LeaderEpoch {
    return this.#epoch
  }

  /** Offsets below this are durable in segment files. */
  get persistedEnd(): Offset {
    return this.#persistedEnd
  }

  get settings(): LogSettings {
    return this.#settings
  }

  get closed(): boolean {
    return this.#closed
  }

  /** The segment that takes appends. */
  get active(): Segment {
    return must(this.segments.at(-1), 'A partition log has an active segment')
  }

  /** Total size of the batches in all local segments. */
  get sizeBytes(): number {
    let total = 0
    for (const segment of this.segments) total += segment.dataLength
    return total
  }

  /**
   * Applies new settings from the next append on. A log that leaves `memory` mode stays in it
   * briefly, until the journal can take over without a gap.
   */
  configure(settings: LogSettings): void {
    const joins = this.#settings.ackAfter === 'memory' && settings.ackAfter !== 'memory'
    if (!joins) {
      this.#pendingSettings = null
      this.#settings = settings
      return
    }
    const joining = this.#pendingSettings !== null
    this.#settings = { ...settings, ackAfter: 'memory' }
    this.#pendingSettings = settings
    if (!joining) this.host.background('join the journal', this.#joinJournal())
  }

  /**
   * Switches from `memory` mode to the journal. Syncs the segment first, then journals any
   * concurrent appends from the write cache.
   */
  async #joinJournal(): Promise<void> {
    while (this.#pendingSettings !== null && !this.#closed) {
      await this.persist()
      const { bytes } = this.active
      const from = bytes.synced
      const othersSealed = this.segments.every(
        (segment) => segment === this.active || segment.sealed !== null,
      )
      if (
        this.#pendingSettings === null ||
        this.#closed ||
        !othersSealed ||
        bytes.cachedFrom > from
      )
        continue
      this.#stagedTo = from
      this.#runDigest = 0
      const prefix = new Uint8Array(header.CRC_EXCLUDED_BYTES)
      let more = this.host.cursor.seek(bytes, from)
      if (more) this.#runBase = this.host.cursor.baseOffset
      while (more) {
        bytes.copy(this.host.cursor.position, prefix)
        this.#runDigest = crc32cRange(prefix, 0, header.CRC_EXCLUDED_BYTES, this.#runDigest)
        more = this.host.cursor.next()
      }
      this.#settings = this.#pendingSettings
      this.#pendingSettings = null
      bytes.restrict(bytes.length)
      this.host.markDirty(this)
    }
  }

  /**
   * Starts a leader epoch at the log end offset. The start is journaled like an append but consumes
   * no offset, so a topic's first record has offset 0. `epoch` must exceed all earlier epochs.
   */
  startEpoch(epoch: LeaderEpoch): void {
    const latest = this.state.lineage.latestEpoch
    assert(latest === null || epoch > latest, 'A new epoch is newer than all before it')
    this.state.lineage.append(epoch, this.#nextOffset)
    this.stage(this.host.journal)
    this.#epoch = epoch
    this.host.journal.stage(
      {
        kind: FrameKind.epochStart,
        topicIdBytes: this.#topicIdBytes,
        partition: this.identity.index,
        epoch,
        baseOffset: this.#nextOffset,
        segmentBase: this.active.base,
        position: this.active.bytes.length,
        digest: 0,
      },
      [],
      this,
      this.#nextOffset,
    )
    this.host.markDirty(this)
  }

  /**
   * Appends one validated batch and returns its base offset. Writes the base offset and the epoch
   * into `batch` itself, outside its CRC, then copies it into the write cache. The caller may reuse
   * `batch` afterwards.
   */
  append(batch: Uint8Array, nowMs: number): Offset {
    assert(!this.#closed, 'A closed log takes no appends')
    assert(header.batchLength(batch, 0) === batch.length, 'An append is one whole batch')
    if (this.#mustRoll(batch, nowMs)) this.roll()
    const active = this.active
    const base = this.#nextOffset
    header.stamp(batch, 0, { baseOffset: base, leaderEpoch: this.#epoch })
    const position = active.bytes.length
    active.bytes.append(batch)
    if (position === this.#stagedTo) {
      this.#runBase = base
      this.#runDigest = 0
    }
    this.#runDigest = crc32cRange(batch, 0, header.CRC_EXCLUDED_BYTES, this.#runDigest)
    active.indexBatch(batch, nowMs)
    this.state.apply(batch, 0, batch.length, nowMs, active.aborted)
    this.#nextOffset = offset(base + header.lastOffsetDelta(batch, 0) + 1)
    this.host.markDirty(this)
    return base
  }

  /** Stages the appends since the previous call, unless the topic bypasses the journal. */
  stage(journal: Journal): void {
    if (this.#closed) return
    const bytes = this.active.bytes
    const from = this.#stagedTo
    const to = bytes.length
    this.stagedEnd = this.#nextOffset
    if (from === to) return
    this.#stagedTo = to
    if (this.#settings.ackAfter === 'memory') {
      bytes.allow(Infinity)
      return
    }
    this.#awaitingJournal.push({ bytes, to, end: this.#nextOffset })
    const parts: Uint8Array[] = []
    bytes.views(from, to, parts, null)
    journal.stage(
      {
        kind: FrameKind.append,
        topicIdBytes: this.#topicIdBytes,
        partition: this.identity.index,
        epoch: this.#epoch,
        baseOffset: this.#runBase,
        segmentBase: this.active.base,
        position: from,
        digest: this.#runDigest,
      },
      parts,
      this,
      this.#nextOffset,
    )
  }

  held(end: Offset): void {
    let count = 0
    for (const { bytes, to, end: due } of this.#awaitingJournal) {
      if (due > end) break
      bytes.allow(to)
      count++
    }
    if (count > 0) this.#awaitingJournal.splice(0, count)
    this.listener?.held(end)
  }

  written(end: Offset): void {
    this.listener?.written(end)
  }

  delayed(): void {
    this.listener?.delayed()
  }

  /** Bytes that are only in memory, and in the journal if the topic uses it. */
  get unflushedBytes(): number {
    return this.active.bytes.length - this.active.bytes.flushed
  }

  /** Writes all appends to the segment file without syncing. */
  flush(): Promise<void> {
    return this.active.bytes.flush()
  }

  #mustRoll(batch: Uint8Array, nowMs: number): boolean {
    const active = this.active
    const length = active.bytes.length
    if (length === 0) return false
    if (length + batch.length > this.#settings.segmentBytes) return true
    if (this.#nextOffset - active.base + header.lastOffsetDelta(batch, 0) >= 0x7fffffff) return true
    const first = active.firstAppendMs
    return (
      first >= 0 &&
      Math.max(nowMs, header.uncheckedMaxTimestamp(batch, 0)) - first >= this.#settings.segmentMs
    )
  }

  /** Seals the active segment and starts a new one. Does nothing if the segment is empty. */
  roll(): void {
    const active = this.active
    if (active.bytes.length === 0) return
    this.stage(this.host.journal)
    active.finish(this.state)
    this.host.background(`seal ${active.bytes.path}`, active.seal())
    const next = Segment.create(this.host, this.identity, this.#nextOffset)
    if (this.#settings.ackAfter !== 'memory') next.bytes.restrict(0)
    this.segments.push(next)
    this.#stagedTo = 0
    assert(this.active.base === this.#nextOffset, 'A new segment begins at the end of the log')
  }

  /** Makes all appends so far durable in segment files. Concurrent calls run sequentially. */
  async persist(): Promise<void> {
    while (this.#persisting !== null) await this.#persisting
    this.#persisting = this.#persistOnce()
    try {
      await this.#persisting
    } finally {
      this.#persisting = null
    }
  }

  async #persistOnce(): Promise<void> {
    if (this.#closed) return
    const end = this.#nextOffset
    for (const segment of [...this.segments]) {
      await segment.persist(this.state).catch((error: unknown) => {
        if (!segment.removed) throw error
      })
    }
    if (end > this.#persistedEnd) this.#persistedEnd = end
  }

  /**
   * Durably advances the log start offset to `to` and deletes the segments entirely below it. Never
   * lowers the offset. Throws `closed` if the log is closed before the offset is written.
   */
  async advanceLogStart(to: Offset): Promise<void> {
    assert(to <= this.#nextOffset, 'The log start stays at or below the end')
    if (to <= this.logStart) return
    await this.#bounds.save({ log: to, local: to })
    this.#bounds.raise({ log: to, local: to })
    this.state.truncateFront(this.logStart)
    await this.dropSegmentsBelow(to)
  }

  /** Deletes sealed segments entirely below `to`. The log then starts at the first one left. */
  dropSegmentsBelow(to: Offset): Promise<void> {
    return this.#drop(to, (base) => ({ log: base, local: base }))
  }

  /**
   * Deletes sealed segments entirely below `to` from local disk, without changing the log start
   * offset. The caller must ensure that they are archived.
   */
  dropArchivedBelow(to: Offset): Promise<void> {
    return this.#drop(to, (base) => ({ log: this.logStart, local: base }))
  }

  /**
   * Persists the start offsets, then deletes the segments. A power cut may restore deleted files,
   * or leave the start offsets as the only record of the next offset.
   */
  async #drop(to: Offset, startsFor: (base: Offset) => LogStarts): Promise<void> {
    await this.withSegmentLock(async () => {
      const kept = this.segments.find((_, i) => (this.segments[i + 1]?.base ?? Infinity) > to)
      if (kept === undefined || kept === this.segments[0]) return
      const starts = startsFor(kept.base)
      await this.#bounds.save(starts)
      // If the log was closed meanwhile, the next open deletes the segments.
      if (this.#closed) return
      this.#bounds.raise(starts)
      const dropped: Segment[] = []
      while (this.segments.length > 1) {
        const next = must(this.segments[1], 'A second segment')
        if (next.base > to) break
        dropped.push(must(this.segments.shift(), 'A first segment'))
      }
      for (const segment of dropped) await segment.remove()
    })
  }

  /** Runs `change` with exclusive access to the list of sealed segments. */
  withSegmentLock(change: () => Promise<void>): Promise<void> {
    const run = this.#changing.then(change)
    this.#changing = run.catch(() => undefined)
    return run
  }

  /**
   * Whether shutdown may use `stopFrames`, which requires that the next open has little to scan.
   */
  get canUseStopFile(): boolean {
    const othersSealed = this.segments.every(
      (segment) => segment === this.active || segment.sealed !== null,
    )
    return othersSealed && this.active.bytesSinceCheckpoint <= STOP_FILE_BYTES_MAX
  }

  /**
   * Returns the frames for the stop file: the unsynced end of the active segment, and the epochs
   * that start at its boundaries.
   */
  async stopFrames(): Promise<readonly StopFrame[]> {
    assert(this.canUseStopFile, 'The log is eligible for the stop file')
    const { bytes, base: segmentBase } = this.active
    const position = bytes.synced
    const payload = await bytes.copyFrom(position)
    const baseOffset =
      payload.length > 0 ? header.uncheckedBaseOffset(payload, 0) : this.#nextOffset
    let digest = 0
    for (let at = 0; at < payload.length; at += header.batchLength(payload, at)) {
      digest = crc32cRange(payload, at, at + header.CRC_EXCLUDED_BYTES, digest)
    }
    const { topicId, index: partition } = this.identity
    const common = { topicId, partition, segmentBase, position, durable: 0 }
    const epochs = this.state.lineage.entries().map(({ epoch, start }): StopFrame => {
      const kind = FrameKind.epochStart
      const frame = { ...common, kind, epoch, baseOffset: start, length: 0, digest: 0 }
      return { frame, payload: new Uint8Array(0) }
    })
    const before = epochs.filter(({ frame }) => frame.baseOffset === baseOffset)
    if (bytes.length === 0) return before
    // Emit the frame even without a payload, because it records the segment's minimum length.
    const { append: kind } = FrameKind
    const frame = {
      ...common,
      kind,
      epoch: this.#epoch,
      baseOffset,
      length: payload.length,
      digest,
    }
    const end = this.#nextOffset
    const after = epochs.filter(
      (entry) => entry.frame.baseOffset === end && !before.includes(entry),
    )
    return [...before, { frame, payload }, ...after]
  }

  /** Syncs all data, writes a final checkpoint so that the next open needs no scan, and closes. */
  async close(): Promise<void> {
    if (this.#closed) return
    await this.persist()
    await this.active.markEnd(this.state)
    await this.abandon()
  }

  /** Closes the files and releases memory without flushing. */
  async abandon(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    const saved = this.#bounds.close()
    await this.compacting?.abort()
    for (const segment of [...this.segments]) await segment.close()
    await this.#persisting?.catch(() => undefined)
    // This also waits for segment deletions in flight.
    await Promise.all([saved, this.#changing])
  }
}
