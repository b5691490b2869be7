// Tests shared blocks, shared quotas, TLS, passwords and memory exhaustion on a real Redis.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest'
import { openRedis, type RedisCache } from '../../../adapters/cache/redis.ts'
import type { RedisPorts } from '../../../adapters/cache/redis-connection.ts'
import { Quotas } from '../../../edge/auth/quota.ts'
import { createClock } from '../../../src/platform/clock.ts'
import type { SharedBlocks } from '../../../src/ports/shared-cache.ts'
import { keptBlocksContract } from '../../contract/kept-blocks.ts'
import { blockOf, same } from '../../contract/test-blocks.ts'
import { freePort } from '../../support/ports.ts'
import { testFolder } from '../../support/scratch.ts'
import { until } from '../../support/wait.ts'
import { startRedis, type RedisServer } from './server.ts'

const clock = createClock()
/** A late reply counts as a miss. These tests are about the replies, so the link waits longer. */
const patient: RedisPorts['clock'] = {
  monotonicMs: () => clock.monotonicMs(),
  turn: (task) => clock.turn(task),
  after: (ms, task) => clock.after(100 * ms, task),
}
let server: RedisServer
let lines: string[] = []
const caches: RedisCache[] = []
beforeAll(async () => {
  server = await startRedis()
})
afterEach(() => {
  for (const cache of caches.splice(0)) cache.close()
  server.cli('flushall')
  lines = []
})
afterAll(() => server.stop())

const log = (level: string, event: string, fields?: object): void =>
  void lines.push(`${level} ${event} ${JSON.stringify(fields)}`)

/** Resolves once all earlier puts are stored in Redis. */
async function settled(blocks: SharedBlocks): Promise<void> {
  await until(
    async () => {
      blocks.put('settled', new Uint8Array(1))
      return blocks.get('settled')
    },
    (found) => found !== null,
  )
}

async function open(url = `redis://127.0.0.1:${server.port}`): Promise<RedisCache> {
  const cache = openRedis(url, { clock: patient, log })
  caches.push(cache)
  await settled(cache.blocks)
  return cache
}

keptBlocksContract('Redis', async () => {
  const { blocks } = await open()
  return {
    cache: blocks,
    run: (promise) => promise,
    idle: () => settled(blocks),
    close: () => Promise.resolve(),
  }
})

it('blocks expire after an hour and use prefixed keys', async () => {
  const { blocks } = await open()
  blocks.put('bucket|k#0', blockOf(1))
  await settled(blocks)
  const keys = server.cli('keys', '*').split('\n').sort()
  expect(keys).toEqual(['stratalog:block:bucket|k#0', 'stratalog:block:settled'])
  expect(Number(server.cli('ttl', keys[0] ?? ''))).toBeGreaterThan(3_500)
})

const LIMITS = { requestsPerSecond: 10, bytesPerSecond: 1_000, burstSeconds: 2, principalsMax: 9 }

/** Creates a gateway's quotas for `realm` and waits until Redis backs them. */
async function quotasOf(realm: string, limits = LIMITS): Promise<Quotas> {
  const shared = (await open()).quotas(realm)
  await until(
    () => shared.spend('nobody', 0, limits),
    (wait) => wait !== null,
  )
  return new Quotas(clock, limits, shared)
}

/** Sends `count` requests round-robin and returns the number admitted. */
async function passing(gateways: readonly Quotas[], name: string, count: number): Promise<number> {
  let passed = 0
  for (let i = 0; i < count; i++) {
    const spent = gateways[i % gateways.length]?.spend(name, 1)
    passed += (await spent?.then(() => true).catch(() => false)) === true ? 1 : 0
  }
  return passed
}

it('quotas are shared by gateways and separate per realm', async () => {
  // Refill one token per 100 seconds, so that the test's duration does not matter.
  const limits = { ...LIMITS, requestsPerSecond: 0.01, burstSeconds: 2_000 }
  const gateways = [await quotasOf('a', limits), await quotasOf('a', limits)]
  expect(await passing(gateways, 'ada', 60)).toBe(20)
  expect(await passing(gateways, 'bob', 60)).toBe(20)
  expect(await passing([await quotasOf('b', limits)], 'ada', 60)).toBe(20)
  expect(gateways.map(({ size }) => size)).toEqual([0, 0])
})

