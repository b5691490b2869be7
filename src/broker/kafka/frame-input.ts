// Splits a connection's bytes into length-prefixed frames. A complete frame in the receive buffer
// is delivered in place. A partial frame is assembled in a FrameMemory buffer, which the transport
// can write into directly. An invalid length throws FormatError before that much is allocated.
//
// The callback can stop between frames or defer a frame. Unprocessed input then goes to a backlog,
// and a deferred frame keeps its buffer. A buffer is released even if the callback throws.
import { assert } from '../../base/assert.ts'
import { concatBytes } from '../../base/bytes.ts'
import { FormatError, OperatingError } from '../../base/errors.ts'
import { KiB } from '../../base/units.ts'
import { FRAME_BUFFER_MIN } from './frame-memory.ts'
import type { FrameMemory } from './frame-memory.ts'

const PREFIX_BYTES = 4
/** The transport receives directly into the buffer if at least this many bytes are missing. */
const DIRECT_BYTES_MIN = 16 * KiB
/** Growth factor of a full buffer. */
const GROWTH = 4
/** Shared receive buffer for use while memory is low. It is consumed before the next read. */
const smallReceiveBuffer = new Uint8Array(8 * KiB)

/**
 * Receives a frame. Returns `more` to continue, `stop` to pause after this frame, or `later` to
 * have `resume` deliver the same frame again.
 */
export type FrameCallback = (
  bytes: Uint8Array,
  at: number,
  end: number,
) => 'more' | 'stop' | 'later'

/** Assembles the frames of one connection. */
export class FrameInput {
  #memory: FrameMemory
  #bytesMax: number
  readonly #onFrame: FrameCallback
  #buffer: Uint8Array | null = null
  #received = 0
  /** Size of prefix plus frame. It is 4 while the prefix is incomplete and 0 between frames. */
  #expected = 0
  /** The peer's largest assembled frame. Frames up to this size get a full buffer up front. */
  #largest = 0
  #backlog: Uint8Array | null = null
  /** The backlog that `resume` is currently delivering. */
  #draining: Uint8Array | null = null
  #stopped = false
  /** True while waiting for frame memory. The transport should pause. */
  starved = false
  /** The announced length that exceeded the limit, or 0. */
  refusedLength = 0

  constructor(memory: FrameMemory, bytesMax: number, onFrame: FrameCallback) {
    this.#memory = memory
    this.#bytesMax = bytesMax
    this.#onFrame = onFrame
  }

  get memory(): FrameMemory {
    return this.#memory
  }

  /** True if the callback has paused delivery. */
  get stopped(): boolean {
    return this.#stopped
  }

  /** True while a partial frame holds or waits for shared memory. */
  get gathering(): boolean {
    if (this.starved) return true
    return !this.#stopped && this.#buffer !== null && this.#buffer.length > FRAME_BUFFER_MIN
  }

