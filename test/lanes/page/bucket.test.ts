// Tests the views of the bucket: at a broker, at a gateway whose broker then dies, over damaged
// and failing stores, and in a Worker with only the bucket. The tests build on each other.
import * as fs from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { workerOnR2 } from '../../edge/app/gateways.ts'
import { TIERED, WAIT, fill, reject, untilStored, type Send } from '../../edge/bucket/filled.ts'
import { addUser, checkView, openAs, openPage, screenshot } from './fixture.ts'
import { sharedSecuredBroker, startCluster, startGateway } from './fixture.ts'
import type { Cluster, Server } from './fixture.ts'
import { newFolder } from './support/scratch.ts'

const DAY_MS = 86_400_000
const CLICKS = 'web.clicks-eu'
const cold = newFolder()
let broker: Cluster
let gateway: Server

const sendTo =
  (server: Server): Send =>
  (request, json, own = {}) => {
    const [method = '', path = ''] = request.split(' ')
    const headers = { 'content-type': 'application/json', ...own }
    return fetch(server.url + path, { method, headers, body: JSON.stringify(json) })
  }
const stat = (page: Page, label: string): Promise<string> =>
  page.locator('.stat', { has: page.getByText(label, { exact: true }) }).innerText()
const click = (page: Page, name: string): Promise<void> =>
  page.getByRole('button', { name, exact: true }).click()
const tab = (page: Page, name: string): Promise<void> =>
  page.getByRole('navigation', { name: 'Sections' }).getByText(name).click()
const row = (page: Page, text: string) => page.getByRole('row').filter({ hasText: text })

async function downloaded(page: Page): Promise<string[]> {
  const [file] = await Promise.all([page.waitForEvent('download'), click(page, 'Download')])
  return [file.suggestedFilename(), fs.readFileSync(await file.path(), 'utf8')]
}

/** Returns the files of a topic's partition in a directory store. */
async function filesOf(folder: string, topic: string, pattern: string): Promise<string[]> {
  const { id } = await gateway.send<{ id: string }>('GET', `/v1/topics/${topic}`)
  return fs.globSync(join(folder, '*', id, pattern))
}

beforeAll(async () => {
  const settings = {
    'store.mirrors': `cold=file://${cold}`,
    'tier.check.interval.ms': '100',
    'intake.check.interval.ms': '100',
  }
  broker = await startCluster({ settings })
  const stores = ['--store', broker.store, '--mirror', `cold=file://${cold}`]
  gateway = await startGateway(...stores, '--brokers', broker.url)
  const send = sendTo(broker)
  const kept = { ...TIERED, 'retention.ms': '-1' }
  const mirrored = { ...kept, 'tier.stores': 'main,cold' }
  await fill(send, 'orders', { partitions: 3, settings: mirrored }, ['a', 'b'])
  const lake = { ...kept, 'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000' }
  await fill(send, CLICKS, { partitions: 2, settings: lake }, ['/home', '/cart'])
  await broker.send('POST', `/v1/topics/${CLICKS}/records`, { value: { base64: '/w==' } })
  await fill(send, 'sensors', { partitions: 30, settings: kept }, [])
  const readings = Array.from({ length: 900 }, (_, at) => {
    const timestamp = Date.now() - (30 - (at % 30) / 2) * DAY_MS + at * 1_000_000
    return { partition: at % 30, value: String(at).repeat(300), timestamp }
  })
  await broker.send('POST', '/v1/topics/sensors/records', readings)
  await reject(sendTo(gateway), 'orders')
  await untilStored(send, 'orders', 7, 'cold')
  await untilStored(send, 'sensors', 900)
  await untilStored(send, CLICKS, 5)
  await vi.waitFor(async () => {
    const table = await broker.send('GET', `/iceberg/v1/namespaces/dead_letters/tables/${CLICKS}`)
    expect(JSON.stringify(table)).toContain('"total-records":"1"')
  }, WAIT)
})

afterAll(() => Promise.all([broker.stop(), gateway.kill()]))

