// The order of scans and queries, and the merge of the partitions' results. Rows sort by stored
// term and then by key, both as bytes, which is also SQLite's order of blobs.
//
// Each partition reports how far it has looked. The merge keeps only rows up to the nearest such
// place, so no partition can later add a row before them. It holds one page, however many
// partitions there are.
import { compareBytes } from '../../../../base/bytes.ts'
import type { Row, SortKey } from '../../ports/table-index.ts'
import type { KeyRange } from '../../ports/tables.ts'

/** The term of a row in the order of the keys. */
export const NO_TERM: Uint8Array = new Uint8Array(0)

/** Returns the first byte string after `bytes`. */
export function successorOf(bytes: Uint8Array): Uint8Array {
  const next = new Uint8Array(bytes.length + 1)
  next.set(bytes)
  return next
}

/** Whether a range contains a key. */
export const isInRange = ({ from, to }: KeyRange, key: Uint8Array): boolean =>
  (from === null || compareBytes(key, from) >= 0) && (to === null || compareBytes(key, to) < 0)

/** The size of a row, for the limits of pages and steps. */
export const rowBytes = ({ key, value }: Row): number => key.length + (value?.length ?? 0)

/** Rows in order, and the place after which more may follow. Null is the end. */
export interface Stretch {
  readonly rows: readonly (Row & SortKey)[]
  readonly next: SortKey | null
}

/** Joins the stretches of two sets of partitions that begin at the same place. */
export function merge(
  a: Stretch,
  b: Stretch,
  limits: { readonly rowsMax: number; readonly bytesMax: number; readonly isDescending: boolean },
): Stretch {
  const sign = limits.isDescending ? -1 : 1
  const compare = (x: SortKey, y: SortKey): number =>
    sign * (compareBytes(x.term, y.term) || compareBytes(x.key, y.key))
  const next = a.next === null || (b.next !== null && compare(b.next, a.next) < 0) ? b.next : a.next
  const rows: (Row & SortKey)[] = []
  let bytes = 0
  for (const row of [...a.rows, ...b.rows].sort(compare)) {
    if (next !== null && compare(row, next) > 0) break
    const last = rows.at(-1)
    const isFull = rows.length >= limits.rowsMax || (bytes += rowBytes(row)) > limits.bytesMax
    if (last !== undefined && isFull) return { rows, next: { term: last.term, key: last.key } }
    rows.push(row)
  }
  return { rows, next }
}
