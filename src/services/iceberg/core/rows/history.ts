// Decides which versions of a subject may rename a column, and finds the tables that others have.
//
// A version renames only if a record has it, and only until it is withdrawn: deleted as the latest,
// with an old name back in force. A table remembers the versions whose aliases it has applied. If
// one of them is withdrawn later, the table is stale, and its rebuild drops those columns.
import type { SchemaSource } from '../../../schemas/ports/schemas.ts'
import { RULES, type Columns, type Identity } from '../format/columns.ts'
import { holderOf, isNumbered } from './identity.ts'
import { simpleName } from './source.ts'
import { hasAliases, ranksOf, type Subjects, type Version } from './versions.ts'

/** The prefixes of a table's aliases for an applied version, and for a reason to be stale. */
const [USED, STALE] = ['used/', 'stale/']
/** The values of USED: a record has the version, it is also applied, or it may have been. */
const [KNOWN, APPLIED, PERHAPS] = [0, 1, 2]
/** The rules of commit 72061b47. Their tables are audited once. */
export const AUDITED_RULES = 3
const AUDITED_IDS_MAX = 100
const LOWEST_RANK = 0.5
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
    ? marked(columns, [`${STALE}withdrawn`])
    : columns

/** Says why the table's columns may not mean what their names say. Each reason is a clause. */
export const staleReasons = ({ aliases }: Columns): string[] =>
  Object.entries(REASONS).flatMap(([reason, clause]) => (STALE + reason in aliases ? clause : []))

/** Whether a stale table's field may be wrong. `isRenamed` says so of it or of its name. */
export function isSuspect({ aliases }: Columns, isRenamed: boolean, isDecimal: boolean): boolean {
  const has = (...reasons: Reason[]): boolean => reasons.some((reason) => STALE + reason in aliases)
  return has('namesakes') || (isRenamed && has('withdrawn', 'names')) || (isDecimal && has('scale'))
}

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
  const lastId = Math.max(0, ...structs.flat().map((field) => field.lastId))
  const findings: Record<Reason, boolean> = {
    withdrawn: withdrawn.size > 0 && structs.flat().some(({ former }) => former.length > 0),
    names: structs.some((fields) => {
      const former = fields.flatMap((field) => (isNumbered(field.owners[0]) ? [] : field.former))
      // The new name may rest on one version, which a later one has left behind.
      const isLone = (field: Identity): boolean =>
        field.lastId < lastId &&
        !isNumbered(field.owners[0]) &&
        field.former.some(([, end]) => end === field.lastId)
      return fields.some((field) => isLone(field) || former.some(([name]) => name === field.name))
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
  const applied = versions.filter((one) => hasAliases(one) && (one.id ?? 0) <= lastId)
  const used = Object.fromEntries(applied.map(({ id }) => [USED + String(id), PERHAPS]))
  const names = [...new Set(sources.flatMap(topNames))]
  const named = (field: Identity): Identity => {
    const records = names.filter((name) => field.owners.includes(`avro:${simpleName(name)}`))
    return records.length > 0 ? { ...field, records } : field
  }
  const fields = { ...columns.fields, 0: (columns.fields[0] ?? []).map(named) }
  return marked(
    { ...columns, fields, aliases: { ...used, ...columns.aliases }, rules: RULES },
    reasons,
  )
}
