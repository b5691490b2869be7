// Tests the gateway on a real broker's HTTP port, to confirm the results from simulated brokers.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { startBroker } from '../../src/main.ts'
import type { RunningBroker } from '../../src/main.ts'
import { LINES_BODY, jsonOf } from './support.ts'

let broker: RunningBroker
let url = ''

beforeAll(async () => {
  broker = await startBroker({ memory: true })
  url = `http://${broker.http.host}:${broker.http.port}/v1/topics/orders`
  await jsonOf(await fetch(url, { method: 'PUT', body: '{"partitions": 2}' }), 201)
})
afterAll(() => broker.close())

test('records go in once and come out as they were, by HTTP', async () => {
  const headers = { ...LINES_BODY, 'idempotency-key': 'k' }
  const send = (body: string): Promise<Response> =>
    fetch(`${url}/records?partition=1`, { method: 'POST', body, headers })
  const placed = { partition: 1, baseOffset: 0, endOffset: 2 }
  expect(await jsonOf(await send('a\nb'))).toEqual({ ...placed, duplicate: false })
  expect(await jsonOf(await send('a\nb'))).toEqual({ ...placed, duplicate: true })
  await jsonOf(await send('a\nc'), 422)
  await jsonOf(await send('a'), 422)
  const read = await fetch(`${url}/partitions/1/records?offset=0&to=2&format=ndjson`)
  expect(read.headers.get('cache-control')).toContain('immutable')
  expect(await read.text()).toBe('a\nb\n')
  const out = await jsonOf(await fetch(`${url}/partitions/1/records?offset=9`), 416)
  expect(out).toMatchObject({ start: 0, end: 2 })
})

test('a tail delivers records from concurrent producers', async () => {
  const tail = await fetch(`${url}/tail?partitions=0&from=start`)
  const reader = (tail.body as ReadableStream<Uint8Array>).getReader()
  const sent = Array.from({ length: 100 }, (_, i) => `value-${i}.`)
  const answers = await Promise.all(
    sent.map((body) => fetch(`${url}/records?partition=0`, { method: 'POST', body })),
  )
  await Promise.all(answers.map((answer) => jsonOf(answer)))
  let text = ''
  while (!sent.every((value) => text.includes(value))) {
    text += new TextDecoder().decode((await reader.read()).value)
  }
  await reader.cancel()
  expect(text).toContain('id: 0:100\n')
})

test('batches follow the effective size limit of the broker', async () => {
  const settings = { 'message.max.bytes': '20000' }
  const strict = await startBroker({ memory: true, settings })
  try {
    const topic = `http://${strict.http.host}:${strict.http.port}/v1/topics/small`
    await jsonOf(await fetch(topic, { method: 'PUT' }), 201)
    const body = `${'x'.repeat(99)}\n`.repeat(1_000)
    const sent = await fetch(`${topic}/records`, { method: 'POST', body, headers: LINES_BODY })
    expect(await jsonOf(sent)).toMatchObject({ baseOffset: 0, endOffset: 1_000 })
  } finally {
    await strict.close()
  }
})
