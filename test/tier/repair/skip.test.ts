// Tests how records damaged in their only store are reported and skipped.
import { afterEach, describe, expect, it, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { asError } from '../../../src/base/errors.ts'
import { MiB, offset } from '../../../src/base/units.ts'
import * as header from '../../../src/record/header.ts'
import { parseKey } from '../../../src/tier/keys.ts'
import { archiveEnd } from '../../../src/tier/manifest/manifest.ts'
import {
  LostRecords,
  checkRequestedRanges,
  type DamagedSegment,
} from '../../../src/tier/repair/skip.ts'
import type { OffsetRange } from '../../../src/tier/repair/survey.ts'
import type { SimBucket } from '../../sim/object-store.ts'
import { tools } from '../../record/support.ts'
import { TierFixture, endBeds } from '../fixture.ts'
import { seeded } from '../support.ts'

afterEach(endBeds)

const ALL = { from: offset(0), to: offset(1e12) }
const SEGMENTS = 3
/** Each batch has two records and 50 kB, so 21 fill a MiB. */
const BATCHES = 52

/** Three archived segments of two and a half MiB. */
async function largeSegments(): Promise<TierFixture> {
  const bed = await TierFixture.fresh({ settings: { segmentBytes: 64 * MiB } })
  for (let segment = 0; segment < SEGMENTS; segment++) {
    for (let i = 0; i < BATCHES; i++) {
      bed.harness.append(0, { size: 50_000, count: 2 })
      await bed.run(bed.harness.at(0).persist())
    }
    await bed.roll()
  }
  await bed.step()
  return bed
}

const segmentsOf = (bucket: SimBucket): string[] =>
  bucket.keys().filter((key) => parseKey(key)?.kind === 'segment')

async function lostIn(
  bed: TierFixture,
): Promise<{ records: LostRecords; damaged: DamagedSegment[] }> {
  const ports = { ...tools, crypto: seeded(7), store: bed.bucket().connect() }
  const records = new LostRecords(ports, must(bed.tier.manifest, 'A manifest'))
  const find = async (): Promise<DamagedSegment[]> => {
    const found: DamagedSegment[] = []
    for await (const one of records.find(ALL, () => undefined)) found.push(one)
    return found
  }
  return { records, damaged: await bed.run(find()) }
}

/** Offsets of the records in some batches. */
function offsetsIn(bytes: Uint8Array): number[] {
  const offsets: number[] = []
  for (let at = 0; at < bytes.length; at += header.batchLength(bytes, at)) {
    const count = header.recordCount(bytes, at)
    for (let i = 0; i < count; i++) offsets.push(header.baseOffset(bytes, at) + i)
  }
  return offsets
}

/** Kinds of damage, each with the maximum number of records it may lose. */
const HARMS: readonly (readonly [string, (bucket: SimBucket, key: string) => void, number])[] = [
  ['a byte of its first block', (bucket, key) => bucket.flip(key, 10), 44],
  ['a byte in its middle', (bucket, key) => bucket.flip(key, 1.5 * MiB), 46],
  ['a byte of its last block', (bucket, key) => bucket.flip(key, 2.25 * MiB), 24],
  [
    'two blocks that are apart',
    (bucket, key) => {
      bucket.flip(key, 10)
      bucket.flip(key, 2.25 * MiB)
    },
    68,
  ],
  ['the whole object', (bucket, key) => bucket.lose(key), 2 * BATCHES],
]

describe('LostRecords', () => {
  it.each(HARMS)('skips only the offsets lost with %s', async (_, harm, most) => {
    const bed = await largeSegments()
    const [, key = ''] = segmentsOf(bed.bucket())
    harm(bed.bucket(), key)
    const { records, damaged } = await lostIn(bed)
    const lost = damaged.flatMap(({ survey }) => survey.lost)
    const count = lost.reduce((sum, { from, to }) => sum + to - from, 0)
    expect(count).toBeGreaterThan(0)
    expect(count).toBeLessThanOrEqual(most)
    const first = must(lost[0], 'A lost range').from
    const limits = { end: offset(1e9), maxBytes: 1_000, atLeastOne: true }
    const refused = await bed.run(bed.tier.reads.read(first, limits)).catch(asError)
    expect(refused).toMatchObject({ kind: expect.stringMatching(/corrupt|absent/) })

    for (const one of damaged) await bed.run(records.skip(one))
    await bed.pass(2_000)
    const isLost = (at: number): boolean => lost.some(({ from, to }) => at >= from && at < to)
    const all = Array.from({ length: 2 * BATCHES * SEGMENTS }, (__, i) => i)
    expect(offsetsIn(await bed.readAll(first))).toEqual(
      all.filter((at) => at >= first && !isLost(at)),
    )
    expect(offsetsIn(await bed.readAll())).toEqual(all.filter((at) => !isLost(at)))
    expect((await lostIn(bed)).damaged).toEqual([])

    // The leader reloads the replaced manifest and continues.
    await bed.segment()
    await bed.step()
    expect(bed.tier.archivedEnd).toBe(all.length + 6)
    expect((await lostIn(bed)).damaged).toEqual([])
  })

  it('fails if the manifest changed concurrently', async () => {
    const bed = await largeSegments()
    bed.bucket().lose(must(segmentsOf(bed.bucket())[1], 'A segment'))
    const { records, damaged } = await lostIn(bed)
    const [one] = damaged
    await bed.run(records.skip(must(one, 'A damaged segment')))
    const refusal = { kind: 'retry', message: expect.stringContaining('--dry-run') }
    const again = bed.run(records.skip(must(one, 'A damaged segment')))
    expect(await again.catch(asError)).toMatchObject(refusal)
    const end = archiveEnd(must(bed.tier.manifest, 'A manifest'))
    await bed.segment()
    await bed.step()
    const behind = bed.run(records.appendGap(range(end, end + 10)))
    expect(await behind.catch(asError)).toMatchObject(refusal)
  })

  it('finds no loss in an intact archive', async () => {
    const bed = await largeSegments()
    expect((await lostIn(bed)).damaged).toEqual([])
  })
})

const range = (from: number, to: number): OffsetRange => ({ from: offset(from), to: offset(to) })

test.each([
  [[range(5, 9)], [], 'all records there can be read'],
  [[range(5, 9)], [range(5, 10)], 'lost offsets are 5-9'],
  [[range(5, 9)], [range(5, 9), range(20, 21)], 'lost offsets are 5-8 and 20-20'],
])('checkAsked() refuses %j where %j are lost', (asked, lost, sentence) => {
  expect(() => checkRequestedRanges(asked, lost)).toThrow(sentence)
  expect(() => checkRequestedRanges(lost, lost)).not.toThrow()
})
