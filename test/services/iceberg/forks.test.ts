// A table follows the history that has the bucket. test/simulator/histories draws such stories.
import { expect, test } from 'vitest'
import { icebergPrefix } from '../../../src/tier/keys.ts'
import { Api } from '../../broker/requests.ts'
import { TIERED, coldCopy, withLine } from '../diskless/lines.ts'
import { configure, type Fixture } from '../diskless/support.ts'
import type { Line } from '../../simulator/histories/line.ts'
import { tableProblems } from '../../simulator/histories/services.ts'
import { Producer } from '../transactions/producer.ts'
import { EAGER } from './lake.ts'
import { peeking, rowsOfFile, rowsOfTable } from './support.ts'

const UNTIERED = { ...EAGER, 'storage.mode': 'disk' }
const LAGGING = { ...TIERED, ...EAGER, 'tier.upload.max.lag.ms': '600000' }

/** Produces each value, and gives the table time to take them. */
async function produce({ cluster }: Line, { topic }: Fixture, ...values: string[]): Promise<void> {
  for (const value of values) await cluster.client.produce(topic, [value])
  await cluster.sleep(2500)
}

/** Checks the table against the log, and returns the values that it has set aside. */
async function settle(line: Line, { cluster: { bucket }, topic }: Fixture): Promise<unknown[]> {
  await line.cluster.sleep(20_000)
  expect(await tableProblems(line, bucket, topic)).toEqual([])
  const keys = bucket.keys(`${icebergPrefix(topic.topicId)}aside/`)
  const files = keys.map((key) => rowsOfFile(bucket.peek(key) ?? new Uint8Array(0)))
  return (await Promise.all(files)).flatMap((rows) => rows.map((row) => row['value'])).sort()
}

test.each([0, 2, 3])('A snapshot gives the table its %i records in place of 2 others', (count) =>
  withLine({ configs: LAGGING }, async (line, site) => {
    await produce(line, site, 'both')
    await line.stop()
    await line.start()
    await produce(line, site, 'both')
    const copy = line.fork()
    await produce(line, site, 'other1', 'other2')
    line.kill()
    await copy.start([line])
    await produce(copy, site, ...Array.from({ length: count }, (_, at) => `own${at}`))
    expect(await settle(copy, site)).toEqual(['other1', 'other2'])
    expect(copy.cluster.logged('has records that the log has lost')).toHaveLength(1)
  }),
)

test.each([[[]], [['other']]])(
  'A table drops a transaction whose commit a snapshot lacks; later records: %j',
  (later) =>
    withLine({ configs: LAGGING }, async (line, site) => {
      await produce(line, site, 'both')
      await line.stop()
      await line.start()
      const producer = new Producer(line.cluster, 'shop', 2)
      await producer.init(10_000)
      await producer.send(site.topic, 'undone')
      await produce(line, site, 'plain')
      const copy = line.fork()
      await producer.end(true)
      await produce(line, site, ...later)
      line.kill()
      await copy.start([line])
      await produce(copy, site, 'own')
      await copy.cluster.sleep(30_000)
      const rows = await rowsOfTable(peeking(site.cluster.bucket), site.topic.topicId)
      expect(rows.map((row) => row['value']).sort()).toEqual(['both', 'own', 'plain'])
      expect(copy.cluster.logged('has records that the log has lost')).not.toEqual([])
    }),
)

test('An adoption sets aside the rows that the archive lacks, and no others', () =>
  withLine({ configs: { ...TIERED, ...EAGER } }, async (line, site) => {
    await produce(line, site, 'both')
    const backup = await coldCopy(line)
    await produce(line, site, 'archived')
    await site.cluster.sleep(5000)
    await configure(site, 'tier.upload.max.lag.ms', '600000')
    await produce(line, site, 'unarchived')
    line.kill()
    await backup.start([line])
    await backup.cluster.sleep(1000)
    expect(JSON.stringify(await backup.adopt(true))).toContain('Iceberg table of clicks')
    await backup.adopt()
    await produce(backup, site, 'own')
    expect(await settle(backup, site)).toEqual(['unarchived'])
  }))

