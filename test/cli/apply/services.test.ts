// Applies schemas, pushes and links to two brokers.
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { startGateway } from '../../../edge/entry/server.ts'
import { withRegistry } from '../../../src/cli/http.ts'
import type { Io } from '../../../src/cli/io.ts'
import { Transport } from '../../../src/client/transport.ts'
import { DRIVERS } from '../../../src/manage/apply/drivers/all.ts'
import { startBroker } from '../../../src/main.ts'
import { runCli } from '../../support/cli.ts'
import { startSink, type Sink } from '../../support/sink.ts'
import { SecureFixture } from '../security/fixture.ts'
import { resource, rule } from './samples.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 })
const PATIENT = { timeout: 30_000, interval: 200 }
const [stage, east] = [new SecureFixture(), new SecureFixture()]
let sink: Sink
let serial = 0

async function apply(input: string[], flags = '', code = 0, site = stage): Promise<string> {
  const line = `apply - --owner set${serial} --secrets ~/secrets ${flags}`
  const outcome = await site.run(line, { input })
  expect(outcome.code, outcome.err).toBe(code)
  return outcome.out + outcome.err
}

const registry = (request: string, body?: object) =>
  withRegistry(
    { profile: stage.path('secure/admin/profile.yaml') },
    { stopped: new AbortController().signal } as Io,
    (call) => call(request, body),
  )
function schema(subject: string, doc = '', rest = {}): string {
  const text = JSON.stringify({ type: 'record', name: subject.split(':').at(-1), doc, fields: [] })
  return resource('Schema', subject, { type: 'avro', schema: text, ...rest })
}
const topic = (name: string, config = {}) => resource('Topic', name, { partitions: 1, config })
const push = (name: string, rest = {}) =>
  resource('Push', name, {
    topic: name,
    to: sink.url,
    secrets: [{ file: stage.path('key') }],
    ...rest,
  })
function linkOf(name: string, rest: object): string {
  const file = (key: string) => ({ file: east.path(`secure/admin/${key}`) })
  return resource('Link', name, {
    from: [`127.0.0.1:${east.port}`],
    tls: { ca: file('ca.crt') },
    login: { user: 'admin', password: file('password') },
    ...rest,
  })
}

beforeAll(async () => {
  sink = await startSink()
  for (const site of [stage, east]) {
    await site.init()
    await site.start()
  }
  await stage.ok('push secret ~/key')
})
beforeEach(() => void serial++)
afterAll(() => Promise.all([stage.close(), east.close(), sink.close()]))

test('a schema that is no longer the latest gets a warning', async () => {
  for (const doc of ['a', 'b', 'b'])
    expect(await apply([schema('back', doc)])).not.toContain('warning')
  expect(await apply([schema('back', 'a')])).toMatch(/warning: .*version 1, .*latest is 2/)
})

test("the reset of a subject's level keeps its other settings", async () => {
  await apply([schema('strict', '', { compatibility: 'NONE' })])
  await registry('PUT /config/strict', { normalize: true })
  for (const flags of ['', '--check']) await apply([schema('strict')], flags)
  const config = { compatibilityLevel: 'BACKWARD', normalize: true }
  expect(await registry('GET /config/strict')).toEqual(config)
})

test('a reference stays in the context of its schema', async () => {
  const bill = schema(':.dev:bill', '', { references: [{ name: 'money', subject: 'money' }] })
  for (const doc of ['a', 'b']) await apply([bill, schema('money'), schema(':.dev:money', doc)])
  const latest = await registry('GET /subjects/:.dev:bill/versions/latest')
  expect(latest).toMatchObject({ references: [{ version: 2 }] })
  expect(await stage.ok('export --only schema')).not.toContain('version:')
})

test("no schema goes to another cluster's HTTP port", async () => {
  stage.write('both.crt', [stage, east].map((one) => one.read('secure/admin/ca.crt')).join('\n'))
  const file = stage.path('key')
  const user = resource('User', 'both', { password: { file }, acls: [rule('*', 'All')] })
  for (const site of [stage, east]) await apply([user], '', 0, site)
  serial++
  const login = `--user both --password-file ${file} --tls-ca ~/both.crt`
  const flags = `${login} --url https://127.0.0.1:${east.port + 300}`
  expect(await apply([schema('astray')], flags, 2)).toContain('another cluster')
})

