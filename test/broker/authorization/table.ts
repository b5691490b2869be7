// The rights that each request needs in Kafka, as data. The table imports nothing from the
// handlers.
//
// `needs` lists clauses in the order in which they are checked. A clause has alternative rights and
// the error code for a client that has none of them. `hidden` means that a listing omits the
// resource.
import { encodeValues } from '../../../src/cluster/member/forward/plain-data.ts'
import type { Input } from '../../../src/wire/schema.ts'
import { acl } from '../../security/acl/support.ts'
import type { SimClient } from '../../simulator/client.ts'
import { encodeBatch } from '../../simulator/records.ts'
import type { Pair } from '../fixture.ts'
import type { TopicRef } from '../requests.ts'
import { fetchBody, produceBody } from '../requests.ts'
import { Api, creation, credential, filter } from './secured.ts'

/** A topic with a record, a group with an offset in it, an ACL on it, and a token of `admin`. */
export interface Fixture extends TopicRef {
  readonly groupId: string
  /** A name that nothing has yet. */
  readonly fresh: string
  readonly tokenId: string
  readonly hmac: Uint8Array
}

interface Options {
  readonly from?: number
  readonly to?: number
  /** An allowed request changes the broker's state, in the given version and all earlier ones. */
  readonly changes?: boolean | number
  /** An allowed request destroys the fixture. */
  readonly destroys?: boolean
  /** The part of the fixture that a listing shows or hides. */
  readonly lists?: 'name' | 'groupId' | 'tokenId'
}

/** One kind of request. */
export interface Row extends Options {
  readonly key: number
  readonly title: string
  readonly needs: string
  /** Extends the fixture as a super user. */
  prepare?(admin: SimClient, fixture: Fixture): Promise<unknown>
  send(client: SimClient, version: number, fixture: Fixture): Promise<unknown>
}

const row = <Q, R>(
  api: Pair<Q, R>,
  needs: string,
  body: (fixture: Fixture) => NoInfer<Input<Q>>,
  options: Options = {},
): Row => ({
  ...options,
  key: api.request.key ?? -1,
  title: `${api.request.name} (${needs})`,
  needs,
  send: (client, version, fixture) => client.call(1, api, version, body(fixture)),
})

const changes = true
const none = () => ({})
const batch = () => encodeBatch([{ key: 'k', value: 'v' }], 0)
const partitions = [{ partitionIndex: 0 }]
const configs = [{ name: 'retention.ms', value: '123456789' }]
const member = ({ groupId }: Fixture) => ({ groupId, memberId: 'm', members: [{ memberId: 'm' }] })
const sharing = ({ groupId, topicId }: Fixture) => ({
  groupId,
  memberId: 'm',
  topics: [{ topicId, partitions }],
})
const topicConfigs = ({ name }: Fixture) => ({
  resources: [{ resourceType: 2, resourceName: name, configs }],
})
const groupConfigs = ({ groupId }: Fixture) => ({
  resources: [{ resourceType: 32, resourceName: groupId }],
})
const brokerConfigs = ({ fresh }: Fixture) => ({
  resources: [
    {
      resourceType: 4,
      resourceName: '1',
      configs: [{ name: 'log.cleaner.backoff.ms', value: `${fresh.replace(/\D+/, '')}000` }],
    },
  ],
})

/** Returns an OffsetCommit request. */
export const commit = (
  { groupId, name, topicId }: TopicRef & { groupId: string },
  committedOffset: number,
) => ({
  groupId,
  topics: [{ name, topicId, partitions: [{ partitionIndex: 0, committedOffset }] }],
})

