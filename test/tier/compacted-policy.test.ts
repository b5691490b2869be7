// Tests archives whose topic changes its cleanup policy, also after segments have left the disks.
import { expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { readCopy } from '../../src/replication/repair/copies.ts'
import { archiveEnd } from '../../src/tier/manifest/manifest.ts'
import { scenario } from '../replication/scenario.ts'
import { elect, logOf } from '../replication/segment-damage.ts'
import { COMPACTED, Model, SETTINGS, TIERED } from '../replication/transactions/model.ts'
import { alter } from '../simulator/directed/support.ts'

const settings = { ...SETTINGS, 'tier.check.interval.ms': '500', 'tier.delete.grace.ms': '1000' }

const archived = (model: Model, end: number): Promise<void> =>
  model.it.cluster.until(() => model.manifest !== null && archiveEnd(model.manifest) >= end)

/** Archives some segments, and compacts the topic once they have left all disks. */
async function evict(model: Model): Promise<void> {
  const { cluster, topic, metadata } = model.it
  await model.fill(4)
  await cluster.until(() => metadata.copyset.every((id) => logOf(model.it, id).localStart >= 10))
  await alter(cluster, topic.name, { ...COMPACTED, 'local.retention.bytes': null })
}

test.each([
  ['is no longer compacted', false, 'delete'],
  ['was compacted after an eviction', true, 'compact'],
])('A leader that never had an aborted record hides it in a topic that %s', (_, evicts, policy) =>
  scenario(
    {
      settings: (id) => ({ ...settings, 'log.cleaner.enable': String(id === 3) }),
      configs: evicts ? TIERED : { ...COMPACTED, 'remote.storage.enable': 'true' },
      replicas: [2, 1, 3],
    },
    async (it, cluster) => {
      const model = new Model(it)
      model.isCompacted = true
      const change = (values: Record<string, string | null>) =>
        alter(cluster, it.topic.name, values)
      await (evicts ? evict(model) : model.write(-1))
      await cluster.machine(2).stop()
      await cluster.until(() => it.metadata.leader === 1)
      // The archive gets the record, but not its marker.
      await model.write(7)
      await model.write(-1)
      logOf(it, 1).roll()
      const marker = await model.end(7, 'aborted')
      await archived(model, marker)
      await change({ 'remote.log.copy.disable': 'true', 'delete.retention.ms': '600000' })
      await model.fill(2)
      await cluster.until(() => logOf(it, 3).purgeOffset.cleanedTo > marker)
      await cluster.machine(1).stop()
      await cluster.machine(2).start()
      await it.caughtUp(2)
      await elect(it)
      await cluster.until(() => it.metadata.leader === 2)
      await change({ 'remote.log.copy.disable': 'false', 'cleanup.policy': policy })
      await archived(model, marker + 1)
      await model.checkBucket()
    },
  )(),
)

test(
  'A leader reads past archived offsets that another has compacted, up to its own disk',
  scenario(
    {
      settings: (id) => ({ ...settings, 'log.local.retention.bytes': id === 2 ? '1' : '-2' }),
      configs: { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' },
      replicas: [2, 1, 3],
    },
    async (it, cluster) => {
      const model = new Model(it)
      await model.write(-1, 'first')
      await model.fill(4, 'hot')
      await cluster.until(() => logOf(it, 2).localStart >= 10)
      await cluster.machine(2).stop()
      await cluster.until(() => it.metadata.leader === 1)
      await alter(cluster, it.topic.name, { ...COMPACTED, 'max.compaction.lag.ms': '3000' })
      await model.fill(4, 'hot')
      await model.write(-1, 'last')
      await cluster.sleep(30_000)
      await cluster.machine(2).start()
      await it.caughtUp(2)
      await elect(it)
      await cluster.until(() => it.metadata.leader === 2)
      const keys = (await cluster.client.readAll(it.topic)).map(({ key }) => key)
      expect([keys[0], keys.at(-1)]).toEqual(['first', 'last'])
    },
  ),
)

test(
  'A topic that is compacted after an eviction still clears its later values from the bucket',
  scenario({ brokers: 1, replicas: [1], settings, configs: TIERED }, async (it, cluster) => {
    const model = new Model(it)
    model.isCompacted = true
    const holds = (text: string): boolean =>
      [...cluster.bucket.snapshot().values()].some((object) => Buffer.from(object).includes(text))
    await evict(model)
    await alter(cluster, it.topic.name, { 'max.compaction.lag.ms': '3000' })
    await model.fill(2, 'hot')
    const { value } = must(model.written.at(-1), 'A record')
    await cluster.until(() => holds(value))
    await model.write(-1, 'hot')
    await cluster.sleep(12_000)
    expect(holds(value)).toBe(false)
    const warnings = cluster.logs.filter(({ event }) => event.endsWith('are not compacted'))
    expect(warnings).toMatchObject([{ level: 'warn', fields: { below: logOf(it, 1).localStart } }])
    const { nonce } = must(model.manifest, 'It exists')
    await cluster.sleep(4000)
    expect(model.manifest?.nonce).toBe(nonce)
    await model.checkBucket()
    await model.check(1)
  }),
)

test(
  'A leader hides an aborted record that it never had, in a merged object across its local start',
  scenario(
    {
      settings: (id) => ({ ...settings, 'log.cleaner.enable': String(id === 3) }),
      configs: { ...TIERED, 'local.retention.bytes': '1500' },
      replicas: [2, 1, 3],
    },
    async (it, cluster) => {
      const model = new Model(it)
      model.isCompacted = true
      const change = (values: Record<string, string | null>) =>
        alter(cluster, it.topic.name, values)
      const roll = async (broker: number): Promise<void> => {
        logOf(it, broker).roll()
        await cluster.sleep(2000)
      }
      for (let i = 0; i < 7; i++) {
        for (let n = 0; n < 4; n++) await model.write(-1)
        await roll(2)
      }
      await change({ 'local.retention.bytes': '1000000' })
      await cluster.machine(2).stop()
      await cluster.until(() => it.metadata.leader === 1)
      // The eighth object has the record but not its marker, and all eight are merged.
      await model.write(7)
      await model.write(-1)
      logOf(it, 1).roll()
      const marker = await model.end(7, 'aborted')
      await archived(model, marker)
      await cluster.until(() => model.manifest?.entries.length === 1)
      await change({
        ...COMPACTED,
        'local.retention.bytes': null,
        'remote.log.copy.disable': 'true',
      })
      await model.fill(2)
      await cluster.until(() => logOf(it, 3).segments.some((s) => s.isCompacted && s.end > marker))
      await cluster.machine(1).stop()
      await cluster.machine(2).start()
      await it.caughtUp(2)
      await elect(it)
      await cluster.until(() => it.metadata.leader === 2)
      expect(logOf(it, 2).localStart).toBeGreaterThan(0)
      await model.check(2)
      // A repair must not take the record from the bucket either.
      const wanted = { ...logOf(it, 2).identity, from: marker - 2, to: marker, epoch: 0 }
      const { signal } = new AbortController()
      const { batches } = await readCopy(it.replica(2), { ...wanted, isArchived: true }, signal)
      expect(Buffer.from(batches).includes('7/')).toBe(false)
      await change({ 'remote.log.copy.disable': 'false' })
      await archived(model, marker + 1)
      await model.checkBucket()
      await model.check(2)
    },
  ),
)