it('quotas refill, and a large request delays later ones', async () => {
  const quotas = await quotasOf('a')
  await quotas.spend('ada', 2_999)
  const refused = { problem: { status: 429, headers: { 'retry-after': '1' } } }
  await expect(quotas.spend('ada', 1)).rejects.toMatchObject(refused)
  await pause(1_050)
  await quotas.spend('ada', 1)
  expect(Number(server.cli('ttl', 'stratalog:quota:a|ada'))).toBeLessThanOrEqual(4)
})

it('a full Redis still serves reads, and rejected writes are logged once', async () => {
  const { blocks, quotas } = await open()
  blocks.put('k#0', blockOf(1))
  await settled(blocks)
  server.cli('config', 'set', 'maxmemory', '1mb')
  for (let i = 1; i < 9; i++) blocks.put(`k#${i}`, blockOf(i))
  const shared = quotas('a')
  for (let i = 0; i < 9; i++) expect(await shared.spend('ada', 1, LIMITS)).toBe(null)
  expect(same(await blocks.get('k#0'), blockOf(1))).toBe(true)
  expect(await blocks.get('k#1')).toBe(null)
  server.cli('config', 'set', 'maxmemory', '0')
  expect(lines.filter((line) => line.includes('"use":"blocks"'))).toEqual([
    expect.stringMatching(/^warn shared cache rejected a command .*it replied OOM/),
  ])
})

it('an unknown database is logged, and no other one is used', async () => {
  const cache = openRedis(`redis://127.0.0.1:${server.port}/99`, { clock, log })
  caches.push(cache)
  await until(
    async () => lines,
    (all) => all.length > 0,
  )
  expect(lines[0]).toMatch(/shared cache is unreachable .*it replied ERR/)
  cache.blocks.put('k#0', blockOf(1))
  expect(await cache.blocks.get('k#0')).toBe(null)
  expect(server.cli('dbsize')).toBe('0')
})

it('rediss: and passwords work, and a wrong password or certificate fails', async () => {
  const folder = testFolder()
  const [key, cert] = [join(folder, 'key'), join(folder, 'cert')]
  const subject = ['-subj', '/CN=localhost', '-addext', 'subjectAltName=DNS:localhost']
  const made = ['-newkey', 'rsa:2048', '-nodes', '-keyout', key, '-out', cert, '-days', '2']
  execFileSync('openssl', ['req', '-x509', ...made, ...subject], { stdio: 'ignore' })
  const tls = ['--tls-cert-file', cert, '--tls-key-file', key, '--tls-auth-clients', 'no']
  const port = await freePort()
  const files = [...tls, '--tls-ca-cert-file', cert, '--tls-port', String(port)]
  const secure = await startRedis([...files, '--requirepass', 'hunter2/#'])
  try {
    const url = `rediss://:hunter2%2F%23@localhost:${port}/3`
    const untrusted = openRedis(url, { clock, log })
    caches.push(untrusted)
    await until(
      async () => lines,
      (all) => all.length > 0,
    )
    expect(lines[0]).toMatch(/shared cache is unreachable .*self-signed certificate/)
    setDefaultCACertificates([...getCACertificates(), readFileSync(cert, 'utf8')])
    const { blocks } = await open(url)
    blocks.put('k#0', blockOf(1))
    await settled(blocks)
    expect(same(await blocks.get('k#0'), blockOf(1))).toBe(true)
    lines = []
    caches.push(openRedis(url.replace('2%2F', '1'), { clock, log }))
    await until(
      async () => lines,
      (all) => all.length > 0,
    )
    expect(lines[0]).toMatch(/shared cache is unreachable .*it replied WRONGPASS/)
    expect(lines.join()).not.toContain('hunter')
  } finally {
    await secure.stop()
  }
})
