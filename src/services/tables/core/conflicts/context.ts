// The context that a get returns and a write sends back: a vector, bound to its table and key.
//
//   base64url of: format u8 · count · { origin uuid · offset }… · check 8     Numbers are varints.
//
// The check is a CRC-32C and a murmur2 hash of table, key and vector. It is no signature. A client
// that computes it gains nothing: the leader refuses future dots, and a get reveals all others.
import { fromBase64, toBase64 } from '../../../../base/base64.ts'
import { concatBytes, equalBytes, uuidBytes } from '../../../../base/bytes.ts'
import { crc32c } from '../../../../base/crc32c.ts'
import { ErrorCode } from '../../../../base/error-codes.ts'
import { FormatError, KafkaError } from '../../../../base/errors.ts'
import { Reader } from '../../../../base/reader.ts'
import { Writer } from '../../../../base/writer.ts'
import { murmur2 } from '../../../../record/partitioner.ts'
import { join, type Vector } from './vector.ts'

/** The most writers in a vector. */
export const WRITERS_MAX = 32
const FORMAT = 1
const CHECK_BYTES = 8
const TEXT_LENGTH_MAX = 1100

/** Appends a vector. */
export function putVector(to: Writer, vector: Vector): void {
  to.uvarint(vector.length)
  for (const { origin, offset } of vector) {
    to.uuid(origin)
    to.uvarlong(offset)
  }
}

/** Reads a vector. Throws FormatError if it is malformed. */
export function readVector(from: Reader): Vector {
  const length = from.uvarint()
  if (length > WRITERS_MAX) throw new FormatError('A vector has too many writers')
  return join(...Array.from({ length }, () => ({ origin: from.uuid(), offset: from.uvarlong() })))
}

/** Returns text that is safe in URLs and headers. */
export function encodeContext(origin: string, key: Uint8Array, vector: Vector): string {
  const to = new Writer(64)
  to.uint8(FORMAT)
  putVector(to, vector)
  to.raw(checkOf(origin, key, to.bytes()))
  return toBase64(to.bytes()).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

/** Returns the vector of a context. Throws a KafkaError unless this key of this table gave it. */
export function decodeContext(origin: string, key: Uint8Array, text: string): Vector {
  const bytes = text.length <= TEXT_LENGTH_MAX ? fromBase64(text) : null
  if (bytes?.[0] !== FORMAT) throw invalidContext('is malformed')
  if (!isBound(origin, key, bytes)) {
    throw invalidContext('is damaged, or belongs to another key, another table or a deleted table')
  }
  try {
    return readVector(new Reader(bytes.subarray(0, -CHECK_BYTES), 1))
  } catch (error) {
    throw error instanceof FormatError ? invalidContext('is malformed') : error
  }
}

/** Binds a context that the table gave under one of its `formerIds` to the id that it has now. */
export function rebindContext<T extends { key: Uint8Array; context?: string | undefined }>(
  { id, formerIds }: { readonly id: string; readonly formerIds: Iterable<string> },
  change: T,
): T {
  const { key, context } = change
  if (context === undefined || context.length > TEXT_LENGTH_MAX) return change
  const bytes = fromBase64(context)
  if (bytes === null || isBound(id, key, bytes)) return change
  for (const former of formerIds) {
    if (isBound(former, key, bytes))
      return { ...change, context: encodeContext(id, key, decodeContext(former, key, context)) }
  }
  return change
}

const isBound = (origin: string, key: Uint8Array, bytes: Uint8Array): boolean =>
  equalBytes(bytes.subarray(-CHECK_BYTES), checkOf(origin, key, bytes.subarray(0, -CHECK_BYTES)))

/** Creates the error for a context that cannot be used. */
export const invalidContext = (why: string): KafkaError =>
  new KafkaError(ErrorCode.INVALID_RECORD, `The context ${why}: get the key and send its context`)

function checkOf(origin: string, key: Uint8Array, body: Uint8Array): Uint8Array {
  const bound = concatBytes([uuidBytes(origin), body, key])
  const to = new Writer(CHECK_BYTES)
  to.uint32(crc32c(bound))
  to.int32(murmur2(bound))
  return to.bytes()
}
