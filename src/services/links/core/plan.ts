// Compares the source's topics with this cluster's, and decides what a link does with each. It
// never touches a topic that is not the link's own, except the ones that a reversal takes back.
import { QUEUE_TOPIC } from '../../../cluster/decide/internal-topics.ts'
import { holdsOf, isHeld } from '../../../cluster/holds.ts'
import { deepEqual } from '../../../cluster/image-delta.ts'
import type { ClusterImage, TopicImage } from '../../../cluster/image.ts'
import type { TopicChange } from '../../../cluster/links/decide.ts'
import { followingRecords } from '../../../cluster/links/holds.ts'
import { inheritedRetryId } from '../../../cluster/links/retries.ts'
import { isCopy, linksOf, roleOf } from '../../../cluster/links/state.ts'
import type { Link, Parting, Role } from '../../../cluster/links/state.ts'
import { presentId } from '../../../cluster/successors.ts'
import { mirroredWriters } from '../../../cluster/links/writers.ts'
import { SCHEMAS_TOPIC, isDeadJobsTopic, isInternalTopic } from '../../../cluster/topic-name.ts'
import type { TopicHold } from '../../holds/ports/holds.ts'
import type { LinkOptions, Problem } from '../ports/links.ts'
import { following, type Values } from './followed.ts'
import { EXCLUDED_ORPHAN, problemOf, type ProblemKind } from './problems.ts'
import { selects } from './requests.ts'

/** A topic of the source. */
export interface SourceTopic {
  readonly name: string
  readonly id: string
  readonly partitions: number
  /** The settings that follow, or null if the link may not read the topic. */
  readonly settings: Values | null
  /** See `Role.implied`. An older broker sends none. */
  readonly implied?: readonly string[] | undefined
  readonly role?: Role | undefined
  /** Kafka and older brokers send none. */
  readonly holds?: readonly TopicHold[] | undefined
}

/** A topic of this cluster with its role. */
export interface Linked {
  readonly topic: TopicImage
  readonly role: Role
}

/** A topic that the source has taken over from this cluster. */
export interface Rejoin {
  readonly topic: TopicImage
  /** Null if the source has deleted it since. */
  readonly source: SourceTopic | null
  readonly sourceId: string
  readonly parting: Parting
}

/** The work that the source's topics call for. */
export interface Plan {
  readonly creations: SourceTopic[]
  readonly changes: TopicChange[]
  readonly rejoins: Rejoin[]
  /** The mirrors whose topic the source lacks. */
  readonly orphans: Linked[]
  /** The topics that the link names in full, and that neither cluster shows. */
  readonly absent: string[]
  readonly problems: Map<string, Problem>
}

/** Whether a link mirrors a topic. Dead jobs follow their queue's topic, which `settings` names. */
export function isSelected(options: LinkOptions, name: string, settings?: Values | null): boolean {
  if (name === SCHEMAS_TOPIC) return options.schemas
  if (isDeadJobsTopic(name)) {
    const queue = settings?.[QUEUE_TOPIC]
    if (options.groups.length === 0 || options.topics.includes(`!${name}`)) return false
    return queue !== undefined && isSelected(options, queue)
  }
  return fitsPatterns(options, name) && !isReserved(options, name)
}

const fitsPatterns = ({ topics, sharedTables }: LinkOptions, name: string): boolean =>
  !isInternalTopic(name) && !selects(sharedTables, name) && selects(topics, name)

/** Brokers keep their state under these prefixes, so such a topic must be asked for by name. */
export const isReserved = (options: LinkOptions, name: string): boolean =>
  /^(__|_confluent-(?!ksql)|_redpanda\.)/.test(name) &&
  fitsPatterns(options, name) &&
  !options.topics.includes(name)

const indexes = new WeakMap<ClusterImage, Map<string, Linked[]>>()

/** The topics with a role, by the name of their link. */
export function linkedTopics(image: ClusterImage): ReadonlyMap<string, readonly Linked[]> {
  let index = indexes.get(image)
  if (index === undefined) {
    const all = image.topicNames().flatMap((name) => {
      const topic = image.topicByName(name)
      const role = topic && roleOf(image, topic.id)
      return topic && role ? { topic, role } : []
    })
    indexes.set(image, (index = Map.groupBy(all, ({ role }) => role.link)))
  }
  return index
}

/** The topics that only this link appends to. */
export const copiesOf = (image: ClusterImage, link: string): Linked[] =>
  (linkedTopics(image).get(link) ?? []).filter(({ role }) => isCopy(role))

/** The condition of a change to a topic as `image` has it. */
export function asIn(image: ClusterImage, name: string): TopicChange {
  const id = image.topicByName(name)?.id ?? null
  return { name, id, before: roleOf(image, id ?? '') ?? null }
}

