// Tests a log whose oldest offsets exist only in the archive. Its log start and local start must
// survive every shutdown, even if a power cut restores deleted segments.
import { describe, expect, it } from 'vitest'
import { offset } from '../../src/base/units.ts'
import { readSpanning } from '../../src/log/truncation/spanning.ts'
import type { SimDisk } from '../sim/disk.ts'
import { makeBatch, makeMarker } from './batches.ts'
import { LogFixture, TINY } from './fixture.ts'

type SimFixture = LogFixture & { readonly disk: SimDisk }

/** Ten sealed segments of four records, and an active one of two. */
async function filled(): Promise<SimFixture> {
  const bed = await LogFixture.fresh({ disk: { garbage: true } })
  bed.startEpoch(0)
  for (let i = 0; i < 10; i++) {
    for (let j = 0; j < 2; j++) bed.append(0, { size: 500, count: 2, producerId: j })
    bed.at(0).roll()
  }
  bed.append(0, { count: 2 })
  await bed.run(bed.at(0).persist())
  return bed
}

const state = (bed: LogFixture): unknown => {
  const { logStart, localStart, nextOffset, segments } = bed.at(0)
  return { logStart, localStart, nextOffset, first: segments[0]?.base }
}

/** A store on the same disk, or on an image of it. */
async function reopened(bed: SimFixture, disk: SimDisk, clean: boolean): Promise<SimFixture> {
  const { scheduler, models } = bed
  bed.clock.kill()
  if (!clean) bed.disk.kill()
  return (await LogFixture.open({ scheduler, disk }, models, TINY, clean)) as SimFixture
}

const segmentFiles = async (bed: SimFixture): Promise<string[]> => {
  const { topicId } = bed.at(0).identity
  const names = await bed.run(bed.disk.list(`topics/${topicId}/0`))
  return names.filter((name) => name.endsWith('.seg'))
}

/** A transaction begins in the archive. A drop has saved the next seed, but not the next start. */
async function afterFailedDrop(isCommitted: boolean): Promise<SimFixture> {
  const bed = await LogFixture.fresh()
  const log = bed.at(0)
  bed.startEpoch(0)
  const producer = { base: 0, producerId: 1, producerEpoch: 0 }
  const first = makeBatch({ ...producer, attributes: 0x10, sequence: 0 })
  const last = isCommitted
    ? makeMarker({ ...producer, commit: true, coordinatorEpoch: 0 })
    : makeBatch({ base: 0 })
  for (const batch of [first, makeBatch({ base: 0 }), last]) {
    log.append(batch, bed.clock.wallMs())
    log.roll()
  }
  await bed.run(log.persist())
  // Memory forgets a transaction once it is stable.
  expect(log.state.producers.firstUnstable(log.nextOffset)).toBe(isCommitted ? null : 0)
  await bed.run(log.dropArchivedBelow(offset(1)))
  const free = bed.disk.faults.fill(`${log.active.bytes.directory}/log-start`)
  await expect(bed.run(log.dropArchivedBelow(offset(2)))).rejects.toMatchObject({ kind: 'full' })
  free()
  return bed
}

async function transactionStartAfterRewind(bed: SimFixture): Promise<number | undefined> {
  const log = bed.at(0)
  await bed.run(log.truncate(offset(1), log.epoch))
  return log.state.producers.openTransaction(1)?.transactionStart
}

/** A transaction spans three segments, and memory has forgotten it. The seals are under way. */
async function committed(): Promise<SimFixture> {
  const bed = await LogFixture.fresh({ options: { openFilesMax: 1 } })
  const log = bed.at(0)
  bed.startEpoch(0)
  const producer = { base: 0, producerId: 1, producerEpoch: 0 }
  const first = makeBatch({ ...producer, attributes: 0x10, sequence: 0 })
  const marker = makeMarker({ ...producer, commit: true, coordinatorEpoch: 0 })
  for (const batch of [first, makeBatch({ base: 0 }), marker]) {
    log.append(batch, bed.clock.wallMs())
    log.roll()
  }
  expect(log.state.producers.firstUnstable(log.nextOffset)).toBe(null)
  return bed
}

