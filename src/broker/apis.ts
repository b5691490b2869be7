// The Kafka APIs that this broker supports, in key order. ApiVersions advertises exactly this list,
// so a handler must fully implement every version that it declares. To add an API, export a
// `defineApi` result from handlers/NN-name.ts and list it here.
//
// An unlisted API closes the connection, which looks like a broker failure to tools that skip
// ApiVersions.
import { offsetCommitApi } from '../services/groups/broker/kafka/08-offset-commit.ts'
import { offsetFetchApi } from '../services/groups/broker/kafka/09-offset-fetch.ts'
import { joinGroupApi } from '../services/groups/broker/kafka/11-join-group.ts'
import { heartbeatApi } from '../services/groups/broker/kafka/12-heartbeat.ts'
import { leaveGroupApi } from '../services/groups/broker/kafka/13-leave-group.ts'
import { syncGroupApi } from '../services/groups/broker/kafka/14-sync-group.ts'
import { describeGroupsApi } from '../services/groups/broker/kafka/15-describe-groups.ts'
import { listGroupsApi } from '../services/groups/broker/kafka/16-list-groups.ts'
import { deleteGroupsApi } from '../services/groups/broker/kafka/42-delete-groups.ts'
import { offsetDeleteApi } from '../services/groups/broker/kafka/47-offset-delete.ts'
import { consumerGroupHeartbeatApi } from '../services/groups/broker/kafka/68-consumer-group-heartbeat.ts'
import { consumerGroupDescribeApi } from '../services/groups/broker/kafka/69-consumer-group-describe.ts'
import { streamsGroupHeartbeatApi } from '../services/groups/broker/kafka/88-streams-group-heartbeat.ts'
import { streamsGroupDescribeApi } from '../services/groups/broker/kafka/89-streams-group-describe.ts'
import { shareGroupHeartbeatApi } from '../services/queues/broker/kafka/76-share-group-heartbeat.ts'
import { shareGroupDescribeApi } from '../services/queues/broker/kafka/77-share-group-describe.ts'
import { shareFetchApi } from '../services/queues/broker/kafka/78-share-fetch.ts'
import { shareAcknowledgeApi } from '../services/queues/broker/kafka/79-share-acknowledge.ts'
import { initializeShareGroupStateApi } from '../services/queues/broker/kafka/83-initialize-share-group-state.ts'
import { readShareGroupStateApi } from '../services/queues/broker/kafka/84-read-share-group-state.ts'
import { writeShareGroupStateApi } from '../services/queues/broker/kafka/85-write-share-group-state.ts'
import { deleteShareGroupStateApi } from '../services/queues/broker/kafka/86-delete-share-group-state.ts'
import { readShareGroupStateSummaryApi } from '../services/queues/broker/kafka/87-read-share-group-state-summary.ts'
import { describeShareGroupOffsetsApi } from '../services/queues/broker/kafka/90-describe-share-group-offsets.ts'
import { alterShareGroupOffsetsApi } from '../services/queues/broker/kafka/91-alter-share-group-offsets.ts'
import { deleteShareGroupOffsetsApi } from '../services/queues/broker/kafka/92-delete-share-group-offsets.ts'
import { initProducerIdApi } from '../services/transactions/broker/kafka/22-init-producer-id.ts'
import { addPartitionsToTxnApi } from '../services/transactions/broker/kafka/24-add-partitions-to-txn.ts'
import { addOffsetsToTxnApi } from '../services/transactions/broker/kafka/25-add-offsets-to-txn.ts'
import { endTxnApi } from '../services/transactions/broker/kafka/26-end-txn.ts'
import { writeTxnMarkersApi } from '../services/transactions/broker/kafka/27-write-txn-markers.ts'
import { txnOffsetCommitApi } from '../services/transactions/broker/kafka/28-txn-offset-commit.ts'
import { describeProducersApi } from '../services/transactions/broker/kafka/61-describe-producers.ts'
import { describeTransactionsApi } from '../services/transactions/broker/kafka/65-describe-transactions.ts'
import { listTransactionsApi } from '../services/transactions/broker/kafka/66-list-transactions.ts'
import { listOffsetsApi } from './handlers/02-list-offsets.ts'
import { metadataApi } from './handlers/03-metadata.ts'
import { findCoordinatorApi } from './handlers/10-find-coordinator.ts'
import { describeReplicasApi } from './handlers/1000-describe-replicas.ts'
import { alterClusterApi } from './handlers/1001-alter-cluster.ts'
import { describeRolesApi } from './handlers/1002-describe-roles.ts'
import { alterRolesApi } from './handlers/1003-alter-roles.ts'
import { verifyReplicasApi } from './handlers/1004-verify-replicas.ts'
import { saslHandshakeApi } from './handlers/17-sasl-handshake.ts'
import { apiVersionsApi } from './handlers/18-api-versions.ts'
import { createTopicsApi } from './handlers/19-create-topics.ts'
import { deleteTopicsApi } from './handlers/20-delete-topics.ts'
import { deleteRecordsApi } from './handlers/21-delete-records.ts'
import { offsetForLeaderEpochApi } from './handlers/23-offset-for-leader-epoch.ts'
import { describeAclsApi } from './handlers/29-describe-acls.ts'
import { createAclsApi } from './handlers/30-create-acls.ts'
import { deleteAclsApi } from './handlers/31-delete-acls.ts'
import { describeConfigsApi } from './handlers/32-describe-configs.ts'
import { alterConfigsApi } from './handlers/33-alter-configs.ts'
import { alterReplicaLogDirsApi } from './handlers/34-alter-replica-log-dirs.ts'
import { describeLogDirsApi } from './handlers/35-describe-log-dirs.ts'
import { saslAuthenticateApi } from './handlers/36-sasl-authenticate.ts'
import { createPartitionsApi } from './handlers/37-create-partitions.ts'
import { createDelegationTokenApi } from './handlers/38-create-delegation-token.ts'
import { renewDelegationTokenApi } from './handlers/39-renew-delegation-token.ts'
import { expireDelegationTokenApi } from './handlers/40-expire-delegation-token.ts'
import { describeDelegationTokenApi } from './handlers/41-describe-delegation-token.ts'
import { electLeadersApi } from './handlers/43-elect-leaders.ts'
import { incrementalAlterConfigsApi } from './handlers/44-incremental-alter-configs.ts'
import { alterPartitionReassignmentsApi } from './handlers/45-alter-partition-reassignments.ts'
import { listPartitionReassignmentsApi } from './handlers/46-list-partition-reassignments.ts'
import { describeClientQuotasApi } from './handlers/48-describe-client-quotas.ts'
import { alterClientQuotasApi } from './handlers/49-alter-client-quotas.ts'
import { describeUserScramCredentialsApi } from './handlers/50-describe-user-scram-credentials.ts'
import { alterUserScramCredentialsApi } from './handlers/51-alter-user-scram-credentials.ts'
import { describeQuorumApi } from './handlers/55-describe-quorum.ts'
import { updateFeaturesApi } from './handlers/57-update-features.ts'
import { describeClusterApi } from './handlers/60-describe-cluster.ts'
import { unregisterBrokerApi } from './handlers/64-unregister-broker.ts'
import { getTelemetrySubscriptionsApi } from './handlers/71-get-telemetry-subscriptions.ts'
import { pushTelemetryApi } from './handlers/72-push-telemetry.ts'
import { listConfigResourcesApi } from './handlers/74-list-config-resources.ts'
import { describeTopicPartitionsApi } from './handlers/75-describe-topic-partitions.ts'
import { addRaftVoterApi } from './handlers/80-add-raft-voter.ts'
import { removeRaftVoterApi } from './handlers/81-remove-raft-voter.ts'
import type { DeclaredApi } from './handlers/shared/access-rule.ts'
import type { Api, ApiDeps } from './handlers/shared/api.ts'
import type { ServedApi } from './kafka/dispatch.ts'
import { fetchApi } from './kafka/fetch/fetch-path.ts'
import { produceApi } from './kafka/produce-path.ts'

