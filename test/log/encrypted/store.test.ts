// Runs the log store on an encrypted disk. The `encrypted-disk` lane runs many more scenarios.
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { offset, leaderEpoch } from '../../../src/base/units.ts'
import { scanFile } from '../../../src/log/segment/batch-scan.ts'
import { segmentPath } from '../../../src/log/segment/segment.ts'
import { createMemoryDisk } from '../../../src/platform/memory-disk.ts'
import { crypto, makeBatch } from '../batches.ts'
import { noCounts, runScenario } from '../crash-checks.ts'
import { LogFixture, TINY, partition } from '../fixture.ts'
import { runScenario as runTruncations } from '../truncation/scenario.ts'
import { encrypted } from './support.ts'

const SEGMENT = segmentPath(partition(0), 0)

beforeAll(() => void vi.stubEnv('STRATALOG_TEST_ENCRYPTED', '1'))
afterAll(() => void vi.unstubAllEnvs())

async function append(
  harness: LogFixture,
  batches: number,
  size: number,
  index = 0,
): Promise<void> {
  for (let i = 0; i < batches; i++) {
    harness.append(index, { size })
    await harness.settle()
  }
}

test('Power cuts and a full disk lose no acknowledged record', async () => {
  const counts = noCounts()
  await runScenario(new Prng(1), { lives: 2, acts: 120, images: 10, writeEnospc: 0.05 }, counts)
  expect(counts.acked).toBeGreaterThan(0)
  expect(counts.full).toBeGreaterThan(0)
})

test.each([1, 2, 3, 4, 5])('Truncations survive restarts with seed %i', (seed) =>
  runTruncations(seed, () => undefined),
)

test('A flipped bit in the journal is corruption if later frames prove it durable', async () => {
  const old = await LogFixture.fresh()
  await append(old, 6, 500)
  const { path } = old.store.journal.current.file
  old.clock.kill()
  old.disk.crash()
  old.disk.rot(path, 4096 + 200)
  await expect(LogFixture.open(old, old.models)).rejects.toThrow(/the journal is damaged/)
})

test('A flipped bit in a segment never yields wrong or fewer records', async () => {
  const old = await LogFixture.fresh()
  await append(old, 4, 300)
  old.at(0).roll()
  await append(old, 4, 300)
  await old.close()
  let refused = 0
  for (const path of [SEGMENT, segmentPath(partition(0), 4)]) {
    for (let at = 0; at < old.disk.peek(path).length; at += 53) {
      const disk = old.disk.copy()
      disk.rot(path, at)
      // A damaged trailer is rebuilt from the batches.
      await LogFixture.open({ scheduler: old.scheduler, disk }, old.models, TINY, true)
        .then((harness) => harness.verify(0))
        .catch((error: unknown) => {
          expect(error, `${path}, byte ${at}`).toMatchObject({ kind: 'corrupt' })
          refused++
        })
    }
  }
  expect(refused).toBeGreaterThan(50)
})

test('A scan rejects a batch whose lost bytes were zeros', async () => {
  const stored = createMemoryDisk(1 << 20)
  const batch = makeBatch({ base: 0, epoch: 0, count: 1, size: 100 })
  const file = await encrypted(stored).open('a.seg', { mode: 'create' })
  // The first 8 bytes are the base offset.
  file.writeNow(0, [batch.subarray(0, 8)])
  file.writeNow(8, [batch.subarray(8)])
  const raw = await stored.open('a.seg', { mode: 'write' })
  raw.writeNow(100, [new Uint8Array(8)])
  const range = { from: 0, to: batch.length, nextOffset: offset(0), epoch: leaderEpoch(-1) }
  expect(await scanFile(crypto, file, range, () => undefined)).toMatchObject({
    outcome: 'torn',
    end: 0,
  })
})

test('An old stop file does not overwrite the batches after a damaged range', async () => {
  const options = { ...TINY, stopFileThreshold: 0 }
  const first = await LogFixture.fresh({ settings: [{}, {}], options })
  await append(first, 8, 5000)
  await first.close()
  const second = await LogFixture.open(first, first.models, options, true)
  await append(second, 8, 5000)
  // Recycle the journal, so that only the segment has these batches.
  await append(second, 30, 10_000, 1)
  second.clock.kill()
  first.disk.crash()
  first.disk.rot(SEGMENT, 200)
  const before = first.disk.peek(SEGMENT)
  const third = await LogFixture.open(first, first.models, options, false, [0])
  await expect(third.log(must(first.models[0], 'model'))).rejects.toMatchObject({ kind: 'corrupt' })
  expect(Buffer.compare(first.disk.peek(SEGMENT), before)).toBe(0)
})
