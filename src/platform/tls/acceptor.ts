// Performs the server's TLS handshakes, for Kafka, HTTP and internal listeners alike. A socket
// reaches its protocol only after the handshake has succeeded and the client's certificate is
// verified.
//
// Pending handshakes have a deadline and a limit. At the limit, the address with the most pending
// handshakes loses its oldest, so one address cannot lock out the others.
import * as net from 'node:net'
import * as tls from 'node:tls'
import { FairSet } from '../../base/collections/fair-set.ts'
import type { Address, Listener } from '../../ports/network.ts'
import type { RejectionReporter } from '../../ports/tls.ts'
import { RUNTIME } from '../process/runtime.ts'
import { bindServer } from '../sockets/node-socket.ts'
import { sendAlerts } from './alert.ts'
import type { TlsEndpoint } from './certificates.ts'
import { isHangUp, isPlaintext, serverFault } from './faults.ts'

const HANDSHAKE_MS = 10_000
/** The first byte of a TLS handshake record. */
const HANDSHAKE_RECORD = 0x16

/** The protocol above TLS. */
export interface TlsService {
  readonly handshakesMax: number
  /** The remedy to log for a client that does not use TLS. */
  readonly plaintextAdvice: string
  /** The text that such a client receives. */
  readonly plaintextResponse?: string
  /** Replaces the endpoint's reporter. */
  readonly reporter?: RejectionReporter
  /** Decides on a client's IP address before the handshake. */
  readonly admits?: ((host: string) => boolean) | undefined
  /** Takes over a socket. `certificate` is the client's verified certificate in DER. */
  secured(socket: tls.TLSSocket, certificate: Uint8Array | undefined): void
}

interface Pending {
  readonly socket: net.Socket
  readonly name: string
  readonly host: string
  readonly timer: ReturnType<typeof setTimeout>
}

const nameOf = (socket: net.Socket): string =>
  `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress}`

const ignore = (): void => undefined

/** Node's server does not pass `allowPartialTrustChain` on to its context. */
function trustPartialChains(server: object): void {
  interface Shared {
    readonly context?: { setAllowPartialTrustChain?(): void }
  }
  const { _sharedCreds: shared } = server as { readonly _sharedCreds?: Shared }
  shared?.context?.setAllowPartialTrustChain?.()
}

/** Listens for TLS clients. Closing drops pending handshakes. Throws like `Network.listen`. */
export async function listenTls(
  address: Address,
  endpoint: TlsEndpoint,
  service: TlsService,
): Promise<Listener> {
  const acceptor = new Acceptor(endpoint, service)
  const server = net.createServer({ noDelay: true }, (socket) => acceptor.accept(socket))
  const listener = await bindServer(server, address)
  return { ...listener, close: () => listener.close().finally(() => acceptor.close()) }
}

class Acceptor {
  readonly #endpoint: TlsEndpoint
  readonly #service: TlsService
  /** By addresses, because a TLS socket has no public reference to its TCP socket. */
  readonly #pending = new Map<string, Pending>()
  readonly #bySocket = new WeakMap<net.Socket, Pending>()
  readonly #byHost = new FairSet<Pending>()
  readonly #servers = new WeakMap<TlsEndpoint['current'], tls.Server>()

  constructor(endpoint: TlsEndpoint, service: TlsService) {
    this.#endpoint = endpoint
    this.#service = service
  }

