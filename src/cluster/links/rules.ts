// The changes that a mirror refuses to clients, because it would stop being a copy of its source.
// Its other settings are the target's to change, such as its retention and its tier.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { TopicInfo } from '../../ports/upstream.ts'
import { errorOutcome, type Outcome } from '../decision.ts'
import { deepEqual } from '../image-delta.ts'
import type { ClusterImage, ConfigMap, TopicImage } from '../image.ts'
import { valueRecord } from '../json-values.ts'
import type { MetadataRecord } from '../records.ts'
import { rewindsOf } from '../rewinds.ts'
import { REGISTRY_SETTING } from '../topic-name.ts'
import { formerIds } from '../successors.ts'
import { followsRetries, retryIdOf } from './retries.ts'
import { Owner, isCopy, linksOf, ownGroupSettings, roleOf } from './state.ts'
import { writeRefusal } from './state.ts'

/** The settings that every mirror takes from its source. */
export const FIXED: readonly string[] = [
  'cleanup.policy',
  'table.enable',
  'queue.retry.offset',
  REGISTRY_SETTING,
]

const FOLLOWING: readonly string[] = ['active', 'paused', 'promoting']

/** Throws POLICY_VIOLATION if a link keeps clients from writing to a topic. */
export function checkWritable(image: ClusterImage, topicId: string): void {
  const refusal = writeRefusal(image, topicId)
  if (refusal !== null) throw new KafkaError(ErrorCode.POLICY_VIOLATION, refusal)
}

/** The facts that a gateway needs before it uses a topic's intake or archive. */
export function linkInfo(
  image: ClusterImage,
  { id, partitions }: TopicImage,
  finalizesFeatures: boolean,
): Pick<TopicInfo, 'isLinked' | 'originalId' | 'retryId' | 'formerIds' | 'readOnly' | 'rewinds'> {
  const role = roleOf(image, id)
  if (role === undefined) return {}
  const readOnly = writeRefusal(image, id)
  const rewinds = [...partitions.keys()].flatMap((partition) =>
    rewindsOf(image, id, partition).map((rewind) => ({ partition, ...rewind })),
  )
  const former = formerIds(image, id)
  return {
    isLinked: true,
    originalId: role.originalId,
    retryId: retryIdOf(image, role, finalizesFeatures),
    ...(former.length > 0 && { formerIds: former }),
    ...(readOnly !== null && { readOnly }),
    ...(rewinds.length > 0 && { rewinds }),
  }
}

/** Returns why a topic takes no more partitions, or null. */
export function growthRefusal(image: ClusterImage, topicId: string): Outcome | null {
  const refusal = writeRefusal(image, topicId)
  return refusal === null ? null : errorOutcome(ErrorCode.INVALID_PARTITIONS, `${refusal}.`)
}

/** Returns why a topic cannot have the settings `next`, or null. */
export function settingsRefusal(image: ClusterImage, id: string, next: ConfigMap): Outcome | null {
  const role = roleOf(image, id)
  if (role === undefined || !isCopy(role)) return null
  const changed = FIXED.find((name) => image.topicById(id)?.configs.get(name) !== next.get(name))
  if (changed === undefined) return null
  const text = `${changed} of a mirror follows the link ${role.link}: change it at the source.`
  return errorOutcome(ErrorCode.INVALID_CONFIG, text)
}

/**
 * Records whose the settings are that a user has set or removed, and that are `next` now. On a
 * mirror they become this cluster's own. On any other topic they follow again.
 */
export function ownershipRecords(
  image: ClusterImage,
  topicId: string,
  { touched, next }: { readonly touched: readonly string[]; readonly next: ConfigMap },
): MetadataRecord[] {
  const role = roleOf(image, topicId)
  if (role === undefined) return []
  const others = (names: readonly string[] = []): string[] =>
    names.filter((name) => !touched.includes(name))
  const chosen = touched.filter((name) => isCopy(role) && next.has(name) && !FIXED.includes(name))
  const own = [...others(role.own), ...chosen].sort()
  const implied = isCopy(role) ? (role.implied ?? []) : others(role.implied)
  if (deepEqual([own, implied], [role.own ?? [], role.implied ?? []])) return []
  return [valueRecord(Owner.role + topicId, 'role', { ...role, own, implied })]
}

/** The same for a group. Below level 5, an older link's changes would look like those of a user. */
export function groupOwnershipRecords(
  image: ClusterImage,
  group: string,
  { touched, next }: { readonly touched: readonly string[]; readonly next: ConfigMap },
  finalizesFeatures: boolean,
): MetadataRecord[] {
  const links = [...linksOf(image).values()]
  const isTarget = links.some(
    ({ state, options }) => FOLLOWING.includes(state) && options.groups.length > 0,
  )
  return touched.flatMap((name) => {
    const wasOwn = ownGroupSettings(image, group).has(name)
    const isOwn = isTarget && next.has(name) && (wasOwn || followsRetries(image, finalizesFeatures))
    return isOwn === wasOwn ? [] : valueRecord(Owner.group + group, name, isOwn || null)
  })
}
