// The durability of internal topics. Defaults are chosen for user data, and a weak one must not
// reach committed offsets. An internal topic therefore always has its own value of each setting
// that decides what an acknowledgement means. An administrator can still set another value.
//
// The values are stored as overrides, so brokers of every version and with any defaults agree.
//
// A cluster may already have a `_schemas` that another registry writes, so that name alone means
// nothing. The topic belongs to the brokers only while it has `schema.registry.enable`.
import { ErrorCode } from '../../base/error-codes.ts'
import { validates } from '../../ports/gateway/payloads.ts'
import { errorOutcome, type ControllerPolicy, type Outcome } from '../decision.ts'
import type { ClusterImage, ConfigMap } from '../image.ts'
import type { MetadataRecord } from '../records.ts'
import { REGISTRY_SETTING, SCHEMAS_TOPIC, SHARE_STATE_TOPIC } from '../topic-name.ts'
import { TOPIC_ROLES, TRANSACTIONS_TOPIC, isInternalTopic, isRegistryTopic } from '../topic-name.ts'
import { TABLE_FEATURE, firstUseFault, hasLevel } from './features.ts'

/** Adds the overrides that topic `name` must have. Returns `configs` itself if none is missing. */
export function withPinnedSettings(
  image: ClusterImage,
  policy: ControllerPolicy,
  name: string,
  configs: ConfigMap,
): ConfigMap {
  if (!isInternalTopic(name) && !isRegistryTopic({ name, configs })) return configs
  // A stronger default is kept, unless the topic's own write quorum contradicts it.
  const isStrong =
    !configs.has('write.quorum') && policy.replication(new Map()).replicationMode === 'strong'
  // These mean nothing to a lone broker, whose topics stay as an earlier version stored them.
  const replicated: [string, string][] = [
    ['replication.mode', isStrong ? 'strong' : 'majority'],
    ['unclean.leader.election.enable', 'false'],
  ]
  const pinned = new Map([
    [
      'ack.after',
      configs.get('write.caching')?.trim().toLowerCase() === 'true' ? 'memory' : 'fsync',
    ],
    ...(image.isAlone ? [] : replicated),
    // Under an earlier release, only a client could have created these topics.
    ...(name === TRANSACTIONS_TOPIC || name === SHARE_STATE_TOPIC
      ? [['cleanup.policy', 'compact'] as const]
      : []),
    ...configs,
  ])
  return pinned.size === configs.size ? configs : pinned
}

/** The outcome of an attempt to write, delete or grow the registry's topic. */
export const REGISTRY_OWNED: Outcome = errorOutcome(
  ErrorCode.INVALID_TOPIC_EXCEPTION,
  `${SCHEMAS_TOPIC} holds the schema registry; set ${REGISTRY_SETTING}=false to release it.`,
)

/** An older leader would append without validating, so these settings need the level too. */
function validationRecords(
  image: ClusterImage,
  policy: ControllerPolicy,
  name: string,
  configs: ConfigMap,
): MetadataRecord[] | Outcome {
  if (![...configs.keys()].some((key) => /^(confluent\.|schema\.plain)/.test(key))) return []
  if ((TOPIC_ROLES.has(name) || name === SCHEMAS_TOPIC) && validates((key) => configs.get(key))) {
    return errorOutcome(ErrorCode.INVALID_CONFIG, `The topic ${name} cannot validate its records.`)
  }
  if (hasLevel(image, TABLE_FEATURE.level)) return []
  const fault = firstUseFault(image, TABLE_FEATURE, policy.cluster().finalizesFeatures)
  if (fault === null) return [TABLE_FEATURE]
  return errorOutcome(ErrorCode.UNSUPPORTED_VERSION, `Cannot validate ${name}: ${fault}.`)
}

/** Returns the records that must precede a topic's new settings, or the reason to refuse them. */
export function registryRecords(
  image: ClusterImage,
  policy: ControllerPolicy,
  { name, configs, partitions }: { name: string; configs: ConfigMap; partitions: number },
): MetadataRecord[] | Outcome {
  const ofValidation = validationRecords(image, policy, name, configs)
  const isRegistry = isRegistryTopic({ name: SCHEMAS_TOPIC, configs })
  if ('code' in ofValidation || !isRegistry) return ofValidation
  const isPlain =
    configs.get('cleanup.policy')?.trim() === 'compact' && !policy.replication(configs).table
  if (name !== SCHEMAS_TOPIC || partitions !== 1 || !isPlain) {
    const needs = `the topic ${SCHEMAS_TOPIC} with one partition and cleanup.policy=compact`
    return errorOutcome(ErrorCode.INVALID_CONFIG, `${REGISTRY_SETTING} needs ${needs}.`)
  }
  if (hasLevel(image, TABLE_FEATURE.level)) return []
  const fault = firstUseFault(image, TABLE_FEATURE, policy.cluster().finalizesFeatures)
  if (fault === null) return [TABLE_FEATURE]
  return errorOutcome(ErrorCode.UNSUPPORTED_VERSION, `Cannot start the schema registry: ${fault}.`)
}
