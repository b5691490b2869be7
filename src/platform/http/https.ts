// HTTPS on all runtimes: the shared TLS acceptor feeds node:http. Bun.serve and Deno.serve can
// neither replace a certificate nor report a client's, so they serve only plain HTTP.
import type { Socket } from 'node:net'
import type { Address } from '../../ports/network.ts'
import type { DirectRouter } from '../../ports/web-socket.ts'
import { RUNTIME } from '../process/runtime.ts'
import { listenTls } from '../tls/acceptor.ts'
import type { TlsEndpoint } from '../tls/certificates.ts'
import type { Fetch, HttpLimits, HttpServer } from './limits.ts'
import { createNodeServer } from './node.ts'

const ADVICE = 'This port serves HTTPS: use https://\n'
const PLAINTEXT_RESPONSE =
  'HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n' +
  `Content-Length: ${ADVICE.length}\r\n\r\n${ADVICE}`

/** Serves `fetch` over TLS until `close`. */
export async function serveHttps(
  fetch: Fetch,
  address: Address,
  limits: HttpLimits,
  endpoint: TlsEndpoint,
  route?: DirectRouter,
): Promise<HttpServer> {
  const certificates = new WeakMap<Socket, Uint8Array | undefined>()
  const http = createNodeServer(fetch, limits, route, (socket) => certificates.get(socket))
  const listener = await listenTls(address, endpoint, {
    handshakesMax: limits.handshakesMax,
    plaintextAdvice: 'change its URL to https://',
    plaintextResponse: PLAINTEXT_RESPONSE,
    secured: (socket, certificate) => {
      certificates.set(socket, certificate)
      // Bun's node:http has no timeouts for a connection that it did not accept.
      if (RUNTIME === 'bun') socket.setTimeout(limits.idleMs, () => socket.destroy())
      if (http.connections.size < limits.connectionsMax) http.server.emit('connection', socket)
      else socket.destroy()
    },
  })
  // Deno closes the connection after each response of a server that does not listen.
  Object.defineProperty(http.server, 'listening', { value: true, writable: true })
  // This event starts the timeouts for headers and requests.
  http.server.emit('listening')
  return { ...listener, close: () => listener.close().then(http.close) }
}
