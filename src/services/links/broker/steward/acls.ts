// Copies the source's ACLs, as core/acls.ts decides. The link removes only the ACLs that follow its
// source, so it notes them first.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError } from '../../../../base/errors.ts'
import { QUEUE_TOPIC } from '../../../../cluster/decide/internal-topics.ts'
import type { Outcome } from '../../../../cluster/decision.ts'
import { deepEqual } from '../../../../cluster/image-delta.ts'
import type { ClusterImage } from '../../../../cluster/image.ts'
import type { TopicChange } from '../../../../cluster/links/decide.ts'
import { roleOf, type Link } from '../../../../cluster/links/state.ts'
import { pushesOf } from '../../../../cluster/pushes.ts'
import { TOPIC_ROLES, isHiddenTopic } from '../../../../cluster/topic-name.ts'
import { operation } from '../../../../kafka-connection/dialer.ts'
import {
  HOLD_PREFIX,
  PUSH_PREFIX,
  Permission,
  ROLE_PREFIX,
  aclKey,
  type Acl,
} from '../../../../security/acl/acl.ts'
import { anonymousIdentity } from '../../../../security/identity.ts'
import {
  describeAclsRequest,
  describeAclsResponse,
} from '../../../../wire/messages/29-describe-acls.ts'
import {
  allowedIn,
  isSelected,
  opensByName,
  orphanAcls,
  planAcls,
  prefixOf,
  savedAcls,
  surplusAcls,
  type AclTarget,
} from '../../core/acls.ts'
import { copiesOf, isSaved } from '../../core/plan.ts'
import { sharedBy } from '../../core/sharing.ts'
import { CHOSEN, about, isLive } from '../../core/status.ts'
import type { Moment } from '../../ports/source.ts'
import { check, type SourceCluster } from '../source/cluster.ts'
import type { StewardDeps } from './tracker.ts'

/** So many of the longest ACLs fit in one request to the controller. */
const CHUNK_ACLS = 300
const ANY = 1
const ALL = {
  resourceTypeFilter: ANY,
  resourceNameFilter: null,
  patternTypeFilter: ANY,
  principalFilter: null,
  hostFilter: null,
  operation: ANY,
  permissionType: ANY,
}

/** Returns all ACLs of the source. */
export async function readAcls(source: SourceCluster): Promise<Acl[]> {
  const response = await source.call(operation(describeAclsRequest, describeAclsResponse, 3), ALL)
  check(response.errorCode, 'read the ACLs')
  return response.resources.flatMap(({ acls, ...resource }) =>
    acls.map(({ permissionType: permission, ...rule }) => ({ ...resource, ...rule, permission })),
  )
}

const namesOf = (acls: readonly Acl[]): string[] => [
  ...new Set(acls.map(({ principal, resourceName }) => `${principal} on ${resourceName}`)),
]

const isCoordinators = (name: string): boolean => TOPIC_ROLES.has(name) && isHiddenTopic(name)

/** The names of the link's topics, and of this cluster's own. */
function topicsOf(image: ClusterImage, link: Link): Pick<AclTarget, 'mirrors' | 'ownTopics'> {
  const mirrors = [...copiesOf(image, link.name), ...sharedBy(image, link)].map(
    ({ topic }) => topic.name,
  )
  const linked = new Set(mirrors)
  const ownTopics = [...image.allTopics()].flatMap(({ id, name }) =>
    linked.has(name) || isCoordinators(name) || isSaved(roleOf(image, id)) ? [] : name,
  )
  return { mirrors, ownTopics }
}

/** Returns the lookup of the names that ACLs have for a topic, its holds and its pushes. */
export function resourcesIn(image: ClusterImage): (topic: string) => string[] {
  const pushes = Map.groupBy(pushesOf(image), ({ topic }) => topic)
  return (topic) => [
    topic,
    HOLD_PREFIX + topic,
    ...(pushes.get(topic) ?? []).map(({ name }) => PUSH_PREFIX + name),
  ]
}

/** The users to whom this cluster alone gives a right to its own topics, also by a role. */
export function ownUsers(
  { member, notebook }: StewardDeps,
  link: Link,
  theirs: readonly Acl[],
): Set<string> {
  const image = member.image()
  const { acls, roleMembers } = image.security
  const shared = new Set([...theirs, ...(notebook.read('acls', link.name) ?? [])].map(aclKey))
  const own = [...acls.values()].filter((acl) => !shared.has(aclKey(acl)))
  const users = new Set(allowedIn(own, topicsOf(image, link).ownTopics))
  for (const { role, principal } of roleMembers.values())
    if (users.has(ROLE_PREFIX + role)) users.add(principal)
  return users
}

