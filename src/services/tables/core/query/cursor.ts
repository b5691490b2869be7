// The cursors of pages and watches, in base64url. A cursor holds positions and no state of a
// broker, so any broker continues it. It is not signed: a forged one only names another position in
// a table that its sender may read.
//
//   version, CRC-32C of the table's id, CRC-32C of the request, positions, CRC-32C of all that
import { fromBase64, toBase64 } from '../../../../base/base64.ts'
import { crc32c } from '../../../../base/crc32c.ts'
import { ErrorCode } from '../../../../base/error-codes.ts'
import { FormatError, KafkaError } from '../../../../base/errors.ts'
import { Reader } from '../../../../base/reader.ts'
import { Writer } from '../../../../base/writer.ts'
import type { SortKey } from '../../ports/table-index.ts'

const VERSION = 1
const LENGTH_MAX = 64 * 1024
const encoder = new TextEncoder()

/** The call that a cursor belongs to. `request` describes everything that decides its order. */
export interface CursorScope {
  readonly topicId: string
  readonly request: string
}

/** The position of a watch. */
export interface WatchPosition {
  /** The next offset to read in each partition. */
  readonly offsets: readonly number[]
  /** The watch sends current values, then the changes made meanwhile, and then is current. */
  readonly phase: 'values' | 'catching-up' | 'current'
  /** The last key of the values so far. It is empty before the first and after the last. */
  readonly key: Uint8Array
}

const PHASES = ['values', 'catching-up', 'current'] as const

/** Encodes the place after which the next page begins. */
export const pageCursor = (scope: CursorScope, { term, key }: SortKey): string =>
  seal(scope, (to) => [term, key].forEach((bytes) => writeBytes(to, bytes)))

/** Decodes a page's cursor. Throws KafkaError. */
export const pagePosition = (scope: CursorScope, cursor: string): SortKey =>
  open(scope, cursor, (from) => ({ term: readBytes(from), key: readBytes(from) }))

/** Encodes the position of a watch. */
export const watchCursor = (scope: CursorScope, { offsets, phase, key }: WatchPosition): string =>
  seal(scope, (to) => {
    to.uint8(PHASES.indexOf(phase))
    writeBytes(to, key)
    for (const offset of offsets) to.uvarlong(offset)
  })

/** Decodes a watch's cursor. Throws KafkaError. */
export const watchPosition = (
  scope: CursorScope,
  cursor: string,
  partitions: number,
): WatchPosition =>
  open(scope, cursor, (from) => {
    const phase = PHASES[from.uint8()]
    if (phase === undefined) throw new FormatError('Unknown phase')
    const key = readBytes(from)
    return { phase, key, offsets: Array.from({ length: partitions }, () => from.uvarlong()) }
  })

const checksumOf = (text: string): number => crc32c(encoder.encode(text))
const readBytes = (from: Reader): Uint8Array => from.raw(from.uvarint())

function writeBytes(to: Writer, bytes: Uint8Array): void {
  to.uvarint(bytes.length)
  to.raw(bytes)
}

function seal({ topicId, request }: CursorScope, write: (to: Writer) => void): string {
  const to = new Writer()
  to.uint8(VERSION)
  to.uint32(checksumOf(topicId))
  to.uint32(checksumOf(request))
  write(to)
  to.uint32(crc32c(to.bytes()))
  return toBase64(to.bytes()).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

function open<T>({ topicId, request }: CursorScope, cursor: string, read: (from: Reader) => T): T {
  const refusal = (text: string): KafkaError =>
    new KafkaError(ErrorCode.INVALID_REQUEST, `The cursor ${text}: begin again without it`)
  const bytes = cursor.length <= LENGTH_MAX ? fromBase64(cursor) : null
  const end = (bytes?.length ?? 0) - 4
  const isIntact =
    bytes?.[0] === VERSION &&
    end > 0 &&
    new Reader(bytes, end).uint32() === crc32c(bytes.subarray(0, end))
  if (!isIntact) throw refusal('is malformed')
  try {
    const from = new Reader(bytes, 1, end)
    if (from.uint32() !== checksumOf(topicId)) {
      throw refusal('belongs to another table, or to a deleted table of this name')
    }
    if (from.uint32() !== checksumOf(request)) {
      throw refusal('belongs to another range, filter, order or definition of an index')
    }
    const position = read(from)
    if (from.left === 0) return position
  } catch (error) {
    if (!(error instanceof FormatError)) throw error
  }
  throw refusal('is malformed')
}
