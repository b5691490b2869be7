// Every way to take access away names the broker that has not confirmed it.
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { startBroker } from '../../../src/main.ts'
import { resource } from '../../cli/apply/samples.ts'
import { runCli } from '../../support/cli.ts'
import { ADMIN, GATEWAY_ALTERS, openFixture, passwordOf, type Fixture } from '../secured/fixture.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 })
let stage: Fixture

function run(line: string, members: readonly string[]): ReturnType<typeof runCli> {
  const file = stage.write('role.yaml', resource('Role', 'banned', { members }))
  const login = ['--user', 'admin', '--password-file', stage.write('pw', passwordOf('admin'))]
  const where = ['--bootstrap', `127.0.0.1:${stage.broker.kafka.port}`, '--mechanism', 'PLAIN']
  return runCli([...line.replace('FILE', file).split(' '), ...where, ...login])
}

beforeAll(async () => {
  stage = await openFixture({
    users: ['ada', 'ed'],
    settings: { 'internal.listen': '127.0.0.1:0' },
  })
  await stage.add(GATEWAY_ALTERS)
  // The topic of `apply` gets one replica.
  await run('apply FILE', ['cy'])
  const { settings, broker } = stage
  const options = { memory: true, logLevel: 'silent', nodeId: 2, settings } as const
  await (await startBroker({ ...options, join: [broker.internal] })).close()
})
afterAll(() => stage.close())

test('The HTTP routes name it in a header, and keep their status', async () => {
  const door = stage.gateway()
  const topic = { resourceType: 'Topic', patternType: 'Literal', resourceName: 't', host: '*' }
  const allow = { ...topic, principal: 'User:ada', permission: 'Allow', operation: 'Read' }
  const answers = []
  for (const [line, body] of [
    ['POST /v1/admin/acls', { acls: [allow] }],
    ['POST /v1/admin/acls', { acls: [{ ...allow, permission: 'Deny' }] }],
    ['POST /v1/admin/acls/delete', { acls: [allow] }],
    ['POST /v1/admin/roles', { role: 'ops', principal: 'User:ada', isMember: true }],
    ['POST /v1/admin/users', { name: 'di', password: passwordOf('di') }],
    ['PUT /v1/admin/users/ada/password', { password: passwordOf('new') }],
    ['DELETE /v1/admin/users/ada', undefined],
  ] as const) {
    const { status, headers } = await door(ADMIN, line, body)
    answers.push(`${status} ${headers.get('stratalog-unconfirmed-brokers')}`)
  }
  expect(answers).toEqual(['204 null', '204 2', '200 2', '204 2', '204 null', '204 2', '204 2'])
})

test.each([
  'acl create --deny-principal bo --operation Read --topic t',
  'acl delete --deny-principal bo --operation Read --topic t',
  'role assign ops --principal bo',
  'apply FILE',
  'user update ed',
  'user update ed --disconnect',
])('The command %s warns', async (line) => {
  const { code, err } = await run(line, ['bo', 'cy'])
  expect([code, err.match(/broker 2 did not confirm this/g)?.length], err).toEqual([0, 1])
})

test('A new user takes no access away', async () => {
  expect(await run('user create flo', [])).toMatchObject({ code: 0, err: '' })
})
