// Feature levels for rolling upgrades (KIP-584). Each broker registers the levels that it supports.
// The cluster finalizes a level once every registered broker supports it, and brokers use a new
// format only from then on. A finalized level never decreases, because its formats may be on disk.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { STRATALOG_FEATURE } from '../../base/version.ts'
import type { Decision } from '../decision.ts'
import { chunked } from '../decision.ts'
import type { ClusterImage } from '../image.ts'
import type { FeatureRange, MetadataRecord } from '../records.ts'

/** Finalizes the level that security records need. */
export const SECURITY_FEATURE: MetadataRecord & FeatureUpdate = {
  kind: 'feature',
  name: STRATALOG_FEATURE,
  level: 2,
}

/** The level of `stratalog.version` for self-repair, five voters and the `failover` record. */
export const HEALING_LEVEL = 3

/** The level of `stratalog.version` for the formats that came after release 0.3.0. */
export const CONSISTENCY_LEVEL = 4

/** The level of `stratalog.version` for the formats that came after commit 72061b47. */
export const HISTORY_LEVEL = 5

/** Finalizes the level that tables need. An older broker would accept misplaced keys. */
export const TABLE_FEATURE: typeof SECURITY_FEATURE = { ...SECURITY_FEATURE, level: 3 }

/** Kafka's feature for transactions. Producers use the protocol of KIP-890 from level 2 on. */
export const TRANSACTION_FEATURE: MetadataRecord & FeatureUpdate = {
  kind: 'feature',
  name: 'transaction.version',
  level: 2,
}

/** Kafka's feature for consumer groups (KIP-848). */
export const GROUP_FEATURE: MetadataRecord & FeatureUpdate = {
  kind: 'feature',
  name: 'group.version',
  level: 1,
}

/** Kafka's feature for share groups (KIP-932). */
export const QUEUE_FEATURE: typeof GROUP_FEATURE = { ...GROUP_FEATURE, name: 'share.version' }

/**
 * Returns Kafka's number for a stored level. Level 2 of `share.version` adds dead-letter topics
 * (KIP-1191), which the stored level 1 includes.
 */
export const reportedLevel = (name: string, level: number): number =>
  name === QUEUE_FEATURE.name && level === QUEUE_FEATURE.level ? 2 : level

/** Kafka's feature for Streams groups (KIP-1071). */
export const STREAMS_FEATURE: typeof GROUP_FEATURE = { ...GROUP_FEATURE, name: 'streams.version' }

/** The features that are offered before their level is stored. See `offeredLevel`. */
export const OFFERED_FEATURES: readonly FeatureUpdate[] = [
  TRANSACTION_FEATURE,
  GROUP_FEATURE,
  QUEUE_FEATURE,
  STREAMS_FEATURE,
]

/** The features of this build. `stratalog.version` 1 replicates by epochs, and 2 adds security. */
export const SUPPORTED_FEATURES: readonly FeatureRange[] = /* @__PURE__ */ [
  { name: STRATALOG_FEATURE, min: 1, max: HISTORY_LEVEL },
].concat(/* @__PURE__ */ OFFERED_FEATURES.map(({ name, level }) => ({ name, min: 0, max: level })))

/**
 * Whether the cluster has finalized `level` of `stratalog.version`, so that every broker knows its
 * formats. A broker that has never been in a cluster finalizes no level by itself.
 */
export const hasLevel = (image: ClusterImage, level: number): boolean =>
  (image.state.features.get(STRATALOG_FEATURE) ?? 0) >= level

/**
 * Whether a broker may write those formats of HISTORY_LEVEL whose first use finalizes no level. A
 * single broker may, unless `auto.feature.upgrade.enable=false` holds it back for a rollback.
 */
export const allowsHistory = (image: ClusterImage, finalizesFeatures: boolean): boolean =>
  hasLevel(image, HISTORY_LEVEL) || (image.isAlone && finalizesFeatures)

/** The advice for a single broker that is held back. */
export const HELD_BACK_ADVICE = 'turn auto.feature.upgrade.enable on'

/** A broker that has never joined a cluster registers no features. It is its own controller. */
export const hasNeverJoined = (image: ClusterImage): boolean =>
  image.isAlone && image.brokers().every(({ features }) => features.length === 0)

const rangeOf = (features: readonly FeatureRange[], name: string): FeatureRange =>
  features.find((feature) => feature.name === name) ?? { name, min: 0, max: 0 }

/** Returns the reason why a broker with `features` cannot run in the cluster, or null. */
export function featureFault(
  image: ClusterImage,
  features: readonly FeatureRange[],
): string | null {
  for (const name of image.state.features.keys()) {
    const level = image.state.features.get(name) ?? 0
    const { min, max } = rangeOf(features, name)
    if (min <= level && level <= max) continue
    const advice = level > max ? 'upgrade this broker' : 'upgrade the cluster one release at a time'
    return `the cluster uses ${name} ${level}, and the broker supports ${min} to ${max}; ${advice}`
  }
  return null
}

/** A requested level of a feature. */
export interface FeatureUpdate {
  readonly name: string
  readonly level: number
}

