// The archive of a real log: on a simulated disk, in a simulated bucket, under virtual time.
import { afterEach, describe, expect, it } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { asError } from '../../src/base/errors.ts'
import { offset } from '../../src/base/units.ts'
import { HEADER_BYTES } from '../../src/record/header.ts'
import { verifySegment } from '../../src/log/segment/segment-verify.ts'
import { saveLocalManifest } from '../../src/tier/bucket/local-manifest.ts'
import { parseKey } from '../../src/tier/keys.ts'
import { crypto, MemoryFile } from '../log/batches.ts'
import { build, plainRecords, tools } from '../record/support.ts'
import { TierFixture, endBeds, GRACE_MS } from './fixture.ts'

afterEach(endBeds)

describe('PartitionTier', () => {
  it('archives sealed segments below the limit, readable from the bucket alone', async () => {
    const bed = await TierFixture.fresh()
    for (let i = 0; i < 6; i++) await bed.segment()
    await bed.step(24)
    expect(bed.tier.archivedEnd).toBe(24)
    await bed.step()
    expect(bed.tier.archivedEnd).toBe(36)
    expect(Buffer.compare(await bed.readAll(), bed.appended(0, 36))).toBe(0)
    const segments = bed
      .bucket()
      .keys()
      .filter((key) => parseKey(key)?.kind === 'segment')
    expect(segments.length).toBe(6)
    for (const key of segments) {
      const file = new MemoryFile(bed.bucket().peek(key) ?? new Uint8Array(0))
      expect(await verifySegment(crypto, file)).toEqual([])
    }
  })

  it('reports no archived end until the store confirms it', async () => {
    let bed = await TierFixture.fresh()
    expect([bed.tier.archivedEnd, bed.tier.manifest]).toEqual([null, null])
    for (let i = 0; i < 3; i++) await bed.segment()
    await bed.step()
    bed = await bed.restarted()
    // The locally cached manifest serves reads but does not allow local deletion.
    expect(bed.tier.manifest?.entries.length).toBe(3)
    expect(bed.tier.archivedEnd).toBeNull()
    bed.bucket().faults.window('outage', bed.harness.scheduler.nowMs)
    expect(await bed.step().catch(asError)).toMatchObject({ kind: 'retry' })
    expect(bed.tier.archivedEnd).toBeNull()
    bed.bucket().faults.clear()
    await bed.step()
    expect(bed.tier.archivedEnd).toBe(18)
  })

  it('continues after another leader and commits a partly failed step', async () => {
    let bed = await TierFixture.fresh()
    for (let i = 0; i < 8; i++) await bed.segment()
    bed.bucket().faults.failNth('put', 1, 'before', '/seg/00000000000000000018-')
    expect(await bed.step().catch(asError)).toMatchObject({ kind: 'retry' })
    expect(bed.tier.archivedEnd).toBe(18)
    expect(Buffer.compare(await bed.readAll(), bed.appended(0, 18))).toBe(0)
    bed = await bed.restarted(2)
    await bed.step()
    expect(bed.tier.archivedEnd).toBe(48)
    expect(Buffer.compare(await bed.readAll(), bed.appended(0, 48))).toBe(0)
  })

  it('reports no error if a segment is deleted between the plan and its upload', async () => {
    const bed = await TierFixture.fresh()
    for (let i = 0; i < 3; i++) await bed.segment()
    const { disk } = bed.harness
    const log = bed.harness.at(0)
    const open = disk.open.bind(disk)
    const { path: first } = must(log.segments[0], 'A segment')
    disk.open = async (path, options) => {
      if (path === first) await log.advanceLogStart(offset(6))
      return open(path, options)
    }
    await bed.step()
    await bed.step()
    expect(Buffer.compare(await bed.readAll(6), bed.appended(6, 18))).toBe(0)
  })

  it('stops archiving at a damaged segment', async () => {
    const bed = await TierFixture.fresh()
    for (let i = 0; i < 4; i++) await bed.segment()
    const segment = bed.harness.at(0).segments[1]
    const file = await bed.run(bed.harness.disk.open(segment?.path ?? '', { mode: 'write' }))
    await bed.run(file.writeBehind(3_000, Uint8Array.of(1, 2, 3)))
    await bed.run(file.close())
    const error = await bed.step().catch(asError)
    expect(error).toMatchObject({ kind: 'corrupt' })
    expect((error as Error).message).toContain(segment?.path)
    expect(bed.tier.archivedEnd).toBe(6)
  })

  it('reads back uploads that the store did not verify', async () => {
    const bed = await TierFixture.fresh({ bucket: { checked: false } })
    await bed.segment()
    bed.bucket().faults.failNth('get', 1, 'flip', '/seg/')
    expect(await bed.step().catch(asError)).toMatchObject({ kind: 'retry' })
    expect(bed.tier.archivedEnd).toBeNull()
    await bed.step()
    expect(bed.tier.archivedEnd).toBe(6)
  })

  it('finds archived transactions whose abort marker is only local', async () => {
    const bed = await TierFixture.fresh()
    const open = { attributes: 0x10, producerEpoch: 0, sequence: 0, count: 2, size: 300 }
    const first = bed.append({ ...open, producerId: 7 })
    await bed.roll()
    const second = bed.append({ ...open, producerId: 8 })
    await bed.roll()
    const marker = bed.abort(7)
    await bed.roll()
    // Producer 8's open transaction limits the last stable offset, and so the uploads.
    expect(bed.harness.at(0).state.lastStable(offset(marker + 1))).toBe(second)
    await bed.step(second)
    expect(bed.tier.archivedEnd).toBe(second)
    const spans = (): Promise<unknown[]> =>
      bed.run(bed.tier.reads.aborted(offset(first), offset(second)))
    const expected = [expect.objectContaining({ producerId: 7, firstOffset: first })]
    expect(await spans()).toEqual(expected)
    // After its marker is archived, the transaction is still reported only once.
    bed.abort(8)
    await bed.roll()
    await bed.step()
    expect(bed.tier.archivedEnd).toBe(marker + 2)
    expect(await spans()).toEqual(expected)
  })

  it('combines archived and local epochs', async () => {
    let bed = await TierFixture.fresh()
    await bed.segment()
    bed.harness.startEpoch(0)
    await bed.segment(1)
    for (let i = 0; i < 4; i++) await bed.segment()
    await bed.step()
    const epochStarts = (): unknown[] =>
      bed.tier.reads
        .lineage()
        .entries()
        .map(({ epoch, start }) => [epoch, start])
    const before = epochStarts()
    expect(before).toEqual([
      [1, 0],
      [2, 6],
    ])
    await bed.run(bed.harness.at(0).dropArchivedBelow(offset(20)))
    expect(bed.harness.at(0).localStart).toBe(20)
    bed = await bed.restarted(2)
    await bed.step()
    expect(epochStarts()).toEqual(before)
    await bed.segment()
    await bed.step()
    expect(epochStarts()).toEqual(before)
    expect(bed.tier.manifest?.lineage.map(({ start }) => start)).toEqual([0, 6])
  })

  it('reloads a cached manifest that ends before the local log', async () => {
    let bed = await TierFixture.fresh()
    for (let i = 0; i < 3; i++) await bed.segment()
    await bed.step()
    const old = must(bed.tier.manifest, 'a manifest')
    const payload = build(plainRecords(1)).subarray(HEADER_BYTES)
    const shape = { producerId: 7, producerEpoch: 0, sequence: 0, attributes: 0x10 }
    const base = bed.append({ ...shape, time: 9e12, payload })
    bed.abort(7)
    await bed.roll()
    bed.append({ count: 2 })
    await bed.roll()
    await bed.step()
    await bed.run(bed.harness.at(0).dropArchivedBelow(offset(20)))
    bed = await bed.restarted(2)
    // The cached manifest is not synced, so a power cut can leave an old version.
    await bed.run(saveLocalManifest({ disk: bed.harness.disk, crypto }, old))
    const forget = async (): Promise<TierFixture['tier']> => {
      await bed.reopen(2)
      expect(bed.tier.manifest?.entries.length).toBe(3)
      return bed.tier
    }
    const { localStart } = bed.harness.at(0)
    expect(localStart).toBeGreaterThanOrEqual(20)
    expect(await bed.run((await forget()).reads.findTimestamp(tools, 8e12))).toMatchObject({
      offset: base,
    })
    expect(await bed.run((await forget()).reads.aborted(offset(0), localStart))).toMatchObject([
      { producerId: 7, firstOffset: base },
    ])
  })

  it('archives while deletes fail', async () => {
    const bed = await TierFixture.fresh()
    for (let i = 0; i < 10; i++) await bed.segment(1)
    await bed.step()
    await bed.run(bed.harness.at(0).advanceLogStart(offset(2)))
    await bed.round()
    await bed.pass(GRACE_MS)
    for (let i = 0; i < 3; i++) {
      bed.bucket().faults.failNth('delete', 1, 'before')
      await bed.segment(1)
      const failures = await bed.round()
      expect(failures.get('main')).toBeDefined()
      expect(bed.tier.archivedEnd).toBe(22 + i * 2)
    }
  })

  it('deletes segments that expire during an upload', async () => {
    const bed = await TierFixture.fresh()
    for (let i = 0; i < 4; i++) await bed.segment()
    await bed.step()
    await bed.segment()
    const log = bed.harness.at(0)
    const step = bed.tier.work.step(log.nextOffset)
    await bed.pass(20)
    await bed.run(log.advanceLogStart(offset(13)))
    await bed.run(step)
    await bed.quiesce()
    const keys = bed.bucket().keys()
    const bases = keys.flatMap((key) => {
      const parsed = parseKey(key)
      return parsed?.kind === 'segment' ? [Number(parsed.name.base)] : []
    })
    expect(bases).toEqual([12, 18, 24])
  })
})
