// Tests delegated access. A token never exceeds its creator's grants, and a link reads only one
// resource, however it is altered.
import type { Hono } from 'hono'
import { beforeAll, describe, expect, it } from 'vitest'
import { guardOf, parseAuthSettings } from '../../../edge/auth/settings.ts'
import { GATEWAY_LIMITS, createGateway } from '../../../edge/gateway.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import { SimUpstream } from '../../sim/upstream.ts'
import { jsonOf } from '../support.ts'

const KEY = 'sl_0123456789abcdefghijklmnopqrstuv'
const real = createClock()
let aheadMs = 0
const clock: Clock = {
  wallMs: () => real.wallMs() + aheadMs,
  monotonicMs: () => real.monotonicMs(),
  after: (delayMs, run) => real.after(delayMs, run),
  turn: (run) => real.turn(run),
}
const ports = { clock, crypto: createCrypto(), compression: createCompression() }
const upstream = new SimUpstream(ports)

const gatewayWith = (settings: object): Hono => {
  const sha256 = Buffer.from(ports.crypto.sha256(Buffer.from(KEY))).toString('hex')
  const grants = ['read:orders', 'write:orders', 'read:logs.*']
  const content = { keys: [{ name: 'ada', sha256, grants }], ...settings }
  const guard = guardOf(parseAuthSettings('auth.yaml', content), { ...ports, fetch })
  const failed = (error: unknown): void => expect(error).toBeUndefined()
  return createGateway({ ...ports, upstream, limits: GATEWAY_LIMITS, guard, failed })
}

const app = gatewayWith({ streamSecret: 'a secret of 32 characters, or more' })
const other = gatewayWith({ streamSecret: 'another one of 32 characters or more' })
const issue = (
  path: '/v1/tokens' | '/v1/links' | '/v1/plans',
  body: unknown,
  key = KEY,
  at = app,
): Promise<Response> => {
  const headers = { authorization: `Bearer ${key}` }
  return Promise.resolve(at.request(path, { method: 'POST', headers, body: JSON.stringify(body) }))
}

interface Drawn {
  readonly token: string
  readonly url: string
}

const linkTo = async (path: string, ttlSeconds = 60, at = app): Promise<string> =>
  (await jsonOf<Drawn>(await issue('/v1/links', { path, ttlSeconds }, KEY, at))).url
const get = async (url: string, init?: RequestInit): Promise<number> =>
  (await app.request(url, init)).status

const RECORDS = '/v1/topics/orders/partitions/0/records'

beforeAll(async () => {
  for (const name of ['orders', 'payments']) {
    await upstream.createTopic({ name, partitions: 2, settings: {} })
  }
  const headers = { authorization: `Bearer ${KEY}` }
  for (const body of ['a', 'b', 'c']) {
    const sent = { method: 'POST', headers, body }
    await jsonOf(await app.request('/v1/topics/orders/records?partition=0', sent))
  }
})

