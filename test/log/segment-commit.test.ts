// Tests the commits that skip the journal: when a log takes that route, what it writes, and how
// recovery tells a torn commit from damage. crash-images.test.ts tries the interleavings.
import { describe, expect, it } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { KiB, MiB, offset } from '../../src/base/units.ts'
import { QUARANTINE_FILE_NAME } from '../../src/log/journal/frame-file.ts'
import type { StoreLoss } from '../../src/log/recovery/store-loss.ts'
import { SPARE_FILE_NAME } from '../../src/log/recycling/spare-segment.ts'
import type { AckAfter } from '../../src/log/store/log-host.ts'
import { HEADER_BYTES } from '../../src/record/header.ts'
import type { SimDisk } from '../sim/disk.ts'
import { LogFixture, TINY, partition } from './fixture.ts'

const DIRECTORY = 'topics/00000000-0000-4000-8000-0000000000aa/0'
const SEGMENT = `${DIRECTORY}/00000000000000000000.seg`
const LARGE = 8 * KiB
const OPTIONS = { ...TINY, largeCommitBytes: LARGE }

type SimFixture = LogFixture & { readonly disk: SimDisk }

const fresh = (...levels: AckAfter[]): Promise<SimFixture> =>
  LogFixture.fresh({
    settings: levels.map((ackAfter) => ({ ackAfter, segmentBytes: 16 * MiB })),
    options: OPTIONS,
  })

/** Commits `count` batches to partition 0, one after the other, and small ones to the others. */
async function commit(h: LogFixture, count: number, size: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    for (const { index } of h.models) h.append(index, { size: index === 0 ? size : 10 })
    while (h.models.some(({ acked, end }) => acked < end)) await h.scheduler.advance(0.5)
  }
}

async function busy(...levels: AckAfter[]): Promise<SimFixture> {
  const h = await fresh(...levels)
  await commit(h, 40, LARGE)
  expect(h.at(0).skipsJournal).toBe(true)
  return h
}

/** Ends the process, changes the segment, and recovers without opening partition 0. */
async function restart(
  { scheduler, clock, disk, models }: Pick<SimFixture, 'scheduler' | 'clock' | 'disk' | 'models'>,
  how: 'kill' | 'crash',
  harm?: (bytes: Uint8Array) => Uint8Array,
): Promise<{ readonly h: LogFixture; readonly losses: StoreLoss[] }> {
  clock.kill()
  disk[how]()
  if (harm !== undefined) disk.tamper(SEGMENT, harm(new Uint8Array(disk.peek(SEGMENT))))
  const losses: StoreLoss[] = []
  const onLoss = (loss: StoreLoss): Promise<boolean> => Promise.resolve(losses.push(loss) > 0)
  const at = { scheduler, disk, isSameBoot: how === 'kill', onLoss }
  return { h: await LogFixture.open(at, models, OPTIONS, false, [0]), losses }
}

/** Flips a byte in the batch that is `back` batches before the end. */
const flip = (back: number) => (bytes: Uint8Array) => {
  const at = bytes.length - back * LARGE - 5000
  return bytes.with(at, (bytes[at] ?? 0) ^ 1)
}

describe('the route of a commit', () => {
  it('writes the bytes of a busy log once, and keeps a quiet log in the journal', async () => {
    const h = await busy('fsync', 'fsync')
    const before = h.store.journal.bytesWritten
    await commit(h, 20, LARGE)
    expect(h.store.journal.bytesWritten - before).toBeLessThan(LARGE)
    expect(h.at(1).skipsJournal).toBe(false)
    await h.verify(0)
  })

  it('returns to the journal when commits get small, and when they stop', async () => {
    const h = await busy('fsync')
    await commit(h, 40, LARGE / 2)
    expect(h.at(0).skipsJournal).toBe(true)
    await commit(h, 40, 100)
    expect(h.at(0).skipsJournal).toBe(false)
    await commit(h, 40, LARGE)
    expect(h.at(0).skipsJournal).toBe(true)
    await h.scheduler.advance(2100)
    expect(h.at(0).skipsJournal).toBe(false)
    await h.verify(0)
  })

  it('keeps a `write` log in the journal unless another log syncs it', async () => {
    const alone = await fresh('write')
    await commit(alone, 60, 2 * LARGE)
    expect(alone.at(0).skipsJournal).toBe(false)
    const mixed = await fresh('write', 'fsync')
    await commit(mixed, 60, 2 * LARGE)
    expect(mixed.at(0).skipsJournal).toBe(true)
  })

  it('follows a change to `memory` and back', async () => {
    const h = await busy('fsync')
    const { settings } = h.at(0)
    h.append(0, { size: LARGE })
    h.at(0).configure({ ...settings, ackAfter: 'memory' })
    await commit(h, 5, LARGE)
    expect(h.at(0).skipsJournal).toBe(false)
    h.at(0).configure(settings)
    await commit(h, 60, LARGE)
    expect(h.at(0).skipsJournal).toBe(true)
    await (await restart(h, 'crash')).h.verify(0)
  })
})

