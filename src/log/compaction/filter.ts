// Filters one batch so that only the latest record of each key remains. Follows Apache Kafka 4.x
// (Cleaner, MemoryRecords.filterTo, KIP-534). Offsets, timestamps, order, producer and sequence are
// preserved. A batch that needs no change keeps its exact bytes. Performs no I/O.
//
// A tombstone is kept until its batch's delete horizon. The first compaction of the batch sets
// attribute bit 6 and stores the horizon in the base timestamp field.
//
// All transactions in the input have ended. Aborted records go. Committed batches lose their
// transactional flag, unlike in Kafka, so that no copy of them can lack a marker. A marker whose
// records are gone then expires like a tombstone.
import { assert } from '../../base/assert.ts'
import { Writer } from '../../base/writer.ts'
import { RecordCursor } from '../../record/cursor.ts'
import * as header from '../../record/header.ts'
import { recordsSection } from '../../record/section.ts'
import type { RecordTools, Section } from '../../record/section.ts'
import { varlongBytes } from '../../record/sizes.ts'
import { markerOf } from '../state/marker.ts'

/** Maximum decompressed size of one batch, in bytes. */
export const DECOMPRESSED_MAX: number = 256 * 1024 * 1024

/** The criteria for keeping a record. */
export interface KeepRules {
  /** Newest offset of each key below `mapEnd`; -1 for a key that has none. */
  readonly newest: { get(key: Uint8Array): number }
  /** Exclusive end of the mapped offsets. Records at or above it are always kept. */
  readonly mapEnd: number
  /** Tombstones with a horizon at or before this time are removed. In ms since 1970. */
  readonly nowMs: number
  /** Tombstones at or above this offset stay, even after their horizon. */
  readonly purgeLimit: number
  /** The horizon of tombstones that are cleaned for the first time; ms since 1970. */
  readonly horizonMs: number
  readonly aborted: { has(bytes: Uint8Array, at: number): boolean }
  /** The producers that have records left since their previous marker. */
  readonly unmarked: ReadonlySet<number>
  /** Whether the batch must be kept even if all its records are removed. */
  mustStay(bytes: Uint8Array, at: number): boolean
}

/** The result of filtering one batch. */
export interface FilteredBatch {
  /** The filtered batch, or null if it is dropped. An unchanged batch is a view of the input. */
  readonly bytes: Uint8Array | null
  /** Number of removed records. */
  readonly removed: number
  /** The offset after the last tombstone or marker that was removed for its age, if any. */
  readonly purgedTo?: number
}

/** Filters the batch `bytes[at, at + length)`. The caller must have verified its CRC. */
export function filterBatch(
  bytes: Uint8Array,
  at: number,
  length: number,
  rules: KeepRules,
  tools: RecordTools,
): FilteredBatch {
  const unchanged = { bytes: bytes.subarray(at, at + length), removed: 0 }
  const base = header.baseOffset(bytes, at)
  if (base >= rules.mapEnd) return unchanged
  if (header.isControl(bytes, at)) return filterMarker(unchanged.bytes, rules, tools) ?? unchanged
  if (header.isTransactional(bytes, at)) return filterTransactional(unchanged.bytes, rules, tools)
  const count = header.recordCount(bytes, at)
  const source = { compression: tools.compression, decompressedMax: DECOMPRESSED_MAX }
  const section = recordsSection(bytes, at, source)
  const cursor = new RecordCursor(section)
  const horizonMs = horizonOf(bytes, at)
  const tombstonesExpired = horizonMs !== null && horizonMs <= rules.nowMs
  const keep = new Uint8Array(count)
  let kept = 0
  let hasTombstones = false
  let purgedTo = 0
  while (cursor.next()) {
    const offset = base + cursor.offsetDelta
    const isTombstone = cursor.valueLength < 0
    if (offset < rules.mapEnd) {
      const key = cursor.key()
      if (key === null) continue
      if (offset < rules.newest.get(key)) continue
      if (isTombstone && tombstonesExpired && offset < rules.purgeLimit) {
        purgedTo = offset + 1
        continue
      }
    }
    hasTombstones ||= isTombstone
    keep[cursor.index] = 1
    kept++
  }
  const removed = count - kept
  const outcome = purgedTo > 0 ? { removed, purgedTo } : { removed }
  const setsHorizon = hasTombstones && horizonMs === null
  if (kept === 0) {
    if (!rules.mustStay(bytes, at)) return { bytes: null, ...outcome }
    return count === 0 ? unchanged : { bytes: emptyBatch(bytes, at, tools), ...outcome }
  }
  if (removed === 0 && !setsHorizon) return unchanged
  const newHorizonMs = setsHorizon ? rules.horizonMs : horizonMs
  return {
    bytes: rebuildBatch(bytes, at, { section, keep, horizonMs: newHorizonMs }, tools),
    ...outcome,
  }
}

