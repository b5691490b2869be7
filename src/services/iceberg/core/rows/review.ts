// Judges a table by its stored columns, and says how a rebuild from the log begins.
import { DOUBTS, type Doubt } from '../../../schemas/core/codec/doubts.ts'
import {
  AUDITED_RULES,
  HAS_TEXT,
  NEWEST,
  RECORD_COLUMNS,
  RULES,
  holdsText,
  idsOf,
} from '../format/columns.ts'
import type { Column, ColumnType, Columns, FieldColumn, Identity } from '../format/columns.ts'
import { HAS_FLOATS, named } from './evolve.ts'
import { commonForm, formOf, isSame, itemOf, meaningOf, primitiveOf, type Form } from './forms.ts'
import { hasLostIds, isSuspect, staleReasons, usedIn } from './history.ts'
import { columnName, isNumbered, isText, proofsOf } from './identity.ts'
import { shortened } from './source.ts'

/** The most fields that a list of reasons or notes names. */
const CLAUSES_MAX = 10

/** Names come from producers, and end up in terminals. */
export const printable = (name = ''): string => name.replaceAll(/\p{Cc}/gu, '?')

/** Returns the id and the columns of the struct inside all lists and maps, if there is one. */
export function structOf(type: ColumnType, id: number): [number, readonly Column[]] | null {
  if (typeof type === 'string') return null
  if (type.type === 'struct') return [id, type.fields]
  return type.type === 'list'
    ? structOf(type.element, type['element-id'])
    : structOf(type.value, type['value-id'])
}

/** Returns the form of one column for all values of a field, or null. */
function joinedForm({ columns }: Identity, typeOf: (id: number) => ColumnType): Form | null {
  const forms = columns.map(({ id, meaning }) => formOf(typeOf(id), meaning))
  const form = forms.reduce<Form | null>((a, b) => a && commonForm(a, b), 'null')
  // A new struct would have no members.
  const isNew = form !== null && !forms.some((each) => isSame(each, form))
  return isNew && /^(struct|union)$/.test(itemOf(form)) ? null : form
}

/** A field, with the full name of each of its columns. */
interface Seen {
  readonly field: Identity
  readonly path: string
  readonly nameOf: (id: number) => string
  readonly isJoinable: boolean
  readonly split: Split
}

/**
 * What joins the columns of a field. SQL joins `plain` ones as a conversion does, and `nested` ones
 * without a wrong value. Only a conversion joins `opaque` ones.
 */
export type Split = 'plain' | 'nested' | 'opaque'

/** SQL joins structs by the names of their members, and knows no meanings. */
function splitOf(table: Columns, field: Identity, typeOf: (id: number) => ColumnType): Split {
  const { columns } = field
  if (columns.length === 1) return 'plain'
  if (columns.some(({ meaning }) => meaning) || meaningOf(joinedForm(field, typeOf) ?? 'struct')) {
    return 'opaque'
  }
  if (columns.every(({ id }) => typeof typeOf(id) === 'string')) return 'plain'
  const owners = new Map<string, string>()
  for (const { id } of columns) {
    const inside = [id, ...idsOf(typeOf(id))].flatMap((at) => table.fields[at] ?? [])
    for (const [name, twins] of Map.groupBy(inside, (each) => each.name.toLowerCase())) {
      const own = [...new Set(twins.flatMap((each) => each.owners))].sort().join()
      if ((owners.get(name) ?? own) !== own) return 'opaque'
      owners.set(name, own)
    }
  }
  return 'nested'
}

function* walk(table: Columns, id: number, columns: readonly Column[], at = ''): Generator<Seen> {
  const byId = new Map(columns.map((each) => [each.id, each]))
  const nameOf = (own: number): string => `${at}${printable(byId.get(own)?.name)}`
  const typeOf = (own: number): ColumnType => (byId.get(own) as Column).type
  for (const field of table.fields[id] ?? []) {
    const isJoinable = field.columns.length > 1 && joinedForm(field, typeOf) !== null
    const split = splitOf(table, field, typeOf)
    yield { field, path: `${at}${printable(columnName(field.name))}`, nameOf, isJoinable, split }
  }
  for (const { id: own, type } of columns) {
    const inner = structOf(type, own)
    if (inner !== null) yield* walk(table, ...inner, `${nameOf(own)}.`)
  }
}

