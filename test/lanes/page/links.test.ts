// Clicks through the Links area of a cluster that mirrors another.
import { expect, onTestFinished, test } from 'vitest'
import { checkView, openPage, startCluster } from './fixture.ts'

test('an operator reads a remedy, pauses and resumes a link, and finds its mirror', async () => {
  const [east, west] = [await startCluster(), await startCluster()]
  for (const cluster of [east, west]) {
    onTestFinished(() => cluster.stop())
    await cluster.send('PUT', '/v1/topics/both', {})
    await cluster.send('POST', '/v1/topics/both/records', [{ value: 'own' }])
  }
  await east.send('PUT', '/v1/topics/orders', {})
  const page = await openPage(west, '#/links')
  await page.getByText('No links').waitFor()
  const path = '/v1/admin/links/dr'
  await west.send('POST', path, { action: 'create', options: { from: [east.bootstrap] } })
  await page.getByRole('link', { name: 'dr', exact: true }).click()
  await page.getByText('Remedy: add !both').waitFor()
  await page.getByRole('link', { name: 'orders' }).waitFor()
  await checkView(page, 'link')
  for (const [name, state] of [
    ['Pause', 'paused'],
    ['Resume', 'active'],
  ] as const) {
    await page.getByRole('button', { name }).click()
    await expect.poll(() => west.send('GET', path)).toMatchObject({ state })
  }
  await page.getByRole('link', { name: 'orders' }).click()
  await page.getByTitle('Read-only because of the link dr').waitFor()
  await page.close()
})