function filterTransactional(
  batch: Uint8Array,
  rules: KeepRules,
  tools: RecordTools,
): FilteredBatch {
  if (rules.aborted.has(batch, 0)) return withoutRecords(batch, rules, tools)
  const plain = new Uint8Array(batch)
  const attributes = header.attributes(batch, 0) & ~header.Attribute.transactional
  new DataView(plain.buffer).setInt16(header.Field.attributes, attributes)
  return filterBatch(finishBatch(plain, tools), 0, plain.length, rules, tools)
}

/** Returns null if the control batch stays as it is. */
function filterMarker(
  batch: Uint8Array,
  rules: KeepRules,
  tools: RecordTools,
): FilteredBatch | null {
  if (markerOf(batch, 0, batch.length) === null) return null
  if (rules.unmarked.has(header.uncheckedProducerId(batch, 0))) return null
  const horizonMs = horizonOf(batch, 0)
  if (horizonMs === null) {
    const source = { compression: tools.compression, decompressedMax: DECOMPRESSED_MAX }
    const section = recordsSection(batch, 0, source)
    const kept = { section, keep: Uint8Array.of(1), horizonMs: rules.horizonMs }
    return { bytes: rebuildBatch(batch, 0, kept, tools), removed: 0 }
  }
  const end = header.nextOffset(batch, 0)
  if (horizonMs > rules.nowMs || end > rules.purgeLimit) return null
  return { ...withoutRecords(batch, rules, tools), purgedTo: end }
}

const withoutRecords = (
  batch: Uint8Array,
  rules: KeepRules,
  tools: RecordTools,
): FilteredBatch => ({
  bytes: rules.mustStay(batch, 0) ? emptyBatch(batch, 0, tools) : null,
  removed: header.recordCount(batch, 0),
})

/** The delete horizon of a batch in ms since 1970; null when none is set. */
export function horizonOf(bytes: Uint8Array, at: number): number | null {
  const isSet = (header.attributes(bytes, at) & header.Attribute.deleteHorizon) !== 0
  return isSet ? header.baseTimestamp(bytes, at) : null
}

/** Returns an empty, uncompressed batch that preserves the offsets and the producer sequence. */
function emptyBatch(bytes: Uint8Array, at: number, tools: RecordTools): Uint8Array {
  const batch = new Uint8Array(bytes.subarray(at, at + header.HEADER_BYTES))
  const { codecMask, deleteHorizon, transactional, control } = header.Attribute
  const drop = codecMask | deleteHorizon | transactional | control
  const view = new DataView(batch.buffer)
  view.setInt16(header.Field.attributes, header.attributes(bytes, at) & ~drop)
  putInt64(view, header.Field.baseTimestamp, header.NONE)
  view.setInt32(header.Field.recordCount, 0)
  return finishBatch(batch, tools)
}

/** The records to keep, flagged by index in `keep`, and the delete horizon, if any. */
interface Kept {
  /** The decompressed records of the batch. */
  readonly section: Section
  readonly keep: Uint8Array
  readonly horizonMs: number | null
  /** Whether the base timestamp and the records' deltas stay as they are. */
  readonly keepsBase?: boolean
}

