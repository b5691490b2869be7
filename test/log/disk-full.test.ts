// Tests the journal on a full disk. The stalled turn is neither acknowledged nor lost, and it
// completes automatically once space is available.
import { describe, expect, it } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { OperatingError, asError } from '../../src/base/errors.ts'
import { Prng } from '../../src/base/prng.ts'
import { offset } from '../../src/base/units.ts'
import { Scheduler } from '../sim/clock.ts'
import { SimDisk } from '../sim/disk.ts'
import { LogFixture, Model, TINY, partition, settings } from './fixture.ts'

type SimFixture = LogFixture & { readonly disk: SimDisk }

/** Returns a store that has acknowledged records and a stalled journal. */
async function stalled(count = 1): Promise<{ harness: SimFixture; makeRoom: () => void }> {
  const harness = await LogFixture.fresh({
    settings: [{}, { ackAfter: 'write', segmentBytes: 4 << 20 }, {}],
  })
  for (let i = 0; i < 9; i++) harness.append(i % 3, { size: 4_000, producerId: 1 })
  await harness.settle()
  const makeRoom = harness.disk.faults.fill('journal/')
  for (let i = 0; i < 3 * count; i++) harness.append(i % 3, { size: 6_000, producerId: 1 })
  await harness.settle()
  return { harness, makeRoom }
}

/** Recovers the partitions of `old` from `disk`. */
async function recovered(old: SimFixture, disk: SimDisk): Promise<LogFixture> {
  const models = old.models.map((model) => model.copy())
  const harness = await LogFixture.open({ scheduler: old.scheduler, disk }, models)
  for (const model of models) {
    const end = harness.at(model.index).nextOffset
    expect(end).toBeGreaterThanOrEqual(model.settings.ackAfter === 'fsync' ? model.acked : 0)
    model.cutTo(end)
    await harness.verify(model.index)
  }
  return harness
}

describe('a journal on a full disk', () => {
  it('withholds acknowledgements, notifies waiters, serves reads and resumes', async () => {
    const { harness, makeRoom } = await stalled()
    expect(harness.store.full).toBe(true)
    expect(harness.models.map(({ acked, written }) => [acked, written])).toEqual([
      [3, 3],
      [3, 3],
      [3, 3],
    ])
    expect(must(harness.models[0], 'model').delays).toBeGreaterThan(0)
    for (const index of [0, 1, 2]) await harness.verify(index)
    await harness.scheduler.advance(5_000)
    expect(harness.failures).toEqual([])
    expect(harness.store.full).toBe(true)
    makeRoom()
    await harness.scheduler.advance(1_500)
    expect(harness.store.full).toBe(false)
    for (const model of harness.models) expect([model.acked, model.end]).toEqual([4, 4])
    for (let i = 0; i < 60; i++) {
      harness.append(i % 3, { size: 5_000 })
      await harness.scheduler.advance(3)
    }
    await harness.settle()
    for (const model of harness.models) expect(model.acked).toBe(model.end)
    harness.clock.kill()
    harness.disk.crash()
    await recovered(harness, harness.disk)
  })

  it.each([1, 3, 12])('loses and invents nothing in a power cut (%i batches)', async (count) => {
    const { harness, makeRoom } = await stalled(count)
    for (const image of harness.disk.crashImages(20)) await recovered(harness, image)
    makeRoom()
    await harness.scheduler.advance(1_500)
    for (const model of harness.models) expect(model.acked).toBe(model.end)
    for (const image of harness.disk.crashImages(20)) await recovered(harness, image)
  })

  it('keeps staged frames after their partition and its memory are released', async () => {
    const { harness, makeRoom } = await stalled()
    const removing = harness.store.remove(partition(2))
    await harness.settle()
    // Another partition fills the cache, and its appends queue behind the stalled frames.
    harness.fillCache(1)
    harness.startEpoch(0)
    await harness.settle()
    makeRoom()
    await harness.scheduler.advance(1_500)
    await harness.run(removing)
    harness.append(0)
    await harness.settle()
    for (const index of [0, 1]) {
      const { acked, end } = must(harness.models[index], 'model')
      expect(acked).toBe(end)
    }
    const gone = must(harness.models.pop(), 'model')
    const [image] = [...harness.disk.crashImages(1)] as [SimDisk]
    const again = await recovered(harness, image)
    expect(again.store.get(partition(gone.index))).toBeUndefined()
  })

  it('stages more frames than its buffer holds while stalled', async () => {
    const harness = await LogFixture.fresh({
      settings: Array.from({ length: 40 }, () => ({})),
      options: { cacheBytes: 4 << 20 },
    })
    const makeRoom = harness.disk.faults.fill('journal/')
    for (let i = 0; i < 800; i++) {
      harness.append(i % 40, { size: 700 })
      if (i % 100 === 0) await harness.scheduler.advance(1)
    }
    await harness.settle()
    makeRoom()
    await harness.scheduler.advance(1_500)
    for (const model of harness.models) expect(model.acked).toBe(20)
    harness.clock.kill()
    harness.disk.crash()
    await recovered(harness, harness.disk)
  })

  it('lets the store close and recovers all acknowledged records', async () => {
    const { harness, makeRoom } = await stalled()
    harness.at(0).roll()
    const closing = harness.close()
    await expect(closing).rejects.toThrow('Cannot close the log')
    makeRoom()
    harness.clock.kill()
    harness.disk.kill()
    await recovered(harness, harness.disk)
  })

  it('closes cleanly if space has become available', async () => {
    const { harness, makeRoom } = await stalled()
    makeRoom()
    await harness.close()
    for (const model of harness.models) expect(model.acked).toBe(4)
  })
})

