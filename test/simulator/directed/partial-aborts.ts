// Transactions of which one partition loses or aborts its part.
import assert from 'node:assert/strict'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { CHECK_BRANCHES } from '../../../src/services/transactions/broker/methods.ts'
import { Api, type TopicRef } from '../../broker/requests.ts'
import {
  world,
  type Producer,
  type TransactionFixture,
} from '../../services/transactions/producer.ts'
import type { SimCluster } from '../cluster.ts'
import type { Scenarios } from './support.ts'

const { INVALID_TXN_STATE, PRODUCER_FENCED, TRANSACTION_ABORTABLE } = ErrorCode
const ONE_COORDINATOR = { 'transaction.state.log.replication.factor': '1' }

const serviceOf = (cluster: SimCluster, id: number) =>
  cluster.machine(id).broker.transactions.service()

/** Sends an operator's abort marker, and returns its error code. */
export async function abortByHand(
  { cluster, topic }: Pick<TransactionFixture, 'cluster' | 'topic'>,
  { session }: Producer,
  partition: number,
): Promise<number | undefined> {
  const topics = [{ name: topic.name, partitionIndexes: [partition] }]
  const markers = [{ ...session, transactionResult: false, coordinatorEpoch: 0, topics }]
  const leader = await cluster.client.leaderOf(topic, partition)
  const response = await cluster.client.call(leader, Api.writeTxnMarkers, 1, { markers })
  return response.markers[0]?.topics[0]?.partitions[0]?.errorCode
}

/** Keeps the coordinators' markers from reaching a broker's current process. */
async function blockMarkers(cluster: SimCluster, id: number): Promise<() => void> {
  const { markers } = await serviceOf(cluster, id)
  const write = markers.write.bind(markers)
  markers.write = (marker) =>
    marker.stamp === Infinity ? write(marker) : Promise.resolve(ErrorCode.REQUEST_TIMED_OUT)
  return () => void (markers.write = write)
}

async function expectAborted(it: TransactionFixture, producer: Producer): Promise<void> {
  const code = await producer.end(true)
  const codes: number[] = [PRODUCER_FENCED, TRANSACTION_ABORTABLE, INVALID_TXN_STATE]
  assert.ok(codes.includes(code), `The commit got ${code}`)
  for (const partition of [0, 1, 2]) assert.deepEqual(await it.committed(partition), [])
}

/** Writes to a topic whose only fresh copy is then lost, and to `orders`. */
async function loseRecords(
  it: TransactionFixture,
  producer: Producer,
  mode: string,
): Promise<TopicRef> {
  const { cluster } = it
  const leader = ((await producer.coordinator()) % 3) + 1
  const follower = (leader % 3) + 1
  const configs =
    mode === 'available'
      ? { 'replication.mode': mode }
      : { 'unclean.leader.election.enable': 'true' }
  const replicas = [[leader, follower]]
  const lossy = await cluster.client.createTopic('lossy', { replicas, configs })
  await producer.send(it.topic, 'kept')
  await producer.add(lossy)
  await cluster.sleep(1000)
  if (mode === 'available')
    cluster.network.cut(cluster.machine(leader).host, cluster.machine(follower).host, true)
  else {
    cluster.machine(follower).kill()
    await cluster.sleep(3000)
  }
  await producer.send(lossy, 'lost')
  cluster.machine(leader).kill()
  cluster.machine(leader).wipe()
  cluster.heal()
  await cluster.startAll()
  await cluster.sleep(8000)
  assert.deepEqual(await cluster.client.readAll(lossy), [])
  return lossy
}

const inVersion = (version: number): Scenarios => ({
  [`A commit fails after an operator has aborted a part, in version ${version}`]: world(
    {},
    async (it) => {
      const producer = await it.producer(version)
      await producer.send(it.topic, 'a', [0, 1, 2])
      assert.equal(await abortByHand(it, producer, 1), 0)
      await expectAborted(it, producer)
    },
  ),

  [`A commit fails after an abort that its coordinator has missed, in version ${version}`]: world(
    { settings: ONE_COORDINATOR },
    async (it, cluster) => {
      const producer = await it.producer(version)
      await producer.send(it.topic, 'a', [0, 1, 2])
      const coordinator = await producer.coordinator()
      cluster.machine(coordinator).kill()
      await cluster.sleep(1000)
      assert.equal(await abortByHand(it, producer, coordinator % 3), 0)
      await cluster.startAll()
      await expectAborted(it, producer)
      assert.equal(cluster.logged('transaction.incomplete').length, 1)
      if (version === 1) return
      assert.equal(await producer.end(false), 0)
      await producer.send(it.topic, 'b', [0, 1, 2])
      assert.equal(await producer.end(true), 0)
      assert.deepEqual(await it.committed(coordinator % 3), ['b'])
    },
  ),

  [`A commit that a new producer overtakes reports no loss, in version ${version}`]: world(
    {},
    async (it, cluster) => {
      const producer = await it.producer(version)
      await producer.send(it.topic, 'a', [0, 1, 2])
      const { peers } = cluster.machine(await producer.coordinator()).broker.member
      const call = peers.tryCall.bind(peers)
      peers.tryCall = async (method, ...rest) => {
        if (Object.is(method, CHECK_BRANCHES)) await cluster.sleep(1000)
        return call(method, ...rest)
      }
      const commit = producer.end(true)
      await cluster.sleep(100)
      await it.producer(version)
      assert.equal(await commit, PRODUCER_FENCED)
      assert.deepEqual(cluster.logged('transaction.incomplete'), [])
    },
  ),

  [`A commit fails after the loss of all its records in a partition, in version ${version}`]: world(
    {},
    async (it) => {
      const producer = await it.producer(version)
      await loseRecords(it, producer, 'unclean')
      await expectAborted(it, producer)
    },
  ),

  [`A forced abort of a committed part is reported, in version ${version}`]: world(
    { settings: ONE_COORDINATOR },
    async (it, cluster) => {
      const producer = await it.producer(version)
      await producer.send(it.topic, 'a', [0, 1, 2])
      const coordinator = await producer.coordinator()
      const unblock = await blockMarkers(cluster, (coordinator % 3) + 1)
      assert.equal(await producer.end(true), 0)
      cluster.machine(coordinator).kill()
      await cluster.sleep(1000)
      assert.equal(await abortByHand(it, producer, coordinator % 3), 0)
      unblock()
      await cluster.startAll()
      await producer.settled()
      assert.equal(cluster.logged('transaction.torn').length, 1)
    },
  ),
})

