// Transactions through Kafka's protocol, on simulated clusters without faults.
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { STATE_LIMITS } from '../../../src/services/transactions/broker/coordinator.ts'
import { Api, produceBody } from '../../broker/requests.ts'
import { encodeBatch } from '../../simulator/records.ts'
import { Producer, world, type TransactionFixture } from './producer.ts'

const { INVALID_PRODUCER_EPOCH, INVALID_PRODUCER_ID_MAPPING, INVALID_TXN_STATE } = ErrorCode
const { PRODUCER_FENCED, TRANSACTION_ABORTABLE } = ErrorCode
const ALL = [0, 1, 2]
const ALONE = { brokers: 1 }

describe.each([
  { version: 1, epochMax: STATE_LIMITS.epochMax },
  { version: 2, epochMax: STATE_LIMITS.epochMax },
  { version: 1, epochMax: 0 },
  { version: 2, epochMax: 0 },
])('In version $version with epochs up to $epochMax [T3]', ({ version, epochMax }) => {
  const usual = { ...STATE_LIMITS }
  beforeAll(() => void Object.assign(STATE_LIMITS, { epochMax }))
  afterAll(() => void Object.assign(STATE_LIMITS, usual))
  const stale = epochMax === 0 ? INVALID_PRODUCER_ID_MAPPING : PRODUCER_FENCED

  test(
    'readers see each commit in all partitions, and nothing else [T13]',
    world({}, async (it) => {
      const producer = await it.producer(version)
      const { producerId } = producer
      for (const [value, commit] of Object.entries({ a: true, b: false, c: true })) {
        await producer.send(it.topic, value, ALL)
        expect((await it.read(1)).lag).toBe(1)
        expect(await producer.end(commit)).toBe(0)
      }
      for (const partition of ALL) expect(await it.committed(partition)).toEqual(['a', 'c'])
      const bumps = version === 2 ? 3 : 0
      expect(producer.producerEpoch).toBe(epochMax === 0 ? 0 : bumps)
      expect(producer.producerId !== producerId).toBe(epochMax === 0 && bumps > 0)
    }),
  )

  test(
    'a new instance aborts the open transaction and fences the old one [T1]',
    world(ALONE, async (it) => {
      const old = await it.producer(version)
      await old.send(it.topic, 'old')
      const next = await it.producer(version)
      expect(await it.read()).toEqual({ values: [], lag: 0 })
      expect(await old.end(true)).toBe(stale)
      expect(await old.end(false)).toBe(stale)
      expect(await old.add(it.topic)).toBe(stale)
      expect(await old.init()).toBe(PRODUCER_FENCED)
      expect(await old.produce(it.topic, 'late', 1)).toBe(
        epochMax === 0 ? INVALID_PRODUCER_ID_MAPPING : INVALID_PRODUCER_EPOCH,
      )
      await next.send(it.topic, 'new', [0, 1])
      await next.end(true)
      expect([await it.committed(0), await it.committed(1)]).toEqual([['new'], ['new']])
    }),
  )

  test(
    'a repeated EndTxn succeeds, and the opposite one fails [T8] [T9]',
    world(ALONE, async (it) => {
      const producer = await it.producer(version)
      for (const commit of [true, false]) {
        await producer.send(it.topic, String(commit))
        const [early, late, opposite] = [producer.ghost(), producer.ghost(), producer.ghost()]
        expect(await Promise.all([producer.end(commit), early.end(commit)])).toEqual([0, 0])
        await producer.settled()
        expect(await late.end(commit)).toBe(0)
        expect([early.session, late.session]).toEqual([producer.session, producer.session])
        expect(await opposite.end(!commit)).toBe(INVALID_TXN_STATE)
      }
      expect(await it.committed()).toEqual(['true'])
    }),
  )

  test(
    'a transaction is aborted at its timeout, and a late commit fails [T14]',
    world(ALONE, async (it, cluster) => {
      const producer = await it.producer(version, 'app', 3000)
      await producer.send(it.topic, 'late')
      await cluster.sleep(2900)
      expect((await it.read()).lag).toBe(1)
      await cluster.sleep(200)
      expect(await it.read()).toEqual({ values: [], lag: 0 })
      expect(await producer.produce(it.topic, 'later')).not.toBe(0)
      expect(await producer.end(true)).toBe(version === 2 ? INVALID_TXN_STATE : stale)
      // Only version 2 can tell the producer its next epoch (KAFKA-20090).
      expect(await producer.end(false)).toBe(version === 2 ? 0 : stale)
      if (version === 1) return
      await producer.send(it.topic, 'next')
      await producer.end(true)
      expect(await it.committed()).toEqual(['next'])
    }),
  )

  test(
    'a producer that asks for a new epoch gets the same one for a retry, even after a restart',
    world(ALONE, async (it, cluster) => {
      const producer = await it.producer(version)
      await producer.send(it.topic, 'dropped')
      const retry = producer.ghost()
      expect(await producer.init()).toBe(0)
      expect(producer.session).not.toEqual(retry.session)
      cluster.machine(1).kill()
      await cluster.startAll()
      expect(await retry.init()).toBe(0)
      expect(retry.session).toEqual(producer.session)
      // The aborted batch had the same sequence.
      await producer.send(it.topic, 'kept')
      await producer.end(true)
      expect(await it.committed()).toEqual(['kept'])
    }),
  )

  test(
    'a saved producer id and epoch commit without InitProducerId, as in Flink',
    world(ALONE, async (it) => {
      const producer = await it.producer(version)
      expect(await producer.ghost().end(true, 3)).toBe(INVALID_TXN_STATE)
      await producer.send(it.topic, 'committed')
      const saved = producer.ghost()
      await producer.end(true)
      expect(await saved.end(true, 3)).toBe(0)
      await producer.send(it.topic, 'open')
      expect(await producer.ghost().end(true, 3)).toBe(0)
      expect(await it.committed()).toEqual(['committed', 'open'])
    }),
  )
})

