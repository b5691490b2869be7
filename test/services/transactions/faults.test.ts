// Transactions through failovers, late messages and lost state, on simulated clusters.
import { describe, expect, test, vi } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { TOPIC_ROLES, TRANSACTIONS_TOPIC } from '../../../src/cluster/topic-name.ts'
import type { MarkerWrite } from '../../../src/services/transactions/broker/methods.ts'
import { Api } from '../../broker/requests.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { world } from './producer.ts'

const ALL = [0, 1, 2]
const ALONE = { brokers: 1 }

const serviceOf = (cluster: SimCluster, id: number) =>
  cluster.machine(id).broker.transactions.service()

/** Delays the markers that reach a broker until `release`, and keeps copies of them. */
async function holdMarkers(cluster: SimCluster, id: number) {
  const { markers } = await serviceOf(cluster, id)
  const write = markers.write.bind(markers)
  const { promise, resolve } = Promise.withResolvers<undefined>()
  const seen: MarkerWrite[] = []
  markers.write = (marker) => (seen.push(marker), promise.then(() => write(marker)))
  return { seen, write, release: () => resolve(undefined) }
}

describe.each([1, 2])('In version %i', (version) => {
  test(
    'a commit completes if its coordinator dies after some of the markers (KAFKA-19999)',
    world({}, async (it, cluster) => {
      const producer = await it.producer(version)
      await producer.send(it.topic, 'a', ALL)
      const coordinator = await producer.coordinator()
      const other = (coordinator % 3) + 1
      const held = await holdMarkers(cluster, other)
      expect(await producer.end(true)).toBe(0)
      await cluster.sleep(50)
      expect((await producer.describe()).transactionState).toBe('PrepareCommit')
      expect(await it.read(other - 1)).toEqual({ values: [], lag: 1 })
      expect(await it.read(coordinator - 1)).toEqual({ values: ['a'], lag: 0 })
      cluster.machine(coordinator).kill()
      await cluster.until(() => held.seen.length > 1)
      held.release()
      await producer.settled()
      await producer.send(it.topic, 'b', ALL)
      await producer.end(false)
      for (const partition of ALL) expect(await it.committed(partition)).toEqual(['a'])
    }),
  )

  test(
    'an open transaction survives the death of each broker, and a retry is stored once',
    world({}, async (it, cluster) => {
      const producer = await it.producer(version)
      for (const { id } of cluster.machines) {
        const retry = producer.ghost()
        await producer.send(it.topic, `v${id}`, ALL)
        cluster.machine(id).kill()
        expect(await retry.produce(it.topic, `v${id}`, id - 1)).toBe(0)
        await cluster.startAll()
        await cluster.sleep(3000)
      }
      await producer.end(true)
      for (const partition of ALL) expect(await it.committed(partition)).toEqual(['v1', 'v2', 'v3'])
      expect(cluster.logged('transaction.hanging')).toEqual([])
    }),
  )

  test(
    'requests get CONCURRENT_TRANSACTIONS only if the markers take more than a second [T1] [T8]',
    world(ALONE, async (it, cluster) => {
      const producer = await it.producer(version)
      await producer.send(it.topic, 'a')
      const held = await holdMarkers(cluster, 1)
      await producer.end(true)
      expect(await producer.add(it.topic)).toBe(ErrorCode.CONCURRENT_TRANSACTIONS)
      expect(await producer.ghost().init()).toBe(ErrorCode.CONCURRENT_TRANSACTIONS)
      const adding = producer.add(it.topic)
      await cluster.sleep(500)
      held.release()
      expect(await adding).toBe(0)
    }),
  )

  test(
    'a late copy of a marker does not end the next transaction',
    world(ALONE, async (it, cluster) => {
      const producer = await it.producer(version)
      const held = await holdMarkers(cluster, 1)
      held.release()
      await producer.send(it.topic, 'committed')
      await producer.end(true)
      await producer.send(it.topic, 'aborted')
      await held.write(must(held.seen[0], 'A marker was written'))
      await producer.end(false)
      expect(await it.committed()).toEqual(['committed'])
    }),
  )

  test(
    'a write is refused if the abort overtakes its verification (KAFKA-14884)',
    world(ALONE, async (it, cluster) => {
      const producer = await it.producer(version)
      await producer.add(it.topic)
      const { coordinator } = await serviceOf(cluster, 1)
      const inquire = coordinator.inquire.bind(coordinator)
      coordinator.inquire = (inquiry) => inquire(inquiry).finally(() => cluster.sleep(500))
      const writing = producer.ghost().produce(it.topic, 'late')
      await cluster.sleep(100)
      await producer.end(false)
      expect(await writing).not.toBe(0)
      expect(await it.read()).toEqual({ values: [], lag: 0 })
    }),
  )

  test(
    'a transaction commits although one of its topics was deleted',
    world({}, async (it, { client }) => {
      const doomed = await client.createTopic('doomed')
      const producer = await it.producer(version)
      await producer.send(doomed, 'a')
      await producer.send(it.topic, 'a')
      await client.call(1, Api.deleteTopics, 5, { topicNames: ['doomed'], timeoutMs: 5000 })
      expect(await producer.end(true)).toBe(0)
      await producer.settled()
      expect(await it.committed()).toEqual(['a'])
    }),
  )
})

test(
  'A producer that switches to version 2 does not write into its last transaction (KAFKA-18227)',
  world(ALONE, async (it, cluster) => {
    const producer = await it.producer(1)
    await producer.send(it.topic, 'committed')
    const held = await holdMarkers(cluster, 1)
    await producer.end(true)
    producer.version = 2
    const sending = producer.send(it.topic, 'aborted')
    await cluster.sleep(200)
    held.release()
    await sending
    await producer.end(false)
    expect(await it.committed()).toEqual(['committed'])
  }),
)

