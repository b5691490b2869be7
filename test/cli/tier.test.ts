// Tests the `tier` commands on the archive of a real broker, both intact and corrupted.
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { openMemoryStore } from '../../adapters/object-store/memory.ts'
import { openObjectStore } from '../../adapters/object-store/open.ts'
import { must } from '../../src/base/assert.ts'
import { OperatingError } from '../../src/base/errors.ts'
import { manifestsOf } from '../../src/cli/commands/tier/archives.ts'
import type { Services } from '../../src/cli/services.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { headKey } from '../../src/tier/keys.ts'
import { encodeHead } from '../../src/tier/manifest/head.ts'
import { encodeOwner } from '../../src/tier/bucket/claim.ts'
import { services } from '../../src/cli/wiring.ts'
import { batchOf, BrokerFixture } from '../broker/fixture.ts'
import { createTopic, listOffset, produce } from '../broker/requests.ts'
import { suiteFolder } from '../support/scratch.ts'
import { keptOpen } from '../support/stores.ts'
import { until } from '../support/wait.ts'
import { bare, entryAt } from '../tier/support.ts'
import { runCli } from '../support/cli.ts'

const folder = suiteFolder()
const bucket = join(folder, 'bucket')
const url = `file://${bucket}`
const RECORDS = 80
const EARLIEST_PENDING = -6

beforeAll(async () => {
  const lab = await BrokerFixture.disk({
    'store.url': url,
    'tier.check.interval.ms': '20',
    'tier.snapshot.interval.ms': '20',
  })
  const client = await lab.client()
  const configs = { 'remote.storage.enable': 'true', 'segment.bytes': '1048576' }
  const topic = await createTopic(client, { name: 'history', configs })
  for (let i = 0; i < RECORDS; i++) {
    await produce(client, topic, batchOf([`${i} ${'v'.repeat(50_000)}`]))
  }
  await until(
    async () => (await listOffset(client, topic, EARLIEST_PENDING, { version: 11 })).offset,
    (offset) => offset >= 60,
  )
  await until(
    () => Promise.resolve(files(/\.snap$/).length),
    (count) => count > 0,
  )
  await lab.close()
})

const files = (pattern: RegExp): string[] =>
  fs
    .readdirSync(bucket, { recursive: true })
    .map((name) => join(bucket, String(name)))
    .filter((name) => pattern.test(name) && fs.statSync(name).isFile())

const tier = (...words: string[]) => runCli(['tier', ...words], { services })

describe('tier ls', () => {
  test('lists topics, partitions and their cost', async () => {
    const topics = JSON.parse((await tier('ls', '--store', url, '--json')).out) as object[]
    expect(topics).toMatchObject([{ topic: 'history', partitions: 1, records: 60 }])
    const one = JSON.parse((await tier('ls', 'history', '--store', url, '--json')).out) as object[]
    expect(one).toMatchObject([{ partition: 0, start: 0, end: 60, segments: 3 }])
    expect((await tier('ls', '--store', url, '--scan')).out).toContain('history')
    expect((await tier('ls', '--store', url, '--cost')).out).toContain('$/MONTH')
  })

  test.each([
    ['file:///no/such/place', 'there is no such directory'],
    ['ftp://x', 's3://bucket/prefix, gs://bucket/prefix'],
    [`file://${folder}`, 'it has no cluster.json; check bucket and prefix'],
  ])('explains the error for %s', async (store, sentence) => {
    const { code, err } = await tier('ls', '--store', store)
    expect(code).toBeGreaterThan(0)
    expect(err).toContain(sentence)
  })

  test('lists a topic whose records have no timestamps', async () => {
    const copy = copyOfBucket()
    const crypto = createCrypto()
    const store = await openObjectStore(`file://${copy.there}`, {})
    for (const head of await manifestsOf({ store, crypto }, { store: copy.there })) {
      const entries = head.entries.map((entry) => ({
        ...entry,
        minTimestamp: -1,
        maxTimestamp: -1,
      }))
      fs.writeFileSync(join(copy.there, headKey(head)), encodeHead(crypto, { ...head, entries }))
    }
    await store.close()
    const { out, err } = await tier('ls', '--store', `file://${copy.there}`, '--json')
    expect(err).toBe('')
    expect(JSON.parse(out)).toMatchObject([{ topic: 'history', from: null, to: null }])
  })

  test('says that a topic is not archived', async () => {
    expect((await tier('ls', 'other', '--store', url)).err).toContain('other is not archived')
  })
})

