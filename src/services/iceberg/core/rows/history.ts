// Decides which versions of a subject may rename a column, and finds the tables that others have.
//
// A version renames only if a record has it, and only until it is withdrawn: deleted as the latest,
// with an old name back in force. A table remembers the versions whose aliases it has applied. If
// one of them is withdrawn later, the table is stale, and its rebuild drops those columns.
import type { SchemaSource } from '../../../schemas/ports/schemas.ts'
import type { Columns } from '../format/columns.ts'
import { holderOf, isNumbered } from './identity.ts'
import { simpleName } from './source.ts'
import { hasAliases, ranksOf, type Subjects, type Version } from './versions.ts'

/** The prefixes of a table's aliases for an applied version, and for a reason to be stale. */
const [USED, STALE] = ['used/', 'stale/']
/** The values of USED: a record has the version, it is also applied, or it may have been. */
const [KNOWN, APPLIED, PERHAPS] = [0, 1, 2]
const LOWEST_RANK = 0.5
const OLDER = 'an older release'

const REASONS: Record<Reason, string> = {
  withdrawn: 'a version that has renamed a column was withdrawn',
  names: `${OLDER} may have renamed a column after a version that no record has`,
  namesakes: `${OLDER} may have joined records of different namespaces`,
  scale: `${OLDER} may have read a malformed scale as 0`,
  context: `${OLDER} may have read an id in the wrong context`,
}
/** Why a table is stale. */
export type Reason = 'withdrawn' | 'names' | 'namesakes' | 'scale' | 'context'

/** What a conversion knows of the subject's versions. */
export interface Lineage {
  /** The result of `ranksOf`. Any other id is its own rank. */
  readonly ranks: ReadonlyMap<number, number>
  /** The versions with aliases that records have. */
  readonly renames: readonly Version[]
  /** The ids whose aliases do not count. */
  readonly withdrawn: ReadonlySet<number>
}

/** Returns the texts of a schema and its references. */
export const textsOf = ({ text, references }: SchemaSource): string[] => [
  text,
  ...references.map((each) => each.text),
]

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

/** Parses a schema. Another registry may have stored any text, which gives an empty list. */
export function parsed(text: string, visit?: Parameters<typeof JSON.parse>[1]): unknown {
  try {
    return JSON.parse(text, visit)
  } catch {
    return []
  }
}

const liveOf = (versions: readonly Version[]): Version[] =>
  versions.filter(({ isDeleted }) => !isDeleted).sort((a, b) => a.version - b.version)

/** Whether a version has a name of `namesIn`, and does not rename it. */
function hasAgain(version: Version | undefined, name: string): boolean {
  const { names, aliases } = version ? namesIn(version) : {}
  return names?.has(name) === true && aliases?.has(name) === false
}

/** Returns the applied versions that are deleted for good, and whose old names are back. */
export function purgedIds(columns: Columns, versions: readonly Version[]): number[] {
  const live = liveOf(versions)
  return usedIds(columns).filter((id) => {
    if (versions.some((version) => version.id === id)) return false
    const next = live.find((version) => (version.id ?? 0) > id) ?? live.at(-1)
    return Object.values(columns.fields)
      .flat()
      .some(({ former, owners }) =>
        former.some(
          ([name, end]) => end === id && hasAgain(next, `${holderOf(owners[0])} ${name}`),
        ),
      )
  })
}

function withdrawnIds(versions: readonly Version[]): Set<number> {
  const live = liveOf(versions)
  const ranks = ranksOf(versions)
  const rankOf = (version?: Version): number => ranks.get(version?.id ?? 0) ?? Infinity
  const isWithdrawn = (own: Version): boolean => {
    if (!own.isDeleted || live.some(({ id }) => id === own.id)) return false
    if (own.type === 'PROTOBUF') return rankOf(live.at(-1)) < rankOf(own)
    const isRetracted = own.isWithdrawn ?? live.some(({ version }) => version < own.version)
    if (!isRetracted || !hasAliases(own)) return false
    const next = live.find(({ version }) => version > own.version) ?? live.at(-1)
    return [...namesIn(own).aliases].some((old) => hasAgain(next, old))
  }
  return new Set(versions.filter(isWithdrawn).map(({ id = 0 }) => id))
}

