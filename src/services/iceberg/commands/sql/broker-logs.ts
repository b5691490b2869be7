// Reads the records of a query through the brokers. A query of a bucket alone does not load this
// file, which saves it the time for Kafka's protocol.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError } from '../../../../base/errors.ts'
import { operation } from '../../../../kafka-connection/dialer.ts'
import type { Client } from '../../../../manage/client/client.ts'
import { fetchRecords } from '../../../../manage/client/records/fetcher.ts'
import {
  explainOffline,
  resolvePosition,
  type Position,
} from '../../../../manage/client/records/offsets.ts'
import { topicSettings } from '../../../../manage/client/admin/topics.ts'
import { check, leaderCode, retrying } from '../../../../manage/client/retry.ts'
import type { Place, Span, SpanQuery } from '../../../../ports/upstream.ts'
import type { RecordTools } from '../../../../record/section.ts'
import { listSpanRequest, listSpanResponse } from '../../../../wire/spans.ts'
import type { Logs, Range } from './logs.ts'

const listSpan = operation(listSpanRequest, listSpanResponse)

/** Returns null without the right to see it. */
async function settingOf(client: Client, topic: string, name: string): Promise<string | null> {
  const settings = await topicSettings(client, topic).catch((error: unknown) => {
    const code = error instanceof KafkaError && error.code
    if (code === ErrorCode.TOPIC_AUTHORIZATION_FAILED) return []
    throw error
  })
  return settings.find((one) => one.name === name)?.value ?? null
}

/** Reads through the brokers. */
export const brokerLogs = (client: Client, tools: RecordTools): Logs => ({
  async topic(name) {
    const [found] = (await client.metadata([name])).topics
    if (found === undefined || found.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) return null
    return { id: found.topicId, name, partitions: (await client.layout(name)).leaders.length }
  },
  async hasTable({ name }) {
    return /true/i.test((await settingOf(client, name, 'iceberg.enable')) ?? '')
  },
  storeError: ({ name }) => settingOf(client, name, 'tier.error'),
  async range({ name: topic }, partition) {
    const offsetOf = (position: Position): Promise<number> =>
      resolvePosition(client, { topic, partition }, position, 'committed')
    const to = await offsetOf({ kind: 'end' })
    return { partition, from: await offsetOf({ kind: 'start' }), to }
  },
  async *read({ name: topic }, ranges, times) {
    const nextOf = async ({ partition, from, to }: Range) => {
      const span = times && (await spanAt(client, { topic, partition }, { ...times, from }))
      return { partition, from: span?.from ?? from, end: Math.min(span?.to ?? to, to), to }
    }
    for (let left = ranges; left.length > 0;) {
      const spans = await Promise.all(left.map(nextOf)).catch((error: unknown) =>
        explainOffline(client, topic, error),
      )
      const starts = new Map(spans.map(({ partition, from }) => [partition, from]))
      const ends = new Map(spans.map(({ partition, end }) => [partition, end]))
      try {
        yield* fetchRecords(client, tools, { topic, starts, ends, isolation: 'committed' })
      } catch (error) {
        await explainOffline(client, topic, error)
      }
      // The fetcher ends quietly after an interrupt, and a part must not pass for the whole.
      client.stopped.throwIfAborted()
      left = spans.map((span) => ({ ...span, from: span.end })).filter(({ from, to }) => from < to)
    }
  },
})

/** Implements `Upstream.spanAt`, for times from 0 on. */
function spanAt(client: Client, place: Place, { from, fromMs, toMs }: SpanQuery): Promise<Span> {
  const { topic: name, partition: partitionIndex } = place
  return retrying(client.stopped, async () => {
    try {
      const leader = await client.leaderOf(name, partitionIndex)
      const topics = [{ name, partitions: [{ partitionIndex, timestamp: fromMs }] }]
      const request = { replicaId: -1, isolationLevel: 1, topics, spanFrom: from, toMs }
      const { spanTo, topics: answers } = await leader.call(listSpan, request)
      const { errorCode = ErrorCode.UNKNOWN_SERVER_ERROR, offset = -1 } =
        answers[0]?.partitions[0] ?? {}
      check(leaderCode(errorCode), `Cannot find an offset of ${name}-${String(partitionIndex)}`)
      if (spanTo >= 0) return { from: offset, to: spanTo }
      return { from: offset < 0 ? Infinity : Math.max(offset, from), to: Infinity }
    } catch (error) {
      client.invalidate(name)
      throw error
    }
  })
}
