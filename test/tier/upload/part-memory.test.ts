// The upload pool reuses returned buffers. Without pooling it allocates only the requested size.
import { expect, test } from 'vitest'
import { MiB } from '../../../src/base/units.ts'
import { PartMemory } from '../../../src/tier/upload/part-memory.ts'

test('PartMemory.take() reuses returned buffers', () => {
  const memory = new PartMemory(16 * MiB)
  const first = memory.take(100)
  expect(first.length).toBe(100)
  memory.give(first.subarray(10))
  expect(memory.take(5000).buffer).toBe(first.buffer)
  expect(memory.take(100).buffer).not.toBe(first.buffer)
})

test('PartMemory.take() allocates about the requested size without pooling', () => {
  const memory = new PartMemory(0)
  const pieces = Array.from({ length: 8 }, () => memory.take(3000))
  expect(pieces.map(({ length }) => length)).toEqual(Array(8).fill(3000))
  const places = new Set(
    pieces.map(({ byteOffset, buffer }) => `${buffer.byteLength} ${byteOffset}`),
  )
  expect(places.size).toBe(8)
  for (const { buffer, byteOffset } of pieces) {
    expect(buffer.byteLength).toBeLessThanOrEqual(MiB)
    expect(byteOffset % 4096).toBe(0)
  }
})

test.each([false, true])(
  'PartMemory.take() makes no piece while one is free (shared: %s)',
  (shared) => {
    const memory = new PartMemory(16 * MiB, { shared })
    const buffers = new Set<ArrayBufferLike>()
    for (let round = 0; round < 20; round++) {
      const pieces = [1, 2, 3].map((size) => memory.take(size * MiB))
      for (const piece of pieces) {
        buffers.add(piece.buffer)
        memory.give(piece)
      }
      // As between two uploads of a quiet topic.
      memory.clear()
    }
    expect(buffers.size).toBe(3)
  },
)
