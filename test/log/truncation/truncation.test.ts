// Tests the cases of truncation, reset and epoch starts that the random scenarios do not reach or
// cannot judge: costs, limits, damage, transactions and compaction.
import { describe, expect, it, vi } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { KiB, MiB, offset } from '../../../src/base/units.ts'
import { LEDGER_PATH, LEDGER_PATHS } from '../../../src/log/ledger/ledger.ts'
import { EPOCHS_PER_OFFSET_MAX } from '../../../src/log/state/lineage.ts'
import { partitionDirectory } from '../../../src/log/store/log-host.ts'
import { SimFile } from '../../sim/disk-file.ts'
import type { SimDisk } from '../../sim/disk.ts'
import { makeBatch, makeMarker } from '../batches.ts'
import { CompactedFixture, recordsOf, split } from '../compaction/fixture.ts'
import { LogFixture, MODES, TINY, partition } from '../fixture.ts'

/** Cuts the power, after a shutdown if `clean` is set. Partitions in `left` stay closed. */
async function restart(h: LogFixture, clean = false, left: number[] = []): Promise<LogFixture> {
  if (clean) await h.close()
  const disk = h.disk as SimDisk
  h.clock.kill()
  disk.crash()
  return LogFixture.open(h, h.models, TINY, clean, left)
}

async function recycleJournal(h: LogFixture, index: number): Promise<void> {
  for (let i = 0; i < 40; i++) {
    h.append(index, { size: 20_000 })
    await h.settle()
  }
}

async function syncsDuring(work: () => Promise<unknown>): Promise<string[]> {
  const sync = vi.spyOn(SimFile.prototype, 'sync')
  await work()
  const paths = sync.mock.contexts.map((file) => (file as SimFile).path)
  sync.mockRestore()
  return paths
}

const manyLogs = (): Promise<LogFixture> =>
  LogFixture.fresh({
    settings: Array.from({ length: 200 }, () => ({})),
    options: { cacheBytes: 8 * MiB },
  })

const sequences = (h: LogFixture): number[][] =>
  h
    .at(0)
    .state.producers.describe()
    .map((one) => [one.producerId, one.lastSequence])

describe('PartitionLog.startEpoch()', () => {
  it.each(MODES)('outlives its journal file without a batch (%s)', async (ackAfter) => {
    const h = await LogFixture.fresh({ settings: [{ ackAfter }, {}] })
    h.append(0)
    await h.run(h.at(0).persist())
    h.startEpoch(0)
    expect(h.at(0).heldEpoch).toBe(0)
    await recycleJournal(h, 1)
    expect(h.at(0).heldEpoch).toBe(1)
    expect((await restart(h)).at(0).heldEpoch).toBe(1)
  })

  it('stays lost if the batches before it were lost', async () => {
    let h: LogFixture = await LogFixture.fresh({ settings: [{ ackAfter: 'memory' }] })
    h.append(0)
    h.startEpoch(0)
    await h.run(h.store.ledger.save())
    h = await restart(h)
    expect([h.at(0).nextOffset, h.at(0).heldEpoch]).toEqual([0, 0])
    h.at(0).append(makeBatch({ base: 0, count: 2 }), 0)
    await h.run(h.at(0).persist())
    expect((await restart(h)).at(0).heldEpoch).toBe(0)
  })

  it('costs no sync per idle partition', async () => {
    const h = await manyLogs()
    for (const { index } of h.models) h.startEpoch(index)
    const paths = await syncsDuring(() => recycleJournal(h, 0))
    expect(paths.filter((path) => !/\.wal$|\/0\/|ledger|\.tip$/.test(path)).length).toBeLessThan(3)
    expect(paths.filter((path) => path.includes('ledger')).length).toBeLessThan(h.models.length / 4)
  })

  it('keeps the lineage and the ledger of an idle partition bounded', async () => {
    const h = await LogFixture.fresh()
    for (let i = 0; i < 500; i++) {
      h.startEpoch(0)
      await h.run(h.store.ledger.save())
    }
    expect(h.disk.peek(LEDGER_PATH).length).toBeLessThan(32 * KiB)
    const epochs = (await restart(h))
      .at(0)
      .state.lineage.entries()
      .map(({ epoch }) => epoch)
    expect(epochs).toHaveLength(EPOCHS_PER_OFFSET_MAX)
    expect([epochs[0], epochs[1], epochs.at(-1)]).toEqual([1, 470, 500])
  })
})

