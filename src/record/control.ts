// Encodes and decodes transaction markers (KIP-98). A marker is a single-record control batch that
// ends a transaction in one partition. Its key holds commit or abort, and its value holds the
// coordinator epoch. Kafka's other control records (leader change, snapshot header and footer, Raft
// voters) are not decoded.
import { FormatError } from '../base/errors.ts'
import { Reader } from '../base/reader.ts'
import { Writer } from '../base/writer.ts'
import { buildBatch } from './builder.ts'
import type { RecordTools } from './section.ts'

const ABORT = 0
const COMMIT = 1
const VERSION = 0

/** The end of one producer's transaction in one partition. */
export interface EndTransaction {
  readonly outcome: 'abort' | 'commit'
  /** Epoch of the transaction coordinator that decided it. */
  readonly coordinatorEpoch: number
}

/** The fields of a marker batch. */
export interface MarkerOptions extends EndTransaction {
  readonly producerId: number
  readonly producerEpoch: number
  /** The marker's creation time in ms since the Unix epoch. */
  readonly timestampMs: number
  /** Defaults to 0. The leader assigns it on append. */
  readonly baseOffset?: number
  /** Defaults to -1. The leader assigns it on append. */
  readonly leaderEpoch?: number
}

/** Builds a marker batch. It is transactional and uncompressed, and has no sequence number. */
export function endTransactionMarker(options: MarkerOptions, tools: RecordTools): Uint8Array {
  const key = new Writer(4)
  key.int16(VERSION)
  key.int16(options.outcome === 'commit' ? COMMIT : ABORT)
  const value = new Writer(6)
  value.int16(VERSION)
  value.int32(options.coordinatorEpoch)
  return buildBatch(
    [{ timestampMs: options.timestampMs, key: key.bytes(), value: value.bytes() }],
    {
      baseOffset: options.baseOffset ?? 0,
      leaderEpoch: options.leaderEpoch ?? -1,
      producerId: options.producerId,
      producerEpoch: options.producerEpoch,
      transactional: true,
      control: true,
    },
    tools,
  )
}

/**
 * Decodes a transaction marker, or returns null for any other control record. Like Kafka, it
 * ignores fields appended by later versions. Throws FormatError if the key or value is truncated or
 * has a negative version.
 */
export function readEndTransaction(record: {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
}): EndTransaction | null {
  if (record.key === null) throw new FormatError('A control record has no key')
  const key = new Reader(record.key)
  if (key.int16() < VERSION) throw new FormatError('A control record has a negative version')
  const type = key.int16()
  if (type !== ABORT && type !== COMMIT) return null
  if (record.value === null) throw new FormatError('A transaction marker has no value')
  const value = new Reader(record.value)
  if (value.int16() < VERSION) throw new FormatError('A marker has a negative version')
  return { outcome: type === COMMIT ? 'commit' : 'abort', coordinatorEpoch: value.int32() }
}
