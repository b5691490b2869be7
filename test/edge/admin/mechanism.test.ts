// Tests what all admin routes share: validation, the rights of each credential, requests from other
// sites, and forwarding.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { parseAuthSettings } from '../../../edge/auth/settings.ts'
import { startBroker } from '../../../src/main.ts'
import type { Session } from '../../../src/ports/gateway-session.ts'
import { CLUSTER_NAME, Operation, ResourceType } from '../../../src/security/acl/acl.ts'
import { AUDIT_TOPIC } from '../../../src/security/audit/audit-event.ts'
import { ADMIN, authWith, basic, bearer, doorAt, key, openFixture } from '../secured/fixture.ts'
import {
  passwordOf,
  statusOf,
  type Credentials,
  type Door,
  type Fixture,
} from '../secured/fixture.ts'
import { jsonOf } from '../support.ts'

const GROW = 'POST /v1/admin/topics/t/partitions'
const KEYS = { boss: ['admin:*'], reader: ['read:t'] }
const CHANGE = { settings: { 'retention.ms': '5000' } }
let stage: Fixture

beforeAll(async () => {
  stage = await openFixture({
    users: ['ada'],
    keys: KEYS,
    settings: { 'audit.log.enable': 'true' },
  })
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

test('an invalid parameter gets a 400 that names it', async () => {
  const { detail } = await jsonOf(await stage.gateway()(ADMIN, 'GET /v1/admin/topics?limit=0'), 400)
  expect(detail).toBe("'limit' must be an integer from 1 to 500.")
})

test('the audit log has the change, its user and its gateway', async () => {
  const route = 'POST /v1/admin/topics/t/settings'
  expect(await statusOf(stage.gateway()(key('boss'), route, CHANGE))).toBe(204)
  const entries = async (): Promise<string[]> => {
    const path = `/v1/topics/${AUDIT_TOPIC}/partitions/0/records?format=ndjson`
    return (await (await stage.builtIn(ADMIN, `GET ${path}`)).text()).split('\n')
  }
  const parts = ['User:boss', 'via User:gateway', '{topic}/settings', 'Topic:t', '5000']
  const isLogged = async () =>
    (await entries()).some((line) => parts.every((part) => line.includes(part)))
  await expect.poll(isLogged, { timeout: 60_000 }).toBe(true)
})

test("a super user's token cannot use admin routes", async () => {
  const wanted = { grants: ['read:*', 'admin:*'], ttlSeconds: 600 }
  const issued = await stage.builtIn(ADMIN, 'POST /v1/tokens', wanted)
  const { token } = (await issued.json()) as { token: string }
  for (const door of [stage.builtIn, stage.gateway()]) {
    expect(await statusOf(door(bearer(token), 'GET /v1/admin/topics'))).toBe(403)
    expect(await statusOf(door({}, `GET /v1/admin/topics?token=${token}`))).toBe(403)
  }
})

test('a gateway without brokers says that admin routes need one', async () => {
  const door = stage.gateway({ brokers: [], auth: null, authorization: null })
  const { type } = await jsonOf(await door({}, 'GET /v1/admin/cluster'), 501)
  expect(type).toBe('urn:stratalog:problem:needs-broker')
})

/** Checks that `reader` has only its grant on `t`, and not on `u`. */
async function expectOnlyGrants(door: Door): Promise<void> {
  for (const name of ['t', 'u']) await statusOf(door(key('boss'), `PUT /v1/topics/${name}`))
  const as = { ...key('reader'), 'stratalog-grants': 'read:*,admin:*' }
  const list = await jsonOf<{ topics: object[] }>(await door(as, 'GET /v1/admin/topics'))
  expect(list.topics).toMatchObject([{ name: 't' }])
  expect(await statusOf(door(as, 'GET /v1/admin/cluster'))).toBe(200)
  expect(await statusOf(door(as, 'GET /v1/admin/topics/u'))).toBe(403)
  expect(await statusOf(door(as, 'POST /v1/admin/topics/t/settings', CHANGE))).toBe(403)
  expect(await statusOf(door(key('boss'), 'POST /v1/admin/topics/t/settings', CHANGE))).toBe(204)
  expect(await statusOf(door(key('boss'), 'GET /v1/admin/users'))).toBe(403)
}

test('without an authorizer, a key has its grants and an anonymous client no users', async () => {
  const settings = { 'authorizer.class.name': '', 'http.anonymous.allow': 'true' }
  const open = await openFixture({ keys: KEYS, settings })
  try {
    await expectOnlyGrants(open.builtIn)
    await expectOnlyGrants(open.gateway())
    const user = { name: 'eve', password: 'a long password' }
    expect(await statusOf(open.builtIn({}, 'POST /v1/admin/users', user))).toBe(403)
    expect(await statusOf(open.builtIn(ADMIN, 'POST /v1/admin/users', user))).toBe(204)
    // A gateway sends this until it learns that the cluster is secured.
    for (const gateway of [key('boss'), {}]) {
      const as = { ...gateway, 'stratalog-grants': 'read:t' }
      expect(await statusOf(open.builtIn(as, 'POST /v1/admin/topics/t/settings', CHANGE))).toBe(403)
    }
  } finally {
    await open.close()
  }
})

test('a cluster without ACLs is open to its users, but not to keys and strangers', async () => {
  const settings = { 'allow.everyone.if.no.acl.found': 'true', 'http.anonymous.allow': 'true' }
  const open = await openFixture({ users: ['ada'], keys: KEYS, settings })
  try {
    await statusOf(open.builtIn(ADMIN, 'PUT /v1/topics/t', { partitions: 1 }))
    const takeOver = (door: Door, as: Credentials): Promise<number> =>
      statusOf(door(as, 'PUT /v1/admin/users/admin/password', { password: passwordOf('admin') }))
    for (const [door, as] of [
      [open.builtIn, {}],
      [open.builtIn, key('reader')],
      [open.gateway(), key('reader')],
    ] as const) {
      expect(await takeOver(door, as)).toBe(403)
      expect(await statusOf(door(as, 'GET /v1/admin/acls'))).toBe(403)
      expect(await statusOf(door(as, 'GET /v1/admin/cluster'))).toBe(200)
      expect(await statusOf(door(as, 'GET /v1/admin/topics/t/settings'))).toBe(200)
      const { resources } = await jsonOf<Session>(await door(as, 'GET /v1/session'))
      expect(resources.find(({ kind }) => kind === 'cluster')?.rights).not.toContain('alter')
    }
    expect(await statusOf(open.builtIn(basic('ada'), GROW, { count: 2 }))).toBe(204)
    const cluster = { resourceType: ResourceType.CLUSTER, resourceName: CLUSTER_NAME }
    await open.add({ ...cluster, principal: 'User:reader', operation: Operation.ALTER })
    expect(await takeOver(open.builtIn, key('reader'))).toBe(204)
  } finally {
    await open.close()
  }
})

test('a gateway limits its keys to their grants in front of an open broker', async () => {
  const broker = await startBroker({ memory: true, logLevel: 'silent' })
  try {
    const url = `http://127.0.0.1:${broker.http.port}`
    const auth = parseAuthSettings('auth', authWith(KEYS))
    await expectOnlyGrants(
      stage.gateway({ brokers: [url], store: null, authorization: null, auth }),
    )
    const foreign = { origin: 'https://other.example' }
    expect(await statusOf(doorAt(url)(foreign, GROW, { count: 2 }))).toBe(403)
    expect(await statusOf(doorAt(url)({}, GROW, { count: 2 }))).toBe(204)
  } finally {
    await broker.close()
  }
})

test('a list leaves out what the ACLs hide, and its order does not reveal it', async () => {
  for (const name of ['acl-a', 'acl-b', 'acl-c'])
    await statusOf(stage.builtIn(ADMIN, `PUT /v1/topics/${name}`, { partitions: 1 }))
  await statusOf(stage.builtIn(ADMIN, 'POST /v1/topics/acl-b/records', { value: 'v' }))
  for (const group of ['seen', 'hidden']) {
    const offsets = [{ topic: 'acl-b', partition: 0, offset: 1 }]
    await statusOf(stage.builtIn(ADMIN, `PUT /v1/groups/${group}/offsets`, offsets))
  }
  const describe = { principal: 'User:ada', operation: Operation.DESCRIBE }
  await stage.add(
    { ...describe, resourceName: 'acl-a' },
    { ...describe, resourceName: 'acl-b' },
    { ...describe, resourceName: 'seen', resourceType: ResourceType.GROUP },
  )
  const get = async (path: string) =>
    jsonOf(await stage.builtIn(basic('ada'), `GET /v1/admin/topics${path}`))
  expect(await get('?filter=acl-&sort=size&descending=true')).toMatchObject({
    total: 2,
    topics: ['acl-a', 'acl-b'].map((name) => ({ name, usage: null, retention: null })),
  })
  expect(await get('/acl-b/partitions')).toMatchObject({ groups: [{ group: 'seen' }] })
})
