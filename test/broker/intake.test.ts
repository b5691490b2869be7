// A restarted broker drains the intake exactly once and in order. Receipts record the offsets.
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { openLocalStore } from '../../adapters/object-store/local.ts'
import { BATCH_TYPE } from '../../edge/media-types.ts'
import { PRODUCERS_MAX } from '../../src/log/state/partition-state.ts'
import { startBroker, type RunningBroker } from '../../src/main.ts'
import { createClock } from '../../src/platform/clock.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import type { TopicInfo } from '../../src/ports/upstream.ts'
import { BatchWriter } from '../../src/record/batch-writer.ts'
import { buildBatch } from '../../src/record/builder.ts'
import { NAMED_PRODUCER_ID_MIN, markInDoubt } from '../../src/record/named-producers.ts'
import { encodeWrite, producerOf } from '../../src/services/tables/core/conflicts/stored-write.ts'
import { Inbox } from '../../src/tier/intake/inbox.ts'
import { testFolder } from '../support/scratch.ts'
import { Client } from './fixture.ts'
import { produce } from './requests.ts'

const crypto = createCrypto()
const utf8 = new TextEncoder()

/** A batch with one value. */
function batchOf(value: string, producerId: number, baseSequence = 0, timestampMs = 1): Uint8Array {
  const batch = new BatchWriter(crypto)
  const bytes = utf8.encode(value)
  batch.put({ timestampMs, key: null, bytes, from: 0, end: bytes.length, headers: [] })
  return Uint8Array.from(batch.finish({ producerId, producerEpoch: 0, baseSequence }))
}

const startIn = (dataDir: string, settings: Record<string, string> = {}): Promise<RunningBroker> =>
  startBroker({
    dataDir,
    kafka: { host: '127.0.0.1', port: 0 },
    http: { host: '127.0.0.1', port: 0 },
    settings: { 'intake.check.interval.ms': '20', 'tier.check.interval.ms': '20', ...settings },
  })

const urlOf = ({ http }: RunningBroker): string => `http://127.0.0.1:${String(http.port)}/v1`

/** Creates a topic and waits until the broker has claimed the bucket. */
async function topicIn(
  broker: RunningBroker,
  dataDir: string,
): Promise<{ readonly id: string; readonly store: ObjectStore }> {
  const made = await fetch(`${urlOf(broker)}/topics/orders`, { method: 'PUT' })
  const { id } = (await made.json()) as TopicInfo
  const store = await openLocalStore(join(dataDir, 'store'))
  await vi.waitFor(async () => expect(await store.head('cluster.json')).not.toBeNull(), 20_000)
  return { id, store }
}

it('a broker drains records that gateways accepted while it was down', async () => {
  const dataDir = testFolder()
  let broker = await startIn(dataDir)
  try {
    const { id, store } = await topicIn(broker, dataDir)
    await broker.close()
    const inbox = new Inbox({ store, clock: createClock(), crypto })
    const values = Array.from({ length: 20 }, (_, i) => `value ${String(i)}`)
    const receipts: string[] = []
    for (const [i, value] of values.entries()) {
      const batches = [{ partition: 0, bytes: batchOf(value, 1_000_000 + i) }]
      receipts.push(await inbox.put(id, batches))
    }
    broker = await startIn(dataDir)
    for (const [i, receipt] of receipts.entries()) {
      const partitions = [{ partition: 0, baseOffset: i, endOffset: i + 1 }]
      const expected = { state: 'committed', partitions }
      await vi.waitFor(async () => expect(await inbox.status(receipt)).toEqual(expected), 20_000)
    }
    const path = `${urlOf(broker)}/topics/orders/partitions/0/records?offset=0&format=ndjson`
    expect(await (await fetch(path)).text()).toBe(values.map((one) => `${one}\n`).join(''))
    await store.close()
  } finally {
    await broker.close()
  }
})

it.each(['CreateTime', 'LogAppendTime'])(
  'a broker does not repeat a drain whose producers it has forgotten, with %s',
  async (type) => {
    const settings = { 'log.message.timestamp.type': type }
    const timeMs = Date.now() + 600_000
    const dataDir = testFolder()
    let broker = await startIn(dataDir, settings)
    try {
      const { id, store } = await topicIn(broker, dataDir)
      const idOf = (at: number): number => NAMED_PRODUCER_ID_MIN + at
      // The first batch is as a drain has left it that died before the receipt.
      const client = await Client.connect(broker.kafka)
      const produceAt = (at: number) =>
        produce(client, { name: 'orders', topicId: id }, batchOf(`${at}`, idOf(at), 0, timeMs))
      for (let at = 0; at <= PRODUCERS_MAX + 500; at += 500)
        await Promise.all(Array.from({ length: 500 }, (_, i) => produceAt(at + i)))
      await client.close()
      await broker.close()
      const inbox = new Inbox({ store, clock: createClock(), crypto })
      const put = (value: string, at: number) =>
        inbox.put(id, [{ partition: 0, bytes: batchOf(value, idOf(at), 0, timeMs) }])
      // The second request reuses a forgotten key for other records.
      const receipts = [await put('0', 0), await put('other', 1)]
      broker = await startIn(dataDir, settings)
      const statuses = () => Promise.all(receipts.map((receipt) => inbox.status(receipt)))
      const committed = [{ state: 'committed' }, { state: 'committed' }]
      await vi.waitFor(async () => expect(await statuses()).toMatchObject(committed), 20_000)
      expect(await statuses()).toMatchObject(
        [0, PRODUCERS_MAX + 1000].map((baseOffset) => ({ partitions: [{ baseOffset }] })),
      )
      await store.close()
    } finally {
      await broker.close()
    }
  },
)

