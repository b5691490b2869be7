// Builds ACLs, identities and guards for tests.
import type { Acl } from '../../../src/security/acl/acl.ts'
import type { AccessPolicy } from '../../../src/security/acl/authorizer.ts'
import { Authorizer, NO_POLICY, NO_RULES } from '../../../src/security/acl/authorizer.ts'
import { Guard } from '../../../src/security/acl/guard.ts'
import type { AuditEvent } from '../../../src/security/audit/audit-event.ts'
import type { Identity } from '../../../src/security/identity.ts'

/** An enabled authorizer without super users. */
export const ENFORCING: AccessPolicy = { ...NO_POLICY, isEnabled: true }

/** Allows alice to read the topic `orders`, unless `changes` say otherwise. */
export const acl = (changes: Partial<Acl> = {}): Acl => ({
  resourceType: 2,
  resourceName: 'orders',
  patternType: 3,
  principal: 'User:alice',
  host: '*',
  operation: 3,
  permission: 3,
  ...changes,
})

/** Returns the identity of a user on a new connection. */
export const user = (name: string, host = '127.0.0.1'): Identity => ({
  principal: `User:${name}`,
  host,
  listener: 'TEST',
  mechanism: 'PLAIN',
  tokenId: null,
})

/** Creates a guard that records its output. The test sets `state`. */
export function testGuard(policy: AccessPolicy = ENFORCING) {
  const state = { rules: NO_RULES, nowMs: 0 }
  const events: AuditEvent[] = []
  const lines: Readonly<Record<string, unknown>>[] = []
  const denials = { value: 0 }
  const guard = new Guard({
    authorizer: new Authorizer(policy, () => state.rules),
    audit: { record: (event) => void events.push(event) },
    clock: { monotonicMs: () => state.nowMs },
    telemetry: { counter: () => denials, log: (_, __, fields = {}) => void lines.push(fields) },
  })
  return { guard, state, events, lines, denials }
}

/** Returns the checks of a broker without an authorizer. */
export const openAccess = () => testGuard(NO_POLICY).guard.access(user('ANONYMOUS'), 'Test')
