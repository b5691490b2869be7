// Plants secrets in every sensitive setting, URL and credential, and searches all output for
// them. The cases come from the settings tables, so a new setting is covered without a change here.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { openObjectStore } from '../../adapters/object-store/open.ts'
import { resolveSettings } from '../../src/broker/start-options.ts'
import { services } from '../../src/cli/wiring.ts'
import { BROKER_SETTINGS } from '../../src/config/broker-settings.ts'
import { explainSettings } from '../../src/config/explain.ts'
import { environmentName, loadSettings, type Sources } from '../../src/config/load.ts'
import { loggable } from '../../src/platform/metrics/log-fields.ts'
import { AUDIT_TOPIC } from '../../src/security/audit/audit-event.ts'
import * as m38 from '../../src/wire/messages/38-create-delegation-token.ts'
import { Client } from '../broker/fixture.ts'
import { Api } from '../broker/requests.ts'
import { runCli } from '../support/cli.ts'
import {
  ADMIN,
  authWith,
  basic,
  bearer,
  doorAt,
  key,
  keyOf,
  logIn,
  passwordOf,
  securedSettings,
} from '../edge/secured/fixture.ts'
import { startFakeS3, type FakeS3 } from '../fakes/s3-server.ts'
import { newFolder } from '../support/folders.ts'
import { LAUNCHER } from '../support/launcher.ts'

vi.setConfig({ testTimeout: 120_000 })

/** Valid as a password, and as a 32-byte key in hex. Each MARK in it counts as a leak. */
const SECRET = 'c0ffee42'.repeat(8)
const MARK = 'c0ffee42'
const AWS = { AWS_ACCESS_KEY_ID: 'test', AWS_SECRET_ACCESS_KEY: SECRET, AWS_REGION: 'us-east-1' }

const sensitive = BROKER_SETTINGS.filter(({ type }) => type === 'password')
const SENSITIVE = sensitive.flatMap(({ name, perListener }) =>
  perListener === true ? [name, `listener.name.http.${name}`] : [name],
)
/** Secrets of Kafka that have no row here, and a misspelling. */
const FOREIGN = ['password.encoder.secret', 'ssl.key.pasword']

const folder = newFolder('store-secrets')
let s3: FakeS3
let urls: string[]

beforeAll(async () => {
  s3 = await startFakeS3({ accessKeyId: 'test', secretAccessKey: SECRET })
  for (const [name, value] of Object.entries(AWS)) vi.stubEnv(name, value)
  const [{ host }, at] = [new URL(s3.endpoint), `endpoint=${s3.endpoint}`]
  urls = [
    ...[SECRET, `id:${SECRET}`, `id:a/${SECRET}`, `id:a@${SECRET}`].map(
      (user) => `s3://${user}@bucket?${at}`,
    ),
    `s3://bucket?${at}&sig=${SECRET}`,
    `s3://bucket?${at}#${SECRET}`,
    `s3://bucket?endpoint=http://id:${SECRET}@${host}`,
    `ftp://id:${SECRET}@${host}`,
    `file://${folder}/absent?key=${SECRET}`,
  ]
})
afterAll(async () => {
  vi.unstubAllEnvs()
  await s3.stop()
  fs.rmSync(folder, { recursive: true })
})

/** Returns the lines of `outputs` that contain a secret. Errors include their causes. */
function leaks(outputs: readonly unknown[], secrets: readonly string[] = [MARK]): string[] {
  const whole = { depth: null, maxArrayLength: null, maxStringLength: null }
  const lines = outputs.flatMap((one) =>
    (typeof one === 'string' ? one : inspect(one, whole)).split('\n'),
  )
  return lines.filter((line) => secrets.some((secret) => line.includes(secret)))
}

function explained(sources: Sources): unknown {
  try {
    const loaded = loadSettings(sources)
    return JSON.stringify([
      loaded.warnings,
      explainSettings(loaded).filter(({ source }) => source !== 'default'),
    ])
  } catch (error) {
    return error
  }
}

async function printed(...argv: string[]): Promise<string> {
  const { out, err } = await runCli(argv, { services, stopped: AbortSignal.abort() })
  return out + err
}

it('every setting that is named like a secret is sensitive', () => {
  const named = BROKER_SETTINGS.filter(({ name }) =>
    /(password|secret|\.key|jaas\.config)$/.test(name),
  )
  expect(sensitive).toEqual(expect.arrayContaining(named))
  expect(leaks([explained({ flags: [`broker.rack=${SECRET}`] })])).toHaveLength(1)
})