/** A sentence on new topics of this cluster, for as long as the link cannot narrow its copies. */
export function reachNotes({ member, notebook }: StewardDeps, link: Link): string[] {
  if (!link.options.acls || !isLive(link.state)) return []
  const shared = new Set(notebook.of('inheritance', link)?.sharedAcls)
  const wide = (notebook.read('acls', link.name) ?? []).filter(
    (acl) => prefixOf(acl) !== null && !shared.has(aclKey(acl)),
  )
  return about(
    "Until the link next copies ACLs, the copied wildcards and prefixes open this cluster's own",
    topicsOf(member.image(), link).ownTopics.filter((name) => allowedIn(wide, [name]).length > 0),
  )
}

/** The source as a steward has last seen it. */
interface AclSource {
  readonly all: readonly Acl[]
  readonly topicIds: ReadonlySet<string>
  readonly cut: Moment | null
  readonly echoes: ReadonlySet<string>
}

/** Makes this cluster's copies match the source. Returns sentences on those that differ. */
export async function followAcls(
  deps: StewardDeps,
  link: Link,
  { all, topicIds, cut, echoes }: AclSource,
): Promise<string[]> {
  const { member, notebook } = deps
  const image = member.image()
  const isHere = (acl: Acl): boolean => member.image().security.acls.has(aclKey(acl))
  const orphans = copiesOf(image, link.name).flatMap(({ topic, role }) =>
    topicIds.has(role.sourceId) ? [] : topic.name,
  )
  // The source's copy of an ACL that was revoked here must not bring it back, and a new right to
  // an orphan's name is meant for another topic.
  const theirs = all.filter(
    (acl) => isHere(acl) || !(echoes.has(aclKey(acl)) || opensByName(acl, orphans)),
  )
  const { mirrors, ownTopics } = topicsOf(image, link)
  const inheritance = notebook.of('inheritance', link)
  const groups = [...new Set(cut?.progress.map(({ group }) => group))]
  const resourcesOf = resourcesIn(image)
  const closed = orphans.flatMap(resourcesOf)
  const target = {
    opensOrphan: (acl: Acl) => !isHere(acl) && allowedIn([acl], closed).length > 0,
    options: link.options,
    mirrors: mirrors.flatMap(resourcesOf),
    groups,
    ownTopics: ownTopics.flatMap(resourcesOf),
    inheritance,
  }
  const { wanted, wide, revoked, seen, ...plan } = planAcls(theirs, target)
  const kept = keptAcls(deps, link, wanted, orphans)
  const narrowed = [...plan.narrowed, ...kept]
  await copy(deps, link, [...wanted, ...kept])
  const present = new Set([...theirs, ...narrowed].map(aclKey))
  const before = notebook.read('seen', link.name)
  const left = (before ? before.seen.concat(before.narrowed, before.left ?? []) : []).filter(
    (acl) => acl.permission === Permission.ALLOW && !present.has(aclKey(acl)) && isHere(acl),
  )
  // A reversal takes an ACL that was seen and is missing for revoked, so this comes last.
  if (!deepEqual(before, { seen, narrowed, wide, left }))
    await notebook.write('seen', link.name, { seen, narrowed, wide, left })
  if (inheritance !== null && revoked.length < inheritance.revoked.length)
    await notebook.write('inheritance', link.name, { ...inheritance, revoked: revoked.map(aclKey) })
  const withdrawn = (inheritance?.narrowed ?? []).filter((acl) => !present.has(aclKey(acl)))
  const named = new Set([...left, ...narrowed].map(aclKey))
  const ours = [...member.image().security.acls.values()].filter((acl) => !named.has(aclKey(acl)))
  return [
    ...about(CHOSEN.wide, namesOf(wide)),
    ...about(CHOSEN.surplus, namesOf(surplusAcls({ ours, theirs: all }, target))),
    ...about(
      "These ACLs were revoked in the source, but stay as this cluster's own",
      namesOf(left),
    ),
    ...about('These ACLs were revoked in the source, but guard deleted topics here', namesOf(kept)),
    ...about('These ACLs were revoked here, and still apply in the source', namesOf(revoked)),
    ...about(
      'These ACLs were revoked in the source, but wider ones apply here',
      namesOf(withdrawn),
    ),
  ]
}

