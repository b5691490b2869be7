// Tests streams groups through Kafka's protocol on simulated brokers. The first part has the cases
// of Kafka's StreamsGroupHeartbeatRequestTest, with the same epochs.
import { describe, expect, test } from 'vitest'
import { ErrorCode as E } from '../../../../src/base/error-codes.ts'
import { Operation, ResourceType } from '../../../../src/security/acl/acl.ts'
import type { Heartbeat } from '../../../../src/services/groups/core/streams/request.ts'
import { StatusCode } from '../../../../src/services/groups/core/streams/topology.ts'
import { grant, secured } from '../../../broker/authorization/secured.ts'
import { Api } from '../../../broker/requests.ts'
import { acl } from '../../../security/acl/support.ts'
import { errorOf, RETRIABLE, succeeded, type SimClient } from '../../../simulator/client.ts'
import { SimCluster } from '../../../simulator/cluster.ts'
import { restoreTo } from '../../../simulator/restored.ts'
import { Producer } from '../../transactions/producer.ts'
import { commit, committed } from '../sim-groups.ts'
import { Thread } from './thread.ts'
import { internal, topologyOf, WORD_COUNT } from './topologies.ts'

const groupId = 'app'
const STATELESS = topologyOf({ sourceTopics: ['orders'] })
const ALL = [{ subtopologyId: '0', partitions: [0, 1, 2] }]
const NO_DELAYS = {
  'group.streams.initial.rebalance.delay.ms': '0',
  'group.streams.assignment.interval.ms': '0',
}

const reader = (memberId: string, joins: Partial<Heartbeat> = {}): Thread =>
  new Thread(memberId, joins, STATELESS)

/** Sends the requests of the group `app` to its coordinator. */
class App {
  readonly cluster: SimCluster
  readonly client: SimClient

  constructor(cluster: SimCluster, client = cluster.client) {
    this.cluster = cluster
    this.client = client
  }

  ask<R extends { readonly errorCode: number }>(send: (to: number) => Promise<R | undefined>) {
    return this.client.retry(async () => {
      const result = await send(await this.client.coordinatorOf(groupId))
      if (result === undefined || RETRIABLE.has(result.errorCode))
        throw errorOf(result ?? { errorCode: -1 })
      return result
    })
  }

  async beat(thread: Thread, changes: Partial<Heartbeat> = {}) {
    const body = thread.request(changes)
    const response = await this.ask((to) =>
      this.client.call(to, Api.streamsGroupHeartbeat, 0, body),
    )
    thread.receive(response)
    return { ...response, codes: response.status?.map(({ statusCode }) => statusCode) }
  }

  /** Lets the threads run until they have nothing left to do. */
  async settle(...threads: Thread[]): Promise<void> {
    for (let round = 0; round < 5; round++) {
      for (const thread of threads) {
        succeeded(await this.beat(thread))
        thread.apply()
      }
      await this.cluster.sleep(200)
    }
  }

  describe() {
    const body = { groupIds: [groupId] }
    return this.ask(
      async (to) => (await this.client.call(to, Api.streamsGroupDescribe, 0, body)).groups[0],
    )
  }

  async set(name: string, value: number): Promise<void> {
    const configs = [{ name: `streams.${name}`, configOperation: 0, value: String(value) }]
    const resources = [{ resourceType: 32, resourceName: groupId, configs }]
    succeeded(
      (await this.client.call(1, Api.incrementalAlterConfigs, 1, { resources })).responses[0],
    )
  }

  /** Commits offset 7 in a partition of `orders`, and returns the error code. */
  async commit(memberId: string, epoch: number, partitionIndex: number, by: Producer | number = 9) {
    const topics = [{ name: 'orders', partitions: [{ partitionIndex, committedOffset: 7 }] }]
    const body = {
      groupId,
      memberId,
      topics,
      generationIdOrMemberEpoch: epoch,
    }
    const { errorCode } = await this.ask(async (to) => {
      const response = await (typeof by === 'number'
        ? this.client.call(to, Api.offsetCommit, by, body)
        : this.client.call(to, Api.txnOffsetCommit, 5, { ...body, ...by.session }))
      return response.topics[0]?.partitions[0]
    })
    return errorCode
  }
}

