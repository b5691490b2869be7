// ShareFetch, ShareAcknowledge and dead letters on simulated brokers. SHARE_SEEDS=N runs more seeds
// of the last test.
import { expect, onTestFinished, test, vi } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { brokerSetting } from '../../../src/config/broker-settings.ts'
import { AcknowledgeType } from '../../../src/services/queues/core/delivery.ts'
import { BATCHES_MAX } from '../../../src/services/queues/core/state/shard.ts'
import { OVERSHOOT_MAX } from '../../../src/services/queues/core/window.ts'
import { PartitionTier } from '../../../src/tier/partition-tier.ts'
import { grant, revoke, secured } from '../../broker/authorization/secured.ts'
import { Api, type TopicRef } from '../../broker/requests.ts'
import { acl } from '../../security/acl/support.ts'
import { SimCluster, type SimClusterOptions } from '../../simulator/cluster.ts'
import { decodeBatches, encodeBatch } from '../../simulator/records.ts'
import { GROUP, ShareConsumer, configure, lettersIn, subscribe, type Ack } from './consumer.ts'

const { ACCEPT, RELEASE, REJECT, RENEW } = AcknowledgeType
const { COORDINATOR_NOT_AVAILABLE, INVALID_RECORD_STATE, INVALID_REQUEST } = ErrorCode
const EARLIEST = { 'share.auto.offset.reset': 'earliest' }
const DLQ = 'errors.deadletterqueue.topic.name'
const COPY = 'errors.deadletterqueue.copy.record.enable'
const ENABLED = { 'errors.deadletterqueue.group.enable': 'true' }
const OFFSET = '__dlq.errors.offset'
const TIERED = {
  'remote.storage.enable': 'true',
  'tier.upload.max.lag.ms': '1000',
  'local.retention.bytes': '1',
}

