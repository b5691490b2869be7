// Rare states of diskless topics: uploads that outlast a change of route or mode, and elections
// that bring back placeholders whose packs are gone.
import assert from 'node:assert/strict'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { ORDER_PREFIX } from '../../../src/tier/keys.ts'
import { Api } from '../../broker/requests.ts'
import {
  PROMPT,
  packsOf,
  restart,
  sequenced,
  valuesOf,
  withFixture,
} from '../../services/diskless/support.ts'
import { clientNear, disturbNext, type Fixture } from '../../services/diskless/support.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { RETRIABLE, succeeded } from '../client.ts'
import { alter, type Scenarios } from '../directed/support.ts'
import { simulateBystanders } from './bystanders.ts'

const QUICK = { 'diskless.collect.interval.ms': '1000' }
const SLOW = { 'diskless.collect.interval.ms': '60000' }
const PATIENT = { timeoutMs: 30_000 }
/** The controller outlasts the loss of two replicas. */
const FIVE = { brokers: 5, settings: QUICK, replicas: [[3, 4, 5]] }
const UNCLEAN = { 'unclean.leader.election.enable': 'true' }
const AVAILABLE = { 'replication.mode': 'available' }
const COMPACTED = {
  ...PROMPT,
  'storage.mode': 'disk',
  'remote.storage.enable': 'true',
  'cleanup.policy': 'compact',
  'min.cleanable.dirty.ratio': '0.01',
}
const MAX_TIMESTAMP = -3

const send = (site: Fixture, broker: number, sequence: number) =>
  site.client.produceTo(broker, site.topic, sequenced(site, sequence), PATIENT)

async function deleteRecords({ client, topic }: Fixture, broker: number, offset: number) {
  const topics = [{ name: topic.name, partitions: [{ partitionIndex: 0, offset }] }]
  const response = await client.call(broker, Api.deleteRecords, 2, { timeoutMs: 5000, topics })
  return response.topics[0]?.partitions[0]
}

/** Once the packs are gone, leaves only the stale replica `id`. Reads and collection must go on. */
async function electStale(site: Fixture, id: number): Promise<void> {
  const { cluster, client, topic } = site
  await cluster.until(() => packsOf(site).length === 0)
  for (const other of [3, 4, 5]) cluster.machine(other).kill()
  cluster.heal()
  await cluster.machine(id).start()
  await client.produce(topic, ['new'])
  // An available topic archives only what all members have.
  await cluster.startAll()
  assert.deepEqual(await valuesOf(site), ['new'])
  assert.notDeepEqual(cluster.logged('discarded records stay lost'), [])
  await alter(cluster, topic.name, PROMPT)
  await cluster.until(() => packsOf(site).length === 0)
}

const revivesTail = (configs: Record<string, string>) => () =>
  withFixture({ ...FIVE, configs }, async (site) => {
    site.cluster.isolate([3])
    const unshared = sequenced(site, 0)
    void site.client.produceTo(3, site.topic, unshared).catch(() => null)
    await site.cluster.sleep(500)
    await electStale(site, 3)
    const { errorCode } = await site.client.produceTo(3, site.topic, unshared)
    assert.equal((await valuesOf(site)).includes('0'), errorCode === 0)
  })

/** A consumer in the zone of broker 2 must get a new record although `fault` never ends. */
const leavesStandIn = (fault: (site: Fixture) => unknown) => () =>
  withFixture({ settings: { ...SLOW, 'disk.reserve.bytes': `${64 << 20}` } }, async (site) => {
    const { cluster, client, topic } = site
    const consumer = clientNear(site, 2)
    await client.produce(topic, ['a'])
    await fault(site)
    await cluster.sleep(10_000)
    await client.produce(topic, ['b'])
    // Like a real one, it asks for metadata only after an error.
    let broker = 2
    await cluster.until(async () => {
      const page = await consumer.fetchFrom(broker, topic, 1, { maxWaitMs: 500 })
      if (page.errorCode !== 0) broker = (await consumer.describe(topic, 0, 3)).leaderId
      await cluster.sleep(200)
      return page.records.length > 0
    }, 90_000)
  })

