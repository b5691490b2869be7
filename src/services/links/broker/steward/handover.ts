// Stores and exchanges the records of core/handover.ts.
import { linksOf, ownGroupSettings, type Link } from '../../../../cluster/links/state.ts'
import { scopedConfigs, scopedNames } from '../../../../cluster/scopes.ts'
import { revokedSubjects } from '../../../../cluster/security/revoked.ts'
import { aclKey } from '../../../../security/acl/acl.ts'
import { appliesTo } from '../../core/acls.ts'
import { ownOf } from '../../core/followed.ts'
import { inherit, type Handover, type Inheritance } from '../../core/handover.ts'
import { proofOf } from '../../core/lineage.ts'
import { copiesOf } from '../../core/plan.ts'
import { hasEnded } from '../../core/status.ts'
import type { Copies } from '../../ports/links.ts'
import { hasMark } from '../marks.ts'
import { unlessUnknown, type SourceCluster } from '../source/cluster.ts'
import { noteFollowing, resourcesIn } from './acls.ts'
import type { StewardDeps } from './tracker.ts'

/** Records what is this cluster's own. Call it while the link's topics are frozen. */
export async function recordOwnership(
  { member, notebook }: StewardDeps,
  link: Link,
): Promise<void> {
  const image = member.image()
  const taken = copiesOf(image, link.name).flatMap(({ topic: { id }, role }) =>
    role.parting ? { id, sourceId: role.sourceId, parting: role.parting } : [],
  )
  const ids = new Set(taken.map(({ id }) => id))
  const ownTopics = [...image.allTopics()].flatMap(({ id }) => (ids.has(id) ? [] : id))
  const following = new Set(notebook.read('acls', link.name)?.map(aclKey))
  const ownAcls = [...image.security.acls.values()].filter((acl) => !following.has(aclKey(acl)))
  const copied = new Map(notebook.read('groups', link.name))
  const ownGroups = scopedNames(image, 'group').map((group) => {
    const all = [...scopedConfigs(image, 'group', group)]
    const own = all.filter(
      ([name, value]) =>
        ownGroupSettings(image, group).has(name) || value !== copied.get(group)?.[name],
    )
    return [group, Object.fromEntries(own)] as const
  })
  const ownRevoked = revokedSubjects(image.security)
  const ownership = { linkId: link.id, ownRevoked, ownTopics, ownAcls, ownGroups, taken }
  await notebook.write('ownership', link.name, ownership)
}

/** Describes a link that has ended, or returns null. An older version has noted only ACLs. */
export function handoverOf(
  { member, notebook }: Pick<StewardDeps, 'member' | 'notebook'>,
  name: string,
): Handover | null {
  const image = member.image()
  const link = linksOf(image).get(name)
  // A link without a source stands in for one that was deleted, or lost in a restore.
  if (link === undefined || link.options.from.length === 0 || !hasEnded(link.state)) return null
  const {
    ownTopics = [],
    ownAcls = [],
    ownGroups,
    ownRevoked,
    taken = [],
  } = notebook.of('ownership', link) ?? {}
  const { seen = [], narrowed = [] } = (link.options.acls && notebook.read('seen', name)) || {}
  // A steward may have ended between a copy and its note.
  const noted = new Set([...seen, ...narrowed].map(aclKey))
  const copied = (link.options.acls && notebook.read('acls', name)) || []
  return {
    wasAway: notebook.of('inheritance', link)?.isAway ?? link.isReversed,
    mark: proofOf(image, link)?.mark,
    startMs: link.options.startMs,
    ownTopics,
    ownAcls,
    ownGroups,
    ownRevoked,
    seen: [...seen, ...copied.filter((acl) => !noted.has(aclKey(acl)))],
    narrowed,
    groups: notebook.read('groups', name) ?? [],
    deleted: taken.filter(({ id }) => image.topicById(id) === undefined),
  }
}

/** Lists the ACLs and the settings that follow the links that have not ended. */
export function copiesIn({ member, notebook }: Pick<StewardDeps, 'member' | 'notebook'>): Copies {
  const image = member.image()
  const links = [...linksOf(image).values()].filter(({ state }) => !hasEnded(state))
  const acls = links.flatMap(
    ({ name, options }) => (options.acls && notebook.read('acls', name)) || [],
  )
  const sourced = links.flatMap(({ name, options }) => {
    const last = options.acls ? notebook.read('seen', name) : null
    return last ? [...last.seen, ...last.narrowed] : []
  })
  const settings = links
    .flatMap(({ name }) => copiesOf(image, name))
    .map(({ topic, role }) => {
      const own = ownOf(topic.configs, role)
      return [topic.name, Object.keys(role.followed).filter((name) => !own.includes(name))] as const
    })
  return { acls: acls.map(aclKey), sourced: sourced.map(aclKey), settings }
}

/** Lists the ACLs and the revocations that follow these links. */
export const echoesOf = (
  { notebook }: Pick<StewardDeps, 'notebook'>,
  links: readonly Link[],
): string[] =>
  links.flatMap((link) => [
    ...(notebook.read('acls', link.name) ?? []).map(aclKey),
    ...(notebook.of('revocations', link)?.serials ?? []).map(([subject]) => subject),
  ])

/** Asks the new source. Returns null if its link was deleted, or if it runs an older version. */
export const askHandover = (source: SourceCluster, name: string): Promise<Handover | null> =>
  unlessUnknown(source.ask<Handover | null>({ action: 'handover', name }))

/** Returns the inheritance of a reversed link. The first call stores it. */
export async function inheritanceOf(
  deps: StewardDeps,
  source: SourceCluster,
  link: Link,
): Promise<Inheritance | null> {
  const { member, notebook } = deps
  const known = notebook.of('inheritance', link)
  if (known !== null || !link.isReversed) return known
  const handover = await askHandover(source, link.name)
  const isFollowed = handover?.mark && (await hasMark(deps, handover.mark))
  const acls = link.options.acls ? [...member.image().security.acls.values()] : []
  const { narrowed = [], wide } = (link.options.acls && notebook.read('seen', link.name)) || {}
  const {
    inheritance,
    following: shared,
    standIns,
  } = inherit(handover, {
    linkId: link.id,
    isFollowed,
    acls,
    ownAcls: notebook.read('ownership', link.name)?.ownAcls ?? [],
    narrowed,
    wide,
  })
  const last = notebook.read('inheritance', link.name)
  const hasComeHome = last
    ? last.isAway && last.linkId === notebook.read('ownership', link.name)?.linkId
    : handover !== null
  // The other copies of an earlier drill have since been this cluster's own.
  if (inheritance.isAway && hasComeHome) {
    const keys = new Set(standIns.map(aclKey))
    const copies = (notebook.read('acls', link.name) ?? []).filter((acl) => keys.has(aclKey(acl)))
    await notebook.write('acls', link.name, copies)
    await notebook.write('seen', link.name, { seen: [], narrowed: standIns, wide })
    await notebook.write('groups', link.name, (isFollowed && handover?.groups) || [])
  }
  const image = member.image()
  const mirrors = copiesOf(image, link.name).map(({ topic }) => topic.name)
  const following = shared.filter(appliesTo(link.options, mirrors.flatMap(resourcesIn(image))))
  if (following.length > 0) await noteFollowing(deps, link, following)
  await notebook.write('inheritance', link.name, inheritance)
  return inheritance
}
