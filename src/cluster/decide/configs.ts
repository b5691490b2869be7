// Controller decisions for AlterConfigs and IncrementalAlterConfigs (KIP-339). Changes are atomic
// per resource, so one invalid setting rejects all changes to that resource. Changing a topic's
// quorums or durability opens a new leader epoch, because both are fixed within an epoch.
import { ErrorCode } from '../../base/error-codes.ts'
import { AUDIT_TOPIC } from '../../security/audit/audit-event.ts'
import type { ConfigEntry, ControllerPolicy, Decision, Outcome } from '../decision.ts'
import { OK, errorOutcome, findDuplicates, imageWith } from '../decision.ts'
import type { ClusterImage, ConfigMap, TopicImage } from '../image.ts'
import { holdersOf, NO_CONFIGS, PROPERTY_OWNER } from '../image.ts'
import { sameQuorum } from '../partition-change.ts'
import type { ConfigOwner, MetadataRecord } from '../records.ts'
import { AUDIT_READ_ONLY, TOPIC_ROLES, validateTopicName } from '../topic-name.ts'
import { withPinnedSettings } from './internal-topics.ts'

/** Kafka's codes for config resource types. */
export const ResourceType = {
  TOPIC: 2,
  BROKER: 4,
  BROKER_LOGGER: 8,
  CLIENT_METRICS: 16,
  GROUP: 32,
} as const

/** Kafka's codes for incremental config operations. */
export const ConfigOperation = { SET: 0, DELETE: 1, APPEND: 2, SUBTRACT: 3 } as const

/** One step of an incremental change. */
export interface ConfigStep extends ConfigEntry {
  readonly operation: number
}

/** A change to one resource's settings, either a full replacement or incremental steps. */
export interface ConfigChange {
  readonly resourceType: number
  readonly resourceName: string
  /** The complete new settings. Omitted settings revert to their defaults. */
  readonly replace?: readonly ConfigEntry[]
  readonly steps?: readonly ConfigStep[]
}

/** The outcome for one resource. */
export interface ChangedConfigs extends Outcome {
  readonly resourceType: number
  readonly resourceName: string
}

interface Target {
  readonly owner: ConfigOwner
  readonly ownerId: string
  readonly configs: ConfigMap
}

const resolveTarget = (image: ClusterImage, change: ConfigChange): Target | Outcome => {
  const { resourceType, resourceName } = change
  if (resourceType === ResourceType.TOPIC) {
    const error = validateTopicName(resourceName)
    if (error !== null) return errorOutcome(ErrorCode.INVALID_TOPIC_EXCEPTION, error)
    const topic = image.topicByName(resourceName)
    return topic === undefined
      ? errorOutcome(
          ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
          `The topic '${resourceName}' does not exist.`,
        )
      : { owner: 'topic', ownerId: topic.id, configs: topic.configs }
  }
  if (resourceType !== ResourceType.BROKER) {
    return errorOutcome(
      ErrorCode.INVALID_REQUEST,
      `Settings of resource type ${resourceType} cannot be altered.`,
    )
  }
  const id = Number(resourceName)
  if (resourceName !== '' && (String(id) !== resourceName || image.broker(id) === undefined)) {
    return errorOutcome(
      ErrorCode.INVALID_REQUEST,
      `No broker with id '${resourceName}' is registered.`,
    )
  }
  return { owner: 'broker', ownerId: resourceName, configs: image.brokerConfigs(resourceName) }
}

const toConfigMap = (entries: readonly ConfigEntry[]): ConfigMap | Outcome => {
  const next = new Map<string, string>()
  for (const { name, value } of entries) {
    if (value === null) {
      return errorOutcome(ErrorCode.INVALID_REQUEST, `Null value not supported for: ${name}`)
    }
    next.set(name, value)
  }
  return next
}

/** Splits a list as Kafka's controller does. Keeps whitespace and drops trailing empty items. */
const splitList = (value: string): string[] => {
  const items = value.split(',')
  while (value !== '' && items.at(-1) === '') items.pop()
  return items
}

