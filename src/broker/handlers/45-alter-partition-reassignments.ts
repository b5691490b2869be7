// AlterPartitionReassignments moves partitions between brokers (KIP-455). A null replica list
// cancels a move. The response does not wait for the data to move.
// v1 can forbid a change of replication factor.
import { KafkaError } from '../../base/errors.ts'
import { OK } from '../../cluster/decision.ts'
import { Operation } from '../../security/acl/acl.ts'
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
import { orKafkaError } from './shared/request-error.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api, ApiDeps } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles AlterPartitionReassignments. */
export const alterPartitionReassignments =
  ({
    controller,
  }: Pick<ApiDeps, 'controller'>): Handler<
    AlterPartitionReassignmentsRequest,
    Input<AlterPartitionReassignmentsResponse>
  > =>
  async ({ topics, allowReplicationFactorChange }) => {
    const items = topics.flatMap(({ name, partitions }) =>
      partitions.map(({ partitionIndex: index, replicas }) => ({ topic: name, index, replicas })),
    )
    const result = await orKafkaError(controller.reassign(items, allowReplicationFactorChange))
    if (result instanceof KafkaError)
      return { allowReplicationFactorChange, errorCode: result.code, errorMessage: result.message }
    let at = 0
    return {
      allowReplicationFactorChange,
      errorMessage: null,
      responses: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => {
          const { code, message } = result[at++] ?? OK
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
  access: onCluster(Operation.ALTER, (_, denial) => denial),
  handler: alterPartitionReassignments,
})
