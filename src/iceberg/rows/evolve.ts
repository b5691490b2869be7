// Fits a writer's schema into a table's columns. A table has the union of all schemas that it has
// seen, in any order, because partitions and producers change schemas at different times.
//
//   a new field                                 adds a column
//   a missing field                             is null
//   an Avro alias or a known Protobuf number    renames the column
//   int to long, float to double, more digits   widens the column
//   any other change of type, a clash of names  is refused, and the table stays as it was
import { PayloadError } from '../../schema/codec/codec.ts'
import { RECORD_COLUMNS, column, decimalOf } from '../format/columns.ts'
import type { Column, ColumnType, Columns, Primitive } from '../format/columns.ts'
import { PARTITION_FIELD } from '../format/metadata.ts'
import { COLUMNS_MAX, tooWide, type Member, type Source } from './source.ts'

/** The column id of each member of a writer's schema. It stays valid as the table evolves. */
export type Binding = ReadonlyMap<Member, number>

/** Every footer repeats a name for each leaf below it, and every commit rewrites the aliases. */
const [NAME_LENGTH_MAX, ALIASES_LENGTH_MAX] = [255, 1_000_000]

/** The entry in a table's aliases that holds the highest registry id of its schemas. */
const NEWEST = 'newest'

/** The types that Iceberg lets a column take later. */
const WIDER: Readonly<Record<string, Primitive>> = { int: 'long', float: 'double' }

/** Returns the type for the values of both, or null. */
function commonType(old: Primitive, next: Primitive): Primitive | null {
  if (old === next || WIDER[next] === old || (old === 'double' && next === 'int')) return old
  if (WIDER[old] === next) return next
  const [a, b] = [decimalOf(old), decimalOf(next)]
  if (a === null || a.scale !== b?.scale) return null
  return a.precision < b.precision ? next : old
}

const refusal = (path: string, reason: string): PayloadError =>
  new PayloadError(`has the field ${path.substring(1, 200)}, ${reason}`)

class Evolution {
  readonly binding = new Map<Member, number>()
  readonly aliases: Record<string, number>
  lastId: number
  #aliasesLength: number
  /** Whether the table has seen a schema that was registered later. */
  readonly #isOutdated: boolean

  constructor({ aliases, lastId }: Columns, registryId: number) {
    const newest = aliases[NEWEST] ?? 0
    this.#isOutdated = registryId > 0 && registryId < newest
    this.aliases = { ...aliases, ...(registryId > newest && { [NEWEST]: registryId }) }
    this.lastId = lastId
    this.#aliasesLength = Object.keys(aliases).join('').length
  }

