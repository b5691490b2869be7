// Runs the upstream contract over HTTP against a real broker. Also tests failover when an address
// is unreachable or is not a gateway.
import { describe, expect, test } from 'vitest'
import { GATEWAY_LIMITS, createGateway } from '../../edge/gateway.ts'
import { Brokers } from '../../edge/upstream/brokers.ts'
import type { Fetch } from '../../edge/upstream/discovery.ts'
import { HttpUpstream } from '../../edge/upstream/http-upstream.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { Settings } from '../../src/config/settings.ts'
import { startBroker } from '../../src/main.ts'
import { createClock } from '../../src/platform/clock.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { batchOf, openBroker } from '../broker/fixture.ts'
import { consumeRecords, upstreamContract } from '../contract/upstream.ts'

const clock = createClock()
const orders = { topic: 'orders', partition: 0 }

upstreamContract('HttpUpstream', async () => {
  const settings = { listeners: 'PLAINTEXT://127.0.0.1:0', 'auto.create.topics.enable': 'false' }
  const broker = await openBroker({}, new Settings(new Map(Object.entries(settings))))
  const failures: unknown[] = []
  const gateway = createGateway({
    clock,
    crypto: createCrypto(),
    compression: createCompression(),
    upstream: broker.upstream,
    limits: GATEWAY_LIMITS,
    failed: (error) => failures.push(error),
  })
  const fetch: Fetch = async (url, init) => gateway.fetch(new Request(url, init))
  return {
    upstream: new HttpUpstream(new Brokers({ urls: ['http://broker'], fetch, clock })),
    stop: () => broker.close(),
    close: async () => {
      await broker.close()
      expect(failures).toEqual([])
    },
  }
})

/** Fails like Node's `fetch` on a refused or broken connection. */
const failing = (code: string): Promise<Response> =>
  Promise.reject(new TypeError('fetch failed', { cause: Object.assign(new Error(code), { code }) }))
const appended = (): Response =>
  Response.json({ partition: 0, baseOffset: 4, endOffset: 5, duplicate: false })
const problem = (status: number, type: string, more: object = {}): Response =>
  Response.json({ type: `urn:stratalog:problem:${type}`, detail: 'Why.', ...more }, { status })

