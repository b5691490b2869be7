// The Kafka APIs that the client uses, each with its schemas and maximum version. Produce, Fetch
// and the offset APIs stop before the versions with topic ids, so one code path fits all brokers.
import { operation, type Operation } from '../../kafka-connection/dialer.ts'
import {
  alterClusterRequest,
  alterClusterResponse,
  describeReplicasRequest,
  describeReplicasResponse,
} from '../../wire/cluster-admin.ts'
import { verifyReplicasRequest, verifyReplicasResponse } from '../../wire/verify.ts'
import { produceRequest, produceResponse } from '../../wire/messages/00-produce.ts'
import { fetchRequest, fetchResponse } from '../../wire/messages/01-fetch.ts'
import { listOffsetsRequest, listOffsetsResponse } from '../../wire/messages/02-list-offsets.ts'
import { metadataRequest, metadataResponse } from '../../wire/messages/03-metadata.ts'
import { offsetCommitRequest, offsetCommitResponse } from '../../wire/messages/08-offset-commit.ts'
import { offsetFetchRequest, offsetFetchResponse } from '../../wire/messages/09-offset-fetch.ts'
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
} from '../../wire/messages/10-find-coordinator.ts'
import {
  describeGroupsRequest,
  describeGroupsResponse,
} from '../../wire/messages/15-describe-groups.ts'
import { listGroupsRequest, listGroupsResponse } from '../../wire/messages/16-list-groups.ts'
import { createTopicsRequest, createTopicsResponse } from '../../wire/messages/19-create-topics.ts'
import { deleteTopicsRequest, deleteTopicsResponse } from '../../wire/messages/20-delete-topics.ts'
import {
  initProducerIdRequest,
  initProducerIdResponse,
} from '../../wire/messages/22-init-producer-id.ts'
import {
  describeConfigsRequest,
  describeConfigsResponse,
} from '../../wire/messages/32-describe-configs.ts'
import {
  createPartitionsRequest,
  createPartitionsResponse,
} from '../../wire/messages/37-create-partitions.ts'
import { deleteGroupsRequest, deleteGroupsResponse } from '../../wire/messages/42-delete-groups.ts'
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from '../../wire/messages/44-incremental-alter-configs.ts'
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
} from '../../wire/messages/45-alter-partition-reassignments.ts'
import { electLeadersRequest, electLeadersResponse } from '../../wire/messages/43-elect-leaders.ts'
import {
  describeQuorumRequest,
  describeQuorumResponse,
} from '../../wire/messages/55-describe-quorum.ts'
import {
  unregisterBrokerRequest,
  unregisterBrokerResponse,
} from '../../wire/messages/64-unregister-broker.ts'
import type { Schema } from '../../wire/schema.ts'

type Body<S> = S extends Schema<infer T> ? T : never
/** The operation for two schema types. */
export type OperationOf<A, B> = Operation<Body<A>, Body<B>>

/** Produce, up to the last version that names topics by name. */
export const produce: OperationOf<typeof produceRequest, typeof produceResponse> = operation(
  produceRequest,
  produceResponse,
  12,
)
/** Fetch, up to the last version that names topics by name. */
export const fetch: OperationOf<typeof fetchRequest, typeof fetchResponse> = operation(
  fetchRequest,
  fetchResponse,
  12,
)
/** ListOffsets. */
export const listOffsets: OperationOf<typeof listOffsetsRequest, typeof listOffsetsResponse> =
  operation(listOffsetsRequest, listOffsetsResponse)
/** Metadata. */
export const metadata: OperationOf<typeof metadataRequest, typeof metadataResponse> = operation(
  metadataRequest,
  metadataResponse,
)
/** OffsetCommit, by topic name. */
export const offsetCommit: OperationOf<typeof offsetCommitRequest, typeof offsetCommitResponse> =
  operation(offsetCommitRequest, offsetCommitResponse, 9)
/** OffsetFetch, by topic name. */
export const offsetFetch: OperationOf<typeof offsetFetchRequest, typeof offsetFetchResponse> =
  operation(offsetFetchRequest, offsetFetchResponse, 9)