it('sensitive settings stay hidden, however they are written', async () => {
  const outputs: unknown[] = []
  const stderr = vi
    .spyOn(process.stderr, 'write')
    .mockImplementation((text) => outputs.push(text) > 0)
  onTestFinished(() => stderr.mockRestore())
  for (const name of [...SENSITIVE, ...FOREIGN]) {
    for (const value of [SECRET, MARK, `${SECRET}\ufffd`]) {
      outputs.push(explained({ environment: { [environmentName(name)]: value } }))
      outputs.push(explained({ flags: [`${name}.file=f`], readSecret: () => value }))
    }
    for (const rest of [`=${SECRET}`, `:${SECRET}`, ` ${SECRET}`, `:${SECRET}=`]) {
      outputs.push(
        explained({ flags: [name + rest] }),
        await printed('config', 'explain', name, '--set', name + rest),
      )
    }
    const values = ['%', '"%', '*%', '!%', '|%', '{%: 1}', '[%', '%: x', '"a"%'].map(
      (form) => `: ${form}`,
    )
    for (const rest of [...values, ':%', '=%', '=-----BEGIN KEY-----\n%\n-----END KEY-----']) {
      const read = (): Uint8Array =>
        Buffer.from(`node.id: 1\n${name}${rest.replace('%', SECRET)}\n`)
      // Only the table can tell that a nested name is part of a secret.
      if (rest.includes('{') && FOREIGN.includes(name)) continue
      for (const configFile of ['a.yaml', 'a.properties']) {
        outputs.push(
          await resolveSettings({ configFile }, read).then(
            ({ warnings }) => warnings,
            (error: unknown) => error,
          ),
        )
      }
    }
  }
  expect(leaks(outputs)).toEqual([])
})

it('credentials in a URL stay hidden in every setting, flag and log line', async () => {
  const outputs: unknown[] = []
  for (const url of urls) {
    for (const { name } of BROKER_SETTINGS) outputs.push(explained({ flags: [`${name}=${url}`] }))
    outputs.push(
      explained({ flags: [`store.mirrors=cold=${url}`] }),
      loggable({ url, error: new Error(url) }),
    )
    outputs.push(await openObjectStore(url, AWS).catch((error: unknown) => error))
    const gateway = ['gateway', '--http', '127.0.0.1:0', '--brokers', s3.endpoint]
    for (const flag of ['--store', '--brokers', '--cache'])
      outputs.push(await printed(...gateway, flag, url))
    outputs.push(
      await printed('tier', 'doctor', '--store', url),
      await printed('topic', 'list', '--bootstrap', url),
    )
  }
  outputs.push(await printed('topic', 'list', `--password=${SECRET}`))
  for (const text of [
    'streamSecret: %',
    'streamSecret: *%',
    'streamSecret: |%',
    'keys: [{name: a, sha256: %}]',
  ]) {
    fs.writeFileSync(join(folder, 'bad.yaml'), text.replace('%', MARK))
    outputs.push(
      await printed(
        'gateway',
        '--http',
        '127.0.0.1:0',
        '--brokers',
        s3.endpoint,
        '--auth',
        join(folder, 'bad.yaml'),
      ),
    )
  }
  expect(leaks(outputs)).toEqual([])
})

/** Starts a server. `stop` returns all that it has printed. */
async function serve(...argv: string[]) {
  const child = spawn(LAUNCHER, [...argv, '--http', '127.0.0.1:0'])
  const closed = once(child, 'close')
  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk) => (output += String(chunk)))
  const stop = async (): Promise<string> => {
    child.kill()
    await closed
    return output
  }
  onTestFinished(async () => void (await stop()))
  await expect.poll(() => output, { timeout: 60_000 }).toMatch(/^ready .*\n/m)
  const kafka = { host: '127.0.0.1', port: Number(/kafka=\S+:(\d+)/.exec(output)?.[1]) }
  return { url: `http://${/ http=(\S+)/.exec(output)?.[1]}`, kafka, stop }
}

async function useKafka(
  address: { host: string; port: number },
  secrets: string[],
): Promise<unknown[]> {
  const outputs: unknown[] = []
  for (const mechanism of ['PLAIN', 'OAUTHBEARER', 'SCRAM-SHA-256']) {
    for (const form of [
      '\0admin\0%',
      '\0%\0x',
      '%',
      'n,,\x01auth=Bearer %\x01\x01',
      'n,,n=%,r=x',
    ]) {
      const client = await Client.connect(address)
      outputs.push(await logIn(client, mechanism, form.replace('%', SECRET)))
      await client.close()
    }
  }
  const client = await Client.connect(address)
  await logIn(client, 'PLAIN', `\0admin\0${passwordOf('admin')}`)
  const tokens = {
    request: m38.createDelegationTokenRequest,
    response: m38.createDelegationTokenResponse,
  }
  const hmac = Buffer.from((await client.call(tokens, 2, { maxLifetimeMs: -1 })).hmac)
  secrets.push(hmac.toString('base64'), hmac.toString('hex'))
  for (const resource of [
    { resourceType: 4, resourceName: '1' },
    { resourceType: 2, resourceName: 't' },
  ]) {
    for (const name of [...SENSITIVE, ...FOREIGN]) {
      const resources = [{ ...resource, configs: [{ name, value: SECRET }] }]
      outputs.push(
        await client.call(Api.incrementalAlterConfigs, 1, { resources }),
        await client.call(Api.alterConfigs, 2, { resources }),
      )
    }
    const resources = [{ ...resource, configurationKeys: null }]
    outputs.push(await client.call(Api.describeConfigs, 4, { resources, includeSynonyms: true }))
  }
  await client.close()
  return outputs
}

