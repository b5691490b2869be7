// The durability and the shape of internal topics (INV-125). No client deletes, truncates or grows
// one, or changes its cleanup policy. Defaults are chosen for user data, and a weak one must not
// reach committed offsets. An internal topic therefore always has its own value of each setting
// that decides what an acknowledgement means. An administrator can still set another value.
//
// The values are stored as overrides, so brokers of every version and with any defaults agree.
//
// A cluster may already have a `_schemas` that another registry writes, so that name alone means
// nothing. The topic belongs to the brokers only while it has `schema.registry.enable`.
//
// A queue gets a topic with its first dead job. It follows the replicas, the quorum and the tier of
// the queue's topic, and is deleted with it. The group reads it like a further partition, but only
// below `queue.retry.offset`. One change of that setting therefore sends jobs back, without a copy
// that other groups would see.
import { ErrorCode } from '../../base/error-codes.ts'
import { validates } from '../../services/schemas/ports/payloads.ts'
import {
  errorOutcome,
  type ClusterRules,
  type ControllerPolicy,
  type Outcome,
} from '../decision.ts'
import {
  NO_CONFIGS,
  PROPERTY_OWNER,
  type ClusterImage,
  type ConfigMap,
  type TopicImage,
} from '../image.ts'
import type { MetadataRecord } from '../records.ts'
import {
  AUDIT_READ_ONLY,
  HTTP_TRANSACTIONS_TOPIC,
  LEDGER_TOPIC,
  OFFSETS_TOPIC,
  REGISTRY_SETTING,
  RESTORES_PROPERTY,
  SCHEMAS_TOPIC,
  SPENT_IDS_PROPERTY,
  TOPIC_ROLES,
  TRANSACTIONS_TOPIC,
  hasUserRecords,
  isDeadJobsTopic,
  isInternalTopic,
  isRegistryTopic,
} from '../topic-name.ts'
import { CONSISTENCY_LEVEL, TABLE_FEATURE, firstUseFault, hasLevel } from './features.ts'
import { isDiskless, withStorageMode } from './storage-mode.ts'

const POLICY = 'cleanup.policy'

/** Returns a topic's fixed cleanup policy. Retention would delete a coordinator's live state. */
function policyOf(name: string): string | undefined {
  const role = TOPIC_ROLES.get(name)
  if (role === 'coordinator' || name === LEDGER_TOPIC) return 'compact'
  return role === 'receipts' ? 'delete' : undefined
}

/** Whether a service keeps its state in a topic. */
export const hasPinnedSettings = (topic: Pick<TopicImage, 'name' | 'configs'>): boolean =>
  isInternalTopic(topic.name) || isRegistryTopic(topic) || topic.name === LEDGER_TOPIC

/** Returns the settings of topic `name` with the overrides that it must have. */
export function withPinnedSettings(
  image: ClusterImage,
  policy: ControllerPolicy,
  name: string,
  configs: ConfigMap,
): ConfigMap {
  if (!hasPinnedSettings({ name, configs })) return withStorageMode(image, policy, name, configs)
  // A stronger default is kept, unless the topic's own write quorum contradicts it.
  const isStrong =
    !configs.has('write.quorum') && policy.replication(new Map()).replicationMode === 'strong'
  // These mean nothing to a lone broker, whose topics stay as an earlier version stored them.
  const replicated: [string, string][] = [
    ['replication.mode', isStrong ? 'strong' : 'majority'],
    ['unclean.leader.election.enable', 'false'],
  ]
  const defaults = image.isAlone ? [] : replicated
  if (isDeadJobsTopic(name)) return deadJobsSettings(image, policy, configs, defaults)
  const cleanup = policyOf(name)
  return new Map([
    [
      'ack.after',
      configs.get('write.caching')?.trim().toLowerCase() === 'true' ? 'memory' : 'fsync',
    ],
    ...defaults,
    ...configs,
    ...(cleanup === undefined ? [] : [[POLICY, cleanup] as const]),
  ])
}

/** The outcome of an attempt to write, delete or grow the registry's topic. */
export const REGISTRY_OWNED: Outcome = errorOutcome(
  ErrorCode.INVALID_TOPIC_EXCEPTION,
  `${SCHEMAS_TOPIC} holds the schema registry; set ${REGISTRY_SETTING}=false to release it. ` +
    'Without it, existing records cannot be decoded, or get the schemas of a later import.',
)

/** Covers the ids of one registry, and the skips after its accepted losses. */
const SPENT_MILLIONS = 10

