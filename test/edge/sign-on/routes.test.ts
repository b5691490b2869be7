// Tests the sign-on routes against oidc-provider. Each step goes to a new gateway, unless a test
// keeps one, which shows that no server holds a session.
import { afterAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { GATEWAY_LIMITS, createGateway } from '../../../edge/gateway.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { SimUpstream } from '../../sim/upstream.ts'
import { guardOf, parseAuthSettings } from '../../../edge/auth/settings.ts'
import type { Attempt, Tokens } from '../../../edge/sign-on/tokens.ts'
import { CLIENT_SECRET, TestProvider } from './provider.ts'

const ports = { clock: createClock(), crypto: createCrypto(), compression: createCompression() }
const HOST = 'console.localhost'
const redirectUri = `https://${HOST}/`
const provider = new TestProvider()
let auth: object = {}
let aheadMs = 0

interface Answer extends Tokens {
  readonly status: number
  readonly detail: string
  readonly url: string
  readonly attempt: Attempt
}

function openGateway() {
  const now = (): number => Date.now() + aheadMs
  const clock = Object.assign(createClock(), { wallMs: now, monotonicMs: () => aheadMs })
  const guard = guardOf(parseAuthSettings('auth.yaml', auth), { ...ports, clock, fetch })
  const failed = (error: unknown): void => expect(error).toBeUndefined()
  const upstream = new SimUpstream(ports)
  const app = createGateway({ ...ports, clock, upstream, limits: GATEWAY_LIMITS, guard, failed })
  const ask = async (path: string, json?: object, headers = {}): Promise<Answer> => {
    const body = json && { method: 'POST', body: JSON.stringify(json) }
    const response = await app.request(path, { ...body, headers: { host: HOST, ...headers } })
    return { ...((await response.json()) as Answer), status: response.status }
  }
  const session = ({ token }: Tokens) =>
    ask('/v1/session', undefined, { authorization: `Bearer ${token}` })
  return { guard, ask, session }
}

const step = (name: string, json: object, headers = {}) =>
  openGateway().ask(`/v1/sign-on/${name}`, json, headers)
const refresh = ({ refreshToken }: Tokens) => step('refresh', { refreshToken })
const signIn = async () => step('finish', await comeBack())
const refusal = (text: string, status = 400) => ({
  status,
  detail: expect.stringContaining(text) as unknown,
})

async function comeBack() {
  const { url, attempt } = await step('start', { redirectUri })
  return { redirectUri, attempt, query: (await provider.visit(url)).search }
}

function configure(changes = {}, audience?: string): void {
  auth = { issuers: [provider.issuer(audience)], signOn: provider.signOn(changes) }
}

beforeEach(async () => {
  await provider.start()
  provider.allow(redirectUri)
  configure()
  aheadMs = 0
})
afterAll(() => provider.stop())

test.each([
  ['a public client', {}, undefined],
  ['a client with a secret', { clientId: 'secret', clientSecret: CLIENT_SECRET }, undefined],
  ['ID tokens', { token: 'id', parameters: { prompt: 'consent' } }, 'public'],
])('a person signs in, refreshes and signs out with %s', async (_, changes, audience) => {
  configure(changes, audience)
  const first = await signIn()
  const second = await refresh(first)
  for (const tokens of [first, second]) {
    expect(await openGateway().session(tokens)).toMatchObject({ principal: 'User:ada' })
  }
  const { refreshToken, logoutHint } = second
  const { url } = await step('end', { redirectUri, refreshToken, logoutHint })
  // An ID token that the server accepts must stay out of the browser's history.
  expect(url.includes('id_token_hint')).toBe(audience === undefined)
  expect(await refresh(second)).toMatchObject(refusal('invalid_grant'))
})

test.each([
  ['state', 'unexpected "state"'],
  ['nonce', 'unexpected ID Token "nonce"'],
  ['verifier', 'invalid_grant'],
])('a wrong %s is refused', async (name, text) => {
  const back = await comeBack()
  const attempt = { ...back.attempt, [name]: 'x'.repeat(43) }
  expect(await step('finish', { ...back, attempt })).toMatchObject(refusal(text))
  const without = { ...attempt, [name]: undefined }
  expect(await step('finish', { ...back, attempt: without })).toMatchObject(refusal(name))
})

test('a code of another issuer, a denial and a used code are refused', async () => {
  const back = await comeBack()
  const edited = (from: string, to: string) =>
    step('finish', { ...back, query: back.query.replace(from, to) })
  expect(await edited('iss=', 'iss=x')).toMatchObject(refusal('"iss"'))
  expect(await edited('code=', 'error=access_denied&x=')).toMatchObject(refusal('access_denied'))
  expect((await step('finish', back)).status).toBe(200)
  expect(await step('finish', back)).toMatchObject(refusal('invalid_grant'))
})

test.each([
  ['https://other.localhost/', 'a page of this server'],
  [`https://${HOST}@other.localhost/`, 'a page of this server'],
  [`${redirectUri}?next=//other.localhost`, 'without a query'],
  [`http://${HOST}/`, 'HTTPS'],
  ['//other.localhost/', 'HTTPS'],
])('a redirect to %s is refused', async (uri, text) => {
  for (const name of ['start', 'end']) {
    expect(await step(name, { redirectUri: uri })).toMatchObject(refusal(text))
  }
})

test('a page of another site is served only if it is in origins', async () => {
  const origin = 'https://proxy.localhost'
  expect((await step('start', { redirectUri }, { origin })).status).toBe(403)
  auth = { ...auth, origins: [origin] }
  expect((await step('start', { redirectUri: `${origin}/log/` }, { origin })).status).toBe(200)
})

test('a token for another audience opens no session, and its summary says why', async () => {
  provider.audience = 'urn:payroll'
  const tokens = await signIn()
  expect(tokens.summary).toContain('audience urn:payroll')
  expect((await openGateway().session(tokens)).status).toBe(401)
})

test('an expired token opens no session, and is not handed out', async () => {
  const tokens = await signIn()
  aheadMs = 700_000
  expect((await openGateway().session(tokens)).status).toBe(401)
  expect(await signIn()).toMatchObject(refusal('has expired'))
})

test('an opaque access token and a wrong secret are refused with the remedy', async () => {
  configure({ parameters: {} })
  expect(await signIn()).toMatchObject(refusal('set signOn.token to id'))
  configure({ clientId: 'secret', clientSecret: 'wrong' })
  expect(await signIn()).toMatchObject(refusal('invalid_client'))
})

test('after a rotation of keys the old token is refused, and a refresh goes on', async () => {
  const { session } = openGateway()
  const old = await signIn()
  expect((await session(old)).status).toBe(200)
  provider.rotateKey()
  aheadMs = 5000
  expect((await session(await refresh(old))).status).toBe(200)
  expect((await session(old)).status).toBe(401)
})

test('a provider that is down costs no session', async () => {
  const { session } = openGateway()
  const tokens = await signIn()
  await session(tokens)
  await provider.stop()
  const down = refusal(`${provider.url}: it does not answer`, 503)
  expect(await step('start', { redirectUri })).toMatchObject(down)
  expect(await refresh(tokens)).toMatchObject(down)
  expect((await session(tokens)).status).toBe(200)
  await provider.start()
  expect((await refresh(tokens)).status).toBe(200)
})

test.each([
  [{ issuer: 'https://other.localhost' }, 'check signOn.issuer'],
  [{ authorization_endpoint: 'javascript:void 0' }, 'lacks HTTPS'],
])('metadata with %j is refused', async (changes, text) => {
  provider.tamper = (_, body) => void Object.assign(body, changes)
  expect(await step('start', { redirectUri })).toMatchObject(refusal(text, 503))
})

test('the public description omits the secret, and follows the settings', async () => {
  configure({ clientId: 'secret', clientSecret: CLIENT_SECRET })
  const { guard, ask } = openGateway()
  expect(await ask('/v1/sign-on')).toEqual({ status: 200, issuer: provider.url, device: null })
  Object.defineProperty(guard, 'signOn', { value: undefined })
  expect(await ask('/v1/sign-on')).toMatchObject(refusal('Add signOn', 404))
})

test('one address gets a limited number of steps', async () => {
  const { ask } = openGateway()
  for (let count = 0; count < 100; count++)
    expect((await ask('/v1/sign-on/start', {})).status).toBe(400)
  expect((await ask('/v1/sign-on/start', { redirectUri })).status).toBe(429)
})

test.each([
  [{ issuer: 'http://id.example.com' }, 'signOn.issuer: expected an https:// URL'],
  [{ scope: 'profile' }, 'signOn.scope: must include openid'],
  [{ parameters: { redirect_uri: 'x' } }, 'signOn.parameters: must not replace'],
])('the settings %j are refused', (changes, text) => {
  expect(() => parseAuthSettings('auth.yaml', { signOn: provider.signOn(changes) })).toThrow(text)
})

test.each([
  ['an error page', new Response('<html>', { status: 403 })],
  ['a maintenance page', new Response('<html>')],
  ['a request to wait', Response.json({ error: 'temporarily_unavailable' }, { status: 400 })],
])('%s is no refusal of a refresh token', async (_, response) => {
  const send = fetch
  vi.stubGlobal('fetch', (url: string) => (url.endsWith('/token') ? response : send(url)))
  onTestFinished(() => void vi.unstubAllGlobals())
  expect(await step('refresh', { refreshToken: 'any' })).toMatchObject({ status: 503 })
})

test("a logout also names its page in Cognito's way", async () => {
  const { url } = await step('end', { redirectUri })
  expect(new URL(url).searchParams.get('logout_uri')).toBe(redirectUri)
})
