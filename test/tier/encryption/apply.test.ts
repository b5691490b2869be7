// A real broker archives plaintext to S3 and then gets a key. `key apply` closes the bucket and
// retires a key, beside that broker and its gateways. The tests build on each other.
import { createDecipheriv } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { startGateway } from '../../../edge/entry/server.ts'
import { bundle } from '../../../infra/release/bundle.ts'
import { must } from '../../../src/base/assert.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { MiB } from '../../../src/base/units.ts'
import { openKeyring } from '../../../src/cli/master-keys.ts'
import { services } from '../../../src/cli/wiring.ts'
import { startBroker, type RunningBroker } from '../../../src/main.ts'
import { firstObjects, listAll } from '../../../src/tier/bucket/bulk-operations.ts'
import { decodeOwner, encodeOwner } from '../../../src/tier/bucket/claim.ts'
import { encryptedStore } from '../../../src/tier/encryption/encrypted-store.ts'
import { CLUSTER_KEY } from '../../../src/tier/keys.ts'
import { withGet } from '../../../src/tier/store/with-get.ts'
import { runCli } from '../../support/cli.ts'
import { WORKER, openMiniflare } from '../../edge/worker.ts'
import { startFakeS3Server } from '../../stores/fake-s3.ts'
import { suiteFolder } from '../../support/scratch.ts'
import { keyringOf } from './keys.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 })
const TOPIC = '/v1/topics/planted'
const WAIT = { timeout: 30_000, interval: 200 }
const ANY_PORT = { host: '127.0.0.1', port: 0 }
const folder = suiteFolder()
const keyFile = join(folder, 'master.keys')
const s3 = await startFakeS3Server()
const { environment } = s3
const raw = await openObjectStore(s3.url, environment)
/** The bucket before encryption. */
let original = new Map<string, Buffer>()

const cli = (...words: string[]) => runCli(words, { services })
const onBucket = (...words: string[]) => cli(...words, '--store', s3.url, '--key-file', keyFile)
const valueOf = (i: number): string => `planted-${i}-`.repeat(45_000)
const send = (url: string, body: unknown, method = 'POST'): Promise<Response> =>
  fetch(url, {
    method,
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  })
const read = async (url: string, at: number): Promise<string> =>
  (await fetch(`${url}${TOPIC}/partitions/0/records?offset=${at}&to=${at + 1}`)).text()
const serves = async (url: string, at: number): Promise<boolean> =>
  (await read(url, at)).includes(valueOf(at))
const bytesOf = async (key: string): Promise<Buffer> =>
  Buffer.from((await raw.get(key))?.bytes ?? [])

async function contents(): Promise<Map<string, Buffer>> {
  const all = new Map<string, Buffer>()
  for await (const { key } of listAll(raw, '')) all.set(key, await bytesOf(key))
  return all
}

const start = (keys: Record<string, string>): Promise<RunningBroker> =>
  startBroker({
    ...{ store: s3.url, environment, kafka: ANY_PORT, http: ANY_PORT },
    logLevel: 'silent',
    dataDir: join(folder, 'data'),
    settings: { ...keys, 'tier.check.interval.ms': '20', 'journal.file.bytes': String(4 * MiB) },
  })

/** Runs the broker until the test ends, and waits for its first snapshot. */
async function startEncrypting(): Promise<RunningBroker> {
  const snapshots = (): Promise<unknown> => firstObjects(raw, 'meta/', 100)
  const before = await snapshots()
  const broker = await start({ 'encryption.key.file': keyFile })
  onTestFinished(() => broker.close())
  await vi.waitFor(async () => expect(await snapshots()).not.toEqual(before), WAIT)
  return broker
}

async function gateway(): Promise<string> {
  const server = await startGateway({
    ...{ http: ANY_PORT, store: s3.url, brokers: [], environment, auth: null, cache: null },
    keyring: await openKeyring(keyFile),
    failed: () => undefined,
    log: () => undefined,
  })
  onTestFinished(() => server.close())
  return `http://127.0.0.1:${server.port}`
}

