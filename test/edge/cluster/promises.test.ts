// A write through the intake means the same as a direct one: in order, limits and times.
import { describe, expect, test } from 'vitest'
import type { StandaloneOptions } from '../../../edge/standalone-gateway.ts'
import type { Fetch } from '../../../edge/upstream/discovery.ts'
import { replacing } from '../../../edge/deps.ts'
import { LOCKED_SETTINGS } from '../../../src/cluster/decide/keeping.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import { Api } from '../../broker/requests.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { TOOLS } from '../../simulator/records.ts'
import { ORDERS, HttpFixture, valuesOf, type Http } from './fixture.ts'

const TABLE = '/v1/tables/t'
const JSON_TYPE = { 'content-type': 'application/json' }
const DRAIN_MS = 15_000

const gatewayOf = (stage: HttpFixture, options: Partial<StandaloneOptions> = {}): Http =>
  stage.standalone({ store: stage.store(), ...options })

const send = (http: Http, method: string, path: string, json?: unknown, headers = {}) =>
  http(path, { method, headers: { ...JSON_TYPE, ...headers }, body: JSON.stringify(json) })
const put = (http: Http, key: string, value: unknown): Promise<Response> =>
  send(http, 'PUT', `${TABLE}/keys/${key}`, value)
const statusOf = async (sending: Promise<Response>): Promise<number> => (await sending).status

async function get(http: Http, key: string): Promise<unknown> {
  const response = await http(`${TABLE}/keys/${key}`)
  return response.status === 200 ? response.json() : response.status
}

async function define(stage: HttpFixture, definition: object = {}): Promise<void> {
  const table = { conflicts: 'last-write-wins', partitions: 1, ...definition }
  expect(await statusOf(send(stage.builtIn(1), 'PUT', TABLE, table))).toBe(201)
  await stage.cluster.sleep(3_000)
}

async function alter(cluster: SimCluster, topic: string, name: string, value: string) {
  const configs = [{ name, configOperation: 0, value }]
  const resources = [{ resourceType: 2, resourceName: topic, configs }]
  const altered = await cluster.client.call(1, Api.incrementalAlterConfigs, 1, { resources })
  expect(altered.responses).toMatchObject([{ errorCode: 0 }])
}

/** Stops all brokers, runs `during`, and lets the restarted brokers drain the intake. */
async function outage(cluster: SimCluster, during: () => Promise<void>): Promise<void> {
  for (const machine of cluster.machines) machine.kill()
  await during()
  await cluster.startAll()
  await cluster.sleep(DRAIN_MS)
  expect([...cluster.bucket.keys('intake/'), ...cluster.bucket.keys('rejected/')]).toEqual([])
}

