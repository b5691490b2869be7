// Tests the frame around the views: navigation, tables, polling, the page's policy and proxies.
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { checkView, openPage, sharedBroker } from './fixture.ts'
import { closePages } from './support/browser.ts'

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

test('the policy stops markup and other origins, and this harness notices', async () => {
  const broker = await sharedBroker()
  const page = await openPage(broker, '#/nowhere')
  await page.getByText('The console has no such page').waitFor()
  await expect(page.evaluate("document.body.innerHTML = '<b>'")).rejects.toThrow('TrustedHTML')
  const other = `${broker.url.replace('127.0.0.1', 'localhost')}/healthz`
  await expect(page.evaluate(`fetch('${other}', { mode: 'no-cors' })`)).rejects.toThrow()
  await page.evaluate("document.querySelector('h1').style.cssText = 'color: #eee; width: 900px'")
  await page.evaluate("document.querySelector('h1').style.flex = 'none'")
  await expect(checkView(page, 'broken')).rejects.toThrow(/too wide[^]*color-contrast/)
  expect((await closePages()).join()).toContain('connect-src')
})

test('a hidden tab stops polling, and catches up when it is shown', async () => {
  const page = await openPage(await sharedBroker(), '#/nowhere')
  await page.clock.install()
  await page.evaluate(`
    Object.defineProperty(document, 'hidden', { value: true, writable: true })
    const send = fetch
    window.polls = 0
    window.fetch = (url, init) => (url.endsWith('/cluster') && polls++, send(url, init))
    location.hash = '#/'`)
  await page.getByText('Live brokers').waitFor()
  await page.clock.runFor(12_000)
  expect(await page.evaluate('polls')).toBe(1)
  await page.evaluate(
    "document.hidden = false; document.dispatchEvent(new Event('visibilitychange'))",
  )
  await expect.poll(() => page.evaluate('polls')).toBeGreaterThan(1)
})

test("the console and the API's reference work below a proxy's prefix", async () => {
  const broker = await sharedBroker()
  const proxy = createServer((from, to) => {
    const { method, url = '', headers } = from
    if (!url.startsWith('/log/')) return void to.writeHead(404).end()
    const forwarded = request(broker.url + url.slice(4), { method, headers }, (response) =>
      response.pipe(to.writeHead(response.statusCode ?? 502, response.headers)),
    )
    from.pipe(forwarded).on('error', () => to.destroy())
  }).listen(0, '127.0.0.1')
  onTestFinished(() => proxy.close().closeAllConnections())
  await once(proxy, 'listening')
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
  const page = await openPage({ url }, 'log/')
  await page.getByText('Live brokers').waitFor()
  await page.getByRole('link', { name: 'HTTP API' }).click()
  await page.getByText("Get a partition's start and end offsets").click()
  await page.getByText('First readable offset.').first().waitFor()
})
