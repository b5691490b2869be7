// Tests the session and the routes of users, roles, ACLs, quotas and the audit log. The cluster has
// two brokers, and most requests reach the one that is not the controller through a gateway.
import * as fc from 'fast-check'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { listed } from '../../../src/broker/http-admin/security/listing.ts'
import { startBroker } from '../../../src/main.ts'
import type { AuditPage, Listed, Rule } from '../../../src/ports/admin/security.ts'
import type { Session } from '../../../src/ports/gateway-session.ts'
import { ADMIN, GATEWAY_ALTERS, basic, bearer, doorAt, key } from '../secured/fixture.ts'
import { openFixture, ports, statusOf } from '../secured/fixture.ts'
import type { Credentials, Door, Fixture } from '../secured/fixture.ts'
import { jsonOf, openGateway } from '../support.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 })

const WAIT = { timeout: 60_000 }
const SECRET = 'sécret:<b>one'
const AUDITED = { 'audit.log.enable': 'true', 'offsets.topic.replication.factor': '1' }
let stage: Fixture
let second: Awaited<ReturnType<typeof startBroker>>
let door: Door

const rule = (changes: Partial<Rule>): Rule => ({
  principal: 'User:ada',
  permission: 'Allow',
  operation: 'Read',
  resourceType: 'Topic',
  patternType: 'Literal',
  resourceName: 'orders',
  host: '*',
  ...changes,
})
const get = async <T>(path: string): Promise<T> => jsonOf<T>(await door(ADMIN, `GET ${path}`))
const send = (line: string, body?: unknown, as: Credentials = ADMIN): Promise<number> =>
  statusOf(door(as, line, body))
const refusal = async (line: string, body?: unknown, as: Credentials = ADMIN): Promise<string> =>
  ((await (await door(as, line, body)).json()) as { detail: string }).detail

beforeAll(async () => {
  stage = await openFixture({
    users: ['ada', 'ops'],
    keys: { robot: ['read:logs.*'] },
    settings: { ...AUDITED, 'internal.listen': '127.0.0.1:0' },
  })
  const settings = { ...stage.settings, ...AUDITED }
  const join = [stage.broker.internal]
  second = await startBroker({ memory: true, logLevel: 'silent', nodeId: 2, join, settings })
  door = stage.gateway({ brokers: [`http://127.0.0.1:${second.http.port}`] })
  await stage.add(GATEWAY_ALTERS)
  const user = { name: 'admin', password: 'a password' }
  await vi.waitFor(async () => expect(await send('POST /v1/admin/users', user)).toBe(400), WAIT)
})
afterAll(async () => {
  await second.close()
  await stage.close()
})

/** Returns the rights on each resource, such as `{ 'topic orders': 'read,describe' }`. */
async function rightsAt(at: Door, as: Credentials, query = ''): Promise<Record<string, string>> {
  const ask = async (names: string) =>
    (await jsonOf<Session>(await at(as, `GET /v1/session?${names}`))).resources
  const resources = [...(await ask('')), ...(await ask(query))]
  const held = resources.filter(({ rights }) => rights.length > 0)
  return Object.fromEntries(held.map((one) => [`${one.kind} ${one.name}`, one.rights.join()]))
}

