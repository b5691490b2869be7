// Tests tiered topics from a client's view. Moving sealed segments to the object store must not
// change the results of reads by offset or timestamp.
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import * as path from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { openMemoryStore } from '../../adapters/object-store/memory.ts'
import { must } from '../../src/base/assert.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { Settings } from '../../src/config/settings.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { wrapped } from '../support/stores.ts'
import { until } from '../support/wait.ts'
import { fetchUntil } from './consumer.ts'
import { batchOf, Client, BrokerFixture, openBroker, recordsIn } from './fixture.ts'
import type { TopicRef } from './requests.ts'
import { Api, createTopic, deleteRecords, fetch, listOffset, produce } from './requests.ts'

const SETTINGS = {
  'tier.check.interval.ms': '20',
  'log.retention.check.interval.ms': '50',
  'tier.delete.grace.ms': '0',
}
const TIERED = {
  'remote.storage.enable': 'true',
  'segment.bytes': String(1024 * 1024),
  'local.retention.bytes': '1',
}
const EARLIEST_LOCAL = -4
const LATEST_TIERED = -5
const EARLIEST_PENDING = -6

const VALUE = 'v'.repeat(50_000)
const RECORDS = 100
const START_MS = Date.now() - 1_000_000

let lab: BrokerFixture
let client: Client

beforeEach(async () => {
  lab = await BrokerFixture.disk(SETTINGS)
  client = await lab.client()
})
afterEach(() => lab.close())

/** Writes about five segments of single-record batches, timestamped one second apart. */
async function fill(topic: TopicRef): Promise<void> {
  for (let i = 0; i < RECORDS; i++) {
    const batch = batchOf([`${i} ${VALUE}`], { timestampMs: START_MS + i * 1000 })
    await produce(client, topic, batch)
  }
}

const place = async (topic: TopicRef, timestamp: number): Promise<number> =>
  (await listOffset(client, topic, timestamp, { version: 11 })).offset

/** Waits until only the last sealed segment and the active segment are on local disk. */
const localStart = (topic: TopicRef): Promise<number> =>
  until(
    () => place(topic, EARLIEST_LOCAL),
    (offset) => offset > RECORDS - 45,
  )

/** Fetches all records starting at `from`. */
const replay = (topic: TopicRef, from = 0) => fetchUntil(client, topic, from, RECORDS)

/** Lists matching objects in the default store, a subdirectory of the data directory. */
/** Unlike a recursive `readdirSync`, a glob survives the removal of a folder during the scan. */
const objects = (pattern: RegExp): string[] =>
  fs
    .globSync('**', { cwd: path.join(must(lab.directory, 'directory'), 'store') })
    .filter((name) => pattern.test(name))

const SEGMENT = /seg\/\d{20}-\d+-[0-9a-f]{16}\.seg$/

const digest = (records: readonly (readonly [number, string | null])[]): string =>
  createHash('sha256').update(JSON.stringify(records)).digest('hex')

