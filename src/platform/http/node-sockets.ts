// WebSockets on Node, using the ws package. An upgrade request is routed like any other, so the app
// may reject it with a normal response. To bound memory per client, incoming messages are small,
// compression is off, and pings are answered only when the send buffer is empty.
import { ServerResponse } from 'node:http'
import type { IncomingMessage, Server } from 'node:http'
import type { Duplex } from 'node:stream'
import type { WebSocket, WebSocketServer } from 'ws'
import { GOING_AWAY, SOCKET_MESSAGE_BYTES_MAX } from '../../ports/web-socket.ts'
import type { SocketHandler, ServerHooks } from '../../ports/web-socket.ts'
import type { HttpLimits } from './limits.ts'

/** Handles a request whose connection can be upgraded. */
type UpgradeHandler = (
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  hooks: ServerHooks,
) => void

/** Whether the request is a WebSocket upgrade. Offers to upgrade to HTTP/2 are ignored. */
export const isWebSocketUpgrade = ({ method, headers }: IncomingMessage): boolean =>
  method === 'GET' && headers.upgrade?.toLowerCase() === 'websocket'

const hasBody = ({ headers }: IncomingMessage): boolean =>
  'transfer-encoding' in headers || Number(headers['content-length'] ?? 0) !== 0

/** The maximum fragments per message. Empty fragments would bypass the size limit. */
const FRAGMENTS_MAX = 16

/** The WebSockets of one server. */
export class NodeSockets {
  /** Created at the first upgrade. */
  #sockets: WebSocketServer | undefined
  /** Upgrade connections, which node:http no longer tracks. */
  readonly #connections = new Set<Duplex>()
  /** Sockets that have not answered the last ping. */
  readonly #awaitingPong = new WeakSet<WebSocket>()
  readonly #timer: ReturnType<typeof setInterval>

  constructor(server: Server, limits: HttpLimits, handle: UpgradeHandler) {
    // The type declarations of ws lack `closeTimeout`.
    const options = {
      noServer: true,
      perMessageDeflate: false,
      autoPong: false,
      maxPayload: SOCKET_MESSAGE_BYTES_MAX,
      maxFragments: FRAGMENTS_MAX,
      closeTimeout: limits.graceMs,
    }
    const load = async (): Promise<WebSocketServer> => {
      const code = await import('ws')
      // Without this listener, ws would send its own error response.
      return (this.#sockets ??= new code.WebSocketServer(options).on(
        'wsClientError',
        () => undefined,
      ))
    }
    this.#timer = setInterval(() => this.#pingClients(), limits.idleMs / 2).unref()
    server.on('upgrade', (incoming, connection, head) => {
      this.#connections.add(connection)
      connection.on('close', () => this.#connections.delete(connection))
      connection.on('error', () => connection.destroy())
      // Before 22.21 and 24.9, Node emits this for any Upgrade header and leaves the body unread.
      if (hasBody(incoming)) {
        connection.end('HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n')
        return
      }
      const outgoing = new ServerResponse(incoming)
      outgoing.assignSocket(incoming.socket)
      outgoing.shouldKeepAlive = false
      outgoing.on('finish', () => incoming.socket.destroySoon())
      const upgradeWith =
        (sockets: WebSocketServer) =>
        (handler: SocketHandler): Response | null => {
          let isOpen = false
          sockets.handleUpgrade(incoming, connection, head, (socket) => {
            isOpen = true
            outgoing.detachSocket(incoming.socket)
            this.#open(socket, handler)
          })
          return isOpen ? new Response(null, { headers: SENT }) : null
        }
      void load().then((sockets) => handle(incoming, outgoing, { upgrade: upgradeWith(sockets) }))
    })
  }

  /** Closes all sockets with GOING_AWAY. */
  close(): void {
    clearInterval(this.#timer)
    for (const socket of this.#sockets?.clients ?? []) socket.close(...GOING_AWAY)
  }

  /** Destroys the remaining connections. */
  destroy(): void {
    for (const connection of this.#connections) connection.destroy()
  }

  #open(socket: WebSocket, handler: SocketHandler): void {
    socket.on('message', () => handler.received())
    // ws reports protocol errors to the client and then emits 'close'.
    socket.on('error', () => undefined)
    socket.on('close', () => handler.closed())
    socket.on('pong', () => this.#awaitingPong.delete(socket))
    socket.on('ping', (data) => {
      if (socket.bufferedAmount === 0) socket.pong(data)
    })
    handler.opened({
      send: (text, onReady) =>
        socket.send(text, { binary: false }, (error) => {
          if (!error) onReady()
        }),
      close: (code, reason) => socket.close(code, reason),
    })
  }

  #pingClients(): void {
    for (const socket of this.#sockets?.clients ?? []) {
      if (this.#awaitingPong.has(socket)) socket.terminate()
      else socket.ping()
      this.#awaitingPong.add(socket)
    }
  }
}

/** Tells @hono/node-server that there is nothing to send. */
const SENT = { 'x-hono-already-sent': 'true' }
