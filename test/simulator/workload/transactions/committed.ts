// Fetches with `read_committed`, and drops aborted records as Kafka's consumer does: by the list in
// the response and the markers in its batches. It shares no such logic with the broker.
import { readEndTransaction } from '../../../../src/record/control.ts'
import * as header from '../../../../src/record/header.ts'
import { readBatch } from '../../../../src/record/reader.ts'
import type { PartitionData } from '../../../../src/wire/messages/01-fetch.ts'
import { Api, type FetchOptions, fetchBody } from '../../../broker/requests.ts'
import { type SimClient, succeeded } from '../../client.ts'
import { type FetchedRecord, TOOLS, decodeBatches } from '../../records.ts'
import type { Target } from './surroundings.ts'
import { OperatingError } from '../../../../src/base/errors.ts'

/** A follower serves only consumers with a rack. No broker has this one, so none redirects. */
const RACK = 'elsewhere'
const SOURCE = { compression: TOOLS.compression, decompressedMax: 1 << 24 }

/** The committed records of one response. `next` is the offset after its batches. */
export interface Page {
  readonly records: FetchedRecord[]
  readonly next: number
  readonly stableEnd: number
  readonly highWatermark: number
}

/** Sends one Fetch request. Throws its error code. */
export async function fetchCommitted(
  client: SimClient,
  { topic, index }: Target,
  { broker, from, ...options }: FetchOptions & { readonly broker: number; readonly from: number },
): Promise<Page> {
  const body = fetchBody(topic, from, { ...options, partition: index, isolationLevel: 1 })
  const { responses } = succeeded(
    await client.call(broker, Api.fetch, 16, { ...body, rackId: RACK }),
  )
  const data = succeeded(responses[0]?.partitions[0])
  const { highWatermark, lastStableOffset: stableEnd } = data
  // A leader reports -1 until its epoch is open.
  if (highWatermark < 0) throw new OperatingError('retry', 'The leader is not ready')
  return { ...decodeBatches(data.records, from, committedFilter(data)), stableEnd, highWatermark }
}

/** Reads one replica from `from` to its last stable offset. */
export async function readCommitted(
  client: SimClient,
  target: Target,
  { broker, from }: { readonly broker: number; readonly from: number },
): Promise<FetchedRecord[]> {
  const records: FetchedRecord[] = []
  for (let at = from; ;) {
    const page = await fetchCommitted(client, target, { broker, from: at, maxWaitMs: 100 })
    records.push(...page.records)
    at = page.next
    if (at >= page.stableEnd) return records
  }
}

function committedFilter({ abortedTransactions }: PartitionData) {
  const pending = (abortedTransactions ?? []).toSorted((a, b) => b.firstOffset - a.firstOffset)
  const aborting = new Set<number>()
  return (bytes: Uint8Array, at: number): boolean => {
    if (!header.isTransactional(bytes, at)) return true
    while ((pending.at(-1)?.firstOffset ?? Infinity) <= header.lastOffset(bytes, at))
      aborting.add(pending.pop()?.producerId ?? -1)
    const producerId = header.producerId(bytes, at)
    if (!header.isControl(bytes, at)) return !aborting.has(producerId)
    for (const marker of readBatch(bytes, at, SOURCE))
      if (readEndTransaction(marker)?.outcome === 'abort') aborting.delete(producerId)
    return false
  }
}
