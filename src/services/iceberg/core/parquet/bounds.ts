// The lowest and the highest value of a column, by which engines skip files and row groups.
// Decimals and columns with NaN get no bounds, and neither do texts that cannot be shortened.
import { unconvertMinMax } from 'hyparquet-writer/src/unconvert.js'
import { compareBytes } from '../../../../base/bytes.ts'
import type { ColumnStatistics } from '../format/manifest.ts'
import type { Leaf, LeafType } from './leaf.ts'

type Bound = boolean | number | bigint | Uint8Array

/** Inclusive bounds. They are null if all values are null, and `unknown` if they have no order. */
export type Bounds = readonly [Bound, Bound] | null | 'unknown'

/** The length to which the bounds of texts and bytes are truncated. */
export const BOUND_BYTES_MAX = 32

const isBelow = (a: Bound, b: Bound): boolean =>
  a instanceof Uint8Array ? compareBytes(a, b as Uint8Array) < 0 : (a as number) < (b as number)

/** Returns bounds that cover both. */
export function joined(a: Bounds, b: Bounds): Bounds {
  if (a === 'unknown' || b === 'unknown') return 'unknown'
  if (a === null || b === null) return a ?? b
  return [isBelow(b[0], a[0]) ? b[0] : a[0], isBelow(a[1], b[1]) ? b[1] : a[1]]
}

function bytesBounds({ values, view, end }: Leaf): Bounds {
  const isBelowAt = (a: number, b: number): boolean => {
    const lengthA = view.getUint32(a, true)
    const lengthB = view.getUint32(b, true)
    const stop = 4 + Math.min(lengthA, lengthB)
    let i = 4
    while (i + 4 <= stop && view.getInt32(a + i) === view.getInt32(b + i)) i += 4
    for (; i < stop; i++) {
      const difference = (values[a + i] as number) - (values[b + i] as number)
      if (difference !== 0) return difference < 0
    }
    return lengthA < lengthB
  }
  let [lowAt, highAt] = [0, 0]
  for (let at = 0; at < end; at += 4 + view.getUint32(at, true)) {
    if (isBelowAt(at, lowAt)) lowAt = at
    else if (isBelowAt(highAt, at)) highAt = at
  }
  const copy = (at: number): Uint8Array =>
    new Uint8Array(values.subarray(at + 4, at + 4 + view.getUint32(at, true)))
  return [copy(lowAt), copy(highAt)]
}

function longBounds({ view, end }: Leaf): Bounds {
  // Comparing halves allocates no bigint.
  const compare = (a: number, b: number): number =>
    view.getInt32(a + 4, true) - view.getInt32(b + 4, true) ||
    view.getUint32(a, true) - view.getUint32(b, true)
  let [lowAt, highAt] = [0, 0]
  for (let at = 8; at < end; at += 8) {
    if (compare(at, lowAt) < 0) lowAt = at
    else if (compare(at, highAt) > 0) highAt = at
  }
  return [view.getBigInt64(lowAt, true), view.getBigInt64(highAt, true)]
}

/** Returns the bounds of a leaf's values. */
export function boundsOf(leaf: Leaf): Bounds {
  const { view, end } = leaf
  const { element, width, repetitionMax } = leaf.type
  const { type } = element
  if (repetitionMax > 0 || element.converted_type === 'DECIMAL') return 'unknown'
  if (end === 0) return null
  if (type === 'BYTE_ARRAY') return bytesBounds(leaf)
  if (type === 'INT64') return longBounds(leaf)
  let [low, high] = [Infinity, -Infinity]
  for (let at = 0, value; at < end; at += width) {
    if (type === 'INT32') value = view.getInt32(at, true)
    else if (type === 'DOUBLE') value = view.getFloat64(at, true)
    else value = type === 'FLOAT' ? view.getFloat32(at, true) : view.getUint8(at)
    low = Math.min(low, value)
    high = Math.max(high, value)
  }
  if (Number.isNaN(low)) return 'unknown'
  // Parquet requires that a bound of zero covers both signs.
  return type === 'BOOLEAN' ? [low === 1, high === 1] : [low || -0, high || 0]
}

/** Returns a column's statistics for a manifest. Iceberg encodes bounds as Parquet does. */
export function statisticsOf(
  { element }: LeafType,
  bounds: Bounds,
  nulls: number,
): ColumnStatistics {
  const encode = (side: 0 | 1): Uint8Array | null => {
    if (bounds === null || bounds === 'unknown') return null
    const bytes = unconvertMinMax(bounds[side], element, side === 1, BOUND_BYTES_MAX)
    return bytes === undefined || bytes.length > BOUND_BYTES_MAX ? null : new Uint8Array(bytes)
  }
  const [lower, upper] = [encode(0), encode(1)]
  const isKnown = lower !== null && upper !== null
  return { id: element.field_id as number, nulls, lower: isKnown ? lower : null, upper }
}
