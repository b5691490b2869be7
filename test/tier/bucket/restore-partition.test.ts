// A restored partition continues after an offset gap. The gap is in the archive and on disk before
// the restore returns, and later restores preserve it.
import { afterEach, describe, expect, it } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { must } from '../../../src/base/assert.ts'
import { asError } from '../../../src/base/errors.ts'
import { Prng } from '../../../src/base/prng.ts'
import { MiB } from '../../../src/base/units.ts'
import { createMemoryDisk } from '../../../src/platform/memory-disk.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { auditHead } from '../../../src/tier/audit/audit-head.ts'
import { auditPartition } from '../../../src/tier/audit/audit-partition.ts'
import {
  beginPartition,
  restorePartition,
  type RestoredPartition,
} from '../../../src/services/restore/core/partition.ts'
import { archiveSize, type Manifest } from '../../../src/tier/manifest/manifest.ts'
import { crypto } from '../../log/batches.ts'
import { LogFixture, Model } from '../../log/fixture.ts'
import { tools } from '../../record/support.ts'
import { SimDisk } from '../../sim/disk.ts'
import { TierFixture, endBeds } from '../fixture.ts'

afterEach(endBeds)

/** The objects of a bucket with three archived segments. */
async function archivedObjects(bed: TierFixture): Promise<Map<string, Uint8Array>> {
  for (let i = 0; i < 3; i++) await bed.segment()
  await bed.quiesce()
  return bed.bucket().snapshot()
}

async function holding(objects: ReadonlyMap<string, Uint8Array>): Promise<ObjectStore> {
  const store = openMemoryStore()
  for (const [key, bytes] of objects) await store.put(key, bytes)
  return store
}

const restored = (bed: TierFixture, store: ObjectStore): Promise<RestoredPartition | null> =>
  restorePartition(
    { disk: createMemoryDisk(8 * MiB), store, ...tools, crypto, generation: 1 },
    bed.tier.owner,
  )

describe('restorePartition()', () => {
  it('restores an archive, and returns null if there is none', async () => {
    const bed = await TierFixture.fresh()
    const objects = await archivedObjects(bed)
    expect(await restored(bed, await holding(objects))).toMatchObject({ records: 18 })
    expect(await restored(bed, openMemoryStore())).toBeNull()
  })

  it('notices any byte of the newest trailer that was altered', async () => {
    const bed = await TierFixture.fresh()
    const objects = await archivedObjects(bed)
    const newest = must(
      [...objects.keys()]
        .filter((key) => key.endsWith('.seg'))
        .sort()
        .at(-1),
      'One',
    )
    const bytes = must(objects.get(newest), 'Its bytes')
    const dataLength = must(bed.tier.manifest?.entries.at(-1), 'Its entry').dataLength
    // Only the trailer matters here. Batches are verified when they are read.
    const places = Array.from({ length: bytes.length - dataLength }, (_, i) => dataLength + i)
    for (const at of places) {
      const altered = Uint8Array.from(bytes)
      altered[at] = (altered[at] ?? 0) ^ 0x10
      const store = await holding(new Map([...objects, [newest, altered]]))
      const error = await restored(bed, store).catch(asError)
      expect([at, error]).toMatchObject([at, { kind: 'corrupt' }])
    }
  })
  it('continues at a round offset at least a billion later after each restore', async () => {
    const bed = await TierFixture.fresh()
    const store = await holding(await archivedObjects(bed))
    const billion = 1_000_000_000
    for (const [from, to] of [
      [18, 2 * billion],
      [2 * billion, 3 * billion],
      [3 * billion, 4 * billion],
    ]) {
      const found = await restored(bed, store)
      expect(found).toMatchObject({ archivedEnd: from, nextOffset: to, records: 18 })
    }
    const findings: unknown[] = []
    const ports = { store, crypto }
    const manifest = must(await auditHead(ports, bed.tier.owner), 'A manifest') as Manifest
    for await (const one of auditPartition(ports, manifest, { depth: 'bytes' })) findings.push(one)
    expect(findings).toEqual([])
    expect(archiveSize(manifest)).toMatchObject({ segments: 6, records: 18 })
  })

  it('declares a gap where nothing was archived', async () => {
    const bed = await TierFixture.fresh()
    const disk = createMemoryDisk(8 * MiB)
    const ports = { disk, store: openMemoryStore(), ...tools, crypto, generation: 1 }
    expect(await beginPartition(ports, bed.tier.owner)).toMatchObject({
      records: 0,
      archivedEnd: 0,
      nextOffset: 1_000_000_000,
    })
  })

  it('makes the gap durable before it returns', async () => {
    const bed = await TierFixture.fresh()
    const store = await holding(await archivedObjects(bed))
    const { scheduler, models } = bed.harness
    const disk = new SimDisk(scheduler, new Prng(5))
    const ports = { disk, store, ...tools, crypto, generation: 1 }
    const { nextOffset } = must(
      await bed.run(restorePartition(ports, bed.tier.owner)),
      'A partition',
    )
    for (const image of disk.crashImages(8)) {
      const { settings, index } = must(models[0], 'A model')
      const opened = await LogFixture.open({ scheduler, disk: image }, [new Model(index, settings)])
      const log = opened.at(0)
      expect([log.logStart, log.localStart, log.nextOffset]).toEqual([0, 18, nextOffset])
      opened.clock.kill()
    }
  })
})
