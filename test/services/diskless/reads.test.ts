// The way out of a diskless topic: zones, the cache, limits in real bytes, and damaged packs.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { offset } from '../../../src/base/units.ts'
import { hintedZone } from '../../../src/services/diskless/broker/zones.ts'
import { Api, fetchBody } from '../../broker/requests.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { encodeBatch } from '../../simulator/records.ts'
import { PROMPT, clientNear, configure, packsOf, restart, valuesOf } from './support.ts'
import { withFixture, zoneOf, type FixtureOptions } from './support.ts'

test.each([
  ['app,ws_az=eu-1a', 'eu-1a'],
  ['automq_type=producer&automq_az=eu-1&x=y', 'eu-1'],
  ['diskless_az=eu-1a|source->target|consumer', 'eu-1a'],
  ['stratalog_az=eu-1-b-StreamThread-1-producer', 'eu-1-b'],
  ['warpstream_az=eu-1c', null],
  ['eu-1a', null],
])('hintedZone() reads %s (Inkless 767)', (clientId, zone) => {
  expect(hintedZone(clientId, () => ['eu-1-b', 'eu-1a', 'eu-1'])).toBe(zone)
})

test('a client with a zone does everything at the broker there, also in the archive', () =>
  withFixture({ configs: PROMPT }, async (site) => {
    const { cluster, topic } = site
    const near = clientNear(site, 2)
    expect([await near.leaderOf(topic), await site.client.leaderOf(topic)]).toEqual([2, 1])
    for (const value of ['a', 'b', 'c']) {
      await near.produce(topic, [value])
      expect((await valuesOf({ ...site, client: near })).at(-1)).toBe(value)
      await cluster.until(() => packsOf(site).length === 0)
    }
    await restart(site)
    expect(await valuesOf({ ...site, client: near })).toEqual(['a', 'b', 'c'])
    // The last archived offset still has its placeholder (Redpanda 31159).
    for (const id of [1, 2, 3]) {
      const one = clientNear(site, id)
      expect((await one.fetchFrom(id, topic, 2)).records).toMatchObject([{ value: 'c' }])
      expect((await one.fetchFrom(id, topic, 9)).errorCode).toBe(ErrorCode.OFFSET_OUT_OF_RANGE)
    }
  }))