/** Keeps the next registry from the ids of a deleted one, while a topic may have their records. */
export function spentIdsRecords(image: ClusterImage, topic: TopicImage): MetadataRecord[] {
  if (topic.name !== SCHEMAS_TOPIC) return []
  const [spent = 0, restores = 0] = [SPENT_IDS_PROPERTY, RESTORES_PROPERTY].map((name) =>
    Number(image.property(name) ?? 0),
  )
  const isNeeded = [...image.allTopics()].some(
    ({ id, name }) => id !== topic.id && hasUserRecords(name),
  )
  if (!isNeeded && spent === 0) return []
  const value = isNeeded ? String(spent + restores + SPENT_MILLIONS) : null
  return [
    { kind: 'config', owner: 'broker', ownerId: PROPERTY_OWNER, name: SPENT_IDS_PROPERTY, value },
  ]
}

/** Returns why a client may not ask for these settings of a topic, or null. */
export function settingRefusal(name: string, wanted: ConfigMap): Outcome | null {
  if (TOPIC_ROLES.get(name) === 'audit') return AUDIT_READ_ONLY
  const cleanup = policyOf(name)
  if (cleanup === undefined || (wanted.get(POLICY)?.trim() ?? cleanup) === cleanup) return null
  return errorOutcome(ErrorCode.INVALID_CONFIG, `The brokers need ${POLICY}=${cleanup} in ${name}.`)
}

/** Returns why a topic cannot be deleted or gain partitions, or null. */
export function shapeRefusal(
  image: ClusterImage,
  topic: TopicImage,
  act: 'delete' | 'add partitions to',
): Outcome | null {
  const { name } = topic
  if (TOPIC_ROLES.get(name) === 'audit') return AUDIT_READ_ONLY
  if (isRegistryTopic(topic)) return REGISTRY_OWNED
  // A lone broker moves its groups to their new partitions.
  const isRelocated = act !== 'delete' && name === OFFSETS_TOPIC && image.isAlone
  if (!TOPIC_ROLES.has(name) || isRelocated) return null
  return errorOutcome(
    act === 'delete' ? ErrorCode.INVALID_TOPIC_EXCEPTION : ErrorCode.INVALID_PARTITIONS,
    `Cannot ${act} ${name}: the brokers would lose the state that they keep in it.`,
  )
}

/**
 * Returns why a client may not create, change or delete a topic of dead jobs, or null. The broker
 * that the client calls checks this, because brokers and links ask the controller for all three.
 */
export const deadJobsRefusal = (name: string): Outcome | null =>
  isDeadJobsTopic(name)
    ? errorOutcome(
        ErrorCode.INVALID_TOPIC_EXCEPTION,
        "Only the brokers change a topic of dead jobs: change the queue's topic, or drop the jobs.",
      )
    : null

/** The replication factor that the controller gives a topic as brokers join, or 0. */
export function replicasWanted(
  image: ClusterImage,
  topic: TopicImage,
  { offsetsReplicas, transactionsReplicas }: ClusterRules,
): number {
  const { name, configs } = topic
  if (name === TRANSACTIONS_TOPIC || name === HTTP_TRANSACTIONS_TOPIC) return transactionsReplicas
  if (!hasPinnedSettings(topic)) return 0
  const served = image.topicByName(configs.get(QUEUE_TOPIC) ?? '')?.partitions.values() ?? []
  return [...served].reduce((most, one) => Math.max(most, one.replicas.length), offsetsReplicas)
}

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
  // An older broker would decode with the same id of the default context.
  const feature = configs.has('confluent.schema.validation.context.name') ? FEATURE : TABLE_FEATURE
  if (hasLevel(image, feature.level)) return []
  const fault = firstUseFault(image, feature, policy.cluster().finalizesFeatures)
  if (fault === null) return [feature]
  return errorOutcome(ErrorCode.UNSUPPORTED_VERSION, `Cannot validate ${name}: ${fault}.`)
}

/** Returns the records that must precede a topic's new settings, or the reason to refuse them. */
export function registryRecords(
  image: ClusterImage,
  policy: ControllerPolicy,
  { name, configs, partitions }: { name: string; configs: ConfigMap; partitions: number },
): MetadataRecord[] | Outcome {
  const ofJobs = deadJobsRecords(image, policy, name, configs)
  if ('code' in ofJobs || ofJobs.length > 0) return ofJobs
  const ofValidation = validationRecords(image, policy, name, configs)
  const isRegistry = isRegistryTopic({ name: SCHEMAS_TOPIC, configs })
  const isCompacted = configs.get(POLICY)?.trim() === 'compact'
  // AlterConfigs drops all settings that it omits, so it could release the topic to retention.
  if (!isCompacted && isRegistryTopic(image.topicByName(name)))
    return errorOutcome(
      ErrorCode.INVALID_CONFIG,
      `The registry needs ${POLICY}=compact in ${name}.`,
    )
  if ('code' in ofValidation || !isRegistry) return ofValidation
  const isPlain = isCompacted && !policy.replication(configs).table
  if (name !== SCHEMAS_TOPIC || partitions !== 1 || !isPlain) {
    const needs = `the topic ${SCHEMAS_TOPIC} with one partition and cleanup.policy=compact`
    return errorOutcome(ErrorCode.INVALID_CONFIG, `${REGISTRY_SETTING} needs ${needs}.`)
  }
  if (hasLevel(image, TABLE_FEATURE.level)) return []
  const fault = firstUseFault(image, TABLE_FEATURE, policy.cluster().finalizesFeatures)
  if (fault === null) return [TABLE_FEATURE]
  return errorOutcome(ErrorCode.UNSUPPORTED_VERSION, `Cannot start the schema registry: ${fault}.`)
}