const RECORDS: readonly Row[] = [
  row(Api.produce, 'Topic.Write=29', (f) => produceBody(f, batch()), { from: 3, changes }),
  row(
    Api.produce,
    'TransactionalId.Write=53 Topic.Write=29',
    (f) => ({ ...produceBody(f, batch()), transactionalId: f.fresh }),
    { from: 3 },
  ),
  row(Api.fetch, 'Topic.Read=29', (f) => fetchBody(f, 0)),
  row(Api.fetch, 'Cluster.ClusterAction=29', (f) => ({
    ...fetchBody(f, 0),
    replicaId: 2,
    replicaState: { replicaId: 2 },
  })),
  row(Api.listOffsets, 'Topic.Describe=29', ({ name }) => ({ topics: [{ name, partitions }] })),
  row(
    Api.deleteRecords,
    'Topic.Delete=29',
    ({ name }) => ({ topics: [{ name, partitions: [{ offset: 1 }] }] }),
    { changes },
  ),
  row(Api.initProducerId, 'Cluster.IdempotentWrite|AnyTopic.Write=31', () => ({
    transactionalId: null,
  })),
  row(Api.initProducerId, 'TransactionalId.Write=53', (f) => ({ transactionalId: f.fresh })),
  row(Api.offsetForLeaderEpoch, 'Cluster.ClusterAction|Topic.Describe=29', (f) => ({
    topics: [{ topic: f.name, partitions: [{}] }],
  })),
  row(
    Api.addPartitionsToTxn,
    'TransactionalId.Write=53 Topic.Write=29',
    (f) => ({
      v3AndBelowTransactionalId: f.fresh,
      v3AndBelowTopics: [{ name: f.name, partitions: [0] }],
    }),
    { to: 3 },
  ),
  row(Api.addPartitionsToTxn, 'Cluster.ClusterAction=31', none, { from: 4 }),
  row(Api.addOffsetsToTxn, 'TransactionalId.Write=53 Group.Read=30', (f) => ({
    transactionalId: f.fresh,
    groupId: f.groupId,
  })),
  row(Api.endTxn, 'TransactionalId.Write=53', (f) => ({ transactionalId: f.fresh })),
  row(
    Api.writeTxnMarkers,
    'Cluster.Alter|Cluster.ClusterAction=31',
    ({ name }) => ({ markers: [{ topics: [{ name, partitionIndexes: [0] }] }] }),
    { changes },
  ),
  row(Api.describeProducers, 'Topic.Read=29', ({ name }) => ({
    topics: [{ name, partitionIndexes: [0] }],
  })),
  row(Api.describeTransactions, 'TransactionalId.Describe=53', (f) => ({
    transactionalIds: [f.fresh],
  })),
  row(Api.listTransactions, '', none),
  row(Api.shareFetch, 'Group.Read=30 Topic.Read=29', (f) => ({ ...sharing(f), maxRecords: 1 })),
  {
    ...row(Api.shareAcknowledge, 'Group.Read=30 Topic.Read=29', sharing),
    async send(client, version, fixture) {
      await client.call(1, Api.shareFetch, version, sharing(fixture))
      const body = { ...sharing(fixture), shareSessionEpoch: -1 }
      return client.call(1, Api.shareAcknowledge, version, body)
    },
  },
]

const TOPICS: readonly Row[] = [
  row(Api.metadata, 'Topic.Describe=29', ({ name }) => ({ topics: [{ name }] })),
  row(Api.metadata, 'Topic.Describe=29', ({ topicId }) => ({ topics: [{ topicId }] }), {
    from: 12,
  }),
  row(Api.metadata, 'Topic.Describe=hidden', none, { to: 0, lists: 'name' }),
  row(Api.metadata, 'Topic.Describe=hidden', () => ({ topics: null }), { from: 1, lists: 'name' }),
  row(
    Api.metadata,
    'Topic.Describe=29 Cluster.Create|Topic.Create=29',
    (f) => ({ topics: [{ name: f.fresh }] }),
    { changes, destroys: true },
  ),
  row(Api.describeTopicPartitions, 'Topic.Describe=29', ({ name }) => ({ topics: [{ name }] })),
  row(Api.describeTopicPartitions, 'Topic.Describe=hidden', none, { lists: 'name' }),
  row(
    Api.createTopics,
    'Cluster.Create|Topic.Create=29',
    (f) => ({ topics: [{ name: f.fresh, numPartitions: 1, replicationFactor: 1 }] }),
    { changes },
  ),
  row(
    Api.deleteTopics,
    'Cluster.Delete|Topic.Describe=29 Cluster.Delete|Topic.Delete=29',
    ({ name }) => ({ topicNames: [name], topics: [{ name }] }),
    { changes, destroys: true },
  ),
  row(
    Api.deleteTopics,
    'Cluster.Delete|Topic.Delete=29',
    ({ topicId }) => ({ topics: [{ name: null, topicId }] }),
    { from: 6, changes, destroys: true },
  ),
  row(
    Api.createPartitions,
    'Topic.Alter=29',
    ({ name }) => ({ topics: [{ name, count: 2, assignments: null }] }),
    { changes },
  ),
]