describe('tier verify', () => {
  test('passes an intact archive', async () => {
    const { code, out } = await tier('verify', '--store', url)
    expect([code, out.trim().split('\n').at(-1)]).toEqual([
      0,
      expect.stringMatching(/^verified 3 segments, 60 records, .*: 0 findings$/),
    ])
  })

  test('names the object in which a byte was changed, wherever it was', async () => {
    const segments = files(/\.seg$/)
    const victim = must(segments[1], 'a segment')
    const bytes = fs.readFileSync(victim)
    for (const at of [0, 700_000, bytes.length - 3_000, bytes.length - 1]) {
      fs.writeFileSync(victim, bytes)
      const changed = Uint8Array.from(bytes)
      changed[at] = (changed[at] ?? 0) ^ 0x10
      fs.writeFileSync(victim, changed)
      const { code, out } = await tier('verify', '--store', url)
      expect([code, out]).toEqual([1, expect.stringContaining(victim.substring(bucket.length + 1))])
    }
    fs.writeFileSync(victim, bytes)
    fs.renameSync(victim, `${victim}.away`)
    const missing = await tier('verify', '--store', url, '--names', '--json')
    expect(missing.code).toBe(1)
    expect(missing.out).toContain('"missing"')
    expect(missing.out).toContain('"orphaned"')
    fs.renameSync(`${victim}.away`, victim)
    expect((await tier('verify', '--store', url)).code).toBe(0)
  })
})

/** Copies the bucket so that a test can corrupt it. */
function copyOfBucket(): { readonly there: string; readonly files: (pattern: RegExp) => string[] } {
  const there = fs.mkdtempSync(join(folder, 'copy-'))
  fs.cpSync(bucket, there, { recursive: true })
  return {
    there,
    files: (pattern) => files(pattern).map((name) => name.replace(bucket, there)),
  }
}

test('tier thaw does not report a topic as thawed that this store lacks', async () => {
  const copy = copyOfBucket()
  const words = ['thaw', 'history', '--store', `file://${copy.there}`]
  expect((await tier(...words)).code).toBe(0)
  fs.rmSync(dirname(dirname(must(copy.files(/\/head$/)[0], 'a head'))), { recursive: true })
  const { code, err } = await tier(...words)
  expect([code, err]).toEqual([1, expect.stringContaining('history is not archived')])
})

describe('tier skip', () => {
  test('skips exactly the requested offsets of a damaged block', async () => {
    const copy = copyOfBucket()
    const victim = must(copy.files(/\.seg$/)[1], 'a segment')
    const bytes = fs.readFileSync(victim)
    bytes[700_000] = (bytes[700_000] ?? 0) ^ 0x10
    fs.writeFileSync(victim, bytes)
    const words = ['skip', 'history', '--partition', '0', '--store', `file://${copy.there}`]
    expect((await tier(...words)).err).toContain('use --dry-run to list the lost ones')
    const dry = await tier(...words, '--dry-run', '--json')
    const [lost] = JSON.parse(dry.out) as { first: number; last: number; offsets: number }[]
    expect(lost?.offsets).toBeGreaterThan(0)
    const range = `${String(lost?.first)}-${String(lost?.last)}`
    expect((await tier(...words, '--dry-run')).out).toContain(`--offsets ${range} --store`)
    const other = await tier(...words, '--offsets', '0-1')
    expect([other.code, other.err]).toEqual([1, expect.stringContaining('can be read')])
    expect((await tier('verify', '--store', `file://${copy.there}`)).code).toBe(1)
    expect((await tier(...words, '--offsets', range)).code).toBe(0)
    const verified = await tier('verify', '--store', `file://${copy.there}`)
    const left = 60 - (lost?.offsets ?? 0)
    expect([verified.code, verified.out]).toEqual([0, expect.stringContaining(`${left} records`)])
    expect((await tier(...words, '--dry-run')).out).toContain('every archived record')
  })

  test.each([
    [['--partition', '7', '--dry-run'], 1, 'history-7 is not archived'],
    [['--partition', '0', '--offsets', '9-3'], 2, 'an inclusive range'],
    [['--partition', '0', '--offsets', 'all'], 2, 'an inclusive range'],
  ])('explains the error for %j', async (words, exitCode, sentence) => {
    const { code, err } = await tier('skip', 'history', '--store', url, ...words)
    expect([code, err]).toEqual([exitCode, expect.stringContaining(sentence)])
  })
})