test('a broker shows what is archived, its cost and its mirrors', async () => {
  const page = await openPage(broker, '#/bucket')
  await expect.poll(() => stat(page, 'Records')).toContain('912')
  await row(page, 'orders').getByText('In sync').waitFor()
  await checkView(page, 'bucket-archive')
  await page.getByRole('link', { name: 'sensors' }).click()
  await expect.poll(() => page.getByRole('row').filter({ hasText: '0 – 29' }).count()).toBe(30)
  await screenshot(page, 'bucket-topic')
  await page.getByRole('link', { name: 'At list prices' }).click()
  await page.getByLabel('Produce rate in MB/s').fill('100')
  // 100 MB/s for 30 days, at R2's 0.015 a GB.
  await page.getByRole('table', { name: 'Estimate' }).getByText('$3,888.00').first().waitFor()
  await checkView(page, 'bucket-cost')
  await tab(page, 'Stores')
  await page.getByText('Every secondary store is in sync').waitFor()
})

test('an Iceberg table has its figures, and lines that quote its name', async () => {
  const page = await openPage(broker, '#/bucket/iceberg')
  await row(page, CLICKS).getByRole('cell', { name: '4', exact: true }).waitFor()
  await page.getByRole('link', { name: CLICKS }).click()
  await page.getByText('1 record did not fit the table').waitFor()
  expect(await stat(page, 'Lag')).toMatch(/^Lag\s+0\s/)
  await page.getByText(`lake.topics."${CLICKS}"`).waitFor()
  await checkView(page, 'bucket-iceberg')
  await click(page, 'Dead letters')
  await click(page, 'pyiceberg')
  await click(page, 'Copy the lines for pyiceberg')
  const copied = await page.evaluate(() => navigator.clipboard.readText())
  expect(copied).toContain(`uri="${broker.url}/iceberg"`)
  expect(copied).toContain(`("dead_letters", "${CLICKS}")`)
})

test('an export states its range, explains a bad one, and downloads', async () => {
  const page = await openPage(broker, '#/bucket/export')
  await page.getByLabel('Topic', { exact: true }).fill('sensors')
  await page.getByText('The range has 900 offsets').waitFor()
  await page.getByLabel('Range').selectOption('offsets')
  await page.getByLabel('From offset').fill('99')
  await page.getByText('Partition 0 has offsets from 0 up to 30').waitFor()
  await page.getByLabel('From offset').fill('28')
  await page.getByLabel('Format').selectOption('csv')
  await page.getByText('The range has 2 offsets').waitFor()
  await checkView(page, 'bucket-export')
  const [name, text] = await downloaded(page)
  expect([name, text?.match(/^0,\d+/gm)]).toEqual(['stratalog-sensors.csv', ['0,28', '0,29']])
})

test('a person who has logged in downloads only what they may read', async () => {
  const secured = await sharedSecuredBroker()
  for (const topic of ['exported', 'not-exported']) {
    await secured.send('PUT', `/v1/topics/${topic}`, { partitions: 1 })
    await secured.send('POST', `/v1/topics/${topic}/records`, { value: topic })
  }
  const person = await addUser(secured, 'exporter', 'Read Topic exported')
  const page = await openAs(secured, person, '#/bucket/export?topic=exported')
  const [name, text = ''] = await downloaded(page)
  expect(name).toBe('stratalog-exported.ndjson')
  expect(JSON.parse(text)).toMatchObject({ offset: 0, value: 'exported' })
  await page.getByText('Bearer $STRATALOG_TOKEN').waitFor()
  await page.getByLabel('Topic', { exact: true }).fill('not-exported')
  await page.getByText('You may read no topic of this name').waitFor()
  await tab(page, 'Stores')
  await page.getByText('Reachable').waitFor()
  expect(await page.locator('main').innerText()).not.toContain('file:')
})

