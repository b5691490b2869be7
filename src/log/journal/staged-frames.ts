// Collects the frames of one turn for a single vectored write. Headers and small payloads are
// copied into a buffer that every turn reuses. Larger payloads are borrowed. Frames that must
// outlive the turn are copied by `detach`.
import type { Frame, FrameLocation } from './journal-format.ts'
import { FRAME_HEADER_BYTES, writeFrameHeader } from './journal-format.ts'
import { KiB } from '../../base/units.ts'

/** Payloads below this size are copied next to their header. Larger ones are borrowed. */
const COPY_BELOW_BYTES = 4 * KiB
const MEMORY_BYTES = 256 * KiB

/** The frames of one write. */
export class StagedFrames {
  readonly #memory = new Uint8Array(MEMORY_BYTES)
  readonly #view = new DataView(this.#memory.buffer)
  #at = 0
  #runFrom = 0
  #parts: Uint8Array[] = []
  /** Number of leading parts that are private copies. */
  #owned = 0
  #bytes = 0

  /** Total size of the staged frames. */
  get bytes(): number {
    return this.#bytes
  }

  /** Whether the buffer cannot hold another frame header until `clear` or `detach`. */
  get isFull(): boolean {
    return this.#at + FRAME_HEADER_BYTES > MEMORY_BYTES
  }

  /** Adds a frame for `location`. `parts` must not change until `clear` or `detach`. */
  add(
    frame: Omit<Frame, 'topicId'> & { readonly topicIdBytes: Uint8Array },
    location: FrameLocation,
    parts: readonly Uint8Array[],
  ): void {
    writeFrameHeader(this.#memory, this.#view, this.#at, frame, location)
    this.#at += FRAME_HEADER_BYTES
    this.#bytes += FRAME_HEADER_BYTES
    for (const part of parts) this.#add(part)
  }

  /** Returns the buffers to write, in order. They are valid until the next change. */
  parts(): readonly Uint8Array[] {
    this.#closeRun()
    return this.#parts
  }

  /** Discards all frames after they were written. */
  clear(): void {
    this.#parts = []
    this.#owned = 0
    this.#bytes = 0
    this.#at = 0
    this.#runFrom = 0
  }

  /** Copies all borrowed parts, so that their owners can reuse the memory. */
  detach(): void {
    this.#closeRun()
    const parts = this.#parts
    for (let i = this.#owned; i < parts.length; i++) {
      parts[i] = new Uint8Array(parts[i] as Uint8Array)
    }
    this.#owned = parts.length
    this.#at = 0
    this.#runFrom = 0
  }

  #add(part: Uint8Array): void {
    this.#bytes += part.length
    if (part.length < COPY_BELOW_BYTES && this.#at + part.length <= MEMORY_BYTES) {
      this.#memory.set(part, this.#at)
      this.#at += part.length
      return
    }
    this.#closeRun()
    this.#parts.push(part)
  }

  /** Turns the bytes copied since the previous part into one part. */
  #closeRun(): void {
    if (this.#at === this.#runFrom) return
    this.#parts.push(this.#memory.subarray(this.#runFrom, this.#at))
    this.#runFrom = this.#at
  }
}
