// The controller's rules for Iceberg tables. An older broker that led a topic's first partition
// would let its table fall behind, so the setting needs a feature level.
import { ErrorCode } from '../base/error-codes.ts'
import { errorOutcome, type ControllerPolicy, type Outcome } from './decision.ts'
import { PROPERTY_OWNER, type ClusterImage, type ConfigMap, type TopicImage } from './image.ts'
import type { MetadataRecord } from './records.ts'
import { TOPIC_ROLES } from './topic-name.ts'
import { CONSISTENCY_LEVEL, TABLE_FEATURE, firstUseFault, hasLevel } from './decide/features.ts'

/**
 * The name of the property that says which store holds a topic's tables. It is set before their
 * first object is written, and removed after their last one is deleted.
 */
export const icebergMark = (topicId: string): string => `iceberg.store.${topicId}`

/** The name of the property that lists the stores in which a move may have left objects. */
export const icebergMove = (topicId: string): string => `iceberg.move.${topicId}`

/** The name of the property with a rollback that a restore has left to the tables' next writer. */
export const icebergRollback = (topicId: string): string => `iceberg.rollback.${topicId}`

/** The name of the property with the id of the last rebuild that has ended. */
export const icebergRebuilt = (topicId: string): string => `iceberg.rebuilt.${topicId}`

const REBUILD_ID = 'iceberg.rebuild.id'

/** Whether a topic asks for a rebuild that has not ended. */
export const pendingRebuild = (image: ClusterImage, { id, configs }: TopicImage): boolean =>
  Number(configs.get(REBUILD_ID) ?? 0) > Number(image.property(icebergRebuilt(id)) ?? 0)

/** Removes the properties of a deleted topic. */
export function icebergRemovalRecords(image: ClusterImage, topicId: string): MetadataRecord[] {
  return [icebergMark, icebergMove, icebergRollback, icebergRebuilt]
    .map((nameOf) => nameOf(topicId))
    .filter((name) => image.property(name) !== undefined)
    .map((name) => ({
      kind: 'config',
      owner: 'broker',
      ownerId: PROPERTY_OWNER,
      name,
      value: null,
    }))
}

/** Returns the records that must precede a topic's new settings, or the reason to refuse them. */
export function icebergRecords(
  image: ClusterImage,
  policy: ControllerPolicy,
  name: string,
  next: ConfigMap,
): MetadataRecord[] | Outcome {
  if (![...next.keys()].some((setting) => setting.startsWith('iceberg.'))) return []
  if (TOPIC_ROLES.has(name)) {
    const text = `The internal topic ${name} cannot have an Iceberg table.`
    return errorOutcome(ErrorCode.INVALID_CONFIG, text)
  }
  const rebuilds = next.has(REBUILD_ID) || next.has('iceberg.rebuild.lossy.id')
  const feature = rebuilds ? { ...TABLE_FEATURE, level: CONSISTENCY_LEVEL } : TABLE_FEATURE
  if (hasLevel(image, feature.level)) return []
  const fault = firstUseFault(image, feature, policy.cluster().finalizesFeatures)
  if (fault === null) return [feature]
  const text = `Cannot give ${name} ${rebuilds ? 'a rebuilt' : 'an'} Iceberg table: ${fault}.`
  return errorOutcome(ErrorCode.UNSUPPORTED_VERSION, text)
}
