// Faults that need days or restarts, after public reports on other systems. Times are scaled down.
import { expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { NO_TIMES } from '../../src/log/retention/trusted-time.ts'
import { UptimeFile } from '../../src/log/retention/uptime.ts'
import { headKey, topicPrefix } from '../../src/tier/keys.ts'
import { decodeHead } from '../../src/tier/manifest/head.ts'
import { archiveEnd } from '../../src/tier/manifest/manifest.ts'
import { Api, type TopicRef } from '../broker/requests.ts'
import { SimCluster } from '../simulator/cluster.ts'
import { TOOLS, encodeBatch } from '../simulator/records.ts'

const SETTINGS = {
  'log.retention.check.interval.ms': '1000',
  'log.cleaner.backoff.ms': '1000',
  'tier.delete.grace.ms': '2000',
  'store.url': 's3://bucket',
}
const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }

const run = (steps: (cluster: SimCluster) => Promise<void>, brokers = 1): Promise<void> =>
  SimCluster.run({ brokers, limitMs: 1e8, settings: SETTINGS }, steps)

async function restartEvery(cluster: SimCluster, periodMs: number, count: number): Promise<void> {
  for (let done = 0; done < count; done++) {
    await cluster.sleep(periodMs)
    await cluster.machine(1).stop()
    await cluster.machine(1).start()
  }
}

function archivedTo({ bucket }: SimCluster, { topicId }: TopicRef): number {
  const head = bucket.peek(headKey({ topicId, partition: 0 }))
  return head === null ? 0 : archiveEnd(decodeHead(TOOLS.crypto, head))
}

const segmentsOf = ({ bucket }: SimCluster, { topicId }: TopicRef): string[] =>
  bucket.keys(`${topicPrefix(topicId)}0/seg/`)

const startOf = ({ client }: SimCluster, topic: TopicRef): Promise<number> =>
  client.retry(() => client.offsetFrom(1, topic, 'earliest'))

test.each(['CreateTime', 'LogAppendTime'])(
  'Restarts do not postpone retention by %s on a quiet broker (etcd 9888)',
  (type) =>
    run(async (cluster) => {
      const configs = { 'retention.ms': '50000', 'message.timestamp.type': type }
      const topic = await cluster.client.createTopic('orders', { configs })
      await cluster.client.produce(topic, ['personal'])
      await restartEvery(cluster, 20_000, 2)
      expect(await startOf(cluster, topic)).toBe(0)
      await restartEvery(cluster, 20_000, 1)
      expect(await startOf(cluster, topic)).toBe(1)
    }),
)

test('The time that a quiet broker saves does not count its downtime', () =>
  run(async (cluster) => {
    const configs = { 'retention.ms': '50000' }
    const topic = await cluster.client.createTopic('orders', { configs })
    await cluster.client.produce(topic, ['personal'])
    await cluster.sleep(10_000)
    await cluster.machine(1).stop()
    await cluster.sleep(600_000)
    await cluster.machine(1).start()
    await restartEvery(cluster, 10_000, 3)
    expect(await startOf(cluster, topic)).toBe(0)
  }))

test('A stop erases the time that a broker saved while its clock was ahead', () =>
  run(async (cluster) => {
    const [machine, aheadMs] = [cluster.machine(1), 365 * 86_400_000]
    const saved = () => new UptimeFile(machine.disk).read(cluster.clock.wallMs() + 2 * aheadMs)
    machine.clock.jumpWall(aheadMs)
    const topic = await cluster.client.createTopic('orders')
    await cluster.client.produce(
      topic,
      encodeBatch([{ key: 'k', value: 'v' }], machine.clock.wallMs()),
    )
    await cluster.sleep(10_000)
    expect((await saved()).newestMs).toBeGreaterThan(cluster.clock.wallMs())
    machine.clock.jumpWall(-aheadMs)
    await machine.stop()
    expect(await saved()).toEqual(NO_TIMES)
  }))

test('Restarts do not keep a deleted value in the bucket', () =>
  run(async (cluster) => {
    const { client, clock, bucket } = cluster
    const configs = { ...TIERED, 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '30000' }
    const topic = await client.createTopic('orders', { configs })
    const put = (key: string, value: string, isTombstone = false) =>
      client.produce(topic, encodeBatch([{ key, value, isTombstone }], clock.wallMs()))
    const isKept = (): boolean =>
      segmentsOf(cluster, topic).some((key) =>
        Buffer.from(must(bucket.peek(key), 'It is listed')).includes('personal'),
      )
    await put('other', 'x'.repeat(5000))
    await put('k', 'personal')
    await cluster.until(isKept)
    await put('k', 'deleted', true)
    await restartEvery(cluster, 20_000, 4)
    expect(isKept()).toBe(false)
  }))

test('A record without a timestamp is archived after a restart (Redpanda 1702)', () =>
  run(async (cluster) => {
    const configs = { ...TIERED, 'tier.upload.max.lag.ms': '10000' }
    const topic = await cluster.client.createTopic('orders', { configs })
    await cluster.client.produce(topic, encodeBatch([{ key: 'k', value: 'v' }], -1))
    await restartEvery(cluster, 1000, 1)
    await cluster.sleep(30_000)
    expect(archivedTo(cluster, topic)).toBe(1)
  }))

test('A segment that is deleted during its upload leaves the bucket (Pulsar 16687)', () =>
  run(async (cluster) => {
    const { client } = cluster
    let uploads = 0
    cluster.machine(1).wrapStore = (store) => {
      const put = store.put.bind(store)
      store.put = async (key, ...rest) => {
        const result = await put(key, ...rest)
        if (!key.includes('/seg/')) return result
        uploads++
        await cluster.sleep(500)
        return result
      }
      return store
    }
    await restartEvery(cluster, 0, 1)
    const topic = await client.createTopic('orders', { configs: TIERED })
    for (let offset = 1; offset <= 4; offset++) {
      await client.produce(topic, ['personal'])
      await cluster.until(() => uploads === offset)
      const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset }] }]
      await client.call(1, Api.deleteRecords, 2, { timeoutMs: 5000, topics })
      await cluster.sleep(10_000)
    }
    expect(segmentsOf(cluster, topic)).toEqual([])
  }))

test.each([1000, 2 ** 31 - 5, 2 ** 31 - 6])(
  'No diskless batch overtakes a refused one, from the sequence %i (KAFKA-7692)',
  (first) =>
    run(async (cluster) => {
      const { client, clock } = cluster
      await cluster.sleep(20_000)
      const topic = await client.createTopic('orders', { configs: { 'storage.mode': 'bucket' } })
      const records = ['a', 'b', 'c'].map((value) => ({ key: 'k', value }))
      const fresh = { transactionalId: null, producerId: -1, producerEpoch: -1 }
      await client.call(1, Api.initProducerId, 4, { ...fresh, transactionTimeoutMs: 1000 })
      await cluster.sleep(4000)
      const leader = await client.leaderOf(topic)
      const sending = [0, 3, 6].map((count) => {
        const producer = {
          producerId: 7,
          producerEpoch: 0,
          baseSequence: (first + count) % 2 ** 31,
        }
        return client.produceTo(leader, topic, encodeBatch(records, clock.wallMs(), producer))
      })
      const offsets = (await Promise.all(sending)).map(({ baseOffset }) => baseOffset)
      expect(offsets).toEqual([0, 3, 6])
    }, 3),
)
