// A table from its backfill to its deletion, beside the other users of its bucket.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { icebergMark } from '../../../src/cluster/iceberg-rules.ts'
import { Settings } from '../../../src/config/settings.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import { ANY_DAY } from '../../../src/services/iceberg/core/format/manifest.ts'
import { DAY_MS } from '../../../src/services/iceberg/core/rows/day-files.ts'
import { engineUrl } from '../../../src/services/iceberg/core/writer.ts'
import { scanKeyUsage } from '../../../src/tier/encryption/key-usage.ts'
import { icebergPrefix } from '../../../src/tier/keys.ts'
import { Api } from '../../broker/requests.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { succeeded } from '../../simulator/client.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { TOOLS, encodeBatch } from '../../simulator/records.ts'
import { EAGER, Lake } from './lake.ts'
import { avro, serializer } from './support.ts'

const ALONE = { brokers: 1, settings: { 'log.retention.check.interval.ms': '1000' } }
const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }

/** Produces one record whose timestamp is `days` old. */
async function produceAged({ cluster, topic }: Lake, value: string, days: number, partition = 0) {
  const batch = encodeBatch([{ key: '', value }], cluster.clock.wallMs() - days * DAY_MS)
  await cluster.client.produce(topic, batch, partition)
}

test('The setting backfills from the archive, into one file for each day', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const configs = { ...TIERED, 'local.retention.ms': '1', 'retention.ms': '-1' }
    const lake = await Lake.create(cluster, { configs })
    for (const days of [3, 3, 2, 1, 3]) {
      await produceAged(lake, `old${days}`, days)
      await cluster.sleep(3000)
    }
    const { log } = cluster.machine(1).broker
    expect((await log.bounds({ topic: 'clicks', partition: 0 })).localStart).toBeGreaterThan(2)
    expect(lake.keys).toEqual([])
    expect(await lake.alter({ 'iceberg.enable': 'TRUE' })).toBeNull()
    await lake.caughtUp(5000)
    expect(await lake.expectLog()).toHaveLength(5)
    expect((await lake.table())?.files.map(({ rows }) => rows).sort()).toEqual([1, 1, 3])
  }))

test('A record is in the table within the interval and five seconds', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster, { configs: { 'iceberg.enable': 'true' } })
    for (const pauseMs of [2000, 0, 45_000]) {
      await cluster.sleep(pauseMs)
      await cluster.client.produce(lake.topic, ['a'])
      await lake.caughtUp(64_000)
    }
  }))

test('Small files are merged, and an idle table ends tidy and costs no request', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster)
    for (let n = 0; n < 30; n++) {
      await produceAged(lake, `today${n}`, 0)
      await produceAged(lake, `late${n}`, 2)
      await cluster.sleep(1200)
      expect((await lake.table())?.files.length ?? 0).toBeLessThanOrEqual(16)
      await lake.neededKeys()
    }
    await cluster.sleep(45_000)
    expect(await lake.expectLog()).toHaveLength(60)
    expect((await lake.table())?.files.map(({ rows }) => rows)).toContain(30)
    await lake.expectTidy()
    const keys: string[] = []
    cluster.bucket.faults.plan(({ key }) => (keys.push(key), null))
    await cluster.sleep(60_000)
    expect(keys.filter((key) => key.includes('iceberg'))).toEqual([])
  }))

test('DeleteRecords and retention remove rows and dead letters, also from the bucket', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster, { partitions: 2 })
    await cluster.client.produce(lake.topic, ['\0bad', 'a', 'b', 'c'])
    await cluster.client.produce(lake.topic, ['d'], 1)
    await lake.caughtUp()
    expect(await lake.rows('dead_letters')).toHaveLength(1)
    await lake.deleteRecords(0, 2)
    await cluster.sleep(12_000)
    expect(await lake.expectLog()).toEqual(['b', 'c', 'd'])
    expect(await lake.rows('dead_letters')).toEqual([])
    await lake.alter({ 'retention.ms': '1000' })
    await cluster.sleep(40_000)
    expect(await lake.expectLog()).toEqual([])
    expect(lake.keys.filter((key) => key.endsWith('.parquet'))).toEqual([])
  }))

