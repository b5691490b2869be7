// Compaction of a topic with an Iceberg table. The table gets every value, or its status says so.
import assert from 'node:assert/strict'
import { readTable } from '../../../src/services/iceberg/core/reader.ts'
import { Api } from '../../broker/requests.ts'
import { rowsOfTable } from '../../services/iceberg/support.ts'
import { SimCluster } from '../cluster.ts'
import { encodeBatch } from '../records.ts'
import { alter, type Scenarios } from './support.ts'

const settings = { 'log.cleaner.backoff.ms': '500' }
const COMPACTED = { 'cleanup.policy': 'compact,delete', 'max.compaction.lag.ms': '1000' }
const COMMIT_MS = 'iceberg.commit.interval.ms'
const TABLE = { 'iceberg.enable': 'true', [COMMIT_MS]: '1000' }

async function begin(cluster: SimCluster, replicas: number[][], configs: object = TABLE) {
  const { client, bucket } = cluster
  const options = { configs: { ...COMPACTED, ...configs }, partitions: replicas.length, replicas }
  const topic = await client.createTopic('clicks', options)
  const partition = replicas.length - 1
  const get = (key: string) => {
    const bytes = bucket.peek(key)
    return Promise.resolve(bytes && { bytes, token: '' })
  }
  const log = async (): Promise<string[]> =>
    (await client.readAll(topic, partition)).map(({ value }) => value)
  return {
    log,
    /** Writes each value under one key of the last partition, in a segment of its own. */
    async put(...values: string[]): Promise<void> {
      for (const value of values) {
        const batch = encodeBatch([{ key: 'k', value }], cluster.clock.wallMs())
        await client.produce(topic, batch, partition)
        await cluster.sleep(3000)
      }
    },
    async status(id: number): Promise<string> {
      const configurationKeys = ['iceberg.status']
      const resources = [{ resourceType: 2, resourceName: 'clicks', configurationKeys }]
      const { results } = await client.call(id, Api.describeConfigs, 4, { resources })
      return results[0]?.configs[0]?.value ?? ''
    },
    /** Waits until the table has read the last value, and compaction has left only that. */
    async expectRows(expected: string[]): Promise<void> {
      const rows = async (): Promise<string[]> =>
        (await rowsOfTable({ get }, topic.topicId)).map((row) => String(row['value'])).sort()
      await cluster.until(async () => (await readTable({ get }, topic.topicId)) !== null)
      await cluster.until(async () => (await rows()).at(-1) === expected.at(-1), 120_000)
      assert.deepEqual(await rows(), expected, 'The table has each value that it could read')
      await cluster.until(async () => (await log()).length === 1, 120_000)
    },
  }
}

/** The scenarios. */
export const LAKE_COMPACTION: Scenarios = {
  'No replica compacts what an Iceberg table has not read, through restarts and failovers': () =>
    SimCluster.run({ settings }, async (cluster) => {
      const tiered = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
      const replicas = [
        [1, 2, 3],
        [2, 3, 1],
      ]
      const lake = await begin(cluster, replicas, { ...TABLE, ...tiered })
      await lake.put('a', 'b')
      await lake.expectRows(['a', 'b'])
      cluster.bucket.faults.window('outage', cluster.nowMs, cluster.nowMs + 120_000)
      await lake.put('c', 'd')
      for (const id of [3, 1, 2]) {
        await cluster.machine(id).stop()
        await lake.put(`e${id}`)
        await cluster.machine(id).start()
        await cluster.sleep(20_000)
      }
      await lake.put('f')
      await lake.expectRows(['a', 'b', 'c', 'd', 'e1', 'e2', 'e3', 'f'])
      assert.equal(await lake.status(1), '')
    }),

  'An Iceberg table without a writer stops compaction, and its status says so': () =>
    SimCluster.run({ settings }, async (cluster) => {
      const lake = await begin(cluster, [[1], [2]])
      await cluster.machine(1).stop()
      await lake.put('a', 'b')
      assert.equal(await lake.status(2), 'it waits for a leader of partition 0')
      await cluster.sleep(330_000)
      assert.deepEqual(await lake.log(), ['a', 'b'])
      assert.match(await lake.status(2), /^compaction waits for it/)
      await cluster.machine(1).start()
      await lake.expectRows(['a', 'b'])
      assert.equal(await lake.status(2), '')
    }),

  'The offset of an Iceberg table does not cover records that have replaced lost ones': () =>
    SimCluster.run({ settings }, async (cluster) => {
      const replicas = [
        [1, 2],
        [2, 3],
      ]
      const lake = await begin(cluster, replicas, { ...TABLE, 'replication.mode': 'available' })
      await lake.put('a')
      await cluster.machine(3).stop()
      await lake.put('b', 'c', 'd')
      await alter(cluster, 'clicks', { [COMMIT_MS]: '3600000' })
      await cluster.sleep(10_000)
      await cluster.machine(2).stop()
      await cluster.machine(3).start()
      await lake.put('x', 'y', 'z')
      await cluster.machine(2).start()
      await cluster.sleep(20_000)
      await alter(cluster, 'clicks', { [COMMIT_MS]: '1000' })
      await lake.expectRows(['a', 'x', 'y', 'z'])
    }),

  'An Iceberg table names the records that compaction had removed before it': () =>
    SimCluster.run({ brokers: 1, settings }, async (cluster) => {
      const lake = await begin(cluster, [[1]], {})
      await lake.put('a', 'b', 'c')
      await cluster.until(async () => (await lake.log()).length === 1)
      await alter(cluster, 'clicks', TABLE)
      await lake.expectRows(['c'])
      await cluster.machine(1).stop()
      await cluster.machine(1).start()
      await cluster.sleep(10_000)
      assert.match(await lake.status(1), /compaction had removed .* offset 2 of partition 0$/)
    }),
}
