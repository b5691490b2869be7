// Deploys the Worker as terraform/worker renders it, in front of a broker from `secure init`. The
// broker's archive then serves Workers on every kind of bucket. The tests build on each other.
import { generateKeyPairSync, hash } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { Request } from 'miniflare'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { openR2Store, type R2Binding } from '../../../adapters/object-store/r2.ts'
import { must } from '../../../src/base/assert.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { freeBasePort } from '../../cli/security/ports.ts'
import type { RunningWorker } from '../../edge/worker.ts'
import { freePort, startChild, type Child } from '../../stores/child.ts'
import { startStoreServer } from '../../stores/server.ts'
import { startVersityIam, type IamServer } from '../../stores/versitygw-iam.ts'
import { output, respond, startStub } from '../bucket-policy/cloud.ts'
import { runOrThrow } from '../tier-clouds/stage.ts'
import { WORK, apply, deploy, route, terraform, type State } from './cloudflare.ts'

const KEY = 'a-key-for-tests-with-more-than-32-characters'
const auth = {
  keys: [
    {
      name: 'shop',
      sha256: hash('sha256', KEY),
      grants: ['admin:orders', 'read:orders', 'write:orders'],
    },
  ],
}
const PRODUCE = 'topics/orders/records'
const READ = 'topics/orders/partitions/0/records?from=start'
const WAIT = { timeout: 60_000, interval: 300 }
const secure = (path: string): string => join(WORK, 'local', path)

/** Returns the status and the body of the response, as one string. */
async function send(
  { url }: RunningWorker,
  path: string,
  {
    body,
    method = body ? 'POST' : 'GET',
    authorization = `Bearer ${KEY}`,
  }: { body?: object; method?: string; authorization?: string } = {},
): Promise<string> {
  const headers = { 'content-type': 'application/json', ...(authorization && { authorization }) }
  const response = await fetch(`${url}/v1/${path}`, {
    method,
    headers,
    body: body ? JSON.stringify(body) : null,
  })
  expect(response.headers.get('set-cookie')).toBeNull()
  return `${response.status} ${await response.text()}`
}

async function deployForTest(variables: object): Promise<RunningWorker> {
  const worker = await deploy(await apply(variables))
  onTestFinished(() => worker.stop())
  return worker
}

describe('the Worker', () => {
  const running: Child[] = []
  let s3: IamServer
  let archive: ObjectStore
  let port = 0
  let broker: Child
  let variables: object
  let state: State
  let worker: RunningWorker

  async function startBroker(): Promise<void> {
    const flags = ['--config', secure('broker-1/stratalog.yaml'), '--data-dir', secure('data')]
    const settings = [
      'http.trusted.gateways=User:gateway',
      'log.retention.check.interval.ms=300',
      'tier.check.interval.ms=100',
    ]
    broker = await startChild(
      ['bin/stratalog', 'start', ...flags, ...settings.flatMap((setting) => ['--set', setting])],
      { port: port + 300, environment: s3.rootEnvironment },
    )
    running.push(broker)
  }

  beforeAll(async () => {
    s3 = await startVersityIam(output('aws').gateway)
    archive = await openObjectStore(s3.url, s3.rootEnvironment)
    running.push(s3, { stop: () => archive.close() })
    port = await freeBasePort()
    await runOrThrow([
      'secure',
      'init',
      '--dir',
      secure(''),
      '--broker',
      `127.0.0.1:${port}`,
      '--store',
      s3.url,
    ])
    const BROKER_PASSWORD = 'the-password-of-the-gateway\n'
    fs.writeFileSync(secure('password'), BROKER_PASSWORD, { mode: 0o600 })
    const credential = await runOrThrow([
      'secure',
      'credential',
      'gateway',
      '--password-file',
      secure('password'),
    ])
    fs.appendFileSync(secure('broker-1/credentials'), credential)
    await startBroker()
    variables = {
      // The first broker is down throughout.
      brokers: [await freePort(), port + 300].map((each) => `https://127.0.0.1:${each}`),
      ...{ store_url: s3.url, tunnel_ca_file: secure('ca.crt') },
      secrets: { ...s3.environment, BROKER_PASSWORD },
    }
    state = await apply({ ...variables, auth })
    worker = await deploy(state)
    running.push(worker)
  })

  afterAll(() => Promise.all(running.map((each) => each.stop())))

  test("has wrangler.toml's runtime, and no secret in plain text", () => {
    const script = must(state('workers_script_gateway')[0], 'The module has a script')
    expect(fs.readFileSync('edge/entry/wrangler.toml', 'utf8')).toContain(script.compatibility_date)
    const plain = script.bindings.filter(({ type }) => type !== 'secret_text')
    expect(plain.map(({ name }) => name)).toEqual(['BROKERS', 'BROKER_USER', 'DISCOVERY', 'STORE'])
  })

  test('produces, fetches and exports through the tunnel', async () => {
    await expect.poll(() => send(worker, 'topics'), WAIT).toMatch(/^200/)
    const settings = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
    const body = { partitions: 1, settings }
    expect(await send(worker, 'topics/orders', { method: 'PUT', body })).toMatch(/^201/)
    expect(await send(worker, PRODUCE, { body: { value: 'first' } })).toMatch(/^200/)
    expect(await send(worker, READ)).toMatch(/^200.*"first"/)
    expect(await send(worker, 'archive/orders')).toMatch(/^200.*"first"/)
  })

  test('is the only client that the tunnel admits', async () => {
    const names = state('dns_record_broker').map(({ name }) => name)
    expect(names).toEqual(['events-broker-1.example.test', 'events-broker-2.example.test'])
    for (const name of names) {
      expect((await route(state, new Request(`https://${name}/healthz`))).status).toBe(401)
    }
  })

  test("admits only the cluster's users by default", async () => {
    const plain = await deployForTest(variables)
    const password = fs.readFileSync(secure('admin/password'), 'utf8').trim()
    expect(
      await send(plain, READ, { authorization: `Basic ${btoa(`admin:${password}`)}` }),
    ).toMatch(/^200.*"first"/)
    for (const authorization of ['', `Bearer ${KEY}`, `Basic ${btoa('admin:wrong')}`]) {
      expect(await send(plain, READ, { authorization })).toMatch(/^401/)
    }
  })

  test("reads and produces on S3 with the gateway's policy while the brokers are down", async () => {
    const body = { topic: 'orders', partition: 0 }
    await expect.poll(() => send(worker, 'plans', { body }), WAIT).toContain('X-Amz-Signature')
    await broker.stop()
    expect(await send(worker, 'topics/orders/partitions/0')).toMatch(/^200.*isArchiveEnd/)
    expect(await send(worker, READ)).toMatch(/^200.*"first"/)
    expect(await send(worker, PRODUCE, { body: { value: 'second' } })).toMatch(/^202/)
    await startBroker()
    await expect.poll(() => send(worker, 'archive/orders'), WAIT).toMatch(/"first".*"second"/s)
    await broker.stop()
  })

  async function expectToServe(other: RunningWorker, store: ObjectStore): Promise<void> {
    onTestFinished(() => store.close())
    for (const { key } of (await archive.list({ prefix: '', limit: 1_000 })).objects) {
      if (key.startsWith('intake/')) continue
      await store.put(key, must(await archive.get(key), 'The broker has stopped').bytes)
    }
    expect(await send(other, READ)).toMatch(/^200.*"first"/)
    expect(await send(other, READ, { authorization: '' })).toMatch(/^401/)
    expect(await send(other, PRODUCE, { body: { value: 'third' } })).toMatch(/^202/)
    expect((await store.list({ prefix: 'intake/', limit: 9 })).objects).toHaveLength(1)
  }

  test('reads and produces on R2', async () => {
    const other = await deployForTest({ auth, r2_bucket: { name: 'archive' } })
    const binding = (await other.miniflare.getR2Bucket('BUCKET')) as unknown as R2Binding
    await expectToServe(other, openR2Store(binding, 'BUCKET'))
  })

  test.each(['azurite', 'fake-gcs-server'] as const)('reads and produces on %s', async (name) => {
    const server = await startStoreServer(name)
    onTestFinished(() => server.stop())
    const secrets = name === 'azurite' ? server.environment : await googleKey()
    const other = await deployForTest({ auth, store_url: server.url, secrets })
    await expectToServe(other, await openObjectStore(server.url, server.environment))
  })
})

