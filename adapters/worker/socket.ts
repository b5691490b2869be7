// WebSockets in a Worker. The runtime buffers unsent data without reporting its size, so there is
// no backpressure. To bound memory, each socket closes after a fixed number of bytes. The client
// receives all of them and then reconnects with its last id.
import { GOING_AWAY } from '../../src/ports/web-socket.ts'
import type { SocketHandler } from '../../src/ports/web-socket.ts'

/** The subset of the Workers WebSocket API that this adapter uses. */
interface WorkerSocket extends EventTarget {
  accept(): void
  send(text: string): void
  close(code: number, reason: string): void
}

declare const WebSocketPair: new () => { readonly 0: WorkerSocket; readonly 1: WorkerSocket }

/** Bytes sent before the socket closes. This bounds the memory that one client can pin. */
const SENT_BYTES_MAX = 2 * 1024 * 1024

const decoder = new TextDecoder()

/** Returns a response that upgrades the request to a WebSocket driven by `user`. */
export function upgradeInWorker(user: SocketHandler): Response {
  const { 0: client, 1: server } = new WebSocketPair()
  let sentBytes = 0
  let isClosed = false
  const close = (code: number, reason: string): void => {
    if (!isClosed) server.close(code, reason)
    isClosed = true
  }
  server.accept()
  server.addEventListener('message', () => user.received())
  const closed = new Promise((resolve) => {
    for (const end of ['close', 'error']) server.addEventListener(end, resolve)
  })
  void closed.then(() => user.closed())
  user.opened({
    send: (text, taken) => {
      // Unlike other runtimes, Workers throw on a send after close.
      if (isClosed) return
      server.send(decoder.decode(text))
      sentBytes += text.length
      if (sentBytes < SENT_BYTES_MAX) queueMicrotask(taken)
      else close(...GOING_AWAY)
    },
    close,
  })
  const init = { status: 101, webSocket: client }
  return new Response(null, init)
}
