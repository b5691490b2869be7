// Controller decisions for CreateTopics, CreatePartitions and DeleteTopics. Validation follows
// Kafka's ReplicationControlManager, because clients depend on its behaviour. An invalid topic does
// not fail the others. The topics of one request are also checked against each other.
import { ErrorCode } from '../../base/error-codes.ts'
import { AUDIT_TOPIC } from '../../security/audit/audit-event.ts'
import type { ClusterRules, ConfigEntry, ControllerPolicy, Decision, Outcome } from '../decision.ts'
import { OK, errorOutcome, findDuplicates, imageWith } from '../decision.ts'
import type { ClusterImage, ConfigMap, TopicImage } from '../image.ts'
import { growthRefusal } from '../links/rules.ts'
import { linkRemovalRecords } from '../links/state.ts'
import { Placer } from '../placement/placer.ts'
import { pushRemovalRecords, pushesOf } from '../pushes.ts'
import type { EpochMembers, MetadataRecord } from '../records.ts'
import { settledOn } from '../records.ts'
import { AUDIT_READ_ONLY, collisionKey, METADATA_TOPIC, validateTopicName } from '../topic-name.ts'
import { firstEpoch, raiseFirstEpoch } from './first-epochs.ts'
import { gapRemovalRecords } from './gaps.ts'
import { forkRemovalRecords } from './history.ts'
import {
  deadJobsTopicsOf,
  shapeRefusal,
  spentIdsRecords,
  withPinnedSettings,
} from './internal-topics.ts'
import { movableOf } from './moves/movable.ts'
import { archiveRemovalRecords } from './removals.ts'
import { icebergRemovalRecords } from '../iceberg-rules.ts'
import { unmarkRecords, unmetCondition, type Expected } from './tables.ts'
import { serviceRecords, deletionRefusal } from './service-rules.ts'
import { modeRemovalRecords } from './storage-mode.ts'

/** Maximum new partitions per request, as in Kafka. */
export const PARTITIONS_PER_REQUEST_MAX = 10_000

/** A manual replica assignment for one partition. */
export interface ManualAssignment {
  readonly index: number
  readonly brokerIds: readonly number[]
}

/** A topic to create. A count of -1 selects the default. */
export interface NewTopic {
  readonly name: string
  readonly partitions: number
  readonly replicas: number
  readonly assignments: readonly ManualAssignment[]
  readonly configs: readonly ConfigEntry[]
}

/** The result of creating or validating a topic. The id and counts are valid only for code 0. */
export interface CreatedTopic extends Outcome {
  readonly name: string
  readonly topicId: string
  readonly partitions: number
  readonly replicas: number
  readonly configs: readonly (readonly [name: string, value: string])[]
}

/** Builds the error result for a topic. */
export const notCreated = (name: string, { code, message }: Outcome): CreatedTopic => ({
  name,
  code,
  message,
  topicId: '',
  partitions: -1,
  replicas: -1,
  configs: [],
})

/** A topic named by id or by name; exactly one of them is not null. */
export interface TopicReference {
  readonly name: string | null
  readonly topicId: string | null
  /** The conditions of a deletion. */
  readonly expected?: Expected
}

/** A request to add partitions. `assignments` is null or has one item per new partition. */
export interface NewPartitions {
  readonly name: string
  /** The new total number of partitions. */
  readonly count: number
  readonly assignments: readonly (readonly number[])[] | null
  /** The id that the topic must have. */
  readonly id?: string | undefined
}

/** The replicas of new partitions. */
interface Placed {
  readonly replicas: readonly (readonly number[])[]
  /** Set if the controller chose them. */
  readonly isChosen?: true
}

type Placement = Placed | Outcome

/** The replication factor if neither the request nor a setting gives one. */
const DEFAULT_REPLICAS = 3

const validateName = (
  image: ClusterImage,
  name: string,
  { pending, isFromBroker }: CreationRequest,
): Outcome => {
  // A colliding name would block the creation of the audit topic.
  if (collisionKey(name) === AUDIT_TOPIC && !isFromBroker) return AUDIT_READ_ONLY
  if (name === METADATA_TOPIC) {
    return errorOutcome(
      ErrorCode.INVALID_REQUEST,
      `Creation of internal topic ${name} is prohibited.`,
    )
  }
  const error = validateTopicName(name)
  if (error !== null) return errorOutcome(ErrorCode.INVALID_TOPIC_EXCEPTION, error)
  if (image.topicByName(name) !== undefined) {
    return errorOutcome(ErrorCode.TOPIC_ALREADY_EXISTS, `Topic '${name}' already exists.`)
  }
  const key = collisionKey(name)
  if (key === null) return OK
  const existing = image.state.lookalikes.get(key)?.[0] ?? pending.get(key)
  return existing === undefined
    ? OK
    : errorOutcome(
        ErrorCode.INVALID_TOPIC_EXCEPTION,
        `Topic '${name}' collides with existing topic: ${existing}`,
      )
}

