// A put or delete in the intake. It is a batch of one record from a single-use producer, with the
// gateway's time. One header tells the drain to merge it, which a produced record never is:
//
//   stratalog-write    format u8 · time to live i64 ms, or -1 · context, to the end
import { concatBytes, equalBytes } from '../../../../base/bytes.ts'
import { FormatError } from '../../../../base/errors.ts'
import { Reader } from '../../../../base/reader.ts'
import { Writer } from '../../../../base/writer.ts'
import type { Crypto } from '../../../../ports/crypto.ts'
import { buildBatch } from '../../../../record/builder.ts'
import * as header from '../../../../record/header.ts'
import { NAMED_PRODUCER_ID_MIN, producerIdFrom } from '../../../../record/named-producers.ts'
import type { RecordTools } from '../../../../record/section.ts'
import type { Change } from '../../ports/tables.ts'
import { keyFault, keyId, recordOf, recordsOf, rowOf } from '../record.ts'

const encoder = new TextEncoder()
/** The name of the header. */
export const WRITE: Uint8Array = encoder.encode('stratalog-write')
const FORMAT = 1

/** A write that a gateway has acknowledged. */
export interface StoredWrite {
  readonly change: Change
  /** The wall time of the gateway. */
  readonly acceptedMs: number
  /** The log appends only one batch of this producer. */
  readonly producerId: number
}

/** Returns the producer of a request. A reused request id with another change is another write. */
export function producerOf(crypto: Crypto, requestId: string, change: Change): number {
  const { kind, key, value, context, ttlMs } = change
  const names = ['table', requestId, kind, keyId(key), value?.contentType, context, ttlMs]
  const parts = [encoder.encode(JSON.stringify(names)), value?.bytes ?? new Uint8Array(0)]
  return producerIdFrom(crypto.sha256(concatBytes(parts)))
}

/** Encodes a write without a condition. */
export function encodeWrite(write: StoredWrite, tools: RecordTools): Uint8Array {
  const { change, acceptedMs: timestampMs, producerId } = write
  const options = new Writer(64)
  options.uint8(FORMAT)
  options.int64(change.ttlMs ?? -1)
  options.text(change.context ?? '')
  const { bytes: value = null, contentType = null } = change.value ?? {}
  const row = { key: change.key, value, contentType, timestampMs, expiresMs: null, causal: null }
  const record = recordOf(row)
  const headers = [...(record.headers ?? []), { key: WRITE, value: options.bytes() }]
  const producer = { producerId, producerEpoch: 0, baseSequence: 0 }
  return buildBatch([{ ...record, headers }], producer, tools)
}

/** Returns null for any other batch, even a malformed one. The write borrows the batch's bytes. */
export function decodeWrite(batch: Uint8Array, tools: RecordTools): StoredWrite | null {
  try {
    const isCandidate =
      batch.length > header.HEADER_BYTES &&
      header.attributes(batch, 0) === 0 &&
      header.recordCount(batch, 0) === 1 &&
      header.baseSequence(batch, 0) === 0 &&
      header.producerId(batch, 0) >= NAMED_PRODUCER_ID_MIN
    const [record] = isCandidate ? recordsOf(batch, 0, tools.compression) : []
    const options = record?.headers.find(({ key }) => equalBytes(key, WRITE))?.value
    const row = record && rowOf(record)
    if (!row || options?.[0] !== FORMAT || keyFault(row.key) !== null) return null
    const from = new Reader(options, 1)
    const ttlMs = from.int64()
    const change: Change = {
      kind: row.value === null ? 'delete' : 'put',
      key: row.key,
      value: row.value === null ? undefined : { bytes: row.value, contentType: row.contentType },
      ttlMs: ttlMs < 0 ? undefined : ttlMs,
      context: from.left === 0 ? undefined : from.text(from.left),
    }
    return { change, acceptedMs: row.timestampMs, producerId: header.producerId(batch, 0) }
  } catch (error) {
    if (error instanceof FormatError) return null
    throw error
  }
}
