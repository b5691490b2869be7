// Runs the same WebSocket tail tests against a broker, a Worker, and gateways on Node, Deno and
// Bun.
import { once } from 'node:events'
import { connect } from 'node:net'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { WebSocket as NodeWebSocket } from 'ws'
import { parseAuthSettings } from '../../../edge/auth/settings.ts'
import { StreamTokens } from '../../../edge/auth/stream-tokens.ts'
import { startGateway } from '../../../edge/entry/server.ts'
import { Client, eventsOf } from './client.ts'
import { PLACES, openBroker, openPlace, type Place } from './places.ts'

/** Enough records to overflow the 4 MiB send buffer and the client's receive buffer. */
const LATE_COUNT = 448
const LATE_BYTES = 48 * 1024

let broker: Place
beforeAll(async () => {
  broker = await openBroker()
})
afterAll(() => broker.end())

const open = (url: string): Client => new Client(new WebSocket(url.replace('http', 'ws')))

/** Returns the status and problem type of a rejected handshake. */
async function refusalOf(url: string, options = {}): Promise<unknown[]> {
  const socket = new NodeWebSocket(url, options)
  const [, response] = (await once(socket, 'unexpected-response')) as [
    unknown,
    AsyncIterable<Uint8Array> & { readonly statusCode: number },
  ]
  let text = ''
  for await (const bytes of response) text += String(bytes)
  const { type } = JSON.parse(text) as { readonly type: string }
  return [response.statusCode, type.replace('urn:stratalog:problem:', '')]
}

test('a WebSocket requires a read grant and an allowed origin', async () => {
  const streamSecret = 'a secret of more than 32 letters, for tests'
  const origins = ['https://app.example']
  const server = await startGateway({
    http: { host: '127.0.0.1', port: 0 },
    store: null,
    brokers: [broker.url],
    auth: parseAuthSettings('auth.yaml', { streamSecret, origins }),
    environment: {},
    cache: null,
    log: () => undefined,
    failed: (error) => expect(error).toBeUndefined(),
  })
  onTestFinished(() => server.close())
  await fetch(`${broker.url}/v1/topics/guarded`, { method: 'PUT' })
  const tail = `http://127.0.0.1:${server.port}/v1/topics/guarded/tail`
  const tokenFor = async (topic: string): Promise<string> => {
    const grant = { action: 'read', topics: topic } as const
    const tokens = new StreamTokens(new TextEncoder().encode(streamSecret))
    return `${tail}?token=${await tokens.issue('page', [grant], 60, null)}`
  }
  expect(await refusalOf(tail)).toEqual([401, 'unauthenticated'])
  expect(await refusalOf(await tokenFor('other'))).toEqual([403, 'forbidden'])
  const url = await tokenFor('guarded')
  const foreign = { origin: 'https://evil.example' }
  expect(await refusalOf(url, foreign)).toEqual([403, 'foreign-origin'])
  for (const options of [
    {},
    { origin: 'https://app.example' },
    { origin: 'https://log.example', headers: { host: 'log.example' } },
  ]) {
    expect(await new Client(new NodeWebSocket(url, options)).next()).toEqual({ id: '0:0' })
  }
})