/** Collects a new topic's settings. The last value of a repeated name wins, as in Kafka. */
const configsOf = (entries: readonly ConfigEntry[]): ConfigMap | Outcome => {
  const configs = new Map<string, string>()
  for (const { name, value } of entries) {
    if (value === null) {
      return errorOutcome(
        ErrorCode.INVALID_CONFIG,
        `Null value not supported for topic configs: ${name}`,
      )
    }
    configs.set(name, value)
  }
  return configs
}

/** Validates a partition's replica list. Returns an error message, or null. */
export const validateAssignment = (image: ClusterImage, ids: readonly number[]): string | null => {
  if (ids.length === 0) return 'The manual partition assignment includes an empty replica list.'
  if (new Set(ids).size !== ids.length) {
    return `The manual partition assignment includes a broker more than once: ${ids.join(', ')}.`
  }
  const unknown = ids.find((id) => image.broker(id) === undefined)
  return unknown === undefined
    ? null
    : `The manual partition assignment names broker ${unknown}, which is not registered.`
}

const placeManually = (image: ClusterImage, topic: NewTopic): Placement => {
  const field = topic.replicas !== -1 ? 'replication factor' : 'number of partitions'
  if (topic.replicas !== -1 || topic.partitions !== -1) {
    const message = `A manual partition assignment was specified, but ${field} was not set to -1.`
    return errorOutcome(ErrorCode.INVALID_REQUEST, message)
  }
  const sorted = [...topic.assignments].sort((a, b) => a.index - b.index)
  const size = sorted[0]?.brokerIds.length ?? 0
  for (const [at, { index, brokerIds }] of sorted.entries()) {
    let error = validateAssignment(image, brokerIds)
    if (index !== at) error = 'Partitions should be a consecutive 0-based integer sequence.'
    else if (brokerIds.length !== size) {
      error = 'The manual partition assignment has replica lists of different lengths.'
    }
    if (error !== null) return errorOutcome(ErrorCode.INVALID_REPLICA_ASSIGNMENT, error)
  }
  return { replicas: sorted.map(({ brokerIds }) => brokerIds) }
}

const placeByCount = (placer: Placer, count: number, size: number): Placement => {
  const replicas = placer.place({ count, size })
  if (replicas !== null) return { replicas, isChosen: true }
  const registered = placer.image.state.brokers.size
  const reason =
    registered < size
      ? `only ${registered} broker(s) are registered. Add brokers or ask for fewer replicas.`
      : 'all brokers are fenced.'
  return errorOutcome(
    ErrorCode.INVALID_REPLICATION_FACTOR,
    `Unable to replicate the partition ${size} time(s): ${reason}`,
  )
}

const place = (
  image: ClusterImage,
  topic: NewTopic,
  policy: ControllerPolicy,
  partitionsLeft: number,
  placer: Placer,
): Placement => {
  if (topic.assignments.length > 0) return placeManually(image, topic)
  const { defaultPartitions, defaultReplicas } = policy.cluster()
  if (topic.replicas < -1 || topic.replicas === 0) {
    return errorOutcome(
      ErrorCode.INVALID_REPLICATION_FACTOR,
      'Replication factor must be larger than 0, or -1 to use the default value.',
    )
  }
  if (topic.partitions < -1 || topic.partitions === 0) {
    return errorOutcome(
      ErrorCode.INVALID_PARTITIONS,
      'Number of partitions must be larger than 0, or -1 to use the default value.',
    )
  }
  const count = topic.partitions === -1 ? defaultPartitions : topic.partitions
  if (count > partitionsLeft) return tooManyPartitions()
  const fallback = defaultReplicas ?? automaticReplicas(image)
  return placeByCount(placer, count, topic.replicas === -1 ? fallback : topic.replicas)
}

/** The replication factor of new topics if `default.replication.factor` is not set. */
export const automaticReplicas = (image: ClusterImage): number =>
  Math.min(DEFAULT_REPLICAS, Math.max(image.state.brokers.size, 1))

const tooManyPartitions = (): Outcome =>
  errorOutcome(
    ErrorCode.POLICY_VIOLATION,
    `A request may ask for at most ${PARTITIONS_PER_REQUEST_MAX} new partitions.`,
  )

