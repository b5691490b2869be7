// Recovers one partition's log from its directory. Sealed segments are opened by their footers.
// Unsealed segments are scanned from their last checkpoint. Journal frames are replayed last.
//
// A torn tail is truncated. A damaged segment before the last one opens as a stub, which is
// repaired later. Other damage below acknowledged data is never truncated: the open fails, names
// the location and leaves the data unchanged. The partition's journal frames then go to a
// quarantine file, which the next open replays before the journal.
//
//   begin ──▶ (replay a frame)* ──▶ finish        (a step that throws releases all resources)
import { must } from '../../base/assert.ts'
import { OperatingError, isDamage } from '../../base/errors.ts'
import { leaderEpoch, offset } from '../../base/units.ts'
import type { Offset } from '../../base/units.ts'
import * as header from '../../record/header.ts'
import type { Frame } from '../journal/journal-format.ts'
import { FrameKind } from '../journal/journal-format.ts'
import { QUARANTINE_FILE_NAME, readFrameFile, removeQuarantineFile } from '../journal/frame-file.ts'
import type { DiskFile } from '../../ports/disk.ts'
import type { LogHost, LogSettings, PartitionIdentity } from '../store/log-host.ts'
import { partitionDirectory } from '../store/log-host.ts'
import { type LogStarts, loadLogStart } from '../partition/log-start.ts'
import { isUnfinished } from '../compaction/cleaned-file.ts'
import { PartitionLog } from '../partition/partition-log.ts'
import { ignoreTransient } from '../store/free-space.ts'
import { copyAside, moveAside } from '../store/set-aside.ts'
import { PartitionState } from '../state/partition-state.ts'
import { Segment, segmentPath, tailPath } from '../segment/segment.ts'
import { loadPurgeOffset, type StoredPurgeOffset } from '../compaction/purge-offset.ts'
import { endOfBatches } from '../segment/segment-ends.ts'
import type { EpochStart } from '../state/lineage.ts'
import { seededProducers } from '../truncation/truncation.ts'
import type { LedgerEntry } from '../ledger/ledger-format.ts'
import { seedKind, type SeedKind } from '../ledger/seeds.ts'
import { contradictsHistory, markedEnd, recoveredLineage, validPayload } from './history.ts'
import { SEGMENT_OFFSETS_MAX } from '../segment/sparse-index.ts'
import { SPARE_FILE_NAME } from '../recycling/spare-segment.ts'
import type { DeferredSyncs } from './deferred-syncs.ts'
import { isOrphanedDoubt } from './doubt-file.ts'
import { lostSegment, type LostRange } from './lost-segment.ts'
import type { Hole } from './segment-opener.ts'
import { SegmentOpener } from './segment-opener.ts'

/** Replayed batches stay unwritten up to this share of the cache, where no reclaim wants them. */
const HELD_SHARE_MAX = 0.4

/** Opens or creates the log of a partition that has no journal frames to replay. */
export async function openPartition(
  host: LogHost,
  identity: PartitionIdentity,
  settings: LogSettings,
): Promise<PartitionLog> {
  const opening = await PartitionOpening.begin(host, identity, settings)
  return opening.finish()
}

/** A partition's log while it is being opened. */
export class PartitionOpening {
  readonly identity: PartitionIdentity
  readonly #host: LogHost
  readonly #settings: LogSettings
  readonly #state: PartitionState
  readonly #opener: SegmentOpener
  /** The partition's ledger entry before recovery. */
  readonly #entry: LedgerEntry
  /** The epoch starts of the replayed frames. */
  readonly #epochStarts: EpochStart[] = []
  readonly #segments: Segment[] = []
  /** Segments on disk that wait for the journal to complete the one before them, ascending. */
  #pending: Offset[] = []
  /** The last file that was too damaged to open. The journal or a stub stands in for it. */
  #unopened: Offset | null = null
  /** Whether the last segment's file has bytes after its valid batches. */
  #hasExcess = false
  /** The end of the batches in the last file that was opened, before any replay. */
  #fileEnd = 0
  /** The first gap between valid batches in the last segment, or null. */
  #hole: Hole | null = null
  #starts: LogStarts = { log: offset(0), local: offset(0) }
  #purgeOffset: StoredPurgeOffset = 'missing'
  /** The files were acknowledged up to this offset, according to the ledger and the marks. */
  #provenEnd: Offset
  /** Whether an earlier failed open left a quarantine file. */
  readonly #hasQuarantineFile: boolean
  /** Whether the directory contained any files when it was listed. */
  readonly #hasFiles: boolean

