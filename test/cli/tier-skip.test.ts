// Tests `tier skip --bootstrap` with a running broker, after the bucket loses records that the
// broker has already deleted locally.
import * as fs from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { services } from '../../src/cli/wiring.ts'
import { batchOf, BrokerFixture } from '../broker/fixture.ts'
import { createTopic, listOffset, produce } from '../broker/requests.ts'
import { newFolder, removeFolder } from '../support/folders.ts'
import { until } from '../support/wait.ts'
import { runCli } from '../support/cli.ts'

const folder = newFolder('skip')
const store = ['--store', `file://${folder}`]
const EARLIEST_LOCAL = -4
const EARLIEST_PENDING = -6

afterAll(() => removeFolder(folder))

const tier = (...words: string[]) => runCli(['tier', ...words, ...store], { services })

/** Deletes the objects that match `pattern`, except the first `kept`. */
function lose(pattern: RegExp, kept: number): void {
  const names = fs.readdirSync(folder, { recursive: true }).map(String)
  const found = names.filter((name) => pattern.test(name)).sort()
  for (const name of found.slice(kept)) fs.rmSync(join(folder, name))
}

test('lets a running leader resume archiving after lost offsets', async () => {
  const lab = await BrokerFixture.disk(
    {
      'store.url': `file://${folder}`,
      'tier.check.interval.ms': '20',
      'tier.snapshot.interval.ms': '20',
      'log.retention.check.interval.ms': '50',
    },
    'silent',
  )
  try {
    const client = await lab.client()
    const configs = {
      'remote.storage.enable': 'true',
      'segment.bytes': '1048576',
      'local.retention.bytes': '1',
    }
    const topic = await createTopic(client, { name: 'history', configs })
    const fill = async (count: number): Promise<void> => {
      for (let i = 0; i < count; i++) await produce(client, topic, batchOf(['v'.repeat(50_000)]))
    }
    const ask = async (timestamp: number): Promise<number> =>
      (await listOffset(client, topic, timestamp, { version: 11 })).offset
    await fill(100)
    const local = await until(
      () => ask(EARLIEST_LOCAL),
      (at) => at >= 60,
    )
    await until(
      () => ask(EARLIEST_PENDING),
      (at) => at >= 80,
    )
    // Stop local retention. It would otherwise race with the broker's discovery of the loss, and
    // delete one more segment that was confirmed as archived.
    const { host, port } = lab.broker.kafka
    const bootstrap = ['--bootstrap', `${host}:${port}`]
    const alter = ['topic', 'alter', 'history', '--unset', 'local.retention.bytes', ...bootstrap]
    expect(await runCli(alter)).toMatchObject({ code: 0 })

    lose(/\.seg$/, 1)
    lose(/head$/, 0)
    // The snapshot that names the topic follows within two seconds.
    await until(
      () => tier('recover'),
      ({ out }) => out.includes('recovered'),
    )
    await fill(30)
    const words = ['skip', 'history', '--partition', '0', ...bootstrap]
    const refusal = await until(
      async () => (await runCli(['topic', 'describe', 'history', ...bootstrap])).out,
      (out) => out.includes('neither archived nor on this disk'),
    )
    expect(refusal).toContain('--bootstrap HOST:PORT --dry-run')

    const dry = await tier(...words, '--dry-run', '--json')
    expect(JSON.parse(dry.out)).toEqual([{ first: 20, last: local - 1, offsets: local - 20 }])
    expect(await tier(...words, '--offsets', `20-${local - 1}`)).toMatchObject({ code: 0 })
    await until(
      () => ask(EARLIEST_PENDING),
      (at) => at >= 120,
    )
    expect((await tier('verify')).code).toBe(0)
  } finally {
    await lab.close()
  }
}, 60_000)

test('skips the records of lost packs, and no others', async () => {
  removeFolder(folder)
  fs.mkdirSync(folder)
  const settings = {
    'store.url': `file://${folder}`,
    'tier.check.interval.ms': '20',
    'tier.snapshot.interval.ms': '20',
    'diskless.cache.bytes': '65536',
  }
  const lab = await BrokerFixture.disk(settings, 'silent')
  try {
    const client = await lab.client()
    const configs = { 'storage.mode': 'bucket' }
    const topic = await createTopic(client, { name: 'clicks', configs })
    // The large batches do not stay in the cache.
    const large = 'v'.repeat(100_000)
    for (const value of ['a', large, large, 'b']) await produce(client, topic, batchOf([value]))
    for (const path of fs.globSync(join(folder, 'packs/*/*')))
      if (fs.statSync(path).size > large.length) fs.rmSync(path)
    const { host, port } = lab.broker.kafka
    const bootstrap = ['--bootstrap', `${host}:${port}`]
    const skip = (...words: string[]) => tier('skip', 'clicks', '--partition', '0', ...words)
    await until(
      () => skip('--dry-run'),
      ({ out, err }) => (out + err).includes('add --bootstrap'),
    )
    const dry = await skip(...bootstrap, '--dry-run', '--json')
    expect(JSON.parse(dry.out)).toEqual([{ first: 1, last: 2, offsets: 2 }])
    expect((await skip(...bootstrap, '--offsets', '0-2')).err).toContain('lost offsets are 1-2')
    expect(await skip(...bootstrap, '--offsets', '1-2')).toMatchObject({ code: 0 })
    const consume = ['consume', 'clicks', '--from', 'start', '--count', '2', ...bootstrap]
    expect(await runCli(consume)).toMatchObject({ out: 'a\nb\n' })
    expect((await tier('verify')).code).toBe(0)
  } finally {
    await lab.close()
  }
}, 60_000)
