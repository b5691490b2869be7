// Lends the buffers that hold ciphertext during a read or write. Allocating one for each operation
// would cost page faults and garbage collections. Requests beyond the pool get new memory.
import { KiB } from '../../base/units.ts'

/** The size of a pooled buffer: the extents of 1 MiB of plaintext, in whole pages. */
export const BUFFER_BYTES: number = 1280 * KiB
const BUFFERS_MAX = 8

/** The buffer pool of one disk. The content of a lent buffer is undefined. */
export class Buffers {
  readonly #idle: Uint8Array[] = []
  #allocated = 0
  #scratch: Uint8Array | null = null

  /** Lends `size` bytes until `use` settles. */
  async with<T>(size: number, use: (buffer: Uint8Array) => Promise<T>): Promise<T> {
    const isExhausted = this.#idle.length === 0 && this.#allocated === BUFFERS_MAX
    if (size > BUFFER_BYTES || isExhausted) return use(new Uint8Array(size))
    if (this.#idle.length === 0) this.#allocated++
    const buffer = this.#idle.pop() ?? new Uint8Array(BUFFER_BYTES)
    try {
      return await use(buffer.subarray(0, size))
    } finally {
      this.#idle.push(buffer)
    }
  }

  /** Lends at least `size` bytes until the next call or `await`. */
  scratch(size: number): Uint8Array {
    if (size > BUFFER_BYTES) return new Uint8Array(size)
    return (this.#scratch ??= new Uint8Array(BUFFER_BYTES))
  }
}
