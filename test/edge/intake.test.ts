// Tests producing without a broker. Records become durable in the bucket, brokers append them
// exactly once, and receipts report the result.
import { Hono } from 'hono'
import { describe, expect, it } from 'vitest'
import { openMemoryStore } from '../../adapters/object-store/memory.ts'
import { GATEWAY_LIMITS, createGateway } from '../../edge/gateway.ts'
import { BATCH_TYPE } from '../../edge/media-types.ts'
import { receiptRoutes } from '../../edge/routes/receipts.ts'
import { OperatingError } from '../../src/base/errors.ts'
import { createClock } from '../../src/platform/clock.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import type { Upstream } from '../../src/ports/upstream.ts'
import { BatchWriter } from '../../src/record/batch-writer.ts'
import { isInDoubt } from '../../src/record/named-producers.ts'
import { Drain } from '../../src/tier/intake/drain.ts'
import { Inbox } from '../../src/tier/intake/inbox.ts'
import { receiptOf } from '../../src/tier/intake/intake-keys.ts'
import { build } from '../record/support.ts'
import { SimUpstream } from '../sim/upstream.ts'
import { openGateway } from './support.ts'

interface Taken {
  readonly receipt: string
  readonly state: string
  readonly baseOffset: number
  readonly duplicate: boolean
}

interface Fixture {
  /**
   * How brokers handle appends. 'lost' appends but loses the response. 'split' is 'down' for the
   * first partition and 'lost' for the others.
   */
  brokers: 'up' | 'down' | 'lost' | 'split'
  post(
    body: string | Uint8Array<ArrayBuffer>,
    headers?: Record<string, string>,
    query?: string,
  ): Promise<Response>
  look(receipt: string): Promise<unknown>
  drain(): Promise<unknown>
  /** For each drained batch, whether the gateway has marked it as possibly appended. */
  readonly doubts: boolean[]
  values(): Promise<string[]>
}

async function open(partitions = 1): Promise<Fixture> {
  const ports = { clock: createClock(), crypto: createCrypto(), compression: createCompression() }
  const sim = new SimUpstream(ports)
  const { id } = await sim.createTopic({ name: 't', partitions, settings: {} })
  const store = openMemoryStore()
  const upstream: Upstream = {
    topics: () => sim.topics(),
    topic: (name) => sim.topic(name),
    createTopic: (topic) => sim.createTopic(topic),
    autoCreateTopic: (name) => sim.autoCreateTopic(name),
    deleteTopic: (name) => sim.deleteTopic(name),
    append: async (to, batch) => {
      const isDown = stage.brokers === 'down' || (stage.brokers === 'split' && to.partition === 0)
      if (isDown) throw new OperatingError('retry', 'No broker answers')
      const appended = await sim.append(to, batch)
      if (stage.brokers !== 'up') throw new OperatingError('fenced', 'The answer was lost')
      return appended
    },
    read: (from, request) => sim.read(from, request),
    bounds: (of) => sim.bounds(of),
    offsetAt: (of, timestampMs) => sim.offsetAt(of, timestampMs),
    groupOffsets: (group, topic) => sim.groupOffsets(group, topic),
    commitOffsets: (group, offsets) => sim.commitOffsets(group, offsets),
  }
  const inbox = new Inbox({ ...ports, store })
  const failed = (error: unknown): void => expect(error).toBeUndefined()
  const app = createGateway({ ...ports, upstream, inbox, limits: GATEWAY_LIMITS, failed })
  const drain = new Drain({
    ...ports,
    store,
    isOurs: () => Promise.resolve(true),
    append: (topicId, { partition, bytes }) => {
      expect(topicId).toBe(id)
      stage.doubts.push(isInDoubt(bytes))
      return sim.append({ topic: 't', partition }, bytes)
    },
  })
  const stage: Fixture = {
    brokers: 'down',
    doubts: [],
    post: async (body, headers = {}, query = '') =>
      app.request(`/v1/topics/t/records${query}`, { method: 'POST', body, headers }),
    look: async (receipt) => (await app.request(`/v1/receipts/${receipt}`)).json(),
    drain: () => drain.round(),
    values: async () => {
      const path = '/v1/topics/t/partitions/0/records?offset=0&format=ndjson'
      return (await (await app.request(path)).text()).split('\n').slice(0, -1)
    },
  }
  return stage
}

const LINES = { 'content-type': 'application/x-ndjson' }
const taken = async (answer: Promise<Response>): Promise<Taken> => {
  const response = await answer
  expect(response.status).toBe(202)
  const body = (await response.json()) as Taken
  expect(response.headers.get('location')).toBe(`/v1/receipts/${body.receipt}`)
  return body
}

it('shows the offsets of a receipt from before a restore to a caller who may see its topic', async () => {
  const [former, checked] = ['ffffffff-ffff-4fff-8fff-ffffffffffff', [] as string[]]
  const { deps, upstream } = await openGateway()
  upstream.topics = () =>
    Promise.resolve([{ id: 'new', formerIds: [former], name: 't', partitions: 1, settings: {} }])
  const inbox = new Inbox({ ...deps, store: openMemoryStore() })
  inbox.status = () => Promise.resolve({ state: 'committed', partitions: [] })
  const caller = { authorizer: {}, check: (_: string, name: string) => checked.push(name) }
  const app = new Hono<{ Variables: { caller: object } }>()
  app.use((context, next) => (context.set('caller', caller), next()))
  for (const { handle } of receiptRoutes({ ...deps, inbox })) app.get('/:receipt', handle)
  const name = { topicId: former, madeMs: 0, count: 0, nonce: '0'.repeat(32) }
  const { status } = await app.request(`/${receiptOf({ name, index: 0 })}`)
  expect([status, checked]).toEqual([200, ['t']])
})

