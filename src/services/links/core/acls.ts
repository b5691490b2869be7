// Decides which ACLs of the source a target must have. They are those on the selected topics and
// groups, and on transactional ids. Rights on the cluster stay each cluster's own.
//
// No copy may open a topic or a group that is not the link's. An ALLOW on a prefix or on `*` that
// could is narrowed to the link's own. A DENY stays whole, because it may limit any other ACL.
import { PatternType, Permission, ResourceType, WILDCARD } from '../../../security/acl/acl.ts'
import { aclKey, type Acl } from '../../../security/acl/acl.ts'
import type { LinkOptions } from '../ports/links.ts'
import type { Inheritance, SeenAcls } from './handover.ts'
import { maySelect, selects } from './requests.ts'

/** The target of a link. */
export interface AclTarget {
  readonly options: LinkOptions
  /** The names of the link's topics, and of the others. */
  readonly mirrors: readonly string[]
  readonly ownTopics: readonly string[]
  /** The groups that follow. */
  readonly groups: readonly string[]
  readonly inheritance: Inheritance | null
}

/** The ACLs that a target must have, and what it records of them. */
export interface AclPlan extends SeenAcls {
  readonly wanted: readonly Acl[]
  /** The source's ACLs that apply only to the link's topics or groups. */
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
export function isSelected({ topics, groups }: LinkOptions, acl: Acl): boolean {
  if (acl.resourceType === ResourceType.TRANSACTIONAL_ID) return true
  if (acl.resourceType !== ResourceType.TOPIC && acl.resourceType !== ResourceType.GROUP)
    return false
  const patterns = acl.resourceType === ResourceType.TOPIC ? topics : groups
  const prefix = prefixOf(acl)
  return prefix === null ? selects(patterns, acl.resourceName) : maySelect(patterns, prefix)
}

const wantedBy = ({ topics, groups }: LinkOptions, acl: Acl): string[] =>
  (acl.resourceType === ResourceType.TOPIC ? topics : groups).filter((one) => !one.startsWith('!'))

/** Whether an ACL opens a topic of the target's own, or names that no pattern asks for. */
function isTooWide({ options, ownTopics }: AclTarget, acl: Acl): boolean {
  const { resourceType: type, permission } = acl
  if (permission !== Permission.ALLOW || type === ResourceType.TRANSACTIONAL_ID) return false
  if (type === ResourceType.TOPIC && ownTopics.some((name) => covers(acl, name))) return true
  const [prefix, wanted] = [prefixOf(acl), wantedBy(options, acl)]
  const includes = (pattern: string): boolean =>
    pattern.endsWith('*') && selects([pattern], prefix ?? '')
  return prefix !== null && wanted.length > 0 && !wanted.some(includes)
}

/** The stand-ins of a wide ACL. A group needs its right before it exists, so patterns count too. */
function narrow({ options, mirrors, groups }: AclTarget, acl: Acl): Acl[] {
  const isGroup = acl.resourceType === ResourceType.GROUP
  const simple = isGroup ? wantedBy(options, acl).filter((one) => /^[^*]+\*?$/.test(one)) : []
  const names = isGroup ? [...simple, ...groups.filter((one) => !selects(simple, one))] : mirrors
  return names.flatMap((name) => {
    const isPrefix = simple.includes(name) && name.endsWith('*')
    const resourceName = isPrefix ? name.substring(0, name.length - 1) : name
    const patternType = isPrefix ? PatternType.PREFIXED : PatternType.LITERAL
    return covers(acl, resourceName) ? { ...acl, resourceName, patternType } : []
  })
}

/** Plans the copies of the source's ACLs. */
export function planAcls(all: readonly Acl[], target: AclTarget): AclPlan {
  const { options, inheritance } = target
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
    .flatMap((acl) => narrow(target, acl))
    .filter((acl) => !keys.has(aclKey(acl)) && keys.add(aclKey(acl)))
  const isRevoked = (acl: Acl): boolean => revoked.has(aclKey(acl))
  const copies = [...seen, ...narrowed]
  const wanted = copies.filter((acl) => !isRevoked(acl))
  return { seen, narrowed, wanted, wide, revoked: copies.filter(isRevoked) }
}
