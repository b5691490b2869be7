// Tests `tier restore --at`, `--dry-run` and `tier export` on a real broker's encrypted bucket.
import * as fs from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, test } from 'vitest'
import { services } from '../../src/cli/wiring.ts'
import { batchOf, BrokerFixture } from '../broker/fixture.ts'
import { createTopic, listOffset, produce } from '../broker/requests.ts'
import { suiteFolder } from '../support/scratch.ts'
import { until } from '../support/wait.ts'
import { runCli } from '../support/cli.ts'

const folder = suiteFolder()
const bucket = join(folder, 'bucket')
const keys = join(folder, 'master.keys')
const EARLIEST_PENDING = -6
let at = ''

const tier = (...words: string[]) =>
  runCli(['tier', ...words, '--store', `file://${bucket}`, '--key-file', keys], { services })

const files = (pattern: RegExp): string[] =>
  fs
    .readdirSync(bucket, { recursive: true })
    .map((name) => join(bucket, String(name)))
    .filter((name) => pattern.test(name) && fs.statSync(name).isFile())
    .sort()

beforeAll(async () => {
  await runCli(['key', 'generate', keys], { services })
  const lab = await BrokerFixture.disk({
    'store.url': `file://${bucket}`,
    'encryption.key.file': keys,
    'tier.check.interval.ms': '20',
    'tier.snapshot.interval.ms': '20',
  })
  const client = await lab.client()
  const configs = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
  const topic = await createTopic(client, { name: 'prices', configs })
  await produce(client, topic, batchOf(['good']))
  const writtenMs = Date.now()
  const timesMs = (): Promise<number[]> =>
    Promise.resolve(files(/moments\/[\w-]+$/).map((name) => Number(name.split('-').at(-2))))
  // The controller writes a moment only after a change.
  await createTopic(client, { name: 'other' })
  await until(timesMs, (all) => all.some((ms) => ms > writtenMs))
  const atMs = Date.now()
  at = new Date(atMs).toISOString()
  await until(
    () => Promise.resolve(Date.now()),
    (nowMs) => nowMs > atMs,
  )
  await produce(client, topic, batchOf(['nonsense']))
  await until(
    async () => (await listOffset(client, topic, EARLIEST_PENDING, { version: 11 })).offset,
    (offset) => offset >= 2,
  )
  await lab.close()
})

test.each([
  [['--at', '2026-01-31T12:00:00'], 'a time with a zone'],
  [['--at', '2026-13-45T12:00:00Z'], 'a time with a zone'],
  [['--at', '2026-02-30T12:00:00Z'], 'a time with a zone'],
  [['--at', '2026-01-31'], 'a time with a zone'],
  [['--at', '9999-01-01 00:00:00.716307+00'], 'is in the future'],
  [['--at', '9999-01-01 00:00:00 UTC'], 'is in the future'],
  [['--at', 'start'], 'a time with a zone'],
  [['--at', '9999-01-01T00:00:00Z'], 'is in the future'],
  [['--at', '-1h', '--latest'], 'either --at or --latest'],
])('tier restore refuses %j', async (words, text) => {
  const { code, err } = await tier('restore', '--dry-run', ...words)
  expect([code, err]).toEqual([2, expect.stringContaining(text)])
})

test('A trial of an earlier time on a copy leaves the bucket as it was', async () => {
  const copy = join(folder, 'copy')
  fs.mkdirSync(copy)
  expect((await tier('mirror', '--to', `file://${copy}`)).code).toBe(0)
  const contents = (): string[] => files(/./).map((name) => fs.readFileSync(name, 'latin1'))
  const before = contents()
  const source = ['--store', `file://${copy}`, '--key-file', keys]
  const target = ['--at', at, '--data-dir', join(folder, 'trial'), '--json']
  const { out } = await runCli(['tier', 'restore', ...source, ...target], { services })
  expect(JSON.parse(out)).toMatchObject({ records: 1, cut: expect.any(String) as unknown })
  expect(contents()).toEqual(before)
})

test('tier restore previews an earlier time, returns to it and keeps the rest for export', async () => {
  expect((await tier('restore')).err).toContain('--data-dir')
  expect((await tier('export', 'prices')).err).toContain('No restore has left records')
  const before = files(/./)
  const preview = await tier('restore', '--at', at, '--dry-run')
  expect(preview.out).toMatch(/^cut: +\d{4}-.*^prices +0 +1 +1$.*nothing was changed/ms)
  expect(files(/./)).toEqual(before)

  const dataDir = join(folder, 'data')
  const restored = await tier('restore', '--at', at, '--data-dir', dataDir, '--json')
  const leftOut = [{ topic: 'prices', partition: 0, from: 1, records: 1 }]
  expect(JSON.parse(restored.out)).toMatchObject({ records: 1, leftOut })
  expect((await tier('verify', '--scan')).out).toContain('1 records')
  expect(JSON.parse((await tier('export', 'prices')).out)).toMatchObject({
    offset: 1,
    value: 'nonsense',
  })
  expect((await tier('export', 'prices', '--format', 'raw', '--restore', '1')).out).toBe(
    'nonsense\n',
  )
  expect(files(/aside|moments/).length).toBeGreaterThan(2)
  for (const name of files(/aside|moments/)) {
    expect(fs.readFileSync(name, 'latin1')).not.toMatch(/nonsense|prices/)
  }

  expect((await tier('export', 'prices', '--delete')).out).toBe('deleted 2 objects\n')
  expect(files(/aside/)).toEqual([])
})

test('The archive of a topic that came back empty is labelled, exported and deleted', async () => {
  const [main, copy] = [join(folder, 'former'), join(folder, 'lacking')]
  const run = (store: string, ...words: string[]) =>
    runCli(['tier', ...words, '--store', `file://${store}`], { services })
  const quick = { 'tier.check.interval.ms': '20', 'tier.snapshot.interval.ms': '20' }
  const lab = await BrokerFixture.disk({ ...quick, 'store.url': `file://${main}` })
  const client = await lab.client()
  const configs = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
  const topic = await createTopic(client, { name: 'prices', configs })
  await produce(client, topic, batchOf(['old']))
  await until(
    async () => (await listOffset(client, topic, EARLIEST_PENDING, { version: 11 })).offset,
    (offset) => offset >= 1,
  )
  await lab.close()
  // This is the snapshot that the brokers write after a restore from a store without the archive.
  fs.cpSync(main, copy, { recursive: true, filter: (path) => !path.includes(topic.topicId) })
  const dataDir = join(folder, 'emptied')
  expect((await run(copy, 'restore', '--data-dir', dataDir, '--accept-loss')).code).toBe(0)
  const restored = await BrokerFixture.disk({
    ...quick,
    'store.url': `file://${copy}`,
    'data.dir': dataDir,
  })
  const snapshots = (store: string): number => fs.readdirSync(join(store, 'meta')).length
  await until(
    () => Promise.resolve(snapshots(copy)),
    (count) => count > snapshots(main),
  )
  await restored.close()
  fs.cpSync(join(copy, 'meta'), join(main, 'meta'), { recursive: true })

  expect((await run(main, 'ls', '--scan')).out).toMatch(/^prices \(before a restore\) +1 /m)
  expect((await run(main, 'export', 'prices', '--format', 'raw')).out).toBe('old\n')
  expect((await run(main, 'export', 'prices', '--delete')).code).toBe(0)
  expect((await run(main, 'ls', '--scan')).out).not.toContain('prices')
})
