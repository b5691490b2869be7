// A table keeps its rows, and a query its files, when they go to another store or bucket.
import { expect, test } from 'vitest'
import { copyBucket } from '../../../src/cli/commands/tier/mirror.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { TOOLS } from '../../simulator/records.ts'
import { EAGER, Lake } from './lake.ts'

const bucketOf = ({ scheduler, prng }: SimCluster): SimBucket =>
  new SimBucket(scheduler, prng.fork(), { traits: { url: 's3://other' } })
const filesOf = (lake: Lake): string[] => lake.keys.filter((key) => key.endsWith('.parquet'))

function withStores(story: (main: Lake, cold: Lake) => Promise<void>): Promise<void> {
  const settings = { 'store.url': 's3://hot', 'store.mirrors': 'cold=s3://cold' }
  return SimCluster.run({ brokers: 1, start: false, settings }, async (cluster) => {
    const bucket = bucketOf(cluster)
    cluster.machine(1).mirrors = { cold: bucket }
    await cluster.startAll()
    const configs = { ...EAGER, 'iceberg.snapshot.retention.ms': '60000' }
    const main = await Lake.create(cluster, { configs })
    await main.add(Buffer.from('a'))
    await story(main, Object.assign(new Lake(cluster, main.topic, 1), { bucket }))
  })
}

test('A query keeps its files through a move, a restart and a move back', () =>
  withStores(async (main, cold) => {
    const { cluster } = main
    const planned = filesOf(main)
    await main.alter({ 'tier.stores': 'cold,main' })
    await cluster.sleep(5000)
    await cold.add(Buffer.from('b'))
    expect(main.keys.filter((key) => /head|hint/.test(key))).toEqual([])
    await main.alter({ 'tier.stores': 'main,cold' })
    await cluster.machine(1).stop()
    await cluster.machine(1).start()
    await cluster.sleep(30_000)
    expect(main.keys).toEqual(expect.arrayContaining(planned))
    expect([await main.values(), await cold.table()]).toEqual([['a', 'b'], null])
    await cluster.sleep(120_000)
    expect(cold.keys).toEqual([])
    await main.expectTidy()
  }))

test('Turning a table off also deletes the files that a move has left', () =>
  withStores(async (main, cold) => {
    await main.alter({ 'tier.stores': 'cold,main' })
    await main.cluster.sleep(5000)
    await main.alter({ 'iceberg.enable': 'false' })
    await main.cluster.sleep(5000)
    expect([main.keys, cold.keys]).toEqual([[], []])
  }))

test('A damaged table moves once its loss is accepted', () =>
  withStores(async (main, cold) => {
    await main.bucket.connect().delete(filesOf(main))
    await main.alter({ 'tier.stores': 'cold,main' })
    const ended = await main.rebuild()
    await main.cluster.sleep(10_000)
    expect(await cold.table()).toBeNull()
    await main.acceptLoss()
    await ended()
    expect(await cold.expectLog()).toEqual(['a'])
  }))

test('copyBucket() brings the rows that only a table has, and replaces only its own copy', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const compacted = { 'cleanup.policy': 'compact,delete', 'max.compaction.lag.ms': '1000' }
    const lake = await Lake.create(cluster, { configs: { ...EAGER, ...compacted } })
    const [{ clock, bucket: source }, target] = [cluster, bucketOf(cluster)]
    const ports = { ...TOOLS, clock, from: source.connect(), to: target.connect() }
    const copy = async (): Promise<string[]> => (await copyBucket(ports, {})).faults
    const put = async (text: string): Promise<void> => {
      const record = {
        timestampMs: clock.wallMs(),
        key: Buffer.from('k'),
        value: Buffer.from(text),
      }
      await cluster.client.produce(lake.topic, buildBatch([record], {}, TOOLS))
      await cluster.sleep(90_000)
    }
    await put('a')
    expect(await copy()).toEqual([])
    await put('b')
    expect(await cluster.client.readAll(lake.topic)).toHaveLength(1)
    await cluster.machine(1).stop()
    expect(await copy()).toEqual([])
    cluster.machine(1).bucket = lake.bucket = target
    await lake.expectTidy()
    await cluster.machine(1).start()
    await put('c')
    expect(await copy()).toEqual([expect.stringContaining('keeps its own Iceberg table')])
    expect(await lake.values()).toEqual(['a', 'b', 'c'])
    await lake.expectTidy()
  }))