/** APPEND adds each missing item. SUBTRACT removes the first occurrence of each item. */
const applyListOperation = (list: string, operation: number, value: string): string => {
  const items = splitList(list).filter((item) => item !== '')
  for (const item of splitList(value)) {
    const at = items.indexOf(item)
    if (operation === ConfigOperation.SUBTRACT && at >= 0) items.splice(at, 1)
    else if (operation === ConfigOperation.APPEND && at < 0) items.push(item)
  }
  return items.join(',')
}

const applySteps = (
  target: Target,
  steps: readonly ConfigStep[],
  policy: ControllerPolicy,
): ConfigMap | Outcome => {
  const next = new Map(target.configs)
  for (const { name, value, operation } of steps) {
    if (operation === ConfigOperation.DELETE) {
      next.delete(name)
      continue
    }
    if (operation < ConfigOperation.SET || operation > ConfigOperation.SUBTRACT) {
      return errorOutcome(
        ErrorCode.INVALID_REQUEST,
        `Operation ${operation} on ${name} is not known.`,
      )
    }
    if (value === null) {
      return errorOutcome(ErrorCode.INVALID_REQUEST, `Null value not supported for: ${name}`)
    }
    if (operation === ConfigOperation.SET) {
      next.set(name, value)
      continue
    }
    const start = policy.listDefault(target.owner, name)
    if (start === null) {
      const verb = operation === ConfigOperation.APPEND ? 'APPEND to' : 'SUBTRACT from'
      return errorOutcome(
        ErrorCode.INVALID_CONFIG,
        `Can't ${verb} key ${name} because its type is not LIST.`,
      )
    }
    next.set(name, applyListOperation(next.get(name) ?? start, operation, value))
  }
  return next
}

const validateConfigs = (
  image: ClusterImage,
  policy: ControllerPolicy,
  target: Target,
  next: ConfigMap,
): Outcome => {
  if (target.owner === 'topic') {
    const factors = new Set<number>()
    image
      .topicById(target.ownerId)
      ?.partitions.forEach(({ replicas }) => factors.add(replicas.length))
    for (const factor of factors) {
      const error = policy.validateTopicConfig(next, factor, target.configs)
      if (error !== null) return errorOutcome(ErrorCode.INVALID_CONFIG, error)
    }
    return OK
  }
  const error = policy.validateBrokerConfig(target.ownerId, next, target.configs)
  return error === null ? OK : errorOutcome(ErrorCode.INVALID_REQUEST, error)
}

const configRecords = (target: Target, next: ConfigMap): MetadataRecord[] => {
  const { owner, ownerId, configs } = target
  const records: MetadataRecord[] = []
  for (const name of new Set([...configs.keys(), ...next.keys()])) {
    const value = next.get(name) ?? null
    if (value === (configs.get(name) ?? null)) continue
    records.push({ kind: 'config', owner, ownerId, name, value })
  }
  return records
}

/** New epochs for the partitions of `topic` whose quorums or durability change. */
const epochRecords = (
  policy: ControllerPolicy,
  topic: TopicImage,
  next: ConfigMap,
  changesAck: boolean,
): MetadataRecord[] => {
  const records: MetadataRecord[] = []
  for (const partition of topic.partitions.values()) {
    const quorum = policy.quorum(next, partition.copyset.length)
    const isAffected = changesAck && holdersOf(partition).length > 1
    if (!isAffected && sameQuorum(quorum, partition.quorum)) continue
    const { index, leader, leaderBrokerEpoch } = partition
    const leaderEpoch = partition.leaderEpoch + 1
    const open = { topicId: topic.id, index, leader, leaderEpoch, leaderBrokerEpoch }
    records.push({ kind: 'openEpoch', ...open, copyset: null, quorum, acceptsLoss: false })
  }
  return records
}