test(
  'A coordinator that returns does not act on its old state (KAFKA-18137)',
  world({}, async (it, cluster) => {
    const producer = await it.producer(1)
    await producer.send(it.topic, 'committed', ALL)
    const id = await producer.coordinator()
    const held = await holdMarkers(cluster, id)
    await producer.end(true)
    await cluster.sleep(50)
    cluster.machine(id).pause()
    cluster.shun(id)
    await cluster.sleep(4000)
    await producer.settled()
    await producer.send(it.topic, 'aborted', ALL)
    cluster.machine(id).resume()
    cluster.heal()
    await cluster.sleep(3000)
    await cluster.client.call(id, Api.electLeaders, 2, { topicPartitions: null, timeoutMs: 5000 })
    await cluster.until(async () => (await producer.coordinator()) === id)
    await cluster.sleep(500)
    held.release()
    await cluster.sleep(500)
    expect((await producer.describe()).transactionState).toBe('Ongoing')
    await producer.end(false)
    for (const partition of ALL) expect(await it.committed(partition)).toEqual(['committed'])
  }),
)

test(
  'The timeout of a transaction does not restart with a new coordinator [T14]',
  world({}, async (it, cluster) => {
    const producer = await it.producer(2, 'app', 8000)
    await producer.send(it.topic, 'a', ALL)
    const dueMs = cluster.nowMs + 8000
    await cluster.sleep(4000)
    cluster.machine(await producer.coordinator()).kill()
    for (const partition of ALL) expect(await it.committed(partition)).toEqual([])
    expect(Math.abs(cluster.nowMs - dueMs)).toBeLessThan(500)
  }),
)

test(
  'Metrics show a transaction whose markers are stuck',
  world(ALONE, async (it, cluster) => {
    const { telemetry } = cluster.machine(1)
    const gauges = (): number[] => [
      telemetry.metric('stratalog_transactions_open'),
      telemetry.metric('stratalog_transactions_overdue'),
    ]
    const producer = await it.producer(2, 'app', 1000)
    await producer.send(it.topic, 'a')
    const held = await holdMarkers(cluster, 1)
    expect(gauges()).toEqual([1, 0])
    await cluster.sleep(12_000)
    expect(gauges()).toEqual([1, 1])
    const labels = { topic: 'orders', partition: '0' }
    expect(telemetry.metric('stratalog_partition_last_stable_offset_lag', labels)).toBe(1)
    held.release()
    await producer.settled()
    expect(gauges()).toEqual([0, 0])
    expect(telemetry.metric('stratalog_transaction_timeouts_total')).toBe(1)
    expect(telemetry.metric('stratalog_transactions_total', { outcome: 'abort' })).toBe(1)
  }),
)

describe('A hanging transaction', () => {
  const settings = { 'transaction.partition.verification.enable': 'false' }

  test(
    'is aborted within seconds, while a known one stays open',
    world({ settings }, async (it, cluster) => {
      const [producer, other] = [await it.producer(1), await it.producer(1, 'other')]
      await other.send(it.topic, 'known')
      expect(await producer.produce(it.topic, 'stray', 1)).toBe(0)
      expect((await it.read(1)).lag).toBe(1)
      await cluster.sleep(2500)
      expect([(await it.read(0)).lag, await it.read(1)]).toEqual([1, { values: [], lag: 0 }])
      expect(cluster.logged('transaction.hanging')).toHaveLength(1)
    }),
  )

  test(
    'is aborted after the loss of the coordinators’ state',
    world({}, async (it, cluster) => {
      const producer = await it.producer(2)
      await producer.send(it.topic, 'a', ALL)
      const body = { topicNames: [TRANSACTIONS_TOPIC], timeoutMs: 5000 }
      // An older controller allows this.
      const isInternal = vi.spyOn(TOPIC_ROLES, 'has').mockReturnValue(false)
      await cluster.client
        .call(1, Api.deleteTopics, 5, body)
        .finally(() => isInternal.mockRestore())
      await cluster.sleep(2500)
      for (const partition of ALL) expect(await it.read(partition)).toEqual({ values: [], lag: 0 })
      expect(await producer.end(true)).toBe(ErrorCode.INVALID_PRODUCER_ID_MAPPING)
    }),
  )

  test(
    'is not assumed while a coordinator is unavailable',
    world(
      { settings: { 'transaction.state.log.replication.factor': '1' } },
      async (it, cluster) => {
        const producer = await it.producer(2)
        await producer.send(it.topic, 'a', ALL)
        cluster.machine(await producer.coordinator()).kill()
        await cluster.sleep(10_000)
        await cluster.startAll()
        expect(await producer.end(true)).toBe(0)
        for (const partition of ALL) expect(await it.committed(partition)).toEqual(['a'])
      },
    ),
  )

  test.each(['a write', 'the marker'])(
    'whose marker was lost is aborted before %s of the next one',
    (first) =>
      world(ALONE, async (it, cluster) => {
        const producer = await it.producer(2)
        await producer.send(it.topic, 'aborted')
        const { markers } = await serviceOf(cluster, 1)
        const write = markers.write.bind(markers)
        markers.write = (marker) => (marker.commit ? write(marker) : Promise.resolve(0))
        await producer.end(false)
        if (first === 'a write') await producer.send(it.topic, 'next')
        else await producer.add(it.topic)
        await producer.end(true)
        expect(await it.committed()).toEqual(first === 'a write' ? ['next'] : [])
      })(),
  )
})