const NO_MEMBERS: EpochMembers = { copyset: [], quorum: { write: 0, seal: 0 } }

const partitionRecord = (
  image: ClusterImage,
  policy: ControllerPolicy,
  topic: Pick<TopicImage, 'name' | 'configs'> & {
    readonly topicId: string
    readonly index: number
  },
  replicas: readonly number[],
  { isChosen }: Pick<Placed, 'isChosen'>,
): MetadataRecord => {
  const movable = isChosen && movableOf(image, replicas)
  const quorum = policy.quorum(topic.configs, replicas.length)
  const live = replicas.filter((id) => image.broker(id)?.fenced === false)
  // The first epoch has nothing to seal, so one live replica is enough to lead it.
  const leader = live[0] ?? -1
  const { topicId, index } = topic
  return {
    kind: 'partition',
    topicId,
    index,
    leader,
    leaderEpoch: firstEpoch(image, topic.name),
    leaderBrokerEpoch: image.broker(leader)?.epoch ?? -1,
    ...settledOn(replicas, quorum),
    unsettled: replicas.length === 1 ? null : NO_MEMBERS,
    ...(movable && { movable }),
  }
}

const topicEntry = (
  image: ClusterImage,
  policy: ControllerPolicy,
  created: CreatedTopic,
  placed: Placed,
): MetadataRecord[] => {
  const { topicId, name } = created
  const configs = new Map(created.configs)
  const entry: MetadataRecord[] = [{ kind: 'topic', topicId, name }]
  for (const [config, value] of configs) {
    entry.push({ kind: 'config', owner: 'topic', ownerId: topicId, name: config, value })
  }
  for (const [index, replicas] of placed.replicas.entries()) {
    entry.push(partitionRecord(image, policy, { topicId, name, index, configs }, replicas, placed))
  }
  return entry
}

/** State shared by all chunks of one CreateTopics request. */
export interface CreationRequest {
  /** Names that occur more than once in the request. */
  readonly duplicates: ReadonlySet<string>
  /** The names accepted so far, by collision key. */
  readonly pending: Map<string, string>
  /** Counts the load of the topics placed so far. */
  placer: Placer | null
  /** Number of partitions that the request may still create. */
  partitionsLeft: number
  /** Allows the creation of the audit topic. */
  readonly isFromBroker: boolean
}

/** The state of a request before its first topic is decided. */
export const creationRequest = (topics: readonly NewTopic[]): CreationRequest => ({
  duplicates: findDuplicates(topics.map(({ name }) => name)),
  pending: new Map(),
  placer: null,
  isFromBroker: false,
  partitionsLeft: PARTITIONS_PER_REQUEST_MAX,
})

/**
 * Decides which of `topics` to create. Returns one result per distinct name, in request order.
 * Produces no entries if `validateOnly`. If `topics` is a chunk, pass the whole request's state as
 * `request`.
 */
export const createTopics = (
  image: ClusterImage,
  policy: ControllerPolicy,
  topics: readonly NewTopic[],
  validateOnly: boolean,
  request: CreationRequest = creationRequest(topics),
): Decision<readonly CreatedTopic[]> => {
  const entries: MetadataRecord[][] = []
  const results = new Map<string, CreatedTopic>()
  let leveled = image
  for (const topic of topics) {
    const { name } = topic
    const fail = (outcome: Outcome): void => {
      results.set(name, notCreated(name, outcome))
    }
    if (request.duplicates.has(name)) {
      fail(errorOutcome(ErrorCode.INVALID_REQUEST, 'Duplicate topic name.'))
      continue
    }
    const nameCheck = validateName(image, name, request)
    if (nameCheck.code !== 0) {
      fail(nameCheck)
      continue
    }
    const given = configsOf(topic.configs)
    if ('code' in given) {
      fail(given)
      continue
    }
    const configs = withPinnedSettings(image, policy, topic.name, given)
    if (request.placer?.image.state.brokers !== image.state.brokers) {
      request.placer = new Placer(image, policy.cluster().scatterWidth)
    }
    const placed = place(image, topic, policy, request.partitionsLeft, request.placer)
    if ('code' in placed) {
      fail(placed)
      continue
    }
    const count = placed.replicas.length
    if (count > request.partitionsLeft) {
      fail(tooManyPartitions())
      continue
    }
    const replicas = placed.replicas[0]?.length ?? 0
    const error = policy.validateTopicConfig(configs, replicas)
    if (error !== null) {
      fail(errorOutcome(ErrorCode.INVALID_CONFIG, error))
      continue
    }
    const levels = serviceRecords(leveled, policy, { name, configs, partitions: count })
    if ('code' in levels) {
      fail(levels)
      continue
    }
    // A later topic of the request must not set a lower feature level.
    leveled = imageWith(leveled, levels)
    request.partitionsLeft -= count
    request.pending.set(collisionKey(name) ?? name, name)
    const topicId = policy.newTopicId()
    const created = { ...OK, name, topicId, partitions: count, replicas, configs: [...configs] }
    results.set(name, created)
    entries.push([...levels, ...topicEntry(image, policy, created, placed)])
  }
  return { entries: validateOnly ? [] : entries, result: [...results.values()] }
}