const values = (count: number, prefix = 'v'): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`)

interface Fixture {
  readonly cluster: SimCluster
  readonly topic: TopicRef
  readonly a: ShareConsumer
  readonly b: ShareConsumer
  readonly produce: (count: number) => Promise<number>
  readonly metric: (name: string, event?: string) => number
}

/** Returns a test with a topic that broker 1 leads, and two consumers. */
const world =
  (
    group: Record<string, string>,
    scenario: (it: Fixture) => Promise<void>,
    { brokers = 1, settings = {} }: SimClusterOptions = {},
  ) =>
  (): Promise<void> =>
    SimCluster.run({ brokers, settings }, async (cluster) => {
      const { client } = cluster
      const topic = await client.createTopic('jobs', { replicas: [[1, 2, 3].slice(0, brokers)] })
      await cluster.until(async () => (await configure(client, group)) === 0)
      await subscribe(cluster, topic)
      const consumer = (id: string) => new ShareConsumer(cluster.newClient(id), id, topic)
      await scenario({
        cluster,
        topic,
        a: consumer('a'),
        b: consumer('b'),
        produce: (count) => client.produce(topic, values(count)),
        metric: (name, event) =>
          cluster.machine(1).telemetry.metric(`stratalog_share_${name}`, event ? { event } : {}),
      })
    })

async function restart(cluster: SimCluster, ...consumers: ShareConsumer[]): Promise<void> {
  cluster.machine(1).powerCut()
  await cluster.machine(1).start()
  for (const consumer of consumers) {
    consumer.client.disconnect()
    consumer.epoch = 0
  }
}

test.for([1, 2])(
  'Version %i acquires, settles and redelivers, also after a crash [K1]',
  (version) =>
    world(EARLIEST, async ({ cluster, a, b, produce, metric }) => {
      a.version = b.version = version
      await produce(5)
      await produce(5)
      const first = await a.fetch({ maxRecords: 2 })
      expect([first.got, first.response.acquisitionLockTimeoutMs]).toEqual(['0-4#1', 30_000])
      const { records } = decodeBatches(first.data?.records ?? null, 0)
      expect(records.map(({ value }) => value)).toEqual(values(5))
      expect(await b.poll()).toBe('5-9#1')
      expect(await b.acknowledge([[0, 0, ACCEPT]])).toBe(INVALID_RECORD_STATE)
      expect(await a.poll({}, [0, 3, ACCEPT, RELEASE, REJECT, ACCEPT])).toBe('1-1#2')
      expect([metric('lag'), metric('locked_records'), metric('sessions')]).toEqual([7, 7, 2])
      await cluster.sleep(30_100)
      expect(metric('records_total', 'timed_out')).toBe(7)
      expect(await b.acknowledge([[5, 9, ACCEPT]])).toBe(INVALID_RECORD_STATE)
      expect(await b.poll()).toBe('1-1#3 4-9#2')
      expect(await b.acknowledge([[5, 7, ACCEPT]])).toBe(0)
      await restart(cluster, a)
      expect(await a.poll({ maxWaitMs: 5000 })).toBe('1-1#3 4-4#2 8-9#2')
    })(),
)

test(
  'A long poll wakes on an append, a release, a closed session, a lost connection and an expiry',
  world({ 'share.delivery.count.limit': '10' }, async ({ cluster, a, b, produce }) => {
    a.client.requestTimeoutMs = b.client.requestTimeoutMs = 100_000
    const woken = async (consumer: ShareConsumer, event: () => unknown) => {
      const polling = consumer.poll({ maxWaitMs: 60_000 })
      await cluster.sleep(1000)
      const sinceMs = cluster.nowMs
      await event()
      return [await polling, Math.round((cluster.nowMs - sinceMs) / 1000)]
    }
    expect(await woken(a, () => produce(1))).toEqual(['0-0#1', 0])
    expect(await woken(b, () => a.acknowledge([[0, 0, RELEASE]]))).toEqual(['0-0#2', 0])
    expect(await woken(a, () => b.acknowledge([], { shareSessionEpoch: -1 }))).toEqual(['0-0#2', 0])
    b.epoch = 0
    expect(await woken(b, () => a.client.disconnect())).toEqual(['0-0#3', 0])
    expect(await a.poll()).toBe(ErrorCode.SHARE_SESSION_NOT_FOUND)
    a.epoch = 0
    await cluster.sleep(20_000)
    expect(await b.acknowledge([[0, 0, RENEW]], { isRenewAck: true })).toBe(0)
    expect(await woken(a, () => null)).toEqual(['0-0#4', 29])
    const patient = b.poll({ maxWaitMs: 5000, minBytes: 500 })
    for (const count of [1, 40]) await cluster.sleep(1000).then(() => produce(count))
    expect(await patient).toBe('1-41#1')
  }),
)

test(
  'Bad requests get the errors of Kafka, and sessions are limited',
  world(
    { ...EARLIEST, 'share.renew.acknowledge.enable': 'false' },
    async ({ cluster, topic, a, b, produce }) => {
      await produce(10)
      const opening = { shareSessionEpoch: 0 }
      for (const fields of [{ memberId: '' }, { groupId: null }, { shareAcquireMode: 2 }]) {
        expect(await a.poll({ ...opening, ...fields })).toBe(INVALID_REQUEST)
      }
      expect(await a.poll({ ...opening, isRenewAck: true })).toBe(INVALID_REQUEST)
      expect(await a.poll(opening, [0, 0, ACCEPT])).toBe(INVALID_REQUEST)
      expect(await a.acknowledge([], opening)).toBe(ErrorCode.INVALID_SHARE_SESSION_EPOCH)
      expect(await a.poll({ shareSessionEpoch: -1 })).toBe(ErrorCode.SHARE_SESSION_NOT_FOUND)
      expect(await a.poll({ maxRecords: 3, shareAcquireMode: 1 })).toBe('0-2#1')
      expect(await a.poll({ shareSessionEpoch: 5 })).toBe(ErrorCode.INVALID_SHARE_SESSION_EPOCH)
      const bad: Ack[] = [
        [0, 0],
        [1, 0, 1],
        [-1, 0, 1],
        [0, 2, 1, 1],
        [0, 0, 9],
        [0, 0, RENEW],
      ]
      for (const ack of bad) expect(await a.acknowledge([ack]), String(ack)).toBe(INVALID_REQUEST)
      const twice: Ack = [0, 1, ACCEPT]
      expect(await a.acknowledge([twice, twice])).toBe(INVALID_REQUEST)
      expect(await a.acknowledge([[0, 0, RENEW]], { isRenewAck: true })).toBe(INVALID_RECORD_STATE)
      expect(await b.poll(opening)).toBe(ErrorCode.SHARE_SESSION_LIMIT_REACHED)
      a.epoch = 0
      expect(await a.poll({ maxRecords: 0 }), 'A new session keeps the locks').toBe('')
      expect(await a.acknowledge([twice], { shareSessionEpoch: -1 })).toBe(0)
      expect(await b.poll()).toBe('2-9#1')
      const ask = (topicId: string, partitionIndex: number, groupId = GROUP) =>
        b.poll({ ...opening, groupId, topics: [{ topicId, partitions: [{ partitionIndex }] }] })
      expect(await ask(topic.topicId, -1)).toBe(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
      await cluster.client.call(1, Api.deleteTopics, 5, { topicNames: [topic.name] })
      expect(await ask(topic.topicId, 0)).toBe(ErrorCode.UNKNOWN_TOPIC_ID)
    },
    { settings: { 'group.share.max.share.sessions': '1' } },
  ),
)

test('No setting allows a state that the coordinator cannot store', () => {
  const maxOf = (name: string): number => brokerSetting(`group.share.max.${name}`)?.max ?? Infinity
  expect(maxOf('partition.max.record.locks') + OVERSHOOT_MAX).toBeLessThan(BATCHES_MAX)
  expect(maxOf('delivery.count.limit')).toBeLessThan(2 ** 15)
})

test.for([
  ['latest', '6-7#1'],
  ['by_duration:PT30S', '3-7#1'],
] as const)('share.auto.offset.reset=%s chooses the start once', ([reset, expected]) =>
  world({ 'share.auto.offset.reset': reset }, async ({ cluster, a, produce }) => {
    await produce(3)
    await cluster.sleep(60_000)
    await produce(3)
    await a.poll()
    await produce(2)
    await cluster.sleep(10)
    await restart(cluster, a)
    await cluster.sleep(60_000)
    expect(await a.poll({ maxWaitMs: 5000 })).toBe(expected)
  })(),
)

test.for([
  ['read_committed', '', '2-2#1 4-4#1'],
  ['read_uncommitted', '0-0#1 2-2#1', '4-4#1'],
] as const)('share.isolation.level=%s skips what it must', ([level, early, late]) =>
  world({ ...EARLIEST, 'share.isolation.level': level }, async ({ cluster, a, produce }) => {
    const client = await cluster.machine(1).broker.transactions.client()
    let session = await client.init('app', 60_000)
    const append = () => {
      const options = { ...session, baseSequence: 0, transactional: true }
      const batch = encodeBatch([{ key: 'k', value: 'v' }], 1000, options)
      return client.append(session, { topic: 'jobs', partition: 0 }, batch)
    }
    await append()
    session = await client.end(session, false)
    await append()
    expect(await a.poll()).toBe(early)
    await client.end(session, true)
    await produce(1)
    expect(await a.poll()).toBe(late)
  })(),
)

test(
  'Delivery continues at a log start that has moved past locked records',
  world(EARLIEST, async ({ cluster, a, produce, metric }) => {
    await produce(5)
    await produce(10)
    expect(await a.poll({ maxRecords: 1 })).toBe('0-4#1')
    const topics = [{ name: 'jobs', partitions: [{ offset: 8 }] }]
    await cluster.client.call(1, Api.deleteRecords, 2, { topics })
    expect(await a.poll({}, [0, 4, RELEASE])).toBe('8-14#1')
    expect(metric('records_total', 'deleted')).toBe(8)
  }),
)

test(
  'A holder names one delivery, and cannot settle the next one',
  world(EARLIEST, async ({ cluster, topic: { topicId }, produce }) => {
    const { queueLeader } = cluster.machine(1).broker
    const at = { topicId, partition: 0 }
    const by = (holder: string) => ({ groupId: GROUP, holder, lockMs: 1000 })
    const acquire = async (holder: string) => {
      const request = { partitions: [at], recordsMax: 1, bytesMax: 1, waitMs: 5000 }
      return (await queueLeader.acquire({ ...by(holder), ...request })).deliveries[0]?.acquired
    }
    const accept = async (holder: string) => {
      const first = { firstOffset: 0, lastOffset: 0, type: ACCEPT }
      return (await queueLeader.acknowledge(by(holder), at, [first])).code
    }
    await produce(1)
    expect(await acquire('slow')).toMatchObject([{ deliveryCount: 1 }])
    expect(await acquire('gone')).toMatchObject([{ deliveryCount: 2 }])
    queueLeader.giveBack(by('gone'))
    expect(await acquire('fast')).toMatchObject([{ deliveryCount: 2 }])
    const codes = [await accept('slow'), await accept('fast'), await accept('slow')]
    expect(codes).toEqual([INVALID_RECORD_STATE, 0, INVALID_RECORD_STATE])
  }),
)

test(
  'A leader that is cut off delivers and confirms nothing, and a follower names its successor',
  world(
    EARLIEST,
    async ({ cluster, topic, a, b, produce }) => {
      await produce(5)
      await produce(5)
      expect(await a.poll({ maxRecords: 1, maxWaitMs: 5000 })).toBe('0-4#1')
      cluster.isolate([1])
      await cluster.sleep(5000)
      const leader = await cluster.client.leaderOf(topic)
      b.broker = 5 - leader
      const { data, response } = await b.fetch({ maxWaitMs: 5000 })
      expect([data?.errorCode, data?.currentLeader.leaderId]).toEqual([6, leader])
      expect(response.nodeEndpoints).toMatchObject([{ nodeId: leader }])
      Object.assign(b, { broker: leader, epoch: 0 })
      expect(await b.poll({ maxWaitMs: 5000 })).toBe('0-9#1')
      expect(await b.acknowledge([[0, 9, ACCEPT]])).toBe(0)
      a.client.requestTimeoutMs = 100_000
      expect(await a.poll({ maxWaitMs: 5000 })).toBeOneOf(['', ErrorCode.NOT_LEADER_OR_FOLLOWER])
      expect(await a.acknowledge([[0, 4, ACCEPT]])).not.toBe(0)
    },
    { brokers: 3 },
  ),
)

test(
  'A leader that is cut off renews no lock, because its successor has given the record away',
  world(
    EARLIEST,
    async ({ cluster, topic, a, b, produce }) => {
      await produce(5)
      expect(await a.poll({ maxWaitMs: 5000 })).toBe('0-4#1')
      cluster.isolate([1])
      await cluster.sleep(5000)
      b.broker = await cluster.client.leaderOf(topic)
      expect(await b.poll({ maxWaitMs: 5000 })).toBe('0-4#1')
      const code = await a.acknowledge([[0, 4, RENEW]], { isRenewAck: true })
      expect(code).toBe(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    },
    { brokers: 3 },
  ),
)

test.for(['earliest', 'latest'])(
  'From %s, a group skips no new record after its only replica has lost its memory',
  (reset) =>
    world({ 'share.auto.offset.reset': reset }, async ({ cluster, topic, a, produce }) => {
      const resource = { resourceType: 2, resourceName: topic.name }
      await configure(cluster.client, { 'ack.after': 'memory' }, resource)
      await produce(5)
      if ((await a.poll()) !== '') expect(await a.acknowledge([[0, 4, ACCEPT]])).toBe(0)
      await restart(cluster, a)
      const at = await produce(2)
      expect(await a.poll({ maxWaitMs: 5000 })).toBe(`${at}-${at + 1}#1`)
    })(),
)

