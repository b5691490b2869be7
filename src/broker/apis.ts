// The Kafka APIs of the broker itself, in key order. Services declare their own. ApiVersions
// advertises them all, so a handler must fully implement every version that it declares. To add an
// API, export a `defineApi` result from handlers/NN-name.ts and list it here.
//
// An unlisted API closes the connection, which looks like a broker failure to tools that skip
// ApiVersions.
import { listOffsetsApi } from './handlers/02-list-offsets.ts'
import { metadataApi } from './handlers/03-metadata.ts'
import { findCoordinatorApi } from './handlers/10-find-coordinator.ts'
import { describeReplicasApi } from './handlers/1000-describe-replicas.ts'
import { alterClusterApi } from './handlers/1001-alter-cluster.ts'
import { describeRolesApi } from './handlers/1002-describe-roles.ts'
import { alterRolesApi } from './handlers/1003-alter-roles.ts'
import { verifyReplicasApi } from './handlers/1004-verify-replicas.ts'
import { alterAccessApi } from './handlers/1006-alter-access.ts'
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
import { unregisterControllerApi } from './handlers/94-unregister-controller.ts'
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
  findCoordinatorApi,
  saslHandshakeApi,
  apiVersionsApi,
  createTopicsApi,
  deleteTopicsApi,
  deleteRecordsApi,
  offsetForLeaderEpochApi,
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
  electLeadersApi,
  incrementalAlterConfigsApi,
  alterPartitionReassignmentsApi,
  listPartitionReassignmentsApi,
  describeClientQuotasApi,
  alterClientQuotasApi,
  describeUserScramCredentialsApi,
  alterUserScramCredentialsApi,
  describeQuorumApi,
  updateFeaturesApi,
  describeClusterApi,
  unregisterBrokerApi,
  getTelemetrySubscriptionsApi,
  pushTelemetryApi,
  listConfigResourcesApi,
  describeTopicPartitionsApi,
  addRaftVoterApi,
  removeRaftVoterApi,
  unregisterControllerApi,
]

/** Stratalog's own APIs have the keys `[from, to)`. They are served but not advertised. */
const OWN_KEYS = { from: 1000, to: 1100 }
const OWN_APIS: readonly Api[] = [
  describeReplicasApi,
  alterClusterApi,
  describeRolesApi,
  alterRolesApi,
  alterAccessApi,
  verifyReplicasApi,
]

/** Binds the APIs to a broker. Omits Produce and Fetch, which connections call directly. */
export function servedApis(deps: ApiDeps, ofServices: readonly Api[]): readonly ServedApi[] {
  const all = APIS.concat(ofServices, OWN_APIS).sort((a, b) => a.key - b.key)
  const advertised = all.filter(({ key }) => key < OWN_KEYS.from || key >= OWN_KEYS.to)
  return all.flatMap((api) => ('bind' in api ? [api.bind(deps, advertised)] : []))
}