test('A writer warns once of the records that were deleted before it read them', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const configs = { ...EAGER, 'iceberg.commit.interval.ms': '60000' }
    const lake = await Lake.create(cluster, { configs })
    const warnings = () => cluster.logged('records were deleted before they reached')
    await lake.add(Buffer.from('a'))
    await lake.deleteRecords(0, 1)
    await cluster.sleep(70_000)
    expect(warnings()).toEqual([])
    await cluster.client.produce(lake.topic, ['b', 'c'])
    await lake.deleteRecords(0, 3)
    await cluster.sleep(200_000)
    expect(warnings()).toHaveLength(1)
  }))

test('A query keeps its files for the snapshot retention, through merges and deletions', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const configs = { ...EAGER, 'iceberg.snapshot.retention.ms': '40000' }
    const lake = await Lake.create(cluster, { configs })
    await cluster.client.produce(lake.topic, ['a', 'b'])
    await cluster.sleep(60_000)
    const [planned, startMs] = [await lake.neededKeys(), cluster.nowMs]
    await lake.deleteRecords(0, 1)
    while (cluster.nowMs < startMs + 38_000) {
      await cluster.client.produce(lake.topic, ['c'])
      await cluster.sleep(2000)
    }
    const ofRows = planned.filter((key) => /topics.*(avro|parquet)$/.test(key))
    expect(lake.keys).toEqual(expect.arrayContaining(ofRows))
    await cluster.sleep(30_000)
    expect(lake.keys.filter((key) => ofRows.includes(key))).toEqual([])
    await lake.expectLog()
  }))

test('Deleted rows leave the bucket after a clock has run a day ahead', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster)
    for (const jumpMs of [DAY_MS, -DAY_MS]) {
      cluster.machine(1).clock.jumpWall(jumpMs)
      await cluster.client.produce(lake.topic, ['a'])
      await lake.caughtUp()
    }
    await lake.deleteRecords(0, 2)
    await cluster.sleep(45_000)
    expect(lake.keys.filter((key) => key.endsWith('.parquet'))).toEqual([])
  }))

test('Scattered timestamps share files, which are merged and follow the log start', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster, { configs: { ...EAGER, 'retention.ms': '-1' } })
    const records = Array.from({ length: 300 }, (_, at) => {
      return { timestampMs: at * DAY_MS, key: null, value: Buffer.from(`v${at}`) }
    })
    for (let round = 0; round < 2; round++) {
      await cluster.client.produce(lake.topic, buildBatch(records, {}, TOOLS))
      await lake.caughtUp()
    }
    await lake.deleteRecords(0, 100)
    await cluster.sleep(60_000)
    expect(await lake.expectLog()).toHaveLength(500)
    const files = (await lake.table())?.files ?? []
    expect(files).toHaveLength(41)
    expect(files.filter(({ day }) => day === ANY_DAY)).toMatchObject([{ rows: 460 }])
    await lake.expectTidy()
  }))

test('Added partitions join the table, and a topic of the same name starts another', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const { client } = cluster
    const { topic } = await Lake.create(cluster)
    await client.produce(topic, ['a'])
    await cluster.sleep(2000)
    const topics = [{ name: 'clicks', count: 3, assignments: null }]
    succeeded(
      (await client.call(1, Api.createPartitions, 3, { topics, timeoutMs: 9000 })).results[0],
    )
    await client.produce(topic, ['b'], 2)
    const grown = new Lake(cluster, topic, 3)
    expect(await grown.expectLog()).toEqual(['a', 'b'])
    await client.produce(topic, ['c'], 1)
    await client.call(1, Api.deleteTopics, 5, { topicNames: ['clicks'], timeoutMs: 9000 })
    const again = await Lake.create(cluster)
    await client.produce(again.topic, ['d'])
    expect(await again.expectLog()).toEqual(['d'])
    await cluster.until(() => grown.keys.length === 0)
  }))