test(
  'In version 2, late requests of a transaction do not touch the next one [T17]',
  world(ALONE, async (it) => {
    const producer = await it.producer(2)
    await producer.send(it.topic, 'first')
    const late = producer.ghost()
    await producer.end(true)
    await producer.send(it.topic, 'second')
    expect(await late.end(true)).toBe(PRODUCER_FENCED)
    expect(await late.add(it.topic, [1])).toBe(PRODUCER_FENCED)
    expect(await late.produce(it.topic, 'late')).toBe(INVALID_PRODUCER_EPOCH)
    await producer.end(false)
    expect(await it.committed()).toEqual(['first'])
  }),
)

test(
  'An empty transaction can be aborted right after a commit, but never committed [T9]',
  world({}, async (it) => {
    const producer = await it.producer(2)
    expect(await producer.end(true)).toBe(INVALID_TXN_STATE)
    expect(await producer.end(false)).toBe(0)
    await producer.send(it.topic, 'a', ALL)
    expect([await producer.end(true), await producer.end(false)]).toEqual([0, 0])
    expect(await producer.end(true)).toBe(INVALID_TXN_STATE)
    expect(producer.producerEpoch).toBe(3)
    expect(await it.committed()).toEqual(['a'])
  }),
)

test(
  'InitProducerId validates its fields, and older versions get the older error [T2] [T4]',
  world(ALONE, async (it, cluster) => {
    const old = await it.producer(1)
    for (const timeoutMs of [900_001, 0, -1]) {
      expect(await old.init(timeoutMs)).toBe(ErrorCode.INVALID_TRANSACTION_TIMEOUT)
    }
    expect(await new Producer(cluster, '', 1).init()).toBe(ErrorCode.INVALID_REQUEST)
    await it.producer(1)
    const addOffsets = async (version: number): Promise<number> =>
      (await old.ask((to) => old.client.call(to, Api.addOffsetsToTxn, version, body))).errorCode
    const body = { ...old.session, groupId: 'g' }
    const codeIn = (version: number, from: number): number =>
      version >= from ? PRODUCER_FENCED : INVALID_PRODUCER_EPOCH
    for (const version of [3, 4, 5]) expect(await old.init(1000, version)).toBe(codeIn(version, 4))
    for (const version of [0, 1, 2, 3]) {
      expect(await old.add(it.topic, [0], version)).toBe(codeIn(version, 2))
      expect(await old.end(true, version + 1)).toBe(codeIn(version + 1, 2))
      expect(await addOffsets(version)).toBe(codeIn(version, 2))
    }
  }),
)

