// Decides changes to ACLs and roles. An invalid item fails alone. The valid items of a request form
// one atomic entry, so no broker ever applies an allow without the deny that came with it.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { Acl, AclFilter, RoleChange } from '../../security/acl/acl.ts'
import { aclKey, matchesFilter, PatternType } from '../../security/acl/acl.ts'
import { aclFault, filterFault, roleChangeFault } from '../../security/acl/validation.ts'
import type { Decision, Outcome } from '../decision.ts'
import { OK, atomic, errorOutcome } from '../decision.ts'
import type { ClusterImage } from '../image.ts'
import { memberKey } from './security-image.ts'

/** Maximum ACLs in a cluster, and also the maximum role memberships. */
const RULES_MAX = 200_000
/** Maximum changes per request, as in Kafka. */
export const CHANGES_MAX = 10_000
/** Maximum characters in the changes of one request. It bounds the size of the entry. */
const CHANGE_TEXT_MAX = 1 << 20
/** Maximum comparisons of a filter with an ACL per request. They block the controller. */
const COMPARISONS_MAX = 10_000_000

/** The ACLs that one filter deleted. */
export interface DeletedAcls extends Outcome {
  readonly acls: readonly Acl[]
}

const outcomeOf = (fault: string | null): Outcome =>
  fault === null ? OK : errorOutcome(ErrorCode.INVALID_REQUEST, fault)

const tooLarge = (): KafkaError =>
  new KafkaError(
    ErrorCode.POLICY_VIOLATION,
    'The request covers too many ACLs or members and changed nothing; split it into smaller ones.',
  )

/** Throws unless the changes with these keys fit one entry and leave at most RULES_MAX rules. */
function checkLimits(keys: readonly string[], rulesAfter: number): void {
  if (keys.reduce((sum, key) => sum + key.length, 0) > CHANGE_TEXT_MAX) throw tooLarge()
  if (rulesAfter <= RULES_MAX) return
  const text = `A cluster holds at most ${RULES_MAX} ACLs and as many members; remove some.`
  throw new KafkaError(ErrorCode.POLICY_VIOLATION, text)
}

/** Adds ACLs. Adding an existing one succeeds. */
export function createAcls(
  image: ClusterImage,
  acls: readonly Acl[],
): Decision<readonly Outcome[]> {
  if (acls.length > CHANGES_MAX) throw tooLarge()
  const stored = image.security.acls
  const result = acls.map((acl) => outcomeOf(aclFault(acl)))
  const fresh = acls.filter((acl, at) => result[at] === OK && !stored.has(aclKey(acl)))
  const added = new Map(fresh.map((acl) => [aclKey(acl), acl]))
  checkLimits([...added.keys()], stored.size + added.size)
  const entries = atomic([...added.values()].map((acl) => ({ kind: 'acl', acl, isPresent: true })))
  return { entries, result }
}

/** Deletes the ACLs that match any filter. An ACL appears in the result of each such filter. */
export function deleteAcls(
  image: ClusterImage,
  filters: readonly AclFilter[],
): Decision<readonly DeletedAcls[]> {
  if (filters.length > CHANGES_MAX) throw tooLarge()
  const all: Acl[] = []
  image.security.acls.forEach((acl) => all.push(acl))
  const byName = Map.groupBy(all, ({ resourceName }) => resourceName)
  let comparisons = 0
  const matched: Acl[] = []
  const result = filters.map((filter) => {
    const outcome = outcomeOf(filterFault(filter))
    if (outcome !== OK) return { ...outcome, acls: [] }
    const name = filter.patternType === PatternType.MATCH ? null : filter.resourceName
    const candidates = name === null ? all : (byName.get(name) ?? [])
    const acls = candidates.filter((acl) => matchesFilter(acl, filter))
    comparisons += candidates.length
    if (comparisons > COMPARISONS_MAX || matched.length + acls.length > CHANGES_MAX)
      throw tooLarge()
    matched.push(...acls)
    return { ...OK, acls }
  })
  checkLimits(matched.map(aclKey), 0)
  const deleted = [...new Set(matched)]
  return { entries: atomic(deleted.map((acl) => ({ kind: 'acl', acl, isPresent: false }))), result }
}

/** Adds and removes members of roles. The last change of a membership wins. */
export function alterRoles(
  image: ClusterImage,
  changes: readonly RoleChange[],
): Decision<readonly Outcome[]> {
  if (changes.length > CHANGES_MAX) throw tooLarge()
  const { roleMembers } = image.security
  const result = changes.map((change) => outcomeOf(roleChangeFault(change)))
  const valid = changes.filter((_, at) => result[at] === OK)
  const last = [...new Map(valid.map((change) => [memberKey(change), change])).values()]
  const needed = last.filter((change) => roleMembers.has(memberKey(change)) !== change.isMember)
  const growth = needed.reduce((sum, { isMember }) => sum + (isMember ? 1 : -1), 0)
  checkLimits(needed.map(memberKey), roleMembers.size + growth)
  return { entries: atomic(needed.map((change) => ({ ...change, kind: 'roleMember' }))), result }
}