  private constructor(
    host: LogHost,
    identity: PartitionIdentity,
    settings: LogSettings,
    names: readonly string[],
  ) {
    this.#host = host
    this.identity = identity
    this.#settings = settings
    this.#entry = host.ledger.get(identity)
    this.#provenEnd = this.#entry.syncedEnd
    this.#state = new PartitionState(settings.producerExpirationMs)
    this.#opener = new SegmentOpener(host, identity, this.#state, names)
    this.#hasQuarantineFile = names.includes(QUARANTINE_FILE_NAME)
    this.#hasFiles = names.length > 0
  }

  /** Opens the segments and replays the stop and quarantine files. Throws `corrupt` on damage. */
  static async begin(
    host: LogHost,
    identity: PartitionIdentity,
    settings: LogSettings,
  ): Promise<PartitionOpening> {
    const directory = partitionDirectory(identity)
    const names = await host.directories.list(directory)
    const opening = new PartitionOpening(host, identity, settings, names)
    return opening.#closeOnError(async () => {
      await opening.#readDirectory(directory, names)
      await host.stopFile.replay(identity, async (frame, payload) => {
        await opening.#apply(frame, payload)
      })
      const onFrame = (frame: Frame, payload: Uint8Array): Promise<void> =>
        opening.#applyJournaled(frame, payload)
      if (opening.#hasQuarantineFile)
        await readFrameFile(host, directory, QUARANTINE_FILE_NAME, onFrame)
      return opening
    })
  }

  async #readDirectory(directory: string, names: readonly string[]): Promise<void> {
    this.#purgeOffset = await loadPurgeOffset(this.#host.disk, directory, names)
    this.#starts = await loadLogStart(this.#host.disk, directory, names)
    const bases = names
      .filter((name) => /^\d{20}\.seg$/.test(name))
      .map((name) => offset(Number(name.slice(0, 20))))
    bases.sort((a, b) => a - b)
    // A power failure may have restored deleted segments below the local start. Read each end
    // offset from the footer, because the next file may be a stale segment that compaction
    // replaced.
    while (bases.length > 1 && must(bases[1], 'A second base') <= this.#starts.local) {
      const first = must(bases[0], 'A first base')
      if (((await this.#opener.endOf(first)) ?? 0) > this.#starts.local) break
      await this.#removeSegment(first)
      bases.shift()
    }
    for (const name of names) {
      const isOrphan = isOrphanedDoubt(name, names, this.#starts.local)
      if (isUnfinished(name) || isOrphan || name === SPARE_FILE_NAME)
        await this.#host.disk.remove(`${directory}/${name}`)
    }
    const { seed } = this.#entry
    if (seed !== null) {
      // The first segment may exist only in the journal, even if later ones have files.
      const first = offset(Math.min(bases[0] ?? Infinity, this.#starts.local))
      this.#state.producers = seededProducers(this.#state, seed, first)
    }
    this.#pending = bases
    await this.#openPending()
  }

  /** Runs `step`. If it fails, closes the segments to release their memory and files. */
  async #closeOnError<T>(step: () => Promise<T>): Promise<T> {
    try {
      return await step()
    } catch (error) {
      for (const segment of this.#segments) await segment.close()
      throw error
    }
  }

  get #end(): Offset {
    return this.#segments.at(-1)?.end ?? this.#starts.local
  }

  /** Whether the bytes that follow the valid batches were durable, so that they cannot be torn. */
  get #wasDurable(): boolean {
    return this.#isJournaled || this.#end < this.#provenEnd
  }

  /** Whether each byte was synced to the journal before it was written to a segment. */
  get #isJournaled(): boolean {
    return this.#settings.ackAfter === 'fsync' && !this.#entry.skipsJournal
  }

  /** Whether `finish` will drop bytes that skipped the journal. They may have been acknowledged. */
  get hasTornCommit(): boolean {
    return this.#entry.skipsJournal && (this.#hasExcess || this.#pending.length > 0)
  }

  /** Whether replayed batches stay in memory until the hole is known to be harmless. */
  get #defersWrites(): boolean {
    return this.#hole !== null && this.#host.disk.appendOnly === true
  }

  /** Records that the bytes after the last segment's hole are not needed. */
  #dismissHole(): void {
    if (this.#defersWrites) this.#segments.at(-1)?.bytes.allow(Infinity)
    this.#hole = null
  }

  async #removeSegment(base: Offset): Promise<void> {
    const path = segmentPath(this.identity, base)
    await this.#host.disk.remove(path)
    await this.#host.disk.remove(tailPath(path))
  }

  /** Opens segments as long as each begins where the one before it ends. */
  async #openPending(): Promise<void> {
    for (;;) {
      const base = this.#pending[0]
      if (base === undefined) return
      const previous = this.#segments.at(-1)
      // Stop at a gap. Deletion cannot explain it, because the log start is saved first.
      if (this.#end < base) return
      if (previous !== undefined) {
        if (previous.end > base) {
          await this.#dropReplaced(previous, base)
          continue
        }
        // Seal before opening the next segment, so the trailer has the right producer state.
        await this.#finishSegment(previous)
      }
      const opened = await this.#opener.open(base, this.#pending).catch((error: unknown) => {
        if (!isDamage(error) || !this.#canBridge(base, this.#pending[1])) throw error
        return null
      })
      this.#pending.shift()
      if (opened === null) {
        this.#unopened = base
        return
      }
      const { segment, hasExcess, hole } = opened
      this.#segments.push(segment)
      this.#fileEnd = segment.end
      this.#hasExcess = hasExcess
      this.#hole = hole
      // Filling the hole would discard the batches after it, which may be acknowledged.
      if (this.#defersWrites) segment.bytes.restrict(0)
    }
  }

  /** Whether the offsets `[from, to)` were durable, so that their absence is damage. */
  #canBridge(from: Offset, to: Offset | undefined): to is Offset {
    if (to === undefined || to <= this.#starts.local || to - from > SEGMENT_OFFSETS_MAX)
      return false
    return this.#isJournaled || to <= this.#provenEnd
  }

  /**
   * Covers the gap before the segment at `to` with a stub, and opens the segments after it.
   * Returns false if there is no gap, or if a crash may have caused it.
   */
  async #bridge(to: Offset | undefined): Promise<boolean> {
    const last = this.#segments.at(-1)
    const partial = last?.sealed === null ? last : null
    const base = partial?.base ?? this.#end
    if (!this.#canBridge(base, to) || to <= this.#end) return false
    const reason = `Offsets ${this.#end} to ${to} are damaged or missing`
    const next = this.#pending.includes(to) ? await this.#opener.footerOf(to) : null
    const maxTimestamp = next?.recordCount ? next.maxTimestamp : this.#host.clock.wallMs()
    await this.#addStub(partial, { base, end: to, maxTimestamp }, reason)
    await this.#openPending()
    return true
  }

  /** Ends the segments with a stub. It replaces `partial`, the last of them, and keeps its file. */
  async #addStub(
    partial: Segment | null,
    range: Omit<LostRange, 'dataLength'>,
    reason: string,
  ): Promise<void> {
    if (partial !== null) {
      // Replayed batches may be the only intact copy. An append-only file would lose its rest.
      if (!this.#defersWrites) await partial.bytes.sync()
      this.#segments.pop()
    }
    const dataLength = partial?.readableFromFile ?? 0
    await partial?.close()
    const segment = lostSegment(this.#host, this.identity, { ...range, dataLength })
    segment.doubtFrom = await this.#opener.loseTransactions(range.base, partial)
    this.#opener.addStub(segment, reason)
    this.#segments.push(segment)
    this.#hasExcess = false
    this.#hole = null
  }

  /** Bridges the gaps that keep a frame from continuing the log. Earlier frames came first. */
  async #bridgeBefore({ segmentBase, position }: Frame): Promise<void> {
    for (;;) {
      const last = this.#segments.at(-1)
      const next = this.#pending[0]
      const isInLast = segmentBase === last?.base && last.sealed === null
      const continues = isInLast
        ? position <= last.bytes.length
        : segmentBase < this.#end || (segmentBase === this.#end && position === 0)
      // `#segmentOf` opens a file that follows without a gap.
      if (continues || next === this.#end) return
      const startsSegment = position === 0 && segmentBase < (next ?? Infinity)
      if (!(await this.#bridge(startsSegment ? offset(segmentBase) : next))) return
    }
  }

  /**
   * Deletes a segment that compaction replaced and a power failure restored. This is the only legal
   * case of a sealed segment whose offsets are contained in another segment.
   */
  async #dropReplaced(replacement: Segment, base: Offset): Promise<void> {
    const end =
      replacement.sealed?.footer.compacted === true ? await this.#opener.endOf(base) : null
    if (end === null || end > replacement.end)
      throw this.#corruptionError(replacement.path, base, replacement.end)
    await this.#removeSegment(base)
    this.#pending.shift()
  }

  /**
   * Applies one frame of the journal, in journal order. Batches that the segment already has are
   * skipped. Throws `corrupt` when the frame does not continue the log.
   */
  replay(frame: Frame, payload: Uint8Array): Promise<void> {
    return this.#closeOnError(() => this.#applyJournaled(frame, payload))
  }

  async #applyJournaled(frame: Frame, payload: Uint8Array): Promise<void> {
    // Data after this frame is in the journal or was never acknowledged, so a hole is harmless.
    if (await this.#apply(frame, payload)) this.#dismissHole()
  }

  /** Returns whether the last segment has all of the frame's batches now. */
  async #apply(frame: Frame, written: Uint8Array): Promise<boolean> {
    if (frame.kind === FrameKind.mark) {
      this.#provenEnd = offset(Math.max(this.#provenEnd, markedEnd(this.#entry, frame)))
      return false
    }
    const payload = validPayload(this.#entry, frame, written)
    if (payload === null) return false
    if (frame.kind === FrameKind.epochStart) {
      this.#epochStarts.push({ epoch: leaderEpoch(frame.epoch), start: offset(frame.baseOffset) })
      return false
    }
    if (this.#followsDeletedGap(frame)) await this.#removeLeftovers()
    // A frame without a payload records the segment's end offset.
    const end = payload.length > 0 ? endOfBatches(payload) : frame.baseOffset
    const isDeleted = end <= this.#starts.local
    if (isDeleted && this.#lacksSegmentStart(frame)) return false
    if (!isDeleted) await this.#bridgeBefore(frame)
    let segment = this.#segments.at(-1)
    // Compaction or a repair may since have merged the frame's segment with earlier ones.
    if (segment !== undefined && segment.sealed !== null && frame.segmentBase < segment.end)
      return false
    if (segment === undefined || frame.segmentBase > segment.base) {
      segment = await this.#segmentOf(frame)
    }
    if (frame.segmentBase < segment.base || segment.sealed !== null) return false
    await this.#opener.loadProducers()
    const presentBytes = segment.bytes.length - frame.position
    // The segment was deleted after the stop file recorded its first part.
    if (presentBytes < 0 && isDeleted) return false
    if (presentBytes < 0) throw this.#corruptionError(segment.path, segment.end, frame.baseOffset)
    for (const [epoch, last] of presentBytes > 0 ? this.#opener.lastOffsets : []) {
      if (last >= frame.baseOffset && last < end && epoch > frame.epoch)
        throw this.#corruptionError(segment.path, last, end)
    }
    if (presentBytes >= payload.length) return true
    const nowMs = this.#host.clock.wallMs()
    let at = 0
    while (at < payload.length) {
      const length = header.batchLength(payload, at)
      if (at >= presentBytes) {
        const batch = payload.subarray(at, at + length)
        if (header.uncheckedBaseOffset(batch, 0) !== segment.end)
          throw this.#corruptionError(segment.path, segment.end, end)
        segment.bytes.append(batch)
        segment.indexBatch(batch, nowMs)
        this.#state.apply(batch, 0, length, nowMs, segment.aborted)
      }
      at += length
    }
    const { arena } = this.#host
    if (arena.heldBytes > arena.capacityBytes * HELD_SHARE_MAX) await this.#releaseCache(segment)
    return true
  }

  /**
   * Whether the gap between the open segments and the frame's segment is below the local start.
   * This happens when a power failure restores some deleted segments but not the later ones.
   */
  #followsDeletedGap(frame: Frame): boolean {
    const previous = this.#segments.at(-1)
    return (
      previous !== undefined &&
      previous.end < frame.segmentBase &&
      frame.segmentBase <= this.#starts.local
    )
  }

  /** Whether the frame's segment was deleted and cannot be replayed from its first byte. */
  #lacksSegmentStart(frame: Frame): boolean {
    const last = this.#segments.at(-1)
    // The seed is the state after the deleted segments, so their batches must not be applied to it.
    // Nor can they stand in for the archived producers, because the journal may lack older ones.
    const { log, local } = this.#starts
    const hasPast = this.#entry.seed?.base === local || log < local
    if (last === undefined && hasPast && frame.segmentBase < local) return true
    if (frame.position === 0) return false
    if (last === undefined) return true
    const base = offset(frame.segmentBase)
    return base > last.base && base >= last.end && !this.#pending.includes(base)
  }

  async #removeLeftovers(): Promise<void> {
    await this.#opener.loadProducers()
    for (const segment of this.#segments) await segment.remove()
    this.#segments.length = 0
    this.#hasExcess = false
    this.#hole = null
  }

  /**
   * Truncates the last segment after its valid batches. Syncs immediately, so that the removed
   * bytes cannot reappear after later appends.
   */
  async #truncateExcess(hasHole: boolean): Promise<void> {
    const last = this.#segments.at(-1)
    if (!this.#hasExcess || last === undefined) return
    const { disk, openFiles } = this.#host
    if (this.#end < this.#provenEnd || hasHole)
      await copyAside(this.#host, last.path, { from: last.bytes.length, to: Infinity }).catch(
        ignoreTransient,
      )
    const open = (): Promise<DiskFile> => disk.open(last.path, { mode: 'write' })
    await openFiles.withFile(open, async (file) => {
      // Replayed data may not have been flushed yet.
      if ((await file.size()) <= last.bytes.length) return
      await file.truncate(last.bytes.length)
      await file.sync()
    })
    this.#hasExcess = false
  }

  /** Flushes a segment and releases its unevictable cache memory. */
  async #releaseCache(segment: Segment): Promise<void> {
    if (this.#defersWrites) return
    await segment.bytes.flush()
    segment.bytes.shrink()
  }

  /** Opens or creates the segment of `frame`, the first frame seen for that segment. */
  async #segmentOf(frame: Frame): Promise<Segment> {
    const base = offset(frame.segmentBase)
    const previous = this.#segments.at(-1)
    // Everything before this frame was skipped or applied, so the segment before is complete.
    const follows = previous === undefined ? base <= this.#starts.local : base === previous.end
    if (!follows || (previous === undefined && frame.position > 0)) {
      throw this.#corruptionError(segmentPath(this.identity, base), this.#end, frame.baseOffset)
    }
    if (previous !== undefined) await this.#finishSegment(previous)
    const finished = this.#segments.at(-1)
    await this.#openPending()
    const opened = this.#segments.at(-1)
    if (opened !== undefined && opened !== finished) return opened
    const created = Segment.create(this.#host, this.identity, base)
    if (base === this.#unopened) await moveAside(this.#host, [created.path, tailPath(created.path)])
    this.#segments.push(created)
    this.#hasExcess = false
    this.#hole = null
    return created
  }

  async #finishSegment(segment: Segment): Promise<void> {
    if (segment.sealed !== null) return
    this.#dismissHole()
    const seed = this.#seedInPlaceOfTrailer(segment)
    if (seed === 'none' || seed === 'partial') {
      const { base, end, maxTimestamp } = segment
      const reason = 'The trailer with the producers of archived batches is missing'
      return this.#addStub(segment, { base, end, maxTimestamp }, reason)
    }
    if (seed === 'unknown') this.#host.damage.missedProducers(this.identity, segment.base)
    // Below the purge offset, an unsealed file could be an old copy. It must not vouch for itself.
    const stored = this.#purgeOffset
    const isUnpurged = stored === 'missing' || (stored !== 'damaged' && stored <= segment.base)
    if (!segment.finished) segment.finish(this.#state, isUnpurged ? segment.base : undefined)
    await segment.seal()
  }

  /**
   * Returns the kind of seed if an unsealed segment follows archived batches, or else null. Unless
   * it is whole, a lost trailer had their producers, which only a repair can fetch.
   */
  #seedInPlaceOfTrailer({ base, end }: Segment): SeedKind | null {
    const isFirst = this.#segments.length === 1 && base === this.#starts.local
    return isFirst && this.#starts.log < base && end > base ? seedKind(this.#entry, base) : null
  }

  /** An idle log has one segment, which would become active again without its trailer. */
  async #finishSoleSegment(): Promise<void> {
    const [segment] = this.#segments
    const isWhole = this.#pending.length === 0 && this.#hole === null
    if (segment?.sealed !== null || !isWhole || this.#end < this.#provenEnd) return
    const seed = this.#seedInPlaceOfTrailer(segment)
    // Earlier releases truncated the first segment without a seed, so the file must show damage.
    const isDamaged = this.#hasExcess || this.#fileEnd <= segment.base
    const wasSealed =
      seed === 'none' ? this.#entry.generation === 0 || isDamaged : seed === 'partial'
    if (wasSealed) await this.#finishSegment(segment)
  }

  /** Completes recovery and returns the log. All its data is durable, or is in `deferred`. */
  finish(deferred?: DeferredSyncs): Promise<PartitionLog> {
    return this.#closeOnError(async () => {
      const log = await this.#toLog()
      // Sync data that may be only in the page cache, or a power failure could leave a hole below
      // new journal frames. Sync the directory too, since the previous process may have died before
      // doing so. Neither is needed if the stop file has the data, as it outlasts this run.
      if (!this.#host.stopFile.covers(this.identity) || this.#hasQuarantineFile) {
        // The steps below drop what else proves the data, so they cannot wait for the stop file.
        const mayDefer = !this.#hasQuarantineFile && !this.#entry.skipsJournal
        const isDeferred = mayDefer && (await deferred?.take(log)) === true
        if (!isDeferred) await log.persist()
        if (!isDeferred || this.#hasFiles) await this.#syncDirectory()
      }
      if (this.#entry.skipsJournal) this.#host.ledger.update(this.identity, { skipsJournal: false })
      if (this.#hasQuarantineFile)
        await removeQuarantineFile(this.#host.disk, partitionDirectory(this.identity))
      this.#host.stopFile.markOpened(this.identity)
      for (const [segment, reason] of this.#opener.damaged)
        log.reportDamage(segment, 'recovery', reason)
      return log
    })
  }

  /** Syncs the partition's directory unless it is empty. */
  async #syncDirectory(): Promise<void> {
    const { disk, directories } = this.#host
    const directory = partitionDirectory(this.identity)
    if (!this.#hasFiles && this.#segments.every(({ bytes }) => bytes.length === 0)) return
    await directories.make(directory)
    await disk.syncDirectory(directory)
  }

  async #toLog(): Promise<PartitionLog> {
    while (await this.#bridge(this.#pending[0]));
    await this.#finishSoleSegment()
    await this.#opener.loadProducers()
    const hole = this.#hole
    if (hole !== null && hole.end > this.#end && this.#wasDurable) {
      const path = must(this.#segments.at(-1), 'A hole is in a segment').path
      throw this.#corruptionError(path, hole.from, hole.to)
    }
    if (this.#end < this.#provenEnd && this.#provenEnd > this.#entry.syncedEnd) {
      // The broker recognizes a short log by its synced end. A power failure would void the marks.
      this.#host.ledger.update(this.identity, { syncedEnd: this.#provenEnd })
      await this.#host.ledger.save()
    }
    this.#dismissHole()
    await this.#truncateExcess(hole !== null)
    await this.#dropUnreachable()
    for (const segment of this.#segments.slice(0, -1)) await this.#finishSegment(segment)
    const last = this.#segments.at(-1)
    if (last === undefined) {
      this.#segments.push(Segment.create(this.#host, this.identity, this.#starts.local))
    } else if (last.end < this.#starts.local) {
      // Records were deleted before they became durable. Their offsets must not be reused.
      await this.#removeLeftovers()
      // The sequences are outdated and would reject the producers' next batches.
      this.#state.producers = seededProducers(this.#state, this.#entry.seed, this.#starts.local)
      this.#segments.push(Segment.create(this.#host, this.identity, this.#starts.local))
    } else if (last.sealed !== null) {
      this.#segments.push(Segment.create(this.#host, this.identity, last.end))
    }
    const first = must(this.#segments[0], 'A log has a segment')
    const nextOffset = must(this.#segments.at(-1), 'A log has a segment').end
    const localStart = offset(Math.max(this.#starts.local, first.base))
    const isArchived = this.#starts.log < this.#starts.local
    const logStart = isArchived ? this.#starts.log : localStart
    await this.#recoverLineage(logStart, nextOffset)
    return new PartitionLog(this.#host, this.identity, this.#settings, {
      segments: this.#segments,
      state: this.#state,
      logStart,
      localStart,
      nextOffset,
      persistedEnd: first.base,
      purgeOffset: this.#purgeOffset,
    })
  }

  /** Completes the lineage and updates the ledger entry to match the recovered log. */
  async #recoverLineage(logStart: Offset, end: Offset): Promise<void> {
    const { ledger } = this.#host
    const { lineage: saved, files } = this.#entry
    const found = [...this.#state.lineage.entries(), ...this.#epochStarts]
    const lineage = recoveredLineage(saved, found, end)
    for (const [epoch, last] of this.#opener.lastOffsets) {
      if (
        last >= logStart &&
        last < end &&
        contradictsHistory(this.#entry, lineage, { epoch, last })
      )
        throw this.#corruptionError(partitionDirectory(this.identity), last, end)
    }
    lineage.truncateFromStart(logStart)
    this.#state.lineage = lineage
    const isLost = files === 'present' && !this.#hasFiles
    // An epoch start beyond the end would look valid again once the log has grown past it.
    const isAhead = saved.epochAt(end) !== saved.latestEpoch
    const mustSave = isLost || isAhead || this.#hasQuarantineFile || !ledger.isSaved(this.identity)
    if (mustSave || lineage.latestEpoch !== saved.latestEpoch) {
      ledger.update(this.identity, { lineage, files: isLost ? 'lost' : files })
    }
    if (mustSave) await ledger.save()
  }

  /**
   * Deletes the segments after a gap that the journal did not fill. They were never acknowledged as
   * durable. If they were, the gap is corruption and this throws.
   */
  async #dropUnreachable(): Promise<void> {
    const { disk } = this.#host
    for (const base of this.#pending) {
      if (this.#wasDurable) {
        throw this.#corruptionError(segmentPath(this.identity, base), this.#end, base)
      }
      await this.#removeSegment(base)
    }
    if (this.#pending.length > 0) await disk.syncDirectory(partitionDirectory(this.identity))
    this.#pending = []
  }

  #corruptionError(path: string, from: number, to: number): OperatingError {
    return new OperatingError(
      'corrupt',
      `Cannot open partition ${this.identity.index} of topic ${this.identity.topicId}: ` +
        `offsets ${from} to ${to} are damaged or missing at ${path}; nothing was changed`,
    )
  }
}
