// The local log of one partition: a sequence of segments, the last of which is active. It assigns
// offsets, copies batches into the write cache, stages each turn's appends in the journal, and
// rolls and seals segments. The partition leader decides on acknowledgements and read limits.
// SegmentBytes writes the files. A follower appends its leader's batches and may truncate. While
// its commits are large, a SegmentCommit takes the journal's place.
//
//   opening ──▶ open ──▶ closed        (a deleted partition is closed before its files are removed)
//                ▲└──▶ truncating
//                └─────────┘
import { assert, must } from '../../base/assert.ts'
import { crc32cRange } from '../../base/crc32c.ts'
import { OperatingError, asError, isClosed, isDamage } from '../../base/errors.ts'
import { leaderEpoch, offset } from '../../base/units.ts'
import type { LeaderEpoch, Offset } from '../../base/units.ts'
import { uuidBytes } from '../../base/bytes.ts'
import * as header from '../../record/header.ts'
import { PurgeOffset, type StoredPurgeOffset } from '../compaction/purge-offset.ts'
import type { Journal, JournalOwner } from '../journal/journal.ts'
import { FrameKind } from '../journal/journal-format.ts'
import { TimeBounds } from '../state/time-bounds.ts'
import type { DirtyLog, LogHost, LogSettings, PartitionIdentity } from '../store/log-host.ts'
import type { DamageFinder } from '../store/damage.ts'
import { CommitRoute } from './commit-route.ts'
import { HeldPosition } from './held-position.ts'
import { JournalJoin, type UnsyncedRun } from './journal-join.ts'
import { SegmentCommit, type Commit, type Round } from './segment-commit.ts'
import { Leftovers } from './leftovers.ts'
import { LogFront } from './log-front.ts'
import type { LogBounds } from './log-start.ts'
import { seedAt } from './transactions.ts'
import type { LogReset, Truncation } from '../truncation/truncation.ts'
import { commitTruncation, prepareReset, prepareTruncation } from '../truncation/truncation.ts'
import { Segment } from '../segment/segment.ts'
import type { PartitionState } from '../state/partition-state.ts'
import type { SegmentBytes } from '../cache/segment-bytes.ts'

/** A log is persisted after this many truncations, which bounds its ledger entry. */
const VALID_ENDS_MAX = 8

/** Callbacks from the local log to the partition leader. */
export interface LogListener {
  /** Offsets below `end` have reached the `ackAfter` level. Also called for an epoch start. */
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
  readonly purgeOffset: PurgeOffset
  readonly timeBounds: TimeBounds = new TimeBounds()
  readonly leftovers: Leftovers = new Leftovers(this)
  readonly #front: LogFront
  #nextOffset: Offset
  #epoch: LeaderEpoch
  #persistedEnd: Offset
  #persisting: Promise<void> | null = null
  #closed = false
  /** The generation in the ledger, which every frame repeats. */
  #generation: number
  /** Number of truncations and resets that are queued or running. */
  #truncations = 0
  /** The error of a truncation or SegmentCommit that stopped halfway. Only recovery can go on. */
  #failure: Error | null = null
  readonly #held: HeldPosition
  /** Number of group commits that are written but not yet held. */
  #commitsInFlight = 0
  #onHeld: (() => void) | null = null
  readonly #route = new CommitRoute()
  #segmentCommit: SegmentCommit | null = null

