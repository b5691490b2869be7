// Tests a Worker gateway on a topic with many partitions, under the limits of Cloudflare's free
// plan. Responses must be prompt and complete.
import { describe, expect, test } from 'vitest'
import { openMemoryStore } from '../../adapters/object-store/memory.ts'
import { standaloneDeps } from '../../edge/standalone-gateway.ts'
import { GATEWAY_LIMITS, createGateway } from '../../edge/gateway.ts'
import { OperatingError } from '../../src/base/errors.ts'
import { Settings } from '../../src/config/settings.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { openBroker } from '../broker/fixture.ts'
import { watched } from './bucket/watched.ts'
import { JSON_BODY, jsonOf, openGateway, RECORDS, type TestGateway } from './support.ts'
import { WorkerPlan } from './worker-plan.ts'

const TAIL = '/v1/topics/t/tail'
/** More partitions than a request has subrequests. */
const MANY = 60

interface TestWorker {
  readonly plan: WorkerPlan
  ask(path: string, init?: RequestInit): Promise<Response>
}

/** Creates a Worker in front of `broker` and `store`. A null broker is unreachable. */
function openWorker(broker: TestGateway | null, store: ObjectStore | null = null): TestWorker {
  const plan = new WorkerPlan()
  const gone = new TypeError('fetch failed', {
    cause: Object.assign(new Error('gone'), { code: 'ECONNREFUSED' }),
  })
  const fetch = plan.over(async (url, init) => {
    if (broker === null) throw gone
    return broker.app.fetch(new Request(url, init))
  })
  const { clock, crypto, compression } = ports
  const app = createGateway(
    standaloneDeps({
      log: () => undefined,
      background: () => undefined,
      clock,
      crypto,
      compression,
      fetch,
      auth: null,
      limits: GATEWAY_LIMITS,
      store: store && plan.counted(store),
      brokers: ['http://broker'],
      cacheBytes: 1 << 20,
      isolated: true,
      failed: (error) => expect.soft(error).toBeUndefined(),
    }),
  )
  const ask = async (path: string, init?: RequestInit): Promise<Response> => {
    plan.begin()
    return app.request(path, init)
  }
  return { plan, ask }
}

const { deps: ports } = await openGateway()

/** Reads a streaming response until `end` appears. */
async function textUpTo({ body }: Response, end: string): Promise<string> {
  const reader = (body as ReadableStream<Uint8Array>).getReader()
  let text = ''
  while (!text.includes(end)) {
    const { done, value } = await reader.read()
    if (done) throw new Error(`It ended: ${text}`)
    text += new TextDecoder().decode(value)
  }
  await reader.cancel()
  return text
}

/** Returns a body with one record per partition. */
const oneEach = (partitions: number): string =>
  JSON.stringify(Array.from({ length: partitions }, (_, partition) => ({ partition, value: 'v' })))

const produce = (records: string, headers = {}): RequestInit => ({
  method: 'POST',
  body: records,
  headers: { ...JSON_BODY, ...headers },
})

