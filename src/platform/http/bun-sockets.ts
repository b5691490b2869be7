// WebSockets on Bun, where one handler serves all sockets of a server. Bun itself pings clients,
// closes connections that send oversized messages, and drops pongs for clients that stop reading.
import { GOING_AWAY, SOCKET_MESSAGE_BYTES_MAX } from '../../ports/web-socket.ts'
import type { SocketHandler } from '../../ports/web-socket.ts'

/** The subset of Bun's ServerWebSocket used here. */
interface BunSocket {
  readonly data: SocketHandler
  /** Returns a positive number if sent, -1 if partly buffered, and 0 if the client is gone. */
  sendText(text: string): number
  getBufferedAmount(): number
  close(code: number, reason: string): void
}

/** The `websocket` option of Bun.serve. */
export interface BunSocketHandler {
  readonly maxPayloadLength: number
  readonly backpressureLimit: number
  readonly idleTimeout: number
  readonly perMessageDeflate: false
  open(socket: BunSocket): void
  message(socket: BunSocket): void
  drain(socket: BunSocket): void
  close(socket: BunSocket): void
}

/** Bun drops output once this much is buffered. Messages are sent only into an empty buffer. */
const BUFFERED_BYTES_MAX = 64 * 1024
const IDLE_SECONDS_MAX = 960

const decoder = new TextDecoder()

/** The WebSockets of one server. */
export class BunSockets {
  /** Maps each open socket to its pending drain callback, if any. */
  readonly #sockets = new Map<BunSocket, (() => void) | null>()
  readonly handler: BunSocketHandler

  constructor(idleMs: number) {
    this.handler = {
      maxPayloadLength: SOCKET_MESSAGE_BYTES_MAX,
      backpressureLimit: BUFFERED_BYTES_MAX,
      idleTimeout: Math.min(Math.ceil(idleMs / 1000), IDLE_SECONDS_MAX),
      perMessageDeflate: false,
      open: (socket) => this.#open(socket),
      message: ({ data: handler }) => handler.received(),
      drain: (socket) => this.#drained(socket),
      close: (socket) => {
        this.#sockets.delete(socket)
        socket.data.closed()
      },
    }
  }

  /** Closes all sockets with GOING_AWAY. */
  close(): void {
    for (const socket of this.#sockets.keys()) socket.close(...GOING_AWAY)
  }

  #open(socket: BunSocket): void {
    this.#sockets.set(socket, null)
    socket.data.opened({
      send: (text, onReady) => {
        const sent = socket.sendText(decoder.decode(text))
        if (sent < 0) this.#sockets.set(socket, onReady)
        else if (sent > 0) queueMicrotask(onReady)
      },
      close: (code, reason) => socket.close(code, reason),
    })
  }

  #drained(socket: BunSocket): void {
    const onReady = this.#sockets.get(socket) ?? null
    if (onReady === null || socket.getBufferedAmount() > 0) return
    this.#sockets.set(socket, null)
    onReady()
  }
}
