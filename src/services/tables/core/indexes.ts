// The syntax of `table.indexes`: a list of `name:path`, as in `customer:$.customer.id`. A path
// is `$` and any number of steps: `.field`, `[0]`, or `[*]` for all elements of an array.
import type { IndexSpec } from '../ports/tables.ts'

/** The most secondary indexes of one table. */
export const INDEXES_MAX = 16
const PATH_LENGTH_MAX = 255
const ITEM = /^([A-Za-z][\w-]{0,63}):(\$(?:\.[\p{L}\p{N}_-]+|\[(?:\d{1,6}|\*)\])*)$/u

/** Parses valid items. */
export const indexesOf = (items: readonly string[]): IndexSpec[] =>
  items.map((item) => {
    const at = item.indexOf(':')
    return { name: item.slice(0, at), path: item.slice(at + 1) }
  })

/** Returns why the items are invalid, or null. */
export function indexesFault(items: readonly string[]): string | null {
  if (items.length > INDEXES_MAX) return `a table has at most ${INDEXES_MAX} indexes`
  if (!items.every((item) => (ITEM.exec(item)?.[2]?.length ?? Infinity) <= PATH_LENGTH_MAX)) {
    return 'each item must be a name and a JSON path, as in customer:$.customer.id'
  }
  const names = new Set(indexesOf(items).map(({ name }) => name))
  return names.size < items.length ? 'it names an index twice' : null
}
