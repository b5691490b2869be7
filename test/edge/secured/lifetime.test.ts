// Access over time: delegated credentials, open streams, quotas and the audit log, at a broker's
// own gateway, a standalone one and a Worker.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { UrlSigner } from '../../../edge/auth/signed-urls.ts'
import { parseAuthSettings } from '../../../edge/auth/settings.ts'
import { StreamTokens } from '../../../edge/auth/stream-tokens.ts'
import { encodeAssertion } from '../../../edge/auth/guard.ts'
import type { Fetch } from '../../../edge/upstream/discovery.ts'
import { connect } from '../../../src/client/client.ts'
import { AUDIT_TOPIC } from '../../../src/security/audit/audit-event.ts'
import * as m38 from '../../../src/wire/messages/38-create-delegation-token.ts'
import * as m40 from '../../../src/wire/messages/40-expire-delegation-token.ts'
import { NOW } from '../../security/sasl/issuer.ts'
import {
  ADMIN,
  authWith,
  basic,
  bearer,
  key,
  openFixture,
  passwordOf,
  ports,
  statusOf,
} from './fixture.ts'
import type { Credentials, Door, Fixture } from './fixture.ts'

const PLACES = ['broker', 'gateway', 'worker'] as const
const READ = 'GET /v1/topics/orders/partitions/0/records?limit=1'
const WRITE = 'POST /v1/topics/orders/records'
const POLL = { timeout: 20_000 }
let stage: Fixture
let doors: Record<(typeof PLACES)[number], Door>

beforeAll(async () => {
  const users = [
    'alice',
    'leaver',
    ...PLACES.flatMap((place) => [`${place}-tail`, `${place}-quota`]),
  ]
  const keys = { robot: ['read:*', 'write:*'] }
  const settings = { 'audit.log.enable': 'true', 'delegation.token.secret.key': 't'.repeat(32) }
  stage = await openFixture({ users, keys, settings })
  await stage.add(
    ...users.map((user) => ({ principal: `User:${user}`, resourceName: '*', operation: 2 })),
  )
  for (const place of PLACES) {
    await stage.setQuota(`${place}-quota`, 'producer_byte_rate', 100)
    await stage.setQuota(`${place}-quota`, 'consumer_byte_rate', 100)
  }
  doors = { broker: stage.builtIn, gateway: stage.gateway(), worker: await stage.worker() }
  await statusOf(stage.builtIn(ADMIN, WRITE, { value: 'v'.repeat(5_000) }))
  await statusOf(stage.builtIn(ADMIN, 'PUT /v1/stream/s', []))
}, 90_000)
afterAll(() => stage.close())

async function delegate(door: Door, as: Credentials): Promise<(at?: Door) => Promise<number[]>> {
  const issue = async (kind: string, body: object) =>
    (await (await door(as, `POST /v1/${kind}`, { ...body, ttlSeconds: 3_600 })).json()) as Record<
      string,
      string
    >
  const { token = '' } = await issue('tokens', { grants: ['read:*'] })
  const { url = '' } = await issue('links', { path: '/v1/archive/orders' })
  const link = `GET ${url.slice(url.indexOf('/v1'))}`
  expect(await statusOf(door(bearer(token), WRITE, { value: 'v' }))).toBe(403)
  const root = Buffer.from('{"user":"User:admin","grants":null}').toString('base64url')
  for (const binding of ['', `.${root}`]) {
    expect(await statusOf(door({}, link.replace(/\.[\w-]+$/, binding)))).toBe(401)
  }
  return (at = door) => Promise.all([statusOf(at(bearer(token), READ)), statusOf(at({}, link))])
}

async function audited(): Promise<unknown[]> {
  const text = await (
    await stage.builtIn(ADMIN, `GET /v1/topics/${AUDIT_TOPIC}/partitions/0/records?format=ndjson`)
  ).text()
  return text
    .split('\n')
    .filter(Boolean)
    .map((line): unknown => JSON.parse(line))
}

