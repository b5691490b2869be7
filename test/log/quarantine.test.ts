// Tests the quarantine of a damaged partition at startup. Other partitions keep working. The
// damaged partition's journal frames are preserved, so restoring its files loses nothing.
import { describe, expect, it } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { OperatingError } from '../../src/base/errors.ts'
import { FILE_HEADER_BYTES } from '../../src/log/journal/journal-format.ts'
import type { SimDisk } from '../sim/disk.ts'
import { LogFixture, TINY, partition } from './fixture.ts'

const KIB = 1024
const DIRECTORY = 'topics/00000000-0000-4000-8000-0000000000aa/0'
const SEGMENT = `${DIRECTORY}/00000000000000000000.seg`
const SIDE = `${DIRECTORY}/unapplied.wal`

type SimFixture = LogFixture & { readonly disk: SimDisk }

/** Restarts on the disk of `old`. Partition 0 is opened only if `opens` is set. */
async function restart(
  old: SimFixture,
  options = { clean: false, opens: false },
): Promise<SimFixture> {
  old.clock.kill()
  old.disk.kill()
  const left = options.opens ? [] : [0]
  const at = { scheduler: old.scheduler, disk: old.disk }
  return (await LogFixture.open(at, old.models, TINY, options.clean, left)) as SimFixture
}

/** Two partitions with more data than the journal still holds. */
async function populatedStore(): Promise<SimFixture> {
  const big = { segmentBytes: 4096 * KIB }
  const harness = await LogFixture.fresh({ settings: [big, big] })
  for (let i = 0; i < 120; i++) {
    while (harness.store.pressed) await harness.scheduler.advance(1)
    harness.append(i % 2, { size: 6_000, producerId: 1 })
    if (i % 4 === 0) await harness.scheduler.advance(2)
  }
  await harness.settle()
  expect(harness.models[0]?.acked).toBe(60)
  return harness
}

/** Cuts the power. The sidecar is lost, so recovery scans the segment and finds any damage. */
async function crash({ scheduler, clock, disk }: SimFixture): Promise<void> {
  clock.kill()
  disk.crash()
  await scheduler.settle(disk.remove(SEGMENT.replace('.seg', '.tail')))
  await scheduler.settle(disk.syncDirectory(DIRECTORY))
}

const failsToOpen = async (harness: SimFixture): Promise<void> => {
  const model = must(harness.models[0], 'model')
  const opening = harness.store.open(partition(0), model.settings)
  await expect(harness.run(opening)).rejects.toMatchObject({ kind: 'corrupt' })
}

const listed = (harness: SimFixture): Promise<readonly string[]> =>
  harness.run(harness.disk.list(DIRECTORY))

async function overwrite(
  { scheduler, disk }: Pick<SimFixture, 'scheduler' | 'disk'>,
  path: string,
  bytes: Uint8Array,
): Promise<void> {
  const file = await scheduler.settle(disk.open(path, { mode: 'write' }))
  await scheduler.settle(file.truncate(0))
  file.writeNow(0, [bytes])
  await scheduler.settle(file.sync())
  await scheduler.settle(file.close())
}