it.each(['a restart', 'a lost response'])(
  'a put from the intake does not revive its key after %s in a busy table',
  async (cause) => {
    const dataDir = testFolder()
    let broker = await startIn(dataDir)
    const send = (method: string, path: string, body?: string, headers = {}): Promise<Response> =>
      fetch(`${urlOf(broker)}/tables/orders${path}`, { method, headers, body: body ?? null })
    try {
      await send('PUT', '', JSON.stringify({ conflicts: 'siblings', partitions: 1 }))
      const { id, store } = await topicIn(broker, dataDir)
      const inbox = new Inbox({ store, clock: createClock(), crypto })
      const writeOf = (key: string): Uint8Array => {
        const value = { bytes: utf8.encode('tea'), contentType: 'text/plain' }
        const change = { kind: 'put', key: utf8.encode(key), value } as const
        const write = {
          change,
          acceptedMs: Date.now(),
          producerId: producerOf(crypto, key, change),
        }
        return encodeWrite(write, { crypto, compression: createCompression() })
      }
      const committed = (receipt: string, baseOffset: number): Promise<void> =>
        vi.waitFor(async () => {
          expect(await inbox.status(receipt)).toMatchObject({ partitions: [{ baseOffset }] })
        }, 20_000)
      await committed(await inbox.put(id, [{ partition: 0, bytes: writeOf('first') }]), 0)
      const request = [{ partition: 0, bytes: writeOf('cart') }]
      const headers = { 'content-type': 'text/plain', 'idempotency-key': 'cart' }
      await send('PUT', '/keys/cart', 'tea', headers)
      await send('DELETE', '/keys/cart', undefined, { 'if-match': '"1"' })
      const client = await Client.connect(broker.kafka)
      const produceAt = (at: number) => {
        const record = { key: utf8.encode('other'), value: null, timestampMs: Date.now() }
        const sender = { producerId: NAMED_PRODUCER_ID_MIN + at, producerEpoch: 0, baseSequence: 0 }
        const batch = buildBatch([record], sender, { crypto, compression: createCompression() })
        return produce(client, { name: 'orders', topicId: id }, batch)
      }
      for (let at = 0; at <= PRODUCERS_MAX + 500; at += 500)
        await Promise.all(Array.from({ length: 500 }, (_, i) => produceAt(at + i)))
      await client.close()
      if (cause === 'a restart') await broker.close()
      else for (const { bytes } of request) markInDoubt(bytes)
      const receipt = await inbox.put(id, request)
      if (cause === 'a restart') broker = await startIn(dataDir)
      await committed(receipt, 1)
      expect((await send('GET', '/keys/cart')).status).toBe(404)
      await store.close()
    } finally {
      await broker.close()
    }
  },
)

it.each(['one round', 'two rounds'])(
  'a backlog of %s does not repeat a request whose retry has reached a broker',
  async (rounds) => {
    const dataDir = testFolder()
    let broker = await startIn(dataDir)
    try {
      const { id, store } = await topicIn(broker, dataDir)
      const requestOf = (at: number) => [
        { partition: 0, bytes: batchOf(`${at}`, NAMED_PRODUCER_ID_MIN + at, 0, Date.now()) },
      ]
      const count = PRODUCERS_MAX + 1000
      const client = await Client.connect(broker.kafka)
      for (const { bytes } of requestOf(count))
        await produce(client, { name: 'orders', topicId: id }, bytes)
      await client.close()
      await broker.close()
      // The requests are older than the retry.
      const clock = Object.assign(createClock(), { wallMs: () => Date.now() - 600_000 })
      const inbox = new Inbox({ store, clock, crypto })
      const settled = (receipt = '') =>
        vi.waitFor(async () => {
          const status = await inbox.status(receipt)
          expect(status?.state).toBe('committed')
          return status
        }, 60_000)
      let receipts: string[] = []
      for (let at = 0; at < count; at += 500) {
        const puts = Array.from({ length: 500 }, (_, i) => inbox.put(id, requestOf(at + i)))
        receipts = await Promise.all(puts)
      }
      let receipt = rounds === 'one round' ? await inbox.put(id, requestOf(count)) : null
      broker = await startIn(dataDir)
      await settled(receipts.at(-1))
      receipt ??= await inbox.put(id, requestOf(count))
      expect(await settled(receipt)).toMatchObject({ partitions: [{ baseOffset: 0 }] })
      await store.close()
    } finally {
      await broker.close()
    }
  },
  120_000,
)

it('a new producer continues while its first records are in the intake', async () => {
  const dataDir = testFolder()
  let broker = await startIn(dataDir)
  try {
    const { id, store } = await topicIn(broker, dataDir)
    await broker.close()
    const producerId = NAMED_PRODUCER_ID_MIN + 7
    const inbox = new Inbox({ store, clock: createClock(), crypto })
    const receipt = await inbox.put(id, [{ partition: 0, bytes: batchOf('first', producerId) }])
    broker = await startIn(dataDir)
    const init = {
      method: 'POST',
      headers: { 'content-type': BATCH_TYPE },
      body: Uint8Array.from(batchOf('second', producerId, 1)),
    }
    const path = `${urlOf(broker)}/topics/orders/records?partition=0`
    const getReceipt = async (): Promise<[number, unknown]> => {
      const response = await fetch(path, init)
      return [response.status, await response.json()]
    }
    const [status] = await getReceipt()
    expect([200, 503]).toContain(status)
    await vi.waitFor(
      async () => expect(await getReceipt()).toMatchObject([200, { baseOffset: 1 }]),
      20_000,
    )
    const first = { partitions: [{ baseOffset: 0 }] }
    await vi.waitFor(async () => expect(await inbox.status(receipt)).toMatchObject(first), 20_000)
    await store.close()
  } finally {
    await broker.close()
  }
})
