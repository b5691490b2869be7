// Controller decisions for AlterConfigs and IncrementalAlterConfigs (KIP-339). Changes are atomic
// per resource, so one invalid setting rejects all changes to that resource. Changing a topic's
// quorums or durability opens a new leader epoch, because both are fixed within an epoch.
import { must } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import type { ConfigEntry, ControllerPolicy, Decision, Outcome } from '../decision.ts'
import { OK, errorOutcome, findDuplicates, imageWith } from '../decision.ts'
import type { ClusterImage, ConfigMap, TopicImage } from '../image.ts'
import { holdersOf, NO_CONFIGS, PROPERTY_OWNER } from '../image.ts'
import { groupOwnershipRecords, ownershipRecords, settingsRefusal } from '../links/rules.ts'
import { sameQuorum } from '../partition-change.ts'
import type { ConfigOwner, MetadataRecord } from '../records.ts'
import { scopedId, scopedNames, type Scope } from '../scopes.ts'
import { validateTopicName } from '../topic-name.ts'
import { hasLevel } from './features.ts'
import {
  deadJobsTopicsOf,
  hasPinnedSettings,
  settingRefusal,
  withPinnedSettings,
} from './internal-topics.ts'
import { unmetCondition, type Expected } from './tables.ts'
import { limitRecords, serviceRecords } from './service-rules.ts'

/** Kafka's codes for config resource types. */
export const ResourceType = {
  TOPIC: 2,
  BROKER: 4,
  BROKER_LOGGER: 8,
  CLIENT_METRICS: 16,
  GROUP: 32,
} as const

/** The resource type of an address's quota. It exceeds int8, so no client can name it. */
export const IP_RESOURCE = 256

/** The resource types that scopes.ts stores, with the most resources that a cluster holds. */
export const SCOPES: ReadonlyMap<number, { readonly scope: Scope; readonly countMax: number }> =
  new Map([
    [ResourceType.GROUP, { scope: 'group', countMax: 10_000 }],
    [ResourceType.CLIENT_METRICS, { scope: 'client-metrics', countMax: 100 }],
    [IP_RESOURCE, { scope: 'ip', countMax: 10_000 }],
  ])

/** The level of `stratalog.version` from which every broker applies the settings of scopes. */
const SCOPES_LEVEL = 3
const SCOPED_NAME_LENGTH_MAX = 1024
/** The limit on all values of one resource together. */
const SCOPED_VALUES_LENGTH_MAX = 4096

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
  /** Conditions on a topic. An older controller ignores them. */
  readonly expected?: Expected
  /** Set if a link copies the settings of a group. */
  readonly isCopied?: boolean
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
  readonly scope?: Scope
}

const scopedTarget = (image: ClusterImage, scope: Scope, name: string): Target | Outcome => {
  // The empty address holds the default quota.
  if ((name === '' && scope !== 'ip') || name.length > SCOPED_NAME_LENGTH_MAX) {
    const text = `A ${scope} name must have 1 to ${SCOPED_NAME_LENGTH_MAX} characters.`
    return errorOutcome(ErrorCode.INVALID_REQUEST, text)
  }
  if (!image.isAlone && !hasLevel(image, SCOPES_LEVEL)) {
    const text = `Cannot store ${scope} settings: they need stratalog.version ${SCOPES_LEVEL}.`
    return errorOutcome(ErrorCode.UNSUPPORTED_VERSION, text)
  }
  const ownerId = scopedId(scope, name)
  return { owner: 'broker', ownerId, configs: image.brokerConfigs(ownerId), scope }
}

