// Decides changes to ACLs and roles. Each request is one atomic entry.
import type { Acl, AclFilter, RoleChange } from '../../security/acl/acl.ts'
import { aclKey, matchesFilter } from '../../security/acl/acl.ts'
import type { Decision, Outcome } from '../decision.ts'
import { OK, atomic } from '../decision.ts'
import type { ClusterImage } from '../image.ts'
import { memberKey } from './security-image.ts'

/** The ACLs that one filter deleted. */
export interface DeletedAcls extends Outcome {
  readonly acls: readonly Acl[]
}

/** Adds ACLs. Adding an existing one succeeds. */
export function createAcls(
  image: ClusterImage,
  acls: readonly Acl[],
): Decision<readonly Outcome[]> {
  const added = acls.filter((acl) => !image.security.acls.has(aclKey(acl)))
  const entries = atomic(added.map((acl) => ({ kind: 'acl', acl, isPresent: true })))
  return { entries, result: acls.map(() => OK) }
}

/** Deletes the ACLs that match any filter. */
export function deleteAcls(
  image: ClusterImage,
  filters: readonly AclFilter[],
): Decision<readonly DeletedAcls[]> {
  const all = [...image.security.acls.values()]
  const result = filters.map((filter) => ({
    ...OK,
    acls: all.filter((acl) => matchesFilter(acl, filter)),
  }))
  const deleted = [...new Set(result.flatMap(({ acls }) => acls))]
  return { entries: atomic(deleted.map((acl) => ({ kind: 'acl', acl, isPresent: false }))), result }
}

/** Adds and removes members of roles. */
export function alterRoles(
  image: ClusterImage,
  changes: readonly RoleChange[],
): Decision<readonly Outcome[]> {
  const { roleMembers } = image.security
  const needed = changes.filter((change) => roleMembers.has(memberKey(change)) !== change.isMember)
  const entries = atomic(needed.map((change) => ({ kind: 'roleMember', ...change })))
  return { entries, result: changes.map(() => OK) }
}