describe('the order of writes to a key with last write wins', () => {
  /** A network that loses the connection of one write, and delivers that write after `delayMs`. */
  function stalling(stage: HttpFixture, delayMs: number): { fetch: Fetch; stall(): void } {
    let isArmed = false
    const fetch: Fetch = (url, init) => {
      if (!isArmed || init.method !== 'POST') return stage.fetch(url, init)
      isArmed = false
      stage.cluster.clock.after(delayMs, () => void stage.fetch(url, { ...init, signal: null }))
      return Promise.reject(new Error('ECONNRESET'))
    }
    return { fetch, stall: () => void (isArmed = true) }
  }

  test.each([
    [500, ''],
    [500, '?mode=intake'],
    [6_000, ''],
    [6_000, '?mode=intake'],
    [60_000, ''],
  ])('survives a copy of the first write that arrives %i ms late%s', (delayMs, query) =>
    HttpFixture.run(async (stage, cluster) => {
      await define(stage)
      const { fetch, stall } = stalling(stage, delayMs)
      const http = gatewayOf(stage, { fetch })
      stall()
      expect(await statusOf(put(http, 'k', 'first'))).toBe(202)
      expect((await put(http, `k${query}`, 'second')).ok).toBe(true)
      stall()
      expect(await statusOf(put(http, 'gone', 'first'))).toBe(202)
      expect((await send(http, 'DELETE', `${TABLE}/keys/gone${query}`)).ok).toBe(true)
      await cluster.sleep(delayMs + DRAIN_MS)
      expect([await get(http, 'k'), await get(http, 'gone')]).toEqual(['second', 404])
    }),
  )

  const skewed = ({ cluster: { clock } }: HttpFixture, ms: number) =>
    replacing(clock, { wallMs: () => clock.wallMs() + ms })

  test.each([-900, 900])('holds through a gateway whose clock is off by %i ms', (skewMs) =>
    HttpFixture.run(async (stage, cluster) => {
      await define(stage)
      const http = gatewayOf(stage, { clock: skewed(stage, skewMs) })
      for (const path of ['a', 'a?mode=intake', 'b?mode=intake', 'b']) {
        await put(http, path, path)
        await cluster.sleep(2)
      }
      await cluster.sleep(DRAIN_MS)
      expect([await get(http, 'a'), await get(http, 'b')]).toEqual(['a?mode=intake', 'b'])
    }),
  )

  test.each([-60_000, 60_000])('a gateway that is off by %i ms still writes, and warns', (skewMs) =>
    HttpFixture.run(async (stage) => {
      await define(stage)
      const logged: unknown[] = []
      const log = (level: string): void => void logged.push(level)
      const http = gatewayOf(stage, { clock: skewed(stage, skewMs), log })
      await put(stage.builtIn(1), 'k', 0)
      for (const value of [1, 2]) expect(await statusOf(put(http, 'k', value))).toBe(200)
      expect([await get(http, 'k'), logged]).toEqual([2, ['warn']])
    }),
  )

  test('a write that reads the key waits for the put in the intake', () =>
    HttpFixture.run(async (stage, cluster) => {
      await define(stage)
      const http = gatewayOf(stage)
      const increment = (key: string) => send(http, 'POST', `${TABLE}/increment/${key}`)
      expect(await statusOf(put(http, 'n?mode=intake', 10))).toBe(202)
      expect([await statusOf(increment('n')), await statusOf(increment('m'))]).toEqual([503, 200])
      await cluster.sleep(DRAIN_MS)
      expect(await (await increment('n')).json()).toMatchObject({ value: 11 })
    }))
})

describe('the times of a write in the intake', () => {
  test('count from its acceptance', () =>
    HttpFixture.run(async (stage, cluster) => {
      await define(stage, { ttlMs: 60_000 })
      const http = gatewayOf(stage)
      const acceptedMs = cluster.clock.wallMs()
      await outage(cluster, async () => {
        for (const path of ['table', 'own?ttlMs=30000', 'long?ttlMs=600000']) {
          expect(await statusOf(put(http, path, 1))).toBe(202)
        }
        await cluster.sleep(100_000)
      })
      expect([await get(http, 'table'), await get(http, 'own')]).toEqual([404, 404])
      const { entries } = (await (await http(`${TABLE}/keys`)).json()) as {
        entries: [{ timestamp: number; expires: number }]
      }
      expect(entries[0].timestamp - acceptedMs).toBeLessThan(5_000)
      expect(entries[0].expires - entries[0].timestamp).toBe(600_000)
    }))

  test('do not shorten the life of a newer sibling', () =>
    HttpFixture.run(async (stage, cluster) => {
      await define(stage, { conflicts: 'siblings' })
      const http = gatewayOf(stage)
      expect(await statusOf(put(http, 'k?mode=intake&ttlMs=1000', 'older'))).toBe(202)
      await cluster.sleep(10)
      expect(await statusOf(put(http, 'k', 'newer'))).toBe(200)
      await cluster.sleep(2 * DRAIN_MS)
      expect(await (await http(`${TABLE}/keys/k`)).text()).toContain('newer')
    }))

  test('are reported if they outlast the memory of deletes', () =>
    HttpFixture.run(async (stage, cluster) => {
      await define(stage, { settings: { 'delete.retention.ms': '10000' } })
      await outage(cluster, async () => {
        for (const key of 'ab') await put(gatewayOf(stage), key, 1)
        await cluster.sleep(11_000)
      })
      expect(cluster.logged('old puts from the intake may revive deleted keys')).toHaveLength(1)
    }))

  test('do not become too old while they wait', () => {
    const settings = { 'log.message.timestamp.before.max.ms': '10000' }
    return HttpFixture.run(
      async (stage, cluster) => {
        await define(stage)
        const http = gatewayOf(stage)
        await outage(cluster, async () => {
          expect(await statusOf(put(http, 'k', 1))).toBe(202)
          expect(await statusOf(send(http, 'POST', `${ORDERS}/records`, { value: 'a' }))).toBe(202)
          await cluster.sleep(60_000)
        })
        expect(await get(http, 'k')).toBe(1)
      },
      {},
      settings,
    )
  })
})

