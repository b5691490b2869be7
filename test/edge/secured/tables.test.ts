// Checks the rights and quotas of tables on three secured brokers, at a broker and at a gateway.
import { once } from 'node:events'
import { Agent, request, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { startBroker, type RunningBroker } from '../../../src/main.ts'
import { Operation } from '../../../src/security/acl/acl.ts'
import { jsonOf } from '../support.ts'
import {
  ADMIN,
  basic,
  bearer,
  keyOf,
  openFixture,
  statusOf,
  type Door,
  type Fixture,
} from './fixture.ts'

const { READ, WRITE, CREATE, ALTER_CONFIGS } = Operation
let stage: Fixture
const others: RunningBroker[] = []

beforeAll(async () => {
  stage = await openFixture({
    users: ['near', 'far'],
    keys: { reader: ['read:*'] },
    settings: { 'internal.listen': '127.0.0.1:0' },
  })
  const options = { memory: true, join: [stage.broker.internal], settings: stage.settings }
  for (const nodeId of [2, 3]) {
    others.push(await startBroker({ ...options, nodeId, logLevel: 'silent' }))
  }
}, 120_000)
afterAll(async () => {
  await Promise.all(others.map((broker) => broker.close()))
  await stage.close()
}, 60_000)

describe.each<[string, string, () => Door]>([
  ['a broker', 'near', () => stage.builtIn],
  ['a gateway', 'far', () => stage.gateway()],
])('%s', { timeout: 60_000 }, (_, user, open) => {
  const TABLE = `/v1/tables/${user}`
  let door: Door
  beforeAll(() => void (door = open()))
  const status = (request: string, body?: unknown, headers = {}): Promise<number> =>
    statusOf(door({ ...basic(user), ...headers }, request, body))
  const grant = async (operation: number): Promise<void> => {
    await stage.add({ principal: `User:${user}`, resourceName: user, operation })
    stage.advance()
    // Only the first request waits for a gateway's new policy.
    await status('GET /v1/tables')
  }

  test('needs Create for a new table and AlterConfigs for a change', async () => {
    await grant(CREATE)
    await expect.poll(() => status(`PUT ${TABLE}`, { replicas: 3 }), { timeout: 30_000 }).toBe(201)
    await grant(WRITE)
    expect(await status(`PUT ${TABLE}`, { replicas: 3 })).toBe(200)
    expect(await status(`PUT ${TABLE}`, { ttlMs: 1 })).toBe(403)
    await grant(ALTER_CONFIGS)
    expect(await status(`PUT ${TABLE}`, { indexes: { n: '$.n' } })).toBe(200)
    expect(await status('PUT /v1/tables/other')).toBe(403)
  })

  test('tells a writer nothing about a key without Read', async () => {
    for (const key of 'abcdef') expect(await status(`PUT ${TABLE}/keys/${key}`, { n: 1 })).toBe(200)
    const probe = { changes: [{ op: 'check', key: 'a', ifRevision: 'present' }] }
    const revealing = (): Promise<number[]> =>
      Promise.all([
        status(`PUT ${TABLE}/keys/a`, 1, { 'if-none-match': '*' }),
        status(`POST ${TABLE}/increment/n`),
        status(`POST ${TABLE}/batch`, probe),
      ])
    expect(await revealing()).toEqual([403, 403, 403])
    const deleted = await jsonOf(await door(basic(user), `DELETE ${TABLE}/keys/never`))
    expect(deleted).toEqual({ revision: expect.any(Number) as number })
    await grant(READ)
    expect(await revealing()).toEqual([412, 200, 200])
    const changes = ['a', 'b', 'c'].map((key) => ({ key, value: { n: 2 } }))
    expect(await status(`POST ${TABLE}/batch`, { changes })).toBe(200)
    const counted = await door(basic(user), `POST ${TABLE}/count`, { where: { n: 1 } })
    expect(await jsonOf(counted)).toEqual({ count: 3 })
  })

  test('ends a watch whose right was revoked', async () => {
    const response = await door(basic(user), `GET ${TABLE}/watch`)
    expect(response.status).toBe(200)
    const events = response.text()
    await stage.revoke(`User:${user}`)
    await statusOf(stage.builtIn(ADMIN, `PUT ${TABLE}/keys/a`, 'secret'))
    expect(await events).toContain('urn:stratalog:problem:forbidden')
    expect(await events).not.toContain('secret')
  })

  test('charges writes and reads to their quotas', async () => {
    await stage.setQuota(user, 'producer_byte_rate', 1_000)
    await stage.setQuota(user, 'consumer_byte_rate', 1_000)
    await grant(READ)
    await grant(WRITE)
    for (const expected of [200, 429]) {
      expect(await status(`PUT ${TABLE}/keys/large`, 'v'.repeat(100_000))).toBe(expected)
      expect(await status(`GET ${TABLE}/keys/large`)).toBe(expected)
    }
  })
})

test('a request that skips node:http gets the same response', { timeout: 60_000 }, async () => {
  const TABLE = '/v1/tables/direct'
  await statusOf(stage.builtIn(ADMIN, `PUT ${TABLE}`, { partitions: 1, indexes: { n: '$.n' } }))
  const put = () => statusOf(stage.builtIn(ADMIN, `PUT ${TABLE}/keys/a/%C3%A4+%2525`, { n: 1 }))
  await expect.poll(put, { timeout: 30_000 }).toBe(200)
  const send = async (line: string, headers: Record<string, string>, keepAlive: boolean) => {
    const [method, path, body] = line.split(' ')
    const agent = new Agent({ keepAlive })
    const options = { ...stage.broker.http, method, path: `${TABLE}${path}`, headers, agent }
    const [response] = (await once(request(options).end(body), 'response')) as [IncomingMessage]
    const { connection, ...rest } = response.headers
    // An error of the other way is only private.
    if (connection === undefined) expect(rest['cache-control']).toBe('no-store')
    const varying = /^(date|keep-alive|cache-control|vary)$/
    const kept = Object.entries(rest).filter(([name]) => !varying.test(name))
    const result = [response.statusCode, Object.fromEntries(kept), await text(response)]
    agent.destroy()
    return { result, isDirect: connection === undefined }
  }
  const KEY = '/keys/a%2F%C3%A4%2B%2525'
  for (const [status, line, headers] of [
    [200, `GET ${KEY}`, ADMIN],
    [304, `GET ${KEY}`, { ...ADMIN, 'If-None-Match': '*' }],
    [404, 'GET /keys/YQ?encoding=base64url&encoding=utf8', ADMIN],
    [400, `GET ${KEY}?consistency`, ADMIN],
    [200, 'GET /keys?prefix=a%2F&to=b+c', ADMIN],
    [200, `GET /history${KEY.slice(5)}`, ADMIN],
    [200, 'POST /query {"where":{"n":1}}', ADMIN],
    [200, 'POST /get {"keys":["a"]}', ADMIN],
    [412, `PUT ${KEY} x`, { ...ADMIN, 'If-None-Match': '*' }],
    [415, `PUT ${KEY} x`, { ...ADMIN, 'Content-Encoding': 'br' }],
    [412, `DELETE ${KEY}`, { ...ADMIN, 'If-Match': '"99"' }],
    [400, 'POST /batch {', ADMIN],
    [400, `PUT ${KEY}?ttl=1 x`, ADMIN],
    [200, 'POST /get?consistency=any {"keys":["a"]}', ADMIN],
    [401, `GET ${KEY}`, {}],
    [403, `PUT ${KEY} x`, basic('near')],
  ] as const) {
    const [direct, other] = [await send(line, headers, true), await send(line, headers, false)]
    expect([line, direct.isDirect, other.isDirect]).toEqual([line, true, false])
    expect([line, direct.result[0]]).toEqual([line, status])
    expect(direct.result).toEqual(other.result)
  }
  for (const [line, headers] of [
    [`GET ${KEY}`, { ...ADMIN, origin: 'https://example.com' }],
    ['GET /keys/%FF', ADMIN],
    ['GET /keys/', ADMIN],
  ] as const) {
    expect((await send(line, headers, true)).isDirect).toBe(false)
  }
})

test('a gateway without brokers knows the replicas of a table', { timeout: 90_000 }, async () => {
  const door = stage.gateway({ brokers: [] })
  const list = async (): Promise<unknown> => {
    stage.advance(60_000)
    return (await door(bearer(keyOf('reader')), 'GET /v1/tables')).json()
  }
  await expect
    .poll(list, { timeout: 60_000, interval: 500 })
    .toContainEqual(expect.objectContaining({ name: 'near', replicas: 3 }))
})