describe('HttpUpstream', () => {
  /** An upstream over scripted brokers, with a log of the brokers contacted. */
  const over = (answers: Readonly<Record<string, () => Response | Promise<Response>>>) => {
    const asked: string[] = []
    const fetch: Fetch = async (url) => {
      const { host } = new URL(url)
      asked.push(host)
      return (answers[host] ?? appended)()
    }
    const urls = Object.keys(answers).map((host) => `http://${host}/`)
    return { asked, upstream: new HttpUpstream(new Brokers({ urls, fetch, clock })) }
  }
  const append = (upstream: HttpUpstream): Promise<unknown> =>
    upstream.append(orders, batchOf(['a']))

  test('fails over on a refused connection and stays with the working broker', async () => {
    const { asked, upstream } = over({ a: () => failing('ECONNREFUSED'), b: appended })
    const result = { baseOffset: 4, endOffset: 5, isDuplicate: false }
    expect(await append(upstream)).toEqual(result)
    expect(await append(upstream)).toEqual(result)
    expect(asked).toEqual(['a', 'b', 'b'])
  })

  test('asks the next broker when one does not lead the partition, or stops', async () => {
    const { asked, upstream } = over({
      a: () => problem(503, 'no-leader', { kafkaError: 'NOT_LEADER_OR_FOLLOWER' }),
      b: () => problem(503, 'unavailable'),
      c: () => problem(503, 'too-busy'),
      d: appended,
    })
    await append(upstream)
    expect(asked).toEqual(['a', 'b', 'c', 'd'])
  })

  test('repeats an idempotent append, whose outcome stays unknown until it succeeds', async () => {
    const batch = batchOf(['a'], { producerId: 7, producerEpoch: 0, baseSequence: 0 })
    const a = (): Promise<Response> => failing('ECONNRESET')
    expect(await over({ a, b: appended }).upstream.append(orders, batch)).toMatchObject({
      baseOffset: 4,
    })
    const { upstream } = over({ a, b: () => problem(404, 'unknown-topic') })
    await expect(upstream.append(orders, batch)).rejects.toMatchObject({ kind: 'fenced' })
  })

  test('fails over a read, but not an append that may have arrived', async () => {
    const { asked, upstream } = over({ a: () => failing('ECONNRESET'), b: appended })
    await expect(append(upstream)).rejects.toMatchObject({ kind: 'fenced' })
    expect(asked).toEqual(['a'])
    await append(upstream)
    expect(asked).toEqual(['a', 'b'])
    const reader = over({ a: () => failing('ECONNRESET'), b: appended })
    await expect(reader.upstream.bounds(orders)).rejects.toMatchObject({ kind: 'retry' })
    expect(reader.asked).toEqual(['a', 'b'])
  })

  test('throws `retry` when a Worker reaches its subrequest limit', async () => {
    const { upstream } = over({ a: () => Promise.reject(new Error('Too many subrequests.')) })
    await expect(append(upstream)).rejects.toMatchObject({ kind: 'retry' })
  })

  test('throws `retry` when no broker is reachable', async () => {
    const nobody = (): Promise<Response> => failing('ECONNREFUSED')
    const { upstream } = over({ a: nobody, b: nobody })
    await expect(append(upstream)).rejects.toMatchObject({ kind: 'retry' })
    await expect(upstream.topics()).rejects.toMatchObject({ kind: 'retry' })
  })

  test.each([
    ['a page', () => new Response('<html>')],
    ['a proxy that gave up', () => new Response('Bad gateway', { status: 502 })],
    ['an outcome that is not known', () => problem(504, 'outcome-unknown')],
    ['a bug', () => problem(500, 'internal')],
  ])('treats %s as an unknown append outcome', async (_, answer) => {
    const { upstream } = over({ a: answer })
    await expect(append(upstream)).rejects.toMatchObject({ kind: 'fenced' })
    await expect(upstream.bounds(orders)).rejects.toMatchObject({ kind: 'retry' })
  })

  test('fails over when a proxy cannot reach its origin', async () => {
    const { asked, upstream } = over({
      a: () => new Response('error code: 521', { status: 521 }),
      b: appended,
    })
    await append(upstream)
    expect(asked).toEqual(['a', 'b'])
  })

  test('checks an address before a write if its proxy has just failed', async () => {
    let isDown = true
    const sent: string[] = []
    const fetch: Fetch = async (url, { method }) => {
      sent.push(`${method} ${new URL(url).pathname.split('/').at(-1)}`)
      return isDown ? new Response('Bad gateway', { status: 502 }) : appended()
    }
    const upstream = new HttpUpstream(new Brokers({ urls: ['http://tunnel'], fetch, clock }))
    await expect(append(upstream)).rejects.toMatchObject({ kind: 'fenced' })
    await expect(append(upstream)).rejects.toMatchObject({ kind: 'retry' })
    isDown = false
    await append(upstream)
    await append(upstream)
    expect(sent.join()).toBe('POST records,GET healthz,GET healthz,POST records,POST records')
  })

  test('prevents path traversal through topic names', async () => {
    const { asked, upstream } = over({ a: appended })
    for (const topic of ['..', 'a/b', 'a?b', '%2e%2e', '']) {
      await expect(upstream.deleteTopic(topic)).rejects.toMatchObject({
        code: ErrorCode.INVALID_TOPIC_EXCEPTION,
      })
    }
    expect(asked).toEqual([])
  })
})

test("a broker's HTTP port has a gateway, which other gateways reach by the network", async () => {
  const broker = await startBroker({ memory: true })
  const url = `http://${broker.http.host}:${broker.http.port}`
  const upstream = new HttpUpstream(new Brokers({ urls: [url], fetch, clock }))
  expect(await upstream.autoCreateTopic('new')).toMatchObject({ name: 'new', partitions: 1 })
  await upstream.createTopic({ name: 'orders', settings: { 'max.message.bytes': '16000000' } })
  const large = 'x'.repeat(15_000_000)
  await upstream.append(orders, batchOf([large]))
  const read = await upstream.read(orders, { from: 0, bytesMax: 1000, waitMs: 0 })
  expect(consumeRecords(read)[0]?.[1]).toHaveLength(large.length)
  const unknown = await fetch(`${url}/v1/nothing`)
  expect(unknown.headers.get('content-type')).toBe('application/problem+json')
  expect(unknown.status).toBe(404)
  const body = new Uint8Array(GATEWAY_LIMITS.bodyBytesMax + 1)
  const tooLarge = await fetch(`${url}/v1/topics/orders/records`, { method: 'POST', body })
  expect(tooLarge.status).toBe(413)
  expect(await tooLarge.json()).toMatchObject({ type: 'urn:stratalog:problem:too-large' })
  expect((await fetch(`${url}/readyz`)).status).toBe(200)
  const waiting = upstream.read(orders, { from: 1, bytesMax: 1000, waitMs: 30_000 })
  const outcome = expect(waiting).rejects.toMatchObject({ kind: 'retry' })
  await upstream.bounds(orders)
  await broker.close()
  await outcome
  await expect(upstream.append(orders, batchOf(['a']))).rejects.toMatchObject({ kind: 'retry' })
})