/** The role of a topic that has had none. */
export const NO_ROLE: Role = {
  state: 'writable',
  link: '',
  generation: 0,
  sourceId: '',
  origins: [],
  followed: {},
  sinceMs: 0,
}

/** Whether a topic holds the records that a link has removed from another. */
export const isSaved = (role: Role | undefined): boolean =>
  role?.link === '' && role.sourceId !== ''

/** Whether a mirror may have records that its source has lost (lineage.ts). */
export const mayBeLastCopy = ({ isStranded, problem }: Role): boolean =>
  isStranded === true || problem?.kind === 'diverged' || problem?.kind === 'vanished'

/** A frozen topic whose heir is gone still has records to save. */
export const orphanedRejoin = ({ topic, role: { state, sourceId, parting } }: Linked): Rejoin[] =>
  state === 'frozen' && parting ? [{ topic, source: null, sourceId, parting }] : []

/** Leaves out the source's own topics, unless the link names them in full or has them already. */
export function withoutOwn<Topic extends Pick<SourceTopic, 'name' | 'id'>>(
  image: ClusterImage,
  { options }: Link,
  topics: readonly Topic[],
  ownTopics: readonly string[] = [],
): { readonly kept: Topic[]; readonly leftOut: string[] } {
  const ids = new Set(ownTopics)
  const isOwn = ({ id, name }: Topic): boolean =>
    ids.has(id) &&
    (isDeadJobsTopic(name) || isSelected(options, name)) &&
    !options.topics.includes(name) &&
    asIn(image, name).before?.sourceId !== id
  const { kept = [], own = [] } = Object.groupBy(topics, (one) => (isOwn(one) ? 'own' : 'kept'))
  return { kept, leftOut: own.flatMap(({ name }) => (isDeadJobsTopic(name) ? [] : name)) }
}

/** The role of a new mirror of `source`. */
export const mirrorRole = (link: Link, source: SourceTopic, sinceMs: number): Role => ({
  state: 'mirror',
  link: link.name,
  generation: source.role?.generation ?? 0,
  sourceId: source.id,
  originalId: source.role?.originalId ?? source.id,
  sourceRetryId: inheritedRetryId(source.role) ?? source.id,
  origins: [link.source.clusterId, ...(isCopy(source.role) ? (source.role?.origins ?? []) : [])],
  writers: mirroredWriters(source.role, link.source.clusterId),
  followed: source.settings ?? {},
  own: [],
  held: [],
  implied: source.implied ?? [],
  sinceMs,
})

/**
 * Plans the topics of a link. The settings of `sources` must be valid in this cluster. `isProven`
 * tells whether the source is known to continue a mirror.
 */
export function planTopics(
  image: ClusterImage,
  link: Link,
  sources: readonly SourceTopic[],
  isProven: (topic: TopicImage) => boolean,
): Plan {
  const plan: Plan = {
    creations: [],
    changes: [],
    rejoins: [],
    orphans: [],
    absent: [],
    problems: new Map(),
  }
  const stop = (topic: string, [kind, cause]: Obstacle): void =>
    void plan.problems.set(topic, problemOf(kind, { link: link.name, topic }, cause))
  const selected = sources.filter(({ name, settings }) => isSelected(link.options, name, settings))
  const dropped = droppedJobs(image, link, selected)
  for (const name of dropped) plan.changes.push({ ...asIn(image, name), removes: true })
  for (const source of selected) {
    if (dropped.includes(source.name)) continue
    const obstacle = planTopic(image, link, source, { plan, isProven })
    if (obstacle !== null) stop(source.name, obstacle)
  }
  const names = new Set(selected.map(({ name }) => name))
  const listed = new Set(sources.map(({ name }) => name))
  for (const linked of copiesOf(image, link.name)) {
    const { name } = linked.topic
    if (!isSelected(link.options, name, linked.role.followed)) {
      const cause = "The link's patterns no longer select the topic"
      stop(name, ['excluded', listed.has(name) ? cause : EXCLUDED_ORPHAN])
    } else if (!names.has(name) && !dropped.includes(name)) plan.orphans.push(linked)
  }
  for (const name of link.options.topics) {
    const isNamed = !/[*!]/.test(name) && isSelected(link.options, name)
    if (isNamed && !names.has(name) && !isCopy(asIn(image, name).before ?? undefined))
      plan.absent.push(name)
  }
  return plan
}

/**
 * The mirrors of the dead jobs that a user has dropped. The source still has their queue's topic.
 */