async function worker(): Promise<string> {
  const STRATALOG_ENCRYPTION_KEY = fs.readFileSync(keyFile, 'utf8')
  const { miniflare, stop } = openMiniflare({
    modules: true,
    script: (await bundle(WORKER.main)).code,
    cf: false,
    bindings: { ...environment, AUTH: 'open', STORE: s3.url, STRATALOG_ENCRYPTION_KEY },
  })
  onTestFinished(stop)
  return (await miniflare.ready).origin
}

beforeAll(async () => {
  for (const [name, value] of Object.entries(environment)) vi.stubEnv(name, value)
  await cli('key', 'generate', keyFile)
  const broker = await start({})
  const url = `http://127.0.0.1:${broker.http.port}${TOPIC}`
  // The last record rolls a segment that is large enough for a multipart upload.
  const settings = { 'remote.storage.enable': 'true', 'segment.bytes': '9600000' }
  await send(url, { partitions: 1, settings }, 'PUT')
  for (let i = 0; i <= 20; i++) await send(`${url}/records`, [{ value: valueOf(i) }])
  await vi.waitFor(
    async () => expect([...(await contents()).keys()].join()).toMatch(/head.*seg/),
    WAIT,
  )
  await broker.close()
  original = await contents()
})

afterAll(async () => {
  vi.unstubAllEnvs()
  await raw.close()
  await s3.stop()
})

test('The command refuses a bucket whose brokers could not read its result', async () => {
  expect((await cli('key', 'apply', '--store', s3.url)).err).toContain('--key-file')
  expect((await onBucket('key', 'apply')).err).toContain('its brokers do not encrypt it')
  // An older broker names its key, but records nothing in its metadata.
  const keyId = (await openKeyring(keyFile))?.activeId ?? null
  await raw.put(CLUSTER_KEY, encodeOwner({ ...decodeOwner('', await bytesOf(CLUSTER_KEY)), keyId }))
  expect((await onBucket('key', 'apply')).err).toContain('upgrade all gateways and brokers')
  expect(String(await bytesOf(CLUSTER_KEY))).toContain('"format": 2')
})

test('The command encrypts plaintext only on request, beside a gateway that knows it', async () => {
  await startEncrypting()
  const url = await gateway()
  expect(await serves(url, 0)).toBe(true)
  const untrusting = await onBucket('key', 'apply')
  expect(untrusting.code).not.toBe(0)
  expect(untrusting.err).toContain('add --trust-plaintext')
  expect((await onBucket('key', 'status')).err).toContain('is not closed')
  const { out } = await onBucket('key', 'apply', '--trust-plaintext', '--json')
  expect(JSON.parse(out)).toMatchObject({ state: 'closed', left: 0 })
  for (const [key, bytes] of await contents()) expect(bytes.includes('planted'), key).toBe(false)
  expect(await serves(url, 19)).toBe(true)
  expect((await onBucket('key', 'status')).err).toBe('')
})

test('The command retires a key, and a damaged object stops no other', async () => {
  await cli('key', 'rotate', keyFile)
  expect((await onBucket('key', 'apply')).err).toContain('its brokers use master key')
  const key = must(
    [...(await contents()).keys()].find((one) => one.endsWith('.enc')),
    'A segment',
  )
  const intact = await bytesOf(key)
  await startEncrypting()
  await raw.put(key, intact.subarray(0, MiB + 128))
  const { err } = await onBucket('key', 'apply')
  expect(err).toContain(`${key}: it is damaged`)
  expect(err).toContain('1 objects are not under key')
  await raw.put(key, intact)
  expect(await onBucket('key', 'apply')).toMatchObject({ code: 0, err: '' })
  fs.writeFileSync(keyFile, `${fs.readFileSync(keyFile, 'utf8').split('\n')[1] ?? ''}\n`)
  expect((await onBucket('key', 'status')).code).toBe(0)
  expect((await onBucket('tier', 'verify')).out).toMatch(/2\d records.* 0 findings/)
})