describe('POST /v1/tokens', () => {
  it('issues a token that reads in a URL, writes in a header and cannot delegate', async () => {
    const grants = ['read:orders', 'write:orders']
    const body = { grants, ttlSeconds: 60 }
    const { token } = await jsonOf<Drawn>(await issue('/v1/tokens', body))
    const headers = { authorization: `Bearer ${token}` }
    expect(await get(`${RECORDS}?token=${token}`)).toBe(200)
    expect(await get(RECORDS, { headers })).toBe(200)
    const sent = { method: 'POST', body: 'd' }
    expect(await get('/v1/topics/orders/records?partition=1', { ...sent, headers })).toBe(200)
    expect(await get(`/v1/topics/orders/records?token=${token}`, sent)).toBe(401)
    expect(await get(`/v1/topics/payments?token=${token}`)).toBe(403)
    const again = { grants: ['read:orders'], ttlSeconds: 60, path: RECORDS }
    expect((await issue('/v1/tokens', { ...again, path: undefined }, token)).status).toBe(403)
    expect((await issue('/v1/links', { ...again, grants: undefined }, token)).status).toBe(403)
    expect((await issue('/v1/tokens', again, 'nobody')).status).toBe(401)
    // A plan's URLs would outlive the token.
    expect((await issue('/v1/plans', { topic: 'orders', partition: 0 }, token)).status).toBe(403)
  })

  it.each([
    [{ grants: ['read:payments'], ttlSeconds: 60 }, 403],
    [{ grants: ['read:*'], ttlSeconds: 60 }, 403],
    [{ grants: ['admin:orders'], ttlSeconds: 60 }, 403],
    [{ grants: [], ttlSeconds: 60 }, 403],
    [{ grants: ['orders'], ttlSeconds: 60 }, 400],
    [{ grants: ['read:orders'], ttlSeconds: 3_601 }, 400],
    [{ grants: ['read:orders'], ttlSeconds: 0 }, 400],
    [{ grants: ['read:orders'], ttlSeconds: 1.5 }, 400],
    [{ grants: ['read:orders'] }, 400],
    [{ grants: ['read:orders'], ttlSeconds: 60, sub: 'eve' }, 400],
  ])('refuses %j', async (body, status) => {
    await jsonOf(await issue('/v1/tokens', body), status)
  })

  it('names the required setting if no secret is configured', async () => {
    const bare = gatewayWith({})
    const open = createGateway({ ...ports, upstream, limits: GATEWAY_LIMITS, failed: () => 0 })
    for (const at of [bare, open]) {
      const grants = ['read:orders']
      const issued = await jsonOf(
        await issue('/v1/tokens', { grants, ttlSeconds: 60 }, KEY, at),
        501,
      )
      expect(issued.detail).toContain('streamSecret')
      const path = RECORDS
      await jsonOf(await issue('/v1/links', { path, ttlSeconds: 60 }, KEY, at), 501)
    }
  })
})

