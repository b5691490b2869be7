// Scenarios in which a stream follows a table. They use no test framework, so mutants can run them.
import assert from 'node:assert/strict'
import { must } from '../../../src/base/assert.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import { restoreTables } from '../../../src/services/iceberg/broker/restore.ts'
import { readTable } from '../../../src/services/iceberg/core/reader.ts'
import { DAY_MS } from '../../../src/services/iceberg/core/rows/day-files.ts'
import { Api } from '../../broker/requests.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { TOOLS } from '../../simulator/records.ts'
import { Follower } from './history.ts'
import { rowsOfTable } from './support.ts'

const CONFIGS = {
  'iceberg.enable': 'true',
  'iceberg.commit.interval.ms': '1000',
  'iceberg.snapshot.retention.ms': '20000',
  'remote.storage.enable': 'true',
  'tier.upload.max.lag.ms': '5000',
  'retention.ms': '-1',
}

async function begin(cluster: SimCluster, replicas = [[1]]) {
  const { client, bucket } = cluster
  const options = { configs: CONFIGS, partitions: replicas.length, replicas }
  const topic = await client.createTopic('clicks', options)
  const get = (key: string) => {
    const bytes = bucket.peek(key)
    return Promise.resolve(bytes && { bytes, token: '' })
  }
  const follower = new Follower({ get }, topic.topicId)
  const values = async (): Promise<string[]> =>
    (await rowsOfTable({ get }, topic.topicId)).map((row) => String(row['value'])).sort()
  const keys = async (): Promise<string[]> =>
    (await readTable({ get }, topic.topicId))?.files.map(({ key }) => key) ?? []
  const set = (name: string, value: string): Promise<unknown> => {
    const configs = [{ name, value, configOperation: 0 }]
    const resources = [{ resourceType: 2, resourceName: 'clicks', configs }]
    return client.call(1, Api.incrementalAlterConfigs, 1, { resources })
  }
  return { topic, follower, values, keys, set, stop: follower.keepUp(cluster) }
}

/** Merges, DeleteRecords and expiry, with an idle time that exceeds the snapshot retention. */
export const upkeep = (): Promise<void> =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const { client } = cluster
    const { topic, follower, values, stop } = await begin(cluster)
    const sent: string[] = []
    for (let round = 0; round < 10; round++) {
      // The files of a commit of over 40 days have both partition specs.
      const records = Array.from({ length: round < 5 ? 1 : 42 }, (_, day) => {
        sent.push(`${round}.${day}`)
        return { timestampMs: day * DAY_MS, key: null, value: Buffer.from(`${round}.${day}`) }
      })
      await client.produce(topic, buildBatch(records, {}, TOOLS))
      await cluster.sleep(round === 4 ? 60_000 : 1200)
    }
    const topics = [{ name: 'clicks', partitions: [{ partitionIndex: 0, offset: 3 }] }]
    await client.call(1, Api.deleteRecords, 2, { timeoutMs: 9000, topics })
    await cluster.sleep(60_000)
    await stop()
    assert.deepEqual(await values(), sent.slice(3).sort(), 'The table follows the log start')
    assert.deepEqual(follower.values, sent.sort(), 'A stream gets all rows')
  })

/** A rollback to offset 1 of a log that ends at 3. The record at 3 is new to the restored log. */
export const rollback = (): Promise<void> =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const { topic, follower, values, set, stop } = await begin(cluster)
    for (const batch of [['a', 'b'], ['c']]) await cluster.client.produce(topic, batch)
    await cluster.sleep(2000)
    await set('iceberg.commit.interval.ms', '60000')
    await cluster.client.produce(topic, ['d'])
    await cluster.sleep(15_000)
    const image = cluster.machine(1).broker.member.image()
    await cluster.machine(1).stop()
    const ports = { ...TOOLS, clock: cluster.clock, store: cluster.bucket.connect(), generation: 1 }
    await restoreTables(ports, image, () => ({ stableEnd: 1, archivedEnd: 3 }), assert.fail)
    assert.deepEqual(await values(), ['a'], 'A rollback ends at the stable offset')
    await cluster.machine(1).start()
    await cluster.sleep(10_000)
    await stop()
    assert.deepEqual(await values(), ['a', 'b', 'c', 'd'], 'The table has each record once')
    assert.deepEqual(follower.values, ['a', 'b', 'c', 'd'], 'A stream gets all rows')
  })

/** A rebuild that waits for a partition for longer than the snapshot retention. */
export const rebuild = (): Promise<void> =>
  SimCluster.run({}, async (cluster) => {
    const { client, bucket } = cluster
    const { topic, follower, values, keys, set, stop } = await begin(cluster, [[1], [2]])
    await client.produce(topic, ['a'])
    await client.produce(topic, ['b'], 1)
    await cluster.sleep(5000)
    await cluster.machine(2).stop()
    await set('iceberg.rebuild.id', '1')
    await cluster.sleep(5000)
    const written = bucket.keys().filter((key) => key.endsWith('.parquet'))
    await client.produce(topic, ['c'])
    await cluster.sleep(40_000)
    assert.deepEqual(await values(), ['a', 'b', 'c'], 'Readers go on during a rebuild')
    for (const key of written) must(bucket.peek(key), 'A snapshot of a rebuild keeps its files')
    const planned = await keys()
    await cluster.machine(2).start()
    await cluster.sleep(18_000)
    await stop()
    assert.equal(follower.restarts, 1, 'A rebuild ends')
    for (const key of planned) must(bucket.peek(key), 'A query keeps its files')
    assert.deepEqual(follower.values, ['a', 'b', 'c'], 'A stream gets all rows')
  })
