// Sums up the values of each column of a file, so that two tables can be compared however their
// rows are divided into files. A value counts with its row, and a number by its exact value, so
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
  readonly checksum?: number
  readonly starts?: readonly number[]
  readonly ends?: readonly number[]
  /** Selects the rows with a timestamp in `[fromMs, toMs)`. */
  readonly times?: { readonly fromMs: number; readonly toMs: number } | null
}

/** By the id of a primitive column: the number of its values, and the sum of their hashes. */
export type Digest = Map<number, [count: number, sum: number]>

const scratch = new DataView(new ArrayBuffer(8))

function mix(hash: number, word: number): number {
  const product = Math.imul(hash ^ word, 0x9e3779b1)
  return Math.imul(product ^ (product >>> 15), 0x85ebca6b)
}

function hashOfDouble(value: number): number {
  scratch.setFloat64(0, value)
  return Number.isNaN(value) ? -1 : mix(mix(0, scratch.getInt32(0)), scratch.getInt32(4))
}

/** A whole number that a double holds has the hash of that double. */
function hashOfDecimal(unscaled: bigint, scale: number): number {
  let [digits, hash] = [unscaled, scale]
  for (; hash > 0 && digits % 10n === 0n; hash--) digits /= 10n
  if (hash === 0 && BigInt(Number(digits)) === digits) return hashOfDouble(Number(digits))
  hash = mix(-1, hash)
  for (let word = 0; word < 4; word++, digits >>= 32n)
    hash = mix(hash, Number(BigInt.asIntN(32, digits)))
  return hash
}

function hashOf({ view, values, type }: Leaf, at: number, size: number): number {
  const { type: kind, scale = 0 } = type.element
  if (kind === 'BYTE_ARRAY') return crc32c(values.subarray(at, at + size))
  if (kind === 'BOOLEAN') return hashOfDouble(view.getUint8(at))
  if (kind === 'FLOAT') return hashOfDouble(view.getFloat32(at, true))
  if (kind === 'DOUBLE') return hashOfDouble(view.getFloat64(at, true))
  if (kind === 'FIXED_LEN_BYTE_ARRAY') {
    const bits = values.subarray(at, at + size).reduce((sum, one) => (sum << 8n) | BigInt(one), 0n)
    return hashOfDecimal(BigInt.asIntN(8 * size, bits), scale)
  }
  const whole = kind === 'INT32' ? view.getInt32(at, true) : view.getBigInt64(at, true)
  const isSmall = scale === 0 && Number.isSafeInteger(Number(whole))
  return isSmall ? hashOfDouble(Number(whole)) : hashOfDecimal(BigInt(whole), scale)
}

/** Returns the timestamp of each row in milliseconds, or NaN. */
function timesOf({ count, definitions, view }: Leaf): number[] {
  let at = -8
  return Array.from({ length: count }, (_, row) =>
    definitions[row] === 0 ? NaN : Number(view.getBigInt64((at += 8), true) / 1000n),
  )
}

/** Adds the digest of further rows to `sums`. */
export function addDigest(sums: Digest, more: Digest): void {
  for (const [id, [count, sum]] of more) {
    const [before = 0, total = 0] = sums.get(id) ?? []
    sums.set(id, [before + count, (total + sum) | 0])
  }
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
  { checksum, starts = [], ends, times }: DigestJob,
  [file = new Uint8Array(0), ...others]: readonly Uint8Array[],
  tools: RecordTools,
): Digest | null {
  if (checksum !== undefined && tools.crypto.crc32c(file) !== checksum) return null
  const excluded = new Set<string>()
  for (const other of others)
    for (const leaves of groupsOf(other, tools, 2))
      for (let row = 0; row < (leaves[0] as Leaf).count; row++)
        excluded.add(placeAt(leaves, row).join())
  const left: [number, number] = [0, 0]
  const sums: Digest = new Map([[0, left]])
  for (const leaves of groupsOf(file, tools)) {
    const isTimely =
      times && timesOf(leaves[2] as Leaf).map((ms) => ms >= times.fromMs && ms < times.toMs)
    const seeds = Array.from({ length: (leaves[0] as Leaf).count }, (_, row) => {
      const [partition, offset] = placeAt(leaves, row)
      if (offset < (starts[partition] ?? 0) || (ends && offset >= (ends[partition] ?? 0)))
        return null
      if (isTimely?.[row] === false) return null
      if (!excluded.has(`${partition},${offset}`))
        return mix(mix(mix(1, partition), offset), offset / 2 ** 32)
      left[0]++
      return null
    })
    for (const leaf of leaves) {
      const id = leaf.type.element.field_id ?? 0
      const total = sums.get(id) ?? [0, 0]
      sums.set(id, total)
      for (let [entry, row, at, index] = [0, -1, 0, 0]; entry < leaf.count; entry++, index++) {
        if (leaf.repetitions[entry] === 0) [row, index] = [row + 1, 0]
        if (leaf.definitions[entry] !== leaf.type.definitionMax) continue
        const [size, seed = null] = [leaf.sizeAt(at), seeds[row]]
        if (seed !== null) {
          total[0]++
          total[1] = (total[1] + mix(mix(seed, index), hashOf(leaf, at, size))) | 0
        }
        at += size
      }
    }
  }
  return sums
}
