// Deletes the replaced objects of a compacted archive, and those that a failure or an earlier
// leader left behind. They hold deleted values, so they cannot wait a day for the scrubber. A sweep
// lists the partition's objects, and repeats after each grace period while it finds orphans.
import type { Clock } from '../../ports/clock.ts'
import type { ScrubbedArchive } from '../audit/scrubber.ts'

/** Schedules the orphan scans of one partition in one store. The first is due at once. */
export class OrphanSweep {
  readonly #clock: Clock
  readonly #graceMs: number
  #dueMs = -Infinity

  constructor({ clock, graceMs }: { readonly clock: Clock; readonly graceMs: number }) {
    this.#clock = clock
    this.#graceMs = graceMs
  }

  get isDue(): boolean {
    return this.#dueMs <= this.#clock.monotonicMs()
  }

  /** Asks for a scan, because objects may have become orphans. */
  request(): void {
    this.#dueMs = -Infinity
  }

  /** Scans `archive` once. Propagates store errors, and then stays due. */
  async run(archive: ScrubbedArchive): Promise<void> {
    this.#dueMs = Infinity
    try {
      const orphans: string[] = []
      for await (const { fault, key } of archive.audit(() => undefined)) {
        if (fault === 'orphaned') orphans.push(key)
      }
      if ((await archive.collectOrphans(orphans)) === orphans.length) return
      this.#dueMs = Math.min(this.#dueMs, this.#clock.monotonicMs() + this.#graceMs)
    } catch (error) {
      this.request()
      throw error
    }
  }
}