test(
  'AddPartitionsToTxn adds all partitions or none, and verifies from v4 on [T5] [T6]',
  world(ALONE, async (it) => {
    const producer = await it.producer(1)
    const codes = async (partitions: number[], verifyOnly: boolean, version: number) => {
      const topics = [{ name: 'orders', partitions }]
      const body = { transactions: [{ ...producer.session, verifyOnly, topics }] }
      const response = await producer.client.call(1, Api.addPartitionsToTxn, version, body)
      const results = response.resultsByTransaction[0]?.topicResults[0]?.resultsByPartition
      return results?.map(({ partitionErrorCode }) => partitionErrorCode)
    }
    expect(await producer.add(it.topic, [0, 7])).toBe(ErrorCode.OPERATION_NOT_ATTEMPTED)
    expect(await codes([0, 7], false, 4)).toEqual([55, 3])
    expect((await producer.describe()).transactionState).toBe('Empty')
    expect(await codes([0], false, 5)).toEqual([0])
    expect(await codes([0, 1], true, 5)).toEqual([0, TRANSACTION_ABORTABLE])
    expect(await producer.describe()).toMatchObject({
      transactionState: 'Ongoing',
      transactionTimeoutMs: 60_000,
      topics: [{ topic: 'orders', partitions: [0] }],
    })
  }),
)

test(
  'A partition takes only the batches of an open transaction that has added it [T7] [T10]',
  world({}, async (it) => {
    const producer = await it.producer(1)
    expect(await producer.produce(it.topic, 'early')).toBe(INVALID_TXN_STATE)
    await producer.send(it.topic, 'a')
    expect(await producer.produce(it.topic, 'stray', 1, 10)).toBe(INVALID_TXN_STATE)
    expect(await producer.produce(it.topic, 'stray', 1, 11)).toBe(TRANSACTION_ABORTABLE)
    // Without a transactional id, no right on it has been checked.
    for (const isTransactional of [true, false]) {
      const batch = producer.batch(it.topic, 'unnamed', 0, isTransactional)
      expect((await producer.client.produceTo(1, it.topic, batch)).errorCode).toBe(
        INVALID_TXN_STATE,
      )
    }
    await producer.end(true)
    await producer.settled()
    expect(await producer.produce(it.topic, 'late')).toBe(INVALID_TXN_STATE)
    expect([await it.read(0), await it.read(1)]).toEqual([
      { values: ['a'], lag: 0 },
      { values: [], lag: 0 },
    ])
  }),
)

/** Counts the calls that reach the coordinator of the lone broker. */
async function countInquiries({ cluster }: TransactionFixture): Promise<{ count: number }> {
  const { coordinator } = await cluster.machine(1).broker.transactions.service()
  const inquire = coordinator.inquire.bind(coordinator)
  const calls = { count: 0 }
  coordinator.inquire = (inquiry) => (calls.count++, inquire(inquiry))
  return calls
}

test(
  'One call verifies the pipelined requests, or adds the partitions of one request',
  world(ALONE, async (it) => {
    const [older, newer] = [await it.producer(1, 'older'), await it.producer(2, 'newer')]
    // A lone broker opens a partition on first use.
    for (const partition of ALL) await it.read(partition)
    const calls = await countInquiries(it)
    await older.send(it.topic, 'a', ALL)
    await older.send(it.topic, 'b', ALL)
    expect(calls.count).toBe(1)
    const body = { ...produceBody(it.topic, null), transactionalId: 'newer' }
    const topic = must(body.topicData[0], 'The body has a topic')
    topic.partitionData = ALL.map((index) => ({ index, records: newer.batch(it.topic, 'c') }))
    const { responses } = await newer.client.call(1, Api.produce, 13, body)
    expect(responses[0]?.partitionResponses.map(({ errorCode }) => errorCode)).toEqual([0, 0, 0])
    expect(calls.count).toBe(2)
  }),
)