const GROUPS: readonly Row[] = [
  row(Api.findCoordinator, 'Group.Describe=30', (f) => ({
    key: f.groupId,
    coordinatorKeys: [f.groupId],
  })),
  row(
    Api.findCoordinator,
    'TransactionalId.Describe=53',
    (f) => ({ keyType: 1, key: f.fresh, coordinatorKeys: [f.fresh] }),
    { from: 1 },
  ),
  row(Api.offsetCommit, 'Group.Read=30 Topic.Read=29', (f) => commit(f, 1), { changes }),
  row(Api.txnOffsetCommit, 'TransactionalId.Write=53 Group.Read=30 Topic.Read=29', (f) => ({
    transactionalId: f.fresh,
    groupId: f.groupId,
    topics: [{ name: f.name, topicId: f.topicId, partitions }],
  })),
  row(Api.offsetFetch, 'Group.Describe=30 Topic.Describe=29', ({ groupId, name, topicId }) => {
    const group = { groupId, topics: [{ name, topicId, partitionIndexes: [0] }] }
    return { ...group, groups: [group] }
  }),
  row(
    Api.offsetFetch,
    'Group.Describe=30 Topic.Describe=hidden',
    ({ groupId }) => ({ groupId, topics: null, groups: [{ groupId, topics: null }] }),
    { from: 2, lists: 'name' },
  ),
  row(
    Api.offsetDelete,
    'Group.Delete=30 Topic.Read=29',
    ({ groupId, name }) => ({ groupId, topics: [{ name, partitions }] }),
    { changes, destroys: true },
  ),
  row(
    Api.joinGroup,
    'Group.Read=30',
    ({ groupId }) => ({
      groupId,
      sessionTimeoutMs: 1_800_000,
      protocolType: 'test',
      protocols: [{ name: 'range' }],
    }),
    { changes: 3, destroys: true },
  ),
  row(Api.heartbeat, 'Group.Read=30', member),
  row(Api.leaveGroup, 'Group.Read=30', member),
  row(Api.syncGroup, 'Group.Read=30', member),
  row(Api.describeGroups, 'Group.Describe=30', (f) => ({ groups: [f.groupId] })),
  row(Api.consumerGroupHeartbeat, 'Group.Read=30 Topic.Describe=29', ({ groupId, name }) => ({
    groupId,
    memberId: 'm',
    memberEpoch: 1,
    subscribedTopicNames: [name],
  })),
  row(Api.consumerGroupDescribe, 'Group.Describe=30', (f) => ({ groupIds: [f.groupId] })),
  row(Api.streamsGroupHeartbeat, 'Group.Read=30 Topic.Describe=29', ({ groupId, name }) => ({
    groupId,
    topology: { subtopologies: [{ sourceTopics: [name] }] },
  })),
  row(Api.topologyDescription, 'Group.Read=30', ({ groupId }) => ({ groupId })),
  row(Api.streamsGroupDescribe, 'Group.Describe=30', (f) => ({ groupIds: [f.groupId] })),
  row(Api.listGroups, 'Cluster.Describe|Group.Describe=hidden', none, { lists: 'groupId' }),
  row(Api.deleteGroups, 'Group.Delete=30', (f) => ({ groupsNames: [f.groupId] }), { changes }),
]

