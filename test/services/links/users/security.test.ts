// Links between two secured brokers: logins, least rights, ACLs, the audit, and where secrets go.
import { globSync, readFileSync, statSync } from 'node:fs'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { withClient } from '../../../../src/cli/commands/common.ts'
import type { Io } from '../../../../src/cli/io.ts'
import { services } from '../../../../src/cli/wiring.ts'
import { requestLink } from '../../../../src/services/links/commands/requests.ts'
import { runCli } from '../../../support/cli.ts'
import { resource } from '../../../cli/apply/samples.ts'
import { SecureFixture } from '../../../cli/security/fixture.ts'
import { PATIENT, holds, launch } from './fixture.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 })

const PASSWORD = 'planted-password-of-the-link'
const SESSION_MS = 2000
const [east, west] = [new SecureFixture(), new SecureFixture()]
const TRUST = `--from-tls-ca ${east.path('secure/ca.crt')}`
const LOGIN = `${TRUST} --from-user mirror --from-password-file ${east.path('password')}`
let from = ''
let stopWest = (): Promise<unknown> => Promise.resolve()

const as = (user: string): string => `--user ${user} --password-file ~/password`
const allow = (
  at: SecureFixture,
  user: string,
  operations: string,
  resource: string,
): Promise<string> =>
  at.ok(
    `acl create --allow-principal ${user} ` +
      `${operations.replaceAll(/\w+/g, '--operation $&')} ${resource}`,
  )
const eventually = (line: string) => expect.poll(async () => (await west.run(line)).out, PATIENT)

beforeAll(async () => {
  await east.init()
  await east.start({
    'listener.name.sasl_ssl.scram-sha-512.connections.max.reauth.ms': String(SESSION_MS),
  })
  await west.init(`--store file://${west.path('bucket')}`)
  stopWest = await launch(west)
  from = `--from 127.0.0.1:${east.port}`
  east.write('password', PASSWORD)
  west.write('password', 'another long password')
  await east.ok('user create mirror --new-password-file ~/password')
  await east.ok('secure client mirror --dir ~/secure')
  for (const topic of ['orders', 'audits', 'private']) {
    await east.ok(`topic create ${topic} --partitions 1`)
    await east.ok(`produce ${topic}`, { input: ['a\n'] })
  }
  for (const [user, right] of [
    ['linker', 'ClusterAction'],
    ['boss', 'Alter'],
  ] as const) {
    await west.ok(`user create ${user} --new-password-file ~/password`)
    await allow(west, user, right, '--cluster')
  }
})

afterAll(async () => {
  await stopWest()
  await Promise.all([east.close(), west.close()])
})

test.each([
  ['no TLS', '', /TLS/],
  ['another CA', '--from-tls-ca ~/secure/ca.crt', /certificate/],
  ['no PEM', '--from-tls-ca ~/password', /--from-tls-ca takes a PEM/],
  ['no login', TRUST, /login/],
  [
    'a wrong password',
    `${LOGIN} --from-password-file ~/password`,
    /rejects the link's credentials/,
  ],
  ['no right', LOGIN, /other cluster .*Describe/i],
])('A link with %s is refused', async (_, flags, reason) => {
  expect(await west.fails(`link create dr ${from} ${flags}`)).toMatch(reason)
})

test('A broker refuses a bad PEM that no command has checked', async () => {
  const profile = west.path('secure/admin/profile.yaml')
  const io = { stopped: new AbortController().signal } as Io
  const options = { from: [`127.0.0.1:${east.port}`] }
  for (const tls of [{ ca: PASSWORD }, { cert: PASSWORD, key: PASSWORD }, { key: PASSWORD }]) {
    const request = { action: 'create', name: 'dr', options, credentials: { tls } } as const
    const refusal = await withClient({ profile }, io, (client) =>
      requestLink(client, request),
    ).catch(String)
    expect(refusal).toMatch(/Cannot use the broker/)
    expect(refusal).not.toContain(PASSWORD)
  }
})

test('ClusterAction creates a link, which needs few rights and renews its sessions', async () => {
  await allow(east, 'mirror', 'Describe', '--cluster --topic private --group billing')
  await allow(east, 'mirror', 'Read DescribeConfigs', '--topic orders --topic audits')
  await east.ok('group reset billing --topic orders --to 1')
  const create = `link create dr ${from} ${LOGIN} --topics orders,private`
  expect(await west.fails(`${create} ${as('boss')}`)).toContain('CLUSTER_AUTHORIZATION_FAILED')
  expect(await west.ok(`${create} ${as('linker')}`)).toMatch(
    /problem: private.*\n.*Read and DescribeConfigs/,
  )
  // Only the sessions of this mechanism expire.
  const alter = `link alter dr --topics orders ${LOGIN} ${as('linker')}`
  await eventually(`${alter} --from-mechanism SCRAM-SHA-512`).toContain('active')
  await eventually('group list').toContain('billing')
  const endMs = performance.now() + 2 * SESSION_MS
  for (let lines = 'a\nb\n'; performance.now() < endMs; lines += 'b\n') {
    await east.ok('produce orders', { input: ['b\n'] })
    await holds(west, 'orders', lines)
  }
  await west.ok(alter)
  expect(await west.fails('link promote dr --yes')).toMatch(/ClusterAction/)
})

