// Tests the memory and I/O cost of many low-traffic partitions.
import { expect, test } from 'vitest'
import { KiB, MiB } from '../../src/base/units.ts'
import { SmallWrites } from '../../src/log/cache/small-writes.ts'
import { LogFixture, TINY } from './fixture.ts'

test('a partition holds a page of the write cache after its first record', async () => {
  const count = 400
  const options = { ...TINY, cacheBytes: 4 * MiB }
  const overrides = Array.from({ length: count }, () => ({}))
  const harness = await LogFixture.fresh({ settings: overrides, options })
  for (let index = 0; index < count; index++) harness.append(index, { size: 100 })
  expect(harness.store.arena.heldBytes).toBe(count * 4 * KiB)
  expect(harness.store.pressed).toBe(false)
  await harness.settle()
  await harness.close()
})

test('SmallWrites runs writes in order, up to its concurrency limit', async () => {
  const writes = new SmallWrites(3)
  const begun: number[] = []
  const ends: (() => void)[] = []
  for (let i = 0; i < 8; i++) {
    writes.add(() => {
      begun.push(i)
      return new Promise((resolve) => ends.push(resolve))
    })
  }
  expect(begun).toEqual([0, 1, 2])
  for (let ended = 0; ended < 8; ended++) {
    ends[ended]?.()
    await Promise.resolve()
    await Promise.resolve()
    expect(begun).toHaveLength(Math.min(8, ended + 4))
  }
  expect(begun).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
})
