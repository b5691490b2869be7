// The work of brokers that hold many partitions.
import { afterEach, expect, test, vi } from 'vitest'
import { Replica } from '../../src/replication/replica.ts'
import { SimCluster } from '../simulator/cluster.ts'
import { Scenario } from './scenario.ts'

afterEach(() => void vi.restoreAllMocks())

/** Runs `steps` once broker 3 leads `count` idle partitions. Broker 1 is the controller. */
const withPartitions =
  (count: number, steps: (it: Scenario, cluster: SimCluster) => Promise<void>) => () =>
    SimCluster.run({}, async (cluster) => {
      await cluster.sleep(3000)
      const replicas = Array.from({ length: count }, () => [3, 1, 2])
      const it = new Scenario(cluster, await cluster.client.createTopic('orders', { replicas }))
      await cluster.sleep(10_000)
      await steps(it, cluster)
    })

const replicasOn = ({ cluster }: Scenario, broker: number): Replica[] => [
  ...(cluster.machine(broker).broker.partitions?.replicas() ?? []),
]

test(
  'An idle broker visits few replicas in one tick, and followers still learn of every roll',
  withPartitions(120, async (it, cluster) => {
    await cluster.client.produce(it.topic, ['a'], 119)
    await cluster.sleep(1000)
    const lastOn = (broker: number) =>
      replicasOn(it, broker).find(({ identity }) => identity.index === 119)?.log
    lastOn(3)?.roll()
    const visits = vi.spyOn(Replica.prototype, 'publishOffsets')
    for (let tick = 0; tick < 25; tick++) {
      visits.mockClear()
      await cluster.sleep(100)
      expect(visits.mock.contexts.filter((one) => (one as Replica).leader).length).toBeLessThan(60)
    }
    expect([lastOn(1)?.active.base, lastOn(2)?.active.base]).toEqual([1, 1])
  }),
)