  /** Returns the buffer for the next socket read, or null to use the transport's own. */
  target(): Uint8Array | null {
    const buffer = this.#buffer
    if (buffer !== null && !this.#stopped && this.#expected - this.#received >= DIRECT_BYTES_MIN) {
      const end = Math.min(buffer.length, this.#expected)
      if (end - this.#received >= DIRECT_BYTES_MIN) return buffer.subarray(this.#received, end)
    }
    return this.#memory.isLow ? smallReceiveBuffer : null
  }

  /** Consumes received bytes. `view` may point into the buffer from `target`. */
  push(view: Uint8Array): void {
    if (this.#stopped || this.starved) {
      this.#addToBacklog(view, 0)
      return
    }
    const buffer = this.#buffer
    if (
      buffer !== null &&
      view.buffer === buffer.buffer &&
      view.byteOffset === buffer.byteOffset + this.#received
    ) {
      this.#received += view.length
      if (this.#received === this.#expected) this.#complete()
      else this.#grow()
      return
    }
    this.#run(view, 0)
  }

  /** Resumes delivery after a pause or a wait for memory. */
  resume(): void {
    this.#stopped = false
    this.starved = false
    if (this.#buffer !== null && this.#expected > PREFIX_BYTES) {
      if (this.#received === this.#expected) this.#complete()
      else this.#grow()
      if (this.#stopped || this.starved) return
    }
    const backlog = this.#backlog
    if (backlog === null) return
    this.#backlog = null
    this.#memory.releaseBacklog(backlog.length)
    this.#draining = backlog
    this.#run(backlog, 0)
    this.#draining = null
  }

  /** Switches to another budget and frame limit. The input must have stopped between frames. */
  moveTo(memory: FrameMemory, bytesMax: number): void {
    assert(this.#buffer === null, 'The input changes its memory between frames')
    const backlog = this.#backlog
    this.#backlog = null
    this.#memory.releaseBacklog(backlog?.length ?? 0)
    this.#memory = memory
    this.#bytesMax = bytesMax
    if (backlog !== null) this.#addToBacklog(backlog, 0)
  }

  /** Releases all memory. */
  close(): void {
    if (this.#buffer !== null) this.#memory.release(this.#buffer)
    if (this.#backlog !== null) this.#memory.releaseBacklog(this.#backlog.length)
    this.#buffer = null
    this.#backlog = null
    this.#stopped = true
  }

  #run(bytes: Uint8Array, from: number): void {
    let at = from
    while (at < bytes.length) {
      if (this.#stopped || this.starved) {
        this.#addToBacklog(bytes, at)
        return
      }
      at = this.#buffer === null ? this.#startFrame(bytes, at) : this.#gather(bytes, at)
    }
  }

  /** Delivers the frame at `at` if it is complete. Otherwise starts assembling it. */
  #startFrame(bytes: Uint8Array, at: number): number {
    const left = bytes.length - at
    let buffer: Uint8Array | null = null
    if (left >= PREFIX_BYTES) {
      const length = this.#lengthAt(bytes, at)
      const end = at + PREFIX_BYTES + length
      if (end <= bytes.length) {
        const verdict = this.#onFrame(bytes, at + PREFIX_BYTES, end)
        if (verdict !== 'more') this.#stopped = true
        return verdict === 'later' ? at : end
      }
      // Over TLS, every frame above 16 KiB arrives in parts. Skip the small first buffer.
      if (end - at <= this.#largest) buffer = this.#memory.allocate(end - at)
    }
    this.#received = 0
    this.#expected = PREFIX_BYTES
    this.#buffer = buffer ?? this.#memory.allocate(0)
    return this.#gather(bytes, at)
  }

  #gather(bytes: Uint8Array, from: number): number {
    const buffer = this.#buffer
    assert(buffer !== null, 'A partial frame has a buffer')
    let at = from
    if (this.#expected === PREFIX_BYTES) {
      at = this.#copy(bytes, at)
      if (this.#received < PREFIX_BYTES) return at
      this.#expected = PREFIX_BYTES + this.#lengthAt(buffer, 0)
      if (this.#received < this.#expected && !this.#grow()) return at
    }
    at = this.#copy(bytes, at)
    if (this.#received === this.#expected) this.#complete()
    else this.#grow()
    return at
  }

  /** Copies bytes up to the end of the buffer or the frame. */
  #copy(bytes: Uint8Array, at: number): number {
    const buffer = this.#buffer
    assert(buffer !== null, 'A partial frame has a buffer')
    const end = Math.min(buffer.length, this.#expected)
    const count = Math.min(end - this.#received, bytes.length - at)
    buffer.set(bytes.subarray(at, at + count), this.#received)
    this.#received += count
    return at + count
  }

  /** Grows the buffer if needed. Sets `starved` and returns false if memory is exhausted. */
  #grow(): boolean {
    const buffer = this.#buffer
    assert(buffer !== null, 'A partial frame has a buffer')
    if (this.#expected <= buffer.length) return true
    const trusted = this.#expected <= this.#largest
    if (this.#received < buffer.length && !trusted) return true
    const size = trusted
      ? this.#expected
      : Math.min(this.#expected, Math.max(buffer.length, this.#received) * GROWTH)
    const larger = this.#memory.allocate(size)
    if (larger === null) {
      if (this.#received < buffer.length) return true
      this.starved = true
      return false
    }
    larger.set(buffer.subarray(0, this.#received))
    this.#memory.release(buffer)
    this.#buffer = larger
    return true
  }

  #complete(): void {
    const buffer = this.#buffer
    assert(buffer !== null, 'A partial frame has a buffer')
    const end = this.#expected
    this.#buffer = null
    this.#expected = 0
    this.#received = 0
    if (end > this.#largest) this.#largest = end
    let verdict: ReturnType<FrameCallback> = 'stop'
    try {
      verdict = this.#onFrame(buffer, PREFIX_BYTES, end)
      if (verdict !== 'more') this.#stopped = true
    } finally {
      if (verdict !== 'later') this.#memory.release(buffer)
    }
    if (verdict !== 'later') return
    this.#buffer = buffer
    this.#expected = end
    this.#received = end
  }

  #addToBacklog(bytes: Uint8Array, at: number): void {
    const left = bytes.subarray(at)
    if (left.length === 0) return
    if (!this.#memory.reserveBacklog(left.length)) {
      throw new OperatingError('closed', 'Cannot buffer more requests: the shared backlog is full')
    }
    if (this.#backlog === null) {
      // The backlog is already a private copy. Avoid copying it again for every frame.
      this.#backlog = bytes === this.#draining ? left : new Uint8Array(left)
      return
    }
    this.#backlog = concatBytes([this.#backlog, left])
  }

  #lengthAt(bytes: Uint8Array, at: number): number {
    const length =
      ((bytes[at] as number) << 24) |
      ((bytes[at + 1] as number) << 16) |
      ((bytes[at + 2] as number) << 8) |
      (bytes[at + 3] as number)
    if (length < 0) throw new FormatError(`A frame has the negative length ${length}`)
    if (length > this.#bytesMax) {
      this.refusedLength = length
      throw new FormatError(`A frame of ${length} bytes is over the limit of ${this.#bytesMax}`)
    }
    return length
  }
}
