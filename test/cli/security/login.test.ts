// Tests `login` and `logout` against oidc-provider and a secured broker, over Kafka and HTTP.
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { rmSync, statSync } from 'node:fs'
import { promisify } from 'node:util'
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { withHttp } from '../../../src/cli/http.ts'
import type { Io } from '../../../src/cli/io.ts'
import { resolveTarget } from '../../../src/cli/profile.ts'
import { changeLogins, readLogins } from '../../../src/cli/sign-on/saved.ts'
import { isRetriable } from '../../../src/client/error.ts'
import { Transport } from '../../../src/client/transport.ts'
import { CLIENT_SECRET, TestProvider } from '../../edge/sign-on/provider.ts'
import { runCli, type Outcome, type RunOptions } from '../../support/cli.ts'
import { SecureFixture } from './fixture.ts'

const FILE = 'state/stratalog/logins.json'
const PATIENT = { timeout: 60_000, interval: 200 }
const stage = new SecureFixture()
const provider = new TestProvider()
vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 })

const run = (line: string, options?: RunOptions) => runCli(line.split(' '), options)
const failure = (text: string | RegExp, code = 1) => ({
  code,
  err: expect.stringMatching(text) as unknown,
})

async function logIn(answers = {}): Promise<Outcome> {
  let visit: Promise<unknown> | undefined
  const onErr = (text: string): void => {
    const page = /^Open (\S+)/.exec(text)?.[1]
    if (page !== undefined) visit = provider.visit(page, answers)
  }
  return run('login', { onErr }).finally(() => visit)
}

/** Runs a command over each protocol. */
async function expectBoth(outcome: object = { code: 0, err: '' }): Promise<void> {
  expect(await run('topic describe orders')).toMatchObject(outcome)
  expect(await run('table list')).toMatchObject(outcome)
}

/** Makes the saved token look as if it had `leftMs` to live. */
const age = (leftMs = 0) =>
  changeLogins((logins) =>
    logins.map(({ tokens, ...login }) => {
      const receivedAtMs = Date.now() + leftMs - tokens.lifetimeMs
      return { ...login, tokens: { ...tokens, receivedAtMs } }
    }),
  )

async function startBroker(signOn: object | undefined): Promise<void> {
  stage.write('auth.json', JSON.stringify({ signOn }))
  await stage.start({ ...provider.brokerSettings(), 'http.auth.file': stage.path('auth.json') })
}
const SECRET = { clientId: 'secret', clientSecret: CLIENT_SECRET }

beforeAll(async () => {
  await provider.start()
  await stage.init()
  await startBroker(provider.signOn({ ...SECRET, deviceClientId: 'public' }))
  await stage.ok('topic create orders --partitions 1')
  await stage.ok('acl create --allow-principal ada --operation All --topic orders')
  stage.write('profile.yaml', `bootstrap: 127.0.0.1:${stage.port}\ntls-ca: secure/ca.crt`)
})
beforeEach(async () => {
  vi.stubEnv('XDG_STATE_HOME', stage.path('state'))
  vi.stubEnv('STRATALOG_PROFILE', stage.path('profile.yaml'))
  rmSync(stage.path(FILE), { force: true })
  await provider.start()
})
afterAll(async () => {
  vi.unstubAllEnvs()
  await stage.close()
  await provider.stop()
})

test('commands use a login with its rights, until a logout revokes it', async () => {
  expect(await run('table list')).toMatchObject(failure("run 'stratalog login'"))
  const { out, err } = await logIn()
  expect(out, err).toMatch(/^Logged in as User:ada at https:\S+, SASL_SSL:/)
  expect(statSync(stage.path(FILE)).mode & 0o777).toBe(0o600)
  await expectBoth()
  expect(await run('topic create other')).toMatchObject(failure('AUTHORIZATION_FAILED'))
  // Explicit credentials take precedence.
  await stage.ok('topic create other')
  const copy = stage.read(FILE)
  expect(copy).not.toContain(CLIENT_SECRET)
  expect(await run('logout')).toMatchObject({ code: 0, err: '' })
  expect(await readLogins()).toEqual([])
  stage.write(FILE, copy)
  await age()
  await expectBoth(failure(/invalid_grant.*run 'stratalog login'/))
  await logIn()
  await expectBoth()
})

test('a login is sent only to the addresses that accepted it', async () => {
  await logIn()
  const own = `127.0.0.1:${stage.port}`
  const isSent = async (bootstrap: string, tls: boolean) =>
    (await resolveTarget({ bootstrap, tls })).security.login !== undefined
  expect(await isSent(own, true)).toBe(true)
  expect(await isSent(own, false)).toBe(false)
  expect(await isSent(`${own},127.0.0.1:${stage.port + 1}`, true)).toBe(false)
  await changeLogins((all) => all.map((one) => ({ ...one, addresses: one.addresses.slice(1) })))
  expect(await run('table list')).toMatchObject(failure('pass a valid --user'))
})

test('processes on all runtimes share one refresh', async () => {
  await logIn()
  await age()
  const before = provider.counts['grant.success']
  const runIn = (STRATALOG_RUNTIME: string) =>
    promisify(execFile)('bin/stratalog', ['topic', 'describe', 'orders'], {
      env: { ...process.env, STRATALOG_RUNTIME },
    })
  await Promise.all(['node', 'deno', 'bun'].map(runIn))
  for (const renew of [
    () => Promise.all([expectBoth(), expectBoth()]),
    () => runIn('deno'),
    () => runIn('bun'),
  ]) {
    await age()
    await renew()
  }
  expect(provider.counts['grant.success']).toBe(before + 4)
})