  // Position in the active segment up to which appends have been staged.
  #stagedTo: number
  /** Parts of segment files that may be written once the journal holds the log up to `end`. */
  #awaitingJournal: { readonly bytes: SegmentBytes; readonly to: number; readonly end: Offset }[] =
    []
  #journalJoin: JournalJoin | null = null
  /** Resolves when all queued segment replacements and deletions have finished. */
  #changing: Promise<void> = Promise.resolve()
  /** The running compaction job, if any. It is aborted before the files are closed. */
  compacting: { abort(): Promise<void> } | null = null
  /** The running repair, if any. It is aborted before the files are closed. */
  repairing: { abort(): Promise<void> } | null = null
  #runBase = 0
  #runDigest = 0
  /** Whether this log is in the store's dirty list. The store maintains this flag. */
  dirty = false
  /** Whether the partition has other replicas. The replica maintains this flag. */
  isShared = false
  /** Exclusive end offset of the appends that are staged or bypass the journal. */
  stagedEnd: Offset
  /** The newest epoch start that is staged, or -1. */
  stagedEpoch: number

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
      readonly purgeOffset: StoredPurgeOffset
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
    this.purgeOffset = new PurgeOffset(this, opened.purgeOffset)
    this.#front = new LogFront(this, { log: opened.logStart, local: opened.localStart })
    this.#nextOffset = opened.nextOffset
    this.#persistedEnd = opened.persistedEnd
    this.#epoch = opened.state.lineage.latestEpoch ?? leaderEpoch(0)
    this.#stagedTo = this.active.bytes.length
    this.#generation = host.ledger.get(identity).generation
    this.stagedEnd = opened.nextOffset
    this.stagedEpoch = opened.state.lineage.latestEpoch ?? -1
    this.#held = new HeldPosition(this, this.stagedEnd, this.stagedEpoch)
    // An earlier run may have written the bytes that recovery replayed.
    this.active.bytes.issuedTo = this.#stagedTo
    if (settings.ackAfter !== 'memory') this.active.bytes.restrict(this.#stagedTo)
  }

  /** The first offset retained locally or in the archive. */
  get logStart(): Offset {
    return this.#front.bounds.log
  }

  /** The first offset on local disk. Offsets in [logStart, localStart) are only in the archive. */
  get localStart(): Offset {
    return this.#front.bounds.local
  }

  /** The log end offset, which the next appended record receives. */
  get nextOffset(): Offset {
    return this.#nextOffset
  }

  /** Epoch of the current leader. */
  get epoch(): LeaderEpoch {
    return this.#epoch
  }

  /** Offsets below this have reached the topic's `ackAfter` level. Transactions are synced. */
  get heldEnd(): Offset {
    return this.#held.end
  }

  /** The newest epoch whose start has reached the topic's `ackAfter` level, or -1. */
  get heldEpoch(): number {
    return this.#held.epoch
  }

  /** Whether a truncation or reset is unfinished. The log accepts no appends meanwhile. */
  get isTruncating(): boolean {
    return this.#truncations > 0 || this.#failure !== null
  }

  /** Whether the log's directory was deleted while the broker was down. `reset` clears this. */
  get hasLostFiles(): boolean {
    return this.host.ledger.get(this.identity).files === 'lost'
  }

