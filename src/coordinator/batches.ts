// Packs a coordinator's records into batches and unpacks them for replay.
// Replay skips control batches and transactional batches. A transactional commit takes effect only
// with its marker, and the coordinator does not track pending transactions.
import { MiB } from '../base/units.ts'
import { batchLength, isControl, isTransactional } from '../record/header.ts'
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
 * one. `end` is the index of the first record left out.
 */
export function packBatch(
  records: readonly KeyValue[],
  from: number,
  bytesMax: number,
  wallMs: number,
  tools: RecordTools,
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
  return { batch: buildBatch(packed, {}, tools), end }
}

/** Yields the keyed records in a chunk of whole batches. Throws FormatError if it is malformed. */
export function* unpackBatches(
  chunk: Uint8Array,
  compression: RecordTools['compression'],
): Generator<KeyValue, void, undefined> {
  for (let at = 0; at < chunk.length; at += batchLength(chunk, at)) {
    const records = readBatch(chunk, at, { compression, decompressedMax: DECOMPRESSED_MAX })
    if (
      chunk.length - at >= BATCH_OVERHEAD &&
      (isControl(chunk, at) || isTransactional(chunk, at))
    ) {
      continue
    }
    for (const { key, value } of records) if (key !== null) yield { key, value }
  }
}
