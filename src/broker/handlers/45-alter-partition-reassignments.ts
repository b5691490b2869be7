// AlterPartitionReassignments moves partitions between brokers (KIP-455). A null replica list
// cancels a move. The response does not wait for the data to move.
// v1 can forbid a change of replication factor.
import { ErrorCode } from '../../base/error-codes.ts'
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
} from '../../wire/messages/45-alter-partition-reassignments.ts'
import { mapPartitions } from '../partitions/named-partitions.ts'
import { coded, defineAdminApi, type Api } from './shared/api.ts'

/** The AlterPartitionReassignments API. */
export const alterPartitionReassignmentsApi: Api = defineAdminApi({
  key: 45,
  minVersion: 0,
  maxVersion: 1,
  request: alterPartitionReassignmentsRequest,
  response: alterPartitionReassignmentsResponse,
  async handle(admin, { topics, allowReplicationFactorChange }) {
    const results = await admin.partitions.reassign(
      mapPartitions(topics, ({ partitionIndex, replicas }) => ({
        index: partitionIndex,
        replicas,
      })),
      allowReplicationFactorChange,
    )
    const responses = mapPartitions(results, (one) => ({
      ...coded(one),
      partitionIndex: one.index,
    }))
    return { allowReplicationFactorChange, errorMessage: null, responses }
  },
  failure: ({ allowReplicationFactorChange }, error) =>
    error.errorCode === ErrorCode.CLUSTER_AUTHORIZATION_FAILED
      ? error
      : { ...error, allowReplicationFactorChange },
})
