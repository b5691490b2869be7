// The contract shared by all block caches, whether in memory, on disk, in Redis or at the edge. A
// get returns either the exact bytes that were put or null.
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { Prng } from '../../src/base/prng.ts'
import { MiB } from '../../src/base/units.ts'
import type { BlockCache } from '../../src/tier/read/block-reader.ts'
import { blockOf, same } from './test-blocks.ts'

/** An empty cache under test. */
export interface KeptBlocksFixture {
  readonly cache: Pick<BlockCache, 'get' | 'put'>
  /** Lets time pass until the promise settles. */
  run<T>(promise: Promise<T>): Promise<T>
  /** Resolves once all pending puts are stored. */
  idle(): Promise<void>
  close(): Promise<void>
}

/** Realistic gateway keys that differ only slightly. */
const KEYS = [
  's3://bucket/log|ab/ab0c/0/seg/00000000000000000007-1-00ff.seg#1',
  's3://bucket/log|ab/ab0c/0/seg/00000000000000000007-1-00ff.seg#10',
  's3://bucket/log|ab/ab0c/0/seg/00000000000000000007-1-00ff.seg%231',
  's3://bucket/log|ab/ab0c/0/seg/00000000000000000007-1-00ff.seg',
  's3://bucket/other|ab/ab0c/0/seg/00000000000000000007-1-00ff.seg#1',
  's3://bucket/log?|ab/ab0c/0/seg/00000000000000000007-1-00ff.seg#1',
]

/** Declares the suite for one implementation. */
export const keptBlocksContract = (name: string, make: () => Promise<KeptBlocksFixture>): void => {
  describe(`${name} keeps blocks`, () => {
    let rig: KeptBlocksFixture
    beforeEach(async () => {
      rig = await make()
    })
    afterEach(() => rig.close())

    const spec = (
      criterion: string,
      body: (cache: KeptBlocksFixture['cache']) => Promise<void>,
    ): void => {
      it(criterion, () => rig.run(body(rig.cache)))
    }

    spec('get() returns null for an unknown key', async (cache) => {
      expect(await cache.get('none#0')).toBe(null)
    })

    spec('get() returns blocks of every length', async (cache) => {
      const lengths = [1, 4095, 4096, 4097, MiB - 1, MiB]
      for (const length of lengths) cache.put(`of#${length}`, blockOf(length, length))
      await rig.idle()
      for (const length of lengths) {
        expect(same(await cache.get(`of#${length}`), blockOf(length, length))).toBe(true)
      }
    })

    spec('similar keys do not collide', async (cache) => {
      for (const [i, key] of KEYS.entries()) if (i % 2 === 0) cache.put(key, blockOf(i, 500))
      await rig.idle()
      for (const [i, key] of KEYS.entries()) {
        const found = await cache.get(key)
        if (i % 2 === 0) expect(same(found, blockOf(i, 500))).toBe(true)
        else expect(found).toBe(null)
      }
    })

    spec('put() replaces a damaged block', async (cache) => {
      cache.put('k#0', blockOf(1))
      await rig.idle()
      cache.put('k#0', blockOf(2, 5000))
      await rig.idle()
      expect(same(await cache.get('k#0'), blockOf(2, 5000))).toBe(true)
    })

    spec('a block that is part of a larger buffer is kept as it is', async (cache) => {
      const large = new Prng(5).bytes(100_000)
      cache.put('k#0', large.subarray(30_000, 40_000))
      await rig.idle()
      expect(same(await cache.get('k#0'), large.subarray(30_000, 40_000))).toBe(true)
    })

    spec('a borrowed buffer is stored intact and released once', async (cache) => {
      const lent = Array.from({ length: 8 }, (_, i) => ({ bytes: blockOf(i, 50_000), done: 0 }))
      for (const [i, buffer] of lent.entries()) {
        cache.put(`k#${i}`, buffer.bytes, () => {
          buffer.done++
          buffer.bytes.fill(0xdb)
        })
      }
      await rig.idle()
      for (const [i, { done }] of lent.entries()) {
        expect(done).toBe(1)
        expect(same(await cache.get(`k#${i}`), blockOf(i, 50_000))).toBe(true)
      }
    })
  })
}
