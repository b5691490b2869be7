// Tests a partition's archive across a change of leader, while the previous leader keeps running.
import { afterEach, expect, it } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { asError } from '../../src/base/errors.ts'
import { Reader } from '../../src/base/reader.ts'
import { offset } from '../../src/base/units.ts'
import { UNLIMITED_PRODUCERS, decodeProducers } from '../../src/log/state/producer-snapshot.ts'
import { headKey } from '../../src/tier/keys.ts'
import { TierFixture, GRACE_MS, endBeds } from './fixture.ts'

afterEach(endBeds)

/** Three sealed segments of six offsets each, archived below `limit`. */
async function archivedTo(limit: number): Promise<TierFixture> {
  const bed = await TierFixture.fresh()
  for (let i = 0; i < 3; i++) await bed.segment()
  await bed.step(limit)
  return bed
}

/** Empties the log, as a new replica does that begins at the archive's end. */
async function resetTo(bed: TierFixture, base: number): Promise<void> {
  const log = bed.harness.at(0)
  const lineage = log.state.lineage.entries()
  await bed.run(log.reset({ logStart: offset(0), base: offset(base), lineage, producers: null }))
}

/** A leader trims one segment and is replaced. Its successor then trims another. */
async function withLeftover(): Promise<TierFixture> {
  const bed = await archivedTo(18)
  await bed.run(bed.harness.at(0).advanceLogStart(offset(6)))
  await bed.step()
  await bed.reopen(2)
  await bed.run(bed.harness.at(0).advanceLogStart(offset(12)))
  return bed
}

const basesIn = (bed: TierFixture): number[] =>
  bed
    .bucket()
    .keys()
    .flatMap((key) => /\/seg\/(\d+)/.exec(key)?.slice(1).map(Number) ?? [])

it('deletes the garbage that the previous leader has left, and then lists no more', async () => {
  const bed = await withLeftover()
  await bed.quiesce()
  expect(basesIn(bed)).toEqual([12])
  const { list } = bed.bucket().requests
  await bed.segment()
  await bed.run(bed.harness.at(0).advanceLogStart(offset(18)))
  await bed.quiesce()
  expect([basesIn(bed), bed.bucket().requests.list]).toEqual([[18], list])
})

it.each([6, 18])('deletes that garbage in a quiet partition that starts at %i', async (start) => {
  const bed = await archivedTo(18)
  await bed.run(bed.harness.at(0).advanceLogStart(offset(start)))
  await bed.step()
  await bed.reopen(2)
  await bed.quiesce()
  expect(basesIn(bed)).toEqual([6, 12].filter((base) => base >= start))
})

it('leaves the segments beyond the head, which a recovery may need', async () => {
  const bed = await withLeftover()
  const key = must(
    bed
      .bucket()
      .keys()
      .find((one) => one.includes('/seg/')),
    'A segment',
  )
  const beyond = key.replace(/\/seg\/\d+/, `/seg/${'18'.padStart(20, '0')}`)
  await bed.run(bed.bucket().connect().put(beyond, new Uint8Array(1)))
  await bed.quiesce()
  expect(basesIn(bed)).toEqual([12, 18])
})

it.each(['lost', 'rolled back'])(
  'keeps the only copy of records if the head is %s',
  async (how) => {
    const bed = await TierFixture.fresh()
    const [store, key] = [bed.bucket().connect(), headKey(bed.tier.owner)]
    for (let i = 0; i < 3; i++) await bed.segment()
    // Without a cleanup this disk caches no head, like that of a follower.
    await bed.run(bed.tier.work.step(offset(6)))
    const old = Uint8Array.from(must(await bed.run(store.get(key)), 'A head').bytes)
    await bed.run(bed.tier.work.step(offset(18)))
    await bed.run<unknown>(how === 'lost' ? store.delete([key]) : store.put(key, old))
    await resetTo(bed, 18)
    const leader = await bed.successor(2)
    const scrub = async (): Promise<number> => {
      const orphans: string[] = []
      for await (const finding of leader.audit(() => undefined)) orphans.push(finding.key)
      return leader.collectOrphans(orphans)
    }
    for (let scan = 0; scan < 3; scan++) {
      await bed.run(scrub())
      await bed.pass(GRACE_MS)
    }
    expect(basesIn(bed)).toEqual([0, 6, 12])
  },
)

it('keeps a merged segment if the head is rolled back to its deleted parts', async () => {
  const bed = await TierFixture.fresh()
  const [store, key] = [bed.bucket().connect(), headKey(bed.tier.owner)]
  for (let i = 0; i < 8; i++) await bed.segment()
  await bed.step()
  const old = Uint8Array.from(must(bed.bucket().peek(key), 'A head'))
  await bed.quiesce()
  expect(basesIn(bed)).toEqual([0])
  await bed.run(store.put(key, old))
  await resetTo(bed, 48)
  await bed.dropCachedHead()
  const leader = await bed.successor(2)
  for (let scan = 0; scan < 3; scan++) {
    const orphans: string[] = []
    const scrub = async (): Promise<number> => {
      for await (const { fault, key } of leader.audit(() => undefined))
        if (fault === 'orphaned') orphans.push(key)
      return leader.collectOrphans(orphans)
    }
    await bed.run(scrub())
    await bed.pass(GRACE_MS)
  }
  expect(basesIn(bed)).toEqual([0])
})

