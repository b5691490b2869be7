// The controller's rules for the topic of the schema registry. A cluster may already have a
// `_schemas` that another registry writes, so the name alone means nothing. The brokers own the
// topic only while it has the setting `schema.registry.enable`.
import { ErrorCode } from '../../base/error-codes.ts'
import { errorOutcome, type ControllerPolicy, type Outcome } from '../decision.ts'
import type { ClusterImage, ConfigMap } from '../image.ts'
import type { MetadataRecord } from '../records.ts'
import { REGISTRY_SETTING, SCHEMAS_TOPIC, isRegistryTopic } from '../topic-name.ts'
import { TABLE_FEATURE, firstUseFault, hasLevel } from './features.ts'

/** The outcome of an attempt to write, delete or grow the registry's topic. */
export const REGISTRY_OWNED: Outcome = errorOutcome(
  ErrorCode.INVALID_TOPIC_EXCEPTION,
  `${SCHEMAS_TOPIC} holds the built-in schema registry; set ${REGISTRY_SETTING}=false to release it.`,
)

/** Returns the records that must precede a topic's new settings, or the reason to refuse them. */
export function registryRecords(
  image: ClusterImage,
  policy: ControllerPolicy,
  { name, configs, partitions }: { name: string; configs: ConfigMap; partitions: number },
): MetadataRecord[] | Outcome {
  if (!isRegistryTopic({ name: SCHEMAS_TOPIC, configs })) return []
  const isPlain = configs.get('cleanup.policy')?.trim() === 'compact' && !policy.replication(configs).table
  if (name !== SCHEMAS_TOPIC || partitions !== 1 || !isPlain) {
    const needs = `the topic ${SCHEMAS_TOPIC} with one partition and cleanup.policy=compact`
    return errorOutcome(ErrorCode.INVALID_CONFIG, `${REGISTRY_SETTING} needs ${needs}.`)
  }
  if (hasLevel(image, TABLE_FEATURE.level)) return []
  const fault = firstUseFault(image, TABLE_FEATURE, policy.cluster().finalizesFeatures)
  if (fault === null) return [TABLE_FEATURE]
  return errorOutcome(ErrorCode.UNSUPPORTED_VERSION, `Cannot start the schema registry: ${fault}.`)
}