test.each([-180_000, 3_600_000])('a clock that is off by %i ms costs no login', async (ms) => {
  await logIn()
  await age(-200_000)
  stage.write('clock.cjs', `const { now } = Date; Date.now = () => now() + ${ms}`)
  const env = { ...process.env, NODE_OPTIONS: `--require ${stage.path('clock.cjs')}` }
  await promisify(execFile)('bin/stratalog', ['table', 'list'], { env })
  expect((await readLogins())[0]?.tokens.lifetimeMs).toBeCloseTo(600_000, -4)
  await expectBoth()
  expect((await readLogins())[0]?.tokens.receivedAtMs).toBeLessThanOrEqual(Date.now())
})

test('the device flow sends a PKCE challenge, and then its verifier', async () => {
  const sent = vi.spyOn(globalThis, 'fetch')
  onTestFinished(() => sent.mockRestore())
  expect((await logIn()).code).toBe(0)
  const forms = sent.mock.calls.map(([, init]) => new URLSearchParams(init?.body as string))
  const field = (name: string): string => forms.find((form) => form.has(name))?.get(name) ?? ''
  const challenge = createHash('sha256').update(field('code_verifier')).digest('base64url')
  expect([field('code_challenge_method'), field('code_challenge')]).toEqual(['S256', challenge])
})

test('a running command retries over HTTP until the provider is back', async () => {
  provider.tokenSeconds = 5
  await logIn()
  const io = { stopped: new AbortController().signal } as Io
  await withHttp({ profile: stage.path('profile.yaml') }, io, async (options) => {
    const ask = () => new Transport(options).json('/v1/session', { retriesMax: 0 })
    await provider.stop()
    await expect.poll(() => ask().catch(isRetriable), PATIENT).toBe(true)
    await provider.start()
    expect(await ask()).toMatchObject({ principal: 'User:ada' })
  })
})

test('a consumer outlives its tokens', async () => {
  provider.tokenSeconds = 6
  await logIn()
  const before = provider.counts['grant.success']
  const stop = new AbortController()
  const onOut = (): void => stop.abort()
  const consumer = run('consume orders', { stopped: stop.signal, onOut })
  await expect.poll(() => provider.counts['grant.success'], PATIENT).toBeGreaterThan(before + 1)
  await stage.ok('produce orders', { input: ['late\n'] })
  expect((await consumer).out).toBe('late\n')
})

test('a provider that is down costs no login', async () => {
  await logIn()
  await provider.stop()
  const down = failure('identity provider .* does not answer')
  expect(await logIn()).toMatchObject(down)
  await age(55_000)
  await expectBoth()
  await age()
  await expectBoth(down)
  await provider.start()
  await expectBoth()
  await provider.stop()
  expect(await run('logout --all')).toMatchObject(failure('deleted but not revoked'))
  expect(await readLogins()).toEqual([])
})

test('a failed login says why, and keeps the last one', async () => {
  await logIn()
  const saved = stage.read(FILE)
  provider.audience = 'urn:payroll'
  expect(await logIn()).toMatchObject(failure('server refuses .* audience urn:payroll'))
  provider.claims = { _claim_names: { groups: 'src1' } }
  expect(await logIn()).toMatchObject(failure('too many groups'))
  provider.claims = { groups: 'g'.repeat(40_000) }
  expect(await logIn()).toMatchObject(failure('too long'))
  expect(await logIn({ abort: 'yes' })).toMatchObject(failure('access_denied'))
  provider.tamper = (_, body) => void Object.assign(body, { expires_in: 0.3 })
  expect(await run('login')).toMatchObject(failure('The code has expired'))
  provider.tamper = (_, body) => void delete body['device_authorization_endpoint']
  expect(await run('login')).toMatchObject(failure('does not offer the device flow'))
  expect(await stage.fails('login')).toContain('instead of this login')
  expect(stage.read(FILE)).toBe(saved)
})

test("a running command does not take over another person's login", async () => {
  await logIn()
  await age()
  const { security } = await resolveTarget({ profile: stage.path('profile.yaml') })
  await logIn({ login: 'bob' })
  await expect(must(security.login, 'It is saved')()).rejects.toThrow('ended or replaced')
})

test('a token of a withdrawn key is refused, and a new login works', async () => {
  await logIn()
  const old = stage.read(FILE)
  provider.rotateKey()
  // A broker reloads keys at most every five seconds.
  await expect.poll(async () => (await logIn()).code, PATIENT).toBe(0)
  await expectBoth()
  stage.write(FILE, old)
  await expectBoth(failure("no longer accepts your saved login; run 'stratalog login'"))
})

test('a damaged file is reported without its content', async () => {
  await logIn()
  stage.write(FILE, stage.read(FILE).slice(0, -9))
  await expectBoth(failure(/^stratalog: \S+ is damaged.*login'\n$/))
})

test('a server without a client for the device flow says what to set', async () => {
  await startBroker(provider.signOn(SECRET))
  expect(await run('login')).toMatchObject(failure('set signOn.deviceClientId'))
  await startBroker(undefined)
  expect(await run('login')).toMatchObject(failure('have no signOn'))
})

test('a Kafka port without OAUTHBEARER is left out of the login', async () => {
  const auth = { signOn: provider.signOn(), issuers: [provider.issuer()] }
  stage.write('auth.json', JSON.stringify(auth))
  await stage.start({ 'http.auth.file': stage.path('auth.json') })
  const { out, err } = await logIn()
  expect(err).toMatch(/only commands that use HTTP.*OAUTHBEARER is disabled; .* sasl.enabled/)
  expect(out).toMatch(/ at https:\S+\n$/)
  expect((await run('table list')).code).toBe(0)
  expect(await logIn({ login: 'admin' })).toMatchObject(failure('names a super user'))
})
