// The HTTP server on Node. node:http enforces the timeouts and the header and connection limits.
// @hono/node-server converts requests and responses, without replacing the global classes.
import { RequestError, getRequestListener } from '@hono/node-server'
import { createServer } from 'node:http'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Address } from '../../ports/network.ts'
import type { DirectRouter, SocketHandler, ServerHooks } from '../../ports/web-socket.ts'
import { listenError } from '../network-error.ts'
import { RUNTIME } from '../process/runtime.ts'
import type { Fetch, HttpLimits, HttpServer } from './limits.ts'
import { readNodeBody } from './node-body.ts'
import { DirectConnections, type DirectOptions } from './node-direct.ts'
import { NodeSockets, isWebSocketUpgrade } from './node-sockets.ts'
import { startStreaming } from './node-streaming.ts'

/** How often sockets are checked for headers and requests that take too long. */
const CHECK_MS = 1_000
/** How often a closing server checks for idle connections. */
const IDLE_CHECK_MS = 20

/** Serves `fetch` until `close`. */
export async function serveOnNode(
  fetch: Fetch,
  address: Address,
  limits: HttpLimits,
  route?: DirectRouter,
): Promise<HttpServer> {
  const http = createNodeServer(fetch, limits, route)
  return { host: address.host, port: await listen(http.server, address), close: http.close }
}

/** A server that does not listen yet. */
export interface NodeServer {
  readonly server: Server
  readonly connections: ReadonlySet<Socket>
  readonly close: () => Promise<void>
}

/** Creates the server. `certificateOf` returns a connection's verified client certificate. */
export function createNodeServer(
  fetch: Fetch,
  limits: HttpLimits,
  route: DirectRouter | undefined,
  certificateOf?: (socket: Socket) => Uint8Array | undefined,
): NodeServer {
  const listener = (hooks: ServerHooks): ReturnType<typeof getRequestListener> =>
    getRequestListener(
      (request, env) => {
        const { incoming, outgoing } = env as {
          incoming: IncomingMessage
          outgoing: ServerResponse
        }
        const remoteAddress = (): string | null => incoming.socket.remoteAddress ?? null
        const stream = (headers: Headers, handler: SocketHandler): Response =>
          startStreaming(outgoing, headers, handler)
        const whenSent = (done: () => void): void => void outgoing.once('close', done)
        const readBody = (length: number): Promise<Uint8Array> => readNodeBody(incoming, length)
        return fetch(request, {
          ...hooks,
          startStream: stream,
          whenSent,
          // Deno and Bun use this server for HTTPS. There the guard reads every body, to time it.
          readLargeBody: RUNTIME === 'node' ? readBody : undefined,
          remoteAddress,
          peerCertificate: certificateOf?.(incoming.socket),
        })
      },
      { overrideGlobalObjects: false, errorHandler: failureResponse },
    )
  const plain = listener({})
  const server = createServer(
    {
      maxHeaderSize: limits.headerBytesMax,
      headersTimeout: limits.headersMs,
      requestTimeout: limits.requestMs,
      keepAliveTimeout: limits.keepAliveMs,
      connectionsCheckingInterval: Math.min(CHECK_MS, limits.headersMs),
      shouldUpgradeCallback: isWebSocketUpgrade,
    },
    (incoming, outgoing) => void plain(incoming, outgoing),
  )
  const sockets = new NodeSockets(server, limits, (incoming, outgoing, hooks) => {
    void listener(hooks)(incoming, outgoing)
  })
  server.maxConnections = limits.connectionsMax
  server.timeout = limits.idleMs
  const direct = route && divert(server, { route, limits, certificateOf })
  const connections = new Set<Socket>()
  server.on('connection', (connection) => {
    connections.add(connection)
    connection.on('close', () => connections.delete(connection))
  })
  let closing: Promise<void> | null = null
  const end = (): Promise<void> => {
    direct?.close()
    return close(server, connections, sockets, limits)
  }
  return { server, connections, close: () => (closing ??= end()) }
}

/** Takes new connections before the listener of node:http sees them. */
function divert(server: Server, options: Omit<DirectOptions, 'handOver'>): DirectConnections {
  const listeners = server.listeners('connection')
  const handOver = (socket: Socket): void => {
    for (const listener of listeners) Reflect.apply(listener, server, [socket])
  }
  const direct = new DirectConnections({ ...options, handOver })
  server.removeAllListeners('connection').on('connection', (socket) => direct.accept(socket))
  return direct
}

/** A RequestError reports a URL or Host header that cannot be parsed. */
const failureResponse = (error: unknown): Response =>
  error instanceof RequestError
    ? new Response(`${error.message}\n`, { status: 400 })
    : new Response(null, { status: 500 })

function listen(server: Server, { host, port }: Address): Promise<number> {
  return new Promise((resolve, reject) => {
    server.once('error', (error) => reject(listenError(host, port, error)))
    server.listen({ host, port }, () => {
      server.removeAllListeners('error')
      const bound = server.address()
      resolve(typeof bound === 'object' && bound !== null ? bound.port : port)
    })
  })
}

function close(
  server: Server,
  connections: ReadonlySet<Socket>,
  sockets: NodeSockets,
  { graceMs }: HttpLimits,
): Promise<void> {
  sockets.close()
  const closeIdle = server.closeIdleConnections.bind(server)
  // Node treats a connection with unflushed output as idle and would truncate its response.
  server.closeIdleConnections = () => {
    if ([...connections].every(({ writableLength }) => writableLength === 0)) closeIdle()
  }
  return new Promise((resolve) => {
    const closeDone = (): void => {
      // Node does not count a connection as idle before its first request. Clients such as `fetch`
      // open some in advance.
      for (const connection of connections) if (connection.bytesRead === 0) connection.destroy()
      server.closeIdleConnections()
    }
    // Node closes idle connections only once, but busy connections become idle later.
    const idleCheck = setInterval(closeDone, IDLE_CHECK_MS)
    const timer = setTimeout(() => {
      for (const connection of connections) connection.destroy()
      sockets.destroy()
    }, graceMs)
    // A server that is fed by the TLS acceptor does not wait for its connections.
    const closed = [...connections].map((each) => new Promise((done) => each.once('close', done)))
    void Promise.all([new Promise((done) => server.close(done)), ...closed]).then(() => {
      clearInterval(idleCheck)
      clearTimeout(timer)
      resolve()
    })
  })
}
