// The HTTP server on Bun.serve. Bun has a single idle timeout, in whole seconds up to 255. It
// closes the connection without a response if a body exceeds its limit. That limit is therefore set
// above the guard's, so that the guard can respond with 413.
import { assert } from '../../base/assert.ts'
import type { Address } from '../../ports/network.ts'
import type { SocketHandler } from '../../ports/web-socket.ts'
import { listenError } from '../network-error.ts'
import { BunSockets } from './bun-sockets.ts'
import type { BunSocketHandler } from './bun-sockets.ts'
import { waitAtMost } from './limits.ts'
import type { Fetch, HttpLimits, HttpServer } from './limits.ts'

/** The subset of the Bun global used here. */
interface Bun {
  serve(options: {
    readonly hostname: string
    readonly port: number
    readonly idleTimeout: number
    readonly maxRequestBodySize: number
    readonly development: boolean
    readonly reusePort: boolean
    readonly websocket: BunSocketHandler
    /** Resolves to undefined if the connection was upgraded to a WebSocket. */
    fetch(request: Request, server: BunServer): Promise<Response | undefined>
    error(): Response
  }): BunServer
}

interface BunServer {
  readonly port: number
  requestIP(request: Request): { readonly address: string } | null
  upgrade(request: Request, options: { readonly data: SocketHandler }): boolean
  stop(closeConnections: boolean): Promise<void>
}

const IDLE_SECONDS_MAX = 255

/** Serves `fetch` until `close`. */
export function serveOnBun(fetch: Fetch, address: Address, limits: HttpLimits): HttpServer {
  const runtime = (globalThis as { Bun?: Bun }).Bun
  assert(runtime !== undefined, 'Bun.serve is used in Bun only')
  // Bun.serve has no option for this limit, and takes the one of the process.
  const http: { maxHeaderSize: number } = process.getBuiltinModule('node:http')
  http.maxHeaderSize = Math.max(http.maxHeaderSize, limits.headerBytesMax)
  const idleSeconds = Math.ceil(Math.max(limits.idleMs, limits.keepAliveMs) / 1000)
  const sockets = new BunSockets(limits.idleMs)
  const handle = async (request: Request, bunServer: BunServer): Promise<Response | undefined> => {
    let isUpgraded = false
    const upgrade = (handler: SocketHandler): Response | null => {
      isUpgraded = bunServer.upgrade(request, { data: handler })
      return isUpgraded ? new Response() : null
    }
    const remoteAddress = (): string | null => bunServer.requestIP(request)?.address ?? null
    const response = await fetch(request, { remoteAddress, upgrade })
    return isUpgraded ? undefined : response
  }
  let server: BunServer
  try {
    server = runtime.serve({
      hostname: address.host,
      port: address.port,
      idleTimeout: Math.min(idleSeconds, IDLE_SECONDS_MAX),
      maxRequestBodySize: 2 * limits.bodyBytesMax,
      development: false,
      // In production mode Bun reuses ports by default, so two brokers would split the clients.
      reusePort: false,
      websocket: sockets.handler,
      fetch: handle,
      error: () => new Response(null, { status: 500 }),
    })
  } catch (error) {
    throw listenError(address.host, address.port, error)
  }
  const { port } = server
  let closing: Promise<void> | null = null
  return { host: address.host, port, close: () => (closing ??= close(server, sockets, limits)) }
}

async function close(
  server: BunServer,
  sockets: BunSockets,
  { graceMs }: HttpLimits,
): Promise<void> {
  sockets.close()
  await waitAtMost(server.stop(false), graceMs)
  await server.stop(true)
}
