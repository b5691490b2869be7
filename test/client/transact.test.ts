// Tests `Log.transact` against a real broker, and runs the example of docs/guides/gateway.md.
import { readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { expect, it } from 'vitest'
import { StratalogError, connect } from '../../src/client/client.ts'
import { openFixture } from './fixture.ts'

const RECORDS = { records: { out: [{ value: 'a' }] } }

it('the documented worker handles each order once, however many copies run', async () => {
  await using stage = await openFixture()
  const log = stage.direct
  for (const name of ['orders', 'invoices', 'mails']) await log.createTopic(name, { partitions: 1 })
  const page = readFileSync(new URL('../../docs/guides/gateway.md', import.meta.url), 'utf8')
  const [code] = /async function bill\(log: Log\) \{.*?\n\}\n/s.exec(page) ?? []
  const text = `export default (StratalogError) => ${stripTypeScriptTypes(code ?? '')}`
  const module = (await import(`data:text/javascript,${encodeURIComponent(text)}`)) as {
    default: (error: typeof StratalogError) => (log: unknown) => Promise<void>
  }
  const bill = module.default(StratalogError)
  for (const total of [1, 2]) {
    await log.produce('orders', [{ key: 'ada', value: { total } }])
    await Promise.all([bill(log), bill(log), bill(log)])
  }
  await bill(log)
  expect(await stage.stored('invoices', 1)).toEqual(['0:0:{"due":1}', '0:2:{"due":2}'])
  expect(await stage.stored('mails', 1)).toHaveLength(2)
})

it.each([undefined, NaN])('transact() refuses the expected offset %s', async (expected) => {
  const offsets = [{ topic: 'in', partition: 0, offset: 1, expected: expected as never }]
  const log = connect({ url: 'http://gateway', fetch: () => Promise.resolve(Response.json({})) })
  await expect(log.transact({ group: 'g', offsets })).rejects.toThrow(TypeError)
})

it('transact() commits once if the response is lost', async () => {
  await using stage = await openFixture()
  await stage.direct.createTopic('out', { partitions: 1 })
  let sends = 0
  const lossy = async (url: string, init: RequestInit): Promise<Response> => {
    const response = await fetch(url, init)
    if (++sends > 1) return response
    await response.arrayBuffer()
    throw new Error('Lost')
  }
  const log = connect({ url: stage.proxy.url, fetch: lossy })
  expect(await log.transact(RECORDS)).toMatchObject({
    duplicate: true,
    partitions: [{ baseOffset: 0 }],
  })
  expect(await stage.stored('out', 1)).toEqual(['0:0:a'])
})

it.each([
  [[[503, 'aborted'], [403]], 'aborted'],
  [
    [
      [504, 'unknown'],
      [403, 'aborted'],
    ],
    'unknown',
  ],
  [[[502], [501, 'aborted']], 'unknown'],
] as const)('transact() sums up the responses %j as %s', async (responses, outcome) => {
  const left = [...responses]
  const respond = (): Promise<Response> => {
    const [status = 0, outcome] = left.shift() ?? []
    return Promise.resolve(Response.json({ outcome }, { status }))
  }
  const log = connect({ url: 'http://gateway.test', fetch: respond })
  await expect(log.transact(RECORDS)).rejects.toMatchObject({ problem: { outcome } })
})

it('read() and consume() pass the isolation level on', async () => {
  await using stage = await openFixture()
  const log = stage.direct
  await log.createTopic('out', { partitions: 1 })
  await log.createTopic('table', { settings: { 'cleanup.policy': 'compact' } })
  const aborted = log.transact({ records: { out: [{ value: 'x' }], table: [{ value: 'no key' }] } })
  await expect(aborted).rejects.toMatchObject({ status: 400, problem: { outcome: 'aborted' } })
  await log.transact(RECORDS)
  for (const [options, first] of [
    [{}, 'a'],
    [{ isolation: 'read_uncommitted' }, 'x'],
  ] as const) {
    expect((await log.read('out', 0, options)).records[0]?.text()).toBe(first)
    for await (const record of log.consume('out', { from: 'start', ...options })) {
      expect(record.text()).toBe(first)
      break
    }
  }
})