describe('tier recover', () => {
  test('rebuilds a missing manifest', async () => {
    const copy = copyOfBucket()
    fs.rmSync(must(copy.files(/\/head$/)[0], 'a manifest'))
    const store = ['--store', `file://${copy.there}`]
    expect((await tier('recover', ...store, '--dry-run')).out).toContain('history')
    expect((await tier('verify', ...store)).out).toContain(' 0 records')
    expect((await tier('recover', ...store)).code).toBe(0)
    expect((await tier('verify', ...store)).out).toContain('60 records')
    expect((await tier('recover', ...store)).out).toContain('every manifest is intact')
  })

  test.each([
    ['asks if a moment shows that the first segment had not expired', false, 1],
    ['warns of a later start without a moment', true, 0],
  ])('%s', async (_, lacksMoments, wanted) => {
    const copy = copyOfBucket()
    for (const kind of [/\/head$/, /\.seg$/]) fs.rmSync(must(copy.files(kind).sort()[0], 'A file'))
    if (lacksMoments) for (const file of copy.files(/\/moments\//)) fs.rmSync(file)
    const store = ['--store', `file://${copy.there}`]
    const { code, err } = await tier('recover', ...store)
    expect([code, err]).toEqual([wanted, expect.stringContaining('no segment before offset 20')])
    expect((await tier('recover', ...store, '--skip-lost')).code).toBe(0)
  })

  test.each([
    [/\/head$/, /warning: no head of history-0 names 3 /],
    [/\/(head|seg\/.*)$/, /warning: .* no archive .*: history/],
  ])('is not the only tool that tells of a recent loss of %s', async (lost, warning) => {
    const copy = copyOfBucket()
    for (const file of copy.files(lost)) fs.rmSync(file)
    const store = ['--store', `file://${copy.there}`]
    expect((await tier('verify', ...store)).err).toMatch(warning)
    const to = fs.mkdtempSync(join(folder, 'next-'))
    const mirrored = await tier('mirror', ...store, '--to', `file://${to}`)
    expect(mirrored.err).toMatch(warning)
  })

  test('names a loss in a dry run, in its refusal, and when it accepts it', async () => {
    const copy = copyOfBucket()
    fs.rmSync(must(copy.files(/\.seg$/).sort()[1], 'a segment'))
    for (const flags of [['--dry-run'], [], ['--skip-lost']]) {
      const { code, err } = await tier('recover', '--store', `file://${copy.there}`, ...flags)
      expect(err).toContain('no segment has offsets 20')
      expect(code === 0).toBe(flags.length > 0)
    }
  })
})

describe('tier restore', () => {
  test('restores a working broker, only into an empty directory', async () => {
    const dataDir = join(folder, 'restored')
    const words = ['restore', '--store', url, '--data-dir', dataDir]
    const restored = await tier(...words, '--json')
    expect(restored.code).toBe(0)
    expect(JSON.parse(restored.out)).toMatchObject({ topics: 1, partitions: 1, records: 60 })
    expect(await tier(...words, '--json')).toEqual(restored)
    const again = await tier(...words, '--latest')
    expect([again.code, again.err]).toEqual([1, expect.stringContaining('is not empty')])
  })
})

describe('tier mirror', () => {
  const there = join(folder, 'there')
  const to = `file://${there}`
  const mirror = (...more: string[]) => tier('mirror', '--store', url, '--to', to, ...more)

  test('makes a copy that is verified and restored from like the original', async () => {
    fs.mkdirSync(there)
    // Three segments hold records, and one is the offset gap from the restore.
    const copied = await mirror('--json')
    expect([copied.code, JSON.parse(copied.out)]).toEqual([
      0,
      expect.objectContaining({ partitions: 1, segments: 4 }),
    ])
    expect(JSON.parse((await mirror('--json')).out)).toMatchObject({ segments: 0, copied: 0 })
    expect((await tier('verify', '--store', to)).out).toContain('60 records')
    const dataDir = join(folder, 'from-copy')
    const restored = await tier('restore', '--store', to, '--data-dir', dataDir, '--json')
    expect(JSON.parse(restored.out)).toMatchObject({ topics: 1, records: 60 })
    const odd = join(folder, "it's & more")
    const result = await tier('restore', '--store', to, '--data-dir', odd)
    const line = /^start it with: (.*)$/m.exec(result.out)?.[1] ?? ''
    const words = execFileSync('sh', ['-c', `printf '%s\\n' ${line}`], { encoding: 'utf8' })
    expect(words.split('\n')).toEqual(expect.arrayContaining([odd, to]))
  })

  test('refuses its own bucket under another URL, and changes nothing', async () => {
    const copy = copyOfBucket()
    const [store, alias] = [copy.there, `${copy.there}-link`]
    fs.symlinkSync(store, alias)
    const contents = () => copy.files(/\/head$/).map((name) => fs.readFileSync(name))
    const before = contents()
    const { code, err } = await tier(
      'mirror',
      '--store',
      `file://${store}`,
      '--to',
      `file://${alias}`,
    )
    expect([code, err]).toEqual([2, expect.stringContaining('the same bucket')])
    expect(contents()).toEqual(before)
    expect(fs.readdirSync(store).join()).not.toMatch(/doctor-|copied/)
  })

  test('preserves the data of a later life in the target', async () => {
    expect(await mirror()).toMatchObject({ code: 1, err: expect.stringContaining('restored') })
    expect((await tier('verify', '--store', to)).code).toBe(0)
  })

  test('reports an invalid source or target', async () => {
    const other = join(folder, 'other')
    fs.mkdirSync(other)
    const owner = { clusterId: 'another', life: '0'.repeat(32), generation: 0 }
    fs.writeFileSync(join(other, 'cluster.json'), encodeOwner(owner))
    const toOther = await tier('mirror', '--store', url, '--to', `file://${other}`)
    expect(toOther.err).toContain('it belongs to cluster another')
    const toNowhere = await tier('mirror', '--store', url, '--to', 'file:///no/such/place')
    expect(toNowhere.err).toContain('there is no such directory')
    expect((await tier('mirror', 'strange', '--store', url, '--to', to)).code).toBe(1)
  })

  test('does not copy corrupt data', async () => {
    const victim = must(files(/\.seg$/)[1], 'a segment')
    const bytes = fs.readFileSync(victim)
    const changed = Uint8Array.from(bytes)
    changed[700_000] = (changed[700_000] ?? 0) ^ 0x10
    fs.writeFileSync(victim, changed)
    const fresh = join(folder, 'fresh')
    fs.mkdirSync(fresh)
    const { code, err } = await tier('mirror', '--store', url, '--to', `file://${fresh}`)
    expect([code, err]).toEqual([1, expect.stringContaining('are not what was archived')])
    fs.writeFileSync(victim, bytes)
    expect((await tier('mirror', '--store', url, '--to', `file://${fresh}`)).code).toBe(0)
    expect((await tier('verify', '--store', `file://${fresh}`)).code).toBe(0)
  })
})

describe('tier ls, verify, mirror', () => {
  test('list topics and partitions in their order', async () => {
    const there = fs.mkdtempSync(join(folder, 'order-'))
    const put = (key: string, bytes: Uint8Array): void => {
      fs.mkdirSync(dirname(join(there, key)), { recursive: true })
      fs.writeFileSync(join(there, key), bytes)
    }
    put('cluster.json', encodeOwner({ clusterId: 'c', life: '0'.repeat(32), generation: 0 }))
    for (const [topicName, digit] of Object.entries({ b: 1, B: 3, a: 2, '10': 4 })) {
      for (const partition of [10, 9, 0]) {
        const topicId = `${String(digit).repeat(8)}-0000-4000-8000-000000000000`
        const head = bare({ topicId, partition, topicName, entries: [entryAt(0, 10)] })
        put(headKey(head), encodeHead(createCrypto(), head))
      }
    }
    const list = async (...words: string[]): Promise<Record<string, unknown>[]> =>
      JSON.parse((await tier('ls', ...words, '--store', `file://${there}`, '--json')).out) as []
    expect((await list()).map(({ topic }) => topic)).toEqual(['10', 'B', 'a', 'b'])
    expect((await list('a')).map(({ partition }) => partition)).toEqual([0, 9, 10])
  })

  /** Delays every read. */
  const slowServices: Services = {
    tier: async () => {
      const tools = await must(services.tier, 'Tools')()
      const openStore = async (place: string): Promise<ObjectStore> => {
        const store = await tools.openStore(place)
        const get: ObjectStore['get'] = async (...all) => {
          await new Promise((resolve) => setTimeout(resolve, 60))
          return store.get(...all)
        }
        return { ...keptOpen(store), get }
      }
      return { ...tools, openStore }
    },
  }

  test.each([
    ['verify', /verified [\d,]+ records, \d+\.\d MB/],
    ['mirror', /copied [\d,]+ segments, \d+\.\d MB/],
  ])('%s shows progress only on a terminal', async (command, line) => {
    const to = `file://${fs.mkdtempSync(join(folder, 'progress-'))}`
    const words = ['tier', command, '--store', url, ...(command === 'mirror' ? ['--to', to] : [])]
    const shown = await runCli(words, { services: slowServices, isTerminal: true })
    expect([shown.code, shown.err]).toEqual([0, expect.stringMatching(line)])
    const lines = shown.err.split('\r').length
    expect(lines).toBeLessThan(40)
    expect((await runCli(words, { services: slowServices })).err).toBe('')
  })

  /** Like GCS, this store reports a missing bucket only in a listing. */
  const missingBucket: ObjectStore = {
    ...keptOpen(openMemoryStore()),
    get: () => Promise.resolve(null),
    list: () => Promise.reject(new OperatingError('refused', 'there is no such bucket')),
    put: () => Promise.reject(new OperatingError('refused', 'there is no such bucket')),
  }
  const none: Services = {
    tier: async () => ({
      ...(await must(services.tier, 'Tools')()),
      openStore: (place) =>
        place === url ? openObjectStore(url, {}) : Promise.resolve(missingBucket),
    }),
  }

  test.each([
    [['ls']],
    [['verify']],
    [['recover']],
    [['skip', 'history', '--partition', '0', '--dry-run']],
    [['restore', '--data-dir', join(folder, 'nothing')]],
    [['mirror', '--to', url]],
  ])('%j names a bucket that is missing', async (words) => {
    const { code, err } = await runCli(['tier', ...words, '--store', 'gs://x'], { services: none })
    expect([code, err]).toEqual([1, expect.stringContaining('there is no such bucket')])
  })

  test('mirror reports a missing target bucket', async () => {
    const words = ['tier', 'mirror', '--store', url, '--to', 'gs://x']
    expect((await runCli(words, { services: none })).err).toContain('there is no such bucket')
  })
})

describe('tier plan', () => {
  test('prices a month on every store, the chosen one first', async () => {
    const words = ['plan', '--rate', '10MB/s', '--retention', '30d', '--store', 'gs://bucket']
    const rows = JSON.parse((await tier(...words, '--json')).out) as { store: string }[]
    expect(rows.map(({ store }) => store)).toEqual(expect.arrayContaining(['s3', 'azure', 'r2']))
    expect(rows[0]?.store).toBe('gcs')
    expect((await tier(...words)).out).toMatch(/list prices of \d{4}-\d{2}/)
  })

  test('prices classes, a lock and a secondary store over ten years', async () => {
    const line = 'plan --rate 10MB/s --retention 10y --cold-after 30d --lock compliance'
    const words = `${line} --mirror far=gcs --cold-class rare,far:offline`.split(' ')
    const { out, err } = await tier(...words)
    expect(out).toMatch(/main +GLACIER_IR +0 +0.00 +3126816 +11599.35 /)
    expect(out).toMatch(/far +ARCHIVE .*far +egress .*all +total/s)
    expect(err).toBe('')
    const short = await tier(
      ...'plan --rate 1MB --retention 40d --cold-after 30d --json'.split(' '),
    )
    expect(short.err).toMatch(/^warning: GLACIER_IR .* \$37.49 .* \$33.45/)
    expect(JSON.parse(short.out)).toHaveProperty('0.bill.1.item', 'GLACIER_IR')
  })

  test.each([
    ['--cold-class rare', 'needs --cold-after'],
    ['--cold-after 1d --cold-class glacier', "no class 'glacier'"],
    ['--cold-after 1d --cold-class far:rare', 'no --mirror gives'],
    ['--cold-after 1d --cold-class GLACIER --mirror far=gcs', 'add far:none'],
    ['--mirror far=tape', '--mirror takes one of'],
    ['--segment 0', '--segment takes a size above 0'],
    ['--lag 0s', '--lag takes a time above 0'],
  ])('refuses %s', async (flags, sentence) => {
    const { code, err } = await tier(...`plan --rate 1MB --retention 1y ${flags}`.split(' '))
    expect([code, err]).toEqual([2, expect.stringContaining(sentence)])
  })

  test.each([
    [['--rate', '10MX', '--retention', '30d'], '--rate takes a number of bytes such as 10MB'],
    [['--rate', '1MB', '--retention', 'long'], '--retention takes a duration such as 12h'],
    [['--rate', '1MB', '--retention', '1y', '--store', 'tape'], '--store takes one of s3'],
    [['--rate', '1MB', '--retention', '1y', '--egress', '2'], '--egress takes a number from 0'],
  ])('explains the error for %j', async (words, sentence) => {
    const { code, err } = await tier('plan', ...words)
    expect([code, err]).toEqual([2, expect.stringContaining(sentence)])
  })

  test.each(['s3-express', 's3://log--use1-az4--x-s3/prefix'])('refuses %s', async (store) => {
    const { code, err } = await tier(
      'plan',
      '--rate',
      '1MB/s',
      '--retention',
      '1d',
      '--store',
      store,
    )
    expect([code, err]).toEqual([2, expect.stringContaining('cannot use S3 Express')])
  })
})
