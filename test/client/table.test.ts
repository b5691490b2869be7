// Tests the table client, a forwarding gateway and a watch under lost connections.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { GATEWAY_LIMITS, createGateway } from '../../edge/gateway.ts'
import { standaloneDeps } from '../../edge/standalone-gateway.ts'
import { UnknownOutcomeError, connect } from '../../src/client/client.ts'
import { createClock } from '../../src/platform/clock.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import type { Tables } from '../../src/services/tables/ports/tables.ts'
import { jsonOf, listOf, openGateway } from '../edge/support.ts'
import { openFixture, type Fixture } from './fixture.ts'

let stage: Fixture

beforeAll(async () => {
  stage = await openFixture()
  await stage.direct.table('t').define({ partitions: 2 })
}, 60_000)
afterAll(() => stage[Symbol.asyncDispose]())

it('repeats a read, but no write that may have happened', async () => {
  const table = stage.log.table<number>('t')
  stage.proxy.faults.set('batch', ['lose', 'busy']).set('get', ['lose', 'busy'])
  await expect(table.increment('once')).rejects.toBeInstanceOf(UnknownOutcomeError)
  await expect(table.increment('once')).rejects.toBeInstanceOf(UnknownOutcomeError)
  expect(await table.get('once')).toMatchObject({ value: 1 })
})

it('repeats a write that a gateway has refused', async () => {
  const refusals = [Response.json({ type: 'urn:stratalog:problem:unavailable' }, { status: 503 })]
  const send = async (url: string, init: RequestInit) => refusals.pop() ?? fetch(url, init)
  expect(await connect({ url: stage.proxy.url, fetch: send }).table('t').increment('again')).toBe(1)
})

function forwardingGateway(limits = GATEWAY_LIMITS): ReturnType<typeof createGateway> {
  const deps = standaloneDeps({
    clock: createClock(),
    crypto: createCrypto(),
    compression: createCompression(),
    fetch,
    brokers: [stage.proxy.url, stage.proxy.url.replace('127.0.0.1', 'localhost')],
    limits,
    store: null,
    auth: null,
    cacheBytes: 0,
    log: () => undefined,
    background: () => undefined,
    failed: (error) => expect.unreachable(String(error)),
  })
  return createGateway(deps)
}

it('a gateway refuses an Idempotency-Key that would not make a repeat safe', async () => {
  const init = { method: 'POST', headers: { 'idempotency-key': 'request-1' } }
  const response = await forwardingGateway().request('/v1/tables/t/increment/twice', init)
  expect((await jsonOf(response, 400))['detail']).toContain('Idempotency-Key')
})

it.each(['..', '%2e%2E/.%2e', 'a\\..\\..\\..'])(
  'a key cannot leave the table whose rights were checked, with %s',
  async (up) => {
    await stage.direct.table('secret').define({ partitions: 1 })
    await stage.direct.table('secret').put('k', 1)
    // Deno passes the path on as the client has sent it.
    const value = `http://gateway/v1/tables/t/keys/${up}/secret/keys/k`
    const request = Object.defineProperty(new Request(value), 'url', { value })
    await jsonOf(await forwardingGateway().fetch(request), 400)
  },
)

it('a gateway sends a write of unknown outcome to no second broker', async () => {
  const app = forwardingGateway()
  stage.proxy.faults.set('batch', ['lose'])
  const response = await app.request('/v1/tables/t/increment/far', { method: 'POST' })
  expect((await jsonOf(response, 504))['detail']).toContain('read the key')
  expect(await (await app.request('/v1/tables/t/keys/far')).text()).toBe('1')
})

it('update() loses no concurrent update', async () => {
  const table = stage.direct.table<number[]>('t')
  const numbers = [0, 1, 2, 3, 4, 5, 6, 7]
  await Promise.all(numbers.map((n) => table.update('list', (list = []) => [...list, n])))
  expect((await table.get('list'))?.value.toSorted()).toEqual(numbers)
  expect(await table.create('list', [])).toBeNull()
  expect(await table.delete('list', { ifRevision: 'absent' })).toBe(false)
})

it('an undefined condition is an error, and does not match everything', async () => {
  const table = stage.direct.table<number>('t')
  const lost = undefined as never
  await table.put('kept', 1)
  await expect(table.swap('kept', lost, 2)).rejects.toThrow(TypeError)
  for (const ifRevision of [lost, NaN]) {
    await expect(table.delete('kept', { ifRevision })).rejects.toThrow(TypeError)
    await expect(table.batch([{ key: 'kept', value: 2, ifRevision }])).rejects.toThrow(TypeError)
  }
  await expect(table.define({ ifId: lost })).rejects.toThrow(TypeError)
  await expect(table.define({ ifIndexes: lost })).rejects.toThrow(TypeError)
  const stale = { ifRevision: 7 } as never
  await expect(table.put('kept', 2, stale)).rejects.toMatchObject({ status: 412 })
  await expect(table.increment('kept', 2, stale)).rejects.toMatchObject({ status: 412 })
  await expect(listOf(table.query({ user: lost }))).rejects.toThrow(TypeError)
  await expect(table.count({ $not: { n: { gt: 1, lt: lost } } })).rejects.toThrow(TypeError)
  expect(await table.get('kept')).toMatchObject({ value: 1 })
})