/** Re-encodes the batch with only the kept records. */
function rebuildBatch(bytes: Uint8Array, at: number, kept: Kept, tools: RecordTools): Uint8Array {
  const { section, keep, horizonMs, keepsBase = false } = kept
  const cursor = new RecordCursor(section)
  const oldBase = header.baseTimestamp(bytes, at)
  const isAppend = header.timestampType(bytes, at) === 'append'
  const appendMs = isAppend ? header.maxTimestamp(bytes, at) : null
  const out = new Writer(header.HEADER_BYTES + section.end - section.from)
  out.reserve(header.HEADER_BYTES)
  let base = keepsBase ? oldBase : horizonMs
  let maxTimestamp: number = header.NONE
  let count = 0
  while (cursor.next()) {
    if (keep[cursor.index] !== 1) continue
    const timestamp = appendMs ?? oldBase + cursor.timestampDelta
    base ??= timestamp
    if (timestamp > maxTimestamp) maxTimestamp = timestamp
    const delta = keepsBase ? cursor.timestampDelta : timestamp - base
    if (!Number.isSafeInteger(delta)) {
      // RecordCursor rejects such a delta. The batch gets no new horizon, so its tombstones stay.
      const unmoved = { ...kept, horizonMs: horizonOf(bytes, at), keepsBase: true }
      return rebuildBatch(bytes, at, unmoved, tools)
    }
    putRecord(out, cursor, delta)
    count++
  }
  assert(count > 0, 'A rebuilt batch has records')
  const plain = out.bytes()
  const codec = header.codec(bytes, at)
  const records = plain.subarray(header.HEADER_BYTES)
  const compressed = codec === 'none' ? records : tools.compression.compress(codec, records)
  const batch = new Uint8Array(header.HEADER_BYTES + compressed.length)
  batch.set(bytes.subarray(at, at + header.HEADER_BYTES))
  batch.set(compressed, header.HEADER_BYTES)
  const view = new DataView(batch.buffer)
  const bits = horizonMs === null ? 0 : header.Attribute.deleteHorizon
  view.setInt32(header.Field.length, batch.length - header.LOG_OVERHEAD_BYTES)
  view.setInt16(header.Field.attributes, header.attributes(bytes, at) | bits)
  putInt64(view, header.Field.baseTimestamp, base ?? header.NONE)
  putInt64(view, header.Field.maxTimestamp, appendMs ?? maxTimestamp)
  view.setInt32(header.Field.recordCount, count)
  return finishBatch(batch, tools)
}

/** Copies the record at the cursor, replacing its timestamp delta. */
function putRecord(out: Writer, cursor: RecordCursor, timestampDelta: number): void {
  const { bytes, recordEnd } = cursor
  const attributesAt = skipVarint(bytes, cursor.recordAt)
  const restAt = skipVarint(bytes, attributesAt + 1)
  const size = 1 + varlongBytes(timestampDelta) + recordEnd - restAt
  out.varint(size)
  out.int8(cursor.attributes)
  out.varlong(timestampDelta)
  out.raw(bytes.subarray(restAt, recordEnd))
}

/** Returns the position after the varint at `at`, which the cursor has already validated. */
function skipVarint(bytes: Uint8Array, at: number): number {
  let end = at
  while ((bytes[end] as number) >= 0x80) end++
  return end + 1
}

function putInt64(view: DataView, at: number, value: number): void {
  view.setInt32(at, Math.floor(value / 4294967296))
  view.setUint32(at + 4, value >>> 0)
}

/** Writes length and checksum of a complete batch. */
function finishBatch(batch: Uint8Array, tools: RecordTools): Uint8Array {
  const view = new DataView(batch.buffer, batch.byteOffset)
  view.setInt32(header.Field.length, batch.length - header.LOG_OVERHEAD_BYTES)
  view.setUint32(header.Field.crc, tools.crypto.crc32c(batch.subarray(header.Field.attributes)))
  return batch
}
