// Tests the Records tab: following, seeking, filtering, searching and producing.
// DRAWING=1 also limits the share of the time that drawing takes. PARTITIONS=5000 widens a topic.
import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import type { Locator, Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { checkView, logIn, openPage, readerOf, screenshot } from './fixture.ts'
import { sharedBroker, sharedSecuredBroker, startCluster, startGateway } from './fixture.ts'
import type { Server } from './fixture.ts'
import { kafkaOf } from './support/kafka.ts'

const order = (id: number): object => ({
  key: `customer-${id % 97}`,
  value: { id, state: id % 3 === 0 ? 'paid' : 'open', items: [{ sku: `A-${id % 13}`, count: 2 }] },
  headers: { source: 'shop', trace: `t${id}` },
  partition: 0,
})
const orders = (from: number, count: number): object[] =>
  Array.from({ length: count }, (_, index) => order(from + index))

/** Creates a topic, and returns a function that produces to it. */
async function topicOf(server: Server, name: string, partitions = 1, settings = {}) {
  await server.send('PUT', `/v1/topics/${name}`, { partitions, settings })
  return (records: readonly object[]) => server.send('POST', `/v1/topics/${name}/records`, records)
}

const row = (page: Page, text: string): Locator => page.locator('[role=option]', { hasText: text })
const button = (page: Page, name: string): Locator =>
  page.getByRole('button', { name, exact: true })
const state = (page: Page, text: string): Promise<void> =>
  page.locator('.records-status').getByText(text, { exact: true }).waitFor()
const offsets = async (page: Page): Promise<number[]> =>
  (await page.locator('.record-offset').allTextContents()).map(Number)
const clipboard = (page: Page): Promise<string> => page.evaluate('navigator.clipboard.readText()')

async function search(page: Page, by: string, term: string): Promise<void> {
  await page.getByLabel('Search by').selectOption(by)
  await page.getByLabel('Filter or search').fill(term)
  await page.keyboard.press('Enter')
}

async function downloaded(page: Page, name: string): Promise<Buffer> {
  const [file] = await Promise.all([page.waitForEvent('download'), button(page, name).click()])
  return readFileSync(await file.path())
}

/** Fills the produce form, submits it and waits until it closes. */
async function produceIn(page: Page, format: string, fill: (form: Locator) => Promise<unknown>) {
  await button(page, 'Produce').click()
  const form = page.getByRole('dialog')
  await form.getByRole('button', { name: format, exact: true }).click()
  await fill(form)
  await form.getByRole('button', { name: 'Produce' }).click()
  await form.waitFor({ state: 'detached' })
}
const field = (form: Locator, name: string): Locator => form.getByLabel(name, { exact: true })

test('records show as they arrive, as text, and a pause loses none', async () => {
  const broker = await sharedBroker()
  const produce = await topicOf(broker, 'live')
  const page = await openPage(broker, '#topic=live')
  await page.getByText('No records yet').waitFor()
  await state(page, 'Live')
  await produce(orders(0, 500))
  await row(page, '"id":499').waitFor()

  const markup = '<img src=x onerror="window.hit = 1"><script>window.hit = 1</script>'
  await produce([{ key: markup, value: markup, headers: { [markup]: markup } }])
  await row(page, markup).click()
  await page.locator('aside pre', { hasText: markup }).last().waitFor()
  expect(await page.evaluate('[document.images.length, window.hit ?? 0]')).toEqual([0, 0])
  await page.keyboard.press('Escape')

  await page.keyboard.press('Space')
  await state(page, 'Paused')
  await produce(orders(9_000, 3))
  await button(page, 'Resume').click()
  await row(page, '"id":9002').click()
  expect((await offsets(page)).slice(-5)).toEqual([499, 500, 501, 502, 503])
  await checkView(page, 'records')

  // The panel opens below a narrow list, and must not hide the chosen record.
  await page.setViewportSize({ width: 390, height: 800 })
  await page.locator('aside').getByLabel('Close').click()
  await row(page, '"id":497,').click()
  const isInView = async (): Promise<boolean> => {
    const chosen = await page.getByRole('option', { selected: true }).last().boundingBox()
    const list = await page.locator('.records-list').boundingBox()
    const above = (chosen?.y ?? NaN) - (list?.y ?? NaN)
    return above >= -1 && above + (chosen?.height ?? NaN) <= (list?.height ?? NaN) + 1
  }
  await page.locator('aside').waitFor()
  await expect.poll(isInView).toBe(true)

  // A marker is no record that is still to come.
  await broker.send('POST', '/v1/transactions', { records: { live: [{ value: 'committed' }] } })
  await page.goto(`${broker.url}/#topic=live&offset=504`)
  await page.getByTitle('Partition 0: 0 to 505').waitFor()
  await state(page, 'Live')

  const producer = kafkaOf(broker).producer({ transactionalId: 'live', idempotent: true })
  await producer.connect()
  const transaction = await producer.transaction()
  await transaction.send({ topic: 'live', messages: [{ value: 'late' }] })
  await page.getByText('1 held back by an open transaction').waitFor()
  await transaction.commit()
  await producer.disconnect()
  await row(page, 'late').waitFor()
  await page.getByText('held back').waitFor({ state: 'hidden' })

  await page.goto(`${broker.url}/#topic=lvie`)
  await page.getByText(/^No such topic/).waitFor()
})

test('a long log is entered at an offset or a time, loads on demand and is filtered', async () => {
  const broker = await sharedBroker()
  const produce = await topicOf(broker, 'long')
  for (let from = 0; from < 30_000; from += 10_000) await produce(orders(from, 10_000))
  const page = await openPage(broker, '#topic=long')
  await page.getByLabel('From').selectOption('offset')
  await page.keyboard.type('123\n')
  await row(page, '"id":123,').waitFor()
  expect((await offsets(page))[0]).toBe(123)
  await row(page, '"id":125,').click()
  await page.getByText('"sku": "A-8"').waitFor()
  await button(page, 'Copy as JSON').click()
  expect(JSON.parse(await clipboard(page))).toMatchObject({ offset: 125, key: 'customer-28' })
  expect(JSON.parse(String(await downloaded(page, 'Download value')))).toMatchObject({ id: 125 })
  const raw = await page.getByRole('link', { name: 'Raw value' }).getAttribute('href')
  expect(await broker.send('GET', raw?.slice(1) ?? '')).toMatchObject({ id: 125 })

  // The default time is one hour ago.
  await page.getByLabel('From').selectOption('time')
  await page.keyboard.press('Enter')
  await row(page, '"id":0,').waitFor()
  expect(page.url()).toContain('time=')
  await state(page, 'Scroll down for more')
  await page.getByRole('listbox').press('PageDown')
  await page.locator('aside').waitFor()
  await page.getByRole('listbox').press('Escape')
  await page.keyboard.press('/')
  await page.keyboard.type('t29998')
  await row(page, '"id":29998,').waitFor()
  await page.getByText(/^1 of 10,\d+ records/).waitFor()
  await state(page, 'Live')
  await page.getByLabel('Filter or search').fill('')
  // The list stays at the end after the filter.
  await row(page, '"id":29999,').waitFor()
  await page.getByRole('listbox').press('PageUp')
  await button(page, 'To the latest').click()
  await button(page, 'To the latest').waitFor({ state: 'hidden' })

  await search(page, 'text', 'PAID')
  await state(page, 'Paused')
  await page.getByText('500 hits in 1,498 records').waitFor()
  await checkView(page, 'records-search')
  await button(page, 'Continue').click()
  await page.getByText('1,000 hits in 2,998 records').waitFor()
  const lines = String(await downloaded(page, 'Download the listed records')).split('\n')
  expect(new Set(lines).size).toBe(1_001)
  await search(page, 'header', 'trace=t7')
  await page.getByText('1 hit in 30,000 records').waitFor()
  await row(page, '"id":7,').click()
  await button(page, 'Copy link').click()
  await page.goto(await clipboard(page))
  await page.locator('aside').getByText('"id": 7,').waitFor()
  await page.goto(`${broker.url}/#topic=long&offset=99999`)
  await page.getByText('Offset 99999 is not there').waitFor()
})

test('thousands of new records take few rows', async () => {
  const broker = await sharedBroker()
  const produce = await topicOf(broker, 'busy', 6)
  const page = await openPage(broker, '#topic=busy')
  await state(page, 'Live')
  const session = await page.context().newCDPSession(page)
  await session.send('Performance.enable', { timeDomain: 'threadTicks' })
  const isTimed = process.env['DRAWING'] === '1'
  const beganMs = performance.now()
  for (let sent = 0, count = isTimed ? 50 : 500; sent < 5_000; sent += count) {
    await produce(orders(sent, count).map((one) => ({ ...one, partition: null })))
    if (isTimed) await setTimeout(Math.max(1, beganMs + sent + count - performance.now()))
  }
  await page.getByText('5,000 records').waitFor()
  await produce([{ value: 'the last one', partition: 0 }])
  await row(page, 'the last one').waitFor()
  await screenshot(page, 'records-busy')
  expect((await offsets(page)).length).toBeLessThan(100)
  if (!isTimed) return
  const { metrics } = await session.send('Performance.getMetrics')
  const work = metrics.filter(({ name }) => /^(Script|Layout|RecalcStyle)Duration$/.test(name))
  const share = work.reduce((sum, { value }) => sum + value, 0) / (performance.now() - beganMs)
  console.log(`Drawing 1,000 records a second took ${Math.round(share * 100_000)} % of the time`)
  expect(share * 1_000).toBeLessThan(0.5)
})

test('records of 10 MB are cut in the list, and whole in a search and a download', async () => {
  const broker = await sharedBroker()
  const produce = await topicOf(broker, 'large', 1, { 'max.message.bytes': '11000000' })
  for (let at = 0; at < 4; at++)
    await produce([{ value: `#${at}`.padEnd(10_000_000) + `end${at}` }])
  const page = await openPage(broker, '#topic=large')
  await page.getByText('These records are large').waitFor()
  await expect.poll(() => offsets(page)).toEqual([3])
  await search(page, 'text', 'end1')
  await state(page, 'Search complete')
  await row(page, '#1').click()
  expect(await downloaded(page, 'Download value')).toHaveLength(10_000_004)
  expect(await page.evaluate('document.body.lastChild.textContent.length')).toBeLessThan(60_000)
  await broker.send('DELETE', '/v1/topics/large')
})

test('a wide topic is followed in part, and searched in whole', async () => {
  const broker = await sharedBroker()
  const last = Number(process.env['PARTITIONS'] ?? 257) - 1
  const produce = await topicOf(broker, 'wide', last + 1)
  await produce([0, last].map((partition) => ({ value: `in #${partition}`, partition })))
  const page = await openPage(broker, `#topic=wide&partition=${last}`)
  await row(page, `in #${last}`).waitFor()
  await page.getByLabel('Partition', { exact: true }).fill('')
  await page.getByText('The list follows the first 256').waitFor()
  await row(page, 'in #0').waitFor()
  await screenshot(page, 'records-wide')
  await search(page, 'text', 'in #')
  await page.getByText(/^2 hits in 2 records/).waitFor()
  await broker.send('DELETE', '/v1/topics/wide')
})

test('an administrator produces every kind of record, and a reader only searches', async () => {
  const broker = await sharedSecuredBroker()
  await topicOf(broker, 'written', 3)
  const fields = [{ name: 'id', type: 'long' }]
  const schema = JSON.stringify({ type: 'record', name: 'Order', fields })
  await broker.send('POST', '/subjects/written-value/versions', { schema })
  const page = await openPage(broker, '#/topics/written/records')
  await logIn(page, broker.admin)
  await produceIn(page, 'Text', async (form) => {
    await field(form, 'Key').fill('ada')
    await field(form, 'Value').fill('Grüße')
    await field(form, 'Headers').fill('trace=7')
    await field(form, 'Partition').fill('3')
    await form.getByText('The topic has the partitions 0 to 2.').waitFor()
    await field(form, 'Partition').fill('2')
    await checkView(page, 'records-produce')
  })
  await page.getByText('Appended to partition 2 at offset 0.').waitFor()
  await row(page, 'Grüße').getByText('trace=7').waitFor()
  await produceIn(page, 'JSON by schema', async (form) => {
    await field(form, 'Value').fill('{"id": "none"}')
    await form.getByRole('button', { name: 'Produce' }).click()
    await form.getByText('A record does not fit its schema').waitFor()
    await field(form, 'Value').fill('{"id": 9007199254740993}')
  })
  await row(page, '{"id":9007199254740993}').waitFor()
  await produceIn(page, 'Hex', async (form) => {
    await field(form, 'Key format').selectOption('hex')
    await field(form, 'Key').fill('ff 00')
    await field(form, 'Value').fill('CAFE')
  })
  await row(page, 'ff 00').getByText('ca fe').waitFor()
  const file = { name: 'a.bin', mimeType: 'image/png', buffer: Buffer.from([137, 80, 255]) }
  await produceIn(page, 'File', (form) => field(form, 'Value').setInputFiles(file))
  await row(page, '89 50 ff').waitFor()
  await produceIn(page, 'Tombstone', (form) => field(form, 'Key').fill('gone'))
  await row(page, 'gone').getByText('null').waitFor()
  await search(page, 'key-hex', 'FF00')
  await page.getByText('1 hit in 5 records').waitFor()

  const reading = await openPage(broker, '#/topics/written/records?search=9007199254740993')
  await logIn(reading, await readerOf(broker))
  await row(reading, '{"id":9007199254740993}').waitFor()
  expect(await button(reading, 'Produce').count()).toBe(0)
  await reading.getByLabel('Decode by schema').click()
  await reading.getByText('No record matches').waitFor()
  await search(reading, 'key', 'ada')
  await row(reading, 'Grüße').waitFor()
})

test('a tail and a search outlive their broker, and the bucket serves both to a key', async () => {
  const settings = { 'tier.check.interval.ms': '100', 'tier.snapshot.interval.ms': '100' }
  const broker = await startCluster({ settings })
  const produce = await topicOf(broker, 'orders', 1, {
    'remote.storage.enable': 'true',
    'tier.upload.max.lag.ms': '1000',
  })
  await produce(orders(0, 1_800))
  const key = 'sl_reader_0123456789abcdefghij'
  const sha256 = createHash('sha256').update(key).digest('hex')
  const auth = join(broker.folder, 'auth.yaml')
  writeFileSync(auth, JSON.stringify({ keys: [{ name: 'r', sha256, grants: ['read:orders'] }] }))
  const gateway = await startGateway('--store', broker.store, '--auth', auth)
  const headers = { authorization: `Bearer ${key}` }
  const archived = async (): Promise<unknown> =>
    (await fetch(`${gateway.url}/v1/topics/orders/partitions/0`, { headers })).json()
  await expect.poll(archived).toMatchObject({ end: 1_800 })
  const tail = await openPage(broker, '#topic=orders')
  const searching = await openPage(broker, '#/topics/orders/records?search=paid')
  await Promise.all([state(tail, 'Live'), state(searching, 'Paused')])

  await broker.kill()
  await button(searching, 'Continue').click()
  await Promise.all([state(tail, 'Trying again'), state(searching, 'Trying again')])
  await tail.getByText('The server does not answer').waitFor()
  await screenshot(tail, 'records-away')
  await button(searching, 'Stop').click()
  await state(searching, 'Paused')
  await button(searching, 'Continue').click()
  const cold = await openPage(gateway, '#topic=orders')
  await button(cold, 'Key or token').click()
  await cold.getByLabel('API key or token').fill(key)
  await cold.keyboard.press('Enter')
  await state(cold, 'End of the archive')
  await row(cold, '"id":1799').waitFor()
  await search(cold, 'header', 'trace=t3')
  await state(cold, 'Search complete')
  await cold.getByText('These records come from the bucket').waitFor()
  await row(cold, '"id":3,').waitFor()
  await screenshot(cold, 'records-bucket')

  await broker.start()
  await searching.getByText('600 hits in 1,800 records').waitFor()
  await produce([{ value: 'after the restart' }])
  await row(tail, 'after the restart').waitFor()
  await tail.getByText('201 records').waitFor()
  await tail.getByText('The server does not answer').waitFor({ state: 'hidden' })
  // The list still follows the end, though the banner has moved it.
  await button(tail, 'To the latest').waitFor({ state: 'hidden' })
  await Promise.all([gateway.kill(), broker.stop()])
})
