// ListPartitionReassignments lists reassignments in progress (KIP-455). It includes the moves that
// the controller starts itself. As in Kafka, unknown topics and partitions are ignored.
import type { PartitionImage } from '../../cluster/image.ts'
import { holdersOf } from '../../cluster/image.ts'
import { Operation } from '../../security/acl/acl.ts'
import type {
  ListPartitionReassignmentsRequest,
  ListPartitionReassignmentsResponse,
  OngoingPartitionReassignment,
} from '../../wire/messages/46-list-partition-reassignments.ts'
import {
  listPartitionReassignmentsRequest,
  listPartitionReassignmentsResponse,
} from '../../wire/messages/46-list-partition-reassignments.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api, ApiDeps } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const ongoing = (partition: PartitionImage | undefined): OngoingPartitionReassignment[] => {
  const previous = partition?.previousReplicas ?? null
  if (partition === undefined || previous === null) return []
  const replicas = holdersOf(partition)
  const addingReplicas = partition.replicas.filter((id) => !previous.includes(id))
  const removingReplicas = replicas.filter((id) => !partition.replicas.includes(id))
  return [{ partitionIndex: partition.index, replicas, addingReplicas, removingReplicas }]
}

/** Handles ListPartitionReassignments. */
export const listPartitionReassignments =
  (
    deps: Pick<ApiDeps, 'image'>,
  ): Handler<ListPartitionReassignmentsRequest, Input<ListPartitionReassignmentsResponse>> =>
  (request) => {
    const image = deps.image()
    const wanted =
      request.topics ??
      [...image.allTopics()].map(({ name, partitions }) => ({
        name,
        partitionIndexes: [...partitions.keys()],
      }))
    const topics = wanted.flatMap(({ name, partitionIndexes }) => {
      const topic = image.topicByName(name)
      const partitions = partitionIndexes.flatMap((index) => ongoing(topic?.partitions.get(index)))
      return partitions.length === 0 ? [] : { name, partitions }
    })
    return { errorMessage: null, topics }
  }

/** The ListPartitionReassignments API. */
export const listPartitionReassignmentsApi: Api = defineApi({
  key: 46,
  minVersion: 0,
  maxVersion: 0,
  request: listPartitionReassignmentsRequest,
  response: listPartitionReassignmentsResponse,
  access: onCluster(Operation.DESCRIBE, (_, denial) => denial),
  handler: listPartitionReassignments,
})
