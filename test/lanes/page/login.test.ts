// Tests login, logout, reloads and the end of a session.
import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { addUser, checkView, logIn, openAs, openPage, readerOf } from './fixture.ts'
import { sharedBroker, sharedSecuredBroker, startGateway } from './fixture.ts'

const STORED = 'sessionStorage.length + localStorage.length + document.cookie.length'

test('a person logs in, reloads and logs out, and nothing stores the password', async () => {
  const broker = await sharedSecuredBroker()
  const reader = await readerOf(broker)
  const page = await openPage(broker, '#/security/acls?search=reader')
  const urls: string[] = []
  page.on('request', (request) => urls.push(request.url()))
  await page.getByLabel('User').waitFor()
  await expect.poll(() => page.evaluate('document.activeElement.autocomplete')).toBe('username')
  await page.keyboard.type('reader')
  await page.keyboard.press('Tab')
  await page.keyboard.type('wrong\n')
  await page.getByText('The user name or the password is wrong.').waitFor()
  await checkView(page, 'login')

  await logIn(page, reader)
  await page.locator('.account').getByText('reader').waitFor()
  expect(await page.evaluate(STORED)).toBe(0)
  await page.reload()
  await page.locator('.account').getByText('reader').waitFor()
  expect(await page.evaluate(STORED)).toBe(0)
  expect(page.url()).toBe(`${broker.url}/#/security/acls?search=reader`)

  await page.getByRole('button', { name: 'Log out' }).click()
  await page.getByRole('heading', { name: 'Log in to Stratalog' }).waitFor()
  await logIn(page, reader)
  await page.goto(`${broker.url}/docs`)
  expect(await page.evaluate(STORED)).toBe(0)
  expect(urls.join()).not.toContain('ssword')
})

test('a session that ends keeps the URL and the input of a form', async () => {
  const broker = await sharedSecuredBroker()
  const ops = await addUser(broker, 'ops', 'Alter Cluster kafka-cluster')
  const page = await openAs(broker, ops, '#/security/users?search=ops')
  await page.getByRole('button', { name: 'Change the password of ops' }).click()
  await page.getByLabel('New password').fill('a password of my own')
  await page.getByRole('button', { name: 'Change password' }).click()
  await page.getByText('Changed the password of ops.').waitFor()

  // The session has followed the new password, and ends with the next.
  await page.getByRole('link', { name: 'Roles' }).first().click()
  await page.getByText(/There are no role members|Member/).waitFor()
  await page.getByRole('button', { name: 'Assign role' }).click()
  await page.getByLabel('Role', { exact: true }).fill('on-call')
  await page.getByLabel('User', { exact: true }).fill('ops')
  await broker.send('PUT', '/v1/admin/users/ops/password', { password: ops.password })
  await page.keyboard.press('Enter')
  await page.getByText('Your session has ended').waitFor()
  await checkView(page, 'login-again')
  await logIn(page, ops)
  await page.getByRole('button', { name: 'Assign', exact: true }).click()
  await page.getByText('User:ops is now in on-call.').waitFor()
  expect(page.url()).toBe(`${broker.url}/#/security/roles`)
})

test('a session that ends keeps a record that is being written', async () => {
  const broker = await sharedSecuredBroker()
  await broker.send('PUT', '/v1/topics/drafts', {})
  const writer = await addUser(broker, 'drafter', 'Read Topic drafts', 'Write Topic drafts')
  const page = await openAs(broker, writer, '#/topics/drafts')
  await page.getByRole('button', { name: 'Produce' }).click()
  await page.getByLabel('Value', { exact: true }).fill('my draft')
  const refused = page.waitForResponse(
    (response) => response.url().endsWith('/admin/topics/drafts') && response.status() === 401,
  )
  const password = 'another long password'
  await broker.send('PUT', '/v1/admin/users/drafter/password', { password })
  await refused
  await logIn(page, { ...writer, password })
  await page.getByRole('dialog').getByRole('button', { name: 'Produce' }).click()
  await page.getByRole('option', { name: 'my draft' }).waitFor()
})

test('a token that expires leads back to the login, where a key continues', async () => {
  const broker = await sharedBroker()
  const key = 'sl_login_0123456789abcdefghij'
  const sha256 = createHash('sha256').update(key).digest('hex')
  const auth = { streamSecret: key + key, keys: [{ name: 'ada', sha256, grants: ['read:login'] }] }
  const file = join(broker.folder, 'login-auth.json')
  writeFileSync(file, JSON.stringify(auth))
  await broker.send('POST', '/v1/topics/login/records', { value: 'before' })
  const gateway = await startGateway('--brokers', broker.url, '--auth', file)
  onTestFinished(() => gateway.kill())
  const page = await openPage(gateway, '#/topics/login/records')
  await page.getByRole('button', { name: 'Key or token' }).click()
  const enter = async (token: string): Promise<number> => {
    await page.getByLabel('API key or token').fill(token)
    const answer = page.waitForResponse(
      (response) => response.request().headers()['authorization'] === `Bearer ${token}`,
    )
    await page.keyboard.press('Enter')
    return (await answer).status()
  }
  // On a slow machine a token can expire before its first use.
  for (let ttlSeconds = 3; ; ttlSeconds *= 2) {
    const body = JSON.stringify({ grants: ['read:login'], ttlSeconds })
    const headers = { 'x-api-key': key }
    const issued = await fetch(`${gateway.url}/v1/tokens`, { method: 'POST', headers, body })
    if ((await enter(((await issued.json()) as { token: string }).token)) === 200) break
    await page.locator('.spinner').waitFor({ state: 'detached' })
  }
  await page.getByText('Your session has ended').waitFor()
  await page.keyboard.press('Escape')
  expect(await enter(key)).toBe(200)
  await broker.send('POST', '/v1/topics/login/records', { value: 'after the login' })
  await page.getByText('after the login').waitFor()
  expect(page.url()).toContain('#/topics/login/records')
})
