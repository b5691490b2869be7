// The client side of TLS. It always verifies the server's certificate and host name. A failure that
// a retry cannot fix is `refused`, and its message names the remedy.
import { isIP } from 'node:net'
import * as tls from 'node:tls'
import { OperatingError, UsageError } from '../../base/errors.ts'
import type { ClientTls, Network } from '../../ports/network.ts'
import { errnoOf } from '../disk-error.ts'
import { connectError } from '../network-error.ts'
import { openStream, whenConnected } from '../sockets/node-socket.ts'

/** Returns a `connect` that uses TLS. Throws UsageError if the credentials are unusable. */
export function tlsConnector(credentials: ClientTls): Network['connect'] {
  try {
    tls.createSecureContext(credentials)
  } catch (cause) {
    throw new UsageError(`Cannot use the client certificate and its key: ${errnoOf(cause)}`)
  }
  return ({ host, port }, open, signal) => {
    const socket = tls.connect({
      ...{ ...credentials, host, port, minVersion: 'TLSv1.2', rejectUnauthorized: true },
      ...(isIP(host) === 0 && { servername: host }),
    })
    const failure = (error: unknown): OperatingError => {
      const plain = connectError(host, port, error)
      if (!/CERT|SSL|TLS|SIGNATURE|ISSUER/.test(errnoOf(error))) return plain
      return new OperatingError('refused', plain.message, error)
    }
    const wait = { event: 'secureConnect', signal, failure }
    return whenConnected(socket, wait, () => openStream(socket, open))
  }
}
