// The framing of internal connections: a 32-bit big-endian length, then that many bytes. An empty
// frame is a ping. The reader delivers a frame in place if it arrives in one read, and otherwise
// assembles it in a buffer that it reuses. Neither direction allocates memory for a large payload.
import { assert } from '../base/assert.ts'
import { FormatError } from '../base/errors.ts'
import { Slab } from '../base/slab.ts'
import { GiB, KiB, alignUp } from '../base/units.ts'

/** The size limit of a frame between authenticated peers. */
export const FRAME_BYTES_MAX: number = GiB

const LENGTH_BYTES = 4
/** A shorter remainder is copied, because the same read can then fetch the frames behind it. */
const DIRECT_BYTES_MIN = 32 * KiB
/** Frames up to this size are copied behind their length, which avoids a vectored write. */
const INLINE_BYTES_MAX = 512
const EMPTY = new Uint8Array(0)

/** An encoded ping. */
export const PING: readonly Uint8Array[] = [new Uint8Array(LENGTH_BYTES)]

/** Splits a byte stream into frames and skips pings. */
export class FrameReader {
  /** A longer frame causes a FormatError before any memory is allocated for it. */
  bytesMax: number
  readonly #deliver: (frameView: Uint8Array) => void
  #buffer = EMPTY
  #length = 0
  /** How many bytes of the length, and of the payload, have arrived. */
  #lengthFilled = 0
  #filled = 0
  /** The longest frame assembled since the last `trim`. */
  #peakBytes = 0

  constructor(bytesMax: number, deliver: (frameView: Uint8Array) => void) {
    this.bytesMax = bytesMax
    this.#deliver = deliver
  }

  /** Consumes received bytes and delivers the frames that they complete. Throws FormatError. */
  push(view: Uint8Array): void {
    let at = 0
    while (at < view.length) {
      if (this.#lengthFilled < LENGTH_BYTES) {
        this.#length = this.#length * 256 + (view[at++] as number)
        if (++this.#lengthFilled < LENGTH_BYTES) continue
        if (this.#length > this.bytesMax) throw new FormatError('A frame is too long')
        if (this.#length === 0) this.#lengthFilled = 0
        continue
      }
      const length = this.#length
      const piece = view.subarray(at, at + length - this.#filled)
      at += piece.length
      const isWhole = piece.length === length
      if (!isWhole) {
        this.#reserve()
        if (piece.buffer !== this.#buffer.buffer) this.#buffer.set(piece, this.#filled)
        this.#filled += piece.length
        if (this.#filled < length) return
      }
      this.#length = this.#lengthFilled = this.#filled = 0
      this.#deliver(isWhole ? piece : this.#buffer.subarray(0, length))
    }
  }

  /**
   * Returns the unfilled part of a large frame, or null. It has room for the next frame's length,
   * so that a run of large frames is never copied.
   */
  receiveInto(): Uint8Array | null {
    if (this.#lengthFilled < LENGTH_BYTES) return null
    if (this.#length - this.#filled < DIRECT_BYTES_MIN) return null
    this.#reserve()
    return this.#buffer.subarray(this.#filled, this.#length + LENGTH_BYTES)
  }

  /** Frees the buffer if it was far too large for every frame since the last call. */
  trim(): void {
    if (this.#lengthFilled === LENGTH_BYTES) return
    if (this.#buffer.length > this.#peakBytes * 8) this.#buffer = EMPTY
    this.#peakBytes = 0
  }

  #reserve(): void {
    const bytes = this.#length + LENGTH_BYTES
    if (bytes > this.#peakBytes) this.#peakBytes = bytes
    if (bytes <= this.#buffer.length) return
    assert(this.#filled === 0, 'The buffer grows only at the start of a frame')
    this.#buffer = new Uint8Array(alignUp(bytes + (bytes >> 2), 256))
  }
}

/** Prefixes frames with their length. */
export class FrameWriter {
  readonly #slab = new Slab()

  /** Returns the parts of one socket write that sends `parts` as a frame. */
  frame(parts: readonly Uint8Array[]): Uint8Array[] {
    let length = 0
    for (const part of parts) length += part.length
    assert(length > 0, 'Only a ping is empty')
    const isInline = length <= INLINE_BYTES_MAX
    const head = this.#slab.take(LENGTH_BYTES + (isInline ? length : 0))
    head[0] = length >>> 24
    head[1] = length >>> 16
    head[2] = length >>> 8
    head[3] = length
    if (!isInline) return [head, ...parts]
    let at = LENGTH_BYTES
    for (const part of parts) {
      head.set(part, at)
      at += part.length
    }
    return [head]
  }
}
