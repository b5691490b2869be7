// Tests that every route of an authenticated gateway enforces the caller's grants.
import { expect, it } from 'vitest'
import { guardOf, parseAuthSettings, parseAuthVariable } from '../../../edge/auth/settings.ts'
import { GATEWAY_LIMITS, createGateway } from '../../../edge/gateway.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { SimUpstream } from '../../sim/upstream.ts'

const ports = { clock: createClock(), crypto: createCrypto(), compression: createCompression() }
const keyOf = (name: string): string => `sl_${name}_0123456789abcdefghij`
const entry = (name: string, ...grants: string[]): object => {
  const sha256 = Buffer.from(ports.crypto.sha256(Buffer.from(keyOf(name)))).toString('hex')
  return { name, sha256, grants }
}

it('a gateway limits each client to its grants', async () => {
  const upstream = new SimUpstream(ports)
  for (const name of ['orders', 'logs.web']) {
    await upstream.createTopic({ name, partitions: 1, settings: {} })
  }
  const settings = parseAuthSettings('auth.yaml', {
    keys: [
      entry('reader', 'read:orders'),
      entry('writer', 'write:orders', 'write:logs.*'),
      entry('admin', 'admin:*', 'read:*'),
      entry('both', 'admin:logs.*', 'write:logs.*'),
    ],
    origins: ['https://app.example'],
    quotas: { requestsPerSecond: 1_000 },
  })
  const guard = guardOf(settings, { ...ports, fetch })
  const { origins } = settings
  const failed = (error: unknown): void => expect(error).toBeUndefined()
  const limits = GATEWAY_LIMITS
  const app = createGateway({ ...ports, upstream, limits, guard, origins, failed })
  const ask = async (name: string, method: string, path: string): Promise<number> => {
    const headers = { authorization: `Bearer ${keyOf(name)}`, 'content-type': 'text/plain' }
    const body = method === 'POST' ? { body: 'x' } : {}
    return (await app.request(path, { method, headers, ...body })).status
  }
  const records = '/v1/topics/orders/records'
  const partition = '/v1/topics/orders/partitions/0'
  expect(await ask('reader', 'GET', `${partition}/records?offset=0`)).toBe(200)
  expect(await ask('reader', 'POST', records)).toBe(403)
  expect(await ask('reader', 'DELETE', '/v1/topics/orders')).toBe(403)
  expect(await ask('writer', 'POST', records)).toBe(200)
  expect(await ask('writer', 'GET', partition)).toBe(403)
  expect(await ask('writer', 'PUT', '/v1/topics/logs.new')).toBe(403)
  expect(await ask('admin', 'PUT', '/v1/topics/new')).toBe(201)
  upstream.autoCreates = true
  // A write grant alone does not auto-create a topic.
  expect(await ask('writer', 'POST', '/v1/topics/logs.new/records')).toBe(404)
  expect(await ask('admin', 'POST', '/v1/topics/logs.new/records')).toBe(403)
  expect(await ask('both', 'POST', '/v1/topics/logs.new/records')).toBe(200)
  expect(await ask('nobody', 'GET', partition)).toBe(401)
  expect((await app.request(records, { method: 'POST', body: 'x' })).status).toBe(401)
  const plan = async (name: string, topic: string): Promise<number> => {
    const headers = { authorization: `Bearer ${keyOf(name)}` }
    const body = JSON.stringify({ topic, partition: 0 })
    return (await app.request('/v1/plans', { method: 'POST', headers, body })).status
  }
  expect(await ask('writer', 'GET', '/v1/archive/orders')).toBe(403)
  expect(await plan('writer', 'orders')).toBe(403)
  expect(await plan('reader', 'none')).toBe(403)
  expect(await plan('reader', 'orders')).toBe(501)
  const group = '/v1/groups/g/offsets'
  const commit = async (name: string, topic: string): Promise<number> => {
    const headers = { authorization: `Bearer ${keyOf(name)}` }
    const body = JSON.stringify([{ topic, partition: 0, offset: 1 }])
    return (await app.request(group, { method: 'PUT', headers, body })).status
  }
  expect(await commit('reader', 'orders')).toBe(204)
  expect(await commit('reader', 'logs.web')).toBe(403)
  expect(await commit('writer', 'orders')).toBe(403)
  expect(await commit('nobody', 'orders')).toBe(401)
  expect(await commit('admin', 'logs.web')).toBe(204)
  expect(await ask('reader', 'GET', `${group}?topic=logs.web`)).toBe(403)
  const seen = await app.request(group, { headers: { 'x-api-key': keyOf('reader') } })
  expect(await seen.json()).toMatchObject([{ topic: 'orders' }])
  const list = await app.request('/v1/topics', {
    headers: { authorization: `Bearer ${keyOf('reader')}`, origin: 'https://app.example' },
  })
  expect(((await list.json()) as { name: string }[]).map(({ name }) => name)).toEqual(['orders'])
  expect(list.headers.get('access-control-allow-origin')).toBe('https://app.example')
  const closed = await app.request(`${partition}/records?offset=0&to=1`, {
    headers: { 'x-api-key': keyOf('reader') },
  })
  expect(closed.headers.get('etag')).not.toBeNull()
  expect(closed.headers.get('cache-control')).toMatch(/^private, /)
  const other = await app.request('/openapi.json', { headers: { origin: 'https://evil.example' } })
  expect(other.status).toBe(200)
  expect(other.headers.get('access-control-allow-origin')).toBeNull()
})

