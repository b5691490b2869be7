// Table writes through an outage, with an encrypted bucket.
// It runs on the gateway of Node. TABLE_RUNTIMES=Node,workerd adds the Worker.
import * as fs from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { expect, onTestFinished, test, vi } from 'vitest'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { startBroker } from '../../../src/main.ts'
import { startStoreServer } from '../../stores/server.ts'
import { newFolder } from '../../support/folders.ts'
import { jsonOf } from '../support.ts'
import { GatewayClient } from './gateway-client.ts'
import { Fleet, RUNTIMES } from './gateways.ts'
import { EAGER } from './outage.ts'

const KEY = Buffer.alloc(32, 7).toString('base64')
const MODES = ['siblings', 'last-write-wins', 'ordered']
const NAMES = (process.env['TABLE_RUNTIMES'] ?? 'Node').split(',') as (keyof typeof RUNTIMES)[]
const TEXT = { 'content-type': 'text/plain' }
const WAIT = { timeout: 60_000 }

/** A proxy that passes writes on and loses their responses. It is down without a target. */
async function lossyProxy(): Promise<{ url: string; target: string | null; lost: number[] }> {
  const proxy = { url: '', target: null as string | null, lost: [] as number[] }
  const server = createServer((request, response) => {
    const pass = async (): Promise<void> => {
      if (proxy.target === null) return void response.writeHead(521).end()
      const { method = 'GET', url = '' } = request
      const headers = { ...request.headers, connection: 'close' } as unknown as Record<
        string,
        string
      >
      const body = method === 'GET' ? null : await buffer(request)
      const answer = await fetch(proxy.target + url, { method, headers, body })
      const bytes = Buffer.from(await answer.arrayBuffer())
      if (body !== null) proxy.lost.push(answer.status)
      if (body === null) response.writeHead(answer.status, [...answer.headers].flat()).end(bytes)
      else response.writeHead(504).end()
    }
    pass().catch(() => response.destroy())
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => server.close().closeAllConnections())
  proxy.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return proxy
}

test('puts and deletes wait in the intake, and are merged once', { timeout: 180_000 }, async () => {
  const [store, proxy, fleet] = [await startStoreServer('fake-s3'), await lossyProxy(), new Fleet()]
  const dataDir = newFolder('store-tables')
  const settings = { ...EAGER, 'encryption.key': KEY }
  const options = { dataDir, store: store.url, environment: store.environment, settings }
  let broker = await startBroker(options)
  onTestFinished(async () => {
    await Promise.all([fleet.stop(), broker.close()])
    await store.stop()
    fs.rmSync(dataDir, { recursive: true })
  })
  const direct = (): GatewayClient => new GatewayClient(`http://127.0.0.1:${broker.http.port}`)
  const pathOf = (table: string, key: string): string => `/v1/tables/${table}/keys/${key}`
  const read = async (table: string, key: string): Promise<unknown> => {
    const answer = await direct().get(pathOf(table, key))
    if (answer.status !== 300) return answer.status === 200 ? answer.text() : answer.status
    const { siblings } = await jsonOf<{ siblings: { text: string }[] }>(answer, 300)
    return siblings.map(({ text }) => text)
  }
  for (const conflicts of MODES) {
    const body = JSON.stringify({ conflicts, partitions: 2 })
    await jsonOf(await direct().send('PUT', `/v1/tables/${conflicts}`, {}, body), 201)
  }
  const environment = { ...store.environment, STRATALOG_ENCRYPTION_KEY: KEY }
  const launch = async (name: keyof typeof RUNTIMES) => {
    const given = { store: store.url, environment, brokers: [proxy.url], auth: null }
    const gateway = new GatewayClient(await fleet.add(RUNTIMES[name], given))
    const put = (table: string, key: string, value: string, headers = {}): Promise<Response> =>
      gateway.send('PUT', pathOf(table, name + key), { ...TEXT, ...headers }, value)
    for (const table of MODES) await direct().send('PUT', pathOf(table, name), TEXT, 'old')
    const context = (await direct().get(pathOf('siblings', name))).headers.get('stratalog-context')
    return { name, gateway, put, seen: { 'stratalog-context': context ?? '' } }
  }
  const clients = await Promise.all(NAMES.map(launch))
  const receipts: string[] = []
  const stored = async (sending: Promise<Response>): Promise<void> => {
    receipts.push((await jsonOf<{ receipt: string }>(await sending, 202)).receipt)
  }

  // The gateways have never reached a broker, so they know the tables only from the bucket.
  await vi.waitFor(async () => {
    for (const { gateway } of clients) await jsonOf(await gateway.get('/v1/topics/ordered'))
  }, WAIT)
  await broker.close()
  for (const { name, gateway, put, seen } of clients) {
    for (const value of ['planted a', 'planted b']) await stored(put('siblings', '', value, seen))
    await stored(gateway.send('DELETE', pathOf('last-write-wins', name)))
    const changes = [{ key: `${name}-new`, text: 'planted c' }]
    await stored(gateway.post('/v1/tables/last-write-wins/batch', JSON.stringify({ changes })))
    await stored(gateway.post(`/v1/topics/ordered/records?key=${name}`, 'produced', TEXT))
    await jsonOf(await put('siblings', '-other', 'x', seen), 400)
    await jsonOf(await put('siblings', '', 'x'.repeat(1_048_000)), 413)
    for (const refused of [
      await put('ordered', '', 'x'),
      await put('siblings', '', 'x', { 'if-match': '"0"' }),
      await gateway.post(`/v1/tables/last-write-wins/increment/${name}`, ''),
    ]) {
      expect((await jsonOf(refused, 503)).detail).toContain('can wait in the intake')
    }
  }
  const bucket = await openObjectStore(store.url, store.environment)
  const { objects } = await bucket.list({ prefix: 'intake/', limit: 100 })
  expect(objects).toHaveLength(receipts.length)
  for (const { key } of objects) {
    expect(Buffer.from((await bucket.get(key))?.bytes ?? []).includes('planted')).toBe(false)
  }
  await bucket.close()

  broker = await startBroker(options)
  proxy.target = direct().url
  for (const { name, gateway, put } of clients) {
    // A gateway that remembers the outage does not ask the broker.
    await vi.waitFor(async () => jsonOf(await gateway.get(pathOf('ordered', 'no')), 404), WAIT)
    await stored(put('siblings', '-twice', 'once'))
    expect(proxy.lost.splice(0)).toEqual([200])
    await vi.waitFor(async () => {
      for (const receipt of receipts) {
        expect(await gateway.getJson(`/v1/receipts/${receipt}`)).toMatchObject({
          state: 'committed',
        })
      }
    }, WAIT)
    expect(await read('siblings', `${name}-twice`)).toBe('once')
    expect(await read('siblings', name)).toEqual(['planted a', 'planted b'])
    expect(await read('last-write-wins', name)).toBe(404)
    expect(await read('last-write-wins', `${name}-new`)).toBe('planted c')
    expect(await read('ordered', name)).toBe('produced')
  }
})