/** Returns the reason why a level cannot be finalized, or null. Fenced brokers count too. */
const updateFault = (
  image: ClusterImage,
  { name, level }: FeatureUpdate,
  brokers = image.brokers(),
): string | null => {
  const current = image.state.features.get(name) ?? 0
  if (level < current) return `${name} is at level ${current} and cannot be downgraded`
  const isOwn = name !== STRATALOG_FEATURE && hasNeverJoined(image)
  for (const { id, features } of brokers) {
    const { min, max } = rangeOf(isOwn ? SUPPORTED_FEATURES : features, name)
    if (max === 0) return `broker ${id} has not registered the feature ${name}`
    if (level < min || level > max) {
      return `broker ${id} supports ${name} ${min} to ${max}, not ${level}; upgrade or remove it`
    }
  }
  return null
}

/**
 * The level of a feature that clients may use, or 0. A level that could be finalized is offered
 * already, and its first use finalizes it. A lone broker keeps its way back until then.
 */
export function offeredLevel(
  image: ClusterImage,
  feature: FeatureUpdate,
  finalizesFeatures: boolean,
): number {
  const finalized = image.state.features.get(feature.name)
  if (finalized !== undefined) return finalized
  const isAutomatic = finalizesFeatures || hasNeverJoined(image)
  // A lone broker registers its features just after another joins. Clients would not retry a
  // refusal in between, but they do retry a first use that cannot finalize the level yet.
  const known = image.brokers().filter(({ features }) => features.length > 0)
  return isAutomatic && updateFault(image, feature, known) === null ? feature.level : 0
}

const upgradeRecords = (image: ClusterImage, updates: readonly FeatureUpdate[]): MetadataRecord[] =>
  updates
    .filter(({ name, level }) => level !== image.state.features.get(name))
    .map(({ name, level }) => ({ kind: 'feature', name, level }))

/** Raises each feature to the highest level that all registered brokers support. */
export const finalizeFeatures = (image: ClusterImage): MetadataRecord[] => {
  const brokers = image.brokers()
  const updates = (brokers[0]?.features ?? []).map(({ name }) => ({
    name,
    level: Math.min(...brokers.map(({ features }) => rangeOf(features, name).max)),
  }))
  return upgradeRecords(
    image,
    updates.filter((update) => updateFault(image, update) === null),
  )
}

/** A feature of Kafka that has one level in this build, and the reason. */
export interface FixedFeature extends FeatureUpdate {
  readonly reason: string
}

/**
 * The features that Kafka's tools expect and that gate nothing here. They are reported but never
 * stored. To make one a gate, move its row to SUPPORTED_FEATURES.
 */
export const FIXED_FEATURES: readonly FixedFeature[] = [
  // Level 30 is 4.3-IV0. Tools read it as the broker's version of Kafka. The levels of 4.4 promise
  // ACLs for address ranges (IV1) and the removal of a controller's registration (IV2).
  { name: 'metadata.version', level: 30, reason: `${STRATALOG_FEATURE} gates the formats` },
  { name: 'kraft.version', level: 0, reason: 'the cluster chooses its voters itself' },
  { name: 'eligible.leader.replicas.version', level: 0, reason: 'quorums replace the ISR' },
]

const asStored = (update: FeatureUpdate): FeatureUpdate =>
  OFFERED_FEATURES.find(
    ({ name, level }) => name === update.name && reportedLevel(name, level) === update.level,
  ) ?? update

/** Finalizes the given levels. As in Kafka, one invalid update fails all with a KafkaError. */
export const updateFeatures = (
  image: ClusterImage,
  updates: readonly FeatureUpdate[],
  validateOnly: boolean,
): Decision<null> => {
  const distinct = [...new Map(updates.map((update) => [update.name, asStored(update)])).values()]
  const stored: FeatureUpdate[] = []
  for (const update of distinct) {
    const fixed = FIXED_FEATURES.find(({ name }) => name === update.name)
    if (fixed?.level === update.level) continue
    stored.push(update)
    const fault =
      fixed === undefined
        ? updateFault(image, update)
        : `${fixed.name} stays at level ${fixed.level}, because ${fixed.reason}`
    if (fault === null) continue
    throw new KafkaError(ErrorCode.INVALID_UPDATE_VERSION, `No feature was updated: ${fault}.`)
  }
  return { entries: validateOnly ? [] : chunked(upgradeRecords(image, stored)), result: null }
}

/** Returns why the first use of a level cannot finalize it, or null. */
export function firstUseFault(
  image: ClusterImage,
  feature: FeatureUpdate,
  finalizesFeatures: boolean,
): string | null {
  const level = `${feature.name} ${feature.level}`
  if (!hasNeverJoined(image))
    return updateFault(image, feature) ?? (finalizesFeatures ? null : `finalize ${level} first`)
  // Earlier releases let a lone broker use their levels despite the setting.
  const isHeldBack = !finalizesFeatures && feature.level >= HISTORY_LEVEL
  return isHeldBack ? `${HELD_BACK_ADVICE}, to allow ${level}` : null
}

/**
 * Makes a decision with security records finalize their level first, so that older brokers cannot
 * join. Throws UNSUPPORTED_VERSION if a registered broker could not read the records, or if the
 * operator finalizes levels by hand and has not done so.
 */
export const withSecurityLevel = <Result>(
  image: ClusterImage,
  { entries, result }: Decision<Result>,
  finalizesFeatures: boolean,
): Decision<Result> => {
  if (entries.length === 0 || hasLevel(image, SECURITY_FEATURE.level)) return { entries, result }
  const fault = firstUseFault(image, SECURITY_FEATURE, finalizesFeatures)
  if (fault === null) return { entries: [[SECURITY_FEATURE], ...entries], result }
  throw new KafkaError(ErrorCode.UNSUPPORTED_VERSION, `Cannot store security metadata: ${fault}.`)
}
