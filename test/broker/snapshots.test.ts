// Tests cluster snapshots at the default one-minute interval. Topic changes must reach the bucket
// within two seconds, and every snapshot must include group offsets.
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { openMemoryStore } from '../../adapters/object-store/memory.ts'
import { OperatingError } from '../../src/base/errors.ts'
import type { Broker } from '../../src/broker/broker.ts'
import type { ClusterImage } from '../../src/cluster/image.ts'
import { decodeSnapshot } from '../../src/cluster/snapshot.ts'
import { Settings } from '../../src/config/settings.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { createMemoryDisk } from '../../src/platform/memory-disk.ts'
import type { Disk } from '../../src/ports/disk.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { decodeRecord } from '../../src/services/groups/core/records.ts'
import { newestSnapshot } from '../../src/tier/bucket/snapshot.ts'
import { keptOpen } from '../support/stores.ts'
import { until } from '../support/wait.ts'
import { commit } from './consumer.ts'
import { Client, openBroker } from './fixture.ts'
import { Api, createTopic, type TopicRef } from './requests.ts'

const SETTINGS = new Settings(
  new Map([
    ['listeners', 'PLAINTEXT://127.0.0.1:0'],
    ['offsets.topic.num.partitions', '2'],
  ]),
)
const SOON_MS = 2_000

let bucket: ObjectStore
let disk: Disk
let broker: Broker
let client: Client
/** Number of snapshots written. */
let written = 0
let isRefusing = false

const start = async (): Promise<void> => {
  const store = keptOpen(bucket)
  broker = await openBroker(
    {
      disk,
      store: {
        ...store,
        put: (key, ...rest) => {
          if (!key.startsWith('meta/')) return store.put(key, ...rest)
          if (isRefusing) throw new OperatingError('refused', 'No snapshots here')
          written++
          return store.put(key, ...rest)
        },
      },
    },
    SETTINGS,
  )
  client = await Client.connect(broker.address)
}
const stop = async (): Promise<void> => {
  await client.close()
  await broker.close()
}

beforeEach(async () => {
  bucket = openMemoryStore()
  disk = createMemoryDisk(1 << 30)
  written = 0
  isRefusing = false
  await start()
})
afterEach(() => stop())

const newest = () => newestSnapshot(bucket, createCrypto(), () => undefined)

/** Waits until the bucket's metadata satisfies `isThere`. Returns the elapsed ms. */
async function untilImage(isThere: (image: ClusterImage) => boolean): Promise<number> {
  const beganMs = performance.now()
  await until(newest, (found) => found !== null && isThere(decodeSnapshot(found.metadata)))
  return performance.now() - beganMs
}

/** Returns the groups that have an offset in the newest snapshot. */
async function snapshotGroups(): Promise<string[]> {
  const records = (await newest())?.groups ?? []
  return records.map(({ key, value }) => decodeRecord(key, value)?.groupId ?? '').sort()
}

const CHANGES: readonly (readonly [
  string,
  (topic: TopicRef) => Promise<unknown>,
  (image: ClusterImage, topic: TopicRef) => boolean,
])[] = [
  [
    'deleted',
    ({ name }) =>
      client.call(Api.deleteTopics, 6, { topics: [{ name }], timeoutMs: 1_000, topicNames: [] }),
    (image, { name }) => image.topicByName(name) === undefined,
  ],
  [
    'given a setting',
    ({ name }) =>
      client.call(Api.incrementalAlterConfigs, 1, {
        resources: [
          {
            resourceType: 2,
            resourceName: name,
            configs: [{ name: 'retention.ms', configOperation: 0, value: '77777' }],
          },
        ],
        validateOnly: false,
      }),
    (image, { name }) => image.topicByName(name)?.configs.get('retention.ms') === '77777',
  ],
  [
    'given partitions',
    ({ name }) =>
      client.call(Api.createPartitions, 3, {
        topics: [{ name, count: 5, assignments: null }],
        timeoutMs: 1_000,
        validateOnly: false,
      }),
    (image, { name }) => image.topicByName(name)?.partitions.size === 5,
  ],
]

describe('the snapshot in the bucket', () => {
  test.each(CHANGES)(
    'knows within two seconds of a topic that is %s',
    async (_, change, isThere) => {
      const topic = await createTopic(client)
      const has = (image: ClusterImage): boolean => image.topicByName(topic.name) !== undefined
      expect(await untilImage(has)).toBeLessThan(SOON_MS)
      await change(topic)
      expect(await untilImage((image) => isThere(image, topic))).toBeLessThan(SOON_MS)
    },
  )

  test('is written a few times for a hundred topics', async () => {
    const first = await createTopic(client)
    await untilImage((image) => image.topicByName(first.name) !== undefined)
    written = 0
    const startMs = performance.now()
    const topics = await Promise.all(Array.from({ length: 100 }, () => createTopic(client)))
    await untilImage((image) => topics.every(({ name }) => image.topicByName(name) !== undefined))
    // Snapshots are 500 ms apart, and a busy machine needs longer for the topics.
    expect(written).toBeLessThanOrEqual(2 + (performance.now() - startMs) / 500)
  })

  test('is written soon after the store recovers', async () => {
    isRefusing = true
    const topic = await createTopic(client)
    await new Promise((resolve) => setTimeout(resolve, 1_500))
    expect(await newest()).toBeNull()
    isRefusing = false
    await untilImage((image) => image.topicByName(topic.name) !== undefined)
  })

  test('has all offsets when the broker has stopped, and after it has started', async () => {
    const topic = await createTopic(client)
    for (const group of ['a', 'b', 'c', 'd']) await commit(client, group, topic, 7)
    await stop()
    expect(await snapshotGroups()).toEqual(['a', 'b', 'c', 'd'])
    written = 0
    await start()
    await createTopic(client)
    await until(
      () => Promise.resolve(written),
      (count) => count > 0,
    )
    expect(await snapshotGroups()).toEqual(['a', 'b', 'c', 'd'])
  })
})
