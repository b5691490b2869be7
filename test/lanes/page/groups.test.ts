// Tests the views of groups and transactions, with a KafkaJS consumer and producer.
import { Kafka, Partitioners, logLevel } from 'kafkajs'
import type { Page } from 'playwright-core'
import { expect, onTestFinished, test } from 'vitest'
import { formatTime } from '../../../edge/console/ui/format.ts'
import { Queue } from '../../../src/client/client.ts'
import { checkView, openAs, openPage, readerOf, sharedBroker } from './fixture.ts'
import { sharedSecuredBroker, type Cluster } from './fixture.ts'

/** Each partition has a record at every second from this full minute on. */
const FIRST_MS = new Date().setSeconds(0, 0) - 60_000

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true })
const cells = async (page: Page, table: string): Promise<string[]> =>
  (await page.getByRole('table', { name: table }).locator('tbody tr').allInnerTexts()).map((row) =>
    row.replaceAll(/\s+/g, ' ').trim(),
  )

const kafkaOf = ({ bootstrap }: Cluster): Kafka =>
  new Kafka({
    brokers: [bootstrap],
    clientId: 'billing-app',
    connectionTimeout: 60_000,
    retry: { retries: 20 },
    logLevel: logLevel.NOTHING,
  })

/** Creates a topic with ten records in each of two partitions, and a group at offset 4 in both. */
async function prepare(broker: Cluster, topic: string, group: string) {
  const path = `/v1/groups/${encodeURIComponent(group)}/offsets`
  await broker.send('PUT', `/v1/topics/${topic}`, { partitions: 2 })
  const records = Array.from({ length: 20 }, (_, n) => ({
    value: 'v',
    partition: n % 2,
    timestamp: FIRST_MS + 500 * n,
  }))
  await broker.send('POST', `/v1/topics/${topic}/records`, records)
  await broker.send(
    'PUT',
    path,
    [0, 1].map((partition) => ({ topic, partition, offset: 4 })),
  )
  return async () => (await broker.send<{ offset: number }[]>('GET', path)).map((at) => at.offset)
}

test('a queue shows its dead jobs, and sends them back', async () => {
  const broker = await sharedBroker()
  await broker.send('PUT', '/v1/topics/mails', { partitions: 1 })
  await broker.send('POST', '/v1/topics/mails/records', [{ value: '<b>ada</b>' }])
  const queue = new Queue({ url: broker.url, topic: 'mails', group: 'senders' })
  const [job = ''] = await queue.receive({ waitMs: 20_000 })
  await queue.reject(job, { error: new Error('no such mailbox') })
  const page = await openPage(broker, '#/groups/senders')
  await expect
    .poll(() => cells(page, 'Dead jobs of mails'))
    .toEqual([expect.stringContaining('0:0 <b>ada</b> Error: no such mailbox rejected 1')])
  await checkView(page, 'dead-jobs')
  await button(page, 'Send back').click()
  await button(page, 'Send jobs back').click()
  await page.getByText('Being retried: 1').waitFor()
  expect(await queue.receive({ waitMs: 20_000 })).toMatchObject([{ offset: 0, deliveries: 1 }])
})

