// Iterates over the batch headers in a segment's cached bytes. A header that spans two chunks is
// first copied to a scratch buffer. The cursor validates nothing, because cached batches were
// validated on arrival. All reads of a broker share one cursor.
import { assert } from '../../base/assert.ts'
import type { Chunk } from './arena.ts'
import * as header from '../../record/header.ts'
import type { SegmentBytes } from './segment-bytes.ts'

/** Exposes the position, size and offsets of the current batch. */
export class BatchCursor {
  #bytes: SegmentBytes | null = null
  #chunk: Chunk | null = null
  readonly #scratch = new Uint8Array(header.HEADER_BYTES)
  /** Position of the batch in its segment, or the segment's length after the last batch. */
  position = 0
  /** Size of the batch in bytes, or 0 after the last batch. */
  length = 0
  baseOffset = 0
  /** Exclusive end of the batch's offsets. */
  endOffset = 0

  /** Moves to the batch at `position`. Returns false at the end of the segment. */
  seek(bytes: SegmentBytes, position: number): boolean {
    this.#bytes = bytes
    this.#chunk = null
    this.position = position
    return this.#load()
  }

  /** Moves to the next batch. Returns false at the end of the segment. */
  next(): boolean {
    this.position += this.length
    return this.#load()
  }

  /** Drops the reference to the segment, so that it can be garbage collected. */
  clear(): void {
    this.#bytes = null
    this.#chunk = null
  }

  #load(): boolean {
    const bytes = this.#bytes
    assert(bytes !== null, 'A cursor is used after seek')
    if (this.position >= bytes.length) {
      assert(this.position === bytes.length, 'Batches end where the segment ends')
      this.length = 0
      return false
    }
    let chunk = this.#chunk
    if (chunk === null || this.position >= chunk.position + chunk.fill) {
      chunk = bytes.chunkAt(this.position)
      this.#chunk = chunk
    }
    const at = this.position - chunk.position
    if (at + header.HEADER_BYTES <= chunk.fill) this.#read(chunk.bytes, at)
    else {
      bytes.copy(this.position, this.#scratch)
      this.#read(this.#scratch, 0)
    }
    return true
  }

  #read(bytes: Uint8Array, at: number): void {
    this.baseOffset = header.uncheckedBaseOffset(bytes, at)
    this.length = header.batchLength(bytes, at)
    this.endOffset = this.baseOffset + header.lastOffsetDelta(bytes, at) + 1
    assert(this.length >= header.HEADER_BYTES, 'A cached batch is whole')
  }
}
