// Fits a writer's schema into a table's columns. A table has the union of all schemas that it has
// seen, in any order, because partitions and producers change schemas at different times.
//
//   a new field                                 adds a column
//   a missing field                             is null
//   a known field under a newer name            renames its column
//   a type that the column holds, or can widen  is converted
//   any other type                              adds a column; both get the names of their types
//   a value that the column only approximates   adds a column for its text
//
// A field's plain name thus has all its values or does not exist, so no sum leaves some out.
import { assert } from '../../../../base/assert.ts'
import { PayloadError } from '../../../schemas/core/codec/codec.ts'
import type { Value } from '../../../schemas/core/shape.ts'
import { RECORD_COLUMNS, column, idsOf } from '../format/columns.ts'
import type { Column, ColumnType, Columns, FieldColumn, Identity } from '../format/columns.ts'
import { PARTITION_FIELD } from '../format/metadata.ts'
import { adopted, asFirstRules } from './first-rules.ts'
import { conversionOf, formOf, holding, isSame, labelOf, meaningOf } from './forms.ts'
import { itemOf, primitiveOf, type Form } from './forms.ts'
import {
  columnName,
  isAvro,
  isOwned,
  isStranded,
  isText,
  match,
  namesOf,
  renamer,
  updated,
  wasCalled,
} from './identity.ts'
import {
  COLUMNS_MAX,
  asBranch,
  tooWide,
  topFieldsOf,
  type Member,
  type Row,
  type Source,
} from './source.ts'

/** How a writer's values reach a column. It stays valid as the table evolves. */
export interface Feed {
  /** It never gets null. It may throw PayloadError and Inexact. */
  readonly convert?: ((value: Value) => Value) | undefined
  /** For a struct, by column id. */
  readonly members?: ReadonlyMap<number, Pick<Member, 'pick'> & { readonly feed: Feed }>
  readonly key?: Feed
  readonly of?: Feed
}

/** The columns after a change, and the way into them. */
export interface Evolved {
  readonly columns: Columns
  readonly feed: Feed
}

/** A value needs a column for its exact text. */
export class Inexact extends Error {
  readonly columnId: number

  constructor(columnId: number) {
    super('A column cannot hold a value exactly')
    this.columnId = columnId
  }
}

/** What a schema without values gives: its renames, or also its new fields. */
export type Lesson = 'names' | 'fields'

/** The alias of a table in which older files have floats in a column of doubles. */
export const HAS_FLOATS = 'has/floats'

/** Every commit rewrites the fields. */
const FIELDS_LENGTH_MAX = 2_000_000
/** Java refuses to load a table that has a column with the name of its partition field. */
const RESERVED = [...RECORD_COLUMNS.map(({ name }) => name), PARTITION_FIELD.name]
/** The metadata columns of Iceberg and Arrow. Engines cannot read a column with such a name. */
const METADATA_NAMES = [
  ...['_file', '_pos', '_deleted', '_spec_id', '_partition', '_row_id'],
  ...['_last_updated_sequence_number', '_change_type', '_change_ordinal', '_commit_snapshot_id'],
  ...['__filename', '__fragment_index', '__batch_index', '__last_in_fragment'],
]
const NULLS: Source = { shape: { kind: 'null' }, form: 'null' }

type Nested<Name> = Extract<ColumnType, { type: Name }> | undefined

/** Returns the form that has text inside the same lists and maps. */
const textForm = (form: Form): Form =>
  typeof form === 'string' ? 'string' : { ...form, of: textForm(form.of) }

/** Gives the columns of a struct their names. Engines ignore case, so a twin gets a number. */
export function named(
  fields: readonly Identity[],
  types: ReadonlyMap<number, ColumnType>,
  isTop: boolean,
): Column[] {
  const wishes = new Map<number, { name: string; rank: number }>()
  for (const [field, stem] of namesOf(fields)) {
    for (const { id, meaning, exactId } of field.columns) {
      const label = labelOf(formOf(types.get(id) as ColumnType, meaning))
      const name = field.columns.length === 1 ? stem : `${stem}__${label}`
      wishes.set(id, { name, rank: isText(field) ? 0 : name === field.name ? 1 : 2 })
      if (exactId !== undefined) wishes.set(exactId, { name: `${name}__exact`, rank: 2 })
    }
  }
  // A column of the first rules keeps its name until a rebuild.
  const old = fields.flatMap(({ name, isAdopted }) => (isAdopted ? name.toLowerCase() : []))
  const reserved = [...RESERVED, ...METADATA_NAMES.filter((name) => !old.includes(name))]
  const taken = new Set(isTop ? reserved : [])
  const names = new Map<number, string>()
  for (const [id, wish] of [...wishes].sort((a, b) => a[1].rank - b[1].rank || a[0] - b[0])) {
    let { name } = wish
    for (let count = 2; taken.has(name.toLowerCase()); count++) name = `${wish.name}__${count}`
    taken.add(name.toLowerCase())
    names.set(id, name)
  }
  return [...types].map(([id, type]) => column(id, names.get(id) as string, type))
}