describe('PartitionLog.truncate()', () => {
  it('shares its syncs with other partitions', async () => {
    const h = await manyLogs()
    for (const { index } of [...h.models, ...h.models]) h.append(index)
    await h.settle()
    const paths = await syncsDuring(() =>
      h.run(Promise.all(h.models.map(({ index }) => h.at(index).truncate(offset(1), 0)))),
    )
    expect(paths.filter((path) => path !== 'ledger.copy').length).toBeLessThan(4)
    expect((await restart(h)).at(199).nextOffset).toBe(1)
  })

  it('drops the sidecar checkpoints of removed batches', async () => {
    let h: LogFixture = await LogFixture.fresh()
    for (const producerId of [1, 2]) {
      h.append(0, { producerId })
      h = await restart(h, true)
    }
    await h.run(h.at(0).truncate(offset(1), 0))
    h.models[0]?.cutTo(1)
    h.append(0, { producerId: 3 })
    await h.run(h.at(0).persist())
    expect(sequences(await restart(h))).toEqual([
      [1, 0],
      [3, 0],
    ])
  })

  it('removes an epoch that a sidecar still lists', async () => {
    let h: LogFixture = await LogFixture.fresh()
    h.append(0)
    h.startEpoch(0)
    h = await restart(h, true)
    await h.run(h.at(0).truncate(offset(1), 0))
    expect((await restart(h)).at(0).heldEpoch).toBe(0)
  })

  it('removes batches that are in both the stop file and the segment file', async () => {
    const old = await LogFixture.fresh({ options: { stopFileThreshold: 0 } })
    for (let i = 0; i < 2; i++) old.append(0)
    await old.run(old.at(0).flush())
    await old.close()
    const h = await LogFixture.open(old, old.models, TINY, true)
    await h.run(h.at(0).truncate(offset(1), 0))
    h.clock.kill()
    old.disk.kill()
    expect((await LogFixture.open(h, h.models)).at(0).nextOffset).toBe(1)
  })

  it('reopens a transaction whose marker it removes', async () => {
    const h = await LogFixture.fresh()
    const log = h.at(0)
    const producer = { base: 0, producerId: 7, producerEpoch: 0 }
    for (const sequence of [0, 1]) {
      log.append(makeBatch({ ...producer, sequence, attributes: 0x10 }), 0)
      log.append(makeMarker({ ...producer, commit: false, coordinatorEpoch: 0 }), 0)
    }
    await h.run(log.truncate(offset(3), 0))
    expect([log.state.lastStable(offset(3)), log.active.aborted.length]).toEqual([2, 1])
  })

  it('keeps producers whose batches are only in the archive', async () => {
    const h = await LogFixture.fresh()
    h.append(0, { producerId: 1 })
    h.at(0).roll()
    h.append(0, { producerId: 1 })
    await h.run(h.at(0).persist())
    await h.run(h.at(0).dropArchivedBelow(offset(1)))
    await h.run(h.at(0).truncate(offset(1), 0))
    expect(sequences(h)).toEqual([[1, 0]])
  })

  it('waits for disk space and logs the delay', async () => {
    const h = await LogFixture.fresh()
    h.append(0)
    await h.settle()
    const makeRoom = h.disk.faults.fill('journal/')
    const truncating = h.at(0).truncate(offset(0), 0)
    await h.scheduler.advance(3_000)
    expect(h.at(0).nextOffset).toBe(1)
    expect(h.telemetry.events).toContain('warn truncation delayed')
    makeRoom()
    await h.run(truncating)
    expect((await restart(h)).at(0).nextOffset).toBe(0)
  })

  it('releases everything if the partition is removed at any step', async () => {
    for (let delayMs = 0; delayMs < 40; delayMs += 0.5) {
      const h = await LogFixture.fresh()
      for (let i = 0; i < 3; i++) h.append(0, { size: 1_000 })
      if (delayMs % 1 === 0) h.at(0).roll()
      const truncating = h
        .at(0)
        .truncate(offset(1), 0)
        .catch((error: unknown) => {
          expect(error).toMatchObject({ kind: 'closed' })
        })
      await h.scheduler.advance(delayMs)
      await h.run(Promise.all([h.store.remove(partition(0)), truncating]))
      expect([h.store.arena.usedBytes, h.store.openFiles.count, h.failures]).toEqual([0, 0, []])
      expect((await restart(h)).at(0).nextOffset).toBe(0)
    }
  })
})

