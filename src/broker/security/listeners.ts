// Applies a listener's security protocol. It selects the transport and gives each new connection
// its identity, or the SASL session that will establish one.
import { OperatingError } from '../../base/errors.ts'
import { MiB } from '../../base/units.ts'
import { listenerSecurity } from '../../config/security/listeners.ts'
import type { SettingReader } from '../../config/security/table.ts'
import type { Identity } from '../../security/identity.ts'
import { anonymousIdentity } from '../../security/identity.ts'
import type { ListenerPolicy, SaslExchange } from '../kafka/connection-host.ts'
import { FrameMemory } from '../kafka/frame-memory.ts'
import type { BrokerPorts } from '../options.ts'

/** Frame memory of all unauthenticated connections. Authenticated ones have their own. */
const UNAUTHENTICATED_BYTES = 4 * MiB

/** Creates the SASL session of a new connection. */
export interface SaslSessions {
  session(from: Pick<Identity, 'listener' | 'host'>): SaslExchange
}

/** Returns the IP address of `host:port`. An IPv4-mapped address becomes IPv4, as in Java. */
const hostOf = (peer: string): string =>
  peer
    .replace(/:\d+$/, '')
    .replace(/^\[(.*)\]$/, '$1')
    .replace(/^::ffff:(?=\d+\.)/i, '')

/** Returns each listener's policy by name. Throws `refused` if a protocol is unavailable. */
export function listenerPolicies(
  ports: Pick<BrokerPorts, 'network' | 'tlsListeners'>,
  settings: SettingReader,
  sessions: SaslSessions | null,
): ReadonlyMap<string, ListenerPolicy> {
  const frames = new FrameMemory(UNAUTHENTICATED_BYTES)
  const policies = new Map<string, ListenerPolicy>()
  for (const { name, protocol, usesTls, usesSasl } of listenerSecurity(settings)) {
    const read = settings.forListener(name)
    const transport = usesTls ? ports.tlsListeners?.get(name) : ports.network
    if (transport === undefined || (usesSasl && sessions === null)) {
      throw new OperatingError('refused', `Cannot serve listener ${name} with ${protocol}`)
    }
    const limits = {
      frames,
      requestBytesMax: read.number('sasl.server.max.receive.size'),
      timeoutMs: read.number('connection.authentication.timeout.ms'),
    }
    policies.set(name, {
      protocol,
      transport,
      admit: ({ peer }) => {
        const from = { listener: name, host: hostOf(peer) }
        const identity = anonymousIdentity(from)
        if (!usesSasl || sessions === null) return { identity, sasl: null }
        return { identity, sasl: { session: sessions.session(from), limits } }
      },
    })
  }
  return policies
}
