// The read buffer pool for stores that run on another thread. It allocates runs of whole MiB from
// one shared arena. Separate shared buffers would linger, because V8 does not count them towards GC
// pressure.
//
// Allocation is first-fit, so under light load only the front of the arena becomes resident. A
// request that does not fit gets ordinary memory, which is copied between the threads.
import { assert } from '../../base/assert.ts'
import { MiB } from '../../base/units.ts'
import type { ObjectMemory } from '../../ports/object-store.ts'

/** A shared-memory arena for read buffers. */
export class SharedReadMemory implements ObjectMemory {
  readonly #arena: Uint8Array
  /** One element per MiB: the run length at the start of a run, -1 inside a run, 0 if free. */
  readonly #runs: Int32Array

  /** `bytesMax` is rounded down to whole MiB. */
  constructor(bytesMax: number) {
    const count = Math.floor(bytesMax / MiB)
    assert(count > 0, 'An area has at least one MiB')
    this.#arena = new Uint8Array(new SharedArrayBuffer(count * MiB))
    this.#runs = new Int32Array(count)
  }

  /** Number of unallocated bytes. */
  get freeBytes(): number {
    return this.#runs.filter((run) => run === 0).length * MiB
  }

  take(bytes: number): Uint8Array {
    const count = Math.ceil(bytes / MiB)
    const first = this.#firstFree(count)
    if (first < 0 || count === 0) return new Uint8Array(bytes)
    this.#runs.fill(-1, first, first + count)
    this.#runs[first] = count
    return this.#arena.subarray(first * MiB, first * MiB + bytes)
  }

  give({ buffer, byteOffset }: Uint8Array): void {
    if (buffer !== this.#arena.buffer) return
    const first = byteOffset / MiB
    const count = this.#runs[first] ?? 0
    // Ignore a run that is already free.
    if (count > 0) this.#runs.fill(0, first, first + count)
  }

  /** The index of the first run of `count` free MiB, or -1. */
  #firstFree(count: number): number {
    let free = 0
    for (const [at, run] of this.#runs.entries()) {
      free = run === 0 ? free + 1 : 0
      if (free === count) return at - count + 1
    }
    return -1
  }
}
