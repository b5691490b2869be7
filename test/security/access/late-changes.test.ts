// A change that waits in a cut-off broker is judged again before it lands: on every path, and after
// a removed ACL as after a revocation.
import { expect, test, vi } from 'vitest'
import { parseAuthSettings } from '../../../edge/auth/settings.ts'
import { brokerGuard } from '../../../edge/policy/broker-guard.ts'
import { must } from '../../../src/base/assert.ts'
import type { HttpApp } from '../../../src/broker/http/app.ts'
import { servingApp } from '../../../src/http-app.ts'
import { HttpFixture, type Http } from '../../edge/cluster/fixture.ts'
import { authWith, doorOf, key, statusOf, type Door } from '../../edge/secured/fixture.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import type { Machine } from '../../simulator/machine.ts'
import { SECRET, URL } from '../../simulator/push/support.ts'
import { TOOLS } from '../../simulator/records.ts'
import { entriesOf, linesOn } from '../audit/support.ts'

vi.setConfig({ testTimeout: 120_000 })

const settings = (id: number) => ({
  listeners: `SASL_PLAINTEXT://b${id}:9092`,
  'sasl.enabled.mechanisms': 'PLAIN',
  'listener.name.sasl_plaintext.plain.sasl.jaas.config':
    'PlainLoginModule required user_admin="listed";',
  'authorizer.class.name': 'StandardAuthorizer',
  'super.users': 'User:admin',
  'http.trusted.gateways': 'User:gateway',
  'audit.log.enable': 'true',
})
const AUTH = parseAuthSettings('auth', authWith({ admin: [], ann: [], gateway: [] }))
const [ADMIN, ANN] = [key('admin'), key('ann')]
const ALL = { principal: 'User:ann', host: '*', permission: 'Allow', operation: 'All' }
const on = (resourceType: string, resourceName: string, patternType = 'Literal') => ({
  ...ALL,
  ...{ resourceType, resourceName, patternType },
})
const RIGHTS = [
  on('Cluster', 'kafka-cluster'),
  on('Topic', '*'),
  on('Topic', '/holds/', 'Prefixed'),
  on('Topic', '/pushes/', 'Prefixed'),
]

type Request = readonly [line: string, body?: unknown]

const DATA: readonly Request[] = [
  ['PUT /v1/topics/new', {}],
  ['DELETE /v1/topics/gone'],
  ['PUT /v1/tables/fresh', {}],
  ['PUT /v1/tables/table', { ttlMs: 1000 }],
]
const ADMINISTRATION: readonly Request[] = [
  ['POST /v1/admin/acls', { acls: [on('Group', 'late')] }],
  ['POST /v1/admin/topics/kept/holds', { reason: 'late' }],
  ['PUT /v1/admin/pushes/late', { topic: 'kept', url: URL, secrets: [SECRET] }],
]
const LOSSES: Readonly<Record<string, Request>> = {
  revocation: ['POST /v1/admin/revocations', { action: 'revoke', subject: 'User:ann' }],
  'removed ACL': ['POST /v1/admin/acls/delete', { acls: RIGHTS }],
}

function appOf(cluster: SimCluster, { broker, clock, id }: Machine): HttpApp {
  const ports = { ...TOOLS, clock, crypto: simCrypto(cluster.prng.fork(), TOOLS.crypto) }
  const security = must(broker.security.http, 'The broker is secured')
  const guard = brokerGuard(security, AUTH, { ...ports, fetch, log: () => undefined })
  const about = () => ({ version: '1', nodeId: id, clusterId: null })
  const failed = (error: unknown) => expect.fail(String(error))
  const deps = { about, metrics: () => '', failed, log: () => undefined }
  return servingApp(broker, { ports, stores: [], deps, guard }, [])
}

const doorTo = (http: Http): Door => doorOf((path, init) => http(path, init))

/** Runs a scenario in which `ann` has all rights. */
const withRights = (scenario: (stage: HttpFixture, admin: Door) => Promise<void>): Promise<void> =>
  SimCluster.run({ hasHttp: true, settings }, async (cluster) => {
    const stage = new HttpFixture(cluster, (machine) => appOf(cluster, machine))
    const admin = doorTo(stage.builtIn(1))
    for (const line of ['topics/gone', 'topics/kept', 'tables/table'])
      expect(await statusOf(admin(ADMIN, `PUT /v1/${line}`, {}))).toBe(201)
    expect(await statusOf(admin(ADMIN, 'POST /v1/admin/acls', { acls: RIGHTS }))).toBe(204)
    await scenario(stage, admin)
  })

const statusesOf = (door: Door, requests: readonly Request[]): Promise<number[]> =>
  Promise.all(requests.map(([line, body]) => statusOf(door(ANN, line, body))))

