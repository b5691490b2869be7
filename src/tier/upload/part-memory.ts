// A pool of upload buffers, page-aligned for direct I/O. Allocating several MiB per part costs more
// than reading them, because the kernel faults the memory in page by page and only a full GC frees
// it. Callers must return every buffer. V8 does not count shared memory towards GC pressure, so
// leaked buffers stay resident for a long time.
import { MiB, alignUp } from '../../base/units.ts'
import {
  DIRECT_ALIGNMENT,
  pageAlignedMemory,
  pageAlignedPiece,
  type MemoryOptions,
} from '../../ports/disk.ts'

/** Default size of a pooled buffer, equal to one part of a multipart upload. */
const BUFFER_BYTES: number = 8 * MiB

/** A pool of reusable upload buffers. */
export class PartMemory {
  readonly #bytesMax: number
  readonly #bufferBytes: number
  readonly #isShared: boolean
  readonly #free: Uint8Array[] = []
  /** Buffers dropped from the pool that may not have been garbage-collected yet. */
  readonly #cleared: WeakRef<Uint8Array>[] = []
  /** Buffers in use. `give` ignores all others. */
  readonly #inUse = new WeakMap<ArrayBufferLike, Uint8Array>()

  /** Retains at most `bytesMax` bytes of idle buffers. */
  constructor(
    bytesMax: number,
    { shared = false }: MemoryOptions = {},
    bufferBytes: number = BUFFER_BYTES,
  ) {
    this.#bufferBytes = bufferBytes
    this.#bytesMax = bytesMax
    this.#isShared = shared
  }

  /** Returns `size` page-aligned bytes with arbitrary content. */
  take(size: number): Uint8Array {
    if (size > this.#bufferBytes) {
      return pageAlignedMemory(Math.ceil(size / 65536) * 65536).subarray(0, size)
    }
    // The pool is too small to retain a buffer, so allocate only the requested size.
    if (this.#bytesMax < this.#bufferBytes) {
      return pageAlignedPiece(alignUp(size, DIRECT_ALIGNMENT)).subarray(0, size)
    }
    const buffer =
      this.#free.pop() ??
      this.#uncollected() ??
      pageAlignedMemory(this.#bufferBytes, { shared: this.#isShared })
    this.#inUse.set(buffer.buffer, buffer)
    return buffer.subarray(0, size)
  }

  /** Makes idle buffers collectable. They remain reusable until the GC frees them. */
  clear(): void {
    for (const buffer of this.#free.splice(0)) this.#cleared.push(new WeakRef(buffer))
  }

  #uncollected(): Uint8Array | null {
    for (let ref = this.#cleared.pop(); ref !== undefined; ref = this.#cleared.pop()) {
      const buffer = ref.deref()
      if (buffer !== undefined) return buffer
    }
    return null
  }

  /** Returns a buffer from `take`, or a view of one, to the pool. Ignores other memory. */
  give(bytes: Uint8Array): void {
    const buffer = this.#inUse.get(bytes.buffer)
    if (buffer === undefined) return
    this.#inUse.delete(bytes.buffer)
    if ((this.#free.length + 1) * this.#bufferBytes <= this.#bytesMax) this.#free.push(buffer)
    else this.#cleared.push(new WeakRef(buffer))
  }
}
