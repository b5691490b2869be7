// A real broker archives to S3 under a key from a KMS. Gateways, a Worker and the commands then use
// that bucket, with and without the key.
import { createDecipheriv, hash } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { startGateway } from '../../../edge/entry/server.ts'
import { must } from '../../../src/base/assert.ts'
import { MiB } from '../../../src/base/units.ts'
import { openKeyring } from '../../../src/cli/master-keys.ts'
import { services } from '../../../src/cli/wiring.ts'
import type { Keyring } from '../../../src/encryption/keyring.ts'
import { startBroker, type RunningBroker } from '../../../src/main.ts'
import { listAll } from '../../../src/tier/bucket/bulk-operations.ts'
import { runCli } from '../../support/cli.ts'
import { bundle } from '../../../infra/release/bundle.ts'
import { WORKER, openMiniflare } from '../../edge/worker.ts'
import { startFakeKms } from '../../fakes/kms-server.ts'
import { startFakeS3Server } from '../../stores/fake-s3.ts'
import { suiteFolder } from '../../support/scratch.ts'
import { keyringOf } from './keys.ts'

const RECORDS = 20
const TOPIC = '/v1/topics/planted'
const NEEDS_KEY = /it needs master key \w{16}, which this process does not have/
const WAIT = { timeout: 30_000, interval: 200 }
const folder = suiteFolder()
const keyFile = join(folder, 'master.keys')
const kms = await startFakeKms()
const s3 = await startFakeS3Server()
const { environment } = s3

const cli = (...words: string[]) => runCli(words, { services })
const withKey = (...words: string[]) => cli(...words, '--key-file', keyFile)
const valueOf = (i: number): string => `planted-${i}-`.repeat(45_000)
const urlOf = ({ http }: RunningBroker): string => `http://127.0.0.1:${http.port}`
const send = (url: string, body: unknown, method = 'POST'): Promise<Response> =>
  fetch(url, {
    method,
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  })
const read = async (url: string, at: number): Promise<string> =>
  (await fetch(`${url}${TOPIC}/partitions/0/records?offset=${at}&to=${at + 1}`)).text()

const start = (name: string, store: string, keys = keyFile): Promise<RunningBroker> =>
  startBroker({
    store,
    environment,
    logLevel: 'silent',
    dataDir: join(folder, name),
    kafka: { host: '127.0.0.1', port: 0 },
    http: { host: '127.0.0.1', port: 0 },
    settings: {
      'encryption.key.file': keys,
      'tier.check.interval.ms': '20',
      'journal.file.bytes': String(4 * MiB),
    },
  })

async function gateway(keyring: Keyring | null, brokers: string[] = []): Promise<string> {
  const server = await startGateway({
    http: { host: '127.0.0.1', port: 0 },
    store: s3.url,
    brokers,
    environment,
    keyring,
    auth: null,
    cache: null,
    failed: () => undefined,
    log: () => undefined,
  })
  onTestFinished(() => server.close())
  return `http://127.0.0.1:${server.port}`
}

/** Returns the keys of a bucket, after checking that no object holds planted text. */
async function keysWithoutPlaintext(url: string): Promise<string[]> {
  const store = await openObjectStore(url, environment)
  const keys: string[] = []
  for await (const { key } of listAll(store, '')) {
    expect(Buffer.from((await store.get(key))?.bytes ?? []).includes('planted'), key).toBe(false)
    keys.push(key)
  }
  await store.close()
  return keys
}

/** Mirrors the archive to a directory. */
async function copy(name: string): Promise<{ url: string; file: (suffix: string) => string }> {
  fs.mkdirSync(join(folder, name))
  const url = `file://${join(folder, name)}`
  expect((await withKey('tier', 'mirror', '--store', s3.url, '--to', url)).err).toBe('')
  const keys = await keysWithoutPlaintext(url)
  return {
    url,
    file: (suffix) =>
      join(
        folder,
        name,
        must(
          keys.find((key) => key.endsWith(suffix)),
          'An object',
        ),
      ),
  }
}