it('fences the previous leader even with nothing to upload', async () => {
  const bed = await archivedTo(6)
  await bed.run((await bed.successor(2)).work.step(offset(6)))
  expect(await bed.step().catch(asError)).toMatchObject({ kind: 'fenced' })
})

it('fences the previous leader before the very first upload', async () => {
  const bed = await archivedTo(0)
  const next = await bed.successor(2)
  await bed.run(next.work.step(offset(0)))
  expect(bed.bucket().keys()).toEqual([])
  bed.bucket().faults.failNth('put', 1, 'before', '/seg/')
  await bed.run(next.work.step(offset(6))).catch(asError)
  expect(await bed.step().catch(asError)).toMatchObject({ kind: 'fenced' })
})

it('resign() ends an upload in flight and allows no local deletion', async () => {
  const bed = await archivedTo(6)
  const { put } = bed.bucket().requests
  const step = bed.tier.work.step(offset(18)).catch(asError)
  while (bed.bucket().requests.put === put) await bed.pass(0.1)
  bed.tier.resign()
  expect(await bed.run(step)).toMatchObject({ kind: 'closed' })
  expect([bed.tier.archivedEnd, bed.tier.work.tasks()]).toEqual([null, []])
  expect(await bed.run((await bed.successor(2)).loadEnd())).toMatchObject({ end: 6 })
})

it('continues an archive that ends inside a local segment', async () => {
  const bed = await archivedTo(6)
  const log = bed.harness.at(0)
  const { batches } = must(bed.harness.models[0], 'A model')
  // This replica has the same batches, but rolled at 10 instead of 6 and 12.
  await resetTo(bed, 0)
  for (const { bytes, end } of batches) {
    log.appendReplicated(bytes, 1_000)
    if (end === 10 || end === 18) await bed.roll()
  }
  bed.tier = await bed.successor(2)
  await bed.step()
  const entries = bed.tier.manifest?.entries.map((one) => [one.objectBase, one.base, one.end])
  expect(entries?.join(' ')).toBe('0,0,6 0,6,10 10,10,18')
  expect(Buffer.compare(await bed.readAll(), bed.appended(0, 18))).toBe(0)
})

it.each([
  ['no', 0],
  ['a stale', 6],
])('continues at the end of the archive with %s local manifest', async (_, saved) => {
  const bed = await archivedTo(saved)
  await bed.run(bed.tier.work.step(offset(18)))
  await resetTo(bed, 18)
  bed.tier = await bed.successor(2)
  expect(bed.tier.reads.hasRecords(offset(12))).toBe(true)
  expect(Buffer.compare(await bed.readAll(), bed.appended(0, 18))).toBe(0)
  await bed.segment()
  await bed.step()
  expect(Buffer.compare(await bed.readAll(), bed.appended(0, 24))).toBe(0)
})

it('uploads nothing while the archive is ahead of the high watermark', async () => {
  const bed = await archivedTo(12)
  bed.tier = await bed.successor(2)
  expect(await bed.step(4)).toMatchObject({ segments: 0 })
  expect(bed.tier.work.hasWork(offset(4))).toBe(false)
  expect(await bed.step(18)).toMatchObject({ segments: 1 })
})

it('finds a primary in another store without a local manifest', async () => {
  const bed = await TierFixture.fresh({ stores: ['main', 'cold'] })
  await bed.segment()
  await bed.run(bed.tier.work.step(offset(6)))
  bed.configure({ stores: ['cold'] })
  expect(await bed.run((await bed.successor(2)).loadEnd())).toMatchObject({ end: 6 })
})

it('loadEnd() fences, and returns the producers at the end of the archive', async () => {
  const bed = await TierFixture.fresh()
  expect(await bed.run(bed.tier.loadEnd())).toBeNull()
  bed.harness.append(0, { size: 500, count: 2, producerId: 7 })
  await bed.roll()
  await bed.step()
  const found = await bed.run((await bed.successor(2)).loadEnd())
  expect(found).toMatchObject({ end: 2, logStart: 0, lineage: [{ start: 0 }] })
  const encoded = new Reader(must(found?.producers, 'Producer state'))
  expect(decodeProducers(encoded, UNLIMITED_PRODUCERS).has(7)).toBe(true)
  await bed.segment()
  expect(await bed.step().catch(asError)).toMatchObject({ kind: 'fenced' })
})
