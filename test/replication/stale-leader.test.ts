// A consumer that has read from a new leader can return to the old one through stale metadata.
// The old leader must not make it reset its position.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError } from '../../src/base/errors.ts'
import { Api } from '../broker/requests.ts'
import { scenario, type Scenario } from './scenario.ts'

/** Each asks broker 1 about a position beyond its log, and returns whether a consumer resets. */
const RESETS: Readonly<Record<string, (it: Scenario) => Promise<boolean>>> = {
  Fetch: async ({ cluster, topic }) =>
    (await cluster.client.fetchFrom(1, topic, 2)).errorCode === ErrorCode.OFFSET_OUT_OF_RANGE,
  OffsetForLeaderEpoch: async ({ cluster, topic }) => {
    const partitions = [{ partition: 0, currentLeaderEpoch: 0, leaderEpoch: 1 }]
    const topics = [{ topic: topic.name, partitions }]
    const response = await cluster.client.call(1, Api.offsetForLeaderEpoch, 4, { topics })
    return response.topics[0]?.partitions[0]?.errorCode === 0
  },
  'An HTTP read': async ({ cluster, topic }) => {
    const { upstream } = cluster.machine(1).broker
    const request = { from: 2, bytesMax: 1000, waitMs: 0 }
    const reading = upstream.read({ topic: topic.name, partition: 0 }, request)
    const result = await reading.catch((error: unknown) => error)
    return result instanceof KafkaError && result.code === ErrorCode.OFFSET_OUT_OF_RANGE
  },
}

test.each(Object.entries(RESETS))('%s resets a position only on the current leader', (_, resets) =>
  scenario({}, async (it, cluster) => {
    await it.produce('a')
    expect(await resets(it)).toBe(true)
    cluster.isolate([1])
    await cluster.until(() => it.metadata.leader > 1)
    await it.produce('b')
    expect(it.replica(1)?.leader?.isOpen).toBe(true)
    expect(await resets(it)).toBe(false)
  })(),
)
