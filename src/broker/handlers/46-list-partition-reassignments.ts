// ListPartitionReassignments lists the reassignments in progress (KIP-455).
import {
  listPartitionReassignmentsRequest,
  listPartitionReassignmentsResponse,
} from '../../wire/messages/46-list-partition-reassignments.ts'
import { mapPartitions } from '../partitions/named-partitions.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The ListPartitionReassignments API. */
export const listPartitionReassignmentsApi: Api = defineAdminApi({
  key: 46,
  minVersion: 0,
  maxVersion: 0,
  request: listPartitionReassignmentsRequest,
  response: listPartitionReassignmentsResponse,
  handle(admin, request) {
    const moving = admin.partitions.reassignments(
      request.topics?.map(({ name, partitionIndexes }) => ({ name, partitions: partitionIndexes })),
    )
    const topics = mapPartitions(moving, (one) => ({ ...one, partitionIndex: one.index }))
    return { errorMessage: null, topics }
  },
  failure: (_, error) => error,
})
