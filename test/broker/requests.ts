// Builders for common single-partition requests, with defaults for all other fields. The schemas
// omit fields that a version does not have.
import { must } from '../../src/base/assert.ts'
import * as m00 from '../../src/wire/messages/00-produce.ts'
import * as m01 from '../../src/wire/messages/01-fetch.ts'
import * as m02 from '../../src/wire/messages/02-list-offsets.ts'
import * as m03 from '../../src/wire/messages/03-metadata.ts'
import * as m08 from '../../src/wire/messages/08-offset-commit.ts'
import * as m09 from '../../src/wire/messages/09-offset-fetch.ts'
import * as m10 from '../../src/wire/messages/10-find-coordinator.ts'
import * as m11 from '../../src/wire/messages/11-join-group.ts'
import * as m12 from '../../src/wire/messages/12-heartbeat.ts'
import * as m13 from '../../src/wire/messages/13-leave-group.ts'
import * as m14 from '../../src/wire/messages/14-sync-group.ts'
import * as m15 from '../../src/wire/messages/15-describe-groups.ts'
import * as m16 from '../../src/wire/messages/16-list-groups.ts'
import * as m17 from '../../src/wire/messages/17-sasl-handshake.ts'
import * as m18 from '../../src/wire/messages/18-api-versions.ts'
import * as m19 from '../../src/wire/messages/19-create-topics.ts'
import * as m20 from '../../src/wire/messages/20-delete-topics.ts'
import * as m21 from '../../src/wire/messages/21-delete-records.ts'
import * as m22 from '../../src/wire/messages/22-init-producer-id.ts'
import * as m23 from '../../src/wire/messages/23-offset-for-leader-epoch.ts'
import * as m24 from '../../src/wire/messages/24-add-partitions-to-txn.ts'
import * as m25 from '../../src/wire/messages/25-add-offsets-to-txn.ts'
import * as m26 from '../../src/wire/messages/26-end-txn.ts'
import * as m27 from '../../src/wire/messages/27-write-txn-markers.ts'
import * as m28 from '../../src/wire/messages/28-txn-offset-commit.ts'
import * as m29 from '../../src/wire/messages/29-describe-acls.ts'
import * as m30 from '../../src/wire/messages/30-create-acls.ts'
import * as m31 from '../../src/wire/messages/31-delete-acls.ts'
import * as m32 from '../../src/wire/messages/32-describe-configs.ts'
import * as m33 from '../../src/wire/messages/33-alter-configs.ts'
import * as m34 from '../../src/wire/messages/34-alter-replica-log-dirs.ts'
import * as m35 from '../../src/wire/messages/35-describe-log-dirs.ts'
import * as m36 from '../../src/wire/messages/36-sasl-authenticate.ts'
import * as m37 from '../../src/wire/messages/37-create-partitions.ts'
import * as m38 from '../../src/wire/messages/38-create-delegation-token.ts'
import * as m39 from '../../src/wire/messages/39-renew-delegation-token.ts'
import * as m40 from '../../src/wire/messages/40-expire-delegation-token.ts'
import * as m41 from '../../src/wire/messages/41-describe-delegation-token.ts'
import * as m42 from '../../src/wire/messages/42-delete-groups.ts'
import * as m43 from '../../src/wire/messages/43-elect-leaders.ts'
import * as m44 from '../../src/wire/messages/44-incremental-alter-configs.ts'
import * as m45 from '../../src/wire/messages/45-alter-partition-reassignments.ts'
import * as m46 from '../../src/wire/messages/46-list-partition-reassignments.ts'
import * as m47 from '../../src/wire/messages/47-offset-delete.ts'
import * as m48 from '../../src/wire/messages/48-describe-client-quotas.ts'
import * as m49 from '../../src/wire/messages/49-alter-client-quotas.ts'
import * as m50 from '../../src/wire/messages/50-describe-user-scram-credentials.ts'
import * as m51 from '../../src/wire/messages/51-alter-user-scram-credentials.ts'
import * as m55 from '../../src/wire/messages/55-describe-quorum.ts'
import * as m57 from '../../src/wire/messages/57-update-features.ts'
import * as m60 from '../../src/wire/messages/60-describe-cluster.ts'
import * as m61 from '../../src/wire/messages/61-describe-producers.ts'
import * as m64 from '../../src/wire/messages/64-unregister-broker.ts'
import * as m65 from '../../src/wire/messages/65-describe-transactions.ts'
import * as m66 from '../../src/wire/messages/66-list-transactions.ts'
import * as m68 from '../../src/wire/messages/68-consumer-group-heartbeat.ts'
import * as m69 from '../../src/wire/messages/69-consumer-group-describe.ts'
import * as m71 from '../../src/wire/messages/71-get-telemetry-subscriptions.ts'
import * as m72 from '../../src/wire/messages/72-push-telemetry.ts'
import * as m74 from '../../src/wire/messages/74-list-config-resources.ts'
import * as m75 from '../../src/wire/messages/75-describe-topic-partitions.ts'
import * as m76 from '../../src/wire/messages/76-share-group-heartbeat.ts'
import * as m77 from '../../src/wire/messages/77-share-group-describe.ts'
import * as m78 from '../../src/wire/messages/78-share-fetch.ts'
import * as m79 from '../../src/wire/messages/79-share-acknowledge.ts'
import * as m80 from '../../src/wire/messages/80-add-raft-voter.ts'
import * as m81 from '../../src/wire/messages/81-remove-raft-voter.ts'
import * as m83 from '../../src/wire/messages/83-initialize-share-group-state.ts'
import * as m84 from '../../src/wire/messages/84-read-share-group-state.ts'
import * as m85 from '../../src/wire/messages/85-write-share-group-state.ts'
import * as m86 from '../../src/wire/messages/86-delete-share-group-state.ts'
import * as m87 from '../../src/wire/messages/87-read-share-group-state-summary.ts'
import * as m88 from '../../src/wire/messages/88-streams-group-heartbeat.ts'
import * as m89 from '../../src/wire/messages/89-streams-group-describe.ts'
import * as m90 from '../../src/wire/messages/90-describe-share-group-offsets.ts'
import * as m91 from '../../src/wire/messages/91-alter-share-group-offsets.ts'
import * as m92 from '../../src/wire/messages/92-delete-share-group-offsets.ts'
import * as m93 from '../../src/wire/messages/93-streams-group-topology-description-update.ts'
import * as m94 from '../../src/wire/messages/94-unregister-controller.ts'
import type { Caller, Pair } from './fixture.ts'

