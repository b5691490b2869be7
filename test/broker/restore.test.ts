// Tests restoring a lost cluster from its bucket: topics, settings, group offsets and archived
// records. A broker of the old life must be fenced.
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { openMemoryStore } from '../../adapters/object-store/memory.ts'
import type { Broker } from '../../src/broker/broker.ts'
import { restoreCluster } from '../../src/services/restore/broker/restore.ts'
import { decodeSnapshot } from '../../src/cluster/snapshot.ts'
import { Settings } from '../../src/config/settings.ts'
import { createClock } from '../../src/platform/clock.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { createMemoryDisk } from '../../src/platform/memory-disk.ts'
import { createTelemetry } from '../../src/platform/telemetry.ts'
import type { Disk } from '../../src/ports/disk.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { newestSnapshot } from '../../src/tier/bucket/snapshot.ts'
import { listMoments, readMoment } from '../../src/services/restore/core/moments.ts'
import { keptOpen } from '../support/stores.ts'
import { until } from '../support/wait.ts'
import { commit, fetchUntil } from './consumer.ts'
import { Client, batchOf, openBroker, recordsIn } from './fixture.ts'
import type { TopicRef } from './requests.ts'
import { Api, createTopic, fetch, listOffset, newProducer, produce } from './requests.ts'

const SETTINGS = new Map([
  ['listeners', 'PLAINTEXT://127.0.0.1:0'],
  ['tier.check.interval.ms', '20'],
  ['tier.snapshot.interval.ms', '20'],
  ['log.retention.check.interval.ms', '50'],
  ['offsets.topic.num.partitions', '2'],
  ['group.initial.rebalance.delay.ms', '0'],
])
const TIERED = {
  'remote.storage.enable': 'true',
  'segment.bytes': String(1024 * 1024),
  'local.retention.bytes': '1',
  'retention.ms': '-1',
}
const VALUE = 'v'.repeat(50_000)
const RECORDS = 100
const EARLIEST_PENDING = -6

let store: ObjectStore
let broker: Broker
let client: Client

const start = async (disk: Disk): Promise<void> => {
  broker = await openBroker({ disk, store }, new Settings(SETTINGS))
  client = await Client.connect(broker.address)
}
const stop = async (): Promise<void> => {
  await client.close()
  await broker.close()
}

beforeEach(async () => {
  store = openMemoryStore()
  await start(createMemoryDisk(1 << 30))
})
afterEach(() => stop())

const pending = async (topic: TopicRef): Promise<number> =>
  (await listOffset(client, topic, EARLIEST_PENDING, { version: 11 })).offset

const replay = async (topic: TopicRef, end: number) =>
  (await fetchUntil(client, topic, 0, end)).filter(([offset]) => offset < end)

const ports = (disk: Disk) => ({
  disk,
  store: keptOpen(store),
  clock: createClock(),
  crypto: createCrypto(),
  compression: createCompression(),
  telemetry: createTelemetry({ level: 'error', processMetrics: false }),
})

/** Returns a group's committed offset. */
async function committed(groupId: string, { name }: TopicRef): Promise<number | undefined> {
  const topics = [{ name, partitionIndexes: [0] }]
  const { groups } = await until(
    () => client.call(Api.offsetFetch, 8, { groups: [{ groupId, topics }], requireStable: false }),
    (answer) => answer.groups[0]?.errorCode === 0,
  )
  return groups[0]?.topics[0]?.partitions[0]?.committedOffset
}

/** Waits until the newest snapshot has the topic and `groups` group records. */
async function snapshotOf(topic: TopicRef, groups = 0): Promise<void> {
  const newest = () => newestSnapshot(store, createCrypto(), () => undefined)
  await until(newest, (found) => {
    if (found === null || found.groups.length < groups) return false
    return decodeSnapshot(found.metadata).topicByName(topic.name) !== undefined
  })
}

/** Waits until the newest moment has `count` offsets. A restore takes them from there. */
async function momentWith(count: number): Promise<void> {
  const newest = async () => {
    const key = (await listMoments(store)).at(-1)?.key
    return key === undefined ? null : readMoment({ store, crypto: createCrypto() }, key)
  }
  await until(newest, (found) => found !== null && found.groups.length >= count)
}