it('a journal retries a failed preallocation once space is available', async () => {
  const scheduler = new Scheduler()
  const disk = new SimDisk(scheduler, new Prng(1))
  const makeRoom = disk.faults.fill('journal/0')
  const harness = await LogFixture.open({ scheduler, disk }, [new Model(0, settings())], TINY)
  await harness.settle()
  expect(disk.faults.counts.ENOSPC).toBe(1)
  makeRoom()
  await harness.scheduler.advance(1_500)
  for (let i = 0; i < 100; i++) {
    while (harness.store.pressed) await harness.scheduler.advance(1)
    harness.append(0, { size: 9_000 })
    await harness.scheduler.advance(5)
  }
  for (const name of await harness.run(disk.list('journal'))) {
    expect(disk.peek(`journal/${name}`).length).toBeLessThan(3 * TINY.journal.fileBytes)
  }
  expect(must(harness.models[0], 'model').acked).toBe(100)
})

it('background work that keeps finding the disk full is logged once a minute', async () => {
  const { store, scheduler, telemetry } = await LogFixture.fresh()
  for (let i = 0; i < 100; i++) {
    store.background('trim', Promise.reject(new OperatingError('full', `No room for file ${i}`)))
    await scheduler.advance(1000)
  }
  expect(telemetry.lines.filter(({ level }) => level === 'error')).toHaveLength(2)
})

it('a ledger whose rewrites have found room for one copy is not reported as damaged', async () => {
  const harness = await LogFixture.fresh()
  const { disk, scheduler, store } = harness
  const free = disk.faults.fill('journal/ledger.new')
  for (let failures = 0; failures < 3;) {
    store.ledger.update(partition(0), {})
    await harness.run(store.ledger.save()).catch(() => failures++)
  }
  harness.clock.kill()
  disk.kill()
  free()
  const { telemetry } = await LogFixture.open({ scheduler, disk }, harness.models)
  expect(telemetry.lines.filter(({ level }) => level !== 'info')).toEqual([])
})

