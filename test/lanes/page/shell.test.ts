// Tests the frame around the views: navigation, old URLs and the API reference.
import { expect, test } from 'vitest'
import { checkView, openPage, sharedBroker, sharedSecuredBroker } from './harness.ts'

test('the navigation works by keyboard and on a phone', async () => {
  const page = await openPage(await sharedBroker(), '#/nowhere')
  await page.getByText('The console has no such page').waitFor()
  await checkView(page, 'not-found')
  const topics = page.getByRole('navigation', { name: 'Console' }).getByText('Topics')
  await topics.press('Enter')
  await expect.poll(() => page.title()).toBe('Topics · Stratalog')
  await page.goBack()
  await page.setViewportSize({ width: 390, height: 800 })
  await topics.waitFor({ state: 'hidden' })
  await page.getByRole('button', { name: 'Menu' }).click()
  await topics.click()
  await page.getByRole('heading', { name: 'Topics' }).waitFor()
  await topics.waitFor({ state: 'hidden' })
})

test('the API is explained', async () => {
  const page = await openPage(await sharedBroker())
  await page.getByRole('link', { name: 'HTTP API' }).click()
  await page.getByText("Get a partition's start and end offsets").click()
  await page.getByText('First readable offset.').first().waitFor()
})

test('a secured broker serves the console over HTTPS', async () => {
  const broker = await sharedSecuredBroker()
  await broker.send('PUT', '/v1/topics/shell', {})
  expect(await broker.cli('topic', 'list')).toContain('shell')
  const page = await openPage(broker)
  await page.getByRole('heading').first().waitFor()
})