test('the session names the rights that ACLs, grants and tokens give', async () => {
  const acls = [
    rule({ patternType: 'Prefixed', resourceName: 'ord' }),
    rule({ permission: 'Deny', operation: 'All', resourceName: 'order-book' }),
    rule({ operation: 'Delete', resourceType: 'Group', resourceName: 'billing' }),
  ]
  expect(await statusOf(stage.builtIn(ADMIN, 'POST /v1/admin/acls', { acls }))).toBe(204)
  const names = 'topic=orders&topic=order-book&topic=logs.a&group=billing&subject=orders-value'
  for (const at of [stage.builtIn, stage.gateway()]) {
    expect(await rightsAt(at, basic('ada'), names)).toEqual({
      'topic null': 'read,describe',
      'topic orders': 'read,describe',
      'group null': 'delete,describe',
      'group billing': 'delete,describe',
      'subject null': 'read,describe',
      'subject orders-value': 'read,describe',
    })
    expect(await rightsAt(at, key('robot'), names)).toEqual({
      'topic null': 'read,describe,describeConfigs',
      'topic logs.a': 'read,describe,describeConfigs',
      'subject null': 'read,describe',
    })
    const wanted = { grants: ['read:orders'], ttlSeconds: 600 }
    const { token } = await jsonOf<{ token: string }>(await at(ADMIN, 'POST /v1/tokens', wanted))
    const delegated = await rightsAt(at, bearer(token), names)
    expect(Object.keys(delegated).join()).not.toMatch(/cluster|logs/)
    expect(Object.values(delegated).join()).not.toMatch(/write|delete|alter/)
  }
  expect(await get('/v1/session')).toMatchObject({ principal: 'User:admin', isUnrestricted: true })
  expect(await send(`GET /v1/session?${'topic=t&'.repeat(101)}`)).toBe(400)
})

test('a gateway has a session over a bucket alone, and without authentication', async () => {
  const alone = async () => {
    const at = stage.gateway({ brokers: [], authorization: null })
    return rightsAt(at, key('robot'), 'topic=logs.a').catch(() => ({}))
  }
  await expect.poll(alone, WAIT).toMatchObject({ 'topic logs.a': 'read,describe,describeConfigs' })
  const session = await jsonOf<Session>(await (await openGateway()).get('/v1/session'))
  expect(session).toMatchObject({ principal: null, isUnrestricted: true })
})

test('a user is created, gets a new password and is deleted, and no secret shows', async () => {
  const name = '<i>Zoë/x'
  const path = `/v1/admin/users/${encodeURIComponent(name)}`
  const broker = doorAt(`http://127.0.0.1:${second.http.port}`)
  const login = (password: string) => statusOf(broker(basic(name, password), 'GET /v1/session'))
  expect(await send('POST /v1/admin/users', { name, password: SECRET })).toBe(204)
  expect(await login(SECRET)).toBe(200)
  expect(await get('/v1/admin/users?search=ZO')).toEqual({
    total: 1,
    items: [{ name, mechanisms: ['SCRAM-SHA-256', 'SCRAM-SHA-512'], isSuperUser: false }],
  })
  const refusals = [
    await refusal('POST /v1/admin/users', { name, password: `${SECRET}?` }),
    await refusal('POST /v1/admin/users', { name: 'ANONYMOUS', password: SECRET }),
    await refusal('POST /v1/admin/users', { name: 'User:x', password: SECRET }),
    await refusal(`PUT ${path}/password`, { password: 'sécret' }),
    await refusal('PUT /v1/admin/users/none/password', { password: SECRET }),
  ]
  expect(refusals.join('\n')).toMatch(/exists.*\n.*reserved.*\n.*':'.*\n.*8 to.*\n.*no such user/)
  expect(await send(`PUT ${path}/password`, { password: `${SECRET}2` })).toBe(204)
  expect([await login(SECRET), await login(`${SECRET}2`)]).toEqual([401, 200])
  expect(await send(`DELETE ${path}`)).toBe(204)
  expect([await login(`${SECRET}2`), await send(`DELETE ${path}`)]).toEqual([401, 404])

  const changes = async (): Promise<string[]> => {
    const query = `principal=User:admin&search=${encodeURIComponent(`User:${name}`)}`
    const { entries } = await get<AuditPage>(`/v1/admin/audit?${query}`)
    return entries.map(({ action, listener }) => `${action.split(' ')[0]} ${listener}`)
  }
  const expected = ['DELETE', 'PUT', 'POST'].map((method) => `${method} HTTP via User:gateway`)
  await expect.poll(changes, WAIT).toEqual(expected)
  const log = await door(ADMIN, 'GET /v1/archive/__stratalog_audit')
  const text = (await log.text()) + refusals.join()
  expect(text).toContain('SCRAM-SHA-512')
  expect(text).not.toMatch(/cret|salt|storedKey/i)
})

