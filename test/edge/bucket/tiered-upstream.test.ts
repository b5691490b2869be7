// Tests reads across the end of the archive. Both tiers return identical bytes, the bucket is
// preferred, and each tier takes over when the other fails.
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { ArchiveUpstream } from '../../../edge/bucket/archive-upstream.ts'
import { TieredUpstream } from '../../../edge/bucket/tiered-upstream.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { kafkaUpstream, type KafkaUpstream } from './kafka-upstream.ts'
import { PER_BATCH, replay, startFixture, STEP_MS, type Fixture } from './fixture.ts'
import { watched, type Watched } from './watched.ts'

const ORDERS = { topic: 'orders', partition: 0 }
const clock = createClock()

let stage: Fixture
let store: Watched
let isStoreGone: boolean
let brokers: KafkaUpstream
let upstream: TieredUpstream

beforeEach(async () => {
  const objects = openMemoryStore()
  stage = await startFixture(objects, 40)
  isStoreGone = false
  store = watched(objects, (_, found) => {
    if (isStoreGone) throw new OperatingError('retry', 'The store is away')
    return found
  })
  brokers = kafkaUpstream(stage.client, stage)
  const ports = { store, clock, crypto: createCrypto(), compression: createCompression() }
  const archived = new ArchiveUpstream({ ...ports, cache: null })
  upstream = new TieredUpstream({ brokers, archived }, clock)
})
afterEach(() => stage.stop())

