// A buffer pool for archive reads. Allocating per request would fault in every page and trigger a
// full GC every few requests. The blocks of one request share a reference-counted buffer, which
// returns to the pool when the last block is released.
import { assert } from '../../base/assert.ts'
import { MiB } from '../../base/units.ts'
import type { ObjectMemory } from '../../ports/object-store.ts'

/** Larger buffers are not pooled. */
const BUFFER_BYTES_MAX: number = 16 * MiB

/** A pool of buffers sized in whole MiB. A buffer that is never returned is garbage-collected. */
export class ReadMemory implements ObjectMemory {
  readonly #bytesMax: number
  /** Idle buffers, most recently returned last. */
  readonly #free: Uint8Array[] = []
  readonly #inUse = new WeakSet<ArrayBufferLike>()
  #freeBytes = 0

  /** Retains at most `bytesMax` bytes of idle buffers. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Total size of the idle buffers. */
  get freeBytes(): number {
    return this.#freeBytes
  }

  take(bytes: number): Uint8Array {
    const size = Math.ceil(bytes / MiB) * MiB
    // Leave much larger buffers for the requests that need them.
    const fitting = this.#free.findLastIndex(({ length }) => length >= size && length <= 2 * size)
    const [pooled = new Uint8Array(size)] = fitting < 0 ? [] : this.#free.splice(fitting, 1)
    if (fitting >= 0) this.#freeBytes -= pooled.length
    this.#inUse.add(pooled.buffer)
    return pooled.subarray(0, bytes)
  }

  give({ buffer }: Uint8Array): void {
    // Ignore buffers that did not come from this pool.
    if (!this.#inUse.delete(buffer) || buffer.byteLength > BUFFER_BYTES_MAX) return
    this.#free.push(new Uint8Array(buffer))
    this.#freeBytes += buffer.byteLength
    while (this.#freeBytes > this.#bytesMax) this.#freeBytes -= this.#free.shift()?.length ?? 0
  }
}

/** An allocator without pooling, for callers that never return buffers. */
export const UNPOOLED_MEMORY: ObjectMemory = {
  take: (bytes) => new Uint8Array(bytes),
  give: () => undefined,
}

/** A reference-counted buffer that holds one or more blocks. */
export class BufferLease {
  readonly bytes: Uint8Array
  readonly #memory: ObjectMemory | null
  #references: number

  /** The last release returns the buffer to `memory`, unless that is null. */
  constructor(bytes: Uint8Array, memory: ObjectMemory | null, references = 1) {
    this.bytes = bytes
    this.#memory = memory
    this.#references = references
  }

  retain(): void {
    assert(this.#references > 0, 'A freed buffer is not retained')
    this.#references++
  }

  release(): void {
    assert(this.#references > 0, 'A buffer is released once per reference')
    if (--this.#references === 0) this.#memory?.give(this.bytes)
  }
}

/** A block of an archived segment. `bytes` is valid until the lease is released. */
export interface Block {
  readonly bytes: Uint8Array
  readonly lease: BufferLease
}

/** Wraps unpooled memory as a block. */
export const unpooledBlock = (bytes: Uint8Array): Block => ({
  bytes,
  lease: new BufferLease(bytes, null),
})