describe('a commit to a segment', () => {
  it('is not acknowledged after a failed sync', async () => {
    const h = await busy('fsync')
    h.disk.faults.failNth('sync', 1, 'EIO', '.seg')
    h.append(0, { size: LARGE })
    await h.scheduler.advance(2000)
    expect(h.failures).toHaveLength(1)
    expect(h.models[0]?.acked).toBe(40)
  })

  it('waits for disk space, and then hands the log to the journal', async () => {
    const h = await busy('fsync')
    const free = h.disk.faults.fill('topics/')
    h.append(0, { size: LARGE })
    await h.scheduler.advance(2000)
    expect(h.models[0]).toMatchObject({ acked: 40 })
    expect(h.models[0]?.delays).toBeGreaterThan(0)
    free()
    await h.scheduler.advance(4000)
    expect(h.models[0]?.acked).toBe(41)
    expect(h.at(0).skipsJournal).toBe(false)
  })

  it.each(['topics/', 'journal/ledger'])('lets a shutdown end while %s is full', async (path) => {
    const h = await busy('fsync')
    const free = h.disk.faults.fill(path)
    h.startEpoch(0)
    h.append(0, { size: LARGE })
    await expect(h.close()).rejects.toThrow('Cannot close the log')
    free()
    expect((await restart(h, 'crash')).h.at(0).nextOffset).toBeGreaterThanOrEqual(40)
  })
})

describe('a log that returns to the journal', () => {
  it('lets a shutdown end while appends wait for a full journal', async () => {
    const h = await busy('fsync')
    h.at(0).returnToJournal()
    h.append(0, { size: LARGE })
    const free = h.disk.faults.fill('journal/0')
    await h.close()
    free()
    await (await restart(h, 'crash')).h.verify(0)
  })

  it('leaves no mark that a later power cut could tear', async () => {
    const { scheduler, clock, disk: old, models } = await busy('fsync')
    await scheduler.advance(2100)
    for (const disk of [...old.crashImages(8)])
      expect((await restart({ scheduler, clock, disk, models }, 'crash')).losses).toEqual([])
  })

  it('proves its last commits a second later', async () => {
    const old = await busy('fsync')
    old.at(0).returnToJournal()
    await old.scheduler.advance(1000)
    const { h } = await restart(old, 'crash', (bytes) => bytes.subarray(0, 30 * LARGE))
    expect(h.store.ledger.get(partition(0)).syncedEnd).toBe(40)
  })
})

describe('a recycled file', () => {
  const SPARE = `${DIRECTORY}/${SPARE_FILE_NAME}`

  async function dropOldest(h: SimFixture): Promise<void> {
    h.at(0).roll()
    await commit(h, 2, LARGE)
    await h.settle()
    await h.run(h.at(0).dropSegmentsBelow(h.at(0).active.base))
  }

  /** Returns a log whose active segment has two batches, in a file that had forty of that size. */
  async function recycled(): Promise<SimFixture> {
    const h = await busy('fsync')
    await dropOldest(h)
    h.at(0).roll()
    await commit(h, 2, LARGE)
    expect(h.disk.peek(h.at(0).active.path).length).toBeGreaterThan(39 * LARGE)
    return h
  }

  it.each(['kill', 'crash'] as const)('yields none of its old batches after a %s', async (how) => {
    const old = await recycled()
    const { h, losses } = await restart(old, how)
    expect(losses.some(({ reason }) => reason.includes('segment'))).toBe(how === 'crash')
    await h.verify(0)
    expect(old.disk.peek(h.at(0).active.path).length).toBeLessThan(3 * LARGE)
    expect(old.disk.paths().filter((path) => path.startsWith('damaged'))).toEqual([])
  })

  // The CRC leaves out the base offset, so the old batch would be valid under the new one.
  it.each([8, 12, 17])(
    'revives no old batch if a write tears at byte %i of a header',
    async (at) => {
      const size = 3 * 4096 - at - HEADER_BYTES
      const old = await fresh('fsync')
      await commit(old, 40, size)
      await dropOldest(old)
      old.at(0).roll()
      await commit(old, 1, size)
      const { path, end } = old.at(0).active
      const torn = new Uint8Array(old.disk.peek(path))
      expect(torn.length).toBeGreaterThan(39 * size)
      await commit(old, 1, size)
      torn.set(old.disk.peek(path).subarray(0, 3 * 4096))
      old.disk.tamper(path, torn)
      expect((await restart(old, 'crash')).h.at(0).nextOffset).toBe(end)
    },
  )

  it('gives its space to a commit that finds the disk full', async () => {
    const h = await busy('fsync')
    await dropOldest(h)
    expect(h.disk.has(SPARE)).toBe(true)
    h.disk.leaveFree(0)
    h.append(0, { size: LARGE })
    await h.scheduler.advance(5000)
    expect(h.models[0]?.acked).toBe(43)
  })

  it('loses its old batches when it is sealed', async () => {
    const h = await recycled()
    const { path } = h.at(0).active
    h.at(0).roll()
    await h.settle()
    expect(h.disk.peek(path).length).toBeLessThan(3 * LARGE)
    await (await restart(h, 'crash')).h.verify(0)
  })

  it('loses its old batches, and the log its spare, when the commits stop', async () => {
    const h = await recycled()
    await h.run(h.at(0).dropSegmentsBelow(h.at(0).active.base))
    expect(h.disk.has(SPARE)).toBe(true)
    await h.scheduler.advance(2100)
    expect(h.disk.has(SPARE)).toBe(false)
    expect(h.disk.peek(h.at(0).active.path).length).toBeLessThan(3 * LARGE)
  })

  it('does not serve a log that starts again at lower offsets', async () => {
    const h = await busy('fsync')
    await dropOldest(h)
    const zero = offset(0)
    await h.run(h.at(0).reset({ logStart: zero, base: zero, lineage: [], producers: null }))
    expect(h.disk.has(SPARE)).toBe(false)
    expect(h.at(0).skipsJournal).toBe(false)
  })

  it('is never one that an upload still reads', async () => {
    const h = await busy('fsync')
    const upload = await h.run(h.disk.open(SEGMENT, { mode: 'read' }))
    await dropOldest(h)
    expect([h.disk.has(SEGMENT), h.disk.has(SPARE)]).toEqual([false, false])
    expect(await h.run(upload.size())).toBeGreaterThan(40 * LARGE)
  })
})

