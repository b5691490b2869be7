// Assembles the security components of a broker. The Kafka and HTTP listeners share them.
import type { ClusterImage } from '../../cluster/image.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import type { Settings } from '../../config/settings.ts'
import type { Guard } from '../../security/acl/guard.ts'
import type { Audit } from '../../security/audit/audit-event.ts'
import type { BrokerSecurity } from '../../security/gateway-policy.ts'
import type { ClientQuotas } from '../../security/quota/client-quotas.ts'
import type { BrokerPorts } from '../options.ts'
import { Authentication } from './authentication.ts'
import { brokerGuard } from './authorization.ts'
import { httpSecurity } from './http-security.ts'
import { listenerPolicies } from './listeners.ts'
import { brokerQuotas, connectionQuotas } from './quotas.ts'

/** The security components of one broker. */
export interface Security {
  readonly authentication: Authentication
  readonly guard: Guard
  readonly quotas: ClientQuotas
  readonly audit: Audit
  /** The policy of each Kafka listener, by name. */
  readonly listeners: ReturnType<typeof listenerPolicies>
  /** Null if the broker has neither authentication nor ACLs. */
  readonly http: BrokerSecurity | null
}

/** The parts of the broker that security depends on. */
export interface SecurityDeps {
  readonly settings: Settings
  readonly member: ClusterMember
  readonly audit: Audit
  readonly background: (name: string, work: Promise<void>) => void
}

/** Creates the components. The caller starts and closes `authentication`. */
export function createSecurity(ports: BrokerPorts, deps: SecurityDeps): Security {
  const { clock, crypto, telemetry } = ports
  const { settings, member, audit } = deps
  const { read } = settings
  const image = (): ClusterImage => member.image()
  const guard = brokerGuard({ settings, clock, telemetry, audit, image })
  const quotas = brokerQuotas(ports, read, image)
  const authentication = new Authentication({ ...ports, ...deps, settings: read })
  const shared = { authentication, guard, quotas, audit }
  const admits = connectionQuotas(ports, read, image)
  const { sessions } = authentication
  return {
    ...shared,
    listeners: listenerPolicies(ports, read, { sasl: authentication, sessions, audit, admits }),
    http: httpSecurity(read, { ...shared, member, crypto }),
  }
}
