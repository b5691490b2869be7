// Group offsets in transactions, through Kafka's protocol on simulated clusters with failovers.
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { OFFSETS_TOPIC } from '../../../src/cluster/topic-name.ts'
import type { PartitionLog } from '../../../src/log/partition/partition-log.ts'
import { GroupPartition } from '../../../src/services/groups/core/partition.ts'
import { decodeRecord } from '../../../src/services/groups/core/records.ts'
import { newestSnapshot } from '../../../src/tier/bucket/snapshot.ts'
import { Api } from '../../broker/requests.ts'
import { errorOf, RETRIABLE, succeeded } from '../../simulator/client.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { TOOLS } from '../../simulator/records.ts'
import { atCoordinator, commit } from '../groups/sim-groups.ts'
import { world, type Producer } from './producer.ts'

const E = ErrorCode
const groupId = 'g'
const UNSTABLE = 'unstable'
const settings = {
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '3',
}

/** Sends TxnOffsetCommit for the partitions of `orders` until its codes are final. */
function send(c: SimCluster, from: Producer, offset: number, version: number, indexes = [0]) {
  const partitions = indexes.map((partitionIndex) => ({ partitionIndex, committedOffset: offset }))
  const body = { ...from.session, groupId, topics: [{ name: 'orders', partitions }] }
  return atCoordinator(c, groupId, async (broker) => {
    const { topics } = await from.client.call(broker, Api.txnOffsetCommit, version, body)
    const codes = must(topics[0], 'A response covers its request').partitions.map(
      ({ errorCode }) => errorCode,
    )
    if (RETRIABLE.has(codes[0] ?? 0)) throw errorOf({ errorCode: codes[0] ?? 0 })
    return codes
  })
}

async function addGroup(c: SimCluster, from: Producer): Promise<void> {
  await atCoordinator(c, groupId, () => Promise.resolve())
  const body = { ...from.session, groupId }
  succeeded(await from.ask((to) => from.client.call(to, Api.addOffsetsToTxn, 3, body)))
}

/** Adds an offset to the producer's transaction, as a client of its version does. */
async function stage(c: SimCluster, from: Producer, offset: number): Promise<void> {
  if (from.version === 1) await addGroup(c, from)
  expect(await send(c, from, offset, from.version === 1 ? 3 : 5)).toEqual([0])
}

async function fetchAt(c: SimCluster, broker: number, requireStable: boolean): Promise<unknown> {
  const body = { groupId, topics: [{ name: 'orders', partitionIndexes: [0] }], requireStable }
  const { topics } = succeeded(await c.client.call(broker, Api.offsetFetch, 7, body))
  const found = topics[0]?.partitions[0]
  return found?.errorCode === E.UNSTABLE_OFFSET_COMMIT ? UNSTABLE : found?.committedOffset
}

const fetch = (c: SimCluster, requireStable = true): Promise<unknown> =>
  atCoordinator(c, groupId, (broker) => fetchAt(c, broker, requireStable))

async function stable(c: SimCluster): Promise<unknown> {
  await c.until(async () => (await fetch(c)) !== UNSTABLE)
  return fetch(c)
}

const coordinatorOf = (c: SimCluster): Promise<number> =>
  atCoordinator(c, groupId, (broker) => Promise.resolve(broker))

async function failOver(c: SimCluster): Promise<void> {
  const machine = c.machine(await coordinatorOf(c))
  machine.kill()
  await fetch(c)
  await machine.start()
}

/** The offsets of the groups' partition at its leader. */
async function boundsOf(c: SimCluster) {
  const { partitions } = c.machine(await coordinatorOf(c)).broker
  return must(partitions.byName(OFFSETS_TOPIC)?.leaders[0], 'The coordinator leads').offsets
}

test(
  'version 6 names topics by id, and an unknown group by its own error',
  world({ settings }, async (it, c) => {
    const producer = await it.producer(2)
    await stage(c, producer, 1)
    const broker = await coordinatorOf(c)
    const { id } = must(c.machine(broker).broker.member.image().topicByName('orders'), 'A topic')
    const codeOf = async (version: number, topicId: string, more = {}): Promise<unknown> => {
      const partitions = [{ partitionIndex: 0, committedOffset: 7 }]
      const topics = [{ name: 'orders', topicId, partitions }]
      const body = { ...producer.session, groupId, topics, ...more }
      const response = await producer.client.call(broker, Api.txnOffsetCommit, version, body)
      return response.topics[0]?.partitions[0]?.errorCode
    }
    const stranger = { groupId: 'other', generationIdOrMemberEpoch: 3 }
    expect(await codeOf(6, id, stranger)).toBe(E.GROUP_ID_NOT_FOUND)
    expect(await codeOf(5, id, stranger)).toBe(E.ILLEGAL_GENERATION)
    expect(await codeOf(6, id.replace(/\w/g, '1'))).toBe(E.UNKNOWN_TOPIC_ID)
    expect(await codeOf(6, id)).toBe(0)
    expect(await producer.end(true)).toBe(0)
    expect(await stable(c)).toBe(7)
  }),
)