it.each(['retry', 'fenced'] as const)(
  "marks a table's put only after `fenced`: %s",
  async (kind) => {
    const { deps, upstream } = await openGateway()
    const settings = { 'table.enable': 'true', 'table.conflicts': 'siblings' }
    await upstream.createTopic({ name: 'carts', partitions: 1, settings })
    const doubts: boolean[] = []
    const inbox = new Inbox({ ...deps, store: openMemoryStore() })
    inbox.put = (_, request) => {
      doubts.push(...request.map(({ bytes }) => isInDoubt(bytes)))
      return Promise.resolve('receipt')
    }
    const forwarder = { send: () => Promise.reject(new OperatingError(kind, 'No response')) }
    const app = createGateway({ ...deps, inbox, forwarder })
    const { status } = await app.request('/v1/tables/carts/keys/a', { method: 'PUT', body: 'tea' })
    expect([status, doubts]).toEqual([202, [kind === 'fenced']])
  },
)

describe('POST records while no broker answers', () => {
  it('returns 202 and a receipt that later reports the offsets', async () => {
    const { post, look, drain, values } = await open()
    const first = await taken(post('a\nb\n', LINES))
    const second = await taken(post('[{"value":"c"},{"value":"d","key":"k"}]', JSON_TYPE))
    expect(await look(first.receipt)).toEqual({ state: 'pending' })
    await drain()
    expect(await values()).toEqual(['a', 'b', 'c', 'd'])
    const partitions = [{ partition: 0, baseOffset: 2, endOffset: 4 }]
    expect(await look(second.receipt)).toEqual({ state: 'committed', partitions })
  })

  it('keeps records in the bucket when that is asked for', async () => {
    const stage = await open()
    stage.brokers = 'up'
    await taken(stage.post('a', LINES, '?mode=intake'))
    expect(await stage.values()).toEqual([])
    await stage.drain()
    expect(await stage.values()).toEqual(['a'])
    expect((await stage.post('a', LINES, '?mode=other')).status).toBe(400)
  })

  it('appends an idempotent request once, wherever it was sent', async () => {
    const stage = await open()
    for (const names of [
      { 'idempotency-key': 'one' },
      { 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': '0' },
    ]) {
      const headers = { ...LINES, ...names }
      const before = (await stage.values()).length
      await taken(stage.post('a\nb', headers))
      await taken(stage.post('a\nb', headers))
      stage.brokers = 'up'
      expect((await stage.post('a\nb', headers)).status).toBe(200)
      stage.brokers = 'lost'
      await taken(stage.post('a\nb', headers))
      await stage.drain()
      expect((await stage.values()).length).toBe(before + 2)
      stage.brokers = 'down'
    }
  })

  it.each(['down', 'lost'] as const)('tells the drain whether a broker is %s', async (state) => {
    const stage = await open()
    stage.brokers = state
    await taken(stage.post('a', { ...LINES, 'idempotency-key': 'one' }))
    const sender = { producerId: 7, producerEpoch: 0, baseSequence: 0 }
    const batch = build([{ timestampMs: 1, key: null, value: null }], sender)
    await taken(stage.post(Uint8Array.from(batch), { 'content-type': BATCH_TYPE }, '?partition=0'))
    await stage.drain()
    expect(stage.doubts).toEqual([state === 'lost', state === 'lost'])
  })

  it('reports an unknown outcome for a non-idempotent request', async () => {
    const stage = await open()
    stage.brokers = 'lost'
    expect((await stage.post('a', LINES)).status).toBe(504)
  })

  it('keeps a producer in order while its earlier requests are in the intake', async () => {
    const stage = await open()
    const send = (seq: number): Promise<Response> => {
      const headers = { 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': String(seq) }
      return stage.post(String(seq), { ...LINES, ...headers })
    }
    stage.brokers = 'up'
    expect((await send(0)).status).toBe(200)
    stage.brokers = 'down'
    await taken(send(1))
    stage.brokers = 'up'
    const next = send(2)
    await stage.drain()
    expect((await next).status).toBe(200)
    expect(await stage.values()).toEqual(['0', '1', '2'])
    // The previous sequence is in neither the log nor the intake.
    expect((await send(4)).status).toBe(409)
    stage.brokers = 'down'
    await taken(send(3))
    stage.brokers = 'up'
    // The intake is not drained, so this request joins it.
    await taken(send(4))
    await stage.drain()
    expect(await stage.values()).toEqual(['0', '1', '2', '3', '4'])
  })

  it('skips the intake if any partition may have appended its records', async () => {
    const stage = await open(2)
    stage.brokers = 'split'
    const records = '[{"value":"a","partition":0},{"value":"b","partition":1}]'
    expect((await stage.post(records, JSON_TYPE)).status).toBe(504)
    await taken(stage.post(records, { ...JSON_TYPE, 'idempotency-key': 'k' }))
  })

  it('accepts a valid Kafka batch and rejects an invalid one', async () => {
    const { post, drain, values } = await open()
    const writer = new BatchWriter(createCrypto())
    const bytes = new TextEncoder().encode('raw')
    writer.put({ timestampMs: 1, key: null, bytes, from: 0, end: 3, headers: [] })
    const headers = { 'content-type': 'application/vnd.stratalog.batch' }
    const batch = writer.finish() as unknown as string
    await taken(post(batch, headers, '?partition=0'))
    expect((await post('no batch', headers, '?partition=0')).status).toBe(400)
    const value = new Uint8Array(2_000_000)
    const large = build([{ timestampMs: 1, key: null, value }]) as unknown as string
    expect((await post(large, headers, '?partition=0')).status).toBe(413)
    await drain()
    expect(await values()).toEqual(['raw'])
  })
})

const JSON_TYPE = { 'content-type': 'application/json' }
