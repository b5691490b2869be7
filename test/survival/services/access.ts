// The rows of users and rights, and of the files that `apply` has recorded.
import { match, strictEqual } from 'node:assert'
import type { Service } from '../table.ts'
import { TIERED, type User } from '../user.ts'

const PASSWORD = 'correct horse battery'
const ADA = { authorization: `Basic ${btoa(`ada:${PASSWORD}`)}` }

/** Returns the lines of a listing that concern `ada` or her role. */
const listed = async (user: User, command: string): Promise<string[]> =>
  (await user.ok(`${command} list`))
    .split('\n')
    .filter((line) => /ada|auditors/.test(line))
    .map((line) => line.trim().replace(/ +/g, ' '))

/** A user with a password, a role, a quota, a right and a revoked right. */
export const rights = (): Service => ({
  keeps: 'Passwords, ACLs, revocations, roles and quotas',
  topics: ['payroll'],
  async fill(user) {
    await user.log.createTopic('payroll', { partitions: 1 })
    await user.call('POST /v1/admin/users', { name: 'ada', password: PASSWORD })
    await user.ok('acl grant ada --topic payroll --operation Read --operation Delete')
    await user.ok('acl delete --allow-principal ada --topic payroll --operation Delete')
    await user.ok('acl grant Role:auditors --topic payroll --operation Describe')
    await user.ok('role assign auditors --principal ada')
    await user.ok('quota alter --name user=ada --add producer_byte_rate=1000000')
  },
  read: async (user) => ({
    users: await listed(user, 'user'),
    reading: (await user.send('GET /v1/topics/payroll/partitions/0/records', undefined, ADA))
      .status,
    deletion: (await user.send('DELETE /v1/topics/payroll', undefined, ADA)).status,
    acls: await listed(user, 'acl'),
    roles: await listed(user, 'role'),
    quotas: await listed(user, 'quota'),
  }),
  async work(user) {
    const name = `guest${Date.now()}`
    await user.ok(`acl grant ${name} --topic payroll --operation Write`)
    match(await user.ok('acl list'), new RegExp(name))
    await user.ok(`acl delete --allow-principal ${name} --topic payroll`)
  },
})

const SPECS = {
  Topic: { config: { ...TIERED, 'tier.upload.max.lag.ms': 2000 } },
  Acl: {
    principal: 'User:eve',
    acls: [{ resource: { type: 'topic', name: 'declared' }, operations: ['Read'] }],
  },
}

/** Returns a file with these topics and one right. */
const fileOf = (topics: readonly string[]): string =>
  [...topics.map((name) => ['Topic', name] as const), ['Acl', 'guests'] as const]
    .map(([kind, name]) => ({ kind, metadata: { name }, spec: SPECS[kind] }))
    .map((resource) => JSON.stringify({ apiVersion: 'stratalog.io/v1', ...resource }))
    .join('\n---\n')

const APPLY = 'apply - --owner team'
const DECLARED = ['declared', 'doomed']

/** Topics that files have created. Only those may be pruned. */
export const files = (): Service => ({
  keeps: 'No drift, and the record of what a run may revoke or prune',
  topics: DECLARED,
  async fill(user) {
    await user.ok(APPLY, fileOf(DECLARED))
    // A topic without an archive would get a new id from a restore.
    for (const name of DECLARED) await user.log.produce(name, [{ value: 'a' }])
  },
  read: async (user) => ({
    drift: (await user.run(`${APPLY} --check`, fileOf(DECLARED))).code,
    isRevoked: /- .*User:eve/.test(
      await user.ok(`${APPLY} --dry-run`, fileOf(DECLARED).replace('Read', 'Write')),
    ),
    isPruned: /- topic doomed/.test(
      await user.ok(`${APPLY} --prune --dry-run`, fileOf(['declared'])),
    ),
  }),
  async work(user) {
    await user.ok(APPLY, fileOf([...DECLARED, 'passing']))
    await user.ok(`${APPLY} --prune --yes`, fileOf(DECLARED))
    strictEqual((await user.run('topic describe passing')).code, 1)
  },
})