describe('TieredUpstream', () => {
  test('reads across the archive end and uses brokers only after it', async () => {
    const all = await stage.append()
    expect(all.length).toBeGreaterThan(stage.bytes.length)
    expect(Buffer.compare(await replay(upstream, 'orders'), all)).toBe(0)
    expect(brokers.readFrom.every((from) => from >= stage.end)).toBe(true)
    expect(brokers.readFrom[0]).toBe(stage.end)
  })

  test('reads a compacted topic from the brokers, and from the bucket only without them', async () => {
    const topic = await brokers.topic('orders')
    const settings = { 'cleanup.policy': 'compact' }
    brokers.topic = () => Promise.resolve(topic && { ...topic, settings })
    const asked = { from: 0, bytesMax: 1, waitMs: 0 }
    ;(await upstream.read(ORDERS, asked)).release()
    expect(brokers.readFrom).toEqual([0])
    await stage.stop()
    const read = await upstream.read(ORDERS, asked)
    read.release()
    expect(read.nextOffset).toBe(PER_BATCH)
  })

  test('serves no archive of a replaced topic, even where a read has just ended', async () => {
    const asked = { bytesMax: 1, waitMs: 0 }
    const readAt = async (from: number) =>
      (await upstream.read(ORDERS, { ...asked, from })).release()
    await readAt(0)
    const topic = await brokers.topic('orders')
    let lookups = 0
    brokers.topic = () => Promise.resolve(topic && { ...topic, id: `anew-${++lookups}` })
    await readAt(PER_BATCH)
    expect([lookups, brokers.readFrom]).toEqual([1, [PER_BATCH]])
  })

  test.each(['deleted', 'deleted here', 'replaced'])(
    'serves no archive of a topic that was %s before an outage',
    async (fate) => {
      const topic = await brokers.topic('orders')
      const { topic: ask } = brokers
      brokers.deleteTopic = () => Promise.resolve()
      brokers.topic = () =>
        Promise.resolve(fate === 'replaced' ? topic && { ...topic, id: 'b' } : null)
      await (fate === 'deleted here' ? upstream.deleteTopic('orders') : upstream.topic('orders'))
      brokers.topic = ask
      await stage.stop()
      const retry = { kind: 'retry' }
      const asked = { from: 0, bytesMax: 1, waitMs: 0 }
      await expect(upstream.read(ORDERS, asked)).rejects.toMatchObject(retry)
      await expect(upstream.bounds(ORDERS)).rejects.toMatchObject(retry)
      await expect(upstream.offsetAt(ORDERS, 0)).rejects.toMatchObject(retry)
      expect(await upstream.topic('orders').catch(() => null)).not.toEqual(topic)
    },
  )

  test('tells whether the brokers have confirmed the topic of an archived read', async () => {
    const read = async () => {
      ;(await upstream.read(ORDERS, { from: 0, bytesMax: 1, waitMs: 0 })).release()
      return upstream.isUnconfirmed
    }
    expect(await read()).toBe(false)
    await stage.stop()
    expect([await read(), await read()]).toEqual([true, true])
  })

  test('leaves the origins of a linked topic to the brokers', async () => {
    const topic = await brokers.topic('orders')
    const read = () =>
      upstream.read(ORDERS, { from: 0, bytesMax: 1, waitMs: 0 }, { marksOrigins: true })
    ;(await read()).release()
    expect(brokers.readFrom).toEqual([])
    brokers.topic = () => Promise.resolve(topic && { ...topic, isLinked: true })
    ;(await read()).release()
    expect(brokers.readFrom).toEqual([0])
    await stage.stop()
    await expect(read()).rejects.toMatchObject({ kind: 'retry' })
  })

  test('reports the log end to a reader that reaches the archive end', async () => {
    await stage.append()
    const asked = { from: stage.end - 1, bytesMax: 1, waitMs: 0 }
    const read = await upstream.read(ORDERS, asked)
    read.release()
    expect(read).toMatchObject({ nextOffset: stage.end, end: stage.end + PER_BATCH })
  })

  test('asks for a retry if only the absent brokers can know a partition', async () => {
    await stage.stop()
    const added = { ...ORDERS, partition: 9 }
    const retry = { kind: 'retry' }
    const asked = { from: 0, bytesMax: 1, waitMs: 0 }
    await expect(upstream.read(added, asked)).rejects.toMatchObject(retry)
    await expect(upstream.bounds(added)).rejects.toMatchObject(retry)
    await expect(upstream.offsetAt(added, 0)).rejects.toMatchObject(retry)
  })

  test('reads the whole archive without brokers and fails past its end', async () => {
    await stage.append()
    const asked = { bytesMax: 1, waitMs: 0 }
    const first = await upstream.read(ORDERS, { ...asked, from: 0 })
    first.release()
    await stage.stop()
    let bytes = 0
    for (let from = 0; from < stage.end;) {
      const read = await upstream.read(ORDERS, { ...asked, from, bytesMax: 1 << 30 })
      for (const part of read.parts) {
        expect(Buffer.compare(part, stage.bytes.subarray(bytes, bytes + part.length))).toBe(0)
        bytes += part.length
      }
      from = read.nextOffset
      read.release()
    }
    expect(bytes).toBe(stage.bytes.length)
    expect(await upstream.bounds(ORDERS)).toEqual({ start: 0, end: stage.end, isArchiveEnd: true })
    expect(await upstream.offsetAt(ORDERS, stage.startMs + 3 * STEP_MS)).toBe(3 * PER_BATCH)
    expect((await upstream.topics()).map(({ name }) => name)).toEqual(['orders'])
    for (const from of [stage.end, stage.end + 1]) {
      await expect(upstream.read(ORDERS, { ...asked, from })).rejects.toMatchObject({
        kind: 'retry',
        message: expect.stringContaining('no broker answers'),
      })
    }
  })

  test('does not report a topic as missing while the brokers are down', async () => {
    expect(await upstream.topic('newer')).toBeNull()
    const orders = await upstream.topic('orders')
    await stage.stop()
    expect(await upstream.topic('orders')).toBe(orders)
    await expect(upstream.topic('newer')).rejects.toMatchObject({ kind: 'retry' })
  })

  test('reads from the brokers and backs off when the store fails', async () => {
    isStoreGone = true
    expect(Buffer.compare(await replay(upstream, 'orders'), stage.bytes)).toBe(0)
    expect(brokers.readFrom[0]).toBe(0)
    expect(store.requests).toHaveLength(1)
  })
})
