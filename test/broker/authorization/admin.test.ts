// Calls every operation of Admin directly, as a user without rights and as a super user. A new
// operation fails the test until it has a row.
import { expect, test } from 'vitest'
import { KafkaError } from '../../../src/base/errors.ts'
import type { Admin } from '../../../src/broker/admin/admin.ts'
import { namedUser } from '../../../src/broker/admin/tokens.ts'
import { ClusterAction } from '../../../src/wire/cluster-admin.ts'
import { leaveOpen } from '../../edge/admin/open-transaction.ts'
import { acl, user } from '../../security/acl/support.ts'
import { entriesOf, linesOn } from '../../security/audit/support.ts'
import { succeeded } from '../../simulator/client.ts'
import { Api, credential, secured } from './secured.ts'
import { commit } from './table.ts'

/** The outcome of a call: its first error code, `empty` for an empty list, or `ok`. */
type Result = number | 'empty' | 'ok'

/** A call, its results without rights and with them, and the change that it adds to the audit. */
type Row = readonly [
  call: (admin: Admin) => unknown,
  refused: Result,
  served: Result,
  audit?: string,
]

const [TOPIC, GROUP, CLUSTER, TRANSACTION, NOT_OWNER, TOKEN] = [29, 30, 31, 53, 63, 65]
const orders = { resourceType: 2, resourceName: 'orders' }
const first = <Entry>(entry: Entry) => [{ name: 'orders', partitions: [entry] }]
const retention = { name: 'retention.ms', value: '60000' }
const newTopic = { name: 'new', partitions: 1, replicas: 1, assignments: [], configs: [retention] }
const entity = [{ entityType: 'user', entityName: 'bob' }]
const ops = [{ key: 'producer_byte_rate', value: 1000, remove: false }]
const noTarget = {
  brokerId: -1,
  replacementId: -1,
  topic: '',
  replicationFactor: 0,
  partitions: [],
}
const branch = { topic: 'orders', partition: 0, producerId: 7 }
const ACL = 'Topic:orders Allow User:alice Read on Literal Topic:orders from *'

