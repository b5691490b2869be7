// Pipelined batches of an idempotent producer around a retriable error.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { encodeBatch } from '../simulator/records.ts'
import { scenario, type Scenario } from './scenario.ts'

const { KAFKA_STORAGE_ERROR, NOT_ENOUGH_REPLICAS, OUT_OF_ORDER_SEQUENCE_NUMBER } = ErrorCode

async function send(it: Scenario, broker: number, ...sequences: number[]): Promise<number[]> {
  const codes = sequences.map((baseSequence) => {
    const producer = { producerId: 9, producerEpoch: 0, baseSequence }
    const records = [{ key: 'k', value: `v${baseSequence}` }]
    return it.codeOfProduce(broker, encodeBatch(records, 1000, producer))
  })
  return Promise.all(codes)
}

test(
  'The batches behind a rejected one stay retriable, and a lasting gap is then reported',
  scenario({}, async (it, cluster) => {
    expect(await send(it, 1, 0, 2)).toEqual([0, OUT_OF_ORDER_SEQUENCE_NUMBER])
    for (const id of [2, 3]) cluster.machine(id).kill()
    await cluster.sleep(600)
    expect(await send(it, 1, 1)).toEqual([NOT_ENOUGH_REPLICAS])
    await Promise.all([2, 3].map((id) => cluster.machine(id).start()))
    await it.caughtUp(2)
    await cluster.sleep(1000)
    expect(await send(it, 1, 2, 3, 4, 5, 6)).toEqual(Array(5).fill(NOT_ENOUGH_REPLICAS))
    expect(await send(it, 1, 2)).toEqual([OUT_OF_ORDER_SEQUENCE_NUMBER])
    expect(await send(it, 1, 1, 2)).toEqual([0, 0])
    expect(await it.values()).toEqual(['v0', 'v1', 'v2'])
  }),
)

test(
  'The batch behind one that was appended and then truncated stays retriable',
  scenario({}, async (it, cluster) => {
    cluster.client.requestTimeoutMs = 60_000
    await send(it, 1, 0)
    cluster.isolate([1])
    expect(await send(it, 1, 1)).not.toEqual([0])
    await cluster.until(() => it.metadata.leader > 1)
    await it.produce('other')
    cluster.heal()
    await it.caughtUp(1)
    await it.moveTo([1])
    expect(await send(it, 1, 2)).toEqual([NOT_ENOUGH_REPLICAS])
  }),
)

test.each([[[1, 2, 3]], [[1]]])(
  'A new leader of replicas %j waits for the batch that failed on its predecessor',
  (replicas) =>
    scenario({ replicas }, async (it) => {
      await send(it, 1, 0)
      await it.moveTo([2])
      expect(await send(it, 2, 2, 1, 3, 2, 3)).toEqual([
        NOT_ENOUGH_REPLICAS,
        0,
        NOT_ENOUGH_REPLICAS,
        0,
        0,
      ])
    })(),
)

test(
  'A new leader waits a few seconds for the first batch of an unknown producer',
  scenario({}, async (it, cluster) => {
    await it.moveTo([2])
    expect(await send(it, 2, 1)).toEqual([NOT_ENOUGH_REPLICAS])
    await cluster.sleep(4000)
    expect(await send(it, 2, 1)).toEqual([0])
  }),
)

test(
  'A broker that restarts alone reports a gap at once',
  scenario({ brokers: 1, replicas: [1] }, async (it, cluster) => {
    await send(it, 1, 0)
    cluster.machine(1).kill()
    await cluster.machine(1).start()
    await it.produce('other')
    expect(await send(it, 1, 2)).toEqual([OUT_OF_ORDER_SEQUENCE_NUMBER])
  }),
)

// A producer whose state has expired is unknown too, and continues at a later sequence.
test.each([0, 7])(
  'An unknown producer cannot overtake its batch %i that a full disk rejected',
  (first) =>
    scenario({ brokers: 1, replicas: [1] }, async (it, cluster) => {
      await it.produce('other')
      const free = cluster.machine(1).disk.faults.fill('')
      await it.codeOfProduce(1, ['delayed'])
      expect(await send(it, 1, first)).toEqual([KAFKA_STORAGE_ERROR])
      free()
      await cluster.sleep(1500)
      expect(await send(it, 1, first + 1, first + 2)).toEqual(Array(2).fill(NOT_ENOUGH_REPLICAS))
      expect(await send(it, 1, first, first + 1, first + 2)).toEqual([0, 0, 0])
    })(),
)
