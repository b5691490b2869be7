// Checks the rights, keys and quotas of HTTP transactions, at a broker and at a gateway.
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Operation } from '../../../src/security/acl/acl.ts'
import { jsonOf } from '../support.ts'
import { ADMIN, basic, openFixture, statusOf, type Door, type Fixture } from './fixture.ts'

const POST = 'POST /v1/transactions'
const { READ, WRITE } = Operation
let stage: Fixture

beforeAll(async () => {
  stage = await openFixture({ users: ['worker', 'broker', 'gateway2'] })
  for (const name of ['in', 'out', 'other'])
    await statusOf(stage.builtIn(ADMIN, `PUT /v1/topics/${name}`))
  await stage.add(
    { principal: 'User:*', resourceName: 'out', operation: WRITE },
    { principal: 'User:worker', resourceName: 'in', operation: READ },
    { principal: 'User:worker', resourceType: 3, resourceName: 'mine', operation: READ },
  )
}, 60_000)
afterAll(() => stage.close())

const out = [{ value: 'v' }]
const bodyOf = (group: string, topic: string, more = {}): object => ({
  records: { out, ...more },
  group,
  offsets: [{ topic, partition: 0, offset: 1 }],
})
const endOfOut = async (): Promise<unknown> =>
  (
    await jsonOf(
      await stage.builtIn(ADMIN, 'GET /v1/topics/out/partitions/0?isolation=read_uncommitted'),
    )
  )['end']

describe.each<[string, string, () => Door]>([
  ['a broker', 'broker', () => stage.builtIn],
  ['a gateway', 'gateway2', () => stage.gateway()],
])('%s', (_, user, open) => {
  test('needs the right on every topic and on the group', async () => {
    const door = open()
    const before = await endOfOut()
    for (const body of [
      bodyOf('mine', 'in', { other: out }),
      bodyOf('yours', 'in'),
      bodyOf('mine', 'other'),
    ]) {
      expect(await jsonOf(await door(basic('worker'), POST, body), 403)).toMatchObject({
        outcome: 'aborted',
      })
    }
    expect(
      await statusOf(door(ADMIN, POST, { records: { __stratalog_audit: out } })),
    ).toBeGreaterThanOrEqual(400)
    expect(await endOfOut()).toBe(before)
    expect(await statusOf(door(basic('worker'), POST, bodyOf('mine', 'in')))).toBe(200)
  })

  test("charges the user's produce quota", async () => {
    await stage.setQuota(user, 'producer_byte_rate', 1_000)
    const door = open()
    const body = { records: { out: [{ value: 'v'.repeat(100_000) }] } }
    expect(await statusOf(door(basic(user), POST, body))).toBe(200)
    expect(await statusOf(door(basic(user), POST, body))).toBe(429)
  })
})

test('a key belongs to its user, at every door', async () => {
  const isDuplicate = async (door: Door, user: string): Promise<unknown> =>
    (
      await jsonOf(
        await door({ ...basic(user), 'idempotency-key': 'k' }, POST, { records: { out } }),
      )
    )['duplicate']
  expect(await isDuplicate(stage.gateway(), 'worker')).toBe(false)
  expect(await isDuplicate(stage.builtIn, 'worker')).toBe(true)
  expect(await isDuplicate(stage.gateway(), 'admin')).toBe(false)
})