const pair = <Q, R>(request: Pair<Q, R>['request'], response: Pair<Q, R>['response']) => ({
  request,
  response,
})

/** Every API that the broker serves. */
export const Api = {
  produce: pair(m00.produceRequest, m00.produceResponse),
  fetch: pair(m01.fetchRequest, m01.fetchResponse),
  listOffsets: pair(m02.listOffsetsRequest, m02.listOffsetsResponse),
  metadata: pair(m03.metadataRequest, m03.metadataResponse),
  offsetCommit: pair(m08.offsetCommitRequest, m08.offsetCommitResponse),
  offsetFetch: pair(m09.offsetFetchRequest, m09.offsetFetchResponse),
  findCoordinator: pair(m10.findCoordinatorRequest, m10.findCoordinatorResponse),
  joinGroup: pair(m11.joinGroupRequest, m11.joinGroupResponse),
  heartbeat: pair(m12.heartbeatRequest, m12.heartbeatResponse),
  leaveGroup: pair(m13.leaveGroupRequest, m13.leaveGroupResponse),
  syncGroup: pair(m14.syncGroupRequest, m14.syncGroupResponse),
  describeGroups: pair(m15.describeGroupsRequest, m15.describeGroupsResponse),
  listGroups: pair(m16.listGroupsRequest, m16.listGroupsResponse),
  saslHandshake: pair(m17.saslHandshakeRequest, m17.saslHandshakeResponse),
  apiVersions: pair(m18.apiVersionsRequest, m18.apiVersionsResponse),
  createTopics: pair(m19.createTopicsRequest, m19.createTopicsResponse),
  deleteTopics: pair(m20.deleteTopicsRequest, m20.deleteTopicsResponse),
  deleteRecords: pair(m21.deleteRecordsRequest, m21.deleteRecordsResponse),
  initProducerId: pair(m22.initProducerIdRequest, m22.initProducerIdResponse),
  offsetForLeaderEpoch: pair(m23.offsetForLeaderEpochRequest, m23.offsetForLeaderEpochResponse),
  addPartitionsToTxn: pair(m24.addPartitionsToTxnRequest, m24.addPartitionsToTxnResponse),
  addOffsetsToTxn: pair(m25.addOffsetsToTxnRequest, m25.addOffsetsToTxnResponse),
  endTxn: pair(m26.endTxnRequest, m26.endTxnResponse),
  writeTxnMarkers: pair(m27.writeTxnMarkersRequest, m27.writeTxnMarkersResponse),
  txnOffsetCommit: pair(m28.txnOffsetCommitRequest, m28.txnOffsetCommitResponse),
  describeAcls: pair(m29.describeAclsRequest, m29.describeAclsResponse),
  createAcls: pair(m30.createAclsRequest, m30.createAclsResponse),
  deleteAcls: pair(m31.deleteAclsRequest, m31.deleteAclsResponse),
  describeConfigs: pair(m32.describeConfigsRequest, m32.describeConfigsResponse),
  alterConfigs: pair(m33.alterConfigsRequest, m33.alterConfigsResponse),
  alterReplicaLogDirs: pair(m34.alterReplicaLogDirsRequest, m34.alterReplicaLogDirsResponse),
  describeLogDirs: pair(m35.describeLogDirsRequest, m35.describeLogDirsResponse),
  saslAuthenticate: pair(m36.saslAuthenticateRequest, m36.saslAuthenticateResponse),
  createPartitions: pair(m37.createPartitionsRequest, m37.createPartitionsResponse),
  createDelegationToken: pair(m38.createDelegationTokenRequest, m38.createDelegationTokenResponse),
  renewDelegationToken: pair(m39.renewDelegationTokenRequest, m39.renewDelegationTokenResponse),
  expireDelegationToken: pair(m40.expireDelegationTokenRequest, m40.expireDelegationTokenResponse),
  describeDelegationToken: pair(
    m41.describeDelegationTokenRequest,
    m41.describeDelegationTokenResponse,
  ),
  deleteGroups: pair(m42.deleteGroupsRequest, m42.deleteGroupsResponse),
  electLeaders: pair(m43.electLeadersRequest, m43.electLeadersResponse),
  incrementalAlterConfigs: pair(
    m44.incrementalAlterConfigsRequest,
    m44.incrementalAlterConfigsResponse,
  ),
  alterPartitionReassignments: pair(
    m45.alterPartitionReassignmentsRequest,
    m45.alterPartitionReassignmentsResponse,
  ),
  listPartitionReassignments: pair(
    m46.listPartitionReassignmentsRequest,
    m46.listPartitionReassignmentsResponse,
  ),
  offsetDelete: pair(m47.offsetDeleteRequest, m47.offsetDeleteResponse),
  describeClientQuotas: pair(m48.describeClientQuotasRequest, m48.describeClientQuotasResponse),
  alterClientQuotas: pair(m49.alterClientQuotasRequest, m49.alterClientQuotasResponse),
  describeUserScramCredentials: pair(
    m50.describeUserScramCredentialsRequest,
    m50.describeUserScramCredentialsResponse,
  ),
  alterUserScramCredentials: pair(
    m51.alterUserScramCredentialsRequest,
    m51.alterUserScramCredentialsResponse,
  ),
  describeQuorum: pair(m55.describeQuorumRequest, m55.describeQuorumResponse),
  updateFeatures: pair(m57.updateFeaturesRequest, m57.updateFeaturesResponse),
  describeCluster: pair(m60.describeClusterRequest, m60.describeClusterResponse),
  describeProducers: pair(m61.describeProducersRequest, m61.describeProducersResponse),
  unregisterBroker: pair(m64.unregisterBrokerRequest, m64.unregisterBrokerResponse),
  describeTransactions: pair(m65.describeTransactionsRequest, m65.describeTransactionsResponse),
  listTransactions: pair(m66.listTransactionsRequest, m66.listTransactionsResponse),
  consumerGroupHeartbeat: pair(
    m68.consumerGroupHeartbeatRequest,
    m68.consumerGroupHeartbeatResponse,
  ),
  consumerGroupDescribe: pair(m69.consumerGroupDescribeRequest, m69.consumerGroupDescribeResponse),
  getTelemetrySubscriptions: pair(
    m71.getTelemetrySubscriptionsRequest,
    m71.getTelemetrySubscriptionsResponse,
  ),
  pushTelemetry: pair(m72.pushTelemetryRequest, m72.pushTelemetryResponse),
  listConfigResources: pair(m74.listConfigResourcesRequest, m74.listConfigResourcesResponse),
  describeTopicPartitions: pair(
    m75.describeTopicPartitionsRequest,
    m75.describeTopicPartitionsResponse,
  ),
  shareGroupHeartbeat: pair(m76.shareGroupHeartbeatRequest, m76.shareGroupHeartbeatResponse),
  shareGroupDescribe: pair(m77.shareGroupDescribeRequest, m77.shareGroupDescribeResponse),
  shareFetch: pair(m78.shareFetchRequest, m78.shareFetchResponse),
  shareAcknowledge: pair(m79.shareAcknowledgeRequest, m79.shareAcknowledgeResponse),
  addRaftVoter: pair(m80.addRaftVoterRequest, m80.addRaftVoterResponse),
  removeRaftVoter: pair(m81.removeRaftVoterRequest, m81.removeRaftVoterResponse),
  initializeShareGroupState: pair(
    m83.initializeShareGroupStateRequest,
    m83.initializeShareGroupStateResponse,
  ),
  readShareGroupState: pair(m84.readShareGroupStateRequest, m84.readShareGroupStateResponse),
  writeShareGroupState: pair(m85.writeShareGroupStateRequest, m85.writeShareGroupStateResponse),
  deleteShareGroupState: pair(m86.deleteShareGroupStateRequest, m86.deleteShareGroupStateResponse),
  readShareGroupStateSummary: pair(
    m87.readShareGroupStateSummaryRequest,
    m87.readShareGroupStateSummaryResponse,
  ),
  streamsGroupHeartbeat: pair(m88.streamsGroupHeartbeatRequest, m88.streamsGroupHeartbeatResponse),
  streamsGroupDescribe: pair(m89.streamsGroupDescribeRequest, m89.streamsGroupDescribeResponse),
  describeShareGroupOffsets: pair(
    m90.describeShareGroupOffsetsRequest,
    m90.describeShareGroupOffsetsResponse,
  ),
  alterShareGroupOffsets: pair(
    m91.alterShareGroupOffsetsRequest,
    m91.alterShareGroupOffsetsResponse,
  ),
  deleteShareGroupOffsets: pair(
    m92.deleteShareGroupOffsetsRequest,
    m92.deleteShareGroupOffsetsResponse,
  ),
  topologyDescription: pair(
    m93.streamsGroupTopologyDescriptionUpdateRequest,
    m93.streamsGroupTopologyDescriptionUpdateResponse,
  ),
  unregisterController: pair(m94.unregisterControllerRequest, m94.unregisterControllerResponse),
}