describe('a log with an archived prefix', () => {
  it('keeps its start offsets across clean and unclean shutdowns', async () => {
    for (const clean of [true, false]) {
      const bed = await filled()
      await bed.run(bed.at(0).dropArchivedBelow(offset(18)))
      const expected = { logStart: 0, localStart: 16, nextOffset: 42, first: 16 }
      expect(state(bed)).toEqual(expected)
      expect((await segmentFiles(bed)).length).toBe(7)
      if (clean) await bed.close()
      const again = await reopened(bed, bed.disk, clean)
      expect(state(again)).toEqual(expected)
      await again.verify(0)
      again.append(0, { producerId: 1 })
      await again.run(again.at(0).advanceLogStart(offset(5)))
      expect(state(again)).toEqual({ ...expected, logStart: 5, nextOffset: 43 })
      await again.close()
      const last = await reopened(again, again.disk, true)
      expect(state(last)).toEqual({ ...expected, logStart: 5, nextOffset: 43 })
      last.clock.kill()
    }
  })

  it('recovers from every crash image taken while segments are dropped', async () => {
    const bed = await filled()
    const dropping = bed.at(0).dropArchivedBelow(offset(28))
    const seen = new Set<number>()
    const leftovers: number[] = []
    for (let turn = 0; turn < 40; turn++) {
      await bed.scheduler.advance(0.5)
      for (const image of bed.disk.crashImages(6)) {
        const { scheduler, models } = bed
        const copies = models.map((model) => model.copy())
        const before = (
          await scheduler.settle(image.list(`topics/${bed.at(0).identity.topicId}/0`))
        ).filter((name) => name.endsWith('.seg')).length
        const next = (await LogFixture.open({ scheduler, disk: image }, copies, TINY)) as SimFixture
        const { logStart, localStart, nextOffset } = next.at(0)
        expect([logStart, nextOffset]).toEqual([0, 42])
        expect([0, 28]).toContain(localStart)
        seen.add(localStart)
        await next.verify(0)
        const files = (await segmentFiles(next)).length
        expect(files).toBe(next.at(0).segments.length)
        leftovers.push(before - files)
        next.clock.kill()
      }
    }
    await bed.run(dropping)
    // The images cover both outcomes, including restored segments that were deleted again.
    expect([...seen].sort((a, b) => a - b)).toEqual([0, 28])
    expect(Math.max(...leftovers)).toBeGreaterThan(0)
    bed.clock.kill()
  })

  it('keeps a committed transaction at its local start if a drop finds the disk full', async () => {
    const bed = await afterFailedDrop(true)
    expect(await transactionStartAfterRewind(bed)).toBe(0)
  })

  it('keeps an open transaction at its local start if it dies during a drop', async () => {
    const dead = await afterFailedDrop(false)
    const bed = await reopened(dead, dead.disk, false)
    expect(bed.store.ledger.get(bed.at(0).identity).seed?.base).toBe(2)
    expect(await transactionStartAfterRewind(bed)).toBe(0)
  })

  it('keeps an open transaction at its local start if the seed is behind', async () => {
    const bed = await afterFailedDrop(false)
    // A log that closes during the sync of its new start takes the old seed back.
    bed.store.ledger.update(bed.at(0).identity, { seed: null })
    expect(await transactionStartAfterRewind(bed)).toBe(0)
  })

  it('finds a committed transaction behind a segment whose seal is late', async () => {
    const bed = await committed()
    const free = bed.disk.faults.fill(bed.at(0).segments[0]?.path ?? '')
    await bed.settle()
    free()
    await bed.scheduler.advance(100)
    const read = () => bed.run(readSpanning(bed.at(0), offset(1)))
    // A failure is repeated, but an empty answer would count.
    const spans = await read().catch(() => bed.scheduler.advance(2_000).then(read))
    expect(spans).toMatchObject([{ producerId: 1, firstOffset: 0 }])
  })

  it('keeps a committed transaction at its local start if a drop lacks a descriptor', async () => {
    const bed = await committed()
    const log = bed.at(0)
    await bed.run(log.persist())
    bed.disk.faults.failNth('open', 1, 'EMFILE', '.seg')
    const drop = (): Promise<void> => log.dropArchivedBelow(offset(1))
    await bed.run(drop().catch(drop))
    expect([bed.disk.faults.counts.EMFILE, log.localStart]).toEqual([1, 1])
    expect(await transactionStartAfterRewind(bed)).toBe(0)
  })

  it('loses the prefix when records are deleted above the local start', async () => {
    const bed = await filled()
    await bed.run(bed.at(0).dropArchivedBelow(offset(16)))
    await bed.run(bed.at(0).advanceLogStart(offset(23)))
    const expected = { logStart: 23, localStart: 23, nextOffset: 42, first: 20 }
    expect(state(bed)).toEqual(expected)
    for (const image of bed.disk.crashImages(10)) {
      const { scheduler, models } = bed
      const next = await LogFixture.open({ scheduler, disk: image }, models, TINY)
      expect(state(next)).toEqual(expected)
      await next.verify(0)
      next.clock.kill()
    }
    // Dropping newly archived segments does not change the log start.
    await bed.run(bed.at(0).dropArchivedBelow(offset(32)))
    expect(state(bed)).toEqual({ ...expected, localStart: 32, first: 32 })
    await bed.close()
    const again = await reopened(bed, bed.disk, true)
    expect(state(again)).toEqual({ ...expected, localStart: 32, first: 32 })
    again.clock.kill()
  })

  it('resumes at its local start if all later data is lost', async () => {
    const bed = await filled()
    await bed.run(bed.at(0).dropArchivedBelow(offset(40)))
    await bed.close()
    const { topicId } = bed.at(0).identity
    for (const name of await segmentFiles(bed)) {
      await bed.run(bed.disk.remove(`topics/${topicId}/0/${name}`))
    }
    await bed.run(bed.disk.remove('journal'))
    const again = await reopened(bed, bed.disk, true)
    expect(state(again)).toEqual({ logStart: 0, localStart: 40, nextOffset: 40, first: 40 })
    again.clock.kill()
  })
})
