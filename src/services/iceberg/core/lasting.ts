// Pairs the columns of a table with those of its rebuilt successor.
import { AUDITED_RULES, idsOf } from './format/columns.ts'
import type { Column, ColumnType, Columns } from './format/columns.ts'
import { printable, structOf } from './rows/review.ts'

/** The ids of primitive columns that must have the same values before and after a rebuild. */
export interface Lasting {
  readonly path: string
  readonly before: readonly number[]
  readonly after: readonly number[]
}

const NUMBERS: readonly ColumnType[] = ['int', 'long', 'float', 'double']

/** Returns all but the columns that a rebuild is meant to correct, or to convert. */
export function lastingColumns(table: Columns, rebuilt: Columns, namesContext: boolean): Lasting[] {
  // The operator has settled a doubt about all values.
  if (namesContext && Object.keys(table.aliases).some((key) => /^(type|stale)\/context$/.test(key)))
    return []
  const kept = new Set(idsOf(rebuilt.schema))
  const visit = (parentId: number, columns: readonly Column[], at: string): Lasting[] => {
    const fields = table.fields[parentId] ?? []
    const typeOf = (id: number): ColumnType =>
      columns.find((one) => one.id === id)?.type ?? 'binary'
    const isUnsure = fields.some((field) => field.isMixed ?? field.isStranded)
    const named = new Set(fields.flatMap(({ former }) => former.map(([name]) => name)))
    return fields.flatMap((field): Lasting[] => {
      const { name, former, spillOf, columns: own } = field
      const [path, before] = [at + printable(name), own.map(({ id }) => id)]
      if (isUnsure && (former.length > 0 || named.has(name))) return []
      if (spillOf || fields.some((other) => other.spillOf === name)) return []
      const [id = 0] = before
      if (own.length > 1) {
        const twin = rebuilt.fields[parentId]?.find(
          (one) =>
            one.name === name &&
            String([one.owners[0], one.records?.[0]]) ===
              String([field.owners[0], field.records?.[0]]),
        )
        const isPlain = own.every((one) => !one.meaning && NUMBERS.includes(typeOf(one.id)))
        return twin && isPlain ? [{ path, before, after: twin.columns.map((one) => one.id) }] : []
      }
      const inner = structOf(typeOf(id), id)
      if (inner !== null) return visit(...inner, `${path}.`)
      return [id, ...idsOf(typeOf(id))]
        .filter((one) => kept.has(one))
        .map((one) => ({ path, before: [one], after: [one] }))
    })
  }
  return table.rules < AUDITED_RULES ? [] : visit(0, table.schema.fields, '')
}