test(
  'A partition that is added to a topic in use starts at its first record',
  world({ 'share.auto.offset.reset': 'latest' }, async ({ cluster, topic, a }) => {
    const { client } = cluster
    await a.poll()
    const topics = [{ name: topic.name, count: 2, assignments: null }]
    await client.call(1, Api.createPartitions, 3, { timeoutMs: 5000, topics })
    await client.produce(topic, values(3), 1)
    const joining = { groupId: GROUP, memberId: 'm', subscribedTopicNames: [topic.name] }
    await client.call(1, Api.shareGroupHeartbeat, 1, joining)
    expect(await new ShareConsumer(client, 'm', topic, 1).poll()).toBe('0-2#1')
  }),
)

test(
  'by_duration searches an archive that the new leader is still opening',
  world(
    { 'share.auto.offset.reset': 'by_duration:PT1H' },
    async ({ cluster, topic, a, produce }) => {
      await configure(cluster.client, TIERED, { resourceType: 2, resourceName: topic.name })
      for (let round = 0; round < 3; round++) await produce(5).then(() => cluster.sleep(2000))
      const logOf = (id: number) =>
        cluster.machine(id).broker.partitions.byId(topic.topicId)?.replicas[0]?.view.log
      await cluster.until(() => [2, 3].every((id) => (logOf(id)?.localStart ?? 0) > 0))
      const open = PartitionTier.open.bind(PartitionTier)
      const slow = vi.spyOn(PartitionTier, 'open')
      slow.mockImplementation((...args) => cluster.sleep(5000).then(() => open(...args)))
      onTestFinished(() => slow.mockRestore())
      cluster.machine(1).kill()
      await cluster.sleep(2000)
      a.broker = await cluster.client.leaderOf(topic)
      expect(await a.poll({ maxWaitMs: 8000, maxRecords: 1 })).toBe('0-4#1')
    },
    { brokers: 3, settings: { 'log.retention.check.interval.ms': '1000' } },
  ),
)