/** The source's ACLs no longer speak for a topic that it has deleted. A user here may end these. */
function keptAcls(
  { member, notebook, authorizer }: StewardDeps,
  link: Link,
  wanted: readonly Acl[],
  orphans: readonly string[],
): Acl[] {
  if (orphans.length === 0) return []
  const image = member.image()
  const keys = new Set(wanted.map(aclKey))
  const copied = new Set(notebook.read('acls', link.name)?.map(aclKey))
  const { dropped = [], staying = [] } = Object.groupBy(image.security.acls.values(), (acl) =>
    copied.has(aclKey(acl)) && !keys.has(aclKey(acl)) ? 'dropped' : 'staying',
  )
  return orphanAcls(orphans, { dropped, staying }, authorizer.policy.allowsIfNoAcl).filter(
    (acl) => !keys.has(aclKey(acl)) && keys.add(aclKey(acl)),
  )
}

/** Changes any number of ACLs. A DENY comes first and goes last, so that no step opens more. */
export async function alterAcls(
  { member }: StewardDeps,
  change: 'createAcls' | 'deleteAcls',
  acls: readonly Acl[],
): Promise<Outcome[]> {
  const last = change === 'createAcls' ? Permission.ALLOW : Permission.DENY
  const left = acls.toSorted(
    (a, b) => Number(a.permission === last) - Number(b.permission === last),
  )
  const outcomes: Outcome[] = []
  while (left.length > 0)
    outcomes.push(...(await member.controller[change](left.splice(0, CHUNK_ACLS))))
  return outcomes
}

/** Records a link's change of access. */
export function auditChange(
  { audit }: StewardDeps,
  link: Link,
  action: string,
  change: object,
): void {
  audit?.log.record({
    identity: { ...anonymousIdentity({ host: '', listener: '' }), principal: `Link:${link.name}` },
    action,
    resource: `Link:${link.name}`,
    outcome: 'allowed',
    detail: JSON.stringify(change),
    isChange: true,
  })
}

/** A copied wildcard opens saved records too, so they get the new DENYs of their original. */
function savedGuards(image: ClusterImage, added: readonly Acl[]): Acl[] {
  return [...image.allTopics()].flatMap(({ id, name: saved }) => {
    if (!isSaved(roleOf(image, id))) return []
    const topic = image.topicById(roleOf(image, id)?.sourceId.split('/')[0] ?? '')
    const original = topic?.configs.get(QUEUE_TOPIC) ?? topic?.name ?? saved.replace(/\.[^.]+$/, '')
    return savedAcls(added, { original, saved }, false)
  })
}

async function copy(deps: StewardDeps, link: Link, acls: readonly Acl[]): Promise<void> {
  const { member, notebook, log } = deps
  const wanted = new Set(acls.map(aclKey))
  const copied = notebook.read('acls', link.name) ?? []
  const added = acls.filter((acl) => !member.image().security.acls.has(aclKey(acl)))
  const removed = copied.filter((acl) => !wanted.has(aclKey(acl)))
  if (added.length + removed.length === 0) return
  const all = await noteFollowing(deps, link, added)
  const outcomes = [
    ...(await alterAcls(deps, 'createAcls', savedGuards(member.image(), added))),
    ...(await alterAcls(deps, 'createAcls', added)),
    ...(await alterAcls(deps, 'deleteAcls', removed)),
  ]
  auditChange(deps, link, 'FollowAcls', { added, removed })
  await log.fresh.catchUp()
  const failure = outcomes.find(({ code }) => code !== ErrorCode.NONE)
  if (failure !== undefined)
    throw new KafkaError(failure.code, `Cannot copy an ACL: ${failure.message}`)
  await notebook.write(
    'acls',
    link.name,
    all.filter((acl) => wanted.has(aclKey(acl))),
  )
}

/** Takes over the ACLs of the deleted links whose mirrors `changes` adopt. Call it before them. */
export async function adoptAcls(
  deps: StewardDeps,
  link: Link,
  changes: readonly TopicChange[],
): Promise<void> {
  const formers = new Set(
    changes.flatMap(({ before }) => (before?.state === 'mirror' ? before.link : [])),
  )
  formers.delete(link.name)
  const acls = [...formers]
    .flatMap((name) => deps.notebook.read('acls', name) ?? [])
    .filter((acl) => isSelected(link.options, acl))
  if (acls.length > 0) await noteFollowing(deps, link, acls)
}

/** Records that these ACLs follow the source too, and returns all that do. */
export async function noteFollowing(
  { notebook }: StewardDeps,
  { name }: Link,
  acls: readonly Acl[],
): Promise<Acl[]> {
  const known = notebook.read('acls', name) ?? []
  const all = [...new Map([...known, ...acls].map((acl) => [aclKey(acl), acl])).values()]
  await notebook.write('acls', name, all)
  return all
}
