// Builds one Parquet file of a table from rows in leaves. hyparquet-writer encodes the levels, the
// page headers and the footer. Its own path from rows to pages is too slow for a log.
import { ByteWriter } from 'hyparquet-writer/src/bytewriter.js'
import { writeMetadata } from 'hyparquet-writer/src/metadata.js'
import { MiB } from '../../../../base/units.ts'
import type { RecordTools } from '../../../../record/section.ts'
import type { Schema } from '../format/columns.ts'
import type { FileFacts } from '../format/manifest.ts'
import { BOUND_BYTES_MAX, boundsOf, joined, statisticsOf, type Bounds } from './bounds.ts'
import type { Layout } from './layout.ts'
import { Leaf, type Footer } from './leaf.ts'
import { writePages } from './pages.ts'

type RowGroup = Footer['row_groups'][number]
type ColumnChunk = RowGroup['columns'][number]

/** The footer's key for the file's Iceberg schema. */
export const SCHEMA_KEY = 'iceberg.schema'
const MAGIC = 0x31524150
/** A row group ends after this many bytes before compression. */
const GROUP_BYTES = 32 * MiB
/** Manifests hold the statistics of this many columns, as those of Iceberg's own writer do. */
const STATISTICS_MAX = 100

/** A finished file. */
export interface BuiltFile extends FileFacts {
  readonly content: Uint8Array
}

/** A file that takes rows. */
export class FileBuilder {
  readonly leaves: readonly Leaf[]
  readonly #schema: Schema
  readonly #layout: Layout
  readonly #tools: RecordTools
  readonly #out = new ByteWriter(64)
  readonly #groups: RowGroup[] = []
  readonly #totals: { bounds: Bounds; nulls: number }[]
  readonly #offsets = new Map<number, [number, number, number]>()
  #rows = 0
  #flushedRows = 0
  #flushedBytes = 0
  #heldBytes = 0

  constructor(schema: Schema, layout: Layout, tools: RecordTools) {
    this.#schema = schema
    this.#layout = layout
    this.#tools = tools
    this.leaves = layout.leaves.map((type) => new Leaf(type))
    this.#totals = layout.leaves.map(() => ({ bounds: null, nulls: 0 }))
    this.#out.appendUint32(MAGIC)
  }

  /** Counts a row. Its entries must be in the leaves before the next `keep`. */
  count(partition: number, offset: number): void {
    this.#rows++
    const range = this.#offsets.get(partition)
    if (range === undefined) this.#offsets.set(partition, [partition, offset, offset])
    else if (offset > range[2]) range[2] = offset
    else if (offset < range[1]) range[1] = offset
  }

  /** Makes the counted rows final, and returns the bytes that they have added. */
  keep(): number {
    const before = this.#heldBytes
    let bytes = 0
    for (const leaf of this.leaves) bytes += leaf.keep()
    this.#heldBytes = bytes
    if (bytes >= GROUP_BYTES) this.#flush()
    return bytes - before
  }

  /** Drops the entries of an incomplete row, and returns their size. */
  undo(): number {
    return this.leaves.reduce((bytes, leaf) => bytes + leaf.undo(), 0)
  }

  /** Returns the file, or null if it has no rows. */
  finish(day: number | null): BuiltFile | null {
    if (this.#rows === 0) return null
    const content = this.take(true)
    const statistics = this.#totals.flatMap(({ bounds, nulls }, at) => {
      const { type } = this.leaves[at] as Leaf
      return at < STATISTICS_MAX && type.repetitionMax === 0
        ? statisticsOf(type, bounds, nulls)
        : []
    })
    const origin = {
      schemaId: this.#schema['schema-id'],
      rawBytes: this.#flushedBytes,
      crc32c: this.#tools.crypto.crc32c(content),
      offsets: [...this.#offsets.values()],
    }
    return { content, day, rows: this.#rows, bytes: content.length, statistics, origin }
  }

  /** Ends the row group, and with `isLast` the file. Returns the bytes since the last call. */
  take(isLast: boolean): Uint8Array {
    if (this.#rows > this.#flushedRows) this.#flush()
    if (isLast) this.#writeFooter()
    const bytes = new Uint8Array(this.#out.getBuffer())
    this.#out.index = 0
    return bytes
  }

  #writeFooter(): void {
    const footer = {
      version: 1,
      created_by: 'stratalog version 1',
      schema: this.#layout.elements,
      num_rows: BigInt(this.#rows),
      row_groups: this.#groups,
      key_value_metadata: [{ key: SCHEMA_KEY, value: JSON.stringify(this.#schema) }],
      metadata_length: 0,
    }
    writeMetadata(this.#out, footer, BOUND_BYTES_MAX)
    this.#out.appendUint32(MAGIC)
  }

  #flush(): void {
    const columns = this.leaves.map((leaf, at) => this.#chunk(leaf, at))
    this.#groups.push({
      columns,
      total_byte_size: columns.reduce(
        (sum, { meta_data }) => sum + (meta_data?.total_uncompressed_size ?? 0n),
        0n,
      ),
      num_rows: BigInt(this.#rows - this.#flushedRows),
    })
    this.#flushedRows = this.#rows
    this.#flushedBytes += this.#heldBytes
    this.#heldBytes = 0
  }

  #chunk(leaf: Leaf, at: number): ColumnChunk {
    const start = BigInt(this.#out.offset)
    const { rawBytes, nulls } = writePages(this.#out, leaf, this.#tools.compression)
    const bounds = boundsOf(leaf)
    const total = this.#totals[at] as { bounds: Bounds; nulls: number }
    total.bounds = joined(total.bounds, bounds)
    total.nulls += nulls
    const range = typeof bounds === 'object' && bounds
    const meta_data: ColumnChunk['meta_data'] = {
      type: leaf.type.element.type ?? 'BYTE_ARRAY',
      encodings: ['PLAIN', 'RLE'],
      path_in_schema: [...leaf.type.path],
      codec: 'ZSTD',
      num_values: BigInt(leaf.count),
      total_uncompressed_size: BigInt(rawBytes),
      total_compressed_size: BigInt(this.#out.offset) - start,
      data_page_offset: start,
      statistics: {
        null_count: BigInt(nulls),
        ...(range && { min_value: range[0], max_value: range[1] }),
      },
    }
    leaf.clear()
    return { file_offset: start, meta_data }
  }
}
