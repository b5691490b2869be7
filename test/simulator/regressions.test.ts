// Bugs that the seeded simulation has found. Any change of timing gives a seed another run, so each
// bug is reduced to the steps that cause it.
import { expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { offset as at } from '../../src/base/units.ts'
import { planUpload } from '../../src/tier/upload/plan.ts'
import { Api, fetchBody } from '../broker/requests.ts'
import { scenario } from '../replication/scenario.ts'
import type { Scenario } from '../replication/scenario.ts'
import { succeeded } from './client.ts'
import { SimCluster } from './cluster.ts'
import { alter } from './directed/support.ts'
import { encodeBatch } from './records.ts'

const UNFLUSHED = { 'ack.after': 'memory', 'flush.ms': '600000' }
const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }

async function deleteRecords({ cluster, topic }: Scenario, offset: number): Promise<void> {
  const topics = [{ name: topic.name, partitions: [{ partitionIndex: 0, offset }] }]
  const response = await cluster.client.call(1, Api.deleteRecords, 2, { timeoutMs: 5000, topics })
  succeeded(response.topics[0]?.partitions[0])
}

test(
  'A replica catches up after a crash took the batch that contains its log start',
  scenario({ configs: UNFLUSHED }, async (it, cluster) => {
    await it.produce('a', 'b', 'c')
    await deleteRecords(it, 1)
    await cluster.sleep(500)
    cluster.machine(2).kill()
    await cluster.machine(2).start()
    await it.caughtUp(2)
    await it.moveTo([2])
    expect(await it.values()).toEqual(['b', 'c'])
    expect(cluster.logged('malformed')).toEqual([])
  }),
)

test(
  'The scrubber reports no damage while listings lag behind uploads',
  scenario(
    {
      configs: TIERED,
      bucket: { listLagMs: 20_000 },
      settings: { 'tier.scrub.interval.ms': '1000' },
    },
    async (it, cluster) => {
      await it.produce('a')
      await cluster.until(() => it.replica(1)?.view.tier?.archivedEnd === 1)
      await cluster.sleep(3000)
      expect(cluster.logged('archive is damaged')).toEqual([])
    },
  ),
)

test(
  'A segment is archived although its seal found the disk full',
  scenario({ brokers: 1, replicas: [1], configs: TIERED }, async (it, cluster) => {
    const { faults } = cluster.machine(1).disk
    await it.produce('a')
    faults.plan(({ kind, path, at: position }) =>
      kind === 'write' && path.endsWith('.seg') && position > 0 ? 'ENOSPC' : null,
    )
    await cluster.until(() => it.replica(1)?.view.tier?.archivedEnd === 1)
    expect(faults.counts.ENOSPC).toBe(1)
  }),
)

test(
  'A torn replica catches up although ack.after became fsync while it was down',
  scenario({ configs: { 'ack.after': 'memory' } }, async (it, cluster) => {
    const machine = cluster.machine(2)
    for (const value of ['a', 'b', 'c']) await it.produce(value.repeat(5000))
    await cluster.sleep(1000)
    machine.kill()
    for (const path of machine.disk.paths()) if (path.endsWith('.seg')) machine.disk.rot(path, 7000)
    const configs = [{ name: 'ack.after', value: 'fsync', configOperation: 0 }]
    const resources = [{ resourceType: 2, resourceName: it.topic.name, configs }]
    succeeded(
      (await cluster.client.call(1, Api.incrementalAlterConfigs, 1, { resources })).responses[0],
    )
    await machine.start()
    await it.caughtUp(2)
    expect(it.replica(2)?.log.settings.ackAfter).toBe('fsync')
  }),
)

test(
  'The metadata log survives a failed sync, a restart and then a power cut',
  scenario({ brokers: 1, replicas: [1] }, async (it, cluster) => {
    const machine = cluster.machine(1)
    await it.produce('a')
    machine.disk.faults.failNth('sync', 1, 'EIO', 'raft/log')
    const topics = [{ name: 'wide', numPartitions: 500, replicationFactor: 1 }]
    await cluster.client.call(1, Api.createTopics, 7, { timeoutMs: 1000, topics }).catch(() => null)
    await cluster.until(() => machine.state === 'down')
    await machine.start()
    machine.kill()
    for (const onlySynced of machine.disk.crashImages(1)) machine.disk = onlySynced
    await machine.start()
    expect(await it.values()).toEqual(['a'])
  }),
)