describe.each(PLACES)('at a %s', { timeout: 60_000 }, (place) => {
  it('open reads end with their ACL, and deliver nothing newer', async () => {
    const as = basic(`${place}-tail`)
    const tail = await doors[place](as, 'GET /v1/topics/orders/tail')
    const events = await doors[place](as, 'GET /v1/stream/s?offset=now&live=sse')
    expect([tail.status, events.status]).toEqual([200, 200])
    const texts = Promise.all([tail.text(), events.text()])
    await stage.revoke(`User:${place}-tail`)
    stage.advance()
    if (place === 'gateway') expect(await statusOf(doors.gateway(as, READ))).toBe(403)
    await statusOf(stage.builtIn(ADMIN, WRITE, { value: 'too-late' }))
    await statusOf(stage.builtIn(ADMIN, 'POST /v1/stream/s', ['too-late']))
    expect((await texts)[0]).toContain('problem:forbidden')
    expect((await texts).join()).not.toContain('too-late')
  })

  it('cluster quotas answer 429 with Retry-After', async () => {
    const as = basic(`${place}-quota`)
    for (const [request, body] of [
      [WRITE, { value: 'v'.repeat(5_000) }],
      [READ, undefined],
    ] as const) {
      expect(await statusOf(doors[place](as, request, body))).toBe(200)
      const { status, headers } = await doors[place](as, request, body)
      expect(status).toBe(429)
      expect(Math.abs(Number(headers.get('retry-after')) - 37)).toBeLessThan(7)
      expect(await statusOf(doors[place](basic('alice'), request, body))).toBe(200)
    }
  })

  it('the audit log names the user and its gateway', async () => {
    expect(await statusOf(doors[place](key('robot'), `PUT /v1/topics/${place}`))).toBe(403)
    expect(await statusOf(doors[place](basic('alice'), `PUT /v1/topics/${place}`))).toBe(201)
    expect(
      await statusOf(doors[place](ADMIN, `POST /v1/topics/${AUDIT_TOPIC}/records?mode=intake`, {})),
    ).toBe(403)
    const listener = place === 'broker' ? 'HTTP' : 'HTTP via User:gateway'
    for (const entry of [
      { principal: 'User:robot', mechanism: 'api-key', outcome: 'refused' },
      { principal: 'User:alice', detail: `created {"name":"${place}","settings":{}}` },
    ]) {
      const wanted = { ...entry, listener, host: '127.0.0.1', resource: `Topic:${place}` }
      await expect.poll(audited, POLL).toContainEqual(expect.objectContaining(wanted))
    }
  })

  it('the audit log has the use of a table, but no key or value', async () => {
    const [door, name] = [doors[place], `${place}-table`]
    const [table, user, robot] = [`/v1/tables/${name}`, basic('alice'), key('robot')]
    expect(await statusOf(door(user, `PUT ${table}`, { partitions: 1 }))).toBe(201)
    expect(await statusOf(door(user, `PUT ${table}`, { ttlMs: 1 }))).toBe(200)
    expect(await statusOf(door(robot, `PUT ${table}/keys/private`, 'private'))).toBe(200)
    expect(await statusOf(door(robot, `POST ${table}/count`))).toBe(200)
    expect(await statusOf(door(robot, `DELETE ${table}`))).toBe(403)
    expect(await statusOf(door(user, `DELETE ${table}`))).toBe(204)
    const listener = place === 'broker' ? 'HTTP' : 'HTTP via User:gateway'
    for (const [who, method, path, outcome, detail] of [
      ['alice', 'PUT', '', 'allowed', expect.stringMatching(/^created .*"table.enable"/) as string],
      ['alice', 'PUT', '', 'allowed', 'changed {"table.ttl.ms":"1"}'],
      ['robot', 'PUT', '/keys/{key}', 'allowed', 'Write'],
      ['robot', 'POST', '/count', 'allowed', 'Read'],
      ['robot', 'DELETE', '', 'refused', 'Delete'],
      ['alice', 'DELETE', '', 'allowed', 'deleted'],
    ]) {
      const wanted = { principal: `User:${who}`, action: `${method} /v1/tables/{table}${path}` }
      const rest = { listener, resource: `Topic:${name}`, outcome, detail }
      await expect
        .poll(audited, POLL)
        .toContainEqual(expect.objectContaining({ ...wanted, ...rest }))
    }
    expect(JSON.stringify(await audited())).not.toContain('private')
  })

  it('a delegation token logs in as its owner, until it is expired', async () => {
    const [door, client] = [doors[place], await stage.kafka('alice')]
    const create = {
      request: m38.createDelegationTokenRequest,
      response: m38.createDelegationTokenResponse,
    }
    const { tokenId, hmac } = await client.call(create, 2, { renewers: [], maxLifetimeMs: -1 })
    const as = basic(tokenId, Buffer.from(hmac).toString('base64'))
    expect(await statusOf(door(basic(tokenId, 'wrong'), READ))).toBe(401)
    const use = await delegate(door, as)
    expect(await use()).toEqual([200, 200])
    expect(await statusOf(door(as, `PUT /v1/topics/${place}-token`))).toBe(201)
    const entry = { principal: 'User:alice', tokenId, resource: `Topic:${place}-token` }
    await expect.poll(audited, POLL).toContainEqual(expect.objectContaining(entry))
    const tail = await door(as, 'GET /v1/topics/orders/tail')
    const expire = {
      request: m40.expireDelegationTokenRequest,
      response: m40.expireDelegationTokenResponse,
    }
    await client.call(expire, 2, { hmac, expiryTimePeriodMs: -1 })
    stage.advance()
    expect(await tail.text()).toContain('problem:unauthenticated')
    await expect.poll(() => statusOf(door(as, READ)), POLL).toBe(401)
    expect(await use()).toEqual([401, 401])
  })
})