  /** The end that the log had when it was last synced. It exceeds `nextOffset` after a loss. */
  get syncedEnd(): Offset {
    return this.host.ledger.get(this.identity).syncedEnd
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

  /** Whether `persist` would wait for the journal. */
  get awaitsJournal(): boolean {
    return this.#awaitingJournal.length > 0 || this.isTruncating
  }

  /** Whether commits go straight to the segment. */
  get skipsJournal(): boolean {
    return this.#segmentCommit !== null
  }

  /** The segment that takes appends. */
  get active(): Segment {
    return must(this.segments.at(-1), 'A partition log has an active segment')
  }

  /**
   * The last segment whose trailer has the producers and will stay. A seal ends after its roll, or
   * much later, and a truncation above `committed` would remove it again. The trailers after a
   * hiding segment may lack its producers.
   */
  newestSealedBelow(committed: number): Segment | undefined {
    const limit = Math.min(committed, this.hidingSegment?.end ?? Infinity)
    const open = this.segments.findIndex(({ sealed, end }) => sealed === null || end > limit)
    return this.segments[open - 1]
  }

  /** The first segment whose producers a repair is about to restore. */
  get hidingSegment(): Segment | undefined {
    const { damage } = this.host
    if (!damage.has(this.identity)) return undefined
    const pending = damage.list(this.identity).filter(({ state }) => state !== 'unrepairable')
    return this.segments.find(
      ({ hidesProducers, path }) => hidesProducers && pending.some((one) => one.path === path),
    )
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
    if (settings.ackAfter === 'memory') this.returnToJournal()
    const joins = this.#settings.ackAfter === 'memory' && settings.ackAfter !== 'memory'
    if (!joins) {
      this.#journalJoin?.cancel()
      this.#settings = settings
      return
    }
    this.#settings = { ...settings, ackAfter: 'memory' }
    this.#journalJoin ??= new JournalJoin(this, {
      changing: () => this.#changing,
      join: (joined, run) => this.#joinJournal(joined, run),
    })
    this.#journalJoin.request(settings)
  }

  #joinJournal(settings: LogSettings, { position, base, digest }: UnsyncedRun): void {
    const { bytes } = this.active
    this.#stagedTo = position
    this.#runBase = base ?? this.#runBase
    this.#runDigest = digest
    this.#settings = settings
    bytes.restrict(bytes.length)
    this.host.markDirty(this)
  }

  /**
   * Starts a leader epoch at the log end offset. The start is journaled like an append but consumes
   * no offset, so a topic's first record has offset 0. `epoch` must exceed all earlier epochs.
   */
  startEpoch(epoch: LeaderEpoch): void {
    const latest = this.state.lineage.latestEpoch
    assert(latest === null || epoch > latest, 'A new epoch is newer than all before it')
    assert(!this.isTruncating, 'No epoch starts during a truncation')
    if (this.#closed) return
    this.state.lineage.append(epoch, this.#nextOffset)
    this.host.ledger.update(this.identity, { lineage: this.state.lineage })
    this.stage(this.host.journal)
    this.stagedEpoch = this.#epoch = epoch
    if (this.#segmentCommit !== null) return this.#segmentCommit.add(this.#stagedCommit(), 0)
    this.#stageEmpty(FrameKind.epochStart, this.#stagedCommit(), null)
    this.host.markDirty(this)
  }

  #stagedCommit(): Commit {
    const { active: segment, stagedEnd: end, stagedEpoch: epoch } = this
    return { segment, position: this.#stagedTo, end, epoch }
  }

  /** Stages a frame without a payload. */
  #stageEmpty(kind: number, at: Commit, owner: JournalOwner | null): void {
    this.host.journal.stage(
      {
        kind,
        topicIdBytes: this.#topicIdBytes,
        partition: this.identity.index,
        generation: this.#generation,
        epoch: at.epoch,
        baseOffset: at.end,
        segmentBase: at.segment.base,
        position: at.position,
        digest: 0,
      },
      [],
      owner,
      at.end,
    )
  }

  /**
   * Appends one validated batch and returns its base offset. Writes the base offset and the epoch
   * into `batch` itself, outside its CRC, then copies it into the write cache. The caller may reuse
   * `batch` afterwards.
   */
  append(batch: Uint8Array, nowMs: number): Offset {
    const base = this.#nextOffset
    header.stamp(batch, 0, { baseOffset: base, leaderEpoch: this.#epoch })
    const { active, settings } = this
    if (active.isFullFor(batch, settings) || active.isOldFor(batch, settings, nowMs)) this.roll()
    this.#add(batch, nowMs)
    return base
  }

  /**
   * Appends a copy of a verified batch from the leader. The batch must start at the log end offset
   * and belong to the latest epoch. The leader decides on rolling by time.
   */
  appendReplicated(batch: Uint8Array, nowMs: number): void {
    assert(header.uncheckedBaseOffset(batch, 0) === this.#nextOffset, 'A batch continues the log')
    assert(header.leaderEpoch(batch, 0) === this.#epoch, 'A batch belongs to the latest epoch')
    if (this.active.isFullFor(batch, this.#settings)) this.roll()
    this.#add(batch, nowMs)
  }

  #add(batch: Uint8Array, nowMs: number): void {
    assert(!this.#closed, 'A closed log takes no appends')
    assert(!this.isTruncating, 'A log takes no appends during a truncation')
    assert(header.batchLength(batch, 0) === batch.length, 'An append is one whole batch')
    const active = this.active
    const base = this.#nextOffset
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
    if (header.isTransactional(batch, 0)) this.#held.transactionEnd = this.#nextOffset
    this.host.markDirty(this)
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
    this.stagedEpoch = this.#epoch
    if (this.#segmentCommit !== null)
      return this.#segmentCommit.add(this.#stagedCommit(), to - from)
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
        generation: this.#generation,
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

  held(end: Offset, epoch: number): void {
    this.#commitsInFlight--
    this.#hold(end, epoch)
  }

  #hold(end: Offset, epoch: number): void {
    this.#onHeld?.()
    let count = 0
    for (const { bytes, to, end: due } of this.#awaitingJournal) {
      if (due > end) break
      bytes.allow(to)
      count++
    }
    if (count > 0) this.#awaitingJournal.splice(0, count)
    this.#held.advance(end, epoch)
    this.listener?.held(this.#held.end)
  }

  written(end: Offset): void {
    this.#commitsInFlight++
    const route = this.#route.observe(this.active.bytes.blocked, this.host.largeCommitBytes)
    if (route === 'segment' && this.#maySkipJournal)
      this.#segmentCommit = new SegmentCommit(this, end)
    this.listener?.written(end)
  }

  get #maySkipJournal(): boolean {
    if (this.#closed || this.isTruncating || this.stagedEnd < this.#nextOffset) return false
    return this.host.gainsFromSkipping(this.#settings)
  }

  commitToSegment(): boolean {
    if (this.#segmentCommit?.isLeaving === false) this.stage(this.host.journal)
    return this.#segmentCommit !== null
  }

  /** Acknowledges a round of the SegmentCommit. Its mark lets recovery notice a later loss. */
  committed(commit: Commit, { bytes, ms }: Round): void {
    const { host } = this
    this.#generation = host.ledger.get(this.identity).generation
    this.#stageEmpty(FrameKind.mark, commit, this)
    if (!host.commitMark(this, ms)) return
    const route = this.#route.observe(bytes, host.largeCommitBytes)
    if (route === 'journal' || !host.gainsFromSkipping(this.#settings)) this.returnToJournal()
    this.#hold(commit.end, commit.epoch)
  }

  /** Ends the commits to the segment, if any, once they are durable. */
  returnToJournal(): void {
    this.#segmentCommit?.leave()
  }

  /** Called by the SegmentCommit when it ends. */
  left(failure: Error | null): void {
    if (failure === null) {
      this.#segmentCommit = null
      this.#generation = this.host.ledger.get(this.identity).generation
      if (this.stagedEnd < this.#nextOffset) this.host.markDirty(this)
    } else if (!this.#closed && this.host.failure === null) this.#halt(failure)
    this.#onHeld?.()
  }

  /**
   * Ends all writes, so that the shutdown waits for none. The ledger may lack what recovery needs
   * to judge the unwritten bytes, so they must not reach the files.
   */
  #halt(failure: Error): void {
    this.#failure ??= failure
    for (const { sealed, bytes } of this.segments)
      if (sealed === null) this.host.background('close a segment', bytes.close())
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
    return this.active.bytes.flush().catch((error: unknown) => {
      // A truncation replaced the segment, and schedules another flush.
      if (this.#closed || !isClosed(error)) throw error
    })
  }

  /** Seals the active segment and starts a new one. Does nothing if it is empty or truncating. */
  roll(): void {
    const active = this.active
    if (active.bytes.length === 0 || this.isTruncating) return
    this.stage(this.host.journal)
    active.finish(this.state, this.purgeOffset.value)
    if (!this.skipsJournal) active.reusable.forget()
    this.#superviseSeal(`seal ${active.bytes.path}`, active.seal())
    const next = Segment.create(this.host, this.identity, this.#nextOffset)
    if (this.#settings.ackAfter !== 'memory') next.bytes.restrict(0)
    this.segments.push(next)
    this.#stagedTo = 0
    assert(this.active.base === this.#nextOffset, 'A new segment begins at the end of the log')
  }

  /** Repeats a seal that finds the disk full. Uploads and compaction wait for every seal. */
  #superviseSeal(name: string, sealing: Promise<void>): void {
    this.host.background(name, sealing, () => this.#superviseSeal(name, this.persist()))
  }

  /** Makes all appends so far durable in segment files. Concurrent calls run sequentially. */
  persist(): Promise<void> {
    return this.#withPersistLock(() => this.#persistOnce())
  }

  async #withPersistLock(work: () => Promise<void>): Promise<void> {
    while (this.#persisting !== null) await this.#persisting.catch(() => undefined)
    if (this.#failure !== null) throw this.#failure
    this.#persisting = work()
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
    if (this.#closed) return
    const { ledger } = this.host
    const { validEnds } = ledger.get(this.identity)
    // The segments now hold all valid batches of earlier generations.
    if (validEnds.length > 0) ledger.update(this.identity, { validEnds: [] })
    ledger.notePersisted(this.identity, end)
  }

  /**
   * Durably removes the batches from `end` on and the epochs after `lastEpoch`, and rolls back the
   * producer state. The log ends below `end` if that is inside a batch or a compacted segment. On a
   * full disk this waits, or throws `full` and changes nothing. Do not append until it settles.
   * With `keepsEpochs`, the epochs that start after the new end move there.
   */
  truncate(end: Offset, lastEpoch: number, keepsEpochs = false): Promise<void> {
    return this.#truncate(async () => {
      if (end >= this.#nextOffset && lastEpoch >= (this.state.lineage.latestEpoch ?? -1))
        return null
      const { ledger, truncations } = this.host
      if (ledger.get(this.identity).validEnds.length >= VALID_ENDS_MAX) await this.#persistOnce()
      return truncations.with(1, () => prepareTruncation(this, { end, lastEpoch, keepsEpochs }))
    })
  }

  /** Durably empties the log and restarts it at `to.base`, with the guarantees of `truncate`. */
  reset(to: LogReset): Promise<void> {
    const producers = to.producers === null ? null : new Uint8Array(to.producers)
    return this.#truncate(() => Promise.resolve(prepareReset(this, { ...to, producers })))
  }

  /** Encodes the current producer state without the batches from `end` on, for `reset`. */
  producersBelow(end: Offset): Uint8Array {
    return seedAt(this, end)
  }

  /** Runs a truncation while no compaction, deletion, checkpoint or group commit uses the log. */
  async #truncate(prepare: () => Promise<Truncation | null>): Promise<void> {
    let isEmptied = false
    const run = async (): Promise<void> => {
      this.returnToJournal()
      const isCommitting = (): boolean =>
        this.dirty || this.#commitsInFlight > 0 || (this.skipsJournal && !this.host.stopped)
      while (!this.#closed && isCommitting()) {
        await new Promise<void>((resolve) => (this.#onHeld = resolve))
      }
      this.#onHeld = null
      if (this.#closed || this.host.stopped) {
        throw new OperatingError('closed', 'Cannot truncate a log: it is closed')
      }
      const truncation = await prepare()
      if (truncation === null) return
      isEmptied = truncation.starts !== null
      try {
        await commitTruncation(this, truncation, () => this.#onTruncated(truncation))
      } catch (error) {
        this.#halt(asError(error))
        throw error
      }
      const isUnflushed = this.#settings.ackAfter === 'memory' && this.unflushedBytes > 0
      if (isUnflushed && !this.#closed) this.host.background('flush', this.flush())
    }
    this.#truncations++
    try {
      await this.compacting?.abort()
      await this.withSegmentLock(() => this.#withPersistLock(run))
      if (isEmptied) await this.purgeOffset.reset(this.purgeOffset.value)
    } finally {
      this.#truncations--
    }
  }

  #onTruncated({ starts }: Truncation): void {
    const { end, bytes } = this.active
    const latest = this.state.lineage.latestEpoch
    this.#generation++
    this.timeBounds.clear()
    this.#nextOffset = this.stagedEnd = end
    this.stagedEpoch = latest ?? -1
    this.#held.truncate(end, this.stagedEpoch)
    this.#epoch = latest ?? leaderEpoch(0)
    this.#stagedTo = bytes.length
    this.host.journal.truncated(this, end)
    if (starts !== null || end < this.#persistedEnd) this.#persistedEnd = end
    if (starts === null) return
    this.#front.bounds.reset(starts)
    this.purgeOffset.onEmptied(starts.local)
    bytes.restrict(0)
  }

  /**
   * Durably advances the log start offset to `to` and deletes the segments entirely below it. Never
   * lowers the offset. Throws `closed` if the log is closed before the offset is written.
   */
  advanceLogStart(to: Offset): Promise<void> {
    return this.#front.advance(to)
  }

  /** Deletes sealed segments entirely below `to`. The log then starts at the first one left. */
  dropSegmentsBelow(to: Offset): Promise<void> {
    return this.#front.drop(to, (base) => ({ log: base, local: base }))
  }

  /**
   * Deletes sealed segments entirely below `to` from local disk, without changing the log start
   * offset. The caller must ensure that they are archived.
   */
  dropArchivedBelow(to: Offset): Promise<void> {
    return this.#front.drop(to, (base) => ({ log: this.logStart, local: base }))
  }

  /** Deletes a segment that has left the log. A busy log may reuse its file. */
  async removeSegment(segment: Segment): Promise<void> {
    await segment.retire()
    await this.#segmentCommit?.recycle(segment)
    await segment.remove()
  }

  get bounds(): Pick<LogBounds, 'saved' | 'rewrite'> {
    return this.#front.bounds
  }

  /** Reports that a segment is damaged, at or after offset `from`. Ignores a replaced segment. */
  reportDamage(segment: Segment, finder: DamageFinder, reason: string, from = 0): void {
    if (segment.removed || this.#closed) return
    const { path, base, end: to } = segment
    const range = { from: Math.min(Math.max(from, base), to), to }
    this.host.damage.report({ ...this.identity, path, ...range, finder, reason })
  }

  /** Awaits work that reads `segment`. If it finds damage, reports that and throws `corrupt`. */
  async reading<T>(segment: Segment, finder: DamageFinder, work: Promise<T>): Promise<T> {
    try {
      return await work
    } catch (error) {
      if (!isDamage(error)) throw error
      this.reportDamage(segment, finder, error.message)
      if (error instanceof OperatingError) throw error
      throw new OperatingError('corrupt', `Cannot read ${segment.path}: ${error.message}`, error)
    }
  }

  /** Runs `change` with exclusive access to the list of sealed segments. */
  withSegmentLock(change: () => Promise<void>): Promise<void> {
    const run = this.#changing.then(change)
    this.#changing = run.catch(() => undefined)
    return run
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
    this.returnToJournal()
    this.#onHeld?.()
    const saved = this.#front.bounds.close()
    await this.compacting?.abort()
    await this.repairing?.abort()
    for (const segment of [...this.segments]) await segment.close()
    await this.#persisting?.catch(() => undefined)
    // This also waits for segment deletions in flight.
    await Promise.all([saved, this.#changing])
  }
}
