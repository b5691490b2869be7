// The pass over an archive of an earlier release, and the upkeep of the index.
import { describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { hex } from '../../../src/base/bytes.ts'
import { MiB, offset } from '../../../src/base/units.ts'
import { timesKey } from '../../../src/tier/keys.ts'
import { trimmed } from '../../../src/tier/manifest/change.ts'
import { copyIndex } from '../../../src/tier/times/copy.ts'
import { WAIT_MS } from '../../../src/tier/times/indexer.ts'
import { decodeIndex, encodeIndex } from '../../../src/tier/times/time-index.ts'
import { crypto } from '../../log/batches.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { wrapped } from '../../support/stores.ts'
import { ORDERS } from '../support.ts'
import { DAY_MS, TimesFixture, day } from './fixture.ts'

const PREFIX = timesKey(ORDERS, '')
const downloads = (bed: TimesFixture): string[] => bed.asked.splice(0).map(({ key }) => key)

describe('Indexer', () => {
  test('downloads each segment once, newest first, through failovers, spills and joins', async () => {
    const bed = new TimesFixture()
    const keys = await bed.days(0, 1, 2)
    await bed.spill()
    keys.push(...(await bed.days(3, 4)))
    for (const change of [() => bed.spill(), () => bed.join(), () => bed.pass(DAY_MS)]) {
      bed.indexer = bed.newIndexer({ bytesPerSecond: 1 })
      await bed.index(2)
      expect(bed.indexer.storedEnd(bed.manifest)).toBe(0)
      await change()
    }
    expect(bed.indexer.unindexed).toBe(2)
    bed.indexer = bed.newIndexer()
    await bed.index()
    expect(downloads(bed)).toEqual(keys.toReversed())
    expect(bed.indexer.storedEnd(bed.manifest)).toBe(Infinity)
    expect(bed.bucket.keys(PREFIX)).toHaveLength(2)
    expect(await bed.offsetsFor(day(1))).toEqual([1])
  })

  test.each([
    [MiB / 10, 3],
    [0, 0],
  ])('at %i bytes a second downloads %i MiB in 30 seconds', async (bytesPerSecond, count) => {
    const bed = new TimesFixture()
    for (let n = 0; n < 5; n++) await bed.segment({ times: [n], size: MiB - 100 })
    bed.indexer = bed.newIndexer({ bytesPerSecond })
    await bed.index(28, 1_000)
    expect(downloads(bed)).toHaveLength(count)
    expect(bed.indexer.storedEnd(bed.manifest)).toBe(count > 0 ? 0 : Infinity)
  })

  test('goes past cold, offline, damaged and missing segments, and readers still get them', async () => {
    const bed = new TimesFixture()
    const [first = '', cold = '', offline = '', damaged = '', lost = ''] = await bed.days(
      0,
      1,
      2,
      3,
      4,
      5,
    )
    await bed.spill()
    const intact = Uint8Array.from(bed.bucket.peek(damaged) ?? [])
    bed.bucket.keepingOf(cold).setClass('GLACIER_IR')
    bed.bucket.keepingOf(offline).setClass('DEEP_ARCHIVE')
    bed.bucket.flip(damaged, 30)
    bed.bucket.lose(lost)
    await bed.index(8)
    expect(downloads(bed).slice(1)).toEqual([lost, damaged, first])
    expect(bed.indexer.unindexed).toBe(4)
    expect(bed.indexer.storedEnd(bed.manifest)).toBe(Infinity)
    expect(await bed.offsetsFor(day(0))).toEqual([0, 1, 2, 3, 4])
    await bed.run(bed.store.put(damaged, intact))
    await bed.index(3, DAY_MS / 2 - 1)
    await bed.index(2)
    expect(await bed.offsetsFor(day(0))).toEqual([0, 1, 2, 4])
    expect(downloads(bed)).not.toContain(cold)
    bed.indexer = bed.newIndexer({ readsCold: true })
    await bed.index(8)
    expect(downloads(bed)).toEqual([lost, offline, cold])
    expect(await bed.offsetsFor(day(0))).toEqual([0, 2, 4])
  })

  test('rebuilds a lost head from the pages, and a lost page from the segments', async () => {
    const bed = new TimesFixture()
    await bed.days(0, 1)
    await bed.spill()
    await bed.index()
    for (const [hash, count] of [
      ['head', 0],
      [bed.manifest.pages[0]?.hash, 2],
    ] as const) {
      downloads(bed)
      bed.bucket.lose(timesKey(ORDERS, hash))
      await bed.pass(DAY_MS)
      await bed.index()
      expect(downloads(bed)).toHaveLength(count)
      expect(await bed.offsetsFor(day(0))).toEqual([0])
    }
  })

  test('lets a move wait for its row, and then stores that row at once', async () => {
    const bed = new TimesFixture()
    await bed.days(0)
    await bed.index()
    await bed.segment({ times: [DAY_MS], size: MiB / 4 })
    expect(bed.indexer.storedEnd(bed.manifest)).toBe(1)
    expect([DAY_MS - 1, DAY_MS].map((ms) => bed.indexer.isDue(bed.manifest, ms))).toEqual([
      false,
      true,
    ])
  })

  test.each([
    ['keeps', WAIT_MS / 2, 0],
    ['forgets', 2 * WAIT_MS, 1],
  ])('%s the row of a segment that no manifest has listed for %i ms', async (_, ms, count) => {
    const [bed, twin] = [new TimesFixture(), new TimesFixture()]
    const [key = ''] = await twin.days(0)
    const entry = must(twin.manifest.entries[0], 'An entry')
    const meter = bed.indexer.meter()
    await meter.push(must(twin.bucket.peek(key), 'An object').subarray(0, entry.dataLength))
    bed.indexer.add(entry, meter)
    await bed.segment({ times: [DAY_MS], size: MiB })
    await bed.pass(ms)
    await bed.index(3, 1_000)
    expect(downloads(bed)).toHaveLength(1)
    const archive = { manifest: twin.manifest, store: twin.store, loadPage: twin.reader.loadPage }
    for (let i = 0; i < 3; i++) {
      await bed.pass(DAY_MS)
      await twin.run(bed.indexer.step(archive))
    }
    expect(downloads(twin)).toHaveLength(count)
  })

  test('takes no refusal for an empty index, nor does a copy, but a reader goes on', async () => {
    const bed = new TimesFixture()
    await bed.days(0, 1)
    await bed.index()
    const before = bed.bucket.snapshot()
    const store: typeof bed.store = {
      ...wrapped(bed.store),
      get: (key, options) =>
        key.startsWith(PREFIX)
          ? Promise.reject(new OperatingError('refused', 'ExpiredToken'))
          : bed.store.get(key, options),
    }
    await bed.pass(DAY_MS)
    const archive = { manifest: bed.manifest, store, loadPage: bed.reader.loadPage }
    await expect(bed.run(bed.indexer.step(archive))).rejects.toThrow('ExpiredToken')
    const copy = copyIndex({ crypto, from: store, to: bed.store }, ORDERS)
    await expect(bed.run(copy)).rejects.toThrow('ExpiredToken')
    expect(bed.bucket.snapshot()).toEqual(before)
    expect(await bed.offsetsFor(day(0), store)).toEqual([0, 1])
  })

  test('deletes the rows of an expired page, and a copy follows', async () => {
    const bed = new TimesFixture()
    const other = new SimBucket(bed.scheduler, new Prng(5))
    const to = other.connect()
    for (const n of [0, 1]) {
      await bed.days(n)
      await bed.spill()
    }
    for (const start of [0, 1]) {
      await bed.run(bed.archive.change((head) => trimmed(head, offset(start)).manifest))
      await bed.index()
      await bed.run(copyIndex({ crypto, from: bed.store, to }, ORDERS))
      const keys = bed.bucket.keys(PREFIX)
      expect(keys).toHaveLength(3 - start)
      expect(other.snapshot()).toEqual(new Map(keys.map((key) => [key, bed.bucket.peek(key)])))
    }
  })
})

test('a time index has these bytes', () => {
  const intervals = [
    [-1, -1],
    [DAY_MS, 2 * DAY_MS],
  ] as const
  const index = {
    segments: new Map([['ab'.repeat(16), [intervals, []]]]),
    pages: new Map([['cd'.repeat(16), { base: 1, end: 300, unread: 2, cold: 3, intervals }]]),
  }
  const bytes = encodeIndex(crypto, index)
  expect(decodeIndex(crypto, bytes)).toEqual(index)
  expect(hex(bytes)).toBe(
    '53545449000100000000005101abababababababababababababababab0202010180f0b25280e0e5a4' +
      '010001cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd01ac02020302010180f0b25280e0e5a401b41cdfe5',
  )
})
