// Tests a gateway whose broker or store accepts connections but never responds. Requests that do
// not need the frozen component succeed quickly. The others fail in time, with an error that names
// it.
import type { Hono } from 'hono'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { standaloneDeps } from '../../edge/standalone-gateway.ts'
import { GATEWAY_LIMITS, createGateway } from '../../edge/gateway.ts'
import { must } from '../../src/base/assert.ts'
import { createClock } from '../../src/platform/clock.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { Frost, freezing, openCold, RECORDS, type Cold } from '../broker/frozen.ts'
import { until } from '../support/wait.ts'

const ports = { clock: createClock(), crypto: createCrypto(), compression: createCompression() }
const common = { ...ports, limits: GATEWAY_LIMITS, failed: () => undefined }

let cold: Cold
beforeAll(async () => {
  cold = await openCold()
  await cold.broker.upstream.createTopic({ name: 'other', settings: {} })
}, 60_000)
afterAll(() => cold.close())

/** A cold gateway. The listed components hang once `isFrozen` is set. */
function gateway(frozen: readonly ('broker' | 'store')[]): {
  readonly app: Hono
  freeze(isFrozen?: boolean): void
} {
  const frosts = { broker: new Frost(), store: new Frost() }
  const inner = createGateway({ ...common, upstream: cold.broker.upstream })
  const deps = standaloneDeps({
    log: () => undefined,
    background: () => undefined,
    ...common,
    brokers: ['http://broker-1:8080'],
    auth: null,
    cacheBytes: 1 << 20,
    store: freezing(cold.store, frosts.store),
    fetch: (url, init) =>
      frosts.broker.through(init.signal, async () => inner.fetch(new Request(url, init))),
  })
  const freeze = (isFrozen = true): void => {
    for (const one of frozen) frosts[one].isFrozen = isFrozen
  }
  return { app: createGateway(deps), freeze }
}

const ORDERS = '/v1/topics/orders'
const read = (offset: number): string => `${ORDERS}/partitions/0/records?offset=${offset}&limit=1`
const LINE = { method: 'POST', body: '1\n', headers: { 'content-type': 'application/x-ndjson' } }

interface Case {
  readonly what: string
  readonly frozen: readonly ('broker' | 'store')[]
  readonly path: () => string
  readonly init?: RequestInit
  readonly status: number
  readonly text?: RegExp
  /** Time limit for the whole response. */
  readonly withinMs: number
}

const SOON = 6_000
const IN_TIME = 14_000
const store: readonly ['store'] = ['store']
const broker: readonly ['broker'] = ['broker']
const both: readonly ['broker', 'store'] = ['broker', 'store']
const last = (): string => read(RECORDS - 1)

const CASES: readonly Case[] = [
  { what: 'the newest record', frozen: store, path: last, status: 200, withinMs: SOON },
  { what: 'topics', frozen: store, path: () => '/v1/topics', status: 200, withinMs: SOON },
  {
    what: 'a new record',
    frozen: store,
    path: () => '/v1/topics/other/records',
    init: LINE,
    status: 200,
    withinMs: SOON,
  },
  {
    what: 'an export of the newest',
    frozen: store,
    status: 200,
    withinMs: SOON,
    path: () => `/v1/archive/orders?partitions=0&fromOffset=${RECORDS - 1}`,
  },
  {
    what: 'a cold record',
    frozen: both,
    path: () => read(0),
    status: 503,
    text: /The object store memory:.* has not answered/,
    withinMs: IN_TIME,
  },
  {
    what: 'an export of all',
    frozen: both,
    path: () => '/v1/archive/orders',
    status: 503,
    text: /The object store memory:.* has not answered/,
    withinMs: IN_TIME,
  },
  { what: 'a cold record', frozen: broker, path: () => read(0), status: 200, withinMs: SOON },
  { what: 'topics', frozen: broker, path: () => '/v1/topics', status: 200, withinMs: SOON },
  {
    what: 'bounds',
    frozen: broker,
    path: () => `${ORDERS}/partitions/0`,
    status: 200,
    text: /isArchiveEnd/,
    withinMs: SOON,
  },
  {
    what: 'a new record',
    frozen: broker,
    path: () => `${ORDERS}/records`,
    init: LINE,
    status: 202,
    withinMs: SOON,
  },
  {
    what: 'where a group is',
    frozen: broker,
    path: () => '/v1/groups/g/offsets',
    status: 503,
    text: /The broker at broker-1:8080 does not answer/,
    withinMs: SOON,
  },
  {
    what: 'a new topic',
    frozen: broker,
    path: () => '/v1/topics/new',
    init: { method: 'PUT', body: '{}' },
    status: 503,
    withinMs: SOON,
    text: /The broker at broker-1:8080 does not answer/,
  },
  {
    what: 'an export',
    frozen: broker,
    path: () => '/v1/archive/orders?format=csv',
    status: 200,
    withinMs: SOON,
  },
  {
    what: 'a durable stream',
    frozen: broker,
    path: () => '/v1/stream/none',
    status: 503,
    withinMs: SOON,
  },
]