/** A topic's name and id. */
export interface TopicRef {
  readonly name: string
  readonly topicId: string
}

let made = 0

/** Creates a topic with a unique name. */
export async function createTopic(
  client: Caller,
  options: {
    readonly name?: string
    readonly partitions?: number
    readonly replicas?: number
    readonly configs?: Readonly<Record<string, string>>
  } = {},
): Promise<TopicRef> {
  const name = options.name ?? `topic-${++made}`
  const configs = Object.entries(options.configs ?? {}).map(([key, value]) => ({
    name: key,
    value,
  }))
  const { partitions = 1, replicas = 1 } = options
  const answer = await client.call(Api.createTopics, 7, {
    timeoutMs: 5000,
    topics: [{ name, numPartitions: partitions, replicationFactor: replicas, configs }],
  })
  const topic = must(answer.topics[0], 'created topic')
  if (topic.errorCode !== 0) throw new Error(`Not created: ${String(topic.errorMessage)}`)
  return { name, topicId: topic.topicId }
}

/** Allocates a producer id. */
export const newProducer = async (client: Caller): Promise<number> =>
  (await client.call(Api.initProducerId, 4, { transactionTimeoutMs: 1000, ...NO_PRODUCER }))
    .producerId

const NO_PRODUCER = { transactionalId: null, producerId: -1, producerEpoch: -1 }