beforeAll(async () => {
  for (const [name, value] of Object.entries(environment)) vi.stubEnv(name, value)
  await cli('key', 'generate', keyFile, '--kms', kms.uris.aws)
  kms.requests.length = 0
  const broker = await start('data', s3.url)
  // The last record rolls a segment that is large enough for a multipart upload.
  const settings = { 'remote.storage.enable': 'true', 'segment.bytes': '9600000' }
  await send(urlOf(broker) + TOPIC, { partitions: 1, settings }, 'PUT')
  for (let i = 0; i <= RECORDS; i++)
    await send(`${urlOf(broker)}${TOPIC}/records`, [{ value: valueOf(i) }])
  await vi.waitFor(
    async () => expect((await keysWithoutPlaintext(s3.url)).join()).toMatch(/head.*enc/),
    WAIT,
  )
  await broker.close()
  expect(kms.requests).toHaveLength(1)
}, 60_000)

afterAll(async () => {
  vi.unstubAllEnvs()
  kms.stop()
  await s3.stop()
})

test('A gateway reads and exports with the key, and explains a missing or wrong one', async () => {
  const url = await gateway(await openKeyring(keyFile))
  const exported = await (await fetch(`${url}/v1/archive/planted?fromOffset=15`)).text()
  expect([15, 17, 19].filter((i) => !exported.includes(valueOf(i)))).toEqual([])
  expect(await read(await gateway(null), 0)).toMatch(NEEDS_KEY)
  expect(await read(await gateway(keyringOf(9)), 0)).toMatch(NEEDS_KEY)
})

test.each([
  { size: '16MiB', isKept: true },
  { size: '1MiB', isKept: false },
])('--cache-bytes $size bounds the blocks that a gateway keeps', async ({ size, isKept }) => {
  const { url: store, file } = await copy(`cache-${size}`)
  const stop = new AbortController()
  const ready = Promise.withResolvers<string>()
  const flags = ['--store', store, '--key-file', keyFile, '--cache-bytes', size]
  const options = { services, stopped: stop.signal, onOut: ready.resolve }
  const running = runCli(['gateway', '--http', '127.0.0.1:0', ...flags], options)
  onTestFinished(async () => {
    stop.abort()
    await running
  })
  const url = (await ready.promise).trim().replace('ready http=', 'http://')
  for (const at of [0, 8, 16]) expect(await read(url, at)).toContain(valueOf(at))
  fs.rmSync(file('.enc'))
  expect((await read(url, 0)).includes(valueOf(0))).toBe(isKept)
})

test('A plan has all that a client needs to decrypt its signed URLs', async () => {
  const url = await gateway(await openKeyring(keyFile))
  const response = await send(`${url}/v1/plans`, { topic: 'planted', partition: 0, fromOffset: 17 })
  const { parts } = (await response.json()) as {
    parts: [
      {
        url: string
        range: string
        bytes: number
        sha256: string[]
        encryption: { key: string; plainBytes: number }
      },
    ]
  }
  const [{ encryption, range, ...part }] = parts
  const stored = Buffer.from(await (await fetch(part.url, { headers: { range } })).arrayBuffer())
  expect(stored.length).toBe(part.bytes)
  const blocks = part.sha256.map((_, i) => {
    const chunk = stored.subarray(i * 1_048_704, (i + 1) * 1_048_704)
    const decipher = createDecipheriv(
      'aes-256-gcm',
      Buffer.from(encryption.key, 'base64'),
      chunk.subarray(100, 112),
    )
    decipher.setAAD(chunk.subarray(0, 112)).setAuthTag(chunk.subarray(-16))
    const block = Buffer.concat([decipher.update(chunk.subarray(112, -16)), decipher.final()])
    return block.subarray(0, encryption.plainBytes - i * MiB)
  })
  expect(blocks.map((block) => hash('sha256', block).slice(0, 32))).toEqual(part.sha256)
  expect(Buffer.concat(blocks).includes(valueOf(19))).toBe(true)
})

test('A gateway without the key writes nothing to the intake', async () => {
  const broker = await start('data', s3.url)
  const url = `${await gateway(null, [urlOf(broker)])}${TOPIC}/records`
  expect((await send(url, [{ value: 'planted' }])).status).toBe(200)
  await broker.close()
  expect(await (await send(url, [{ value: 'planted' }])).text()).toMatch(NEEDS_KEY)
  expect((await keysWithoutPlaintext(s3.url)).join()).not.toContain('intake/')
})

