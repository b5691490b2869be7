// A running compaction of one partition. The compactor advances it step by step. Closing the log
// aborts the job and waits for it, so that it creates no file in a directory being deleted.
import { assert } from '../../base/assert.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import type { Cleaner } from './cleaner.ts'
import type { CleanStats } from './cleaner.ts'
import { emptyStats } from './cleaner.ts'

/** Drives a Cleaner and makes it abortable. */
export class CompactionJob {
  readonly log: PartitionLog
  readonly #cleaner: Cleaner
  readonly #steps: AsyncGenerator<void, void, void>
  #running: Promise<unknown> = Promise.resolve()
  #aborted = false
  #reported: CleanStats = emptyStats()

  /** Registers the job with `log`. */
  constructor(log: PartitionLog, cleaner: Cleaner) {
    assert(log.compacting === null, 'A log has at most one compaction job')
    this.log = log
    this.#cleaner = cleaner
    this.#steps = cleaner.steps()
    log.compacting = this
  }

  get stats(): CleanStats {
    return this.#cleaner.stats
  }

  /** Whether `abort` was called. */
  get aborted(): boolean {
    return this.#aborted
  }

  /** Bytes read and written so far. */
  get bytesMoved(): number {
    return this.stats.bytesRead + this.stats.bytesWritten
  }

  /** Returns the increase of each counter since the previous call. */
  takeCounts(): Pick<CleanStats, 'bytesRead' | 'bytesWritten' | 'recordsRemoved'> {
    const { stats } = this
    const before = this.#reported
    this.#reported = { ...stats }
    return {
      bytesRead: stats.bytesRead - before.bytesRead,
      bytesWritten: stats.bytesWritten - before.bytesWritten,
      recordsRemoved: stats.recordsRemoved - before.recordsRemoved,
    }
  }

  /** Runs one step. Returns false if the job is finished or aborted. Propagates errors. */
  async step(): Promise<boolean> {
    if (this.#aborted) return false
    const running = this.#steps.next()
    this.#running = running
    const { done } = await running
    if (done === true) this.#unregister()
    return done !== true
  }

  /** Waits for the running step, then stops the job and deletes its temporary file. */
  async abort(): Promise<void> {
    this.#aborted = true
    await this.#running.catch(() => undefined)
    await this.#steps.return()
    this.#unregister()
  }

  #unregister(): void {
    if (this.log.compacting === this) this.log.compacting = null
  }
}