/** The body of a Produce request for one partition. */
export const produceBody = (
  { name, topicId }: TopicRef,
  records: Uint8Array | null,
  options: {
    readonly partition?: number
    readonly acks?: number
    readonly timeoutMs?: number
  } = {},
) => ({
  transactionalId: null,
  acks: options.acks ?? -1,
  timeoutMs: options.timeoutMs ?? 5000,
  topicData: [{ name, topicId, partitionData: [{ index: options.partition ?? 0, records }] }],
})

/** Produces one batch and returns the partition's response. */
export async function produce(
  client: Caller,
  topic: TopicRef,
  records: Uint8Array | null,
  options: {
    readonly version?: number
    readonly partition?: number
    readonly acks?: number
    readonly timeoutMs?: number
    readonly clientId?: string
  } = {},
): Promise<m00.PartitionProduceResponse> {
  const { version = 13, clientId = 'test' } = options
  const body = produceBody(topic, records, options)
  const { responses } = await client.call(Api.produce, version, body, { clientId })
  return must(responses[0]?.partitionResponses[0], 'produced partition')
}

/** Optional fetch parameters. */
export interface FetchOptions {
  readonly version?: number
  readonly partition?: number
  readonly maxWaitMs?: number
  readonly minBytes?: number
  readonly maxBytes?: number
  readonly partitionMaxBytes?: number
  readonly isolationLevel?: number
  readonly currentLeaderEpoch?: number
  readonly lastFetchedEpoch?: number
  readonly sessionId?: number
  readonly sessionEpoch?: number
}

