// APIs of administration tools that clients ask of any broker, and whose answer is small here: no
// ACLs, no quotas, no transactions, one replica of each partition. They are served because a broker
// that closes the connection instead looks broken to a tool that does not ask for versions first.
import * as m29 from '../../wire/messages/29-describe-acls.ts'
import * as m30 from '../../wire/messages/30-create-acls.ts'
import * as m31 from '../../wire/messages/31-delete-acls.ts'
import * as m34 from '../../wire/messages/34-alter-replica-log-dirs.ts'
import * as m38 from '../../wire/messages/38-create-delegation-token.ts'
import * as m39 from '../../wire/messages/39-renew-delegation-token.ts'
import * as m40 from '../../wire/messages/40-expire-delegation-token.ts'
import * as m41 from '../../wire/messages/41-describe-delegation-token.ts'
import * as m43 from '../../wire/messages/43-elect-leaders.ts'
import * as m45 from '../../wire/messages/45-alter-partition-reassignments.ts'
import * as m46 from '../../wire/messages/46-list-partition-reassignments.ts'
import * as m48 from '../../wire/messages/48-describe-client-quotas.ts'
import * as m49 from '../../wire/messages/49-alter-client-quotas.ts'
import * as m50 from '../../wire/messages/50-describe-user-scram-credentials.ts'
import * as m55 from '../../wire/messages/55-describe-quorum.ts'
import * as m57 from '../../wire/messages/57-update-features.ts'
import * as m61 from '../../wire/messages/61-describe-producers.ts'
import * as m65 from '../../wire/messages/65-describe-transactions.ts'
import * as m66 from '../../wire/messages/66-list-transactions.ts'
import { describeAcls } from './29-describe-acls.ts'
import { createAcls } from './30-create-acls.ts'
import { deleteAcls } from './31-delete-acls.ts'
import { alterReplicaLogDirs } from './34-alter-replica-log-dirs.ts'
import { createDelegationToken } from './38-create-delegation-token.ts'
import { renewDelegationToken } from './39-renew-delegation-token.ts'
import { expireDelegationToken } from './40-expire-delegation-token.ts'
import { describeDelegationToken } from './41-describe-delegation-token.ts'
import { electLeaders } from './43-elect-leaders.ts'
import { alterPartitionReassignments } from './45-alter-partition-reassignments.ts'
import { listPartitionReassignments } from './46-list-partition-reassignments.ts'
import { describeClientQuotas } from './48-describe-client-quotas.ts'
import { alterClientQuotas } from './49-alter-client-quotas.ts'
import { describeUserScramCredentials } from './50-describe-user-scram-credentials.ts'
import type { DescribeQuorumDeps } from './55-describe-quorum.ts'
import { describeQuorum } from './55-describe-quorum.ts'
import { updateFeatures } from './57-update-features.ts'
import { describeProducers } from './61-describe-producers.ts'
import { describeTransactions } from './65-describe-transactions.ts'
import { listTransactions } from './66-list-transactions.ts'
import type { ServedApi } from '../kafka/dispatch.ts'
import { apiRange, serve } from '../kafka/dispatch.ts'
import type { LeaderLookup } from '../partitions/leader-lookup.ts'

/** What the handlers are made of. */
export interface AdminApiDeps extends DescribeQuorumDeps {
  readonly leaders: LeaderLookup
  /** Absolute path of the data directory. */
  readonly directory: string
}

/** The table of these APIs. */
export const adminApis = ({
  selfId,
  image,
  nowMs,
  leaders,
  directory,
}: AdminApiDeps): readonly ServedApi[] => [
  serve(apiRange(29, 1, 3), m29.describeAclsRequest, m29.describeAclsResponse, describeAcls),
  serve(apiRange(30, 1, 3), m30.createAclsRequest, m30.createAclsResponse, createAcls),
  serve(apiRange(31, 1, 3), m31.deleteAclsRequest, m31.deleteAclsResponse, deleteAcls),
  serve(
    apiRange(34, 1, 2),
    m34.alterReplicaLogDirsRequest,
    m34.alterReplicaLogDirsResponse,
    alterReplicaLogDirs({ image, directory }),
  ),
  serve(
    apiRange(38, 1, 3),
    m38.createDelegationTokenRequest,
    m38.createDelegationTokenResponse,
    createDelegationToken,
  ),
  serve(
    apiRange(39, 1, 2),
    m39.renewDelegationTokenRequest,
    m39.renewDelegationTokenResponse,
    renewDelegationToken,
  ),
  serve(
    apiRange(40, 1, 2),
    m40.expireDelegationTokenRequest,
    m40.expireDelegationTokenResponse,
    expireDelegationToken,
  ),
  serve(
    apiRange(41, 1, 3),
    m41.describeDelegationTokenRequest,
    m41.describeDelegationTokenResponse,
    describeDelegationToken,
  ),
  serve(
    apiRange(43, 0, 2),
    m43.electLeadersRequest,
    m43.electLeadersResponse,
    electLeaders({ image }),
  ),
  serve(
    apiRange(45, 0, 1),
    m45.alterPartitionReassignmentsRequest,
    m45.alterPartitionReassignmentsResponse,
    alterPartitionReassignments({ image }),
  ),
  serve(
    apiRange(46, 0, 0),
    m46.listPartitionReassignmentsRequest,
    m46.listPartitionReassignmentsResponse,
    listPartitionReassignments,
  ),
  serve(
    apiRange(48, 0, 1),
    m48.describeClientQuotasRequest,
    m48.describeClientQuotasResponse,
    describeClientQuotas,
  ),
  serve(
    apiRange(49, 0, 1),
    m49.alterClientQuotasRequest,
    m49.alterClientQuotasResponse,
    alterClientQuotas,
  ),
  serve(
    apiRange(50, 0, 0),
    m50.describeUserScramCredentialsRequest,
    m50.describeUserScramCredentialsResponse,
    describeUserScramCredentials,
  ),
  serve(
    apiRange(55, 0, 2),
    m55.describeQuorumRequest,
    m55.describeQuorumResponse,
    describeQuorum({ selfId, image, nowMs }),
  ),
  serve(apiRange(57, 0, 2), m57.updateFeaturesRequest, m57.updateFeaturesResponse, updateFeatures),
  serve(
    apiRange(61, 0, 0),
    m61.describeProducersRequest,
    m61.describeProducersResponse,
    describeProducers({ leaders }),
  ),
  serve(
    apiRange(65, 0, 0),
    m65.describeTransactionsRequest,
    m65.describeTransactionsResponse,
    describeTransactions,
  ),
  serve(
    apiRange(66, 0, 2),
    m66.listTransactionsRequest,
    m66.listTransactionsResponse,
    listTransactions,
  ),
]
