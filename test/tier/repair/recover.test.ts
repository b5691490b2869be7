// A rolled-back or unusable manifest is rebuilt from the segments, and the leader continues.
import { afterEach, describe, expect, it } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { asError } from '../../../src/base/errors.ts'
import { leaderEpoch, offset } from '../../../src/base/units.ts'
import { headKey, parseKey } from '../../../src/tier/keys.ts'
import { archiveEnd } from '../../../src/tier/manifest/manifest.ts'
import { ManifestRecovery, type RecoveryPlan } from '../../../src/tier/repair/recover.ts'
import { tools } from '../../record/support.ts'
import type { SimBucket } from '../../sim/object-store.ts'
import { TierFixture, endBeds } from '../fixture.ts'
import { manifestIn, segmentsIn } from '../secondary/inspect.ts'
import { seeded } from '../support.ts'

afterEach(endBeds)

/** Wall time of a recovery. */
const NOW_MS = 1_700_000_000_000

const HARMS: readonly (readonly [
  string,
  (bucket: SimBucket, key: string, older: Uint8Array) => Promise<unknown>,
  number,
])[] = [
  ['an older version has come back', (bucket, key, older) => bucket.connect().put(key, older), 4],
  ['it is missing', async (bucket, key) => bucket.lose(key), 7],
  ['it is damaged', async (bucket, key) => bucket.flip(key), 7],
]

const of = (bed: TierFixture): ManifestRecovery =>
  new ManifestRecovery({ ...tools, crypto: seeded(7), store: bed.bucket().connect() }, 0)
const planOf = (bed: TierFixture): Promise<RecoveryPlan | null> =>
  bed.run(of(bed).plan({ ...bed.tier.owner, epoch: leaderEpoch(0) }, () => undefined))
const write = (bed: TierFixture, recovery: RecoveryPlan): Promise<void> =>
  bed.run(of(bed).write(recovery, NOW_MS))