test(
  'Without the share coordinator nothing is confirmed or delivered, and the write is repeated',
  world(EARLIEST, async ({ cluster, a, b, produce }) => {
    await produce(5)
    await produce(5)
    expect(await a.poll({ maxRecords: 1 })).toBe('0-4#1')
    const { queueStates } = cluster.machine(1).broker
    const write = queueStates.write.bind(queueStates)
    queueStates.write = () => Promise.resolve(COORDINATOR_NOT_AVAILABLE)
    expect(await a.acknowledge([[1, 2, ACCEPT]])).toBe(COORDINATOR_NOT_AVAILABLE)
    expect(await b.poll({ maxWaitMs: 3000 })).toBe('')
    queueStates.write = write
    expect(await b.poll({ maxWaitMs: 3000 })).toBe('5-9#1')
    await restart(cluster, a)
    expect(await a.poll({ maxWaitMs: 5000 })).toBe('0-0#1 3-9#1')
  }),
)

test(
  'A reset of the offsets reaches a leader that has nothing more to deliver',
  world(EARLIEST, async ({ cluster, a, produce }) => {
    await produce(5)
    await a.poll()
    expect(await a.poll({}, [0, 4, ACCEPT])).toBe('')
    const polling = a.poll({ maxWaitMs: 5000 })
    const topics = [{ topicName: 'jobs', partitions: [{ startOffset: 2 }] }]
    await cluster.client.call(1, Api.alterShareGroupOffsets, 0, { groupId: GROUP, topics })
    expect(await polling).toBe('2-4#1')
  }),
)