test.each([true, false])(
  'An adoption gives a table the records that reuse its offsets and its epoch, if it was on: %s',
  (wasOn) =>
    withLine({ configs: { ...UNTIERED, 'iceberg.enable': `${wasOn}` } }, async (line, site) => {
      await produce(line, site, 'both')
      const backup = await coldCopy(line)
      await configure(site, 'iceberg.enable', 'true')
      await produce(line, site, 'other1', 'other2')
      await site.cluster.sleep(5000)
      line.kill()
      await backup.start([line])
      await produce(backup, site, 'own1', 'own2', 'own3')
      await backup.adopt()
      const { cluster } = backup
      await configure({ ...site, cluster, client: cluster.client }, 'iceberg.enable', 'true')
      expect(await settle(backup, site)).toEqual(['both', 'other1', 'other2'])
    }),
)

test('An adoption distrusts the rows of a snapshot that never wrote to the archive', () =>
  withLine({ configs: { ...TIERED, ...EAGER } }, async (line, site) => {
    await produce(line, site, 'both')
    await site.cluster.sleep(30_000)
    await line.stop()
    await line.start()
    await produce(line, site, 'both')
    const copy = line.fork()
    await produce(line, site, 'own1', 'own2')
    await site.cluster.sleep(2000)
    line.kill()
    await copy.start([line])
    await produce(copy, site, 'other1', 'other2', 'other3')
    expect(await settle(copy, site)).toEqual(['own1', 'own2'])
    copy.kill()
    await line.start([copy])
    await line.cluster.sleep(1000)
    expect((await line.adopt()).filter(({ code }) => code !== 0)).toEqual([])
    expect(await settle(line, site)).toContain('other1')
  }))

test('An adoption replaces the row of a record that a snapshot took at an archived offset', () =>
  withLine({ configs: { ...TIERED, ...EAGER } }, async (line, site) => {
    const { bucket } = site.cluster
    await produce(line, site, 'both')
    await site.cluster.sleep(30_000)
    await line.stop()
    await line.start()
    await produce(line, site, 'both')
    const copy = line.fork()
    await produce(line, site, 'other1', 'other2', 'other3')
    line.kill()
    // The copy takes a record before it can see the archive.
    bucket.faults.window('outage', line.cluster.nowMs, line.cluster.nowMs + 5000)
    await copy.start([line])
    await produce(copy, site, 'own')
    await copy.cluster.sleep(30_000)
    expect(JSON.stringify(await copy.adopt())).toContain('has other records than the bucket')
    const { client } = copy.cluster
    const topics = [{ name: site.topic.name, partitions: [{ partitionIndex: 0, offset: -1 }] }]
    await client.call(client.anyBroker(), Api.deleteRecords, 2, { topics, timeoutMs: 5000 })
    expect(JSON.stringify(await copy.adopt())).toContain('Iceberg table of clicks')
    expect(await settle(copy, site)).toContain('own')
  }))

test('A table keeps the rows that compaction has removed through a change of the leader', () => {
  const compacted = { 'cleanup.policy': 'compact,delete', 'max.compaction.lag.ms': '1000' }
  return withLine({ configs: { ...UNTIERED, ...compacted } }, async (line, site) => {
    const { cluster, client, topic } = site
    await produce(line, site, 'old')
    await line.stop()
    // The table waits, while a later epoch replaces its last record.
    cluster.bucket.faults.window('outage', cluster.nowMs, cluster.nowMs + 120_000)
    await line.start()
    // A broker of release 0.4.0 does not wait for the table.
    for (const { broker } of cluster.running) broker.partitions.policies.heldFrom = () => Infinity
    await produce(line, site, 'old', 'old')
    await cluster.until(async () => (await client.readAll(topic))[0]?.offset !== 0, 100_000)
    await cluster.sleep(200_000)
    expect(await tableProblems(line, cluster.bucket, topic)).toEqual(['has 0 old'])
  })
})

test('A copy that has lost the bucket expires no receipt', () => {
  const settings = { 'intake.check.interval.ms': '50' }
  return withLine({ configs: TIERED, settings }, async (line, { cluster }) => {
    const backup = await coldCopy(line)
    await line.writeAll()
    await cluster.bucket.connect().put('receipts/new', new Uint8Array(1))
    await backup.start([line])
    await cluster.sleep(1000)
    await backup.adopt()
    cluster.machine(1).clock.jumpWall(30 * 86_400_000)
    await cluster.sleep(5000)
    expect(cluster.bucket.keys('receipts/')).toEqual(['receipts/new'])
  })
})
