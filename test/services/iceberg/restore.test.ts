// After a restore, a topic's tables have exactly the committed records of the restored log.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { icebergMark, icebergRollback } from '../../../src/cluster/iceberg-rules.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import { restoreTables } from '../../../src/services/iceberg/broker/restore.ts'
import { TABLES, readCommitted } from '../../../src/services/iceberg/core/head.ts'
import { TableWriter } from '../../../src/services/iceberg/core/writer.ts'
import { icebergPrefix } from '../../../src/tier/keys.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { TOOLS } from '../../simulator/records.ts'
import { restoreMachine } from '../../simulator/restored.ts'
import { Producer } from '../transactions/producer.ts'
import { EAGER, Lake, peeking } from './lake.ts'
import { rowsOfFile } from './support.ts'

const ALONE = { brokers: 1, settings: { 'log.retention.check.interval.ms': '1000' } }
const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
const ALL = ['a', 'archived']

async function restore(cluster: SimCluster): Promise<string> {
  const warnings = await restoreMachine(cluster)
  await cluster.machine(1).start()
  return warnings
}

/** Archives `a` and `archived`. Only the tables get `lost1`, `lost2` and a dead letter. */
async function aheadOfArchive(cluster: SimCluster, more = {}, bucket?: SimBucket): Promise<Lake> {
  const configs = { ...EAGER, ...TIERED, ...more }
  const lake = await Lake.create(cluster, { configs, partitions: 2 })
  lake.bucket = bucket ?? lake.bucket
  await cluster.client.produce(lake.topic, ALL)
  await cluster.sleep(10_000)
  await lake.alter({ 'tier.upload.max.lag.ms': '600000' })
  await cluster.sleep(3000)
  await cluster.client.produce(lake.topic, ['lost1'])
  await cluster.client.produce(lake.topic, ['lost2'], 1)
  const record = { timestampMs: cluster.clock.wallMs(), key: null, value: Uint8Array.of(255) }
  await cluster.client.produce(lake.topic, buildBatch([record], {}, TOOLS))
  await lake.caughtUp()
  await cluster.sleep(3000)
  expect(await lake.rows('dead_letters')).toHaveLength(1)
  return lake
}

async function asideOf({ bucket, keys }: Lake, table: string): Promise<unknown[]> {
  const files = keys.filter((key) => new RegExp(`/aside/\\d+/${table}/`).test(key))
  const rows = await Promise.all(
    files.map((key) => rowsOfFile(must(bucket.peek(key), 'It exists'))),
  )
  return rows.flatMap((some) => some.map((row) => row['value'])).sort()
}

async function expectHints({ bucket, topic }: Lake): Promise<void> {
  const { head } = must(await readCommitted(peeking(bucket), topic.topicId, []), 'It exists')
  for (const name of TABLES) {
    const hint = bucket.peek(`${icebergPrefix(topic.topicId)}${name}/metadata/version-hint.text`)
    expect(head.tables[name].key).toContain(`/${Buffer.from(hint ?? []).toString()}.metadata.json`)
  }
}

test('A restore keeps the table of an archived topic, which then crosses the offset gap', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster, { configs: { ...EAGER, ...TIERED } })
    await cluster.client.produce(lake.topic, ['before'])
    await cluster.sleep(10_000)
    const before = await lake.table()
    await restore(cluster)
    await cluster.client.produce(lake.topic, ['after'])
    expect(await lake.expectLog()).toEqual(['after', 'before'])
    expect((await lake.table())?.files).toContainEqual(before?.files[0])
  }))

test('A restore leaves the table of a topic without an archive alone, and starts another', () =>
  SimCluster.run(ALONE, async (cluster) => {
    await cluster.client.createTopic('archived', { configs: TIERED })
    const former = await Lake.create(cluster)
    await cluster.client.produce(former.topic, ['before'])
    await cluster.sleep(10_000)
    expect(await restore(cluster)).toContain('The Iceberg table of clicks starts empty')
    const topicId = cluster.machine(1).broker.member.image().topicByName('clicks')?.id ?? ''
    const lake = new Lake(cluster, { name: 'clicks', topicId }, 1)
    await cluster.client.produce(lake.topic, ['after'])
    expect(await lake.expectLog()).toEqual(['after'])
    expect(await former.values()).toEqual(['before'])
  }))

test('A restore moves the rows that the log has lost out of both tables', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await aheadOfArchive(cluster)
    expect(await restoreMachine(cluster)).toMatch(/clicks had 3 rows .*iceberg\/aside\/1\//)
    expect([await lake.values(), await lake.rows('dead_letters')]).toEqual([ALL, []])
    await expectHints(lake)
    await cluster.machine(1).start()
    await cluster.client.produce(lake.topic, ['after'])
    await cluster.sleep(60_000)
    expect(await lake.expectLog()).toEqual(['a', 'after', 'archived'])
    expect(cluster.logged('has records that the log has lost')).toEqual([])
    expect(await asideOf(lake, 'topics')).toEqual(['lost1', 'lost2'])
    expect(await asideOf(lake, 'dead_letters')).toHaveLength(1)
    await lake.expectTidy()
  }))

