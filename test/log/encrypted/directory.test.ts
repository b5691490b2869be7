// Tests how a data directory becomes encrypted, changes its master key and refuses a wrong one.
import { expect, test } from 'vitest'
import { Prng } from '../../../src/base/prng.ts'
import { DataDirectory, parseMeta } from '../../../src/broker/data-directory.ts'
import { replaceFile } from '../../../src/flow/whole-file.ts'
import { layoutOf } from '../../../src/log/encrypted/encrypted-disk.ts'
import { hasKeyHeader } from '../../../src/log/encrypted/file-keys.ts'
import type { SimDisk } from '../../sim/disk.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'
import { LogFixture, TINY } from '../fixture.ts'
import { diskEncryption } from './support.ts'

const prng = new Prng(1)
const text = (disk: SimDisk, path: string): string =>
  Buffer.from(disk.peek(path)).toString('latin1')
const contents = (disk: SimDisk): string[][] => disk.paths().map((path) => [path, text(disk, path)])

function open(
  disk: SimDisk,
  masters: readonly number[] | null,
  isEnabled = true,
): Promise<DataDirectory> {
  const encryption = masters
    ? { ...diskEncryption(prng, new SimTelemetry(), masters), isEnabled }
    : undefined
  return DataDirectory.open(disk, {
    nodeId: 1,
    clusterId: null,
    newClusterId: () => 'c',
    encryption,
  })
}

/** A plaintext directory after a kill, with records in segments and in the journal. */
async function killedDirectory(): Promise<LogFixture & { readonly disk: SimDisk }> {
  const old = await LogFixture.fresh({
    settings: [{ segmentBytes: 20_000 }],
    disk: { garbage: true },
  })
  const meta = JSON.stringify({ format: 1, clusterId: 'c', nodeId: 1, clean: false })
  await old.run(replaceFile(old.disk, 'meta.json', Buffer.from(meta), { durable: true }))
  for (let i = 0; i < 10; i++) {
    old.append(0, { size: 3000 })
    await old.settle()
  }
  old.clock.kill()
  old.disk.kill()
  return old
}

/** Starts with `masters`, reads all records and stops. */
async function verify(old: LogFixture, disk: SimDisk, masters: readonly number[]): Promise<void> {
  const directory = await old.run(open(disk, masters))
  const at = { scheduler: old.scheduler, disk: directory.disk }
  const harness = await LogFixture.open(at, old.models, TINY, directory.wasClean)
  await harness.verify(0)
  await harness.close()
  await old.run(directory.close(true))
}

/** Returns the states that power cuts can leave during a start with `masters`. */
async function imagesOfStart(
  old: LogFixture,
  disk: SimDisk,
  masters: readonly number[],
): Promise<SimDisk[]> {
  const images: SimDisk[] = []
  disk.faults.plan(({ kind }) => {
    if (kind === 'sync' || kind === 'entries') images.push(...[...disk.crashImages(3)].slice(2))
    return null
  })
  await old.run(open(disk, masters))
  return images
}

test('A power cut at any step of the conversion loses nothing', async () => {
  const old = await killedDirectory()
  const images = await imagesOfStart(old, old.disk, [1])
  expect(images.length).toBeGreaterThan(20)
  for (const disk of images) {
    if (disk.paths().some((path) => hasKeyHeader(disk.peek(path)))) {
      expect(parseMeta(JSON.parse(text(disk, 'meta.json'))).format).toBe(4)
    }
    await verify(old, disk, [1])
    for (const path of disk.paths().filter((name) => layoutOf(name) !== 'plain')) {
      expect(path).not.toContain('encrypting')
      expect(hasKeyHeader(disk.peek(path)), path).toBe(true)
    }
  }
})

test('A conversion that finds the disk full continues at the next start', async () => {
  const old = await killedDirectory()
  old.disk.faults.failNth('write', 2, 'ENOSPC', 'topics/')
  await expect(old.run(open(old.disk, [1]))).rejects.toMatchObject({ kind: 'full' })
  expect(old.disk.paths().join()).not.toContain('encrypting')
  await verify(old, old.disk, [1])
})

test('A rotation rewrites no data, survives power cuts and retires the old key', async () => {
  const old = await killedDirectory()
  await verify(old, old.disk, [1])
  const data = (): string[][] => contents(old.disk).filter(([path]) => !path?.includes('.json'))
  const before = data()
  const images = await imagesOfStart(old, old.disk, [2, 1])
  expect(data()).toEqual(before)
  for (const disk of images) {
    await verify(old, disk, [2, 1])
    await verify(old, disk, [2])
    await expect(old.run(open(disk, [1]))).rejects.toThrow(/needs master key/)
  }
})

test('A start without the right keys is refused and changes nothing', async () => {
  const old = await killedDirectory()
  const { disk } = old
  await verify(old, disk, [1])
  const refuses = async (
    reason: RegExp,
    masters: number[] | null,
    isEnabled = true,
  ): Promise<void> => {
    const before = contents(disk)
    await expect(old.run(open(disk, masters, isEnabled))).rejects.toThrow(reason)
    expect(contents(disk)).toEqual(before)
  }
  await refuses(/needs master key [0-9a-f]{16}.*encryption.key.file/, null)
  await refuses(/needs master key/, [2])
  await refuses(/cannot be undone/, [1], false)
  const reopened = text(disk, 'keys.json').replace('encrypted', 'converting')
  for (const damaged of ['', 'null', '{"state":"encrypted","keys":[7]}', reopened]) {
    for (const name of ['keys.json', 'keys.json.copy'])
      await old.run(replaceFile(disk, name, Buffer.from(damaged), { durable: true }))
    await refuses(/keys.json.*damaged/, [1])
  }
  await old.run(disk.remove('keys.json'))
  await old.run(disk.remove('keys.json.copy'))
  await refuses(/keys.json is missing/, [1])
})

test.each(['keys.json', 'keys.json.copy'])(
  'A damaged %s is repaired from the other',
  async (name) => {
    const old = await killedDirectory()
    await verify(old, old.disk, [1])
    old.disk.rot(name, 60)
    await verify(old, old.disk, [1])
    expect(text(old.disk, 'keys.json')).toBe(text(old.disk, 'keys.json.copy'))
  },
)

test('encryption.disk.enable=false leaves a directory in the released format', async () => {
  const old = await killedDirectory()
  expect((await old.run(open(old.disk, [1], false))).disk).toBe(old.disk)
  expect(parseMeta(JSON.parse(text(old.disk, 'meta.json'))).format).toBe(1)
})