/** The rows run in this order. `hmac` belongs to a token of the super user. */
const rowsOf = (hmac: Uint8Array): Readonly<Record<string, Row>> => ({
  'topics.create': [
    (a) => a.topics.create([newTopic]),
    TOPIC,
    'ok',
    `Topic:new {"numPartitions":1,"replicationFactor":1,"configs":[${JSON.stringify(retention)}]`,
  ],
  'topics.grow': [
    (a) => a.topics.grow([{ name: 'new', count: 2, assignments: null }]),
    TOPIC,
    'ok',
    'Topic:new {"count":2}',
  ],
  'topics.delete': [
    (a) => a.topics.delete([{ name: 'new', topicId: null }]),
    TOPIC,
    'ok',
    'Topic:new {"topicId":',
  ],
  'partitions.deleteRecords': [
    (a) => a.partitions.deleteRecords(first({ index: 0, before: 1 })),
    TOPIC,
    'ok',
    'Topic:orders {"partitionIndex":0,"lowWatermark":1}',
  ],
  'partitions.sizes': [(a) => a.partitions.sizes(), CLUSTER, 'ok'],
  'partitions.reassignments': [(a) => a.partitions.reassignments(), CLUSTER, 'empty'],
  'partitions.reassign': [
    (a) => a.partitions.reassign(first({ index: 0, replicas: [1] })),
    CLUSTER,
    'ok',
    'Topic:orders [{"name":"orders","partitionIndex":0,"replicas":[1]}]',
  ],
  'partitions.elect': [
    (a) => a.partitions.elect(0, first(0), 0),
    CLUSTER,
    84,
    'Topic:orders ELECTION_NOT_NEEDED {"partitionId":0,"electionType":0}',
  ],
  'settings.resources': [(a) => a.settings.resources(), CLUSTER, 'ok'],
  'settings.describe': [(a) => a.settings.describe(orders), TOPIC, 'ok'],
  'settings.alter': [
    (a) => a.settings.alter([{ ...orders, replace: [retention] }]),
    TOPIC,
    'ok',
    'Topic:orders [{"name":"retention.ms","value":"60000"}]',
  ],
  'groups.list': [(a) => a.groups.list(), 'empty', 'ok'],
  'groups.describe': [(a) => a.groups.describe('g'), GROUP, 'ok'],
  'groups.describeStreamsGroup': [
    async (a) => (await a.groups.describeStreamsGroup('g')).errorCode,
    GROUP,
    69,
  ],
  'groups.describeConsumerGroup': [
    async (a) => (await a.groups.describeConsumerGroup('g')).errorCode,
    GROUP,
    69,
  ],
  'anyGroups.list': [(a) => a.anyGroups.list({}).items, 'empty', 'ok'],
  'anyGroups.positions': [(a) => a.anyGroups.positions(['g']), 'empty', 'ok'],
  'anyGroups.describe': [(a) => a.anyGroups.describe('g'), GROUP, 'ok'],
  'anyGroups.reset': [
    (a) => a.anyGroups.reset('g', [{ topic: 'orders', partition: 0, offset: 1 }]),
    GROUP,
    'ok',
    'Group:g {"topic":"orders","partition":0,"offset":1}',
  ],
  'transactions.list': [async (a) => (await a.transactions.list()).items, 'empty', 'ok'],
  'transactions.open': [(a) => a.transactions.open(), 'empty', 'ok'],
  'transactions.claim': [(a) => a.transactions.claim([branch], true), TOPIC, 'ok'],
  'transactions.abort': [
    (a) => a.transactions.abort({ transactionalId: 'x', startedMs: 0 }),
    TRANSACTION,
    48,
    'TransactionalId:x INVALID_TXN_STATE aborted',
  ],
  'transactions.abortHanging': [
    (a) => a.transactions.abortHanging({ ...branch, firstOffset: 0 }),
    CLUSTER,
    48,
    'Topic:orders INVALID_TXN_STATE {"partition":0,"producerId":7,"firstOffset":0}',
  ],
  'groups.deleteOffsets': [
    (a) => a.groups.deleteOffsets('h', first(0)),
    GROUP,
    'ok',
    'Group:h {"topic":"orders","partitionIndex":0}',
  ],
  'groups.delete': [(a) => a.groups.delete(['g']), GROUP, 'ok', 'Group:g deleted'],
  'queueGroups.alterOffsets': [
    (a) => a.queueGroups.alterOffsets('s', first({ index: 0, startOffset: 1 })),
    GROUP,
    'ok',
    'Group:s {"topic":"orders","partitionIndex":0,"startOffset":1}',
  ],
  'queueGroups.describe': [(a) => a.queueGroups.describe('s'), GROUP, 'ok'],
  'queueGroups.offsets': [(a) => a.queueGroups.offsets('s', null), GROUP, 'ok'],
  'queueGroups.deleteOffsets': [
    (a) => a.queueGroups.deleteOffsets('s', ['orders']),
    GROUP,
    'ok',
    'Group:s {"topic":"orders"}',
  ],
  'users.describe': [(a) => a.users.describe(), CLUSTER, 'ok'],
  'users.alter': [
    (a) => a.users.alter([credential('cy')], []),
    CLUSTER,
    'ok',
    'User:cy {"deleted":[],"set":[{"mechanism":"SCRAM-SHA-256","iterations":4096}]}',
  ],
  'users.replace': [
    (a) => a.users.replace('cy', []),
    CLUSTER,
    'ok',
    'User:cy {"deleted":["SCRAM-SHA-256"],"set":[],"revoked":true}',
  ],
  'tokens.list': [(a) => a.tokens.list(), 'empty', 'ok'],
  'tokens.create': [
    (a) => a.tokens.create(namedUser('User:eve'), [], -1),
    TOKEN,
    'ok',
    '{"owner":"eve","renewers":[],',
  ],
  'tokens.renew': [(a) => a.tokens.renew(hmac, 60_000), NOT_OWNER, 'ok', 'expiryMs='],
  'tokens.expire': [(a) => a.tokens.expire(hmac, 30_000), NOT_OWNER, 'ok', 'expiryMs='],
  'users.alterAccess': [
    (a) => a.users.alterAccess({ action: 'revoke', subject: 'User:di' }),
    CLUSTER,
    'ok',
    'User:di revoke',
  ],
  'users.revoked': [(a) => a.users.revoked(), CLUSTER, 'ok'],
  'acls.create': [(a) => a.acls.create([acl()]), CLUSTER, 'ok', ACL],
  'acls.list': [(a) => a.acls.list(acl()), CLUSTER, 'ok'],
  'acls.delete': [(a) => a.acls.delete([acl()]), CLUSTER, 'ok', ACL],
  'acls.alterRoles': [
    (a) => a.acls.alterRoles([{ role: 'ops', principal: 'User:cy', isMember: true }]),
    CLUSTER,
    'ok',
    'Role:ops add User:cy',
  ],
  'acls.roles': [(a) => a.acls.roles(), CLUSTER, 'ok'],
  'quotas.alter': [
    (a) => a.quotas.alter([{ entity, ops }]),
    CLUSTER,
    'ok',
    JSON.stringify({ entity, ops }),
  ],
  'quotas.list': [(a) => a.quotas.list(), CLUSTER, 'ok'],
  'cluster.health': [(a) => a.cluster.health(), CLUSTER, 'ok'],
  'cluster.quorum': [(a) => a.cluster.quorum(), CLUSTER, 'ok'],
  'cluster.replicas': [(a) => a.cluster.replicas(), CLUSTER, 'ok'],
  'cluster.verify': [(a) => a.cluster.verify(-1, 'orders'), CLUSTER, 'ok'],
  'cluster.alter': [
    (a) => a.cluster.alter({ ...noTarget, action: ClusterAction.REBALANCE }),
    CLUSTER,
    'ok',
    '"action":"REBALANCE"',
  ],
  'cluster.changeVoter': [
    (a) => a.cluster.changeVoter(9),
    CLUSTER,
    35,
    'Broker:9 UNSUPPORTED_VERSION voter',
  ],
  'cluster.removeBroker': [
    (a) => a.cluster.removeBroker(9),
    CLUSTER,
    102,
    'Broker:9 BROKER_ID_NOT_REGISTERED removed',
  ],
  'cluster.updateFeatures': [
    (a) => a.cluster.updateFeatures([]),
    CLUSTER,
    'ok',
    'Cluster:kafka-cluster []',
  ],
})