test("only the leader's log start puts an offset out of range at a stand-in", () =>
  withFixture({}, async (site) => {
    const { cluster, client, topic } = site
    for (const value of ['a', 'b', 'c']) await client.produce(topic, [value])
    await cluster.sleep(500)
    const topics = [{ name: topic.name, partitions: [{ partitionIndex: 0, offset: 1 }] }]
    await client.call(1, Api.deleteRecords, 2, { topics, timeoutMs: 5000 })
    // A leader that dies during DeleteRecords returns as a follower with such a log.
    const follower = cluster.machine(2).broker.partitions?.byId(topic.topicId)?.replicas[0]
    await must(follower, 'Broker 2 has a replica').log.advanceLogStart(offset(2))
    const near = clientNear(site, 2)
    expect((await near.fetchFrom(2, topic, 0)).errorCode).toBe(ErrorCode.OFFSET_OUT_OF_RANGE)
    expect((await near.fetchFrom(2, topic, 1)).errorCode).toBe(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    expect(await valuesOf({ ...site, client: near })).toEqual(['b', 'c'])
  }))

test('a stand-in that has missed a deletion does not blame the archive', () =>
  withFixture({ configs: PROMPT }, async (site) => {
    const { cluster, client, topic } = site
    for (const value of ['a', 'b', 'c']) {
      await client.produce(topic, [value])
      await cluster.until(() => packsOf(site).length === 0)
    }
    const { log } = must(
      cluster.machine(2).broker.partitions?.byId(topic.topicId)?.replicas[0],
      '2',
    )
    await cluster.until(() => log.localStart > 0)
    // An isolated leader can trim the archive alone.
    const leader = cluster.machine(1).broker.partitions?.byId(topic.topicId)?.replicas[0]
    log.advanceLogStart = () => new Promise(() => undefined)
    await must(leader, 'A leader').log.advanceLogStart(offset(2))
    await cluster.sleep(5000)
    const { errorCode } = await clientNear(site, 2).fetchFrom(2, topic, 0)
    expect(cluster.logged('cannot read')).toEqual([])
    expect(errorCode).toBe(ErrorCode.NOT_LEADER_OR_FOLLOWER)
  }))

test('client.rack leads to the replica of the zone, also for archived records', () =>
  withFixture({ configs: PROMPT }, async (site) => {
    const { cluster, client, topic } = site
    await client.produce(topic, ['a'])
    await cluster.until(() => packsOf(site).length === 0)
    const rackId = zoneOf(3)
    expect((await client.fetchFrom(1, topic, 0, { rackId })).preferredReadReplica).toBe(3)
    expect((await client.fetchFrom(3, topic, 0, { rackId })).records).toHaveLength(1)
  }))

test('a zone without a replica takes writes, and sends its consumers to the leader', () =>
  withFixture({ replicas: [[1]] }, async (site) => {
    const near = clientNear(site, 2)
    expect(await near.leaderOf(site.topic)).toBe(2)
    await near.produce(site.topic, ['a'])
    expect(await valuesOf({ ...site, client: near })).toEqual(['a'])
    expect(await near.leaderOf(site.topic)).toBe(1)
  }))

test('the brokers of a zone fetch a pack once, and those of its uploader never', () => {
  const replicas = [
    [1, 2, 3],
    [4, 5, 6],
  ]
  return withFixture({ brokers: 6, replicas }, async (site) => {
    const { client, topic } = site
    for (const value of ['a', 'b', 'c'])
      await Promise.all(
        [0, 1].map((partition) => client.produceTo(1, topic, [value], { partition })),
      )
    const reads = [1, 2, 3, 4, 5, 6].flatMap((id) =>
      [0, 1].map((partition) => valuesOf({ ...site, client: clientNear(site, id) }, partition)),
    )
    for (const values of await Promise.all(reads)) expect(values).toEqual(['a', 'b', 'c'])
    const wanted = packsOf(site).flatMap((key) => [`${key} zone-b`, `${key} zone-c`])
    expect(site.gets.map(({ broker, key }) => `${key} ${zoneOf(broker)}`).sort()).toEqual(wanted)
  })
})

test('fetch limits, rolls and retention count real bytes, also after a restart', () =>
  withFixture({ configs: { 'segment.bytes': String(1 << 20) } }, async (site) => {
    const { cluster, client, topic } = site
    for (let i = 0; i < 10; i++) {
      await client.produce(topic, ['x'.repeat(300_000)])
      if (i === 1) await restart(site)
    }
    const leader = await client.leaderOf(topic)
    const page = await client.fetchFrom(leader, topic, 6, { partitionMaxBytes: 700_000 })
    expect(page.records).toHaveLength(2)
    const startedMs = cluster.nowMs
    await client.fetchFrom(leader, topic, 9, { minBytes: 200_000, maxWaitMs: 5000 })
    expect(cluster.nowMs - startedMs).toBeLessThan(1000)
    await configure(site, 'retention.bytes', '1100000')
    await cluster.sleep(5000)
    expect(await client.offsetFrom(leader, topic, 'earliest')).toBe(6)
  }))

test('a search by time reads compressed packs, and append time reaches consumers', () =>
  withFixture({ configs: { 'compression.type': 'zstd' } }, async (site) => {
    const { cluster, client, topic } = site
    const near = clientNear(site, 3)
    const search = async (timestamp: number) => {
      const topics = [{ name: topic.name, partitions: [{ partitionIndex: 0, timestamp }] }]
      return (await near.call(3, Api.listOffsets, 7, { replicaId: -1, topics })).topics[0]
        ?.partitions[0]
    }
    const batchAt = (ms: number) =>
      encodeBatch([{ key: 'k', value: `${ms}` }], ms, { codec: 'gzip' })
    const nowMs = Math.floor(cluster.clock.wallMs())
    for (const ageMs of [3000, 2000]) await client.produce(topic, batchAt(nowMs - ageMs))
    expect(await search(nowMs - 2500)).toMatchObject({ offset: 1, timestamp: nowMs - 2000 })
    await configure(site, 'message.timestamp.type', 'LogAppendTime')
    await cluster.sleep(500)
    const { logAppendTimeMs } = await client.produceTo(2, topic, batchAt(5))
    expect(await search(-3)).toMatchObject({ offset: 2, timestamp: logAppendTimeMs })
    expect((await valuesOf(site)).at(-1)).toBe('5')
  }))

test('no partition starves in a fetch of many (Inkless 750)', () =>
  withFixture({ replicas: Array.from({ length: 100 }, () => [1]) }, async ({ client, topic }) => {
    const indexes = Array.from({ length: 100 }, (_, partition) => partition)
    await Promise.all(indexes.map((partition) => client.produceTo(2, topic, ['a'], { partition })))
    const topics = indexes.flatMap((partition) => fetchBody(topic, 0, { partition }).topics)
    const served = new Set<number>()
    for (let i = 0; i < 12; i++) {
      const { responses } = await client.call(1, Api.fetch, 16, { ...fetchBody(topic, 0), topics })
      for (const { partitionIndex, records } of responses.flatMap(({ partitions }) => partitions))
        if (records?.length) served.add(partitionIndex)
    }
    expect(served.size).toBe(100)
  }))

test.each(['lose', 'flip'] as const)('a pack that we %s is reported, and never skipped', (harm) =>
  withFixture({}, async (site) => {
    const { cluster, client, topic } = site
    const keys: string[] = []
    site.beforePut = (key) => void keys.push(key)
    for (const values of [['a'], ['b', 'c'], ['d']]) await client.produce(topic, values)
    // A leader that noticed the loss at its first order would archive the records from memory.
    await cluster.sleep(11_000)
    cluster.bucket[harm](must(keys[1], 'A second pack'), 12)
    await restart(site)
    await configure(site, 'tier.upload.max.lag.ms', '1000')
    await cluster.sleep(20_000)
    const leader = await client.leaderOf(topic)
    const fetch = (from: number) => client.fetchFrom(leader, topic, from, { maxWaitMs: 2000 })
    expect((await fetch(0)).records).toMatchObject([{ value: 'a' }])
    expect((await fetch(1)).errorCode).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
    expect((await fetch(3)).records).toMatchObject([{ value: 'd' }])
    expect(JSON.stringify(cluster.logged('cannot archive'))).toContain(`offsets 1 to 2: ${keys[1]}`)
  }),
)

test('a mirror repairs packs, and takes writes while the primary store is down', () => {
  let spare: SimBucket | undefined
  const options: FixtureOptions = {
    settings: { 'store.mirrors': 'spare=memory:' },
    configs: { 'tier.stores': 'main,spare' },
    prepare(machine, { scheduler, prng }) {
      machine.mirrors = { spare: (spare ??= new SimBucket(scheduler, prng.fork())) }
    },
  }
  return withFixture(options, async (site) => {
    const { cluster, client, topic } = site
    await client.produce(topic, ['a'])
    await cluster.sleep(500)
    cluster.bucket.flip(must(packsOf(site)[0], 'A pack'), 12)
    cluster.bucket.faults.window('outage', cluster.nowMs)
    await client.produce(topic, ['b'])
    await cluster.sleep(5000)
    cluster.bucket.faults.clear()
    await restart(site)
    expect(await valuesOf(site)).toEqual(['a', 'b'])
    await cluster.until(() => cluster.logged('pack repaired').length === 2)
    for (const key of packsOf(site)) expect(cluster.bucket.peek(key)).toEqual(spare?.peek(key))
  })
})

test.each([
  ['its pack', 700],
  ['its pack', 4000],
  ['the archive', 700],
  ['the archive', 4000],
])('a batch that exceeds the cache arrives from %s in a store that takes %i ms', (from, slowMs) => {
  let delayMs = 0
  const options: FixtureOptions = {
    settings: {
      'diskless.cache.bytes': '65536',
      'tier.cache.bytes': '0',
      'tier.cache.memory.bytes': '1048576',
    },
    configs: {
      'max.message.bytes': '4000000',
      ...(from === 'the archive' && PROMPT),
    },
    prepare(machine, cluster) {
      const { wrapStore } = machine
      machine.wrapStore = (store) => ({
        ...wrapStore(store),
        async get(key, call) {
          await cluster.sleep(delayMs)
          return store.get(key, call)
        },
      })
    },
  }
  return withFixture(options, async ({ cluster, client, topic }) => {
    await client.produce(topic, ['x'.repeat(3_000_000)])
    const { log } = must(cluster.machine(1).broker.partitions.get(topic.topicId, 0), 'A leader')
    // The newest sealed segment stays on the disk.
    while (from === 'the archive' && log.localStart === 0) {
      await cluster.sleep(5000)
      await client.produce(topic, ['y'])
    }
    delayMs = slowMs
    const fetch = () => client.fetchFrom(1, topic, 0, { maxWaitMs: 500 })
    await cluster.until(async () => (await fetch()).records.length > 0, 15 * slowMs)
  })
})
