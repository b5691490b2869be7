// AlterPartitionReassignments moves partitions between brokers (KIP-455). A null replica list
// cancels a move. A cluster has one broker, so only the current assignment is valid.
// v1 can forbid a change of replication factor.
import { ErrorCode } from '../../base/error-codes.ts'
import type { Outcome } from '../../cluster/decision.ts'
import { OK, errorOutcome } from '../../cluster/decision.ts'
import { validateAssignment } from '../../cluster/decide/topics.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type {
  AlterPartitionReassignmentsRequest,
  AlterPartitionReassignmentsResponse,
} from '../../wire/messages/45-alter-partition-reassignments.ts'
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
} from '../../wire/messages/45-alter-partition-reassignments.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const outcomeOf = (
  image: ClusterImage,
  name: string,
  index: number,
  replicas: readonly number[] | null,
): Outcome => {
  const partition = image.topicByName(name)?.partitions.get(index)
  if (partition === undefined) {
    return errorOutcome(
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
      `There is no partition ${name}-${index}.`,
    )
  }
  if (replicas === null) {
    return errorOutcome(ErrorCode.NO_REASSIGNMENT_IN_PROGRESS, 'The partition is not being moved.')
  }
  const fault = validateAssignment(image, replicas)
  if (fault !== null) return errorOutcome(ErrorCode.INVALID_REPLICA_ASSIGNMENT, fault)
  const isUnchanged =
    replicas.length === partition.replicas.length &&
    replicas.every((id, at) => id === partition.replicas[at])
  const text = 'Partitions cannot be moved between brokers.'
  return isUnchanged ? OK : errorOutcome(ErrorCode.INVALID_REPLICA_ASSIGNMENT, text)
}

/** Handles AlterPartitionReassignments. */
const alterPartitionReassignments =
  (deps: {
    readonly image: () => ClusterImage
  }): Handler<AlterPartitionReassignmentsRequest, Input<AlterPartitionReassignmentsResponse>> =>
  ({ topics, allowReplicationFactorChange }) => {
    const image = deps.image()
    return {
      allowReplicationFactorChange,
      errorMessage: null,
      responses: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, replicas }) => {
          const { code, message } = outcomeOf(image, name, partitionIndex, replicas)
          return { partitionIndex, errorCode: code, errorMessage: message }
        }),
      })),
    }
  }

/** The AlterPartitionReassignments API. */
export const alterPartitionReassignmentsApi: Api = defineApi({
  key: 45,
  minVersion: 0,
  maxVersion: 1,
  request: alterPartitionReassignmentsRequest,
  response: alterPartitionReassignmentsResponse,
  handler: alterPartitionReassignments,
})