test('Rows after the stable offset leave a merged file, and the writer adds the committed ones', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster, { configs: { ...EAGER, ...TIERED } })
    await cluster.client.produce(lake.topic, ['a', 'b', 'c', 'd'])
    await cluster.sleep(10_000)
    const image = cluster.machine(1).broker.member.image()
    await cluster.machine(1).stop()
    const ports = { ...TOOLS, clock: cluster.clock, store: cluster.bucket.connect(), generation: 1 }
    const endOf = () => ({ stableEnd: 1, archivedEnd: 3 })
    expect(await restoreTables(ports, image, endOf, () => undefined)).toEqual([])
    expect([await lake.values(), await asideOf(lake, 'topics')]).toEqual([['a'], ['d']])
    await cluster.machine(1).start()
    expect(await lake.expectLog()).toEqual(['a', 'b', 'c', 'd'])
  }))

test.each(['by default', 'formerly'])(
  'A rollback sets aside all rows that it removes if the topic is compacted %s',
  (when) => {
    const policy = when === 'by default' && { 'log.cleanup.policy': 'compact,delete' }
    return SimCluster.run({ ...ALONE, settings: { ...ALONE.settings, ...policy } }, async (c) => {
      const lake = await Lake.create(c, { configs: { ...EAGER, ...TIERED } })
      await c.client.produce(lake.topic, ['a', 'b', 'c', 'd'])
      for (const value of policy ? [] : ['compact,delete', 'delete']) {
        await c.sleep(10_000)
        expect(await lake.alter({ 'cleanup.policy': value })).toBeNull()
      }
      await c.sleep(10_000)
      const image = c.machine(1).broker.member.image()
      await c.machine(1).stop()
      const ports = { ...TOOLS, clock: c.clock, store: c.bucket.connect(), generation: 1 }
      const endOf = () => ({ stableEnd: 1, archivedEnd: 3 })
      await restoreTables(ports, image, endOf, () => undefined)
      expect(await asideOf(lake, 'topics')).toEqual(['b', 'c', 'd'])
    })
  },
)

test('A restore of an earlier moment also removes the transaction that was open then', () =>
  SimCluster.run(
    { ...ALONE, settings: { 'tier.snapshot.interval.ms': '1000' } },
    async (cluster) => {
      const lake = await Lake.create(cluster, { configs: { ...EAGER, ...TIERED } })
      const producer = new Producer(cluster, 'shop', 2)
      await producer.init()
      await producer.send(lake.topic, 'open')
      await cluster.client.produce(lake.topic, ['plain'])
      await cluster.sleep(5000)
      const atMs = cluster.clock.wallMs()
      await cluster.sleep(2000)
      await producer.end(true)
      await cluster.client.produce(lake.topic, ['nonsense'])
      await cluster.sleep(10_000)
      expect(await lake.values()).toEqual(['nonsense', 'open', 'plain'])
      await restoreMachine(cluster, undefined, undefined, { atMs })
      expect(await lake.values()).toEqual([])
      await cluster.machine(1).start()
      await cluster.sleep(20_000)
      expect([await lake.expectLog(), await asideOf(lake, 'topics')]).toEqual([
        ['plain'],
        ['nonsense'],
      ])
    },
  ))

test('Deleted records return neither to the log nor to the table', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster, { configs: { ...EAGER, ...TIERED } })
    await cluster.client.produce(lake.topic, ['a', 'b', 'c'])
    await cluster.sleep(10_000)
    await lake.deleteRecords(0, 2)
    await cluster.sleep(30_000)
    await restore(cluster)
    expect(await lake.expectLog()).toEqual(['c'])
  }))

test('A restore that fails at any write can be repeated', { timeout: 60_000 }, async () => {
  for (let limit = 1, isDone = false; !isDone; limit++) {
    await SimCluster.run(ALONE, async (cluster) => {
      const lake = await aheadOfArchive(cluster)
      const store = cluster.bucket.connect()
      const put = store.put.bind(store)
      let count = 0
      store.put = (key, ...rest) =>
        key.includes('/iceberg/') && ++count >= limit
          ? Promise.reject(new OperatingError('closed', 'The restore was killed'))
          : put(key, ...rest)
      isDone = await restoreMachine(cluster, undefined, store).then(Boolean, () => false)
      expect(isDone).toBe(count < limit)
      await restoreMachine(cluster)
      expect([await lake.values(), await lake.rows('dead_letters')]).toEqual([ALL, []])
      expect(new Set(await asideOf(lake, 'topics'))).toEqual(new Set(['lost1', 'lost2']))
      await expectHints(lake)
    })
  }
})

