// Decides which versions of a subject may rename a column, and finds the tables that others have.
//
// A version renames only if a record has it, and only until it is withdrawn: deleted, with an old
// name back in force. A table remembers the versions whose aliases it has applied. If one of them
// is withdrawn later, the table is stale, and its rebuild starts without columns.
import type { SchemaSource } from '../../../schemas/ports/schemas.ts'
import { RULES, type Columns } from '../format/columns.ts'
import { isNumbered } from './identity.ts'
import { simpleName } from './source.ts'
import { ranksOf, type Version } from './versions.ts'

/** The prefixes of a table's aliases for an applied version, and for a reason to be stale. */
const [USED, STALE] = ['used/', 'stale/']
/** The rules of commit 72061b47. Their tables are audited once. */
export const AUDITED_RULES = 3
const AUDITED_IDS_MAX = 100
const OLDER = 'an older release'

const REASONS = {
  withdrawn: 'a version that has renamed a column was withdrawn',
  names: `${OLDER} may have renamed a column after a version that no record has`,
  namesakes: `${OLDER} may have joined records of different namespaces`,
  scale: `${OLDER} may have read a malformed scale as 0`,
  context: `${OLDER} may have read an id in the wrong context`,
}
type Reason = keyof typeof REASONS

/** What a conversion knows of the subject's versions. */
export interface Lineage {
  /** The result of `ranksOf`. Any other id is its own rank. */
  readonly ranks: ReadonlyMap<number, number>
  /** The versions with aliases that records have. */
  readonly renames: readonly Version[]
  /** The ids whose aliases do not count. */
  readonly withdrawn: ReadonlySet<number>
}

const textsOf = ({ text, references }: SchemaSource): string[] => [
  text,
  ...references.map((each) => each.text),
]

/** Whether a version can rename a field that has no number. */
export const hasAliases = (source: SchemaSource): boolean =>
  source.type === 'AVRO' && textsOf(source).some((text) => text.includes('"aliases"'))

