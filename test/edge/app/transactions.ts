// Cases for transactions and for committed reads, with a broker and from the bucket alone.
import { expect } from 'vitest'
import { jsonOf } from '../support.ts'
import { JSONS, type Cases, type GatewayClient } from './gateway-client.ts'
import { untilArchived, type Bucket } from './outage.ts'

const PATH = '/v1/transactions'
const LEDGER = '/v1/topics/ledger'
const DIRTY = 'format=ndjson&isolation=read_uncommitted'
const nameOf = (path: string): string => path.replace('/v1/topics/', '')

/** Commits `a`, aborts `x` and commits `b`. The compacted topic refuses a record without a key. */
async function writeThree(client: GatewayClient, topic: string): Promise<void> {
  const table = nameOf(await client.topic(1, { 'cleanup.policy': 'compact' }))
  for (const value of ['a', 'x', 'b']) {
    const key = value === 'x' ? null : value
    const records = { [nameOf(topic)]: [{ value }], [table]: [{ key, value }] }
    const response = await client.post(PATH, JSON.stringify({ records }), JSONS)
    const [status, outcome] = key === null ? [400, 'aborted'] : [200, 'committed']
    expect(await jsonOf(response, status)).toMatchObject({ outcome })
  }
}

async function expectThree(client: GatewayClient, topic: string): Promise<void> {
  const text = async (path: string): Promise<string> => (await client.get(path)).text()
  const csv = `/v1/archive/${nameOf(topic)}?format=csv`
  expect(await client.values(topic)).toEqual(['a', 'b'])
  expect(await text(`${topic}/partitions/0/records?${DIRTY}`)).toBe('a\nx\nb\n')
  expect(await text(csv)).not.toContain(',x,')
  expect(await text(`${csv}&isolation=read_uncommitted`)).toContain(',x,')
  expect(await text(`${topic}/search?text=x`)).not.toContain('"hit"')
  expect(await text(`${topic}/search?text=x&isolation=read_uncommitted`)).toContain('"value":"x"')
}

/** Writes a tiered topic with transactions, and waits until it is archived. */
export async function fillLedger(broker: GatewayClient, store: Bucket): Promise<void> {
  const settings = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
  await jsonOf(
    await broker.send('PUT', LEDGER, {}, JSON.stringify({ partitions: 1, settings })),
    201,
  )
  await writeThree(broker, LEDGER)
  await untilArchived(store, 'ledger', 6)
}

/** Cases that need a broker. */
export const TRANSACTIONS: Cases = {
  'readers see only the transactions that commit': async ({ open }) => {
    const topic = await open.topic()
    await writeThree(open, topic)
    await expectThree(open, topic)
  },
  'a transaction commits once, and only from the expected offset': async ({ locked }) => {
    const topic = nameOf(await locked.topic())
    const body = JSON.stringify({
      records: { [topic]: [{ value: 'ü' }] },
      group: topic,
      offsets: [{ topic, partition: 0, offset: 7, expected: null }],
    })
    const send = (key: string): Promise<Response> =>
      locked.post(PATH, body, { ...JSONS, 'idempotency-key': `${topic} ${key}` })
    const first = await jsonOf(await send('a'))
    expect(await jsonOf(await send('a'))).toEqual({ ...first, duplicate: true })
    expect(await jsonOf(await send('b'), 409)).toMatchObject({ offsets: [{ offset: 7 }] })
    expect(await locked.values(`/v1/topics/${topic}`)).toEqual(['ü'])
  },
}

/** Cases that run with no broker available, after `fillLedger`. */
export const LEDGER_OUTAGE: Cases = {
  'the bucket serves only the transactions that committed': ({ open }) => expectThree(open, LEDGER),
  'a transaction fails instead of using the intake': async ({ open }) => {
    const response = await open.post(PATH, '{"records": {"ledger": [{"value": "c"}]}}', JSONS)
    // A Worker cannot always tell a refused connection from a lost response.
    const outcome = response.status === 504 ? 'unknown' : 'aborted'
    expect(await jsonOf(response, response.status === 504 ? 504 : 503)).toMatchObject({ outcome })
  },
}
