// Offline segments under a partition's leader: reads, copies, repairs, merges and a takeover. Also
// the choice of the segments that a thaw needs.
import { afterEach, expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { isoTime } from '../../src/base/calendar.ts'
import { offset } from '../../src/base/units.ts'
import { archiveEnd } from '../../src/tier/manifest/manifest.ts'
import { segmentsIn as wantedIn, type ThawRange } from '../../src/tier/thaw.ts'
import { SpanSearch } from '../../src/tier/times/span-search.ts'
import { crypto } from '../log/batches.ts'
import { TierFixture, endBeds } from './fixture.ts'
import { faultsIn, manifestIn, segmentsIn } from './secondary/inspect.ts'
import { bare, entryAt } from './support.ts'
import { DAY_MS, TimesFixture, day } from './times/fixture.ts'

afterEach(endBeds)

const NAMES = ['main', 'cold', 'third']

/** Archives `count` segments of 6 offsets to `stores`, and deletes them from the disk. */
async function filled(count: number, ...stores: string[]): Promise<TierFixture> {
  const bed = await TierFixture.fresh({ stores: NAMES, settings: { stores, retentionMs: 1 } })
  for (let i = 0; i < count; i++) await bed.segment()
  await bed.quiesce()
  await bed.run(bed.harness.at(0).dropArchivedBelow(offset(6 * count)))
  return bed
}

function setClass(
  bed: TierFixture,
  name: string,
  storageClass: string,
  ...indexes: number[]
): void {
  const bucket = bed.bucket(name)
  for (const i of indexes)
    bucket.keepingOf(must(segmentsIn(bucket)[i], 'A segment')).setClass(storageClass)
}

test('a read names the range to thaw, and its repetition spares the store', async () => {
  const bed = await filled(3, 'main')
  setClass(bed, 'main', 'DEEP_ARCHIVE', 1)
  const text =
    /6-11 of orders-0 is offline; run 'stratalog tier thaw orders --partition 0 --from 6 --store /
  await expect(bed.readAll(6)).rejects.toThrow(text)
  const [gets, sinceMs] = [bed.bucket().requests.get, bed.harness.scheduler.nowMs]
  for (let i = 0; i < 4; i++) await expect(bed.readAll(6)).rejects.toThrow(text)
  expect(bed.bucket().requests.get).toBe(gets)
  expect(bed.harness.scheduler.nowMs - sinceMs).toBeGreaterThanOrEqual(1_000)
  expect(await bed.readAll(12)).toEqual(bed.appended(12, 18))
  expect(bed.tier.reads.offline).toMatch(text)
  setClass(bed, 'main', 'STANDARD', 1)
  await bed.pass(10_000)
  await bed.readAll(6)
  expect(bed.tier.reads.offline).toBeNull()
})

test('a read uses a store that has the segment online, and blames no store', async () => {
  const bed = await filled(2, 'main', 'cold')
  setClass(bed, 'main', 'GLACIER', 0, 1)
  expect(await bed.readAll()).toEqual(bed.appended(0, 12))
  expect(bed.tier.primaryStore.health.isUnhealthy(bed.harness.clock.monotonicMs())).toBe(false)
  expect(bed.tier.work.tasks().some((task) => task.hasWork(offset(12)))).toBe(false)
})

test.each(['flip', 'lose'] as const)('after a %s, a read names the offline copy', async (harm) => {
  const bed = await filled(2, 'main', 'cold')
  setClass(bed, 'cold', 'GLACIER', 0)
  bed.bucket()[harm](must(segmentsIn(bed.bucket())[0], 'A segment'), 100)
  await expect(bed.readAll()).rejects.toThrow('sim://cold: one segment with offsets 0-5')
})

test('a secondary store gets all online segments, and publishes none beyond a hole', async () => {
  const bed = await filled(6, 'main')
  setClass(bed, 'main', 'GLACIER', 1, 3, 4)
  bed.configure({ stores: ['main', 'cold'], retentionMs: 1 })
  expect(String((await bed.round()).get('cold'))).toMatch(
    /3 segments among offsets 6-29 of orders-0/,
  )
  expect(segmentsIn(bed.bucket('cold'))).toHaveLength(3)
  expect(archiveEnd(must(manifestIn(bed, 'cold'), 'A head'))).toBe(6)
  const { get } = bed.bucket().requests
  expect(String((await bed.round()).get('cold'))).toMatch(/3 segments/)
  expect(bed.bucket().requests.get).toBe(get + 1)
  setClass(bed, 'main', 'STANDARD', 1, 3, 4)
  await bed.quiesce()
  expect(archiveEnd(must(manifestIn(bed, 'cold'), 'A head'))).toBe(36)
  expect(await faultsIn(bed, 'cold')).toEqual([])
})

test('a new secondary store copies an offline segment from a third store', async () => {
  const bed = await filled(2, 'main', 'cold')
  setClass(bed, 'main', 'GLACIER', 0)
  bed.configure({ stores: NAMES })
  await bed.quiesce()
  expect(await faultsIn(bed, 'third')).toEqual([])
})

test('a repair replaces a suspect that has gone offline', async () => {
  const bed = await filled(2, 'main', 'cold')
  const key = must(segmentsIn(bed.bucket())[0], 'A segment')
  bed.bucket().flip(key, 100)
  setClass(bed, 'main', 'GLACIER', 0)
  bed.tier.reportDamage(key)
  await bed.quiesce()
  expect(await faultsIn(bed, 'main')).toEqual([])
  const told: unknown[] = []
  const audit = async (): Promise<void> => {
    for await (const finding of bed.tier.audit((_entry, _info, isRepaired) =>
      told.push(isRepaired),
    ))
      told.push(finding)
  }
  await bed.run(audit().then(audit))
  expect(told).toEqual([true, false, false, false])
})

test('a merge leaves offline segments out', async () => {
  const bed = await TierFixture.fresh()
  for (let i = 0; i < 10; i++) await bed.segment(1)
  await bed.step()
  setClass(bed, 'main', 'GLACIER', 0, 1)
  await bed.quiesce()
  expect(bed.tier.manifest?.entries.map(({ end }) => end)).toEqual([2, 4, 20])
})

test('a leader opens without an offline last segment, unless a transaction is open', async () => {
  const bed = await filled(1, 'main')
  setClass(bed, 'main', 'GLACIER', 0)
  expect(await bed.run(bed.tier.loadEnd())).toMatchObject({ end: 6, producers: null })
  bed.append({ producerId: 7, producerEpoch: 0, sequence: 0, attributes: 0x10 })
  await bed.roll()
  await bed.step()
  setClass(bed, 'main', 'GLACIER', 1)
  await expect(bed.run(bed.tier.loadEnd())).rejects.toThrow(/tier thaw orders/)
})

async function basesIn(
  bed: TimesFixture,
  range: ThawRange,
  manifest = bed.manifest,
): Promise<number[]> {
  const archive = { manifest, store: bed.store, loadPage: bed.reader.loadPage }
  const found = await bed.run(
    wantedIn(archive, range, new SpanSearch({ clock: bed.clock, crypto })),
  )
  return found.map(({ key }) => Number(/seg\/(\d+)/.exec(key)?.[1]))
}

test('segmentsIn() finds a record that a batch hides, and no more for a current one', async () => {
  const bed = new TimesFixture()
  await bed.days(3_000, 0, 1, 2)
  await bed.spill()
  await bed.segment({ times: [3 * DAY_MS, DAY_MS + 9] })
  await bed.days(4)
  await bed.index()
  expect(await basesIn(bed, { offsets: [0, Infinity], times: day(1) })).toEqual([2, 4])
  expect(await basesIn(bed, { offsets: [3, 5], times: null })).toEqual([3, 4])
})

test('segmentsIn() adds the aborts that follow', async () => {
  const open = { stable: offset(15) }
  const changes = [{}, open, open, { hasAborted: true }, { hasAborted: true }]
  const manifest = bare({ entries: changes.map((change, i) => entryAt(10 * i, 10, change)) })
  const range = { offsets: [10, 12], times: null } as const
  expect(await basesIn(new TimesFixture(), range, manifest)).toEqual([10, 30])
})

test.each(['1970-01-01T00:00:00.000Z', '2024-02-29T23:59:59.999Z', '9999-12-31T01:02:03.004Z'])(
  'isoTime() formats %s',
  (text) => expect(isoTime(Date.parse(text))).toBe(text),
)