async function resultOf(call: () => unknown): Promise<Result> {
  try {
    const value = await call()
    if (typeof value === 'number') return value
    const text = JSON.stringify(value ?? null)
    const code = /"code":([1-9]\d*)/.exec(text)?.[1]
    return code === undefined ? (text === '[]' ? 'empty' : 'ok') : Number(code)
  } catch (error) {
    if (error instanceof KafkaError) return error.code
    throw error
  }
}

const operationsOf = (admin: Admin): string[] =>
  Object.entries(admin).flatMap(([subject, part]) =>
    Object.getOwnPropertyNames(Object.getPrototypeOf(part))
      .filter((name) => name !== 'constructor')
      .map((name) => `${subject}.${name}`),
  )

test(
  'Every operation of Admin refuses a user without rights, and serves and audits one with them',
  secured(
    async ({ cluster, admin: client }) => {
      const topic = await client.createTopic('orders')
      await client.produce(topic, ['record'])
      for (const groupId of ['g', 'h']) {
        await client.retry(async () => {
          await client.coordinatorOf(groupId)
          const response = await client.call(
            1,
            Api.offsetCommit,
            9,
            commit({ ...topic, groupId }, 0),
          )
          succeeded(response.topics[0]?.partitions[0])
        })
      }
      const { broker, disk } = cluster.machine(1)
      await leaveOpen(broker, 'x', [0])
      const as = (name: string, action: string): Admin =>
        broker.admin(broker.security.guard.access(user(name), action))
      const { hmac } = await as('admin', '').tokens.create(namedUser('User:admin'), [], -1)
      const rows = rowsOf(hmac)
      expect(Object.keys(rows).sort()).toEqual(operationsOf(as('admin', '')).sort())

      for (const [action, [call, refused, served]] of Object.entries(rows)) {
        const before = broker.member.image()
        expect
          .soft(await resultOf(() => call(as('bob', action))), `${action} refuses`)
          .toBe(refused)
        expect.soft(broker.member.image(), `${action} changes nothing if refused`).toBe(before)
        expect
          .soft(await resultOf(() => call(as('admin', action))), `${action} serves`)
          .toBe(served)
      }

      await broker.security.audit.flush?.()
      const entries = entriesOf(linesOn(disk))
      for (const [action, [, refused, , change]] of Object.entries(rows)) {
        const of = (principal: string) =>
          entries.filter((entry) => entry.action === action && entry.principal === principal)
        const outcomes = new Set(of('User:bob').map(({ outcome }) => outcome))
        expect.soft([...outcomes], action).toEqual(refused === 'empty' ? [] : ['refused'])
        const changes = of('User:admin').map(({ resource, detail }) => `${resource} ${detail}`)
        expect.soft(changes.join('\n'), action).toContain(change ?? '')
      }
    },
    { 'audit.log.enable': 'true', 'audit.topic.enable': 'false' },
  ),
)
