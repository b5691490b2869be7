// Clicks through the views of security as an administrator, as a reader, and on an open broker.
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { addUser, checkView, openAs, openPage, readerOf, screenshot } from './fixture.ts'
import { sharedBroker, sharedSecuredBroker } from './fixture.ts'

const NAME = '<b>zoë'

const press = (page: Page, name: string): Promise<void> =>
  page.getByRole('button', { name, exact: true }).click()
const open = (page: Page, name: string): Promise<void> =>
  page.getByRole('navigation', { name: 'Sections' }).getByText(name).click()
const fill = (page: Page, label: string, text: string): Promise<void> =>
  page.locator('dialog').getByLabel(label, { exact: true }).fill(text)
const rows = (page: Page, hasText: string) => page.locator('tbody tr', { hasText })

async function submit(page: Page): Promise<void> {
  await page.locator('dialog [type=submit]').click()
  await page.locator('dialog').waitFor({ state: 'detached' })
}

test('an administrator manages a user and finds it in the audit log', async () => {
  const broker = await sharedSecuredBroker()
  await readerOf(broker)
  const page = await openAs(broker, broker.admin, '#/security')
  await press(page, 'Create user')
  await fill(page, 'Name', 'admin')
  await press(page, 'Create')
  await page.getByText('The user exists.').waitFor()
  await screenshot(page, 'security-user-form')
  await fill(page, 'Name', NAME)
  const password = await page.getByLabel('New password').inputValue()
  await submit(page)
  await rows(page, NAME).waitFor()
  await checkView(page, 'security-users')

  await open(page, 'Roles')
  await press(page, 'Assign role')
  await fill(page, 'Role', 'analysts')
  await fill(page, 'User', NAME)
  await submit(page)
  await rows(page, NAME).waitFor()
  await screenshot(page, 'security-roles')
  await page.getByRole('link', { name: 'analysts' }).click()
  await press(page, 'Add ACLs')
  await fill(page, 'Name', 'sales.*')
  for (const operation of ['Read', 'Write']) await page.getByLabel(operation).check()
  await checkView(page, 'security-acl-form')
  await submit(page)
  await rows(page, 'Write').getByRole('button', { name: 'Delete ACL' }).click()
  await screenshot(page, 'security-acl-delete')
  await submit(page)
  await expect
    .poll(() => page.locator('tbody tr').allTextContents())
    .toEqual(['Role:analystsAllow ReadTopic prefix sales. '])
  await page.getByRole('button', { name: 'Stop filtering' }).click()
  await rows(page, 'User:reader').first().waitFor()
  await checkView(page, 'security-acls')

  await open(page, 'Quotas')
  await press(page, 'Set quotas')
  await fill(page, 'User', NAME)
  await fill(page, 'Produce rate', '10 MiB')
  await screenshot(page, 'security-quota-form')
  await submit(page)
  await rows(page, '10 MiB/s').getByRole('button', { name: 'Edit quotas' }).click()
  await fill(page, 'Produce rate', '')
  await fill(page, 'Request time', '50')
  await submit(page)
  await rows(page, `${NAME}Request time 50%`).waitFor()
  await checkView(page, 'security-quotas')
  await press(page, 'Remove quotas')
  await submit(page)
  await page.getByText('There are no quotas').waitFor()

  const own = await openAs(broker, { user: NAME, password }, '#/security/users')
  await own.getByText('needs Describe on this Cluster').waitFor()
  expect(await own.getByRole('link', { name: 'Security' }).count()).toBe(0)

  await open(page, 'Users')
  await press(page, `Delete ${NAME}`)
  await fill(page, `Type ${NAME} to confirm`, NAME)
  await submit(page)
  await rows(page, NAME).waitFor({ state: 'detached' })
  const logged = () => broker.send<{ entries: unknown[] }>('GET', '/v1/admin/audit?search=zo')
  await expect.poll(async () => JSON.stringify(await logged())).toContain('DELETE /v1/admin/users')
  await open(page, 'Audit log')
  await page.locator('tbody tr').first().waitFor()
  await checkView(page, 'security-audit')
  await page.getByLabel('Search the log').fill(`User:${NAME}`)
  await expect.poll(() => rows(page, 'User:reader').count()).toBe(0)
  await rows(page, 'DELETE /v1/admin/users').filter({ hasText: NAME }).getByRole('link').click()
  await page.reload()
  await page.locator('dialog').getByText('"deleted":["SCRAM-SHA-256"').waitFor()
  await screenshot(page, 'security-audit-entry')
})

test('a reader pages through ACLs and is offered no change', async () => {
  const broker = await sharedSecuredBroker()
  const rights = Array.from({ length: 60 }, (_, at) => `Read Topic paged-${100 + at}`)
  await addUser(broker, 'paged', ...rights)
  const page = await openAs(broker, await readerOf(broker), '#/security/acls?search=paged')
  await press(page, 'Next page')
  await page.getByText('51–60 of 60').waitFor()
  await rows(page, 'paged-159').waitFor()
  expect(await page.getByRole('button', { name: /Add|Delete/ }).count()).toBe(0)
  await expect
    .poll(() => page.locator('.tabs a').allTextContents())
    .toEqual(['Users', 'Roles', 'ACLs', 'Audit log'])
})

test('an open broker says how to turn security on', async () => {
  const page = await openPage(await sharedBroker(), '#/security/acls')
  await page.getByText('stratalog secure init').waitFor()
  await page.getByText('authorizer.class.name=StandardAuthorizer').waitFor()
  await checkView(page, 'security-off')
  await open(page, 'Audit log')
  await page.getByText('audit.log.enable=true').waitFor()
})