async function googleKey(): Promise<object> {
  const tokens = await startStub(() => respond(200, { access_token: 'token', expires_in: 3_600 }))
  onTestFinished(() => tokens.stop())
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const private_key = privateKey.export({ type: 'pkcs8', format: 'pem' })
  const key = {
    client_email: 'gateway@tests.invalid',
    private_key,
    token_uri: `http://${tokens.host}`,
  }
  return { GOOGLE_CREDENTIALS: JSON.stringify(key) }
}

describe('the module', () => {
  const secrets = { BROKER_PASSWORD: 'password' }
  const valid = { brokers: ['https://broker-1.events.internal:9392'], secrets }

  test('creates no tunnel for public brokers', async () => {
    const text = 'https://brokers.example.test'
    const state = await apply({ secrets, brokers: [text], tunnel: false })
    expect(state('dns_record_broker')).toEqual([])
    expect(state('workers_script_gateway')[0]?.bindings[0]).toMatchObject({ name: 'BROKERS', text })
  })

  test.each([
    ['Use a name', { name: 'Events' }],
    ['npm run release', { bundle: 'missing.js' }],
    ['nothing to serve', { brokers: [] }],
    ['needs TLS', { brokers: ['http://broker:8080'] }],
    ['Keep the tunnel', { tunnel: false }],
    ['Write store_url', { store_url: 'file:///bucket' }],
    ['Add ?region', { store_url: 's3://bucket' }],
    ['secrets: GOOGLE_CREDENTIALS', { store_url: 'gs://bucket' }],
    ['either r2_bucket or store_url', { store_url: 'gs://bucket', r2_bucket: { name: 'b' } }],
    ['no open gateway', { auth: 'open' }],
    ['name, sha256 and grants', { auth: { keys: [{ name: 'a', sha256: 'b', grants: [] }] } }],
    ['Only brokers can check passwords', { brokers: [], secrets: {}, r2_bucket: { name: 'b' } }],
    ['either BROKER_PASSWORD', { secrets: {} }],
    ['only these names', { secrets: { ...secrets, AUTH: 'open' } }],
  ])('refuses a plan with "%s"', async (sentence, change) => {
    const text = await terraform({ ...valid, ...change }, 'plan').then(() => 'accepted', String)
    expect(text.replace(/\s+/g, ' ')).toContain(sentence)
  })
})
