// Tests the requests that Node serves without node:http, and the move of a connection to it.
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { serve, type Fetch, type HttpLimits } from '../../src/platform/http/server.ts'
import type { DirectRouter } from '../../src/ports/web-socket.ts'

const POLL = { timeout: 30_000 }

/** Starts a server that responds with the way of each request, and connects to it. */
async function open(limits: Partial<HttpLimits> = {}, before = (): unknown => null) {
  const echo = async (way: string, path: string, body: ArrayBuffer): Promise<Response> => {
    await before()
    const padding = path === '/d/large' ? ' '.repeat(8 << 20) : ''
    return new Response(`${padding}<${way} ${path} ${Buffer.from(body).toString()}>`)
  }
  const fetch: Fetch = async (request) =>
    echo('node', new URL(request.url).pathname, await request.arrayBuffer())
  const direct: DirectRouter = ({ target }) =>
    target.startsWith('/d/') ? (body) => echo('direct', target, body.buffer) : null
  const server = await serve({ fetch }, { host: '127.0.0.1', port: 0, limits, direct })
  onTestFinished(() => server.close())
  const socket: Socket = connect(server.port, '127.0.0.1').setNoDelay()
  onTestFinished(() => void socket.destroy())
  let output = ''
  socket.on('data', (chunk) => (output += String(chunk))).on('error', () => undefined)
  const closed = new Promise((resolve) => socket.on('close', resolve))
  const replies = (): string[] => output.match(/<[^>]*>|HTTP\/1.1 [45]\d\d/g) ?? []
  return { server, socket, closed, replies, output: () => output }
}

const put = (path: string, body: string, more = ''): string =>
  `PUT ${path} HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n${more}\r\n${body}`

test('pipelined requests keep their order, and their connection stays with node:http', async () => {
  const { socket, replies } = await open()
  const long = 'x'.repeat(100_000)
  const sent = [
    ['direct', '/d/large', 'a'],
    ['direct', '/d/2', long],
    ['direct', '/d/3', ''],
    ['node', '/other', long],
    ['node', '/d/5', long],
  ] as const
  socket.write(sent.map(([, path, body]) => put(path, body)).join(''))
  await expect.poll(replies, POLL).toEqual(sent.map((words) => `<${words.join(' ')}>`))
})

test('a body may arrive in parts, and may look like a request', async () => {
  const { socket, replies } = await open()
  const body = put('/d/inner', 'b')
  const request = put('/d/2', body)
  socket.write(put('/d/1', 'a') + request.slice(0, -5))
  await expect.poll(replies, POLL).toHaveLength(1)
  socket.write(request.slice(-5))
  await expect.poll(replies, POLL).toEqual(['<direct /d/1 a>', `<direct /d/2 ${body}>`])
})

test.each([
  [put('/d/1', 'a', 'Connection: keep-alive\r\n'), '<direct /d/1 a>'],
  [put('/d/1', 'a', 'Connection: close\r\n'), '<node /d/1 a>'],
  [put('/d/1', 'a', 'Expect: 100-continue\r\n'), '<node /d/1 a>'],
  [put('/d/1', 'a', 'A: 1\r\nA: 2\r\n'), '<node /d/1 a>'],
  [put('/d/x/../1', 'a'), '<node /d/1 a>'],
  [put('/d/x/%2E./1', 'a'), 'HTTP/1.1 400'],
  [put('/d/1', 'a').replace('1.1', '1.0'), '<node /d/1 a>'],
  [put('/d/1', 'a', 'Content-Length: 0\r\n'), 'HTTP/1.1 400'],
  [put('/d/1', 'a', 'Transfer-Encoding: chunked\r\n'), 'HTTP/1.1 400'],
  [put('/d/1', 'a', 'Transfer-Encoding : chunked\r\n'), 'HTTP/1.1 400'],
  [put('/d/1', 'a', 'A: 1\nB: 2\r\n'), 'HTTP/1.1 400'],
  [put('/d/1', 'a').replace(': 1', ': +1'), 'HTTP/1.1 400'],
  [put('/d/1', 'a').replace('Host: x\r\n', ''), 'HTTP/1.1 400'],
])('%j gets %s', async (request, reply) => {
  const { socket, replies } = await open()
  socket.write(request)
  await expect.poll(replies, POLL).toEqual([reply])
})

test('the limits of heads and bodies apply', async () => {
  const [head, body] = [await open({ headerBytesMax: 2000 }), await open({ bodyBytesMax: 10 })]
  head.socket.write(put('/d/1', 'a', `A: ${'x'.repeat(2000)}\r\n`))
  body.socket.write(put('/d/1', 'x'.repeat(11)))
  await Promise.all([head.closed, body.closed])
  expect([...head.replies(), ...body.replies()]).toEqual(['HTTP/1.1 431', 'HTTP/1.1 413'])
})

test.concurrent.for([
  ['silent', '', { headersMs: 1 }],
  ['stalled', put('/d/1', 'ab').slice(0, -1), { headersMs: 1, requestMs: 1 }],
  ['idle', put('/d/1', 'a'), { keepAliveMs: 1 }],
] as const)(
  'a connection that is %s is closed',
  async ([, request, limits], { onTestFinished }) => {
    const direct: DirectRouter = () => () => Promise.resolve(new Response(''))
    const options = { host: '127.0.0.1', port: 0, limits, direct }
    const server = await serve({ fetch: () => new Response('') }, options)
    onTestFinished(() => server.close())
    const socket = connect(server.port, '127.0.0.1').resume()
    socket.write(request)
    await once(socket, 'close')
  },
)

test('a closing server finishes the request in flight', async () => {
  const { promise: began, resolve: begin } = Promise.withResolvers<null>()
  const { promise: released, resolve: release } = Promise.withResolvers<null>()
  const limits = { graceMs: 600_000 }
  const { server, socket, closed, output } = await open(limits, () => (begin(null), released))
  socket.write(put('/d/1', 'a'))
  await began
  const closing = server.close()
  release(null)
  await Promise.all([closing, closed])
  expect(output()).toMatch(/connection: close.*<direct \/d\/1 a>$/s)
})

test('a connection may become a WebSocket after a direct request', async () => {
  const { promise: heard, resolve: received } = Promise.withResolvers<void>()
  const user = { opened: () => undefined, received, closed: () => undefined }
  const fetch: Fetch = (_, { upgrade }) => upgrade?.(user) ?? new Response()
  const direct: DirectRouter = () => () => Promise.resolve(new Response('direct'))
  const server = await serve({ fetch }, { host: '127.0.0.1', port: 0, direct })
  onTestFinished(() => server.close())
  const socket = connect(server.port, '127.0.0.1')
  onTestFinished(() => void socket.destroy())
  socket.write(put('/', 'a'))
  expect(String(await once(socket, 'data'))).toMatch(/direct$/)
  const offer = 'Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13'
  const key = 'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=='
  socket.write(`GET / HTTP/1.1\r\nHost: x\r\n${offer}\r\n${key}\r\n\r\n`)
  expect(String(await once(socket, 'data'))).toContain(' 101 ')
  // A masked text frame of one byte.
  socket.write(Uint8Array.of(0x81, 0x81, 0, 0, 0, 0, 0x61))
  await heard
})
