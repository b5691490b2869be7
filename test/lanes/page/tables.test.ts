// Clicks through the Tables area. The table's routes check what the clicks have stored.
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { checkView, openAs, openPage, readerOf, screenshot } from './fixture.ts'
import { sharedBroker, sharedSecuredBroker, type Server } from './fixture.ts'

const click = (page: Page, name: string): Promise<void> =>
  page.getByRole('button', { name, exact: true }).last().click()
const follow = (page: Page, name: string): Promise<void> =>
  page.getByRole('main').getByRole('link', { name }).first().click()
const field = (page: Page, label: string) => page.getByLabel(label, { exact: true })
const keysOf = (page: Page) => expect.poll(() => page.locator('.entry-key').allInnerTexts())

const shows = (page: Page, text: string): Promise<void> =>
  page.locator('.code').first().getByText(text).waitFor()

async function create(broker: Server, path: string, definition: object): Promise<void> {
  await broker.send('PUT', path, definition)
  await expect.poll(() => broker.send('GET', path)).toMatchObject({ progress: 1 })
}

async function save(page: Page): Promise<void> {
  await click(page, 'Save')
  await field(page, 'Content type').waitFor({ state: 'detached' })
}

test('an administrator creates, edits through conflicts, restores and deletes', async () => {
  const broker = await sharedSecuredBroker()
  const path = '/v1/tables/flags/keys/checkout'
  const page = await openAs(broker, broker.admin, '#/tables')
  await broker.send('PUT', '/v1/tables/taken', { partitions: 1 })
  await click(page, 'Create table')
  await field(page, 'Name').fill('taken')
  await field(page, 'Partitions').fill('1')
  await field(page, 'History').fill('1 h')
  await field(page, 'Indexes').fill('share = $.share')
  await click(page, 'Create')
  await page.getByText('The name is taken').waitFor()
  await screenshot(page, 'tables-create')
  await field(page, 'Name').fill('flags')
  await click(page, 'Create')
  await page.getByText('The table has no keys').waitFor()
  await follow(page, 'New key')
  await field(page, 'Key').fill('checkout')
  await field(page, 'Value').fill('{"on": true, "share": 1}')
  await save(page)

  await click(page, 'Edit')
  await field(page, 'Value').fill('{"on": false, "share": 1}')
  for (const share of [2, 3]) {
    await broker.send('PUT', path, { on: true, share })
    await click(page, 'Save')
    await field(page, 'The other change').locator('ins').getByText(`"share": ${share}`).waitFor()
    expect(await page.getByRole('button', { name: 'Save' }).isDisabled()).toBe(true)
    expect(await broker.send('GET', path)).toEqual({ on: true, share })
    await page.getByLabel('Overwrite it with my value').check()
  }
  await checkView(page, 'tables-conflict')
  await save(page)
  expect(await broker.send('GET', path)).toEqual({ on: false, share: 1 })

  await shows(page, '"on": false')
  await field(page, 'History').getByRole('link', { name: '1', exact: true }).click()
  await field(page, 'Revision 0 to 1').waitFor()
  await screenshot(page, 'tables-history')
  await click(page, 'Restore')
  await save(page)
  expect(await broker.send('GET', path)).toEqual({ on: true, share: 2 })

  await shows(page, '"share": 2')
  await click(page, 'Delete')
  await broker.send('PUT', path, 'newer')
  await click(page, 'Delete key')
  await page.getByText('The key has changed, so it was not deleted').waitFor()
  await click(page, 'Cancel')
  await shows(page, 'newer')
  await click(page, 'Delete')
  await click(page, 'Delete key')
  await page.getByText('No such key').waitFor()

  await follow(page, 'flags')
  await follow(page, 'Settings')
  await click(page, 'Change settings')
  await field(page, 'Time to live').fill('2 d')
  await click(page, 'Save')
  await page.locator('.facts').getByText('2 d').waitFor()
  const settings = { ttlMs: 172_800_000, historyMs: 3_600_000, indexes: { share: '$.share' } }
  expect(await broker.send('GET', '/v1/tables/flags')).toMatchObject(settings)
  await screenshot(page, 'tables-settings')
  await click(page, 'Delete table')
  await page.getByLabel('Type flags to confirm').fill('flags')
  await click(page, 'Delete')
  await page.getByRole('link', { name: 'taken' }).waitFor()
  await page.getByRole('link', { name: 'flags' }).waitFor({ state: 'detached' })
  await screenshot(page, 'tables-list')
})