const scenario =
  (steps: (app: App, c: SimCluster) => Promise<void>, settings: object = {}, brokers = 1) =>
  (): Promise<void> =>
    SimCluster.run({ brokers, settings: { ...NO_DELAYS, ...settings } }, async (c) => {
      for (const name of ['orders', 'lines']) await c.client.createTopic(name, { partitions: 3 })
      await steps(new App(c), c)
    })

describe('StreamsGroupHeartbeat [K2]', () => {
  test(
    'is refused until the feature is enabled',
    scenario(
      async (app) => {
        expect((await app.beat(reader('A'))).errorCode).toBe(E.UNSUPPORTED_VERSION)
      },
      { 'auto.feature.upgrade.enable': 'false' },
      3,
    ),
  )

  test(
    'needs the offsets topic',
    scenario(async ({ client }) => {
      const { errorCode } = await client.call(
        1,
        Api.streamsGroupHeartbeat,
        0,
        reader('A').request(),
      )
      expect(errorCode).toBe(E.NOT_COORDINATOR)
    }),
  )

  test(
    'assigns tasks once the source topic exists, and follows its growth',
    scenario(async (app, c) => {
      const a = new Thread('A', {}, topologyOf({ sourceTopics: ['late'] }))
      const status = [{ statusCode: 1, statusDetail: 'Source topics late are missing.' }]
      expect(await app.beat(a)).toMatchObject({
        memberId: 'A',
        memberEpoch: 2,
        status,
        activeTasks: [],
      })
      expect((await app.describe()).groupState).toBe('NotReady')
      await app.client.createTopic('late', { partitions: 3 })
      expect(await app.beat(a)).toMatchObject({ memberEpoch: 3, status: [], activeTasks: ALL })
      const topics = [{ name: 'late', count: 4, assignments: null }]
      await c.client.call(1, Api.createPartitions, 3, { topics, timeoutMs: 1000 })
      await app.settle(a)
      expect(a.active).toEqual(['0_0', '0_1', '0_2', '0_3'])
    }),
  )

  test(
    'moves a task only after its owner has given it up, and frees those of a leaver',
    scenario(async (app) => {
      const [a, b] = [reader('A'), reader('B')]
      expect(await app.beat(a)).toMatchObject({
        memberEpoch: 2,
        heartbeatIntervalMs: 5000,
        activeTasks: ALL,
      })
      a.apply()
      expect(await app.beat(b)).toMatchObject({ memberEpoch: 3, activeTasks: [] })
      expect(await app.beat(a)).toMatchObject({
        memberEpoch: 2,
        activeTasks: [{ partitions: [0, 1] }],
      })
      expect(await app.beat(b)).toMatchObject({ activeTasks: null })
      expect((await app.describe()).groupState).toBe('Reconciling')
      await app.settle(a, b)
      expect([a.active, b.active]).toEqual([['0_0', '0_1'], ['0_2']])
      expect(await app.beat(a, { memberEpoch: -1 })).toMatchObject({
        errorCode: 0,
        memberId: 'A',
        memberEpoch: -1,
      })
      expect(await app.beat(b)).toMatchObject({ memberEpoch: 4, activeTasks: ALL })
    }),
  )

  test(
    'fences a wrong epoch, and lets the member rejoin with its tasks',
    scenario(async (app) => {
      const a = reader('A')
      expect((await app.beat(a, { memberEpoch: 999, topology: null })).errorCode).toBe(
        E.GROUP_ID_NOT_FOUND,
      )
      await app.settle(a)
      expect((await app.beat(a, { memberEpoch: 999 })).errorCode).toBe(E.FENCED_MEMBER_EPOCH)
      expect(await app.beat(a)).toMatchObject({
        memberEpoch: 2,
        activeTasks: ALL,
        standbyTasks: [],
        warmupTasks: [],
      })
      expect((await app.beat(a, { processId: 'other' })).errorCode).toBe(E.FENCED_MEMBER_EPOCH)
    }),
  )

  test(
    'creates internal topics with their settings',
    scenario(async (app, c) => {
      const a = new Thread('A')
      expect(await app.beat(a)).toMatchObject({
        memberEpoch: 2,
        codes: [StatusCode.MISSING_INTERNAL_TOPICS],
      })
      await app.settle(a)
      expect(a.active).toHaveLength(6)
      const image = c.machine(1).broker.member.image()
      expect(image.topicByName('words')?.partitions.size).toBe(3)
      expect(image.topicByName('counts')?.configs.get('cleanup.policy')).toBe('compact')
      expect(await app.describe()).toMatchObject({
        groupState: 'Stable',
        topology: {
          subtopologies: [
            { sourceTopics: ['lines'] },
            { stateChangelogTopics: [{ partitions: 3 }] },
          ],
        },
        members: [{ memberId: 'A', processId: 'A', assignment: { activeTasks: [...ALL, {}] } }],
      })
      await c.client.call(1, Api.createPartitions, 3, {
        topics: [{ name: 'lines', count: 4, assignments: null }],
      })
      const codes = [StatusCode.INCORRECTLY_PARTITIONED_TOPICS]
      expect(await app.beat(a)).toMatchObject({ codes, activeTasks: [] })
    }),
  )

  test(
    "follows the group's settings",
    scenario(async (app) => {
      const threads = [new Thread('A1'), new Thread('A2'), new Thread('B')]
      await app.settle(...threads)
      expect(threads.flatMap(({ standby }) => standby)).toEqual([])
      await app.set('num.standby.replicas', 2)
      await app.set('heartbeat.interval.ms', 7000)
      await app.settle(...threads)
      expect(threads.flatMap(({ standby }) => standby).sort()).toEqual(['1_0', '1_1', '1_2'])
      expect((await app.beat(new Thread('C'))).heartbeatIntervalMs).toBe(7000)
    }),
  )

  test(
    'removes a member after its session, or if it keeps a revoked task',
    scenario(async (app, c) => {
      const [a, b] = [reader('A'), reader('B')]
      await app.set('session.timeout.ms', 50_000)
      await app.settle(a)
      await c.sleep(49_000)
      expect((await app.describe()).groupState).toBe('Stable')
      await c.sleep(1000)
      expect((await app.beat(a)).errorCode).toBe(E.UNKNOWN_MEMBER_ID)
      expect(await app.beat(a)).toMatchObject({ memberEpoch: 4, activeTasks: ALL })
      a.apply()
      await app.beat(b)
      for (let beats = 0; beats < 3; beats++) {
        succeeded(await app.beat(a))
        await c.sleep(7000)
      }
      expect((await app.beat(b)).activeTasks).toEqual(ALL)
    }),
  )

  test.each(['kill', 'stop'] as const)('keeps epochs, tasks and endpoints through a %s', (fault) =>
    scenario(
      async (app, c) => {
        const [a, b] = ['A', 'B'].map(
          (host) => new Thread(host, { userEndpoint: { host, port: 80 } }),
        ) as [Thread, Thread]
        await app.settle(a, b)
        const before = await app.describe()
        await c.machine(await c.client.coordinatorOf(groupId))[fault]()
        const unchanged = {
          errorCode: 0,
          memberEpoch: a.epoch,
          activeTasks: null,
          partitionsByUserEndpoint: null,
        }
        expect(await app.beat(a)).toMatchObject(unchanged)
        expect(await app.describe()).toEqual(before)
        await c.sleep(30_000)
        await app.beat(a)
        await c.sleep(20_000)
        const activePartitions = ['lines', 'words'].map((topic) => ({
          topic,
          partitions: [0, 1, 2],
        }))
        expect((await app.beat(a)).partitionsByUserEndpoint).toEqual([
          { userEndpoint: { host: 'A', port: 80 }, activePartitions, standbyPartitions: [] },
        ])
        expect(succeeded(await app.beat(new Thread('C'))).codes).toEqual([])
      },
      {},
      3,
    )(),
  )
})