/** A producer sends `b` to a new leader, while the old one still uploads `a`. */
const overtakes = (uploadMs: number, expected: readonly string[]) => () =>
  withFixture({ settings: SLOW }, async (site) => {
    const { cluster, client, topic } = site
    const topics = [{ name: topic.name, partitions: [{ partitionIndex: 0, replicas: [2, 1, 3] }] }]
    disturbNext(site, uploadMs)
    const first = client.produceTo(1, topic, ['a'], PATIENT)
    await cluster.sleep(100)
    succeeded(await client.call(3, Api.alterPartitionReassignments, 0, { topics }))
    await client.call(3, Api.electLeaders, 2, { topicPartitions: null, timeoutMs: 5000 })
    await cluster.until(async () => (await client.describe(topic, 0, 2)).leaderId === 2)
    succeeded(await client.produceTo(2, topic, ['b'], PATIENT))
    assert.equal((await first).errorCode === 0, expected.includes('a'))
    assert.deepEqual(await valuesOf(site), expected)
  })

/** The scenarios. */
export const DISKLESS: Scenarios = {
  'Producers keep their order and get no error while leaders move': () =>
    simulateBystanders(1, ['moves', 'moves']),

  'Only a pack that pays for its request leaves early': () =>
    withFixture({ brokers: 1, replicas: 1, settings: SLOW }, async (site) => {
      const packsInASecond = async (value: string): Promise<number> => {
        const [before, untilMs] = [packsOf(site).length, site.cluster.nowMs + 1000]
        while (site.cluster.nowMs < untilMs && packsOf(site).length < before + 8)
          await site.client.produce(site.topic, [value])
        return packsOf(site).length - before
      }
      assert.equal(await packsInASecond('x'.repeat(950_000)), 8)
      assert.ok((await packsInASecond('x')) <= 5)
    }),

  'One hung upload delays producers by two seconds': () => simulateBystanders(1, ['hungUpload']),

  'A broker without its bucket hands over, and blocks no other': () =>
    simulateBystanders(1, ['lostByController', 'lostInRestart']),

  'No leader moves while all brokers lack the bucket': () => simulateBystanders(1, ['outage']),

  'A new leader waits for the batch on the old route': overtakes(1500, ['a', 'b']),

  'A new leader does not wait for a hung upload': overtakes(6000, ['b']),

  // No metadata names broker 3 or 2 to this producer, so the leader cannot tell their order.
  'A batch that its successor has stopped waiting for fails': () =>
    withFixture({ settings: SLOW }, async (site) => {
      const producer = clientNear(site, 1)
      producer.requestTimeoutMs = 40_000
      disturbNext(site, 6000)
      const first = producer.produceTo(3, site.topic, ['a'], PATIENT)
      await site.cluster.sleep(100)
      succeeded(await producer.produceTo(2, site.topic, ['b'], PATIENT))
      assert.equal((await first).errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER)
      assert.deepEqual(await valuesOf(site), ['b'])
    }),

  'A paused leader does not append a batch behind its successor': () =>
    withFixture({ settings: SLOW }, async (site) => {
      const { cluster, client, topic } = site
      disturbNext(site, 6000)
      const first = client.produceTo(1, topic, ['a'], PATIENT)
      await cluster.sleep(100)
      cluster.machine(1).pause()
      await cluster.until(async () => (await client.describe(topic, 0, 2)).leaderId !== 1)
      succeeded(await client.produceTo((await client.describe(topic, 0, 2)).leaderId, topic, ['b']))
      // The upload ends after the broker has learned of its successor.
      cluster.machine(1).resume()
      assert.equal((await first).errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER)
      assert.deepEqual(await valuesOf(site), ['b'])
    }),

  'A consumer leaves a stand-in whose disk is full': leavesStandIn(async ({ cluster, client }) => {
    const plain = await client.createTopic('plain', { replicas: [[1, 2, 3]] })
    cluster.machine(2).disk.leaveFree(48 << 20)
    await cluster.sleep(10_000)
    // This uses up the credit of the link from the leader.
    for (let i = 0; i < 20; i++) await client.produce(plain, ['x'.repeat(1_000_000)])
  }),

  'A consumer leaves a stand-in that cannot reach the leader': leavesStandIn(({ cluster }) =>
    cluster.network.cut('b1', 'b2'),
  ),

  'A consumer leaves a stand-in that cannot reach the store': leavesStandIn(async ({ cluster }) => {
    const machine = cluster.machine(2)
    await machine.stop()
    machine.bucket = new SimBucket(cluster.scheduler, cluster.prng.fork())
    machine.bucket.faults.window('silence', cluster.nowMs)
    await machine.start()
  }),

  'A search by time needs no pack of a deleted record': () =>
    withFixture({ settings: QUICK }, async (site) => {
      const { cluster, client, topic } = site
      for (const value of 'abc') await client.produce(topic, [value])
      succeeded(await deleteRecords(site, 1, 1))
      await alter(cluster, topic.name, PROMPT)
      await cluster.until(() => packsOf(site).length === 0)
      await restart(site)
      const search = async (timestamp: number): Promise<number> => {
        const topics = [{ name: topic.name, partitions: [{ partitionIndex: 0, timestamp }] }]
        const leader = await client.leaderOf(topic)
        const response = await client.call(leader, Api.listOffsets, 7, { replicaId: -1, topics })
        return succeeded(response.topics[0]?.partitions[0]).offset
      }
      assert.deepEqual([await search(0), await search(MAX_TIMESTAMP)], [1, 2])
    }),

  'A topic that was compacted becomes diskless': () =>
    withFixture(
      { settings: { ...QUICK, 'log.cleaner.backoff.ms': '500' }, configs: COMPACTED },
      async (site) => {
        const { cluster, client, topic } = site
        const write = async (values: string): Promise<void> => {
          for (const value of values)
            await client.produce(topic, [value]).then(() => cluster.sleep(1500))
        }
        await write('aaab')
        await cluster.sleep(5000)
        await alter(cluster, topic.name, { 'cleanup.policy': 'delete', 'storage.mode': 'bucket' })
        await write('cccd')
        await cluster.until(() => packsOf(site).length === 0)
        await restart(site)
        assert.match((await valuesOf(site)).join(''), /^a+bcccd$/)
      },
    ),

  'A first batch keeps its place when its producer changes brokers during a slow upload': () =>
    withFixture({ settings: SLOW }, async (site) => {
      disturbNext(site, 9000)
      const first = send(site, 2, 0)
      await site.cluster.sleep(100)
      await site.cluster.machine(1).stop()
      disturbNext(site, 5000)
      assert(RETRIABLE.has((await send(site, 3, 1)).errorCode), 'The second batch must wait')
      succeeded(await first)
      succeeded(await send(site, 3, 1))
      assert.deepEqual(await valuesOf(site), ['0', '1'])
    }),

  'A producer with several batches in flight comes to hear of a real gap': () =>
    withFixture({ settings: SLOW }, async (site) => {
      succeeded(await send(site, 2, 0))
      disturbNext(site, 10, true)
      await site.cluster.until(async () => {
        const [first] = await Promise.all([send(site, 2, 5), send(site, 2, 6)])
        return first.errorCode === ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
      }, 10_000)
    }),

  'A failed upload fails the batches behind it': () =>
    withFixture({ settings: SLOW }, async (site) => {
      disturbNext(site, 1000, true)
      const first = site.client.produceTo(2, site.topic, ['a'])
      await site.cluster.sleep(10)
      await Promise.all([first, site.client.produceTo(2, site.topic, ['b'])])
      assert.deepEqual(await valuesOf(site), [])
    }),

  'A leader refuses the successor of a batch that it never saw': () =>
    withFixture({ settings: SLOW }, async (site) => {
      disturbNext(site, 10, true)
      await send(site, 2, 0)
      // Its broker forgets the failure during this upload.
      disturbNext(site, 5000)
      await send(site, 2, 1)
      assert.deepEqual(await valuesOf(site), [])
    }),

  'A plain batch waits for the uploads from before a change of mode': () =>
    withFixture({ settings: SLOW }, async (site) => {
      const { cluster, client, topic } = site
      const { log } = cluster.machine(1).broker
      const append = (sequence: number) =>
        log.append({ topicId: topic.topicId, partition: 0 }, sequenced(site, sequence))
      const producer = cluster.newClient('producer')
      await client.produce(topic, sequenced(site, 0))
      disturbNext(site, 3000)
      const earlier = [producer.produceTo(1, topic, ['a']), append(1)]
      await cluster.sleep(500)
      await alter(cluster, topic.name, { 'storage.mode': 'disk' })
      await cluster.sleep(500)
      await Promise.all([...earlier, producer.produceTo(1, topic, ['b']), append(2)])
      assert.match((await valuesOf(site)).join(''), /^0[1a]{2}[2b]{2}$/)
    }),

  'A sealed segment keeps its packs through a restart while the archive fails': () =>
    withFixture({ settings: QUICK, configs: PROMPT }, async (site) => {
      const { cluster, client, topic } = site
      // An order object would keep the packs too.
      for (const key of ['.seg', ORDER_PREFIX])
        for (let i = 0; i < 200; i++) cluster.bucket.faults.failNth('put', 1, 'before', key)
      await client.produce(topic, ['a'])
      await cluster.sleep(3000)
      await restart(site)
      await cluster.sleep(10_000)
      assert.equal(packsOf(site).length, 1)
    }),

  'Packs outlast a log start that only the leader has': () =>
    withFixture(FIVE, async (site) => {
      const { cluster, client, topic } = site
      await client.produce(topic, ['a'])
      for (const id of [4, 5]) cluster.machine(id).kill()
      void deleteRecords(site, 3, 1).catch(() => null)
      await cluster.sleep(10_000)
      cluster.machine(3).kill()
      await Promise.all([4, 5].map((id) => cluster.machine(id).start()))
      assert.deepEqual(await valuesOf(site), ['a'])
    }),

  'An unclean leader gets past an unshared placeholder whose pack is gone': revivesTail(UNCLEAN),

  'An available topic gets past an unshared placeholder whose pack is gone': revivesTail(AVAILABLE),

  'An unclean leader gets past deleted records whose packs are gone': () =>
    withFixture({ ...FIVE, configs: UNCLEAN }, async (site) => {
      await site.client.produce(site.topic, ['deleted'])
      await site.cluster.sleep(500)
      site.cluster.machine(5).kill()
      succeeded(await deleteRecords(site, 3, 1))
      await electStale(site, 5)
    }),

  'A new leader never skips a pack that the store has lost': () =>
    withFixture({ settings: QUICK, configs: AVAILABLE }, async (site) => {
      const { cluster, client, topic } = site
      await client.produce(topic, ['a'])
      const [key = ''] = packsOf(site)
      const bytes = cluster.bucket.peek(key) ?? new Uint8Array(0)
      cluster.bucket.lose(key)
      await client.produce(topic, ['b'])
      await restart(site)
      await alter(cluster, topic.name, PROMPT)
      await cluster.sleep(15_000)
      await cluster.bucket.connect().put(key, bytes)
      await cluster.until(() => packsOf(site).length === 0, 120_000)
      await restart(site)
      assert.deepEqual(await valuesOf(site), ['a', 'b'])
    }),
}
