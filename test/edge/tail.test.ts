// Tests event streams. Clients of a partition share its reads, and resuming from the last event id
// causes no gaps or duplicates.
import { expect, onTestFinished, test } from 'vitest'
import { createGateway } from '../../edge/gateway.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError } from '../../src/base/errors.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { ServerHooks } from '../../src/ports/web-socket.ts'
import { LINES_BODY, RECORDS, jsonOf, openGateway } from './support.ts'
import type { RecordJson, TestGateway } from './support.ts'

const TAIL = '/v1/topics/t/tail'

interface Event {
  readonly id: string
  readonly event: string
  readonly data: {
    readonly partition: number
    readonly records: readonly RecordJson[]
    readonly nextOffset: number
  }
}

/** A client of a stream, which is closed when the test ends. */
class Client {
  readonly #reader: ReadableStreamDefaultReader<Uint8Array>
  #text = ''
  /** The id of the last event. */
  id = ''

  constructor(response: Response) {
    expect(response.headers.get('content-type')).toBe('text/event-stream')
    this.#reader = (response.body as ReadableStream<Uint8Array>).getReader()
    onTestFinished(() => this.close())
  }

  /** The next event; null at the end of the stream. */
  async next(): Promise<Event | null> {
    for (;;) {
      const end = this.#text.indexOf('\n\n')
      if (end < 0) {
        const { done, value } = await this.#reader.read()
        if (done) return null
        this.#text += new TextDecoder().decode(value)
        continue
      }
      const lines = this.#text.slice(0, end).split('\n')
      this.#text = this.#text.slice(end + 2)
      const field = (name: string): string =>
        lines.find((line) => line.startsWith(`${name}: `))?.slice(name.length + 2) ?? ''
      if (field('data') === '') continue
      this.id = field('id')
      const data = JSON.parse(field('data')) as Event['data']
      return { id: this.id, event: field('event'), data }
    }
  }

  /** Values of the next `count` records, by partition. */
  async values(count: number): Promise<Record<number, unknown[]>> {
    const values: Record<number, unknown[]> = {}
    for (let left = count; left > 0;) {
      const event = await this.next()
      if (event === null) throw new Error(`The stream ended ${left} records early`)
      const { partition, records } = event.data
      const list = (values[partition] ??= [])
      list.push(...records.map(({ value }) => value))
      left -= records.length
    }
    return values
  }

  close(): Promise<void> {
    return this.#reader.cancel()
  }
}

const open = async ({ get }: TestGateway, query = '', headers = {}): Promise<Client> =>
  new Client(await get(`${TAIL}${query}`, headers))

test('a thousand clients at the end share one read of each change', async () => {
  const gateway = await openGateway()
  const { post, upstream } = gateway
  await post(RECORDS, 'before')
  const clients = await Promise.all(Array.from({ length: 1000 }, () => open(gateway)))
  for (const value of ['a', 'b', 'c']) {
    await post(RECORDS, value)
    const seen = await Promise.all(clients.map((client) => client.values(1)))
    expect(new Set(seen.map((values) => JSON.stringify(values)))).toEqual(
      new Set([JSON.stringify({ 0: [value] })]),
    )
  }
  expect(upstream.reads).toBeLessThanOrEqual(4)
})

test('a record larger than the buffer is also read only once', async () => {
  const gateway = await openGateway()
  const clients = await Promise.all(Array.from({ length: 20 }, () => open(gateway)))
  // JSON escapes each of these characters as six bytes.
  const value = '\x01'.repeat(1_000_000)
  await gateway.post(RECORDS, value)
  const seen = await Promise.all(clients.map((client) => client.values(1)))
  expect(seen.every((values) => values[0]?.[0] === value)).toBe(true)
  expect(gateway.upstream.reads).toBeLessThanOrEqual(2)
})

test('feeds divide the buffer limit among themselves', async () => {
  const gateway = await openGateway(256)
  const all = await open(gateway)
  const late = await open(gateway, '?partitions=0')
  const sent = Array.from({ length: 10 }, (_, i) => `${i}`.repeat(100_000))
  for (const value of sent) {
    await gateway.post(`${RECORDS}?partition=0`, value)
    await all.values(1)
  }
  const before = gateway.upstream.reads
  expect(await late.values(sent.length)).toEqual({ 0: sent })
  expect(gateway.upstream.reads).toBeGreaterThan(before)
})

