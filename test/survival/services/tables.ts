// The rows of tables and of processors.
import { deepStrictEqual, ok, strictEqual } from 'node:assert'
import type { Table } from '../../../src/client/client.ts'
import { processor } from '../../../src/process/process.ts'
import { listOf } from '../../edge/support.ts'
import type { Service } from '../table.ts'
import { TIERED, patiently, sleep, type User } from '../user.ts'

const DAY_MS = 86_400_000

async function entriesOf(table: Table<unknown>): Promise<unknown[]> {
  const entries = await listOf(table.scan())
  // A context belongs to its cluster.
  return entries.map((entry) => ({ ...entry, context: undefined }))
}

/** An ordered table with an index and a time to live, and a table with siblings. */
export const tables = (): Service => ({
  keeps: 'Values, revisions, expiries, deletions, history, indexes and siblings',
  topics: ['accounts', 'carts'],
  async fill({ log }) {
    const [accounts, carts] = [log.table('accounts'), log.table('carts')]
    const layout = { partitions: 2, settings: TIERED }
    await accounts.define({
      ...layout,
      ttlMs: DAY_MS,
      historyMs: DAY_MS,
      indexes: { city: '$.city' },
    })
    await carts.define({ ...layout, conflicts: 'siblings' })
    for (const city of ['Oslo', 'Rome']) await accounts.put('ada', { city })
    await accounts.batch(['bob', 'cyd', 'dan'].map((key) => ({ key, value: { city: 'Oslo' } })))
    await accounts.put('brief', { city: 'Oslo' }, { ttlMs: 1000 })
    await accounts.delete('cyd')
    await accounts.increment('visits')
    for (const item of ['tea', 'jam']) await carts.put('ada', item)
    await sleep(1100)
  },
  async read({ log }) {
    const accounts = log.table('accounts')
    const found = await listOf(accounts.query({ city: 'Oslo' }))
    return {
      entries: await entriesOf(accounts),
      index: found.map(({ key }) => key),
      history: (await listOf(accounts.history('ada'))).map(({ value }) => value),
      siblings: await entriesOf(log.table('carts')),
    }
  },
  async work({ log }) {
    const [accounts, carts] = [log.table('accounts'), log.table('carts')]
    const old = await accounts.get('visits')
    strictEqual(await accounts.increment('visits'), Number(old?.value ?? 0) + 1)
    const { revision = -1, expires } = (await accounts.get('visits')) ?? {}
    ok(revision > (old?.revision ?? -1), 'A revision is not reused')
    strictEqual(expires, old?.expires ?? expires, 'An increment keeps the expiry')
    strictEqual(await accounts.swap('visits', old?.revision ?? 'absent', 0), null)
    await carts.merge('ada', (items) => items.join())
    await carts.put('ada', 'milk')
    strictEqual((await carts.get('ada'))?.values.length, 2)
  },
})

async function count(user: User, words: readonly string[]): Promise<void> {
  const before = await user.values('counts')
  await user.log.produce(
    'words',
    words.map((value) => ({ value })),
  )
  const expected = [...before]
  for (const word of words)
    expected.push(`${word} ${expected.filter((line) => line.startsWith(word)).length + 1}`)
  const onWarning = (text: string): number => user.heard.push(text)
  const app = processor({ ...user.access.gateway, name: 'tally', tasks: 2, onWarning })
  app
    .from('words')
    .groupBy((record) => record.text())
    .count('totals')
    .map(({ key, value }) => `${key} ${value}`)
    .to('counts', { format: 'text' })
  await patiently(async () => {
    await app.step({ budgetMs: 20_000 })
    deepStrictEqual((await user.values('counts')).sort(), expected.toSorted())
  })
}

/** A count of words. Its next results show whether its state and its offsets have survived. */
export const processors = (): Service => ({
  keeps: 'State, offsets and results',
  topics: ['words'],
  async fill(user) {
    await user.log.createTopic('words', { partitions: 2, settings: TIERED })
    await user.log.createTopic('counts', { partitions: 1, settings: TIERED })
    await count(user, ['to', 'be', 'or', 'to', 'be'])
  },
  read: async (user) => ({ results: await user.values('counts') }),
  work: (user) => count(user, ['to', 'go']),
})