describe('POST /v1/links', () => {
  it('signs a URL that reads its path and stays out of shared caches', async () => {
    const closed = await app.request(await linkTo(`${RECORDS}?offset=0&to=2&format=ndjson`))
    expect(await closed.text()).toBe('a\nb\n')
    expect(closed.headers.get('cache-control')).toMatch(/^private, .*immutable/)
    const topic = await app.request(await linkTo('/v1/topics/orders'))
    expect(topic.status).toBe(200)
    expect(topic.headers.get('cache-control')).toBe('private')
    const text = `${RECORDS}?from=2020-01-01T00:00:00%2B01:00&limit=1`
    expect((await jsonOf(await app.request(await linkTo(text)))).records).toHaveLength(1)
    const tail = await app.request(await linkTo('/v1/topics/orders/tail?partitions=0&from=0:1'))
    const reader = (tail.body as ReadableStream<Uint8Array>).getReader()
    let seen = ''
    while (!seen.includes('"c"')) seen += new TextDecoder().decode((await reader.read()).value)
    expect(seen).not.toContain('"a"')
    await reader.cancel()
  })

  it('rejects paths that the caller cannot read or that cannot be linked', async () => {
    for (const [path, status] of [
      ['/v1/topics/payments/partitions/0/records', 403],
      ['/v1/archive/payments', 403],
      ['/v1/topics', 400],
      ['/v1/topics/', 400],
      ['/v1/groups/g/offsets', 400],
      ['/v1/stream/orders', 400],
      ['/v1/topics/orders/../payments', 400],
      ['/v1/topics/../topics/payments', 400],
      ['/v1/topics/orders/./tail', 400],
      ['/v1/topics/orders%2f..%2fpayments', 400],
      ['/v1/topics//orders', 400],
      ['//evil.example/v1/topics/orders', 400],
      ['https://evil.example/v1/topics/orders', 400],
      ['/v1/topics/orders\\..\\payments', 400],
      ['/v1/topics/orders/tail#a', 400],
      [`${RECORDS}?token=x`, 400],
      [`${RECORDS}?expires=9999999999`, 400],
      [`${RECORDS}?offset=0&signature=x`, 400],
      ['', 400],
    ] as const) {
      const issued = await issue('/v1/links', { path, ttlSeconds: 60 })
      expect(issued.status, path).toBe(status)
    }
    const late = { path: RECORDS, ttlSeconds: 8 * 86_400 }
    expect((await issue('/v1/links', late)).status).toBe(400)
    // Export paths can be linked too.
    expect((await issue('/v1/links', { path: '/v1/archive/orders', ttlSeconds: 1 })).status).toBe(
      200,
    )
  })

  /** Ways to tamper with a link, by name. */
  const FORGED: Readonly<Record<string, (url: string) => string>> = {
    'another offset': (url) => url.replace('offset=1', 'offset=0'),
    'an offset more': (url) => url.replace('?', '?offset=0&'),
    'a parameter more at the end': (url) => `${url}&offset=0`,
    'a parameter more amid it': (url) => url.replace('&expires', '&format=raw&expires'),
    'a parameter less': (url) => url.replace('&limit=1', ''),
    'parameters in another order': (url) => url.replace('offset=1&limit=1', 'limit=1&offset=1'),
    'a parameter twice': (url) => url.replace('limit=1', 'limit=1&limit=1'),
    'another way to write the same': (url) => url.replace('offset', '%6Fffset'),
    'an empty parameter': (url) => url.replace('&limit', '&&limit'),
    'a later end': (url) => url.replace(/expires=(\d+)/, (_, s) => `expires=${Number(s) + 1}`),
    'two ends': (url) => url.replace('expires=', 'expires=9999999999&expires='),
    'a second end behind it': (url) => `${url}&expires=9999999999`,
    'no end': (url) => url.replace(/&expires=\d+/, ''),
    'another signature': (url) =>
      url.replace(/signature=(.)/, (_, sign) => `signature=${sign === '_' ? 'A' : '_'}`),
    'a longer signature': (url) => `${url}A`,
    'a shorter signature': (url) => url.slice(0, -1),
    'two signatures': (url) => `${url}&signature=${url.split('signature=')[1] ?? ''}`,
    'no signature': (url) => url.replace(/&signature=.*/, ''),
    'an empty signature': (url) => url.replace(/signature=.*/, 'signature='),
    'another topic': (url) => url.replace('orders', 'payments'),
    'another partition': (url) => url.replace('partitions/0', 'partitions/1'),
    'a shorter path': (url) => url.replace('/records', ''),
    'a path with a slash more': (url) => url.replace('/records', '//records'),
    'a path by way of another': (url) => url.replace('/orders/', '/payments/..%2forders/'),
    'a path that is written otherwise': (url) => url.replace('/orders/', '/%6frders/'),
    'a path at the end of another': (url) => url.replace('/v1/', '/v1/topics/payments/v1/'),
  }

  it.each(Object.keys(FORGED))('rejects a link with %s', async (name) => {
    const url = await linkTo(`${RECORDS}?offset=1&limit=1`)
    const forged = FORGED[name]?.(url) ?? url
    expect(forged).not.toBe(url)
    expect(await get(url)).toBe(200)
    expect([401, 404]).toContain(await get(forged))
  })

  it('rejects a link on a write, with a key, after expiry or under another secret', async () => {
    const url = await linkTo('/v1/topics/orders')
    for (const method of ['DELETE', 'PUT', 'POST']) {
      expect([401, 404], method).toContain(await get(url, { method }))
    }
    expect(await get(url, { headers: { authorization: `Bearer ${KEY}` } })).toBe(401)
    expect(await get(await linkTo('/v1/topics/orders', 60, other))).toBe(401)
    aheadMs = 59_000
    expect(await get(url)).toBe(200)
    aheadMs = 60_000
    expect(await get(url)).toBe(401)
    aheadMs = 0
  })
})

it('keeps authenticated responses out of shared caches', async () => {
  for (const [path, caching] of [
    [`${RECORDS}?offset=0&to=2`, 'private, max-age=31536000, immutable'],
    ['/v1/topics', 'private'],
  ] as const) {
    const { headers, status } = await app.request(path, { headers: { 'x-api-key': KEY } })
    expect([status, headers.get('cache-control')]).toEqual([200, caching])
    // All users of a browser share its cache.
    expect(headers.get('vary')).toContain('authorization, x-api-key')
  }
})

it('charges the quota for a chunked body', async () => {
  const limited = gatewayWith({ quotas: { bytesPerSecond: 1_000, burstSeconds: 1 } })
  const send = async (body: string): Promise<number> => {
    const headers = { authorization: `Bearer ${KEY}` }
    const sent = { method: 'POST', headers, body }
    return (await limited.request('/v1/topics/orders/records', sent)).status
  }
  expect(await send('x'.repeat(100_000))).toBe(200)
  expect(await send('x')).toBe(200)
  expect(await send('x')).toBe(429)
})