describe.concurrent('a gateway', () => {
  test.each(CASES)(
    'answers $what with $status while $frozen does not answer',
    async ({ frozen, path, init = {}, status, text = /(?:)/, withinMs }) => {
      const { app, freeze } = gateway(frozen)
      freeze()
      const beganMs = ports.clock.monotonicMs()
      const answer = await app.request(path(), init)
      const body = await answer.text()
      expect(body).toMatch(text)
      expect(answer.status).toBe(status)
      expect(ports.clock.monotonicMs() - beganMs).toBeLessThan(withinMs)
    },
    30_000,
  )

  test.each([
    [store, 'end', /id/],
    [broker, 'start', /"offset":0|broker-1:8080 does not answer/],
  ])(
    'opens a tail while %s does not answer, from the %s, or says why not',
    async (frozen, from, text) => {
      const { app, freeze } = gateway(frozen)
      freeze()
      const beganMs = ports.clock.monotonicMs()
      const answer = await app.request(`${ORDERS}/tail?from=${from}`)
      expect(answer.status).toBe(200)
      const reader = must(answer.body, 'events').getReader()
      let received = ''
      for (let isDone = false; !isDone && !text.test(received);) {
        const { value, done } = await reader.read()
        received += new TextDecoder().decode(value)
        isDone = done
      }
      expect(received).toMatch(text)
      expect(ports.clock.monotonicMs() - beganMs).toBeLessThan(SOON)
      await reader.cancel()
    },
    30_000,
  )

  test('waits for a frozen broker only once, and detects its recovery', async () => {
    const { app, freeze } = gateway(['broker'])
    expect((await app.request('/v1/groups/g/offsets')).status).toBe(200)
    freeze()
    expect((await app.request('/v1/groups/g/offsets')).status).toBe(503)
    const beganMs = ports.clock.monotonicMs()
    for (let i = 0; i < 20; i++) expect((await app.request(read(0))).status).toBe(200)
    expect(ports.clock.monotonicMs() - beganMs).toBeLessThan(SOON)
    freeze(false)
    const found = async (): Promise<number> => (await app.request('/v1/groups/g/offsets')).status
    expect(await until(found, (status) => status === 200)).toBe(200)
  })
})

describe('a gateway whose broker has a frozen store', () => {
  test('reports the error from the broker', async () => {
    const { app } = gateway([])
    await app.request('/v1/topics')
    cold.frost.isFrozen = true
    const beganMs = ports.clock.monotonicMs()
    const answer = await app.request(read(0))
    cold.frost.isFrozen = false
    expect(await answer.text()).toMatch(/memory:.* has not answered/)
    expect(answer.status).toBe(503)
    expect(ports.clock.monotonicMs() - beganMs).toBeLessThan(IN_TIME)
  })
})
