// Tests the quota APIs and throttling in virtual time. The clients ignore throttle times.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { Api, fetchBody, produceBody, type TopicRef } from '../../broker/requests.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { encodeBatch } from '../../simulator/records.ts'

const RATE = 10_000
/** Half a second of the quota. */
const BATCH = encodeBatch([{ key: 'k', value: 'x'.repeat(RATE / 2 - 100) }], 0)

type Names = Readonly<Record<string, string | null>>

const entry = (names: Names, values: Readonly<Record<string, number | null>>) => ({
  entity: Object.entries(names).map(([entityType, entityName]) => ({ entityType, entityName })),
  ops: Object.entries(values).map(([key, value]) => ({
    key,
    value: value ?? 0,
    remove: value === null,
  })),
})

const setQuota = (c: SimCluster, key: string, value: number | null) =>
  c.newClient('admin').call(1, Api.alterClientQuotas, 1, {
    entries: [entry({ user: 'ANONYMOUS', 'client-id': 'sim' }, { [key]: value })],
  })

const run = (key: string, scenario: (c: SimCluster, topic: TopicRef) => Promise<void>) =>
  SimCluster.run({ brokers: 1, settings: { 'quota.window.num': '1' } }, async (c) => {
    const topic = await c.client.createTopic('orders')
    await setQuota(c, key, RATE)
    await scenario(c, topic)
  })

test.each([3, 13])(
  '[Q1] Produce v%i responds at once, and the connection is then muted',
  (version) =>
    run('producer_byte_rate', async (c, topic) => {
      for (const partition of [0, 9]) {
        const startMs = c.nowMs
        const { throttleTimeMs } = await c.client.call(
          1,
          Api.produce,
          version,
          produceBody(topic, BATCH, { partition }),
        )
        expect(throttleTimeMs).toBeCloseTo(500, -1)
        expect(c.nowMs - startMs).toBeLessThan(50)
        await c.client.describe(topic)
        expect(c.nowMs - startMs).toBeCloseTo(500, -2)
      }
      expect(
        c.machine(1).telemetry.metric('stratalog_quota_throttled_total', { kind: 'produce' }),
      ).toBe(2)
    }),
)

test('A producer with acks=0 is held to its rate and loses nothing', () =>
  run('producer_byte_rate', async (c, topic) => {
    const producer = c.newClient('producer')
    producer.requestTimeoutMs = 1e6
    for (let i = 0; i < 40; i++)
      void producer.call(1, Api.produce, 7, produceBody(topic, BATCH, { acks: 0 }))
    await c.sleep(9800)
    expect(await c.client.readAll(topic)).toHaveLength(20)
    await c.sleep(10_000)
    expect(await c.client.readAll(topic)).toHaveLength(40)
  }))

test.each([false, true])('Four producers share one quota (reconnecting: %s)', (reconnects) =>
  run('producer_byte_rate', async (c, topic) => {
    const startMs = c.nowMs
    await Promise.all(
      ['a', 'b', 'c', 'd'].map(async (host) => {
        const client = c.newClient(host)
        for (let i = 0; i < 15; i++) {
          await client.produceTo(1, topic, BATCH)
          if (reconnects) client.disconnect()
        }
      }),
    )
    expect(c.nowMs - startMs).toBeGreaterThan(27_000)
    expect(c.nowMs - startMs).toBeLessThan(31_000)
  }),
)

test('A client that closes its connections to evade a throttle is named once', () =>
  run('producer_byte_rate', async (c, topic) => {
    await c.client.produceTo(1, topic, ['x'.repeat(50 * RATE)])
    for (const host of ['a', 'b']) {
      const client = c.newClient(host)
      const sent = client.produceTo(1, topic, BATCH).catch(String)
      await c.sleep(500)
      client.disconnect()
      await sent
    }
    await c.sleep(2000)
    expect(c.logged('a client evades its quota')).toHaveLength(1)
  }))

test('Removing a quota releases a new connection that waits for its debt', () =>
  run('producer_byte_rate', async (c, topic) => {
    await c.client.produceTo(1, topic, ['x'.repeat(50 * RATE)])
    const waiting = c.newClient('second').produceTo(1, topic, BATCH)
    await c.sleep(2000)
    await setQuota(c, 'producer_byte_rate', null)
    expect(await waiting).toMatchObject({ errorCode: 0, baseOffset: 1 })
  }))

