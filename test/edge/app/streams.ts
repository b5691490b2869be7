// Durable Streams cases that depend on the runtime: headers, empty responses, long polls and
// events. The full conformance suite runs separately.
import { expect } from 'vitest'
import type { Cases, GatewayClient } from './gateway-client.ts'

const TEXT = { 'content-type': 'text/plain' }

async function create(open: GatewayClient): Promise<string> {
  const path = `/v1/stream/case/${crypto.randomUUID()}%20é`
  const made = await open.send('PUT', path, TEXT)
  expect([made.status, await made.text()]).toEqual([201, ''])
  expect(made.headers.get('location')).toContain('/v1/stream/case/')
  return path
}

/** The Durable Streams cases. */
export const STREAMS: Cases = {
  'a stream is made, appended to, read on, closed and deleted': async ({ open }) => {
    const path = await create(open)
    expect((await open.post(path, 'one ', TEXT)).status).toBe(204)
    const first = await open.get(`${path}?offset=-1`)
    const offset = first.headers.get('stream-next-offset') ?? ''
    expect([await first.text(), first.headers.get('stream-up-to-date')]).toEqual(['one ', 'true'])
    const etag = first.headers.get('etag') ?? ''
    const known = await open.get(`${path}?offset=-1`, { 'if-none-match': etag })
    expect([known.status, await known.text()]).toEqual([304, ''])
    const producer = { 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': '0' }
    const statuses = [
      await open.post(path, 'two', { ...TEXT, ...producer }),
      await open.post(path, 'two', { ...TEXT, ...producer }),
      await open.send('POST', path, { 'stream-closed': 'true' }),
      await open.post(path, 'three', TEXT),
    ].map(({ status }) => status)
    expect(statuses).toEqual([200, 204, 204, 409])
    expect(await (await open.get(`${path}?offset=${offset}`)).text()).toBe('two')
    const head = await open.send('HEAD', path)
    expect([head.status, head.headers.get('stream-closed')]).toEqual([200, 'true'])
    expect((await open.send('DELETE', path)).status).toBe(204)
    expect((await open.get(path)).status).toBe(404)
  },

  'a stream is followed by long polls and by events': async ({ open }) => {
    const path = await create(open)
    const poll = open.get(`${path}?offset=-1&live=long-poll`)
    const events = await open.get(`${path}?offset=-1&live=sse`)
    expect(events.headers.get('content-type')).toContain('text/event-stream')
    await open.post(path, 'hello', TEXT)
    expect(await (await poll).text()).toBe('hello')
    await open.send('POST', path, { 'stream-closed': 'true' })
    const text = await events.text()
    expect(text).toContain('data:hello')
    expect(text).toContain('"streamClosed":true')
  },
}