test('A cluster needs the feature level for the setting', () =>
  SimCluster.run({ settings: { 'auto.feature.upgrade.enable': 'false' } }, async (cluster) => {
    await cluster.sleep(1000)
    await expect(Lake.create(cluster)).rejects.toMatchObject({
      code: ErrorCode.UNSUPPORTED_VERSION,
    })
    const lake = await Lake.create(cluster, { configs: {} })
    await cluster.client.produce(lake.topic, ['a'])
    expect(await lake.alter(EAGER)).toContain('Cannot give clicks an Iceberg table')
    const level = { name: 'stratalog.version', level: 3 }
    await cluster.machine(1).broker.member.controller.updateFeatures([level], false)
    expect(await lake.alter(EAGER)).toBeNull()
    expect(await lake.expectLog()).toEqual(['a'])
  }))

test('A writer that is cut off does not bring back a deleted table', () =>
  SimCluster.run({}, async (cluster) => {
    const configs = { ...EAGER, 'iceberg.commit.interval.ms': '20000' }
    const lake = await Lake.create(cluster, { configs })
    await cluster.client.produce(lake.topic, ['a'])
    await lake.caughtUp()
    await cluster.client.produce(lake.topic, ['b'])
    cluster.isolate([await cluster.client.leaderOf(lake.topic, 0)])
    await cluster.sleep(6000)
    expect(await lake.alter({ 'iceberg.enable': null })).toBeNull()
    await cluster.until(() => lake.keys.length === 0, 10_000)
    await cluster.sleep(25_000)
    cluster.heal()
    await cluster.sleep(5000)
    expect(lake.keys).toEqual([])
  }))

test('Removing the setting deletes the table, even across a crash, and it can come back', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster)
    await cluster.client.produce(lake.topic, ['a'])
    await lake.caughtUp()
    await lake.alter({ 'iceberg.enable': null })
    cluster.machine(1).kill()
    expect(lake.keys).not.toEqual([])
    await cluster.machine(1).start()
    const { member } = cluster.machine(1).broker
    await cluster.until(() => !member.image().property(icebergMark(lake.topic.topicId)))
    expect(lake.keys).toEqual([])
    cluster.client.disconnect()
    await lake.alter({ 'iceberg.enable': 'true' })
    expect(await lake.expectLog()).toEqual(['a'])
  }))

test('Deleting a topic that is not tiered deletes its table', () =>
  SimCluster.run({}, async (cluster) => {
    const lake = await Lake.create(cluster)
    await cluster.client.produce(lake.topic, ['a'])
    await lake.caughtUp()
    await cluster.client.call(1, Api.deleteTopics, 5, { topicNames: ['clicks'], timeoutMs: 9000 })
    await cluster.until(() => lake.keys.length === 0)
    const image = cluster.machine(1).broker.member.image()
    expect(image.property(icebergMark(lake.topic.topicId))).toBeUndefined()
  }))

test('A table follows the first of tier.stores, and is not mirrored', () => {
  const settings = { 'store.url': 's3://hot', 'store.mirrors': 'cold=s3://cold' }
  return SimCluster.run({ brokers: 1, start: false, settings }, async (cluster) => {
    const cold = new SimBucket(cluster.scheduler, cluster.prng.fork(), {
      traits: { url: 's3://c' },
    })
    cluster.machine(1).mirrors = { cold }
    await cluster.startAll()
    const configs = { ...EAGER, ...TIERED, 'tier.stores': 'main,cold' }
    const lake = await Lake.create(cluster, { configs })
    await cluster.client.produce(lake.topic, ['a'])
    await cluster.until(() => cold.keys().some((key) => key.endsWith('.seg')))
    expect(await lake.expectLog()).toEqual(['a'])
    expect(cold.keys().filter((key) => key.includes('iceberg'))).toEqual([])
    await lake.alter({ 'tier.stores': 'cold' })
    await cluster.until(() => lake.keys.length === 0)
    lake.bucket = cold
    expect(await lake.expectLog()).toEqual(['a'])
  })
})

