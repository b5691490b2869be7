// Implements the Network port with mutual TLS 1.3, for the internal listener. Both sides present a
// certificate that the configured CA has signed, and the dialer also checks the host name. A
// connection reaches its handler only after that.
import { X509Certificate, createPrivateKey } from 'node:crypto'
import type { Socket } from 'node:net'
import * as tls from 'node:tls'
import { OperatingError, UsageError, asError } from '../../base/errors.ts'
import type { Accept, Network } from '../../ports/network.ts'
import { errnoOf } from '../disk-error.ts'
import { addressText, connectError } from '../network-error.ts'
import { bindServer, openStream, whenConnected } from './node-socket.ts'

const HANDSHAKE_MS = 3000
/** The limit on inbound handshakes. A new one evicts the oldest. */
const HANDSHAKES_MAX = 256
const ADVICE =
  'give every broker internal.tls files from the same CA, with its internal host in the certificate'

/** PEM texts. */
export type TlsCredentials = Readonly<Record<'cert' | 'key' | 'ca', string>>

/** Reports an inbound connection that failed the TLS handshake. */
export type OnRejected = (from: string, reason: string) => void

/** Creates the network. Throws UsageError if the credentials are unusable. */
export function createTlsNetwork(credentials: TlsCredentials, onRejected: OnRejected): Network {
  checkCredentials(credentials)
  const options = { ...credentials, minVersion: 'TLSv1.3', rejectUnauthorized: true } as const
  return {
    listen: async (address, accept) => {
      const server = tls.createServer({ ...options, requestCert: true })
      const dropHandshakes = acceptVerified(server, accept, onRejected)
      const listener = await bindServer(server, address)
      return { ...listener, close: () => listener.close().finally(dropHandshakes) }
    },
    connect: async ({ host, port }, open, signal) => {
      const socket = tls.connect({ ...options, host, port })
      const failure = (error: unknown): OperatingError => {
        const plain = connectError(host, port, error)
        if (!/CERT|SSL|TLS|SIGNATURE|ISSUER/.test(errnoOf(error))) return plain
        return new OperatingError('refused', `${plain.message}; ${ADVICE}`, error)
      }
      const wait = { event: 'secureConnect', signal, failure }
      return whenConnected(socket, wait, () => openStream(socket, open))
    },
  }
}

/** Passes verified connections to `accept`. Returns a function that drops the unverified ones. */
function acceptVerified(server: tls.Server, accept: Accept, onRejected: OnRejected): () => void {
  /** By remote address, because a TLS socket has no public reference to its TCP socket. */
  const pending = new Map<string, { socket: Socket; timer: ReturnType<typeof setTimeout> }>()
  const nameOf = (socket: Socket): string => addressText(socket.remoteAddress, socket.remotePort)
  const take = (name: string): Socket | undefined => {
    const entry = pending.get(name)
    pending.delete(name)
    clearTimeout(entry?.timer)
    return entry?.socket
  }
  const reject = (socket: tls.TLSSocket, why: string): void => {
    onRejected(nameOf(socket), `its TLS handshake failed (${why}); ${ADVICE}`)
    socket.destroy()
  }
  server.on('connection', (socket: Socket) => {
    const name = nameOf(socket)
    const [oldest = name] = pending.keys()
    take(name)?.destroy()
    if (pending.size >= HANDSHAKES_MAX) take(oldest)?.destroy()
    pending.set(name, { socket, timer: setTimeout(() => take(name)?.destroy(), HANDSHAKE_MS) })
  })
  server.on('tlsClientError', (error, socket) => {
    const unverified: unknown = socket.authorizationError
    reject(socket, typeof unverified === 'string' ? unverified : errnoOf(error))
  })
  server.on('secureConnection', (socket) => {
    take(nameOf(socket))
    // Do not rely on every runtime to enforce `requestCert` and `rejectUnauthorized`.
    const certificate = socket.getPeerCertificate() as { readonly raw?: unknown } | null
    if (socket.authorized && certificate?.raw !== undefined) openStream(socket, accept)
    else reject(socket, 'no valid certificate')
  })
  return () => {
    for (const name of pending.keys()) take(name)?.destroy()
  }
}

function checkCredentials(credentials: TlsCredentials): void {
  const parse = <T>(part: keyof TlsCredentials, read: (pem: string) => T): T => {
    try {
      return read(credentials[part])
    } catch (error) {
      const wanted = part === 'key' ? 'an unencrypted PEM private key' : 'a PEM certificate'
      throw new UsageError(
        `internal.tls.${part}.file must hold ${wanted}: ${asError(error).message}`,
      )
    }
  }
  parse('ca', (pem) => new X509Certificate(pem))
  const certificate = parse('cert', (pem) => new X509Certificate(pem))
  if (!certificate.checkPrivateKey(parse('key', createPrivateKey))) {
    throw new UsageError('internal.tls.key.file must hold the key of internal.tls.cert.file')
  }
}
