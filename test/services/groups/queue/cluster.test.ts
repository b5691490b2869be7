// Tests share groups and their durable state on simulated brokers, through failovers and a restore.
import { expect, onTestFinished, test } from 'vitest'
import { must } from '../../../../src/base/assert.ts'
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { QUEUE_STATE_TOPIC } from '../../../../src/cluster/topic-name.ts'
import { COORDINATOR_LIMITS } from '../../../../src/coordinator/options.ts'
import { coordinatorKey } from '../../../../src/services/queues/core/state/records.ts'
import type { QueuePartitionKey } from '../../../../src/services/queues/ports/state.ts'
import { Api, type TopicRef } from '../../../broker/requests.ts'
import { succeeded } from '../../../simulator/client.ts'
import { SimCluster, type SimClusterOptions } from '../../../simulator/cluster.ts'
import { restoreTo } from '../../../simulator/restored.ts'
import { commitAt } from '../sim-groups.ts'
import { alter, ask, beat, deleteGroup, describe, GROUP, offsets } from './support.ts'
import { stateCount, stateOf, storeOf } from './support.ts'

const { GROUP_ID_NOT_FOUND, FENCED_LEADER_EPOCH, FENCED_STATE_EPOCH, INVALID_REQUEST } = ErrorCode
const { NON_EMPTY_GROUP, UNKNOWN_TOPIC_OR_PARTITION } = ErrorCode

/** Runs a scenario with the topic `jobs`, which has two partitions. `key` names the first. */
const run = (
  options: SimClusterOptions,
  scenario: (c: SimCluster, key: QueuePartitionKey, topic: TopicRef) => Promise<void>,
): Promise<void> =>
  SimCluster.run(options, async (c) => {
    const topic = await c.client.createTopic('jobs', { partitions: 2 })
    await scenario(c, { groupId: GROUP, topicId: topic.topicId, partition: 0 }, topic)
    expect(c.logs.filter(({ level }) => level === 'error' || level === 'fatal')).toEqual([])
  })

const acknowledged = (firstOffset: number, lastOffset = firstOffset) => {
  return { firstOffset, lastOffset, deliveryState: 2, deliveryCount: 1 }
}

const partitionsOf = ({ assignment }: Awaited<ReturnType<typeof beat>>) =>
  assignment?.topicPartitions.flatMap(({ partitions }) => partitions)

const shareCoordinatorOf = (c: SimCluster, key: QueuePartitionKey): Promise<number> =>
  c.client.retry(async () => {
    const body = { keyType: 2, coordinatorKeys: [coordinatorKey(key)] }
    const found = await c.client.call(c.client.anyBroker(), Api.findCoordinator, 6, body)
    return succeeded(found.coordinators[0]).nodeId
  })

test('members share the partitions, follow a growing topic and survive a failover', () =>
  run({ settings: { 'group.share.max.size': '3' } }, async (c, key) => {
    const a = await beat(c, 'a')
    expect(a).toMatchObject({ errorCode: 0, memberEpoch: 2, heartbeatIntervalMs: 5000 })
    expect(partitionsOf(a)).toEqual([0, 1])
    expect(await stateOf(c, key)).toMatchObject({ startOffset: -1, stateBatches: [] })
    // The assignment interval delays the next target, so the member is asked to return early.
    const early = await beat(c, 'b')
    expect([partitionsOf(early), early.heartbeatIntervalMs]).toEqual([[], 1000])
    await c.sleep(1000)
    expect(partitionsOf(await beat(c, 'c'))).toHaveLength(1)
    expect((await beat(c, 'd')).errorCode).toBe(ErrorCode.GROUP_MAX_SIZE_REACHED)

    c.machine(await c.client.coordinatorOf(GROUP)).kill()
    const moved = await beat(c, 'a', { memberEpoch: 2 })
    expect([moved.memberEpoch, partitionsOf(moved)?.length]).toEqual([4, 1])
    // The response may have been lost.
    expect(await beat(c, 'a', { memberEpoch: 2 })).toEqual(moved)
    expect((await beat(c, 'a', { memberEpoch: 4 })).assignment).toBeNull()
    expect((await beat(c, 'a', { memberEpoch: 3 })).errorCode).toBe(ErrorCode.FENCED_MEMBER_EPOCH)
    await c.startAll()

    const grow = { timeoutMs: 5000, topics: [{ name: 'jobs', count: 3, assignments: null }] }
    succeeded((await c.client.call(1, Api.createPartitions, 3, grow)).results[0])
    await c.sleep(30_000)
    expect((await beat(c, 'a', { memberEpoch: 4 })).memberEpoch).toBe(5)
    expect(await stateCount(c)).toBe(3)
    await c.sleep(20_000)
    expect(partitionsOf(await beat(c, 'a', { memberEpoch: 5 }))).toEqual([0, 1, 2])
    expect((await beat(c, 'b', { memberEpoch: 2 })).errorCode).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
    expect(await describe(c)).toMatchObject({
      groupState: 'Stable',
      assignorName: 'simple',
      members: [{ memberId: 'a', clientId: 'sim', subscribedTopicNames: ['jobs'] }],
    })
    expect(await beat(c, 'a', { memberEpoch: -1 })).toMatchObject({ errorCode: 0, memberEpoch: -1 })
    expect((await describe(c)).groupState).toBe('Empty')
  }))

