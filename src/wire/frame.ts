// Kafka's framing: an int32 length followed by that many bytes. This file reassembles frames from
// socket reads and writes complete request and response frames. A length is validated before its
// frame is buffered. A negative or oversized length throws FormatError, which ends the connection.
import { assert } from '../base/assert.ts'
import { FormatError } from '../base/errors.ts'
import type { Writer } from '../base/writer.ts'
import { encode, encodePaced } from './codec.ts'
import { writeRequestHeader, writeResponseHeader } from './headers.ts'
import type { Api } from './registry.ts'
import type { Input, Schema } from './schema.ts'
import type { Pause } from './write-plan.ts'

/** The size of the length prefix. */
const FRAME_PREFIX_BYTES = 4

/** The initial buffer size for a fragmented frame, used until its length is known. */
const INITIAL_BUFFER_BYTES = 4096
/** By default, frames up to this size are allocated in full as soon as their length is known. */
const PREALLOCATE_BYTES_MAX = 8 * 1024 * 1024
/** Buffers up to this size may be socket chunks, so they are not recycled. */
const CHUNK_BYTES_MAX = 64 * 1024
const EMPTY = new Uint8Array(0)

/** Reads and validates the length prefix at `at`. The length excludes the prefix. */
export function frameLength(bytes: Uint8Array, at: number, bytesMax: number): number {
  assert(at + FRAME_PREFIX_BYTES <= bytes.length, 'A frame prefix is incomplete')
  const [a, b, c, d] = [bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]
  const length =
    ((a as number) << 24) | ((b as number) << 16) | ((c as number) << 8) | (d as number)
  if (length < 0) throw new FormatError(`A frame has the negative length ${length}`)
  if (length > bytesMax) throw new FormatError(`A frame of ${length} bytes is over ${bytesMax}`)
  return length
}

/** The choices of a FrameAssembler. */
export interface AssemblerOptions {
  readonly preallocateBytesMax?: number | undefined
  /** Whether a frame within one chunk is copied too, so that it outlives the chunk. */
  readonly copiesAll?: boolean
}

/**
 * Reassembles frames from chunks. A frame within one chunk is delivered as a view of that chunk. A
 * fragmented frame is copied into a buffer. Above `preallocateBytesMax` the buffer grows only as
 * data arrives. At most one frame is buffered.
 */
export class FrameAssembler {
  /** The maximum frame length, excluding the prefix. It may be raised between frames. */
  bytesMax: number
  readonly #preallocateBytesMax: number
  readonly #copiesAll: boolean
  #buffer: Uint8Array = new Uint8Array(0)
  #bufferedBytes = 0
  #spare: Uint8Array = EMPTY
  /** The size of the pending frame including its prefix, or 0 until the prefix is complete. */
  #frameBytes = 0

  constructor(bytesMax: number, options: AssemblerOptions = {}) {
    this.bytesMax = bytesMax
    this.#preallocateBytesMax = options.preallocateBytesMax ?? PREALLOCATE_BYTES_MAX
    this.#copiesAll = options.copiesAll ?? false
  }

  /** The number of buffered bytes of an incomplete frame. */
  get pendingBytes(): number {
    return this.#bufferedBytes
  }