describe('A static member of a streams group', () => {
  const instance = (memberId: string, joins: Partial<Heartbeat> = {}): Thread =>
    reader(memberId, { instanceId: 'i', ...joins })
  const LEAVE = { memberEpoch: -2 }

  test(
    'returns to its tasks from another address, without a new epoch, in a full group',
    scenario(
      async (app) => {
        const [a, b] = [instance('A1'), reader('B')]
        await app.settle(a, b)
        const { epoch, active } = a
        expect((await app.beat(instance('A2'))).errorCode).toBe(E.UNRELEASED_INSTANCE_ID)
        expect(await app.beat(a, LEAVE)).toMatchObject({ errorCode: 0, ...LEAVE })
        expect(await app.commit('A1', epoch, Number(active[0]?.at(-1)))).toBe(E.STALE_MEMBER_EPOCH)
        await app.settle(b)
        expect(b.active).toHaveLength(3 - active.length)

        const userEndpoint = { host: 'new', port: 80 }
        const next = instance('A2', { userEndpoint })
        await app.beat(next)
        next.apply()
        expect([next.epoch, next.active]).toEqual([epoch, active])
        expect((await app.beat(b)).partitionsByUserEndpoint).toMatchObject([{ userEndpoint }])
        const { groupState, groupEpoch, members } = await app.describe()
        expect([groupState, groupEpoch]).toEqual(['Stable', epoch])
        expect(members.map((one) => `${one.memberId} ${one.instanceId}`)).toEqual([
          'B null',
          'A2 i',
        ])
        for (const memberEpoch of [epoch, -1, -2])
          expect((await app.beat(a, { memberEpoch })).errorCode).toBe(E.FENCED_INSTANCE_ID)
        expect(await app.commit('A1', epoch, 0)).toBe(E.UNKNOWN_MEMBER_ID)
      },
      { 'group.streams.max.size': '2' },
    ),
  )

  test.each([
    ['its session ends', -2, 50],
    ['it leaves for good', -1, 1],
  ])('loses its tasks when %s', (_, memberEpoch, seconds) =>
    scenario(async (app) => {
      const [a, b] = [instance('A'), reader('B')]
      await app.settle(a, b)
      await app.beat(a, { memberEpoch })
      for (let second = 0; second < seconds; second++) await app.settle(b)
      expect(b.active).toHaveLength(3)
    })(),
  )

  test(
    'starts again after a shutdown of the application',
    scenario(async (app) => {
      const [a, b] = [instance('A1'), instance('B', { instanceId: 'j' })]
      await app.settle(a, b)
      await app.beat(a, { ...LEAVE, shutdownApplication: true })
      expect((await app.beat(b)).codes).toEqual([StatusCode.SHUTDOWN_APPLICATION])
      await app.beat(b, LEAVE)
      expect((await app.beat(instance('A2'))).codes).toEqual([])
    }),
  )

  test(
    'is refused while an older broker could become the coordinator',
    scenario(
      async (app) => {
        const finalize = async (feature: string, maxVersionLevel: number): Promise<void> => {
          const featureUpdates = [{ feature, maxVersionLevel }]
          succeeded(await app.client.call(1, Api.updateFeatures, 2, { featureUpdates }))
          await app.cluster.sleep(1000)
        }
        await finalize('streams.version', 1)
        expect((await app.beat(instance('A'))).errorMessage).toContain('feature level 5')
        await finalize('stratalog.version', 5)
        succeeded(await app.beat(instance('A')))
      },
      { 'auto.feature.upgrade.enable': 'false' },
      3,
    ),
  )

  test(
    'is refused by a single broker that is held back, which takes other members',
    scenario(
      async (app) => {
        const { errorMessage } = await app.beat(instance('A'))
        expect(errorMessage).toContain('turn auto.feature.upgrade.enable on')
        succeeded(await app.beat(reader('B')))
      },
      { 'auto.feature.upgrade.enable': 'false' },
      1,
    ),
  )
})

