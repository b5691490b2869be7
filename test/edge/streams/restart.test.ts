// Checks with the protocol's public client that streams survive a broker and gateway restart.
import { DurableStream, IdempotentProducer, stream } from '@durable-streams/client'
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { Broker } from '../../../src/broker/broker.ts'
import { openDisk } from '../../../src/platform/disk.ts'
import { serve, type HttpServer } from '../../../src/platform/http/server.ts'
import { openBroker } from '../../broker/fixture.ts'
import { testFolder } from '../../support/scratch.ts'
import { gatewayOver } from './support.ts'

let directory: string
let broker: Broker
let server: HttpServer

const start = async (port = 0): Promise<void> => {
  broker = await openBroker({ disk: await openDisk(directory) })
  server = await serve(gatewayOver(broker.upstream), { host: '127.0.0.1', port })
}
const stop = async (): Promise<void> => {
  await server.close()
  await broker.close()
}
const url = (path: string): string => `http://127.0.0.1:${String(server.port)}/v1/stream/${path}`

beforeEach(async () => {
  directory = testFolder()
  await start()
})
afterEach(async () => {
  await stop()
})

test('a restarted broker has the streams with all that they remember', async () => {
  const json = 'application/json'
  const handle = await DurableStream.create({ url: url('orders'), contentType: json })
  const sent = Array.from({ length: 200 }, (_, id) => ({ id, text: 'é'.repeat(id) }))
  const producer = new IdempotentProducer(handle, 'shop')
  for (const order of sent) producer.append(JSON.stringify(order))
  await producer.flush()
  await producer.detach()
  const half = (await (await stream({ url: url('orders'), live: false })).json()).slice(0, 100)
  expect(half).toEqual(sent.slice(0, 100))
  await stop()
  await start(server.port)
  const read = await stream({ url: url('orders'), live: false })
  expect(await read.json()).toEqual(sent)
  const headers = { 'content-type': json, 'producer-id': 'shop', 'producer-epoch': '0' }
  const repeat = { method: 'POST', headers: { ...headers, 'producer-seq': '0' }, body: '[1]' }
  expect((await fetch(url('orders'), repeat)).status).toBe(204)
  await handle.close()
  expect(await handle.head()).toMatchObject({ contentType: json, streamClosed: true })
})

test.each(['sse', 'long-poll'] as const)(
  'the public client follows a stream by %s to its end',
  async (live) => {
    const handle = await DurableStream.create({ url: url(live), contentType: 'text/plain' })
    const reader = (await stream({ url: url(live), live, offset: '-1' })).textStream()
    const received = (async () => {
      let text = ''
      for await (const part of reader as unknown as AsyncIterable<string>) text += part
      return text
    })()
    for (const word of ['one ', 'two ', 'three']) await handle.append(word)
    await handle.close()
    expect(await received).toBe('one two three')
  },
)
