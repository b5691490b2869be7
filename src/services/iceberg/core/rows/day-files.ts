// The files that one conversion writes for one table: one for each day and version of the columns.
// Rows of further days share one file, so scattered timestamps cannot cost an object each.
import { findInvalidUtf8 } from '../../../../base/text.ts'
import type { BatchRecord } from '../../../../record/reader.ts'
import type { RecordTools } from '../../../../record/section.ts'
import type { Value } from '../../../schemas/core/shape.ts'
import type { Schema } from '../format/columns.ts'
import { ANY_DAY } from '../format/manifest.ts'
import { FileBuilder, type BuiltFile } from '../parquet/file.ts'
import { layoutOf, type Layout } from '../parquet/layout.ts'
import type { Leaf } from '../parquet/leaf.ts'
import type { Shredder } from './shred.ts'

/** The milliseconds of a day. */
export const DAY_MS = 86_400_000
/** The year 10000. Engines cannot show later times, so those count as missing. */
const TIMESTAMP_END_MS = 253_402_300_800_000

/** The days that get their own file, and the leaves that those files may have together. */
const [DAYS_MAX, DAY_LEAVES_MAX] = [40, 10_000]

const decoder = new TextDecoder()

/** Whether bytes are valid UTF-8. Most are ASCII, which needs no decoder. */
export function isUtf8(bytes: Uint8Array): boolean {
  let all = 0
  for (let at = 0; at < bytes.length; at++) all |= bytes[at] as number
  return all < 0x80 || findInvalidUtf8(bytes) < 0
}

const isTimed = ({ timestampMs }: BatchRecord): boolean =>
  timestampMs >= 0 && timestampMs < TIMESTAMP_END_MS

/** Writes the RECORD_COLUMNS. */
export function shredRecord(leaves: readonly Leaf[], partition: number, record: BatchRecord): void {
  const hasTime = isTimed(record)
  const partitions = leaves[0] as Leaf
  const offsets = leaves[1] as Leaf
  partitions.level(0, 0)
  partitions.int32(partition)
  offsets.level(0, 0)
  offsets.whole(record.offset)
  const times = leaves[2] as Leaf
  const keys = leaves[3] as Leaf
  const names = leaves[4] as Leaf
  const values = leaves[5] as Leaf
  times.level(0, hasTime ? 1 : 0)
  if (hasTime) times.whole(record.timestampMs, 1000)
  keys.level(0, record.key === null ? 0 : 1)
  if (record.key !== null) keys.bytes(record.key)
  // The levels are: 1 the list, 2 an item, 3 its struct, 4 its member.
  let repetition = 0
  for (const { key, value } of record.headers) {
    names.level(repetition, 4)
    if (isUtf8(key)) names.bytes(key)
    else names.text(decoder.decode(key))
    values.level(repetition, value === null ? 3 : 4)
    if (value !== null) values.bytes(value)
    repetition = 1
  }
  if (repetition > 0) return
  names.level(0, 1)
  values.level(0, 1)
}

/** Sorts rows into files. */
export class DayFiles {
  schema: Schema
  layout: Layout
  /** The size of all rows before compression, with the work on those that were undone. */
  rawBytes = 0
  /** The leaves of all files, which measure their fixed cost. */
  leafCount = 0
  readonly #tools: RecordTools
  readonly #open = new Map<number | null, FileBuilder>()
  readonly #done: BuiltFile[] = []

  constructor(schema: Schema, tools: RecordTools) {
    this.schema = schema
    this.layout = layoutOf(schema)
    this.#tools = tools
  }

  /** Adds a row. If `shred` throws, the row leaves no trace. */
  add(partition: number, record: BatchRecord, shred: Shredder, value: Value): void {
    const { timestampMs, offset } = record
    const file = this.#fileOf(isTimed(record) ? Math.floor(timestampMs / DAY_MS) : null)
    const { leaves } = file
    try {
      shred(leaves, value, 0, 0)
    } catch (error) {
      this.rawBytes += file.undo()
      throw error
    }
    shredRecord(leaves, partition, record)
    file.count(partition, offset)
    this.rawBytes += file.keep()
  }

  /** Ends the open files. Later rows get the new columns. */
  change(schema: Schema): void {
    this.finish()
    this.schema = schema
    this.layout = layoutOf(schema)
  }

  /** Ends the open files, and returns all files. */
  finish(): BuiltFile[] {
    for (const [day, builder] of this.#open) {
      const file = builder.finish(day)
      if (file !== null) this.#done.push(file)
    }
    this.#open.clear()
    return this.#done
  }

  #fileOf(day: number | null): FileBuilder {
    let file = this.#open.get(day)
    if (file === undefined) {
      const isCrowded = this.#open.size >= DAYS_MAX || this.leafCount >= DAY_LEAVES_MAX
      if (isCrowded && day !== ANY_DAY) return this.#fileOf(ANY_DAY)
      this.#open.set(day, (file = new FileBuilder(this.schema, this.layout, this.#tools)))
      this.leafCount += file.leaves.length
    }
    return file
  }
}
