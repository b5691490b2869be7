// ListPartitionReassignments (46), version 0: which partitions are on their way to other brokers
// (KIP-455). A cluster has one broker, so none ever is.
import type {
  ListPartitionReassignmentsRequest,
  ListPartitionReassignmentsResponse,
} from '../../wire/messages/46-list-partition-reassignments.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'

/** Answers ListPartitionReassignments. */
export const listPartitionReassignments: Handler<
  ListPartitionReassignmentsRequest,
  Input<ListPartitionReassignmentsResponse>
> = () => ({ errorMessage: null, topics: [] })
