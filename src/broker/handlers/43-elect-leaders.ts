// ElectLeaders returns leadership to the preferred replica. Partitions have a single replica, so an
// election is either unnecessary or impossible.
// v1 unclean elections (KIP-460) · v2 flexible.
import { ErrorCode } from '../../base/error-codes.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type {
  ElectLeadersRequest,
  ElectLeadersResponse,
  PartitionResult,
} from '../../wire/messages/43-elect-leaders.ts'
import { electLeadersRequest, electLeadersResponse } from '../../wire/messages/43-elect-leaders.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const PREFERRED = 0
const UNCLEAN = 1

type Verdict = Pick<PartitionResult, 'errorCode' | 'errorMessage'>

const verdict = (errorCode: number, errorMessage: string): Verdict => ({ errorCode, errorMessage })

const electionOf = (
  image: ClusterImage,
  electionType: number,
  topic: string,
  index: number,
): Verdict => {
  const known = image.topicByName(topic)
  if (known === undefined) {
    return verdict(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `There is no topic ${topic}.`)
  }
  const partition = known.partitions.get(index)
  if (partition === undefined) {
    return verdict(
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
      `Topic ${topic} has no partition ${index}.`,
    )
  }
  if (partition.leader !== -1) {
    return verdict(ErrorCode.ELECTION_NOT_NEEDED, 'The preferred replica is already the leader.')
  }
  return electionType === PREFERRED
    ? verdict(ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE, 'The preferred replica is not available.')
    : verdict(ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE, 'No replica is available.')
}

/** Handles ElectLeaders. */
const electLeaders =
  (deps: {
    readonly image: () => ClusterImage
  }): Handler<ElectLeadersRequest, Input<ElectLeadersResponse>> =>
  ({ electionType, topicPartitions }) => {
    const image = deps.image()
    if (electionType !== PREFERRED && electionType !== UNCLEAN) {
      const refused = verdict(ErrorCode.INVALID_REQUEST, `Unknown election type ${electionType}.`)
      return {
        errorCode: ErrorCode.INVALID_REQUEST,
        replicaElectionResults: (topicPartitions ?? []).map(({ topic, partitions }) => ({
          topic,
          partitionResult: partitions.map((partitionId) => ({ partitionId, ...refused })),
        })),
      }
    }
    // A request for all partitions omits those that need no election.
    if (topicPartitions === null) {
      const replicaElectionResults = [...image.allTopics()].map(({ name: topic, partitions }) => ({
        topic,
        partitionResult: [...partitions.keys()]
          .map((partitionId) => ({
            partitionId,
            ...electionOf(image, electionType, topic, partitionId),
          }))
          .filter(({ errorCode }) => errorCode !== ErrorCode.ELECTION_NOT_NEEDED),
      }))
      return { replicaElectionResults }
    }
    return {
      replicaElectionResults: topicPartitions.map(({ topic, partitions }) => ({
        topic,
        partitionResult: partitions.map((partitionId) => ({
          partitionId,
          ...electionOf(image, electionType, topic, partitionId),
        })),
      })),
    }
  }

/** The ElectLeaders API. */
export const electLeadersApi: Api = defineApi({
  key: 43,
  minVersion: 0,
  maxVersion: 2,
  request: electLeadersRequest,
  response: electLeadersResponse,
  handler: electLeaders,
})
