// The client side of TLS. It always verifies the server's certificate and host name. A failure that
// a retry cannot fix is `refused`, and its message names the remedy.
import { isIP } from 'node:net'
import * as tls from 'node:tls'
import { OperatingError, UsageError } from '../../base/errors.ts'
import type { ClientTls, Network } from '../../ports/network.ts'
import { errnoOf } from '../disk-error.ts'
import { connectError } from '../network-error.ts'
import { openTls, whenConnected } from '../sockets/node-socket.ts'
import { clientFault } from './faults.ts'

/** Returns a `connect` that uses TLS. Throws UsageError if the credentials are unusable. */
export function tlsConnector(credentials: ClientTls): Network['connect'] {
  try {
    tls.createSecureContext(credentials)
  } catch (cause) {
    throw new UsageError(`Cannot use the client certificate and its key: ${errnoOf(cause)}`)
  }
  return connectorOf(() => ({ ...credentials, minVersion: 'TLSv1.2' }))
}

/** Returns a `connect` that calls `context` for each connection. `advice` replaces all remedies. */
export function connectorOf(
  context: () => tls.SecureContextOptions,
  advice?: string,
): Network['connect'] {
  return async ({ host, port }, open, signal) => {
    const socket = tls.connect({
      ...{ ...context(), host, port, rejectUnauthorized: true },
      ...(isIP(host) === 0 && { servername: host }),
    })
    const failure = (error: unknown): OperatingError => {
      const plain = connectError(host, port, error)
      const fault = clientFault(error)
      if (fault === undefined) return plain
      return new OperatingError('refused', `${plain.message}; ${advice ?? fault}`, error)
    }
    const wait = { event: 'secureConnect', signal, failure }
    return whenConnected(socket, wait, () => openTls(socket, open))
  }
}
