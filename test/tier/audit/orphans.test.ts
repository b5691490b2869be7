// Orphans are deleted only after the grace period, and only once no writer can reference them.
import { describe, expect, it } from 'vitest'
import { asError } from '../../../src/base/errors.ts'
import { Prng } from '../../../src/base/prng.ts'
import { leaderEpoch, offset } from '../../../src/base/units.ts'
import { OrphanCollector } from '../../../src/tier/audit/orphans.ts'
import { segmentKey } from '../../../src/tier/keys.ts'
import { trimmed, withSegments } from '../../../src/tier/manifest/change.ts'
import type { SegmentEntry } from '../../../src/tier/manifest/entry.ts'
import { PageCache } from '../../../src/tier/read/page-cache.ts'
import { PartitionArchive } from '../../../src/tier/upload/partition-archive.ts'
import { crypto } from '../../log/batches.ts'
import { Scheduler, SimClock } from '../../sim/clock.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { entryAt, ORDERS, seeded } from '../support.ts'

const GRACE_MS = 60_000

/** A bucket and the partition's leaders in different epochs. */
class Fixture {
  readonly scheduler = new Scheduler()
  readonly bucket = new SimBucket(this.scheduler, new Prng(1))
  readonly clock = new SimClock(this.scheduler)
  readonly pending = new Set<string>()

  leader(epoch: number): { archive: PartitionArchive; orphans: OrphanCollector } {
    const { clock } = this
    const store = this.bucket.connect()
    const pages = new PageCache(crypto, 1 << 24)
    const archive = new PartitionArchive(
      { store, crypto: seeded(epoch), pages },
      { ...ORDERS, topicName: 'orders', epoch: leaderEpoch(epoch) },
    )
    const loadPage = (): never => {
      throw new Error('These archives have no pages')
    }
    const isPending = (key: string): boolean => this.pending.has(key)
    const orphans = new OrphanCollector({ store, clock, archive, loadPage, isPending }, GRACE_MS)
    return { archive, orphans }
  }

  /** Puts the object of an entry; returns its key. */
  async put({ base, epoch, nonce }: SegmentEntry): Promise<string> {
    const key = segmentKey(ORDERS, { base, epoch, nonce })
    await this.run(this.bucket.connect().put(key, new Uint8Array(3)))
    return key
  }

  run<T>(work: Promise<T>): Promise<T> {
    return this.scheduler.settle(work)
  }
}

describe('OrphanCollector', () => {
  it('deletes an orphan after two scans a grace period apart', async () => {
    const rig = new Fixture()
    const { orphans } = rig.leader(3)
    const key = await rig.put(entryAt(0, 10))
    expect(await rig.run(orphans.collect([key]))).toBe(0)
    await rig.scheduler.advance(GRACE_MS - 1_000)
    expect(await rig.run(orphans.collect([key]))).toBe(0)
    await rig.scheduler.advance(2_000)
    expect(await rig.run(orphans.collect([key]))).toBe(1)
    expect(rig.bucket.keys()).not.toContain(key)
  })

  it('restarts the grace period if a scan did not find the orphan', async () => {
    const rig = new Fixture()
    const { orphans } = rig.leader(3)
    const key = await rig.put(entryAt(0, 10))
    await rig.run(orphans.collect([key]))
    await rig.run(orphans.collect([]))
    await rig.scheduler.advance(GRACE_MS + 1_000)
    expect(await rig.run(orphans.collect([key]))).toBe(0)
    expect(rig.bucket.keys()).toContain(key)
  })

  it('fences previous leaders before tracking an orphan', async () => {
    const rig = new Fixture()
    const [old, now] = [rig.leader(1), rig.leader(2)]
    const entry = { ...entryAt(0, 10), epoch: leaderEpoch(1) }
    await rig.run(old.archive.load())
    const key = await rig.put(entry)
    await rig.run(now.orphans.collect([key]))
    const named = old.archive.change((manifest) => withSegments(manifest, [entry]))
    expect(await rig.run(named.catch(asError))).toMatchObject({ kind: 'fenced' })
    await rig.scheduler.advance(GRACE_MS + 1_000)
    expect(await rig.run(now.orphans.collect([key]))).toBe(1)
  })

  it('gives a full grace period to an object that an old leader just referenced', async () => {
    const rig = new Fixture()
    const [old, now] = [rig.leader(1), rig.leader(2)]
    const entry = { ...entryAt(0, 10), epoch: leaderEpoch(1) }
    const key = await rig.put(entry)
    // The manifest changes between the listing and its evaluation.
    await rig.run(old.archive.change((manifest) => withSegments(manifest, [entry])))
    expect(await rig.run(now.orphans.collect([key]))).toBe(0)
    await rig.run(now.archive.change((manifest) => trimmed(manifest, offset(10)).manifest))
    await rig.scheduler.advance(GRACE_MS / 2)
    expect(await rig.run(now.orphans.collect([key]))).toBe(0)
    await rig.scheduler.advance(GRACE_MS - 1_000)
    expect(await rig.run(now.orphans.collect([key]))).toBe(0)
    await rig.scheduler.advance(2_000)
    expect(await rig.run(now.orphans.collect([key]))).toBe(1)
  })

  it('keeps pending and referenced objects, and those of a newer leader', async () => {
    const rig = new Fixture()
    const { archive, orphans } = rig.leader(3)
    const named = entryAt(0, 10)
    const keys = [
      await rig.put(named),
      await rig.put(entryAt(10, 10)),
      await rig.put({ ...entryAt(20, 10), epoch: leaderEpoch(4) }),
    ]
    rig.pending.add(keys[1] ?? '')
    await rig.run(archive.change((manifest) => withSegments(manifest, [named])))
    for (let look = 0; look < 3; look++) {
      expect(await rig.run(orphans.collect(keys))).toBe(0)
      await rig.scheduler.advance(GRACE_MS + 1_000)
    }
    expect(rig.bucket.keys()).toEqual(expect.arrayContaining(keys))
  })
})
