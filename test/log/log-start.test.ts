// Tests that log start offsets are durable, checksummed and never decrease.
import { describe, expect, it } from 'vitest'
import { Prng } from '../../src/base/prng.ts'
import { offset } from '../../src/base/units.ts'
import {
  LogBounds,
  decodeLogStart,
  loadLogStart,
  saveLogStart,
} from '../../src/log/partition/log-start.ts'
import type { LogStarts } from '../../src/log/partition/log-start.ts'
import { Scheduler } from '../sim/clock.ts'
import { SimDisk } from '../sim/disk.ts'
import { flipped } from './batches.ts'

const starts = (log: number, local: number = log): LogStarts => ({
  log: offset(log),
  local: offset(local),
})

/** LogBounds that start at 0 and record their writes. Writes fail while `broken` is set. */
class Fixture {
  readonly written: [number, number][] = []
  broken = false
  readonly bounds = new LogBounds(starts(0), async ({ log, local }) => {
    await Promise.resolve()
    if (this.broken) throw new Error('broken')
    this.written.push([log, local])
  })
}

describe('LogBounds', () => {
  it('writes only offsets that increase', async () => {
    const { bounds, written } = new Fixture()
    await bounds.save(starts(0, 10))
    expect([bounds.log, bounds.local]).toEqual([0, 0])
    bounds.raise(starts(0, 10))
    expect([bounds.log, bounds.local]).toEqual([0, 10])
    await bounds.save(starts(0, 10))
    await bounds.save(starts(0, 5))
    expect(written).toEqual([[0, 10]])
    await bounds.save(starts(4))
    bounds.raise(starts(4))
    expect([bounds.log, bounds.local]).toEqual([4, 10])
    await bounds.save(starts(20))
    bounds.raise(starts(20))
    expect([bounds.log, bounds.local]).toEqual([20, 20])
    expect(written).toEqual([
      [0, 10],
      [4, 10],
      [20, 20],
    ])
  })

  it('never writes lower offsets after higher ones, regardless of raise()', async () => {
    const { bounds, written } = new Fixture()
    await Promise.all([
      bounds.save(starts(10)),
      bounds.save(starts(5, 20)),
      bounds.save(starts(7)),
      bounds.save(starts(10, 15)),
    ])
    expect(written).toEqual([
      [10, 10],
      [10, 20],
    ])
  })

  it('retries a failed write on the next save', async () => {
    const rig = new Fixture()
    rig.broken = true
    const failed = rig.bounds.save(starts(3))
    const behind = rig.bounds.save(starts(2, 9))
    await expect(failed).rejects.toThrow('broken')
    await expect(behind).rejects.toThrow('broken')
    await rig.bounds.save(starts(0))
    rig.broken = false
    await rig.bounds.save(starts(3))
    expect(rig.written).toEqual([[3, 3]])
  })

  it('finishes the in-flight write on close and rejects queued saves', async () => {
    const { bounds, written } = new Fixture()
    const begun = bounds.save(starts(3))
    await Promise.resolve()
    await Promise.resolve()
    const waiting = bounds.save(starts(9))
    const closing = bounds.close()
    await begun
    await expect(waiting).rejects.toMatchObject({ kind: 'closed' })
    await closing
    // Saving offsets that are already durable still succeeds.
    await bounds.save(starts(2))
    await expect(bounds.save(starts(4))).rejects.toMatchObject({ kind: 'closed' })
    expect(written).toEqual([[3, 3]])
  })

  it('never decreases under any sequence of save() and raise()', async () => {
    const prng = new Prng(5)
    for (let round = 0; round < 100; round++) {
      const rig = new Fixture()
      const work: Promise<void>[] = []
      for (let i = 0; i < 12; i++) {
        const log = prng.below(100)
        const to = starts(log, prng.chance(0.5) ? log : log + prng.below(100))
        work.push(
          rig.bounds.save(to).then(async () => {
            if (prng.chance(0.5)) await Promise.resolve()
            rig.bounds.raise(to)
          }),
        )
        if (prng.chance(0.3)) await Promise.resolve()
      }
      await Promise.all(work)
      rig.written.forEach(([log, local], i) => {
        const [lastLog = 0, lastLocal = 0] = rig.written[i - 1] ?? []
        expect(log).toBeGreaterThanOrEqual(lastLog)
        expect(local).toBeGreaterThanOrEqual(lastLocal)
        expect(local).toBeGreaterThanOrEqual(log)
      })
      expect([rig.bounds.log, rig.bounds.local]).toEqual(rig.written.at(-1))
    }
  })
})

describe('saveLogStart()', () => {
  const at = async (disk: SimDisk): Promise<LogStarts> =>
    loadLogStart(disk, 'p', await disk.list('p'))

  it('is readable from every crash image', async () => {
    const scheduler = new Scheduler()
    const disk = new SimDisk(scheduler, new Prng(2), { garbage: true })
    await scheduler.settle(disk.makeDirectory('p'))
    await scheduler.settle(disk.syncDirectory('p'))
    await scheduler.settle(disk.syncDirectory(''))
    const history = [starts(0), starts(3), starts(3, 9), starts(7, 9), starts(12)]
    for (const [i, next] of history.entries()) {
      if (i === 0) continue
      const saving = saveLogStart(disk, 'p', next)
      for (let turn = 0; turn < 6; turn++) {
        await scheduler.advance(0.4)
        for (const image of disk.crashImages(8)) {
          expect([history[i - 1], next]).toContainEqual(await scheduler.settle(at(image)))
        }
      }
      await scheduler.settle(saving)
      for (const image of disk.crashImages(8)) {
        expect(await scheduler.settle(at(image))).toEqual(next)
      }
    }
  })

  it.each([starts(5), starts(5, 77)])('is rejected with any flipped bit: %o', async (saved) => {
    const scheduler = new Scheduler()
    const disk = new SimDisk(scheduler, new Prng(2))
    await scheduler.settle(disk.makeDirectory('p'))
    await scheduler.settle(saveLogStart(disk, 'p', saved))
    const bytes = disk.peek('p/log-start')
    expect(decodeLogStart(bytes)).toEqual(saved)
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      expect(decodeLogStart(flipped(bytes, bit))).toBeNull()
    }
    for (let size = 0; size < bytes.length; size++) {
      expect(decodeLogStart(bytes.subarray(0, size))).toBeNull()
    }
  })
})
