// A standalone gateway without its brokers, or without their trust. It enforces the policy from the
// bucket for a bounded time, and otherwise serves nothing.
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { STALE_MS } from '../../../edge/policy/policy-cache.ts'
import type { Fetch } from '../../../edge/upstream/discovery.ts'
import { must } from '../../../src/base/assert.ts'
import { listSnapshots, newestSnapshot, putSnapshot } from '../../../src/tier/bucket/snapshot.ts'
import { ADMIN, basic, key, openFixture, ports, statusOf, type Fixture } from './fixture.ts'

vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 })

const READ = 'GET /v1/topics/orders/partitions/0'
const WRITE = 'POST /v1/topics/orders/records?mode=intake'
const DENY = { principal: 'User:robot', operation: 2, permission: 2 }
let stage: Fixture
let isDown = false

const brokerFetch: Fetch = (url, init) =>
  isDown ? Promise.reject(new Error('ECONNREFUSED')) : fetch(url, init)
const snapshot = () => newestSnapshot(stage.store, ports.crypto, () => undefined)
const stored = (text: string): Promise<void> =>
  expect
    .poll(async () => Buffer.from((await snapshot())?.policy ?? []).toString(), { timeout: 20_000 })
    .toContain(text)
const errors = (): string => stage.lines.map((line) => line['error']).join()

beforeEach(async () => {
  isDown = false
  const keys = { robot: ['read:*', 'write:*'], alice: [], bob: [] }
  stage = await openFixture({
    users: ['alice'],
    keys,
    settings: { 'audit.log.enable': 'true', 'intake.check.interval.ms': '100' },
  })
  await statusOf(stage.builtIn(ADMIN, 'PUT /v1/topics/orders'))
  await stage.add({})
  await stored('User:alice')
})
afterEach(() => stage.close())

it('a gateway without brokers follows the snapshot until it is too old', async () => {
  const door = stage.gateway({ brokers: [], authorization: null })
  const statuses = async (): Promise<number[]> => {
    const all: number[] = []
    for (const as of [key('robot'), key('alice'), key('bob'), ADMIN])
      all.push(await statusOf(door(as, READ)))
    return all
  }
  expect(await statuses()).toEqual([200, 200, 403, 401])
  expect(await statusOf(door(key('alice'), WRITE, { value: 'v' }))).toBe(403)
  const receipt = `GET ${(await door(key('robot'), WRITE, { value: 'v' })).headers.get('location')}`
  await expect
    .poll(async () => (await door(key('robot'), receipt)).text(), { timeout: 20_000 })
    .toContain('committed')
  expect(await statusOf(door(key('bob'), receipt))).toBe(403)
  await stage.add(DENY)
  await stored('User:robot')
  stage.advance()
  expect(await statuses()).toEqual([403, 200, 403, 401])
  await expect
    .poll(() => stage.lines)
    .toContainEqual(expect.objectContaining({ message: 'audit', principal: 'User:bob' }))
  stage.advance(3_600_000)
  expect(await statuses()).toEqual([503, 503, 503, 503])
  expect(errors().match(/policyAgeSecondsMax/g)).toHaveLength(1)
})

it('an outage keeps known logins, and never revives older rules', async () => {
  const [door, storeless] = [
    stage.gateway({ brokerFetch }),
    stage.gateway({ brokerFetch, store: null }),
  ]
  const old = must(await snapshot(), 'snapshot')
  await stage.add(DENY)
  for (const one of [door, storeless]) expect(await statusOf(one(basic('alice'), READ))).toBe(200)
  await stage.broker.close()
  await putSnapshot(stage.store, ports.crypto, old)
  stage.advance(120_000)
  expect(await statusOf(door(basic('alice'), READ))).toBe(200)
  expect(await statusOf(door(key('robot'), READ))).toBe(403)
  for (const as of [ADMIN, basic('alice', 'wrong')])
    expect(await statusOf(door(as, READ))).toBe(503)
  expect(
    await statusOf(
      storeless(key('alice'), 'POST /v1/tokens', { grants: ['read:orders'], ttlSeconds: 9 }),
    ),
  ).toBe(503)
})

it('a snapshot that is damaged, too new or without rules closes the gateway', async () => {
  const door = stage.gateway({ brokers: [], authorization: null })
  await stage.broker.close()
  const { policy, ...open } = must(await snapshot(), 'snapshot')
  const put = (bytes?: Uint8Array) =>
    putSnapshot(stage.store, ports.crypto, {
      ...open,
      madeMs: ++open.madeMs,
      ...(bytes && { policy: bytes }),
    })
  const faults = {
    'is damaged': async () => stage.store.put(await put(policy), new Uint8Array(20)),
    'unknown format': () => put(Buffer.from('{"format":2}')),
    'no longer secured': () => put(),
  }
  for (const [text, fault] of Object.entries(faults)) {
    await put(policy)
    stage.advance()
    expect(await statusOf(door(key('robot'), READ))).toBe(200)
    await fault()
    stage.advance(STALE_MS)
    expect(await statusOf(door(key('robot'), READ))).toBe(503)
    expect(errors()).toContain(text)
  }
  const versions = (await listSnapshots(stage.store))
    .slice(-2)
    .map(async (name) => (await stage.store.get(name))?.bytes[5])
  expect(await Promise.all(versions)).toEqual([2, 1])
})

it('an untrusted gateway serves nothing, not even from the bucket', async () => {
  for (const options of [basic('gateway', 'wrong'), ADMIN]) {
    expect(await statusOf(stage.gateway(options)(key('robot'), READ))).toBe(503)
  }
  expect(errors().match(/http.trusted.gateways/g)).toHaveLength(2)
  for (isDown of [false, true]) {
    for (const options of [{}, { auth: null }, { auth: null, brokers: [] }]) {
      const door = stage.gateway({ brokerFetch, authorization: null, ...options })
      expect(await statusOf(door(key('robot'), READ))).toBe(503)
      expect(await statusOf(door(key('robot'), WRITE, { value: 'v' }))).toBe(503)
    }
  }
})