test(
  'Responses obey MaxBytes and return their memory',
  world(
    EARLIEST,
    async ({ cluster, topic, a }) => {
      for (let at = 0; at < 40; at += 2) {
        for (const key of 'ab') await cluster.client.produce(topic, [key.repeat(200_000)])
        expect(await a.poll({ maxBytes: 300_000 })).toBe(`${at}-${at}#1`)
        expect(await a.poll({ maxBytes: 0, maxWaitMs: 100 })).toBe(`${at + 1}-${at + 1}#1`)
      }
    },
    { settings: { 'queued.max.response.bytes': String(4 << 20) } },
  ),
)

test(
  'Dead letters wait through a crash for a topic that accepts them, and the log says why',
  world(
    { ...EARLIEST, [DLQ]: 'dlq.jobs', [COPY]: 'true', 'share.delivery.count.limit': '2' },
    async ({ cluster, a, produce, metric }) => {
      const { client } = cluster
      const says = (text: string) => cluster.until(() => cluster.logged(text).length > 0)
      await produce(3)
      await a.poll()
      expect(await a.poll({}, [0, 2, REJECT, RELEASE, ACCEPT])).toBe('1-1#2')
      expect(await a.poll({}, [1, 1, RELEASE])).toBe('')
      await says('dlq.jobs does not exist: create it with errors.deadletterqueue.group.enable=true')
      await restart(cluster, a)
      expect(await a.poll({ maxWaitMs: 3000 })).toBe('')
      const dlq = await client.createTopic('dlq.jobs', { configs: { 'max.message.bytes': '100' } })
      const resource = { resourceType: 2, resourceName: dlq.name }
      await says('dlq.jobs needs errors.deadletterqueue.group.enable=true')
      await configure(client, ENABLED, resource)
      await says('max.message.bytes')
      expect([metric('dead_letters_waiting'), metric('lag')]).toEqual([2, 2])
      await configure(client, { 'max.message.bytes': '300' }, resource)
      await says('dead letters are no longer held up')
      await cluster.until(() => metric('records_total', 'dead_lettered') === 2)
      await cluster.sleep(100)
      await restart(cluster, a)
      expect(await a.poll({ maxWaitMs: 3000 })).toBe('')
      const letter = (offset: number, message: string) => ({
        value: `v${offset}`,
        '__dlq.errors.topic': 'jobs',
        '__dlq.errors.partition': '0',
        [OFFSET]: String(offset),
        '__dlq.errors.group': GROUP,
        '__dlq.errors.delivery.count': String(offset + 1),
        '__dlq.errors.message': message,
      })
      expect(await lettersIn(client, dlq)).toEqual([
        letter(0, 'Offset rejected by client.'),
        letter(1, 'Offset delivery count exceeded the threshold.'),
      ])
    },
  ),
)

