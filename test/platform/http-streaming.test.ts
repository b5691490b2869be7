// Tests streaming responses on Node, which bypass node:http and write to the socket. Every kind of
// client must get a valid encoding, and the server must buffer at most one message per client.
import { once } from 'node:events'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { serve } from '../../src/platform/http/server.ts'
import type { HttpLimits, HttpServer } from '../../src/platform/http/server.ts'
import type { Socket as PushSocket } from '../../src/ports/web-socket.ts'

/** Starts a server that streams each response, except for a plain one at `/fine`. */
async function open(
  opened: (socket: PushSocket) => void,
  limits: Partial<HttpLimits> = {},
): Promise<{ readonly server: HttpServer; readonly closed: string[]; release(): void }> {
  const closed: string[] = []
  let release = (): void => undefined
  const held = new Promise<void>((resolve) => (release = resolve))
  const server = await serve(
    {
      fetch: async (request, { startStream }) => {
        const { pathname } = new URL(request.url)
        if (pathname === '/fine' || startStream === undefined) return new Response('fine')
        if (pathname === '/late') await held
        const user = { opened, received: () => undefined, closed: () => void closed.push(pathname) }
        return startStream(new Headers({ 'content-type': 'text/plain' }), user)
      },
    },
    { host: '127.0.0.1', port: 0, limits: { graceMs: 200, ...limits } },
  )
  onTestFinished(() => server.close())
  return { server, closed, release }
}

function talk({ port }: HttpServer, ...requests: readonly string[]): Socket {
  const socket = connect(port, '127.0.0.1').setEncoding('latin1')
  onTestFinished(() => void socket.destroy())
  socket.on('error', () => undefined)
  socket.write(requests.map((request) => `${request}\r\nHost: x\r\n\r\n`).join(''))
  return socket
}

/** Reads until the connection closes. */
async function allOf(socket: Socket): Promise<string> {
  let text = ''
  for await (const part of socket) text += String(part)
  return text
}

const text = (content: string): Uint8Array => new TextEncoder().encode(content)

/** Sends two texts and ends. */
const twoTexts = (socket: PushSocket): void => {
  const second = (): void => socket.send(text('second'), () => socket.close(1001, ''))
  socket.send(text('first '), second)
}

test('pipelined requests are answered in order on the same connection', async () => {
  const { server, closed } = await open(twoTexts)
  const close = 'GET /fine HTTP/1.1\r\nConnection: close'
  const socket = talk(server, 'GET /a HTTP/1.1', 'GET /b HTTP/1.1', close)
  const answers = (await allOf(socket)).split('HTTP/1.1 200 OK').slice(1)
  const bodies = answers.map((answer) => answer.slice(answer.indexOf('\r\n\r\n') + 4))
  const expected = '6\r\nfirst \r\n6\r\nsecond\r\n0\r\n\r\n'
  expect(bodies).toEqual([expected, expected, 'fine'])
  expect(closed).toEqual(['/a', '/b'])
})

test('an HTTP/1.0 client gets an unchunked body', async () => {
  const { server } = await open(twoTexts)
  const answer = await allOf(talk(server, 'GET /a HTTP/1.0'))
  expect(answer.slice(answer.indexOf('\r\n\r\n') + 4)).toBe('first second')
})

test('a client that stops reading gets no more data and is disconnected', async () => {
  const piece = text('x'.repeat(100_000))
  let sent = 0
  const sendOn = (socket: PushSocket): void => {
    sent += piece.length
    socket.send(piece, () => sendOn(socket))
  }
  const { server, closed } = await open(sendOn, { idleMs: 500 })
  // The second request is pipelined behind an endless response.
  const socket = talk(server, 'GET /a HTTP/1.1', 'GET /b HTTP/1.1').pause()
  await expect.poll(() => closed, { timeout: 5_000 }).toHaveLength(2)
  expect(sent).toBeLessThan(20_000_000)
  socket.destroy()
})

test('reports a client that disconnected before the response started', async () => {
  let count = 0
  const { server, closed, release } = await open(() => void count++)
  const socket = talk(server, 'GET /late HTTP/1.1')
  await once(socket, 'connect')
  await allOf(talk(server, 'GET /fine HTTP/1.1\r\nConnection: close'))
  socket.destroy()
  await allOf(talk(server, 'GET /fine HTTP/1.1\r\nConnection: close'))
  release()
  await expect.poll(() => closed).toEqual(['/late'])
  expect(count).toBe(0)
})
