// Validates ACLs, filters and role changes. Kafka accepts many ACLs that can never match. Such an
// allow is harmless, so it only gets a warning. Such a deny would leave a resource open, so it
// fails.
import type { Acl, AclFilter, RoleChange } from './acl.ts'
import {
  CLUSTER_NAME,
  Operation,
  PatternType,
  Permission,
  ResourceType,
  ROLE_PREFIX,
  WILDCARD,
  WILDCARD_PRINCIPAL,
} from './acl.ts'
import { canonicalAddress } from './hosts.ts'
import type { Codes } from './names.ts'
import { nameOf } from './names.ts'

/** Maximum length of a resource name, a principal or a host. */
const ACL_TEXT_LENGTH_MAX = 1024

/** Admits the groups of identity providers, such as `/staff` and `Domain Users`. */
const ROLE_NAME = /^(?!Role:|\s)[^*\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]{1,1000}(?<!\s)$/u
const ROLE_NAME_RULE =
  "A role's name has 1 to 1000 printable characters, without *, Role: or a space at either end."

function codeFault(item: AclFilter, excluded: readonly string[]): string | null {
  const fields: readonly (readonly [string, Codes, number])[] = [
    ['resource type', ResourceType, item.resourceType],
    ['pattern type', PatternType, item.patternType],
    ['operation', Operation, item.operation],
    ['permission type', Permission, item.permission],
  ]
  for (const [field, codes, code] of fields) {
    if (!excluded.includes(nameOf(codes, code))) continue
    const names = Object.values(codes).map((valid) => nameOf(codes, valid))
    const valid = names.filter((name) => !excluded.includes(name)).join(', ')
    return `The ${field} ${code} is not valid here; use one of ${valid}.`
  }
  return null
}

const lengthFault = (field: string, text: string): string | null =>
  text === '' || text.length > ACL_TEXT_LENGTH_MAX
    ? `The ${field} must have 1 to ${ACL_TEXT_LENGTH_MAX} characters.`
    : null

/** Returns the reason why no request can ever match an ACL, or null. */
export function whyUnmatchable(acl: Acl): string | null {
  const { principal, host, resourceName } = acl
  if (principal.startsWith(ROLE_PREFIX)) {
    if (!ROLE_NAME.test(principal.substring(ROLE_PREFIX.length))) return ROLE_NAME_RULE
  } else if (!/^User:./s.test(principal)) return 'A principal is User:NAME or Role:NAME.'
  if (host !== WILDCARD && canonicalAddress(host) === null) {
    return 'The host must be one IP address or *. Host names and ranges never match.'
  }
  const isWildcard = resourceName === WILDCARD && acl.patternType === PatternType.LITERAL
  if (acl.resourceType === ResourceType.TOPIC && !isWildcard && resourceName.includes(WILDCARD)) {
    return 'A topic name never contains *. Use the Prefixed pattern type without the *.'
  }
  return null
}

/** Returns the reason why an ACL cannot be created, or null. Its resource need not exist. */
export function aclFault(acl: Acl): string | null {
  const fault =
    codeFault(acl, ['Unknown', 'Any', 'Match']) ??
    lengthFault('resource name', acl.resourceName) ??
    lengthFault('principal', acl.principal) ??
    lengthFault('host', acl.host)
  if (fault !== null) return fault
  if (!acl.principal.includes(':')) return 'A principal has a type and a name, such as User:alice.'
  if (acl.resourceType === ResourceType.CLUSTER && acl.resourceName !== CLUSTER_NAME) {
    return `The cluster resource must be named ${CLUSTER_NAME}.`
  }
  const reason = acl.permission === Permission.DENY ? whyUnmatchable(acl) : null
  return reason === null ? null : `This deny would have no effect. ${reason}`
}

/** Returns the reason why a filter is invalid, or null. */
export const filterFault = (filter: AclFilter): string | null => codeFault(filter, ['Unknown'])

/** Returns the reason why a role change is invalid, or null. */
export function roleChangeFault({ role, principal }: RoleChange): string | null {
  if (!ROLE_NAME.test(role)) return ROLE_NAME_RULE
  if (principal === WILDCARD_PRINCIPAL || !/^User:./s.test(principal)) {
    return 'A member is a single user, such as User:alice. Roles cannot contain roles or User:*.'
  }
  return lengthFault('principal', principal)
}
