// Tests the client's retries against a rejecting gateway, using fake timers.
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { connect } from '../../src/client/client.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

it('waits as long as the gateway asks, sends the same again, and gives up at last', async () => {
  const sent: { key: string | null; proof: string | null; body: unknown; at: number }[] = []
  const fetch = (_: string, { headers, body }: RequestInit): Promise<Response> => {
    const all = new Headers(headers)
    const [key, proof] = [all.get('idempotency-key'), all.get('authorization')]
    sent.push({ key, proof, body, at: Date.now() })
    return Promise.resolve(new Response('', { status: 503, headers: { 'retry-after': '7' } }))
  }
  let asked = 0
  const log = connect({ url: 'http://gateway', token: () => `t${asked++}`, fetch })
  const failure = log.produce('t', [{ value: 'a' }]).catch((error: unknown) => error)
  await vi.runAllTimersAsync()
  expect(await failure).toMatchObject({ status: 503, type: 'about:blank' })
  expect(sent).toHaveLength(11)
  expect(new Set(sent.map(({ key, body }) => `${key} ${String(body)}`)).size).toBe(1)
  expect(sent[10]?.proof).toBe('Bearer t10')
  sent.slice(1).forEach(({ at }, i) => expect(at - (sent[i]?.at ?? 0)).toBeGreaterThan(6_999))
  const other = log.produce('t', [{ value: 'a' }]).catch((error: unknown) => error)
  await vi.runAllTimersAsync()
  await other
  expect(sent[11]?.key).not.toBe(sent[10]?.key)
})

it('cuts a way that is silent, and tries another', async () => {
  let tries = 0
  const fetch = (_: string, { signal }: RequestInit): Promise<Response> => {
    if (tries++ > 0) return Promise.resolve(Response.json([]))
    return new Promise((_resolve, reject) => {
      signal?.addEventListener('abort', () => reject(new Error('cut')))
    })
  }
  const topics = connect({ url: 'http://gateway', fetch }).topics()
  await vi.runAllTimersAsync()
  expect(await topics).toEqual([])
  expect(tries).toBe(2)
})

it('ends with its signal, between tries too', async () => {
  const end = new AbortController()
  const fetch = (): Promise<Response> => Promise.reject(new TypeError('no way'))
  const log = connect({ url: 'http://gateway', fetch })
  const sent = log.produce('t', [{ value: 'a' }], { signal: end.signal })
  const failure = sent.catch((error: unknown) => error)
  await vi.advanceTimersByTimeAsync(300)
  end.abort('enough')
  expect(await failure).toBe('enough')
  expect(vi.getTimerCount()).toBe(0)
})

it('gives up on a gateway at which every stream fails', async () => {
  const problem = { type: 'urn:stratalog:problem:internal', title: 'It failed', detail: '' }
  const last = `event: problem\ndata: ${JSON.stringify(problem)}`
  const events = `retry: 2000\n\nid: 0:0\n\n${last}\n\n`
  let streams = 0
  const fetch = (url: string): Promise<Response> => {
    const isStream = url.includes('/tail?')
    if (isStream && ++streams > 20) throw new Error('It comes back for ever')
    const topic = { id: 'a', name: 't', partitions: 1, start: 0, end: 0 }
    return Promise.resolve(isStream ? new Response(events) : Response.json(topic))
  }
  const next = connect({ url: 'http://gateway', fetch }).consume('t').next()
  const failure = next.catch((error: unknown) => error)
  await vi.runAllTimersAsync()
  expect(await failure).toMatchObject({ status: 500, type: problem.type })
  expect(streams).toBe(11)
})

it('comes back for as long as it takes to a gateway whose brokers are away', async () => {
  const away = { type: 'urn:stratalog:problem:unavailable', status: 503 }
  const record = { offset: 0, timestamp: 0, key: null, value: 'a', headers: [] }
  const found = { partition: 0, records: [record], nextOffset: 1 }
  let streams = 0
  const fetch = (url: string): Promise<Response> => {
    const topic = { id: 'a', name: 't', partitions: 1, start: 0, end: 0 }
    if (!url.includes('/tail?')) return Promise.resolve(Response.json(topic))
    const event = ++streams < 30 ? `event: problem\ndata: ${JSON.stringify(away)}` : undefined
    const last = event ?? `data: ${JSON.stringify(found)}`
    return Promise.resolve(new Response(`retry: 2000\n\nid: 0:0\n\n${last}\n\n`))
  }
  const next = connect({ url: 'http://gateway', fetch }).consume('t').next()
  const outcome = next.catch((error: unknown) => error)
  await vi.runAllTimersAsync()
  expect(await outcome).toMatchObject({ value: { offset: 0 } })
})
