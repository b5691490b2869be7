// The binary body of a transaction: several batches for a partition, and damaged bodies.
import { afterAll, expect, test } from 'vitest'
import { TRANSACTION_TYPE } from '../../../edge/media-types.ts'
import { connect } from '../../../src/client/client.ts'
import { startBroker } from '../../../src/main.ts'
import { batchOf } from '../../broker/fixture.ts'
import { SMALL } from '../../process/fixture.ts'

const broker = await startBroker({ memory: true, settings: SMALL })
const url = `http://127.0.0.1:${broker.http.port}`
const log = connect({ url })
afterAll(() => broker.close())

async function send(batches: object[], ...parts: Uint8Array[]): Promise<number> {
  const body = Buffer.concat([Buffer.from(`${JSON.stringify({ batches })}\n`), ...parts])
  const headers = { 'content-type': TRANSACTION_TYPE }
  const response = await fetch(`${url}/v1/transactions`, { method: 'POST', headers, body })
  await response.arrayBuffer()
  return response.status
}

test(
  'equal batches for one partition all commit, in their order',
  { timeout: 60_000 },
  async () => {
    await log.createTopic('series')
    const place = { topic: 'series', partition: 0 }
    const twice = batchOf(['a', 'b'])
    expect(await send([place, place, place], twice, twice, batchOf(['c']))).toBe(200)
    const { records } = await log.read('series', 0, { waitMs: 30_000 })
    expect(records.map((record) => record.text()).join('')).toBe('ababc')
  },
)

test('a damaged body is refused, or stores readable records', { timeout: 120_000 }, async () => {
  await log.createTopic('damage')
  const place = { topic: 'damage', partition: 0 }
  const batch = batchOf(['a', 'b'])
  expect(await send([place], batch, batch)).toBe(400)
  expect(await send([place], batch.subarray(0, -1))).toBe(400)
  expect(await send([{ topic: 'damage' }], batch)).toBe(400)
  expect(await send([{ ...place, partition: 1 }], batch)).toBe(404)
  for (const [at, byte] of batch.entries()) {
    for (const one of [place, { ...place, schema: 1 }])
      expect(await send([one], batch.with(at, byte ^ 0xa0)), `byte ${at}`).toBeLessThan(500)
  }
  expect((await log.read('damage', 0)).records.length % 2).toBe(0)
})