const APIS: readonly (Api | DeclaredApi)[] = [
  produceApi,
  fetchApi,
  listOffsetsApi,
  metadataApi,
  offsetCommitApi,
  offsetFetchApi,
  findCoordinatorApi,
  joinGroupApi,
  heartbeatApi,
  leaveGroupApi,
  syncGroupApi,
  describeGroupsApi,
  listGroupsApi,
  saslHandshakeApi,
  apiVersionsApi,
  createTopicsApi,
  deleteTopicsApi,
  deleteRecordsApi,
  initProducerIdApi,
  offsetForLeaderEpochApi,
  addPartitionsToTxnApi,
  addOffsetsToTxnApi,
  endTxnApi,
  writeTxnMarkersApi,
  txnOffsetCommitApi,
  describeAclsApi,
  createAclsApi,
  deleteAclsApi,
  describeConfigsApi,
  alterConfigsApi,
  alterReplicaLogDirsApi,
  describeLogDirsApi,
  saslAuthenticateApi,
  createPartitionsApi,
  createDelegationTokenApi,
  renewDelegationTokenApi,
  expireDelegationTokenApi,
  describeDelegationTokenApi,
  deleteGroupsApi,
  electLeadersApi,
  incrementalAlterConfigsApi,
  alterPartitionReassignmentsApi,
  listPartitionReassignmentsApi,
  offsetDeleteApi,
  describeClientQuotasApi,
  alterClientQuotasApi,
  describeUserScramCredentialsApi,
  alterUserScramCredentialsApi,
  describeQuorumApi,
  updateFeaturesApi,
  describeClusterApi,
  describeProducersApi,
  unregisterBrokerApi,
  describeTransactionsApi,
  listTransactionsApi,
  consumerGroupHeartbeatApi,
  consumerGroupDescribeApi,
  getTelemetrySubscriptionsApi,
  pushTelemetryApi,
  listConfigResourcesApi,
  describeTopicPartitionsApi,
  shareGroupHeartbeatApi,
  shareGroupDescribeApi,
  shareFetchApi,
  shareAcknowledgeApi,
  addRaftVoterApi,
  removeRaftVoterApi,
  initializeShareGroupStateApi,
  readShareGroupStateApi,
  writeShareGroupStateApi,
  deleteShareGroupStateApi,
  readShareGroupStateSummaryApi,
  streamsGroupHeartbeatApi,
  streamsGroupDescribeApi,
  describeShareGroupOffsetsApi,
  alterShareGroupOffsetsApi,
  deleteShareGroupOffsetsApi,
]

/** Stratalog's own APIs. They are served but not advertised. */
const OWN_APIS: readonly Api[] = [
  describeReplicasApi,
  alterClusterApi,
  describeRolesApi,
  alterRolesApi,
  verifyReplicasApi,
]

/** Binds the APIs to a broker. Omits Produce and Fetch, which connections call directly. */
export const servedApis = (deps: ApiDeps): readonly ServedApi[] =>
  APIS.concat(OWN_APIS).flatMap((api) => ('bind' in api ? [api.bind(deps, APIS)] : []))
