// A rebuild heals damage, can be cancelled, and is offered for the tables of older releases.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { crc32c } from '../../../src/base/crc32c.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import { EPOCHS, type Metadata } from '../../../src/services/iceberg/core/format/metadata.ts'
import {
  encodeHead,
  icebergHeadKey,
  readCommitted,
} from '../../../src/services/iceberg/core/head.ts'
import { Api } from '../../broker/requests.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { TOOLS } from '../../simulator/records.ts'
import { proto } from './columns.ts'
import { EAGER, Lake, peeking } from './lake.ts'
import { avro, serializer } from './support.ts'

async function statusOf({ client }: SimCluster): Promise<string | null> {
  const resource = {
    resourceType: 2,
    resourceName: 'clicks',
    configurationKeys: ['iceberg.status'],
  }
  const { results } = await client.call(1, Api.describeConfigs, 4, { resources: [resource] })
  return results[0]?.configs[0]?.value ?? null
}

test.each(['.parquet', '.avro', '.metadata.json', '/head'])(
  'Only a rebuild that may lose rows replaces a table with a damaged %s',
  (end) =>
    SimCluster.run({ brokers: 1 }, async (cluster) => {
      const lake = await Lake.create(cluster)
      await cluster.client.produce(lake.topic, ['a', '\0bad'])
      await (
        await lake.rebuild()
      )()
      await cluster.sleep(30_000)
      await cluster.machine(1).stop()
      const store = cluster.bucket.connect()
      for (const key of lake.keys.filter((one) => one.endsWith(end))) {
        await store.put(key, Buffer.from('damaged'))
      }
      await cluster.machine(1).start()
      await cluster.client.produce(lake.topic, ['b'])
      await cluster.sleep(30_000)
      await expect(lake.rows()).rejects.toThrow()
      const ended = await lake.rebuild()
      await cluster.sleep(10_000)
      expect(await statusOf(cluster)).toMatch(/^rebuilding: stopped.*cannot compare/)
      await lake.acceptLoss()
      await ended()
      await cluster.client.produce(lake.topic, ['c'])
      await cluster.sleep(30_000)
      expect(await lake.values()).toEqual(['a', 'b', 'c'])
      expect(await lake.rows('dead_letters')).toHaveLength(1)
      await lake.expectTidy()
    }),
)

test('A rebuild shows its progress, and leaves nothing if it is cancelled', () =>
  SimCluster.run({}, async (cluster) => {
    const lake = await Lake.create(cluster, { partitions: 2, replicas: [[1], [2]] })
    for (const partition of [0, 1]) await cluster.client.produce(lake.topic, ['a'], partition)
    await lake.caughtUp()
    const before = await lake.table()
    await cluster.machine(2).stop()
    await lake.rebuild()
    await cluster.sleep(5000)
    expect(await statusOf(cluster)).toBe('rebuilding: 1 of 2 offsets')
    await lake.alter({ 'iceberg.rebuild.id': null })
    await cluster.sleep(30_000)
    expect([await statusOf(cluster), await lake.table()]).toEqual([null, before])
    await lake.expectTidy()
  }))

test('The operator is told to rebuild a table that an older release has written', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const lake = await Lake.create(cluster)
    const record = { timestampMs: cluster.clock.wallMs(), key: null, value: null }
    await cluster.client.produce(lake.topic, buildBatch([record], {}, TOOLS))
    await lake.caughtUp()
    expect(await statusOf(cluster)).toBeNull()
    await cluster.machine(1).stop()
    const { topicId } = lake.topic
    const found = await readCommitted(peeking(lake.bucket), topicId, ['topics'])
    const { head, texts } = must(found, 'The table exists')
    const bytes = Buffer.from(JSON.stringify({ ...JSON.parse(texts[0] ?? ''), properties: {} }))
    const tables = { ...head.tables, topics: { ...head.tables.topics, crc32c: crc32c(bytes) } }
    await cluster.bucket.connect().put(tables.topics.key, bytes)
    await cluster.bucket.connect().put(icebergHeadKey(topicId), encodeHead({ ...head, tables }))
    await cluster.machine(1).start()
    await cluster.sleep(10_000)
    cluster.client.disconnect()
    expect(await statusOf(cluster)).toMatch(
      /older release.*stratalog topic rebuild-iceberg clicks$/,
    )
    expect(cluster.logged('an Iceberg table needs a rebuild')).toHaveLength(1)
    await (
      await lake.rebuild()
    )()
    expect([await statusOf(cluster), (await lake.rows()).length]).toEqual([null, 1])
  }))

