// Tests the compaction of transactions on three replicas.
import { expect, test } from 'vitest'
import { archiveEnd } from '../../../src/tier/manifest/manifest.ts'
import { CLEAN, scrubAll } from '../../broker/scrub/support.ts'
import { alter } from '../../simulator/directed/support.ts'
import { scenario, type ScenarioOptions } from '../scenario.ts'
import { elect, healed, logOf, offsetsOn, pathOf, restart } from '../segment-damage.ts'
import { COMPACTED, Model, SETTINGS, TIERED } from './model.ts'

const compacted = (options: ScenarioOptions, steps: (model: Model) => Promise<void>) =>
  scenario({ settings: SETTINGS, configs: COMPACTED, ...options }, (it) => {
    const model = new Model(it)
    model.isCompacted = true
    return steps(model)
  })

/** Causes that many rounds of compaction, each later than the delete horizons of the one before. */
async function rounds(model: Model, count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    await model.fill(2, 'filler')
    await model.it.cluster.sleep(1200)
  }
}

/** Broker 3 does not compact. */
const lazyThird = (id: number) => ({
  ...SETTINGS,
  'log.cleaner.backoff.ms': id === 3 ? '3600000' : '500',
})

test(
  '[T18] Only a committed record supersedes another, and a marker outlasts its records',
  compacted({}, async (model) => {
    const kept = async (): Promise<number[]> =>
      ((await offsetsOn(model.it, 1)) ?? []).filter((at) => at < 7)
    await model.write(-1, 'a')
    await model.write(1, 'a')
    await model.end(1, 'committed')
    await model.write(2, 'a')
    await model.end(2, 'aborted')
    await model.write(3, 'a')
    await model.write(-1, 'b')
    await rounds(model, 2)
    expect(await kept()).toEqual([0, 1, 2, 3, 4, 5, 6])
    await model.end(3, 'aborted')
    await rounds(model, 3)
    expect(await kept()).toEqual([1, 2, 6])
    await model.checkAll()
    await model.write(-1, 'a')
    await rounds(model, 3)
    expect(await kept()).toEqual([6])
  }),
)

test(
  'Markers, empty batches and the lists in memory stay bounded, and scrubs find nothing',
  compacted({ settings: lazyThird }, async (model) => {
    for (let i = 0; i < 150; i++) {
      await model.write(i % 2, `key-${i % 3}`)
      await model.end(i % 2, i % 5 === 0 ? 'aborted' : 'committed')
      await model.it.cluster.sleep(100)
    }
    const { segments } = logOf(model.it, 2)
    expect(
      segments.reduce((sum, one) => sum + (one.sealed?.footer.batchCount ?? 0), 0),
    ).toBeLessThan(40)
    expect(segments.flatMap(({ aborted }) => aborted.spans).length).toBeLessThan(6)
    expect(await scrubAll(model.it.cluster)).toEqual(CLEAN)
    await model.checkAll()
  }),
)

test(
  'A replica that missed purged markers neither hangs nor changes an outcome',
  compacted({}, async (model) => {
    const { it } = model
    await model.write(1, 'aborted')
    await model.write(2, 'committed')
    await model.write(3, 'superseded')
    await it.cluster.machine(1).stop()
    const marker = await model.end(1, 'aborted')
    await model.end(2, 'committed')
    await model.end(3, 'committed')
    await model.write(-1, 'superseded')
    await rounds(model, 3)
    expect(await offsetsOn(it, 2)).not.toContain(marker)
    await it.cluster.machine(1).start()
    await it.caughtUp(1)
    await elect(it)
    await model.write(1)
    await model.end(1, 'committed')
    await model.write(2)
    await model.end(2, 'aborted')
    await model.checkAll()
  }),
)

test(
  'A repair brings back no aborted record that the replica never had',
  compacted(
    { settings: lazyThird, configs: { ...COMPACTED, 'delete.retention.ms': '3600000' } },
    async (model) => {
      const { it } = model
      await model.write(-1)
      await it.cluster.machine(2).stop()
      await model.write(1)
      await model.fill(2)
      await model.end(1, 'aborted')
      await rounds(model, 1)
      await it.cluster.machine(2).start()
      await it.caughtUp(2)
      expect(await offsetsOn(it, 2)).not.toContain(1)
      const path = pathOf(it, 2, 0)
      await restart(it, [2], () => it.cluster.machine(2).files.remove(path))
      await healed(it, 2)
      await model.checkAll()
    },
  ),
)

test(
  'A repair exposes no aborted record after the topic has stopped being compacted',
  compacted(
    { settings: lazyThird, configs: { ...COMPACTED, 'delete.retention.ms': '3600000' } },
    async (model) => {
      const { it } = model
      await model.write(-1)
      await it.cluster.machine(2).stop()
      await model.write(1)
      await model.fill(2)
      await model.end(1, 'aborted')
      await rounds(model, 1)
      await it.cluster.machine(2).start()
      await it.caughtUp(2)
      await alter(it.cluster, it.topic.name, { 'cleanup.policy': 'delete' })
      await it.cluster.machine(1).stop()
      const path = pathOf(it, 2, 0)
      const { files } = it.cluster.machine(2)
      // The damage covers the first batch and the hole after it.
      await restart(it, [2], () => [80, 160].forEach((at) => files.flip(path, at)))
      await healed(it, 2)
      await model.checkAll()
    },
  ),
)

test(
  'An archive that two leaders began from differently compacted logs hides aborted records',
  compacted({ settings: lazyThird, replicas: [3, 1, 2] }, async (model) => {
    const { cluster, topic } = model.it
    await model.write(1)
    await model.fill(20)
    const marker = await model.end(1, 'aborted')
    await rounds(model, 4)
    await alter(cluster, topic.name, { 'cleanup.policy': 'delete', ...TIERED })
    const archived = (): number => (model.manifest === null ? 0 : archiveEnd(model.manifest))
    while (archived() === 0) await cluster.sleep(1)
    cluster.machine(3).kill()
    expect(archived()).toBeLessThan(marker)
    await cluster.until(() => archived() > marker)
    await model.checkBucket()
  }),
)
