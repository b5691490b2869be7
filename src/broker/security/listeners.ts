// Applies a listener's security protocol. It selects the transport and gives each new connection
// its identity, or the SASL session that will establish one.
import { OperatingError } from '../../base/errors.ts'
import { MiB } from '../../base/units.ts'
import type { SecurityProtocol } from '../../config/security/listeners.ts'
import { listenerSecurity } from '../../config/security/listeners.ts'
import type { SettingReader } from '../../config/security/table.ts'
import { REFUSED, type Network } from '../../ports/network.ts'
import type { RejectionReporter } from '../../ports/tls.ts'
import type { Audit } from '../../security/audit/audit-event.ts'
import type { Identity } from '../../security/identity.ts'
import { anonymousIdentity } from '../../security/identity.ts'
import { certificateIdentity } from '../../security/tls/certificate-identity.ts'
import type { PrincipalMapper } from '../../security/tls/principal-rules.ts'
import { principalMapper } from '../../security/tls/principal-rules.ts'
import { RejectionLog } from '../../security/tls/rejection-log.ts'
import type { ListenerPolicy, Rejection, SaslExchange } from '../kafka/connection-host.ts'
import { FrameMemory } from '../kafka/frame-memory.ts'
import type { BrokerPorts } from '../options.ts'
import type { Sessions } from './sessions.ts'

/** Frame memory of all unauthenticated connections. Authenticated ones have their own. */
const UNAUTHENTICATED_BYTES = 4 * MiB

/** Creates the SASL session of a new connection. */
export interface SaslSessions {
  session(from: Pick<Identity, 'listener' | 'host'>): SaslExchange
}

/** Turns an IPv4-mapped address into IPv4, as Java does. */
const unmapped = (host: string): string => host.replace(/^::ffff:(?=\d+\.)/i, '')

/** Returns the IP address of `host:port`. */
const hostOf = (peer: string): string => unmapped(peer.replaceAll(/^\[|\]?:\d+$/g, ''))

function reasonOf(why: Rejection, protocol: SecurityProtocol): string {
  const remedy = `set its security.protocol to ${protocol}`
  switch (why) {
    case 'unexpected-tls':
      return `The client began a TLS handshake: ${remedy}, or use a port with TLS`
    case 'sasl-timeout':
      return `The client did not authenticate in time: ${remedy}, or check its network`
    case 'sasl-crowded':
      return 'Too many connections are unauthenticated: limit the connection rate of this address'
    case 'sasl-oversized':
      return `The client exceeded sasl.server.max.receive.size before authenticating: ${remedy}`
  }
}

/** The parts of the broker that a policy uses. */
export interface PolicyDeps {
  readonly sasl: SaslSessions
  readonly sessions: Sessions
  readonly audit: Audit
  /** Applies the quota of an IP address to a new connection. */
  readonly admits?: (host: string) => boolean
}

/** Returns each listener's policy by name. Throws `refused` if a protocol is unavailable. */
export function listenerPolicies(
  ports: Pick<BrokerPorts, 'network' | 'tlsListeners' | 'telemetry' | 'clock' | 'crypto'>,
  settings: SettingReader,
  { sasl, sessions, audit, admits = () => true }: PolicyDeps,
): ReadonlyMap<string, ListenerPolicy> {
  const frames = new FrameMemory(UNAUTHENTICATED_BYTES)
  const log = new RejectionLog(ports.telemetry, ports.clock)
  const event = { action: 'Authenticate', resource: null }
  const rejected: RejectionReporter['rejected'] = ({ listener, host }, detail, level) => {
    const identity = anonymousIdentity({ listener, host: unmapped(host) })
    log.rejected(identity, detail, level)
    audit.record({ ...event, identity, outcome: 'refused', detail })
  }
  const hasEnded = (identity: Identity): boolean => {
    const detail = sessions.endOf(identity)
    if (detail === null) return false
    log.rejected(identity, `The access of ${identity.principal} has ended: ${detail}`)
    audit.record({ ...event, identity, outcome: 'refused', detail })
    return true
  }
  const plain: Pick<Network, 'listen'> = {
    listen: (address, accept) =>
      ports.network.listen(address, (connection) => {
        if (admits(hostOf(connection.peer))) return accept(connection)
        connection.destroy()
        return REFUSED
      }),
  }
  const policies = new Map<string, ListenerPolicy>()
  for (const { name, protocol, usesTls, usesSasl } of listenerSecurity(settings)) {
    const read = settings.forListener(name)
    const transport = usesTls ? ports.tlsListeners?.get(name)?.({ rejected }, admits) : plain
    if (transport === undefined) {
      throw new OperatingError('refused', `Cannot serve listener ${name} with ${protocol}`)
    }
    const limits = {
      frames,
      requestBytesMax: read.number('sasl.server.max.receive.size'),
      timeoutMs: read.number('connection.authentication.timeout.ms'),
    }
    let mapper: PrincipalMapper | undefined
    policies.set(name, {
      protocol,
      transport,
      admit: ({ peer, peerCertificate }) => {
        const from = { listener: name, host: hostOf(peer) }
        const identity = anonymousIdentity(from)
        // SASL decides the principal even if the client also has a certificate (KIP-684).
        if (usesSasl) {
          return { identity, sasl: { session: sasl.session(from), limits } }
        }
        if (peerCertificate === undefined) return { identity, sasl: null }
        mapper ??= principalMapper(read.text('ssl.principal.mapping.rules') ?? '')
        const proven = certificateIdentity(peerCertificate, mapper, from, ports.crypto)
        if (typeof proven === 'string') {
          rejected(from, proven)
          return null
        }
        sessions.begin(proven)
        if (hasEnded(proven)) return null
        audit.record({
          ...event,
          identity: proven,
          outcome: 'allowed',
          detail: proven.certificateKey,
        })
        return { identity: proven, sasl: null }
      },
      hasEnded,
      rejected: (from, why) => rejected(from, reasonOf(why, protocol)),
    })
  }
  return policies
}
