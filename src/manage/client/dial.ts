// Opens a TCP or TLS socket to a broker, and explains why that failed. The broker's certificate and
// host name are always verified.
import { connect, isIP } from 'node:net'
import type { Socket } from 'node:net'
import { OperatingError } from '../../base/errors.ts'
import type { Stream } from '../../kafka-connection/dialer.ts'
import { addressText, type Address, type ConnectionHandler } from '../../ports/network.ts'

/** TLS material in PEM. Without `ca`, the runtime's public CAs are trusted. */
export interface ClientTls {
  readonly ca?: string
  readonly cert?: string
  readonly key?: string
}

/** Connects, or throws OperatingError `retry`. `closed` destroys the socket at any time. */
export async function dial(
  address: Address,
  tls: ClientTls | undefined,
  closed: AbortSignal,
): Promise<Socket> {
  const { host, port } = address
  const name = isIP(host) === 0 ? { servername: host } : {}
  if (tls && 'deno' in process.versions)
    (await import('../../../adapters/tls/deno-guard.ts')).guardDenoTls()
  const socket =
    tls === undefined
      ? connect({ host, port })
      : (await import('node:tls')).connect({
          host,
          port,
          ...name,
          ...tls,
          rejectUnauthorized: true,
        })
  return new Promise((resolve, reject) => {
    const fail = (cause: Error): void => {
      socket.destroy()
      reject(unreachable(address, (tls && tlsReason(cause, host)) ?? reason(cause), cause))
    }
    const abort = (): void => void socket.destroy(new Error('the client is closed'))
    closed.addEventListener('abort', abort)
    socket.once('close', () => closed.removeEventListener('abort', abort))
    socket.once('error', fail)
    socket.setNoDelay(true)
    socket.once(tls === undefined ? 'connect' : 'secureConnect', () => {
      socket.off('error', fail)
      resolve(socket)
    })
    if (closed.aborted) abort()
  })
}

/** Returns the error of a failed attempt to connect. */
export const unreachable = (address: Address, why: string, cause?: Error): OperatingError =>
  new OperatingError('retry', `Cannot reach a broker at ${addressText(address)}: ${why}`, cause)

/** Passes the events of a connected socket to `handler`, and returns the side that sends. */
export function streamOf(socket: Socket, handler: ConnectionHandler): Stream {
  socket.on('data', (chunk: Uint8Array) => handler.onBytes(chunk))
  socket.on('error', (error) => handler.onClose(error))
  socket.on('close', () => handler.onClose(undefined))
  return {
    write: ([bytes], written) => {
      const done = (error?: Error | null): void => {
        if (error) handler.onClose(error)
        written?.()
      }
      socket.write(bytes, written && done)
    },
    destroy: () => void socket.destroy(),
  }
}

/** Prefers the error code, because Node's message is uninformative when several addresses fail. */
function reason({ code, message }: NodeJS.ErrnoException): string {
  return code === 'ECONNREFUSED' ? 'connection refused; is it running?' : (code ?? message)
}

function tlsReason({ code = '' }: NodeJS.ErrnoException, host: string): string | undefined {
  const clock = `this machine's clock (${new Date().toISOString()})`
  if (code === 'CERT_HAS_EXPIRED') {
    return `its certificate has expired; run 'stratalog secure renew', or correct ${clock}`
  }
  if (code === 'CERT_NOT_YET_VALID') return `its certificate is not valid yet; check ${clock}`
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    return `its certificate does not name ${host}; connect to a host name that it lists`
  }
  if (/SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY)|CERT_SIGNATURE/.test(code)) {
    return "its certificate is from an unknown CA; pass the cluster's ca.crt as --tls-ca"
  }
  if (/ECONNRESET|EPIPE|WRONG_VERSION|PACKET_LENGTH/.test(code)) {
    return 'it ended the TLS handshake; if the listener is plaintext, omit the --tls options'
  }
  return undefined
}
