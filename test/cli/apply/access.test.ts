// Tests that `apply` names the access that outlasts a run.
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { DRIVERS } from '../../../src/manage/apply/drivers/all.ts'
import { SecureFixture } from '../security/fixture.ts'
import { resource, rule } from './samples.ts'
import { isolateBroker } from './unconfirmed.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 })
const stage = new SecureFixture()
let name = ''
let serial = 0

/** Returns the standard error of a run. */
async function apply(input: string[], flags = '', code = 0): Promise<string> {
  const outcome = await stage.run(`apply - --owner ${name} --secrets ~/secrets ${flags}`, { input })
  expect(outcome.code, outcome.err).toBe(code)
  return outcome.err
}
const user = (authentication: string, rest = {}) =>
  resource('User', name, { authentication, ...rest })

beforeAll(async () => {
  await stage.init()
  await stage.start()
})
beforeEach(() => void (name = `user${++serial}`))
afterAll(() => stage.close())

test.each(['password', 'certificate'])(
  'the end of a %s names the broker that it has not reached',
  async (method) => {
    await apply([user(method, { quotas: { producerByteRate: 5000 } })])
    isolateBroker()
    expect(await apply([user('external')])).toMatch(/^warning: .*: broker 3 did not confirm/m)
    await apply([user('external')], '--check')
  },
)

test('a changed password names that broker', async () => {
  const withPassword = (text: string): string[] => {
    stage.write(name, text)
    return [user('password', { password: { file: stage.path(name) } })]
  }
  await apply(withPassword('the first password'))
  isolateBroker()
  expect(await apply(withPassword('the second password'))).toContain('broker 3 did not confirm')
})

test('a run that fails later still names that broker', async () => {
  await apply([user('password')])
  isolateBroker()
  const spy = vi.spyOn(DRIVERS.topic, 'write').mockRejectedValue(new Error('timed out'))
  onTestFinished(() => spy.mockRestore())
  const err = await apply([resource('Topic', name)], '--prune --yes', 1)
  expect(err).toContain('broker 3 did not confirm')
})

test("a provider's user fails the check until a prune has named its tokens", async () => {
  await apply([user('external')])
  await apply([])
  await apply([], '--check', 3)
  expect(await apply([], '--prune --yes')).toMatch(/^warning: .*user revoke/m)
  await apply([], '--check')
})

test.each(['password', 'certificate'])(
  "a provider's user who gets a %s is told of its tokens",
  async (method) => {
    await apply([user('external')])
    expect(await apply([user(method)])).toMatch(/^warning: .*tokens .* still work/m)
    expect(await apply([user(method)])).toBe('')
  },
)

test('the revocation of a name that the cluster does not know gets a warning', async () => {
  expect(await apply([user('external', { revoked: true })])).toContain('exactly this name')
})

test('a wildcard that reaches the ledger gets a warning', async () => {
  const acls = [rule('*', 'Read'), rule('__stratalog_apply', 'Write')]
  expect(await apply([user('external', { acls })])).toBe('')
  acls.push(rule('*', 'Write'))
  expect(await apply([user('external', { acls })])).toMatch(/^warning: .*acls\[2].*prune/)
})

test.each([
  ['Role', { members: ['ann, bob'] }, 'a comma counts'],
  ['Role', { members: ['ann '] }, 'a space'],
  ['Quota', { user: 'User:ann', producerByteRate: 5000 }, 'without User:'],
  ['Quota', { clientId: '*', producerByteRate: 5000 }, '<default>'],
] as const)('a %s that misses its users gets a warning: %j', async (kind, spec, text) => {
  expect(await apply([resource(kind, name, spec)], '--dry-run')).toContain(text)
})

test("a certificate's subject may have commas", async () => {
  expect(await apply([resource('Role', name, { members: ['CN=ann,O=shop'] })])).toBe('')
})

test('a prune ends the certificates of a user under the name that one listener gives', async () => {
  await stage.start({
    'listener.name.ssl.ssl.principal.mapping.rules': 'RULE:^CN=(.*)$/$1/U',
    'listener.name.http.ssl.principal.mapping.rules': 'RULE:^CN=.*$/everyone/',
  })
  await stage.ok(`secure client ${name} --dir ~/secure`)
  const logIn = () => stage.run(`topic list --profile ~/secure/clients/${name}/profile.yaml`)
  expect.soft(await apply([user('certificate')])).toContain(`also log in as ${name.toUpperCase()}`)
  expect((await logIn()).code).toBe(0)
  await apply([], '--prune --yes')
  expect((await logIn()).code).not.toBe(0)
  expect(await stage.ok('user revoked')).not.toContain('everyone')
})

test("a user loses a rule beside a paused namesake of Strimzi's kind", async () => {
  const annotations = { 'strimzi.io/pause-reconciliation': 'true' }
  const files = (...operations: string[]): string[] => [
    resource('KafkaUser', name, {}, { annotations }),
    user('external', { acls: [rule('beside', ...operations)] }),
  ]
  await apply(files('Read', 'Write'))
  await apply(files('Read'), '--check', 3)
  await apply(files('Read'))
  expect(await stage.ok('acl list')).not.toMatch(/Write .*beside/)
})

test('a rule leaves with its list, although a paused resource lists the role too', async () => {
  const annotations = { 'stratalog.io/paused': 'true' }
  const paused = resource('Role', 'old', { roleName: name, acls: [] }, { annotations })
  await apply([paused, resource('Role', name, { acls: [rule('listed', 'Read')] })])
  await apply([paused, resource('Role', name)])
  expect(await stage.ok('acl list')).not.toContain('listed')
})
