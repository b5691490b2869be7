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
import { partitionFor } from '../../group/hash.ts'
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
  async (request, { version, advertised }) => {
    if (request.keyType === GROUP) {
      await deps.coordinators.awaitLoad(version >= 4 ? request.coordinatorKeys : [request.key])
    }
    const image = deps.image()
    const view = new ListenerView(image, deps.selfId, advertised)
    const find = (key: string): Coordinator => {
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
    if (request.keyType === GROUP && image.topicByName(OFFSETS_TOPIC) === undefined) {
      deps.creator.create([OFFSETS_TOPIC])
    }
    if (version >= 4) return { coordinators: request.coordinatorKeys.map(find) }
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
  handler: findCoordinator,
})
