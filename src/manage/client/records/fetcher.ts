// Fetches a topic's records with one request in flight per leader. The next request is sent before
// the previous response is consumed. The fetcher verifies each batch's CRC, skips control records,
// and follows leader changes. With `committed` isolation it skips aborted transactions (KIP-98).
import { ErrorCode } from '../../../base/error-codes.ts'
import { FormatError, KafkaError } from '../../../base/errors.ts'
import { MiB } from '../../../base/units.ts'
import { Arrivals } from '../../../flow/arrivals.ts'
import { readEndTransaction } from '../../../record/control.ts'
import * as header from '../../../record/header.ts'
import { readBatch } from '../../../record/reader.ts'
import type { BatchRecord } from '../../../record/reader.ts'
import type { RecordTools } from '../../../record/section.ts'
import type { FetchResponse, PartitionData } from '../../../wire/messages/01-fetch.ts'
import { fetch } from '../apis.ts'
import type { Client } from '../client.ts'
import type { BrokerConnection } from '../../../kafka-connection/connection.ts'
import { isolationLevel } from './offsets.ts'
import type { IsolationName } from './offsets.ts'
import { check, isRetriable, leaderCode, pause, RETRY_MS_MAX } from '../retry.ts'

const WAIT_MS = 500
const FETCH_BYTES_MAX = 4 * MiB
const PARTITION_BYTES_MAX = MiB
const DECOMPRESSED_BYTES_MAX = 128 * MiB
const BACKOFF_MS = 100

/** The topic and offset ranges to fetch. */
export interface FetchOptions {
  readonly topic: string
  /** The first offset to read, by partition. */
  readonly starts: ReadonlyMap<number, number>
  /** The exclusive end offset, by partition. A partition without one is read indefinitely. */
  readonly ends: ReadonlyMap<number, number>
  readonly isolation: IsolationName
}

/** The records of one partition in one response. */
export interface Fetched {
  readonly partition: number
  /** Iterate once, before requesting the next result. Throws FormatError for a corrupt batch. */
  readonly records: Iterable<BatchRecord>
  /** The offset after these records. */
  readonly next: number
  /** A time after the response arrived, as of `performance.now()`. */
  readonly fetchedMs: number
}

interface FetchResult {
  readonly leader: number
  readonly connection: BrokerConnection
  readonly response: FetchResponse | null
  readonly error: unknown
}

/** Yields records until all partitions are at their ends or the client is stopped. */
export async function* fetchRecords(
  client: Client,
  tools: RecordTools,
  options: FetchOptions,
): AsyncGenerator<Fetched, void, undefined> {
  const positions = new Map(options.starts)
  const running = new Set<number>()
  const results = new Arrivals<FetchResult>()
  let failingSince: number | null = null
  dropFinished(positions, options.ends)
  while (positions.size > 0 && !client.stopped.aborted) {
    try {
      await sendFetches(client, options, positions, { running, results })
      const result = await results.next(client.stopped)
      if (result === null) return
      running.delete(result.leader)
      if (result.response === null) throw result.error
      const parts = readResponse(result.response, options, positions, tools)
      failingSince = null
      dropFinished(positions, options.ends)
      if (hasError(result.response)) client.invalidate(options.topic)
      try {
        await sendFetches(client, options, positions, { running, results })
      } finally {
        // The positions have advanced, so these records must be delivered even if a leader is gone.
        yield* parts
      }
      const read = parts[0]?.bytes
      if (read !== undefined) result.connection.recycle(read)
    } catch (error) {
      const now = performance.now()
      failingSince ??= now
      if (!isRetriable(error) || now - failingSince > RETRY_MS_MAX) throw error
      client.invalidate(options.topic)
      // An interrupt ends the loop normally, so that the caller can commit its progress.
      await pause(BACKOFF_MS, client.stopped).catch(() => undefined)
    }
  }
}

const hasError = ({ responses }: FetchResponse): boolean =>
  responses.some(({ partitions }) => partitions.some(({ errorCode }) => errorCode !== 0))

function dropFinished(positions: Map<number, number>, ends: ReadonlyMap<number, number>): void {
  for (const [partition, at] of positions) {
    if (at >= (ends.get(partition) ?? Infinity)) positions.delete(partition)
  }
}

/** Sends a fetch to every leader that has none in flight. */
async function sendFetches(
  client: Client,
  options: FetchOptions,
  positions: ReadonlyMap<number, number>,
  { running, results }: { readonly running: Set<number>; readonly results: Arrivals<FetchResult> },
): Promise<void> {
  const { leaders } = await client.layout(options.topic)
  const byLeader = Map.groupBy(positions.keys(), (partition) => leaders[partition] ?? -1)
  for (const [leader, partitions] of byLeader) {
    if (running.has(leader)) continue
    // `leaderOf` invalidates the cached leaders if this one is unreachable.
    const [first = 0] = partitions
    const connection = await client.leaderOf(options.topic, first)
    const request = connection.call(fetch, {
      replicaId: -1,
      maxWaitMs: WAIT_MS,
      minBytes: 1,
      maxBytes: FETCH_BYTES_MAX,
      isolationLevel: isolationLevel(options.isolation),
      sessionId: 0,
      sessionEpoch: -1,
      topics: [
        {
          topic: options.topic,
          partitions: partitions.map((partition) => ({
            partition,
            currentLeaderEpoch: -1,
            fetchOffset: positions.get(partition) ?? 0,
            partitionMaxBytes: PARTITION_BYTES_MAX,
          })),
        },
      ],
      rackId: '',
    })
    running.add(leader)
    request.then(
      (response) => results.add({ leader, connection, response, error: null }),
      (error: unknown) => results.add({ leader, connection, response: null, error }),
    )
  }
}