test('A rebuild needs feature level 4', () =>
  SimCluster.run({ settings: { 'auto.feature.upgrade.enable': 'false' } }, async (cluster) => {
    await cluster.sleep(1000)
    const level = { name: 'stratalog.version', level: 3 }
    await cluster.machine(1).broker.member.controller.updateFeatures([level], false)
    const lake = await Lake.create(cluster, { configs: EAGER })
    expect(await lake.alter({ 'iceberg.rebuild.id': '1' })).toContain('stratalog.version 4')
  }))

test('A table asks for a rebuild while a double has files of floats', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const lake = await Lake.create(cluster)
    for (const source of [avro(['x', 'float']), avro(['x', 'double'])]) {
      expect(await statusOf(cluster)).toBeNull()
      await lake.add(serializer(await lake.register(source), source)({ x: 0.1 }))
      await cluster.sleep(2000)
    }
    expect(await statusOf(cluster)).toMatch(/^a float has become a double.*rebuild it/)
    const ended = await lake.rebuild()
    await ended()
    expect(await statusOf(cluster)).toBeNull()
  }))

test('A rebuild stops before it turns a row into a dead letter, until the loss is accepted', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const lake = await Lake.create(cluster)
    const [first, second] = [avro(['a', 'int']), avro(['a', 'long'])]
    const row = serializer(await lake.register(first), first)({ a: 1 })
    // The second schema comes late, so the number of dead letters stays the same.
    const early = serializer(2, second)({ a: 2 })
    await lake.add(Buffer.from('bad'), row, early, Buffer.from('bad'))
    await lake.register(second)
    await lake.deleteVersion(1, true)
    await cluster.machine(1).stop()
    await cluster.machine(1).start()
    const ended = await lake.rebuild()
    await cluster.sleep(5000)
    await lake.add(early)
    const status = (await statusOf(cluster)) ?? ''
    expect(status).toMatch(/^rebuilding: stopped.*offset 1 of partition 0.*names the schema 1/)
    expect((await lake.rows()).map(({ a }) => Number(a)).sort()).toEqual([1, 2])
    await lake.acceptLoss()
    await ended()
    expect((await lake.rows()).map(({ a }) => a)).toEqual([2n, 2n])
    expect([await statusOf(cluster), (await lake.rows('dead_letters')).length]).toEqual([
      'it lacks 3 records that could not be decoded, see dead_letters.clicks',
      3,
    ])
  }))

test('A rebuild stops before it loses the rows that compaction has removed', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const compacted = { 'cleanup.policy': 'compact,delete', 'max.compaction.lag.ms': '1000' }
    const lake = await Lake.create(cluster, { configs: { ...EAGER, ...compacted } })
    for (const value of ['old', 'new']) {
      const record = {
        timestampMs: cluster.clock.wallMs(),
        key: Buffer.from('k'),
        value: Buffer.from(value),
      }
      await cluster.client.produce(lake.topic, buildBatch([record], {}, TOOLS))
      await lake.caughtUp()
    }
    await cluster.until(
      async () => (await cluster.client.readAll(lake.topic)).length === 1,
      100_000,
    )
    const ended = await lake.rebuild()
    await cluster.sleep(5000)
    expect(await statusOf(cluster)).toMatch(/^rebuilding: stopped, because it would lose 1 row/)
    expect(await lake.values()).toEqual(['new', 'old'])
    await lake.acceptLoss()
    await ended()
    expect(await lake.values()).toEqual(['new'])
  }))

