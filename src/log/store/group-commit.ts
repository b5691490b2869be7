// Commits the appends of all partitions together. At the end of each turn, they go to the journal
// in one write. If a topic requires a sync, the sync runs concurrently with later turns. A log
// with large commits takes another route (partition/segment-commit.ts).
//
// If the disk is full, the turn stays open and its appends unacknowledged until space is available.
// Unlike a failed sync, ENOSPC leaves the file's content known, so the same write can be repeated.
// The records keep their offsets, and no index or producer state is rolled back.
import { must } from '../../base/assert.ts'
import type { Offset } from '../../base/units.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Counter, Histogram, Telemetry } from '../../ports/telemetry.ts'
import { LATENCY_BUCKETS_S } from '../../ports/telemetry.ts'
import type { LazyFlush } from '../cache/lazy-flush.ts'
import type { Journal } from '../journal/journal.ts'
import type { DirtyLog } from './log-host.ts'

/** Returns the histogram of the syncs. Repeated calls return the same one. */
export const syncLatency = (telemetry: Pick<Telemetry, 'histogram'>): Histogram =>
  telemetry.histogram(
    'stratalog_journal_sync_seconds',
    'Duration of the syncs that producers wait for.',
    LATENCY_BUCKETS_S,
  )

/** Twice the interval at which Kafka's consumers commit their offsets by default. */
const SYNCING_MS = 10_000

/** The services that the group commit needs from the log store. */
export interface GroupCommitDeps {
  readonly clock: Clock
  readonly telemetry: Telemetry
  readonly lazyFlush: LazyFlush
  /** Returns null once the store has failed. */
  journal(): Journal | null
  onCommitted(): void
  onFailure(error: unknown): void
}

/** The open turn, and the committed turns that wait for a sync. */
export class GroupCommit {
  readonly #deps: GroupCommitDeps
  #dirty: DirtyLog[] = []
  #spareDirty: DirtyLog[] = []
  #scheduled = false
  #syncQueue: {
    readonly log: DirtyLog
    readonly end: Offset
    readonly epoch: number
    readonly position: number
  }[] = []
  #syncHead = 0
  #syncStartedMs = 0
  #syncedMs = -Infinity
  readonly #turns: Counter
  readonly #syncSeconds: Histogram

  constructor(deps: GroupCommitDeps) {
    this.#deps = deps
    this.#turns = deps.telemetry.counter(
      'stratalog_log_turns_total',
      'Group commits (event-loop turns with appends).',
    )
    this.#syncSeconds = syncLatency(deps.telemetry)
  }

  /** Whether a commit is due at the end of this turn. */
  get isScheduled(): boolean {
    return this.#scheduled
  }

  /** Whether the journal was synced lately. If not, its frames rarely leave the page cache. */
  get isSyncing(): boolean {
    return this.#deps.clock.monotonicMs() - this.#syncedMs < SYNCING_MS
  }

  /** Includes `log` in the next commit. */
  markDirty(log: DirtyLog): void {
    if (!log.dirty) {
      log.dirty = true
      this.#dirty.push(log)
    }
    if (this.#scheduled) return
    this.#scheduled = true
    this.#deps.clock.turn(() => this.commit())
  }

  /** Ends the turn. Writes all appends to the journal at once, then acknowledges them or syncs. */
  commit(): void {
    this.#scheduled = false
    const dirty = this.#dirty
    const journal = this.#deps.journal()
    if (journal === null) {
      for (const log of dirty.splice(0)) log.dirty = false
      return
    }
    this.#turns.value++
    let kept = 0
    for (const log of dirty) {
      if (log.commitToSegment()) log.dirty = false
      else dirty[kept++] = log
    }
    if (kept < dirty.length) dirty.length = kept
    let position: number
    try {
      let skipsSync = false
      let isShared = false
      for (const log of dirty) {
        log.stage(journal)
        if (log.settings.ackAfter !== 'write') continue
        skipsSync = true
        isShared ||= log.isShared
      }
      position = journal.commit()
      if (skipsSync) journal.acknowledgeWritten({ isShared })
    } catch (error) {
      this.#deps.onFailure(error)
      for (const log of dirty.splice(0)) log.dirty = false
      return
    }
    if (journal.stalled) {
      // The logs stay dirty. The commit is retried when disk space is available.
      for (const log of dirty) log.delayed()
      return
    }
    this.#dirty = this.#spareDirty
    this.#spareDirty = dirty
    let sync = false
    for (const log of dirty) {
      log.dirty = false
      const mode = log.settings.ackAfter
      const end = log.stagedEnd
      const epoch = log.stagedEpoch
      log.written(end)
      if (mode === 'fsync') {
        this.#syncQueue.push({ log, end, epoch, position })
        sync = true
      } else {
        if (mode === 'memory') this.#deps.lazyFlush.appended(log)
        log.held(end, epoch)
      }
    }
    dirty.length = 0
    if (sync) this.#requestSync(journal)
    this.#deps.onCommitted()
  }

  /** Writes the mark of a commit to a segment. On a full disk the mark follows later. */
  commitMark({ isShared, settings }: DirtyLog, roundMs: number): boolean {
    const isSynced = settings.ackAfter === 'fsync'
    if (isSynced) this.#syncSeconds.observe(roundMs / 1000)
    const journal = this.#deps.journal()
    try {
      journal?.commit()
      journal?.acknowledgeWritten({ isShared: isShared || isSynced })
    } catch (error) {
      this.#deps.onFailure(error)
      return false
    }
    return journal !== null
  }

  #requestSync(journal: Journal): void {
    if (this.#syncStartedMs === 0) this.#syncStartedMs = this.#deps.clock.monotonicMs()
    journal.requestSync()
  }

  /** Acknowledges the turns that end at or below the journal position `position`. */
  onDurable(position: number): void {
    const now = this.#deps.clock.monotonicMs()
    if (this.#syncStartedMs !== 0) this.#syncSeconds.observe((now - this.#syncStartedMs) / 1000)
    this.#syncStartedMs = this.#syncedMs = now
    const queue = this.#syncQueue
    let head = this.#syncHead
    while (head < queue.length) {
      const entry = must(queue[head], 'queued sync')
      if (entry.position > position) break
      head++
      entry.log.held(entry.end, entry.epoch)
    }
    if (head === queue.length) {
      queue.length = 0
      head = 0
      this.#syncStartedMs = 0
    } else if (head > 4096) {
      this.#syncQueue = queue.slice(head)
      head = 0
    }
    this.#syncHead = head
  }
}
