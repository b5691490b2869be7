// Sums up the values of each column of a file, so that two tables can be compared however their
// rows are divided into files. A value counts with its row, and a number counts as a double, so
// that a wider type changes nothing.
import { parquetMetadata } from 'hyparquet/src/metadata.js'
import { crc32c } from '../../../../base/crc32c.ts'
import type { RecordTools } from '../../../../record/section.ts'
import { layoutOf } from './layout.ts'
import { Leaf } from './leaf.ts'
import { readLeaves, schemaOf } from './rewrite.ts'

/**
 * The digest of the rows of one file in `[starts, ends)`, which are by partition. Further files in
 * the job's views name rows to leave out.
 */
export interface DigestJob {
  readonly kind: 'digest'
  readonly checksum: number
  readonly starts: readonly number[]
  readonly ends: readonly number[]
}

/** By the id of a primitive column: the number of its values, and the sum of their hashes. */
export type Digest = Map<number, [count: number, sum: number]>

const scratch = new DataView(new ArrayBuffer(8))

function mix(hash: number, word: number): number {
  const product = Math.imul(hash ^ word, 0x9e3779b1)
  return Math.imul(product ^ (product >>> 15), 0x85ebca6b)
}

function numberAt({ view, type }: Leaf, at: number, size: number): number | undefined {
  const kind = type.element.type
  if (kind === 'INT32') return view.getInt32(at, true)
  if (kind === 'INT64') return view.getInt32(at + 4, true) * 2 ** 32 + view.getUint32(at, true)
  if (kind === 'FLOAT') return view.getFloat32(at, true)
  if (kind === 'DOUBLE') return view.getFloat64(at, true)
  if (kind !== 'FIXED_LEN_BYTE_ARRAY') return undefined
  return view.getInt32(at + size - 8) * 2 ** 32 + view.getUint32(at + size - 4)
}

function hashOf(leaf: Leaf, at: number, size: number): number {
  const number = numberAt(leaf, at, size)
  if (number === undefined) return crc32c(leaf.values.subarray(at, at + size))
  scratch.setFloat64(0, number)
  return Number.isNaN(number) ? -1 : mix(mix(0, scratch.getInt32(0)), scratch.getInt32(4))
}

/** Yields the leaves of each row group. With `count`, only so many are filled. */
function* groupsOf(file: Uint8Array, tools: RecordTools, count?: number): Generator<Leaf[]> {
  const footer = parquetMetadata(file)
  const leaves = layoutOf(schemaOf(footer))
    .leaves.slice(0, count)
    .map((type) => new Leaf(type))
  for (const group of footer.row_groups) {
    readLeaves(file, group, leaves, tools)
    yield leaves
  }
}

const placeAt = (leaves: Leaf[], row: number): [partition: number, offset: number] => [
  (leaves[0] as Leaf).view.getInt32(4 * row, true),
  Number((leaves[1] as Leaf).view.getBigInt64(8 * row, true)),
]

/** Returns null if the file is damaged. The id 0 counts the rows that were left out. */
export function digest(
  { checksum, starts, ends }: DigestJob,
  [file = new Uint8Array(0), ...others]: readonly Uint8Array[],
  tools: RecordTools,
): Digest | null {
  if (tools.crypto.crc32c(file) !== checksum) return null
  const excluded = new Set<string>()
  for (const other of others)
    for (const leaves of groupsOf(other, tools, 2))
      for (let row = 0; row < (leaves[0] as Leaf).count; row++)
        excluded.add(placeAt(leaves, row).join())
  const left: [number, number] = [0, 0]
  const sums: Digest = new Map([[0, left]])
  for (const leaves of groupsOf(file, tools)) {
    const seeds = Array.from({ length: (leaves[0] as Leaf).count }, (_, row) => {
      const [partition, offset] = placeAt(leaves, row)
      if (offset < (starts[partition] ?? 0) || offset >= (ends[partition] ?? 0)) return null
      if (!excluded.has(`${partition},${offset}`))
        return mix(mix(partition, offset), offset / 2 ** 32)
      left[0]++
      return null
    })
    for (const leaf of leaves) {
      const id = leaf.type.element.field_id ?? 0
      const total = sums.get(id) ?? [0, 0]
      sums.set(id, total)
      for (let [entry, row, at, index] = [0, -1, 0, 0]; entry < leaf.count; entry++) {
        if (leaf.repetitions[entry] === 0) [row, index] = [row + 1, 0]
        if (leaf.definitions[entry] !== leaf.type.definitionMax) continue
        const [size, seed = null] = [leaf.sizeAt(at), seeds[row]]
        if (seed !== null) {
          total[0]++
          total[1] = (total[1] + mix(mix(seed, index++), hashOf(leaf, at, size))) | 0
        }
        at += size
      }
    }
  }
  return sums
}
