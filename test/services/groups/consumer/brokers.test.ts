// Tests consumer groups (KIP-848) over the wire: on a cluster with failovers, and with ACLs.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../../../../src/wire/messages/68-consumer-group-heartbeat.ts'
import { grant, secured } from '../../../broker/authorization/secured.ts'
import { Api } from '../../../broker/requests.ts'
import { acl } from '../../../security/acl/support.ts'
import { succeeded, type SimClient } from '../../../simulator/client.ts'
import { SimCluster } from '../../../simulator/cluster.ts'
import { atCoordinator, committed } from '../sim-groups.ts'

type Fields = Partial<ConsumerGroupHeartbeatRequest>

const JOIN: Fields = {
  groupId: 'g',
  memberId: 'm1',
  memberEpoch: 0,
  rebalanceTimeoutMs: 60_000,
  subscribedTopicNames: ['orders'],
  topicPartitions: [],
}

const partitionsOf = (response: ConsumerGroupHeartbeatResponse) =>
  response.assignment?.topicPartitions.map(({ partitions }) => partitions)

test('a revocation, the offsets and the group settings survive failovers [N3, N10]', () =>
  SimCluster.run({ settings: { 'offsets.topic.num.partitions': '3' } }, async (c) => {
    const { topicId } = await c.client.createTopic('orders', { partitions: 2 })
    const beat = (fields: Fields) =>
      atCoordinator(c, 'g', async (broker) =>
        succeeded(
          await c.client.call(broker, Api.consumerGroupHeartbeat, 1, { groupId: 'g', ...fields }),
        ),
      )
    const failOver = async (): Promise<void> => {
      const machine = c.machine(await c.client.retry(() => c.client.coordinatorOf('g')))
      machine.kill()
      await c.sleep(3000)
      await machine.start()
    }
    await c.sleep(10_000)
    const configs = [{ name: 'consumer.heartbeat.interval.ms', value: '7000' }]
    const resources = [{ resourceType: 32, resourceName: 'g', configs }]
    succeeded((await c.client.call(1, Api.incrementalAlterConfigs, 1, { resources })).responses[0])
    const first = await beat(JOIN)
    expect([first.heartbeatIntervalMs, partitionsOf(first)]).toEqual([7000, [[0, 1]]])
    await c.sleep(1000)
    const second = await beat({ ...JOIN, memberId: 'm2' })
    const m1 = { memberId: 'm1', memberEpoch: first.memberEpoch }
    const m2 = { memberId: 'm2', memberEpoch: second.memberEpoch }
    expect([partitionsOf(second), partitionsOf(await beat(m1))]).toEqual([[], [[0]]])
    await failOver()
    expect(partitionsOf(await beat(m2))).toBeUndefined()
    await atCoordinator(c, 'g', async (broker) => {
      const { topics } = await c.client.call(broker, Api.offsetCommit, 10, {
        groupId: 'g',
        memberId: 'm1',
        generationIdOrMemberEpoch: m1.memberEpoch,
        topics: [{ topicId, partitions: [{ partitionIndex: 1, committedOffset: 5 }] }],
      })
      succeeded(topics[0]?.partitions[0])
    })
    await beat({ ...m1, topicPartitions: [{ topicId, partitions: [0] }] })
    await failOver()
    expect([partitionsOf(await beat(m2)), await committed(c, 'g')]).toEqual([[[1]], [5]])

    const at = await c.client.coordinatorOf('g')
    const { groups } = await c.client.call(at, Api.consumerGroupDescribe, 1, { groupIds: ['g'] })
    expect(groups).toMatchObject([{ groupState: 'Stable', assignorName: 'uniform', groupEpoch: 3 }])
    const classic = await c.client.call(at, Api.describeGroups, 6, { groups: ['g'] })
    expect(classic.groups[0]?.errorCode).toBe(ErrorCode.GROUP_ID_NOT_FOUND)
    const list = async (type: string) =>
      (await c.client.call(at, Api.listGroups, 5, { typesFilter: [type] })).groups
    expect(await list('Consumer')).toMatchObject([{ groupId: 'g', protocolType: 'consumer' }])
    expect(await list('Classic')).toEqual([])
  }))