test('A restore fences a writer that has already confirmed the old life', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const { topic } = await Lake.create(cluster, { configs: { ...EAGER, ...TIERED } })
    await cluster.client.produce(topic, ['archived'])
    await cluster.sleep(30_000)
    const store: ObjectStore = cluster.bucket.connect()
    const crypto = simCrypto(cluster.prng.fork(), TOOLS.crypto)
    const confirm = async (): Promise<void> => void (await restoreMachine(cluster))
    const { topicId } = topic
    const old = await TableWriter.open({ store, crypto, clock: cluster.clock, topicId, confirm })
    const commit = old.commit({ topics: { operation: 'append', added: [], nextOffsets: [9] } })
    await expect(commit).rejects.toMatchObject({ kind: 'fenced' })
  }))

test('A damaged table does not stop a restore, which names it', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await aheadOfArchive(cluster)
    cluster.machine(1).kill()
    cluster.bucket.lose(must(await lake.table('dead_letters'), 'It exists').files[0]?.key ?? '')
    expect(await restore(cluster)).toMatch(/clicks may have rows .* is missing or damaged/)
  }))

test('The broker rolls back a table in a store that the restore did not have', () => {
  const settings = { ...ALONE.settings, 'store.mirrors': 'cold=memory:' }
  return SimCluster.run({ ...ALONE, settings, start: false }, async (cluster) => {
    const cold = new SimBucket(cluster.scheduler, cluster.prng.fork())
    cluster.machine(1).mirrors = { cold }
    await cluster.startAll()
    const lake = await aheadOfArchive(cluster, { 'tier.stores': 'cold,main' }, cold)
    expect(await restore(cluster)).toMatch(/clicks may have rows .* not in this store/)
    await cluster.client.produce(lake.topic, ['after'])
    await cluster.sleep(30_000)
    expect(await lake.expectLog()).toEqual(['a', 'after', 'archived'])
    expect(await asideOf(lake, 'topics')).toEqual(['lost1', 'lost2'])
    const image = cluster.machine(1).broker.member.image()
    expect(image.property(icebergRollback(lake.topic.topicId))).toBeUndefined()
  })
})

test.each(['ended', 'begun'])('A restore rolls back a table whose rebuild has %s', (state) =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await aheadOfArchive(cluster)
    const headOf = async () =>
      (await readCommitted(peeking(lake.bucket), lake.topic.topicId, []))?.head
    const ended = await lake.rebuild()
    if (state === 'ended') await ended()
    else while ((await headOf())?.staged === undefined) await cluster.sleep(1)
    expect(await restoreMachine(cluster)).toMatch(/clicks had 3 rows/)
    expect([await lake.values(), (await headOf())?.staged]).toEqual([ALL, undefined])
    await cluster.machine(1).start()
    await cluster.client.produce(lake.topic, ['after'])
    await cluster.sleep(60_000)
    expect(await lake.expectLog()).toEqual(['a', 'after', 'archived'])
    await lake.expectTidy()
    await (
      await lake.rebuild()
    )()
    await cluster.sleep(60_000)
    expect(await lake.expectLog()).toEqual(['a', 'after', 'archived'])
    expect([await asideOf(lake, 'topics'), await lake.rows('dead_letters')]).toEqual([
      ['lost1', 'lost2'],
      [],
    ])
    await lake.expectTidy()
  }),
)

test('A restore that loses nothing causes no warning of a loss', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await Lake.create(cluster, { configs: { ...EAGER, ...TIERED } })
    await cluster.client.produce(lake.topic, ALL)
    await cluster.sleep(10_000)
    await restore(cluster)
    await cluster.sleep(5000)
    await cluster.client.produce(lake.topic, ['later'])
    expect(await lake.expectLog()).toEqual([...ALL, 'later'])
    expect(cluster.logged('records that the log has lost')).toEqual([])
  }))

test('A restore finds the table in its store, whatever name that store had', () =>
  SimCluster.run(ALONE, async (cluster) => {
    const lake = await aheadOfArchive(cluster)
    const { member } = cluster.machine(1).broker
    const name = icebergMark(lake.topic.topicId)
    await member.controller.setProperty(name, 'main', 'second')
    const image = member.image()
    await cluster.machine(1).stop()
    const ports = { ...TOOLS, clock: cluster.clock, store: cluster.bucket.connect(), generation: 1 }
    const ends = () => ({ stableEnd: 2, archivedEnd: 2 })
    expect(await restoreTables(ports, image, ends, () => undefined)).toMatchObject([
      { name, value: 'main' },
    ])
  }))
