// A revocation ends all that it should, says so if it may not, and no later routine undoes it.
import { cpSync, renameSync } from 'node:fs'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { startBroker } from '../../../src/main.ts'
import { resource } from '../apply/samples.ts'
import { runCli } from '../../support/cli.ts'
import { SecureFixture } from './fixture.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 })
const stage = new SecureFixture()
const as = (folder: string): string => `--profile ~/${folder}/profile.yaml`
const secure = (line: string): string => `secure ${line} --dir ~/secure`
const revoke = (name: string, folder = 'secure/admin'): string =>
  secure(`revoke ${name} ${as(folder)}`)
const logsIn = async (flags: string): Promise<boolean> =>
  (await stage.run(`topic list ${flags}`)).code === 0

beforeAll(async () => {
  await stage.init()
  await stage.start()
})
afterAll(() => stage.close())

test('files put a password back only after its user is admitted', async () => {
  stage.write('password', 'a long password')
  stage.write('ann.yaml', resource('User', 'ann', { password: { file: 'password' } }))
  await stage.ok('apply ~/ann.yaml')
  await stage.ok(secure('client ann'))
  expect(await stage.run('user revoke ann')).toMatchObject({ code: 0, err: '' })
  expect((await stage.run('apply ~/ann.yaml')).err).toContain('ann is revoked')
  expect(await logsIn('--user ann --password-file ~/password')).toBe(false)
  await stage.ok('user admit ann --password-only')
  await stage.ok('apply ~/ann.yaml')
  expect(await logsIn('--user ann --password-file ~/password')).toBe(true)
  expect(await logsIn(as('secure/clients/ann'))).toBe(false)
})

test('a certificate that was handed out ends, and so does only its own token', async () => {
  await stage.ok(secure('client laptop'))
  renameSync(stage.path('secure/clients/laptop'), stage.path('hers'))
  await stage.ok(`token create ${as('hers')}`)
  const { id } = JSON.parse(await stage.ok('token create --owner laptop --json')) as { id: string }
  const tokens = async (): Promise<unknown> => JSON.parse(await stage.ok('token list --json'))
  expect(await tokens()).toMatchObject([{ renewers: [] }, { renewers: [] }])
  await stage.ok(revoke('laptop'))
  expect(await logsIn(as('hers'))).toBe(false)
  expect(await tokens()).toMatchObject([{ id }])
})

test("an administrator ends another user's token, and a mere reader of it cannot", async () => {
  for (const user of ['job', 'reader']) await stage.ok(secure(`client ${user}`))
  const created = await stage.ok(`token create --json ${as('secure/clients/job')}`)
  const { id } = JSON.parse(created) as { id: string }
  await stage.ok(`acl grant reader --operation Describe --delegation-token ${id}`)
  expect(await stage.fails(`token expire ${id} ${as('secure/clients/reader')}`)).toContain('OWNER')
  await stage.ok(`token expire ${id}`)
  expect(await stage.ok('token list')).not.toContain(id)
})

test('an administrator ends her earlier certificate, but not the one in use', async () => {
  await stage.ok(secure('client admin'))
  cpSync(stage.path('secure/clients/admin'), stage.path('leaked'), { recursive: true })
  await stage.ok(secure('renew --client admin'))
  expect((await stage.run(revoke('admin', 'secure/clients/admin'))).err).toContain('yourself')
  expect(await logsIn(as('secure/clients/admin'))).toBe(true)
  expect(await logsIn(as('leaked'))).toBe(false)
})

test('an administrator does not revoke herself by deleting her old password', async () => {
  for (const line of ['user create ops', 'acl grant ops --operation All --cluster'])
    await stage.ok(line)
  await stage.ok(secure('client ops'))
  const own = as('secure/clients/ops')
  expect((await stage.run(`user delete ops ${own}`)).err).toContain('cannot revoke yourself')
  await stage.ok(`user delete ops --password-only ${own}`)
  expect(await logsIn(own)).toBe(true)
})

test('the audit log has the key of a certificate that is used over HTTPS', async () => {
  await stage.ok(secure('client web'))
  await stage.run(`table get carts a ${as('secure/clients/web')}`)
  const entries = async () =>
    (await stage.ok('audit show --json'))
      .split('\n')
      .filter((line) => /User:web/.test(line) && /HTTP/.test(line))
      .join()
  await expect.poll(entries, { timeout: 60_000, interval: 500 }).toContain('Key:')
})

test('a revocation that may end nothing warns, and one that cannot is refused', async () => {
  expect((await stage.run('user revoke typo')).err).toContain('warning: User:typo had no')
  expect(await stage.fails(revoke('~/secure/broker-1/broker.pem'))).toContain('a new CA')
  const open = await startBroker({ memory: true })
  onTestFinished(() => open.close())
  const { err } = await runCli([
    'user',
    'revoke',
    'ann',
    '--bootstrap',
    `127.0.0.1:${open.kafka.port}`,
  ])
  expect(err).toContain("each gateway's auth file")
})

test('a new CA gives a revoked certificate no successor', async () => {
  await stage.ok(secure('client lost'))
  await stage.ok(revoke('lost'))
  await stage.ok(secure('replace-ca trust --only client'))
  await stage.start()
  const { code, err } = await stage.run(secure('replace-ca issue'))
  expect([code, err]).toEqual([0, expect.stringContaining('lost/client.pem is revoked')])
  expect(await logsIn(as('secure/clients/lost'))).toBe(false)
})
