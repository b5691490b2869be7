// Fuzzes framing of a chunked byte stream. The first four bytes select chunk sizes and consumer
// pauses. Frames and length errors must match a reference parser, and all memory must be released.
import { FormatError } from '../../../src/base/errors.ts'
import { Prng } from '../../../src/base/prng.ts'
import { Writer } from '../../../src/base/writer.ts'
import { FrameInput } from '../../../src/broker/kafka/frame-input.ts'
import { FrameMemory } from '../../../src/broker/kafka/frame-memory.ts'

export const name = 'frames'

const FRAME_BYTES_MAX = 6_000

/** Streams of a few frames, whole and cut short. */
export function seeds(): Uint8Array[] {
  return [[], [0], [5, 0, 9], [4_096, 1], [5_999, 3, 200]].map((sizes, i) => {
    const to = new Writer()
    to.uint32(i)
    for (const size of sizes) {
      to.int32(size)
      to.raw(new Uint8Array(size).fill(size))
    }
    return to.copy()
  })
}

interface Parsed {
  readonly frames: Uint8Array[]
  readonly refused: boolean
}

/** The reference parser, which reads the whole stream at once. */
function parseWhole(stream: Uint8Array): Parsed {
  const view = new DataView(stream.buffer, stream.byteOffset, stream.length)
  const frames: Uint8Array[] = []
  for (let at = 0; at + 4 <= stream.length;) {
    const length = view.getInt32(at)
    if (length < 0 || length > FRAME_BYTES_MAX) return { frames, refused: true }
    if (at + 4 + length > stream.length) break
    frames.push(stream.slice(at + 4, at + 4 + length))
    at += 4 + length
  }
  return { frames, refused: false }
}

function parseChunked(stream: Uint8Array, prng: Prng): Parsed {
  const memory = new FrameMemory(1 << 20)
  const frames: Uint8Array[] = []
  const input = new FrameInput(memory, FRAME_BYTES_MAX, (bytes, at, end) => {
    frames.push(bytes.slice(at, end))
    return prng.chance(0.2) ? 'stop' : 'more'
  })
  try {
    for (let at = 0; at < stream.length;) {
      const target = prng.chance(0.5) ? input.target() : null
      const most = prng.chance(0.3) ? 3 : prng.chance(0.5) ? 100 : 9_000
      const count = Math.min(1 + prng.below(most), stream.length - at, target?.length ?? Infinity)
      const part = stream.subarray(at, at + count)
      if (target === null) input.push(part)
      else {
        target.set(part)
        input.push(target.subarray(0, count))
      }
      at += count
      while (input.stopped || input.starved) input.resume()
    }
    return { frames, refused: false }
  } catch (error) {
    if (error instanceof FormatError) return { frames, refused: true }
    throw error
  } finally {
    input.close()
  }
}

/** Runs one input. Throws if an invariant is violated. */
export function run(bytes: Uint8Array): void {
  if (bytes.length < 4) return
  const seed = new DataView(bytes.buffer, bytes.byteOffset).getUint32(0)
  const stream = bytes.subarray(4)
  const expected = parseWhole(stream)
  const got = parseChunked(stream, new Prng(seed))
  if (got.refused !== expected.refused) throw new Error('A bad length is judged differently')
  if (got.frames.length !== expected.frames.length) throw new Error('The frame count differs')
  for (const [i, frame] of expected.frames.entries()) {
    if (Buffer.compare(frame, got.frames[i] as Uint8Array) !== 0) throw new Error('A frame differs')
  }
}