test('A Worker reads, and writes only ciphertext to its cache and the intake', async () => {
  const resources = join(folder, 'cache')
  const { miniflare, stop } = openMiniflare({
    modules: true,
    script: (await bundle(WORKER.main)).code,
    resourcePersistencePath: resources,
    cf: false,
    bindings: {
      ...environment,
      AUTH: 'open',
      STORE: s3.url,
      STRATALOG_ENCRYPTION_KEY: fs.readFileSync(keyFile, 'utf8'),
    },
  })
  onTestFinished(stop)
  const url = (await miniflare.ready).origin
  expect((await read(url, 7)).includes(valueOf(7))).toBe(true)
  await vi.waitFor(() => {
    const files = fs.globSync(`${resources}/**/blobs/*`).map((file) => fs.readFileSync(file))
    expect(files.map(({ length }) => length)).toContain(MiB + 128)
    expect(files.some((bytes) => bytes.includes('planted'))).toBe(false)
  }, WAIT)
  expect((await send(`${url}${TOPIC}/records`, [{ value: 'planted-late' }])).status).toBe(202)
  expect((await keysWithoutPlaintext(s3.url)).join()).toContain('intake/')
  const broker = await start('data', s3.url)
  onTestFinished(() => broker.close())
  await vi.waitFor(
    async () =>
      expect(
        (await read(urlOf(broker), RECORDS + 1)) + (await read(urlOf(broker), RECORDS + 2)),
      ).toContain('planted-late'),
    WAIT,
  )
}, 60_000)

test('The commands need the key, and repair an encrypted archive with it', async () => {
  const { url, file } = await copy('repaired')
  for (const words of [
    ['ls'],
    ['verify'],
    ['recover'],
    ['skip', 'planted', '--partition', '0', '--dry-run'],
  ]) {
    expect((await cli('tier', ...words, '--store', url)).err).toMatch(NEEDS_KEY)
  }
  for (const suffix of ['.enc', 'head', '.snap']) {
    expect((await cli('dump', file(suffix))).err).toMatch(NEEDS_KEY)
    expect(await withKey('dump', file(suffix))).toMatchObject({ code: 0, err: '' })
  }
  fs.rmSync(file('head'))
  expect((await withKey('tier', 'recover', '--store', url)).err).toBe('')
  expect((await withKey('tier', 'verify', '--store', url)).out).toMatch(/20 records.* 0 findings/)
  fs.writeFileSync(file('.enc'), fs.readFileSync(file('.enc')).fill(0, 1.5 * MiB, 1.5 * MiB + 9))
  expect((await withKey('tier', 'verify', '--store', url)).err).toContain('is damaged')
  const skipped = await withKey(
    'tier',
    'skip',
    'planted',
    '--partition',
    '0',
    '--offsets',
    '2-4',
    '--store',
    url,
  )
  expect(skipped.err).toBe('')
  expect((await withKey('tier', 'verify', '--store', url)).out).toMatch(/17 records.* 0 findings/)
  await keysWithoutPlaintext(url)
}, 60_000)

test('A restore needs the keys that `key status` lists before it fences', async () => {
  const { url, file } = await copy('restored')
  const rotated = join(folder, 'rotated.keys')
  fs.copyFileSync(keyFile, rotated)
  await cli('key', 'rotate', rotated)
  await cli('key', 'rotate', rotated, '--stage')
  // This replaces the snapshot and the key in cluster.json, but no segment.
  const rotating = await start('data', url, rotated)
  await vi.waitFor(
    () => expect(fs.globSync(`${folder}/restored/meta/*.snap`)).toHaveLength(2),
    WAIT,
  )
  await rotating.close()
  const status = await cli(
    'key',
    'status',
    '--store',
    url,
    '--data-dir',
    join(folder, 'data'),
    '--key-file',
    rotated,
    '--json',
  )
  expect(JSON.parse(status.out)).toMatchObject([
    { state: 'active', directories: 1 },
    { state: 'needed' },
    { state: 'unused' },
  ])

  const newest = join(folder, 'newest.keys')
  fs.writeFileSync(newest, fs.readFileSync(rotated, 'utf8').split('\n')[1] ?? '')
  expect((await cli('key', 'status', '--store', url, '--key-file', newest)).err).toMatch(NEEDS_KEY)
  const restore = ['tier', 'restore', '--store', url, '--data-dir', join(folder, 'new')]
  expect((await cli(...restore, '--key-file', newest)).err).toMatch(NEEDS_KEY)
  expect(fs.readFileSync(file('cluster.json'), 'utf8')).toContain('"generation": 0')
  expect((await cli(...restore, '--key-file', rotated)).err).toBe('')
  expect(fs.existsSync(join(folder, 'new', 'keys.json'))).toBe(true)
  const broker = await start('new', url, rotated)
  onTestFinished(() => broker.close())
  expect((await read(urlOf(broker), 11)).includes(valueOf(11))).toBe(true)
}, 60_000)