it('PartitionLog.reset() restores the producers that producersBelow() encodes', async () => {
  const h = await LogFixture.fresh({ settings: [{}, {}] })
  for (const producerId of [1, 1, 1, 2]) h.append(1, { producerId })
  const producers = h.at(1).producersBelow(offset(2))
  await h.run(h.at(0).reset({ logStart: offset(0), base: offset(2), lineage: [], producers }))
  expect(sequences(await restart(h))).toEqual([[1, 1]])
})

describe('a partition whose directory was deleted', () => {
  const directory = partitionDirectory(partition(0))

  it.each([true, false])('reports the loss until it is removed (clean: %s)', async (clean) => {
    let h: LogFixture = await LogFixture.fresh()
    const model = must(h.models[0], 'A model')
    h.append(0)
    h = await restart(h, true)
    h.append(0)
    await (clean ? h.close() : h.settle())
    await h.run(h.disk.remove(directory))
    await h.run(h.disk.syncDirectory(`topics/${partition(0).topicId}`))
    h = await restart(h, clean, [0])
    if (clean) expect((await h.log(model)).hasLostFiles).toBe(true)
    else expect(h.store.damage.has((await h.log(model)).identity)).toBe(true)
    await h.run(h.store.remove(partition(0)))
    const log = (await restart(h)).at(0)
    expect([log.nextOffset, log.heldEpoch, log.hasLostFiles]).toEqual([0, -1, false])
  })
})

describe('a damaged ledger', () => {
  it.each([
    [20, 'is damaged and has no valid copy'],
    [-1, 'lacks its last truncation'],
  ])('is repaired from its copy, and reported if both are (byte %i)', async (at, message) => {
    const h = await LogFixture.fresh()
    for (let i = 0; i < 2; i++) {
      h.at(0).append(makeBatch({ base: 0 }), 0)
      await h.run(h.at(0).truncate(offset(0), 0))
    }
    h.append(0)
    await h.settle()
    const rot = (disk: typeof h.disk, path: string): void =>
      disk.rot(path, at < 0 ? disk.peek(path).length + at : at)
    const both = h.disk.copy()
    rot(h.disk, LEDGER_PATH)
    const { store } = await restart(h)
    expect(store.ledger.get(h.at(0).identity).generation).toBe(2)
    expect(h.disk.peek(LEDGER_PATH)).toEqual(h.disk.peek('ledger.copy'))
    for (const path of LEDGER_PATHS) rot(both, path)
    const opening = LogFixture.open({ scheduler: h.scheduler, disk: both }, h.models)
    await expect(opening).rejects.toThrow(message)
  })
})

describe('a follower of a compacted log', () => {
  it('recovers filler batches and drops them when it compacts', async () => {
    let bed = await CompactedFixture.fresh()
    for (const key of ['a', 'b', 'c', 'a']) {
      const shape = { base: bed.log.nextOffset, count: 0, delta: 1e9, size: 0, time: -1 }
      bed.log.appendReplicated(makeBatch(shape), 0)
      bed.append([[key, 'value']])
    }
    await bed.harness.settle()
    bed.harness.clock.kill()
    bed.disk.crash()
    const at = { scheduler: bed.harness.scheduler, disk: bed.disk }
    bed = await CompactedFixture.on(at, bed.log.settings, bed.all)
    await bed.roll()
    await bed.compact()
    const bytes = await (await restart(bed.harness)).readAll(0, 0)
    expect(recordsOf(bytes)).toEqual(bed.all.slice(1))
    expect(split(bytes)).toHaveLength(3)
  })

  it('truncates at any step of a compaction, to the base of a compacted segment', async () => {
    const ends = new Set<number>()
    for (let steps = 0; steps < 8; steps++) {
      const bed = await CompactedFixture.fresh()
      for (const key of ['a', 'a', 'b']) bed.append([[key, 'value']])
      await bed.roll()
      const job = bed.job()
      for (let i = 0; i < steps; i++) await bed.harness.run(job.step())
      await bed.harness.run(Promise.all([job.step(), bed.log.truncate(offset(2), 0)]))
      ends.add(bed.log.nextOffset)
      bed.all.length = bed.log.nextOffset
      bed.append([['c', 'value']])
      await bed.harness.settle()
      expect(recordsOf(await (await restart(bed.harness)).readAll(0, 0))).toEqual(bed.all)
    }
    expect([...ends]).toEqual([2, 0])
  })
})
