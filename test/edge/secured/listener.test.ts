// The settings that secure a broker's HTTP listener, and gateways that reach it over HTTPS.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import * as https from 'node:https'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { loadSettings } from '../../../src/config/load.ts'
import { startBroker } from '../../../src/main.ts'
import { trustingFetch } from '../../../src/platform/http/trusting-fetch.ts'
import { makeCertificate } from '../../peer/certificates.ts'
import { newFolder } from '../../support/folders.ts'
import { LAUNCHER } from '../../support/launcher.ts'
import {
  ADMIN,
  basic,
  doorAt,
  doorOf,
  key,
  keyOf,
  openFixture,
  passwordOf,
  securedSettings,
  statusOf,
  type Fixture,
} from './fixture.ts'

vi.setConfig({ testTimeout: 90_000, hookTimeout: 60_000 })

const folder = newFolder('store-https')
const file = (name: string): string => join(folder, name)
const WRITE = 'POST /v1/topics/orders/records'
afterAll(() => fs.rmSync(folder, { recursive: true }))

it('only an authenticating HTTP listener may leave loopback', () => {
  const load = (...flags: string[]) =>
    loadSettings({ flags: ['http.listen=0.0.0.0:8080', ...flags] })
  const acls = 'authorizer.class.name=StandardAuthorizer'
  expect(load(acls).warnings.join()).toContain('http.tls.enable')
  expect(() => load()).toThrow('without authentication')
  expect(() => load(acls, 'http.anonymous.allow=true')).toThrow('without authentication')
  for (const value of ['User:*', 'User:ANONYMOUS', 'gateway']) {
    expect(() => load(acls, `http.trusted.gateways=${value}`)).toThrow('authenticated users')
  }
})

it('SASL, ACLs or an auth file alone secure HTTP', async () => {
  const { settings } = await securedSettings(folder, { keys: { robot: ['read:*'] } })
  for (const [pattern, statuses] of [
    [/^(listeners|sasl)/, [401, 200, 401]],
    [/^(authorizer|super|sasl.initial)/, [401, 401, 401]],
    [/^http.auth/, [401, 401, 403]],
  ] as const) {
    const chosen = Object.entries(settings).filter(([name]) => pattern.test(name))
    const broker = await startBroker({
      memory: true,
      logLevel: 'silent',
      settings: Object.fromEntries(chosen),
    })
    onTestFinished(() => broker.close())
    const door = doorAt(`http://127.0.0.1:${broker.http.port}`)
    const writes = [{}, ADMIN, key('robot')].map((as) => statusOf(door(as, WRITE, { value: 'v' })))
    expect(await Promise.all(writes), String(pattern)).toEqual(statuses)
  }
})

it('anonymous clients get the ACLs of User:ANONYMOUS, if they are allowed', async () => {
  const stage = await openFixture({ settings: { 'http.anonymous.allow': 'true' } })
  onTestFinished(() => stage.close())
  await statusOf(stage.builtIn(ADMIN, 'PUT /v1/topics/orders'))
  await stage.add({ principal: 'User:ANONYMOUS' })
  const read = 'GET /v1/topics/orders'
  for (const door of [stage.builtIn, stage.gateway({ auth: null, allowsAnonymous: true })]) {
    expect(await statusOf(door({}, read))).toBe(200)
    expect(await statusOf(door({}, WRITE, { value: 'v' }))).toBe(403)
    expect(await statusOf(door({ origin: 'https://other.example' }, read))).toBe(403)
    expect(await statusOf(door(basic('admin', 'wrong'), read))).toBe(401)
  }
  expect(await statusOf(stage.gateway()({}, read))).toBe(401)
  expect(await statusOf(stage.gateway({ auth: null, authorization: null })({}, read))).toBe(503)
})

it('a gateway with credentials serves only its keys until the cluster is secured', async () => {
  const stage = await openFixture({ keys: { robot: ['read:*'] } })
  const open = await startBroker({ memory: true })
  onTestFinished(() => stage.close().finally(() => open.close()))
  const door = stage.gateway({ store: null, brokers: [`http://127.0.0.1:${open.http.port}`] })
  const lists = [key('robot'), ADMIN, {}].map((as) => statusOf(door(as, 'GET /v1/topics')))
  expect(await Promise.all(lists)).toEqual([200, 401, 401])
})

describe('over HTTPS', () => {
  let stage: Fixture
  let url: string
  beforeAll(async () => {
    for (const name of ['ca', 'other']) await makeCertificate(folder, name)
    await makeCertificate(folder, 'admin', { by: 'ca', ip: '127.0.0.1' })
    const settings = {
      'http.tls.enable': 'true',
      'ssl.keystore.location': file('admin.crt'),
      'ssl.key.location': file('admin.key'),
      'ssl.truststore.location': file('ca.crt'),
      'listener.name.http.ssl.client.auth': 'requested',
      'ssl.principal.mapping.rules': 'RULE:^CN=(.*)$/$1/',
    }
    stage = await openFixture({ settings, keys: { gateway: [] } })
    url = stage.url.replace('http', 'https')
  })
  afterAll(() => stage.close())

  it('a client certificate names the user', async () => {
    const [ca, cert, secret] = ['ca.crt', 'admin.crt', 'admin.key'].map((name) =>
      fs.readFileSync(file(name)),
    )
    const get = (options: object) =>
      new Promise((resolve, reject) => {
        https
          .get(`${url}/metrics`, { ca, agent: false, ...options }, (message) =>
            resolve(message.resume().statusCode),
          )
          .on('error', reject)
      })
    expect([await get({ cert, key: secret }), await get({})]).toEqual([200, 401])
  })

  it.each([
    ['node', 'ca'],
    ['deno', 'ca'],
    ['bun', 'ca'],
    ['node', 'other'],
    ['deno', 'other'],
    ['bun', 'other'],
  ])('a gateway on %s verifies brokers with %s.crt', async (runtime, ca) => {
    const login =
      runtime === 'bun'
        ? ['--api-key-file', stage.write('key', keyOf('gateway'))]
        : [
            '--user',
            'gateway',
            '--password-file',
            stage.write('password', `${passwordOf('gateway')}\n`),
          ]
    const tls = [
      '--tls-ca',
      file(`${ca}.crt`),
      '--https-cert',
      file('admin.crt'),
      '--https-key',
      file('admin.key'),
    ]
    const env = { ...process.env, STRATALOG_RUNTIME: runtime }
    const child = spawn(
      LAUNCHER,
      ['gateway', '--http', '127.0.0.1:0', '--brokers', url, ...login, ...tls],
      { env },
    )
    const closed = once(child, 'close')
    const client = trustingFetch(fs.readFileSync(file('ca.crt'), 'utf8'))
    onTestFinished(async () => {
      client.close()
      child.kill()
      await closed
    })
    let output = ''
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => (output += String(chunk)))
    await expect.poll(() => output, { timeout: 30_000 }).toContain('ready http=')
    const door = doorOf((path, init) =>
      client.fetch(`https://${/http=(\S+)/.exec(output)?.[1]}${path}`, init),
    )
    expect(await statusOf(door(ADMIN, WRITE, { value: runtime })), output).toBe(
      ca === 'ca' ? 200 : 503,
    )
    if (ca !== 'ca') return expect.poll(() => output).toContain('--tls-ca')
    expect(await (await door(ADMIN, 'GET /v1/archive/orders')).text()).toContain(runtime)
    expect(await statusOf(door({}, 'GET /v1/topics'))).toBe(401)
  })
})
