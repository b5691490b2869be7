// Read cases for every runtime: ranges, caching, long polls and event streams.
import { expect } from 'vitest'
import { connect } from '../../../src/client/client.ts'
import { jsonOf, type RecordJson } from '../support.ts'
import { LINES, type Cases } from './gateway-client.ts'

/** An event of a stream. */
interface Event {
  readonly id: string
  readonly data: { readonly partition: number; readonly records: readonly RecordJson[] }
}

/** Yields the events of a response that carry data. */
async function* eventsOf(response: Response): AsyncGenerator<Event> {
  expect(response.headers.get('content-type')).toBe('text/event-stream')
  let text = ''
  for await (const bytes of response.body as ReadableStream<Uint8Array>) {
    text += new TextDecoder().decode(bytes)
    const events = text.split('\n\n')
    text = events.pop() ?? ''
    for (const event of events) {
      const [, id = ''] = /^id: (.*)$/m.exec(event) ?? []
      const [, data] = /^data: (.*)$/m.exec(event) ?? []
      if (data !== undefined) yield { id, data: JSON.parse(data) as Event['data'] }
    }
  }
}

/** Returns the next `count` values and the id of the last event. */
async function take(response: Response, count: number): Promise<{ id: string; values: unknown[] }> {
  const values: unknown[] = []
  for await (const { id, data } of eventsOf(response)) {
    values.push(...data.records.map(({ value }) => value))
    if (values.length >= count) return { id, values }
  }
  throw new Error(`The stream ended after ${String(values)}`)
}

/** The read cases. */
export const READ: Cases = {
  'a fully written range has an ETag, is immutable, and supports 304': async ({ open }) => {
    const topic = await open.topic()
    await open.post(`${topic}/records`, '0\n1\n2\n3\n4\n5', LINES)
    const read = `${topic}/partitions/0/records?format=ndjson`
    const closed = await open.get(`${read}&offset=2&to=4`)
    const etag = closed.headers.get('etag') ?? ''
    expect(await closed.text()).toBe('2\n3\n')
    expect(closed.headers.get('cache-control')).toBe('public, max-age=31536000, immutable')
    expect(closed.headers.get('stratalog-next-offset')).toBe('4')
    const again = await open.get(`${read}&offset=2&to=4`, { 'if-none-match': etag })
    expect([again.status, await again.text(), again.headers.get('etag')]).toEqual([304, '', etag])
    const other = await open.get(`${read}&offset=2&to=5`, { 'if-none-match': etag })
    expect([other.status, await other.text()]).toEqual([200, '2\n3\n4\n'])
    const rest = await open.get(`${read}&offset=4`)
    expect(rest.headers.get('cache-control')).toBe('no-store')
    expect([await rest.text(), rest.headers.get('etag')]).toEqual(['4\n5\n', null])
    const head = await open.send('HEAD', `${read}&offset=2&to=4`)
    expect([head.status, await head.text(), head.headers.get('etag')]).toEqual([200, '', etag])
  },

  'records are found by time, in parts of any size, and an empty value is 204': async ({
    open,
  }) => {
    const topic = await open.topic()
    const at = (i: number): number => 1_700_000_000_000 + i * 1000
    const records = Array.from({ length: 10 }, (_, i) => ({ value: `${i}`, timestamp: at(i) }))
    for (const record of [...records, { value: null }]) {
      await open.post(`${topic}/records`, JSON.stringify(record), {
        'content-type': 'application/json; charset=utf-8',
      })
    }
    const partition = `${topic}/partitions/0`
    expect(await open.getJson(partition)).toEqual({ start: 0, end: 11 })
    expect((await open.getJson(`${partition}/offset?time=${at(6) - 1}`)).offset).toBe(6)
    const date = new Date(at(3)).toISOString()
    const offsets = async (query: string): Promise<number[]> =>
      (await open.getJson(`${partition}/records?${query}`)).records.map(({ offset }) => offset)
    expect(await offsets(`from=${date}&limit=2`)).toEqual([3, 4])
    expect(await offsets('offset=8&maxBytes=1')).toEqual([8])
    expect((await open.get(`${partition}/records?offset=10&format=raw`)).status).toBe(204)
  },

  'a long poll returns on new records or on timeout': async ({ open }) => {
    const topic = await open.topic()
    const poll = `${topic}/partitions/0/records?waitMs=`
    const waiting = open.getJson(`${poll}30000`)
    await jsonOf(await open.post(`${topic}/records`, 'x'))
    expect((await waiting).records).toMatchObject([{ value: 'x' }])
    const began = performance.now()
    expect((await open.getJson(`${poll}300&offset=1`)).records).toEqual([])
    expect(performance.now() - began).toBeGreaterThan(290)
  },

  'a tail resumes from the last event id': async ({ open }) => {
    const topic = await open.topic(2)
    const send = (partition: number, lines: string): Promise<Response> =>
      open.post(`${topic}/records?partition=${String(partition)}`, lines, LINES)
    await send(0, 'a\nb')
    const first = await take(await open.get(`${topic}/tail?from=start`), 2)
    expect(first.values).toEqual(['a', 'b'])
    await send(1, 'c')
    const second = await open.get(`${topic}/tail`, { 'last-event-id': first.id })
    const later = take(second, 2)
    await send(0, 'd')
    const { id, values } = await later
    expect(values.sort()).toEqual(['c', 'd'])
    expect(id).toBe('0:3,1:1')
    await jsonOf(await open.get(`${topic}/tail`, { 'last-event-id': 'x' }), 400)
  },

  'the client produces and consumes': async ({ open }) => {
    const log = connect({ url: open.url })
    const name = (await open.topic(2)).split('/').at(-1) ?? ''
    const sent = Array.from({ length: 50 }, (_, i) => ({ key: `${i % 7}`, value: { i } }))
    const { ranges } = await log.produce(name, sent)
    expect(ranges.reduce((sum, one) => sum + one.endOffset - one.baseOffset, 0)).toBe(50)
    const seen: number[] = []
    for await (const record of log.consume(name, { from: 'start' })) {
      if (seen.push(record.json<{ i: number }>().i) === 50) break
    }
    expect(seen.sort((a, b) => a - b)).toEqual(sent.map(({ value }) => value.i))
  },

  'an export holds the whole topic and states its offsets': async ({ open }) => {
    const topic = await open.topic(2)
    for (const partition of [0, 1]) {
      await open.post(`${topic}/records?partition=${String(partition)}`, 'a,"b"\nc', LINES)
    }
    const csv = await open.get(`${topic.replace('topics', 'archive')}?format=csv`)
    expect(csv.headers.get('stratalog-ranges')).toBe('0:0-2,1:0-2')
    expect((await csv.text()).match(/"a,""b"""/g)).toHaveLength(2)
  },

  'a group resumes at its committed offsets': async ({ open }) => {
    const topic = await open.topic()
    const name = topic.split('/').at(-1)
    await open.post(`${topic}/records`, 'a\nb', LINES)
    const offsets = `/v1/groups/${name ?? ''}/offsets`
    const body = JSON.stringify([{ topic: name, partition: 0, offset: 1 }])
    expect((await open.send('PUT', offsets, {}, body)).status).toBe(204)
    const actual = await jsonOf<unknown>(await open.get(offsets))
    expect(actual).toMatchObject([{ topic: name, partition: 0, offset: 1, end: 2 }])
  },
}
