// Binary search in sorted strings, for listings that resume at a cursor.

/** Returns the index of the first name >= `from`. `names` must be sorted by code unit. */
export function firstAtLeast(names: readonly string[], from: string): number {
  let low = 0
  let high = names.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((names[middle] ?? '') < from) low = middle + 1
    else high = middle
  }
  return low
}