describe('a Worker with brokers', () => {
  test.each([1, 8, 24, MANY, 256])('streams %i partitions as records come', async (partitions) => {
    const broker = await openGateway(partitions)
    const { plan, ask } = openWorker(broker)
    const events = await ask(TAIL)
    const last = partitions - 1
    const coming = textUpTo(events, '"records"')
    await broker.post(`${RECORDS}?partition=${last}`, 'new')
    expect(await coming).toContain(`"partition":${last}`)
    expect(plan.subrequests).toBeLessThan(10)
  })

  test('streams from the last event id and from the start', async () => {
    const broker = await openGateway(MANY)
    await jsonOf(await broker.post(RECORDS, oneEach(MANY), JSON_BODY))
    const { ask } = openWorker(broker)
    const all = await textUpTo(await ask(`${TAIL}?from=start`), `"partition":${MANY - 1}`)
    expect(all.match(/"value":"v"/g)).toHaveLength(MANY)
    const headers = { 'last-event-id': '0:1,7:0' }
    const rest = await textUpTo(await ask(`${TAIL}?partitions=0,7`, { headers }), '"records"')
    expect(rest).toContain('"partition":7')
  })

  test('forwards broker rejections unchanged', async () => {
    const broker = await openGateway(2)
    const { ask } = openWorker(broker)
    for (const path of [`${TAIL}?partitions=7`, `${TAIL}?from=x`, '/v1/archive/t?fromOffset=9']) {
      const [mine, its] = [await ask(path), await broker.get(path)]
      expect([mine.status, await mine.text()]).toEqual([its.status, await its.text()])
    }
  })

  test('forwards no credentials to a broker', async () => {
    const broker = await openGateway()
    const seen: string[] = []
    const { fetch } = broker.app
    const app = Object.assign(Object.create(broker.app) as typeof broker.app, {
      fetch: (request: Request) => {
        seen.push(request.url, JSON.stringify([...request.headers]))
        return fetch(request)
      },
    })
    const { ask } = openWorker({ ...broker, app })
    const headers = { authorization: 'Bearer secret', 'x-api-key': 'secret' }
    await (await ask(`${TAIL}?token=secret&signature=secret`, { headers })).body?.cancel()
    expect(seen).not.toHaveLength(0)
    expect(seen.join()).not.toContain('secret')
  })

  test.each([
    ['plainly', {}],
    ['once by its name', { 'idempotency-key': 'one' }],
    ['with a key for those without', { 'stratalog-key': 'one' }],
  ])('appends to many partitions %s', async (_how, headers) => {
    const broker = await openGateway(MANY)
    const { plan, ask } = openWorker(broker)
    const result = await jsonOf(await ask(RECORDS, produce(oneEach(MANY), headers)))
    expect(result).toMatchObject({ count: MANY })
    expect(result.partitions).toHaveLength(MANY)
    expect(plan.subrequests).toBeLessThan(10)
  })

  test('leaves room for health checks while it appends to partitions one by one', async () => {
    const broker = await openGateway(12)
    const { plan, ask } = openWorker(broker)
    // A non-ASCII header prevents relaying, because runtimes encode it inconsistently.
    const key = Buffer.from('é').toString('latin1')
    const result = await jsonOf(await ask(RECORDS, produce(oneEach(12), { 'stratalog-key': key })))
    expect(result).toMatchObject({
      partitions: Array.from(Array(12), (_, partition) => ({ partition })),
    })
    expect(plan.pendingMax).toBe(5)
  })

  test('keeps a partly appended request out of the intake', async () => {
    const broker = await openGateway(2)
    const append = broker.upstream.append.bind(broker.upstream)
    broker.upstream.append = (to, batch) =>
      to.partition === 1
        ? Promise.reject(new OperatingError('retry', 'Not now'))
        : append(to, batch)
    const store = openMemoryStore()
    const { ask } = openWorker(broker, store)
    const result = await jsonOf(await ask(RECORDS, produce(oneEach(2))), 503)
    expect(result.appended).toBe(1)
    // If no record was appended, the whole request goes to the intake.
    broker.upstream.append = () => Promise.reject(new OperatingError('retry', 'Not now'))
    await jsonOf(await ask(RECORDS, produce(oneEach(2))), 202)
  })

  test('exports many partitions', async () => {
    const broker = await openGateway(MANY)
    await jsonOf(await broker.post(RECORDS, oneEach(MANY), JSON_BODY))
    const { ask } = openWorker(broker)
    const answer = await ask('/v1/archive/t')
    expect(answer.headers.get('stratalog-ranges')).toContain(`${MANY - 1}:0-1`)
    expect((await answer.text()).trim().split('\n')).toHaveLength(MANY)
  })

  test('delivers each stream message as it arrives', async () => {
    const broker = await openGateway()
    const stream = '/v1/stream/talk'
    const text = { 'content-type': 'text/plain' }
    await broker.app.request(stream, { method: 'PUT', headers: text })
    const { ask } = openWorker(broker)
    const events = await ask(`${stream}?offset=-1&live=sse`)
    expect(events.headers.get('x-content-type-options')).toBe('nosniff')
    const reader = (events.body as ReadableStream<Uint8Array>).getReader()
    let received = ''
    const until = async (part: string): Promise<void> => {
      while (!received.includes(part)) {
        const { done, value } = await reader.read()
        if (done) throw new Error(`It ended: ${received}`)
        received += new TextDecoder().decode(value)
      }
    }
    await until('upToDate')
    for (let i = 0; i < MANY; i++) {
      await broker.post(stream, `message ${i}.`, text)
      await until(`message ${i}.`)
    }
    await reader.cancel()
  })
})

describe('a Worker whose brokers are gone', () => {
  test('streams, exports and takes records of many partitions', async () => {
    const partitions = 24
    const store = openMemoryStore()
    const settings = { listeners: 'PLAINTEXT://127.0.0.1:0', 'tier.snapshot.interval.ms': '20' }
    const broker = await openBroker(
      { store: watched(store) },
      new Settings(new Map(Object.entries(settings))),
    )
    await broker.upstream.createTopic({ name: 't', partitions, settings: {} })
    const { ask: look } = openWorker(null, store)
    await expect
      .poll(async () => (await look('/v1/topics/t')).status, { timeout: 60_000 })
      .toBe(200)
    await broker.close()
    const asked: [string, RequestInit?][] = [
      [TAIL],
      ['/v1/archive/t'],
      [RECORDS, produce(oneEach(partitions))],
    ]
    for (const [path, init] of asked) {
      const { plan, ask } = openWorker(null, store)
      const answer = await ask(path, init)
      expect([path, answer.status]).toEqual([path, path === RECORDS ? 202 : 200])
      if (path === TAIL) expect(await textUpTo(answer, 'id: ')).toContain(`,${partitions - 1}:0`)
      expect(plan.subrequests).toBeLessThan(40)
    }
  })
})
