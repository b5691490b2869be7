// A virtual segment file made of in-memory buffers and byte ranges of an existing object. Merges,
// gaps and repairs use it to upload segments that are not on disk. Ranges are read on demand, so a
// large file needs no extra memory.
import { must } from '../../base/assert.ts'
import type { ByteRange, SegmentSource } from '../../log/segment/sealed-segment.ts'

/** A range of the backing object, or a buffer that must not change while the file is in use. */
export type Splice = ByteRange | Uint8Array

const lengthOf = (splice: Splice): number =>
  splice instanceof Uint8Array ? splice.length : splice.to - splice.from

/** The concatenation of splices, readable as a file. */
export class SplicedFile implements SegmentSource {
  readonly path: string
  readonly direct = false
  readonly #splices: readonly Splice[]
  readonly #object: SegmentSource | null

  /** `path` appears in error messages. `object` is required if any splice is a range. */
  constructor(path: string, splices: readonly Splice[], object: SegmentSource | null = null) {
    this.path = path
    this.#splices = splices
    this.#object = object
  }

  size(): Promise<number> {
    return Promise.resolve(this.#splices.reduce((sum, splice) => sum + lengthOf(splice), 0))
  }

  /** Reads into `into` from position `at`. Returns the number of bytes read. */
  async read(at: number, into: Uint8Array): Promise<number> {
    let filled = 0
    let begin = 0
    for (const splice of this.#splices) {
      const end = begin + lengthOf(splice)
      const from = at + filled
      if (from < end && filled < into.length) {
        const target = into.subarray(filled, filled + Math.min(end - from, into.length - filled))
        if (splice instanceof Uint8Array) {
          target.set(splice.subarray(from - begin, from - begin + target.length))
        } else {
          const object = must(this.#object, 'A range splice has a backing object')
          const count = await object.read(splice.from + from - begin, target)
          if (count < target.length) return filled + count
        }
        filled += target.length
      }
      begin = end
    }
    return filled
  }
}