test.each([4, 17])('Fetch v%i returns one second of the quota per second', (version) =>
  run('consumer_byte_rate', async (c, topic) => {
    for (let i = 0; i < 10; i++) await c.client.produceTo(1, topic, BATCH)
    const startMs = c.nowMs
    for (let i = 0; i <= 10; i++) {
      const { throttleTimeMs, responses } = await c.client.call(
        1,
        Api.fetch,
        version,
        fetchBody(topic, 0, { minBytes: 3 * RATE, maxWaitMs: 5000 }),
      )
      expect(responses[0]?.partitions[0]?.records).toHaveLength(2 * BATCH.length)
      expect(throttleTimeMs).toBeCloseTo(1000, -2)
    }
    expect(c.nowMs - startMs).toBeCloseTo(10_000, -3)
  }),
)

test('Any broker alters and describes quotas, and refuses those that it would not enforce', () =>
  SimCluster.run({}, async (c) => {
    await c.sleep(2000)
    const id = c.running.find(({ broker }) => !broker.member.isController)?.id ?? 0
    const alter = async (entries: ReturnType<typeof entry>[], validateOnly = false) =>
      (await c.client.call(id, Api.alterClientQuotas, 1, { entries, validateOnly })).entries.map(
        ({ errorCode }) => errorCode,
      )
    const values = async (components: object[], strict = false) =>
      (
        await c.client.call(c.client.anyBroker(), Api.describeClientQuotas, 1, {
          components,
          strict,
        })
      ).entries
        ?.flatMap((found) => found.values.map(({ value }) => value))
        .sort()
    const valid = [
      entry({ user: 'a' }, { producer_byte_rate: 1, request_percentage: 0.5 }),
      entry({ user: null }, { producer_byte_rate: 2 }),
      entry({ 'client-id': null, user: 'a' }, { consumer_byte_rate: 3 }),
      entry({ 'client-id': 'c' }, { consumer_byte_rate: 4 }),
    ]
    const invalid = [
      entry({ ip: null }, { producer_byte_rate: 1 }),
      entry({ user: 'b' }, { producer_byte_rate: 9, controller_mutation_rate: 1 }),
      ...[0, -1, 1.5, NaN, Infinity].map((rate) =>
        entry({ user: String(rate) }, { producer_byte_rate: rate }),
      ),
    ]
    expect(await alter(valid, true)).toEqual([0, 0, 0, 0])
    expect(await values([])).toEqual([])
    expect(await alter([...invalid, ...valid])).toEqual([
      ...invalid.map(() => ErrorCode.INVALID_REQUEST),
      0,
      0,
      0,
      0,
    ])
    const user = (matchType: number, match: string | null = null) => [
      { entityType: 'user', matchType, match },
    ]
    expect(await values([])).toEqual([0.5, 1, 2, 3, 4])
    expect(await values([], true)).toEqual([])
    expect(await values(user(0, 'a'))).toEqual([0.5, 1, 3])
    expect(await values(user(1))).toEqual([2])
    await alter([entry({ user: 'a' }, { producer_byte_rate: null })])
    expect(await values(user(2), true)).toEqual([0.5, 2])
  }))

test("Entities and values are listed in Kafka's order", () =>
  SimCluster.run({ brokers: 1 }, async (c) => {
    const rates = { producer_byte_rate: 1, consumer_byte_rate: 2, request_percentage: 3 }
    const entries = [entry({ user: 'a', 'client-id': 'c' }, rates)]
    const entity = [{ entityType: 'client-id' }, { entityType: 'user' }]
    const altered = await c.client.call(1, Api.alterClientQuotas, 1, { entries })
    expect(altered.entries).toMatchObject([{ errorCode: 0, entity }])
    const found = await c.client.call(1, Api.describeClientQuotas, 1, { components: [] })
    const values = [{ value: 2 }, { value: 3 }, { value: 1 }]
    expect(found.entries).toMatchObject([{ entity, values }])
  }))
