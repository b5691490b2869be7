// The APIs for ACLs and roles: filters, bad input, limits and the protection against a lockout.
import { expect, test } from 'vitest'
import { withoutLockout } from '../../../src/cluster/security/lockout.ts'
import { NO_SECURITY, applySecurity } from '../../../src/cluster/security/security-image.ts'
import type { SecurityRecord } from '../../../src/cluster/security/security-records.ts'
import type { Acl } from '../../../src/security/acl/acl.ts'
import { Operation, PatternType, Permission } from '../../../src/security/acl/acl.ts'
import { acl } from '../../security/acl/support.ts'
import type { SimClient } from '../../simulator/client.ts'
import { Api, assign, creation, errorCodes, filter, grant, revoke, secured } from './secured.ts'

const { LITERAL, PREFIXED, MATCH } = PatternType
const permission = Permission.DENY
const LOCKOUT = 'no user who can log in and administer the cluster'
const OPEN = { 'super.users': 'User:absent', 'allow.everyone.if.no.acl.found': 'true' }

const administers = (principal: string, changes: Partial<Acl> = {}): Acl =>
  acl({
    resourceType: 4,
    resourceName: 'kafka-cluster',
    operation: Operation.ALTER,
    principal,
    ...changes,
  })

async function listed(client: SimClient, fields: Partial<Acl> = {}): Promise<string> {
  const { resources } = await client.call(1, Api.describeAcls, 3, filter(fields))
  return resources
    .flatMap(({ resourceName, acls }) => acls.map(() => resourceName))
    .sort()
    .join(' ')
}

test(
  'Filters select ACLs as in Kafka',
  secured(async ({ admin }) => {
    await grant(admin, [
      acl(),
      acl(),
      acl({ principal: 'User:*', host: '10.0.0.9' }),
      acl({ resourceName: '*', operation: Operation.ALL }),
      acl({ resourceName: 'ord', patternType: PREFIXED, permission }),
      acl({ resourceName: 'o', resourceType: 3 }),
    ])
    const cases: [Partial<Acl>, string][] = [
      [{}, '* o ord orders orders'],
      [{ resourceName: 'orders' }, 'orders orders'],
      [{ resourceName: 'orders', patternType: MATCH }, '* ord orders orders'],
      [{ resourceName: 'ord', patternType: LITERAL }, ''],
      [{ resourceName: '*' }, '*'],
      [{ patternType: PREFIXED }, 'ord'],
      [{ resourceType: 3 }, 'o'],
      [{ principal: 'User:*' }, 'orders'],
      [{ host: '10.0.0.9' }, 'orders'],
      [{ operation: Operation.ALL }, '*'],
      [{ permission }, 'ord'],
    ]
    for (const [fields, names] of cases) expect(await listed(admin, fields)).toBe(names)
    const filters = [
      { operation: 0 },
      { resourceName: 'ordinal', patternType: MATCH },
      { permission },
    ].map(filter)
    expect((await admin.call(1, Api.deleteAcls, 3, { filters })).filterResults).toMatchObject([
      { errorCode: 42, matchingAcls: [] },
      { errorCode: 0, matchingAcls: { length: 2 } },
      {
        errorCode: 0,
        matchingAcls: [{ resourceName: 'ord', patternType: PREFIXED, permissionType: permission }],
      },
    ])
    expect(await listed(admin)).toBe('o orders orders')
    expect(
      errorCodes(await admin.call(1, Api.describeAcls, 3, filter({ resourceType: 99 }))),
    ).toEqual([42])
  }),
)

test(
  'An invalid ACL fails alone and says why',
  secured(async ({ admin, cluster }) => {
    const cases: [Partial<Acl>, string][] = [
      [{ resourceType: 1 }, 'Topic, Group'],
      [{ patternType: MATCH }, 'one of Literal, Prefixed'],
      [{ operation: 35 }, 'operation 35'],
      [{ permission: 1 }, 'one of Deny, Allow'],
      [{ resourceName: '', patternType: PREFIXED }, '1 to 1024'],
      [{ resourceName: 'x'.repeat(1025) }, '1 to 1024'],
      [{ principal: 'alice' }, 'User:alice'],
      [{ resourceType: 4 }, 'kafka-cluster'],
      [{ permission, host: '10.0.0.0/8' }, 'one IP address'],
      [{ permission, host: '10.0.0.01' }, 'one IP address'],
      [{ permission, principal: 'user:bob' }, 'User:NAME'],
      [{ permission, principal: 'Role:*' }, "role's name"],
      [{ permission, resourceName: 'secret*' }, 'Prefixed'],
    ]
    const creations = [...cases.map(([fields]) => acl(fields)), acl()].map(creation)
    const { results } = await admin.call(1, Api.createAcls, 3, { creations })
    expect(results.map(({ errorCode }) => errorCode)).toEqual([...cases.map(() => 42), 0])
    for (const [at, [, text]] of cases.entries()) expect(results[at]?.errorMessage).toContain(text)
    expect(cluster.logged('The topic does not exist')).toHaveLength(1)
    const long = Array.from({ length: 1100 }, (_, i) =>
      acl({ resourceName: String(i).padEnd(1000, 'x') }),
    )
    await expect(grant(admin, long)).rejects.toThrow('split it')
    expect(await listed(admin)).toBe('orders')
  }),
)

