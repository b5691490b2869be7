// ListPartitionReassignments lists reassignments in progress (KIP-455). A cluster has one broker,
// so the list is always empty.
import type {
  ListPartitionReassignmentsRequest,
  ListPartitionReassignmentsResponse,
} from '../../wire/messages/46-list-partition-reassignments.ts'
import {
  listPartitionReassignmentsRequest,
  listPartitionReassignmentsResponse,
} from '../../wire/messages/46-list-partition-reassignments.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles ListPartitionReassignments. */
const listPartitionReassignments: Handler<
  ListPartitionReassignmentsRequest,
  Input<ListPartitionReassignmentsResponse>
> = () => ({ errorMessage: null, topics: [] })

/** The ListPartitionReassignments API. */
export const listPartitionReassignmentsApi: Api = defineApi({
  key: 46,
  minVersion: 0,
  maxVersion: 0,
  request: listPartitionReassignmentsRequest,
  response: listPartitionReassignmentsResponse,
  handler: () => listPartitionReassignments,
})