describe('ManifestRecovery', () => {
  it.each(HARMS)('rebuild the manifest when %s', async (_, harm, adopted) => {
    const bed = await TierFixture.fresh()
    for (let i = 0; i < 3; i++) await bed.segment()
    await bed.step()
    const key = headKey(bed.tier.owner)
    const older = must(bed.bucket().peek(key), 'A head')
    for (let i = 0; i < 4; i++) await bed.segment()
    await bed.step()
    await bed.run(harm(bed.bucket(), key, older))
    await bed.segment()
    // A leader that remembers a newer one writes nothing.
    await bed.reopen(2)
    expect(await bed.step().catch(asError)).toMatchObject({ kind: 'corrupt' })

    const recovery = must(await planOf(bed), 'A recovery')
    expect([recovery.entries.length, recovery.lost]).toEqual([7, []])
    expect(recovery.adopted.length).toBe(adopted)
    await write(bed, recovery)
    await bed.step()
    expect(bed.tier.archivedEnd).toBe(48)
    expect(Buffer.compare(await bed.readAll(), bed.appended(0, 48))).toBe(0)
    expect(await planOf(bed)).toBeNull()
    // A new leader that relies only on the store gets the same result.
    const next = await bed.restarted(3)
    await next.step()
    expect(next.tier.archivedEnd).toBe(48)
  })

  it('declare a gap for lost offsets', async () => {
    const bed = await TierFixture.fresh()
    for (let i = 0; i < 4; i++) await bed.segment()
    await bed.step()
    const keys = bed.bucket().keys()
    const [, second = ''] = keys.filter((key) => parseKey(key)?.kind === 'segment')
    bed.bucket().lose(second)
    const recovery = must(await planOf(bed), 'A recovery')
    expect([recovery.adopted, recovery.lost]).toEqual([[], [{ from: 6, to: 12 }]])
    await write(bed, recovery)
    await bed.pass(2_000)
    const read = await bed.readAll(6)
    expect(Buffer.compare(read.subarray(-bed.appended(12, 24).length), bed.appended(12, 24))).toBe(
      0,
    )
  })

  /** An archive with two epochs, an expired start and leftover objects. */
  const aged = async (): Promise<TierFixture> => {
    const bed = await TierFixture.fresh()
    for (let i = 0; i < 2; i++) await bed.segment()
    bed.harness.startEpoch(0)
    for (let i = 0; i < 4; i++) await bed.segment()
    await bed.step()
    await bed.run(bed.harness.at(0).advanceLogStart(offset(14)))
    await bed.step()
    const store = bed.bucket().connect()
    const segments = segmentsIn(bed.bucket())
    expect(segments.length).toBe(6)
    for (const [i, key] of segments.entries()) {
      const bytes = must(bed.bucket().peek(key), 'A segment')
      // Keys that sort before and after, and one with a newer epoch.
      const others = ['1-0000000000000000', '1-ffffffffffffffff', '2-0000000000000000']
      for (const other of others) {
        await bed.run(store.put(key.replace(/1-[0-9a-f]{16}/, other), bytes))
      }
      if (i === 0) bed.bucket().lose(key)
    }
    return bed
  }

  it('leave a healthy archive unchanged despite orphans', async () => {
    expect(await planOf(await aged())).toBeNull()
  })

  it('keep the old lineage and do not report expired offsets as lost', async () => {
    const bed = await aged()
    const before = must(bed.tier.manifest, 'A manifest')
    await bed.segment()
    const key = headKey(bed.tier.owner)
    const older = must(bed.bucket().peek(key), 'A head')
    await bed.step()
    await bed.run(bed.bucket().connect().put(key, older))
    const recovery = must(await planOf(bed), 'A recovery')
    expect([recovery.lost, recovery.adopted.length]).toEqual([[], 1])
    await write(bed, recovery)
    const after = must(manifestIn(bed, 'main'), 'A manifest')
    expect(after.lineage).toEqual(before.lineage)
    expect(after.lineage.length).toBe(2)
    expect([after.logStart, after.entries[0]?.base, archiveEnd(after)]).toEqual([14, 12, 42])
  })

  it('replace only the head seen during planning', async () => {
    const bed = await TierFixture.fresh()
    for (let i = 0; i < 3; i++) await bed.segment()
    await bed.step()
    const key = headKey(bed.tier.owner)
    const good = must(bed.bucket().peek(key), 'A head')
    bed.bucket().flip(key)
    const recovery = must(await planOf(bed), 'A recovery')
    await bed.run(bed.bucket().connect().put(key, good))
    const refusal = await write(bed, recovery).catch(asError)
    expect(refusal).toMatchObject({ kind: 'retry', message: expect.stringContaining('again') })
    expect(bed.bucket().peek(key)).toEqual(good)
  })

  it('adopt a lost segment that reappears after an interrupted recovery', async () => {
    const bed = await TierFixture.fresh()
    for (let i = 0; i < 4; i++) await bed.segment()
    await bed.step()
    const [, second = ''] = segmentsIn(bed.bucket())
    const bytes = must(bed.bucket().peek(second), 'A segment')
    const key = headKey(bed.tier.owner)
    bed.bucket().lose(second)
    bed.bucket().lose(key)
    const recovery = must(await planOf(bed), 'A recovery')
    bed.bucket().faults.failNth('put', 1, 'before', '/head')
    expect(await write(bed, recovery).catch(asError)).toMatchObject({ kind: 'retry' })
    await bed.run(bed.bucket().connect().put(second, bytes))
    await write(bed, must(await planOf(bed), 'A recovery'))
    expect(manifestIn(bed, 'main')?.entries.map(({ recordCount }) => recordCount)).toEqual([
      6, 6, 6, 6,
    ])
  })

  it('report missing segments at either end', async () => {
    const bed = await TierFixture.fresh()
    for (let i = 0; i < 4; i++) await bed.segment()
    await bed.step()
    const [first = '', , , last = ''] = segmentsIn(bed.bucket())
    bed.bucket().lose(first)
    bed.bucket().lose(last)
    const recovery = must(await planOf(bed), 'A recovery')
    expect(recovery.lost).toEqual([
      { from: 0, to: 6 },
      { from: 18, to: 24 },
    ])
    await write(bed, recovery)
    // The leader still has the last one.
    await bed.reopen(2)
    await bed.step()
    const counts = manifestIn(bed, 'main')?.entries.map(({ recordCount }) => recordCount)
    expect(counts).toEqual([0, 6, 6, 6])
  })

  it('do nothing for an empty partition', async () => {
    expect(await planOf(await TierFixture.fresh())).toBeNull()
  })
})
