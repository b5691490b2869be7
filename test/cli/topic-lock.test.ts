// The commands that add a lock show its cost and ask, and the broker refuses what would undo one.
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { OperatingError } from '../../src/base/errors.ts'
import { askForLock } from '../../src/cli/commands/topic-lock.ts'
import { LOCKED_SETTINGS } from '../../src/cluster/decide/keeping.ts'
import type { StoreServer } from '../stores/child.ts'
import { startFakeS3Server } from '../stores/fake-s3.ts'
import { resource } from './apply/samples.ts'
import { SecureFixture } from './security/fixture.ts'

vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 })

const DAY_MS = 86_400_000
const stage = new SecureFixture()
let server: StoreServer

beforeAll(async () => {
  server = await startFakeS3Server()
  for (const [name, value] of Object.entries(server.environment)) vi.stubEnv(name, value)
  await stage.init()
  const far = server.url.replace('bucket', 'bucket/far')
  await stage.start({
    'store.url': server.url,
    'store.mirrors': `dir=file://${stage.path('dir')},far=${far}`,
  })
})

afterAll(async () => {
  await stage.close()
  await server.stop()
  vi.unstubAllEnvs()
})

test('topic lock shows the cost and asks, and then retention can only grow', async () => {
  await stage.ok('topic create books')
  const lock = 'topic lock books --retention 10y'
  expect(await stage.fails(lock)).toMatch(/cannot be undone: .* 3653 days and costs \$\d+.*--yes/)
  expect(await stage.ok('topic describe books')).not.toContain('compliance')
  await stage.ok(`${lock} --yes`)
  expect(await stage.ok('topic describe books')).toContain('compliance')

  const alter = 'topic alter books --config'
  expect(await stage.fails('topic delete books')).toContain('books is locked')
  expect(await stage.fails(`${alter} retention.ms=${9 * DAY_MS}`)).toContain('cannot shrink')
  expect(await stage.fails(`${alter} retention.bytes=1`)).toContain('retention.bytes=-1')
  expect(await stage.fails('topic alter books --unset retention.ms')).toContain('needs its own')
  expect(await stage.fails('topic alter books --unset tier.lock.mode')).toContain('keeps tier.lock')
  expect(await stage.fails(`${alter} tier.stores=main,dir`)).toContain('cannot be undone')
  expect((await stage.run(`${alter} tier.stores=main,dir --yes`)).err).toContain('has no locks')
  expect((await stage.run(`${alter} tier.stores=far --yes`)).err).toContain('cannot leave')
  await stage.ok(`${alter} tier.stores=main,far --yes`)
  // Without its list, the topic could leave `far` in a second step.
  for (const drop of ['--unset tier.stores', '--config tier.stores='])
    expect(await stage.fails(`topic alter books ${drop}`)).toContain('keeps tier.stores')
  expect(await stage.fails(`${alter} retention.ms=${4000 * DAY_MS}`)).toContain('4000 days')
  await stage.ok(`${alter} retention.ms=${4000 * DAY_MS} --yes`)
  await stage.ok(`${alter} tier.lock.mode=none`)
  await stage.ok('topic delete books')
})

test('topic lock keeps the mode and the use of the disk, and names the mode', async () => {
  await stage.ok('topic create trial --config retention.bytes=5000000')
  await stage.ok('topic lock trial --retention 1y --mode governance --yes')
  const longer = 'topic lock trial --retention 2y'
  expect(await stage.fails(`${longer} --mode compliance`)).toContain('in compliance mode')
  await stage.ok(`${longer} --yes`)
  expect(await stage.ok('topic describe trial')).toMatch(
    /local.retention.bytes +5000000 .*local.retention.ms +604800000 .*mode +governance/s,
  )
  expect((await stage.run('topic lock trial --retention 100y --yes')).err).toContain('99 years')
  await stage.ok('topic lock trial --retention 99y --yes')
})

test('askForLock() does not take unreadable settings for those of an unlocked topic', async () => {
  const client = { callAny: () => Promise.reject(new OperatingError('retry', 'No broker')) }
  const change = { name: 'books', set: [['retention.ms', '9']] } as const
  await expect(askForLock(client as never, {} as never, {}, change)).rejects.toThrow('No broker')
})

test('topic create warns if retention ends before a segment would go cold', async () => {
  const cold = `--config remote.storage.enable=true --config tier.cold.after.ms=${30 * DAY_MS}`
  expect((await stage.run(`topic create brief ${cold}`)).err).toContain('No segment goes cold')
})

test('topic lock deletes no record by the settings that it adds', async () => {
  await stage.ok('topic create forever --config retention.ms=-1')
  expect(await stage.fails('topic lock forever --retention 1y --yes')).toContain('would delete')
  await stage.ok('topic create unpoliced --config cleanup.policy=')
  expect(await stage.fails('topic lock unpoliced --retention 1y --yes')).toContain('would delete')
  await stage.ok('topic create keyed --config cleanup.policy=compact')
  expect(await stage.fails('topic lock keyed --retention 1y --yes')).toContain('compaction')
})

test.each([
  ['tier.lock.mode=compliance', '--yes'],
  ['tier.cold.class=glacier', 'GLACIER_IR'],
  ['tier.cold.class=COLDLINE', 'has no class for s3://bucket'],
  ['tier.cold.class=rare,near:rare', 'names no store: near'],
  ['tier.cold.class=offline --config cleanup.policy=compact', 'offline class DEEP_ARCHIVE'],
])('topic create refuses %s', async (setting, message) => {
  const cold = '--config remote.storage.enable=true --config tier.cold.after.ms=1'
  expect(await stage.fails(`topic create odd ${cold} --config ${setting}`)).toContain(message)
})

test('apply needs its own consent to a new, longer or stricter lock', async () => {
  const save = (mode: string, days: number, metadata = {}): void => {
    const own = { 'retention.ms': days * DAY_MS, 'tier.lock.mode': mode }
    const config = { ...Object.fromEntries(LOCKED_SETTINGS), ...own }
    stage.write('a.yaml', resource('Topic', 'ledger', { config }, metadata))
  }
  const apply = 'apply ~/a.yaml'
  const errorOf = async (flags: string, code: number): Promise<string> => {
    const outcome = await stage.run(`${apply} ${flags}`)
    expect(outcome.code, outcome.err).toBe(code)
    return outcome.err
  }
  for (const [mode, days, field] of [
    ['governance', 10, 'tier.lock.mode'],
    ['governance', 20, 'retention.ms'],
    ['compliance', 20, 'tier.lock.mode'],
  ] as const) {
    save(mode, days)
    const cost = `${field}: topic ledger: a lock cannot be undone: .* stays for ${days} days`
    expect(await errorOf('--accept-loss --yes', 2)).toMatch(new RegExp(`${cost}.*--accept-lock`))
    expect(await errorOf('--accept-lock', 0)).toMatch(new RegExp(`warning: .*${cost}`))
    expect(await stage.ok(apply)).toContain('No changes')
  }
  save('compliance', 30, { annotations: { 'stratalog.io/accept-lock': 'true' } })
  await stage.ok(apply)
  save('none', 30)
  expect(await errorOf('--accept-lock', 2)).toContain('from compliance to none can delete data')
  await stage.ok(`${apply} --accept-loss`)
})