test("no schema goes to another cluster's gateway", async () => {
  const http = { host: '127.0.0.1', port: 0 }
  const start = async (name: string) => {
    const own = { dataDir: stage.path(name), kafka: http, http, internal: http }
    const broker = await startBroker({ ...own, logLevel: 'silent' })
    onTestFinished(() => broker.close())
    return broker
  }
  const [near, far] = [await start('near'), await start('far')]
  const brokers = [`http://127.0.0.1:${far.http?.port}`]
  const gateway = await startGateway({
    ...{ http, brokers, store: null, auth: null, cache: null, environment: {} },
    ...{ log: () => undefined, failed: () => undefined },
  })
  onTestFinished(() => gateway.close())
  const run = ({ kafka }: typeof near, ...words: string[]) =>
    runCli(
      [...words, `--bootstrap=127.0.0.1:${kafka.port}`, `--url=http://127.0.0.1:${gateway.port}`],
      { input: [schema('astray')] },
    )
  expect((await run(near, 'apply', '-')).err).toContain('another cluster')
  expect((await run(near, 'export', '--only=schema')).err).toContain('another cluster')
  expect(await run(far, 'apply', '-', '--owner=far')).toMatchObject({ code: 0, err: '' })
})

test('a prune spares a subject that was deleted and created again with the same id', async () => {
  const key = { schema: '"string"' }
  await registry('POST /subjects/holder-key/versions', key)
  for (const deletions of [1, 2]) {
    const purge = async () => {
      for (const query of ['', '?permanent=true']) await registry(`DELETE /subjects/again${query}`)
    }
    await apply([schema('again', '', key)])
    await purge()
    await registry('POST /subjects/again/versions', key)
    expect(await apply([], '--prune --yes'), `${deletions}`).toContain('made anew by hand')
    await purge()
  }
  await apply([schema('again', '', key)])
  expect(await apply([], '--prune --yes')).toContain('- schema again')
})

test('a subject is one object, with or without the default context', async () => {
  await apply([schema('spelt')])
  expect(await apply([schema(':.:spelt')], '--prune --yes')).toContain('No changes')
})

test('a gateway that cannot name its cluster gets a warning', async () => {
  const { json } = Transport.prototype
  const spy = vi.spyOn(Transport.prototype, 'json')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(function (this: Transport, path, options) {
    return json.call(this, path.replace(/^\/(brokers|schemas\/origins)/, '/absent'), options)
  })
  for (const flags of ['', '--check'])
    expect.soft(await apply([schema('unproven')], flags)).toContain('cannot name its cluster')
  expect.soft(await apply([], '--prune --dry-run')).toContain('cannot name its cluster')
  expect((await stage.run('export')).err).toMatch(/^warning: [^\n]*cannot name its cluster.*\n$/)
})

test('an export names the rules and the metadata that it lacks', async () => {
  const ruleSet = { domainRules: [{ name: 'a', kind: 'TRANSFORM', mode: 'WRITE', type: 'CEL' }] }
  const metadata = { properties: { owner: 'shop' } }
  await registry('POST /subjects/ruled/versions', { schema: '"int"', ruleSet, metadata })
  const { err } = await stage.run('export')
  expect(err).toBe('warning: schema ruled lacks its metadata and ruleSet\n')
})

test('an export tells a user who may not see everything', async () => {
  await stage.ok('user create partial --save-password ~/partial')
  await stage.ok('acl grant partial --operation all --cluster')
  const { err } = await stage.run('export --user partial --password-file ~/partial')
  expect(err).toContain('only those that you may describe')
})

test('a table becomes durable again when its file drops the weaker settings', async () => {
  const table = (config = {}) => [resource('Table', 'weak', { partitions: 1, config })]
  await apply(table({ 'ack.after': 'memory', 'unclean.leader.election.enable': true }))
  await apply(table(), '--check', 3)
  expect(await apply(table())).toMatch(/memory -> fsync\n.*true -> false/)
  await apply(table(), '--check')
})

test('a push outlasts the failure of its successor', async () => {
  await apply([topic('old'), push('old')])
  await apply([topic('old'), push('typo')], '--prune --yes', 2)
  onTestFinished(() => void vi.restoreAllMocks())
  vi.spyOn(DRIVERS.push, 'check').mockResolvedValue()
  await apply([topic('old'), push('typo')], '--prune --yes', 1)
  await stage.ok('push describe old')
})