/** All brokers lose power right after a commit, with and without its markers. */
const powerCut = (brokers: number, level: string): Scenarios => ({
  [`A transaction survives a power cut of ${brokers} brokers with ack.after=${level}`]: world(
    { brokers, configs: { 'ack.after': level } },
    async (it, cluster) => {
      const durable = await cluster.client.createTopic('durable')
      const producer = await it.producer(1)
      const values: string[] = []
      for (const blocks of [true, false]) {
        values.push(`v${values.length}`)
        await producer.send(durable, values.at(-1) ?? '')
        await producer.send(it.topic, values.at(-1) ?? '')
        if (blocks) for (const { id } of cluster.machines) await blockMarkers(cluster, id)
        assert.equal(await producer.end(true), 0)
        if (!blocks) await producer.settled()
        for (const machine of cluster.machines) machine.powerCut()
        await cluster.startAll()
        await producer.settled()
        assert.deepEqual(await it.committed(0, durable), values)
        assert.deepEqual(await it.committed(), values)
        assert.deepEqual(cluster.logged('aborted at an offset gap'), [])
        assert.deepEqual(cluster.logged('transaction.hanging'), [])
      }
    },
  ),
})

export const PARTIAL_ABORTS: Scenarios = {
  ...inVersion(1),
  ...inVersion(2),
  ...powerCut(1, 'memory'),
  ...powerCut(1, 'write'),
  ...powerCut(3, 'memory'),
  ...powerCut(3, 'write'),

  'An operator cannot abort a part of a committed transaction': world({}, async (it, cluster) => {
    const producer = await it.producer(1)
    await producer.send(it.topic, 'a', [0, 1])
    const unblock = await blockMarkers(cluster, 2)
    assert.equal(await producer.end(true), 0)
    assert.equal(await abortByHand(it, producer, 1), INVALID_TXN_STATE)
    unblock()
    assert.deepEqual(await it.committed(1), ['a'])
  }),

  'A commit fails after its stray write was aborted as hanging': world(
    { settings: { 'transaction.partition.verification.enable': 'false' } },
    async (it, cluster) => {
      const producer = await it.producer(1)
      await producer.send(it.topic, 'added')
      assert.equal(await producer.produce(it.topic, 'stray', 1), 0)
      await cluster.sleep(3000)
      await expectAborted(it, producer)
    },
  ),

  'A commit fails after a failover of an available topic': world({}, async (it, cluster) => {
    const producer = await it.producer(1)
    await loseRecords(it, producer, 'available')
    await expectAborted(it, producer)
    assert.equal(cluster.logged('transaction.unprotected').length, 1)
  }),

  'A producer cannot continue a transaction whose first records are lost': world({}, async (it) => {
    const producer = await it.producer(1)
    const lossy = await loseRecords(it, producer, 'unclean')
    await it.cluster.sleep(3000)
    assert.equal(await producer.produce(lossy, 'rest'), ErrorCode.UNKNOWN_PRODUCER_ID)
  }),

  'A commit waits for an unavailable partition': world({}, async (it, cluster) => {
    const producer = await it.producer(2)
    const victim = ((await producer.coordinator()) % 3) + 1
    const single = await cluster.client.createTopic('single', { replicas: [[victim]] })
    await producer.send(single, 'a')
    cluster.machine(victim).kill()
    const ending = producer.end(true)
    await cluster.sleep(5000)
    assert.equal((await producer.describe()).transactionState, 'Ongoing')
    await cluster.startAll()
    assert.equal(await ending, 0)
    assert.deepEqual(await it.committed(0, single), ['a'])
  }),
}
