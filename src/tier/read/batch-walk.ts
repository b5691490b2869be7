// Iterates over the batches in consecutive blocks of an archived segment. Reads only the batch
// headers. A header that spans two blocks is copied to a scratch buffer.
import { must } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import { offset, type Offset } from '../../base/units.ts'
import * as header from '../../record/header.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'

/** A cursor over the batches in consecutive blocks. */
export class BatchWalk {
  readonly #blocks: readonly Uint8Array[]
  /** The blocks cover bytes [#from, #to) of the segment's data. */
  readonly #from: number
  readonly #to: number
  readonly #header = new Uint8Array(header.HEADER_BYTES)
  /** Position of the current batch in the segment's data. */
  position = 0
  length = 0
  baseOffset: Offset = offset(0)
  /** Exclusive end of the batch's offsets. */
  endOffset: Offset = offset(0)

  constructor(blocks: readonly Uint8Array[], firstBlock: number) {
    this.#blocks = blocks
    this.#from = firstBlock * BLOCK_BYTES
    this.#to = this.#from + blocks.reduce((sum, { length }) => sum + length, 0)
  }

  /** Moves to the batch at `position`. Returns false if it extends past the blocks. */
  seek(position: number): boolean {
    if (position + header.HEADER_BYTES > this.#to) return false
    const at = position - this.#from
    const block = must(this.#blocks[Math.floor(at / BLOCK_BYTES)], 'A block')
    let inBlock = at % BLOCK_BYTES
    let bytes = block
    if (inBlock + header.HEADER_BYTES > block.length) {
      const firstPart = block.subarray(inBlock)
      const next = must(this.#blocks[Math.floor(at / BLOCK_BYTES) + 1], 'A next block')
      this.#header.set(firstPart)
      this.#header.set(next.subarray(0, header.HEADER_BYTES - firstPart.length), firstPart.length)
      bytes = this.#header
      inBlock = 0
    }
    const length = header.batchLength(bytes, inBlock)
    if (length < header.HEADER_BYTES) {
      throw new OperatingError(
        'corrupt',
        `An archived batch at byte ${position} has an invalid length`,
      )
    }
    if (position + length > this.#to) return false
    this.position = position
    this.length = length
    this.baseOffset = header.uncheckedBaseOffset(bytes, inBlock)
    this.endOffset = offset(this.baseOffset + header.lastOffsetDelta(bytes, inBlock) + 1)
    return true
  }

  /** Moves to the next batch. Returns false if it extends past the blocks. */
  next(): boolean {
    return this.seek(this.position + this.length)
  }

  /** Views of the bytes `[from, to)` of the data. */
  views(from: number, to: number): Uint8Array[] {
    const parts: Uint8Array[] = []
    for (let at = from; at < to;) {
      const i = Math.floor((at - this.#from) / BLOCK_BYTES)
      const block = must(this.#blocks[i], 'A block')
      const start = (at - this.#from) % BLOCK_BYTES
      const end = Math.min(block.length, start + to - at)
      parts.push(block.subarray(start, end))
      at += end - start
    }
    return parts
  }
}