describe('on a secured cluster', { timeout: 60_000 }, () => {
  it('a password takes its logins, tokens, links and idle tails with it', async () => {
    const use = await delegate(doors.gateway, basic('leaver'))
    expect([await use(), await use(doors.broker)].flat()).toEqual([200, 200, 200, 200])
    const tail = await doors.gateway(basic('leaver'), 'GET /v1/topics/orders/tail')
    await stage.deleteUser('leaver')
    stage.advance()
    expect(await tail.text()).toContain('problem:unauthenticated')
    expect([await use(), await use(doors.broker)].flat()).toEqual([401, 401, 401, 401])
    expect(await statusOf(doors.gateway(basic('leaver'), READ))).toBe(401)
  })

  it("tokens and links follow their key's grants and ACLs", async () => {
    const use = await delegate(doors.broker, key('robot'))
    const withKeys = (keys: Record<string, string[]>): Door =>
      stage.gateway({ auth: parseAuthSettings('auth', authWith(keys)) })
    expect(await use(withKeys({ robot: ['read:orders'] }))).toEqual([200, 200])
    expect(await use(withKeys({ robot: ['read:other'] }))).toEqual([403, 403])
    expect(await use(withKeys({}))).toEqual([401, 401])
    await stage.add({ principal: 'User:robot', permission: 2 })
    expect(await use()).toEqual([403, 403])
    await stage.revoke('User:robot')
  })

  it('tokens and links from before the cluster was secured are refused', async () => {
    const secret = Buffer.from(authWith({}).streamSecret)
    const token = await new StreamTokens(secret).issue(
      'admin',
      [{ action: 'read', topics: '*' }],
      60,
      null,
    )
    const link = await new UrlSigner(secret, ports.clock).sign('/v1/archive/orders', 60)
    expect(await statusOf(doors.broker(bearer(token), READ))).toBe(401)
    expect(await statusOf(doors.broker({}, `GET ${link?.path}`))).toBe(401)
  })

  it('the audit log shows a gateway that has not delivered its last events', async () => {
    const gatewaysWith = async (wanted: string): Promise<string[]> =>
      ((await audited()) as { action: string; principal: string }[])
        .filter(({ action }) => action === wanted)
        .map(({ principal }) => principal)
    await statusOf(doors.worker(basic('alice'), READ))
    await statusOf(doors.gateway(basic('alice'), READ))
    await statusOf(stage.builtIn(ADMIN, 'PUT /v1/topics/before-gateways'))
    await expect.poll(async () => JSON.stringify(await audited()), POLL).toContain('before-gate')
    const earlier = await gatewaysWith('GatewayStart')
    const started = async (): Promise<string[]> =>
      (await gatewaysWith('GatewayStart')).slice(earlier.length)
    let isCut = true
    const brokerFetch: Fetch = (url, init) =>
      isCut && url.endsWith('/events') ? Promise.reject(new Error('reset')) : fetch(url, init)
    const [crashing, stopping] = [stage.gateway({ brokerFetch }), stage.gateway()]
    // A start that no broker has taken is sent again, before the next decision.
    expect(await statusOf(crashing(basic('alice'), READ))).toBe(200)
    isCut = false
    stage.advance()
    expect(await statusOf(crashing(basic('alice'), READ))).toBe(200)
    isCut = true
    expect(await statusOf(stopping(basic('alice'), READ))).toBe(200)
    await stopping.close()
    await expect.poll(started, POLL).toHaveLength(2)
    await expect.poll(() => gatewaysWith('GatewayStop'), POLL).toEqual((await started()).slice(1))
    expect(new Set(await started()).size).toBe(2)
  })

  it('a gateway serves and stops in time although no broker answers its events', async () => {
    const brokerFetch: Fetch = (url, init) =>
      typeof init.body === 'string' && init.body.includes('GatewaySt')
        ? new Promise((_, reject) => init.signal?.addEventListener('abort', reject))
        : fetch(url, init)
    const gateway = stage.gateway({ brokerFetch })
    const startMs = performance.now()
    expect(await statusOf(gateway(basic('alice'), READ))).toBe(200)
    await gateway.close()
    expect(performance.now() - startMs).toBeLessThan(30_000)
    expect(stage.lines).toContainEqual(expect.objectContaining({ action: 'GatewayStop' }))
  })

  it('the client logs in with a password', async () => {
    const login = { user: 'alice', password: passwordOf('alice') }
    expect(await connect({ url: stage.url, login }).topics()).toContainEqual(
      expect.objectContaining({ name: 'orders' }),
    )
  })

  it('a client cannot evade a deny for its host', async () => {
    await stage.add({ host: '192.0.2.1', permission: 2 })
    const reads = ['192.0.2.2', '::ffff:192.0.2.1', null].map((from) =>
      statusOf(stage.gateway({}, from)(basic('alice'), READ)),
    )
    expect(await Promise.all(reads)).toEqual([200, 403, 503])
  })

  it('only a trusted gateway may act for a user', async () => {
    const actingFor = (as: Credentials, user: string, extra = {}): Promise<number> => {
      const principal = {
        name: user,
        user: `User:${user}`,
        mechanism: 'PLAIN',
        grants: null,
        ...extra,
      }
      const header = encodeAssertion({ principal, host: '192.0.2.2', clientId: '' })
      return statusOf(doors.broker({ ...as, 'stratalog-on-behalf-of': header }, READ))
    }
    expect(await actingFor(basic('gateway'), 'alice')).toBe(200)
    expect(await actingFor(basic('gateway'), 'nobody', { isGateway: true })).toBe(403)
    expect(await actingFor(ADMIN, 'alice')).toBe(403)
    expect(await actingFor({}, 'alice')).toBe(401)
    const malformed = { ...basic('gateway'), 'stratalog-on-behalf-of': 'e30' }
    expect(await statusOf(doors.broker(malformed, READ))).toBe(400)
    expect(await statusOf(doors.gateway(malformed, READ))).toBe(403)
    const use = await delegate(doors.broker, basic('gateway'))
    expect(await use()).toEqual([403, 403])
  })

  it("a page of another site cannot use a browser's password", async () => {
    const from = (origin: string): Promise<number> =>
      statusOf(doors.broker({ ...ADMIN, origin }, WRITE, { value: 'v' }))
    expect([await from('https://other.example'), await from(stage.url)]).toEqual([403, 200])
  })

  it('a long poll, an export and a search end with their ACL', async () => {
    for (let i = 0; i < 6; i++)
      await statusOf(
        stage.builtIn(ADMIN, 'POST /v1/topics/big/records', { value: 'v'.repeat(900_000) }),
      )
    const poll = doors.gateway(
      key('robot'),
      'GET /v1/topics/big/partitions/0/records?offset=6&waitMs=30000',
    )
    const download = await doors.gateway(key('robot'), 'GET /v1/archive/big')
    const search = await doors.gateway(key('robot'), 'GET /v1/topics/big/search?text=v')
    await stage.add({ principal: 'User:robot', resourceName: 'big', permission: 2 })
    stage.advance()
    await expect(download.text()).rejects.toThrow('do not allow')
    expect(await search.text()).toMatch(/^\{"progress".*\n\{"problem":\{"status":403.*\n$/)
    await statusOf(stage.builtIn(ADMIN, 'POST /v1/topics/big/records', { value: 'v' }))
    expect(await statusOf(poll)).toBe(403)
  })

  it('a throttled tail pauses and then resumes', async () => {
    const tail = await stage.gateway()(basic('gateway-quota'), 'GET /v1/topics/big/tail?from=0:5')
    const reader = (tail.body as ReadableStream<Uint8Array>).getReader()
    while (((await reader.read()).value?.length ?? Infinity) < 1_000);
    await statusOf(stage.builtIn(ADMIN, 'POST /v1/topics/big/records', { value: 'v' }))
    const next = reader.read().then(({ value = [] }) => Buffer.from(value).toString())
    const quiet = new Promise((resolve) => setTimeout(resolve, 300, 'paused'))
    expect(await Promise.race([next, quiet])).toBe('paused')
    await stage.setQuota('gateway-quota', 'consumer_byte_rate', null)
    stage.advance()
    expect(await next).toContain('"records"')
    await reader.cancel()
  })

  it('tokens and links end with the OAuth token that issued them', async () => {
    const use = await delegate(doors.gateway, bearer(stage.issuer.token({ exp: NOW + 600 })))
    expect(await use()).toEqual([200, 200])
    stage.advance(700_000)
    expect(await use()).toEqual([401, 401])
  })
})
