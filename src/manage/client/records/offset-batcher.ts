// Batches concurrent offset lookups into one ListOffsets request per leader. The request count then
// depends on the number of brokers, not partitions. Duplicate lookups are merged, because Kafka
// allows each partition only once per request.
import { ErrorCode } from '../../../base/error-codes.ts'
import { listOffsets } from '../apis.ts'
import type { BrokerConnection } from '../../../kafka-connection/connection.ts'

/** An offset lookup for one partition. */
export interface OffsetQuery {
  readonly topic: string
  readonly partition: number
  /** A time in ms, or -1 for the end and -2 for the start. */
  readonly timestamp: number
  readonly isolationLevel: 0 | 1
}

/** The result of a lookup. */
export interface OffsetResult {
  readonly errorCode: number
  readonly offset: number
}

/** The lookups and results of one request, keyed by `topic/partition`. */
interface Batch {
  readonly queries: Map<string, OffsetQuery>
  readonly results: Promise<ReadonlyMap<string, OffsetResult>>
}

const partitionKey = (topic: string, partition: number): string => `${topic}/${String(partition)}`

/** Unsent batches per connection, keyed by isolation level and timestamp. */
const openBatches = new WeakMap<BrokerConnection, Map<string, Batch>>()

/** Looks up an offset at the leader, batched with concurrent lookups. */
export async function queryOffset(
  leader: BrokerConnection,
  query: OffsetQuery,
): Promise<OffsetResult> {
  const batches = openBatches.get(leader) ?? new Map<string, Batch>()
  openBatches.set(leader, batches)
  const batchKey = `${String(query.isolationLevel)}/${String(query.timestamp)}`
  let batch = batches.get(batchKey)
  if (batch === undefined) {
    const queries = new Map<string, OffsetQuery>()
    batch = { queries, results: send(leader, queries, () => batches.delete(batchKey)) }
    batches.set(batchKey, batch)
  }
  const key = partitionKey(query.topic, query.partition)
  batch.queries.set(key, query)
  const results = await batch.results
  return results.get(key) ?? { errorCode: ErrorCode.UNKNOWN_SERVER_ERROR, offset: -1 }
}

/** Collects lookups for one microtask, calls `close` to end the batch, and sends the request. */
async function send(
  leader: BrokerConnection,
  queries: ReadonlyMap<string, OffsetQuery>,
  close: () => void,
): Promise<ReadonlyMap<string, OffsetResult>> {
  await Promise.resolve()
  close()
  const topics = Map.groupBy(queries.values(), ({ topic }) => topic)
  const response = await leader.call(listOffsets, {
    replicaId: -1,
    isolationLevel: queries.values().next().value?.isolationLevel ?? 0,
    topics: [...topics].map(([name, ofTopic]) => ({
      name,
      partitions: ofTopic.map(({ partition, timestamp }) => ({
        partitionIndex: partition,
        timestamp,
      })),
    })),
  })
  const results = new Map<string, OffsetResult>()
  for (const { name, partitions } of response.topics) {
    for (const { partitionIndex, errorCode, offset } of partitions) {
      results.set(partitionKey(name, partitionIndex), { errorCode, offset })
    }
  }
  return results
}