/** The epochs that new settings require. The reconciler applies inherited changes of quorums. */
const epochsFor = (
  image: ClusterImage,
  policy: ControllerPolicy,
  { owner, ownerId, configs }: Target,
  next: ConfigMap,
): MetadataRecord[] => {
  const topic = owner === 'topic' ? image.topicById(ownerId) : undefined
  if (topic !== undefined) {
    const changesAck = policy.replication(configs).ackAfter !== policy.replication(next).ackAfter
    return epochRecords(policy, topic, next, changesAck)
  }
  const changed = [...configs.keys(), ...next.keys()].filter(
    (name) => configs.get(name) !== next.get(name),
  )
  return [...image.allTopics()]
    .filter((heir) => changed.some((name) => policy.inheritsAckFrom(heir.configs, name)))
    .flatMap((heir) => epochRecords(policy, heir, heir.configs, true))
}

const keyOf = ({ resourceType, resourceName }: ConfigChange): string =>
  `${resourceType}/${resourceName}`

const checkDuplicates = (change: ConfigChange, duplicates: ReadonlySet<string>): Outcome => {
  if (duplicates.has(keyOf(change))) {
    return errorOutcome(ErrorCode.INVALID_REQUEST, 'Each resource must appear at most once.')
  }
  const names = (change.replace ?? change.steps ?? []).map(({ name }) => name)
  return findDuplicates(names).size === 0
    ? OK
    : errorOutcome(ErrorCode.INVALID_REQUEST, 'Error due to duplicate config keys.')
}

/** Decides config changes. Returns one result per resource, in request order. */
export const alterConfigs = (
  image: ClusterImage,
  policy: ControllerPolicy,
  changes: readonly ConfigChange[],
  validateOnly: boolean,
  { isFromBroker }: { readonly isFromBroker: boolean } = { isFromBroker: false },
): Decision<readonly ChangedConfigs[]> => {
  const entries: MetadataRecord[][] = []
  const duplicates = findDuplicates(changes.map(keyOf))
  // Two resources of one request may both open an epoch of the same partition.
  let current = image
  const decide = (change: ConfigChange): Outcome => {
    const uniqueness = checkDuplicates(change, duplicates)
    if (uniqueness.code !== 0) return uniqueness
    const target = resolveTarget(image, change)
    if ('code' in target) return target
    if (change.resourceName === AUDIT_TOPIC && !isFromBroker) return AUDIT_READ_ONLY
    const wanted =
      change.replace !== undefined
        ? toConfigMap(change.replace)
        : applySteps(target, change.steps ?? [], policy)
    if ('code' in wanted) return wanted
    const next =
      target.owner === 'topic'
        ? withPinnedSettings(image, policy, change.resourceName, wanted)
        : wanted
    const error = validateConfigs(image, policy, target, next.size === 0 ? NO_CONFIGS : next)
    if (error.code !== 0) return error
    const records = [...configRecords(target, next), ...epochsFor(current, policy, target, next)]
    current = imageWith(current, records)
    if (records.length > 0) entries.push(records)
    return OK
  }
  const result = changes.map((change) => {
    const { resourceType, resourceName } = change
    return { resourceType, resourceName, ...decide(change) }
  })
  return { entries: validateOnly ? [] : entries, result }
}

/** Gives the internal topics that an earlier version created the overrides that they lack. */
export const pinInternalTopics = (
  image: ClusterImage,
  policy: ControllerPolicy,
): MetadataRecord[] => {
  const changes = [...TOPIC_ROLES.keys()]
    .filter((name) => {
      const configs = image.topicByName(name)?.configs
      return configs !== undefined && withPinnedSettings(image, policy, name, configs) !== configs
    })
    .map((resourceName) => ({ resourceType: ResourceType.TOPIC, resourceName, steps: [] }))
  return alterConfigs(image, policy, changes, false, { isFromBroker: true }).entries.flat()
}

/** Sets a property if its value is `expected`. Null means absent. Returns the value afterwards. */
export const setProperty = (
  image: ClusterImage,
  name: string,
  expected: string | null,
  value: string | null,
): Decision<string | null> => {
  const current = image.property(name) ?? null
  if (current !== expected || current === value) return { entries: [], result: current }
  return {
    entries: [[{ kind: 'config', owner: 'broker', ownerId: PROPERTY_OWNER, name, value }]],
    result: value,
  }
}
