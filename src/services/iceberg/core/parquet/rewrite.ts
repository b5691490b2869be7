// Merges files of one day and one schema, and drops the rows that the log no longer has. It copies
// encoded values from leaf to leaf, so no value is decoded and none can change.
import { parquetMetadata } from 'hyparquet/src/metadata.js'
import type { RecordTools } from '../../../../record/section.ts'
import type { Schema } from '../format/columns.ts'
import { FileBuilder, SCHEMA_KEY, type BuiltFile } from './file.ts'
import { layoutOf } from './layout.ts'
import { Leaf } from './leaf.ts'
import { readPages } from './pages.ts'

type RowGroup = ReturnType<typeof parquetMetadata>['row_groups'][number]

/** A rewrite of one or more files. */
export interface RewriteJob {
  readonly kind: 'rewrite'
  readonly day: number | null
  /** The checksum of each file. */
  readonly checksums: readonly number[]
  /** The log start offsets, by partition. */
  readonly starts: readonly number[]
  /** The exclusive ends of the rows to keep. If it is given, a missing partition keeps none. */
  readonly ends?: readonly number[]
}

/** The new file, which is null if no row is left, or the index of a damaged input. */
export type Rewritten = { readonly file: BuiltFile | null } | { readonly damagedAt: number }

/** Copies the rows whose entry in `isKept` is 1. */
function copyRows(from: Leaf, to: Leaf, isKept: Uint8Array): void {
  const { repetitions, definitions, values, count } = from
  let [row, at, runAt] = [-1, 0, 0]
  for (let entry = 0; entry < count; entry++) {
    if (repetitions[entry] === 0) row++
    const size = definitions[entry] === from.type.definitionMax ? from.sizeAt(at) : 0
    if (isKept[row] === 1) to.level(repetitions[entry] as number, definitions[entry] as number)
    else {
      if (at > runAt) to.raw(values.subarray(runAt, at))
      runAt = at + size
    }
    at += size
  }
  to.raw(values.subarray(runAt, at))
}

/** Returns the Iceberg schema of a file. */
export function schemaOf(footer: ReturnType<typeof parquetMetadata> | undefined): Schema {
  const stored = footer?.key_value_metadata?.find(({ key }) => key === SCHEMA_KEY)
  return JSON.parse(stored?.value ?? '') as Schema
}

/** Fills the first leaves with those of a row group. */
export function readLeaves(
  file: Uint8Array,
  group: RowGroup,
  leaves: Leaf[],
  tools: RecordTools,
): void {
  leaves.forEach((leaf, at) => {
    const chunk = group.columns[at]?.meta_data
    const [from, size] = [Number(chunk?.data_page_offset), Number(chunk?.total_compressed_size)]
    leaf.clear()
    readPages(file.subarray(from, from + size), leaf, tools.compression)
  })
}

/** A search for records among the rows of one file. */
export interface SearchJob {
  readonly kind: 'search'
  readonly checksum: number
  /** Each is a partition and an offset, joined by a space. */
  readonly places: ReadonlySet<string>
}

/** Returns the places that have a row in the file, or null if it is damaged. */
export function search(job: SearchJob, file: Uint8Array, tools: RecordTools): string[] | null {
  if (tools.crypto.crc32c(file) !== job.checksum) return null
  const footer = parquetMetadata(file)
  const leaves = layoutOf(schemaOf(footer)).leaves.map((type) => new Leaf(type))
  const [partitions, offsets] = leaves as [Leaf, Leaf]
  const found: string[] = []
  for (const group of footer.row_groups) {
    readLeaves(file, group, [partitions, offsets], tools)
    for (let row = 0; row < partitions.count; row++) {
      const offset = offsets.view.getBigInt64(8 * row, true)
      const place = `${partitions.view.getInt32(4 * row, true)} ${offset}`
      if (job.places.has(place)) found.push(place)
    }
  }
  return found
}

/** Runs a rewrite. */
export function rewrite(
  { day, checksums, starts, ends }: RewriteJob,
  files: readonly Uint8Array[],
  tools: RecordTools,
): Rewritten {
  const damagedAt = files.findIndex((file, at) => tools.crypto.crc32c(file) !== checksums[at])
  if (damagedAt >= 0) return { damagedAt }
  const footers = files.map((file) => parquetMetadata(file))
  const schema = schemaOf(footers[0])
  const layout = layoutOf(schema)
  const builder = new FileBuilder(schema, layout, tools)
  const leaves = layout.leaves.map((type) => new Leaf(type))
  const [partitions, offsets] = leaves as [Leaf, Leaf]
  for (const [index, file] of files.entries()) {
    for (const group of footers[index]?.row_groups ?? []) {
      readLeaves(file, group, leaves, tools)
      const isKept = new Uint8Array(partitions.count)
      for (let row = 0; row < isKept.length; row++) {
        const partition = partitions.view.getInt32(4 * row, true)
        const offset = Number(offsets.view.getBigInt64(8 * row, true))
        if (offset < (starts[partition] ?? 0)) continue
        if (ends !== undefined && offset >= (ends[partition] ?? 0)) continue
        isKept[row] = 1
        builder.count(partition, offset)
      }
      leaves.forEach((leaf, at) => copyRows(leaf, builder.leaves[at] as Leaf, isKept))
      builder.keep()
    }
  }
  return { file: builder.finish(day) }
}