test('a group shows its members and lag, and is reset once its consumer has stopped', async () => {
  const broker = await sharedBroker()
  const groupId = '<b>billing</b> eu/1'
  const offsets = await prepare(broker, 'invoices', groupId)
  const consumer = kafkaOf(broker).consumer({
    groupId,
    maxWaitTimeInMs: 200,
    sessionTimeout: 120_000,
  })
  onTestFinished(() => consumer.disconnect())
  await consumer.subscribe({ topic: 'invoices' })
  await consumer.run({ autoCommit: false, eachMessage: () => Promise.resolve() })

  const page = await openPage(broker, '#/groups')
  await page.getByLabel('Filter groups').fill('no such group')
  await page.getByText('No group matches').waitFor()
  await page.getByLabel('Filter groups').fill('BILLING</')
  await expect
    .poll(() => cells(page, 'Groups'))
    .toEqual([`${groupId} invoices classic Stable 1 12`])
  await checkView(page, 'groups')
  await page.getByRole('link', { name: groupId }).click()
  await broker.send('POST', '/v1/topics/invoices/records?partition=1', { value: 'v' })
  await page.locator('.plot-legend').getByText('13').waitFor()
  await button(page, 'Lag').click()
  await expect
    .poll(() => cells(page, 'Partitions'))
    .toEqual(['invoices-1 billing-app 4 11 7', 'invoices-0 billing-app 4 10 6'])
  await checkView(page, 'group')
  await page.getByRole('link', { name: 'Members' }).click()
  await page.getByText('invoices: 0–1').waitFor()
  await checkView(page, 'group-members')
  await button(page, 'Delete').click()
  await page.getByText('Stop its consumers first.').waitFor()
  expect(await button(page, 'Delete group').isDisabled()).toBe(true)
  await page.keyboard.press('Escape')

  await page.getByRole('link', { name: 'Reset offsets' }).click()
  await page.getByLabel('Move to').selectOption('shift')
  await page.getByLabel('Shift by').fill('-3')
  await page.getByLabel('Topic', { exact: true }).selectOption('invoices')
  await page.getByLabel('Partition', { exact: true }).fill('1')
  await expect.poll(() => cells(page, 'New offsets')).toEqual(['invoices-1 0 to 11 4 1 -3'])
  expect(await button(page, 'Reset 1 partition').isDisabled()).toBe(true)
  await checkView(page, 'group-reset')
  await consumer.disconnect()
  await page.getByText('Stop its consumers first.').waitFor({ state: 'detached' })
  await page.getByLabel('Move to').selectOption('latest')
  await page.getByText('The group skips 7 offsets.').waitFor()
  await broker.send('POST', '/v1/topics/invoices/records?partition=1', { value: 'late' })
  await button(page, 'Reset 1 partition').click()
  await expect.poll(offsets).toEqual([4, 11])
})

test('an administrator resets and deletes a group, and a reader only looks', async () => {
  const broker = await sharedSecuredBroker()
  const offsets = await prepare(broker, 'shipments', 'shipping')
  const reader = await openAs(broker, await readerOf(broker), '#/groups/shipping')
  await expect.poll(() => cells(reader, 'Partitions')).toHaveLength(2)
  expect(await reader.getByText(/^(Reset offsets|Delete)$/).count()).toBe(0)
  await reader.goto(`${broker.url}/#/groups/shipping/reset?to=offset&value=6`)
  await reader.getByText('The group skips 4 offsets.').waitFor()
  await reader.getByText('You may not reset this group').waitFor()
  expect(await button(reader, 'Reset 2 partitions').count()).toBe(0)

  const admin = await openAs(broker, broker.admin, '#/groups/shipping')
  await admin.getByRole('link', { name: 'Reset offsets' }).click()
  await admin.getByLabel('Move to').selectOption('time')
  await admin.getByLabel('Local time').fill(formatTime(FIRST_MS + 2000).replace(' ', 'T'))
  await button(admin, 'Reset 2 partitions').click()
  await expect.poll(offsets).toEqual([2, 2])
  await button(admin, 'Delete').click()
  await button(admin, 'Delete group').click()
  await admin.getByRole('heading', { name: 'Groups' }).waitFor()
  expect(await offsets()).toEqual([])
  await reader.getByText('No such group').waitFor()
})

test('an open transaction is listed and aborted', async () => {
  const broker = await sharedBroker()
  await broker.send('PUT', '/v1/topics/payouts', { partitions: 2 })
  const producer = kafkaOf(broker).producer({
    transactionalId: '<i>payout</i>',
    transactionTimeout: 600_000,
    createPartitioner: Partitioners.DefaultPartitioner,
    retry: { retries: 20 },
  })
  onTestFinished(() => producer.disconnect())
  await producer.connect()
  const transaction = await producer.transaction()
  const messages = [0, 1].map((partition) => ({ partition, value: 'v' }))
  await transaction.send({ topic: 'payouts', messages })

  const page = await openPage(broker, '#/transactions')
  const row = page.getByRole('row').filter({ hasText: '<i>payout</i>' })
  expect(await row.innerText()).toMatch(/payouts: 0–1\s+Ongoing/)
  await checkView(page, 'transactions')
  await row.getByRole('button', { name: 'Abort' }).click()
  await checkView(page, 'transaction-abort')
  await button(page, 'Abort transaction').click()
  await page.getByText('<i>payout</i>').first().waitFor({ state: 'detached' })
  await expect(transaction.commit()).rejects.toThrow(/epoch|fenced/i)
  const read = await broker.send('GET', '/v1/topics/payouts/partitions/1/records?offset=0')
  expect(read).toMatchObject({ records: [], end: 2 })
})