test('an administrator deletes neither itself nor any part of the last super user', async () => {
  const acls = [
    rule({
      principal: 'User:ops',
      operation: 'Alter',
      resourceType: 'Cluster',
      resourceName: 'kafka-cluster',
    }),
  ]
  await send('POST /v1/admin/acls', { acls })
  const password = 'pässword:admin'
  expect(await send('PUT /v1/admin/users/admin/password', { password }, basic('ops'))).toBe(204)
  stage.advance()
  expect(await refusal('DELETE /v1/admin/users/ops', undefined, basic('ops'))).toMatch(/yourself/)
  expect(await refusal('DELETE /v1/admin/users/admin', undefined, basic('ops'))).toMatch(/last/)
  expect(await get('/v1/admin/users?search=admin')).toMatchObject({
    items: [{ mechanisms: ['SCRAM-SHA-256', 'SCRAM-SHA-512'], isSuperUser: true }],
  })
})

test('a role gives and takes its rights', async () => {
  const member = { role: 'tuners', principal: 'User:ada' }
  const cluster = { resourceType: 'Cluster', resourceName: 'kafka-cluster' }
  const acls = [rule({ ...cluster, principal: 'Role:tuners', operation: 'DescribeConfigs' })]
  await send('POST /v1/admin/acls', { acls })
  for (const isMember of [true, false]) {
    expect(await send('POST /v1/admin/roles', { ...member, isMember })).toBe(204)
    expect((await get<Listed<object>>('/v1/admin/roles')).items).toEqual(isMember ? [member] : [])
    expect(await send('GET /v1/admin/quotas', undefined, basic('ada'))).toBe(isMember ? 200 : 403)
  }
  const nested = { role: 'a', principal: 'Role:b', isMember: true }
  expect(await refusal('POST /v1/admin/roles', nested)).toMatch(/single user/)
})

test('ACLs are filtered, paged and deleted exactly', async () => {
  const principal = 'User:many'
  const acls = Array.from({ length: 120 }, (_, at) =>
    rule({ principal, resourceName: `t${100 + at}` }),
  )
  const prefix = rule({ principal, resourceName: 't100', patternType: 'Prefixed' })
  const all = rule({ principal, resourceName: 't100', operation: 'All', permission: 'Deny' })
  expect(await send('POST /v1/admin/acls', { acls })).toBe(204)
  const list = (query: string) =>
    get<Listed<Rule>>(`/v1/admin/acls?principal=${principal}&${query}`)
  expect(await list('offset=100&limit=7')).toEqual({ total: 120, items: acls.slice(100, 107) })
  expect((await list('search=T21')).total).toBe(10)
  const useless = rule({ principal, host: 'example.com' })
  expect(await refusal('POST /v1/admin/acls', { acls: [prefix, useless] })).toMatch(/IP address/)
  expect((await list('')).total).toBe(120)

  await send('POST /v1/admin/acls', { acls: [prefix, all] })
  expect((await list('resource=t1000')).items).toEqual([prefix])
  expect((await list('permission=Deny&resourceType=Topic')).items).toEqual([all])
  const deleted = await door(ADMIN, 'POST /v1/admin/acls/delete', { acls: [all, useless] })
  expect(await jsonOf(deleted)).toEqual({ deleted: 1, unconfirmed: [] })
  expect((await list('resource=t100')).items).toEqual([acls[0], prefix])
  expect(await send('POST /v1/admin/acls/delete', { acls: [rule({ operation: 'Any' })] })).toBe(400)
})

test('quotas are set, changed and removed', async () => {
  const quotas = [
    { entity: { user: 'zoe', clientId: null }, limits: { producer_byte_rate: 1000 } },
    { entity: { ip: '192.0.2.7' }, limits: { connection_creation_rate: 5 } },
  ]
  for (const quota of quotas) expect(await send('POST /v1/admin/quotas', quota)).toBe(204)
  expect(await get('/v1/admin/quotas')).toEqual({ total: 2, items: quotas })
  const entity = quotas[0]?.entity
  const limits = { producer_byte_rate: null, request_percentage: 2.5 }
  await send('POST /v1/admin/quotas', { entity, limits })
  expect(await get('/v1/admin/quotas?search=zoe')).toEqual({
    total: 1,
    items: [{ entity, limits: { request_percentage: 2.5 } }],
  })
  expect(await refusal('POST /v1/admin/quotas', { entity, limits: { x: 1 } })).toMatch(/enforced/)
})