test('a coordinator that is cut off stops confirming the partitions of its members', () =>
  SimCluster.run({ settings: { 'offsets.topic.num.partitions': '1' } }, async (c) => {
    await c.client.createTopic('orders')
    const beat = (broker: number, fields: Fields) =>
      c.client.call(broker, Api.consumerGroupHeartbeat, 1, { ...JOIN, ...fields })
    const { memberEpoch } = await atCoordinator(c, 'g', async (at) => succeeded(await beat(at, {})))
    const old = await c.client.coordinatorOf('g')
    c.isolate([old])
    await c.sleep(5000)
    expect((await beat(old, { memberEpoch })).errorCode).toBe(ErrorCode.NOT_COORDINATOR)
    await atCoordinator(c, 'g', async (at) => succeeded(await beat(at, { memberEpoch })))
  }))

test('invalid heartbeats are refused and create no group [N1, N5]', () =>
  SimCluster.run({ brokers: 1 }, async (c) => {
    await c.client.retry(() => c.client.coordinatorOf('g'))
    const send = (fields: Fields, version = 1) =>
      c.client.call(1, Api.consumerGroupHeartbeat, version, { ...JOIN, ...fields })
    const invalid: Fields[] = [
      { groupId: '' },
      { memberId: '' },
      { instanceId: ' ' },
      { rackId: '' },
      { memberEpoch: -3 },
      { memberEpoch: -2 },
      { rebalanceTimeoutMs: -1 },
      { topicPartitions: null },
      { subscribedTopicNames: null },
    ]
    for (const fields of invalid)
      expect((await send(fields)).errorCode).toBe(ErrorCode.INVALID_REQUEST)
    expect((await send({ serverAssignor: 'x' })).errorCode).toBe(ErrorCode.UNSUPPORTED_ASSIGNOR)
    const pattern = await send({ subscribedTopicRegex: '[' })
    expect(pattern.errorCode).toBe(ErrorCode.INVALID_REGULAR_EXPRESSION)
    expect((await send({ memberEpoch: 1 })).errorCode).toBe(ErrorCode.GROUP_ID_NOT_FOUND)
    expect((await c.client.call(1, Api.listGroups, 5, {})).groups).toEqual([])
    const { features } = c.machine(1).broker.member.image().state
    expect(features.has('group.version')).toBe(false)
    const joined = succeeded(await send({ memberId: '', serverAssignor: 'range' }, 0))
    expect(joined.memberId).not.toBe('')
    const { groups } = await c.client.call(1, Api.consumerGroupDescribe, 0, {
      groupIds: ['g', 'h'],
    })
    expect(groups).toMatchObject([
      { assignorName: 'range' },
      { errorCode: ErrorCode.GROUP_ID_NOT_FOUND },
    ])
    expect(c.machine(1).broker.member.image().state.features.has('group.version')).toBe(true)
  }))

test(
  'a pattern selects only the topics that its member may describe [N5]',
  secured(
    async ({ cluster, admin, login }) => {
      for (const name of ['open', 'other']) await admin.createTopic(name)
      await admin.retry(() => admin.coordinatorOf('g'))
      const [alice, bob] = [await login('alice'), await login('bob')]
      await grant(admin, [
        acl({ resourceType: 3, resourceName: 'g' }),
        acl({ resourceName: 'open' }),
        acl({ resourceType: 3, resourceName: 'g', principal: 'User:bob' }),
      ])
      const beat = async (client: SimClient, memberId: string, subscribedTopicRegex: string) => {
        const request = { ...JOIN, memberId, subscribedTopicNames: [], subscribedTopicRegex }
        await client.call(1, Api.consumerGroupHeartbeat, 1, request)
        await cluster.sleep(2000)
        return partitionsOf(succeeded(await client.call(1, Api.consumerGroupHeartbeat, 1, request)))
      }
      expect(await beat(alice, 'alice', 'o.*')).toHaveLength(1)
      // A member with more rights does not resolve the patterns of the others.
      await admin.createTopic('one-more')
      expect(await beat(admin, 'admin', 'none')).toEqual([])
      expect(await beat(alice, 'alice', 'o.*')).toHaveLength(1)
      await grant(admin, [acl({ resourceName: 'other' })])
      await cluster.sleep(10_000)
      expect(await beat(alice, 'alice', 'o.*')).toHaveLength(2)
      const describe = async (client: SimClient) =>
        (await client.call(1, Api.consumerGroupDescribe, 1, { groupIds: ['g'] })).groups
      expect(await describe(alice)).toMatchObject([{ errorCode: 0 }])
      const hidden = { errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED, members: [] }
      expect(await describe(bob)).toMatchObject([hidden])
    },
    { 'group.consumer.regex.refresh.interval.ms': '10000' },
  ),
)