/** The names of top-level fields in any case, or null for all. */
type Names = readonly string[] | null

const stem = (name: string): string => name.toLowerCase().replace(/(\.|(?<=.)__).*/s, '')

function fieldsOf(columns: Columns, names: Names): Seen[] {
  const stems = names && new Set(names.map(stem))
  const all = [...walk(columns, 0, columns.schema.fields)]
  const isNamed = ({ field, nameOf }: Seen): boolean =>
    stems?.has(stem(nameOf(field.columns[0]?.id ?? 0))) ?? true
  // A renamed field lacks the values that are stranded under its old name.
  const olds = new Set(all.filter(isNamed).flatMap(({ field }) => field.former.map(([old]) => old)))
  return all.filter((seen) => isNamed(seen) || (seen.field.isStranded && olds.has(seen.path)))
}

const listed = ({ field, nameOf }: Seen): string =>
  field.columns.map(({ id }) => nameOf(id)).join(' and ')

const bounded = (clauses: string[]): string[] =>
  clauses.length <= CLAUSES_MAX
    ? clauses
    : [...clauses.slice(0, CLAUSES_MAX), `${clauses.length - CLAUSES_MAX} more fields are alike`]

/** Says which fields have several columns that a rebuild would join. Each entry is a clause. */
export const splitFields = (
  columns: Columns,
  names: Names = null,
  except: readonly Split[] = [],
): string[] =>
  bounded(
    fieldsOf(columns, names).flatMap((seen) => {
      if (seen.field.isMixed)
        return `${listed(seen)} may have values of the field with its old name`
      if (seen.field.isStranded) return `${listed(seen)} has values of a field that was renamed`
      if (except.includes(seen.split)) return []
      return seen.isJoinable ? `the values of ${seen.path} are spread over ${listed(seen)}` : []
    }),
  )

/** Returns clauses if earlier rules, or a withdrawn version, may have caused wrong values. */
export function olderRows(columns: Columns): string[] {
  const hasOne = columns.schema.fields.length === RECORD_COLUMNS.length + 1
  const isPlain = hasOne && holdsText(columns) && !(NEWEST in columns.aliases)
  const old = 'an older release has written rows, which may have wrong values or be dead letters'
  return columns.rules >= AUDITED_RULES || isPlain ? staleReasons(columns) : [old]
}

/** DuckDB and pyiceberg round a filter's bound to the type of each file. */
const FLOATS = "a float has become a double, so an engine's filter can miss older rows at its bound"

/** Says why a rebuild would correct or improve a table. Each reason is a clause for an operator. */
export const rebuildReasons = (columns: Columns): string[] => [
  ...olderRows(columns),
  ...splitFields(columns),
  ...(HAS_FLOATS in columns.aliases ? [FLOATS] : []),
]

/** The prefix of the aliases that name a field in doubt. See plain.ts. */
const DOUBT = 'doubt/'
const DOUBTS_MAX = 100

/** Remembers that versions give a field of plain JSON different values. */
export function withDoubt(columns: Columns, path: string): Columns {
  const key = DOUBT + shortened(path || 'value')
  if (key in columns.aliases || doubtsOf(columns).length >= DOUBTS_MAX) return columns
  return { ...columns, aliases: { ...columns.aliases, [key]: 1 } }
}

const doubtsOf = ({ aliases }: Columns): string[] =>
  Object.keys(aliases).flatMap((key) => (key.startsWith(DOUBT) ? key.slice(DOUBT.length) : []))

/** The prefix of the aliases that name a codec's doubt. */
const TYPE_DOUBT = 'type/'