test('a run that may not see a push does not forget it', async () => {
  await stage.ok('user create blind --save-password ~/blind')
  await stage.ok('acl grant blind --operation all --topic *')
  await apply([topic('unseen'), push('unseen')])
  await apply([topic('unseen')], '--user blind --password-file ~/blind', 1)
  expect(await apply([topic('unseen')], '--prune --yes')).toContain('- push unseen')
})

test('a run tells why a push may skip records, or stays blocked', async () => {
  const compacted = topic('stuck', { 'cleanup.policy': 'compact' })
  expect(await apply([compacted, push('stuck')])).toContain('Compaction can remove')
  await stage.ok('topic delete stuck')
  await expect.poll(() => stage.ok('push list'), PATIENT).toContain('blocked')
  expect(await apply([push('stuck')], '', 1)).toContain('does not exist')
  await apply([compacted, push('stuck')])
})

test('a run tells of a push that stays paused', async () => {
  const files = [topic('idle'), push('idle')]
  await apply(files)
  await stage.ok('push pause idle')
  expect(await apply(files)).toContain('it is paused')
})

test("an export carries no consent to a rebuild's losses", async () => {
  const config = { 'iceberg.rebuild.id': 5, 'iceberg.rebuild.lossy.id': 5 }
  await apply([topic('lake')])
  await apply([topic('lake', config)], '', 2)
  await apply([topic('lake', config)], '--accept-loss')
  expect(await stage.ok('export --only topic')).not.toContain('rebuild')
})

test('a run tells of each right that a link brings back', async () => {
  const [read, write] = [rule('copied', 'Read'), rule('copied', 'Write')]
  const wide = { resource: { type: 'topic', name: 'cop', patternType: 'prefix' } }
  const user = (...acls: object[]) => resource('User', 'copier', { acls })
  const guest = (...acls: object[]) => resource('Acl', 'guest', { principal: 'guest', acls })
  const acls = [write, { ...wide, operations: ['Read'] }]
  await apply([topic('copied'), user(...acls), guest(read)], '', 0, east)
  await apply([user(...acls), guest(read)])
  const link = linkOf('rights', { topics: ['copied'], acls: true })
  await apply([link, user(...acls), guest(read)])
  const lists = (pattern: RegExp) =>
    expect.poll(() => stage.ok('acl list'), PATIENT).toMatch(pattern)
  // The link narrows the prefix, which gives no more than the files do.
  await lists(/copier +Allow +Read +Topic +copied/)
  expect.soft(await apply([link, user(...acls), guest(read)], '--check')).not.toContain('warning')
  const less = [link, user(...acls.slice(1)), guest()]
  const told = await apply(less)
  for (const name of ['copier Write', 'guest Read'])
    expect.soft(told).toMatch(new RegExp(`warning: .*${name} .* a link will bring it back`))
  await lists(/copier +Allow +Write/)
  expect(await apply(less, '--check', 3)).toContain('gives more access than the files')
  await stage.ok('apply - --check', {
    input: [await stage.ok('export --only user,acl,member,link')],
  })
  await stage.ok('link delete rights --yes')
})

test('files lose no record of a mirror, and report a link that does not copy', async () => {
  const sent = push('sent', { from: 'end' })
  const home = [topic('sent', { 'retention.ms': 3_600_000 }), sent]
  await apply([...home, topic('twin')], '', 0, east)
  await east.ok('produce sent', { input: ['first\n'] })
  await expect.poll(() => sink.calls.length, PATIENT).toBe(1)
  await east.ok('push pause sent')
  await east.ok('produce sent', { input: ['pending\n'] })
  const link = linkOf('dr', { topics: ['sent', 'twin'] })
  await apply([link, topic('twin')])
  const status = async () => (await stage.run('link status dr')).out
  await expect.poll(status, PATIENT).toContain('(1 following)')
  const own = topic('sent', { 'retention.ms': 86_400_000 })
  expect.soft(await apply([link, own])).toContain('its own topic')
  expect(await apply([link, topic('sent')], '', 2)).toContain('can delete data')
  await stage.ok('link failover dr --yes')
  expect(await apply([link, own, sent])).toContain('it is failed-over')
  await expect.poll(() => sink.calls.at(-1)?.body, PATIENT).toBe('pending')
})