describe('A streams group', () => {
  test(
    'refuses bad requests and stays as it was',
    scenario(
      async (app) => {
        const a = reader('A')
        await app.settle(a)
        const before = await app.describe()
        const tasks = (subtopologyId: string, task: number) => ({
          activeTasks: [{ subtopologyId, partitions: [task] }],
          standbyTasks: [],
          warmupTasks: [],
        })
        const joins: [string, Partial<Heartbeat>][] = [
          ["42 GroupId can't be empty", { groupId: '' }],
          ["42 MemberId can't be empty", { memberId: ' ' }],
          ['42 A name or value', { memberId: 'x'.repeat(32_767) }],
          ['42 A name or value', { clientTags: [{ key: 'k', value: '\ufffd'.repeat(10_900) }] }],
          ["42 InstanceId can't be empty", { instanceId: '' }],
          ['42 A member cannot change its instance id', { instanceId: 'i' }],
          ['42 WarmupTasks are not', { warmupTasks: ALL }],
          ['42 Regular expressions', { topology: topologyOf({ sourceTopicRegex: ['.*'] }) }],
          ['42 RebalanceTimeoutMs', { rebalanceTimeoutMs: -1 }],
          ['42 ActiveTasks must be empty', { activeTasks: ALL }],
          ['42 Topology must be non-null', { topology: null }],
          ['42 Topology updates', { topology: WORD_COUNT }],
          ['42 Topology updates', { topology: { ...STATELESS, epoch: 1 } }],
          [
            '130 Use of Kafka internal',
            { topology: topologyOf({ sourceTopics: ['__consumer_offsets'] }) },
          ],
          ['130 Topic name', { topology: topologyOf({ sourceTopics: ['a b'] }) }],
          [
            '130 No source topic leads',
            { topology: topologyOf({ repartitionSourceTopics: [internal('r')] }) },
          ],
          ['81 The streams group has reached', { memberId: 'B' }],
        ]
        const others: typeof joins = [
          ["42 InstanceId can't be null", { memberEpoch: -2 }],
          ['42 MemberEpoch is -3', { memberEpoch: -3 }],
          ['42 Topology can only', { topology: STATELESS }],
          ['42 If one task-type', { activeTasks: [], standbyTasks: null }],
          ['42 Subtopology 9 does not exist', tasks('9', 0)],
          ['42 Task 3 for subtopology 0', tasks('0', 3)],
          ['25 Member B is not', { memberId: 'B', memberEpoch: -1, shutdownApplication: true }],
        ]
        for (const row of [...joins, ...others]) {
          const thread = reader('A')
          thread.epoch = joins.includes(row) ? 0 : a.epoch
          const { errorCode, errorMessage } = await app.beat(thread, row[1])
          expect(`${errorCode} ${errorMessage}`).toContain(row[0])
        }
        expect(await app.describe()).toEqual(before)
        expect((await app.beat(a)).codes).toEqual([])
      },
      { 'group.streams.max.size': '1' },
    ),
  )

  test(
    'is not created by a topology that exceeds a record',
    scenario(async (app) => {
      const setting = { key: 'k', value: 'v'.repeat(30_000) }
      const huge = { ...internal('log'), topicConfigs: Array.from({ length: 40 }, () => setting) }
      const topology = topologyOf({ sourceTopics: ['orders'], stateChangelogTopics: [huge] })
      expect((await app.beat(reader('A', { topology }))).errorMessage).toContain(
        'max.message.bytes',
      )
      expect((await app.describe()).errorCode).toBe(E.GROUP_ID_NOT_FOUND)
    }),
  )

  test(
    'delays the first assignment, and spaces the later ones',
    scenario(async (app, c) => {
      const [a, b] = [reader('A'), reader('B')]
      const codes = [StatusCode.ASSIGNMENT_DELAYED]
      await app.set('initial.rebalance.delay.ms', 3000)
      await app.set('assignment.interval.ms', 1000)
      expect(await app.beat(a)).toMatchObject({ memberEpoch: 1, codes, activeTasks: [] })
      await c.sleep(2900)
      expect(await app.beat(b)).toMatchObject({ memberEpoch: 1, codes })
      expect((await app.describe()).groupState).toBe('Assigning')
      await c.sleep(100)
      expect(await app.beat(b)).toMatchObject({
        memberEpoch: 3,
        codes: [],
        activeTasks: [{ partitions: [1] }],
      })
      const late = reader('C')
      expect(await app.beat(late)).toMatchObject({ memberEpoch: 3, codes, activeTasks: [] })
      await c.sleep(1000)
      expect(await app.beat(late)).toMatchObject({
        memberEpoch: 4,
        activeTasks: [{ partitions: [2] }],
      })
    }),
  )

  test(
    'reports a stale topology, and a shutdown until the last member has left',
    scenario(async (app) => {
      const [a, b] = [reader('A', { topology: { ...STATELESS, epoch: 1 } }), reader('B')]
      await app.beat(a)
      expect((await app.beat(b)).codes).toEqual([StatusCode.STALE_TOPOLOGY])
      await app.beat(b, { memberEpoch: -1, shutdownApplication: true })
      expect((await app.beat(a)).codes).toEqual([StatusCode.SHUTDOWN_APPLICATION])
      await app.beat(a, { memberEpoch: -1 })
      expect((await app.beat(reader('C', a.joins))).codes).toEqual([])
    }),
  )

  test(
    'reports why an internal topic cannot be created',
    scenario(async (app) => {
      const stateChangelogTopics = [{ ...internal('log'), replicationFactor: 9 }]
      const a = new Thread('A', {}, topologyOf({ sourceTopics: ['orders'], stateChangelogTopics }))
      await app.settle(a)
      expect((await app.beat(a)).status?.[0]?.statusDetail).toMatch(
        /missing: log; Creation failed: log \(.*9/,
      )
    }),
  )

  test(
    'takes offsets only from the owner of their task, in transactions too',
    scenario(async (app, c) => {
      const [a, b] = [reader('A'), reader('B')]
      await app.settle(a)
      await app.settle(a, b)
      const producer = new Producer(c, 'app-1', 2)
      await producer.init()
      expect([a.epoch, b.active]).toEqual([3, ['0_2']])
      expect(await app.commit('A', 3, 0, 8)).toBe(E.UNSUPPORTED_VERSION)
      expect(await app.commit('', -1, 0)).toBe(E.UNKNOWN_MEMBER_ID)
      expect(await app.commit('A', 4, 0)).toBe(E.STALE_MEMBER_EPOCH)
      expect(await app.commit('A', 2, 2)).toBe(E.STALE_MEMBER_EPOCH)
      expect(await app.commit('A', 2, 2, producer)).toBe(E.ILLEGAL_GENERATION)
      expect(await app.commit('B', 2, 2, producer)).toBe(E.ILLEGAL_GENERATION)
      expect(await app.commit('A', 2, 0)).toBe(0)
      expect(await app.commit('A', 2, 1, producer)).toBe(0)
      expect(await committed(c, groupId)).toEqual([7])
      await producer.end(true)
      await producer.settled()
      expect(await committed(c, groupId)).toEqual([7, 7])
      const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0 }] }]
      const deletion = await c.client.call(1, Api.offsetDelete, 0, { groupId, topics })
      expect(deletion.topics[0]?.partitions[0]?.errorCode).toBe(E.GROUP_SUBSCRIBED_TO_TOPIC)
    }),
  )

  test(
    'converts from and to an empty classic group, and is deleted with its topology',
    scenario(async (app, c) => {
      const protocols = [{ name: 'stream' }]
      const timeouts = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 10_000 }
      const join = () =>
        app.ask((to) =>
          c.client.call(to, Api.joinGroup, 3, {
            groupId,
            ...timeouts,
            protocolType: 'consumer',
            protocols,
          }),
        )
      const remove = async () =>
        (await c.client.call(1, Api.deleteGroups, 2, { groupsNames: [groupId] })).results[0]
          ?.errorCode
      const restart = async (type: string): Promise<void> => {
        await c.machine(1).stop()
        await c.machine(1).start()
        expect(await committed(c, groupId)).toEqual([5])
        expect((await c.client.call(1, Api.listGroups, 5, {})).groups).toMatchObject([
          { groupType: type },
        ])
      }
      await commit(c, groupId, 5)
      succeeded(await join())
      expect((await app.beat(reader('A'))).errorCode).toBe(E.GROUP_ID_NOT_FOUND)
      await c.sleep(25_000)
      await app.settle(reader('A'))
      await restart('streams')
      expect((await join()).errorCode).toBe(E.INCONSISTENT_GROUP_PROTOCOL)
      expect(await remove()).toBe(E.NON_EMPTY_GROUP)
      await c.sleep(46_000)
      succeeded(await join())
      await c.sleep(25_000)
      await restart('classic')
      await app.settle(new Thread('B'))
      await c.sleep(46_000)
      expect(await remove()).toBe(0)
      expect(await app.beat(reader('C'))).toMatchObject({ memberEpoch: 2, activeTasks: ALL })
      expect(await committed(c, groupId)).toEqual([])
    }),
  )

  test(
    'keeps its offsets for the retention after its last member has left',
    scenario(
      async (app, c) => {
        const a = reader('A')
        await app.settle(a)
        await app.commit('A', a.epoch, 0)
        for (let beats = 0; beats < 3; beats++) await c.sleep(30_000).then(() => app.beat(a))
        await app.beat(a, { memberEpoch: -1 })
        await c.sleep(50_000)
        expect(await committed(c, groupId)).toEqual([7])
        await c.sleep(20_000)
        expect((await app.describe()).errorCode).toBe(E.GROUP_ID_NOT_FOUND)
      },
      { 'offsets.retention.minutes': '1', 'offsets.retention.check.interval.ms': '5000' },
    ),
  )

  test(
    'returns from the bucket with its topology, and its members rejoin',
    scenario(
      async (app, c) => {
        const a = new Thread('A')
        await app.settle(a)
        await app.commit('A', a.epoch, 0)
        await c.sleep(10_000)
        const machine = c.machine(1)
        machine.wipe()
        await restoreTo(c, machine)
        await machine.start()
        expect(await app.describe()).toMatchObject({
          groupState: 'Empty',
          topology: { subtopologies: [{}, {}] },
        })
        expect(await committed(c, groupId)).toHaveLength(1)
        const { epoch } = a
        expect((await app.beat(a)).errorCode).toBe(E.UNKNOWN_MEMBER_ID)
        await app.settle(a)
        expect([a.active.length, a.epoch]).toEqual([6, epoch + 1])
      },
      { 'tier.snapshot.interval.ms': '1000' },
    ),
  )

  test(
    "creates topics with the caller's rights, and shows them only to those who may see them",
    secured(async ({ cluster, admin, login }) => {
      await admin.createTopic('lines', { partitions: 3 })
      const [alice, bob] = [
        new App(cluster, await login('alice')),
        new App(cluster, await login('bob')),
      ]
      const allow = (operation: number, ...names: string[]) =>
        grant(
          admin,
          names.map((resourceName) => acl({ operation, resourceName })),
        )
      await grant(admin, [
        acl({ resourceType: ResourceType.GROUP, resourceName: groupId, principal: 'User:*' }),
      ])
      await allow(Operation.DESCRIBE, 'lines', 'words')
      const a = new Thread('A')
      expect((await alice.beat(a)).errorCode).toBe(E.TOPIC_AUTHORIZATION_FAILED)
      await allow(Operation.DESCRIBE, 'counts')
      await allow(Operation.CREATE, 'words')
      await alice.settle(a)
      expect((await alice.beat(a)).status?.[0]?.statusDetail).toBe(
        'Internal topics are missing: words, counts; Unauthorized to CREATE on topics counts.',
      )
      await allow(Operation.CREATE, 'counts')
      await alice.settle(a)
      expect((await alice.describe()).groupState).toBe('Stable')
      expect(await bob.describe()).toMatchObject({
        errorCode: E.TOPIC_AUTHORIZATION_FAILED,
        topology: null,
        members: [],
      })
    }, NO_DELAYS),
  )
})