const SETTINGS: readonly Row[] = [
  row(Api.describeConfigs, 'Topic.DescribeConfigs=29', topicConfigs),
  row(Api.describeConfigs, 'Group.DescribeConfigs=30', groupConfigs),
  row(Api.describeConfigs, 'Cluster.DescribeConfigs=31', brokerConfigs),
  row(Api.alterConfigs, 'Topic.AlterConfigs=29', topicConfigs, { changes }),
  row(Api.alterConfigs, 'Group.AlterConfigs=30', groupConfigs),
  row(Api.alterConfigs, 'Cluster.AlterConfigs=31', brokerConfigs, { changes }),
  row(Api.incrementalAlterConfigs, 'Topic.AlterConfigs=29', topicConfigs, { changes }),
  row(Api.incrementalAlterConfigs, 'Group.AlterConfigs=30', groupConfigs),
  row(Api.incrementalAlterConfigs, 'Cluster.AlterConfigs=31', brokerConfigs, { changes }),
  ...[8, 16].flatMap((resourceType) => {
    const body = () => ({ resources: [{ resourceType, resourceName: '1' }] })
    return [
      row(Api.describeConfigs, 'Cluster.DescribeConfigs=31', body),
      row(Api.incrementalAlterConfigs, 'Cluster.AlterConfigs=31', body),
    ]
  }),
  row(Api.listConfigResources, 'Cluster.DescribeConfigs=31', none),
  row(Api.describeClientQuotas, 'Cluster.DescribeConfigs=31', none),
  row(
    Api.alterClientQuotas,
    'Cluster.AlterConfigs=31',
    (f) => ({
      entries: [
        {
          entity: [{ entityType: 'user', entityName: f.fresh }],
          ops: [{ key: 'producer_byte_rate', value: 1000 }],
        },
      ],
    }),
    { changes },
  ),
]

const CLUSTER: readonly Row[] = [
  row(Api.apiVersions, '', () => ({ clientSoftwareName: 'test', clientSoftwareVersion: '1' })),
  row(Api.describeCluster, '', none),
  row(Api.getTelemetrySubscriptions, '', none),
  row(Api.pushTelemetry, '', none),
  row(Api.describeLogDirs, 'Cluster.Describe=hidden', () => ({ topics: null }), {
    to: 2,
    lists: 'name',
  }),
  row(Api.describeLogDirs, 'Cluster.Describe=31', () => ({ topics: null }), { from: 3 }),
  row(Api.alterReplicaLogDirs, 'Cluster.Alter=31', ({ name }) => ({
    dirs: [{ path: '/data', topics: [{ name, partitions: [0] }] }],
  })),
  row(Api.electLeaders, 'Cluster.Alter=31', (f) => ({
    topicPartitions: [{ topic: f.name, partitions: [0] }],
  })),
  row(Api.alterPartitionReassignments, 'Cluster.Alter=31', ({ name }) => ({
    topics: [{ name, partitions: [{ replicas: [1] }] }],
  })),
  row(Api.listPartitionReassignments, 'Cluster.Describe=31', none),
  row(Api.describeQuorum, 'Cluster.Describe=31', () => ({
    topics: [{ topicName: '__cluster_metadata', partitions }],
  })),
  row(Api.updateFeatures, 'Cluster.Alter=31', none),
  row(Api.unregisterBroker, 'Cluster.Alter=31', () => ({ brokerId: 1 })),
  row(Api.addRaftVoter, 'Cluster.Alter=31', () => ({ voterId: 1 })),
  row(Api.unregisterController, 'Cluster.Alter=31', () => ({ controllerId: 1 })),
  row(Api.removeRaftVoter, 'Cluster.Alter=31', () => ({ voterId: 1 })),
  row(Api.describeReplicas, 'Cluster.Describe=31', () => ({ includeMetadata: true })),
  row(Api.alterCluster, 'Cluster.Alter=31', () => ({ action: 4 })),
  row(Api.links, 'Cluster.Describe|Cluster.ClusterAction=31', () => ({
    body: encodeValues([{ action: 'list' }]),
  })),
  row(Api.links, 'Cluster.ClusterAction=31', () => ({
    body: encodeValues([{ action: 'pause', name: 'dr' }]),
  })),
  row(Api.holds, 'Topic.DescribeConfigs=29', (f) => ({
    body: encodeValues([{ action: 'list', topic: f.name }]),
  })),
  // A push has a right of its own, which test/services/push/rights.test.ts covers.
  row(Api.pushes, '', () => ({ body: encodeValues([{ action: 'list' }]) })),
  row(Api.verifyReplicas, 'Cluster.Alter=31', () => ({ scrubId: 1 })),
]