test('A link logs in with a certificate', async () => {
  await west.ok(
    `link create mtls --topics audits ` +
      `--from-profile ${east.path('secure/clients/mirror/profile.yaml')}`,
  )
  await holds(west, 'audits', 'a\n')
})

test("A link's login ends with its revocation, and the link says so", async () => {
  const admin = '--profile ~/secure/admin/profile.yaml'
  const key = (await east.ok(`secure revoke mirror --dir ~/secure ${admin}`)).split(' ')[1]
  await east.ok('produce audits', { input: ['b\n'] })
  await eventually('link status mtls').toContain('problem')
  await holds(west, 'audits', 'a\n')
  await east.ok(`user admit ${key?.trim()}`)
  await holds(west, 'audits', 'a\nb\n')
})

test('A new address gets only credentials that are given again', async () => {
  const moved = `${from},127.0.0.1:${west.port}`
  for (const name of ['dr', 'mtls'])
    expect(await west.fails(`link alter ${name} ${moved}`)).toContain('give them again')
  await west.ok(`link alter dr ${moved} ${LOGIN}`)
  await west.ok(`link alter dr ${from}`)
})

test("ACLs follow for a user with Alter, and the target's own stay", async () => {
  for (const user of ['app', 'both']) await allow(east, user, 'Read', '--topic orders')
  await allow(east, 'outsider', 'Alter', '--cluster --topic private')
  await allow(west, 'both', 'Read', '--topic orders')
  await allow(east, 'both', 'Write', '--topic orders')
  expect(await west.fails(`link alter dr --acls ${as('linker')}`)).toContain('Alter')
  await west.ok('link alter dr --acls')
  for (const change of [`${from} ${LOGIN}`, '--topics *'])
    expect(await west.fails(`link alter dr ${change} ${as('linker')}`)).toContain('Alter')
  await eventually('acl list').toContain('User:app')
  const input = [await west.ok('export')]
  expect(new Set(input[0]?.match(/\b(app|both)\b/g))).toEqual(new Set(['both']))
  await west.ok('apply - --check', { input })
  const bare = { input: [resource('User', 'app', { authentication: 'external', acls: [] })] }
  expect((await west.run('apply - --check', bare)).err).toMatch(/User:app Read .* a link copies it/)
  await east.ok(
    'acl delete --allow-principal both --allow-principal app --operation Read --topic orders',
  )
  await eventually('acl list').not.toContain('User:app')
  const left = await west.ok('acl list')
  expect(left).toContain('User:both')
  expect(left).not.toContain('User:outsider')
})

test('A promotion and its reversal need their rights in both clusters', async () => {
  await allow(east, 'mirror', 'ClusterAction', '--cluster')
  await west.ok('link promote dr --yes')
  const reverse = 'link reverse dr --yes'
  const back = `${reverse} --from-profile ~/secure/admin/profile.yaml`
  expect(await west.fails(`${reverse} --here 127.0.0.1:${east.port}`)).toContain('give them again')
  expect(await west.fails(`${back} ${as('linker')}`)).toMatch(/linker.*Alter/)
  expect(await west.fails(back)).toMatch(/mirror.*Alter/)
  await allow(east, 'mirror', 'Alter', '--cluster')
  expect(await west.ok(back)).toContain('is reversed')
})

test('Changes are audited, and no secret is in a response, log, dump, audit or bucket', async () => {
  await west.ok('topic create last --config remote.storage.enable=true')
  await eventually('audit show --json').toMatch(
    /linker.*Link:dr.*create.*FollowAcls.*promote.*reverse/s,
  )
  const texts = [
    await west.ok('audit show --json'),
    await west.ok('link list --json'),
    await east.ok('audit show --json'),
  ]
  expect(texts[2]).toMatch(/Link:dr.*fence/)
  await stopWest()
  const filesIn = (folder: string): string[] =>
    globSync(west.path(`${folder}/**`)).filter((path) => statSync(path).isFile())
  let dumps = ''
  for (const path of filesIn('data/raft'))
    dumps += (await runCli(['dump', path, '--verbose'], { services })).out
  expect(dumps).toContain('link/dr')
  const objects = filesIn('bucket').map((path) => readFileSync(path, 'latin1'))
  expect(objects.join()).toContain('orders')
  const key =
    /PRIVATE KEY-+\s+\S+\s+(\S+)/.exec(east.read('secure/clients/mirror/client.pem'))?.[1] ?? ''
  for (const secret of [PASSWORD, key, west.read('secure/admin/password').trim()])
    expect(
      [...texts, dumps, west.read('log'), ...objects].findIndex((text) => text.includes(secret)),
    ).toBe(-1)
})