it('stores an ArrayBuffer and its views as bytes', async () => {
  const table = stage.direct.table('t')
  const { buffer } = Uint8Array.of(255)
  for (const value of [buffer, new DataView(buffer)]) {
    await table.put('bytes', value)
    expect((await table.get('bytes'))?.value).toEqual(Uint8Array.of(255))
  }
})

it('scan() follows its cursor over several pages', async () => {
  const table = stage.direct.table<number>('many')
  await table.define({ partitions: 1 })
  const changes = Array.from({ length: 1200 }, (_, value) => ({ key: `${value + 1000}`, value }))
  for (const from of [0, 600]) await table.batch(changes.slice(from, from + 600))
  const values = (await listOf(table.scan({ limit: 1100 }))).map(({ value }) => value)
  expect(values).toEqual(changes.slice(0, 1100).map(({ value }) => value))
})

it('watch() resumes without a gap or a repeat, and ends with its signal', async () => {
  const direct = stage.direct.table<number>('t')
  const stop = new AbortController()
  const seen: unknown[] = []
  await direct.put('w', 0)
  for await (const { value } of stage.log
    .table<number>('t')
    .watch({ prefix: 'w', signal: stop.signal })) {
    seen.push(value)
    if (value === 4) stop.abort()
    else if (seen.length % 2 === 1) {
      stage.proxy.cut()
      for (const step of [0, 1]) await direct.put('w', seen.length + step)
    }
  }
  expect(seen).toEqual([0, 1, 2, 3, 4])
})

it('a watcher that never reads holds no backlog, and counts as a tail', async () => {
  const { deps } = await openGateway()
  const watched = { steps: 0, isOpen: true }
  const tables: Partial<Tables> = {
    get: () => Promise.resolve([]),
    async *watch() {
      try {
        for (;;)
          yield await Promise.resolve({
            entries: [],
            isCurrent: true,
            cursor: `${watched.steps++}`,
          })
      } finally {
        watched.isOpen = false
      }
    },
  }
  const limits = { ...deps.limits, tailsMax: 1 }
  const app = createGateway({ ...deps, limits, tables: tables as Tables })
  const reader = (await app.request('/v1/tables/t/watch')).body?.getReader()
  for (let events = 0; events < 3; events++) await reader?.read()
  await jsonOf(await app.request('/v1/tables/t/watch'), 503)
  expect(watched).toEqual({ steps: 2, isOpen: true })
  await reader?.cancel()
  expect((await app.request('/v1/tables/t/watch', { method: 'HEAD' })).status).toBe(200)
  expect(watched.isOpen).toBe(false)
})

it('a gateway counts the watches that it relays, and ends them cleanly', async () => {
  const app = forwardingGateway({ ...GATEWAY_LIMITS, tailsMax: 1 })
  const watch = async (): Promise<Response> => app.request('/v1/tables/t/watch')
  const first = await watch()
  expect((await watch()).status).toBe(503)
  await first.body?.cancel()
  const second = await watch()
  expect(second.status).toBe(200)
  stage.proxy.cut()
  await second.text()
})

it('update() refuses a key with siblings, and keeps them', async () => {
  const carts = stage.direct.table<string[]>('carts')
  await carts.define({ conflicts: 'siblings', partitions: 1 })
  const addBread = () => carts.update('ada', (cart = []) => [...cart, 'bread'])
  await carts.put('ada', ['milk'])
  await carts.put('ada', ['jam'])
  await expect(addBread()).rejects.toMatchObject({
    status: 409,
    detail: expect.stringContaining('merge') as string,
  })
  await carts.merge('ada', (all) => all.flat().sort())
  expect(await addBread()).toEqual(['jam', 'milk', 'bread'])
})

it.each(['ordered', 'last-write-wins', 'siblings'] as const)(
  'merge() keeps a write that comes after its read, in a table that is %s',
  async (conflicts) => {
    const table = stage.direct.table<string[]>(`merged-${conflicts}`)
    await table.define({ conflicts, partitions: 1 })
    await table.put('old', [])
    for (const key of ['old', 'new']) {
      let other: Promise<number> | undefined
      await table.merge(key, async (all) => {
        await (other ??= table.put(key, ['theirs']))
        return [...all.flat(), 'mine']
      })
      expect((await table.get(key))?.values.flat().sort()).toEqual(['mine', 'theirs'])
    }
  },
)

it('update() and merge() do not write back an integer that they have rounded', async () => {
  const table = stage.direct.table<object>('t')
  const store = (json: string) =>
    table.put('big', new TextEncoder().encode(json), { contentType: 'application/json' })
  await store('{"id": 9007199254740993}')
  await expect(table.update('big', (old) => ({ ...old }))).rejects.toThrow('reviver')
  await expect(table.merge('big', ([old]) => ({ ...old }))).rejects.toThrow('reviver')
  const kept = { id: 2 ** 60, huge: 1e300, half: 0.5 }
  await store(JSON.stringify(kept).replace('0.5', '0.50'))
  expect(await table.update('big', (old) => ({ ...old }))).toEqual(kept)
})
