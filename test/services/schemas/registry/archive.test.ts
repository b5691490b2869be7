// No record reaches a store before its schema, or else the log and the restore say so.
import { expect, test } from 'vitest'
import { headKey } from '../../../../src/tier/keys.ts'
import { decodeHead } from '../../../../src/tier/manifest/head.ts'
import { archiveEnd } from '../../../../src/tier/manifest/manifest.ts'
import type { TopicRef } from '../../../broker/requests.ts'
import { SimBucket } from '../../../sim/object-store.ts'
import { SimCluster, formatLine } from '../../../simulator/cluster.ts'
import { alter } from '../../../simulator/directed/support.ts'
import { TOOLS } from '../../../simulator/records.ts'
import { restoreMachine } from '../../../simulator/restored.ts'
import { apiOf, avro, purge, type Api } from './support.ts'

const FAST = { 'tier.check.interval.ms': '100' }
const STORE = { ...FAST, 'store.url': 's3://bucket' }
const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
const REGISTRY = { 'cleanup.policy': 'compact', 'schema.registry.enable': 'true' }
const UNSAFE = 'records are archived without their schemas'

const at = (c: SimCluster, id = 1): Api => apiOf(c.machine(id).broker.schemas)

function archived(c: SimCluster, { topicId }: TopicRef, end: number, bucket = c.bucket) {
  const hasEnd = (): boolean => {
    const head = bucket.peek(headKey({ topicId, partition: 0 }))
    return head !== null && archiveEnd(decodeHead(TOOLS.crypto, head)) >= end
  }
  return c.until(hasEnd, 200_000)
}

/** Writes a schema and then a record, and loses all disks as soon as `bucket` has the record. */
async function expectSchema(c: SimCluster, topic: TopicRef, bucket = c.bucket): Promise<void> {
  const { id } = await at(c)('POST /subjects/orders-value/versions', avro([], 'Order'))
  await archived(c, topic, (await c.client.produce(topic, ['order'])) + 1, bucket)
  for (const machine of c.machines) machine.wipe()
  const machine = c.addMachine()
  expect(await restoreMachine(c, machine, bucket.connect())).not.toContain('schemas')
  machine.mirrors = bucket === c.bucket ? {} : { cold: bucket }
  await machine.start()
  expect(await at(c, machine.id)(`GET /schemas/ids/${id}`)).toMatchObject(avro([], 'Order'))
  expect(c.logged(UNSAFE)).toEqual([])
}

async function orders(c: SimCluster, more = {}): Promise<TopicRef> {
  const configs = { ...TIERED, ...more }
  const topic = await c.client.createTopic('orders', { replicas: [[1]], configs })
  await c.sleep(5000)
  return topic
}

test("A record waits for its schema on another broker, whatever the registry's upload lag", () =>
  SimCluster.run({ settings: STORE }, async (c) => {
    const configs = { ...REGISTRY, ...TIERED, 'tier.upload.max.lag.ms': '600000' }
    await c.client.createTopic('_schemas', { replicas: [[2]], configs })
    await expectSchema(c, await orders(c))
  }))

test('A record waits for the first schema of a broker without store.url', () =>
  SimCluster.run({ brokers: 1, settings: FAST }, async (c) => expectSchema(c, await orders(c))))

test('A topic that has stopped uploading does not wait for schemas', () =>
  SimCluster.run({ brokers: 1, settings: FAST }, async (c) => {
    const topic = await orders(c, { 'local.retention.ms': '1' })
    for (const end of [1, 2, 3]) {
      await c.client.produce(topic, ['order'])
      await archived(c, topic, end)
    }
    await c.sleep(600_000)
    await alter(c, 'orders', { 'remote.storage.enable': 'false' })
    await c.client.produce(topic, ['order'])
    await at(c)('POST /subjects/orders-value/versions', avro([], 'Order'))
    await c.machine(1).stop()
    await c.machine(1).start()
    await c.sleep(10_000)
    const registry = c.machine(1).broker.member.image().topicByName('_schemas')
    expect(registry?.configs.has('remote.storage.enable')).toBe(false)
  }))

test("A record waits for a snapshot that has the registry's topic", () =>
  SimCluster.run({ brokers: 1, settings: STORE, start: false }, async (c) => {
    c.machine(1).wrapStore = (store) => {
      const put = store.put.bind(store)
      store.put = (key, ...rest) =>
        c.sleep(key.startsWith('meta/') ? 4000 : 0).then(() => put(key, ...rest))
      return store
    }
    await c.startAll()
    const topic = await orders(c)
    await c.sleep(10_000)
    await expectSchema(c, topic)
  }))

test.each(['main,cold', 'cold'])('Schemas precede the records in each of the stores %s', (list) => {
  const settings = { ...STORE, 'store.mirrors': 'cold=memory:' }
  return SimCluster.run({ brokers: 1, settings, start: false }, async (c) => {
    const cold = new SimBucket(c.scheduler, c.prng.fork())
    c.machine(1).mirrors = { cold }
    await c.startAll()
    await expectSchema(c, await orders(c, { 'tier.stores': list }), cold)
  })
})

test('A registry without a leader holds records back only once, and the log says so', () =>
  SimCluster.run({ settings: { ...STORE, 'offsets.topic.replication.factor': '1' } }, async (c) => {
    await c.client.createTopic('_schemas', { replicas: [[2]], configs: { ...REGISTRY, ...TIERED } })
    const topic = await orders(c)
    await c.machine(2).stop()
    await archived(c, topic, (await c.client.produce(topic, ['a'])) + 1)
    const startMs = c.clock.monotonicMs()
    await archived(c, topic, (await c.client.produce(topic, ['b'])) + 1)
    expect(c.clock.monotonicMs() - startMs).toBeLessThan(2000)
    expect(c.logged(UNSAFE)).toHaveLength(1)
    await c.machine(2).start()
    await c.until(() => c.logged('schemas are archived again').length > 0)
  }))

test('A restore names the topics whose schemas an operator has kept out of the bucket', () =>
  SimCluster.run({ brokers: 1, settings: STORE }, async (c) => {
    const configs = { ...REGISTRY, 'remote.storage.enable': 'false' }
    await c.client.createTopic('_schemas', { configs })
    await c.client.createTopic('local')
    const topic = await orders(c)
    await at(c)('POST /subjects/orders-value/versions', avro())
    await archived(c, topic, (await c.client.produce(topic, ['a'])) + 1)
    expect(c.logs.map(formatLine).join()).toContain('remote.storage.enable=true')
    expect(await restoreMachine(c)).toMatch(/_schemas was not archived .*: orders$/m)
  }))

test('A restore of an earlier moment names the schemas that were deleted since', () =>
  SimCluster.run(
    { brokers: 1, settings: { ...STORE, 'tier.snapshot.interval.ms': '1000' } },
    async (c) => {
      await c.client.produce(await orders(c), ['order'])
      for (const name of 'abc') await at(c)(`POST /subjects/${name}/versions`, avro([], name))
      await at(c)('POST /subjects/:.eu:b/versions', avro())
      await purge(at(c), 'a')
      await c.sleep(1000)
      const atMs = c.clock.wallMs()
      await c.sleep(1000)
      await purge(at(c), ':.eu:b')
      await purge(at(c), 'b')
      await c.sleep(5000)
      const warnings = await restoreMachine(c, undefined, undefined, { atMs })
      expect(warnings).toMatch(
        /deleted permanently .*: id 1 in \.eu \(version 1 of :\.eu:b\), id 2 \(version 1 of b\)$/m,
      )
    },
  ))
