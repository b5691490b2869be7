// Fuzzes record batches. Validation must return a code, and readers must return records or throw
// FormatError. Both must agree on which batches are well formed.
import { FormatError } from '../../../src/base/errors.ts'
import { crc32cRange } from '../../../src/base/crc32c.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { readEndTransaction } from '../../../src/record/control.ts'
import { Field, HEADER_BYTES, LOG_OVERHEAD_BYTES } from '../../../src/record/header.ts'
import { readBatch } from '../../../src/record/reader.ts'
import { BatchVerdict, validateBatch } from '../../../src/record/validate.ts'

export const name = 'record'

const tools = { crypto: createCrypto(), compression: createCompression() }
const LIMIT = 1 << 20
const rules = {
  maxBytes: LIMIT,
  decompressedMax: LIMIT,
  compacted: true,
  timestampType: 'create',
  beforeMaxMs: Infinity,
  afterMaxMs: Infinity,
  nowMs: 0,
  produceVersion: 13,
} as const

/** Runs one input unchanged, and again with its length, magic and checksum repaired. */
export function run(bytes: Uint8Array): void {
  check(bytes)
  if (bytes.length < HEADER_BYTES) return
  const repaired = Uint8Array.from(bytes)
  const view = new DataView(repaired.buffer)
  view.setBigInt64(Field.baseOffset, 0n)
  view.setInt32(Field.length, repaired.length - LOG_OVERHEAD_BYTES)
  view.setInt8(Field.magic, 2)
  view.setUint32(Field.crc, crc32cRange(repaired, Field.attributes, repaired.length))
  check(repaired)
}

function check(bytes: Uint8Array): void {
  const verdict = new BatchVerdict()
  const accepted = validateBatch(bytes, rules, tools, verdict)
  if (accepted !== (verdict.code === 0)) throw new Error('Result and code disagree')
  const read = readCount(bytes)
  if (accepted && read !== verdict.lastOffsetDelta + 1) throw new Error('Accepted but not read')
}

/** Returns the number of records, or -1 if the reader rejects the batch. */
function readCount(bytes: Uint8Array): number {
  let count = 0
  try {
    const source = { compression: tools.compression, decompressedMax: LIMIT }
    for (const record of readBatch(bytes, 0, source)) {
      count++
      readEndTransactionOrRefuse(record)
    }
    return count
  } catch (error) {
    if (error instanceof FormatError) return -1
    throw error
  }
}

function readEndTransactionOrRefuse(record: Parameters<typeof readEndTransaction>[0]): void {
  try {
    readEndTransaction(record)
  } catch (error) {
    if (!(error instanceof FormatError)) throw error
  }
}
