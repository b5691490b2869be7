// Judges a table by its stored columns, and says how a rebuild from the log begins.
import { RECORD_COLUMNS, RULES, type Columns } from '../format/columns.ts'
import { holdsText } from './convert.ts'

/** Says why a rebuild would correct or improve a table. Each reason is a clause for an operator. */
export function rebuildReasons(columns: Columns): string[] {
  const isText = holdsText(columns) && columns.schema.fields.length === RECORD_COLUMNS.length + 1
  if (columns.rules >= RULES || isText) return []
  return ['an older release has written rows, which may have wrong values or be dead letters']
}

/** Says what a reader of the columns must know, even after a rebuild. Each note is a clause. */
export const columnNotes = (_: Columns): string[] => []

/**
 * Returns the columns with which the first conversion of a rebuild starts. They keep what the table
 * has learnt, so a field gets one column for all its types. No column id or schema id is reused.
 */
export function columnsForRebuild(columns: Columns): Columns {
  const id = columns.schema['schema-id'] + 1
  const schema = { ...columns.schema, 'schema-id': id, fields: RECORD_COLUMNS }
  return { ...columns, schema, aliases: holdsText(columns) ? { text: 1 } : {}, rules: RULES }
}