test(
  'ListTransactions filters by state, producer id, duration and pattern',
  world(ALONE, async (it, cluster) => {
    const [idle, open] = [await it.producer(2, 'app-1'), await it.producer(2, 'app-2')]
    await open.send(it.topic, 'a')
    await cluster.sleep(1000)
    const list = async (filters: object): Promise<string[]> => {
      const response = await cluster.client.call(1, Api.listTransactions, 2, filters)
      return response.transactionStates.map(({ transactionalId }) => transactionalId).sort()
    }
    expect(await list({})).toEqual(['app-1', 'app-2'])
    expect(await list({ stateFilters: ['Ongoing', 'Odd'] })).toEqual(['app-2'])
    expect(await list({ producerIdFilters: [idle.producerId] })).toEqual(['app-1'])
    expect(await list({ stateFilters: ['Ongoing'], durationFilter: 500 })).toEqual(['app-2'])
    expect(await list({ stateFilters: ['Ongoing'], durationFilter: 5000 })).toEqual([])
    expect(await list({ transactionalIdPattern: 'a.*-1' })).toEqual(['app-1'])
    expect(await list({ transactionalIdPattern: '(?i:A)\\pL+-2' })).toEqual(['app-2'])
    expect(await list({ transactionalIdPattern: 'app' })).toEqual([])
  }),
)

test(
  'WriteTxnMarkers aborts a transaction, unless its epochs are old [T12] [T13]',
  world(ALONE, async (it, { client }) => {
    const producer = await it.producer(2)
    await producer.send(it.topic, 'a')
    await producer.end(true)
    await producer.send(it.topic, 'b')
    const { producerId } = producer
    const abort = async (producerEpoch: number, coordinatorEpoch: number, version = 0) => {
      const topics = [{ name: 'orders', partitionIndexes: [0] }]
      const marker = { producerId, producerEpoch, coordinatorEpoch, transactionVersion: version }
      const body = { markers: [{ ...marker, transactionResult: false, topics }] }
      const { markers } = await client.call(1, Api.writeTxnMarkers, 2, body)
      return markers[0]?.topics[0]?.partitions[0]?.errorCode
    }
    const body = { topics: [{ name: 'orders', partitionIndexes: [0] }] }
    const { topics } = await client.call(1, Api.describeProducers, 0, body)
    const state = must(topics[0]?.partitions[0]?.activeProducers[0], 'The producer is known')
    expect(state).toMatchObject({ producerId, producerEpoch: 1, currentTxnStartOffset: 2 })
    expect(await abort(0, state.coordinatorEpoch)).toBe(INVALID_PRODUCER_EPOCH)
    expect(await abort(1, state.coordinatorEpoch, 2)).toBe(INVALID_PRODUCER_EPOCH)
    expect(await abort(1, -1)).toBe(ErrorCode.TRANSACTION_COORDINATOR_FENCED)
    expect(await abort(1, state.coordinatorEpoch)).toBe(0)
    expect(await it.read()).toEqual({ values: ['a'], lag: 0 })
  }),
)

test(
  "Any broker's own client runs a transaction over all partitions",
  world({}, async (it, cluster) => {
    for (const { id, broker } of cluster.machines) {
      const client = await broker.transactions.client()
      let session = await client.init('gateway', 10_000)
      for (const commit of [false, true]) {
        if (commit) await client.add(session, [{ topic: 'orders', partitions: ALL }])
        const options = { ...session, baseSequence: 0, transactional: true }
        const batch = encodeBatch([{ key: 'k', value: `${id} ${commit}` }], 1000, options)
        for (const partition of ALL) {
          await client.append(session, { topic: 'orders', partition }, batch)
        }
        session = await client.end(session, commit)
      }
    }
    const values = ['1 true', '2 true', '3 true']
    for (const partition of ALL) expect(await it.read(partition)).toEqual({ values, lag: 0 })
  }),
)