test('a gateway outlives its broker, and shows the intake', async () => {
  const page = await openPage(gateway, '#/bucket/intake')
  await page.getByText('Nothing waits').waitFor()
  await page.getByRole('table', { name: 'Newest rejections' }).getByText(/epoch/).waitFor()
  await broker.stop()
  await gateway.send('POST', '/v1/topics/sensors/records?mode=intake', { value: 'late' })
  await page.reload()
  await page.getByRole('table', { name: 'Waiting' }).getByText('sensors').waitFor()
  await checkView(page, 'bucket-intake')
  await page.goto(`${gateway.url}/#/bucket/export?topic=orders`)
  await page.getByText('The export ends where the archive ends').waitFor()
  expect((await downloaded(page))[1]?.trim().split('\n')).toHaveLength(7)
  await page.goto(`${gateway.url}/#/bucket/iceberg/${CLICKS}`)
  await expect.poll(() => stat(page, 'Lag')).toContain('Unknown')
})

test('a Worker over a bucket alone opens on the archive, reads it and verifies it', async () => {
  const worker = await workerOnR2({ store: broker.store, environment: {}, brokers: [], auth: null })
  onTestFinished(() => worker.stop())
  const page = await openPage(worker)
  await expect.poll(() => stat(page, 'Records')).toContain('912')
  await screenshot(page, 'bucket-alone')
  const areas = page.getByRole('navigation', { name: 'Console' }).getByRole('link')
  expect(await areas.allInnerTexts()).toEqual(['Overview', 'Topics', 'Bucket'])
  await page.getByRole('link', { name: CLICKS }).click()
  await page.getByRole('link', { name: 'Browse records' }).click()
  await page.getByText('/cart').first().waitFor()
  await screenshot(page, 'bucket-alone-records')
  await page.goto(`${worker.url}/#/tables`)
  await page.getByText('This needs a broker').waitFor()
  await page.getByRole('link', { name: 'Open the bucket' }).click()
  await tab(page, 'Verify')
  await click(page, 'Verify')
  await page.getByText('No damage was found').waitFor()
  expect(await stat(page, 'Partitions')).toMatch(/35\s+of 35/)
})

test('a verification can be stopped and continued, and names the damage', async () => {
  const main = join(broker.folder, 'bucket')
  const [changed = ''] = await filesOf(main, 'sensors', '7/seg/*')
  const bytes = fs.readFileSync(changed)
  fs.writeFileSync(changed, bytes.with(2000, 0))
  for (const file of await filesOf(main, 'sensors', '21/seg/*')) fs.rmSync(file)
  const page = await openPage(gateway, '#/bucket/verify')
  // One slow step keeps the run open.
  await page.route('**/sensors/partitions/9/verification*', () => undefined)
  await click(page, 'Verify')
  await expect.poll(() => stat(page, 'Partitions')).toMatch(/34\s+of 35/)
  await click(page, 'Stop')
  await page.getByText('Stopped: all topics in main').waitFor()
  await page.unrouteAll()
  await click(page, 'Continue')
  await page.getByText('Verified all topics in main').waitFor()
  expect(await stat(page, 'Damaged objects')).toMatch(/\s2$/)
  await row(page, 'Missing').getByRole('cell', { name: '21', exact: true }).waitFor()
  await page.getByText('stratalog tier skip sensors --partition 7 --store file:').waitFor()
  await checkView(page, 'bucket-verify')
})

test('a mirror that lags or fails is named, and the rest still shows', async () => {
  for (const file of await filesOf(cold, 'orders', '0/head')) fs.rmSync(file)
  const page = await openPage(gateway, '#/bucket/stores')
  await row(page, 'Has nothing yet').getByRole('cell', { name: '3', exact: true }).waitFor()
  await checkView(page, 'bucket-stores')
  fs.renameSync(cold, `${cold}-away`)
  fs.writeFileSync(cold, '')
  await page.reload()
  await page.getByText('Store cold fails').waitFor()
  await tab(page, 'Archive')
  await page.getByText('The store cold is left out here').waitFor()
  expect(await stat(page, 'Records')).toContain('912')
  await screenshot(page, 'bucket-failing')
  fs.rmSync(cold)
  fs.renameSync(`${cold}-away`, cold)
  await row(page, 'orders').getByText('3 behind').waitFor()
})