describe('the limits of a write in the intake', () => {
  const records = (http: Http, topic: string, json: unknown, headers = {}) =>
    send(http, 'POST', `/v1/topics/${topic}/records`, json, headers)
  const batch = (http: Http, body: Uint8Array) =>
    http(`${ORDERS}/records?partition=0`, {
      method: 'POST',
      headers: { 'content-type': 'application/vnd.stratalog.batch' },
      body: new Uint8Array(body),
    })

  test('are those of the brokers, also for a gateway that has never reached one', () => {
    const settings = {
      'message.max.bytes': '100000',
      'log.message.timestamp.before.max.ms': '3600000',
    }
    return HttpFixture.run(
      async (stage, cluster) => {
        await cluster.client.createTopic('keyed', { configs: { 'cleanup.policy': 'compact' } })
        await define(stage, { partitions: 2 })
        const nowMs = cluster.clock.wallMs()
        const record = { key: null, value: Uint8Array.of(1), timestampMs: nowMs }
        const producer = { producerId: 7, producerEpoch: 0, baseSequence: 0 }
        const moved = buildBatch([record], {}, TOOLS).fill(1, 7, 8)
        const refusals = async (http: Http): Promise<number[]> =>
          Promise.all(
            [
              put(http, 'k', 'x'.repeat(200_000)),
              records(http, 'orders', { value: 'x'.repeat(200_000) }),
              records(http, 'orders', { value: 'a', timestamp: nowMs + 7_200_000 }),
              records(http, 'orders', { value: 'a', timestamp: nowMs - 7_200_000 }),
              records(http, 'keyed', { value: 'a' }),
              records(http, 'keyed', { value: 'a' }, { 'idempotency-key': 'a' }),
              records(http, 't', { key: 'a', value: 'a', partition: 1 }),
              records(http, 't', { key: 'a'.repeat(5000), value: 'a' }),
              records(http, 't', { key: 'a', headers: { 'stratalog-expires': 'soon' } }),
              batch(http, moved),
              batch(http, buildBatch([record], { ...producer, transactional: true }, TOOLS)),
            ].map(statusOf),
          )
        const direct = await refusals(gatewayOf(stage))
        expect(direct.filter((status) => status < 400 || status > 500)).toEqual([])
        await outage(cluster, async () => {
          expect(await refusals(gatewayOf(stage))).toEqual(direct)
          expect(await statusOf(records(gatewayOf(stage), 't', { key: 'a', value: 1 }))).toBe(202)
        })
      },
      {},
      settings,
    )
  })

  test('refuse a record that a locked topic would delete before its lock', () =>
    HttpFixture.run(async (stage, cluster) => {
      const lock = { 'tier.lock.mode': 'compliance', 'retention.ms': '86400000' }
      const configs = { ...Object.fromEntries(LOCKED_SETTINGS), ...lock }
      await cluster.client.createTopic('ledger', { configs })
      await cluster.sleep(3_000)
      const aged = (ageMs: number): Promise<number> => {
        const record = { value: 'a', timestamp: Math.floor(cluster.clock.wallMs()) - ageMs }
        return statusOf(records(gatewayOf(stage), 'ledger', record))
      }
      expect([await aged(86_000_000), await aged(87_000_000)]).toEqual([200, 400])
      await outage(cluster, async () => {
        expect([await aged(86_000_000), await aged(87_000_000)]).toEqual([202, 400])
        // The drain takes a record that has passed the limit since its acknowledgement.
        expect(await aged(86_399_000)).toBe(202)
        await cluster.sleep(2_000)
      })
    }))

  test("refuse a record for the registry's topic", () =>
    HttpFixture.run(async (stage, cluster) => {
      const schema = { schema: '"int"' }
      expect(await statusOf(send(stage.builtIn(1), 'POST', '/subjects/s/versions', schema))).toBe(
        200,
      )
      await cluster.sleep(3_000)
      const write = () => statusOf(records(gatewayOf(stage), '_schemas', { key: 'a', value: 'b' }))
      const direct = await write()
      await outage(cluster, async () => expect(await write()).toBe(direct))
    }))

  test('come from the snapshot if that is newer than the last lookup', () =>
    HttpFixture.run(async (stage, cluster) => {
      await cluster.client.createTopic('again')
      const http = gatewayOf(stage)
      expect(await statusOf(records(http, 'again', { value: 'old' }))).toBe(200)
      await stage.builtIn(1)('/v1/topics/again', { method: 'DELETE' })
      await cluster.client.createTopic('again')
      await cluster.sleep(10_000)
      await outage(cluster, async () => {
        expect(await statusOf(records(http, 'again', { value: 'new' }))).toBe(202)
      })
      const read = await http('/v1/topics/again/partitions/0/records?from=start')
      expect(valuesOf(await read.text())).toEqual(['new'])
    }))

  test('do not change after the 202', () =>
    HttpFixture.run(async (stage, cluster) => {
      await define(stage)
      const http = gatewayOf(stage)
      for (const topic of ['orders', 't']) await http(`/v1/topics/${topic}`)
      await put(http, 'k', '')
      await records(http, 'orders', { value: '' })
      for (const topic of ['orders', 't']) await alter(cluster, topic, 'max.message.bytes', '1000')
      await alter(cluster, 'orders', 'compression.type', 'gzip')
      const value = Array.from({ length: 5000 }, (_, n) => n * n).join()
      expect(await statusOf(put(http, 'k?mode=intake', value))).toBe(202)
      const path = `${ORDERS}/records?mode=intake`
      expect(await statusOf(send(http, 'POST', path, { value }))).toBe(202)
      await outage(cluster, () => Promise.resolve())
      expect(await get(http, 'k')).toBe(value)
    }))

  test('a key that is reused for other records is rejected and logged', () =>
    HttpFixture.run(async (stage, cluster) => {
      const http = gatewayOf(stage)
      const write = (value: string, query = '') =>
        send(http, 'POST', `${ORDERS}/records${query}`, { value }, { 'idempotency-key': 'same' })
      expect(await statusOf(write('a'))).toBe(200)
      const stored = [await write('a', '?mode=intake'), await write('b', '?mode=intake')]
      await cluster.sleep(DRAIN_MS)
      const receipts = stored.map(async ({ headers }) =>
        (await http(headers.get('location') ?? '')).json(),
      )
      expect(await Promise.all(receipts)).toMatchObject([
        { state: 'committed' },
        { state: 'rejected', why: expect.stringContaining('different records') as string },
      ])
      expect(cluster.logged('intake request rejected')).toHaveLength(1)
    }))
})
