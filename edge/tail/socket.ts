// Sends events over a dedicated connection, either a WebSocket or a streaming HTTP response.
// WebSockets serve clients that already use them or cannot read a stream. The connection is
// send-only. Each message waits for the previous one to be written, so a slow client needs no extra
// memory.
import type { Context } from 'hono'
import { GOING_AWAY } from '../../src/ports/web-socket.ts'
import type { Socket, SocketHandler, ServerHooks } from '../../src/ports/web-socket.ts'
import { badRequest } from '../problems.ts'
import type { Outlet, PushStream } from './stream.ts'

/** Close code after a `problem` message (RFC 6455, section 7.4.1). */
const CLOSE_FAILED = 1011
/** Close code and reason for a client that sends a message. */
const CLOSE_UNSUPPORTED: readonly [number, string] = [
  1003,
  'This socket accepts no messages: POST records to /v1/topics/{topic}/records',
]

/** Whether a request asks for a WebSocket. */
export const isSocketUpgrade = (context: Context): boolean =>
  context.req.header('upgrade')?.toLowerCase() === 'websocket'

/** Returns a socket handler that sends the events of the stream that `open` creates. */
export function socketHandler(open: (outlet: Outlet) => PushStream): SocketHandler {
  let socket: Socket | null = null
  let stream: PushStream | null = null
  const pull = (): void => stream?.pull()
  return {
    opened: (opened) => {
      socket = opened
      stream = open({
        enqueue: (bytes) => opened.send(bytes, pull),
        close: (problem) =>
          problem === undefined ? opened.close(...GOING_AWAY) : opened.close(CLOSE_FAILED, problem),
      })
      pull()
    },
    received: () => {
      socket?.close(...CLOSE_UNSUPPORTED)
      stream?.close()
    },
    closed: () => stream?.close(),
  }
}

/** Upgrades the request to a WebSocket. Throws a 400 problem if the upgrade is not possible. */
export function upgradeToSocket(context: Context, handler: SocketHandler): Response {
  const response = ((context.env ?? {}) as ServerHooks).upgrade?.(handler)
  if (response) return response
  throw badRequest('Invalid WebSocket handshake: follow RFC 6455, or omit the Upgrade header.')
}
