// Shows real processors: one that has failed, and one whose window waits.
import { expect, test } from 'vitest'
import { processor } from '../../../src/process/process.ts'
import { checkView, openPage, sharedBroker } from './fixture.ts'

test('a processor shows its graph, its lag and its error', async () => {
  const broker = await sharedBroker()
  await broker.send(
    'POST',
    '/v1/topics/sales/records',
    ['1', '<b>', '3'].map((value) => ({ key: 'k', value })),
  )
  await broker.send('PUT', '/v1/topics/shops', {})
  const app = processor({ url: broker.url, name: 'revenue', tasks: 2 })
  const joined = app
    .from('sales')
    .map(({ value }) => value)
    .joinTable('shops', app.table('shops'))
  joined.count('totals').to('revenue')
  joined.to('joined')
  await expect(app.step({ budgetMs: 60_000 })).rejects.toThrow('Step map failed')

  const page = await openPage(broker, '#/processors')
  await page.getByRole('row', { name: /revenue failed .* 2$/ }).waitFor()
  await checkView(page, 'processors')
  await page.getByRole('link', { name: 'revenue' }).click()
  await page.getByText(/offset 1 of sales-0.*<b>/).waitFor()
  expect(await page.locator('.graph rect').count()).toBe(7)
  expect(await page.locator('.step-failed text').textContent()).toBe('map')
  await checkView(page, 'processor')
})

test("a processor shows each step's time and what holds it back", async () => {
  const broker = await sharedBroker()
  const noonMs = Date.UTC(2020, 5, 15, 12)
  const send = (topic: string, seconds: number[]): Promise<unknown> =>
    broker.send(
      'POST',
      `/v1/topics/${topic}/records`,
      seconds.map((second) => ({ key: 'k', value: `${noonMs + 1000 * second}` })),
    )
  // The view at second 3 is late, and no record moves the time past the last window.
  await send('views', [0, 1, 127, 3, 128])
  await send('taps', [0, 1, 300])
  await broker.send('PUT', '/v1/topics/users', {})
  const app = processor({
    url: broker.url,
    name: 'visits',
    tasks: 1,
    idleMs: 3_600_000,
    onWarning: () => undefined,
  })
  const views = app.from<number>('views', { time: ({ value }) => value })
  const taps = app.from<number>('taps', { time: ({ value }) => value })
  views.window({ type: 'tumbling', sizeMs: 60_000, emit: 'final' }).count('minutes').to('minutes')
  taps.joinTable('users', app.table('users')).to('known-taps')
  await app.step({ budgetMs: 60_000 })

  const page = await openPage(broker, '#/processors/visits')
  const cellsOf = async (step: RegExp): Promise<string[]> => {
    const row = page.getByRole('table', { name: 'Times' }).getByRole('row', { name: step })
    await row.waitFor()
    return row.locator('th, td').allTextContents()
  }
  // The page shows local time.
  expect((await cellsOf(/minutes/)).join('|')).toMatch(
    /^count\(minutes\)\|2020-06-1\d \d\d:\d\d:08\|views-0\|(just now|.* ago)\|1\|0$/,
  )
  expect((await cellsOf(/users/)).join('|')).toMatch(/^joinTable\(users\)\|.*\|–\|0\|3$/)
  await checkView(page, 'processor-times')
})