test('odd keys and values survive an edit, and siblings are resolved', async () => {
  const broker = await sharedBroker()
  const path = '/v1/tables/odd'
  await create(broker, path, { partitions: 1, conflicts: 'siblings', ttlMs: 86_400_000 })
  const cases = [
    ['..', '..', ' {"id": 18446744073709551615, "id": 1.0}\n', 'application/json', 0],
    ['a/../%2F?#<img src=x>', '<img src=x>', '<script>alert(1)</script>\r\n', 'text/html', 3e9],
    ['\xff\0', 'ff 00', '\0\xfe\r', null, 0],
    ['large', 'large', `[${'9007199254740993,'.repeat(55_000)}1]`, 'application/json', 0],
  ] as const
  const base64 = (text: string): string => Buffer.from(text, 'latin1').toString('base64url')
  const page = await openPage(broker, '#/tables/odd')
  for (const [key, shown, value, contentType, ttlMs] of cases) {
    const change = { key: { base64: base64(key) }, base64: base64(value), contentType, ttlMs }
    await broker.send('POST', `${path}/batch`, { changes: [change] })
    const read = () => fetch(`${broker.url}${path}/keys/${base64(key)}?encoding=base64url`)
    const before = await read()
    await before.body?.cancel()
    await click(page, 'Refresh')
    await follow(page, shown)
    await click(page, 'Edit')
    if (key !== 'large') {
      // The bytes must come back from the text area, and not from the response.
      await field(page, 'Value').press('Space')
      await field(page, 'Value').press('Backspace')
    }
    expect((await page.getByRole('main').innerText()).length).toBeLessThan(60_000)
    await save(page)
    const after = await read()
    expect(Buffer.from(await after.arrayBuffer()).toString('latin1') === value, shown).toBe(true)
    expect(after.headers.get('etag')).not.toBe(before.headers.get('etag'))
    expect(after.headers.get('content-type')).toBe(before.headers.get('content-type'))
    const [was, is] = [before, after].map(({ headers }) => Number(headers.get('stratalog-expires')))
    // The table's time to live would be weeks away from the key's own.
    expect(is).toBeCloseTo(was ?? NaN, -7)
    await follow(page, 'odd')
  }
  await follow(page, 'large')
  await click(page, 'Edit')
  const [chooser] = await Promise.all([
    page.waitForEvent('filechooser'),
    click(page, 'Load a file'),
  ])
  await chooser.setFiles({ name: 'v', mimeType: 'text/plain', buffer: Buffer.from('["tea"]') })
  await field(page, 'Value').waitFor()
  await save(page)

  await broker.send('PUT', `${path}/keys/large`, ['jam'])
  await page.reload()
  await page.getByText('This key has 2 siblings').waitFor()
  await screenshot(page, 'tables-siblings')
  await click(page, 'Resolve with this')
  await field(page, 'Value').fill('["jam","tea"]')
  await broker.send('PUT', `${path}/keys/large`, ['milk'])
  await click(page, 'Save')
  await field(page, 'The other change').locator('ins').getByText('milk').waitFor()
  await field(page, 'Value').fill('["jam","milk","tea"]')
  await page.getByLabel('Overwrite it with my value').check()
  await save(page)
  expect(await broker.send('GET', `${path}/keys/large`)).toEqual(['jam', 'milk', 'tea'])
})

test('a reader browses and queries, and is offered no change', async () => {
  const broker = await sharedSecuredBroker()
  await create(broker, '/v1/tables/people', {
    partitions: 2,
    indexes: { age: '$.age', city: '$.city' },
  })
  const changes = Array.from({ length: 120 }, (_, age) => {
    return { key: `user/${100 + age}`, value: { age, city: age % 2 ? 'Oslo' : 'London' } }
  })
  await broker.send('POST', '/v1/tables/people/batch?atomic=false', { changes })
  const keys = changes.map(({ key }) => key)
  const page = await openAs(broker, await readerOf(broker), '#/tables')
  await follow(page, 'people')
  await click(page, 'Next page')
  await keysOf(page).toEqual(keys.slice(50, 100))
  await click(page, 'Next page')
  await keysOf(page).toEqual(keys.slice(100))
  await click(page, 'Previous page')
  await page.reload()
  await keysOf(page).toEqual(keys.slice(50, 100))
  await field(page, 'Key prefix').fill('user/11')
  await field(page, 'From key').fill('user/117')
  await field(page, 'Descending').check()
  await keysOf(page).toEqual(['user/119', 'user/118', 'user/117'])
  await checkView(page, 'tables-keys')

  await follow(page, 'Query')
  await field(page, 'Query').fill('height > 1')
  await click(page, 'Find')
  await page.getByRole('alert').getByText('height').waitFor()
  await field(page, 'Query').fill('age >= 115 and city = Oslo')
  await click(page, 'Find')
  await keysOf(page).toEqual(['user/215', 'user/217', 'user/219'])
  await screenshot(page, 'tables-query')
  expect(await page.getByText('New key').count()).toBe(0)
  await follow(page, 'user/217')
  await shows(page, '"age": 117')
  expect(await page.getByRole('button', { name: /Edit|Delete/ }).count()).toBe(0)
})

test('a change of the indexes spares one that was added meanwhile', async () => {
  const broker = await sharedBroker()
  const path = '/v1/tables/contested'
  await create(broker, path, { partitions: 1 })
  const page = await openPage(broker, '#/tables/contested')
  await follow(page, 'Settings')
  await click(page, 'Change settings')
  await field(page, 'Indexes').fill('mine = $.mine')
  await broker.send('PUT', path, { indexes: { theirs: '$.theirs' } })
  await click(page, 'Save')
  await page.getByText('The indexes have changed meanwhile').waitFor()
  expect(await broker.send('GET', path)).toMatchObject({ indexes: { theirs: '$.theirs' } })
})
