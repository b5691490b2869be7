// Tests what all admin routes share: validation, the rights of each credential, requests from other
// sites, and forwarding.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Operation } from '../../../src/security/acl/acl.ts'
import { ADMIN, basic, key, openStage, statusOf, type Stage } from '../secured/stage.ts'
import { jsonOf } from '../support.ts'

const GROW = 'POST /v1/admin/topics/t/partitions'
let stage: Stage

beforeAll(async () => {
  stage = await openStage({ users: ['ada'], keys: { boss: ['admin:*'] } })
  await statusOf(stage.builtIn(ADMIN, 'PUT /v1/topics/t', { partitions: 1 }))
}, 60_000)
afterAll(() => stage.close())

test.each([
  [{}, "The body needs the member 'count'."],
  [[], 'The body must be an object.'],
  [{ count: 1.5 }, "'count' must be an integer from 1 to 2147483647."],
  [{ count: 2, '<b>': 1 }, "The body allows only 'count'."],
])('the body %j gets a 400, also through a gateway', async (body, detail) => {
  for (const door of [stage.builtIn, stage.gateway()])
    expect((await jsonOf(await door(ADMIN, GROW, body), 400)).detail).toBe(detail)
})

test('a gateway forwards a change in the name of its user', async () => {
  const door = stage.gateway()
  const refused = await jsonOf(await door(basic('ada'), GROW, { count: 2 }), 403)
  expect(refused.detail).toBe('Authorization failed: User:ada needs Alter on this Topic.')
  expect(await statusOf(door(key('boss'), GROW, { count: 2 }))).toBe(403)
  await stage.add({ principal: 'User:ada', resourceName: 't', operation: Operation.ALTER })
  expect(await statusOf(door(basic('ada'), GROW, { count: 2 }))).toBe(204)
  expect(await jsonOf(await door(ADMIN, 'GET /v1/topics/t'))).toMatchObject({ partitions: 2 })
  expect(await statusOf(door(ADMIN, 'POST /v1/admin/topics/no/partitions', { count: 2 }))).toBe(404)
})

test('another site changes nothing with a remembered password', async () => {
  for (const door of [stage.builtIn, stage.gateway()]) {
    for (const origin of ['https://other.example', 'null']) {
      const headers = { ...ADMIN, origin, 'content-type': 'text/plain' }
      const { type } = await jsonOf(await door(headers, GROW, { count: 9 }), 403)
      expect(type).toBe('urn:stratalog:problem:foreign-origin')
    }
  }
})
