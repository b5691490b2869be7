// Tests how the tier schedules partitions and stores, using tasks that only count their steps.
import { expect, it } from 'vitest'
import { Prng } from '../../src/base/prng.ts'
import { offset } from '../../src/base/units.ts'
import type { TierTask, PartitionTier } from '../../src/tier/partition-tier.ts'
import { Tier, type TieredPartition } from '../../src/tier/tier.ts'
import { LogFixture } from '../log/fixture.ts'
import { SimBucket } from '../sim/object-store.ts'
import { SimTelemetry } from '../sim/telemetry.ts'
import { archived } from './fixture.ts'
import { seeded } from './support.ts'

const CHECK_MS = 100
const PARTITIONS = 5

it('merges every partition in turn without blocking other stores', async () => {
  const harness = await LogFixture.fresh({ settings: [archived()] })
  const { scheduler, clock, disk } = harness
  const bucketOf = (url: string): SimBucket =>
    new SimBucket(scheduler, new Prng(1), { traits: { url } })
  const tier = new Tier(
    {
      stores: ['hung', 'well'].map((name) => ({
        name,
        store: bucketOf(`sim://${name}`).connect(),
      })),
      clock,
      disk,
      crypto: seeded(1),
      telemetry: new SimTelemetry(),
      cache: null,
      claim: () => Promise.resolve(),
      confirm: () => Promise.resolve(),
      generation: () => 0,
      isBusy: () => false,
      background: () => undefined,
    },
    { checkMs: CHECK_MS, graceMs: 1_000, uploadsMax: 1, readBytesMax: 1_000_000 },
  )
  const merges = new Map<string, number>()
  const uploads = new Map<string, number>()
  const log = harness.at(0)
  const partitionIn = (at: TierTask['tierStore'], i: number): TieredPartition => {
    const name = `${at.name} ${i}`
    const step = async (counts: Map<string, number>): Promise<{ segments: 0; bytes: 0 }> => {
      counts.set(name, (counts.get(name) ?? 0) + 1)
      if (counts === merges && at.name === 'hung') await new Promise(() => undefined)
      await new Promise<void>((resolve) => void clock.after(CHECK_MS / 2, resolve))
      return { segments: 0, bytes: 0 }
    }
    const task = (isSerial: boolean): TierTask => ({
      tier: fake as PartitionTier,
      tierStore: at,
      isSerial,
      isGone: false,
      isUnwritten: false,
      isPrimary: true,
      hasWork: () => true,
      step: () => step(isSerial ? merges : uploads),
    })
    const work: Partial<PartitionTier['work']> = { tasks: () => tasks }
    const fake: Partial<PartitionTier> = { log, work: work as PartitionTier['work'] }
    const tasks = [task(false), task(true)]
    return { tier: fake as PartitionTier, limit: () => offset(0) }
  }
  const partitions = tier.stores.flatMap((at) =>
    Array.from({ length: PARTITIONS }, (_, i) => partitionIn(at, i)),
  )
  tier.start(() => partitions)
  await scheduler.advance(20 * CHECK_MS)
  expect(uploads.size).toBe(2 * PARTITIONS)
  expect(Math.min(...uploads.values())).toBeGreaterThan(5)
  const names = [...merges.keys()]
  expect(names.filter((name) => name.startsWith('hung'))).toEqual(['hung 0'])
  expect(names.filter((name) => name.startsWith('well')).length).toBe(PARTITIONS)
  const counts = names
    .filter((name) => name.startsWith('well'))
    .map((name) => merges.get(name) ?? 0)
  expect(Math.max(...counts) - Math.min(...counts)).toBeLessThan(2)
  clock.kill()
})
