// Bounds the memory for unprocessed input across all connections. Buffers grow with the bytes
// received, so announcing a large frame costs nothing. Buffers above the minimum size share a
// budget, and a connection stops reading when it is exhausted. One allocation at a time may exceed
// the budget, so that partial frames can still complete.
//
// The backlog of paused connections has a separate limit. Common buffer sizes are pooled because
// faulting in fresh pages costs more than the copy.
import { assert } from '../../base/assert.ts'
import { KiB, MiB } from '../../base/units.ts'

/** Initial buffer size of a partial frame. It does not count against the budget. */
export const FRAME_BUFFER_MIN = 4 * KiB
/** Maximum total size of the pool, and maximum size of a pooled buffer. */
const POOL_BYTES_MAX = 16 * MiB
const POOLED_SIZE_MAX = 4 * MiB
/** Backlog limit as a multiple of the budget. A connection that exceeds it is closed. */
const BACKLOG_FACTOR = 4
/** Above this fraction of the budget, connections use small socket reads. */
const LOW_MEMORY_RATIO = 3 / 4

/** Allocates buffers for partial frames from a shared budget. */
export class FrameMemory {
  readonly #budgetBytes: number
  #usedBytes = 0
  readonly #pool = new Map<number, Uint8Array[]>()
  #pooledBytes = 0
  #backlogBytes = 0
  #waiting = new Set<() => void>()
  #overdrawn = false

  constructor(budgetBytes: number) {
    assert(budgetBytes >= MiB, 'The frame budget holds at least one common batch')
    this.#budgetBytes = budgetBytes
  }

  /** Bytes in buffers above the minimum size. */
  get usedBytes(): number {
    return this.#usedBytes
  }

  /** Total backlog of paused connections. */
  get backlogBytes(): number {
    return this.#backlogBytes
  }

  /** True if most of the budget is in use. */
  get isLow(): boolean {
    return this.#usedBytes > this.#budgetBytes * LOW_MEMORY_RATIO
  }

  /** True if any connection is waiting for memory. */
  get starving(): boolean {
    return this.#waiting.size > 0
  }

  /** Reserves backlog space. Returns false if that would exceed the limit. */
  reserveBacklog(bytes: number): boolean {
    if (this.#backlogBytes + bytes > this.#budgetBytes * BACKLOG_FACTOR) return false
    this.#backlogBytes += bytes
    return true
  }

  /** Releases backlog space. */
  releaseBacklog(bytes: number): void {
    this.#backlogBytes -= bytes
    assert(this.#backlogBytes >= 0, 'The backlog size is not negative')
  }

  /** Returns a buffer of at least `size` bytes, not zeroed, or null if over budget. */
  allocate(size: number): Uint8Array | null {
    if (size <= FRAME_BUFFER_MIN) return new Uint8Array(FRAME_BUFFER_MIN)
    const rounded = roundUp(size)
    if (this.#usedBytes + rounded > this.#budgetBytes) {
      if (this.#overdrawn) return null
      this.#overdrawn = true
    }
    this.#usedBytes += rounded
    const pooled = this.#pool.get(rounded)?.pop()
    if (pooled === undefined) return new Uint8Array(rounded)
    this.#pooledBytes -= rounded
    return pooled
  }

  /** Releases a buffer. It may be reused immediately. */
  release(buffer: Uint8Array): void {
    const size = buffer.length
    if (size <= FRAME_BUFFER_MIN) return
    this.#usedBytes -= size
    assert(this.#usedBytes >= 0, 'Used frame memory is not negative')
    if (size <= POOLED_SIZE_MAX && this.#pooledBytes + size <= POOL_BYTES_MAX) {
      let pooled = this.#pool.get(size)
      if (pooled === undefined) this.#pool.set(size, (pooled = []))
      pooled.push(buffer)
      this.#pooledBytes += size
    }
    if (this.#usedBytes > this.#budgetBytes) return
    this.#overdrawn = false
    if (this.#waiting.size === 0) return
    const waiting = this.#waiting
    this.#waiting = new Set()
    for (const run of waiting) run()
  }

  /** Calls `run` once when memory is released. Duplicate registrations are ignored. */
  onFreed(run: () => void): void {
    this.#waiting.add(run)
  }

  /** Removes a callback registered with `onFreed`. */
  cancel(run: () => void): void {
    this.#waiting.delete(run)
  }
}

/** Rounds up to a power of two for pooling, or to a whole MiB above 4 MiB. */
function roundUp(size: number): number {
  if (size > 4 * MiB) return Math.ceil(size / MiB) * MiB
  let rounded = 8 * KiB
  while (rounded < size) rounded *= 2
  return rounded
}
