// Pauses producers while the write cache is short of memory or too many journal files wait for a
// checkpoint. The caller checks before every request. An admitted request is always appended in
// full, so the cache overshoots by at most one request. Waiting producers resume one at a time in
// arrival order, until the cache is full again. That takes about one segment write, so a saturated
// disk causes many short waits instead of a few long ones. HTTP produce and the drain wait too.
//
// Memory is reclaimed by flushing and releasing the open chunks of idle partitions. A store that
// rejects appends (full or failed disk) pauses no producers, so that all of them get the error.
import { isClosed } from '../../base/errors.ts'
import { forEachConcurrent } from '../../flow/for-each.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Arena } from '../cache/arena.ts'
import type { SegmentBytes } from '../cache/segment-bytes.ts'
import { ignoreTransient } from './free-space.ts'

/**
 * Fractions of the cache that are unevictable when producers pause and resume. A pause lasts until
 * the disk has written the difference, so the difference is less than one large segment write.
 */
const PAUSE_AT = 0.7
const RESUME_AT = 0.695
/** Reclaiming starts above the first fraction and stops below the second. */
const RECLAIM_AT = 0.5
const RECLAIM_TO = 0.4
/** Delay before retrying a reclaim that freed too little. */
const RECLAIM_RETRY_MS = 5
/** Maximum number of concurrent segment flushes. */
const FLUSH_CONCURRENCY = 16

/** The state and operations of the log store that backpressure depends on. */
export interface BackpressureHost {
  readonly clock: Pick<Clock, 'after'>
  journalBacklogged(): boolean
  /** Whether the store has failed or is closing. No flushes start in that case. */
  stopped(): boolean
  /** Whether the store rejects appends because the disk is full or the store has failed. */
  rejecting(): boolean
  /** Starts a checkpoint if none runs. */
  checkpoint(): void
  /** All open logs, whose active segments may hold memory. */
  logs(): Iterable<{ readonly active: { readonly bytes: SegmentBytes } }>
  /** Supervises a background task. */
  background(name: string, work: Promise<void>): void
}

/** Decides when producers pause and resume. */
export class Backpressure {
  readonly #arena: Arena
  readonly #host: BackpressureHost
  readonly #pauseBytes: number
  #paused = false
  /** Callbacks of waiting producers, in arrival order. */
  #waiters: (() => void)[] = []
  #resuming = false
  #reclaiming = false
  #retry: Cancel | null = null

  constructor(arena: Arena, host: BackpressureHost) {
    this.#arena = arena
    this.#host = host
    this.#pauseBytes = arena.capacityBytes * PAUSE_AT
  }

  /** Whether producers must wait. Accounts for all appends up to this call. */
  get paused(): boolean {
    if (!this.#paused && this.#arena.heldBytes > this.#pauseBytes) this.update()
    return this.#paused && !this.#host.rejecting()
  }

  /** Bytes that can be appended before producers pause. */
  get roomBytes(): number {
    return Math.max(0, this.#pauseBytes - this.#arena.heldBytes)
  }

  /** Calls `run` when backpressure ends, or immediately if there is none. */
  onRelief(run: () => void): void {
    if (this.paused) this.#waiters.push(run)
    else run()
  }

  /** Calls `update` only if usage is high. The common case costs two comparisons. */
  updateIfHigh(): void {
    const { heldBytes, capacityBytes } = this.#arena
    if (heldBytes > capacityBytes * RECLAIM_AT || this.#host.journalBacklogged()) this.update()
  }

  /** Re-evaluates cache and journal usage, and resumes producers if possible. */
  update(): void {
    const { heldBytes, capacityBytes } = this.#arena
    const journalPressed = this.#host.journalBacklogged()
    if (heldBytes > capacityBytes * RECLAIM_AT) this.#reclaim()
    if (journalPressed) this.#host.checkpoint()
    if (!this.#paused) this.#paused = heldBytes > this.#pauseBytes || journalPressed
    else if (heldBytes <= capacityBytes * RESUME_AT && !journalPressed) this.#paused = false
    if (this.#waiters.length > 0 && !this.#resuming) this.#resumeWaiters()
  }

  #resumeWaiters(): void {
    this.#resuming = true
    const waiting = this.#waiters
    this.#waiters = []
    let next = 0
    try {
      while (next < waiting.length && !this.paused) waiting[next++]?.()
    } finally {
      // Producers that resumed and paused again go to the back of the queue.
      this.#waiters = [...waiting.slice(next), ...this.#waiters]
      this.#resuming = false
    }
  }

  /** Flushes open chunks in the background so that they can be released. */
  #reclaim(): void {
    if (this.#reclaiming || this.#host.stopped()) return
    this.#reclaiming = true
    const work = this.#release().finally(() => {
      this.#reclaiming = false
      if (!this.#paused || this.#host.stopped()) return
      if (this.#hasRoom) return this.update()
      // Readers still pin memory, checkpoints are lagging or the disk is full. Retry shortly.
      this.#retry ??= this.#host.clock.after(RECLAIM_RETRY_MS, () => {
        this.#retry = null
        this.update()
      })
    })
    this.#host.background('make room', work)
  }

  get #hasRoom(): boolean {
    return this.#arena.heldBytes < this.#arena.capacityBytes * RECLAIM_TO
  }

  /** Flushes and releases segments, starting with those that hold a single chunk. */
  async #release(): Promise<void> {
    const all = [...this.#host.logs()].map((log) => log.active.bytes)
    const segments = all.filter((bytes) => bytes.chunks.length > 0)
    segments.sort((a, b) => Number(a.chunks.length > 1) - Number(b.chunks.length > 1))
    await forEachConcurrent(segments, FLUSH_CONCURRENCY, async (bytes) => {
      if (this.#hasRoom || this.#host.stopped()) return
      try {
        await bytes.flush()
        bytes.shrink()
      } catch (error) {
        // A closed segment belongs to a deleted topic, whose memory is already released.
        // After a transient error the segment repeats its writes by itself.
        if (!isClosed(error)) ignoreTransient(error)
      }
    })
  }
}
