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

test(
  'Many active leaders take turns in the ticks, and each counts all the ticks that have passed',
  withPartitions(260, async (_, cluster) => {
    const visits = vi.spyOn(Replica.prototype, 'tick')
    const counts: number[] = []
    cluster.machine(2).kill()
    for (let tick = 0; tick < 20; tick++) {
      const before = visits.mock.calls.length
      await cluster.sleep(100)
      counts.push(visits.mock.calls.length - before)
    }
    expect([Math.max(...counts), counts.at(-1)]).toEqual([130, 0])
    expect(new Set(visits.mock.contexts).size).toBe(260)
    expect(visits.mock.calls.filter(([, ticks]) => ticks !== 2)).toEqual([])
  }),
)

const openCount = (it: Scenario): number =>
  [1, 2].flatMap((id) => replicasOn(it, id)).filter(({ view }) => view.isOpen).length

/** Kills broker 3 and returns a partition's new leader as soon as a client can know it. */
async function failOver({ cluster, topic }: Scenario, partition: number): Promise<number> {
  cluster.machine(3).kill()
  await cluster.sleep(20)
  return cluster.client.leaderOf(topic, partition)
}

test(
  'A failover opens the partitions in use first, and repeats few handshakes',
  withPartitions(120, async (it, cluster) => {
    await cluster.client.produce(it.topic, ['a'], 119)
    const messages = vi.spyOn(Replica.prototype, 'receive')
    const leader = await failOver(it, 119)
    expect(openCount(it)).toBe(1)
    const response = await cluster.client.produceTo(leader, it.topic, ['b'], { partition: 119 })
    expect(response).toMatchObject({ errorCode: 0, baseOffset: 1 })
    await cluster.sleep(200)
    expect(openCount(it)).toBe(120)
    const begins = messages.mock.calls.filter(([, { kind }]) => kind === 'begin')
    expect(begins.length).toBeLessThan(150)
  }),
)

test(
  'A request takes an idle partition out of turn during a failover',
  withPartitions(120, async (it, cluster) => {
    const { client } = cluster
    const leader = await failOver(it, 119)
    const response = await client.produceTo(leader, it.topic, ['a'], { partition: 119 })
    expect([response.errorCode, openCount(it)]).toEqual([0, 1])
    const reader = await client.leaderOf(it.topic, 118)
    const fetched = await client.fetchFrom(reader, it.topic, 0, { partition: 118, maxWaitMs: 0 })
    expect([fetched.errorCode, fetched.highWatermark, openCount(it)]).toEqual([0, 0, 2])
  }),
)

test(
  'A replaced leader of many partitions resigns them all at once',
  withPartitions(120, async (it, cluster) => {
    const { member } = cluster.machine(3).broker
    const led: number[] = []
    member.subscribe(() => led.push(replicasOn(it, 3).filter(({ leader }) => leader).length))
    await member.controller.setFenced(member.identity, true)
    expect(led[0]).toBe(0)
  }),
)