test('a stream resumes from the last event id across partitions', async () => {
  const gateway = await openGateway(3)
  const send = (partition: number, ...values: string[]): Promise<Response> =>
    gateway.post(`${RECORDS}?partition=${partition}`, values.join('\n'), LINES_BODY)
  await send(0, 'a0', 'a1')
  await send(2, 'c0')
  const first = await open(gateway, '?from=start')
  expect(await first.values(3)).toEqual({ 0: ['a0', 'a1'], 2: ['c0'] })
  await first.close()
  await send(1, 'b0')
  await send(0, 'a2')
  const second = await open(gateway, '?from=start', { 'last-event-id': first.id })
  expect(await second.values(2)).toEqual({ 0: ['a2'], 1: ['b0'] })
  await send(2, 'c1')
  expect(await second.values(1)).toEqual({ 2: ['c1'] })
  expect(second.id).toBe('0:3,1:1,2:2')
  const third = await open(gateway, '?partitions=0,2&from=0:1,2:1')
  expect(await third.values(3)).toEqual({ 0: ['a1', 'a2'], 2: ['c1'] })
})

test('a lagging client catches up in order', async () => {
  const gateway = await openGateway()
  const client = await open(gateway)
  const late = await open(gateway)
  const sent: string[] = []
  for (let i = 0; i < 200; i++) {
    sent.push(`v${i}`)
    await gateway.post(RECORDS, `v${i}`)
    expect(await client.values(1)).toEqual({ 0: [`v${i}`] })
  }
  expect(await late.values(200)).toEqual({ 0: sent })
  await gateway.post(RECORDS, 'last')
  expect(await late.values(1)).toEqual({ 0: ['last'] })
  expect(gateway.upstream.lent).toBe(0)
})

test('a stream reports gaps and the error that ends it', async () => {
  const gateway = await openGateway()
  for (const value of ['a', 'b', 'c']) await gateway.post(RECORDS, value)
  gateway.upstream.trim({ topic: 't', partition: 0 }, 2)
  const client = await open(gateway, '?from=0:0')
  expect(await client.next()).toEqual({
    id: '0:2',
    event: 'gap',
    data: { partition: 0, from: 0, nextOffset: 2 },
  })
  expect(await client.values(1)).toEqual({ 0: ['c'] })
  await gateway.app.request('/v1/topics/t', { method: 'DELETE' })
  expect(await client.next()).toMatchObject({
    event: 'problem',
    data: { type: 'urn:stratalog:problem:unknown-topic', status: 404 },
  })
  expect(await client.next()).toBeNull()
})

test.each([
  ['?partitions=1', 404],
  ['?partitions=x', 400],
  ['?partitions=', 400],
  ['?from=0:1:2', 400],
  ['?from=yesterday', 400],
  ['?from=0:7', 416],
  ['?lastEventId=x', 400],
])('%s is refused before the stream begins', async (query, status) => {
  const { get } = await openGateway()
  await jsonOf(await get(`${TAIL}${query}`), status)
})

/** A gateway with a manual clock. */
async function openTimed(): Promise<{
  readonly app: TestGateway['app']
  readonly upstream: TestGateway['upstream']
  readonly timers: ReadonlySet<unknown>
  pass(seconds: number): void
}> {
  const gateway = await openGateway()
  let nowMs = 0
  const timers = new Set<{ readonly atMs: number; readonly run: () => void }>()
  const clock: Clock = {
    wallMs: () => nowMs,
    monotonicMs: () => nowMs,
    turn: (run) => void setImmediate(run),
    after: (delayMs, run) => {
      const timer = { atMs: nowMs + delayMs, run }
      timers.add(timer)
      return () => timers.delete(timer)
    },
  }
  const pass = (seconds: number): void => {
    for (const endMs = nowMs + seconds * 1000; nowMs < endMs; nowMs += 500) {
      for (const timer of [...timers].filter(({ atMs }) => atMs <= nowMs)) {
        timers.delete(timer)
        timer.run()
      }
    }
  }
  const app = createGateway({ ...gateway.deps, clock })
  return { app, upstream: gateway.upstream, pass, timers }
}

test('an offset past the archive is accepted while brokers are down', async () => {
  const gateway = await openGateway()
  const { post, upstream } = gateway
  await post(RECORDS, 'archived')
  const bounds = { start: 0, end: 1, isArchiveEnd: true }
  upstream.bounds = () => Promise.resolve(bounds)
  const client = await open(gateway, '', { 'last-event-id': '0:2' })
  await post(RECORDS, 'known')
  await post(RECORDS, 'new')
  expect(await client.values(1)).toEqual({ 0: ['new'] })
})