test(
  'AlterRoles applies the last valid change of each membership',
  secured(async ({ admin }) => {
    const change = (role: string, principal: string, isMember = true) => ({
      role,
      principal,
      isMember,
    })
    const valid = [
      change('b', 'User:x'),
      change('a', 'User:y'),
      change('Domain Users', 'User:x'),
      change('Domain Users', 'User:x', false),
    ]
    const invalid = [
      change('', 'User:x'),
      change('Role:a', 'User:x'),
      change('a', 'Role:b'),
      change('a', 'User:*'),
    ]
    const { results } = await admin.call(1, Api.alterRoles, 0, { changes: [...valid, ...invalid] })
    expect(results.map(({ errorCode }) => errorCode)).toEqual([0, 0, 0, 0, 42, 42, 42, 42])
    expect((await admin.call(1, Api.describeRoles, 0, {})).members).toEqual([
      { role: 'a', principal: 'User:y' },
      { role: 'b', principal: 'User:x' },
    ])
  }),
)

test(
  'No change removes the last administrator',
  secured(async ({ admin, login }) => {
    // The first ACL on the cluster ends the default of allowing everyone.
    await expect(grant(admin, [administers('User:misspelt')])).rejects.toThrow(LOCKOUT)
    await expect(grant(admin, [administers('User:admin', { host: 'localhost' })])).rejects.toThrow(
      LOCKOUT,
    )
    await expect(grant(admin, [administers('Role:ops')])).rejects.toThrow(LOCKOUT)
    await assign(admin, 'ops', 'User:admin')
    await grant(admin, [
      administers('Role:ops'),
      administers('User:bob', { operation: Operation.DESCRIBE }),
    ])
    await expect(revoke(admin, [administers('Role:ops')])).rejects.toThrow(LOCKOUT)
    await expect(grant(admin, [administers('User:*', { permission })])).rejects.toThrow(LOCKOUT)
    await expect(assign(admin, 'ops', 'User:admin', false)).rejects.toThrow(LOCKOUT)
    const deletions = [{ name: 'admin', mechanism: 1 }]
    const { results } = await admin.call(1, Api.alterUserScramCredentials, 0, { deletions })
    expect(results[0]?.errorMessage).toContain(LOCKOUT)

    await assign(admin, 'ops', 'User:alice')
    const alice = await login('alice')
    const resignations = await Promise.allSettled([
      assign(admin, 'ops', 'User:admin', false),
      assign(alice, 'ops', 'User:alice', false),
    ])
    expect(resignations.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected'])
  }, OPEN),
)

test.each([
  [{ 'super.users': '' }, ['no user can administer the cluster']],
  [{ 'authorizer.class.name': '' }, ['authorization is off']],
  [{}, []],
])('A broker with %j warns %j', (settings, warnings) =>
  secured(({ cluster }) => {
    expect(cluster.logged('super.users').map(({ event }) => event)).toEqual(warnings)
    return Promise.resolve()
  }, settings)(),
)

test(
  'A broker starts without its security settings only on request, and then warns',
  secured(async ({ cluster, admin }) => {
    await grant(admin, [acl()])
    const machine = cluster.machine(1)
    await machine.stop()
    machine.settings['listeners'] = `PLAINTEXT://${machine.host}:9092`
    machine.settings['authorizer.class.name'] = ''
    await expect(machine.start()).rejects.toThrow('lacks authorizer.class.name')
    const before = cluster.logged('super.users').length
    machine.settings['security.policy.version'] = '1'
    await machine.start()
    const warnings = cluster.logged('super.users').slice(before)
    expect(warnings).toMatchObject([{ event: 'authorization is off' }])
  }),
)

test("The last right to administer stays if only a provider's group has it", () => {
  const policy = { isEnabled: true, superUsers: [], allowsIfNoAcl: false }
  const rules = { policy, admitsAnonymous: false, admitsExternal: true, mechanisms: [] }
  const record = (one: Acl, isPresent = true): SecurityRecord => ({
    kind: 'acl',
    acl: one,
    isPresent,
  })
  const [ops, leads] = [administers('Role:ops'), administers('Role:leads')]
  const decide = (before: readonly Acl[], change: SecurityRecord) => (): unknown => {
    const security = before.map((one) => record(one)).reduce(applySecurity, NO_SECURITY)
    return withoutLockout(security, { entries: [[change]], result: null }, rules)
  }
  expect(decide([ops], record(ops, false))).toThrow(LOCKOUT)
  expect(decide([ops], record(administers('User:*', { permission })))).toThrow(LOCKOUT)
  expect(decide([ops, leads], record(ops, false))).not.toThrow()
  // A role may be a local one without members, so it does not replace a user.
  const ann = administers('User:ann')
  expect(decide([ops, ann], record(ann, false))).toThrow(LOCKOUT)
})
