// Continues the columns that version 1 of the rules has made. Those rules stored no meaning, and
// knew fewer types. Such a column keeps its name and its representation until a rebuild, so an
// upgrade changes no query.
import { HAS_TEXT, NEWEST } from '../format/columns.ts'
import type { Column, ColumnType, Columns, FieldColumn, Identity } from '../format/columns.ts'
import { formOf, itemOf, type Item } from './forms.ts'
import { TEXT_OWNER, type Source } from './source.ts'

/** Returns the fields of a struct, with one for each column that has none yet. */
export function adopted(
  { fields, aliases }: Columns,
  columns: readonly Column[],
  parentId: number,
): readonly Identity[] {
  const known = fields[parentId] ?? []
  const ids = new Set(known.flatMap((field) => field.columns.flatMap((c) => [c.id, c.exactId])))
  const others = columns.filter(({ id }) => !ids.has(id))
  if (others.length === 0) return known
  const prefix = `${parentId}/`
  const keys = Object.keys(aliases).filter((key) => key.startsWith(prefix))
  const byId = Map.groupBy(keys, (key) => aliases[key])
  const adopt = ({ id, name }: Column): Identity => {
    // Only a Protobuf number has a dot.
    const own = (byId.get(id) ?? []).map((key) => key.slice(prefix.length))
    const numbers = own.filter((alias) => alias.includes('.')).map((key) => `protobuf:${key}`)
    const isText = parentId === 0 && name === 'value' && HAS_TEXT in aliases
    return {
      name,
      former: own.filter((alias) => !alias.includes('.')).map((alias) => [alias, 0]),
      owners: isText ? [TEXT_OWNER] : numbers,
      firstId: 0,
      lastId: aliases[NEWEST] ?? 0,
      columns: [{ id, isOld: true }],
      isAdopted: true,
    }
  }
  return [...known, ...others.map(adopt)]
}

/** Returns the form and the shape in which the first rules wrote a source, if they differ. */
function firstForm({ shape, form }: Source, column: Item): Source | null {
  if (column === 'string') {
    return shape.kind === 'decimal' && shape.precision > 38 ? { shape, form: 'json' } : null
  }
  const isPlain =
    shape.kind === 'date' ||
    shape.kind === 'timestamp' ||
    (shape.kind === 'time' && (shape.unit !== 'ms' || column === 'int'))
  if (!isPlain || (column !== 'int' && column !== 'long') || form === column) return null
  const kind = shape.kind === 'date' || column === 'int' ? 'int' : 'long'
  return shape.kind === 'timestamp' && kind === 'int' ? null : { shape: { kind }, form: kind }
}

/** Replaces the source inside all lists and maps. */
function replaced(source: Source, replace: (item: Source) => Source): Source {
  if (source.of === undefined || typeof source.form === 'string') return replace(source)
  const of = replaced(source.of, replace)
  return { ...source, of, form: { ...source.form, of: of.form } }
}

/** Returns a column with the meaning that a source reveals, and the source as the column has it. */
export function asFirstRules(
  { aliases }: Columns,
  column: FieldColumn,
  type: ColumnType,
  given: Source,
  registryId: number,
): { readonly column: FieldColumn; readonly source: Source } {
  if (column.isOld !== true) return { column, source: given }
  const stored = itemOf(formOf(type, column.meaning === 'time' ? 'time' : undefined))
  const source = replaced(given, (item) => firstForm(item, stored) ?? item)
  const item = itemOf(source.form)
  // A later schema may be the very change that the first rules got wrong.
  const isSeen =
    Math.floor(registryId) <= (aliases[NEWEST] ?? Infinity) || item !== itemOf(given.form)
  const isJson = item === 'json' || (item === 'struct' && given.shape.kind === 'record')
  let { meaning } = column
  if (stored === 'string' && item === 'string' && !meaning)
    return { column: { id: column.id }, source }
  if (stored === 'string' && isJson && isSeen) meaning ??= 'json'
  if (stored === 'long' && item === 'time' && isSeen) meaning ??= 'time'
  if (stored === 'struct' && item === 'union' && isSeen) meaning ??= 'union'
  return { column: { ...column, ...(meaning && { meaning }) }, source }
}