test('invalid heartbeats create nothing, and the settings of a group apply', () =>
  run({ brokers: 1 }, async (c) => {
    for (const fields of [
      { memberId: '' },
      { rackId: ' ' },
      { memberEpoch: -2 },
      { subscribedTopicNames: [] },
    ]) {
      expect((await beat(c, 'a', fields)).errorCode).toBe(INVALID_REQUEST)
    }
    expect((await beat(c, 'a', { memberEpoch: 1 })).errorCode).toBe(GROUP_ID_NOT_FOUND)
    expect((await describe(c)).errorCode).toBe(GROUP_ID_NOT_FOUND)
    expect(await offsets(c)).toEqual([])
    expect(c.machine(1).broker.member.image().topicByName(QUEUE_STATE_TOPIC)).toBeUndefined()

    const configs = [
      { name: 'share.heartbeat.interval.ms', value: '7000' },
      { name: 'share.session.timeout.ms', value: '60000' },
    ]
    const resources = [{ resourceType: 32, resourceName: GROUP, configs }]
    succeeded((await c.client.call(1, Api.incrementalAlterConfigs, 1, { resources })).responses[0])
    const joined = await beat(c, 'a', { subscribedTopicNames: ['later'] })
    expect([joined.heartbeatIntervalMs, partitionsOf(joined)]).toEqual([7000, []])
    await c.client.createTopic('later')
    await c.sleep(55_000)
    expect(partitionsOf(await beat(c, 'a', { memberEpoch: joined.memberEpoch }))).toEqual([0])

    await c.client.createTopic('orders')
    expect(await commitAt(c, 1, GROUP, 1)).toBe(GROUP_ID_NOT_FOUND)
    expect(await commitAt(c, 1, 'classic', 1)).toBe(0)
    const joining = { groupId: 'classic', memberId: 'a', subscribedTopicNames: ['jobs'] }
    const refused = await c.client.call(1, Api.shareGroupHeartbeat, 1, joining)
    expect(refused.errorCode).toBe(GROUP_ID_NOT_FOUND)
  }))

test('offsets are described with their lag, and changed or deleted only without members', () =>
  run({}, async (c, key, topic) => {
    await c.client.produce(topic, ['0', '1', '2', '3', '4', '5'])
    const leader = await c.client.leaderOf(topic)
    const notices: QueuePartitionKey[] = []
    await beat(c, 'a')
    c.machine(leader).broker.queueStates.onReset((reset) => notices.push(reset))
    const state = await stateOf(c, key, 0)
    const change = { startOffset: 1, deliveryCompleteCount: 2, stateBatches: [acknowledged(3, 4)] }
    expect(await storeOf(c).write(key, { ...state, ...change })).toBe(0)
    expect(await offsets(c)).toEqual(['jobs-0 1 3', 'jobs-1 -1 -1'])

    const topics = [{ topicName: 'jobs' }, { topicName: 'absent' }]
    const deleteOffsets = () => ask(c, Api.deleteShareGroupOffsets, { topics })
    expect((await alter(c, 0)).errorCode).toBe(NON_EMPTY_GROUP)
    expect((await deleteOffsets()).errorCode).toBe(NON_EMPTY_GROUP)
    expect(await deleteGroup(c)).toBe(NON_EMPTY_GROUP)
    await beat(c, 'a', { memberEpoch: -1 })

    const codeOf = async (...args: [number, number?]) =>
      (await alter(c, ...args)).responses[0]?.partitions[0]?.errorCode
    expect(await codeOf(0, 2)).toBe(UNKNOWN_TOPIC_OR_PARTITION)
    expect(await codeOf(-2)).toBe(INVALID_REQUEST)
    notices.length = 0
    expect(await codeOf(0)).toBe(0)
    expect(notices).toMatchObject([key])
    expect(await storeOf(c).write(key, { ...state, ...change })).toBe(FENCED_STATE_EPOCH)
    expect(await offsets(c)).toEqual(['jobs-0 0 6', 'jobs-1 -1 -1'])

    const codes = async () => (await deleteOffsets()).responses.map(({ errorCode }) => errorCode)
    expect(await codes()).toEqual([0, UNKNOWN_TOPIC_OR_PARTITION])
    expect(await codes()).toEqual([UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_OR_PARTITION])
    expect([await offsets(c), await stateCount(c)]).toEqual([[], 0])
    // A leader that missed the deletion cannot write to the next state.
    expect(await storeOf(c).attach(GROUP, key.topicId)).toBe(0)
    expect(await storeOf(c).write(key, { ...state, ...change })).toBe(FENCED_STATE_EPOCH)
  }))

