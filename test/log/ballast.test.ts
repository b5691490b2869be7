// Tests deletions on a disk whose last byte another program has taken.
import { zstdCompressSync } from 'node:zlib'
import { expect, it, vi } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { asError } from '../../src/base/errors.ts'
import { Prng } from '../../src/base/prng.ts'
import { offset } from '../../src/base/units.ts'
import { LEDGER_PATH } from '../../src/log/ledger/ledger.ts'
import { doubt } from '../../src/log/recovery/doubt-file.ts'
import { BALLAST, FreeSpace } from '../../src/log/store/free-space.ts'
import { Scheduler, SimClock } from '../sim/clock.ts'
import { SimDisk } from '../sim/disk.ts'
import { LogFixture, TINY, partition } from './fixture.ts'

type SimFixture = LogFixture & { readonly disk: SimDisk }

/** Returns a store with durable records, by default 8 in several segments. */
async function filled(segmentBytes = 20_000, count = 8): Promise<SimFixture> {
  const harness = await LogFixture.fresh({
    settings: [{ ackAfter: 'write', segmentBytes }],
    options: { diskReserveBytes: 16 << 20 },
  })
  harness.startEpoch(0)
  for (let i = 0; i < count; i++) {
    harness.append(0, { size: 9_000 })
    await harness.scheduler.advance(50)
  }
  await harness.run(harness.at(0).persist())
  await harness.run(harness.store.ledger.save())
  await harness.scheduler.advance(3_000)
  return harness
}

it.each([
  [1 << 30, 2 << 20],
  [100_001, 100_001],
])('a reserve of %i bytes has a ballast of %i, which does not compress', async (reserve, bytes) => {
  const scheduler = new Scheduler()
  const disk = new SimDisk(scheduler, new Prng(1))
  const options = { ...TINY, diskReserveBytes: reserve }
  await (await LogFixture.open({ scheduler, disk }, [], options)).settle()
  expect(zstdCompressSync(disk.peek(BALLAST)).length).toBeGreaterThanOrEqual(bytes)
})

it('A log start that passes a new epoch keeps that epoch in a power cut', async () => {
  const harness = await filled()
  harness.startEpoch(0)
  harness.append(0)
  harness.append(0)
  const epoch = harness.at(0).state.lineage.latestEpoch
  harness.disk.leaveFree(0)
  await harness.run(harness.at(0).advanceLogStart(offset(10)))
  for (const disk of harness.disk.crashImages(30)) {
    disk.leaveFree(1 << 30)
    const models = harness.models.map((model) => model.copy())
    const log = (await LogFixture.open({ scheduler: harness.scheduler, disk }, models)).at(0)
    expect([log.logStart, log.state.lineage.latestEpoch]).toEqual([10, epoch])
  }
})

it('A log start waits for a ledger that finds no room', async () => {
  const harness = await filled()
  const log = harness.at(0)
  harness.startEpoch(0)
  harness.append(0)
  const makeRoom = harness.disk.faults.fill('journal/ledger')
  await expect(harness.run(log.advanceLogStart(offset(9)))).rejects.toMatchObject({ kind: 'full' })
  expect([log.logStart, log.segments[0]?.base]).toEqual([0, 0])
  makeRoom()
  await harness.run(log.advanceLogStart(offset(9)))
  expect(log.logStart).toBe(9)
})

it('a log start moves within the archive, so that local retention can follow', async () => {
  const harness = await filled()
  const log = harness.at(0)
  await harness.run(log.dropArchivedBelow(offset(4)))
  expect(log.localStart).toBeGreaterThan(1)
  harness.disk.leaveFree(0)
  await harness.run(log.advanceLogStart(offset(1)))
  expect(log.logStart).toBe(1)
})

it('a reset deletes its segments', async () => {
  const harness = await filled()
  const log = harness.at(0)
  await harness.scheduler.advance(60_000)
  harness.disk.leaveFree(0)
  const reset = log.reset({ logStart: offset(99), base: offset(99), lineage: [], producers: null })
  await harness.scheduler.advance(5_000)
  expect(log.segments.map(({ base }) => base)).toEqual([99])
  await reset
})

