// The read buffer pool reuses its buffers, ignores foreign ones and respects its size limit.
import { describe, expect, it } from 'vitest'
import { MiB } from '../../../src/base/units.ts'
import { BufferLease, ReadMemory } from '../../../src/tier/read/read-memory.ts'

describe('ReadMemory', () => {
  it('reuses a returned buffer for a request of similar size', () => {
    const memory = new ReadMemory(16 * MiB)
    const eight = memory.take(8 * MiB - 5)
    expect(eight.length).toBe(8 * MiB - 5)
    memory.give(eight)
    expect(memory.take(MiB).buffer).not.toBe(eight.buffer)
    expect(memory.take(5 * MiB).buffer).toBe(eight.buffer)
    expect(memory.take(5 * MiB).buffer).not.toBe(eight.buffer)
  })

  it('ignores double returns and foreign buffers', () => {
    const memory = new ReadMemory(16 * MiB)
    const piece = memory.take(2 * MiB)
    memory.give(piece)
    memory.give(piece)
    memory.give(new Uint8Array(MiB))
    expect(memory.freeBytes).toBe(2 * MiB)
  })

  it('retains only the most recent buffers, up to its limit', () => {
    const memory = new ReadMemory(4 * MiB)
    const pieces = Array.from({ length: 6 }, () => memory.take(MiB))
    for (const piece of pieces) memory.give(piece)
    expect(memory.freeBytes).toBe(4 * MiB)
    expect(memory.take(MiB).buffer).toBe(pieces[5]?.buffer)
    memory.give(memory.take(32 * MiB))
    expect(memory.freeBytes).toBe(3 * MiB)
  })
})

describe('BufferLease', () => {
  it('returns to the pool on the last release', () => {
    const memory = new ReadMemory(4 * MiB)
    const piece = new BufferLease(memory.take(2 * MiB), memory, 2)
    piece.retain()
    piece.release()
    piece.release()
    expect(memory.freeBytes).toBe(0)
    piece.release()
    expect(memory.freeBytes).toBe(2 * MiB)
    expect(() => piece.release()).toThrow('released once')
    expect(() => piece.retain()).toThrow('not retained')
  })
})
