// DescribeQuorum returns the replication state of the metadata log (KIP-595). Any broker
// responds with the controller's view. The log appears as partition 0 of Kafka's metadata topic.
// v1 fetch timestamps (KIP-836) · v2 endpoints and directories (KIP-853).
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { BrokerImage, ClusterImage } from '../../cluster/image.ts'
import type { QuorumReplica, QuorumStatus } from '../../cluster/member/methods.ts'
import { METADATA_TOPIC } from '../../cluster/topic-name.ts'
import { Operation } from '../../security/acl/acl.ts'
import type {
  DescribeQuorumRequest,
  DescribeQuorumResponse,
  DescribeQuorumResponsePartitionData,
  Listener,
  ReplicaState,
} from '../../wire/messages/55-describe-quorum.ts'
import {
  describeQuorumRequest,
  describeQuorumResponse,
} from '../../wire/messages/55-describe-quorum.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'
import { orKafkaError } from './shared/request-error.ts'

/** Dependencies of the DescribeQuorum handler. */
export interface DescribeQuorumDeps {
  readonly describeQuorum: () => Promise<QuorumStatus>
  readonly image: () => ClusterImage
  /** Wall time in ms. */
  readonly nowMs: () => number
}

const isMetadata = (name: string, index: number): boolean => name === METADATA_TOPIC && index === 0

function partitionOf(
  status: QuorumStatus | KafkaError,
  nowMs: number,
): Input<DescribeQuorumResponsePartitionData> {
  if (status instanceof KafkaError) {
    const unknown = { leaderId: -1, leaderEpoch: -1, highWatermark: -1 }
    return { ...unknown, errorCode: status.code, errorMessage: status.message }
  }
  const timeOf = (agoMs: number): number => (agoMs < 0 ? -1 : nowMs - agoMs)
  const stateOf = (replica: QuorumReplica): ReplicaState => ({
    replicaId: replica.id,
    replicaDirectoryId: `${replica.disk.toString(16).padStart(8, '0')}-0000-0000-0000-000000000000`,
    logEndOffset: replica.lastIndex,
    lastFetchTimestamp: timeOf(replica.heardAgoMs),
    lastCaughtUpTimestamp: timeOf(replica.caughtUpAgoMs),
  })
  return {
    leaderId: status.leaderId,
    leaderEpoch: status.term,
    highWatermark: status.committed,
    currentVoters: status.replicas.filter(({ isVoter }) => isVoter).map(stateOf),
    observers: status.replicas.filter(({ isVoter }) => !isVoter).map(stateOf),
  }
}

const listenersOf = (broker: BrokerImage | undefined): Listener[] =>
  (broker?.endpoints ?? []).map(({ listener, host, port }) => ({ name: listener, host, port }))

/** Handles DescribeQuorum. */
const describeQuorum =
  (deps: DescribeQuorumDeps): Handler<DescribeQuorumRequest, Input<DescribeQuorumResponse>> =>
  async ({ topics }) => {
    const includesMetadata = topics.some(({ topicName, partitions }) =>
      partitions.some(({ partitionIndex }) => isMetadata(topicName, partitionIndex)),
    )
    const quorum = includesMetadata
      ? partitionOf(await orKafkaError(deps.describeQuorum()), deps.nowMs())
      : {}
    return {
      topics: topics.map(({ topicName, partitions }) => ({
        topicName,
        partitions: partitions.map(({ partitionIndex }) =>
          isMetadata(topicName, partitionIndex)
            ? quorum
            : { partitionIndex, errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION },
        ),
      })),
      nodes: (quorum.currentVoters ?? []).map(({ replicaId = -1 }) => ({
        nodeId: replicaId,
        listeners: listenersOf(deps.image().broker(replicaId)),
      })),
    }
  }

/** The DescribeQuorum API. */
export const describeQuorumApi: Api = defineApi({
  key: 55,
  minVersion: 0,
  maxVersion: 2,
  request: describeQuorumRequest,
  response: describeQuorumResponse,
  access: onCluster(Operation.DESCRIBE, (_, denial) => denial),
  handler: describeQuorum,
})
