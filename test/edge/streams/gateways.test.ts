// Tests independent gateways on one broker. The log orders every decision, so all gateways must
// agree, even when broker responses are lost.
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { OperatingError } from '../../../src/base/errors.ts'
import { Prng } from '../../../src/base/prng.ts'
import type { Broker } from '../../../src/broker/broker.ts'
import type { Upstream } from '../../../src/ports/upstream.ts'
import { build, utf8 } from '../../record/support.ts'
import { openBroker, recordsIn } from '../../broker/fixture.ts'
import { Client, gatewayOver } from './support.ts'

let broker: Broker
let upstream: Upstream
let made = 0
let path: string
let here: Client
let there: Client

beforeAll(async () => {
  broker = await openBroker({})
  upstream = broker.upstream
})
afterAll(() => broker.close())

beforeEach(() => {
  path = `chat/${String(++made)}`
  here = new Client(gatewayOver(upstream), path)
  there = new Client(gatewayOver(upstream), path)
})

/** The Kafka partition of the stream. */
const place = () => ({ topic: `stream.chat.2f${String(made)}`, partition: 0 })

const statuses = async (...responses: readonly Promise<Response>[]): Promise<number[]> =>
  (await Promise.all(responses)).map(({ status }) => status).sort()

/** Wraps the upstream with some methods overridden. */
const seenThrough = (changes: Partial<Upstream>): Upstream => ({
  topics: (call) => upstream.topics(call),
  topic: (name, call) => upstream.topic(name, call),
  createTopic: (topic, call) => upstream.createTopic(topic, call),
  autoCreateTopic: (name, call) => upstream.autoCreateTopic(name, call),
  deleteTopic: (name, call) => upstream.deleteTopic(name, call),
  append: (to, batch, call) => upstream.append(to, batch, call),
  read: (from, request, call) => upstream.read(from, request, call),
  bounds: (of, call) => upstream.bounds(of, call),
  offsetAt: (of, timestampMs, call) => upstream.offsetAt(of, timestampMs, call),
  groupOffsets: (group, topic, call) => upstream.groupOffsets(group, topic, call),
  commitOffsets: (group, offsets, call) => upstream.commitOffsets(group, offsets, call),
  ...changes,
})

test('a stored page cannot run scripts on the gateway origin', async () => {
  await here.create('text/html')
  await here.append('<script>alert(1)</script>', {}, 'text/html')
  expect((await here.get()).headers.get('content-security-policy')).toContain('sandbox')
})

test('a stream reads the same through any gateway, and as a topic', async () => {
  await here.create()
  await here.append('one ')
  await there.append('two ')
  await here.append('three')
  expect(await there.all()).toEqual(await here.all())
  expect((await here.all()).text).toBe('one two three')
  const read = await upstream.read(place(), { from: 0, bytesMax: 1e6, waitMs: 0 })
  const records = read.parts.flatMap((part) => recordsIn(part))
  read.release()
  expect(records).toEqual([
    [0, null],
    [1, 'one '],
    [2, 'two '],
    [3, 'three'],
  ])
})

test('records from a Kafka client appear in the stream, and no append is lost', async () => {
  await here.create()
  await here.append('a')
  const records = ['b', 'c'].map((value) => ({ timestampMs: 1, key: null, value: utf8(value) }))
  await upstream.append(place(), build(records, { codec: 'gzip' }))
  const appended = await here.append('d')
  expect(appended.status).toBe(204)
  const { text, offset } = await there.all()
  expect(text).toBe('abcd')
  expect(appended.headers.get('stream-next-offset')).toBe(offset)
})