class Evolution {
  /** The fields of each struct, by its id. The table's id is 0. */
  readonly fields: Record<number, readonly Identity[]>
  lastId: number
  isFenced: boolean
  widensFloat = false
  #count: number
  readonly #columns: Columns
  readonly #registryId: number
  readonly #inexactId: number
  readonly #lesson: Lesson | undefined

  constructor(columns: Columns, registryId: number, inexactId: number, lesson?: Lesson) {
    this.fields = { ...columns.fields }
    this.lastId = columns.lastId
    this.isFenced = columns.isFenced
    this.#count = idsOf(columns.schema).length
    this.#columns = columns
    this.#registryId = registryId
    this.#inexactId = inexactId
    this.#lesson = lesson
  }

  /** Returns the columns of the struct `parentId` with `members` in them. */
  struct(old: readonly Column[], members: readonly Member[], parentId: number) {
    const id = this.#registryId
    const types = new Map(old.map((each) => [each.id, each.type]))
    const known = adopted(this.#columns, old, parentId)
    const found = match(known, members, id)
    const next = new Map(known.map((field) => [field, field]))
    const feeds = new Map<number, { pick: Member['pick']; feed: Feed }>()
    for (const member of members) {
      const before = found.get(member)
      if (before === undefined && this.#lesson === 'names') continue
      const field = updated(before, member, id)
      const columns = this.#place(field.columns, member.source, types, (at, feed) =>
        feeds.set(at, { pick: member.pick, feed }),
      )
      if (columns.length > 1) this.#shareNames(columns, types)
      const isLate = before !== undefined && id > 0 && id < before.lastId && !before.isAdopted
      const isMixed = isLate && before.name !== field.name && isAvro(before)
      next.set(before ?? field, { ...field, columns, ...(isMixed && { isMixed }) })
    }
    for (const [member, field] of found) {
      for (const other of member.aliases.length > 0 ? known : []) {
        if (!isStranded(other, field, member, id)) continue
        next.set(other, { ...(next.get(other) as Identity), isStranded: true })
      }
    }
    const fields = [...next.values()]
    const columns = named(fields, types, parentId === 0)
    const names = new Map(columns.map((each) => [each.id, each.name]))
    const former = new Set(fields.flatMap((field) => field.former.map(([name]) => name)))
    // The first rules go by names, and know no exact text.
    this.isFenced ||= fields.some(
      ({ name, columns: [first] }) =>
        former.has(name) || names.get(first?.id ?? 0) !== columnName(name) || first?.exactId,
    )
    this.fields[parentId] = fields
    return { columns, feed: { members: feeds } }
  }

  /** The columns of a field can hold the same record. A rename in one applies to all. */
  #shareNames(columns: readonly FieldColumn[], types: Map<number, ColumnType>): void {
    const inside = ({ id }: FieldColumn): Identity[] =>
      [id, ...idsOf(types.get(id) as ColumnType)].flatMap((at) => this.fields[at] ?? [])
    for (const { id } of columns) {
      const rename = renamer(columns.filter((other) => other.id !== id).flatMap(inside))
      types.set(id, this.#renamed(types.get(id) as ColumnType, id, rename))
    }
  }