/** The body of a Fetch request for one partition. */
export const fetchBody = (
  { name, topicId }: TopicRef,
  from: number,
  options: FetchOptions = {},
) => ({
  maxWaitMs: options.maxWaitMs ?? 0,
  minBytes: options.minBytes ?? 1,
  maxBytes: options.maxBytes ?? 1 << 20,
  isolationLevel: options.isolationLevel ?? 0,
  sessionId: options.sessionId ?? 0,
  sessionEpoch: options.sessionEpoch ?? -1,
  topics: [
    {
      topic: name,
      topicId,
      partitions: [
        {
          partition: options.partition ?? 0,
          fetchOffset: from,
          currentLeaderEpoch: options.currentLeaderEpoch ?? -1,
          lastFetchedEpoch: options.lastFetchedEpoch ?? -1,
          partitionMaxBytes: options.partitionMaxBytes ?? 1 << 20,
        },
      ],
    },
  ],
})

/** Fetches from one partition and returns its response. */
export async function fetch(
  client: Caller,
  topic: TopicRef,
  from: number,
  options: FetchOptions = {},
): Promise<m01.PartitionData> {
  const { version = 16 } = options
  const answer = await client.call(Api.fetch, version, fetchBody(topic, from, options))
  return must(answer.responses[0]?.partitions[0], 'fetched partition')
}

/** Looks up an offset by timestamp or sentinel value. */
export async function listOffset(
  client: Caller,
  topic: TopicRef,
  timestamp: number,
  options: { readonly version?: number; readonly isolationLevel?: number } = {},
): Promise<m02.ListOffsetsPartitionResponse> {
  const answer = await client.call(Api.listOffsets, options.version ?? 11, {
    replicaId: -1,
    isolationLevel: options.isolationLevel ?? 0,
    topics: [{ name: topic.name, partitions: [{ partitionIndex: 0, timestamp }] }],
  })
  return must(answer.topics[0]?.partitions[0], 'listed partition')
}

/** Advances a partition's log start offset. */
export async function deleteRecords(
  client: Caller,
  topic: TopicRef,
  to: number,
): Promise<m21.DeleteRecordsPartitionResult> {
  const answer = await client.call(Api.deleteRecords, 2, {
    timeoutMs: 1000,
    topics: [{ name: topic.name, partitions: [{ partitionIndex: 0, offset: to }] }],
  })
  return must(answer.topics[0]?.partitions[0], 'trimmed partition')
}

/** Metadata of one topic. */
export async function describeTopic(
  client: Caller,
  name: string,
  options: { readonly version?: number; readonly create?: boolean } = {},
): Promise<m03.MetadataResponseTopic> {
  const answer = await client.call(Api.metadata, options.version ?? 12, {
    topics: [{ name }],
    allowAutoTopicCreation: options.create ?? false,
  })
  return must(answer.topics[0], 'described topic')
}