/** A schema that was found by its GUID may lack one. */
export const idOf = (source: SchemaSource | null): number =>
  source && 'id' in source ? Number(source.id) || 0 : 0

/** `named` are the schemas of records that the columns may lack. */
export function historyFor(
  subjects: Subjects,
  { aliases }: Columns,
  named: Iterable<SchemaSource | null>,
): Lineage {
  const withdrawn = new Set(subjects.all.flatMap((versions) => [...withdrawnIds(versions)]))
  const used = new Set(Array.from(named, idOf))
  const counts = ({ id = 0 }: Version): boolean =>
    !withdrawn.has(id) && (used.has(id) || (aliases[USED + id] ?? PERHAPS) < PERHAPS)
  const renames = subjects.all.flat().filter((version) => counts(version) && hasAliases(version))
  const ranks = new Map(subjects.named.flatMap((versions) => [...ranksOf(versions)]))
  // A number needs no alias, so only the rank keeps such a version from naming a field.
  for (const { id = 0, type } of subjects.all.flat())
    if (type === 'PROTOBUF' && withdrawn.has(id)) ranks.set(id, LOWEST_RANK)
  return { ranks, renames, withdrawn }
}

const marked = (columns: Columns, keys: readonly string[]): Columns =>
  keys.every((key) => columns.aliases[key] === APPLIED)
    ? columns
    : {
        ...columns,
        aliases: { ...columns.aliases, ...Object.fromEntries(keys.map((key) => [key, APPLIED])) },
      }

/** Remembers that a row has a version with aliases. */
export const withUsed = (columns: Columns, id: number): Columns => marked(columns, [USED + id])

/** Remembers versions that an earlier release may have applied. */
export const withPerhaps = (columns: Columns, ids: readonly number[]): Columns => ({
  ...columns,
  aliases: { ...Object.fromEntries(ids.map((id) => [USED + id, PERHAPS])), ...columns.aliases },
})

/** Marks a table as stale. */
export const withStale = (columns: Columns, reasons: readonly Reason[]): Columns =>
  marked(
    columns,
    reasons.map((reason) => STALE + reason),
  )

/** Returns the aliases that a rebuild inherits. Those of a stale table have yet to be applied. */
export function usedIn(columns: Columns): Columns['aliases'] {
  const used = Object.entries(columns.aliases).filter(([key]) => key.startsWith(USED))
  const isStale = staleReasons(columns).length > 0
  if (!isStale) return Object.fromEntries(used)
  return Object.fromEntries(
    used.flatMap(([key, value]) => (value === PERHAPS ? [] : [[key, KNOWN]])),
  )
}

/** Returns the ids whose withdrawal could make the table stale. */
export const usedIds = (columns: Columns): number[] => [
  ...Object.keys(columns.aliases).flatMap((key) =>
    key.startsWith(USED) ? Number(key.slice(USED.length)) : [],
  ),
  ...renamersOfNumbers(columns),
]

const renamersOfNumbers = ({ fields }: Columns): Set<number> =>
  new Set(
    Object.values(fields)
      .flat()
      .flatMap(({ owners, former, lastId }) =>
        isNumbered(owners[0]) && lastId >= 1 && former.some(([, end]) => end === lastId)
          ? Math.floor(lastId)
          : [],
      ),
  )

/** Marks the table as stale if it has applied a withdrawn version. */
export const withWithdrawn = (columns: Columns, withdrawn: Iterable<number>): Columns =>
  [...withdrawn].some(
    (id) => (columns.aliases[USED + id] ?? KNOWN) >= APPLIED || renamersOfNumbers(columns).has(id),
  )
    ? withStale(columns, ['withdrawn'])
    : columns

/** Says why the table's columns may not mean what their names say. Each reason is a clause. */
export const staleReasons = ({ aliases }: Columns): string[] =>
  Object.entries(REASONS).flatMap(([reason, clause]) => (STALE + reason in aliases ? clause : []))

/** Whether a stale table's field may be wrong. `isRenamed` says so of it or of its name. */
export function isSuspect({ aliases }: Columns, isRenamed: boolean, isDecimal: boolean): boolean {
  const has = (...reasons: Reason[]): boolean => reasons.some((reason) => STALE + reason in aliases)
  return has('namesakes') || (isRenamed && has('withdrawn', 'names')) || (isDecimal && has('scale'))
}
