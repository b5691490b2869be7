// Tests that a log deletes the files that it no longer uses, also after a transient error.
import { expect, test } from 'vitest'
import { offset } from '../../src/base/units.ts'
import { CompactedFixture } from './compaction/fixture.ts'

/** A log whose three sealed segments have one record each. */
async function threeSegments(): Promise<CompactedFixture> {
  const bed = await CompactedFixture.fresh()
  bed.harness.startEpoch(0)
  for (const value of ['1', '2', '3']) {
    bed.append([['key', value]])
    await bed.roll()
  }
  return bed
}

/** The segment files and compaction files, without their leading zeros. */
const filesOf = async (bed: CompactedFixture): Promise<string[]> =>
  (await bed.files()).flatMap((name) => /\d\.(seg|cleaned)$/.exec(name)?.[0] ?? [])

/** Fails the directory syncs that follow a compaction's rename, until the result is called. */
function failSyncsAfterRename({ disk }: CompactedFixture): () => void {
  let [isRenamed, isOver] = [false, false]
  const plan = (): void =>
    disk.faults.plan(({ kind, path }) => {
      isRenamed ||= path.endsWith('.cleaned') && kind === 'entries' && disk.has(path)
      if (isOver || !isRenamed || kind !== 'syncDirectory') return null
      plan()
      return 'EMFILE'
    })
  plan()
  return () => void (isOver = true)
}

test('A compaction whose directory sync fails deletes its sources once a sync succeeds', async () => {
  const bed = await threeSegments()
  const end = failSyncsAfterRename(bed)
  await expect(bed.compact()).rejects.toThrow('EMFILE')
  await bed.harness.scheduler.advance(2_000)
  expect(await filesOf(bed)).toEqual(['0.seg', '1.seg', '2.seg'])
  end()
  await bed.harness.scheduler.advance(2_000)
  expect(await filesOf(bed)).toEqual(['0.seg'])
  await bed.check()
})

test('A failed compaction deletes its file once a removal succeeds', async () => {
  const bed = await threeSegments()
  bed.disk.faults.failNth('write', 1, 'ENOSPC', '.cleaned')
  bed.disk.faults.failNth('entries', 2, 'ENOSPC', '.cleaned')
  await expect(bed.compact()).rejects.toThrow('ENOSPC')
  await bed.harness.scheduler.advance(2_000)
  expect(await filesOf(bed)).toEqual(['0.seg', '1.seg', '2.seg'])
})

test('A late removal spares the file of the next compaction', async () => {
  const bed = await threeSegments()
  bed.disk.faults.failNth('write', 1, 'ENOSPC', '.cleaned')
  // The removal by the compaction fails, and so does its first retry.
  for (let i = 0; i < 2; i++) bed.disk.faults.failNth('entries', 2, 'ENOSPC', '.cleaned')
  await expect(bed.compact()).rejects.toThrow('ENOSPC')
  await bed.harness.settle()
  const job = bed.job()
  while (await bed.harness.run(job.step()))
    if (job.stats.bytesWritten > 0) await bed.harness.scheduler.advance(2_000)
  expect(await filesOf(bed)).toEqual(['0.seg'])
})

test('A deletion whose first removal fails deletes all its segments later', async () => {
  const bed = await threeSegments()
  bed.disk.faults.failNth('entries', 1, 'EMFILE', '0.seg')
  await expect(bed.harness.run(bed.log.advanceLogStart(offset(2)))).rejects.toThrow('EMFILE')
  await bed.harness.scheduler.advance(2_000)
  expect(await filesOf(bed)).toEqual(['2.seg'])
})

test('A late removal spares a new segment with the name of an old one', async () => {
  const bed = await threeSegments()
  const end = failSyncsAfterRename(bed)
  await expect(bed.compact()).rejects.toThrow('EMFILE')
  await bed.harness.settle()
  end()
  await bed.harness.run(bed.log.truncate(offset(0), 1))
  for (const key of ['a', 'b']) {
    bed.append([[key, '4']])
    await bed.roll()
  }
  await bed.harness.scheduler.advance(2_000)
  expect(await filesOf(bed)).toEqual(['0.seg', '1.seg'])
})