it('a reset ends the wait of a doubt, and the store goes on', async () => {
  const harness = await filled()
  const log = harness.at(0)
  harness.disk.faults.fill('topics/')
  const waiting = doubt(harness.store, must(log.segments[0], 'It exists'), log).catch(asError)
  await harness.scheduler.advance(500)
  await harness.run(
    log.reset({ logStart: offset(0), base: offset(0), lineage: [], producers: null }),
  )
  const error = await harness.run(waiting)
  expect(harness.failures).toEqual([])
  expect(error).toMatchObject({ kind: 'closed' })
})

it('a second deletion waits until the first has freed the ballast', async () => {
  const scheduler = new Scheduler()
  const disk = new SimDisk(scheduler, new Prng(1))
  // A file loses its name before its space is free, so only the first removal waits.
  const freed = Promise.withResolvers<void>()
  vi.spyOn(disk, 'remove').mockResolvedValue().mockReturnValueOnce(freed.promise)
  const space = new FreeSpace(disk, new SimClock(scheduler), 1 << 20, freed.reject)
  let dropped = 0
  const drops = [space.dropBallast(), space.dropBallast()].map((drop) => drop.then(() => dropped++))
  await scheduler.advance(10)
  expect(dropped).toBe(0)
  freed.resolve()
  await Promise.all(drops)
})

it('a deletion is repeated if most of the ballast has become free', async () => {
  const harness = await filled()
  harness.disk.leaveFree(1_500_000)
  const retry = vi.fn<() => void>()
  harness.store.onRoom(retry)
  await harness.scheduler.advance(3_000)
  expect(retry).toHaveBeenCalledOnce()
})

it('a log start needs no room for the rewrite of a large ledger', async () => {
  const harness = await filled()
  const { ledger } = harness.store
  const others = Array.from({ length: 25_000 }, (_, i) => partition(i + 1))
  for (const other of others) ledger.update(other, {})
  await harness.run(ledger.save())
  expect(harness.disk.peek(LEDGER_PATH).length).toBeGreaterThan(1 << 20)
  // Almost half of the file becomes obsolete.
  for (const other of others.slice(10)) ledger.update(other, {})
  await harness.run(ledger.save())
  harness.disk.leaveFree(0)
  for (const other of others.slice(0, 20)) ledger.update(other, {})
  harness.startEpoch(0)
  await harness.run(harness.at(0).advanceLogStart(offset(4)))
  expect(harness.at(0).segments[0]?.base).toBe(4)
})

it('a reset deletes a sole segment that is larger than the ballast', async () => {
  const harness = await filled(16 << 20, 300)
  const log = harness.at(0)
  harness.disk.leaveFree(0)
  const reset = log.reset({
    logStart: offset(999),
    base: offset(999),
    lineage: [],
    producers: null,
  })
  await harness.scheduler.advance(5_000)
  expect(log.segments.map(({ base }) => base)).toEqual([999])
  await reset
})

it('a partition that has moved away deletes its segments', async () => {
  const harness = await filled()
  const { path } = must(harness.at(0).segments[0], 'It exists')
  harness.disk.leaveFree(0)
  const removal = harness.store.remove(partition(0))
  await harness.scheduler.advance(5_000)
  expect(harness.disk.has(path)).toBe(false)
  await removal
})

it('a ledger that must be rewritten leaves the ballast to other deletions', async () => {
  const harness = await filled()
  const { disk, store } = harness
  for (let i = 1; i < 25_000; i++) store.ledger.update(partition(i), {})
  await harness.run(store.ledger.save())
  disk.tamper(LEDGER_PATH, null)
  disk.leaveFree(0)
  store.ledger.update(partition(1), {})
  const saving = harness.run(store.makingRoom(() => store.ledger.save()))
  await expect(saving).rejects.toMatchObject({ kind: 'full' })
  expect(disk.paths().filter((path) => path.endsWith('.new'))).toEqual([])
})
