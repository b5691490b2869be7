// The services that keep state of a partition forget its void records.
import { expect, test } from 'vitest'
import { SimCluster } from '../../simulator/cluster.ts'
import { EAGER, Lake } from '../iceberg/lake.ts'
import { ShareConsumer, configure, subscribe } from '../queues/consumer.ts'
import { apiOf, avro } from '../schemas/registry/support.ts'
import { SimTable } from '../tables/broker/support.ts'
import { Producer } from '../transactions/producer.ts'
import { takeBack } from './rewind-fixture.ts'

test('A table returns to its earlier values, also on a replica that was down', () =>
  SimCluster.run({}, async (c) => {
    const table = await SimTable.create(c, { replicas: [[1, 2, 3]] })
    await table.put('a', 'kept')
    await table.put('a', 'void')
    await table.put('b', 'void')
    await c.sleep(1000)
    await c.machine(3).stop()
    await takeBack(c, 'table', 1)
    expect([await table.get('a'), await table.get('b')]).toEqual(['kept', null])
    for (const key of 'xyz') await table.put(key, 'new')
    await c.startAll()
    await c.until(() => table.replica(3)?.applier.offset === 4)
    expect(await table.get('a', { via: 3, consistency: 'any' })).toBe('kept')
  }))

test('An Iceberg table loses the void rows, and those whose commit is void', () =>
  SimCluster.run({ brokers: 1 }, async (c) => {
    const lake = await Lake.create(c, { configs: EAGER, partitions: 2 })
    await c.client.produce(lake.topic, ['kept'])
    await c.client.produce(lake.topic, ['other'], 1)
    const producer = new Producer(c, 'shop', 2)
    await producer.init()
    await producer.send(lake.topic, 'open')
    await producer.end(true)
    await producer.settled()
    await c.client.produce(lake.topic, ['void'])
    await lake.caughtUp()
    expect(await lake.values()).toHaveLength(4)
    await takeBack(c, lake.topic.name, 2)
    await c.sleep(8000)
    expect(await lake.values()).toEqual(['kept', 'other'])
    expect(lake.keys.filter((key) => key.includes('/aside/'))).toEqual([])
  }))

test('A queue does not deliver the void records that it has read ahead', () =>
  SimCluster.run({ brokers: 1 }, async (c) => {
    const topic = await c.client.createTopic('jobs')
    await c.until(
      async () => (await configure(c.client, { 'share.auto.offset.reset': 'earliest' })) === 0,
    )
    await subscribe(c, topic)
    for (const value of 'abcd') await c.client.produce(topic, [value])
    const consumer = new ShareConsumer(c.client, 'a', topic)
    expect(await consumer.poll({ maxRecords: 1 })).toBe('0-0#1')
    await takeBack(c, 'jobs', 2)
    expect(await consumer.poll()).toBe('0-1#1')
  }))

test('The schema registry forgets a void schema', () =>
  SimCluster.run({ brokers: 1 }, async (c) => {
    const { schemas, partitions } = c.machine(1).broker
    const api = apiOf(schemas)
    await api('POST /subjects/kept/versions', avro([], 'Kept'))
    const end = partitions.byName('_schemas')?.leaders[0]?.offsets.logEnd ?? 0
    await api('POST /subjects/void/versions', avro([], 'Void'))
    await takeBack(c, '_schemas', end)
    expect(await api('GET /subjects')).toEqual(['kept'])
  }))