it('a log that leaves memory mode on a full disk joins the journal later', async () => {
  const harness = await LogFixture.fresh({ settings: [{ ackAfter: 'memory' }] })
  const model = must(harness.models[0], 'model')
  const makeRoom = harness.disk.faults.fill('topics/')
  harness.append(0)
  harness.at(0).configure((model.settings = settings()))
  await harness.settle()
  makeRoom()
  await harness.scheduler.advance(5_000)
  harness.append(0)
  await harness.settle()
  expect(model.acked).toBe(2)
  for (const image of harness.disk.crashImages(2)) await recovered(harness, image)
})

it.each(['twin', 'sync'])('a log start whose %s fails hides no later records', async (step) => {
  const harness = await LogFixture.fresh()
  const { disk } = harness
  const [log, model] = [harness.at(0), must(harness.models[0], 'model')]
  for (let i = 0; i < 8; i++) harness.append(0)
  await harness.run(log.persist())
  if (step === 'sync') disk.faults.failNth('syncDirectory', 1, 'EMFILE')
  else disk.faults.failNth('open', 1, 'EMFILE', 'log-start.copy.new')
  await harness.run(log.advanceLogStart(offset(6)).catch(asError))
  expect(disk.faults.counts.EMFILE).toBe(1)
  await harness.run(log.truncate(offset(2), log.epoch))
  model.cutTo(2)
  harness.append(0)
  await harness.settle()
  expect(model.acked).toBe(3)
  for (const image of disk.crashImages(4)) {
    const models = [model.copy()]
    const again = await LogFixture.open({ scheduler: harness.scheduler, disk: image }, models)
    expect(again.at(0).logStart).toBeLessThanOrEqual(2)
    await again.verify(0)
  }
})

it.each(['purge-offset', 'purge-offset.copy'])(
  'a reset that finds no room for %s leaves the offset that a restart finds',
  async (name) => {
    const harness = await LogFixture.fresh()
    const log = harness.at(0)
    await harness.run(log.purgeOffset.raise(20))
    const start = offset(0)
    await harness.run(log.reset({ logStart: start, base: start, lineage: [], producers: null }))
    const makeRoom = harness.disk.faults.fill(`${log.active.bytes.directory}/${name}`)
    const reset = log.purgeOffset.reset(50).catch(asError)
    await harness.settle()
    makeRoom()
    await harness.run(reset)
    const again = await recovered(harness, harness.disk.copy())
    expect(again.at(0).purgeOffset.value).toBe(log.purgeOffset.value)
  },
)

it('a cache that cannot be flushed neither spins nor polls ever faster', async () => {
  const harness = await LogFixture.fresh({
    settings: [{ ackAfter: 'memory', segmentBytes: 4 << 20 }],
  })
  const { store, scheduler } = harness
  let reclaims = 0
  const { bytes } = harness.at(0).active
  const flush = bytes.flush.bind(bytes)
  // Without this end, a loop of promises would also stop the test's timeout.
  bytes.flush = (to) => (++reclaims > 5_000 ? new Promise(() => undefined) : flush(to))
  const makeRoom = harness.disk.faults.fill('topics/')
  harness.fillCache(0)
  await scheduler.advance(20_000)
  expect(reclaims).toBeLessThan(5_000)
  makeRoom()
  await scheduler.advance(1_500)
  expect([store.full, store.pressed, harness.failures]).toEqual([false, false, []])
  await harness.verify(0)
})

it('a checkpoint that fails behind a full journal pauses before its next attempt', async () => {
  const harness = await LogFixture.fresh()
  const { store, scheduler } = harness
  const log = harness.at(0)
  let attempts = 0
  const persist = log.persist.bind(log)
  // Without this end, a loop of promises would also stop the test's timeout.
  log.persist = () => (++attempts > 5_000 ? new Promise(() => undefined) : persist())
  const makeRoom = harness.disk.faults.fill('topics/')
  // The last file needs a spare that was prepared while another one was released.
  Object.defineProperty(store.journal, 'backlogged', {
    get: () => store.journal.full.length >= TINY.journal.filesMax - 1,
  })
  for (let i = 0; i < 30; i++) {
    harness.append(0, { size: 9_000 })
    await scheduler.advance(5)
  }
  await scheduler.advance(20_000)
  expect(attempts).toBeLessThan(5_000)
  makeRoom()
  await scheduler.advance(2_000)
  expect([store.full, store.pressed, harness.failures]).toEqual([false, false, []])
  expect(log.heldEnd).toBe(log.nextOffset)
})