const SECURITY: readonly Row[] = [
  row(Api.saslHandshake, '', () => ({ mechanism: 'PLAIN' })),
  row(Api.saslAuthenticate, '', none),
  row(Api.describeAcls, 'Cluster.Describe=31', (f) => filter({ resourceName: f.name })),
  row(
    Api.createAcls,
    'Cluster.Alter=31',
    (f) => ({ creations: [creation(acl({ resourceName: f.fresh }))] }),
    { changes },
  ),
  row(
    Api.deleteAcls,
    'Cluster.Alter=31',
    (f) => ({ filters: [filter({ resourceName: f.name })] }),
    { changes },
  ),
  row(
    Api.alterAccess,
    'Cluster.Alter=31',
    (f) => ({ action: 'revoke', subject: `User:${f.fresh}` }),
    { changes },
  ),
  row(Api.describeRoles, 'Cluster.Describe=31', none),
  row(
    Api.alterRoles,
    'Cluster.Alter=31',
    (f) => ({ changes: [{ role: f.fresh, principal: 'User:bob', isMember: true }] }),
    { changes },
  ),
  row(Api.describeUserScramCredentials, 'Cluster.Describe=31', () => ({
    users: [{ name: 'bob' }],
  })),
  row(
    Api.alterUserScramCredentials,
    'Cluster.Alter=31',
    (f) => ({ upsertions: [credential(f.fresh)] }),
    { changes },
  ),
  row(
    Api.describeDelegationToken,
    'DelegationToken.Describe|User.DescribeTokens=hidden',
    () => ({ owners: null }),
    { lists: 'tokenId' },
  ),
  row(Api.renewDelegationToken, 'Owner=63', ({ hmac }) => ({ hmac, renewPeriodMs: 9e6 }), {
    changes,
  }),
  row(Api.expireDelegationToken, 'Owner=63', ({ hmac }) => ({ hmac, expiryTimePeriodMs: 8e6 }), {
    changes,
  }),
  row(Api.createDelegationToken, '', none, { changes }),
  row(
    Api.createDelegationToken,
    'User.CreateTokens=65',
    () => ({ ownerPrincipalType: 'User', ownerPrincipalName: 'alice' }),
    { from: 3, changes },
  ),
]

const shareGroup = (f: Fixture): string => `${f.groupId}-share`
const shareTopics = (f: Fixture) => ({
  groupId: shareGroup(f),
  topics: [{ topicName: f.name, partitions }],
})
const queueState = (f: Fixture) => ({
  groupId: shareGroup(f),
  topics: [{ topicId: f.topicId, partitions: [{ partition: 0 }] }],
})

const SHARE_GROUPS: readonly Row[] = [
  row(
    Api.findCoordinator,
    'Cluster.ClusterAction=31',
    () => ({ keyType: 2, coordinatorKeys: [`g:${'A'.repeat(22)}:0`] }),
    { from: 6 },
  ),
  row(
    Api.shareGroupHeartbeat,
    'Group.Read=30 Topic.Describe=29',
    (f) => ({ groupId: shareGroup(f), memberId: 'm', subscribedTopicNames: [f.name] }),
    { changes },
  ),
  row(Api.shareGroupDescribe, 'Group.Describe=30', (f) => ({ groupIds: [shareGroup(f)] })),
  row(Api.initializeShareGroupState, 'Cluster.ClusterAction=31', queueState, { changes }),
  row(Api.readShareGroupState, 'Cluster.ClusterAction=31', queueState),
  row(Api.writeShareGroupState, 'Cluster.ClusterAction=31', queueState),
  row(Api.deleteShareGroupState, 'Cluster.ClusterAction=31', queueState),
  row(Api.readShareGroupStateSummary, 'Cluster.ClusterAction=31', queueState),
  row(Api.describeShareGroupOffsets, 'Group.Describe=30 Topic.Describe=29', (f) => ({
    groups: [{ groupId: shareGroup(f), topics: [{ topicName: f.name, partitions: [0] }] }],
  })),
  row(Api.alterShareGroupOffsets, 'Group.Read=30 Topic.Read=29', shareTopics, { changes }),
  {
    ...row(Api.deleteShareGroupOffsets, 'Group.Delete=30 Topic.Read=29', shareTopics),
    // A group that is missing fails as a whole, which would hide the topic's refusal.
    prepare: (admin, f) => admin.call(1, Api.alterShareGroupOffsets, 0, shareTopics(f)),
    changes,
  },
]

/** Every kind of request. */
export const TABLE: readonly Row[] = [
  RECORDS,
  TOPICS,
  GROUPS,
  SHARE_GROUPS,
  SETTINGS,
  CLUSTER,
  SECURITY,
].flat()
