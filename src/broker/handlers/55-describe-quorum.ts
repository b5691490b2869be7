// DescribeQuorum returns the replication state of the metadata log (KIP-595). Any broker
// responds with the controller's view. The log appears as partition 0 of Kafka's metadata topic.
// v1 fetch timestamps (KIP-836) · v2 endpoints and directories (KIP-853).
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { QuorumReplica } from '../../cluster/member/methods.ts'
import { METADATA_TOPIC } from '../../cluster/topic-name.ts'
import type { Input } from '../../wire/schema.ts'
import type {
  DescribeQuorumResponsePartitionData,
  ReplicaState,
} from '../../wire/messages/55-describe-quorum.ts'
import {
  describeQuorumRequest,
  describeQuorumResponse,
} from '../../wire/messages/55-describe-quorum.ts'
import type { Quorum } from '../admin/cluster.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

const isMetadata = (name: string, index: number): boolean => name === METADATA_TOPIC && index === 0

function partitionOf(status: Quorum | KafkaError): Input<DescribeQuorumResponsePartitionData> {
  if (status instanceof KafkaError) {
    const unknown = { leaderId: -1, leaderEpoch: -1, highWatermark: -1 }
    return { ...unknown, errorCode: status.code, errorMessage: status.message }
  }
  const timeOf = (agoMs: number): number => (agoMs < 0 ? -1 : status.wallMs - agoMs)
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

/** The DescribeQuorum API. */
export const describeQuorumApi: Api = defineAdminApi({
  key: 55,
  minVersion: 0,
  maxVersion: 2,
  request: describeQuorumRequest,
  response: describeQuorumResponse,
  async handle(admin, { topics }) {
    const status = await admin.cluster.quorum()
    const isAsked = topics.some(({ topicName, partitions }) =>
      partitions.some(({ partitionIndex }) => isMetadata(topicName, partitionIndex)),
    )
    const replicas = status instanceof KafkaError || !isAsked ? [] : status.replicas
    const quorum = partitionOf(status)
    return {
      topics: topics.map(({ topicName, partitions }) => ({
        topicName,
        partitions: partitions.map(({ partitionIndex }) =>
          isMetadata(topicName, partitionIndex)
            ? quorum
            : { partitionIndex, errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION },
        ),
      })),
      nodes: replicas
        .filter(({ isVoter }) => isVoter)
        .map(({ id, endpoints }) => ({
          nodeId: id,
          listeners: endpoints.map(({ listener, host, port }) => ({ name: listener, host, port })),
        })),
    }
  },
  failure: (_, error) => error,
})