describe('of two gateways that are asked at once', () => {
  test('one creates the stream, and the other finds it', async () => {
    expect(await statuses(here.create(), there.create())).toEqual([200, 201])
    expect(await statuses(here.create(), there.create('text/html'))).toEqual([200, 409])
  })

  test('one takes a Stream-Seq', async () => {
    await here.create()
    for (const seq of ['1', '2', '3']) {
      const more = { 'stream-seq': seq }
      expect(await statuses(here.append('x', more), there.append('y', more))).toEqual([204, 409])
    }
    expect((await here.all()).text).toHaveLength(3)
  })

  test('one appends for a producer, and the other knows it for a repeat', async () => {
    await here.create()
    for (let seq = 0; seq < 5; seq++) {
      const more = { 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': String(seq) }
      expect(await statuses(here.append('x', more), there.append('x', more))).toEqual([200, 204])
    }
    expect((await here.all()).text).toBe('xxxxx')
  })

  test('both see that a stream is closed and append nothing more', async () => {
    await here.create()
    const close = here.send('POST', { 'stream-closed': 'true' })
    const [closed, appended] = await Promise.all([close, there.append('late')])
    expect(closed.status).toBe(204)
    expect((await there.append('later')).status).toBe(409)
    expect((await here.all()).text).toBe(appended.status === 204 ? 'late' : '')
  })

  test('one deletes the stream, and the next one at its path is new', async () => {
    await here.create()
    await here.append('old')
    await there.all()
    expect(await statuses(here.send('DELETE'), there.send('DELETE'))).toEqual([204, 404])
    expect((await there.get()).status).toBe(404)
    expect(await statuses(there.create('text/html'), here.create('text/html'))).toEqual([200, 201])
    expect((await here.append('new', {}, 'text/html')).status).toBe(204)
    expect((await there.all()).text).toBe('new')
  })
})

/** Creates an upstream that drops acknowledgements, and sometimes the batch too. */
function lossy(seed: number): Upstream {
  const prng = new Prng(seed)
  return seenThrough({
    append: async (to, batch) => {
      const fate = prng.float()
      if (fate < 0.15) throw new OperatingError('fenced', 'Lost on the way')
      const appended = await upstream.append(to, batch)
      if (fate < 0.3) throw new OperatingError('fenced', 'Lost on the way back')
      return appended
    },
  })
}

test.each([1, 2, 3, 4, 5])(
  'all that was acknowledged is there once and in order, seed %i',
  async (seed) => {
    const clients = [0, 1, 2].map((one) => new Client(gatewayOver(lossy(seed * 3 + one)), path))
    expect((await here.create('application/json')).status).toBe(201)
    const write = async (id: number): Promise<string[]> => {
      const marks = Array.from({ length: 40 }, (_, seq) => `${String(id)}-${String(seq)}`)
      for (const [seq, mark] of marks.entries()) {
        const client = clients[(id + seq) % 3] as Client
        const producer = { 'producer-id': `w${String(id)}`, 'producer-epoch': '0' }
        const more = { ...producer, 'producer-seq': String(seq) }
        for (let status = 504; status >= 500;) {
          ;({ status } = await client.append(JSON.stringify([mark]), more, 'application/json'))
          expect([200, 204, 503, 504]).toContain(status)
        }
      }
      return marks
    }
    const written = await Promise.all([0, 1, 2, 3, 4].map(write))
    const [first, ...others] = await Promise.all(clients.map((client) => client.all()))
    for (const other of others) expect(other).toEqual(first)
    const read = JSON.parse(first?.text ?? '') as string[]
    for (const [id, marks] of written.entries()) {
      expect(read.filter((mark) => mark.startsWith(`${String(id)}-`))).toEqual(marks)
    }
  },
)

test('a new gateway reads the last summary, not the whole stream', async () => {
  await here.create()
  const body = 'x'.repeat(100_000)
  const producer = { 'producer-id': 'p', 'producer-epoch': '3' }
  for (let seq = 0; seq < 60; seq++) {
    await here.append(body, { ...producer, 'producer-seq': String(seq) })
  }
  let bytes = 0
  const counting = seenThrough({
    read: async (from, request) => {
      const read = await upstream.read(from, request)
      for (const part of read.parts) bytes += part.length
      return read
    },
  })
  const late = new Client(gatewayOver(counting), path)
  expect((await late.send('HEAD')).status).toBe(200)
  expect(bytes).toBeLessThan(2_000_000)
  const repeat = await late.append(body, { ...producer, 'producer-seq': '59' })
  expect([repeat.status, repeat.headers.get('producer-seq')]).toEqual([204, '59'])
  expect((await late.append(body, { ...producer, 'producer-seq': '61' })).status).toBe(409)
  expect((await late.all()).text).toHaveLength(6_000_000)
})

test('a reader waiting on one gateway receives appends from another', async () => {
  await here.create()
  const { offset } = await there.all()
  const waiting = there.get(`?offset=${offset}&live=long-poll`)
  await here.append('hello')
  const answer = await waiting
  expect([answer.status, await answer.text()]).toEqual([200, 'hello'])
})

describe('when a broker goes away amid an append', () => {
  /** Creates a client whose gateway has `changes` applied to its upstream. */
  const over = (changes: Partial<Upstream>): Client =>
    new Client(gatewayOver(seenThrough(changes)), path)
  const away = (): never => {
    throw new OperatingError('retry', 'No broker answers')
  }

  test('an append with an unknown outcome is not reported as rejected', async () => {
    await here.create()
    let sends = 0
    const cut = over({
      append: async (to, batch) => {
        if (++sends > 1) away()
        await upstream.append(to, batch)
        throw new OperatingError('fenced', 'Lost on the way back')
      },
    })
    expect((await cut.append('a')).status).toBe(504)
    let isAway = false
    const blind = over({
      append: async (to, batch) => {
        await upstream.append(to, batch)
        isAway = true
        return upstream.append(to, batch)
      },
      read: (from, request) => (isAway ? away() : upstream.read(from, request)),
    })
    expect((await blind.append('b')).status).toBe(504)
    expect((await here.all()).text).toBe('ab')
  })

  test('a successful append is acknowledged even if the next read fails', async () => {
    await here.create()
    let isAway = false
    const blind = over({
      append: async (to, batch) => {
        await upstream.append(to, build([{ timestampMs: 1, key: null, value: utf8('k') }]))
        const appended = await upstream.append(to, batch)
        isAway = true
        return appended
      },
      read: (from, request) => (isAway ? away() : upstream.read(from, request)),
    })
    const appended = await blind.append('a')
    expect(appended.status).toBe(204)
    const { text, offset } = await here.all()
    expect([text, offset]).toEqual(['ka', appended.headers.get('stream-next-offset')])
  })
})