describe('recovery', () => {
  it.each(['kill', 'crash'] as const)('proves an intact log after a %s', async (how) => {
    const { h, losses } = await restart(await busy('fsync'), how)
    expect(losses).toEqual([])
    expect(h.store.ledger.get(partition(0)).skipsJournal).toBe(false)
    await h.verify(0)
  })

  it('notices damage to the last commit after a kill', async () => {
    const { h } = await restart(await busy('fsync'), 'kill', flip(0))
    expect(h.at(0)).toMatchObject({ nextOffset: 39, syncedEnd: 40 })
  })

  it('still notices that damage if the power fails after the cut', async () => {
    const { scheduler, clock, disk, models } = await busy('fsync')
    clock.kill()
    disk.kill()
    const damaged = flip(0)(new Uint8Array(disk.peek(SEGMENT)))
    disk.tamper(SEGMENT, damaged)
    let image: SimDisk | undefined
    disk.faults.plan(() => {
      if (disk.peek(SEGMENT).length < damaged.length) image ??= disk.copy()
      return null
    })
    await LogFixture.open({ scheduler, disk, isSameBoot: true }, models, OPTIONS)
    const h = await LogFixture.open({ scheduler, disk: must(image, 'image') }, models, OPTIONS)
    expect([h.at(0).nextOffset, h.at(0).syncedEnd]).toEqual([39, 40])
  })

  it('starts after a clean stop although a quarantined log has lost its frames', async () => {
    const { h } = await restart(await busy('fsync', 'fsync'), 'kill', flip(3))
    h.append(1)
    await h.close()
    const { scheduler, disk, models } = h as SimFixture
    disk.tamper(`${DIRECTORY}/${QUARANTINE_FILE_NAME}`, null)
    disk.tamper(SEGMENT, flip(30)(new Uint8Array(disk.peek(SEGMENT))))
    await (await LogFixture.open({ scheduler, disk }, models, OPTIONS, true, [0])).verify(1)
  })

  it('reports that it cannot prove a damaged end after a power cut', async () => {
    const { h, losses } = await restart(await busy('fsync'), 'crash', flip(1))
    expect(losses).toMatchObject([{ isCertain: false, partitions: [partition(0)] }])
    expect(h.at(0).nextOffset).toBe(38)
  })

  it('takes a hole for damage once it is a second old', async () => {
    const old = await busy('fsync')
    await old.scheduler.advance(1010 - (old.clock.monotonicMs() % 1000))
    expect(old.at(0).skipsJournal).toBe(true)
    const { h } = await restart(old, 'crash', flip(1))
    await expect(h.log(must(h.models[0], 'model'))).rejects.toMatchObject({ kind: 'corrupt' })
  })

  it('replays no old frame over the commits that followed it', async () => {
    const old = await fresh('fsync')
    while (!old.at(0).skipsJournal) await commit(old, 1, LARGE)
    await commit(old, 3, LARGE)
    let damaged: Uint8Array = new Uint8Array(0)
    const { h } = await restart(old, 'kill', (bytes) => (damaged = flip(3)(bytes)))
    await expect(h.log(must(h.models[0], 'model'))).rejects.toMatchObject({ kind: 'corrupt' })
    expect(Buffer.compare(old.disk.peek(SEGMENT), damaged)).toBe(0)
  })
})