/** Returns the schema with an attribute that means nothing in place of `aliases`. */
export function withoutAliases(source: SchemaSource): SchemaSource {
  const strip = (text: string): string => text.replaceAll(/"aliases"(?=\s*:\s*\[)/g, '"former"')
  const references = source.references.map(({ name, text }) => ({ name, text: strip(text) }))
  return { ...source, text: strip(source.text), references }
}

interface Declared {
  readonly name?: unknown
  readonly aliases?: unknown
  readonly fields?: unknown
}

/** Returns the names and the aliases of the types and fields of an Avro schema. */
function namesIn(source: SchemaSource): Record<'names' | 'aliases', Set<string>> {
  const [names, aliases] = [new Set<string>(), new Set<string>()]
  const add = (owner: string, { name, aliases: former = [] }: Declared): void => {
    names.add(`${owner} ${simpleName(String(name))}`)
    for (const alias of [former].flat()) aliases.add(`${owner} ${simpleName(String(alias))}`)
  }
  const visit = (_: string, json: Declared | null): unknown => {
    if (!Array.isArray(json?.fields)) return json
    add('', json)
    for (const field of json.fields as (Declared | null)[])
      add(simpleName(String(json.name)), field ?? {})
    return json
  }
  for (const text of source.type === 'AVRO' ? textsOf(source) : []) parsed(text, visit)
  return { names, aliases }
}

/** Another registry may have stored any text. */
function parsed(text: string, visit?: (key: string, json: Declared | null) => unknown): unknown {
  try {
    return JSON.parse(text, visit)
  } catch {
    return []
  }
}

function withdrawnIds(versions: readonly Version[]): Set<number> {
  const live = versions.filter(({ isDeleted }) => !isDeleted).sort((a, b) => a.version - b.version)
  const isWithdrawn = (own: Version): boolean => {
    const next = live.find(({ version }) => version > own.version) ?? live.at(-1)
    if (!own.isDeleted || !hasAliases(own) || !next || live.some(({ id }) => id === own.id))
      return false
    const [was, is] = [namesIn(own), namesIn(next)]
    return [...was.aliases].some(
      (old) => !was.names.has(old) && is.names.has(old) && !is.aliases.has(old),
    )
  }
  return new Set(versions.filter(isWithdrawn).map(({ id = 0 }) => id))
}

/** A schema that was found by its GUID may lack one. */
export const idOf = (source: SchemaSource | null): number =>
  source && 'id' in source ? Number(source.id) || 0 : 0

/** `named` are the schemas of records that the columns may lack. Null stands for all versions. */
export function historyFor(
  subjects: readonly (readonly Version[])[],
  { aliases }: Columns,
  named: Iterable<SchemaSource | null> | null,
): Lineage {
  const withdrawn = new Set(subjects.flatMap((versions) => [...withdrawnIds(versions)]))
  const used = named && new Set(Array.from(named, idOf))
  const counts = ({ id = 0 }: Version): boolean =>
    !withdrawn.has(id) && (used === null || used.has(id) || USED + id in aliases)
  const renames = subjects.flat().filter((version) => counts(version) && hasAliases(version))
  const ranks = new Map(subjects.flatMap((versions) => [...ranksOf(versions)]))
  return { ranks, renames, withdrawn }
}

const marked = (columns: Columns, keys: readonly string[]): Columns =>
  keys.every((key) => columns.aliases[key] === 1)
    ? columns
    : {
        ...columns,
        aliases: { ...columns.aliases, ...Object.fromEntries(keys.map((key) => [key, 1])) },
      }

/** Remembers that a row has a version with aliases. */
export const withUsed = (columns: Columns, id: number): Columns => marked(columns, [USED + id])

/** Returns the aliases that a rebuild inherits. Those of a stale table have yet to be applied. */
export function usedIn(columns: Columns): Columns['aliases'] {
  const used = Object.entries(columns.aliases).filter(([key]) => key.startsWith(USED))
  const isStale = staleReasons(columns).length > 0
  return Object.fromEntries(used.map(([key, value]) => [key, isStale ? 0 : value]))
}

/** Returns the ids whose withdrawal could make the table stale. */
export const usedIds = (columns: Columns): number[] =>
  Object.keys(usedIn(columns)).map((key) => Number(key.slice(USED.length)))

/** Marks the table as stale if it has applied a withdrawn version. */
export const withWithdrawn = (columns: Columns, withdrawn: ReadonlySet<number>): Columns =>
  [...withdrawn].some((id) => columns.aliases[USED + id] === 1)
    ? marked(columns, [`${STALE}withdrawn`])
    : columns

/** Says why the table's columns may not mean what their names say. Each reason is a clause. */
export const staleReasons = ({ aliases }: Columns): string[] =>
  Object.entries(REASONS).flatMap(([reason, clause]) => (STALE + reason in aliases ? clause : []))

/** Returns ids of the schemas that a table of commit 72061b47 has seen, or null for another. */
export function idsToAudit({ rules, fields }: Columns): number[] | null {
  if (rules !== AUDITED_RULES) return null
  const ranks = (fields[0] ?? []).flatMap(({ firstId, lastId }) => [firstId, lastId])
  return [...new Set(ranks.map(Math.floor))].filter(Boolean).slice(0, AUDITED_IDS_MAX)
}

/** Returns the names of the records that an Avro schema may give a row. */
function topNames({ type, text }: SchemaSource): string[] {
  if (type !== 'AVRO') return []
  const types = [parsed(text) as string | { name?: string; namespace?: string }].flat()
  return types.map((each) => {
    const { name = '', namespace } = typeof each === 'string' ? { name: each } : each
    return namespace && !name.includes('.') ? `${namespace}.${name}` : name
  })
}

/** Returns the columns under the present rules. `sources` are the schemas of `idsToAudit`. */
export function audited(
  columns: Columns,
  { versions, withdrawn }: Pick<Lineage, 'withdrawn'> & { readonly versions: readonly Version[] },
  sources: readonly SchemaSource[],
): Columns {
  const structs = Object.values(columns.fields)
  const all = structs.flat().length === 0 ? [] : [...versions, ...sources]
  const isOwn = (source: SchemaSource): boolean => versions.some(({ id }) => id === idOf(source))
  const hasNamesakes = (some: readonly SchemaSource[]): boolean => {
    const names = new Set(some.flatMap(topNames))
    return new Set([...names].map(simpleName)).size < names.size
  }
  const findings: Record<Reason, boolean> = {
    withdrawn: withdrawn.size > 0 && structs.flat().some(({ former }) => former.length > 0),
    names: structs.some((fields) => {
      const former = fields.flatMap((field) => (isNumbered(field.owners[0]) ? [] : field.former))
      return fields.some((field) => former.some(([name]) => name === field.name))
    }),
    namesakes:
      all.some((source) => hasNamesakes([source])) || (!sources.every(isOwn) && hasNamesakes(all)),
    scale: all.some(
      (source) =>
        source.type === 'AVRO' &&
        textsOf(source).some((text) =>
          /"scale"\s*:\s*[^\s\d-]/.test(text.replaceAll(/"connect\.parameters"[^}]*/g, '')),
        ),
    ),
    context: sources.some(({ refusal, isContested }) => refusal !== undefined || isContested),
  }
  const reasons = Object.entries(findings).flatMap(([key, holds]) => (holds ? STALE + key : []))
  return { ...marked(columns, reasons), rules: RULES }
}
