// FindCoordinator returns the coordinator of a group, a transactional id or a share partition: the
// leader of the partition of an internal topic that the key hashes to.
// v1 key types · v3 flexible · v4 batched keys (KIP-699) · v6 share groups (KIP-932).
//
// A key whose feature is off gets UNSUPPORTED_VERSION, which clients report at once.
// COORDINATOR_NOT_AVAILABLE would make them retry until a timeout.
//
// The response waits while the coordinator loads the group. The client's next request would
// otherwise get COORDINATOR_LOAD_IN_PROGRESS, which KafkaJS passes on to the application.
import { must } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { OFFSETS_TOPIC, QUEUE_STATE_TOPIC, TRANSACTIONS_TOPIC } from '../../cluster/topic-name.ts'
import { partitionFor } from '../../coordinator/hash.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type { Access, Denial } from '../../security/acl/guard.ts'
import type { Coordinators } from '../../services/groups/broker/coordinators.ts'
import type { QueueStates } from '../../services/queues/broker/state/states.ts'
import { NOT_ENABLED, type Transactions } from '../../services/transactions/broker/transactions.ts'
import type {
  Coordinator,
  FindCoordinatorRequest,
  FindCoordinatorResponse,
} from '../../wire/messages/10-find-coordinator.ts'
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
} from '../../wire/messages/10-find-coordinator.ts'
import type { Input } from '../../wire/schema.ts'
import { orKafkaError } from '../admin/request-error.ts'
import type { Isolation } from '../metadata/isolation.ts'
import type { TopicCreator } from '../metadata/topic-creator.ts'
import { ListenerView } from '../metadata/topic-view.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'
import type { Handler } from './shared/handler.ts'

/** Dependencies of the FindCoordinator handler. */
export interface FindCoordinatorDeps {
  readonly selfId: number
  readonly image: () => ClusterImage
  readonly creator: Pick<TopicCreator, 'create'>
  readonly coordinators: Pick<Coordinators, 'awaitLoad'>
  readonly transactions: Pick<Transactions, 'level' | 'service'>
  readonly queueStates: Pick<QueueStates, 'offered'>
  readonly isolation?: () => Isolation | null
}

const GROUP = 0
const TRANSACTION = 1
const SHARE = 2

/** GROUP:TOPIC_ID:PARTITION. The group id may contain colons (KAFKA-20183). */
const SHARE_KEY = /.:[\w-]{22}:(?:0|[1-9]\d{0,9})$/s

const refused = (key: string, errorCode: number, errorMessage: string): Coordinator => ({
  key,
  nodeId: -1,
  host: '',
  port: -1,
  errorCode,
  errorMessage,
})

function denialOf(access: Access, keyType: number, key: string): Denial | null {
  if (keyType === GROUP) return access.denial(Operation.DESCRIBE, ResourceType.GROUP, key)
  if (keyType === SHARE) {
    const errorMessage = 'The key of a share partition is GROUP:TOPIC_ID:PARTITION'
    const invalid = { errorCode: ErrorCode.INVALID_REQUEST, errorMessage }
    const denial = access.denial(Operation.CLUSTER_ACTION, ResourceType.CLUSTER)
    return denial ?? (SHARE_KEY.test(key) ? null : invalid)
  }
  if (keyType !== TRANSACTION) return null
  return access.denial(Operation.DESCRIBE, ResourceType.TRANSACTIONAL_ID, key)
}

const findIn = (
  name: string,
  image: ClusterImage,
  view: ListenerView,
  key: string,
): Coordinator => {
  const topic = image.topicByName(name)
  const partition = topic?.partitions.get(partitionFor(key, topic.partitions.size))
  const broker =
    partition === undefined ? undefined : view.reach(view.partition(partition, topic?.id).leader)
  if (broker === undefined) {
    const reason = topic === undefined ? 'is being created' : 'has no leader for it at present'
    const message = `No coordinator for ${key}: the topic ${name} ${reason}`
    return refused(key, ErrorCode.COORDINATOR_NOT_AVAILABLE, message)
  }
  const { id: nodeId, host, port } = broker
  return { key, nodeId, host, port, errorCode: ErrorCode.NONE, errorMessage: null }
}

/** Prepares the first use of a coordinator. Returns the error for all keys, if there is one. */
async function enable(
  { transactions, queueStates }: FindCoordinatorDeps,
  keyType: number,
): Promise<{ readonly code: number; readonly message: string } | null> {
  if (keyType === TRANSACTION && transactions.level === 0) return NOT_ENABLED
  const outcome = await orKafkaError(
    keyType === TRANSACTION
      ? transactions.service().then((service) => service.enable())
      : queueStates.offered().then(({ client }) => client.enable()),
  )
  if (!(outcome instanceof KafkaError)) return null
  if (outcome.code === ErrorCode.UNSUPPORTED_VERSION) return outcome
  return { code: ErrorCode.COORDINATOR_NOT_AVAILABLE, message: outcome.message }
}

/** Handles FindCoordinator. */
export const findCoordinator =
  (deps: FindCoordinatorDeps): Handler<FindCoordinatorRequest, Input<FindCoordinatorResponse>> =>
  async (request, { version, advertised, access, connection }) => {
    const keys = version >= 4 ? request.coordinatorKeys : [request.key]
    const keyType = request.keyType === SHARE && version < 6 ? -1 : request.keyType
    const denials = new Map(keys.map((key) => [key, denialOf(access, keyType, key)]))
    const groupIds = keys.filter((key) => request.keyType === GROUP && denials.get(key) === null)
    if (groupIds.length > 0) await deps.coordinators.awaitLoad(groupIds)
    const isGated = keyType === TRANSACTION || keyType === SHARE
    const isWanted = isGated && [...denials.values()].includes(null)
    const failure = isWanted ? await enable(deps, keyType) : null
    const image = deps.image()
    const isolation = deps.isolation?.()
    const view = new ListenerView(image, deps.selfId, advertised, isolation)
    const find = (key: string): Coordinator => {
      const denial = denials.get(key) ?? null
      if (denial !== null) return refused(key, denial.errorCode, denial.errorMessage)
      if (failure !== null) return refused(key, failure.code, failure.message)
      if (request.keyType === TRANSACTION) return findIn(TRANSACTIONS_TOPIC, image, view, key)
      if (keyType === SHARE) return findIn(QUEUE_STATE_TOPIC, image, view, key)
      if (request.keyType !== GROUP) {
        const message = `There is no coordinator for key type ${request.keyType}`
        return refused(key, ErrorCode.INVALID_REQUEST, message)
      }
      return findIn(OFFSETS_TOPIC, image, view, key)
    }
    if (groupIds.length > 0 && image.topicByName(OFFSETS_TOPIC) === undefined) {
      deps.creator.create([OFFSETS_TOPIC])
    }
    const coordinators = keys.map(find)
    isolation?.dismiss(connection, true)
    if (version >= 4) return { coordinators }
    const { key: _, ...coordinator } = must(coordinators[0], 'An old request has one key')
    return coordinator
  }

/** The FindCoordinator API. */
export const findCoordinatorApi: Api = defineApi({
  key: 10,
  minVersion: 0,
  maxVersion: 6,
  request: findCoordinatorRequest,
  response: findCoordinatorResponse,
  access: perResource('Describe on each group or transactional id; ClusterAction for share keys'),
  handler: findCoordinator,
})
