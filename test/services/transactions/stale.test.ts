// Outdated knowledge must decide nothing: a deposed coordinator's, or a response that took long.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { Api } from '../../broker/requests.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { world, type Producer } from './producer.ts'

const { NOT_COORDINATOR } = ErrorCode
const UNVERIFIED = { 'transaction.partition.verification.enable': 'false' }

/** Cuts the producer's coordinator off from the other brokers, and waits for its successor. */
async function depose(cluster: SimCluster, producer: Producer): Promise<number> {
  const deposed = await producer.coordinator()
  const { coordinator } = await cluster.machine((deposed % 3) + 1).broker.transactions.service()
  const successor = (): number => coordinator.brokerOf(producer.transactionalId)
  cluster.isolate([deposed])
  await cluster.until(() => ![deposed, -1].includes(successor()))
  producer.coordinator = () => Promise.resolve(successor())
  return deposed
}

test(
  'a deposed coordinator does not take a new commit for the repeat of an old one',
  world({}, async (it, cluster) => {
    const producer = await it.producer(1)
    await producer.send(it.topic, 'a')
    await producer.end(true)
    await producer.settled()
    await cluster.sleep(500)
    const deposed = await depose(cluster, producer)
    await producer.add(it.topic)
    const body = { ...producer.session, committed: true }
    const { errorCode } = await producer.client.call(deposed, Api.endTxn, 3, body)
    expect((await producer.describe()).transactionState).toBe('Ongoing')
    expect(errorCode).toBe(NOT_COORDINATOR)
  }),
)

test(
  'a deposed coordinator neither adds a partition nor fences a newer producer',
  world({}, async (it, cluster) => {
    const producer = await it.producer(1)
    await producer.add(it.topic)
    const deposed = await depose(cluster, producer)
    const { coordinator } = await cluster.machine(deposed).broker.transactions.service()
    const topics = (partition: number) => [{ topic: 'orders', partitions: [partition] }]
    const inquire = async (partition: number): Promise<number> => {
      const inquiry = { ...producer.session, adds: false, topics: topics(partition) }
      return (await coordinator.inquire(inquiry)).code
    }
    await producer.end(false)
    expect(await coordinator.add(producer.session, topics(0), 1)).toBe(NOT_COORDINATOR)
    await producer.add(it.topic, [1])
    expect(await inquire(1)).toBe(NOT_COORDINATOR)
    await producer.init()
    expect(await inquire(0)).toBe(NOT_COORDINATOR)
  }),
)

test(
  'the abort of a hanging transaction spares the records that joined it during the question',
  world({ brokers: 1, settings: UNVERIFIED }, async (it, cluster) => {
    const producer = await it.producer(1)
    const { coordinator } = await cluster.machine(1).broker.transactions.service()
    const census = coordinator.census.bind(coordinator)
    const { promise: written, resolve } = Promise.withResolvers<undefined>()
    let isAsked = false
    coordinator.census = (branches, confirms) =>
      census(branches, confirms).finally(() => ((isAsked ||= confirms) ? written : null))
    await producer.produce(it.topic, 'late')
    await cluster.until(() => isAsked)
    await producer.send(it.topic, 'a', [0, 1])
    resolve(undefined)
    await cluster.sleep(100)
    expect(await producer.end(true)).toBe(0)
    expect(await it.committed(1)).toEqual(['a'])
    expect(await it.committed(0)).toContain('a')
  }),
)

test(
  'a deposed leader does not fence a producer whose transaction has ended at its successor',
  world({ settings: { 'disk.reserve.bytes': '1000' } }, async (it, cluster) => {
    const producer = await it.producer(1)
    const deposed = ((await producer.coordinator()) % 3) + 1
    const partition = deposed - 1
    await producer.send(it.topic, 'a', [partition])
    // Without space for the metadata log, the broker hands over but never learns of its successor.
    cluster.machine(deposed).disk.leaveFree(0)
    cluster.shun(deposed)
    await cluster.sleep(3000)
    expect(await cluster.client.leaderOf(it.topic, partition)).not.toBe(deposed)
    expect(await producer.end(true)).toBe(0)
    await cluster.sleep(5000)
    await producer.send(it.topic, 'b', [partition])
    expect(await producer.end(true)).toBe(0)
    expect(await it.committed(partition)).toEqual(['a', 'b'])
  }),
)

test.each([0, 3000])(
  'a deposed leader that is its own write quorum fences no producer (abort after %i ms)',
  (delayMs) => {
    const configs = { 'replication.mode': 'available' }
    return world({ settings: { 'disk.reserve.bytes': '1000' }, configs }, async (it, cluster) => {
      const producer = await it.producer(1)
      const deposed = ((await producer.coordinator()) % 3) + 1
      const partition = deposed - 1
      await producer.send(it.topic, 'a', [partition])
      cluster.machine(deposed).disk.leaveFree(0)
      cluster.shun(deposed)
      await cluster.until(
        async () => (await cluster.client.leaderOf(it.topic, partition)) !== deposed,
      )
      await cluster.sleep(delayMs)
      expect(await producer.end(false)).toBe(0)
      await cluster.sleep(5000)
      expect(await producer.add(it.topic, [partition])).toBe(0)
      await producer.send(it.topic, 'b', [partition])
      expect(await producer.end(true)).toBe(0)
      expect(await it.committed(partition)).toEqual(['b'])
    })()
  },
)

test(
  'a leader that is its own write quorum aborts a hanging transaction',
  world({ settings: UNVERIFIED, configs: { 'replication.mode': 'available' } }, async (it) => {
    const producer = await it.producer(1)
    expect(await producer.produce(it.topic, 'late')).toBe(0)
    expect(await it.committed(0)).toEqual([])
  }),
)