async function useHttp(url: string, oauth: string, secrets: string[]): Promise<unknown[]> {
  const door = doorAt(url)
  const issue = async (kind: string, body: object) =>
    (await (await door(ADMIN, `POST /v1/${kind}`, { ...body, ttlSeconds: 600 })).json()) as Record<
      string,
      string
    >
  const { token = '' } = await issue('tokens', { grants: ['read:t'] })
  const link = new URL((await issue('links', { path: '/v1/archive/t' }))['url'] ?? '')
  secrets.push(token.slice(-30), link.searchParams.get('signature')?.slice(0, 30) ?? '')
  const responses = [await fetch(link)]
  const wrong = [basic('admin', SECRET), basic(SECRET), bearer(SECRET), { 'x-api-key': SECRET }]
  for (const as of [ADMIN, key('robot'), bearer(oauth), bearer(token), ...wrong]) {
    responses.push(await door(as, 'POST /v1/topics/t/records', { value: 'v' }))
    responses.push(await door(as, 'PUT /v1/topics/u', { settings: { 'ssl.key.password': SECRET } }))
    responses.push(
      await door({ ...as, 'idempotency-key': SECRET }, 'POST /v1/topics/t/records?mode=intake', {
        value: 'v',
      }),
    )
  }
  for (const query of [`token=${token}`, `token=${SECRET}`, `signature=${SECRET}`]) {
    responses.push(
      await door({}, `GET /v1/topics/u?${query}`),
      await door({}, `GET /absent?${query}`),
    )
  }
  return Promise.all(responses.map(async (one) => [[...one.headers], await one.text()]))
}

it('a running broker and its gateway reveal no secret', async () => {
  const { settings, issuer, write } = await securedSettings(folder, { keys: { robot: [] } })
  const store = `s3://bucket?endpoint=${s3.endpoint}&pathStyle=true`
  const valueOf = (name: string): string =>
    name.endsWith('.url') ? `file://${folder}/jwks?key=${SECRET}` : SECRET
  const all = {
    ...settings,
    ...Object.fromEntries(SENSITIVE.map((name) => [name, valueOf(name)])),
    'sasl.enabled.mechanisms': 'PLAIN,OAUTHBEARER,SCRAM-SHA-256',
    'cluster.key.file': write('secret', SECRET),
    'audit.log.enable': true,
    'store.url': store,
    'journal.file.bytes': 4 << 20,
    'disk.reserve.bytes': 0,
  }
  const [config, data] = [write('all.yaml', JSON.stringify(all)), join(folder, 'data')]
  const broker = await serve('start', '--config', config, '--data-dir', data)
  const gateway = await serve(
    ...['gateway', '--brokers', broker.url, '--store', store, '--auth', all['http.auth.file']],
    ...['--user', 'gateway', '--password-file', write('password', passwordOf('gateway'))],
    ...['--key-file', all['cluster.key.file']],
    ...['--cache', `redis://id:${SECRET}@${new URL(s3.endpoint).host}`],
  )
  const oauth = issuer.token()
  const scramKeys =
    fs.readFileSync(all['sasl.initial.credentials.file'], 'utf8').match(/[\w+/]{43}=/g) ?? []
  const secrets = [
    MARK,
    passwordOf(''),
    keyOf('robot'),
    authWith({}).streamSecret,
    oauth.slice(-30),
    ...scramKeys,
  ]
  for (const as of [ADMIN, basic('gateway'), basic('admin', SECRET)])
    secrets.push(as.authorization.slice(6))
  const outputs = [
    ...(await useHttp(broker.url, oauth, secrets)),
    ...(await useHttp(gateway.url, oauth, secrets)),
    ...(await useKafka(broker.kafka, secrets)),
    await gateway.stop(),
    await printed('config', 'explain', '--config', config),
    await printed('config', 'explain', '--config', config, '--json'),
  ]
  for (const path of [
    '/',
    '/healthz',
    '/brokers',
    '/metrics',
    '/v1/gateway/policy',
    `/v1/archive/${AUDIT_TOPIC}`,
  ]) {
    outputs.push(await (await doorAt(broker.url)(basic('gateway'), `GET ${path}`)).text())
  }
  outputs.push(await broker.stop(), fs.readdirSync(data, { recursive: true }))
  for (const name of fs.readdirSync(join(data, 'audit')))
    outputs.push(fs.readFileSync(join(data, 'audit', name), 'utf8'))
  const bucket = await openObjectStore(store, AWS)
  outputs.push(await bucket.list({ prefix: '', limit: 1_000 }).finally(() => bucket.close()))
  expect(leaks(outputs, secrets)).toEqual([])
  for (const sign of [
    'access denied',
    'stratalog_access_denied_total',
    'isSensitive: true',
    'HTTP via',
    "'meta/",
    '(hidden)',
  ]) {
    expect(leaks(outputs, [sign]), sign).not.toEqual([])
  }
})