  /** Returns the columns of the struct `parentId` with `members` in them. */
  struct(old: readonly Column[], members: readonly Member[], parentId: number, path: string) {
    const fields = new Map(old.map((field) => [field.id, field]))
    const byName = new Map(old.map(({ id, name }) => [name, id]))
    const keyOf = (alias: string): string => `${parentId}/${alias}`
    const idOf = (name: string): number => byName.get(name) ?? this.aliases[keyOf(name)] ?? 0
    const taken = new Set(members.map(({ name }) => byName.get(name)))
    const used = new Set<number>()
    for (const member of members) {
      const { name, aliases, source } = member
      const isFree = (id: number): boolean => fields.has(id) && !taken.has(id)
      const id = byName.get(name) ?? [name, ...aliases].map(idOf).find(isFree) ?? this.#newId()
      const at = `${path}.${name}`
      // Java refuses to load a table that has a column with the name of its partition field.
      if (id <= RECORD_COLUMNS.length || at.toLowerCase() === `.${PARTITION_FIELD.name}`) {
        throw refusal(at, 'whose name every table uses itself')
      }
      if (name.length > NAME_LENGTH_MAX) throw refusal(at, 'whose name is too long')
      if (used.has(id)) throw refusal(at, 'whose column another field has')
      const found = fields.get(id)
      // An older schema must not undo a rename. A number does not show which name is the older.
      const isNumbered = aliases.some((alias) => alias.includes('.'))
      const isFormer = this.aliases[keyOf(name)] === id || (isNumbered && this.#isOutdated)
      const newName = found !== undefined && isFormer ? found.name : name
      const former = found === undefined || found.name === newName ? [] : [found.name]
      for (const alias of [...aliases, ...former]) this.#remember(keyOf(alias), id, at)
      fields.set(id, column(id, newName, this.#type(found?.type, source, id, at)))
      this.binding.set(member, id)
      taken.add(id)
      used.add(id)
    }
    const folded = new Map<string, string>()
    for (const { name } of fields.values()) {
      const twin = folded.get(name.toLowerCase())
      const reason = `which engines cannot tell from ${twin?.substring(0, 100)}: they ignore case`
      if (twin !== undefined) throw refusal(`${path}.${name}`, reason)
      folded.set(name.toLowerCase(), name)
    }
    return [...fields.values()]
  }

  #type(old: ColumnType | undefined, source: Source, id: number, path: string): ColumnType {
    const oldName = typeof old === 'object' ? old.type : old
    const changed = (): PayloadError =>
      refusal(path, `whose type ${source.type} does not fit the column's ${oldName}: rename it`)
    if (source.type !== 'struct' && source.type !== 'list' && source.type !== 'map') {
      const type = typeof old === 'object' ? null : commonType(old ?? source.type, source.type)
      if (type === null) throw changed()
      return type
    }
    if (old !== undefined && oldName !== source.type) throw changed()
    const was = <Name>(): Extract<ColumnType, { type: Name }> | undefined =>
      old as Extract<ColumnType, { type: Name }> | undefined
    if (source.type === 'struct') {
      const fields = this.struct(was<'struct'>()?.fields ?? [], source.members, id, path)
      return { type: 'struct', fields }
    }
    if (source.type === 'list') {
      const elementId = was<'list'>()?.['element-id'] ?? this.#newId()
      const element = this.#type(was<'list'>()?.element, source.of, elementId, `${path}[]`)
      return { type: 'list', 'element-id': elementId, 'element-required': false, element }
    }
    const map = was<'map'>()
    const [keyId, valueId] = [map?.['key-id'] ?? this.#newId(), map?.['value-id'] ?? this.#newId()]
    const key = this.#type(map?.key, source.key, keyId, `${path}[key]`)
    if (key !== (map?.key ?? key)) throw refusal(path, 'whose keys have changed type: rename it')
    const value = this.#type(map?.value, source.of, valueId, `${path}[]`)
    const ids = { 'key-id': keyId, 'value-id': valueId }
    return { type: 'map', ...ids, key, 'value-required': false, value }
  }

  #remember(key: string, id: number, path: string): void {
    if (key in this.aliases) return
    this.#aliasesLength += key.length
    if (this.#aliasesLength > ALIASES_LENGTH_MAX) throw refusal(path, 'and too many aliases')
    this.aliases[key] = id
  }

  #newId(): number {
    if (this.lastId >= COLUMNS_MAX) throw tooWide()
    return ++this.lastId
  }
}

/**
 * Fits `members` into `columns`. The schema may be the same object. `registryId` is the id of the
 * writer's schema, or 0 if it is unknown. Throws PayloadError.
 */
export function evolve(
  columns: Columns,
  members: readonly Member[],
  registryId: number,
): { readonly columns: Columns; readonly binding: Binding } {
  const evolution = new Evolution(columns, registryId)
  const old = columns.schema
  const fields = evolution.struct(old.fields, members, 0, '')
  const isSame = JSON.stringify(fields) === JSON.stringify(old.fields)
  const schema = isSame ? old : { ...old, 'schema-id': old['schema-id'] + 1, fields }
  const { lastId, aliases, binding } = evolution
  return { columns: { ...columns, schema, lastId, aliases }, binding }
}
