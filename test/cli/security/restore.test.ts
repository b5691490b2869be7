// Tests which users a secure broker has after `tier restore`, and `cluster.restore` on real ports.
import { appendFileSync, readdirSync, rmSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { services } from '../../../src/cli/wiring.ts'
import { startBroker } from '../../../src/main.ts'
import { runCli } from '../../support/cli.ts'
import { freeBasePort } from '../../support/ports.ts'
import { SecureFixture } from './fixture.ts'

test('a restore lists the users to create, and revives no replaced password', async () => {
  const stage = new SecureFixture()
  onTestFinished(() => stage.close())
  const store = pathToFileURL(stage.path('bucket')).href
  await stage.init(`--store ${store}`)
  for (const name of ['first', 'second', 'third']) stage.write(name, `${name}-password\n`)
  const seed = async (user: string, file: string): Promise<void> => {
    const lines = await stage.ok(`secure credential ${user} --password-file ~/${file}`)
    appendFileSync(stage.path('secure/broker-1/credentials'), lines)
  }
  const logins = async (...attempts: string[]): Promise<boolean[]> => {
    const run = (login: string) =>
      stage.run(`topic list --user ${login.replace(' ', ' --password-file ~/')}`)
    return (await Promise.all(attempts.map(run))).map(({ code }) => code === 0)
  }
  const restore = async (): Promise<{ out: string; err: string }> => {
    await stage.stop()
    rmSync(stage.path('data'), { recursive: true })
    const flags = ['--store', store, '--data-dir', stage.path('data'), '--json']
    return runCli(['tier', 'restore', ...flags], { services })
  }
  for (const user of ['kept', 'gone']) await seed(user, 'first')
  await stage.start()
  await stage.ok('user create app --new-password-file ~/first')
  await stage.ok('user delete gone')
  await stage.ok('user update admin --new-password-file ~/second')

  const { out, err } = await restore()
  expect(JSON.parse(out)).toMatchObject({ usersToCreate: ['admin', 'app'] })
  expect(err).toContain('unchanged users: kept\n')
  // Older versions would ignore the revocation of `gone`.
  expect(JSON.parse(stage.read('data/meta.json'))).toMatchObject({ format: 5 })
  await expect(stage.start({ 'authorizer.class.name': '' })).rejects.toThrow('lacks authorizer')
  await stage.start()
  const attempts = ['kept first', 'gone first', 'admin secure/admin/password', 'admin third']
  expect(await logins(...attempts)).toEqual([true, false, false, false])

  // A second restore still knows the retired lines, and a new line applies at the first start.
  await restore()
  await seed('admin', 'third')
  await stage.start()
  expect(await logins(...attempts)).toEqual([true, false, false, true])
}, 90_000)

test('blank founders refuse an encrypted bucket, and cluster.restore brings it back', async () => {
  const stage = new SecureFixture()
  onTestFinished(() => stage.close())
  const store = pathToFileURL(stage.path('bucket')).href
  await stage.init(`--store ${store} --encrypted-only`)
  await expect(stage.start({ 'cluster.restore': '1' })).rejects.toThrow('not an archive')
  await stage.start()
  await stage.ok('topic create orders')
  const key = stage.path('secure/broker-1/encryption.key')
  const preview = ['tier', 'restore', '--dry-run', '--store', store, '--key-file', key]
  await expect
    .poll(async () => (await runCli(preview, { services })).out, { timeout: 60_000 })
    .toContain('orders')
  await stage.stop()
  rmSync(stage.path('data'), { recursive: true })

  const [port, stop] = [await freeBasePort(), new AbortController()]
  const peers = [1, 2].map((nodeId) => ({ nodeId, host: '127.0.0.1', port: port + nodeId }))
  const any = { host: '127.0.0.1', port: 0 }
  const shared = { peers, store, kafka: any, http: any, signal: stop.signal }
  const starts = ['data', 'second'].map((name, at) =>
    startBroker({ ...shared, nodeId: at + 1, dataDir: stage.path(name), logLevel: 'silent' })
      .then((broker) => broker.close())
      .catch(String),
  )
  const refusal = await starts[0]
  stop.abort()
  await starts[1]
  expect(refusal).toMatch(/belongs to cluster .*cluster\.restore=1/)
  expect(readdirSync(stage.path('data'))).toEqual([])

  const other = { 'cluster.restore': '1', 'cluster.id': 'other' }
  await expect(stage.start(other)).rejects.toThrow('not to other')
  for (let start = 0; start < 2; start++) await stage.start({ 'cluster.restore': '1' })
  expect(await stage.ok('topic list')).toContain('orders')
  expect(JSON.parse(stage.read('bucket/cluster.json'))).toMatchObject({ generation: 1 })
}, 180_000)

test('cluster.restore leaves an open bucket unencrypted, and keeps the level', async () => {
  const stage = new SecureFixture()
  onTestFinished(() => stage.close())
  await stage.init(`--store ${pathToFileURL(stage.path('bucket')).href} --encrypt`)
  const settings = { 'encryption.bucket.enable': 'false', 'tier.snapshot.interval.ms': '1000' }
  const objects = (pattern: RegExp): string[] =>
    readdirSync(stage.path('bucket'), { recursive: true, encoding: 'utf8' }).filter((key) =>
      pattern.test(key),
    )
  await stage.start(settings)
  await stage.ok('user create gone --save-password ~/gone')
  await stage.ok('user delete gone')
  await stage.ok('topic create orders --partitions 1 --config storage.mode=bucket')
  await stage.ok('produce orders', { input: ['first\n'] })
  await expect.poll(() => objects(/^order\/\d+\/\d/), { timeout: 60_000 }).not.toEqual([])
  await stage.stop()
  rmSync(stage.path('data'), { recursive: true })
  // The restore writes the first segment.
  expect(objects(/\.seg$/)).toEqual([])
  await stage.start({ ...settings, 'cluster.restore': '1' })
  expect(await stage.ok('consume orders --until-end')).toBe('first\n')
  expect(objects(/\.enc$/)).toEqual([])
  // The revocation needs a higher level than the diskless topic.
  expect(JSON.parse(stage.read('data/meta.json'))).toMatchObject({ format: 5 })
}, 180_000)
