// Writes records as one Parquet file that is sent while it grows, for exports. It has the first
// columns of a table. A value is in `value` if it is text, and otherwise in `kafka_bytes`.
import { OperatingError } from '../../../../base/errors.ts'
import { findInvalidUtf8 } from '../../../../base/text.ts'
import { MiB } from '../../../../base/units.ts'
import type { BatchRecord } from '../../../../record/reader.ts'
import type { RecordTools } from '../../../../record/section.ts'
import { RECORD_COLUMNS, column, type Schema } from '../format/columns.ts'
import { shredRecord } from '../rows/day-files.ts'
import { FileBuilder } from './file.ts'
import { layoutOf } from './layout.ts'
import type { Leaf } from './leaf.ts'

/** A gateway compresses a row group in one turn, and holds all their descriptions to the end. */
const GROUP_BYTES = 2 * MiB
const GROUPS_MAX = 5_000

const SCHEMA: Schema = {
  type: 'struct',
  'schema-id': 0,
  fields: [...RECORD_COLUMNS, column(9, 'value', 'string'), column(10, 'kafka_bytes', 'binary')],
}

/** One file. */
export class ParquetStream {
  readonly #file: FileBuilder
  #heldBytes = 0
  #groups = 0

  constructor(tools: RecordTools) {
    this.#file = new FileBuilder(SCHEMA, layoutOf(SCHEMA), tools)
  }

  /** Adds a row. Returns the file's next bytes if the row ends a group, and otherwise null. */
  add(partition: number, record: BatchRecord): Uint8Array | null {
    const { value } = record
    const { leaves } = this.#file
    const isText = value !== null && findInvalidUtf8(value) < 0
    shredRecord(leaves, partition, record)
    for (const [at, bytes] of [isText ? value : null, isText ? null : value].entries()) {
      const leaf = leaves.at(at - 2) as Leaf
      leaf.level(0, bytes === null ? 0 : 1)
      if (bytes !== null) leaf.bytes(bytes)
    }
    this.#file.count(partition, record.offset)
    this.#heldBytes += this.#file.keep()
    if (this.#heldBytes < GROUP_BYTES) return null
    this.#heldBytes = 0
    if (++this.#groups <= GROUPS_MAX) return this.#file.take(false)
    throw new OperatingError('refused', 'A Parquet export holds 10 GB of records: split the range')
  }

  /** Returns the rest of the file. */
  finish(): Uint8Array {
    return this.#file.take(true)
  }
}