it.each([
  ['reset', 0],
  ['reset', 9],
  ['truncation', 1],
])('a log that is emptied by a %s at %i stores its purge offset', async (how, at) => {
  const harness = await LogFixture.fresh()
  const [log, base] = [harness.at(0), offset(at)]
  for (let i = 0; i < 4; i++) {
    harness.append(0)
    log.roll()
  }
  await harness.run(log.persist())
  await harness.run(log.purgeOffset.raise(2))
  await harness.run(log.dropArchivedBelow(offset(3)))
  const reset = { logStart: offset(0), base, lineage: [], producers: null }
  await harness.run(how === 'reset' ? log.reset(reset) : log.truncate(base, log.epoch))
  const { scheduler, disk, models } = harness
  const again = await LogFixture.open({ scheduler, disk: disk.copy() }, models)
  expect(again.at(0).purgeOffset.value).toBe(log.purgeOffset.value)
  expect(log.purgeOffset.value).toBe(Math.min(2, at))
})

it('an encrypted segment is created although its first attempt could not be undone', async () => {
  const scheduler = new Scheduler()
  const disk = new SimDisk(scheduler, new Prng(1))
  const options = { ...TINY, isEncrypted: true }
  const harness = await LogFixture.open({ scheduler, disk }, [new Model(0, settings())], options)
  disk.faults.failNth('write', 1, 'ENOSPC', '.seg')
  disk.faults.failNth('entries', 1, 'ENOSPC', '.seg')
  harness.append(0)
  await expect(harness.run(harness.at(0).persist())).rejects.toMatchObject({ kind: 'full' })
  // A truncation opens the files that it finds.
  await (
    await harness.run(harness.store.disk.open(harness.at(0).active.path, { mode: 'write' }))
  ).close()
  await scheduler.advance(2_000)
  expect(harness.failures).toEqual([])
  await harness.run(harness.at(0).persist())
  await harness.verify(0)
})

it('a journal outlasts a tip that it can neither write nor remove', async () => {
  const harness = await LogFixture.fresh()
  const { disk, scheduler, store } = harness
  const makeRoom = disk.faults.fill('journal.tip')
  disk.faults.failNth('entries', 1, 'EMFILE', 'journal.tip')
  for (let i = 0; i < 30; i++) {
    harness.append(0, { size: 9_000 })
    await scheduler.advance(5)
  }
  makeRoom()
  await scheduler.advance(2_000)
  expect([disk.faults.counts.EMFILE, harness.failures]).toEqual([1, []])
  expect(store.journal.full.length).toBeLessThan(2)
})

it('a log that leaves memory mode waits for a truncation that holds no lock', async () => {
  const harness = await LogFixture.fresh({ settings: [{ ackAfter: 'memory' }] })
  const log = harness.at(0)
  for (let i = 0; i < 2; i++) harness.append(0)
  await harness.run(log.persist())
  let attempts = 0
  const persist = log.persist.bind(log)
  log.persist = () => (++attempts > 5_000 ? new Promise(() => undefined) : persist())
  log.compacting = { abort: () => new Promise((resolve) => harness.clock.after(100, resolve)) }
  const truncation = log.truncate(offset(1), log.epoch)
  log.configure(settings())
  await harness.run(truncation)
  await harness.scheduler.advance(1_000)
  expect(log.settings.ackAfter).toBe('fsync')
})
