// Holds as the users of a secured broker meet them: rights, the audit, and the tools.
import { mkdirSync, readdirSync, rmSync } from 'node:fs'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { services } from '../../../src/cli/wiring.ts'
import { resource } from '../../cli/apply/samples.ts'
import { SecureFixture } from '../../cli/security/fixture.ts'
import { runCli } from '../../support/cli.ts'

vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 })

const stage = new SecureFixture()
const STORE = `file://${stage.path('bucket')}`
const PREFIX = '--resource-pattern-type prefixed'
const as = (user: string): string => `--user ${user} --password-file ~/password`
const tier = (line: string) => runCli(`tier ${line} --store ${STORE}`.split(' '), { services })

beforeAll(async () => {
  await stage.init(`--store ${STORE}`)
  await stage.start({ 'allow.everyone.if.no.acl.found': 'true' })
  stage.write('password', 'a long enough password')
  for (const user of ['owner', 'counsel', 'deputy'])
    await stage.ok(`user create ${user} --new-password-file ~/password`)
  await stage.ok('topic create mail --partitions 1 --config remote.storage.enable=true')
})

afterAll(() => stage.close())

test('Holds need an ACL of their own, and are audited', async () => {
  const hold = 'topic hold mail --reason Doe-v-Roe'
  expect(await stage.fails(`${hold} ${as('owner')}`)).toContain('/holds/TOPIC')
  await stage.ok('acl create --allow-principal owner --operation all --topic * --topic mail')
  await stage.ok(`acl create --allow-principal owner --operation all --topic / ${PREFIX}`)
  expect(await stage.fails(`${hold} ${as('owner')}`)).toContain('/holds/TOPIC')
  await stage.ok('acl create --allow-principal counsel --operation alter --topic /holds/mail')
  await stage.ok(`acl create --allow-principal deputy --operation alter --topic /holds/ ${PREFIX}`)
  const result = await stage.ok(`${hold} --json ${as('counsel')}`)
  const { id } = (JSON.parse(result) as { hold: { id: string } }).hold

  const shown = new RegExp(`hold ${id} by User:counsel since 20.*Z: Doe-v-Roe`)
  expect(await stage.ok(`topic describe mail ${as('owner')}`)).toMatch(shown)
  expect(await stage.fails(`topic delete mail ${as('owner')}`)).toContain('mail is under a hold')
  expect(await stage.fails(`topic release mail --id ${id} ${as('owner')}`)).toContain(
    'Authorization',
  )
  expect(await stage.fails(`topic release mail ${as('deputy')}`)).toContain(id)
  expect(await stage.ok(`topic release mail --id ${id} ${as('deputy')}`)).toMatch(shown)
  expect(await stage.ok('topic describe mail')).not.toContain('hold')

  const audit = async () => (await stage.run('consume __stratalog_audit --until-end')).out
  await expect.poll(audit, { timeout: 20_000 }).toMatch(/User:deputy.*release.*Doe-v-Roe/)
  expect(await audit()).toMatch(/User:counsel.*hold.*Doe-v-Roe/)
})

test('Neither apply nor the tools of the bucket destroy held records', async () => {
  const file = (...topics: string[]) =>
    stage.write('legal/log.yaml', topics.map((name) => resource('Topic', name, {})).join(''))
  mkdirSync(stage.path('legal'))
  file('files', 'other')
  await stage.ok('apply ~/legal --owner legal --yes')
  await stage.ok('topic hold files --reason case')
  expect(await stage.ok('export')).not.toContain('hold.status')
  file('other')
  const pruned = await stage.run('apply ~/legal --owner legal --prune --yes')
  expect(pruned).toMatchObject({ code: 1 })
  expect(pruned.out + pruned.err).toContain('files is under a hold')
  const skip = 'skip files --partition 0 --offsets 0-0'
  expect((await tier(skip)).err).toMatch(/under a hold.*--ignore-holds/)
  expect((await tier(`${skip} --ignore-holds`)).err).toContain('not archived')
  expect((await tier('export files --delete')).err).toContain('under a hold')
})

test('A recovery gives up no held records that the brokers still have', async () => {
  const tiered = '--config remote.storage.enable=true --config tier.upload.max.lag.ms=1000'
  await stage.ok(`topic create notes --partitions 1 ${tiered}`)
  await stage.ok('topic hold notes --reason case')
  const topics = JSON.parse(await stage.ok('topic list --json')) as { id: string; name: string }[]
  const { id = '' } = topics.find(({ name }) => name === 'notes') ?? {}
  const archive = stage.path(`bucket/${id.substring(0, 2)}/${id}/0`)
  const listed = async () => JSON.parse((await tier('ls notes --json')).out || '[]') as unknown
  for (const end of [1, 2]) {
    await stage.ok('produce notes', { input: ['a\n'] })
    await expect.poll(listed, { timeout: 20_000 }).toMatchObject([{ end }])
  }
  rmSync(`${archive}/head`)
  rmSync(`${archive}/seg/${readdirSync(`${archive}/seg`).sort()[0] ?? ''}`)
  expect((await tier('recover notes --skip-lost')).err).toMatch(/under a hold.*--ignore-holds/)
  expect(await tier('recover notes --skip-lost --ignore-holds')).toMatchObject({ code: 0 })
})