test.each([1, 2, 3, 4, 5, 6])(
  'A table moves with the rows that only it has, through kills: %i',
  (seed) => {
    const settings = { 'store.url': 's3://hot', 'store.mirrors': 'cold=s3://cold' }
    return SimCluster.run({ seed, brokers: 1, start: false, settings }, async (cluster) => {
      const cold = new SimBucket(cluster.scheduler, cluster.prng.fork(), {
        traits: { url: 's3://c' },
      })
      cluster.machine(1).mirrors = { cold }
      await cluster.startAll()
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
      const aside = `${icebergPrefix(lake.topic.topicId)}aside/1/topics/a.parquet`
      await cluster.bucket.connect().put(aside, Uint8Array.of(1))
      for (const stores of ['cold,main', 'main,cold', 'cold,main']) {
        expect(await lake.alter({ 'tier.stores': stores })).toBeNull()
        await cluster.sleep(cluster.prng.between(0, 600))
        cluster.machine(1).kill()
        await cluster.machine(1).start()
        cluster.client.disconnect()
        await cluster.sleep(cluster.prng.between(0, 5000))
      }
      await cluster.sleep(60_000)
      expect(lake.keys).toEqual([])
      lake.bucket = cold
      expect([await lake.values(), lake.keys.includes(aside)]).toEqual([['new', 'old'], true])
      await lake.expectTidy()
    })
  },
)

test('A registry that starts anew gives its ids another meaning', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster)
    for (const name of ['page', 'user']) {
      const schema = avro([name, 'string'])
      expect(await lake.register(schema)).toBe(1)
      const value = serializer(1, schema)({ [name]: name })
      const record = { timestampMs: cluster.clock.wallMs(), key: null, value }
      await cluster.client.produce(lake.topic, buildBatch([record], {}, TOOLS))
      await lake.caughtUp()
      const registry = new Lake(cluster, { name: '_schemas', topicId: '' }, 1)
      await registry.alter({ 'schema.registry.enable': 'false' })
      const body = { topicNames: ['_schemas'], timeoutMs: 9000 }
      succeeded((await cluster.client.call(1, Api.deleteTopics, 5, body)).responses[0])
      // An older controller records no skip, and an import ignores it.
      await cluster.machine(1).broker.member.controller.setProperty('schemas.spent-ids', '10', null)
    }
    expect(await lake.rows()).toContainEqual(expect.objectContaining({ user: 'user' }))
  }))

test('Schemas come from the registry, and its outage makes no dead letters', () =>
  SimCluster.run({}, async (cluster) => {
    const configs = { 'cleanup.policy': 'compact', 'schema.registry.enable': 'true' }
    await cluster.client.createTopic('_schemas', { replicas: [[2]], configs })
    const lake = await Lake.create(cluster, { replicas: [[1]] })
    const schema = avro(['page', 'string'])
    const id = await lake.register(schema)
    await cluster.machine(2).stop()
    const framed = [id, 99].map((n) => serializer(n, schema)({ page: '/' }))
    const common = { timestampMs: cluster.clock.wallMs(), key: null }
    const records = [Buffer.from('text'), ...framed].map((value) => ({ ...common, value }))
    await cluster.client.produce(lake.topic, buildBatch(records, {}, TOOLS))
    await cluster.sleep(15_000)
    expect([await lake.rows(), await lake.rows('dead_letters')]).toEqual([[], []])
    await cluster.machine(2).start()
    await lake.caughtUp()
    expect(await lake.rows()).toMatchObject([{ kafka_offset: 1n, page: '/' }])
    expect(await lake.rows('dead_letters')).toMatchObject([
      { reason: expect.stringContaining('does not start with a schema id') as string },
      { reason: expect.stringContaining('names the schema 99') as string },
    ])
  }))

test('Plain JSON gets the columns of the newest version that it fits', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster)
    await lake.register(avro(['page', 'string'], ['ms', 'long']))
    await cluster.client.produce(lake.topic, ['{"page":"/a","ms":9007199254740993}'])
    await lake.caughtUp()
    await lake.register(avro(['page', 'string']))
    await cluster.client.produce(lake.topic, [
      ' {"page":"/b"}',
      '{"page":"/c","ms":3}',
      '{"page":4}',
    ])
    await lake.caughtUp()
    expect((await lake.rows()).map(({ page, ms }) => [page, ms ?? null]).sort()).toEqual([
      ['/a', 9007199254740993n],
      ['/b', null],
      ['/c', 3n],
    ])
    expect(await lake.rows('dead_letters')).toMatchObject([
      { reason: 'The field page must be a string' },
    ])
  }))

