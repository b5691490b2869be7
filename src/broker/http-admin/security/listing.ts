// Filters, sorts and pages a list. A cluster holds up to 200,000 ACLs, and sorting them all would
// stall the broker. A partial quicksort orders only the wanted page, and yields to other work.
import { nextTurn } from '../../../base/slices.ts'
import type { Listed, Listing } from '../../../ports/admin/security.ts'
import type { Clock } from '../../../ports/clock.ts'

/** The items that are handled in one turn of the event loop. */
const SLICE = 2000

/** A request for a page. */
interface ListCall {
  readonly query: Listing
  readonly broker: { readonly ports: { readonly clock: Pick<Clock, 'turn'> } }
}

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

/** Returns one page. All keys must have the same shape. */
export async function listed<Item, Shown>(
  { query: { search, offset, limit }, broker }: ListCall,
  items: readonly Item[],
  keyOf: (item: Item) => Key,
  show: (item: Item) => Shown,
): Promise<Listed<Shown>> {
  /** Returns the items for which `sideOf` is -1, 0 and 1. */
  const split = async (pool: readonly Item[], sideOf: (key: Key) => number) => {
    const sides: [Item[], Item[], Item[]] = [[], [], []]
    for (let at = 0; at < pool.length; at += SLICE) {
      if (at > 0) await nextTurn(broker.ports.clock)
      for (const item of pool.slice(at, at + SLICE)) sides[1 + sideOf(keyOf(item))]?.push(item)
    }
    return sides
  }
  /** Returns the part of the page that lies in `pool`, whose first item has the rank `first`. */
  const select = async (pool: readonly Item[], first: number): Promise<Item[]> => {
    const middle = pool[pool.length >> 1]
    if (middle === undefined || first >= offset + limit || first + pool.length <= offset) return []
    const pivot = keyOf(middle)
    const [low, equal, high] = await split(pool, (key) => compare(key, pivot))
    const rank = first + low.length
    return [
      ...(await select(low, first)),
      ...equal.filter((_, at) => rank + at >= offset && rank + at < offset + limit),
      ...(await select(high, rank + equal.length)),
    ]
  }
  const matches = containing(search)
  const isOut = (key: Key): number => Number(!matches(key.filter((one) => typeof one === 'string')))
  const found = search === '' ? items : (await split(items, isOut))[1]
  return { total: found.length, items: (await select(found, 0)).map(show) }
}
