// Decides which versions of a subject may rename a column, and remembers why a table is stale.
//
// A version renames only if a record has it, and only until the registry calls it withdrawn.
// vouch.ts finds the tables that have applied such a version. Their rebuild drops those columns.
import type { SchemaSource } from '../../../schemas/ports/schemas.ts'
import type { Columns } from '../format/columns.ts'
import { checksumOf, hasAliases, type Subjects, type Version } from './versions.ts'

/** The prefixes of a table's aliases for the id of a row's schema, and for a reason to be stale. */
const [USED, STALE] = ['used/', 'stale/']
/** Every commit rewrites the ids. Beyond this count a table adds only those that can rename. */
const USED_MAX = 1_000
/** The rank of a withdrawn Protobuf version. */
const LOWEST_RANK = 0.5
const OLDER = 'an older release'

const REASONS: Record<Reason, string> = {
  withdrawn: 'a version that has renamed a column was withdrawn',
  ids: 'its columns were named after schemas that their ids no longer have',
  names: `${OLDER} may have renamed a column after a version that no record has`,
  namesakes: `${OLDER} may have joined records of different namespaces`,
  scale: `${OLDER} may have read a malformed scale as 0`,
  context: `${OLDER} may have read an id in the wrong context`,
}
/** Why a table is stale. */
export type Reason = 'withdrawn' | 'ids' | 'names' | 'namesakes' | 'scale' | 'context'

/** What a conversion knows of the subject's versions. */
export interface Lineage {
  /** See `Ancestor`. Any other id is its own rank. */
  readonly ranks: ReadonlyMap<number, number>
  /** The ranks in the subjects that are named after the topic. */
  readonly ownRanks: readonly number[]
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

/** Parses a schema. Another registry may have stored any text, which gives an empty list. */
export function parsed(text: string, visit?: Parameters<typeof JSON.parse>[1]): unknown {
  try {
    return JSON.parse(text, visit)
  } catch {
    return []
  }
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
  const sources = [...named]
  const { ancestors, found } = subjects
  const gone = [...ancestors, ...found].filter(([, { standing }]) => standing === 'withdrawn')
  const withdrawn = new Set(gone.map(([id]) => id))
  const used = new Set(sources.map(idOf))
  const counts = ({ id = 0 }: Version): boolean =>
    !withdrawn.has(id) && (used.has(id) || USED + id in aliases)
  const renames = subjects.all.flat().filter((version) => counts(version) && hasAliases(version))
  const ranks = new Map([...ancestors].map(([id, { rank }]) => [id, rank]))
  // A number needs no alias, so only the rank keeps such a version from naming a field.
  for (const one of [...subjects.own, ...sources])
    if (one?.type === 'PROTOBUF' && withdrawn.has(idOf(one))) ranks.set(idOf(one), LOWEST_RANK)
  return { ranks, ownRanks: subjects.namedIds.map((id) => ranks.get(id) ?? id), renames, withdrawn }
}

const marked = (columns: Columns, key: string, value = 1): Columns =>
  key in columns.aliases ? columns : { ...columns, aliases: { ...columns.aliases, [key]: value } }

/** Remembers the schema of a row. The id that comes with a GUID can be of any context. */
export function withUsed(columns: Columns, source: SchemaSource, isByGuid: boolean): Columns {
  const isFull = Object.keys(columns.aliases).length >= USED_MAX && !hasAliases(source)
  if (isFull || idOf(source) === 0) return columns
  return marked(columns, USED + idOf(source), isByGuid ? 0 : checksumOf(source))
}

/** Whether an id has had another schema in the table's rows, as before a change of context. */
export const hasOtherSchema = ({ aliases }: Columns, { found }: Subjects): boolean =>
  [...found].some(([id, { checksum }]) => (aliases[USED + id] || checksum) !== checksum)

/** Marks a table as stale. */
export const withStale = (columns: Columns, reasons: readonly Reason[]): Columns =>
  reasons.reduce((next, reason) => marked(next, STALE + reason), columns)

/** Whether the table's ids and ranks are those of other schemas. */
export const hasLostIds = ({ aliases }: Columns): boolean => `${STALE}ids` in aliases

/** Returns the aliases that a rebuild inherits. */
export const usedIn = (columns: Columns): Columns['aliases'] =>
  Object.fromEntries(
    Object.entries(columns.aliases).filter(([key]) => key.startsWith(USED) && !hasLostIds(columns)),
  )

/** Says why the table's columns may not mean what their names say. Each reason is a clause. */
export const staleReasons = ({ aliases }: Columns): string[] =>
  Object.entries(REASONS).flatMap(([reason, clause]) => (STALE + reason in aliases ? clause : []))

/** Whether a stale table's field may be wrong. `isRenamed` says so of it or of its name. */
export function isSuspect({ aliases }: Columns, isRenamed: boolean, isDecimal: boolean): boolean {
  const has = (...reasons: Reason[]): boolean => reasons.some((reason) => STALE + reason in aliases)
  return (
    has('namesakes') ||
    (isRenamed && has('withdrawn', 'ids', 'names')) ||
    (isDecimal && has('scale'))
  )
}
