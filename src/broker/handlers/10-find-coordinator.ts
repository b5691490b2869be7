// FindCoordinator returns a group's coordinator: the leader of the offsets partition that the group
// id hashes to.
// v1 key types · v3 flexible · v4 batched keys (KIP-699) · v6 share groups (KIP-932).
//
// Transaction and share group keys get UNSUPPORTED_VERSION, which clients report immediately.
// COORDINATOR_NOT_AVAILABLE would make them retry for a minute and then report a timeout.
//
// The response waits while the coordinator loads the group. The client's next request would
// otherwise get COORDINATOR_LOAD_IN_PROGRESS, which KafkaJS passes on to the application.
import { ErrorCode } from '../../base/error-codes.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { partitionFor } from '../../coordinator/hash.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type { Access, Denial } from '../../security/acl/guard.ts'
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
import type { Handler } from './shared/handler.ts'
import type { Coordinators } from '../groups/coordinators.ts'
import type { TopicCreator } from '../metadata/topic-creator.ts'
import { OFFSETS_TOPIC } from '../metadata/topic-creator.ts'
import { ListenerView } from '../metadata/topic-view.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Dependencies of the FindCoordinator handler. */
export interface FindCoordinatorDeps {
  readonly selfId: number
  readonly image: () => ClusterImage
  readonly creator: Pick<TopicCreator, 'create'>
  readonly coordinators: Pick<Coordinators, 'awaitLoad'>
}

const GROUP = 0
const TRANSACTION = 1
const SHARE = 2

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
  if (keyType !== TRANSACTION) return null
  return access.denial(Operation.DESCRIBE, ResourceType.TRANSACTIONAL_ID, key)
}

const findGroup = (image: ClusterImage, view: ListenerView, key: string): Coordinator => {
  const topic = image.topicByName(OFFSETS_TOPIC)
  const partition = topic?.partitions.get(partitionFor(key, topic.partitions.size))
  const broker = partition === undefined ? undefined : view.reach(partition.leader)
  if (broker === undefined) {
    const reason = topic === undefined ? 'is being created' : 'has no leader for it at present'
    const message = `No coordinator for group ${key}: the offsets topic ${reason}`
    return refused(key, ErrorCode.COORDINATOR_NOT_AVAILABLE, message)
  }
  const { id: nodeId, host, port } = broker
  return { key, nodeId, host, port, errorCode: ErrorCode.NONE, errorMessage: null }
}

/** Handles FindCoordinator. */
export const findCoordinator =
  (deps: FindCoordinatorDeps): Handler<FindCoordinatorRequest, Input<FindCoordinatorResponse>> =>
  async (request, { version, advertised, access }) => {
    const keys = version >= 4 ? request.coordinatorKeys : [request.key]
    const denials = new Map(keys.map((key) => [key, denialOf(access, request.keyType, key)]))
    const groupIds = keys.filter((key) => request.keyType === GROUP && denials.get(key) === null)
    if (groupIds.length > 0) await deps.coordinators.awaitLoad(groupIds)
    const image = deps.image()
    const view = new ListenerView(image, deps.selfId, advertised)
    const find = (key: string): Coordinator => {
      const denial = denials.get(key) ?? null
      if (denial !== null) return refused(key, denial.errorCode, denial.errorMessage)
      if (request.keyType === TRANSACTION) {
        const message = 'This broker does not serve transactions yet'
        return refused(key, ErrorCode.UNSUPPORTED_VERSION, message)
      }
      if (request.keyType === SHARE && version >= 6) {
        const message = 'This broker does not serve share groups'
        return refused(key, ErrorCode.UNSUPPORTED_VERSION, message)
      }
      if (request.keyType !== GROUP) {
        const message = `There is no coordinator for key type ${request.keyType}`
        return refused(key, ErrorCode.INVALID_REQUEST, message)
      }
      return findGroup(image, view, key)
    }
    if (groupIds.length > 0 && image.topicByName(OFFSETS_TOPIC) === undefined) {
      deps.creator.create([OFFSETS_TOPIC])
    }
    if (version >= 4) return { coordinators: keys.map(find) }
    const { key: _, ...coordinator } = find(request.key)
    return coordinator
  }

/** The FindCoordinator API. */
export const findCoordinatorApi: Api = defineApi({
  key: 10,
  minVersion: 0,
  maxVersion: 6,
  request: findCoordinatorRequest,
  response: findCoordinatorResponse,
  access: perResource('Describe on each group or transactional id'),
  handler: findCoordinator,
})
