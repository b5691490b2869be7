// Clicks through the Schemas area. The registry's routes check what the clicks have stored.
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { checkView, openAs, readerOf, screenshot, sharedSecuredBroker } from './fixture.ts'

const click = (page: Page, name: string): Promise<void> =>
  page.getByRole('button', { name, exact: true }).last().click()
const follow = (page: Page, name: string): Promise<void> =>
  page.getByRole('main').getByRole('link', { name }).first().click()
const field = (page: Page, label: string) => page.getByLabel(label, { exact: true })

const record = (name: string, ...fields: object[]): string =>
  JSON.stringify({ type: 'record', name, fields })
const PRICE = { name: 'price', type: 'Money' }

test('an administrator registers, compares, configures and deletes', async () => {
  const broker = await sharedSecuredBroker()
  const subject = 'shop/<b>?#%-value'
  const name = encodeURIComponent(subject)
  const money = record('Money', { name: 'cents', type: 'long' })
  await broker.send('POST', '/subjects/:.:../versions', { schema: money })
  const page = await openAs(broker, broker.admin, '#/schemas')
  await follow(page, 'New schema')
  await field(page, 'Subject').fill(subject)
  await field(page, 'Schema').fill(record('Order', PRICE, { name: 'id', type: 'long' }))
  await click(page, 'Register')
  await page.getByRole('alert').getByText('Invalid schema').waitFor()
  await click(page, 'Add a reference')
  await field(page, 'Reference name').fill('Money')
  await field(page, 'Its subject').fill('..')
  await click(page, 'Register')
  await field(page, 'References').getByRole('link', { name: '..' }).click()
  await field(page, 'Referenced by').getByRole('link', { name: subject }).click()
  await field(page, 'References').getByRole('link', { name: '..' }).waitFor()
  await screenshot(page, 'schemas-version')

  await follow(page, 'New version')
  await field(page, 'Schema').fill(record('Order', PRICE, { name: 'id', type: 'int' }))
  await click(page, 'Register')
  await page.getByText("'id' is long in version 1, but int in the new schema").waitFor()
  await page.locator('ins').getByText('"int"').waitFor()
  await checkView(page, 'schemas-check')
  await click(page, 'Settings')
  await field(page, 'Compatibility').selectOption('FORWARD')
  await click(page, 'Save')
  await page.locator('.badge').getByText('FORWARD').waitFor()
  await click(page, 'Register')
  await follow(page, 'What changed')
  await field(page, 'Version 1 to 2').locator('del').getByText('"long"').waitFor()
  await screenshot(page, 'schemas-compare')
  await field(page, 'From version').selectOption('2')
  await page.getByText('No difference').waitFor()

  for (const [level, mode, shown] of [
    ['FULL', 'READONLY', 'READONLY'],
    ['', '', 'BACKWARD'],
  ] as const) {
    await click(page, 'Settings')
    await field(page, 'Compatibility').selectOption(level)
    await field(page, 'Mode').selectOption(mode)
    await click(page, 'Save')
    await page.locator('.badge').getByText(shown).waitFor()
  }
  await follow(page, 'Versions')
  await click(page, 'Delete version 2')
  await click(page, 'Delete')
  await page.getByText('This version is deleted').waitFor()
  expect(await broker.send('GET', `/subjects/${name}/versions`)).toEqual([1])
  await click(page, 'Delete subject')
  await page.getByLabel('to confirm').fill(subject)
  await click(page, 'Delete')
  await click(page, 'Deleted')
  await follow(page, subject)
  await click(page, 'Delete subject permanently')
  await page.getByLabel('to confirm').fill(subject)
  await click(page, 'Delete')
  await page.getByRole('heading', { name: 'Schemas' }).waitFor()
  expect(await broker.send('GET', '/subjects?deleted=true')).not.toContain(subject)
})

test('a reader filters, pages and checks, and is offered no change', async () => {
  const broker = await sharedSecuredBroker()
  const names = Array.from({ length: 52 }, (_, at) => `sensor-${10 + at}-value`)
  const proto = (type: string): string => `syntax = "proto3";\nmessage Reading { ${type} at = 1; }`
  const json = { schemaType: 'PROTOBUF', schema: proto('int64') }
  for (const name of names) await broker.send('POST', `/subjects/${name}/versions`, json)
  const page = await openAs(broker, await readerOf(broker), '#/schemas?filter=ENSOR')
  const shown = () => expect.poll(() => page.locator('td > a').allInnerTexts())
  await click(page, 'Next page')
  await shown().toEqual(names.slice(50))
  await field(page, 'Filter subjects').fill('sor-6')
  await expect.poll(() => page.url()).not.toContain('page=')
  await page.getByRole('button', { name: 'Previous page' }).waitFor({ state: 'detached' })
  await page.getByRole('cell', { name: 'Protobuf' }).first().waitFor()
  await shown().toEqual(names.slice(50))
  await screenshot(page, 'schemas-list')
  expect(await page.getByText(/New schema|Defaults/).count()).toBe(0)
  await follow(page, 'sensor-60-value')
  await follow(page, 'Check')
  await click(page, 'Check compatibility')
  await page.getByText('The schema is compatible').waitFor()
  await field(page, 'Schema').fill(proto('string'))
  await page.getByText('The schema is compatible').waitFor({ state: 'detached' })
  await click(page, 'Check compatibility')
  await page.getByText('The schema is not compatible').waitFor()
  expect(await page.getByRole('button', { name: /Register|Delete|Settings/ }).count()).toBe(0)
})