/** A topic by its id, else by its name. */
const findTopic = (
  image: ClusterImage,
  { name, topicId }: TopicReference,
): TopicImage | undefined => {
  if (topicId !== null) return image.topicById(topicId)
  return name === null ? undefined : image.topicByName(name)
}

const keyOf = ({ name, topicId }: TopicReference): string => topicId ?? `/${name ?? ''}`

/** State shared by all chunks of one DeleteTopics request. */
export interface DeletionRequest {
  /** A link deletes its own topic, from which no push here has to deliver. */
  readonly isOfLink?: boolean
  /** The cluster's object store, which may hold archives of the topics. */
  readonly store?: ClusterRules['store']
  /** The references without duplicates. */
  readonly distinct: readonly TopicReference[]
  /** Keys of the references that occur more than once. */
  readonly duplicates: ReadonlySet<string>
  readonly ids: ReadonlySet<string | null>
  /** Names that occur exactly once. */
  readonly names: ReadonlySet<string | null>
}

/** Indexes the references of one request to detect duplicates. */
export const deletionRequest = (references: readonly TopicReference[]): DeletionRequest => {
  const duplicates = findDuplicates(references.map(keyOf))
  return {
    distinct: [...new Map(references.map((reference) => [keyOf(reference), reference])).values()],
    duplicates,
    ids: new Set(references.map(({ topicId }) => topicId)),
    names: new Set(
      references.filter((reference) => !duplicates.has(keyOf(reference))).map(({ name }) => name),
    ),
  }
}

/**
 * Decides which topics to delete. Returns one result per topic, with its name and id if known. A
 * topic that is referenced twice, by name, by id or by both, is not deleted. `references` must be
 * distinct. If they are a chunk, pass the whole request's state as the last argument.
 */
export const deleteTopics = (
  image: ClusterImage,
  references: readonly TopicReference[],
  { duplicates, ids, names, isOfLink, store }: DeletionRequest = deletionRequest(references),
): Decision<readonly (Outcome & TopicReference)[]> => {
  const entries: MetadataRecord[][] = []
  const floors = new Map<string, number>()
  const pushes = isOfLink === true ? [] : pushesOf(image)
  const result = references.flatMap((reference): (Outcome & TopicReference)[] => {
    const { topicId } = reference
    const invalid = (message: string): Outcome => errorOutcome(ErrorCode.INVALID_REQUEST, message)
    if (duplicates.has(keyOf(reference))) {
      const field = topicId === null ? 'name' : 'id'
      return [{ ...reference, ...invalid(`Duplicate topic ${field}.`) }]
    }
    const topic = findTopic(image, reference)
    if (topic === undefined) {
      const outcome =
        topicId === null
          ? errorOutcome(
              ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
              'This server does not host this topic.',
            )
          : errorOutcome(ErrorCode.UNKNOWN_TOPIC_ID, 'This server does not host this topic id.')
      return [{ ...reference, ...outcome }]
    }
    const known = { name: topic.name, topicId: topic.id }
    if (topicId === null && ids.has(topic.id)) {
      return [
        {
          ...known,
          ...invalid('The provided topic name maps to an ID that was already supplied.'),
        },
      ]
    }
    // The result for the topic's name already reports the error.
    if (topicId !== null && names.has(topic.name)) return []
    const refusal =
      shapeRefusal(image, topic, 'delete') ??
      deletionRefusal(image, topic) ??
      unmetCondition(topic, reference.expected)
    if (refusal !== null) return [{ ...refusal, ...known }]
    entries.push([
      { kind: 'removeTopic', topicId: topic.id },
      raiseFirstEpoch(image, topic, floors),
      ...archiveRemovalRecords(image, store, topic.id),
      ...unmarkRecords(image, topic.id),
      ...icebergRemovalRecords(image, topic.id),
      ...(isOfLink === true ? [] : spentIdsRecords(image, topic)),
      ...modeRemovalRecords(image, topic.id),
      ...linkRemovalRecords(image, topic.id),
      ...forkRemovalRecords(image, topic.id),
      ...gapRemovalRecords(image, topic.id),
      ...pushRemovalRecords(image, topic, pushes),
      ...deadJobsTopicsOf(image, topic.name)
        .filter(({ id, name }) => !ids.has(id) && !names.has(name))
        .flatMap((dead): MetadataRecord[] => [
          { kind: 'removeTopic', topicId: dead.id },
          raiseFirstEpoch(image, dead, floors),
          ...archiveRemovalRecords(image, store, dead.id),
          ...linkRemovalRecords(image, dead.id),
          ...forkRemovalRecords(image, dead.id),
          ...gapRemovalRecords(image, dead.id),
        ]),
    ])
    return [{ ...OK, ...known }]
  })
  return { entries, result }
}

