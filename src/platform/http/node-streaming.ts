// Streaming HTTP responses on Node, optimised for fan-out. A message is chunk-encoded once (RFC
// 9112 section 7.1) and written directly to each client's socket. A ReadableStream through
// node:http would cost several promises and a four-part write per client.
import type { ServerResponse } from 'node:http'
import type { SocketHandler } from '../../ports/web-socket.ts'

const encoder = new TextEncoder()

/** Caches the last message's encoding, because the next client usually gets the same message. */
let last: { readonly text: Uint8Array; readonly chunk: Uint8Array } | null = null

function encodeChunk(text: Uint8Array): Uint8Array {
  if (last?.text === text) return last.chunk
  const head = encoder.encode(`${text.length.toString(16)}\r\n`)
  const chunk = new Uint8Array(head.length + text.length + 2)
  chunk.set(head)
  chunk.set(text, head.length)
  chunk.set([13, 10], head.length + text.length)
  last = { text, chunk }
  return chunk
}

/** Sends status 200 with `headers`, then passes `handler` a Socket that writes the body. */
export function startStreaming(
  outgoing: ServerResponse,
  headers: Headers,
  handler: SocketHandler,
): Response {
  // The client has already disconnected, so no 'close' event will follow.
  if (outgoing.destroyed) {
    handler.closed()
    return new Response(null)
  }
  outgoing.writeHead(200, [...headers].flat())
  outgoing.flushHeaders()
  // Stop @hono/node-server from sending the dummy Response returned below.
  const end = outgoing.end.bind(outgoing)
  outgoing.writeHead = outgoing.end = () => outgoing
  let isClosed = false
  outgoing.on('close', () => {
    isClosed = true
    handler.closed()
  })
  handler.opened({
    send: (text, onReady) => {
      const { socket } = outgoing
      // Pipelined responses have no socket yet, and HTTP/1.0 has no chunks. Both use node:http.
      const isPlain = socket === null || !outgoing.chunkedEncoding
      const hasRoom = isPlain ? outgoing.write(text) : socket.write(encodeChunk(text))
      if (hasRoom) queueMicrotask(onReady)
      else (isPlain ? outgoing : socket).once('drain', onReady)
    },
    close: () => {
      if (!isClosed) end()
    },
  })
  return new Response(null)
}