test('A gateway that has missed an activation writes with the key of the brokers', async () => {
  await cli('key', 'rotate', keyFile, '--stage')
  const [, next = ''] = (await openKeyring(keyFile))?.ids ?? []
  const url = `${await gateway()}${TOPIC}/records`
  expect((await send(url, { value: 'before' })).status).toBe(202)
  await cli('key', 'activate', keyFile, next)
  const broker = await startEncrypting()
  expect((await onBucket('key', 'apply')).code).toBe(0)
  await broker.close()
  expect((await send(url, { value: 'after' })).status).toBe(202)
  expect((await onBucket('key', 'status')).out).toContain('unused')
})

test('No key counts as unused while the store refuses an object', async () => {
  const cold = withGet(raw, (key, options) =>
    key.endsWith('.enc')
      ? Promise.reject(new OperatingError('refused', 'cold'))
      : raw.get(key, options),
  )
  const openStore = () => Promise.resolve({ ...cold, close: () => Promise.resolve() })
  const tier = async () => ({ ...(await must(services.tier, 'It has a tier')()), openStore })
  const words = ['key', 'status', '--store', s3.url, '--key-file', keyFile]
  const { code, out, err } = await runCli(words, { services: { ...services, tier } })
  expect(out + err).toMatch(/active.*unknown.*unreadable.*cold/s)
  expect(code).not.toBe(0)
})

test('The doctor reports an intake that waits for a missing key', async () => {
  const { key } = must((await firstObjects(raw, 'intake/', 1))[0], 'A request waits')
  const intact = await bytesOf(key)
  await encryptedStore(raw, keyringOf(9)).put(key, intact)
  const { kafka } = await startEncrypting()
  const doctor = async (): Promise<string> =>
    (await cli('doctor', 'cluster', '--bootstrap', `127.0.0.1:${kafka.port}`)).out
  await vi.waitFor(async () => expect(await doctor()).toContain(keyringOf(9).activeId), WAIT)
  await raw.put(key, intact)
  await vi.waitFor(async () => expect(await doctor()).not.toContain('master key'), WAIT)
})

test('A Worker reads a converted segment, and its plan opens it', async () => {
  const url = await worker()
  expect(await serves(url, 7)).toBe(true)
  const response = await send(`${url}/v1/plans`, { topic: 'planted', partition: 0, toOffset: 1 })
  const { parts } = (await response.json()) as {
    parts: [{ url: string; range: string; encryption: { key: string } }]
  }
  const [{ range, encryption, ...part }] = parts
  const stored = await (await fetch(part.url, { headers: { range } })).arrayBuffer()
  const chunk = Buffer.from(stored, 0, MiB + 128)
  const key = Buffer.from(encryption.key, 'base64')
  const decipher = createDecipheriv('aes-256-gcm', key, chunk.subarray(100, 112))
  expect(decipher.update(chunk.subarray(112, -16)).includes(valueOf(0))).toBe(true)
})

test('Plaintext does not count again, even with the cluster.json of the open bucket', async () => {
  const backup = ['tier', 'mirror', '--to', `file://${fs.mkdtempSync(join(folder, 'backup'))}`]
  expect((await onBucket(...backup)).code).toBe(0)
  const running = await gateway()
  expect((await fetch(`${running}/v1/topics`)).status).toBe(200)
  for (const [key, bytes] of original) if (key !== CLUSTER_KEY) await raw.put(key, bytes)
  expect(await serves(await gateway(), 3)).toBe(false)
  expect((await onBucket('tier', 'verify')).out).toContain('the bucket refuses plaintext')
  expect((await onBucket('key', 'apply')).err).toContain('it is plaintext')

  await raw.put(CLUSTER_KEY, must(original.get(CLUSTER_KEY), 'It had an owner'))
  expect(await serves(running, 3)).toBe(false)
  expect((await onBucket(...backup)).err).toContain('the target is closed')
  // Only the key list can tell a new process.
  expect(await serves(await gateway(), 3)).toBe(true)
  fs.appendFileSync(keyFile, 'encrypted-only\n')
  const restored = await onBucket('tier', 'restore', '--data-dir', join(folder, 'new'))
  for (const text of [await read(await gateway(), 3), await read(await worker(), 3), restored.err])
    expect(text.slice(0, 1000)).toContain('the key list says encrypted-only')
  expect(String(await bytesOf(CLUSTER_KEY))).toContain('"generation": 0')
})
