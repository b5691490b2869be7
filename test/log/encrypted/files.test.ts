// Tests the three layouts of encrypted files against torn writes, full disks and changed bytes.
// ENCRYPTED_FILE_SEEDS sets the number of random histories.
import { describe, expect, test } from 'vitest'
import { concatBytes } from '../../../src/base/bytes.ts'
import { Prng } from '../../../src/base/prng.ts'
import { MiB } from '../../../src/base/units.ts'
import { readFile, replaceFile } from '../../../src/flow/whole-file.ts'
import { layoutOf } from '../../../src/log/encrypted/encrypted-disk.ts'
import { EXTENT_OVERHEAD_BYTES, PAGE_BYTES } from '../../../src/log/encrypted/extent-format.ts'
import { KEY_HEADER_BYTES } from '../../../src/log/encrypted/file-keys.ts'
import { createMemoryDisk } from '../../../src/platform/memory-disk.ts'
import type { Disk } from '../../../src/ports/disk.ts'
import { SlotFile } from '../../../src/tier/cache/slot-file.ts'
import { Scheduler } from '../../sim/clock.ts'
import { SimDisk } from '../../sim/disk.ts'
import { encrypted } from './support.ts'

const SEEDS = Number(process.env['ENCRYPTED_FILE_SEEDS'] ?? 8)
const PATH = 'a.seg'
const CORRUPT = { kind: 'corrupt' }

const put = (disk: Disk, path: string, bytes: Uint8Array): Promise<void> =>
  replaceFile(disk, path, bytes, { durable: true })
const expectSame = (a: Uint8Array, b: Uint8Array): void => expect(Buffer.compare(a, b)).toBe(0)
const flipped = (bytes: Uint8Array, at: number): Uint8Array =>
  bytes.with(at, (bytes[at] ?? 0) ^ (1 << (at % 8)))

/** Appends, overwrites, truncates and cuts the power at random, and compares with a byte array. */
async function runHistory(stored: SimDisk, prng: Prng): Promise<void> {
  let file = await encrypted(stored, prng).open(PATH, { mode: 'create' })
  await stored.syncDirectory('')
  let model: Uint8Array = new Uint8Array(0)
  let synced = 0
  for (let step = 0; step < 60; step++) {
    const choice = prng.below(10)
    if (choice < 6) {
      const at = choice === 0 ? Math.max(0, model.length - prng.below(9000)) : model.length
      const added = prng.bytes(1 + prng.below(prng.chance(0.3) ? 150_000 : 300))
      const bytes = concatBytes([model.subarray(at), added])
      if (prng.chance(0.2)) {
        stored.faults.failNth('write', 1, 'ENOSPC')
        await expect(file.writeBehind(at, bytes)).rejects.toMatchObject({ kind: 'full' })
      }
      await file.writeBehind(at, bytes)
      model = concatBytes([model, added])
    } else if (choice < 9) {
      if (choice === 6) model = model.subarray(0, Math.max(0, model.length - prng.below(70_000)))
      await file.truncate(model.length)
      await file.sync()
      synced = model.length
    } else {
      stored.crash()
      file = await encrypted(stored, prng).open(PATH, { mode: 'write' })
      const found = new Uint8Array(await file.size())
      let intact = found.length
      await file.read(0, found, ({ from }) => (intact = Math.min(intact, from)))
      expect(intact).toBeGreaterThanOrEqual(synced)
      model = model.subarray(0, intact)
      expectSame(found.subarray(0, intact), model)
      await file.truncate(intact)
    }
    expect(await file.size()).toBe(model.length)
    const at = prng.below(model.length + 1)
    const into = new Uint8Array(prng.below(200_000))
    expectSame(into.subarray(0, await file.read(at, into)), model.subarray(at, at + into.length))
  }
}

