// Decides which ACLs of the source a target must have. They are those on the selected topics and
// groups, and on transactional ids. Rights on the cluster stay each cluster's own.
//
// No copy may reach a topic that is not the link's. An ACL on a prefix or on `*` that could is
// narrowed to one ACL for each mirror.
import { PatternType, ResourceType, WILDCARD, aclKey, type Acl } from '../../../security/acl/acl.ts'
import type { LinkOptions } from '../ports/links.ts'
import type { Inheritance, SeenAcls } from './handover.ts'
import { maySelect, selects } from './requests.ts'

/** The target of a link. */
export interface AclTarget {
  readonly options: LinkOptions
  /** The names of the link's topics, and of the others. */
  readonly mirrors: readonly string[]
  readonly ownTopics: readonly string[]
  readonly inheritance: Inheritance | null
}

/** The ACLs that a target must have, and what it records of them. */
export interface AclPlan extends SeenAcls {
  readonly wanted: readonly Acl[]
  /** The source's ACLs that apply only to the mirrors. */
  readonly wide: readonly Acl[]
  /** The part of the inherited revocations that the source still lacks. */
  readonly revoked: readonly Acl[]
}

/** The start of the names that an ACL covers, or null if it covers only one. */
const prefixOf = ({ patternType, resourceName: name }: Acl): string | null =>
  patternType === PatternType.PREFIXED ? name : name === WILDCARD ? '' : null

const covers = (acl: Acl, name: string): boolean => {
  const prefix = prefixOf(acl)
  return prefix === null ? name === acl.resourceName : name.startsWith(prefix)
}

/** Whether an ACL may apply to a name that the link selects. */
function isSelected({ topics, groups }: LinkOptions, acl: Acl): boolean {
  if (acl.resourceType === ResourceType.TRANSACTIONAL_ID) return true
  if (acl.resourceType !== ResourceType.TOPIC && acl.resourceType !== ResourceType.GROUP)
    return false
  const patterns = acl.resourceType === ResourceType.TOPIC ? topics : groups
  const prefix = prefixOf(acl)
  return prefix === null ? selects(patterns, acl.resourceName) : maySelect(patterns, prefix)
}

/** Whether an ACL reaches a topic of the target's own, or names that no pattern asks for. */
function isTooWide({ options, ownTopics }: AclTarget, acl: Acl): boolean {
  if (acl.resourceType !== ResourceType.TOPIC) return false
  if (ownTopics.some((name) => covers(acl, name))) return true
  const prefix = prefixOf(acl)
  const wanted = options.topics.filter((pattern) => !pattern.startsWith('!'))
  const includes = (pattern: string): boolean =>
    pattern.endsWith('*') && selects([pattern], prefix ?? '')
  return prefix !== null && wanted.length > 0 && !wanted.some(includes)
}

/** Plans the copies of the source's ACLs. */
export function planAcls(all: readonly Acl[], target: AclTarget): AclPlan {
  const { options, mirrors, inheritance } = target
  const [own, shared, revoked] = [
    new Set(inheritance?.ownAcls),
    new Set(inheritance?.sharedAcls),
    new Set(inheritance?.revoked),
  ]
  const selected = all.filter((acl) => isSelected(options, acl) && !own.has(aclKey(acl)))
  const { wide = [], seen = [] } = Object.groupBy(selected, (acl) =>
    !shared.has(aclKey(acl)) && !revoked.has(aclKey(acl)) && isTooWide(target, acl)
      ? 'wide'
      : 'seen',
  )
  const keys = new Set(seen.map(aclKey))
  const narrowed = wide
    .flatMap((acl) =>
      mirrors
        .filter((name) => covers(acl, name))
        .map((resourceName) => ({ ...acl, resourceName, patternType: PatternType.LITERAL })),
    )
    .filter((acl) => !keys.has(aclKey(acl)) && keys.add(aclKey(acl)))
  const isRevoked = (acl: Acl): boolean => revoked.has(aclKey(acl))
  const copies = [...seen, ...narrowed]
  const wanted = copies.filter((acl) => !isRevoked(acl))
  return { seen, narrowed, wanted, wide, revoked: copies.filter(isRevoked) }
}
