// Packs a coordinator's records into batches and unpacks them for replay. A batch holds plain
// records, the records of one producer's transaction, or the marker that ends a transaction.
import { MiB } from '../base/units.ts'
import type { ProducerMarker } from '../log/state/producers.ts'
import { readEndTransaction } from '../record/control.ts'
import * as header from '../record/header.ts'
import { buildBatch } from '../record/builder.ts'
import type { NewRecord } from '../record/builder.ts'
import { readBatch } from '../record/reader.ts'
import type { RecordTools } from '../record/section.ts'

/** An encoded record. */
export interface KeyValue {
  readonly key: Uint8Array
  /** null for a tombstone. */
  readonly value: Uint8Array | null
}

/** The producer of a transaction. */
export interface Producer {
  readonly producerId: number
  readonly producerEpoch: number
}

/** The end of a transaction. The transaction version selects the rule for its epoch. */
export interface Marker extends ProducerMarker {
  readonly transactionVersion: number
}

/** A replayed record or marker. `producerId` is -1 for a record outside a transaction. */
export type LogEntry =
  | (KeyValue & { readonly producerId: number })
  | { readonly producerId: number; readonly commit: boolean }

/** Maximum decompressed batch size. Batches written by Kafka may be compressed. */
const DECOMPRESSED_MAX = 128 * MiB
/** Size of a batch header, and the maximum overhead per record, in bytes. */
const BATCH_OVERHEAD = 61
const RECORD_OVERHEAD = 32

/** An upper bound on a record's size in a batch. */
const packedBytes = ({ key, value }: KeyValue): number =>
  RECORD_OVERHEAD + key.length + (value?.length ?? 0)

/** Whether a batch with only this record fits in `bytesMax`. The check is exact. */
export const fits = (record: KeyValue, bytesMax: number, tools: RecordTools): boolean =>
  BATCH_OVERHEAD + packedBytes(record) <= bytesMax ||
  packBatch([record], 0, bytesMax, 0, tools).batch.length <= bytesMax

/**
 * Packs records into one batch of up to `bytesMax`, starting at index `from`. Always packs at least
 * one. `end` is the index of the first record left out. With a producer the batch is transactional.
 */
export function packBatch(
  records: readonly KeyValue[],
  from: number,
  bytesMax: number,
  wallMs: number,
  tools: RecordTools,
  producer: Producer | null = null,
): { readonly batch: Uint8Array; readonly end: number } {
  const packed: NewRecord[] = []
  let bytes = BATCH_OVERHEAD
  let end = from
  for (; end < records.length; end++) {
    const record = records[end] as KeyValue
    bytes += packedBytes(record)
    if (bytes > bytesMax && end > from) break
    packed.push({ timestampMs: wallMs, key: record.key, value: record.value })
  }
  const options = producer === null ? {} : { ...producer, transactional: true }
  return { batch: buildBatch(packed, options, tools), end }
}

/** Yields the keyed records and markers of whole batches. Throws FormatError if malformed. */
export function* unpackBatches(
  chunk: Uint8Array,
  compression: RecordTools['compression'],
): Generator<LogEntry, void, undefined> {
  for (let at = 0; at < chunk.length; at += header.batchLength(chunk, at)) {
    const records = readBatch(chunk, at, { compression, decompressedMax: DECOMPRESSED_MAX })
    for (const { key, value } of records) {
      if (key === null) continue
      const producerId = header.isTransactional(chunk, at) ? header.producerId(chunk, at) : -1
      if (header.isControl(chunk, at)) {
        const end = readEndTransaction({ key, value })
        if (end !== null) yield { producerId, commit: end.outcome === 'commit' }
      } else yield { key, value, producerId }
    }
  }
}
