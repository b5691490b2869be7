// Tests login, logout, reloads and the end of a session.
import { expect, test } from 'vitest'
import { checkView, logIn, openPage, readerOf, sharedSecuredBroker } from './harness.ts'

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