test('A leader that may not archive yet reports no hole below its local segments', () => {
  const segments = [{ base: at(42), end: at(50), dataLength: 100, sealed: {} }]
  const bounds = { logStart: at(0), archivedEnd: null, countMax: 1 }
  expect(planUpload(segments, { ...bounds, limit: at(0) }).hole).toBeNull()
  expect(planUpload(segments, { ...bounds, limit: at(50) }).hole).toEqual({ from: 0, to: 42 })
})

test(
  'An available topic is compacted only with records that all members hold',
  scenario(
    {
      configs: {
        'replication.mode': 'available',
        'cleanup.policy': 'compact',
        'min.cleanable.dirty.ratio': '0',
      },
      settings: { 'log.cleaner.backoff.ms': '100' },
    },
    async (it, cluster) => {
      const counts = (id: number) => it.replica(id)?.log.segments[0]?.recordCount
      await it.produce('a')
      await it.caughtUp(3)
      cluster.isolate([3])
      await it.produce('a')
      it.replica(1)?.log.roll()
      await cluster.sleep(5000)
      expect([1, 2].map(counts)).toEqual([2, 2])
      cluster.heal()
      await it.caughtUp(3)
      await cluster.until(() => [1, 2, 3].every((id) => counts(id) === 1))
    },
  ),
)

test(
  'A new leader treats records that its predecessor trimmed from the archive as deleted',
  scenario(
    {
      configs: { ...TIERED, 'local.retention.ms': '1' },
      settings: { 'log.retention.check.interval.ms': '200', 'broker.session.timeout.ms': '9000' },
    },
    async (it, cluster) => {
      await it.produce('a')
      await cluster.until(async () => {
        await cluster.sleep(500)
        await it.produce('b')
        return [1, 2, 3].every((id) => it.replica(id)?.log.localStart !== 0)
      })
      cluster.isolate([1])
      const start = it.replica(1)?.log.localStart ?? 0
      void deleteRecords(it, start).catch(() => null)
      await cluster.until(() => it.replica(1)?.view.tier?.manifest?.logStart === start)
      // The new leader's first write to the bucket hangs, so a read finds the new start first.
      cluster.bucket.faults.plan(({ operation, key }) =>
        operation === 'put' && key.endsWith('head') && it.metadata.leader === 2 ? 'mute' : null,
      )
      await cluster.until(() => it.replica(2)?.view.tier?.manifest?.logStart === start)
      const limits = { maxBytes: 1000, atLeastOne: true, isolation: 0 } as const
      const read = async () => (await it.replica(2)?.view.read(at(0), limits))?.code
      const { OFFSET_OUT_OF_RANGE } = ErrorCode
      expect(await Promise.all([read(), read()])).toEqual(Array(2).fill(OFFSET_OUT_OF_RANGE))
      expect(cluster.logged('cannot read')).toEqual([])
    },
  ),
)

test.each(['segment', 'journal'])(
  'A follower that was full has the records of a leader that loses its disk: %s',
  (shape) =>
    scenario(
      {
        brokers: 4,
        replicas: [1, 4],
        configs: { 'segment.ms': '5000', 'min.insync.replicas': '1' },
      },
      async (it, cluster) => {
        const [leader, follower] = [cluster.machine(1), cluster.machine(4)]
        await it.produce('a')
        await it.caughtUp(4)
        await follower.stop()
        await follower.start()
        await it.caughtUp(4)
        if (shape === 'journal') await it.produce('only in the journal')
        await cluster.sleep(6000)
        await it.produce('b')
        await it.caughtUp(4)
        const free = follower.disk.faults.fill('')
        // The write quorum needs the follower, which cannot record the start.
        await expect(deleteRecords(it, shape === 'journal' ? 2 : 1)).rejects.toThrow('timed out')
        leader.kill()
        follower.kill()
        free()
        await follower.start()
        leader.wipe()
        await leader.start()
        await cluster.sleep(60_000)
        expect((await it.values()).at(-1)).toBe('b')
        expect(cluster.logged('damaged')).toEqual([])
      },
    )(),
)

test(
  'A bug is logged although its log has closed',
  scenario({ brokers: 1, replicas: [1] }, async (it, cluster) => {
    await it.produce('a')
    const { view, log } = must(it.replica(1), 'The replica is open')
    view.attach(cluster.until(() => log.closed).then(() => Promise.reject(new TypeError('A bug'))))
    await cluster.client.call(1, Api.deleteTopics, 5, { topicNames: [it.topic.name] })
    await cluster.sleep(5000)
    expect(cluster.logged('A bug')).toHaveLength(1)
  }),
)

