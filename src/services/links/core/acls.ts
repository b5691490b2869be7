// Decides which ACLs of the source a target must have. They are those on the selected topics and
// groups, and on transactional ids. Rights on the cluster stay each cluster's own.
//
// No copy may open a topic or a group that is not the link's. An ALLOW on a prefix or on `*` that
// could is narrowed to the link's own. The mirror of a deleted topic gets no new ALLOW. A DENY
// stays whole, because it may limit any other ACL. It follows wherever a copied ALLOW reaches, even
// if the patterns exclude its name. The ACLs of a hold, a push or a subject go with their topic,
// and those of all subjects go with the registry.
import { PatternType, Permission, ResourceType, WILDCARD } from '../../../security/acl/acl.ts'
import {
  HOLD_PREFIX,
  Operation,
  SUBJECT_PREFIX,
  WILDCARD_PRINCIPAL,
} from '../../../security/acl/acl.ts'
import { aclKey, guardedPrefixOf, type Acl } from '../../../security/acl/acl.ts'
import { DEAD_JOBS_PREFIX } from '../../queues/ports/queues.ts'
import type { LinkOptions } from '../ports/links.ts'
import type { Inheritance, SeenAcls } from './handover.ts'
import { maySelect, selects } from './requests.ts'

/** The target of a link. */
export interface AclTarget {
  readonly options: LinkOptions
  /** The names of the link's topics, and of the others, with those of their holds and pushes. */
  readonly mirrors: readonly string[]
  readonly ownTopics: readonly string[]
  /** Whether an ACL would be a new right to the mirror of a deleted topic. */
  readonly opensOrphan?: (acl: Acl) => boolean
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
export const prefixOf = ({ patternType, resourceName: name }: Acl): string | null =>
  patternType === PatternType.PREFIXED ? name : name === WILDCARD ? '' : null

/** As in the authorizer, an ALLOW reaches holds, pushes and dead jobs only by their prefix. */
export const covers = (acl: Acl, name: string): boolean => {
  const prefix = prefixOf(acl)
  if (acl.permission === Permission.ALLOW && acl.resourceType === ResourceType.TOPIC) {
    const guard = name.startsWith(DEAD_JOBS_PREFIX)
      ? DEAD_JOBS_PREFIX
      : guardedPrefixOf(acl.resourceType, name)
    if (!acl.resourceName.startsWith(guard ?? '')) return false
  }
  return prefix === null ? name === acl.resourceName : name.startsWith(prefix)
}

const isOn = (prefix: string, { resourceType, resourceName }: Acl): boolean =>
  resourceType === ResourceType.TOPIC && resourceName.startsWith(prefix)

/** The same ACL on the topics whose subjects or holds it names, or null. */
function onTopics(acl: Acl): Acl | null {
  const prefix = [SUBJECT_PREFIX, HOLD_PREFIX].find((one) => isOn(one, acl))
  if (prefix === undefined) return null
  const name = acl.resourceName.substring(prefix.length)
  const resourceName = prefix === HOLD_PREFIX ? name : name.replace(/^:\.[^:]+:|-(key|value)$/g, '')
  return { ...acl, resourceName }
}

/** Whether an ACL may apply to a name that the link selects. */
export function isSelected(options: LinkOptions, acl: Acl): boolean {
  const { topics, sharedTables, groups, schemas } = options
  if (acl.resourceType === ResourceType.TRANSACTIONAL_ID) return true
  if (schemas && isOn(SUBJECT_PREFIX, acl)) return true
  const main = onTopics(acl)
  if (main !== null && isSelected(options, main)) return true
  if (acl.resourceType !== ResourceType.TOPIC && acl.resourceType !== ResourceType.GROUP)
    return false
  const prefix = prefixOf(acl)
  return (acl.resourceType === ResourceType.TOPIC ? [topics, sharedTables] : [groups]).some(
    (patterns) =>
      prefix === null ? selects(patterns, acl.resourceName) : maySelect(patterns, prefix),
  )
}

/** Returns the test whether an ACL follows. No pattern names a push or an excluded mirror. */
export function appliesTo(options: LinkOptions, mirrors: readonly string[]): (acl: Acl) => boolean {
  const unnamed = mirrors.filter(
    (name) => !name.startsWith(HOLD_PREFIX) && !selects(options.topics, name),
  )
  return (acl) =>
    isSelected(options, acl) ||
    (acl.resourceType === ResourceType.TOPIC && unnamed.some((name) => covers(acl, name)))
}

const wantedBy = ({ topics, groups }: LinkOptions, acl: Acl): string[] =>
  (acl.resourceType === ResourceType.TOPIC ? topics : groups).filter((one) => !one.startsWith('!'))

/** Whether an ACL opens a topic of the target's own, or names that no pattern asks for. */
function isTooWide({ options, ownTopics, opensOrphan }: AclTarget, acl: Acl): boolean {
  const { resourceType: type, permission } = acl
  if (permission !== Permission.ALLOW || type === ResourceType.TRANSACTIONAL_ID) return false
  if (opensOrphan?.(acl) === true) return true
  const ofSubject = isOn(SUBJECT_PREFIX, acl) ? onTopics(acl) : null
  if (ofSubject !== null && options.schemas) return false
  const main = ofSubject ?? acl
  if (type === ResourceType.TOPIC && ownTopics.some((name) => covers(main, name))) return true
  const [prefix, wanted] = [prefixOf(main), wantedBy(options, acl)]
  const includes = (pattern: string): boolean =>
    pattern.endsWith('*') && selects([pattern], prefix ?? '')
  return prefix !== null && (wanted.length > 0 ? !wanted.some(includes) : !isSelected(options, acl))
}

/** The stand-ins of a wide ACL. A group needs its right before it exists, so patterns count too. */
function narrow({ options, mirrors, groups }: AclTarget, acl: Acl): Acl[] {
  const isGroup = acl.resourceType === ResourceType.GROUP
  const simple = isGroup ? wantedBy(options, acl).filter((one) => /^[^*]+\*?$/.test(one)) : []
  if (options.schemas && !isGroup) simple.push(`${SUBJECT_PREFIX}*`)
  const names = [...simple, ...(isGroup ? groups.filter((one) => !selects(simple, one)) : mirrors)]
  return names.flatMap((name) => {
    const isPrefix = simple.includes(name) && name.endsWith('*')
    const resourceName = isPrefix ? name.substring(0, name.length - 1) : name
    const patternType = isPrefix ? PatternType.PREFIXED : PatternType.LITERAL
    return covers(acl, resourceName) ? { ...acl, resourceName, patternType } : []
  })
}

/** The DENYs among `acls` whose names one of the `copies` would open. */
function limiting(acls: readonly Acl[], copies: readonly Acl[]): Acl[] {
  const allows = copies.filter(({ permission }) => permission === Permission.ALLOW)
  const open = allows.filter((acl) => prefixOf(acl) !== null)
  // A topic's DENY also limits its subjects.
  const owners = allows.flatMap((acl) => (isOn(SUBJECT_PREFIX, acl) && onTopics(acl)) || [])
  const opens = (acl: Acl, other: Acl): boolean =>
    acl.resourceType === other.resourceType && covers(acl, other.resourceName)
  return acls.filter(
    (deny) =>
      deny.permission === Permission.DENY &&
      (open.some((acl) => opens(acl, deny)) ||
        owners.some((acl) => opens(acl, deny) || opens(deny, acl))),
  )
}

/**
 * The ACLs that keep the mirrors of deleted topics closed, when the source removes `dropped`. Only
 * an open cluster needs ALLOWs, for a mirror that no other ACL covers.
 */
export function orphanAcls(
  orphans: readonly string[],
  { dropped, staying }: Readonly<Record<'dropped' | 'staying', readonly Acl[]>>,
  allowsIfNoAcl: boolean,
): Acl[] {
  return orphans.flatMap((resourceName) => {
    const applies = (acl: Acl): boolean =>
      acl.resourceType === ResourceType.TOPIC && covers(acl, resourceName)
    const wouldOpen = allowsIfNoAcl && !staying.some(applies)
    return dropped
      .filter((acl) => applies(acl) && (wouldOpen || acl.permission === Permission.DENY))
      .map((acl) => ({ ...acl, resourceName, patternType: PatternType.LITERAL }))
  })
}

/** Whether an ACL gives a right to one of the topics, and to no other. */
export const opensByName = (acl: Acl, topics: readonly string[]): boolean =>
  prefixOf(acl) === null && allowedIn([acl], topics).length > 0

/** The principals whom one of the ACLs gives a right to one of the topics. */
export const allowedIn = (acls: readonly Acl[], topics: readonly string[]): string[] =>
  acls
    .filter((acl) => acl.permission === Permission.ALLOW && acl.resourceType === ResourceType.TOPIC)
    .flatMap((acl) => (topics.some((name) => covers(acl, name)) ? acl.principal : []))

/** The ACLs that close a saved topic like its original. Only an open cluster needs the ALLOWs. */
export const savedAcls = (
  all: readonly Acl[],
  { original, saved }: Readonly<Record<'original' | 'saved', string>>,
  allowsIfNoAcl: boolean,
): Acl[] =>
  all
    .filter((acl) => acl.resourceType === ResourceType.TOPIC)
    .filter((acl) => allowsIfNoAcl || acl.permission === Permission.DENY)
    .filter((acl) => covers(acl, original) && !covers(acl, saved))
    .map((acl) => ({ ...acl, resourceName: saved, patternType: PatternType.LITERAL }))

/**
 * The ALLOWs among `ours` that give a right to a mirror or a group, which none of `theirs` gives.
 * It compares only the present ACLs, so it needs no record of whose they are.
 */
export function surplusAcls(
  { ours, theirs }: Readonly<Record<'ours' | 'theirs', readonly Acl[]>>,
  { mirrors, groups }: Pick<AclTarget, 'mirrors' | 'groups'>,
): Acl[] {
  const isAllow = ({ permission }: Acl): boolean => permission === Permission.ALLOW
  const names = new Map<number, ReadonlySet<string>>([
    [ResourceType.TOPIC, new Set(mirrors)],
    [ResourceType.GROUP, new Set(groups)],
  ])
  const rules = Map.groupBy(theirs.filter(isAllow), (acl) =>
    [acl.resourceType, acl.principal, prefixOf(acl) === null ? acl.resourceName : ''].join(),
  )
  const isGiven = (acl: Acl, name: string): boolean =>
    [acl.principal, WILDCARD_PRINCIPAL]
      .flatMap((user) =>
        [name, ''].flatMap((one) => rules.get([acl.resourceType, user, one].join()) ?? []),
      )
      .some(
        (other) =>
          covers(other, name) &&
          [acl.host, WILDCARD].includes(other.host) &&
          [acl.operation, Operation.ALL].includes(other.operation),
      )
  const common = new Set(theirs.map(aclKey))
  return ours.filter((acl) => {
    const all = names.get(acl.resourceType)
    if (all === undefined || !isAllow(acl) || common.has(aclKey(acl))) return false
    return (prefixOf(acl) === null ? [acl.resourceName] : [...all]).some(
      (name) => all.has(name) && covers(acl, name) && !isGiven(acl, name),
    )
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
  const applies = appliesTo(options, target.mirrors)
  const { selected = [], others = [] } = Object.groupBy(
    all.filter((acl) => !own.has(aclKey(acl))),
    (acl) => (applies(acl) ? 'selected' : 'others'),
  )
  const { wide = [], seen = [] } = Object.groupBy(selected, (acl) =>
    !shared.has(aclKey(acl)) && !revoked.has(aclKey(acl)) && isTooWide(target, acl)
      ? 'wide'
      : 'seen',
  )
  const keys = new Set(seen.map(aclKey))
  const narrowed = wide
    .flatMap((acl) => narrow(target, acl))
    .filter((acl) => target.opensOrphan?.(acl) !== true)
    .filter((acl) => !keys.has(aclKey(acl)) && keys.add(aclKey(acl)))
  for (const acl of limiting(others, [...seen, ...narrowed])) seen.push(acl)
  const isRevoked = (acl: Acl): boolean => revoked.has(aclKey(acl))
  const copies = [...seen, ...narrowed]
  const wanted = copies.filter((acl) => !isRevoked(acl))
  return { seen, narrowed, wanted, wide, revoked: copies.filter(isRevoked) }
}