describe.each([1, 2])('Transaction version %i', (version) => {
  test(
    'a marker settles its own offsets and not those of the next transaction [T15]',
    world({ settings }, async (it, c) => {
      const producer = await it.producer(version)
      let expected = -1
      for (let offset = 1; offset <= 9; offset++) {
        await stage(c, producer, offset)
        if (offset % 4 === 0) await failOver(c)
        expect([await fetch(c, false), await fetch(c)]).toEqual([expected, UNSTABLE])
        const commits = offset % 3 !== 0
        expect(await producer.end(commits)).toBe(0)
        if (commits) expected = offset
      }
      expect(await stable(c)).toBe(8)
    }),
  )

  test(
    'offsets become stable although their producer never returns [O6]',
    world({ settings }, async (it, c) => {
      await commit(c, groupId, 5)
      const producer = await it.producer(version, 'app', 10_000)
      await stage(c, producer, 9)
      const sinceMs = c.nowMs
      await failOver(c)
      expect(await fetch(c)).toBe(UNSTABLE)
      expect(await stable(c)).toBe(5)
      expect(c.nowMs - sinceMs).toBeLessThan(12_000)
      expect(await send(c, producer, 10, version === 1 ? 3 : 5)).toEqual([E.INVALID_PRODUCER_EPOCH])
      const { lastStable, highWatermark } = await boundsOf(c)
      expect([await fetch(c), lastStable]).toEqual([5, highWatermark])
    }),
  )
})

test(
  'every version commits without a member id, and refuses offsets outside a transaction',
  world({ settings, brokers: 1 }, async (it, c) => {
    const producer = await it.producer(1)
    for (const version of [0, 1, 2, 3, 4]) {
      const refusal = version < 4 ? E.INVALID_TXN_STATE : E.TRANSACTION_ABORTABLE
      expect(await send(c, producer, 99, version)).toEqual([refusal])
      await addGroup(c, producer)
      const codes = await send(c, producer, version, version, [0, 7])
      expect(codes).toEqual([0, E.UNKNOWN_TOPIC_OR_PARTITION])
      await producer.end(true)
      expect(await stable(c)).toBe(version)
    }
    const stranger = Object.assign(producer.ghost(), { producerId: producer.producerId + 1 })
    expect(await send(c, stranger, 99, 5)).toEqual([E.INVALID_PRODUCER_ID_MAPPING])
  }),
)

test(
  'a deposed coordinator refuses a fetch that requires stable offsets',
  world({ settings }, async (_, c) => {
    await commit(c, groupId, 5)
    const first = await coordinatorOf(c)
    c.isolate([first])
    await expect(fetchAt(c, first, true)).rejects.toMatchObject({ code: E.NOT_COORDINATOR })
    await commit(c, groupId, 6)
    await expect(fetchAt(c, first, true)).rejects.toMatchObject({ code: E.NOT_COORDINATOR })
  }),
)

test(
  'a marker from an earlier epoch or coordinator settles no offset [T12]',
  world({ settings }, async (it, c) => {
    const producer = await it.producer(2)
    await stage(c, producer, 1)
    await producer.end(true)
    await stage(c, producer, 2)
    const broker = await coordinatorOf(c)
    const topics = [{ name: OFFSETS_TOPIC, partitionIndexes: [0] }]
    const write = async (coordinatorEpoch: number, producerEpoch: number): Promise<unknown> => {
      const marker = { ...producer.session, producerEpoch, coordinatorEpoch, topics }
      const body = { markers: [{ ...marker, transactionResult: false }] }
      const { markers } = await c.client.call(broker, Api.writeTxnMarkers, 1, body)
      return markers[0]?.topics[0]?.partitions[0]?.errorCode
    }
    expect(await write(99, 0)).toBe(E.INVALID_PRODUCER_EPOCH)
    expect(await write(-1, 1)).toBe(E.TRANSACTION_COORDINATOR_FENCED)
    expect([await fetch(c, false), await fetch(c)]).toEqual([1, UNSTABLE])
  }),
)

test.each([true, false])(
  'a rewrite and a failover keep an open transaction: commit %s',
  (commits) =>
    world({ settings }, async (it, c) => {
      await c.client.createTopic('wide', { partitions: 1 })
      await commit(c, groupId, 5)
      const producer = await it.producer(2)
      await stage(c, producer, 9)
      // Enough superseded records for a rewrite after the next load.
      const partitions = Array.from({ length: 11_000 }, () => ({ partitionIndex: 0 }))
      const body = { groupId: 'other', topics: [{ name: 'wide', partitions }] }
      await c.client.call(await coordinatorOf(c), Api.offsetCommit, 8, body)
      await failOver(c)
      await c.sleep(3000)
      expect(await boundsOf(c)).toMatchObject({ logStart: 0, lastStable: 1 })
      await producer.end(commits)
      await c.until(async () => (await boundsOf(c)).logStart > 11_000)
      await failOver(c)
      const { lastStable, highWatermark } = await boundsOf(c)
      expect([await fetch(c), lastStable]).toEqual([commits ? 9 : 5, highWatermark])
    })(),
)