test('a silent stream is kept alive, and ends before proxies end it', async () => {
  const { app, pass, timers } = await openTimed()
  const reader = ((await app.request(TAIL)).body as ReadableStream<Uint8Array>).getReader()
  const next = async (): Promise<string> => new TextDecoder().decode((await reader.read()).value)
  expect(await next()).toBe('retry: 2000\n\nid: 0:0\n\n')
  const beat = next()
  pass(17)
  expect(await beat).toBe(':\n\n')
  const last = next()
  pass(14)
  expect(await last).toBe(':\n\n')
  pass(25)
  expect(await next()).toBe('retry: 100\n\n')
  expect((await reader.read()).done).toBe(true)
  // The unwatched feed closes, which stops the last timer.
  pass(5)
  expect(timers.size).toBe(0)
})

test('a silent WebSocket is kept alive, and ends within the hour', async () => {
  const { app, pass, timers } = await openTimed()
  const received: string[] = []
  const env: ServerHooks = {
    upgrade: (user) => {
      user.opened({
        send: (text, taken) => {
          received.push(new TextDecoder().decode(text))
          taken()
        },
        close: (code) => void received.push(`closed with ${code}`),
      })
      return new Response()
    },
  }
  await app.request(TAIL, { headers: { upgrade: 'websocket' } }, env)
  expect(received).toEqual(['{"id":"0:0"}'])
  pass(17)
  expect(received.splice(0)).toEqual(['{"id":"0:0"}', '{"id":"0:0"}'])
  pass(40 * 60)
  expect(received.splice(0).every((text) => text === '{"id":"0:0"}')).toBe(true)
  pass(20 * 60)
  expect(received.at(-1)).toBe('closed with 1001')
  expect(timers.size).toBe(0)
})

test('the number of streams is limited', async () => {
  const gateway = await openGateway(1, { tailsMax: 1 })
  await open(gateway)
  await jsonOf(await gateway.get(TAIL), 503)
  await jsonOf(await gateway.get(TAIL, { upgrade: 'websocket' }), 503)
})

test('the stream limit holds for concurrent requests', async () => {
  const gateway = await openGateway(1, { tailsMax: 2 })
  const answers = await Promise.all(Array.from({ length: 9 }, () => gateway.get(TAIL)))
  expect(answers.filter(({ ok }) => ok)).toHaveLength(2)
  for (const { body } of answers) await body?.cancel()
})

test('a HEAD request opens no stream', async () => {
  const gateway = await openGateway(1, { tailsMax: 1 })
  for (let i = 0; i < 3; i++) {
    const head = await gateway.app.request(TAIL, { method: 'HEAD' })
    expect([head.status, head.headers.get('content-type')]).toEqual([200, 'text/event-stream'])
  }
  await open(gateway)
})

test('a stream with a slow offset lookup does not wait on a closed feed', async () => {
  const { app, upstream, pass } = await openTimed()
  const offsetAt = upstream.offsetAt.bind(upstream)
  let found = (): void => undefined
  const finding = new Promise<void>((resolve) => {
    upstream.offsetAt = async (of, timestampMs) => {
      resolve()
      await new Promise<void>((go) => (found = go))
      return offsetAt(of, timestampMs)
    }
  })
  const answer = app.request(`${TAIL}?from=2020-01-01`)
  await finding
  pass(10)
  found()
  const client = new Client(await answer)
  const next = client.next()
  await app.request(RECORDS, { method: 'POST', body: 'a' })
  // The stream ends, so that the client reconnects with its last id.
  expect(await next).toBeNull()
})

test('a lagging client loses nothing to a broker with a stale end offset', async () => {
  const gateway = await openGateway()
  for (const value of ['a', 'b', 'c']) await gateway.post(RECORDS, value)
  const { upstream } = gateway
  const read = upstream.read.bind(upstream)
  const unsure = new KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, 'Not yet')
  upstream.read = (from, request, call) => {
    if (request.waitMs > 0) return read(from, request, call)
    upstream.read = read
    return Promise.reject(unsure)
  }
  expect(await (await open(gateway, '?from=start')).next()).toBeNull()
  expect(await (await open(gateway, '?from=start')).values(3)).toEqual({ 0: ['a', 'b', 'c'] })
  // This broker keeps returning empty reads at that offset.
  upstream.read = (from, request, call) =>
    read(from, request.waitMs > 0 ? request : { ...request, from: 3 }, call).then((batches) =>
      request.waitMs > 0 ? batches : { ...batches, nextOffset: request.from },
    )
  expect(await (await open(gateway, '?from=start')).next()).toBeNull()
})
