// Cases for queues, through the client, with a broker and without one.
import { expect } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { Queue } from '../../../src/client/client.ts'
import { jsonOf } from '../support.ts'
import { JSONS, type Cases } from './gateway-client.ts'

/** Cases that need a broker. */
export const QUEUES: Cases = {
  'a queue leases records, and settles them through another gateway': async ({ open, locked }) => {
    const path = await open.topic()
    const topic = path.replace('/v1/topics/', '')
    const binary = { key: 'k', value: { base64: '/wA=' }, headers: { a: 'ü' } }
    await open.post(`${path}/records`, JSON.stringify([binary, { value: 'b' }]), JSONS)
    const group = `${topic} ü/:?`
    const queue = new Queue({ url: open.url, topic, group })
    const [first, second] = await queue.receive({ waitMs: 20_000 })
    expect(first).toMatchObject({ offset: 0, deliveries: 1, value: Uint8Array.of(255, 0) })
    expect(first?.headers).toEqual([['a', new TextEncoder().encode('ü')]])
    const body = JSON.stringify({ acknowledge: [first?.receipt], release: [second?.receipt] })
    const settle = `${path}/queues/${encodeURIComponent(group)}/settle`
    expect(await jsonOf(await locked.post(settle, body, JSONS))).toMatchObject({
      results: [{ receipt: first?.receipt, outcome: 'done' }, { outcome: 'done' }],
    })
    expect(await queue.acknowledge(must(second, 'A record'))).toBe('expired')
    expect(await queue.receive({ waitMs: 20_000 })).toMatchObject([{ offset: 1, deliveries: 2 }])
  },
  'a long poll whose client has left leases nothing': async ({ open }) => {
    const path = await open.topic()
    const queue = new Queue({ url: open.url, topic: path.replace('/v1/topics/', ''), group: 'g' })
    await queue.receive()
    const head = 'HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0\r\n\r\n'
    await open.resetAfter(`POST ${path}/queues/g/receive?waitMs=20000 ${head}`, 500)
    await new Promise((resolve) => setTimeout(resolve, 1000))
    await open.post(`${path}/records`, '{"value": "a"}', JSONS)
    expect(await queue.receive({ waitMs: 3000 })).toMatchObject([{ offset: 0, deliveries: 1 }])
  },
}

/** Cases that run with no broker available. */
export const QUEUE_OUTAGE: Cases = {
  'a queue says that it needs a broker': async ({ open }) => {
    for (const verb of ['receive', 'settle']) {
      const response = await open.post(`/v1/topics/ledger/queues/g/${verb}`, '{}', JSONS)
      expect((await jsonOf(response, 503))['detail']).toContain('A queue needs a broker')
    }
  },
}
