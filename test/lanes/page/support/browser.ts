// Opens the console in Chromium and watches it. A script error, a violation of the content security
// policy or a request to another origin fails the test. CHROMIUM names the browser's path.
import { join } from 'node:path'
import axe from 'axe-core'
import { chromium, type Browser, type Page } from 'playwright-core'
import { newFolder } from './scratch.ts'

const { CHROMIUM = '/usr/bin/chromium', SHOTS = '' } = process.env
const DESKTOP = { width: 1280, height: 800 }
const PHONE = { width: 390, height: 800 }
/** Chromium logs every error status and lost connection, which views must handle anyway. */
const NETWORK_ERROR = /^Failed to load resource: (the server responded|net::ERR_)/

let browser: Promise<Browser> | undefined
const pages: Page[] = []
const complaints: string[] = []

/** Starts a browser that makes no requests of its own. */
export function launch(): Promise<Browser> {
  // Playwright keeps the browser's profile there.
  process.env['TMPDIR'] = newFolder()
  return chromium.launch({
    executablePath: CHROMIUM,
    chromiumSandbox: process.getuid?.() !== 0,
    args: ['--disable-gpu', '--disable-quic'],
  })
}

/** Opens `place`, such as `#/topics`, in a fresh profile. The page is closed after the test. */
export async function openPage(
  server: { readonly url: string; readonly provider?: string },
  place = '',
): Promise<Page> {
  const context = await (
    await (browser ??= launch())
  ).newContext({
    viewport: DESKTOP,
    colorScheme: 'light',
    reducedMotion: 'reduce',
    ignoreHTTPSErrors: true,
    permissions: ['clipboard-read', 'clipboard-write'],
  })
  context.setDefaultTimeout(60_000)
  const page = await context.newPage()
  pages.push(page)
  page.on('pageerror', (error) => complaints.push(error.stack ?? String(error)))
  page.on('console', (message) => {
    const text = message.text()
    if (message.type() === 'error' && !NETWORK_ERROR.test(text)) complaints.push(text)
  })
  page.on('request', (request) => {
    const { origin, protocol } = new URL(request.url())
    if (origin === server.provider) return
    if (origin !== server.url && protocol !== 'data:') complaints.push(`Requested ${request.url()}`)
  })
  await page.goto(`${server.url}/${place}`)
  return page
}

/** Closes all pages and returns the complaints since the last call. */
export async function closePages(failedTest: string | null = null): Promise<string[]> {
  for (const page of pages.splice(0)) {
    if (failedTest !== null && !page.isClosed()) {
      await screenshot(page, `failed-${failedTest.replaceAll(/\W+/g, '-').slice(0, 60)}`)
    }
    await page.context().close()
  }
  return complaints.splice(0)
}

/** Saves `SHOTS/name.png` if SHOTS is set. */
export async function screenshot(page: Page, name: string): Promise<void> {
  if (SHOTS !== '') await page.screenshot({ path: join(SHOTS, `${name}.png`), fullPage: true })
}

/**
 * Checks what the page shows now at 1280 and 390 px, light and dark: axe finds no serious violation
 * and nothing overflows sideways. Screenshots are named like `name-390-dark`.
 */
export async function checkView(page: Page, name: string): Promise<void> {
  if (await page.evaluate(() => !('axe' in window))) await page.evaluate(axe.source)
  const problems: string[] = []
  // Only colours differ between the schemes, so two runs of axe cover both sizes and both schemes.
  const looks = [
    [DESKTOP, 'dark', false],
    [PHONE, 'dark', true],
    [PHONE, 'light', false],
    [DESKTOP, 'light', true],
  ] as const
  for (const [size, colorScheme, runsAxe] of looks) {
    if (!runsAxe && SHOTS === '') continue
    const look = `${name}-${size.width}-${colorScheme}`
    await page.setViewportSize(size)
    await page.emulateMedia({ colorScheme })
    await page.evaluate('new Promise((r) => requestAnimationFrame(() => requestAnimationFrame(r)))')
    await screenshot(page, look)
    if (runsAxe) problems.push(...(await page.evaluate(inspect)).map((one) => `${look}: ${one}`))
  }
  if (problems.length > 0) throw new Error(problems.join('\n'))
}

/** Runs in the page. */
async function inspect(): Promise<string[]> {
  const options = { resultTypes: ['violations' as const], preload: false }
  const { violations } = await (window as unknown as { axe: typeof axe }).axe.run(options)
  const problems = violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .map(({ id, nodes: [node] }) => `${id} at ${node?.html}: ${node?.failureSummary}`)
  for (const element of document.querySelectorAll('html, .dialog-body')) {
    const excess = element.scrollWidth - element.clientWidth
    if (excess > 0) problems.push(`${element.className || 'the page'} is ${excess} px too wide`)
  }
  return problems
}