test('a group without members is listed, never expires, and loses the state of a deleted topic', () =>
  run(
    {
      brokers: 1,
      settings: {
        'offsets.retention.minutes': '1',
        'offsets.retention.check.interval.ms': '10000',
      },
    },
    async (c, key) => {
      expect(await storeOf(c).read(key, 0)).toBe(GROUP_ID_NOT_FOUND)
      const other = await c.client.createTopic('other')
      const attaching = [key, key, other].map(({ topicId }) => storeOf(c).attach(GROUP, topicId))
      expect(await Promise.all(attaching)).toEqual([0, 0, 0])
      await c.sleep(90_000)
      const { groups } = await c.client.call(1, Api.listGroups, 5, {})
      expect(groups).toEqual([
        { groupId: GROUP, groupType: 'share', protocolType: 'share', groupState: 'Empty' },
      ])
      await c.client.call(1, Api.deleteTopics, 5, { topicNames: ['jobs'], timeoutMs: 5000 })
      expect(await storeOf(c).read(key, 0)).toBe(UNKNOWN_TOPIC_OR_PARTITION)
      expect(await storeOf(c).attach(GROUP, key.topicId)).toBe(UNKNOWN_TOPIC_OR_PARTITION)
      expect([await offsets(c), await stateCount(c)]).toEqual([['other-0 0 0'], 1])
      expect([await deleteGroup(c), await stateCount(c)]).toEqual([0, 0])
      expect(await deleteGroup(c)).toBe(GROUP_ID_NOT_FOUND)
    },
  ))

test("the coordinator's APIs initialize, fence, merge and delete a state", () =>
  run({}, async (c, key) => {
    const broker = await shareCoordinatorOf(c, key)
    const body = <Fields>(fields: Fields) => ({
      groupId: GROUP,
      topics: [{ topicId: key.topicId, partitions: [{ partition: 0, ...fields }] }],
    })
    const first = <P>({ results }: { results: readonly { partitions: readonly P[] }[] }): P =>
      must(results[0]?.partitions[0], 'A response covers its request')
    const initialize = async (fields: object, at = broker) =>
      first(await c.client.call(at, Api.initializeShareGroupState, 0, body(fields))).errorCode
    const write = async (fields: object, version = 1) =>
      first(await c.client.call(broker, Api.writeShareGroupState, version, body(fields))).errorCode
    const read = async (leaderEpoch: number) =>
      first(await c.client.call(broker, Api.readShareGroupState, 0, body({ leaderEpoch })))
    const summary = async (version: number) =>
      first(await c.client.call(broker, Api.readShareGroupStateSummary, version, body({})))

    await c.sleep(1000)
    expect([(await read(0)).errorCode, await write({})]).toEqual([INVALID_REQUEST, INVALID_REQUEST])
    expect(await summary(0)).toMatchObject({ errorCode: 0, startOffset: -1, stateEpoch: 0 })
    expect(await initialize({}, (broker % 3) + 1)).toBe(ErrorCode.NOT_COORDINATOR)
    expect(await initialize({ stateEpoch: 5, startOffset: 10 })).toBe(0)
    expect(await initialize({ stateEpoch: 4 })).toBe(FENCED_STATE_EPOCH)
    expect(await read(3)).toMatchObject({ errorCode: 0, stateEpoch: 5, startOffset: 10 })
    const change = { stateEpoch: 5, leaderEpoch: 3, startOffset: 11, deliveryCompleteCount: 4 }
    expect((await read(2)).errorCode).toBe(FENCED_LEADER_EPOCH)
    expect(await write({ ...change, leaderEpoch: 2 })).toBe(FENCED_LEADER_EPOCH)
    expect(await write({ ...change, stateEpoch: 4 })).toBe(FENCED_STATE_EPOCH)
    expect(await write({ ...change, stateBatches: [acknowledged(9, 8)] })).toBe(INVALID_REQUEST)
    expect(await write({ ...change, stateBatches: [acknowledged(9, 12)] }, 0)).toBe(0)
    expect(await write({ ...change, stateBatches: [acknowledged(13, 14)] })).toBe(0)
    expect((await read(3)).stateBatches).toEqual([acknowledged(11, 14)])
    expect(await summary(1)).toMatchObject(change)
    for (const _ of ['present', 'absent']) {
      const deleted = await c.client.call(broker, Api.deleteShareGroupState, 0, body({}))
      expect([first(deleted).errorCode, await stateCount(c)]).toEqual([0, 0])
    }
    // The first member of a group brings back a state that has gone missing.
    await alter(c, 3)
    await c.client.call(broker, Api.deleteShareGroupState, 0, body({}))
    await beat(c, 'a')
    expect(await stateCount(c)).toBe(2)
    const keys = { keyType: 2, coordinatorKeys: [GROUP, coordinatorKey({ ...key, groupId: '' })] }
    const { coordinators } = await c.client.call(1, Api.findCoordinator, 6, keys)
    expect(coordinators.map(({ errorCode }) => errorCode)).toEqual([
      INVALID_REQUEST,
      INVALID_REQUEST,
    ])
    const grow = { topics: [{ name: QUEUE_STATE_TOPIC, count: 9, assignments: null }] }
    const { results } = await c.client.call(1, Api.createPartitions, 3, {
      ...grow,
      timeoutMs: 5000,
    })
    expect(results[0]?.errorCode).toBe(ErrorCode.INVALID_PARTITIONS)
  }))

