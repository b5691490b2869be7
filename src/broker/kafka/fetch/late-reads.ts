// Tracks archive reads that outlived their fetch. Each read continues and fills the cache for the
// consumer's next request. Until it ends, fetches do not repeat it and treat its partition as
// having no data. An unresponsive object store therefore does not delay other partitions.
import type { Cancel } from '../../../ports/clock.ts'
import type { PartitionView } from '../../../replication/partition-view.ts'
import type { ReadOutcome } from '../../../replication/partition.ts'

/** The late reads of a broker, by partition and offset. */
export class LateReads {
  readonly #reads = new WeakMap<PartitionView, Map<number, Set<() => void>>>()

  /** Returns true if a late read at `offset` is in flight. */
  has(view: PartitionView, offset: number): boolean {
    return this.#reads.get(view)?.has(offset) === true
  }

  /** Takes ownership of a read whose fetch stopped waiting. */
  add(view: PartitionView, offset: number, reading: Promise<ReadOutcome>): void {
    const reads = this.#reads.get(view) ?? new Map<number, Set<() => void>>()
    this.#reads.set(view, reads)
    const watchers = reads.get(offset) ?? new Set()
    reads.set(offset, watchers)
    void reading.then((read) => {
      read.release()
      reads.delete(offset)
      for (const wake of [...watchers]) wake()
    })
  }

  /** Calls `wake` when the late read at `offset` ends. Returns a cancel function. */
  watch(view: PartitionView, offset: number, wake: () => void): Cancel {
    const watchers = this.#reads.get(view)?.get(offset)
    watchers?.add(wake)
    return () => watchers?.delete(wake)
  }
}