async function expectNoChange(admin: Door): Promise<void> {
  const paths = ['topics/new', 'topics/gone', 'tables/fresh', 'admin/pushes/late']
  const statuses = paths.map((path) => statusOf(admin(ADMIN, `GET /v1/${path}`)))
  expect.soft(await Promise.all(statuses)).toEqual([404, 200, 404, 404])
  for (const path of ['tables/table', 'admin/acls', 'admin/topics/kept/holds'])
    expect.soft(await (await admin(ADMIN, `GET /v1/${path}`)).text()).not.toMatch(/late"|:1000\b/)
}

test.each(Object.entries(LOSSES))('No change in a cut-off broker outlasts a %s', (_, loss) =>
  withRights(async (stage, admin) => {
    const { cluster } = stage
    cluster.isolate([3])
    await cluster.sleep(5000)
    expect((await admin(ADMIN, ...loss)).ok).toBe(true)
    const late = statusesOf(doorTo(stage.builtIn(3)), [...DATA, ...ADMINISTRATION])
    await cluster.sleep(100)
    cluster.heal()
    expect.soft((await late).filter((status) => status !== 401 && status !== 403)).toEqual([])
    await expectNoChange(admin)
  }),
)

test.each(Object.entries(LOSSES))('No change that a gateway has sent outlasts a %s', (_, loss) =>
  withRights(async (stage, admin) => {
    const lost = Promise.withResolvers<unknown>()
    const gateway = stage.standalone({
      ...key('gateway'),
      auth: AUTH,
      async fetch(url, init) {
        if (/PUT|DELETE/.test(init.method ?? '')) await lost.promise
        return stage.fetch(url, init)
      },
    })
    const late = statusesOf(doorTo(gateway), DATA)
    await stage.cluster.sleep(500)
    lost.resolve(await admin(ADMIN, ...loss))
    expect.soft((await late).filter((status) => status !== 401 && status !== 403)).toEqual([])
    await expectNoChange(admin)
  }),
)

test.each(['revoke', 'disconnect'])('No reset of a group outlasts the action %s', (action) =>
  withRights(async (stage, admin) => {
    const { cluster } = stage
    const groups = ['a', 'b', 'c', 'd']
    const offsetsIn = (topic: string): object[] => [{ topic, partition: 0, offset: 0 }]
    const resets = (topic: string): Request[] =>
      groups.map((group) => [`POST /v1/admin/groups/${group}/reset`, { offsets: offsetsIn(topic) }])
    await admin(ADMIN, 'POST /v1/admin/acls', { acls: [on('Group', '*')] })
    for (const group of groups)
      await admin(ADMIN, `PUT /v1/groups/${group}/offsets`, offsetsIn('kept'))
    const door = doorTo(stage.builtIn(3))
    expect(await statusesOf(door, resets('kept'))).toEqual(groups.map(() => 204))
    cluster.isolate([3])
    await cluster.sleep(5000)
    await admin(ADMIN, 'POST /v1/admin/revocations', { action, subject: 'User:ann' })
    const late = statusesOf(door, resets('gone'))
    await cluster.sleep(100)
    cluster.heal()
    expect(await late).not.toContain(204)
    for (const group of groups)
      expect(await (await admin(ADMIN, `GET /v1/admin/groups/${group}`)).text()).not.toMatch('gone')
  }),
)

test('A new table shows its settings if an older broker hides them', () =>
  withRights(async (stage) => {
    const gateway = stage.standalone({
      ...key('gateway'),
      auth: AUTH,
      async fetch(url, init) {
        const response = await stage.fetch(url, init)
        if (init.method !== 'PUT') return response
        return Response.json(
          { ...((await response.json()) as object), settings: {} },
          { status: 201 },
        )
      },
    })
    const created = await doorTo(gateway)(ANN, 'PUT /v1/tables/fresh', { ttlMs: 1000 })
    expect(await created.json()).toMatchObject({ ttlMs: 1000 })
  }))

test('A change over HTTP that times out is audited, because it may still land', () =>
  withRights(async (stage) => {
    const { cluster } = stage
    cluster.isolate([3])
    await statusesOf(doorTo(stage.builtIn(3)), DATA)
    await cluster.sleep(2000)
    const changes = entriesOf(linesOn(cluster.machine(3).disk))
      .filter(({ detail }) => detail.startsWith('REQUEST_TIMED_OUT'))
      .map(({ principal, outcome, resource }) => `${principal} ${outcome} ${resource}`)
    expect(changes.sort()).toEqual(['User:ann allowed Topic:gone', 'User:ann allowed Topic:table'])
  }))