test(
  'A read that outlasts its topic reports no missing object',
  scenario(
    {
      brokers: 1,
      replicas: [1],
      configs: { ...TIERED, 'local.retention.ms': '1' },
      settings: { 'log.retention.check.interval.ms': '1000' },
    },
    async (it, cluster) => {
      const { bucket, client } = cluster
      await it.produce('a')
      const { view, log } = must(it.replica(1), 'The replica is open')
      await cluster.sleep(3000)
      await it.produce('b')
      await cluster.until(() => log.localStart > 0)
      const isStored = (): boolean => bucket.keys().some((key) => key.endsWith('.seg'))
      const failReads = (): void =>
        bucket.faults.plan(({ operation, key }) => {
          if (operation !== 'get' || !key.endsWith('.seg') || !isStored()) return null
          failReads()
          return 'mute'
        })
      failReads()
      const reading = view.read(at(0), { maxBytes: 1024, atLeastOne: true, isolation: 0 })
      await client.call(1, Api.deleteTopics, 5, { topicNames: [it.topic.name] })
      expect(await reading).toMatchObject({ code: ErrorCode.KAFKA_STORAGE_ERROR })
      expect(isStored()).toBe(false)
      expect(cluster.logged('cannot read')).toEqual([])
    },
  ),
)

test(
  'A new leader whose truncation waits for disk space lets another member lead',
  scenario(
    { brokers: 5, replicas: [4, 5, 1], settings: { 'disk.reserve.bytes': '1000' } },
    async (it, cluster) => {
      await it.produce('a')
      const { disk } = cluster.machine(4)
      cluster.isolate([4])
      const leader = must(it.replica(4)?.leader, 'It leads')
      leader.appendOwn(encodeBatch([{ key: 'k', value: 'void' }], cluster.clock.wallMs()))
      await cluster.until(() => it.replica(5)?.view.isOpen === true)
      await it.produce('b')
      // The metadata log still has room.
      disk.faults.fill('journal/ledger')
      disk.freeBytes = () => Promise.resolve(0)
      cluster.heal()
      await cluster.until(() => it.replica(4)?.log.isTruncating === true)
      await cluster.sleep(3000)
      cluster.machine(5).kill()
      await cluster.until(() => it.replica(4)?.leader !== undefined)
      await cluster.machine(5).start()
      await cluster.until(() => [1, 5].some((id) => it.replica(id)?.view.isOpen), 20_000)
      await it.produce('c')
      expect(await it.values()).toEqual(['a', 'b', 'c'])
    },
  ),
)

