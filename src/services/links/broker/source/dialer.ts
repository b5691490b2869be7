// Sets up a link's connections to the brokers of its source: their limits and their errors. An
// error is `retry` if the broker is unreachable, and `refused` if it rejects the link.
import { OperatingError } from '../../../../base/errors.ts'
import { MiB } from '../../../../base/units.ts'
import type { BrokerPorts } from '../../../../broker/options.ts'
import { CONSISTENCY_LEVEL } from '../../../../cluster/decide/features.ts'
import type { Dialer, Failure, Limits } from '../../../../kafka-connection/dialer.ts'
import { authenticate, type Refusal } from '../../../../kafka-connection/sasl.ts'
import { ConnectError, type Address } from '../../../../ports/network.ts'
import type { Login } from '../../../../security/sasl/client.ts'

const LIMITS: Limits = {
  connectMs: 5000,
  responseMs: 15_000,
  timesSilence: true,
  frameBytesMax: 256 * MiB,
  // The transport then reads any fetch straight into its buffer.
  preallocateBytesMax: 256 * MiB,
  sessionShare: 0.7,
}

/** Returns the means to reach a source. Fetchers pace themselves, so no request is held back. */
export function dialerOf(
  ports: Pick<BrokerPorts, 'network' | 'clock' | 'crypto' | 'hashing'>,
  linkName: string,
  login: Login | undefined,
): Dialer {
  return {
    clock: ports.clock,
    clientId: `stratalog-link-${linkName}`,
    limits: LIMITS,
    ownLevelMin: CONSISTENCY_LEVEL,
    holdsRequests: false,
    connect: (address, handler, signal) => ports.network.connect(address, () => handler, signal),
    logIn:
      login &&
      ((call, address) =>
        authenticate(call, login, ports, (refusal) =>
          errorOf('refused', address, refusalText(refusal, login)),
        )),
    explain: (failure, address) =>
      errorOf(failure.kind === 'unserved' ? 'refused' : 'retry', address, textOf(failure, login)),
  }
}

const errorOf = (kind: 'retry' | 'refused', { host, port }: Address, reason: string): Error =>
  new OperatingError(kind, `Cannot use the broker at ${host}:${port}: ${reason}`)

function refusalText(refusal: Refusal, { mechanism }: Login): string {
  if (!('mechanisms' in refusal)) return "it rejects the link's credentials"
  return `it takes ${refusal.mechanisms.join(' or ') || 'no login'}, not ${mechanism}`
}

function textOf(failure: Failure, login: Login | undefined): string {
  switch (failure.kind) {
    case 'unreachable':
      return failure.cause instanceof ConnectError ? failure.cause.reason : failure.cause.message
    case 'silent':
      return 'it does not respond'
    case 'disconnected': {
      const hints = ['; check its TLS settings', login ? '' : '; it may need a login']
      const reason = failure.cause?.message ?? 'it closed the connection'
      return reason + (hints[failure.responses] ?? '')
    }
    case 'foreign':
      return "it does not speak Kafka's protocol in plaintext; check the port and TLS"
    case 'malformed': {
      const { api, cause } = failure
      return `its ${api.name} response is not that of Kafka 2.4 or later: ${cause.message}`
    }
    case 'unserved':
      return `it does not serve ${failure.api.name}`
    case 'closed':
      return failure.reason ?? 'the link has changed'
  }
}
