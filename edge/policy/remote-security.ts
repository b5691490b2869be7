// Assembles the cluster's security for a standalone gateway: the policy, logins and the audit log.
import { toBase64 } from '../../src/base/base64.ts'
import { UsageError } from '../../src/base/errors.ts'
import type { ClusterSecurity } from '../../src/security/gateway-policy.ts'
import { AuditSender, type AuditSenderDeps } from './audit-sender.ts'
import { Logins, type LoginsDeps } from './logins.ts'
import { PolicyCache, type PolicyCacheDeps } from './policy-cache.ts'

/** The security of a remote cluster. */
export interface RemoteSecurity extends ClusterSecurity {
  /** Delivers the remaining audit events. */
  close(): Promise<void>
}

/** Creates the parts. They do no I/O before the first request. */
export function remoteSecurity(
  deps: AuditSenderDeps & Omit<PolicyCacheDeps, 'audit'> & Pick<LoginsDeps, 'crypto'>,
): RemoteSecurity {
  const audit = new AuditSender(deps)
  const policies = new PolicyCache({ ...deps, audit })
  const logins = new Logins({ ...deps, policies, outageMsMax: deps.snapshotAgeMsMax })
  return {
    refresh: (call) => policies.refresh(call),
    policy: () => policies.policy(),
    login: (credentials, host) => logins.login(credentials, host),
    close: () => audit.close(),
  }
}

/** The gateway's own credentials at the brokers: a user with its password, or an API key. */
export interface BrokerCredentials {
  readonly user?: string | undefined
  readonly password?: string | undefined
  readonly apiKey?: string | undefined
}

/** Returns the Authorization header, or null without credentials. Throws UsageError. */
export function authorizationOf({ user, password, apiKey }: BrokerCredentials): string | null {
  if (user === undefined && password === undefined) {
    if (apiKey === undefined) return null
    if (/^[\w.~+/=-]+$/.test(apiKey)) return `Bearer ${apiKey}`
    throw new UsageError(
      "The gateway's API key is malformed: " +
        "use one from 'stratalog gateway key NAME --acls-only'",
    )
  }
  if (user === undefined || password === undefined || apiKey !== undefined) {
    throw new UsageError('Give the gateway either a user and its password, or an API key')
  }
  return `Basic ${toBase64(new TextEncoder().encode(`${user}:${password}`))}`
}
