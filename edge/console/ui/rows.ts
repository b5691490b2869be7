// Sorts and pages the rows of a table.

/** What a column sorts by. Unknown values come last in both directions. */
export type SortValue = string | number | null | undefined

const COLLATOR = new Intl.Collator('en', { numeric: true })

/** Sorts a copy. Digits in text compare as numbers, and equal rows keep their order. */
export function sorted<T>(
  rows: readonly T[],
  valueOf: (row: T) => SortValue,
  isDescending: boolean,
): T[] {
  const sign = isDescending ? -1 : 1
  return rows
    .map((row) => ({ row, value: valueOf(row) ?? null }))
    .sort(({ value: a }, { value: b }) => {
      if (a === null || b === null) return Number(a === null) - Number(b === null)
      if (typeof a === 'number' && typeof b === 'number') return sign * (a - b)
      return sign * COLLATOR.compare(String(a), String(b))
    })
    .map(({ row }) => row)
}

/** Returns the rows `[from, to)` of the nearest page that exists. Pages count from 1. */
export function pageRange(wanted: { page: number; pageSize: number; total: number }): {
  page: number
  from: number
  to: number
} {
  const { pageSize, total } = wanted
  const page = Math.max(1, Math.min(wanted.page, Math.ceil(total / pageSize)))
  return { page, from: (page - 1) * pageSize, to: Math.min(total, page * pageSize) }
}