  #renamed(type: ColumnType, id: number, rename: (field: Identity) => Identity): ColumnType {
    if (typeof type === 'string') return type
    if (type.type === 'list') {
      return { ...type, element: this.#renamed(type.element, type['element-id'], rename) }
    }
    if (type.type === 'map') {
      return { ...type, value: this.#renamed(type.value, type['value-id'], rename) }
    }
    const fields = adopted({ ...this.#columns, fields: this.fields }, type.fields, id).map(rename)
    const types = new Map(type.fields.map((c) => [c.id, this.#renamed(c.type, c.id, rename)]))
    this.fields[id] = fields
    return { ...type, fields: named(fields, types, false) }
  }

  /** Finds or adds the column of a field that takes a source. Returns the field's columns. */
  #place(
    columns: readonly FieldColumn[],
    given: Source,
    types: Map<number, ColumnType>,
    bind: (id: number, feed: Feed) => void,
  ): FieldColumn[] {
    const fits = columns.flatMap((own) => {
      const type = types.get(own.id) as ColumnType
      const seen = asFirstRules(this.#columns, own, type, given, this.#registryId)
      const form = holding(formOf(type, seen.column.meaning), seen.source.form)
      return form === null ? [] : { ...seen, form }
    })
    const fit = fits.find(({ form, source }) => isSame(form, source.form)) ?? fits[0]
    // A record needs a column, because that holds the names of its fields.
    const isRecord = this.#lesson === 'fields' && /^(struct|union)$/.test(itemOf(given.form))
    if (this.#lesson && columns.length > 0 && !fit && !isRecord) return [...columns]
    const { form, source } = fit ?? { form: given.form, source: given }
    const meaning = meaningOf(form)
    let own = fit?.column ?? { id: this.#newId(), ...(meaning && { meaning }) }
    // The first rules take some times for plain numbers of another unit.
    this.isFenced ||= fit === undefined && meaning === 'time'
    if (own.id === this.#inexactId) own = { ...own, exactId: own.exactId ?? this.#newId() }
    const { id, exactId } = own
    const add = (at: number, as: Form, feedOf: (values: Source) => Feed['convert']): void => {
      const { type, feed } = this.#build(types.get(at), as, source, at, feedOf)
      types.set(at, type)
      bind(at, feed)
    }
    const conversion = ({ shape }: Source) => conversionOf(shape, itemOf(form))
    add(id, form, (values) => {
      const { convert, exact } = conversion(values)
      if (exact === undefined || exactId !== undefined) return convert
      return (value) => {
        if (exact(value) !== null) throw new Inexact(id)
        return convert === undefined ? value : convert(value)
      }
    })
    if (exactId !== undefined) {
      add(exactId, textForm(form), (values) => conversion(values).exact ?? (() => null))
    }
    return fit === undefined ? [...columns, own] : columns.map((c) => (c.id === id ? own : c))
  }

  /** Returns the type of a column of `form`, and the feed of a source that the form holds. */
  #build(
    old: ColumnType | undefined,
    form: Form,
    source: Source,
    id: number,
    convertOf: (values: Source) => Feed['convert'],
  ): { type: ColumnType; feed: Feed } {
    if (form === 'struct' || form === 'union') {
      const isBranch = source.form !== form && source.form !== 'null'
      const known = (this.fields[id] ?? []).map(({ name }) => name)
      const members = isBranch ? [asBranch(source, known)] : (source.members ?? [])
      const { columns, feed } = this.struct((old as Nested<'struct'>)?.fields ?? [], members, id)
      return { type: { type: 'struct', fields: columns }, feed }
    }
    if (typeof form === 'string') {
      this.widensFloat ||= old === 'float' && form === 'double'
      return { type: primitiveOf(form), feed: { convert: convertOf(source) } }
    }
    if (form.key === undefined) {
      const list = old as Nested<'list'>
      const elementId = list?.['element-id'] ?? this.#newId()
      const inner = this.#build(list?.element, form.of, source.of ?? source, elementId, convertOf)
      const convert = source.of === undefined ? (value: Value): Value => [value] : undefined
      return {
        type: {
          type: 'list',
          'element-id': elementId,
          'element-required': false,
          element: inner.type,
        },
        feed: { convert, of: inner.feed },
      }
    }
    const map = old as Nested<'map'>
    const [keyId, valueId] = [map?.['key-id'] ?? this.#newId(), map?.['value-id'] ?? this.#newId()]
    const keyOf = ({ shape }: Source) => conversionOf(shape, itemOf(form.key as Form)).convert
    const key = this.#build(map?.key, form.key, source.key ?? NULLS, keyId, keyOf)
    const value = this.#build(map?.value, form.of, source.of ?? NULLS, valueId, convertOf)
    const ids = { 'key-id': keyId, 'value-id': valueId }
    return {
      type: { type: 'map', ...ids, key: key.type, 'value-required': false, value: value.type },
      feed: { key: key.feed, of: value.feed },
    }
  }

  #newId(): number {
    if (++this.#count > COLUMNS_MAX) throw tooWide()
    return ++this.lastId
  }
}

/** A top-level record and the same record as a branch of a top-level union share their columns. */
function topMembers({ fields }: Columns, { members, whole, versions }: Row): readonly Member[] {
  const top = fields[0] ?? []
  const isSpread = (source: Source): boolean => {
    const [first] = topFieldsOf(source)
    return first !== undefined && top.some((field) => isOwned(field, first))
  }
  if (whole.source.form === 'union') {
    const branches = whole.source.members ?? []
    const spread = branches.filter(({ source }) => source.form === 'struct' && isSpread(source))
    if (spread.length === 0) return members
    const lifted = spread.flatMap(({ pick, source }) =>
      topFieldsOf(source).map((member) => ({
        ...member,
        pick: (value: Value) => (pick(value) === null ? null : member.pick(pick(value))),
      })),
    )
    const rest = { ...whole.source, members: branches.filter((each) => !spread.includes(each)) }
    const pick = (value: Value): Value =>
      spread.some((b) => b.pick(value) !== null) ? null : value
    return rest.members.length === 0 ? lifted : [...lifted, { ...whole, pick, source: rest }]
  }
  if (whole.source.form !== 'struct' || isSpread(whole.source)) return members
  const value = top.find(({ name, owners }) => name === whole.name && owners.length === 0)
  const union = value?.columns.find(({ meaning }) => meaning === 'union')
  const branches = (union && fields[union.id]) ?? []
  const branch = asBranch(whole.source)
  const found = match(branches, [versions.length > 0 ? branch : { ...branch, aliases: [] }], 0)
  if (found.size > 0) return [whole]
  // Avro reads a subject's earlier version with a record that has moved to another namespace.
  const isMoved = ({ owners, lastId }: Identity): boolean =>
    versions.includes(lastId) && owners.includes(members[0]?.owners[0] ?? '')
  const former = new Set(top.filter(isMoved).map(({ records }) => records?.[0] ?? ''))
  const lastId = Math.max(...top.filter(isMoved).map((field) => field.lastId))
  const last = top.filter((field) => isMoved(field) && field.lastId === lastId)
  const shared = last.filter((field) =>
    members.some(
      ({ name, aliases }) => [name, ...aliases].includes(field.name) || wasCalled(field, name),
    ),
  )
  // A move may add fields or drop some, but a record that does both may be another one.
  if (former.size !== 1 || shared.length < Math.min(last.length, members.length)) return members
  return members.map((member) => ({ ...member, records: member.records?.concat(...former) }))
}

function run(evolution: Evolution, columns: Columns, row: Row): Evolved {
  const old = columns.schema
  const own = old.fields.slice(RECORD_COLUMNS.length)
  const { columns: next, feed } = evolution.struct(own, topMembers(columns, row), 0)
  const { lastId, fields, isFenced } = evolution
  if (JSON.stringify(fields).length > FIELDS_LENGTH_MAX) {
    throw new PayloadError('has a schema that would give the table too many names')
  }
  const schema =
    JSON.stringify(next) === JSON.stringify(own)
      ? old
      : { ...old, 'schema-id': old['schema-id'] + 1, fields: [...RECORD_COLUMNS, ...next] }
  const [before, after] = [new Set(idsOf(old)), idsOf(schema)]
  const added = after.filter((id) => !before.has(id))
  assert(
    added.every((id) => id > columns.lastId && id <= lastId),
    'A new column has a new id',
  )
  assert(new Set(added).size === added.length, 'New columns have different ids')
  assert(new Set(after).size === before.size + added.length, 'A table keeps all its columns')
  const aliases = evolution.widensFloat ? { ...columns.aliases, [HAS_FLOATS]: 1 } : columns.aliases
  return { columns: { ...columns, schema, lastId, fields, isFenced, aliases }, feed }
}

/**
 * Fits `row` into `columns`. The schema may be the same object. `registryId` is the rank of the
 * writer's schema, or 0 if it is unknown. `inexactId` comes from an Inexact. Throws PayloadError.
 */
export const evolve = (columns: Columns, row: Row, registryId: number, inexactId = 0): Evolved =>
  run(new Evolution(columns, registryId, inexactId), columns, row)

/** Like `evolve`, for a schema without values. It splits no column of single values. */
export const informed = (columns: Columns, row: Row, rank: number, lesson: Lesson): Columns =>
  run(new Evolution(columns, rank, 0, lesson), columns, row).columns
