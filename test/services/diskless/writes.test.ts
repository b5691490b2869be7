// The way into a diskless topic: order, duplicates, memory, the number of uploads, and the setting.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { placeholderOf } from '../../../src/record/placeholder.ts'
import { RETRIABLE } from '../../simulator/client.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { batchOf } from '../../broker/fixture.ts'
import { Api } from '../../broker/requests.ts'
import { PROMPT, configure, disturbNext, packsOf, sequenced } from './support.ts'
import { valuesOf, withFixture, type Fixture } from './support.ts'

const send = (site: Fixture, broker: number, sequence: number, value?: string) =>
  site.client.produceTo(broker, site.topic, sequenced(site, sequence, value), { timeoutMs: 30_000 })

test('any broker takes a batch, and the replicas store only its placeholder', () =>
  withFixture({}, async (site) => {
    const value = 'x'.repeat(16_000)
    for (const id of [1, 2, 3])
      expect(await send(site, id, id - 1, value)).toMatchObject({
        errorCode: 0,
        baseOffset: id - 1,
      })
    expect(await valuesOf(site)).toEqual([value, value, value])
    for (const { broker } of site.cluster.machines)
      expect(broker.partitions.byName('clicks')?.replicas[0]?.log.sizeBytes).toBe(3 * 86)
  }))

test.each([
  ['early if it has one full batch', { count: 1, bytes: 990_000, uploadMs: 0 }, true],
  ['early if its producer is blocked with 300 kB', { count: 5, bytes: 60_000, uploadMs: 0 }, true],
  ['early once the running upload ends', { count: 2, bytes: 600_000, uploadMs: 100 }, true],
  ['on time while an upload runs', { count: 2, bytes: 600_000, uploadMs: 400 }, false],
  ['on time if its producer can send more', { count: 4, bytes: 200_000, uploadMs: 0 }, false],
  ['on time if its blocked producer sends little', { count: 5, bytes: 9000, uploadMs: 0 }, false],
])('a pack leaves %s', (_, { count, bytes, uploadMs }, isEarly) =>
  withFixture({ brokers: 1, replicas: 1 }, async (site) => {
    const startsMs: number[] = []
    site.beforePut = () => {
      startsMs.push(site.cluster.nowMs)
      return site.cluster.sleep(uploadMs)
    }
    const first = site.client.produceTo(1, site.topic, ['first'])
    await site.cluster.sleep(20)
    const sent = Array.from({ length: count }, (_, at) => send(site, 1, at, 'x'.repeat(bytes)))
    for (const { errorCode } of await Promise.all([first, ...sent])) expect(errorCode).toBe(0)
    const [firstMs = NaN, secondMs = NaN, ...rest] = startsMs
    expect([secondMs - firstMs < 240, rest]).toEqual([isEarly, []])
    expect(secondMs - firstMs).toBeGreaterThan(Math.min(uploadMs, 240))
  }),
)

test('uploads overlap, and a slow one keeps its place (Redpanda 30429)', () =>
  withFixture({}, async (site) => {
    disturbNext(site, 3000)
    const first = site.client.produceTo(2, site.topic, ['a'])
    await site.cluster.sleep(10)
    const second = site.client.produceTo(2, site.topic, ['b'])
    await site.cluster.sleep(1000)
    expect(packsOf(site)).toHaveLength(1)
    await Promise.all([first, second])
    expect(await valuesOf(site)).toEqual(['a', 'b'])
  }))

test('no batch overtakes one whose upload has failed (Redpanda 30937)', () =>
  withFixture({}, async (site) => {
    disturbNext(site, 1000, true)
    const first = send(site, 2, 0)
    await site.cluster.sleep(10)
    const results = await Promise.all([first, send(site, 2, 1)])
    // This one was already on the wire, and the leader has never heard of its producer.
    disturbNext(site, 4000)
    results.push(await send(site, 2, 2))
    expect(results.map(({ errorCode }) => RETRIABLE.has(errorCode))).toEqual([true, true, true])
    expect(results.map(({ baseOffset }) => baseOffset)).toEqual([-1, -1, -1])
    expect(results[0]?.errorMessage).toContain('access denied')
    await Promise.all([0, 1, 2].map((sequence) => send(site, 2, sequence)))
    expect(await valuesOf(site)).toEqual(['0', '1', '2'])
  }))

