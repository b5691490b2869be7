// A TLS context costs about 36 KB that V8 does not count, and half a millisecond. A client that
// built one for each attempt would grow by tens of MiB while its peer is down.
import { syncBuiltinESMExports } from 'node:module'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import tls from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { DirectHttp } from '../../../adapters/object-store/http/direct-http.ts'
import { nodeHttp } from '../../../adapters/object-store/http/node-http.ts'
import { trustingFetch } from '../../../src/platform/http/trusting-fetch.ts'
import { connectorOf, tlsConnector } from '../../../src/platform/tls/client.ts'
import type { Network } from '../../../src/ports/network.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { HOST, issue } from './support.ts'

const ca = await issue('ca', null)
const own = await issue('client', ca)
const options = { ca: ca.cert, cert: own.cert, key: own.key }

/** Makes five attempts against a server that hangs up. Returns the number of contexts built. */
async function contextsOf(attempt: (port: number) => Promise<unknown>): Promise<number> {
  const server = createServer((socket) => socket.destroy())
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve))
  const spy = vi.spyOn(tls, 'createSecureContext')
  syncBuiltinESMExports()
  try {
    const { port } = server.address() as AddressInfo
    for (let i = 0; i < 5; i++) await expect(attempt(port)).rejects.toThrow()
    return spy.mock.calls.length
  } finally {
    spy.mockRestore()
    syncBuiltinESMExports()
    server.close()
  }
}

const dialing = (connect: Network['connect']) => (port: number) =>
  connect({ host: HOST, port }, () => expect.unreachable())

test('a link builds one context for all attempts', async () => {
  expect(await contextsOf(dialing(tlsConnector(options)))).toBe(1)
})

test('a broker builds another context only when its files are reloaded', async () => {
  let current = options
  const attempt = dialing(connectorOf(() => current))
  expect(await contextsOf(attempt)).toBe(1)
  expect(await contextsOf(attempt)).toBe(0)
  current = { ...options }
  expect(await contextsOf(attempt)).toBe(1)
})

test('a gateway builds one context for all attempts', async () => {
  const client = trustingFetch(ca.cert, own)
  onTestFinished(() => client.close())
  expect(await contextsOf((port) => client.fetch(`https://${HOST}:${port}`, {}))).toBe(1)
})

test.each(['s3://bucket?region=us-east-1&pathStyle=true&', 'az://account/container?'])(
  'the store %s builds its contexts when it opens',
  async (url) => {
    const keys = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 's', AZURE_STORAGE_KEY: 'a2V5' }
    let store: ObjectStore | undefined
    onTestFinished(() => store?.close())
    const attempt = async (port: number): Promise<unknown> => {
      store ??= await openObjectStore(`${url}endpoint=https://${HOST}:${port}`, keys)
      return store.put('key', new Uint8Array(1))
    }
    // Azure has a second client, for its tokens.
    expect(await contextsOf(attempt)).toBe(url.startsWith('az:') ? 2 : 1)
  },
)

test("the stores' own HTTP clients build no context for an attempt", async () => {
  const [http, direct] = [nodeHttp(), new DirectHttp()]
  const { signal } = new AbortController()
  const get = (port: number) =>
    ({ method: 'GET', url: `https://${HOST}:${port}/`, headers: {} }) as const
  const into = { bytesMax: 1, memory: { take: () => new Uint8Array(1), give: () => undefined } }
  expect(await contextsOf((port) => http.send(get(port), signal))).toBe(0)
  expect(await contextsOf((port) => direct.get({ ...get(port), ...into }, signal))).toBe(1)
  http.close()
  direct.close()
})
