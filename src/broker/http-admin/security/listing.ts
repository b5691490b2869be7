// Filters, sorts and pages a list. A cluster holds up to 200,000 ACLs, and sorting them all would
// stall the broker. Only the items that can still reach the wanted page are sorted.
import type { Listed, Listing } from '../../../ports/admin/security.ts'

/** Returns a test of whether one of some names contains `search`, in any case. */
export function containing(search: string): (names: readonly (string | null)[]) => boolean {
  const wanted = search.toLowerCase()
  return (names) => wanted === '' || names.some((name) => name?.toLowerCase().includes(wanted))
}

/** The values by which an item is sorted, the first one first. Its strings are searched. */
type Key = readonly (string | number)[]

function compare(a: Key, b: Key): number {
  for (let at = 0; at < a.length; at++) {
    if (a[at] !== b[at]) return (a[at] ?? '') < (b[at] ?? '') ? -1 : 1
  }
  return 0
}

/** Returns one page. All keys must have the same shape, and differ from each other. */
export function listed<Item, Shown>(
  items: Iterable<Item>,
  { search, offset, limit }: Listing,
  keyOf: (item: Item) => Key,
  show: (item: Item) => Shown,
): Listed<Shown> {
  const matches = containing(search)
  const end = offset + limit
  const kept: { readonly item: Item; readonly key: Key }[] = []
  const prune = (): void => void kept.sort((a, b) => compare(a.key, b.key)).splice(end)
  let last: Key | undefined
  let total = 0
  for (const item of items) {
    const key = keyOf(item)
    if (search !== '' && !matches(key.filter((part) => typeof part === 'string'))) continue
    total++
    if (last !== undefined && compare(key, last) > 0) continue
    if (kept.push({ item, key }) < 2 * end) continue
    prune()
    last = kept.at(-1)?.key
  }
  prune()
  return { total, items: kept.slice(offset).map(({ item }) => show(item)) }
}