test('A damaged data file is reported and never merged, and the table goes on', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster)
    await cluster.client.produce(lake.topic, ['first'])
    await lake.caughtUp()
    const { key } = must((await lake.table())?.files[0], 'There is a file')
    cluster.bucket.flip(key)
    for (let n = 0; n < 30; n++) {
      await cluster.client.produce(lake.topic, ['more'])
      await cluster.sleep(1200)
    }
    await lake.caughtUp()
    const files = (await lake.table())?.files ?? []
    expect(files.map((file) => file.key)).toContain(key)
    expect(files.length).toBeLessThan(10)
    expect(cluster.logged(`${key} is missing or damaged`)).not.toEqual([])
  }))

test('A partition without a leader does not hold up the others', () =>
  SimCluster.run({}, async (cluster) => {
    const lake = await Lake.create(cluster, { partitions: 2, replicas: [[1], [2]] })
    await cluster.client.produce(lake.topic, ['a'], 1)
    cluster.machine(2).kill()
    await cluster.client.produce(lake.topic, ['b'])
    await cluster.until(async () => (await lake.table())?.nextOffsets[0] === 1)
    await cluster.machine(2).start()
    expect(await lake.expectLog()).toEqual(['a', 'b'])
  }))

test('Encryption stops a table, and key usage shows its plaintext', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster)
    await cluster.client.produce(lake.topic, ['a'])
    await lake.caughtUp()
    await cluster.sleep(1000)
    const before = lake.keys
    Object.assign(cluster.bucket.traits, { encryption: { activeKeyId: 'k', keyIds: ['k'] } })
    await cluster.client.produce(lake.topic, ['secret'])
    await cluster.until(() => cluster.logged('is encrypted, and engines read only').length > 0)
    expect(lake.keys).toEqual(before)
    const count = async (): Promise<number> => {
      let objects = 0
      await scanKeyUsage(cluster.bucket.connect(), () => objects++)
      return objects
    }
    const withTable = await count()
    for (const key of before) cluster.bucket.lose(key)
    expect(withTable - (await count())).toBe(before.length)
  }))

test.each([
  [{ 'encryption.key.file': 'keys' }, {}, 'would write plaintext to an encrypted bucket'],
  [{ 'encryption.key.file': 'keys', 'encryption.bucket.enable': 'false' }, {}, null],
  [{ 'remote.log.storage.system.enable': 'false' }, {}, 'needs an object store'],
  [{}, { 'cleanup.policy': 'compact' }, 'deleted values would stay'],
  [{}, { 'cleanup.policy': 'compact,delete' }, null],
])('The setting with %j and %j: %s', (broker, topic, fault) => {
  const settings = new Settings(new Map(Object.entries(broker)))
  const faults = settings.topicFaults(new Map(Object.entries({ ...EAGER, ...topic })))
  expect(faults).toEqual(fault === null ? [] : [expect.stringContaining(fault)])
})

test.each([
  ['s3://bucket/prefix', 's3://bucket/prefix'],
  ['az://account/container/prefix', 'abfss://container@account.dfs.core.windows.net/prefix'],
])('engineUrl() of %s', (url, expected) =>
  SimCluster.run({ brokers: 1, start: false, bucket: { traits: { url } } }, ({ bucket }) => {
    expect(engineUrl(bucket)).toBe(expected)
    return Promise.resolve()
  }),
)

test('Compaction leaves a record until the next commit has read it', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const configs = {
      'iceberg.enable': 'true',
      'cleanup.policy': 'compact,delete',
      'segment.ms': '1000',
    }
    const lake = await Lake.create(cluster, { configs })
    const values = ['a', 'b', 'c']
    for (const value of values) {
      await cluster.sleep(2000)
      const record = {
        timestampMs: cluster.clock.wallMs(),
        key: Buffer.from('k'),
        value: Buffer.from(value),
      }
      await cluster.client.produce(lake.topic, buildBatch([record], {}, TOOLS))
    }
    await cluster.sleep(65_000)
    expect(await lake.values()).toEqual(values)
  }))