test('the pages of the audit log hold each entry once, the newest first', async () => {
  await send('GET /v1/admin/users', undefined, basic('ada'))
  const names = Array.from({ length: 600 }, (_, at) => `paged-${at}`)
  for (let at = 0; at < names.length; at += 200) {
    const acls = names.slice(at, at + 200).map((resourceName) => rule({ resourceName }))
    await send('POST /v1/admin/acls', { acls })
  }
  const resources = async (): Promise<unknown[]> => {
    const found: unknown[] = []
    for (let before: number | null = 2 ** 40; before !== null;) {
      const page: AuditPage = await get(`/v1/admin/audit?search=PAGED&limit=170&before=${before}`)
      found.push(...page.entries.map(({ resource }) => resource))
      before = page.next
    }
    return found
  }
  await expect.poll(resources, WAIT).toEqual(names.map((name) => `Topic:${name}`).reverse())
  const { entries } = await get<AuditPage>('/v1/admin/audit?outcome=refused&principal=User:ada')
  expect(entries.map(({ action }) => action)).toContain('GET /v1/admin/users')
  expect(new Set(entries.map((one) => `${one.principal} ${one.outcome}`)).size).toBe(1)
})

test('without an authorizer a key administers no security, and the rest says what is off', async () => {
  const keys = { boss: ['read:*', 'write:*', 'admin:*'] }
  const settings = { 'authorizer.class.name': '', 'http.anonymous.allow': 'true' }
  const plain = await openFixture({ keys, settings })
  onTestFinished(() => plain.close())
  for (const as of [key('boss'), {}]) {
    const user = { name: 'mallory', password: SECRET }
    expect(await statusOf(plain.builtIn(as, 'POST /v1/admin/users', user))).toBe(403)
    expect(await statusOf(plain.builtIn(as, 'GET /v1/admin/users'))).toBe(403)
    expect((await rightsAt(plain.builtIn, as))['cluster null']).toBe('describe')
  }
  for (const list of ['acls', 'roles', 'audit']) {
    const { type } = await jsonOf(await plain.builtIn(ADMIN, `GET /v1/admin/${list}`), 409)
    expect(type).toBe('urn:stratalog:problem:disabled')
  }
})

test('listed() returns the page that a full sort would', async () => {
  const names = fc.uniqueArray(fc.stringMatching(/^[abA]{1,6}$/), { size: 'medium' })
  const search = fc.constantFrom('', 'ab')
  const listing = fc.record({ search, offset: fc.nat(12), limit: fc.integer({ min: 1, max: 4 }) })
  await fc.assert(
    fc.property(names, listing, async (all, query) => {
      const found = all.filter((name) => name.toLowerCase().includes(query.search)).sort()
      const items = found.slice(query.offset, query.offset + query.limit)
      const page = await listed({ query, broker: { ports } }, all, (name) => [name], String)
      expect(page).toEqual({ total: found.length, items })
    }),
  )
})

test('listed() pages 200,000 items in short turns', async () => {
  const all = Array.from({ length: 200_000 }, (_, at) => (at * 7919) % 200_000)
  let [steps, stepsMax] = [0, 0]
  const turn = (run: () => void): void => {
    steps = 0
    run()
  }
  const keyOf = (item: number): number[] => {
    stepsMax = Math.max(stepsMax, ++steps)
    return [item]
  }
  const query = { search: '', offset: 150_000, limit: 2 }
  const page = await listed({ query, broker: { ports: { clock: { turn } } } }, all, keyOf, Number)
  expect(page).toEqual({ total: 200_000, items: [150_000, 150_001] })
  expect(stepsMax).toBeLessThan(20_000)
})