  get #plaintextReason(): string {
    return `The client does not use TLS: ${this.#service.plaintextAdvice}`
  }

  accept(socket: net.Socket): void {
    socket.on('error', ignore)
    const host = socket.remoteAddress
    const name = nameOf(socket)
    if (host === undefined || this.#pending.has(name)) return void socket.destroy()
    if (this.#service.admits?.(host) === false) return void socket.destroy()
    if (this.#pending.size >= this.#service.handshakesMax) this.#evict()
    const late = 'The client did not complete the TLS handshake in time: check its network'
    const { handshakeMs = HANDSHAKE_MS } = this.#endpoint.options
    const timer = setTimeout(() => this.#reject(pending, late), handshakeMs)
    const pending: Pending = { socket, name, host, timer }
    this.#pending.set(name, pending)
    this.#bySocket.set(socket, pending)
    this.#byHost.add(pending, host)
    socket.once('close', () => this.#forget(pending))
    // Node sizes a connection's TLS buffer by its first input. Peeking would shrink later reads.
    if (RUNTIME === 'node' && this.#service.plaintextResponse === undefined) {
      this.#server().emit('connection', socket)
    } else socket.once('data', (bytes: Uint8Array) => this.#peek(pending, bytes))
  }

  close(): void {
    for (const pending of this.#pending.values()) this.#reject(pending, null)
  }

  #peek(pending: Pending, bytes: Uint8Array): void {
    const { socket } = pending
    if (bytes[0] !== HANDSHAKE_RECORD) {
      const { plaintextResponse } = this.#service
      if (plaintextResponse !== undefined) socket.write(plaintextResponse)
      return this.#reject(pending, this.#plaintextReason)
    }
    socket.pause()
    socket.unshift(bytes)
    this.#server().emit('connection', socket)
  }

  /** Returns the server for the current certificates. It only performs handshakes. */
  #server(): tls.Server {
    const { current, options } = this.#endpoint
    const cached = this.#servers.get(current)
    if (cached !== undefined) return cached
    const server = tls.createServer({
      ...current.context,
      requestCert: options.clients !== undefined,
      rejectUnauthorized: options.clients?.isRequired === true,
    })
    if (RUNTIME === 'node' && options.clients !== undefined) {
      trustPartialChains(server)
      sendAlerts(server, (socket) => this.#pending.get(nameOf(socket))?.socket)
    }
    server.on('secureConnection', (socket) => this.#verify(socket, current))
    server.on('tlsClientError', (error, socket) => {
      const unverified: unknown = socket.authorizationError
      this.#fail(socket, unverified ?? error)
    })
    this.#servers.set(current, server)
    return server
  }

  /** Does not rely on the runtime to enforce `requestCert` and `rejectUnauthorized`. */
  #verify(socket: tls.TLSSocket, { trusted }: TlsEndpoint['current']): void {
    socket.on('error', () => socket.destroy())
    const { clients } = this.#endpoint.options
    const peer = clients && (socket.getPeerCertificate() as { readonly raw?: Uint8Array } | null)
    const certificate = peer?.raw
    if (certificate === undefined && clients?.isRequired === true) {
      return this.#fail(socket, 'NO_CERTIFICATE')
    }
    if (certificate !== undefined && !socket.authorized) {
      return this.#fail(socket, socket.authorizationError)
    }
    const pending = this.#pending.get(nameOf(socket))
    if (pending === undefined) return void socket.destroy()
    if (certificate !== undefined && !this.#endpoint.peers.admit(socket, certificate, trusted)) {
      return this.#fail(socket, 'CERT_UNTRUSTED')
    }
    this.#forget(pending)
    this.#bySocket.delete(pending.socket)
    this.#service.secured(socket, certificate)
  }

  #fail(socket: tls.TLSSocket & { readonly _parent?: net.Socket }, error: unknown): void {
    // A closed socket has lost its addresses. The undocumented parent still leads to them.
    const pending =
      this.#pending.get(nameOf(socket)) ?? this.#bySocket.get(socket._parent ?? socket)
    socket.on('error', ignore).destroy()
    if (pending === undefined) return
    const reason = isPlaintext(error) ? this.#plaintextReason : serverFault(error)
    // A health check connects and sends nothing.
    this.#reject(
      pending,
      pending.socket.bytesRead === 0 ? null : reason,
      isHangUp(error) ? 'info' : 'warn',
    )
  }

  #evict(): void {
    const oldest = this.#byHost.victim
    const reason = 'Too many TLS handshakes are pending: limit the connection rate of this address'
    if (oldest !== undefined) this.#reject(oldest, reason)
  }

  /** Closes the connection, and reports it at most once. */
  #reject(pending: Pending, reason: string | null, level: 'info' | 'warn' = 'warn'): void {
    const { options } = this.#endpoint
    const { reporter = this.#endpoint.reporter } = this.#service
    this.#forget(pending)
    if (this.#bySocket.delete(pending.socket) && reason !== null) {
      const from = { listener: options.listener, host: pending.host }
      reporter.rejected(from, reason, level)
    }
    pending.socket.destroy()
  }

  #forget(pending: Pending): void {
    if (!this.#byHost.delete(pending)) return
    this.#pending.delete(pending.name)
    clearTimeout(pending.timer)
  }
}