/** FindCoordinator. */
export const findCoordinator: OperationOf<
  typeof findCoordinatorRequest,
  typeof findCoordinatorResponse
> = operation(findCoordinatorRequest, findCoordinatorResponse)
/** DescribeGroups. */
export const describeGroups: OperationOf<
  typeof describeGroupsRequest,
  typeof describeGroupsResponse
> = operation(describeGroupsRequest, describeGroupsResponse)
/** ListGroups. */
export const listGroups: OperationOf<typeof listGroupsRequest, typeof listGroupsResponse> =
  operation(listGroupsRequest, listGroupsResponse)
/** CreateTopics. */
export const createTopics: OperationOf<typeof createTopicsRequest, typeof createTopicsResponse> =
  operation(createTopicsRequest, createTopicsResponse)
/** DeleteTopics, by name. */
export const deleteTopics: OperationOf<typeof deleteTopicsRequest, typeof deleteTopicsResponse> =
  operation(deleteTopicsRequest, deleteTopicsResponse, 5)
/** DeleteTopics, by id. */
export const deleteTopicsById: typeof deleteTopics = operation(
  deleteTopicsRequest,
  deleteTopicsResponse,
)
/** InitProducerId. */
export const initProducerId: OperationOf<
  typeof initProducerIdRequest,
  typeof initProducerIdResponse
> = operation(initProducerIdRequest, initProducerIdResponse, 5)
/** DescribeConfigs. */
export const describeConfigs: OperationOf<
  typeof describeConfigsRequest,
  typeof describeConfigsResponse
> = operation(describeConfigsRequest, describeConfigsResponse)
/** CreatePartitions. */
export const createPartitions: OperationOf<
  typeof createPartitionsRequest,
  typeof createPartitionsResponse
> = operation(createPartitionsRequest, createPartitionsResponse)
/** DeleteGroups. */
export const deleteGroups: OperationOf<typeof deleteGroupsRequest, typeof deleteGroupsResponse> =
  operation(deleteGroupsRequest, deleteGroupsResponse)
/** IncrementalAlterConfigs. */
export const incrementalAlterConfigs: OperationOf<
  typeof incrementalAlterConfigsRequest,
  typeof incrementalAlterConfigsResponse
> = operation(incrementalAlterConfigsRequest, incrementalAlterConfigsResponse)
/** ElectLeaders. */
export const electLeaders: OperationOf<typeof electLeadersRequest, typeof electLeadersResponse> =
  operation(electLeadersRequest, electLeadersResponse)
/** AlterPartitionReassignments. */
export const alterPartitionReassignments: OperationOf<
  typeof alterPartitionReassignmentsRequest,
  typeof alterPartitionReassignmentsResponse
> = operation(alterPartitionReassignmentsRequest, alterPartitionReassignmentsResponse)
/** DescribeQuorum. */
export const describeQuorum: OperationOf<
  typeof describeQuorumRequest,
  typeof describeQuorumResponse
> = operation(describeQuorumRequest, describeQuorumResponse)
/** UnregisterBroker. */
export const unregisterBroker: OperationOf<
  typeof unregisterBrokerRequest,
  typeof unregisterBrokerResponse
> = operation(unregisterBrokerRequest, unregisterBrokerResponse)
/** DescribeReplicas, which only Stratalog serves. */
export const describeReplicas: OperationOf<
  typeof describeReplicasRequest,
  typeof describeReplicasResponse
> = operation(describeReplicasRequest, describeReplicasResponse)
/** AlterCluster, which only Stratalog serves. */
export const alterCluster: OperationOf<typeof alterClusterRequest, typeof alterClusterResponse> =
  operation(alterClusterRequest, alterClusterResponse)
/** VerifyReplicas, which only Stratalog serves. */
export const verifyReplicas: OperationOf<
  typeof verifyReplicasRequest,
  typeof verifyReplicasResponse
> = operation(verifyReplicasRequest, verifyReplicasResponse)