/** Returns the records of a response and advances `positions` past them. */
function readResponse(
  response: FetchResponse,
  options: FetchOptions,
  positions: Map<number, number>,
  tools: RecordTools,
): (Fetched & { readonly bytes: Uint8Array })[] {
  check(response.errorCode, `Cannot read ${options.topic}`)
  const parts: (Fetched & { readonly bytes: Uint8Array })[] = []
  let retriableError: KafkaError | null = null
  for (const data of response.responses.flatMap(({ partitions }) => partitions)) {
    const partition = data.partitionIndex
    const from = positions.get(partition)
    if (from === undefined) continue
    if (data.errorCode !== ErrorCode.NONE) {
      const error = partitionError(data, options.topic, from)
      if (!isRetriable(error)) throw error
      retriableError ??= error
      continue
    }
    const bytes = data.records
    if (bytes === null || bytes.length === 0) continue
    const end = options.ends.get(partition) ?? Infinity
    const starts = wholeBatches(bytes)
    const last = starts.at(-1)
    if (last === undefined) throw new FormatError('A fetch response contains no complete batch')
    const next = Math.max(from, header.nextOffset(bytes, last))
    positions.set(partition, next)
    const abortedTransactions =
      options.isolation === 'committed' ? (data.abortedTransactions ?? []) : []
    const records = recordsOf({ bytes, starts, from, end, abortedTransactions }, tools)
    parts.push({
      partition,
      records,
      next: Math.min(next, end),
      bytes,
      fetchedMs: performance.now(),
    })
  }
  if (retriableError !== null && parts.length === 0) throw retriableError
  return parts
}

function partitionError(data: PartitionData, topic: string, from: number): KafkaError {
  const place = `${topic}-${String(data.partitionIndex)}`
  const text =
    data.errorCode === ErrorCode.OFFSET_OUT_OF_RANGE
      ? `Offset ${String(from)} of ${place} is not in its log; use --from start or end`
      : `Cannot read ${place}`
  return new KafkaError(leaderCode(data.errorCode), text)
}

/** Returns the start of each complete batch. The fetch size limit may truncate the last batch. */
function wholeBatches(bytes: Uint8Array): number[] {
  const starts: number[] = []
  let at = 0
  while (at + header.HEADER_BYTES <= bytes.length) {
    const length = header.batchLength(bytes, at)
    if (length < header.HEADER_BYTES) throw new FormatError('A batch is shorter than its header')
    if (at + length > bytes.length) break
    starts.push(at)
    at += length
  }
  return starts
}

interface Batches {
  readonly bytes: Uint8Array
  readonly starts: readonly number[]
  readonly from: number
  readonly end: number
  readonly abortedTransactions: readonly {
    readonly producerId: number
    readonly firstOffset: number
  }[]
}

function* recordsOf(batches: Batches, tools: RecordTools): Generator<BatchRecord, void, undefined> {
  const { bytes, starts, from, end } = batches
  const source = { compression: tools.compression, decompressedMax: DECOMPRESSED_BYTES_MAX }
  const abortedTransactions = batches.abortedTransactions.toSorted(
    (a, b) => a.firstOffset - b.firstOffset,
  )
  const aborted = new Set<number>()
  for (const at of starts) {
    checkCrc(bytes, at, tools)
    while (
      abortedTransactions[0] !== undefined &&
      abortedTransactions[0].firstOffset <= header.lastOffset(bytes, at)
    ) {
      aborted.add(abortedTransactions[0].producerId)
      abortedTransactions.shift()
    }
    const producerId = header.producerId(bytes, at)
    if (header.isControl(bytes, at)) {
      for (const record of readBatch(bytes, at, source)) {
        if (readEndTransaction(record)?.outcome === 'abort') aborted.delete(producerId)
      }
      continue
    }
    if (header.isTransactional(bytes, at) && aborted.has(producerId)) continue
    for (const record of readBatch(bytes, at, source)) {
      if (record.offset >= end) return
      if (record.offset >= from) yield record
    }
  }
}

function checkCrc(bytes: Uint8Array, at: number, tools: RecordTools): void {
  if (header.magic(bytes, at) !== header.MAGIC) {
    throw new FormatError('A batch has a magic other than 2')
  }
  const end = at + header.batchLength(bytes, at)
  const crc = tools.crypto.crc32c(bytes.subarray(at + header.Field.attributes, end))
  if (crc !== header.crc(bytes, at)) {
    const offset = String(header.baseOffset(bytes, at))
    throw new FormatError(`The batch at offset ${offset} does not match its checksum`)
  }
}