describe.each(PLACES)('a WebSocket served by %s', (kind) => {
  let place: Place
  let topics = 0
  beforeAll(async () => {
    place = await openPlace(kind, broker)
  })
  afterAll(() => place.end())

  /** Creates a new topic and returns functions that operate on it. */
  const newTopic = async (
    partitions = 1,
  ): Promise<{
    readonly tail: string
    send(partition: number, ...values: string[]): Promise<void>
    remove(): Promise<void>
  }> => {
    const url = `${place.url}/v1/topics/${kind}-${topics++}`
    const made = await fetch(url, { method: 'PUT', body: JSON.stringify({ partitions }) })
    expect(made.status).toBe(201)
    return {
      tail: `${url}/tail`,
      send: async (partition, ...values) => {
        const headers = { 'content-type': 'application/x-ndjson' }
        const to = `${url}/records?partition=${partition}`
        const body = values.join('\n')
        expect((await fetch(to, { method: 'POST', headers, body })).status).toBe(200)
      },
      remove: async () => expect((await fetch(url, { method: 'DELETE' })).ok).toBe(true),
    }
  }

  test('delivers the same events as server-sent events', async () => {
    const { tail, send } = await newTopic(2)
    await send(0, 'a', 'b')
    await send(1, 'ä €')
    const client = open(`${tail}?from=start`)
    const messages = [await client.next(), await client.next(), await client.next()]
    expect(messages[0]).toEqual({ id: '0:0,1:0' })
    expect(messages.slice(1)).toMatchObject([
      { id: '0:2,1:0', data: { partition: 0, nextOffset: 2 } },
      { id: '0:2,1:1', data: { partition: 1, records: [{ value: 'ä €' }], nextOffset: 1 } },
    ])
    expect(messages).toEqual(await eventsOf(`${tail}?from=start`, 3))
    await send(0, 'c')
    expect(await client.values(1)).toEqual({ 0: ['c'] })
  })

  test('resumes from the last event id', async () => {
    const { tail, send } = await newTopic(2)
    const first = open(tail)
    await first.next()
    await send(0, 'a')
    await send(1, 'b')
    expect(await first.values(2)).toEqual({ 0: ['a'], 1: ['b'] })
    first.close()
    await first.closed
    await send(0, 'c', 'd')
    const second = open(`${tail}?from=start&lastEventId=${first.id}`)
    expect(await second.values(2)).toEqual({ 0: ['c', 'd'] })
    await send(1, 'e')
    expect(await second.values(1)).toEqual({ 1: ['e'] })
  })

  test('buffers nothing for a slow client and loses no records', async () => {
    const { tail, send, remove } = await newTopic()
    const lines = Array.from({ length: LATE_COUNT }, (_, i) => `${i} ${'x'.repeat(LATE_BYTES)}`)
    const sendAll = async (): Promise<void> => {
      for (let i = 0; i < lines.length; i += 16) await send(0, ...lines.slice(i, i + 16))
    }
    /** Reads until `count` values or a problem. Reconnects with the last id after a close. */
    const read = async (client: Client, count: number): Promise<[unknown[], Client]> => {
      const values: unknown[] = []
      while (values.length < count) {
        const message = await client.next()
        if (message?.event === 'problem') break
        if (message === null) {
          expect(await client.closed).toEqual({ code: 1001, reason: 'Come back with the last id' })
          client = open(`${tail}?lastEventId=${client.id}`)
        }
        values.push(...(message?.data?.records ?? []).map(({ value }) => value))
      }
      return [values, client]
    }
    const slow = new NodeWebSocket(tail)
    const late = new Client(slow)
    let fast = open(tail)
    await Promise.all([late.next(), fast.next()])
    slow.pause()
    await sendAll()
    ;[, fast] = await read(fast, lines.length)
    slow.resume()
    const [values, { id }] = await read(late, lines.length)
    expect(values).toEqual(lines)

    const again = new NodeWebSocket(`${tail}?lastEventId=${id}`)
    const never = new Client(again)
    await never.next()
    again.pause()
    await sendAll()
    await read(fast, lines.length)
    // After the deletion, any record that arrives must have been buffered.
    await remove()
    again.resume()
    let kept = 0
    for (let next = await never.next(); next !== null; next = await never.next()) {
      kept += next.data?.records?.length ?? 0
    }
    expect(kept).toBeLessThan(lines.length / 2)
  })

  test('rejects an invalid request with a problem', async () => {
    const { tail } = await newTopic()
    expect(await refusalOf(`${tail}?from=yesterday`)).toEqual([400, 'bad-request'])
    expect(await refusalOf(tail.replace(/-\d+/, '-none'))).toEqual([404, 'unknown-topic'])
    const origin = 'https://evil.example'
    expect(await refusalOf(tail, { origin })).toEqual([403, 'foreign-origin'])
    const own = new Client(new NodeWebSocket(tail, { origin: place.url }))
    expect(await own.next()).toEqual({ id: '0:0' })
  })

  test('closes when the client sends anything', async () => {
    const { tail } = await newTopic()
    const talk = async (data: string | Uint8Array): Promise<{ code: number; reason: string }> => {
      const socket = new NodeWebSocket(tail)
      const client = new Client(socket)
      await client.next()
      socket.send(data)
      return client.closed
    }
    const expected = { code: 1003, reason: expect.stringContaining('POST records') as string }
    expect(await talk('hello')).toEqual(expected)
    expect(await talk(new Uint8Array(9))).toEqual(expected)
    // The code depends on whether the runtime reads the message before it closes.
    expect([1003, 1006, 1009]).toContain((await talk('x'.repeat(1 << 20))).code)
    const { hostname, port, host, pathname } = new URL(tail)
    const socket = connect(Number(port), hostname)
    const key = 'dGhlIHNhbXBsZSBub25jZQ=='
    const headers = `Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Key: ${key}`
    const handshake = `Host: ${host}\r\n${headers}\r\nSec-WebSocket-Version: 13\r\n\r\n`
    socket.write(`GET ${pathname} HTTP/1.1\r\n${handshake}`)
    await once(socket, 'data')
    // An empty final frame with reserved bits and a reserved opcode.
    socket.resume().write('\xf3\x80\0\0\0\0', 'latin1')
    await once(socket, 'close')
    expect(await open(tail).next()).toEqual({ id: '0:0' })
  })

  test.skipIf(kind === 'worker')('closes with 1001 on shutdown', async () => {
    const { tail } = await newTopic()
    const client = open(tail)
    await client.next()
    const closed = expect(client.closed).resolves.toMatchObject({ code: 1001 })
    await place.end()
    await closed
  })
})
