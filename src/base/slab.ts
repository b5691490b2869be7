// Carves small buffers from a larger one. A buffer of its own costs a malloc and a finalizer, which
// is more than writing a short message into it. The memory is never reused, so a buffer stays valid
// as long as it is referenced, and keeps its whole slab alive for that time.
import { KiB } from './units.ts'

const SLAB_BYTES = 16 * KiB
/** Larger buffers are allocated separately, so that little of a slab is wasted. */
const CARVED_BYTES_MAX = 2 * KiB

/** An allocator of short-lived buffers. */
export class Slab {
  #memory = new Uint8Array(0)
  #at = 0

  /** Returns `count` zeroed bytes. */
  take(count: number): Uint8Array {
    if (count > CARVED_BYTES_MAX) return new Uint8Array(count)
    if (this.#at + count > this.#memory.length) {
      this.#memory = new Uint8Array(SLAB_BYTES)
      this.#at = 0
    }
    return this.#memory.subarray(this.#at, (this.#at += count))
  }
}
