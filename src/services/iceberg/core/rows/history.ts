// Decides which versions of a subject may rename a column, and finds the tables that others have.
//
// A version renames only if a record has it, and only until it is withdrawn: the subject has gone
// on from an earlier one, with an old name. A table remembers the versions whose renames it has
// applied. If one is withdrawn later, the table is stale, and its rebuild drops those columns.
import type { SchemaSource } from '../../../schemas/ports/schemas.ts'
import type { Columns } from '../format/columns.ts'
import { holderOf, isNumbered } from './identity.ts'
import { simpleName } from './source.ts'
import { hasAliases, ranksOf, type Subjects, type Version } from './versions.ts'

/** The prefixes of a table's aliases for an applied version, and for a reason to be stale. */
const [USED, STALE] = ['used/', 'stale/']
/** The values of USED: a record has the version, it is also applied, or it may have been. */
const [KNOWN, APPLIED, PERHAPS] = [0, 1, 2]
/** The rank of a withdrawn Protobuf version. */
export const LOWEST_RANK = 0.5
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

/** Whether the subject has gone on from a version before the one at `at`, which is deleted. */
function isSkipped(versions: readonly Version[], at: number): boolean {
  const live = liveOf(versions)
  const skips = ({ version, follows }: Version): boolean =>
    version > at && (follows ?? (live.some((one) => one.version < at) ? 0 : at)) < at
  return at > (live.at(-1)?.version ?? Infinity) || versions.some(skips)
}

const liveAfter = (versions: readonly Version[], at: number): Version | undefined =>
  liveOf(versions).find(({ version }) => version > at) ?? liveOf(versions).at(-1)

/** Returns the applied versions that were withdrawn, and then deleted for good. */
export function purgedIds(columns: Columns, versions: readonly Version[]): number[] {
  const fields = Object.values(columns.fields).flat()
  return usedIds(columns).filter((id) => {
    if (versions.some((version) => version.id === id)) return false
    // Its number is gone too, and may have been given again. It came just after these.
    const earlier = versions.filter((one) => (one.id ?? 0) < id).map(({ version }) => version)
    const at = Math.max(0, ...earlier) + 0.5
    if (earlier.length === 0 || !isSkipped(versions, at)) return false
    const next = liveAfter(versions, at)
    return fields.some(({ former, owners: [owner] }) =>
      former.some(
        ([name, end]) =>
          end === id && (isNumbered(owner) || hasAgain(next, `${holderOf(owner)} ${name}`)),
      ),
    )
  })
}

function withdrawnIds(versions: readonly Version[]): Set<number> {
  const live = new Set(liveOf(versions).map(({ id }) => id))
  const isWithdrawn = (own: Version): boolean => {
    if (live.has(own.id) || !isSkipped(versions, own.version)) return false
    const next = liveAfter(versions, own.version)
    return own.type === 'PROTOBUF' || [...namesIn(own).aliases].some((old) => hasAgain(next, old))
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

/** The versions that have given a Protobuf field a name which it no longer or newly has. */
const renamersOfNumbers = ({ fields }: Columns): Set<number> =>
  new Set(
    Object.values(fields)
      .flat()
      .flatMap(({ owners, former, firstId }) =>
        isNumbered(owners[0]) && former.length > 0
          ? [firstId, ...former.map(([, end]) => end)].map(Math.floor).filter(Boolean)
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
