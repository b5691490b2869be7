// Runs the Upstream contract against a broker. Also tests auto-creation, internal topics, response
// memory, archive reads and metrics.
import { afterEach, describe, expect, test } from 'vitest'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { MiB } from '../../src/base/units.ts'
import { must } from '../../src/base/assert.ts'
import type { Broker } from '../../src/broker/broker.ts'
import { ResponseMemory } from '../../src/broker/kafka/response-memory.ts'
import { Reads } from '../../src/broker/cluster-log/reads.ts'
import { Waits } from '../../src/broker/cluster-log/waits.ts'
import { wholeBatches } from '../../src/record/whole-batches.ts'
import { Settings } from '../../src/config/settings.ts'
import { createClock } from '../../src/platform/clock.ts'
import { createTelemetry } from '../../src/platform/telemetry.ts'
import { consumeRecords, upstreamContract } from '../contract/upstream.ts'
import { batchOf, openBroker, recordsIn } from './fixture.ts'
import { openMemoryStore } from '../../adapters/object-store/memory.ts'
import { until } from '../support/wait.ts'

const settingsOf = (more: Readonly<Record<string, string>> = {}): Settings =>
  new Settings(new Map(Object.entries({ listeners: 'PLAINTEXT://127.0.0.1:0', ...more })))

upstreamContract('BrokerUpstream', async () => {
  const broker = await openBroker({}, settingsOf({ 'auto.create.topics.enable': 'false' }))
  const close = (): Promise<void> => broker.close()
  return { upstream: broker.upstream, stop: close, close }
})

test('wholeBatches() realigns arbitrary chunks to batch boundaries', () => {
  const batches = ['a', 'b'.repeat(300), 'c'].map((value) => batchOf([value]))
  const all = Uint8Array.from(batches.flatMap((batch) => [...batch]))
  for (const size of [1, 5, 11, 12, 13, 61, 100, 250, all.length]) {
    const parts: Uint8Array[] = []
    for (let at = 0; at < all.length; at += size) {
      parts.push(Uint8Array.from(all.subarray(at, at + size)))
    }
    const whole = wholeBatches(parts)
    expect(whole.flatMap((part) => [...part])).toEqual([...all])
    const values = whole.flatMap((part) => recordsIn(part).map(([, value]) => value?.length))
    expect(values).toEqual([1, 300, 1])
  }
  expect(wholeBatches([])).toEqual([])
})

describe('BrokerUpstream', () => {
  let broker: Broker
  afterEach(() => broker.close())
  const orders = { topic: 'orders', partition: 0 }

  test('autoCreateTopic() creates a topic once; append() and read() never do', async () => {
    broker = await openBroker({})
    const { upstream } = broker
    const unknown = { code: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION }
    await expect(upstream.append(orders, batchOf(['a']))).rejects.toMatchObject(unknown)
    await expect(upstream.bounds(orders)).rejects.toMatchObject(unknown)
    const made = await Promise.all(['a', 'b'].map(() => upstream.autoCreateTopic('orders')))
    expect(made).toEqual([made[1], await upstream.topic('orders')])
    expect((await upstream.append(orders, batchOf(['a']))).baseOffset).toBe(0)
    const invalid = { code: ErrorCode.INVALID_TOPIC_EXCEPTION }
    for (const name of ['no/name', '__consumer_offsets']) {
      await expect(upstream.autoCreateTopic(name)).rejects.toMatchObject(invalid)
    }
    expect((await upstream.topics()).map(({ name }) => name)).toEqual(['orders'])
  })

  test('internal topics are hidden and not writable', async () => {
    broker = await openBroker({})
    const { upstream } = broker
    const own = { topic: '__consumer_offsets', partition: 0 }
    const refused = { code: ErrorCode.INVALID_TOPIC_EXCEPTION }
    await expect(upstream.append(own, batchOf(['a']))).rejects.toMatchObject(refused)
    await expect(upstream.deleteTopic(own.topic)).rejects.toMatchObject(refused)
    expect(await upstream.topic(own.topic)).toBe(null)
    expect(await upstream.topics()).toEqual([])
  })

  test('shares its produce and fetch counters with Kafka clients', async () => {
    const telemetry = createTelemetry({ level: 'error', processMetrics: false })
    broker = await openBroker({ telemetry })
    await broker.upstream.createTopic({ name: 'orders', settings: {} })
    await broker.upstream.append(orders, batchOf(['a']))
    consumeRecords(await broker.upstream.read(orders, { from: 0, bytesMax: MiB, waitMs: 0 }))
    const text = telemetry.render('text')
    expect(text).toContain('stratalog_requests_total{path="produce"} 1\n')
    expect(text).toContain('stratalog_requests_total{path="fetch"} 1\n')
  })

  test('releases read memory exactly once', async () => {
    broker = await openBroker({})
    await broker.upstream.createTopic({ name: 'orders', settings: {} })
    await broker.upstream.append(orders, batchOf(['a'.repeat(100_000)]))
    const clock = createClock()
    const memory = new ResponseMemory(MiB)
    const waits = new Waits(clock)
    const partitions = must(broker.partitions, 'partitions')
    const metrics = { requests: { value: 0 }, bytes: { value: 0 } }
    const reads = new Reads({ member: broker.member, partitions, clock, waits, memory, metrics })
    const target = { topicId: must(partitions.byName('orders'), 'topic').id, partition: 0 }
    const read = (from = 0) => reads.read(target, { from, bytesMax: MiB, waitMs: 0 }, undefined)
    const held = [await read()]
    while (!memory.underPressure) held.push(await read())
    // A further read waits until an earlier one is released.
    const late = read()
    held.pop()?.release()
    consumeRecords(await late)
    for (const { release } of held) release()
    ;(await read(1)).release()
    await expect(read(9)).rejects.toMatchObject({ code: ErrorCode.OFFSET_OUT_OF_RANGE })
    expect(memory.usedBytes).toBe(0)
  })

  test('reads from the archive when local records are gone', async () => {
    const often = { 'tier.check.interval.ms': '20', 'log.retention.check.interval.ms': '50' }
    broker = await openBroker({ store: openMemoryStore() }, settingsOf(often))
    const { upstream } = broker
    await upstream.createTopic({
      name: 'orders',
      settings: {
        'remote.storage.enable': 'true',
        'segment.bytes': String(MiB),
        'local.retention.bytes': '1',
      },
    })
    const value = 'v'.repeat(50_000)
    for (let i = 0; i < 100; i++) await upstream.append(orders, batchOf([`${i} ${value}`]))
    const log = must(
      must(broker.partitions, 'partitions').byName('orders')?.leaders[0],
      'leader',
    ).log
    await until(
      async () => log.localStart,
      (start) => start > 50,
    )
    const offsets: number[] = []
    for (let from = 0; from < 100;) {
      const batches = await upstream.read(orders, { from, bytesMax: 300_000, waitMs: 0 })
      from = batches.nextOffset
      offsets.push(...consumeRecords(batches).map(([offset]) => offset))
    }
    expect(offsets).toEqual(Array.from({ length: 100 }, (_, i) => i))
    expect(await upstream.bounds(orders)).toEqual({
      start: 0,
      end: 100,
      localStart: log.localStart,
    })
  })
})
