// DescribeQuorum (55), versions 0-2: how far the voters of the metadata log are (KIP-595). v1 when
// each was heard of last (KIP-836) · v2 addresses and directories (KIP-853). This broker is a
// quorum of one, and its metadata log is the one partition of a topic that Kafka calls by a fixed
// name.
import { ErrorCode } from '../../base/error-codes.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { METADATA_TOPIC } from '../../cluster/topic-name.ts'
import type {
  DescribeQuorumRequest,
  DescribeQuorumResponse,
  DescribeQuorumResponsePartitionData,
} from '../../wire/messages/55-describe-quorum.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'

/** What the handler needs. */
export interface DescribeQuorumDeps {
  readonly selfId: number
  readonly image: () => ClusterImage
  /** Wall time in ms. */
  readonly nowMs: () => number
}

/** Answers DescribeQuorum. */
export const describeQuorum =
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
    const isTold = topics.some(({ topicName, partitions }) =>
      partitions.some(({ partitionIndex }) => isMetadata(topicName, partitionIndex)),
    )
    const { host, port } = advertised
    const endpoints = image.broker(selfId)?.endpoints ?? []
    const name = endpoints.find((one) => one.host === host && one.port === port)?.listener ?? ''
    return {
      topics: topics.map(({ topicName, partitions }) => ({
        topicName,
        partitions: partitions.map(({ partitionIndex }) =>
          isMetadata(topicName, partitionIndex)
            ? quorum(partitionIndex)
            : { partitionIndex, errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION },
        ),
      })),
      nodes: isTold ? [{ nodeId: selfId, listeners: [{ name, host, port }] }] : [],
    }
  }
