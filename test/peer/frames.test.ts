// Tests the framing of internal connections, including which bytes it copies.
import { expect, test } from 'vitest'
import { concatBytes, equalBytes } from '../../src/base/bytes.ts'
import { Prng } from '../../src/base/prng.ts'
import { FrameReader, FrameWriter, PING } from '../../src/peer/frames.ts'

const writer = new FrameWriter()

test('FrameReader returns the frames of a stream that is cut anywhere', () => {
  const prng = new Prng(1)
  const frames = Array.from({ length: 300 }, (_, n) =>
    new Uint8Array(1 + prng.below(2 ** prng.below(19))).map((_, at) => (at + n) % 251),
  )
  let rest = concatBytes(frames.flatMap((f, n) => [...writer.frame([f]), ...(n % 3 ? [] : PING)]))
  const reader = new FrameReader(1 << 20, (view) => {
    expect(equalBytes(view, frames.shift() as Uint8Array)).toBe(true)
  })
  const shared = new Uint8Array(65_536)
  while (rest.length > 0) {
    const offered = reader.receiveInto()
    if (prng.chance(0.2)) reader.trim()
    const memory = offered !== null && prng.chance(0.8) ? offered : shared
    const count = Math.min(rest.length, memory.length, 1 + prng.below(2 ** prng.below(20)))
    memory.set(rest.subarray(0, count))
    rest = rest.subarray(count)
    reader.push(memory.subarray(0, count))
  }
  expect(frames).toEqual([])
})

test('A whole frame is not copied, and partial frames share a buffer until it is idle', () => {
  const payload = new Uint8Array(100_000)
  expect(writer.frame([payload])[1]).toBe(payload)
  const bytes = concatBytes(writer.frame([payload]))
  const buffers: ArrayBufferLike[] = [bytes.buffer]
  const reader = new FrameReader(1 << 20, (view) => buffers.push(view.buffer))
  reader.push(bytes)
  for (const trims of [0, 1, 2]) {
    for (let n = 0; n < trims; n++) reader.trim()
    reader.push(bytes.subarray(0, 9))
    reader.push(bytes.subarray(9))
  }
  expect(buffers.map((buffer) => buffers.indexOf(buffer))).toEqual([0, 0, 2, 2, 4])
})
