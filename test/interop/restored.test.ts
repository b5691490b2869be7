// Tests consumers of a restored log. An empty batch spans a gap of a billion offsets after the
// archived records. Every client must cross the gap without spinning or missing the next record.
import { Consumer, MessagesStreamModes } from '@platformatic/kafka'
import kafkajs from 'kafkajs'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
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
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { newestSnapshot } from '../../src/tier/bucket/snapshot.ts'
import { Client, batchOf, openBroker } from '../broker/fixture.ts'
import { createTopic, listOffset, produce, type TopicRef } from '../broker/requests.ts'
import { keptOpen } from '../support/stores.ts'
import { until } from '../support/wait.ts'
import { PATIENCE, uniqueName } from './broker.ts'

const { Kafka, logLevel } = kafkajs

const SETTINGS = new Settings(
  new Map([
    ['listeners', 'PLAINTEXT://127.0.0.1:0'],
    ['tier.check.interval.ms', '20'],
    ['tier.snapshot.interval.ms', '20'],
    ['tier.upload.max.lag.ms', '1000'],
    ['offsets.topic.num.partitions', '1'],
    ['group.initial.rebalance.delay.ms', '0'],
  ]),
)
const TIERED = { 'remote.storage.enable': 'true', 'retention.ms': '-1' }
const EARLIEST_PENDING = -6
const BILLION = 1_000_000_000

let store: ObjectStore
let broker: Broker
let client: Client
/** Has ten records, followed by one offset gap for each of two restores. */
let topic: TopicRef

const address = (): string => `${broker.address.host}:${broker.address.port}`

async function start(disk = createMemoryDisk(1 << 30)): Promise<void> {
  broker = await openBroker({ disk, store: keptOpen(store) }, SETTINGS)
  client = await Client.connect(broker.address)
}

async function stop(): Promise<void> {
  await client.close()
  await broker.close()
}

/** Discards the disk and restores the broker from the bucket. */
async function restore(): Promise<void> {
  await stop()
  const disk = createMemoryDisk(1 << 30)
  const telemetry = createTelemetry({ level: 'error', processMetrics: false })
  const tools = { clock: createClock(), crypto: createCrypto(), compression: createCompression() }
  await restoreCluster({ ...tools, telemetry, disk, store }, SETTINGS, () => undefined)
  await start(disk)
}

const put = async (to: TopicRef, value: string): Promise<number> => {
  const { errorCode, baseOffset } = await produce(client, to, batchOf([value]))
  expect(errorCode).toBe(0)
  return baseOffset
}

const archived = (count: number): Promise<unknown> =>
  until(
    () => listOffset(client, topic, EARLIEST_PENDING, { version: 11 }),
    ({ offset }) => offset === count,
  )

beforeAll(async () => {
  store = openMemoryStore()
  await start()
  topic = await createTopic(client, { configs: TIERED })
  for (let i = 0; i < 10; i++) await put(topic, `v${i}`)
  await archived(10)
  const newest = () => newestSnapshot(store, createCrypto(), () => undefined)
  await until(newest, (found) => {
    return found !== null && decodeSnapshot(found.metadata).topicByName(topic.name) !== undefined
  })
  await restore()
  // Restore again without writing, so that the two gaps are adjacent.
  await restore()
})
afterAll(stop)

const OLD = Array.from({ length: 10 }, (_, i): [number, string] => [i, `v${i}`])

describe('after a restore', () => {
  test('kafkajs reads across the gap, waits in it, and gets the next record', async () => {
    const kafka = new Kafka({ brokers: [address()], logLevel: logLevel.NOTHING })
    const consumer = kafka.consumer({ groupId: uniqueName('g'), maxWaitTimeInMs: 200 })
    const got: [number, string][] = []
    let fetches = 0
    consumer.on(consumer.events.FETCH, () => {
      fetches++
    })
    await consumer.connect()
    try {
      await consumer.subscribe({ topics: [topic.name], fromBeginning: true })
      await consumer.run({
        eachMessage: ({ message }) => {
          got.push([Number(message.offset), String(message.value)])
          return Promise.resolve()
        },
      })
      await until(() => got.length === 10, Boolean, PATIENCE)
      const before = fetches
      await new Promise((resolve) => setTimeout(resolve, 1_000))
      // The consumer must long-poll instead of spinning.
      expect(fetches - before).toBeLessThan(10)
      const first = await put(topic, 'first')
      await put(topic, 'second')
      expect(first).toBe(3 * BILLION)
      await until(() => got.length === 12, Boolean, PATIENCE)
      expect(got).toEqual([...OLD, [first, 'first'], [first + 1, 'second']])
    } finally {
      await consumer.disconnect()
    }
  })

  test('@platformatic/kafka crosses the gap from any start offset', async () => {
    const { offset: end } = await listOffset(client, topic, -1)
    for (const from of [0, 10, 11, BILLION + 5, 2 * BILLION, 3 * BILLION - 1]) {
      const consumer = new Consumer({
        clientId: 'interop',
        bootstrapBrokers: [address()],
        groupId: uniqueName('g'),
        maxWaitTime: 100,
      })
      const stream = await consumer.consume({
        topics: [topic.name],
        mode: MessagesStreamModes.MANUAL,
        offsets: [{ topic: topic.name, partition: 0, offset: BigInt(from) }],
      })
      const got: [number, string][] = []
      stream.on('data', ({ offset, value }) => {
        got.push([Number(offset), String(value)])
      })
      const old = OLD.filter(([offset]) => offset >= from)
      try {
        await until(() => got.length >= old.length + end - 3 * BILLION, Boolean, PATIENCE)
        expect(got.map(([offset]) => offset)).toEqual([
          ...old.map(([offset]) => offset),
          ...Array.from({ length: end - 3 * BILLION }, (_, i) => 3 * BILLION + i),
        ])
      } finally {
        await consumer.close(true)
      }
    }
  })
})
