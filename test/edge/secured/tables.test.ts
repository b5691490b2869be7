// Checks the rights, quotas and audit entries of tables on three secured brokers, at a broker and
// at a gateway.
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { startBroker, type RunningBroker } from '../../../src/main.ts'
import { Operation } from '../../../src/security/acl/acl.ts'
import { jsonOf } from '../support.ts'
import { ADMIN, basic, openStage, statusOf, type Door, type Stage } from './stage.ts'

const { READ, WRITE, CREATE, ALTER_CONFIGS } = Operation
let stage: Stage
const others: RunningBroker[] = []

beforeAll(async () => {
  stage = await openStage({
    users: ['near', 'far'],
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