test('the state and its fence survive rewrites, a kill, a network partition and a power cut', () => {
  const { rewriteRecordsMin } = COORDINATOR_LIMITS
  Object.assign(COORDINATOR_LIMITS, { rewriteRecordsMin: 10 })
  onTestFinished(() => void Object.assign(COORDINATOR_LIMITS, { rewriteRecordsMin }))
  return run({}, async (c, key) => {
    expect((await alter(c, 7, 1)).errorCode).toBe(0)
    const state = await stateOf(c, key, 4)
    const stateBatches = Array.from({ length: 60 }, (_, at) => acknowledged(2 * at))
    // The writer must outlive the coordinator, so it is the next broker.
    const writer = storeOf(c, (await shareCoordinatorOf(c, key)) % 3)
    for (const [at, batch] of stateBatches.entries()) {
      const writing = writer.write(key, { ...state, startOffset: 0, stateBatches: [batch] })
      const broker = await shareCoordinatorOf(c, key)
      if (at === 30) c.machine(broker).kill()
      await writing
      if (at === 30) await c.startAll()
      if (at === 30) await writer.write(key, { ...state, stateBatches: [batch] })
      else expect(await writing).toBe(0)
    }
    expect(c.logged('share-state.log.trimmed')).not.toEqual([])

    // A coordinator that is cut off must not serve its outdated state.
    const deposed = await shareCoordinatorOf(c, key)
    c.isolate([deposed])
    const stale = storeOf(c, deposed - 1).read(key, 4)
    expect(await storeOf(c, deposed % 3).read(key, 5)).toMatchObject({ stateBatches })
    expect(await stale).toBe(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    c.heal()

    for (const machine of c.machines) machine.powerCut()
    await c.startAll()
    expect(await stateOf(c, key)).toMatchObject({ startOffset: 0, leaderEpoch: 5, stateBatches })
    expect(await stateOf(c, { ...key, partition: 1 })).toMatchObject({ startOffset: 7 })
    expect(await storeOf(c).write(key, state)).toBe(FENCED_LEADER_EPOCH)
  })
})

test('a power cut at any step of a join or a deletion leaves no state missing or orphaned', () =>
  run({ brokers: 1 }, async (c) => {
    await alter(c, 0)
    await deleteGroup(c)
    const seen = new Set<string>()
    /** Cuts the power `delayMs` into an action, and notes how far it came. */
    const interrupt = async (
      name: string,
      delayMs: number,
      action: (c: SimCluster) => Promise<unknown>,
    ) => {
      const client = c.newClient('doomed')
      client.retry = (attempt) => attempt()
      const acting = action({ client } as SimCluster).catch(() => undefined)
      await c.sleep(delayMs)
      c.machine(1).powerCut()
      client.disconnect()
      await acting
      c.client.disconnect()
      await c.startAll()
      const exists = (await describe(c)).errorCode === 0
      seen.add(`${name} ${exists} ${(await stateCount(c)) > 0} ${(await offsets(c)).length > 0}`)
    }
    // A step can be shorter than the distance of two cuts, so further passes may be needed.
    for (let round = 0; round < 20 || (seen.size < 8 && round < 200); round++) {
      const delayMs = 1.5 * (round % 20)
      await interrupt('join', delayMs, (by) => beat(by, 'a'))
      // Half of the rounds finish the interrupted work, and the others reverse it.
      if (delayMs % 3 === 0) {
        await c.sleep(1000)
        expect([partitionsOf(await beat(c, 'a')), await stateCount(c)]).toEqual([[0, 1], 2])
        await beat(c, 'a', { memberEpoch: -1 })
        await interrupt('delete', delayMs / 2, deleteGroup)
        await alter(c, 3)
        expect(await offsets(c)).toEqual(['jobs-0 3 0', 'jobs-1 -1 -1'])
      }
      await beat(c, 'a', { memberEpoch: -1 })
      await deleteGroup(c)
      expect([(await describe(c)).errorCode, await stateCount(c)]).toEqual([GROUP_ID_NOT_FOUND, 0])
    }
    // Each step was the last one in some round: NAME, group exists, state exists, topic is ready.
    expect([...seen].sort()).toEqual([
      'delete false false false',
      'delete true false false',
      'delete true true false',
      'delete true true true',
      'join false false false',
      'join true false false',
      'join true true false',
      'join true true true',
    ])
  }))

test('after a restore, a group gets the archived records that were not done, and all new ones', () => {
  const settings = {
    'tier.snapshot.interval.ms': '1000',
    'tier.upload.max.lag.ms': '1000',
    'tier.check.interval.ms': '200',
  }
  return run({ settings }, async (c, plain) => {
    const configs = { 'remote.storage.enable': 'true', 'retention.ms': '-1' }
    const tiered = await c.client.createTopic('tiered', { partitions: 2, configs })
    for (const at of [0, 1]) await c.client.produce(tiered, ['0', '1', '2', '3', '4', '5'], at)
    await alter(c, 1, 0, 'tiered')
    await alter(c, 8, 1, 'tiered')
    await alter(c, 40)
    const key = { ...plain, topicId: tiered.topicId }
    const stateBatches = [acknowledged(2), acknowledged(5, 7), acknowledged(9)]
    await storeOf(c).write(key, { ...(await stateOf(c, key, 9)), stateBatches })
    await c.sleep(10_000)
    // The next snapshots lack this coordinator, and must keep its states from an earlier one.
    for (const { broker } of c.running) await broker.queueStates.close(true)
    await c.client.createTopic('later')
    await c.sleep(3000)

    for (const machine of c.machines) machine.wipe()
    const machine = c.addMachine()
    const { emptyTopics, warnings } = await restoreTo(c, machine)
    expect(emptyTopics).toEqual(['jobs', 'later'])
    expect(warnings).toEqual([expect.stringContaining('share.auto.offset.reset')])
    await machine.start()

    const next = await c.client.produce(tiered, ['new'], 0)
    await c.client.produce(tiered, ['new'], 1)
    expect(await offsets(c)).toEqual([
      `tiered-0 1 ${next - 2}`,
      `tiered-1 ${next} 1`,
      'jobs-0 1000000000 0',
      'jobs-1 -1 -1',
    ])
    const delivered: number[] = []
    let ranges: readonly { firstOffset: number; lastOffset: number }[] = []
    for (let shareSessionEpoch = 0; shareSessionEpoch < 5; shareSessionEpoch++) {
      const acknowledgementBatches = ranges.map((range) => ({ ...range, acknowledgeTypes: [1] }))
      const topics = [{ topicId: tiered.topicId, partitions: [{ acknowledgementBatches }] }]
      const body = { groupId: GROUP, memberId: 'm', shareSessionEpoch, maxRecords: 100, topics }
      const { responses } = await c.client.call(4, Api.shareFetch, 2, { ...body, maxWaitMs: 500 })
      ranges = responses[0]?.partitions[0]?.acquiredRecords ?? []
      delivered.push(...ranges.flatMap(({ firstOffset, lastOffset }) => [firstOffset, lastOffset]))
    }
    expect(delivered).toEqual([1, 1, 3, 4, next, next])
    expect(await offsets(c)).toContain(`tiered-0 ${next + 1} 0`)
  })
})
