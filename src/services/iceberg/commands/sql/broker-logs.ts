// Reads the records of a query through the brokers. A query of a bucket alone does not load this
// file, which saves it the time for Kafka's protocol.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError } from '../../../../base/errors.ts'
import type { Client } from '../../../../manage/client/client.ts'
import { fetchRecords } from '../../../../manage/client/records/fetcher.ts'
import { resolvePosition, type Position } from '../../../../manage/client/records/offsets.ts'
import { topicSettings } from '../../../../manage/client/admin/topics.ts'
import type { RecordTools } from '../../../../record/section.ts'
import type { Logs } from './logs.ts'

/** Reads through the brokers. */
export const brokerLogs = (client: Client, tools: RecordTools): Logs => ({
  async topic(name) {
    const [found] = (await client.metadata([name])).topics
    if (found === undefined || found.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) return null
    return { id: found.topicId, name, partitions: (await client.layout(name)).leaders.length }
  },
  async hasTable({ name }) {
    const settings = await topicSettings(client, name).catch((error: unknown) => {
      const code = error instanceof KafkaError && error.code
      if (code === ErrorCode.TOPIC_AUTHORIZATION_FAILED) return []
      throw error
    })
    return settings.some((one) => one.name === 'iceberg.enable' && /true/i.test(one.value ?? ''))
  },
  async range({ name: topic }, partition, fromMs) {
    const offsetOf = (position: Position): Promise<number> =>
      resolvePosition(client, { topic, partition }, position, 'committed')
    const to = await offsetOf({ kind: 'end' })
    const from = await offsetOf(
      fromMs === null ? { kind: 'start' } : { kind: 'time', timeMs: fromMs },
    )
    return { partition, from, to }
  },
  async *read({ name: topic }, ranges) {
    const starts = new Map(ranges.map(({ partition, from }) => [partition, from]))
    const ends = new Map(ranges.map(({ partition, to }) => [partition, to]))
    yield* fetchRecords(client, tools, { topic, starts, ends, isolation: 'committed' })
    // The fetcher ends quietly after an interrupt, and a part must not pass for the whole.
    client.stopped.throwIfAborted()
  },
})
