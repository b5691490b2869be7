// The controller's rules for cold classes and locks. An older leader would ignore both settings, so
// they need a feature level.
//
// The cluster keeps what the bucket has locked: a locked topic loses records only by its age limit,
// which can grow but not shrink. It states every setting that decides this, because a broker's
// default may change.
import { ErrorCode } from '../../base/error-codes.ts'
import { errorOutcome, type ControllerPolicy, type Outcome } from '../decision.ts'
import type { ClusterImage, ConfigMap } from '../image.ts'
import type { MetadataRecord } from '../records.ts'
import { firstUseFault, hasLevel, HISTORY_LEVEL, TABLE_FEATURE } from './features.ts'

const LOCK_MODE = 'tier.lock.mode'
const RETENTION = 'retention.ms'
const STORES = 'tier.stores'

/** The level that cold classes and locks need. */
export const KEEPING_FEATURE: typeof TABLE_FEATURE = { ...TABLE_FEATURE, level: HISTORY_LEVEL }

/** The settings that a locked topic must have, beside its retention. */
export const LOCKED_SETTINGS: readonly (readonly [string, string])[] = [
  ['remote.storage.enable', 'true'],
  ['cleanup.policy', 'delete'],
  ['retention.bytes', '-1'],
]

/** Google allows locks of 100 years, and that of a descriptor is two months longer. */
const RETENTION_MS_MAX = 99 * 366 * 86_400_000

const UNLOCK = `${LOCK_MODE}=none lifts this rule, but not the locks in the bucket`

const textOf = (configs: ConfigMap, name: string): string | undefined =>
  configs.get(name)?.trim().toLowerCase()

const hasStores = (configs: ConfigMap): boolean => /[^\s,]/.test(configs.get(STORES) ?? '')

/** Whether a topic's archived segments get locks. */
export const isLockedTopic = (configs: ConfigMap): boolean =>
  (textOf(configs, LOCK_MODE) ?? 'none') !== 'none'

/** Whether a topic has a setting that needs KEEPING_FEATURE. */
export const isKeptTopic = (configs: ConfigMap): boolean =>
  isLockedTopic(configs) || Number(configs.get('tier.cold.after.ms') ?? -1) >= 0

/** Returns why a topic's records must not be deleted, or null. */
export const lockRefusal = (topic: { name: string; configs: ConfigMap }): Outcome | null =>
  isLockedTopic(topic.configs)
    ? errorOutcome(ErrorCode.POLICY_VIOLATION, `${topic.name} is locked; ${UNLOCK}.`)
    : null

function lockFault(policy: ControllerPolicy, next: ConfigMap, before?: ConfigMap): string | null {
  const retentionMs = Number(next.get(RETENTION))
  const hasOwn = LOCKED_SETTINGS.every(([name, value]) => textOf(next, name) === value)
  if (!hasOwn || !(retentionMs > 0 && retentionMs <= RETENTION_MS_MAX)) {
    const needed = LOCKED_SETTINGS.map((setting) => setting.join('=')).join(', ')
    return `A locked topic needs its own ${needed}, and a ${RETENTION} of at most 99 years.`
  }
  if (policy.replication(next).isArchiving !== true)
    return 'A locked topic needs remote.log.copy.disable=false.'
  if (before === undefined || !isLockedTopic(before)) return null
  // The brokers empty a store that leaves the list, and the next one may not lock.
  if (hasStores(before) && !hasStores(next)) return `A locked topic keeps ${STORES}; ${UNLOCK}.`
  const [{ stores: had = [] }, { stores = [] }] = [
    policy.replication(before),
    policy.replication(next),
  ]
  const left = (had.length > 0 ? had : ['main']).find((name) => !stores.includes(name))
  if (stores.length > 0 && left !== undefined)
    return `A locked topic cannot leave the store ${left}; ${UNLOCK}.`
  if (retentionMs >= Number(before.get(RETENTION))) return null
  return `The ${RETENTION} of a locked topic cannot shrink; ${UNLOCK}.`
}

/** Returns the records that must precede a topic's new settings, or the reason to refuse them. */
export function keepingRecords(
  image: ClusterImage,
  policy: ControllerPolicy,
  name: string,
  next: ConfigMap,
): MetadataRecord[] | Outcome {
  const before = image.topicByName(name)?.configs
  // A request that replaces all settings may just not know of the lock.
  if (before !== undefined && isLockedTopic(before) && !next.has(LOCK_MODE))
    return errorOutcome(ErrorCode.INVALID_CONFIG, `A locked topic keeps ${LOCK_MODE}; ${UNLOCK}.`)
  if (!isKeptTopic(next)) return []
  const fault = isLockedTopic(next) && lockFault(policy, next, before)
  if (fault) return errorOutcome(ErrorCode.INVALID_CONFIG, fault)
  if (hasLevel(image, KEEPING_FEATURE.level)) return []
  const old = firstUseFault(image, KEEPING_FEATURE, policy.cluster().finalizesFeatures)
  if (old === null) return [KEEPING_FEATURE]
  const text = `Cannot give ${name} a cold class or a lock: ${old}.`
  return errorOutcome(ErrorCode.UNSUPPORTED_VERSION, text)
}
