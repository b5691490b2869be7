// Keeps a cluster administrable. An administrator is a principal that can log in and has Alter on
// the cluster, the right that manages ACLs, roles and users. The controller checks each decision
// against its latest image, so two administrators cannot remove each other concurrently.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { Acl } from '../../security/acl/acl.ts'
import {
  CLUSTER_NAME,
  Operation,
  ResourceType,
  ROLE_PREFIX,
  WILDCARD,
  WILDCARD_PRINCIPAL,
} from '../../security/acl/acl.ts'
import { Authorizer, type Subject } from '../../security/acl/authorizer.ts'
import { whyUnmatchable } from '../../security/acl/validation.ts'
import { ANONYMOUS, certificatesOf, principalName, userPrincipal } from '../../security/identity.ts'
import type { AdministrationRules, Decision } from '../decision.ts'
import { isRevoked } from './revoked.ts'
import type { SecurityImage } from './security-image.ts'
import { applySecurity } from './security-image.ts'
import { isSecurityRecord } from './security-records.ts'

function canLogIn(security: SecurityImage, rules: AdministrationRules, principal: string): boolean {
  if (principal === ANONYMOUS) return rules.admitsAnonymous
  if (!principal.startsWith('User:')) return false
  const credentials = security.credentials.get(principalName(principal))
  const isRefused = [principal, certificatesOf(principal)].some((one) => isRevoked(security, one))
  if (rules.admitsExternal && !isRefused) return true
  return rules.mechanisms.some((name) => credentials?.has(name) === true)
}

/**
 * Whether some client can log in and alter the cluster. With `countsRoles`, each role is taken to
 * be a provider's group that has a member.
 */
export function hasAdministrator(
  security: SecurityImage,
  rules: AdministrationRules,
  countsRoles = false,
): boolean {
  const { policy } = rules
  if (!policy.isEnabled || policy.superUsers.some((user) => canLogIn(security, rules, user)))
    return true
  const acls: Acl[] = []
  security.acls.forEach((acl) => {
    if (acl.resourceType === ResourceType.CLUSTER) acls.push(acl)
  })
  const authorizer = new Authorizer(policy, () => ({ acls, roleMembers: security.roleMembers }))
  const effective = acls.filter((acl) => whyUnmatchable(acl) === null)
  // The wildcards stand for the principals and hosts that no ACL names.
  const hosts = [...new Set([WILDCARD, ...effective.map(({ host }) => host)])]
  const principals = new Set([
    ANONYMOUS,
    WILDCARD_PRINCIPAL,
    ...[...effective, ...security.roleMembers.values()].map(({ principal }) => principal),
    ...[...security.credentials.keys()].map(userPrincipal),
  ])
  const mayAlter = (who: Omit<Subject, 'host'>): boolean =>
    hosts.some((host) =>
      authorizer.allows({ ...who, host }, Operation.ALTER, ResourceType.CLUSTER, CLUSTER_NAME),
    )
  return [...principals].some((principal) =>
    countsRoles && principal.startsWith(ROLE_PREFIX)
      ? mayAlter({ principal: WILDCARD_PRINCIPAL, roles: [principal.slice(ROLE_PREFIX.length)] })
      : canLogIn(security, rules, principal) && mayAlter({ principal }),
  )
}

/** Returns the decision, or throws POLICY_VIOLATION if it removes the last administrator. */
export function withoutLockout<Result>(
  before: SecurityImage,
  decision: Decision<Result>,
  rules: AdministrationRules,
): Decision<Result> {
  const records = decision.entries
    .flat()
    .filter(isSecurityRecord)
    .filter((record) =>
      record.kind === 'acl'
        ? record.acl.resourceType === ResourceType.CLUSTER
        : ['roleMember', 'credential', 'secret'].includes(record.kind),
    )
  if (records.length === 0) return decision
  const after = records.reduce(applySecurity, before)
  // The members of a provider's groups are unknown, so they count only if no user is known.
  const countsRoles = !hasAdministrator(before, rules)
  if (hasAdministrator(after, rules, countsRoles)) return decision
  if (!hasAdministrator(before, rules, countsRoles)) return decision
  throw new KafkaError(
    ErrorCode.POLICY_VIOLATION,
    'This change would leave no user who can log in and administer the cluster. First run ' +
      '"stratalog acl grant User:NAME --operation Alter --cluster" for a user who keeps access, ' +
      'or add one to super.users.',
  )
}
