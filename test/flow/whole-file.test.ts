// Tests whole-file reads and atomic replacement on the simulated disk, with power cuts and faults.
import { describe, expect, test } from 'vitest'
import { equalBytes } from '../../src/base/bytes.ts'
import { Prng } from '../../src/base/prng.ts'
import { parentDirectory, readFile, replaceFile } from '../../src/flow/whole-file.ts'
import { Scheduler } from '../sim/clock.ts'
import { SimDisk } from '../sim/disk.ts'

const PATH = 'state/file'
// Both span several sectors, so that a write can tear.
const OLD = new Prng(1).bytes(9_000)
const NEW = new Prng(2).bytes(6_000)

/** Creates a disk with OLD stored durably at PATH. Every disk call takes exactly 1 ms. */
async function setUp(): Promise<{ scheduler: Scheduler; disk: SimDisk }> {
  const scheduler = new Scheduler()
  const latencies = { transferMs: [1, 1], syncMs: [1, 1], entriesMs: [1, 1] } as const
  const disk = new SimDisk(scheduler, new Prng(3), { latencies, garbage: true })
  await scheduler.settle(disk.makeDirectory('state'))
  await scheduler.settle(disk.syncDirectory(''))
  await scheduler.settle(replaceFile(disk, PATH, OLD, { durable: true }))
  return { scheduler, disk }
}

function stateOf(disk: SimDisk): string {
  if (!disk.has(PATH)) return 'missing'
  if (equalBytes(disk.peek(PATH), OLD)) return 'old'
  return equalBytes(disk.peek(PATH), NEW) ? 'new' : 'torn'
}

/** Replaces OLD with NEW. Returns, for each step, the states that a power cut can leave. */
async function crashStatesByStep(durable: boolean): Promise<string[][]> {
  const { scheduler, disk } = await setUp()
  const replaced = replaceFile(disk, PATH, NEW, { durable })
  const steps: string[][] = []
  do {
    await scheduler.advance(0.5)
    steps.push([...new Set(Array.from(disk.crashImages(30), stateOf))])
  } while (scheduler.pending > 0)
  await replaced
  return steps
}

describe('replaceFile()', () => {
  test('leaves the old or the new content after a power cut at any step', async () => {
    expect(new Set((await crashStatesByStep(true)).flat())).toEqual(new Set(['old', 'new']))
  })

  test('has made the new content durable when it resolves', async () => {
    expect((await crashStatesByStep(true)).at(-1)).toEqual(['new'])
  })

  test('can be torn by a power cut unless it is durable', async () => {
    expect((await crashStatesByStep(false)).flat()).toContain('torn')
  })

  test.each(['write', 'sync'] as const)('can be retried after a failed %s', async (call) => {
    const { scheduler, disk } = await setUp()
    const replace = (): Promise<void> =>
      scheduler.settle(replaceFile(disk, PATH, NEW, { durable: true, suffix: '.tmp' }))
    disk.faults.failNth(call, 1, 'EIO', `${PATH}.tmp`)
    await expect(replace()).rejects.toMatchObject({ kind: 'broken' })
    expect(stateOf(disk)).toBe('old')
    expect(disk.openFiles).toBe(0)

    await replace()
    expect(stateOf(disk)).toBe('new')
    expect(await scheduler.settle(disk.list('state'))).toEqual(['file'])
  })
})

describe('readFile()', () => {
  test.each([0, 1, NEW.length])('reads a file of %i bytes and closes it', async (size) => {
    const { scheduler, disk } = await setUp()
    const bytes = NEW.subarray(0, size)
    await scheduler.settle(replaceFile(disk, 'other', bytes, { durable: true }))
    expect(await scheduler.settle(readFile(disk, 'other'))).toEqual(bytes)
    expect(disk.openFiles).toBe(0)
  })

  test('throws `absent` for a missing file', async () => {
    const { scheduler, disk } = await setUp()
    await expect(scheduler.settle(readFile(disk, 'none'))).rejects.toMatchObject({ kind: 'absent' })
  })
})

test('parentDirectory() strips the last path segment', () => {
  expect(['file', 'a/file', 'a/b/file'].map(parentDirectory)).toEqual(['', 'a', 'a/b'])
})