/** The setting that names the queue's topic. */
export const QUEUE_TOPIC = 'queue.topic'
/** The setting below whose offset the jobs were sent back. */
export const RETRY_OFFSET = 'queue.retry.offset'

const FEATURE = { ...TABLE_FEATURE, level: CONSISTENCY_LEVEL }

const FIXED = Object.entries({
  'ack.after': 'fsync',
  'cleanup.policy': 'delete',
  'retention.ms': '-1',
  'retention.bytes': '-1',
  // A tiered topic of dead jobs rolls up to one segment a second. Only its archive merges them.
  'local.retention.ms': '600000',
  'local.retention.bytes': '-2',
  // Each job has passed the limit of its own topic.
  'max.message.bytes': String(2 ** 31 - 1),
  'compression.type': 'producer',
  // A snapshot counts a dead job as settled, so the bucket must get it at once.
  'tier.upload.max.lag.ms': '1000',
})
const INHERITED = [
  'remote.storage.enable',
  'remote.log.copy.disable',
  'tier.stores',
  'tier.ack.stores',
]
const DERIVED = [...INHERITED, 'min.insync.replicas', 'write.quorum', 'read.quorum']

/** Returns the settings with which dead jobs are as durable as the records of their queue. */
function deadJobsSettings(
  image: ClusterImage,
  policy: ControllerPolicy,
  configs: ConfigMap,
  defaults: readonly [string, string][],
): ConfigMap {
  const source = image.topicByName(configs.get(QUEUE_TOPIC) ?? '')?.configs ?? NO_CONFIGS
  const next = new Map([
    ...[...configs].filter(([name]) => !DERIVED.includes(name)),
    ...[...source].filter(([name]) => INHERITED.includes(name)),
    ...defaults,
    ...FIXED,
  ])
  const { replicationMode, minInsyncReplicas, writeQuorum = -1 } = policy.replication(source)
  // Unlike write.quorum, this setting is valid while the topic still gains replicas.
  const quorum = Math.max(minInsyncReplicas, writeQuorum)
  if (quorum > 1) next.set('min.insync.replicas', String(quorum))
  if (replicationMode === 'strong') next.set('replication.mode', replicationMode)
  if (isDiskless(source)) next.set('remote.storage.enable', 'true')
  return next
}

/** The topics of dead jobs by the name of their queue's topic, for each image that was asked. */
const INDEXES = new WeakMap<ClusterImage, Map<string | undefined, TopicImage[]>>()

/** Returns the topics of dead jobs of all queues of a topic. */
export function deadJobsTopicsOf(image: ClusterImage, name: string): readonly TopicImage[] {
  let index = INDEXES.get(image)
  if (index === undefined) {
    const all = [...image.allTopics()].filter((topic) => isDeadJobsTopic(topic.name))
    INDEXES.set(image, (index = Map.groupBy(all, ({ configs }) => configs.get(QUEUE_TOPIC))))
  }
  return index.get(name) ?? []
}

/** Returns why the cluster cannot keep dead jobs and delays yet, or null. */
export const jobsFault = (image: ClusterImage, finalizesFeatures: boolean): string | null =>
  hasLevel(image, FEATURE.level) ? null : firstUseFault(image, FEATURE, finalizesFeatures)

/** Returns the records that must precede a topic's new settings, or the reason to refuse them. */
function deadJobsRecords(
  image: ClusterImage,
  policy: ControllerPolicy,
  name: string,
  configs: ConfigMap,
): MetadataRecord[] | Outcome {
  const invalid = (text: string): Outcome => errorOutcome(ErrorCode.INVALID_CONFIG, text)
  if (!isDeadJobsTopic(name)) {
    const own = [QUEUE_TOPIC, RETRY_OFFSET].find((setting) => configs.has(setting))
    return own === undefined ? [] : invalid(`Only the brokers set ${own}, for dead jobs.`)
  }
  if (image.topicByName(configs.get(QUEUE_TOPIC) ?? '') === undefined) {
    return invalid(`The name ${name} is reserved for the dead jobs of an existing topic.`)
  }
  // An older broker would show the topic to clients, and deliver all its jobs.
  const fault = jobsFault(image, policy.cluster().finalizesFeatures)
  if (fault === null) return hasLevel(image, FEATURE.level) ? [] : [FEATURE]
  return errorOutcome(ErrorCode.UNSUPPORTED_VERSION, `Cannot keep dead jobs: ${fault}.`)
}