function droppedJobs(image: ClusterImage, link: Link, selected: readonly SourceTopic[]): string[] {
  const ids = new Set(selected.flatMap(({ id, settings }) => (settings === null ? [] : id)))
  return copiesOf(image, link.name).flatMap(({ topic, role }) => {
    const { name } = topic
    if (!isDeadJobsTopic(name) || role.state !== 'mirror' || ids.has(role.sourceId)) return []
    if (mayBeLastCopy(role) || isHeld(image, topic)) return []
    const queue = asIn(image, role.followed[QUEUE_TOPIC] ?? '').before
    const isFollowed = queue?.problem === undefined && isSelected(link.options, name, role.followed)
    return isFollowed && ids.has(queue?.sourceId ?? '') ? name : []
  })
}

const NOTHING_SHARED = {
  ends: [0],
  stables: [0],
  nexts: [0],
  producerIds: 0,
  isUnproven: true,
} as const

/** Whether both clusters have made a topic of dead jobs for a queue that a reversal takes back. */
function isStrayJobs(image: ClusterImage, link: Link, source: SourceTopic, role: Role): boolean {
  if (!link.isReversed || !isDeadJobsTopic(source.name)) return false
  const queue = asIn(image, source.settings?.[QUEUE_TOPIC] ?? '').before
  const isFree = role.state === 'writable' || role.sourceId === source.id
  return isFree && queue?.state === 'mirror' && queue.link === link.name
}

/** A change of its own, so that no refused setting stops it. A doubted source lifts no hold. */
function holdChanges(
  image: ClusterImage,
  link: Link,
  { name, holds: theirs }: SourceTopic,
  isDoubted: boolean,
): TopicChange[] {
  if (theirs === undefined) return []
  const holds = isDoubted ? [...theirs, ...holdsOf(image, name)] : theirs
  const isSame = followingRecords(image, name, holds, link.name).length === 0
  return isSame ? [] : [{ ...asIn(image, name), holds }]
}

/** The reason why a topic stops. */
export type Obstacle = readonly [ProblemKind, cause: string]

function planTopic(
  image: ClusterImage,
  link: Link,
  source: SourceTopic,
  { plan, isProven }: { readonly plan: Plan; readonly isProven: (topic: TopicImage) => boolean },
): Obstacle | null {
  const { name, settings, partitions, role: theirs } = source
  if (isCopy(theirs) && theirs?.origins.includes(image.clusterId) === true)
    return ['ring', `The source mirrors the topic from this cluster, by its link ${theirs.link}`]
  if (settings === null) return ['denied', 'The source does not let the link read the topic']
  const topic = image.topicByName(name)
  if (topic === undefined) {
    plan.creations.push(source)
    return null
  }
  const role = roleOf(image, topic.id) ?? NO_ROLE
  if (isCopy(role) && role.link !== link.name && linksOf(image).has(role.link))
    return ['exists', `The topic is a mirror of the link ${role.link}`]
  if (role.state === 'mirror') {
    if (role.sourceId !== source.id || role.origins[0] !== link.source.clusterId)
      return ['recreated', 'The source has made the topic anew, and the mirror has the former one']
    const isDoubted = role.link !== link.name || (mayBeLastCopy(role) && !isProven(topic))
    plan.changes.push(...holdChanges(image, link, source, isDoubted))
    if (role.link !== link.name)
      plan.changes.push({
        ...asIn(image, name),
        role: { ...role, link: link.name, isStranded: true },
      })
    if (isDoubted) return null
    const { generation, origins, sourceRetryId } = mirrorRole(link, source, 0)
    const writers = mirroredWriters(theirs, link.source.clusterId)
    const { changes: configs, role: recorded } = following(topic.configs, role, source)
    const { isStranded: _, ...former } = role
    const next = {
      ...former,
      ...recorded,
      generation,
      origins,
      writers,
      sourceRetryId,
    }
    if (configs.length > 0 || partitions > topic.partitions.size || !deepEqual(role, next))
      plan.changes.push({ ...asIn(image, name), partitions, configs, role: next })
    return null
  }
  const isHeir =
    theirs !== undefined &&
    presentId(image, theirs.sourceId) === topic.id &&
    theirs.generation > role.generation
  if (!isHeir || theirs.parting === undefined) {
    if (isStrayJobs(image, link, source, role)) {
      const parting = { ...NOTHING_SHARED, atMs: link.createdMs }
      plan.rejoins.push({ topic, source, sourceId: source.id, parting })
      return null
    }
    if (link.isReversed && role.link === link.name)
      plan.rejoins.push(...orphanedRejoin({ topic, role }))
    return ['exists', 'This cluster has its own topic of that name']
  }
  if (!link.isReversed) return ['parted', 'The source has taken the topic over from this cluster']
  // A topic that a restore has made anew shares no records.
  const isRestored = theirs.sourceId !== topic.id
  const parting: Parting = { ...theirs.parting, ...(isRestored && { isUnproven: true }) }
  plan.rejoins.push({ topic, source, sourceId: source.id, parting })
  return null
}
