// The HTTP server on Deno.serve. Deno has no timeout options, so the guard times request bodies.
// Its graceful shutdown cannot be interrupted, so this file drains requests itself.
import { assert } from '../../base/assert.ts'
import type { Address } from '../../ports/network.ts'
import type { SocketHandler } from '../../ports/web-socket.ts'
import { listenError } from '../network-error.ts'
import { DenoSockets } from './deno-sockets.ts'
import type { DenoUpgrade } from './deno-sockets.ts'
import { waitAtMost } from './limits.ts'
import type { Fetch, HttpLimits, HttpServer } from './limits.ts'

/** The subset of the Deno global used here. */
interface Deno {
  serve(
    options: {
      readonly hostname: string
      readonly port: number
      readonly signal: AbortSignal
      onListen(): void
      onError(): Response
    },
    handler: (request: Request, info: DenoInfo) => Response | Promise<Response>,
  ): DenoServer
  readonly upgradeWebSocket: DenoUpgrade
}

interface DenoInfo {
  readonly remoteAddr: { readonly hostname?: string }
  /** Settles when the response has been delivered or has failed. */
  readonly completed: Promise<void>
}

interface DenoServer {
  readonly addr: { readonly port: number }
  readonly finished: Promise<void>
}

/** Serves `fetch` until `close`. */
export function serveOnDeno(fetch: Fetch, address: Address, limits: HttpLimits): HttpServer {
  const runtime = (globalThis as { Deno?: Deno }).Deno
  assert(runtime !== undefined, 'Deno.serve is used in Deno only')
  const abort = new AbortController()
  const inFlight = new Set<Promise<void>>()
  let draining = false
  const sockets = new DenoSockets(runtime.upgradeWebSocket)
  const handle = async (request: Request, info: DenoInfo): Promise<Response> => {
    if (draining) return new Response(null, { status: 503, headers: { connection: 'close' } })
    const delivered: Promise<void> = info.completed.then(
      () => void inFlight.delete(delivered),
      () => void inFlight.delete(delivered),
    )
    inFlight.add(delivered)
    let upgraded: Response | null = null
    const upgrade = (handler: SocketHandler): Response | null =>
      (upgraded = sockets.upgrade(request, handler)) && new Response()
    const remoteAddress = (): string | null => info.remoteAddr.hostname ?? null
    const response = await fetch(request, { remoteAddress, upgrade })
    // Deno requires its own upgrade response, unmodified.
    return upgraded ?? response
  }
  let server: DenoServer
  try {
    server = runtime.serve(
      {
        hostname: address.host,
        port: address.port,
        signal: abort.signal,
        onListen: () => undefined,
        onError: () => new Response(null, { status: 500 }),
      },
      handle,
    )
  } catch (error) {
    throw listenError(address.host, address.port, error)
  }
  const { port } = server.addr
  const close = async (): Promise<void> => {
    draining = true
    await waitAtMost(Promise.all([sockets.close(), ...inFlight]), limits.graceMs)
    abort.abort()
    await server.finished
  }
  let closing: Promise<void> | null = null
  return { host: address.host, port, close: () => (closing ??= close()) }
}
