// Tests a cluster after a topic has stopped uploading.
import { expect, test } from 'vitest'
import { SimBucket } from '../sim/object-store.ts'
import { SimCluster } from '../simulator/cluster.ts'
import { scenario } from '../replication/scenario.ts'
import { logOf } from '../replication/segment-damage.ts'
import { Model, SETTINGS, TIERED } from '../replication/transactions/model.ts'
import { alter } from '../simulator/directed/support.ts'

const settings = { ...SETTINGS, 'tier.check.interval.ms': '500', 'tier.delete.grace.ms': '1000' }

test(
  'A leader that has never read the archive applies retention to it and to the disk',
  scenario({ settings, configs: TIERED, replicas: [2, 1, 3] }, async (it, cluster) => {
    const model = new Model(it)
    await model.fill(4)
    await cluster.until(() => [1, 2, 3].every((id) => logOf(it, id).localStart >= 10))
    await alter(cluster, it.topic.name, { 'remote.storage.enable': 'false' })
    await model.fill(2)
    await cluster.machine(2).stop()
    await cluster.until(() => it.metadata.leader === 1)
    await alter(cluster, it.topic.name, { 'retention.ms': '1000' })
    const log = logOf(it, 1)
    await cluster.until(() => log.logStart === log.nextOffset)
    await cluster.until(() => model.manifest?.entries.length === 0)
    expect(model.manifest?.pages).toEqual([])
  }),
)

test('Brokers without a common bucket have no trouble once their topic has stopped', () =>
  SimCluster.run({ settings, start: false }, async (c) => {
    for (const machine of c.machines) machine.bucket = new SimBucket(c.scheduler, c.prng.fork())
    await c.startAll()
    const isTroubled = (): boolean =>
      c.machines.some(({ telemetry }) => telemetry.metric('stratalog_tier_troubled_partitions') > 0)
    await c.client.produce(await c.client.createTopic('orders', { configs: TIERED }), ['a'])
    await c.until(isTroubled)
    await alter(c, 'orders', { 'remote.storage.enable': 'false' })
    await c.sleep(5000)
    expect(isTroubled()).toBe(false)
  }))