  /** Returns the free part of the pending frame, if any. A chunk read into it is not copied. */
  room(): Uint8Array | null {
    const end = Math.min(this.#frameBytes, this.#buffer.length)
    return end > this.#bufferedBytes ? this.#buffer.subarray(this.#bufferedBytes, end) : null
  }

  /**
   * Offers a processed frame's buffer for reuse. Chunk-sized buffers are ignored, because they may
   * contain other frames.
   */
  recycle(memory: ArrayBuffer): void {
    const size = memory.byteLength
    if (size > CHUNK_BYTES_MAX && size <= this.#preallocateBytesMax)
      this.#spare = new Uint8Array(memory)
  }

  /**
   * Consumes a chunk and calls `onFrame` with each completed frame, without its prefix. A frame
   * within the chunk shares the chunk's lifetime. The callee owns a reassembled frame. Throws
   * FormatError for an invalid length, after which the assembler must be discarded.
   */
  push(chunk: Uint8Array, onFrame: (frame: Uint8Array) => void): void {
    let at = 0
    while (at < chunk.length) {
      at =
        this.#bufferedBytes > 0
          ? this.#collect(chunk, at, onFrame)
          : this.#startFrame(chunk, at, onFrame)
    }
  }

  /** Delivers the frame at `at` if the chunk contains all of it. Otherwise starts buffering. */
  #startFrame(chunk: Uint8Array, at: number, onFrame: (frame: Uint8Array) => void): number {
    if (chunk.length - at >= FRAME_PREFIX_BYTES) {
      const end = at + FRAME_PREFIX_BYTES + frameLength(chunk, at, this.bytesMax)
      if (end <= chunk.length && !this.#copiesAll) {
        onFrame(chunk.subarray(at + FRAME_PREFIX_BYTES, end))
        return end
      }
      if (end <= chunk.length) this.#frameBytes = end - at
    }
    return this.#collect(chunk, at, onFrame)
  }

  #collect(chunk: Uint8Array, from: number, onFrame: (frame: Uint8Array) => void): number {
    let at = from
    if (this.#frameBytes === 0) {
      at = this.#fill(chunk, at, FRAME_PREFIX_BYTES)
      if (this.#bufferedBytes < FRAME_PREFIX_BYTES) return at
      this.#frameBytes = FRAME_PREFIX_BYTES + frameLength(this.#buffer, 0, this.bytesMax)
    }
    at = this.#fill(chunk, at, this.#frameBytes)
    if (this.#bufferedBytes < this.#frameBytes) return at
    const frame = this.#buffer.subarray(FRAME_PREFIX_BYTES, this.#frameBytes)
    this.#buffer = new Uint8Array(0)
    this.#bufferedBytes = 0
    this.#frameBytes = 0
    onFrame(frame)
    return at
  }

  /** Returns the next buffer size: the full frame if it is small enough, otherwise double. */
  #capacityFor(total: number): number {
    if (this.#frameBytes === 0) return INITIAL_BUFFER_BYTES
    if (this.#frameBytes <= this.#preallocateBytesMax) return this.#frameBytes
    return Math.min(
      this.#frameBytes,
      Math.max(this.#preallocateBytesMax, this.#buffer.length * 2, total),
    )
  }

  /** Copies from the chunk until `target` bytes are buffered or the chunk ends. */
  #fill(chunk: Uint8Array, at: number, target: number): number {
    const count = Math.min(target - this.#bufferedBytes, chunk.length - at)
    const total = this.#bufferedBytes + count
    if (total > this.#buffer.length) {
      const capacity = this.#capacityFor(total)
      const useSpare = this.#spare.length >= capacity && this.#frameBytes > 0
      const grown = useSpare ? this.#spare : new Uint8Array(capacity)
      if (useSpare) this.#spare = EMPTY
      grown.set(this.#buffer.subarray(0, this.#bufferedBytes))
      this.#buffer = grown
    }
    const isInPlace =
      chunk.buffer === this.#buffer.buffer && chunk.byteOffset + at === this.#bufferedBytes
    if (!isInPlace) this.#buffer.set(chunk.subarray(at, at + count), this.#bufferedBytes)
    this.#bufferedBytes = total
    return at + count
  }
}

/** A message body with its schema and header fields. */
interface FrameContent<T> {
  readonly schema: Schema<T>
  readonly apiVersion: number
  readonly correlationId: number
  readonly body: Input<T>
}

/** Writes a response's length, header and body. Throws like `encode`. */
export function writeResponseFrame<T>(writer: Writer, api: Api, response: FrameContent<T>): void {
  const at = writer.reserve(FRAME_PREFIX_BYTES)
  writeResponseHeader(writer, api, response)
  encode(response.schema, response.apiVersion, response.body, writer)
  writer.patchInt32(at, writer.at - at - FRAME_PREFIX_BYTES)
}

/** Like `writeResponseFrame`, but yields to the event loop while it encodes long lists. */
export async function writeLongResponseFrame<T>(
  writer: Writer,
  api: Api,
  response: FrameContent<T>,
  pause: Pause,
): Promise<void> {
  const at = writer.reserve(FRAME_PREFIX_BYTES)
  writeResponseHeader(writer, api, response)
  await encodePaced(response.schema, response.apiVersion, response.body, { writer, pause })
  writer.patchInt32(at, writer.at - at - FRAME_PREFIX_BYTES)
}

/** Writes a request's length, header and body. */
export function writeRequestFrame<T>(
  writer: Writer,
  api: Api,
  request: FrameContent<T> & { readonly clientId: string | null },
): void {
  const at = writer.reserve(FRAME_PREFIX_BYTES)
  writeRequestHeader(writer, api, request)
  encode(request.schema, request.apiVersion, request.body, writer)
  writer.patchInt32(at, writer.at - at - FRAME_PREFIX_BYTES)
}
