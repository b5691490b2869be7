// The shared arena never overlaps allocations, frees each once and falls back when it is full.
import { describe, expect, it } from 'vitest'
import { Prng } from '../../../src/base/prng.ts'
import { MiB } from '../../../src/base/units.ts'
import { SharedReadMemory } from '../../../src/tier/read/shared-memory.ts'

describe('SharedReadMemory', () => {
  it('allocates first-fit and falls back to ordinary memory', () => {
    const memory = new SharedReadMemory(4 * MiB)
    const two = memory.take(2 * MiB - 5)
    expect(two.length).toBe(2 * MiB - 5)
    expect(two.buffer).toBeInstanceOf(SharedArrayBuffer)
    const one = memory.take(MiB)
    expect(one.byteOffset).toBe(2 * MiB)
    expect(memory.take(2 * MiB).buffer).toBeInstanceOf(ArrayBuffer)
    memory.give(two.subarray(0, 7))
    expect(memory.take(5).byteOffset).toBe(0)
  })

  it('ignores double returns and foreign buffers', () => {
    const memory = new SharedReadMemory(4 * MiB)
    const piece = memory.take(3 * MiB)
    memory.give(new Uint8Array(MiB))
    expect(memory.freeBytes).toBe(MiB)
    memory.give(piece)
    memory.give(piece)
    expect(memory.freeBytes).toBe(4 * MiB)
  })

  it('never allocates overlapping runs', () => {
    const random = new Prng(1)
    const memory = new SharedReadMemory(16 * MiB)
    const out: Uint8Array[] = []
    for (let i = 0; i < 5_000; i++) {
      if (out.length > 0 && random.below(2) === 0) {
        const [piece = new Uint8Array()] = out.splice(random.below(out.length), 1)
        memory.give(piece)
        continue
      }
      const piece = memory.take(1 + random.below(6 * MiB))
      const overlaps = out.some(
        (other) =>
          other.buffer === piece.buffer &&
          other.byteOffset < piece.byteOffset + piece.length &&
          piece.byteOffset < other.byteOffset + other.length,
      )
      expect(overlaps).toBe(false)
      out.push(piece)
    }
    for (const piece of out) memory.give(piece)
    expect(memory.freeBytes).toBe(16 * MiB)
  })
})
