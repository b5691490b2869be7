// Decides whether the rows of a table keep their values when the log is converted again.
//
//   - Each row has the same values as before, in whichever columns.
//   - A column that both tables have gives none away, unless its field is split or mixed.
//
// So values move only out of the columns that the rebuild dissolves, and none is new.
import { idsOf, type Columns, type Identity } from './format/columns.ts'
import type { Digest } from './parquet/digest.ts'

/** The columns of a table, and the digest of some of its rows. */
export interface Digested {
  readonly columns: Columns
  readonly sums: Digest
}

/** The names of top-level columns whose values differ. */
export interface Differences {
  readonly changed: readonly string[]
  /** Those that a join may round or turn into JSON text. A digest cannot follow that. */
  readonly converted: readonly string[]
}

/** A top-level column, with all ids and fields in it. */
interface Top {
  readonly name: string
  readonly ids: readonly number[]
  readonly fields: readonly Identity[]
}

const topsOf = ({ schema, fields }: Columns): Top[] =>
  schema.fields.map(({ id, name, type }) => {
    const ids = [id, ...idsOf(type)]
    const own = fields[0]?.find(({ columns }) =>
      columns.some((c) => [c.id, c.exactId].includes(id)),
    )
    const inner = ids.flatMap((at) => fields[at] ?? [])
    return { name: own?.name ?? name, ids, fields: own ? [own, ...inner] : inner }
  })

function totalOf({ sums }: Digested, ids: readonly number[]): string {
  const all = ids.map((id) => sums.get(id) ?? ([0, 0] as const))
  return String(all.reduce((a, b) => [a[0] + b[0], (a[1] + b[1]) | 0] as const, [0, 0]))
}

const namesOf = (tops: readonly Top[]): string[] => [...new Set(tops.map(({ name }) => name))]
const isSplit = ({ columns }: Identity): boolean => columns.length > 1
const hasText = ({ columns }: Identity): boolean =>
  columns.some(({ meaning, exactId }) => meaning === 'json' || exactId !== undefined)

/** Compares two digests of the same rows. `next` has begun with `columnsForRebuild`. */
export function differences(old: Digested, next: Digested): Differences {
  const [before, after] = [topsOf(old.columns), topsOf(next.columns)]
  const differs = (names: readonly string[]): boolean => {
    const idsIn = (tops: Top[]) =>
      tops.flatMap(({ name, ids }) => (names.includes(name) ? ids : []))
    return totalOf(old, idsIn(before)) !== totalOf(next, idsIn(after))
  }
  const kept = new Set(idsOf(next.columns.schema))
  const gains = (id: number): boolean =>
    (next.sums.get(id)?.[0] ?? 0) > (old.sums.get(id)?.[0] ?? 0)
  const loses = (id: number): boolean =>
    kept.has(id) && !gains(id) && totalOf(old, [id]) !== totalOf(next, [id])
  const isLosing = ({ name, ids, fields }: Top): boolean =>
    ids.some(loses) &&
    !fields.some((field) => field.isMixed === true || (isSplit(field) && !differs([name])))
  const split = namesOf(before.filter(({ fields }) => fields.some(isSplit)))
  const unequal = namesOf([...before, ...after]).filter((name) => differs([name]))
  const converted = namesOf(after.filter(({ fields }) => fields.some(hasText))).filter(
    (name) => split.includes(name) && unequal.includes(name),
  )
  const moved = unequal.filter((name) => !converted.includes(name))
  const changed = new Set([...namesOf(before.filter(isLosing)), ...(differs(moved) ? moved : [])])
  return { changed: [...changed], converted }
}
