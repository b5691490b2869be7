// Tests the overview: an empty cluster, a broker's death, and a gateway over a bucket alone.
import { execFileSync } from 'node:child_process'
import { expect, onTestFinished, test } from 'vitest'
import { checkView, openPage, screenshot, startCluster, startGateway } from './fixture.ts'

test('the overview welcomes, and follows a cluster through the death of two brokers', async () => {
  const cluster = await startCluster({
    brokers: 3,
    settings: { 'default.replication.factor': '3', 'offsets.topic.num.partitions': '1' },
  })
  onTestFinished(() => cluster.stop())
  const page = await openPage(cluster)
  await page.getByText('This cluster has no topics yet').waitFor()
  await page.getByText('3 of 3').waitFor()
  expect(await page.locator('pre').innerText()).toContain(`kcat -b ${cluster.bootstrap} `)
  await checkView(page, 'overview-empty')

  await page.getByRole('button', { name: 'Load sample data' }).click()
  await page.getByText('Loaded the sample data').waitFor()
  await page.getByText('This cluster has no topics yet').waitFor({ state: 'hidden' })
  const payments = '/v1/topics/sample-payments/partitions/0/records?decode=true'
  expect(JSON.stringify(await cluster.send('GET', payments))).toContain('cents')
  const offsets = await cluster.send<{ offset: number; end: number }[]>(
    'GET',
    '/v1/groups/sample-billing/offsets',
  )
  expect(offsets.map(({ offset, end }) => offset < end)).toEqual([true, true, true])

  await page.getByRole('button', { name: 'Connect a client' }).click()
  await page.getByRole('button', { name: 'curl' }).click()
  await page.reload()
  await page.getByRole('button', { name: 'Copy the lines for curl' }).click()
  await page.getByRole('button', { name: 'Copied' }).waitFor()
  await screenshot(page, 'overview-connect')
  const [produce = ''] = (await page.evaluate(() => navigator.clipboard.readText())).split('\n')
  expect(execFileSync('sh', ['-c', `${produce} -s`], { encoding: 'utf8' })).toContain('baseOffset')
  await page.keyboard.press('Escape')

  await cluster.brokers[2]?.kill()
  await page.getByRole('row', { name: /^3 (Down|Unreachable)/ }).waitFor()
  await page
    .getByRole('region', { name: 'Problems' })
    .getByText(/broker 3/i)
    .first()
    .waitFor()
  await checkView(page, 'overview-problems')

  // Now the broker that serves the page dies. The last data stays, without a verdict.
  await cluster.kill()
  await page.getByText('The server does not answer').waitFor()
  await page.getByText('2 of 3').waitFor()
  await page.getByText('Unhealthy').waitFor({ state: 'hidden' })
  await screenshot(page, 'overview-away')
  await cluster.start()
  await page.getByText('The server does not answer').waitFor({ state: 'hidden' })
  await page.getByText('Unhealthy').waitFor()

  await cluster.stop()
  const gateway = await startGateway('--store', cluster.store)
  onTestFinished(() => gateway.kill())
  const alone = await openPage(gateway)
  await alone.getByText('This gateway serves a bucket').waitFor()
  await screenshot(alone, 'overview-bucket')
})