const resolveTarget = (image: ClusterImage, change: ConfigChange): Target | Outcome => {
  const { resourceType, resourceName } = change
  if (resourceType === ResourceType.TOPIC) {
    const error = validateTopicName(resourceName)
    if (error !== null) return errorOutcome(ErrorCode.INVALID_TOPIC_EXCEPTION, error)
    const topic = image.topicByName(resourceName)
    if (topic === undefined) {
      const text = `The topic '${resourceName}' does not exist.`
      return errorOutcome(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, text)
    }
    const target = { owner: 'topic', ownerId: topic.id, configs: topic.configs } as const
    return unmetCondition(topic, change.expected) ?? target
  }
  const scope = SCOPES.get(resourceType)?.scope
  if (scope !== undefined) return scopedTarget(image, scope, resourceName)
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
    const start = policy.listDefault(target.scope ?? target.owner, name)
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
  if (target.scope !== undefined) {
    if ([...next.values()].join('').length <= SCOPED_VALUES_LENGTH_MAX)
      return policy.validateScopedConfig(target.scope, next, target.configs)
    const text = `A resource's values may have ${SCOPED_VALUES_LENGTH_MAX} characters in all.`
    return errorOutcome(ErrorCode.INVALID_CONFIG, text)
  }
  if (target.owner === 'topic') {
    const refusal = settingsRefusal(image, target.ownerId, next)
    if (refusal !== null) return refusal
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

type ConfigRecord = MetadataRecord & { readonly kind: 'config' }

const configRecords = (target: Target, next: ConfigMap): ConfigRecord[] => {
  const { owner, ownerId, configs } = target
  const records: ConfigRecord[] = []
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
  { owner, ownerId, configs, scope }: Target,
  next: ConfigMap,
): MetadataRecord[] => {
  if (scope !== undefined) return []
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

/** The records that give an internal topic the overrides that it must have. */
const pinRecords = (
  image: ClusterImage,
  policy: ControllerPolicy,
  id: string,
): MetadataRecord[] => {
  const { name, configs } = must(image.topicById(id), 'The topic exists')
  const target = { owner: 'topic', ownerId: id, configs } as const
  const next = withPinnedSettings(image, policy, name, configs)
  const changed = configRecords(target, next)
  return changed.length === 0 ? [] : [...changed, ...epochsFor(image, policy, target, next)]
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
  const counts = new Map<Scope, number>()
  const decide = (change: ConfigChange): Outcome => {
    const uniqueness = checkDuplicates(change, duplicates)
    if (uniqueness.code !== 0) return uniqueness
    const target = resolveTarget(image, change)
    if ('code' in target) return target
    const wanted =
      change.replace !== undefined
        ? toConfigMap(change.replace)
        : applySteps(target, change.steps ?? [], policy)
    if ('code' in wanted) return wanted
    const isFromClient = target.owner === 'topic' && !isFromBroker
    const refusal = isFromClient ? settingRefusal(change.resourceName, wanted) : null
    if (refusal !== null) return refusal
    const next =
      target.owner === 'topic'
        ? withPinnedSettings(image, policy, change.resourceName, wanted)
        : wanted
    const error = validateConfigs(image, policy, target, next.size === 0 ? NO_CONFIGS : next)
    if (error.code !== 0) return error
    const name = change.resourceName
    const partitions = image.topicByName(name)?.partitions.size ?? 0
    const ofServices =
      target.owner === 'topic'
        ? serviceRecords(current, policy, { name, configs: next, partitions })
        : limitRecords(current, policy, next)
    if ('code' in ofServices) return ofServices
    const limit = SCOPES.get(change.resourceType)
    if (limit !== undefined && target.configs.size === 0 && next.size > 0) {
      const { scope, countMax } = limit
      const count = counts.get(scope) ?? scopedNames(image, scope).length
      const text = `A cluster holds at most ${countMax} ${scope} resources; delete unused ones.`
      if (count >= countMax) return errorOutcome(ErrorCode.POLICY_VIOLATION, text)
      counts.set(scope, count + 1)
    }
    const changed = configRecords(target, next)
    // A replacement restates the settings that its author has only read.
    const touched = (change.steps ?? changed).map((one) => one.name)
    const records = [
      ...ofServices,
      ...changed,
      ...(target.owner === 'topic'
        ? ownershipRecords(current, target.ownerId, { touched, next })
        : []),
      ...(target.scope === 'group' && change.isCopied !== true
        ? groupOwnershipRecords(
            current,
            name,
            { touched, next },
            policy.cluster().finalizesFeatures,
          )
        : []),
      ...epochsFor(current, policy, target, next),
    ]
    current = imageWith(current, records)
    const followers = target.owner === 'topic' ? deadJobsTopicsOf(image, name) : []
    const pins = followers.flatMap(({ id }) => pinRecords(current, policy, id))
    current = imageWith(current, pins)
    records.push(...pins)
    if (records.length > 0) entries.push(records)
    return OK
  }
  const result = changes.map((change) => {
    const { resourceType, resourceName } = change
    return { resourceType, resourceName, ...decide(change) }
  })
  return { entries: validateOnly ? [] : entries, result }
}

/** Corrects the overrides of internal topics, after an earlier version or a change of defaults. */
export const pinInternalTopics = (
  image: ClusterImage,
  policy: ControllerPolicy,
): MetadataRecord[] =>
  [...image.allTopics()]
    .filter(hasPinnedSettings)
    .flatMap(({ id }) => pinRecords(image, policy, id))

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
