// Tests that pages from other sites cannot use an unauthenticated gateway.
import { get } from 'node:http'
import { expect, it } from 'vitest'
import { checkOrigin, isOwnHost } from '../../../edge/auth/origin.ts'
import { startGateway } from '../../../edge/entry/server.ts'
import { startBroker } from '../../../src/main.ts'

const HOST = 'localhost:8080'

it.each([
  [undefined, HOST],
  ['http://localhost:8080', HOST],
  ['http://127.0.0.1:8080', '127.0.0.1:8080'],
  ['http://[::1]:8080', '[::1]:8080'],
  ['https://app.example', HOST],
])('checkOrigin() allows %s for %s', (origin, host) => {
  expect(() => checkOrigin(origin, host, ['https://app.example'])).not.toThrow()
})

it.each([
  ['https://evil.example', HOST],
  ['null', HOST],
  ['http://localhost:3000', HOST],
  ['http://127.0.0.1:8080', HOST],
  ['http://evil.example:8080', 'evil.example:8080'],
  ['https://app.example.evil', HOST],
  ['http://app.example', HOST],
  ['file://', HOST],
  ['', HOST],
])('checkOrigin() refuses %s for %s', (origin, host) => {
  expect(() => checkOrigin(origin, host, ['https://app.example'])).toThrow('Add the origin')
})

it.each([
  undefined,
  'localhost:8080',
  '127.0.0.1:8080',
  '[::1]',
  'log.localhost',
  'broker-1:8080',
  'host.docker.internal:8080',
  'app.example',
])('isOwnHost() takes %s', (host) => {
  expect(isOwnHost(host, ['https://app.example'])).toBe(true)
})

it.each(['evil.example:8080', '127.0.0.1.evil.example', 'localhost.evil.example', 'evil.example.'])(
  'isOwnHost() refuses %s',
  (host) => expect(isOwnHost(host, ['https://app.example'])).toBe(false),
)

it('DNS rebinding reads nothing unless the gateway is open', async () => {
  const statusOf = (
    { port }: { readonly port: number },
    path = '/v1/topics',
  ): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      const options = { port, path, headers: { host: `evil.example:${port}` } }
      const request = get({ host: '127.0.0.1', ...options }, (answer) => {
        answer.resume()
        resolve(answer.statusCode)
      })
      request.on('error', reject)
    })
  for (const isOpen of [false, true]) {
    const settings = { 'network.unauthenticated.allow': String(isOpen) }
    const broker = await startBroker({ memory: true, settings })
    const gateway = await startGateway({
      http: { host: '127.0.0.1', port: 0 },
      open: isOpen,
      auth: null,
      cache: null,
      store: null,
      brokers: [`http://127.0.0.1:${broker.http.port}`],
      environment: {},
      log: () => undefined,
      failed: (error) => expect(error).toBeUndefined(),
    })
    try {
      const status = isOpen ? 200 : 403
      expect([await statusOf(broker.http), await statusOf(gateway)]).toEqual([status, status])
      expect(await statusOf(broker.http, '/metrics')).toBe(status)
    } finally {
      await gateway.close()
      await broker.close()
    }
  }
})