test(
  'A dead-letter topic needs the prefix, may be created, and gets no value unless the group copies',
  world(
    { ...EARLIEST, [DLQ]: 'elsewhere' },
    async ({ cluster, a, produce, metric }) => {
      const { client } = cluster
      expect(await configure(client, { [DLQ]: '__consumer_offsets' })).toBe(
        ErrorCode.INVALID_CONFIG,
      )
      await produce(2)
      await a.poll()
      expect(await a.acknowledge([[0, 0, REJECT]])).toBe(0)
      await cluster.until(() => cluster.logged('elsewhere must start with').length > 0)
      await configure(client, { [DLQ]: undefined })
      await cluster.until(() => metric('lag') === 1)
      await configure(client, { [DLQ]: 'dlq.new' })
      await configure(client, TIERED, { resourceType: 2, resourceName: 'jobs' })
      expect(await a.acknowledge([[1, 1, REJECT]])).toBe(0)
      await cluster.until(() => metric('records_total', 'dead_lettered') === 1)
      const { id = '', configs } =
        cluster.machine(1).broker.member.image().topicByName('dlq.new') ?? {}
      expect(configs?.get('remote.storage.enable')).toBe('true')
      const letters = await lettersIn(client, { name: 'dlq.new', topicId: id })
      expect(letters).toMatchObject([{ value: 'null', [OFFSET]: '1' }])
    },
    { settings: { 'errors.deadletterqueue.auto.create.topics.enable': 'true' } },
  ),
)

test(
  'A letter names a reject on the last delivery as a reject',
  world(
    { ...EARLIEST, [DLQ]: 'dlq.jobs', 'share.delivery.count.limit': '2' },
    async ({ cluster, a, produce, metric }) => {
      const dlq = await cluster.client.createTopic('dlq.jobs', { configs: ENABLED })
      await produce(2)
      await a.poll()
      expect(await a.poll({}, [0, 1, RELEASE])).toBe('0-1#2')
      await a.acknowledge([[0, 1, REJECT, RELEASE]])
      await cluster.until(() => metric('records_total', 'dead_lettered') === 2)
      const letters = await lettersIn(cluster.client, dlq)
      expect(letters.map((one) => one['__dlq.errors.message'])).toEqual([
        'Offset rejected by client.',
        'Offset delivery count exceeded the threshold.',
      ])
    },
  ),
)

const [READ, WRITE, ALTER_CONFIGS, DENY] = [3, 4, 11, 2]
const onGroup = (operation: number, principal = 'User:alice') =>
  acl({ resourceType: 3, resourceName: GROUP, operation, principal })

