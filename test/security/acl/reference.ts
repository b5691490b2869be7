// A brute-force statement of Kafka's ACL rules, and random rule sets to compare the engine with it.
// It scans every ACL for every question and shares no code or constants with the engine.
import type { Prng } from '../../../src/base/prng.ts'
import type { Acl } from '../../../src/security/acl/acl.ts'
import type { AccessPolicy, Membership, Subject } from '../../../src/security/acl/authorizer.ts'

const [ALL, READ, WRITE, DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS] = [
  2, 3, 4, 6, 7, 8, 10, 11,
]
const [DENY, ALLOW] = [2, 3]
const [LITERAL, PREFIXED] = [3, 4]

/** All inputs of a decision. */
export interface Model {
  readonly policy: AccessPolicy
  readonly acls: readonly Acl[]
  readonly members: readonly Membership[]
}

/** One request for a decision. */
export interface Question extends Subject {
  readonly operation: number
  readonly type: number
  readonly name: string
}

const isFor = ({ members }: Model, acl: Acl, { principal, host }: Subject): boolean =>
  (acl.host === '*' || acl.host === host) &&
  (acl.principal === principal ||
    acl.principal === 'User:*' ||
    members.some((one) => one.principal === principal && acl.principal === `Role:${one.role}`))

const isOn = (acl: Acl, name: string): boolean =>
  acl.patternType === PREFIXED
    ? name.startsWith(acl.resourceName)
    : acl.resourceName === '*' || acl.resourceName === name

/** Decides like StandardAuthorizer.authorize. */
export function allows(model: Model, question: Question): boolean {
  const { principal, operation, type, name } = question
  if (model.policy.superUsers.includes(principal)) return true
  const onResource = model.acls.filter((acl) => acl.resourceType === type && isOn(acl, name))
  if (onResource.length === 0) return model.policy.allowsIfNoAcl
  const has = (permission: number, operations: number[]): boolean =>
    onResource.some(
      (acl) =>
        acl.permission === permission &&
        operations.includes(acl.operation) &&
        isFor(model, acl, question),
    )
  if (has(DENY, [ALL, operation])) return false
  if (operation === DESCRIBE && has(ALLOW, [READ, WRITE, DELETE, ALTER])) return true
  if (operation === DESCRIBE_CONFIGS && has(ALLOW, [ALTER_CONFIGS])) return true
  return has(ALLOW, [ALL, operation])
}

/** Decides like Authorizer.authorizeByResourceType, by trying one name for each ACL. */
export function allowsAny(model: Model, question: Question): boolean {
  if (allows(model, { ...question, name: 'hardcode' })) return true
  const acls = model.acls.filter(({ operation }) => [ALL, question.operation].includes(operation))
  const exact = { ...model, acls, policy: { ...model.policy, allowsIfNoAcl: false } }
  // No pattern contains #, so a name that ends with it escapes every narrower deny.
  const names = acls.flatMap(({ resourceName }) => [resourceName, `${resourceName}#`])
  return ['#', ...names].some((name) => allows(exact, { ...question, name }))
}

const pick = <T>(prng: Prng, items: readonly T[]): T => items[prng.below(items.length)] as T

const USERS = ['User:a', 'User:ab', 'User:A']
const HOSTS = ['10.0.0.1', '10.0.0.10']
const NAMES = ['a', 'ab', 'abc', 'abd', 'b', 'ba', 'A', 'h', '*', '*a']
const OPERATIONS = [3, 3, 4, 4, 5, 6, 7, 8, 8, 9, 10, 11, 12, 13, 14, 15]

/** Returns an ACL on topics or groups. Few names are used, so that ACLs often overlap. */
export const randomAcl = (prng: Prng): Acl => ({
  resourceType: pick(prng, [2, 2, 3]),
  resourceName: pick(prng, [...NAMES, '*', 'a']),
  patternType: pick(prng, [LITERAL, PREFIXED]),
  principal: pick(prng, [...USERS, 'User:*', 'User:*', 'Role:a', 'Role:b']),
  host: pick(prng, ['*', '*', '*', ...HOSTS]),
  operation: prng.chance(0.3) ? ALL : pick(prng, OPERATIONS),
  permission: pick(prng, [ALLOW, ALLOW, DENY]),
})

/** Returns a membership in a role that `randomAcl` uses. */
export const randomMember = (prng: Prng): Membership => ({
  role: pick(prng, ['a', 'b']),
  principal: pick(prng, USERS),
})

/** Returns a question about the names that `randomAcl` uses. */
export const randomQuestion = (prng: Prng): Question => ({
  principal: pick(prng, [...USERS, 'User:other']),
  host: pick(prng, HOSTS),
  operation: pick(prng, OPERATIONS),
  type: pick(prng, [2, 2, 3]),
  name: pick(prng, [...NAMES, 'abcd', 'c', '']),
})