describe('a tiered topic', () => {
  test('is read across the seam as if nothing had moved [INV-68]', async () => {
    const topic = await createTopic(client, { configs: TIERED })
    await fill(topic)
    const before = digest(await replay(topic))
    const local = await localStart(topic)
    expect(await place(topic, -2)).toBe(0)
    const pending = await place(topic, EARLIEST_PENDING)
    expect(pending).toBeGreaterThanOrEqual(local)
    expect(await place(topic, LATEST_TIERED)).toBe(pending - 1)
    expect(digest(await replay(topic))).toBe(before)
    expect((await replay(topic, local - 3)).map(([offset]) => offset)).toEqual(
      Array.from({ length: RECORDS - local + 3 }, (_, i) => local - 3 + i),
    )
  })

  test('finds archived records by time', async () => {
    const topic = await createTopic(client, { configs: TIERED })
    await fill(topic)
    await localStart(topic)
    for (const i of [0, 1, 17, 42, 63]) {
      const hit = await listOffset(client, topic, START_MS + i * 1000 - 1, { version: 11 })
      expect([hit.offset, hit.timestamp]).toEqual([i, START_MS + i * 1000])
    }
    expect(await place(topic, -3)).toBe(RECORDS - 1)
  })

  test('outlives a restart, clean or not, and continues where it was', async () => {
    const topic = await createTopic(client, { configs: TIERED })
    await fill(topic)
    const before = digest(await replay(topic))
    const local = await localStart(topic)
    client = await lab.restart()
    expect(await place(topic, EARLIEST_LOCAL)).toBe(local)
    expect(await place(topic, -2)).toBe(0)
    expect(digest(await replay(topic))).toBe(before)
    const copy = await lab.killedCopy()
    try {
      const other = client
      client = await copy.client()
      expect(digest(await replay(topic))).toBe(before)
      client = other
    } finally {
      await copy.close()
    }
  })

  test('forgets records that are deleted, and their objects', async () => {
    const topic = await createTopic(client, { configs: TIERED })
    await fill(topic)
    await localStart(topic)
    const { lowWatermark } = await deleteRecords(client, topic, 50)
    expect(lowWatermark).toBe(50)
    expect(await place(topic, -2)).toBe(50)
    const below = await fetch(client, topic, 49)
    expect(below.errorCode).toBe(ErrorCode.OFFSET_OUT_OF_RANGE)
    expect((await replay(topic, 50)).length).toBe(RECORDS - 50)
    await until(
      () => Promise.resolve(objects(SEGMENT)),
      (left) => left.every((name) => Number(/(\d{20})-/.exec(name)?.[1]) > 30),
    )
  })

  test('is gone from the bucket once it is deleted', async () => {
    const topic = await createTopic(client, { configs: TIERED })
    await fill(topic)
    await localStart(topic)
    expect(objects(SEGMENT).length).toBeGreaterThan(2)
    await client.call(Api.deleteTopics, 6, { topics: [{ name: topic.name }], timeoutMs: 1000 })
    await until(
      () => Promise.resolve(objects(new RegExp(topic.topicId))),
      (left) => left.length === 0,
    )
    await until(
      () => Promise.resolve(objects(/gone\//)),
      (left) => left.length === 0,
    )
  })

  test('merges small segments without affecting reads', async () => {
    const topic = await createTopic(client, { configs: TIERED })
    const count = 230
    for (let i = 0; i < count; i++) await produce(client, topic, batchOf([`${i} ${VALUE}`]))
    const sizes = async (): Promise<number[]> => {
      await until(
        () => place(topic, EARLIEST_PENDING),
        (offset) => offset >= count - 30,
      )
      const root = path.join(must(lab.directory, 'directory'), 'store')
      // A merge may delete an object after the listing.
      return objects(SEGMENT)
        .map((name) => fs.statSync(path.join(root, name), { throwIfNoEntry: false })?.size ?? 0)
        .sort((a, b) => a - b)
    }
    await until(sizes, (all) => (all.at(-1) ?? 0) > 8e6 && all.length < 8)
    const all: number[] = []
    for (let next = 0; next < count; next = (all.at(-1) ?? 0) + 1) {
      const { records } = await fetch(client, topic, next)
      const some = recordsIn(records).filter(([offset]) => offset >= next)
      expect(some.map(([offset, value]) => value === `${offset} ${VALUE}`)).not.toContain(false)
      all.push(...some.map(([offset]) => offset))
    }
    expect(all).toEqual(Array.from({ length: count }, (_, i) => i))
  })
})

describe('a fetch from a slow archive', () => {
  test('respects its wait limit and returns the records on a later fetch [F22]', async () => {
    const near = openMemoryStore()
    let held: Promise<void> = Promise.resolve()
    let letGo = (): void => undefined
    const far: ObjectStore = {
      ...wrapped(near),
      get: async (key, options) => {
        if (key.includes('/seg/')) await held
        return near.get(key, options)
      },
    }
    const settings = new Settings(
      new Map([...Object.entries(SETTINGS), ['listeners', 'PLAINTEXT://127.0.0.1:0']]),
    )
    const broker = await openBroker({ store: far }, settings)
    const own = client
    client = await Client.connect(broker.address)
    try {
      const topic = await createTopic(client, { configs: TIERED })
      await fill(topic)
      await localStart(topic)
      held = new Promise((resolve) => {
        letGo = resolve
      })
      const beganMs = performance.now()
      const empty = await fetch(client, topic, 0, { maxWaitMs: 100 })
      expect(performance.now() - beganMs).toBeLessThan(5_000)
      expect([empty.errorCode, recordsIn(empty.records)]).toEqual([0, []])
      letGo()
      expect((await replay(topic)).length).toBe(RECORDS)
    } finally {
      letGo()
      await client.close()
      await broker.close()
      client = own
    }
  })
})

describe.each([{ 'remote.storage.enable': 'false' }, { 'remote.log.copy.disable': 'true' }])(
  'a topic that stops uploading with %o',
  (stop) => {
    async function alter(topic: TopicRef, values: object): Promise<void> {
      const configs = Object.entries(values).map(([name, value]) => ({
        name,
        configOperation: 0,
        value: String(value),
      }))
      const resources = [{ resourceType: 2, resourceName: topic.name, configs }]
      const { responses } = await client.call(Api.incrementalAlterConfigs, 1, { resources })
      expect(responses[0]?.errorCode).toBe(ErrorCode.NONE)
    }

    const gone = (pattern: RegExp): Promise<string[]> =>
      until(
        () => Promise.resolve(objects(pattern)),
        (left) => left.length === 0,
      )

    test('loses all records and objects to retention, and can upload again', async () => {
      const topic = await createTopic(client, { configs: TIERED })
      await fill(topic)
      await localStart(topic)
      await alter(topic, stop)
      await fill(topic)
      expect(await place(topic, EARLIEST_PENDING)).toBeLessThanOrEqual(RECORDS)
      await alter(topic, { 'retention.ms': 1 })
      await until(
        () => place(topic, -2),
        (start) => start === 2 * RECORDS,
      )
      await gone(SEGMENT)
      await alter(topic, { ...TIERED, 'remote.log.copy.disable': false, 'retention.ms': -1 })
      await fill(topic)
      await until(
        () => place(topic, EARLIEST_LOCAL),
        (offset) => offset > 2 * RECORDS,
      )
      expect(await fetchUntil(client, topic, 2 * RECORDS, 3 * RECORDS)).toHaveLength(RECORDS)
    })

    test('is gone from the bucket once it is deleted after a restart', async () => {
      const topic = await createTopic(client, {
        configs: { ...TIERED, 'local.retention.bytes': '-2' },
      })
      await fill(topic)
      await until(
        () => place(topic, LATEST_TIERED),
        (offset) => offset > 0,
      )
      await alter(topic, stop)
      client = await lab.restart()
      await client.call(Api.deleteTopics, 6, { topics: [{ name: topic.name }], timeoutMs: 1000 })
      await gone(new RegExp(topic.topicId))
    })
  },
)

test('a deleted topic leaves no objects after its setting for tiering was removed', async () => {
  const topic = await createTopic(client, { configs: { ...TIERED, 'local.retention.bytes': '-2' } })
  await fill(topic)
  await until(
    () => place(topic, LATEST_TIERED),
    (offset) => offset > 0,
  )
  const configs = [{ name: 'remote.storage.enable', configOperation: 1, value: null }]
  const resources = [{ resourceType: 2, resourceName: topic.name, configs }]
  await client.call(Api.incrementalAlterConfigs, 1, { resources })
  client = await lab.restart()
  await fill(topic)
  const own = new RegExp(`${topic.topicId}/.*seg$`)
  expect(objects(own)).not.toEqual([])
  await client.call(Api.deleteTopics, 6, { topics: [{ name: topic.name }], timeoutMs: 1000 })
  await expect.poll(() => objects(own)).toEqual([])
})
