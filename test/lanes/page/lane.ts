// Drives the tail page in a browser: following, seeking, filtering and pausing. The environment
// provides HTTP (broker address), CHROMIUM (browser path) and WORK (scratch directory).
import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { chromium, type BrowserContext, type CDPSession, type Page } from 'playwright-core'
import { parseAuthSettings } from '../../../edge/auth/settings.ts'
import { startGateway } from '../../../edge/entry/server.ts'

const { HTTP = '', WORK = '', SHOTS = '', CHROMIUM = '' } = process.env
const base = `http://${HTTP}`
const isRoot = process.getuid?.() === 0
const FLAGS = [
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
]

/** Unexpected messages in the browser console. */
const consoleErrors: string[] = []

async function send(path: string, method: string, body?: unknown): Promise<void> {
  const response = await fetch(`${base}/v1/topics/${path}`, {
    method,
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    headers: { 'content-type': 'application/json' },
  })
  if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`)
  await response.body?.cancel()
}

const produce = (topic: string, records: readonly unknown[]): Promise<void> =>
  send(`${topic}/records`, 'POST', records)

const order = (id: number): unknown => ({
  key: `customer-${id % 97}`,
  value: { id, state: id % 3 === 0 ? 'paid' : 'open', items: [{ sku: `A-${id % 13}`, count: 2 }] },
  headers: { source: 'shop', trace: `t${id}` },
  partition: 0,
})
const orders = (from: number, count: number): unknown[] =>
  Array.from({ length: count }, (_, index) => order(from + index))

const click = (id: number): unknown => ({
  key: `visitor-${id % 911}`,
  value: { page: `/products/${id % 77}`, ms: id % 250 },
})

/** Returns the CPU seconds spent on scripts, layout and styles since the session began. */
async function workOf(session: CDPSession): Promise<number> {
  const { metrics } = await session.send('Performance.getMetrics')
  const names = ['ScriptDuration', 'LayoutDuration', 'RecalcStyleDuration']
  const ours = metrics.filter(({ name }) => names.includes(name))
  return ours.reduce((sum, { value }) => sum + value, 0)
}

async function screenshot(page: Page, name: string): Promise<void> {
  if (SHOTS !== '') await page.screenshot({ path: join(SHOTS, `${name}.png`) })
}

async function open(context: BrowserContext, place: string): Promise<Page> {
  const page = await context.newPage()
  page.on('console', (message) => {
    if (message.type() === 'error') consoleErrors.push(message.text())
  })
  page.on('pageerror', (error) => consoleErrors.push(String(error)))
  await page.goto(`${base}/${place}`)
  return page
}

/** A visible row with this text. */
const row = (page: Page, text: string): ReturnType<Page['locator']> =>
  page.locator('#rows .row:visible', { hasText: text })

const CHECKS: Readonly<Record<string, (context: BrowserContext) => Promise<void>>> = {
  'a log without topics says how to make one': async (context) => {
    const page = await open(context, '')
    await page.getByText('No topics yet').waitFor()
    await screenshot(page, 'welcome')
    await send('orders', 'PUT', { partitions: 1 })
    await page.getByText('No records yet').waitFor()
    await screenshot(page, 'empty')
    await page.close()
  },
  'records show as they arrive': async (context) => {
    const page = await open(context, '#topic=orders')
    await page.getByText('Live', { exact: true }).waitFor()
    await produce('orders', orders(0, 500))
    await row(page, '"id":499').waitFor()
    await produce('orders', [{ key: 'late', value: 'one more', partition: 0 }])
    await row(page, 'one more').waitFor()
    await screenshot(page, 'live')
    await page.close()
  },
  'markup in a record stays text': async (context) => {
    const attack = '<img src=x onerror="window.hit = 1"><script>window.hit = 1</script>'
    const page = await open(context, '#topic=orders')
    await page.getByText('Live', { exact: true }).waitFor()
    const headers = { [attack]: attack }
    await produce('orders', [{ key: attack, value: attack, headers, partition: 0 }])
    await row(page, attack).click()
    await page.locator('#detail pre', { hasText: attack }).waitFor()
    const found = await page.evaluate('[document.images.length, window.hit ?? 0].join()')
    if (found !== '0,0') throw new Error(`It became markup: ${String(found)}`)
    await page.close()
  },
  'a jump to an offset shows the record there first': async (context) => {
    const page = await open(context, '#topic=orders')
    await page.getByLabel('From').selectOption('an offset')
    await page.keyboard.type('123')
    await page.keyboard.press('Enter')
    await row(page, '"id":123').waitFor()
    const first = await page.locator('#rows .row:visible .offset').allTextContents()
    if (Math.min(...first.map(Number)) !== 123) throw new Error(`It begins at ${first.join()}`)
    await row(page, '"id":125').click()
    await page.getByText('"sku": "A-8"').waitFor()
    await screenshot(page, 'record')
    await page.close()
  },
  'an unknown topic shows an error': async (context) => {
    const page = await open(context, '#topic=ordres')
    await page.getByText('There is no topic ordres.').waitFor()
    await page.close()
  },
  'a jump to a time finds the first record since': async (context) => {
    const page = await open(context, '#topic=orders')
    // The default is one hour ago.
    await page.getByLabel('From').selectOption('a time')
    await page.keyboard.press('Enter')
    await row(page, '"id":0,').waitFor()
    if (!page.url().includes('time=')) throw new Error(`The URL does not say so: ${page.url()}`)
    await page.close()
  },
  'a filter finds records outside the viewport': async (context) => {
    const page = await open(context, '#topic=orders&from=start')
    await page.getByText('Live', { exact: true }).waitFor()
    await page.keyboard.press('/')
    await page.keyboard.type('t377')
    await row(page, '"id":377').waitFor()
    await page.getByText('1 of ').waitFor()
    await screenshot(page, 'filter')
    await page.close()
  },
  'pausing and resuming loses no records': async (context) => {
    const page = await open(context, '#topic=orders')
    await page.getByText('Live', { exact: true }).waitFor()
    await page.keyboard.press('Space')
    await page.getByText('Paused').waitFor()
    await produce('orders', orders(9_000, 3))
    await page.getByRole('button', { name: 'Resume' }).click()
    await row(page, '"id":9000').waitFor()
    await row(page, '"id":9002').waitFor()
    await page.close()
  },
  'a long log loads on demand and is searched to its end': async (context) => {
    await send('long', 'PUT', { partitions: 1 })
    for (let from = 0; from < 30_000; from += 10_000) await produce('long', orders(from, 10_000))
    const page = await open(context, '#topic=long&offset=100')
    await page.getByText('Scroll down for more').waitFor()
    await row(page, '"id":100,').waitFor()
    await screenshot(page, 'long')
    await page.getByRole('listbox').press('PageDown')
    await page.getByRole('listbox').press('Escape')
    await page.keyboard.press('/')
    await page.keyboard.type('t29998')
    await row(page, '"id":29998,').waitFor()
    await page.getByLabel('Show only').fill('')
    // The list stays at the end after the search.
    await row(page, '"id":29999,').waitFor()
    await page.getByRole('listbox').press('PageUp')
    await page.getByRole('button', { name: 'To the latest' }).click()
    await page.getByRole('button', { name: 'To the latest' }).waitFor({ state: 'hidden' })
    await page.close()
  },
  'a thousand records a second are drawn smoothly': async (context) => {
    await send('clicks', 'PUT', { partitions: 6 })
    const page = await open(context, '#topic=clicks')
    await page.getByText('Live', { exact: true }).waitFor()
    const session = await context.newCDPSession(page)
    // Wall time would include the time in which other processes have the CPU.
    await session.send('Performance.enable', { timeDomain: 'threadTicks' })
    const before = await workOf(session)
    const beganMs = performance.now()
    for (let sent = 0; sent < 5_000; sent += 50) {
      const clicks = Array.from({ length: 50 }, (_, index) => click(sent + index))
      await produce('clicks', clicks)
      await setTimeout(Math.max(1, beganMs + sent + 50 - performance.now()))
    }
    await produce('clicks', [{ value: 'the last one', partition: 0 }])
    await row(page, 'the last one').waitFor()
    await page.getByText('5,001 records').waitFor()
    await screenshot(page, 'busy')
    const rows = await page.locator('#rows .row').count()
    const share = ((await workOf(session)) - before) / ((performance.now() - beganMs) / 1_000)
    const summary = `${Math.round(share * 100)} % of the time and ${rows} rows`
    console.log(`      drawing took ${summary}`)
    if (share > 0.5 || rows > 100) throw new Error(`Drawing took ${summary}`)
    await page.close()
  },
  'the page reports an unreachable gateway and reconnects': async (context) => {
    const page = await open(context, '#topic=orders')
    await page.getByText('Live', { exact: true }).waitFor()
    await page.getByRole('button', { name: 'Pause' }).click()
    await page.route('**/v1/**', (route) => route.abort())
    await page.getByRole('button', { name: 'Resume' }).click()
    await page.getByText('The gateway does not answer').waitFor()
    await page.getByText('Trying again').waitFor()
    await screenshot(page, 'error')
    await page.unroute('**/v1/**')
    await page.getByText('Live', { exact: true }).waitFor()
    await page.getByText('The gateway does not answer').waitFor({ state: 'hidden' })
    // The list still follows the end, though the notice has moved it twice.
    await page.getByRole('button', { name: 'To the latest' }).waitFor({ state: 'hidden' })
    consoleErrors.length = 0
    await page.close()
  },
  'the page prompts for an API key': async (context) => {
    const key = 'sl_reader_0123456789abcdefghij'
    const sha256 = createHash('sha256').update(key).digest('hex')
    const gateway = await startGateway({
      http: { host: '127.0.0.1', port: 0 },
      store: null,
      brokers: [base],
      auth: parseAuthSettings('keys', { keys: [{ name: 'r', sha256, grants: ['read:orders'] }] }),
      cache: null,
      environment: {},
      failed: (error) => consoleErrors.push(String(error)),
      log: (_, event) => consoleErrors.push(event),
    })
    const page = await context.newPage()
    await page.goto(`http://127.0.0.1:${gateway.port}/`)
    await page.getByLabel('API key or token').waitFor()
    await screenshot(page, 'key')
    await page.keyboard.type(key)
    await page.keyboard.press('Enter')
    await row(page, '"id":9002').waitFor()
    await page.close()
    await gateway.close()
  },
  'dark and narrow': async (context) => {
    const page = await open(context, '#topic=orders')
    await page.emulateMedia({ colorScheme: 'dark' })
    await row(page, '"id":9002').click()
    await screenshot(page, 'dark')
    await page.setViewportSize({ width: 420, height: 760 })
    await row(page, '"id":9002').waitFor()
    await page.getByRole('button', { name: 'Close' }).click()
    await row(page, '"id":490,').click()
    // The detail panel opens below the list and must not hide the selected record.
    const chosen = await row(page, '"id":490,').boundingBox()
    const list = await page.locator('#list').boundingBox()
    if (chosen === null || list === null) throw new Error('The chosen record is gone')
    const above = chosen.y - list.y
    if (above < -1 || above + chosen.height > list.height + 1) throw new Error('It is hidden')
    await screenshot(page, 'narrow')
    await page.close()
  },
  'the API is explained': async (context) => {
    const page = await open(context, 'docs')
    await page.getByText("Get a partition's start and end offsets").click()
    await page.getByText('First readable offset.').first().waitFor()
    await screenshot(page, 'docs')
    await page.close()
  },
  'the console has no errors': async () => {
    if (consoleErrors.length > 0) throw new Error(consoleErrors.join('\n'))
  },
}

const context = await chromium.launchPersistentContext(join(WORK, 'profile'), {
  executablePath: CHROMIUM,
  chromiumSandbox: !isRoot,
  args: FLAGS,
  viewport: { width: 1280, height: 760 },
  colorScheme: 'light',
})
context.setDefaultTimeout(60_000)
for (const [name, check] of Object.entries(CHECKS)) {
  try {
    await check(context)
    console.log(`ok    ${name}`)
  } catch (error) {
    console.log(`FAIL  ${name}\n      ${String(error).replaceAll('\n', '\n      ')}`)
    for (const [index, page] of context.pages().entries()) await screenshot(page, `failed-${index}`)
  }
}
await context.close()