test(
  'Dead-letter settings need Write on the topic, and Read on all topics to copy',
  secured(async ({ admin, login }) => {
    const alice = await login('alice')
    const refused = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    await admin.createTopic('secret')
    await grant(admin, [onGroup(ALTER_CONFIGS), acl({ resourceName: 'dlq.a', operation: WRITE })])
    expect(await configure(alice, { [DLQ]: 'dlq.other' })).toBe(refused)
    expect(await configure(alice, { [DLQ]: 'dlq.a' })).toBe(0)
    expect(await configure(alice, { [COPY]: ' TRUE ' })).toBe(refused)
    const resources = [
      { resourceType: 32, resourceName: GROUP, configs: [{ name: DLQ, value: 'dlq.b' }] },
    ]
    const { responses } = await alice.call(1, Api.alterConfigs, 2, { resources })
    expect(responses[0]?.errorCode).toBe(refused)
    expect(await configure(admin, { [DLQ]: 'dlq.other', [COPY]: 'true' })).toBe(0)
    expect(await configure(alice, { [DLQ]: 'dlq.a' }), 'She would get the copies').toBe(refused)
    const exception = acl({ resourceName: 'secret', operation: READ, permission: DENY })
    await grant(admin, [acl({ resourceName: '*', operation: READ }), exception])
    expect(await configure(alice, { [DLQ]: 'dlq.a' })).toBe(refused)
    await revoke(admin, [exception])
    expect(await configure(alice, { [COPY]: 'true' }), 'She cannot write there').toBe(refused)
    expect(await configure(alice, { [DLQ]: 'dlq.a' })).toBe(0)
  }),
)

