// After a failover, a predicted partition that the transaction never used must not decide its fate.
import { describe, expect, test } from 'vitest'
import { Api } from '../../broker/requests.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { world, type World } from './producer.ts'

/** A producer that has used `side` once, and now has a transaction open on `orders` alone. */
async function withHabit(it: World, cluster: SimCluster, version: number, mode?: string) {
  const producer = await it.producer(version, 'app', 20_000)
  const coordinator = await producer.coordinator()
  const others = [1, 2, 3].filter((id) => id !== coordinator)
  const side = await cluster.client.createTopic('side', {
    replicas: [mode === undefined ? [coordinator] : [coordinator, ...others]],
    configs: mode === undefined ? {} : { 'replication.mode': mode },
  })
  const partition = coordinator % 3
  await producer.send(it.topic, 'a', [partition])
  await producer.send(side, 'a')
  expect(await producer.end(true)).toBe(0)
  await producer.settled()
  await cluster.sleep(100)
  await producer.send(it.topic, 'b', [partition])
  return { producer, coordinator, side, partition }
}

describe.each([1, 2])('In version %i', (version) => {
  test(
    'a commit does not wait for an unavailable partition that it never used',
    world({}, async (it, cluster) => {
      const { producer, coordinator, partition } = await withHabit(it, cluster, version)
      cluster.machine(coordinator).kill()
      const code = await producer.end(true).catch(String)
      await cluster.sleep(60_000)
      const { transactionState, topics } = await producer.describe()
      const init = await producer.ghost().init().catch(String)
      const { values } = await it.read(partition)
      expect({ code, transactionState, topics, init, values }).toEqual({
        code: 0,
        transactionState: 'CompleteCommit',
        topics: [],
        init: 0,
        values: ['a', 'b'],
      })
    }),
  )

  test(
    'a commit survives a new leader of an `available` partition that it never used',
    world({}, async (it, cluster) => {
      const { producer, coordinator } = await withHabit(it, cluster, version, 'available')
      cluster.machine(coordinator).kill()
      expect(await producer.end(true)).toBe(0)
    }),
  )
})

test(
  'a late batch of an aborted transaction is refused if the next one has not added its partition',
  world({}, async (it, cluster) => {
    const producer = await it.producer(1)
    await producer.send(it.topic, 'aborted', [0])
    await producer.add(it.topic, [1])
    const late = producer.ghost()
    await producer.end(false)
    await producer.send(it.topic, 'committed', [0])
    cluster.machine(await producer.coordinator()).kill()
    await late.produce(it.topic, 'aborted', 1)
    expect(await producer.end(true)).toBe(0)
    expect(await it.committed(1)).toEqual([])
  }),
)

test(
  'a producer of version 1 continues in a predicted topic that was made anew',
  world({}, async (it, cluster) => {
    const { producer, coordinator } = await withHabit(it, cluster, 1, 'majority')
    await cluster.client.call(1, Api.deleteTopics, 5, { topicNames: ['side'], timeoutMs: 5000 })
    const side = await cluster.client.createTopic('side')
    cluster.machine(coordinator).kill()
    expect(await producer.end(true)).toBe(0)
    await producer.add(side)
    expect(await producer.produce(side, 'c')).toBe(0)
  }),
)