test(
  'offsets without a producer are refused although verification is off',
  world(
    { brokers: 1, settings: { ...settings, 'transaction.partition.verification.enable': 'false' } },
    async (it, c) => {
      const producer = await it.producer(1)
      for (const ids of [{ producerId: -1 }, { producerEpoch: -1 }]) {
        const nobody = Object.assign(producer.ghost(), ids)
        expect(await send(c, nobody, 9, 3)).not.toEqual([0])
      }
      expect(await fetch(c)).toBe(-1)
    },
  ),
)

const COMPACTING = {
  ...settings,
  'offsets.topic.segment.bytes': '600',
  'log.cleaner.backoff.ms': '200',
  'log.cleaner.min.cleanable.ratio': '0',
  'log.cleaner.delete.retention.ms': '300',
}

/** The number of batches in the groups' partition at its leader. */
async function batchesOf(c: SimCluster): Promise<number> {
  const { partitions } = c.machine(await coordinatorOf(c)).broker
  const { log } = must(partitions.byName(OFFSETS_TOPIC)?.leaders[0], 'The coordinator leads')
  return (log as PartitionLog).segments.reduce(
    (sum, { sealed }) => sum + (sealed?.footer.batchCount ?? 0),
    0,
  )
}

test(
  'a compacted log replays to the same offsets, also if its segments end in empty batches',
  world({ settings: COMPACTING }, async (it, c) => {
    const [first, second] = [await it.producer(1, 'first'), await it.producer(2, 'second')]
    const expectAfterCompaction = async (offset: number, stableOffset: unknown = offset) => {
      for (let i = 0; i < 20; i++) await Promise.all([commit(c, 'other', i), c.sleep(100)])
      await failOver(c)
      expect([await fetch(c, false), await fetch(c)]).toEqual([offset, stableOffset])
    }
    for (let offset = 1; offset <= 20; offset++) {
      await stage(c, second, offset)
      await second.end(offset <= 10)
    }
    await expectAfterCompaction(10)
    expect(await batchesOf(c)).toBeLessThan(20)
    // The later record wins, although its marker comes first.
    await stage(c, first, 21)
    await stage(c, second, 22)
    await second.end(true)
    await expectAfterCompaction(22, UNSTABLE)
    await first.end(true)
    await expectAfterCompaction(22)
    await stage(c, first, 23)
    await commit(c, groupId, 24)
    await first.end(true)
    await stage(c, first, 25)
    await first.end(false)
    await expectAfterCompaction(24)
    expect(await batchesOf(c)).toBeLessThan(20)
  }),
)

test(
  'a bucket snapshot has the offsets of committed transactions only',
  world(
    { brokers: 1, settings: { ...settings, 'tier.snapshot.interval.ms': '500' } },
    async (it, c) => {
      const saved = async (): Promise<unknown[]> => {
        await c.sleep(2000)
        const snapshot = await newestSnapshot(c.bucket.connect(), TOOLS.crypto, () => undefined)
        return must(snapshot, 'There is a snapshot').groups.flatMap(({ key, value }) => {
          const record = decodeRecord(key, value)
          return record?.kind === 'offset' ? [record.committed?.offset] : []
        })
      }
      const producer = await it.producer(2)
      await stage(c, producer, 1)
      expect(await saved()).toEqual([])
      await producer.end(true)
      await stage(c, producer, 2)
      expect(await saved()).toEqual([1])
      await producer.end(false)
      expect(await saved()).toEqual([1])
    },
  ),
)

test(
  'The abort of a hanging transaction spares an offset that is queued during the question',
  world(
    { brokers: 1, settings: { ...settings, 'transaction.partition.verification.enable': 'false' } },
    async (it, c) => {
      const producer = await it.producer(1)
      const { coordinator } = await c.machine(1).broker.transactions.service()
      const census = coordinator.census.bind(coordinator)
      const { promise: queued, resolve } = Promise.withResolvers<undefined>()
      let isAsked = false
      coordinator.census = (branches, confirms) =>
        census(branches, confirms).finally(() => ((isAsked ||= confirms) ? queued : null))
      expect(await send(c, producer, 1, 3)).toEqual([0])
      await c.until(() => isAsked)
      // A commit refreshes its group in the turn in which it queues the offset.
      const spy = vi.spyOn(GroupPartition.prototype, 'refresh')
      onTestFinished(() => spy.mockRestore())
      spy.mockImplementationOnce(() => resolve(undefined))
      await stage(c, producer, 2)
      await c.sleep(100)
      expect(await producer.end(true)).toBe(0)
      expect(await stable(c)).toBe(2)
    },
  ),
)
