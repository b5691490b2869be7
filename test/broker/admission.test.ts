// The rules that all appends share, through Produce requests and through the gateway's upstream.
import { describe, expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import type { KafkaError } from '../../src/base/errors.ts'
import type { AppendCheck } from '../../src/broker/append/admission.ts'
import { scenario, type Scenario } from '../replication/scenario.ts'
import { encodeBatch } from '../simulator/records.ts'
import { Api, produceBody } from './requests.ts'

const { INVALID_RECORD, KAFKA_STORAGE_ERROR, NOT_ENOUGH_REPLICAS } = ErrorCode
const ALONE = { brokers: 1, replicas: [1] }

/** Sends a batch to broker 1 and returns its error code. */
type Send = (it: Scenario, batch: Uint8Array) => Promise<number>

const ROUTES = {
  'a Produce request': (it, batch) => it.codeOfProduce(1, batch),
  'a Produce request for two partitions': async (it, batch) => {
    const body = produceBody(it.topic, batch)
    body.topicData[0]?.partitionData.push({ index: 1, records: null })
    const { responses } = await it.cluster.client.call(1, Api.produce, 13, body)
    return must(responses[0]?.partitionResponses[0], 'A response covers its request').errorCode
  },
  'the gateway': (it, batch) =>
    it.cluster
      .machine(1)
      .broker.upstream.append({ topic: it.topic.name, partition: 0 }, batch)
      .then(
        () => 0,
        (error: unknown) => (error as KafkaError).code,
      ),
} satisfies Record<string, Send>

const batchOf = (value: string): Uint8Array => encodeBatch([{ key: 'k', value }], 1000)

const sequenced = (baseSequence: number): Uint8Array =>
  encodeBatch([{ key: 'k', value: `v${baseSequence}` }], 1000, {
    producerId: 9,
    producerEpoch: 0,
    baseSequence,
  })

/** Adds a check that needs N ms for a value with `wait-N`, and refuses a value with `bad`. */
function addSlowCheck({ cluster }: Scenario): void {
  const textOf = (batch: Uint8Array): string => new TextDecoder().decode(batch)
  const loaded = new Set<string>()
  const missing = (batch: Uint8Array): string | undefined =>
    /wait-(\d+)/
      .exec(textOf(batch))
      ?.slice(1)
      .find((ms) => !loaded.has(ms))
  const check: AppendCheck = {
    prepare: (_, batch) => {
      const ms = missing(batch)
      return ms === undefined ? null : cluster.sleep(Number(ms)).then(() => loaded.add(ms))
    },
    refusal: (_, batch) => {
      if (missing(batch) !== undefined) return { code: ErrorCode.REQUEST_TIMED_OUT, message: null }
      return textOf(batch).includes('bad') ? { code: INVALID_RECORD, message: 'Bad' } : null
    },
  }
  must(cluster.machine(1).broker.partitions, 'The broker serves').admission.checks.push(check)
}

describe.each(Object.entries<Send>(ROUTES))('Through %s', (_, send) => {
  test(
    'pipelined batches keep their order while checks finish out of order',
    scenario(ALONE, async (it) => {
      await it.produce('first')
      addSlowCheck(it)
      const values = ['wait-500', 'a', 'wait-100', 'bad wait-200', 'b']
      const codes = await Promise.all(values.map((value) => send(it, batchOf(value))))
      expect(codes).toEqual([0, 0, 0, INVALID_RECORD, 0])
      expect(await it.values()).toEqual(['first', 'wait-500', 'a', 'wait-100', 'b'])
    }),
  )

  test(
    'an unknown producer cannot overtake its batch that a full disk rejected',
    scenario(ALONE, async (it, cluster) => {
      await it.produce('other')
      const free = cluster.machine(1).disk.faults.fill('')
      await it.codeOfProduce(1, ['delayed'])
      expect(await send(it, sequenced(0))).toBe(KAFKA_STORAGE_ERROR)
      free()
      await cluster.sleep(1500)
      expect(await send(it, sequenced(1))).toBe(NOT_ENOUGH_REPLICAS)
      expect([await send(it, sequenced(0)), await send(it, sequenced(1))]).toEqual([0, 0])
    }),
  )

  test(
    'a new leader waits for the first batch of an unknown producer',
    scenario({ replicas: [2] }, async (it) => {
      await it.produce('other')
      await it.moveTo([1])
      expect(await send(it, sequenced(1))).toBe(NOT_ENOUGH_REPLICAS)
      expect([await send(it, sequenced(0)), await send(it, sequenced(1))]).toEqual([0, 0])
    }),
  )
})

test(
  'A new leader appends the batches of the intake at once, so that none passes another',
  scenario({ replicas: [2] }, async (it, cluster) => {
    await it.produce('other')
    await it.moveTo([1])
    const { log } = cluster.machine(1).broker
    const to = { topicId: it.topic.topicId, partition: 0 }
    const batches = [sequenced(5), batchOf('later')]
    await Promise.all(batches.map((batch) => log.appendHere(to, batch, { isFromIntake: true })))
    expect(await it.values()).toEqual(['other', 'v5', 'later'])
  }),
)

test(
  'A connection that waits for a check does not delay other clients of the partition',
  scenario(ALONE, async (it, cluster) => {
    await it.produce('first')
    addSlowCheck(it)
    const waiting = it.codeOfProduce(1, batchOf('wait-500'))
    await cluster.sleep(100)
    expect(await ROUTES['the gateway'](it, batchOf('other'))).toBe(0)
    expect(await waiting).toBe(0)
    expect(await it.values()).toEqual(['first', 'other', 'wait-500'])
  }),
)