describe('restoreCluster()', () => {
  test('brings back the type and offsets of a consumer group, whose members rejoin', async () => {
    const topic = await createTopic(client, { configs: TIERED })
    await commit(client, 'readers', topic, 0)
    const member = { groupId: 'readers', memberId: 'm' }
    const subscription = { subscribedTopicNames: [topic.name], topicPartitions: [] }
    const join = { ...member, ...subscription, rebalanceTimeoutMs: 60_000 }
    const { memberEpoch } = await client.call(Api.consumerGroupHeartbeat, 1, join)
    await snapshotOf(topic, 3)
    const old = { broker, client }
    const disk = createMemoryDisk(1 << 30)
    await restoreCluster(ports(disk), new Settings(SETTINGS), () => undefined)
    await start(disk)
    expect(await committed('readers', topic)).toBeGreaterThanOrEqual(0)
    const late = await client.call(Api.consumerGroupHeartbeat, 1, { ...member, memberEpoch })
    expect(late.errorMessage).toBe('Member m is not in the group.')
    const again = await client.call(Api.consumerGroupHeartbeat, 1, join)
    expect(again.memberEpoch).toBeGreaterThan(memberEpoch)
    expect(again.assignment?.topicPartitions).toHaveLength(1)
    await old.client.close()
    await old.broker.close()
  })

  test('brings back topics, settings, offsets and every archived record', async () => {
    const topic = await createTopic(client, { configs: TIERED })
    const plain = await createTopic(client)
    await produce(client, plain, batchOf(['gone']))
    const producerId = await newProducer(client)
    for (let i = 0; i < RECORDS; i++) {
      const options = { producerId, producerEpoch: 0, baseSequence: i }
      await produce(client, topic, batchOf([`${i} ${VALUE}`], options))
    }
    await commit(client, 'readers', topic, 7)
    const archived = await until(
      () => pending(topic),
      (offset) => offset > RECORDS - 25,
    )
    const before = await replay(topic, archived)
    const snapshots = async (): Promise<number> =>
      (await store.list({ prefix: 'meta/', limit: 100 })).objects.length
    await until(snapshots, (count) => count > 0)
    await momentWith(1)
    await new Promise((resolve) => setTimeout(resolve, 100))

    // The disk is lost while the old life is still running.
    const old = { broker, client }
    const disk = createMemoryDisk(1 << 30)
    const messages: string[] = []
    const restored = await restoreCluster(ports(disk), new Settings(SETTINGS), (text) => {
      messages.push(text)
    })
    expect(messages).toEqual([])
    expect(restored).toMatchObject({ partitions: 1, records: archived, emptyTopics: [plain.name] })
    expect(restored.groupRecords).toBeGreaterThan(0)
    await start(disk)
    expect(broker.clusterId).toBe(old.broker.clusterId)
    expect(await replay(topic, archived)).toEqual(before)
    const described = await client.call(Api.describeConfigs, 4, {
      resources: [
        { resourceType: 2, resourceName: topic.name, configurationKeys: ['retention.ms'] },
      ],
    })
    expect(described.results[0]?.configs[0]?.value).toBe('-1')
    expect(await committed('readers', topic)).toBe(7)
    // A retry of the last archived batch is deduplicated and returns its original offset.
    const repeat = batchOf([`${archived - 1} ${VALUE}`], {
      producerId,
      producerEpoch: 0,
      baseSequence: archived - 1,
    })
    const answer = await produce(client, topic, repeat)
    expect([answer.errorCode, answer.baseOffset]).toEqual([0, archived - 1])
    const next = await produce(client, topic, batchOf(['on']))
    expect(next.baseOffset).toBe(2_000_000_000)

    // The old life can no longer archive.
    await old.client.close()
    await old.broker.close()
  })

  test('never reuses offsets and moves caught-up groups past the gap', async () => {
    const topic = await createTopic(client, { configs: TIERED })
    const plain = await createTopic(client)
    await produce(client, plain, batchOf(['gone', 'too']))
    for (let i = 0; i < RECORDS; i++) await produce(client, topic, batchOf([`${i} ${VALUE}`]))
    const archived = await until(
      () => pending(topic),
      (offset) => offset > RECORDS - 25,
    )
    expect(archived).toBeLessThan(RECORDS)
    const places = { behind: archived - 1, there: archived, ahead: archived + 1, done: RECORDS }
    for (const [group, offset] of Object.entries(places)) await commit(client, group, topic, offset)
    await commit(client, 'done', plain, 2)
    await snapshotOf(topic, Object.keys(places).length + 1)
    await momentWith(Object.keys(places).length + 1)

    // The old life keeps acknowledging records until it detects the takeover.
    const old = { broker, client }
    const disk = createMemoryDisk(1 << 30)
    await restoreCluster(ports(disk), new Settings(SETTINGS), () => undefined)
    const late = await produce(client, topic, batchOf(['late']))
    await start(disk)
    const end = (await listOffset(client, topic, -1)).offset
    expect(end).toBeGreaterThan(late.baseOffset)
    const moved = await Promise.all(Object.keys(places).map((group) => committed(group, topic)))
    expect(moved).toEqual([archived - 1, end, end, end])
    expect(await committed('done', plain)).toBe((await listOffset(client, plain, -1)).offset)
    expect(await committed('done', plain)).toBeGreaterThanOrEqual(1_000_000_000)
    const next = await produce(client, topic, batchOf(['on']))
    expect([next.errorCode, next.baseOffset]).toEqual([0, end])
    // A fetch from any offset in the gap returns the new record.
    for (const from of [archived, RECORDS, 1_000_000_000, end - 1]) {
      const read = await fetch(client, topic, from)
      expect([read.errorCode, recordsIn(read.records)]).toEqual([0, [[end, 'on']]])
    }
    await old.client.close()
    await old.broker.close()
  })

  test('refuses a directory that is not empty and a bucket that is no archive', async () => {
    const disk = createMemoryDisk(1 << 20)
    await expect(
      restoreCluster(
        { ...ports(disk), store: openMemoryStore() },
        new Settings(SETTINGS),
        () => undefined,
      ),
    ).rejects.toThrow('is not an archive; check bucket and prefix')
    await disk.makeDirectory('topics')
    await expect(
      restoreCluster(ports(disk), new Settings(SETTINGS), () => undefined),
    ).rejects.toThrow('not empty')
  })
})