it('forking a stream requires read access to its source', async () => {
  const upstream = new SimUpstream(ports)
  const settings = parseAuthSettings('auth.yaml', {
    keys: [
      entry('owner', 'admin:stream.*', 'write:stream.*'),
      entry('thief', 'admin:stream.mine*', 'read:stream.mine*'),
      entry('reader', 'admin:stream.mine*', 'read:stream.*'),
    ],
  })
  const guard = guardOf(settings, { ...ports, fetch })
  const failed = (error: unknown): void => expect(error).toBeUndefined()
  const app = createGateway({ ...ports, upstream, limits: GATEWAY_LIMITS, guard, failed })
  const put = async (name: string, path: string, more = {}): Promise<number> => {
    const headers = { authorization: `Bearer ${keyOf(name)}`, ...more }
    return (await app.request(`/v1/stream/${path}`, { method: 'PUT', headers })).status
  }
  expect(await put('owner', 'secret')).toBe(201)
  const fork = { 'stream-forked-from': '/v1/stream/secret' }
  expect(await put('thief', 'mine', fork)).toBe(403)
  expect(await put('thief', 'mine', { 'stream-forked-from': '/v1/stream/%73ecret' })).toBe(403)
  expect(await put('reader', 'mine', fork)).toBe(201)
})

it('parseAuthSettings() names the invalid field', () => {
  const good = { name: 'a', sha256: '0'.repeat(64), grants: ['read:a'] }
  for (const [content, place] of [
    [{ keys: [{ ...good, grants: ['read'] }] }, 'keys.0.grants.0'],
    [{ keys: [{ ...good, sha256: 'secret' }] }, 'keys.0.sha256'],
    [{ keys: [{ ...good, sha256: 5e88 }] }, 'keys.0.sha256: expected a string'],
    [{ keys: [good], key: [] }, 'key'],
    [{ origins: ['*'] }, 'origins.0'],
    [{ streamSecret: 'short' }, 'streamSecret: must have at least 32 characters'],
    [{ quotas: { requestsPerSecond: 0 } }, 'requestsPerSecond: must be greater than 0'],
    [{ issuers: [{ issuer: 'a', audience: 'b', algorithm: 'HS256', keys: 'c' }] }, 'algorithm'],
  ] as const) {
    expect(() => parseAuthSettings('auth.yaml', content)).toThrow(place)
  }
  expect(parseAuthSettings('auth.yaml', null).keys).toEqual([])
})

it('parseAuthVariable() fails closed and echoes no secret', () => {
  const settings = { streamSecret: 'a secret of thirty-two bytes and more' }
  const parsed = parseAuthSettings('AUTH', settings)
  for (const value of [settings, JSON.stringify(settings)]) {
    expect(parseAuthVariable(value)).toEqual(parsed)
  }
  expect(parseAuthVariable('open')).toBeNull()
  expect(() => parseAuthVariable(undefined)).toThrow('AUTH is missing')
  for (const value of ['', 'Open', JSON.stringify(settings).slice(0, -1)]) {
    expect(() => parseAuthVariable(value)).toThrow(/^Cannot use AUTH: it is not JSON$/)
  }
})
