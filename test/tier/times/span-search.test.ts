// A search by time skips what the index rules out, and never a record of its times.
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { KiB, MiB, offset } from '../../../src/base/units.ts'
import { CODECS } from '../../../src/ports/compression.ts'
import { timesKey } from '../../../src/tier/keys.ts'
import { trimmed } from '../../../src/tier/manifest/change.ts'
import { covering, overlaps } from '../../../src/tier/times/intervals.ts'
import { ORDERS } from '../support.ts'
import { DAY_MS, TimesFixture, day } from './fixture.ts'

const anyTime = fc.oneof(
  { weight: 1, arbitrary: fc.constant(-1) },
  { weight: 4, arbitrary: fc.nat(12).map((n) => n * DAY_MS) },
  { weight: 4, arbitrary: fc.nat(12 * DAY_MS) },
)
const anyBatch = fc.record(
  {
    times: fc.array(anyTime, { minLength: 1, maxLength: 6 }),
    codec: fc.constantFrom(...CODECS),
    logAppendTimeMs: fc.nat(12 * DAY_MS),
  },
  { requiredKeys: ['times'] },
)
const largeBatch = fc.record({
  times: fc.array(anyTime, { minLength: 1, maxLength: 2 }),
  size: fc.constantFrom(600 * KiB, MiB - 100, 2.2 * MiB),
})
const anyEvent = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.array(fc.oneof({ weight: 9, arbitrary: anyBatch }, largeBatch), {
      minLength: 1,
      maxLength: 4,
    }),
  },
  { weight: 2, arbitrary: fc.constantFrom('spill', 'join', 'index', 'failover') },
)

describe('Archive.spanAt()', () => {
  test('finds every record that a full scan finds, however much is indexed', async () => {
    const events = fc.array(anyEvent, { minLength: 3, maxLength: 12 })
    const property = fc.property(events, async (history) => {
      const bed = new TimesFixture()
      await bed.days(3)
      for (const event of history) {
        const { pages, entries } = bed.manifest
        if (typeof event !== 'string') await bed.segment(...event)
        if (event === 'spill' && entries.length > 0) await bed.spill()
        if (event === 'join' && pages.length > 1) await bed.join()
        if (event === 'index') await bed.index(3)
        if (event === 'failover') bed.indexer = bed.newIndexer({ bytesPerSecond: 1 })
      }
      for (const rounds of [0, 3]) {
        await bed.index(rounds)
        for (const timeMs of new Set(bed.times)) {
          const read = await bed.offsetsFor({ fromMs: timeMs, toMs: timeMs + 1 })
          const wanted = bed.times.flatMap((one, at) => (one === timeMs ? at : []))
          expect(read.filter((at) => bed.times[at] === timeMs)).toEqual(wanted)
        }
      }
    })
    await fc.assert(property, { numRuns: Number(process.env['TIMES_RUNS'] ?? 15) })
  }, 600_000)

  test('skips blocks, segments and pages, and finds a record that a batch hides', async () => {
    const bed = new TimesFixture()
    const big = (n: number) => ({ times: [n * DAY_MS], size: MiB })
    await bed.segment({ times: [3_000 * DAY_MS] }, big(0), big(1), big(2))
    await bed.spill()
    await bed.days(3, 4)
    await bed.spill()
    await bed.segment({ times: [5 * DAY_MS, DAY_MS + 7, 6 * DAY_MS], codec: 'gzip' })
    await bed.days(7)
    expect(bed.manifest.entries[0]?.minTimestamp).toBe(5 * DAY_MS)
    expect(await bed.offsetsFor(day(1))).toHaveLength(10)
    await bed.index()
    expect(await bed.offsetsFor(day(1))).toEqual([2, 6, 7, 8])
    expect(await bed.offsetsFor(day(2))).toEqual([3])
    expect(await bed.offsetsFor(day(3_000))).toEqual([0, 1])
    const before = bed.bucket.requests.get
    expect(await bed.offsetsFor(day(100))).toEqual([])
    expect(bed.bucket.requests.get - before).toBe(2)
  })

  test('reads a segment whose offsets another one had before', async () => {
    const [earlier, later] = [new TimesFixture(), new TimesFixture()]
    await earlier.days(1, 2)
    await earlier.index()
    await later.segment({ times: [DAY_MS] })
    await later.segment({ times: [2 * DAY_MS, 0] })
    const stale = earlier.bucket.peek(timesKey(ORDERS)) as Uint8Array
    await later.run(later.store.put(timesKey(ORDERS), stale))
    expect(await later.offsetsFor(day(0))).toEqual([1, 2])
  })

  test('does without a damaged index', async () => {
    const bed = new TimesFixture()
    await bed.days(1, 2, 3)
    await bed.index()
    bed.bucket.flip(timesKey(ORDERS))
    expect(await bed.offsetsFor(day(2))).toEqual([1, 2])
  })

  test('leaves expired offsets to a read, which reports them', async () => {
    const bed = new TimesFixture()
    await bed.days(1, 2, 3)
    await bed.run(bed.archive.change((head) => trimmed(head, offset(2)).manifest))
    const span = await bed.run(bed.gateway().spanAt(ORDERS, { ...day(1), from: 0 }))
    expect(span).toEqual({ from: 0, to: 2 })
  })
})

test('covering() covers every interval, with few', async () => {
  const interval = fc.tuple(anyTime, fc.nat(DAY_MS)).map(([at, ms]) => [at, at + ms] as const)
  const property = fc.property(fc.array(interval), fc.integer({ min: 1, max: 4 }), (all, count) => {
    const found = covering(all, count)
    expect(found.length).toBeLessThanOrEqual(count)
    for (const [first, last] of all)
      expect(found.some(([from, to]) => from <= first && last <= to)).toBe(true)
    expect(overlaps(found, { fromMs: 14 * DAY_MS, toMs: Infinity })).toBe(false)
  })
  await fc.assert(property)
})
