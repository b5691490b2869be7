// WebSockets on Deno. Deno has no drain event, so this file polls `bufferedAmount`.
//
// Limitations of Deno:
// - Its pings detect a vanished client within 30 s. Until then the client keeps the process alive.
// - It buffers a whole incoming message before the message can be rejected.
// - A client that stops reading stays connected until the server shuts down.
import { GOING_AWAY } from '../../ports/web-socket.ts'
import type { Socket, SocketHandler } from '../../ports/web-socket.ts'

/** The subset of Deno's WebSocket used here. */
interface DenoSocket extends EventTarget {
  /** 1 while it is open. */
  readonly readyState: number
  /** The total size of messages not yet fully sent. It is 0 once the socket closes. */
  readonly bufferedAmount: number
  send(text: string): void
  close(code: number, reason: string): void
}

/** Deno.upgradeWebSocket. */
export type DenoUpgrade = (request: Request) => {
  readonly socket: DenoSocket
  readonly response: Response
}

/** The bounds of the polling interval, which doubles while output is buffered. */
const POLL_MS_MIN = 1
const POLL_MS_MAX = 100

const OPEN = 1

const decoder = new TextDecoder()

/** The WebSockets of one server. */
export class DenoSockets {
  /** Maps each socket to a promise that resolves when it closes. */
  readonly #sockets = new Map<DenoSocket, Promise<void>>()
  readonly #upgrade: DenoUpgrade

  constructor(upgrade: DenoUpgrade) {
    this.#upgrade = upgrade
  }

  /** Upgrades the request's connection. Returns null if the handshake is invalid. */
  upgrade(request: Request, handler: SocketHandler): Response | null {
    let upgraded: ReturnType<DenoUpgrade>
    try {
      upgraded = this.#upgrade(request)
    } catch {
      return null
    }
    const { socket, response } = upgraded
    socket.addEventListener('open', () => handler.opened(wrapSocket(socket)))
    socket.addEventListener('message', () => handler.received())
    const closed = new Promise<void>((resolve) => {
      // If the client disconnects early, Deno emits 'error' without 'close'.
      for (const end of ['close', 'error']) socket.addEventListener(end, () => resolve())
    })
    this.#sockets.set(
      socket,
      closed.then(() => {
        this.#sockets.delete(socket)
        handler.closed()
      }),
    )
    return response
  }

  /** Closes all sockets with GOING_AWAY and waits until they have closed. */
  async close(): Promise<void> {
    for (const socket of this.#sockets.keys()) socket.close(...GOING_AWAY)
    await Promise.all(this.#sockets.values())
  }
}

function wrapSocket(socket: DenoSocket): Socket {
  const poll = (onReady: () => void, delayMs: number): void => {
    setTimeout(() => {
      if (socket.readyState !== OPEN) return
      if (socket.bufferedAmount === 0) onReady()
      else poll(onReady, Math.min(2 * delayMs, POLL_MS_MAX))
    }, delayMs)
  }
  return {
    send: (text, onReady) => {
      socket.send(decoder.decode(text))
      poll(onReady, POLL_MS_MIN)
    },
    close: (code, reason) => socket.close(code, reason),
  }
}
