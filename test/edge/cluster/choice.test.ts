// A gateway judges each broker and each kind of request on its own.
import { describe, expect, test } from 'vitest'
import type { Fetch } from '../../../edge/upstream/discovery.ts'
import { ORDERS, HttpFixture, collect, post, valuesOf, type Http } from './fixture.ts'

const BROKERS = [1, 2, 3].map((id) => `http://b${id}:8080`)
const TABLE = '/v1/tables/t'
const send = (http: Http, method: string, path: string, json?: object): Promise<Response> =>
  http(path, { method, body: JSON.stringify(json) })

async function define(stage: HttpFixture, definition: object = {}): Promise<void> {
  await send(stage.builtIn(1), 'PUT', TABLE, { partitions: 1, ...definition })
  expect((await send(stage.builtIn(1), 'PUT', `${TABLE}/keys/k`, {})).status).toBe(200)
  await stage.cluster.sleep(3_000)
}

/** Only the HTTP port of broker 1 hangs, so its peers replace no leader. */
function hanging(stage: HttpFixture): { fetch: Fetch; hang(): void } {
  let isHung = false
  const never = (signal?: AbortSignal | null): Promise<never> =>
    new Promise((_, reject) => {
      signal?.throwIfAborted()
      signal?.addEventListener('abort', () => reject(new Error('ECONNRESET')))
    })
  const fetch: Fetch = async (url, init) => {
    if (!url.includes('//b1:')) return stage.fetch(url, init)
    if (isHung) return never(init.signal)
    const response = await stage.fetch(url, init)
    if (isHung) return never(init.signal)
    const stalls = new TransformStream<Uint8Array, Uint8Array>({
      transform: (chunk, to) => (isHung ? never() : to.enqueue(chunk)),
    })
    return new Response(response.body?.pipeThrough(stalls), response)
  }
  return { fetch, hang: () => void (isHung = true) }
}

test('reads of any replica pass while writes and linearizable reads fail', () =>
  HttpFixture.run(async (stage, cluster) => {
    await define(stage)
    const http = stage.standalone({ store: stage.store(), brokers: BROKERS })
    const topic = (await (await http('/v1/topics/t')).json()) as { placement: [{ leader: number }] }
    const survivor = (topic.placement[0].leader % 3) + 1
    for (const machine of cluster.machines) if (machine.id !== survivor) machine.kill()
    await cluster.sleep(7_000)
    const statuses = async (query: string): Promise<number[]> => [
      (await http(`${TABLE}/keys/k${query}`)).status,
      (await send(http, 'POST', `${TABLE}/get${query}`, { keys: ['k'] })).status,
    ]
    expect((await send(http, 'PUT', `${TABLE}/keys/k`, {})).status).toBe(503)
    expect(await statuses('')).toEqual([503, 503])
    expect(await statuses('?consistency=any')).toEqual([200, 200])
  }))

test('brokers that are cut off do not speak for the others', () =>
  HttpFixture.run(async (stage) => {
    const headers = { 'stratalog-cluster': 'c', 'stratalog-isolated': 'true' }
    const problem = { type: 'urn:stratalog:problem:unavailable', detail: 'Cut off' }
    const fetch: Fetch = (url, init) =>
      url.includes('//cut')
        ? Promise.resolve(Response.json(problem, { status: 503, headers }))
        : stage.fetch(url, init)
    const brokers = ['http://cut1:8080', 'http://cut2:8080', 'http://b3:8080']
    const http = stage.standalone({ brokers, fetch, isolated: true })
    expect((await post(http, 0, 'a')).status).toBe(200)
  }))

describe.each([
  ['a gateway', false],
  ['a Worker', true],
])('%s leaves a broker that hangs', (_, isolated) => {
  function open(stage: HttpFixture): { http: Http; hang(): void } {
    const { fetch, hang } = hanging(stage)
    const discovery = { probesMax: 0, background: (): void => undefined }
    return { http: stage.standalone({ brokers: BROKERS, fetch, isolated, discovery }), hang }
  }

  test('in a read with a body', () =>
    HttpFixture.run(async (stage, cluster) => {
      await define(stage)
      const { http, hang } = open(stage)
      await http(`${TABLE}/keys/k`)
      hang()
      const beganMs = cluster.nowMs
      expect((await send(http, 'POST', `${TABLE}/get`, { keys: ['k'] })).status).toBe(200)
      expect(cluster.nowMs - beganMs).toBeLessThan(3_000)
    }))

  test('in a long wait for a lease', () =>
    HttpFixture.run(async (stage, cluster) => {
      const { http, hang } = open(stage)
      const receive = (waitMs: number) =>
        send(http, 'POST', `${ORDERS}/queues/g/receive?waitMs=${waitMs}`)
      await receive(3_000)
      const waiting = receive(20_000)
      await cluster.sleep(7_500)
      hang()
      await cluster.sleep(9_000)
      const beganMs = cluster.nowMs
      await post(stage.builtIn(2), 1, 'job')
      expect(valuesOf(await (await waiting).text())).toEqual(['job'])
      expect(cluster.nowMs - beganMs).toBeLessThan(1_000)
    }))

  test.each([`${TABLE}/watch`, `${ORDERS}/tail?partitions=0`])('in %s', (path) =>
    HttpFixture.run(async (stage, cluster) => {
      await define(stage)
      const { http, hang } = open(stage)
      let text = ''
      const follow = async (): Promise<void> => {
        const write = (chunk: Uint8Array): void => void (text += new TextDecoder().decode(chunk))
        const id = [...text.matchAll(/^id: (.+)$/gm)].at(-1)?.[1] ?? ''
        const { body } = await http(path, { headers: { 'last-event-id': id } })
        await body?.pipeTo(new WritableStream({ write })).catch(() => undefined)
      }
      void follow().then(follow)
      await cluster.sleep(8_000)
      hang()
      await send(stage.builtIn(2), 'PUT', `${TABLE}/keys/later`, {})
      await post(stage.builtIn(2), 0, 'later')
      await cluster.sleep(9_000)
      expect(text).toContain('later')
    }),
  )
})

test('without a broker, a tail and a search by time say where the archives end', () =>
  HttpFixture.run(
    async (stage, cluster) => {
      const http = stage.standalone({ store: stage.store(), brokers: BROKERS })
      for (const partition of [1, 2]) await post(http, partition, `in ${partition}`)
      await cluster.sleep(10_000)
      for (const machine of cluster.machines) machine.kill()
      const seen = collect(await http(`${ORDERS}/tail?from=start`))
      await cluster.sleep(5_000)
      expect(valuesOf(seen.text).sort()).toEqual(['in 1', 'in 2'])
      expect(seen.text).toContain('event: problem')
      const offsetAt = async (time: string): Promise<unknown> =>
        (await http(`${ORDERS}/partitions/1/offset?time=${time}`)).json()
      expect(await offsetAt('2000-01-01')).toEqual({ offset: 0 })
      expect(await offsetAt('2200-01-01')).toEqual({ offset: 1, isArchiveEnd: true })
    },
    { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' },
  ))