const validateNewPartitions = (
  image: ClusterImage,
  policy: ControllerPolicy,
  topic: TopicImage | undefined,
  request: NewPartitions,
): Outcome => {
  if (topic === undefined) {
    return errorOutcome(
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
      `The topic '${request.name}' does not exist.`,
    )
  }
  const refusal =
    unmetCondition(topic, request) ??
    growthRefusal(image, topic.id) ??
    shapeRefusal(image, topic, 'add partitions to')
  if (refusal !== null) return refusal
  const currentCount = topic.partitions.size
  if (request.count <= currentCount) {
    const message =
      request.count === currentCount
        ? `Topic already has ${currentCount} partition(s).`
        : `The topic ${request.name} currently has ${currentCount} partition(s); ` +
          `${request.count} would not be an increase.`
    return errorOutcome(ErrorCode.INVALID_PARTITIONS, message)
  }
  if (policy.replication(topic.configs).table) {
    const message = `Cannot add partitions to the table ${topic.name}: its keys would move.`
    return errorOutcome(ErrorCode.INVALID_PARTITIONS, message)
  }
  const addedCount = request.count - currentCount
  if (request.assignments === null) return OK
  let error: string | null = null
  if (request.assignments.length !== addedCount) {
    const { length } = request.assignments
    error = `Adding ${addedCount} partition(s) takes as many assignments, not ${length}.`
  }
  const replicas = topic.partitions.get(0)?.replicas.length ?? 0
  for (const ids of request.assignments) {
    error ??= validateAssignment(image, ids)
    if (ids.length !== replicas) error ??= `Each new partition needs ${replicas} replica(s).`
  }
  return error === null ? OK : errorOutcome(ErrorCode.INVALID_REPLICA_ASSIGNMENT, error)
}

/** Decides which topics get new partitions. Returns one result per name, in request order. */
export const createPartitions = (
  image: ClusterImage,
  policy: ControllerPolicy,
  requests: readonly NewPartitions[],
  validateOnly: boolean,
): Decision<readonly (Outcome & { readonly name: string })[]> => {
  const entries: MetadataRecord[][] = []
  const results = new Map<string, Outcome & { readonly name: string }>()
  const duplicates = findDuplicates(requests.map(({ name }) => name))
  let partitionsLeft = PARTITIONS_PER_REQUEST_MAX
  const { scatterWidth } = policy.cluster()
  let placer: Placer | null = null
  for (const request of requests) {
    const { name } = request
    const topic = image.topicByName(name)
    let outcome = duplicates.has(name)
      ? errorOutcome(ErrorCode.INVALID_REQUEST, 'Duplicate topic name.')
      : validateNewPartitions(image, policy, topic, request)
    if (outcome.code === 0 && topic !== undefined) {
      const currentCount = topic.partitions.size
      const count = request.count - currentCount
      const size = topic.partitions.get(0)?.replicas.length ?? 1
      const placed: Placement =
        count > partitionsLeft
          ? tooManyPartitions()
          : request.assignments === null
            ? placeByCount((placer ??= new Placer(image, scatterWidth)), count, size)
            : { replicas: request.assignments }
      if ('code' in placed) outcome = placed
      else {
        partitionsLeft -= count
        const { id: topicId, configs } = topic
        entries.push(
          placed.replicas.map((replicas, i) =>
            partitionRecord(
              image,
              policy,
              { topicId, name, index: currentCount + i, configs },
              replicas,
              placed,
            ),
          ),
        )
      }
    }
    results.set(name, { name, ...outcome })
  }
  return { entries: validateOnly ? [] : entries, result: [...results.values()] }
}
