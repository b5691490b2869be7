// Tests streams with trimmed logs, damaged partitions and long-lived readers on simulated brokers.
import { expect, test } from 'vitest'
import { GATEWAY_LIMITS } from '../../../edge/gateway.ts'
import { PRODUCERS_MAX } from '../../../edge/streams/log/state.ts'
import { sweepStreams } from '../../../edge/streams/routes.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { KafkaError } from '../../../src/base/errors.ts'
import { SimUpstream } from '../../sim/upstream.ts'
import { Client, depsOver, gatewayOver, AdjustableClock, ports } from './support.ts'

test('a gateway that was behind when the log was shortened still writes', async () => {
  const upstream = new SimUpstream(ports)
  const [here, there] = [gatewayOver(upstream), gatewayOver(upstream)].map(
    (app) => new Client(app, 'a'),
  ) as [Client, Client]
  await here.create()
  await here.append('a')
  for (const text of ['b', 'c', 'd']) await there.append(text)
  upstream.trim({ topic: 'stream.a', partition: 0 }, 4)
  expect((await here.append('e')).status).toBe(204)
  expect((await here.get(`?offset=${'4'.padStart(16, '0')}_${'0'.repeat(16)}`)).status).toBe(200)
})

test('one stream that cannot be read keeps no other from being swept', async () => {
  const upstream = new SimUpstream(ports)
  const clock = new AdjustableClock()
  const app = gatewayOver(upstream, { clock })
  for (const path of ['a', 'b']) {
    await new Client(app, path).create('text/plain', { 'stream-ttl': '1' })
  }
  clock.lateMs += 10_000
  const read = upstream.read.bind(upstream)
  const damaged = new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, 'The partition is damaged')
  upstream.read = (from, request, call) =>
    from.topic === 'stream.a' ? Promise.reject(damaged) : read(from, request, call)
  await expect(sweepStreams(depsOver(upstream, { clock }))).rejects.toBe(damaged)
  expect((await upstream.topics()).map(({ name }) => name)).toEqual(['stream.a'])
})

test('a stream is made though its topic is known late', async () => {
  const upstream = new SimUpstream(ports)
  const late = new Client(gatewayOver(upstream), 'a')
  await new Client(gatewayOver(upstream), 'a').create()
  const topic = upstream.topic.bind(upstream)
  const knownMs = performance.now() + 200
  upstream.topic = (name) => (performance.now() < knownMs ? Promise.resolve(null) : topic(name))
  expect((await late.create()).status).toBe(200)
})

test('an event stream ends on time even if data keeps arriving', async () => {
  const limits = { ...GATEWAY_LIMITS, waitMsMax: 200 }
  const stream = new Client(gatewayOver(new SimUpstream(ports), { limits }), 'a')
  await stream.create()
  const { body } = await stream.get('?offset=-1&live=sse')
  const reader = (body as ReadableStream<Uint8Array>).getReader()
  const endMs = performance.now() + 30_000
  // Append before every read, so that the reader never runs out of data.
  do await stream.append('more ')
  while (!(await reader.read()).done && performance.now() < endMs)
  expect(performance.now()).toBeLessThan(endMs)
})

test('event stream reads stay cached while a client is connected', async () => {
  const upstream = new SimUpstream(ports)
  const stream = new Client(gatewayOver(upstream), 'a')
  await stream.create()
  await stream.append('text')
  const listen = async (): Promise<ReadableStreamDefaultReader> => {
    const { body } = await stream.get('?offset=-1&live=sse')
    const reader = (body as ReadableStream<Uint8Array>).getReader()
    await reader.read()
    return reader
  }
  const readsOf = async (): Promise<number> => {
    const before = upstream.reads
    await (await listen()).cancel()
    return upstream.reads - before
  }
  expect(await readsOf()).toBe(await readsOf())
})

test('a long stretch without messages is passed in large steps that hold no memory', async () => {
  const upstream = new SimUpstream(ports)
  const clock = new AdjustableClock()
  const limits = { ...GATEWAY_LIMITS, readBytesMax: 10_000 }
  const stream = new Client(gatewayOver(upstream, { clock, limits }), 'a')
  await stream.create('text/plain', { 'stream-ttl': '1' })
  // Each read is recorded to extend the stream's TTL.
  for (let count = 0; count < 500; count++) {
    clock.lateMs += 130
    await stream.get()
  }
  await stream.append('text')
  let lentMax = 0
  const read = upstream.read.bind(upstream)
  upstream.read = (...asked) => {
    lentMax = Math.max(lentMax, upstream.lent)
    return read(...asked)
  }
  const before = upstream.reads
  expect(await (await stream.get()).text()).toBe('text')
  expect([lentMax, upstream.lent]).toEqual([0, 0])
  expect(upstream.reads - before).toBeLessThan(20)
})

test('a request brings only so many messages, however small they are', async () => {
  const limits = { ...GATEWAY_LIMITS, recordsMax: 2 }
  const stream = new Client(gatewayOver(new SimUpstream(ports), { limits }), 'a')
  const json = 'application/json'
  expect((await stream.send('PUT', { 'content-type': json }, '[1,2,3]')).status).toBe(400)
  expect((await stream.send('PUT', { 'content-type': json }, '[1,2]')).status).toBe(201)
  expect((await stream.append('[3,4,5]', {}, json)).status).toBe(400)
  expect((await stream.append('[3,4]', {}, json)).status).toBe(204)
  expect((await stream.all()).text).toBe('[1,2,3,4]')
})

test('a request may bring very many messages', async () => {
  const upstream = new SimUpstream(ports)
  const stream = new Client(gatewayOver(upstream), 'a')
  await stream.create('application/json')
  const many = JSON.stringify(Array.from({ length: 500_000 }, (_, i) => i % 10))
  expect((await stream.append(many, {}, 'application/json')).status).toBe(204)
  expect((await stream.all()).text).toBe(many)
})

test('an append is not rejected because of other appends', async () => {
  const limits = { ...GATEWAY_LIMITS, bodyBytesMax: 1_500_000 }
  const stream = new Client(gatewayOver(new SimUpstream(ports), { limits }), 'a')
  const json = 'application/json'
  await stream.create(json)
  // Encoded as records, these messages exceed the batch size limit.
  const many = `[${'0,'.repeat(700_000)}0]`
  const answers = await Promise.all(
    ['1', '2', many, '3'].map((one) => stream.append(one, {}, json)),
  )
  expect(answers.map(({ status }) => status)).toEqual([204, 204, 413, 204])
  expect((await stream.all()).text).toBe('[1,2,3]')
})

test('a gateway warns when a stream forgets producers, whose retries would look new', async () => {
  const lines: unknown[] = []
  const log = (...line: unknown[]): void => void lines.push(line)
  const client = new Client(gatewayOver(new SimUpstream(ports), { log }), 'a')
  await client.create()
  let id = 0
  const first = { 'producer-epoch': '0', 'producer-seq': '0' }
  const addProducers = (length: number): Promise<unknown> =>
    Promise.all(
      Array.from({ length }, () => client.append('x', { ...first, 'producer-id': String(id++) })),
    )
  await addProducers(PRODUCERS_MAX)
  expect(lines).toEqual([])
  await addProducers(PRODUCERS_MAX / 4)
  expect(lines).toEqual([['warn', 'a stream forgets producers', { stream: 'a' }]])
})