/** Remembers that a row's writer may have meant another type. */
export const withTypeDoubt = (columns: Columns, doubt: Doubt): Columns =>
  TYPE_DOUBT + doubt in columns.aliases
    ? columns
    : { ...columns, aliases: { ...columns.aliases, [TYPE_DOUBT + doubt]: 1 } }

/** Says why rows may have been read as the wrong type. Each reason is a clause. */
export const doubtfulTypes = ({ aliases }: Columns): string[] =>
  Object.entries(DOUBTS).flatMap(([doubt, clause]) => (TYPE_DOUBT + doubt in aliases ? clause : []))

/** Says which fields of plain JSON may have the value of another version. Each is a clause. */
export const doubtfulFields = (columns: Columns, names: Names = null): string[] =>
  bounded(
    doubtsOf(columns)
      .filter(
        (path) =>
          names?.some((name) => [path, columnName(path)].map(stem).includes(stem(name))) ?? true,
      )
      .map((path) => printable(path))
      .map((path) => `plain JSON fits versions of the schema with different values of ${path}`),
  )

/**
 * Says which names may not have the values that a query expects. Each entry is a clause. A query
 * can reach a nested field without its name, so the top-level column decides.
 */
export function ambiguousNames(columns: Columns, names: Names, usesAll = false): string[] {
  const used = fieldsOf(columns, usesAll ? null : names).filter(({ field }) => !isText(field))
  const hadName = (a: Seen, b: Seen): boolean =>
    a.field.former.some(([name]) => a.path.slice(0, -a.field.name.length) + name === b.path)
  const renamed = fieldsOf(columns, null).filter(({ field }) => field.former.length > 0)
  // Two fields that have swapped their names may also be those of unrelated schemas.
  const swapped = (one: Seen): Seen[] =>
    renamed.filter((other) => hadName(one, other) && hadName(other, one))
  const twins = [...Map.groupBy(used, ({ path }) => path.toLowerCase())].flatMap(([path, own]) => {
    const same = [...own, ...own.flatMap(swapped)]
    // A star shows top-level twins side by side.
    const isNamed = names?.some((one) => one.toLowerCase() === path) ?? true
    const isUsed = isNamed || path.includes('.') || same.length > own.length
    const hasPlain = same.some((one) => listed(one).toLowerCase() === path)
    if (same.length === 1 || !isUsed || !hasPlain) return []
    return `the name ${path} fits several fields, which are in ${same.map(listed).join(' and ')}`
  })
  const doubts = used.flatMap(({ field: { doubt }, path }) =>
    doubt ? `${path} ${printable(doubt)}` : [],
  )
  return bounded([...doubts, ...twins])
}

const textRows = (columns: Columns): string[] =>
  holdsText(columns) && columns.schema.fields.length > RECORD_COLUMNS.length + 1
    ? ['records without a schema id are text in value, and their fields are null']
    : []

/** Says what a reader of the columns must know, even after a rebuild. Each note is a clause. */
export const columnNotes = (columns: Columns, names: Names = null): string[] =>
  bounded(
    fieldsOf(columns, names).flatMap((seen) => {
      const { field, path, nameOf, isJoinable } = seen
      const notes = field.columns.flatMap(({ id, exactId }) =>
        exactId === undefined
          ? []
          : `${nameOf(id)} cannot hold some values exactly, so ${nameOf(exactId)} has their text`,
      )
      if (field.spillOf) {
        notes.push(
          `${printable(field.spillOf)} lacks some values, so ${listed(seen)} has their text`,
        )
      }
      if (field.columns.length === 1 || isJoinable) return notes
      return [...notes, `no type holds all values of ${path}, so they are in ${listed(seen)}`]
    }),
  ).concat(
    ambiguousNames(columns, names),
    doubtfulTypes(columns),
    doubtfulFields(columns, names),
    textRows(columns),
  )