test('A rebuild stops before it changes a value, but takes one of a widened column', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const lake = await Lake.create(cluster)
    const decimal = (precision: number) => ({
      type: 'bytes',
      logicalType: 'decimal',
      precision,
      scale: 2,
    })
    const versionOf = (types: unknown[], unit: string) =>
      avro(['a', types[0]], ['b', types[1]], ['c', types[2]], ['unit', 'string', { default: unit }])
    await lake.register(versionOf(['int', 'float', decimal(4)], 'EUR'))
    await lake.add(Buffer.from('{"a":-1,"b":0.5,"c":-1.25}'))
    const wide = ['long', 'double', decimal(30)]
    await lake.register(versionOf(wide, 'EUR'))
    await lake.add(Buffer.from('{"a":2,"b":1.5,"c":2.5}'))
    await (
      await lake.rebuild()
    )()
    await lake.register(versionOf(wide, 'USD'))
    await lake.rebuild()
    await cluster.sleep(5000)
    expect(await statusOf(cluster)).toContain('it would change values of the column unit')
    expect(await lake.rows()).toMatchObject([{ unit: 'EUR' }, { unit: 'EUR' }])
  }))

test('A released writer fails at a fenced table before it starts a conversion', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const lake = await Lake.create(cluster)
    const epochsAfter = async (type: string): Promise<() => unknown> => {
      const schema = avro(['x', type])
      await lake.add(serializer(await lake.register(schema), schema)({ x: 1 }))
      const found = await readCommitted(peeking(lake.bucket), lake.topic.topicId, ['topics'])
      const { snapshots } = JSON.parse(found?.texts[0] ?? '') as Metadata
      return () => JSON.parse(snapshots.at(-1)?.summary[EPOCHS] ?? '') as unknown
    }
    expect(await epochsAfter('int')).not.toThrow()
    expect(await epochsAfter('float')).toThrow('upgrade')
    await epochsAfter('double')
    expect(await lake.rows()).toHaveLength(3)
  }))

/** Returns the status after a rebuild has had time to end. */
async function verdictOf(lake: Lake): Promise<string | null> {
  await lake.rebuild()
  await lake.cluster.sleep(10_000)
  return statusOf(lake.cluster)
}

const withLake = (story: (lake: Lake) => Promise<void>) =>
  SimCluster.run({ brokers: 1 }, async (cluster) => story(await Lake.create(cluster)))

const WIDE = { type: 'bytes', logicalType: 'decimal', precision: 30, scale: 0 }

test.each([
  ['the last bit of a long', { ...WIDE, precision: 18 }, '\x01AAAAAAA', '\x01AAAAAAB'],
  ['the first byte of a decimal', WIDE, 'AAAAAAAAAA', 'BAAAAAAAAA'],
])('A rebuild stops before it changes %s', (_, type, before, after) =>
  withLake(async (lake) => {
    await lake.register(avro(['x', type, { default: before }]))
    await lake.add(Buffer.from('{}'))
    await lake.register(avro(['x', type, { default: after }]))
    expect(await verdictOf(lake)).toContain('it would change values of the column x;')
  }),
)

test('A rebuild stops before it changes a column that lacks some values', () =>
  withLake(async (lake) => {
    const text = JSON.stringify({ ...WIDE, precision: 4, scale: 2 })
    const id = await lake.register({ ...avro(), text })
    await lake.add(Buffer.of(0, 0, 0, 0, id, 4, 3, 0xe8), Buffer.of(0, 0, 0, 0, id, 2, 5))
    await lake.alter({ 'schema.avro.decimal.form': 'bare' })
    expect(await verdictOf(lake)).toMatch(/^rebuilding: stopped/)
  }))

test('A rebuild stops before it gives a row a value in a new column', () =>
  withLake(async (lake) => {
    await lake.register(proto('message M { int32 a = 1; }'))
    await lake.add(Buffer.from('{"a":1}'))
    await lake.register(proto('message M { int32 a = 1; int32 b = 2; }'))
    expect(await verdictOf(lake)).toContain('it would change values of the column b;')
  }))

test('Plain JSON gets no default of a later field, at any depth', () =>
  withLake(async (lake) => {
    const inner = (...more: object[]) => [
      'null',
      { type: 'record', name: 'In', fields: [{ name: 'a', type: 'int' }, ...more] },
    ]
    await lake.register(avro(['n', inner()]))
    await lake.add(Buffer.from('{"n":{"a":1}}'))
    const before = await lake.rows()
    const longer = inner({ name: 'b', type: 'int', default: 5 })
    await lake.register(avro(['n', longer]))
    expect(await verdictOf(lake)).toBeNull()
    await lake.register(avro(['n', longer], ['unit', 'string', { default: 'EUR' }]))
    expect([await verdictOf(lake), await lake.rows()]).toEqual([null, before])
  }))
