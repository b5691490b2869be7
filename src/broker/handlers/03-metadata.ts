// Metadata returns brokers, topics and partition leaders.
// v1 null selects all topics, [] none · v4 the client can forbid auto-creation · v5 offline
// replicas · v7 leader epochs · v8 authorized operations · v9 flexible · v10 topic ids in responses
// · v11 no cluster operations · v12 lookup by id · v13 top-level error.
import { ErrorCode } from '../../base/error-codes.ts'
import type { ClusterImage, TopicImage } from '../../cluster/image.ts'
import { isInternalTopic, validateTopicName } from '../../cluster/topic-name.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import { topicOrClusterDenial } from '../../security/acl/guard.ts'
import type {
  MetadataRequest,
  MetadataRequestTopic,
  MetadataResponse,
  MetadataResponsePartition,
  MetadataResponseTopic,
} from '../../wire/messages/03-metadata.ts'
import { metadataRequest, metadataResponse } from '../../wire/messages/03-metadata.ts'
import type { Input } from '../../wire/schema.ts'
import { ZERO_UUID } from '../../wire/schema.ts'
import type { EncodedList } from '../../wire/write-plan.ts'
import type { Routes } from '../policies/routes.ts'
import type { Handler } from './shared/handler.ts'
import type { Failovers } from '../metadata/failovers.ts'
import type { Isolation } from '../metadata/isolation.ts'
import { PartitionLists } from '../metadata/partition-lists.ts'
import type { TopicCreator } from '../metadata/topic-creator.ts'
import { ListenerView, OPERATIONS_UNKNOWN } from '../metadata/topic-view.ts'
import { clusterOperations, perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Dependencies of the Metadata handler. */
export interface MetadataDeps {
  readonly selfId: number
  readonly image: () => ClusterImage
  /** Current value of `auto.create.topics.enable`. */
  readonly autoCreates: () => boolean
  readonly creator: Pick<TopicCreator, 'create'>
  /** Keeps fenced brokers in the list. By default only live ones are listed. */
  readonly failovers?: Pick<Failovers, 'isListed'>
  readonly routes?: () => Routes | null
  readonly isolation?: () => Isolation | null
}

type Topic = Input<MetadataResponseTopic>

const describeTopic = (topic: TopicImage, partitions: EncodedList, operations: number): Topic => ({
  errorCode: ErrorCode.NONE,
  name: topic.name,
  topicId: topic.id,
  isInternal: isInternalTopic(topic.name),
  // Only the encoder reads the response, and it takes the bytes in place of the list.
  partitions: partitions as unknown as readonly MetadataResponsePartition[],
  topicAuthorizedOperations: operations,
})

const topicError = (errorCode: number, name: string | null, topicId = ZERO_UUID): Topic => ({
  errorCode,
  name,
  topicId,
  isInternal: name !== null && isInternalTopic(name),
})

/** Removes duplicate topics. An id takes precedence over a name. */
const distinct = (topics: readonly MetadataRequestTopic[]): readonly MetadataRequestTopic[] => {
  const keyOf = ({ topicId, name }: MetadataRequestTopic): string =>
    topicId === ZERO_UUID ? `/${name ?? ''}` : topicId
  return [...new Map(topics.map((topic) => [keyOf(topic), topic])).values()]
}

/** Handles Metadata. */
export const metadata =
  (
    deps: MetadataDeps,
    lists: PartitionLists = new PartitionLists(),
  ): Handler<MetadataRequest, Input<MetadataResponse>> =>
  (request, context) => {
    const { version, advertised, access, connection } = context
    const image = deps.image()
    const isolation = deps.isolation?.()
    const view = new ListenerView(image, deps.selfId, advertised, isolation)
    const standIns = deps.routes?.()?.standInsOf(context)
    const listOf = (topic: TopicImage): EncodedList =>
      lists.get(view, topic, version, standIns?.covers(topic) === true ? standIns : undefined)
    const operationsOn = (name: string): number =>
      request.includeTopicAuthorizedOperations
        ? access.operations(ResourceType.TOPIC, name)
        : OPERATIONS_UNKNOWN
    const mayCreate = deps.autoCreates() && (version < 4 || request.allowAutoTopicCreation)
    const toCreate: string[] = []

    const lookUp = ({ topicId, name }: MetadataRequestTopic): Topic => {
      const isById = topicId !== ZERO_UUID
      // Versions 10 and 11 have the id field, but lookup by id requires version 12.
      if ((isById && version < 12) || (!isById && name === null)) {
        return topicError(ErrorCode.INVALID_REQUEST, name ?? '', topicId)
      }
      const topic = isById ? image.topicById(topicId) : image.topicByName(name ?? '')
      if (topic === undefined && isById)
        return topicError(ErrorCode.UNKNOWN_TOPIC_ID, null, topicId)
      const topicName = topic?.name ?? name ?? ''
      // A refusal repeats only the name or id from the request.
      const refused = {
        errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
        name: isById ? null : name,
        topicId,
      }
      if (!access.check(Operation.DESCRIBE, ResourceType.TOPIC, topicName)) return refused
      const operations = operationsOn(topicName)
      if (topic !== undefined) return describeTopic(topic, listOf(topic), operations)
      if (mayCreate && topicOrClusterDenial(access, Operation.CREATE, topicName) !== null)
        return refused
      const isValid = validateTopicName(topicName) === null
      if (isValid && mayCreate) toCreate.push(topicName)
      const code = isValid
        ? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        : ErrorCode.INVALID_TOPIC_EXCEPTION
      // Permissions apply to a name even if the topic does not exist.
      return { ...topicError(code, topicName), topicAuthorizedOperations: operations }
    }

    const isAll = request.topics === null || (version === 0 && request.topics.length === 0)
    const topics = isAll
      ? [...image.allTopics()]
          .filter(({ name }) => access.allows(Operation.DESCRIBE, ResourceType.TOPIC, name))
          .map((topic) => describeTopic(topic, listOf(topic), operationsOn(topic.name)))
      : distinct(request.topics ?? []).map(lookUp)
    if (toCreate.length > 0) deps.creator.create(toCreate)
    isolation?.dismiss(connection, !isAll && topics.length > 0)
    const asksCluster = request.includeClusterAuthorizedOperations
    const usable = view.all().filter(({ id, fenced }) => !fenced || deps.failovers?.isListed(id))
    // All brokers are fenced while a cluster stops. An empty list makes librdkafka forget them all.
    const listed = usable.some(({ fenced }) => !fenced) ? usable : view.all()
    return {
      brokers: listed.map(({ id, host, port, rack }) => ({ nodeId: id, host, port, rack })),
      clusterId: image.clusterId,
      controllerId: image.controllerId,
      topics,
      clusterAuthorizedOperations: asksCluster ? clusterOperations(access) : OPERATIONS_UNKNOWN,
    }
  }

/** The Metadata API. */
export const metadataApi: Api = defineApi({
  key: 3,
  minVersion: 0,
  maxVersion: 13,
  request: metadataRequest,
  response: metadataResponse,
  access: perResource('Describe on each topic; Create on the topic or the cluster to create it'),
  handler: (deps) => {
    const autoCreates = (): boolean => deps.settings.broker.autoCreatesTopics
    const respond = metadata({ ...deps, autoCreates })
    const { storage } = deps.partitions.policies
    // A client keeps its leaders for minutes, so the first response must have its stand-ins.
    const loading = (): Promise<unknown> | undefined =>
      storage.isInUse() && storage.loaded() === null ? storage.load() : undefined
    return (request, context) =>
      (deps.failovers.pending() ?? loading())?.then(() => respond(request, context)) ??
      respond(request, context)
  },
})
