// Tests the allocator of short-lived buffers.
import { expect, test } from 'vitest'
import { Slab } from '../../src/base/slab.ts'

test('Slab.take() returns zeroed buffers that never overlap', () => {
  const slab = new Slab()
  const taken = Array.from({ length: 200 }, (_, i) => {
    const bytes = slab.take((i * 137) % 3000)
    expect(bytes).toHaveLength((i * 137) % 3000)
    expect(bytes.every((byte) => byte === 0)).toBe(true)
    return bytes.fill(i)
  })
  for (const [i, bytes] of taken.entries()) expect(bytes.every((byte) => byte === i)).toBe(true)
})

test('Slab.take() shares memory only among small buffers', () => {
  const slab = new Slab()
  expect(slab.take(50).buffer).toBe(slab.take(50).buffer)
  expect(slab.take(5000).buffer.byteLength).toBe(5000)
})
