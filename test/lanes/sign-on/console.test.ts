// Tests single sign-on in Chromium. The broker verifies tokens with `sasl.oauthbearer.*`. The
// gateway has a client secret. The Worker's access tokens are opaque, so it uses ID tokens.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import { CLIENT_SECRET, TestProvider } from '../../edge/sign-on/provider.ts'
import { startWorker, type RunningWorker } from '../../edge/worker.ts'
import { checkView, logIn, openPage, screenshot } from '../page/fixture.ts'
import { sharedBroker, startCluster, startGateway, type Cluster } from '../page/fixture.ts'
import { newFolder } from '../page/support/scratch.ts'

const PLACE = '#/topics/orders/records'
const RECORDS = '/v1/topics/orders/records'
const STORED = 'sessionStorage.length + localStorage.length + document.cookie.length'
const provider = new TestProvider()
const urls = { broker: '', gateway: '', Worker: '' }
let broker: Cluster
let worker: RunningWorker | undefined

function authFile(content: object): string {
  const path = join(newFolder(), 'auth.json')
  writeFileSync(path, JSON.stringify(content))
  return path
}

beforeAll(async () => {
  await provider.start()
  const file = authFile({ signOn: provider.signOn() })
  const settings = { ...provider.brokerSettings(), 'http.auth.file': file }
  broker = await startCluster({ secured: true, settings })
  await broker.cli(...'acl create --allow-principal ada --operation Read --topic orders'.split(' '))
  const open = await sharedBroker()
  for (const one of [broker, open]) await one.send('POST', RECORDS, { value: 'first order' })
  const signOn = provider.signOn({ clientId: 'secret', clientSecret: CLIENT_SECRET })
  const auth = authFile({ signOn, issuers: [provider.issuer()] })
  const gateway = await startGateway('--brokers', open.url, '--auth', auth)
  const AUTH = JSON.stringify({
    signOn: provider.signOn({ token: 'id', parameters: { prompt: 'consent' } }),
    issuers: [provider.issuer('public')],
  })
  worker = await startWorker({ BROKERS: open.url, AUTH })
  Object.assign(urls, { broker: broker.url, gateway: gateway.url, Worker: worker.url })
  provider.allow(...Object.values(urls).map((url) => `${url}/`))
})
beforeEach(() => provider.start())
afterAll(() => Promise.all([worker?.stop(), provider.stop()]))

const open = (url = broker.url, place = PLACE) => openPage({ url, provider: provider.url }, place)
const click = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click()
const sees = (page: Page, text: string | RegExp) => page.getByText(text).first().waitFor()
const begin = (page: Page) => click(page, 'Continue with single sign-on')

async function confirm(page: Page): Promise<void> {
  await page.locator('[name=login]').fill('ada')
  await page.locator('[name=password]').fill('any')
  await click(page, 'Sign-in')
  await click(page, 'Continue')
}

async function signIn(page: Page): Promise<Page> {
  await begin(page)
  await confirm(page)
  await sees(page, 'first order')
  return page
}

test.each(['broker', 'gateway', 'Worker'] as const)(
  'a person signs in, stays and signs out on a %s',
  async (host) => {
    provider.tokenSeconds = 8
    const before = { ...provider.counts }
    const page = await signIn(await open(urls[host]))
    expect(page.url()).toBe(`${urls[host]}/${PLACE}`)
    await page.locator('.account').getByText('ada').waitFor()
    const grants = () => provider.counts['grant.success'] - before['grant.success']
    await expect.poll(grants).toBeGreaterThan(1)
    provider.tokenSeconds = 600
    await expect.poll(grants).toBeGreaterThan(grants())
    const source = host === 'broker' ? broker : await sharedBroker()
    await source.send('POST', RECORDS, { value: `renewed on a ${host}` })
    await sees(page, `renewed on a ${host}`)
    await screenshot(page, `signed-in-${host}`)
    await page.reload()
    await sees(page, 'first order')
    expect(await page.evaluate(STORED)).toBe(0)

    expect(provider.counts['grant.revoked']).toBe(before['grant.revoked'])
    await click(page, 'Log out')
    await sees(page, 'Yes, sign me out')
    expect(provider.counts['grant.revoked']).toBe(before['grant.revoked'] + 1)
    await click(page, 'Yes, sign me out')
    await sees(page, 'Log in to Stratalog')
    expect(await page.evaluate(STORED)).toBe(0)
    await begin(page)
    await page.locator('[name=login]').waitFor()
  },
)

test.each(['state', 'nonce'])('an answer with a wrong %s is refused', async (name) => {
  const page = await open()
  const leaving = page.waitForRequest((request) => request.url().startsWith(provider.url))
  await begin(page)
  const url = new URL((await leaving).url())
  await page.locator('[name=login]').waitFor()
  url.searchParams.set(name, 'another')
  await page.goto(url.href)
  await confirm(page)
  await sees(page, new RegExp(`unexpected .*"${name}"`))
  expect(page.url()).toBe(`${broker.url}/${PLACE}`)
  await begin(page)
  await click(page, 'Continue')
  await sees(page, 'first order')
})

test('an unasked code and a token for another audience are refused', async () => {
  const page = await open(broker.url, '?code=abc&state=def')
  await sees(page, 'This tab did not start that login')
  provider.audience = 'urn:payroll'
  await begin(page)
  await confirm(page)
  await sees(page, /server refuses .* audience urn:payroll/)
  await checkView(page, 'other-audience')
})

test('a session outlasts an outage, and ends when the provider ends it', async () => {
  provider.tokenSeconds = 8
  const page = await signIn(await open())
  // The broker ends a stream with its token. The next one opens without an alarm.
  const alarm = sees(page, 'Authentication required').then(() => 'alarm')
  const reopened = page.waitForResponse('**/tail?*').then(() => 'reopened')
  expect(await Promise.race([alarm, reopened])).toBe('reopened')
  await page.waitForResponse('**/sign-on/refresh')
  await provider.stop()
  await sees(page, 'Your login cannot be renewed now')
  await screenshot(page, 'outage')
  await provider.start()
  provider.tokenSeconds = 8
  await broker.send('POST', RECORDS, { value: 'after the outage' })
  await sees(page, 'after the outage')
  provider.stored.clear()
  await sees(page, 'Your session has ended')
  await sees(page, 'invalid_grant')
  await screenshot(page, 'ended')
  await signIn(page)
})

test('a session outlasts the withdrawal of its key', async () => {
  const page = await signIn(await open())
  const renewed = page.waitForResponse('**/sign-on/refresh')
  provider.rotateKey()
  // The first token of the new key makes the broker reload the keys.
  await signIn(await open())
  await renewed
  await page.reload()
  await sees(page, 'first order')
})

test('without the provider a person can log out, and log in with a password', async () => {
  const page = await signIn(await open())
  await provider.stop()
  await click(page, 'Log out')
  await sees(page, 'You are logged out here, but not at the identity provider')
  await begin(page)
  await sees(page, 'Service unavailable')
  await screenshot(page, 'provider-down')
  await logIn(page, broker.admin)
  await sees(page, 'first order')
})
