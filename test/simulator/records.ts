// Encodes and decodes record batches with text keys and values for simulated clients.
import { assert } from '../../src/base/assert.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { buildBatch } from '../../src/record/builder.ts'
import type { BatchOptions } from '../../src/record/builder.ts'
import * as header from '../../src/record/header.ts'
import { readBatch } from '../../src/record/reader.ts'

/** The real checksums and codecs, which are deterministic. */
export const TOOLS = { crypto: createCrypto(), compression: createCompression() }

const SOURCE = { compression: TOOLS.compression, decompressedMax: 1 << 24 }

/** A record to produce. */
export interface TextRecord {
  readonly key: string
  readonly value: string
  /** A tombstone has no value on the wire. A header carries `value`, which identifies it. */
  readonly isTombstone?: boolean
}

/** A fetched record. */
export interface FetchedRecord extends TextRecord {
  readonly offset: number
}

const textOf = (bytes: Uint8Array | null): string =>
  bytes === null ? '' : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString()

/** Builds one batch. */
export const encodeBatch = (
  records: readonly TextRecord[],
  timestampMs: number,
  options: BatchOptions = {},
): Uint8Array =>
  buildBatch(
    records.map(({ key, value, isTombstone }) => ({
      timestampMs,
      key: Buffer.from(key),
      ...(isTombstone === true
        ? { value: null, headers: [{ key: Buffer.from('id'), value: Buffer.from(value) }] }
        : { value: Buffer.from(value) }),
    })),
    options,
    TOOLS,
  )

/** Returns the records from `from` on in the batches that it `keeps`, and the next offset. */
export function decodeBatches(
  bytes: Uint8Array | null,
  from: number,
  keeps: (bytes: Uint8Array, at: number) => boolean = () => true,
): { records: FetchedRecord[]; next: number } {
  const records: FetchedRecord[] = []
  let next = from
  if (bytes === null) return { records, next }
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  for (let at = 0; at < bytes.length; at += header.batchLength(bytes, at)) {
    const covered = bytes.subarray(at + header.Field.attributes, at + header.batchLength(bytes, at))
    const isIntact = TOOLS.crypto.crc32c(covered) === view.getUint32(at + header.Field.crc)
    assert(isIntact, 'INV-33: a fetched batch matches its checksum')
    for (const { offset, key, value, headers } of keeps(bytes, at)
      ? readBatch(bytes, at, SOURCE)
      : []) {
      if (offset < from) continue
      const id = value === null ? headers[0]?.value : undefined
      const record = { offset, key: textOf(key), value: textOf(id ?? value) }
      records.push(id === undefined ? record : { ...record, isTombstone: true })
    }
    next = header.baseOffset(bytes, at) + view.getInt32(at + header.Field.lastOffsetDelta) + 1
  }
  return { records, next }
}
