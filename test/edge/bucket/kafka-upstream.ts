// A read-only test upstream that uses the Kafka protocol. It records its reads, and reports a
// closed connection as an unavailable broker.
import { must } from '../../../src/base/assert.ts'
import { KafkaError, OperatingError } from '../../../src/base/errors.ts'
import type { Upstream } from '../../../src/ports/upstream.ts'
import * as header from '../../../src/record/header.ts'
import type { Client } from '../../broker/fixture.ts'
import { fetch, listOffset, type TopicRef } from '../../broker/requests.ts'

/** An upstream for one topic that records the offsets read. */
export interface KafkaUpstream extends Upstream {
  readonly readFrom: number[]
}

/** Creates an upstream that reads `topic` through `client`. */
export function kafkaUpstream(client: Client, topic: TopicRef): KafkaUpstream {
  const readFrom: number[] = []
  const asked = async <T>(work: () => Promise<T>): Promise<T> => {
    if (client.isClosed) throw new OperatingError('retry', 'No broker answers')
    return work()
  }
  const refuse = (): Promise<never> => asked(() => Promise.reject(new Error('Not for this test')))
  const info = { id: topic.topicId, name: topic.name, partitions: 2, settings: {} }
  const at = async (time: number): Promise<number> => (await listOffset(client, topic, time)).offset
  const bounds = async (): Promise<{ start: number; end: number }> => ({
    start: await at(-2),
    end: await at(-1),
  })
  return {
    readFrom,
    topics: () => asked(async () => [info]),
    topic: (name) => asked(async () => (name === topic.name ? info : null)),
    createTopic: refuse,
    autoCreateTopic: refuse,
    deleteTopic: refuse,
    append: refuse,
    groupOffsets: refuse,
    commitOffsets: refuse,
    bounds: () => asked(bounds),
    offsetAt: (_, timestampMs) =>
      asked(async () => {
        const found = await at(timestampMs)
        return found < 0 ? at(-1) : found
      }),
    read: (_, { from, bytesMax, waitMs }) =>
      asked(async () => {
        readFrom.push(from)
        const limits = { maxBytes: bytesMax, partitionMaxBytes: bytesMax, maxWaitMs: waitMs }
        const { records, errorCode } = await fetch(client, topic, from, limits)
        if (errorCode !== 0) throw new KafkaError(errorCode, 'The broker refuses to read')
        const bytes = must(records, 'records')
        let nextOffset = from
        for (let i = 0; i < bytes.length; i += header.batchLength(bytes, i)) {
          nextOffset = header.nextOffset(bytes, i)
        }
        const parts = bytes.length === 0 ? [] : [bytes]
        return { ...(await bounds()), parts, nextOffset, release: () => undefined }
      }),
  }
}
