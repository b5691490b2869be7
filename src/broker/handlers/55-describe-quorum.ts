// DescribeQuorum returns the replication state of the metadata log (KIP-595). This broker is the
// only voter. The log appears as partition 0 of Kafka's metadata topic.
// v1 fetch timestamps (KIP-836) · v2 endpoints and directories (KIP-853).
import { ErrorCode } from '../../base/error-codes.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { METADATA_TOPIC } from '../../cluster/topic-name.ts'
import type {
  DescribeQuorumRequest,
  DescribeQuorumResponse,
  DescribeQuorumResponsePartitionData,
} from '../../wire/messages/55-describe-quorum.ts'
import {
  describeQuorumRequest,
  describeQuorumResponse,
} from '../../wire/messages/55-describe-quorum.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Dependencies of the DescribeQuorum handler. */
export interface DescribeQuorumDeps {
  readonly selfId: number
  readonly image: () => ClusterImage
  /** Wall time in ms. */
  readonly nowMs: () => number
}

/** Handles DescribeQuorum. */
const describeQuorum =
  (deps: DescribeQuorumDeps): Handler<DescribeQuorumRequest, Input<DescribeQuorumResponse>> =>
  ({ topics }, { advertised }) => {
    const { selfId } = deps
    const image = deps.image()
    const nowMs = deps.nowMs()
    const end = image.version
    const quorum = (partitionIndex: number): Input<DescribeQuorumResponsePartitionData> => ({
      partitionIndex,
      leaderId: selfId,
      leaderEpoch: image.state.position.term,
      highWatermark: end,
      currentVoters: [
        {
          replicaId: selfId,
          logEndOffset: end,
          lastFetchTimestamp: nowMs,
          lastCaughtUpTimestamp: nowMs,
        },
      ],
    })
    const isMetadata = (name: string, index: number) => name === METADATA_TOPIC && index === 0
    const includesMetadata = topics.some(({ topicName, partitions }) =>
      partitions.some(({ partitionIndex }) => isMetadata(topicName, partitionIndex)),
    )
    const { host, port } = advertised
    const endpoints = image.broker(selfId)?.endpoints ?? []
    const name =
      endpoints.find((entry) => entry.host === host && entry.port === port)?.listener ?? ''
    return {
      topics: topics.map(({ topicName, partitions }) => ({
        topicName,
        partitions: partitions.map(({ partitionIndex }) =>
          isMetadata(topicName, partitionIndex)
            ? quorum(partitionIndex)
            : { partitionIndex, errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION },
        ),
      })),
      nodes: includesMetadata ? [{ nodeId: selfId, listeners: [{ name, host, port }] }] : [],
    }
  }

/** The DescribeQuorum API. */
export const describeQuorumApi: Api = defineApi({
  key: 55,
  minVersion: 0,
  maxVersion: 2,
  request: describeQuorumRequest,
  response: describeQuorumResponse,
  handler: describeQuorum,
})
