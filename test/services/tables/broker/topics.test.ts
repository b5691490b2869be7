// A table as a topic: its settings, Kafka producers, and the conversion of an existing topic.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { uncheckedMark } from '../../../../src/cluster/decide/tables.ts'
import { buildBatch } from '../../../../src/record/builder.ts'
import { ABSENT } from '../../../../src/services/tables/ports/tables.ts'
import { SimCluster } from '../../../simulator/cluster.ts'
import { alter } from '../../../simulator/directed/support.ts'
import { TOOLS, encodeBatch } from '../../../simulator/records.ts'
import { Producer } from '../../transactions/producer.ts'
import { SimTable, TABLE, bytes, withTable } from './support.ts'

const ALONE = { brokers: 1 }

test('a table refuses the settings and changes that would break it', () =>
  withTable({ cluster: ALONE }, async (table, c) => {
    const { controller } = c.machine(1).broker.member
    const refusal = async (name: string, value: string): Promise<string | null | undefined> => {
      const steps = [{ name, value, operation: 0 }]
      const changes = [{ resourceType: 2, resourceName: 'table', steps }]
      return (await controller.alterConfigs(changes, false))[0]?.message
    }
    expect(await refusal('cleanup.policy', 'compact,delete')).toContain('cleanup.policy=compact')
    expect(await refusal('replication.mode', 'available')).toContain('can lose records')
    expect(await refusal('errors.deadletterqueue.group.enable', 'true')).toContain('dead letters')
    expect(await refusal('message.timestamp.before.max.ms', '0')).toContain('its own writes')
    expect(await refusal('table.conflicts', 'siblings')).toContain('cannot change')
    expect(await refusal('table.indexes', "a:$.x'--")).toContain('a name and a JSON path')
    expect(await refusal('table.indexes', 'a:$.x,a:$.y')).toContain('twice')
    expect(await refusal('table.indexes', 'a:$.x[0].y')).toBeNull()
    const [added] = await controller.createPartitions(
      [{ name: 'table', count: 2, assignments: null }],
      false,
    )
    expect(added?.message).toContain('Cannot add partitions to the table')

    await table.put('key', 'no JSON')
    await c.machine(1).stop()
    await c.machine(1).start()
    expect(await table.get('key')).toBe('no JSON')
    expect(c.logged('rebuilding')).toEqual([])
  }))

test('a cluster needs the feature level for a table', () =>
  SimCluster.run({ settings: { 'auto.feature.upgrade.enable': 'false' } }, async (c) => {
    await c.sleep(1000)
    await expect(SimTable.create(c)).rejects.toMatchObject({ code: ErrorCode.UNSUPPORTED_VERSION })
    const level = { name: 'stratalog.version', level: 3 }
    await c.machine(1).broker.member.controller.updateFeatures([level], false)
    expect(await (await SimTable.create(c)).put('key', 'x')).toBe(0)
  }))

test('Kafka producers write to a table, and an open transaction locks its keys', () =>
  withTable({ cluster: ALONE, partitions: 2 }, async (table, c) => {
    const partition = table.partitionOf('key')
    const produce = (batch: Uint8Array, to = partition, acks = -1) =>
      c.client.produceTo(1, table.topic, batch, { partition: to, acks })
    const zipped = encodeBatch([{ key: 'key', value: 'zipped' }], c.clock.wallMs(), {
      codec: 'gzip',
    })
    const misplaced = await produce(zipped, 1 - partition)
    expect(misplaced.errorCode).toBe(ErrorCode.INVALID_RECORD)
    expect(misplaced.errorMessage).toContain('partitioner=murmur2_random')
    const withHeader = (name: string, value: string): Uint8Array => {
      const headers = [{ key: bytes(name), value: bytes(value) }]
      return buildBatch(
        [{ timestampMs: 0, key: bytes('key'), value: bytes('x'), headers }],
        {},
        TOOLS,
      )
    }
    for (const name of ['stratalog-causal', 'stratalog-expires']) {
      expect((await produce(withHeader(name, 'forged'))).errorMessage).toContain(name)
    }
    await produce(withHeader('content-type', 'text/plain\r\nset-cookie: x'))
    expect((await table.entry('key'))?.values).toEqual([{ bytes: bytes('x'), contentType: null }])
    const { baseOffset } = await produce(zipped, partition, 1)
    expect(await table.entry('key')).toMatchObject({ revision: baseOffset })

    const producer = new Producer(c, 'app', 2)
    await producer.init()
    const locked = table.partitionOf('k')
    for (const commits of [false, true]) {
      await producer.send(table.topic, 'locked', [locked])
      expect(await table.get('k', { consistency: 'any' })).toBeNull()
      expect(await table.get('key')).toBe('zipped')
      await expect(table.get('k')).rejects.toThrow('An open transaction has locked a key')
      await expect(table.put('k', 'x')).rejects.toMatchObject({ kind: 'retry' })
      // Requests of the same turn share an operation with those for the locked key.
      const near = ['n1', 'n2', 'n3', 'n4'].find((key) => table.partitionOf(key) === locked) ?? ''
      const startMs = c.clock.monotonicMs()
      const stuck = Promise.allSettled([table.get('k'), table.put('k', 'x')])
      await Promise.all([table.put(near, 'free'), table.get(near)])
      expect(c.clock.monotonicMs() - startMs).toBeLessThan(100)
      expect((await stuck).map(({ status }) => status)).toEqual(['rejected', 'rejected'])
      const waiting = commits ? table.put('k', 'x', { ifRevision: ABSENT }) : table.get('k')
      await c.sleep(500)
      await producer.end(commits)
      expect(await waiting).toBeNull()
    }
    expect(await table.get('k')).toBe('locked')
  }))