describe('a partition that is damaged when the store opens', () => {
  it('is quarantined alone and loses nothing once its file is restored', async () => {
    const old = await populatedStore()
    await crash(old)
    const intact = old.disk.peek(SEGMENT)
    old.disk.rot(SEGMENT, 3_000)
    const damaged = old.disk.peek(SEGMENT)

    const harness = await restart(old)
    await harness.verify(1)
    expect(harness.telemetry.events).toContain('error partition quarantined')
    expect(JSON.stringify(harness.telemetry.lines.map(({ fields }) => fields))).toContain(SEGMENT)
    await failsToOpen(harness)
    expect(harness.disk.peek(SEGMENT)).toEqual(damaged)
    // Appends to the other partition recycle the journal many times.
    for (let i = 0; i < 200; i++) {
      while (harness.store.pressed) await harness.scheduler.advance(1)
      harness.append(1, { size: 6_000 })
      if (i % 4 === 0) await harness.scheduler.advance(2)
    }
    await harness.settle()
    await overwrite(harness, SEGMENT, intact)
    await harness.log(must(harness.models[0], 'model'))
    await harness.verify(0)
    expect(await listed(harness)).not.toContain('unapplied.wal')
    harness.append(0, { producerId: 1 })
    await harness.settle()
    harness.disk.crash()
    const again = await restart(harness, { clean: false, opens: true })
    await again.verify(0)
    await again.verify(1)
  })

  it('is quarantined alone on a read error and opens once reads succeed', async () => {
    const old = await populatedStore()
    await crash(old)
    old.disk.faults.failNth('read', 1, 'EIO', SEGMENT)
    const harness = await restart(old)
    expect(harness.telemetry.events).toContain('error partition quarantined')
    await harness.verify(1)
    await harness.log(must(harness.models[0], 'model'))
    await harness.verify(0)
  })

  it('keeps its data across clean shutdowns and power cuts', async () => {
    const old = await populatedStore()
    await crash(old)
    const intact = old.disk.peek(SEGMENT)
    old.disk.rot(SEGMENT, 3_000)
    let harness = await restart(old)
    await harness.close()
    harness = await restart(harness, { clean: true, opens: false })
    await failsToOpen(harness)
    harness.append(1)
    await harness.settle()
    harness.disk.crash()
    harness = await restart(harness)
    await failsToOpen(harness)
    await overwrite(harness, SEGMENT, intact)
    await harness.close()
    const again = await restart(harness, { clean: true, opens: true })
    await again.verify(0)
    await again.verify(1)
  })

  it('recovers from a crash at any point of the quarantine', async () => {
    const old = await populatedStore()
    await crash(old)
    const intact = old.disk.peek(SEGMENT)
    old.disk.rot(SEGMENT, 3_000)
    old.clock.kill()
    old.disk.kill()
    const at = { scheduler: old.scheduler }
    let cut = 0
    for (let calls = 1; ; calls++) {
      const [disk] = [...old.disk.crashImages(1)] as [SimDisk]
      const broken = new OperatingError('broken', 'cut')
      let seen = 0
      disk.faults.plan(({ kind }) => {
        if (kind !== 'read' && ++seen === calls) throw broken
        return null
      })
      const started = await LogFixture.open({ ...at, disk }, old.models, TINY, false, [0]).catch(
        (error: unknown) => {
          expect(String(error)).toContain('cut')
          return null
        },
      )
      if (started !== null) break
      cut++
      for (const [i, image] of [...disk.crashImages(4)].entries()) {
        // Repaired before the next start, or while it runs.
        if (i % 2 === 0) await overwrite({ ...at, disk: image }, SEGMENT, intact)
        const second = await LogFixture.open({ ...at, disk: image }, old.models, TINY, false, [0])
        if (i % 2 === 1) await overwrite({ ...at, disk: image }, SEGMENT, intact)
        await second.log(must(old.models[0], 'model'))
        await second.verify(0)
        await second.verify(1)
        second.clock.kill()
      }
    }
    expect(cut).toBeGreaterThan(20)
  })

  it('is quarantined if the journal cannot fill its hole', async () => {
    const old = await populatedStore()
    await old.close()
    let harness = await restart(old, { clean: true, opens: true })
    harness.startEpoch(0)
    await harness.settle()
    harness.disk.crash()
    const intact = harness.disk.peek(SEGMENT)
    harness.disk.rot(SEGMENT, 3_000)
    const tail = SEGMENT.replace('.seg', '.tail')
    await harness.run(harness.disk.remove(tail))
    harness = await restart(harness)
    await failsToOpen(harness)
    await overwrite(harness, SEGMENT, intact)
    await harness.log(must(harness.models[0], 'model'))
    await harness.verify(0)
    expect(harness.at(0).state.lineage.latestEpoch).toBe(1)
  })

  it('releases all memory and files after each failed open', async () => {
    const old = await populatedStore()
    await crash(old)
    old.disk.rot(SEGMENT, 3_000)
    const harness = await restart(old)
    await failsToOpen(harness)
    const { openFiles } = harness.disk
    const { usedBytes } = harness.store.arena
    for (let i = 0; i < 5; i++) await failsToOpen(harness)
    expect(harness.disk.openFiles).toBe(openFiles)
    expect(harness.store.arena.usedBytes).toBe(usedBytes)
  })

  it('reports a damaged quarantine file', async () => {
    const old = await populatedStore()
    await crash(old)
    const intact = old.disk.peek(SEGMENT)
    old.disk.rot(SEGMENT, 3_000)
    const harness = await restart(old)
    await overwrite(harness, SEGMENT, intact)
    const kept = harness.disk.peek(SIDE)
    harness.disk.rot(SIDE, FILE_HEADER_BYTES + 500)
    await failsToOpen(harness)
    await overwrite(harness, SIDE, kept.subarray(0, kept.length - 1))
    await failsToOpen(harness)
    await overwrite(harness, SIDE, kept)
    await harness.log(must(harness.models[0], 'model'))
    await harness.verify(0)
  })

  it('loses its quarantine file when it is removed', async () => {
    const old = await populatedStore()
    await crash(old)
    old.disk.rot(SEGMENT, 3_000)
    const harness = await restart(old)
    expect(await listed(harness)).toContain('unapplied.wal')
    await harness.run(harness.store.remove(partition(0)))
    expect(await listed(harness)).toEqual([])
  })
})