/** Drops the ranks that a rebuild must learn again, so that a doubt ends with its rows. */
function unranked(table: Columns, { doubt, ...field }: Identity): Identity {
  if (hasLostIds(table)) return { ...field, firstId: 0, lastId: 0 }
  if (doubt === undefined) return field
  const proofs = proofsOf(field).map((proof) =>
    isNumbered(field.owners[0]) && proof[0] !== field.name
      ? ([proof[0], proof[1], 0, 0] as const)
      : proof,
  )
  return { ...field, firstId: 0, ...(proofs.length > 0 && { proofs }) }
}

/**
 * Returns the columns with which the first conversion of a rebuild starts. They keep what the table
 * has learnt, so a field gets one column for all its types. No id gets another meaning.
 */
export function columnsForRebuild(table: Columns): Columns {
  const fields: Record<number, Identity[]> = {}
  let { lastId } = table
  const newType = (form: Form): ColumnType => {
    if (typeof form === 'string') return primitiveOf(form)
    const [id, of] = [++lastId, newType(form.of)]
    if (form.key === undefined) {
      return { type: 'list', 'element-id': id, 'element-required': false, element: of }
    }
    const ids = { 'key-id': ++lastId, 'value-id': id }
    return { type: 'map', ...ids, key: newType(form.key), 'value-required': false, value: of }
  }
  /** Returns null if a struct has no column left. */
  const keptType = (type: ColumnType, id: number): ColumnType | null => {
    if (typeof type === 'string') return type
    if (type.type === 'list') {
      const element = keptType(type.element, type['element-id'])
      return element && { ...type, element }
    }
    if (type.type === 'map') {
      const value = keptType(type.value, type['value-id'])
      return value && { ...type, value }
    }
    const columns = keptColumns(id, type.fields)
    return columns.length === 0 ? null : { ...type, fields: columns }
  }
  const keptColumns = (parentId: number, columns: readonly Column[]): Column[] => {
    const old = new Map(columns.map(({ id, type }) => [id, type]))
    const typeOf = (id: number): ColumnType => old.get(id) as ColumnType
    const types = new Map<number, ColumnType>()
    const joined = (field: Identity): FieldColumn[] => {
      const form = joinedForm(field, typeOf)
      const isKept = ({ id, meaning }: FieldColumn): boolean =>
        form === null || isSame(form, formOf(typeOf(id), meaning))
      if (form !== null && !field.columns.some(isKept)) {
        const [id, meaning] = [++lastId, meaningOf(form)]
        types.set(id, newType(form))
        return [{ id, ...(meaning && { meaning }) }]
      }
      return field.columns.filter(isKept).flatMap(({ id, meaning }) => {
        const type = keptType(typeOf(id), id)
        if (type !== null) types.set(id, type)
        return type === null ? [] : { id, ...(meaning && { meaning }) }
      })
    }
    const known = table.fields[parentId] ?? []
    const renamed = new Set(known.flatMap(({ former }) => former.map(([name]) => name)))
    fields[parentId] = known.flatMap(({ isAdopted, isMixed: _, ...field }) => {
      // The first rules may have put several fields into one column.
      const isShared =
        field.owners.length > 1 ||
        field.former.length > 0 ||
        'proofs' in field ||
        renamed.has(field.name)
      const isDecimal = field.columns.some(({ id }) =>
        /^decimal/.test(itemOf(formOf(typeOf(id), undefined))),
      )
      if (field.isStranded || (isAdopted && isShared) || isSuspect(table, isShared, isDecimal))
        return []
      const own = field.columns.filter(({ isOld }) => isOld !== true)
      const kept = own.length === 0 ? [] : joined({ ...field, columns: own })
      return kept.length === 0 ? [] : { ...unranked(table, field), columns: kept }
    })
    return named(fields[parentId], types, parentId === 0)
  }
  const columns = [...RECORD_COLUMNS, ...keptColumns(0, table.schema.fields)]
  const schema = { ...table.schema, 'schema-id': table.schema['schema-id'] + 1, fields: columns }
  const aliases = { ...usedIn(table), ...(holdsText(table) && { [HAS_TEXT]: 1 }) }
  return { ...table, schema, lastId, aliases, fields, rules: RULES }
}