test('a compacted topic becomes a table once no key is misplaced, and a topic again', () =>
  SimCluster.run({}, async (c) => {
    const configs = { 'cleanup.policy': 'compact' }
    const table = new SimTable(c, await c.client.createTopic('old', { partitions: 2, configs }), 2)
    const keys = Array.from({ length: 2500 }, (_, i) => `key${i}`)
    for (const [partition, some] of Map.groupBy(keys, (key) => table.partitionOf(key))) {
      await c.client.produce(table.topic, some, partition)
    }
    const wrong = 1 - table.partitionOf('stray')
    await c.client.produce(table.topic, ['stray'], wrong)
    await expect(table.get('key1')).rejects.toThrow('This topic is no table')

    await alter(c, 'old', TABLE)
    await c.until(async () => 'problem' in (await table.at().describe(table.call)))
    const offset = keys.filter((key) => table.partitionOf(key) === wrong).length
    await expect(table.get('key1')).rejects.toThrow(`at offset ${offset} of partition ${wrong}`)
    expect((await table.at().describe(table.call)).problem).not.toContain('stray')
    const tombstone = [{ key: 'stray', value: '', isTombstone: true }]
    await c.client.produce(table.topic, encodeBatch(tombstone, c.clock.wallMs()), wrong)
    expect(await table.get('key2499', { via: 2 })).toBe('key2499')
    expect(await table.at(3).describe(table.call)).toMatchObject({ keys: 2500, progress: 1 })

    await alter(c, 'old', { 'table.enable': null })
    await c.until(() => c.machines.every(({ indexes }) => indexes.list().length === 0))
    await c.client.produce(table.topic, ['stray'], wrong)
    await alter(c, 'old', TABLE)
    await c.sleep(1000)
    await expect(table.get('key1')).rejects.toThrow('cannot be a table')
  }))

const COMPACTED = { configs: { 'cleanup.policy': 'compact' } }

test.each([1, 3])('topics that become tables at once are readable on %i quiet brokers', (brokers) =>
  SimCluster.run({ brokers }, async (c) => {
    const tables: SimTable[] = []
    for (let n = 0; n < 12; n++) {
      const topic = await c.client.createTopic(`t${n}`, COMPACTED)
      await c.client.produce(topic, ['k'])
      tables.push(new SimTable(c, topic, 1))
    }
    const { controller } = c.machine(1).broker.member
    const steps = [{ name: 'table.enable', value: 'true', operation: 0 }]
    await Promise.all(
      tables.map(({ topic }) =>
        controller.alterConfigs([{ resourceType: 2, resourceName: topic.name, steps }], false),
      ),
    )
    // Older brokers wait until their metadata has passed the mark.
    const image = c.machine(1).broker.member.image()
    const marks = tables.map(({ topic }) => Number(image.property(uncheckedMark(topic.topicId))))
    expect(Math.max(...marks)).toBeLessThan(image.version)
    for (const table of tables.toReversed()) expect(await table.get('k')).toBe('k')
  }),
)

test.each([1, 3])('a table whose mark lies ahead of the log is checked on %i brokers', (brokers) =>
  SimCluster.run({ brokers }, async (c) => {
    const table = new SimTable(c, await c.client.createTopic('old', COMPACTED), 1)
    await c.client.produce(table.topic, ['k'])
    await alter(c, 'old', TABLE)
    const { member } = c.machine(1).broker
    const name = uncheckedMark(table.topic.topicId)
    await member.controller.setProperty(name, member.image().property(name) ?? '', '1000000')
    expect(member.image().property(name)).toBe('1000000')
    expect(await table.get('k')).toBe('k')
    expect(member.image().property(name)).toBeUndefined()
  }),
)

test('a watch gets past the empty key of a converted topic, even if that fills a page', () =>
  SimCluster.run(ALONE, async (c) => {
    const configs = { 'cleanup.policy': 'compact', 'max.message.bytes': '5000000' }
    const topic = await c.client.createTopic('table', { partitions: 1, configs })
    for (const key of ['', 'a']) {
      const record = {
        timestampMs: c.clock.wallMs(),
        key: bytes(key),
        value: new Uint8Array(4.5e6),
      }
      await c.client.produceTo(1, topic, buildBatch([record], {}, TOOLS), { partition: 0 })
    }
    await alter(c, 'table', TABLE)
    const table = new SimTable(c, topic, 1)
    await c.client.retry(() => table.entry('a'))
    const sizes: number[] = []
    for await (const step of table.at().watch(table.call, { from: null, to: null }, null)) {
      sizes.push(...step.entries.map(({ key }) => key.length))
      if (step.isCurrent || sizes.length > 2) break
    }
    expect(sizes).toEqual([0, 1])
  }))