test.each(['0', '1000'])(
  'A former leader without space for the metadata log sends its readers away (reserve %s)',
  (reserve) =>
    scenario({ settings: { 'disk.reserve.bytes': reserve } }, async (it, cluster) => {
      await it.produce('a')
      cluster.machine(1).disk.leaveFree(0)
      await cluster.client.createTopic('other')
      await cluster.until(() => it.metadata.leader !== 1)
      await cluster.sleep(10_000)
      const { responses } = await cluster.client.call(1, Api.fetch, 16, fetchBody(it.topic, 1))
      expect(responses[0]?.partitions[0]?.errorCode).toBe(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    })(),
)

test('A sole replica that loses power on its way to fsync opens, and warns of a loss', async () => {
  for (let seed = 1; seed <= 16; seed++) {
    await scenario({ seed, brokers: 1, replicas: [1], configs: UNFLUSHED }, async (it, cluster) => {
      for (let i = 0; i < 60; i++) await cluster.client.produce(it.topic, ['x'.repeat(20_000)])
      await alter(cluster, it.topic.name, { 'ack.after': 'fsync' })
      await cluster.sleep((seed % 5) * 0.3)
      cluster.machine(1).powerCut()
      await cluster.machine(1).start()
      await cluster.sleep(5000)
      expect(cluster.logged('quarantined')).toEqual([])
      const isWhole = it.replica(1)?.log.nextOffset === 60
      expect(isWhole || cluster.logged('records may be lost').length > 0).toBe(true)
      await it.produce('b')
    })()
  }
})

test('A sole replica without journal frames survives a power cut on its way to fsync', async () => {
  for (let seed = 1; seed <= 16; seed++) {
    await scenario({ seed, brokers: 1, replicas: [1], configs: UNFLUSHED }, async (it, cluster) => {
      const write = async (topic: Scenario['topic'], count: number): Promise<void> => {
        for (let i = 0; i < count; i++) await cluster.client.produce(topic, ['x'.repeat(20_000)])
      }
      await write(it.topic, 1)
      // The journal recycles the file that has the epoch's start.
      await write(await cluster.client.createTopic('other'), 200)
      await write(it.topic, 59)
      await alter(cluster, it.topic.name, { 'ack.after': 'fsync' })
      await cluster.sleep((seed % 5) * 0.3)
      cluster.machine(1).powerCut()
      await cluster.machine(1).start()
      // The second start no longer knows of the earlier level.
      if (seed % 2 === 0) {
        cluster.machine(1).kill()
        await cluster.machine(1).start()
      }
      await cluster.sleep(5000)
      expect(cluster.logged('cannot read')).toEqual([])
      expect(cluster.logged('damage')).toEqual([])
      await it.produce('b')
    })()
  }
})

test(
  'A follower with a full disk returns the readers of its rack to the leader',
  scenario({ settings: { 'disk.reserve.bytes': String(16 << 20) } }, async (it, cluster) => {
    const follower = cluster.machine(3)
    await follower.stop()
    follower.settings = { ...follower.settings, 'broker.rack': 'c' }
    await follower.start()
    await it.produce('a')
    await it.caughtUp(3)
    await cluster.sleep(3000)
    const fetch = async (broker: number, from: number) => {
      const body = { ...fetchBody(it.topic, from), rackId: 'c' }
      return (await cluster.client.call(broker, Api.fetch, 16, body)).responses[0]?.partitions[0]
    }
    expect((await fetch(1, 1))?.preferredReadReplica).toBe(3)
    follower.disk.leaveFree(8 << 20)
    await cluster.sleep(3000)
    const whileCaughtUp = await fetch(1, 1)
    for (let i = 0; i < 24; i++) await it.produce('x'.repeat(500_000))
    await cluster.sleep(10_000)
    const end = must(it.replica(3), 'It is open').view.offsets.highWatermark
    expect(end).toBeLessThan(25)
    expect((await fetch(3, end))?.errorCode).toBe(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    expect((await fetch(3, 0))?.errorCode).toBe(0)
    expect(whileCaughtUp?.preferredReadReplica).toBe(-1)
  }),
)

test('A sole replica opens if its topic gets fsync right after a power cut', async () => {
  for (let seed = 1; seed <= 6; seed++) {
    await SimCluster.run({ seed, brokers: 1 }, async (cluster) => {
      const { client } = cluster
      const write = async (topic: Scenario['topic'], count: number): Promise<void> => {
        for (let i = 0; i < count; i++) await client.produce(topic, ['x'.repeat(20_000)])
      }
      // These partitions open first.
      await client.createTopic('many', { replicas: Array.from({ length: 500 }, () => [1]) })
      const topic = await client.createTopic('orders', { configs: UNFLUSHED })
      await write(topic, 1)
      await write(await client.createTopic('other'), 200)
      await write(topic, 59)
      cluster.machine(1).powerCut()
      await cluster.machine(1).start()
      await alter(cluster, topic.name, { 'ack.after': 'fsync' })
      await cluster.sleep(5000)
      expect(cluster.logged('cannot read')).toEqual([])
      await write(topic, 1)
    })
  }
})

async function writeLarge(
  { client }: SimCluster,
  topic: Scenario['topic'],
  count: number,
): Promise<void> {
  for (let i = 0; i < count; i++) await client.produce(topic, ['x'.repeat(20_000)])
}

/** Restarts a lone broker after a power cut. The log of the topic has holes, and is not open. */
async function tornTopic(cluster: SimCluster): Promise<Scenario['topic']> {
  const { client } = cluster
  // These partitions open first.
  await client.createTopic('many', { replicas: Array.from({ length: 500 }, () => [1]) })
  const topic = await client.createTopic('orders', { configs: UNFLUSHED })
  await writeLarge(cluster, topic, 1)
  await writeLarge(cluster, await client.createTopic('other'), 200)
  await writeLarge(cluster, topic, 59)
  cluster.machine(1).powerCut()
  await cluster.machine(1).start()
  return topic
}

test.each([
  ['kill', 'before'],
  ['kill', 'after'],
  ['stop', 'before'],
  ['stop', 'after'],
] as const)('A torn log opens after a further %s, with a change to fsync %s it', (end, when) =>
  SimCluster.run({ seed: 4, brokers: 1 }, async (cluster) => {
    const machine = cluster.machine(1)
    const topic = await tornTopic(cluster)
    if (when === 'before') await alter(cluster, topic.name, { 'ack.after': 'fsync' })
    await machine[end]()
    await machine.start()
    if (when === 'after') await alter(cluster, topic.name, { 'ack.after': 'fsync' })
    await cluster.sleep(5000)
    expect(cluster.logged('cannot read')).toEqual([])
    await writeLarge(cluster, topic, 1)
    // The earlier level has ended.
    const warnings = cluster.logged('acknowledged records may be lost').length
    machine.powerCut()
    await machine.start()
    expect(cluster.logged('acknowledged records may be lost')).toHaveLength(warnings)
  }),
)

test.each(['change', 'start'])('A torn log outlasts a failed open at the %s to fsync', (when) =>
  SimCluster.run({ seed: 4, brokers: 1 }, async (cluster) => {
    const machine = cluster.machine(1)
    const topic = await tornTopic(cluster)
    const failOpen = (): void => machine.disk.faults.failNth('open', 1, 'EMFILE', topic.topicId)
    failOpen()
    await alter(cluster, topic.name, { 'ack.after': 'fsync' })
    if (when === 'change') await cluster.sleep(100)
    else {
      await machine.stop()
      failOpen()
      await machine.start()
    }
    await machine.stop()
    await machine.start()
    await writeLarge(cluster, topic, 1)
  }),
)

test.each(['change', 'start'])('A weak level ends after a failed open at the %s', (when) =>
  SimCluster.run({ brokers: 3 }, async (cluster) => {
    const machine = cluster.machine(3)
    await cluster.sleep(3000)
    const topic = await cluster.client.createTopic('orders', {
      replicas: [[3]],
      configs: UNFLUSHED,
    })
    await writeLarge(cluster, topic, 1)
    await machine.stop()
    if (when === 'start') await alter(cluster, topic.name, { 'ack.after': 'fsync' })
    machine.disk.faults.failNth('open', 1, 'EMFILE', topic.topicId)
    await machine.start()
    if (when === 'change') await alter(cluster, topic.name, { 'ack.after': 'fsync' })
    await cluster.sleep(10_000)
    expect(machine.disk.faults.counts.EMFILE).toBe(1)
    machine.powerCut()
    await machine.start()
    expect(cluster.logged('acknowledged records may be lost')).toEqual([])
  }),
)

test(
  'A follower that was down evicts the archived segments of an idle partition',
  scenario(
    {
      configs: { ...TIERED, 'local.retention.ms': '30000' },
      settings: { 'log.retention.check.interval.ms': '500' },
    },
    async (it, cluster) => {
      for (const value of ['a', 'b', 'c']) {
        await it.produce(value)
        await cluster.sleep(3000)
      }
      await cluster.machine(2).stop()
      await cluster.until(() => it.replica(1)?.log.localStart === 2)
      await cluster.machine(2).start()
      await cluster.sleep(10_000)
      expect(it.replica(2)?.log.localStart).toBe(2)
    },
  ),
)

test.each([1, 2, 3])('A follower evicts once its last seal has ended, with seed %i', (seed) =>
  scenario(
    {
      seed,
      configs: { ...TIERED, 'local.retention.bytes': '1' },
      settings: { 'log.retention.check.interval.ms': '500' },
      bucket: { requestMs: [5, 10] },
    },
    async (it, cluster) => {
      await it.produce('a')
      await cluster.until(() => it.replica(1)?.view.tier?.archivedEnd === 1)
      await it.produce('b')
      await cluster.until(() => it.replica(2)?.log.localStart === 1)
      await cluster.machine(2).stop()
      await it.produce('c')
      await cluster.until(() => it.replica(1)?.log.localStart === 2)
      await cluster.machine(2).start()
      await cluster.sleep(10_000)
      expect(it.replica(2)?.log.localStart).toBe(2)
    },
  )(),
)

test('A stop with a full journal writes the topics that do not use it', () =>
  SimCluster.run({ seed: 3, brokers: 1 }, async (cluster) => {
    const { client } = cluster
    const machine = cluster.machine(1)
    const configs = { 'ack.after': 'memory', 'flush.ms': '600000' }
    const quick = await client.createTopic('quick', { configs })
    const safe = await client.createTopic('safe')
    await client.produce(safe, ['a'])
    await client.produce(quick, ['a', 'b'])
    const free = machine.disk.faults.fill('journal/')
    client.produceTo(1, safe, ['b']).catch(() => undefined)
    await cluster.sleep(50)
    await expect(machine.stop()).rejects.toThrow('journal is full')
    free()
    await machine.start()
    expect(await client.readAll(quick)).toHaveLength(2)
  }))
