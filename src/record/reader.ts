// Decodes stored batches into record objects for the gateway, coordinators and the CLI, and
// searches a batch by timestamp. Keys and values are views into the batch, or into a new buffer if
// the batch is compressed. Control records are returned like any others. control.ts decodes them.
import type { Offset } from '../base/units.ts'
import { RecordCursor } from './cursor.ts'
import type { RecordHeader } from './cursor.ts'
import * as header from './header.ts'
import { recordsSection } from './section.ts'
import type { Section, SectionSource } from './section.ts'

/** A decoded record. Null is distinct from empty. Headers keep their order and duplicates. */
export interface BatchRecord {
  readonly offset: Offset
  /** Milliseconds since 1970, -1 for none; the append time in a LogAppendTime batch. */
  readonly timestampMs: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeader[]
  /** Record-level attributes. Kafka does not use them and writes 0. */
  readonly attributes: number
}

/** The result of a timestamp search. */
export interface TimedRecord {
  readonly offset: Offset
  readonly timestampMs: number
}

/**
 * Yields the records of the batch at `at`. Iteration throws FormatError if the batch is malformed
 * or exceeds the decompression limit. Does not verify the CRC. A caller that has the batch's
 * `section` saves a second decompression.
 */
export function* readBatch(
  bytes: Uint8Array,
  at: number,
  source: SectionSource,
  section?: Section,
): Generator<BatchRecord, void, undefined> {
  const cursor = new RecordCursor(section ?? recordsSection(bytes, at, source))
  const base = header.baseOffset(bytes, at)
  const times = timesOf(bytes, at)
  while (cursor.next()) {
    yield {
      offset: (base + cursor.offsetDelta) as Offset,
      timestampMs: times.fixed ?? times.base + cursor.timestampDelta,
      key: cursor.key(),
      value: cursor.value(),
      headers: cursor.headers(),
      attributes: cursor.attributes,
    }
  }
}

/**
 * Returns the first record with offset ≥ `from` and timestamp ≥ `timestampMs` in the batch at `at`,
 * or null. Skips decompression if the batch's max timestamp is smaller. Throws like `readBatch`.
 */
export function findTimestampInBatch(
  bytes: Uint8Array,
  at: number,
  timestampMs: number,
  source: SectionSource,
  from = 0,
): TimedRecord | null {
  if (header.maxTimestamp(bytes, at) < timestampMs) return null
  const times = timesOf(bytes, at)
  const cursor = new RecordCursor(recordsSection(bytes, at, source))
  while (cursor.next()) {
    const time = times.fixed ?? times.base + cursor.timestampDelta
    if (time < timestampMs) continue
    const offset = (header.baseOffset(bytes, at) + cursor.offsetDelta) as Offset
    if (offset < from) continue
    return { offset, timestampMs: time }
  }
  return null
}

/**
 * Returns the first record with the largest timestamp among those with offset ≥ `from` in the batch
 * at `at`. Returns null if none of them has a timestamp. Throws like `readBatch`.
 */
export function maxTimestampInBatch(
  bytes: Uint8Array,
  at: number,
  source: SectionSource,
  from = 0,
): TimedRecord | null {
  const times = timesOf(bytes, at)
  const cursor = new RecordCursor(recordsSection(bytes, at, source))
  const minDelta = from - header.baseOffset(bytes, at)
  let max: number = header.NONE
  let maxDelta = -1
  while (cursor.next()) {
    if (cursor.offsetDelta < minDelta) continue
    const time = times.fixed ?? times.base + cursor.timestampDelta
    if (time <= max) continue
    max = time
    maxDelta = cursor.offsetDelta
  }
  if (maxDelta < 0) return null
  return { offset: (header.baseOffset(bytes, at) + maxDelta) as Offset, timestampMs: max }
}

/** Returns the base timestamp and, for LogAppendTime, the timestamp shared by all records. */
function timesOf(bytes: Uint8Array, at: number): { base: number; fixed: number | null } {
  const base = header.baseTimestamp(bytes, at)
  const appended = header.timestampType(bytes, at) === 'append'
  return { base, fixed: appended ? header.maxTimestamp(bytes, at) : null }
}
