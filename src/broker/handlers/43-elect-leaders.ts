// ElectLeaders returns leadership to preferred replicas, or continues partitions that lack a
// quorum.
// v1 unclean elections (KIP-460) · v2 flexible.
import { ErrorCode } from '../../base/error-codes.ts'
import { electLeadersRequest, electLeadersResponse } from '../../wire/messages/43-elect-leaders.ts'
import { coded, defineAdminApi, type Api } from './shared/api.ts'

/** The ElectLeaders API. */
export const electLeadersApi: Api = defineAdminApi({
  key: 43,
  minVersion: 0,
  maxVersion: 2,
  request: electLeadersRequest,
  response: electLeadersResponse,
  async handle(admin, { electionType, topicPartitions, timeoutMs }) {
    const selection = topicPartitions?.map(({ topic, partitions }) => ({ name: topic, partitions }))
    const results = await admin.partitions.elect(electionType, selection ?? null, timeoutMs)
    return {
      replicaElectionResults: results.map(({ name, partitions }) => ({
        topic: name,
        partitionResult: partitions.map((one) => ({ ...coded(one), partitionId: one.index })),
      })),
    }
  },
  failure: ({ topicPartitions }, { errorCode, errorMessage }) => ({
    errorCode,
    replicaElectionResults: (topicPartitions ?? []).map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.map((partitionId) => ({
        partitionId,
        errorCode,
        errorMessage: errorCode === ErrorCode.CLUSTER_AUTHORIZATION_FAILED ? null : errorMessage,
      })),
    })),
  }),
})
