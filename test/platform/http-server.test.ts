// Runs http-check.ts on every runtime, and tests the limits that only Node enforces: header size,
// header timeout, connection count and idle timeout.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterEach, describe, expect, test } from 'vitest'
import { serve } from '../../src/platform/http/server.ts'
import type { HttpLimits, HttpPeer, HttpServer } from '../../src/platform/http/server.ts'

const script = join(import.meta.dirname, 'http-check.ts')
const bin = join(import.meta.dirname, '../../node_modules/.bin')

test.each([
  ['node', []],
  ['deno', ['run', '-A']],
  ['bun', []],
] as const)('serve() and createTelemetry() work on %s', async (runtime, flags) => {
  const run = promisify(execFile)
  const { stdout } = await run(join(bin, runtime), [...flags, script], { timeout: 60_000 })
  expect(stdout.trim()).toBe('ok')
})

describe('serve() on Node', () => {
  const open: (HttpServer | Socket)[] = []

  afterEach(async () => {
    for (const one of open.splice(0)) await ('close' in one ? one.close() : one.destroy())
  })

  const start = async (limits: Partial<HttpLimits>): Promise<HttpServer> => {
    const app = { fetch: (): Response => new Response('fine') }
    const server = await serve(app, {
      host: '127.0.0.1',
      port: 0,
      limits: { graceMs: 200, ...limits },
    })
    open.push(server)
    return server
  }

  /** Sends `text`. Returns the response and the time until the server closed the connection. */
  const talk = (server: HttpServer, text: string): Promise<{ got: string; ms: number }> =>
    new Promise((resolve) => {
      const socket = connect(server.port, '127.0.0.1')
      open.push(socket)
      const started = performance.now()
      let got = ''
      socket.on('data', (bytes) => {
        got += String(bytes)
      })
      socket.on('error', () => undefined)
      socket.on('close', () => resolve({ got, ms: performance.now() - started }))
      socket.write(text)
    })

  test('answers 431 to a header above its limit', async () => {
    const server = await start({ headerBytesMax: 2_000 })
    const { got } = await talk(
      server,
      `GET / HTTP/1.1\r\nHost: x\r\nX: ${'y'.repeat(3_000)}\r\n\r\n`,
    )
    expect(got).toContain(' 431 ')
  })

  test('answers 400 to a URL that it cannot parse', async () => {
    const request = 'GET /a\\b HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n'
    expect((await talk(await start({}), request)).got).toMatch(/ 400 .*Backslash/s)
  })

  test('ends a connection whose header never ends', async () => {
    const server = await start({ headersMs: 200 })
    const { got, ms } = await talk(server, 'GET / HTTP/1.1\r\nHost: x\r\n')
    expect(got).toContain(' 408 ')
    expect(ms).toBeLessThan(5_000)
  })

  test('closes an idle keep-alive connection', async () => {
    const server = await start({ keepAliveMs: 50 })
    const { got, ms } = await talk(server, 'GET / HTTP/1.1\r\nHost: x\r\n\r\n')
    expect(got).toContain('fine')
    expect(ms).toBeLessThan(5_000)
  })

  test('closes only WebSockets that do not answer pings', async () => {
    let count = 0
    const user = {
      opened: () => void count++,
      received: () => undefined,
      closed: () => void count--,
    }
    const app = {
      fetch: (_: Request, { upgrade }: HttpPeer) => upgrade?.(user) ?? new Response(),
    }
    const server = await serve(app, { host: '127.0.0.1', port: 0, limits: { idleMs: 1_000 } })
    open.push(server)
    const alive = new WebSocket(`ws://127.0.0.1:${server.port}`)
    await new Promise((resolve) => alive.addEventListener('open', resolve))
    const offer = 'Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13'
    const key = 'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=='
    const { got } = await talk(server, `GET / HTTP/1.1\r\nHost: x\r\n${offer}\r\n${key}\r\n\r\n`)
    expect(got).toContain(' 101 ')
    await expect.poll(() => count).toBe(1)
    expect(alive.readyState).toBe(WebSocket.OPEN)
    alive.close()
  })

  test('close() waits exactly until responses in flight are delivered', async () => {
    const bytes = 30_000_000
    const answers: (() => void)[] = []
    const app = {
      fetch: async ({ url }: Request) => {
        if (url.endsWith('/large')) return new Response(new Uint8Array(bytes))
        await new Promise<void>((resolve) => void answers.push(resolve))
        return new Response('fine')
      },
    }
    const server = await serve(app, { host: '127.0.0.1', port: 0 })
    open.push(server)
    const [large, small] = ['/large', '/small'].map((path) => {
      const socket = connect(server.port, '127.0.0.1')
      open.push(socket)
      socket.write(`GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`)
      return socket
    }) as [Socket, Socket]
    await once(large, 'readable')
    await expect.poll(() => answers.length).toBe(1)
    const started = performance.now()
    const closing = server.close()
    answers[0]?.()
    let got = 0
    for await (const part of large) got += (part as Uint8Array).length
    expect(got).toBeGreaterThan(bytes)
    expect(String(await small.toArray())).toContain('fine')
    await closing
    expect(performance.now() - started).toBeLessThan(2_000)
  })

  test('drops connections above their limit', async () => {
    const server = await start({ connectionsMax: 1 })
    const first = connect(server.port, '127.0.0.1')
    open.push(first)
    await new Promise((resolve) => first.once('connect', resolve))
    expect((await talk(server, 'GET / HTTP/1.1\r\nHost: x\r\n\r\n')).got).toBe('')
  })

  test('serves an HTTP/2 upgrade offer over HTTP/1, including its body', async () => {
    const app = { fetch: async (request: Request) => new Response(await request.text()) }
    const server = await serve(app, { host: '127.0.0.1', port: 0 })
    open.push(server)
    const offer = 'Connection: Upgrade, HTTP2-Settings, close\r\nUpgrade: h2c\r\nHTTP2-Settings: AA'
    const { got } = await talk(
      server,
      `POST / HTTP/1.1\r\nHost: x\r\n${offer}\r\nContent-Length: 4\r\n\r\nfine`,
    )
    expect(got).toMatch(/ 200 OK[^]*fine$/)
  })

  test('throws `absent` for an address that is not local', async () => {
    const asked = serve({ fetch: () => new Response() }, { host: '192.0.2.1', port: 0 })
    await expect(asked).rejects.toMatchObject({ kind: 'absent' })
  })
})
