// Tests allocation, pinning and eviction in the write cache.
import { describe, expect, it } from 'vitest'
import { MiB } from '../../src/base/units.ts'
import type { Chunk } from '../../src/log/cache/arena.ts'
import { Arena, CHUNK_SIZES } from '../../src/log/cache/arena.ts'

const LARGEST = CHUNK_SIZES.length - 1

/** A minimal chunk owner that stands in for a segment. */
class Owner {
  readonly chunks: Chunk[] = []

  evict(chunk: Chunk): void {
    expect(this.chunks[0]).toBe(chunk)
    this.chunks.shift()
  }
}

/** Allocates, fills, retires and flushes one chunk, then marks it evictable. */
function flushed(arena: Arena, owner: Owner): Chunk | null {
  const chunk = arena.take(LARGEST, owner)
  if (chunk === null) return null
  owner.chunks.push(chunk)
  chunk.fill = chunk.flushed = chunk.bytes.length
  arena.retire(chunk)
  arena.markEvictable(chunk)
  return chunk
}

describe('Arena', () => {
  it.each(['released', 'evicted'])('forgets %s chunks, and keeps the order of the rest', (end) => {
    const arena = new Arena(8 * MiB)
    const owner = new Owner()
    for (let i = 0; i < 10_000; i++) {
      expect(flushed(arena, owner)).not.toBeNull()
      if (end === 'released') for (const chunk of owner.chunks.splice(3)) arena.release(chunk)
    }
    expect(arena.listedChunks).toBeLessThan(1100)
    for (let i = 0; i < 20; i++) expect(flushed(arena, owner)).not.toBeNull()
  })

  it('take() evicts past a pinned chunk to later chunks of its owner', () => {
    const arena = new Arena(8 * MiB)
    const owner = new Owner()
    const first = flushed(arena, owner)
    if (first === null) throw new Error('no chunk')
    arena.pin(first)
    first.bytes.fill(7)
    for (let i = 0; i < 1000; i++) {
      const next = flushed(arena, owner)
      expect(next).not.toBeNull()
      next?.bytes.fill(1)
    }
    expect(first.bytes.every((byte) => byte === 7)).toBe(true)
    expect(arena.pinnedBytes).toBe(MiB)
    expect(arena.usedBytes).toBe(8 * MiB)
    arena.unpin(first)
    expect(arena.pinnedBytes).toBe(0)
    expect(arena.usedBytes).toBe(7 * MiB)
  })

  it('release() of a pinned chunk keeps its memory until the last pin is gone', () => {
    const arena = new Arena(MiB)
    const owner = new Owner()
    const chunk = flushed(arena, owner)
    if (chunk === null) throw new Error('no chunk')
    arena.pin(chunk)
    arena.pin(chunk)
    arena.release(chunk)
    expect(arena.take(0, owner)).toBeNull()
    arena.unpin(chunk)
    expect(arena.take(0, owner)).toBeNull()
    arena.unpin(chunk)
    expect(arena.take(0, owner)).not.toBeNull()
  })

  it('mayPin() allows a quarter of the memory', () => {
    const arena = new Arena(8 * MiB)
    const owner = new Owner()
    expect(arena.mayPin(2 * MiB)).toBe(true)
    expect(arena.mayPin(2 * MiB + 1)).toBe(false)
    const chunk = flushed(arena, owner)
    if (chunk === null) throw new Error('no chunk')
    arena.pin(chunk)
    expect(arena.mayPin(MiB)).toBe(true)
    expect(arena.mayPin(MiB + 1)).toBe(false)
  })

  it('take() is null while every chunk is open or unflushed', () => {
    const arena = new Arena(2 * MiB)
    const owner = new Owner()
    expect(arena.take(LARGEST, owner)).not.toBeNull()
    expect(arena.take(LARGEST, owner)).not.toBeNull()
    expect(arena.take(0, owner)).toBeNull()
    expect(arena.heldBytes).toBe(2 * MiB)
  })

  it('takeOverflow() allocates memory that release() frees', () => {
    const arena = new Arena(MiB)
    const owner = new Owner()
    const chunk = arena.takeOverflow(LARGEST, owner)
    owner.chunks.push(chunk)
    chunk.fill = chunk.flushed = chunk.bytes.length
    arena.retire(chunk)
    arena.markEvictable(chunk)
    expect(arena.usedBytes).toBe(MiB)
    arena.release(chunk)
    expect([arena.usedBytes, chunk.bytes.length]).toEqual([0, 0])
  })
})
