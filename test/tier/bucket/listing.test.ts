// Listings with empty pages and in no order.
import { expect, test } from 'vitest'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { Prng } from '../../../src/base/prng.ts'
import { firstObjects, hasObjects } from '../../../src/tier/bucket/bulk-operations.ts'
import {
  listMoments,
  putMoment,
  type ListedMoment,
} from '../../../src/services/restore/core/moments.ts'
import { Scheduler } from '../../sim/clock.ts'
import { SimBucket, type SimObjectStore } from '../../sim/object-store.ts'
import { TOOLS } from '../../simulator/records.ts'

/** Runs `check` on a store with 20 moments, whose clock runs backwards. */
function withMoments(check: (store: SimObjectStore, all: ListedMoment[]) => Promise<void>) {
  const scheduler = new Scheduler()
  const store = new SimBucket(scheduler, new Prng(1), { emptyPages: 0.8, shortPages: 1 }).connect()
  const run = async (): Promise<void> => {
    const all: ListedMoment[] = []
    for (let atMs = 20; atMs > 0; atMs--) {
      const moment = { atMs, generation: 0, topics: [], groups: [] }
      all.push(await putMoment({ ...TOOLS, store }, moment, all.at(-1)))
    }
    await check(store, all)
  }
  return scheduler.settle(run())
}

test('firstObjects() and hasObjects() go on after empty pages', () =>
  withMoments(async (store, all) => {
    for (let count = 1; count < 25; count++) {
      const keys = (await firstObjects(store, 'moments/', count)).map(({ key }) => key)
      expect(keys).toEqual(all.slice(0, count).map(({ key }) => key))
      expect([await hasObjects(store, 'm'), await hasObjects(store, 'n')]).toEqual([true, false])
    }
  }))

test('a listing in no order gives moments by sequence, and fails for a caller that needs order', () =>
  withMoments(async (store, all) => {
    store.isShuffled = true
    expect(await listMoments(store)).toEqual(all)
    await expect(firstObjects(store, '', 20)).rejects.toThrow('does not list keys in order')
  }))

test('openObjectStore() refuses a directory bucket of S3 Express', async () => {
  const url = 's3://log--use1-az4--x-s3/a?endpoint=http://127.0.0.1:1'
  const keys = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret' }
  await expect(openObjectStore(url, keys)).rejects.toThrow('S3 Express does not list keys in order')
})