test('a retry through another broker is a duplicate only if its records are the same', () =>
  withFixture({}, async (site) => {
    site.cluster.bucket.faults.failNth('put', 1, 'lost', 'packs/')
    await send(site, 2, 0)
    expect(await send(site, 3, 0)).toMatchObject({ errorCode: 0, baseOffset: 0 })
    expect((await send(site, 3, 0, 'other')).errorCode).toBe(ErrorCode.UNKNOWN_PRODUCER_ID)
    expect((await send(site, 3, 5)).errorCode).toBe(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
    expect(await valuesOf(site)).toEqual(['0'])
  }))

test('a topic changes its mode both ways under writes, and knows their retries (Inkless 615)', () =>
  withFixture({ configs: PROMPT }, async (site) => {
    disturbNext(site, 2000)
    const sending = [send(site, 1, 0), send(site, 1, 1)]
    await site.cluster.sleep(10)
    await configure(site, 'storage.mode', 'disk')
    await site.cluster.sleep(500)
    await Promise.all([...sending, send(site, 1, 2), send(site, 1, 3)])
    await configure(site, 'storage.mode', 'bucket')
    await site.cluster.sleep(500)
    const retries = await Promise.all([0, 1, 2, 3, 4].map((sequence) => send(site, 2, sequence)))
    expect(retries.map(({ baseOffset }) => baseOffset)).toEqual([0, 1, 2, 3, 4])
    await configure(site, 'storage.mode', null)
    await site.cluster.until(() => packsOf(site).length === 0)
    expect(await valuesOf(site)).toEqual(['0', '1', '2', '3', '4'])
    await expect(configure(site, 'cleanup.policy', 'compact')).rejects.toThrow(
      'cannot be compacted',
    )
    await expect(configure(site, 'remote.storage.enable', null)).rejects.toThrow('stays tiered')
  }))

test('a silent store costs bounded memory and retriable errors, and delays no other topic', () =>
  withFixture({ settings: { 'diskless.buffer.bytes': '100000' } }, async (site) => {
    const { cluster, client, topic } = site
    const fast = await client.createTopic('fast', { replicas: [[1, 2, 3]] })
    const other = cluster.newClient('other')
    await other.produce(fast, ['first'])
    cluster.bucket.faults.window('silence', cluster.nowMs)
    const sending = Array.from({ length: 40 }, () =>
      client.produceTo(1, topic, ['x'.repeat(20_000)]),
    )
    const buffered = () => cluster.machine(1).telemetry.metric('stratalog_diskless_buffered_bytes')
    for (const pauseMs of [1000, 3000]) {
      await cluster.sleep(pauseMs)
      expect(buffered()).toBeLessThan(125_000)
      const startedMs = cluster.nowMs
      await other.produce(fast, ['next'])
      expect(cluster.nowMs - startedMs).toBeLessThan(100)
    }
    const codes = new Set((await Promise.all(sending)).map(({ errorCode }) => errorCode))
    expect([...codes]).toEqual([ErrorCode.KAFKA_STORAGE_ERROR])
    cluster.bucket.faults.clear()
    expect(await client.produce(topic, ['again'])).toBe(0)
    expect(buffered()).toBe(0)
  }))

test('a broker uploads four packs a second for all its partitions, and none while idle', () =>
  withFixture({ partitions: 30, replicas: 3 }, async (site) => {
    const { cluster, client, topic } = site
    const sending = []
    for (let i = 0; i < 200; i++) {
      sending.push(client.produceTo(1, topic, ['a'], { partition: i % 30 }))
      await cluster.sleep(10)
    }
    expect((await Promise.all(sending)).filter(({ errorCode }) => errorCode !== 0)).toEqual([])
    await cluster.sleep(3000)
    expect(packsOf(site)).toHaveLength(9)
  }))

test('bad batches and forged placeholders are refused before any upload', () =>
  withFixture({ configs: { 'max.message.bytes': '1000' } }, async (site) => {
    const place = { era: 1, nonce: '0'.repeat(16), isEncrypted: false, isSuccessor: false }
    const forged = placeholderOf(sequenced(site, 0), { ...place, position: 8 })
    const codeOf = async (batch: Uint8Array, partition = 0) =>
      (await site.client.produceTo(2, site.topic, batch, { partition })).errorCode
    expect(await codeOf(forged)).toBe(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE)
    expect(await codeOf(sequenced(site, 0, 'x'.repeat(2000)))).toBe(ErrorCode.MESSAGE_TOO_LARGE)
    expect(await codeOf(sequenced(site, 0).fill(1, 65))).toBe(ErrorCode.CORRUPT_MESSAGE)
    expect(await codeOf(new Uint8Array(3))).toBe(ErrorCode.INVALID_RECORD)
    expect(await codeOf(sequenced(site, 0), 1)).toBe(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    expect(packsOf(site)).toEqual([])
  }))

test('the default mode leaves out compacted topics, which refuse the setting', () =>
  withFixture({ settings: { 'default.storage.mode': 'bucket' } }, async (site) => {
    const { client } = site
    const configs = { 'cleanup.policy': 'compact' }
    await client.produce(await client.createTopic('compacted', { configs }), ['a'])
    expect(packsOf(site)).toHaveLength(0)
    await client.produce(await client.createTopic('plain'), ['a'])
    expect(packsOf(site)).toHaveLength(1)
    const both = client.createTopic('both', { configs: { ...configs, 'storage.mode': 'bucket' } })
    await expect(both).rejects.toThrow('cannot be compacted')
  }))

test('a cluster without a shared store refuses the mode', () =>
  SimCluster.run({}, async ({ client }) => {
    const creating = client.createTopic('clicks', { configs: { 'storage.mode': 'bucket' } })
    await expect(creating).rejects.toThrow('needs a shared store')
  }))

test('the slices of a request share a pack, even if they are slow', () =>
  withFixture({ brokers: 1, replicas: 1 }, async (site) => {
    const { clock } = site.cluster.machine(1)
    clock.turn = (run) => void clock.after(3, run)
    const records = batchOf(['a'], { timestampMs: clock.wallMs() })
    const topicData = [{ ...site.topic, partitionData: Array(600).fill({ index: 0, records }) }]
    await site.client.call(1, Api.produce, 9, { acks: -1, timeoutMs: 30_000, topicData })
    expect([packsOf(site).length, (await valuesOf(site)).length]).toEqual([1, 600])
  }))