describe('An append-only file', () => {
  test(
    'keeps synced bytes and never revives truncated ones',
    async () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const scheduler = new Scheduler()
        const prng = new Prng(seed)
        const stored = new SimDisk(scheduler, prng.fork(), { garbage: true })
        await expect(
          scheduler.settle(runHistory(stored, prng)),
          `seed ${seed}`,
        ).resolves.toBeUndefined()
      }
    },
    20_000 + SEEDS * 1000,
  )

  test('changes no stored byte in an append, wherever the page ends', async () => {
    const bytes = new Prng(1).bytes(PAGE_BYTES + 100)
    for (const room of [-1, 0, 1, 43, 44, 45]) {
      const stored = createMemoryDisk(MiB)
      const file = await encrypted(stored).open(PATH, { mode: 'create' })
      const first = PAGE_BYTES - KEY_HEADER_BYTES - EXTENT_OVERHEAD_BYTES - room
      file.writeNow(0, [bytes.subarray(0, 9), new Uint8Array(0), bytes.subarray(9, first)])
      const before = await readFile(stored, PATH)
      await file.writeBehind(first, bytes.subarray(first))
      expectSame((await readFile(stored, PATH)).subarray(0, before.length), before)
      expectSame(await readFile(encrypted(stored), PATH), bytes)
    }
  })

  test('detects a flipped bit in every stored byte', async () => {
    const stored = createMemoryDisk(MiB)
    const disk = encrypted(stored)
    const file = await disk.open(PATH, { mode: 'create' })
    for (const at of [0, 20, 40]) file.writeNow(at, [new Uint8Array(20)])
    await file.close()
    const good = await readFile(stored, PATH)
    for (let at = 0; at < good.length; at++) {
      await put(stored, PATH, flipped(good, at))
      await expect(readFile(disk, PATH), `byte ${at}`).rejects.toMatchObject(CORRUPT)
    }
  })

  test('rejects moved pages, a file of another folder and plaintext', async () => {
    const stored = createMemoryDisk(4 * MiB)
    const disk = encrypted(stored)
    await put(disk, PATH, new Uint8Array(4 * PAGE_BYTES))
    const good = await readFile(stored, PATH)
    await stored.makeDirectory('other')
    await put(stored, `other/${PATH}`, good)
    await put(stored, PATH, good.copyWithin(PAGE_BYTES, 2 * PAGE_BYTES, 3 * PAGE_BYTES))
    await put(stored, 'plain.seg', new Uint8Array(500))
    for (const path of [PATH, `other/${PATH}`, 'plain.seg']) {
      await expect(readFile(disk, path)).rejects.toMatchObject(CORRUPT)
    }
  })

  test('has a stable format', async () => {
    const stored = createMemoryDisk(MiB)
    await put(encrypted(stored), PATH, Buffer.from('golden'))
    const lines = Buffer.from(await readFile(stored, PATH))
      .toString('hex')
      .match(/.{1,76}/g)
    expect(lines).toMatchInlineSnapshot(`
      [
        "534c4352595054310000000066027c929378fc5b3a33c524431f261b0708651b5da896470cec",
        "e51940093be1289a1be8cf4734cd851f3831e1efcc91ca4f9e9e41a4adb72d2d138e113a5967",
        "e6027c920000000000000006c42aaff2cc1faf33ec8a22db66c347b0bf3d2504e162c69a9988",
        "a0c92adc3b0672f11428e29f",
      ]
    `)
  })
})

test('A journal file gets a new key with each use, and hides the frames of the last', async () => {
  const path = 'journal/00000000.wal'
  const stored = createMemoryDisk(MiB)
  await stored.makeDirectory('journal')
  const disk = encrypted(stored)
  const file = await disk.open(path, { mode: 'create' })
  const header = new Uint8Array(4096).fill(9, 0, 64)
  const frames = new Uint8Array(100).fill(1)
  file.writeNow(0, [header, frames])
  file.writeNow(4196, [frames])
  file.writeNow(0, [header, frames])
  const expected = concatBytes([header, frames, new Uint8Array(100)])
  expectSame((await readFile(disk, path)).subarray(0, 4296), expected)
  await put(stored, path, flipped(await readFile(stored, path), 40))
  await expect(readFile(disk, path)).rejects.toMatchObject(CORRUPT)
})

test('The disk cache reuses slots, stores no plaintext and misses a damaged block', async () => {
  const path = 'cache/blocks'
  const stored = createMemoryDisk(16 * MiB)
  const disk = encrypted(stored)
  const { file } = await SlotFile.open(disk, path, 3)
  const block = Buffer.alloc(MiB, 'planted')
  for (const slot of [2, 0, 1]) await file.write(slot, block)
  await file.write(0, block.subarray(1, 501))
  expectSame(await file.read(0, 500), block.subarray(1, 501))
  await file.close()
  const bytes = await readFile(stored, path)
  expect(Buffer.from(bytes).includes('planted')).toBe(false)
  await put(stored, path, flipped(bytes, 300))
  const again = await SlotFile.open(disk, path, 2)
  expect(again.slots).toBe(2)
  expect(await again.file.read(0, 500)).toHaveLength(0)
  expectSame(await again.file.read(1, MiB), block)
})

test.each([
  'journal/stop.wal.new',
  'topics/t/0/unapplied.wal',
  'topics/t/0/0.cleaned',
  'raft/1.snap.tmp',
])('layoutOf() encrypts %s', (path) => expect(layoutOf(path)).toBe('append-only'))