test(
  'A member id opens no other user’s session, a revoked right ends a poll, and quotas apply',
  secured(async ({ cluster, admin, login }) => {
    const topic = await admin.createTopic('jobs')
    const read = acl({ resourceName: 'jobs', operation: READ })
    const bobs = [onGroup(READ, 'User:bob'), { ...read, principal: 'User:bob' }]
    await grant(admin, [onGroup(READ), read, ...bobs])
    await configure(admin, EARLIEST)
    await subscribe(cluster, topic)
    await admin.produce(topic, ['v'])
    const alice = new ShareConsumer(await login('alice'), 'm', topic)
    const bob = new ShareConsumer(await login('bob'), 'm', topic)
    expect([await alice.poll(), await bob.poll()]).toEqual(['0-0#1', ''])
    expect(await bob.acknowledge([[0, 0, REJECT]])).toBe(INVALID_RECORD_STATE)
    const polling = alice.poll({ maxWaitMs: 5000 })
    await cluster.sleep(100)
    await revoke(admin, [read])
    await admin.produce(topic, ['x'.repeat(100_000)])
    expect(await polling).toBe(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    const entity = [{ entityType: 'user', entityName: 'bob' }]
    const ops = [{ key: 'consumer_byte_rate', value: 1000 }]
    await admin.call(1, Api.alterClientQuotas, 1, { entries: [{ entity, ops }] })
    const { got, response } = await bob.fetch()
    expect([got, response.throttleTimeMs > 0]).toEqual(['1-1#1', true])
  }),
)

test(
  'A poll ends if the right to the group is revoked',
  secured(async ({ cluster, admin, login }) => {
    const topic = await admin.createTopic('jobs')
    await grant(admin, [onGroup(READ), acl({ resourceName: 'jobs', operation: READ })])
    await subscribe(cluster, topic)
    const polling = new ShareConsumer(await login('alice'), 'm', topic).poll({ maxWaitMs: 5000 })
    await cluster.sleep(1000)
    await revoke(admin, [onGroup(READ)])
    await admin.produce(topic, ['v'])
    expect(await polling).toBe('')
  }),
)

/** Consumes one partition until `isDone`. It rejects or releases some records, and drops others. */
async function work(
  cluster: SimCluster,
  consumer: ShareConsumer,
  leader: () => Promise<number>,
  seen: { isDone: boolean; accepted: Set<string>; confirmed: Map<string, number>; again: string[] },
): Promise<void> {
  while (!seen.isDone) {
    try {
      if (consumer.epoch === 0) consumer.broker = await leader()
      const sentMs = cluster.nowMs
      const { data, got } = await consumer.fetch({
        maxRecords: 9,
        shareAcquireMode: 1,
        maxWaitMs: 500,
      })
      if (typeof got === 'number') throw new OperatingError('retry', `Error ${got}`)
      const records = decodeBatches(data?.records ?? null, 0).records.filter(({ offset }) =>
        data?.acquiredRecords.some((one) => one.firstOffset <= offset && offset <= one.lastOffset),
      )
      const idOf = ({ offset, key }: (typeof records)[number]) => `${key[0]}/${offset}`
      seen.again.push(
        ...records.map(idOf).filter((id) => (seen.confirmed.get(id) ?? Infinity) < sentMs),
      )
      if (records.length === 0 || cluster.prng.chance(0.03)) continue
      await cluster.sleep(cluster.prng.below(2000))
      const acks = records.map(({ offset }): Ack => {
        const type = offset % 11 === 0 ? REJECT : offset % 13 === 0 ? RELEASE : ACCEPT
        return [offset, offset, type]
      })
      const ids = (...types: number[]) =>
        records.filter((_, i) => types.includes(acks[i]?.[2] ?? 0)).map(idOf)
      const code = await consumer.acknowledge(acks).catch(() => -1)
      if (code !== INVALID_RECORD_STATE) for (const id of ids(ACCEPT)) seen.accepted.add(id)
      if (code === 0) for (const id of ids(ACCEPT, REJECT)) seen.confirmed.set(id, cluster.nowMs)
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
      consumer.epoch = 0
      await cluster.sleep(100)
    }
  }
}

const SEEDS = Array.from({ length: Number(process.env['SHARE_SEEDS'] ?? 1) }, (_, i) => i + 1)

test.for(SEEDS)(
  'Every record is accepted or dead-lettered through kills, seed %i',
  { timeout: 120_000 },
  (seed) =>
    SimCluster.run(
      { seed, settings: { 'log.retention.check.interval.ms': '1000' } },
      async (cluster) => {
        const { client, prng } = cluster
        const topic = await client.createTopic('jobs', { partitions: 2, configs: TIERED })
        const dlq = await client.createTopic('dlq.jobs', { configs: ENABLED })
        const group = { ...EARLIEST, [DLQ]: dlq.name, 'share.record.lock.duration.ms': '15000' }
        await cluster.until(
          async () => (await configure(client, { ...group, [COPY]: 'true' })) === 0,
        )
        await subscribe(cluster, topic)
        const produce = async (bytes: number) => {
          for (const at of [0, 1])
            await client.produce(topic, values(20, String(at).repeat(bytes)), at)
        }
        for (let round = 0; round < 6; round++) await produce(1000).then(() => cluster.sleep(2000))
        const leaders = () => cluster.running.flatMap(({ broker }) => [...broker.partitions.open()])
        await cluster.until(() =>
          leaders().every(({ topic, log }) => topic !== 'jobs' || log.localStart > 0),
        )
        const seen = {
          isDone: false,
          accepted: new Set<string>(),
          confirmed: new Map<string, number>(),
          again: [],
        }
        const workers = [0, 1, 0, 1].map((partition, id) => {
          const consumer = new ShareConsumer(
            cluster.newClient(`w${id}`),
            `w${id}`,
            topic,
            partition,
          )
          return work(cluster, consumer, () => client.leaderOf(topic, partition), seen)
        })
        for (let round = 0; round < 6; round++) {
          await produce(1)
          await cluster.sleep(prng.below(2000))
          const victim = cluster.machine(
            await client.leaderOf(round % 3 === 2 ? dlq : topic, round % 3 === 1 ? 1 : 0),
          )
          if (prng.chance(0.5)) victim.kill()
          else victim.powerCut()
          await cluster.sleep(prng.below(4000))
          await victim.start()
        }
        const all = new Map<string, string>()
        for (const at of [0, 1]) {
          for (const { offset, value } of await client.readAll(topic, at))
            all.set(`${at}/${offset}`, value)
        }
        const total = (name: string) =>
          cluster.running.reduce((sum, one) => sum + one.telemetry.metric(name), 0)
        let letters = new Map<string, string | undefined>()
        const isLeft = (id: string) => !seen.accepted.has(id) && !letters.has(id)
        await cluster.until(async () => {
          await cluster.sleep(10_000)
          const found = await client.retry(() => lettersIn(client, dlq))
          letters = new Map(
            found.map((one) => [`${one['__dlq.errors.partition']}/${one[OFFSET]}`, one['value']]),
          )
          return ![...all.keys()].some(isLeft) && total('stratalog_share_lag') === 0
        }, 400_000)
        seen.isDone = true
        await Promise.all(workers)
        expect(seen.again).toEqual([])
        expect([...letters].filter(([id, value]) => all.get(id) !== value)).toEqual([])
        expect(Math.min(letters.size * 7, seen.confirmed.size * 2)).toBeGreaterThan(all.size)
      },
    ),
)
