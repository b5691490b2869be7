// Checks the names of a table's fields against the registry. A value stands under a name that its
// own schema did not give it only while a kept version vouches for the rename. If that version was
// withdrawn, the table is stale. In any other case the field gets a doubt, which queries report.
//
// Each check replaces the doubts. Only a rebuild ends staleness.
import type { Columns, Identity, Proof } from '../format/columns.ts'
import { hasOtherSchema, parsed, textsOf, withStale, type Reason } from './history.ts'
import { endOf, holderOf, isAvro, isNumbered, proofsOf, wasCalled } from './identity.ts'
import { shortened, simpleName } from './source.ts'
import { hasAliases, type Subjects, type Version } from './versions.ts'

/** An alias of an Avro field, in the first version that has it and is not withdrawn. */
interface Alias {
  readonly from: string
  readonly to: string
  readonly owners: readonly string[]
  readonly version: number
  readonly rank: number
  /** Whether any kept version has it. */
  isKept: boolean
}

interface Declared {
  readonly name?: unknown
  readonly aliases?: unknown
  readonly fields?: unknown
}

type Renames = Pick<Alias, 'from' | 'to' | 'owners'>[]
const RENAMES = new WeakMap<Version, Renames>()

function renamesIn(version: Version): Renames {
  const namesOf = (json: Declared | null): string[] =>
    [json?.name, json?.aliases]
      .flat()
      .flatMap((name) => (typeof name === 'string' ? shortened(simpleName(name)) : []))
  const renames = RENAMES.get(version) ?? []
  const visit = (_: string, json: Declared | null): unknown => {
    if (!Array.isArray(json?.fields)) return json
    const owners = namesOf(json).map((name) => `avro:${name}`)
    for (const [to = '', ...olds] of (json.fields as (Declared | null)[]).map(namesOf))
      for (const from of olds) renames.push({ from, to, owners })
    return json
  }
  if (!RENAMES.has(version) && hasAliases(version))
    for (const text of textsOf(version)) parsed(text, visit)
  RENAMES.set(version, renames)
  return renames
}

/** Returns the aliases by their old names. */
function aliasesOf({ all, ancestors }: Subjects): Map<string, Alias[]> {
  const aliases = new Map<string, Alias>()
  for (const one of all.flat().sort((a, b) => a.version - b.version)) {
    const { rank = 0, standing } = ancestors.get(one.id ?? 0) ?? {}
    for (const rename of standing === 'withdrawn' ? [] : renamesIn(one)) {
      const key = JSON.stringify(rename)
      const alias = aliases.get(key) ?? { ...rename, version: one.version, rank, isKept: false }
      alias.isKept ||= standing === 'kept'
      aliases.set(key, alias)
    }
  }
  return Map.groupBy(aliases.values(), ({ from }) => from)
}

const concerns = (alias: Alias, { owners }: Identity): boolean =>
  alias.owners.some((owner) => owners.includes(owner))
const hasHad = (field: Identity, name: string): boolean =>
  field.name === name || wasCalled(field, name)

/** Returns the same columns unless `doubtsIn` changes the doubt of a field. */
function withDoubts(
  columns: Columns,
  doubtsIn: (fields: readonly Identity[]) => ReadonlyMap<Identity, string | undefined>,
): Columns {
  const changed = Object.entries(columns.fields).flatMap(([id, fields]) => {
    const doubts = doubtsIn(fields)
    if (fields.every((field) => field.doubt === doubts.get(field))) return []
    return [[id, fields.map((field) => ({ ...field, doubt: doubts.get(field) }))] as const]
  })
  if (changed.length === 0) return columns
  return { ...columns, fields: { ...columns.fields, ...Object.fromEntries(changed) } }
}

/** Yields each of `filled` that an alias makes one with another of `fields`, and that one. */
function* links(
  aliases: ReadonlyMap<string, readonly Alias[]>,
  fields: readonly Identity[],
  filled = fields,
): Generator<[Identity, string]> {
  for (const field of filled.filter(({ firstId, isStranded }) => firstId > 0 && !isStranded)) {
    const names = new Set([field.name, ...field.former.map(([name]) => name)])
    for (const from of names) {
      for (const alias of aliases.get(from) ?? []) {
        const { to, rank, version, isKept } = alias
        const isBefore = (isKept ? field.firstId : field.lastId) < rank
        if (!isBefore || !concerns(alias, field) || hasHad(field, to)) continue
        const heirs = fields.filter((one) => concerns(alias, one) && hasHad(one, to))
        const isApplied = (one: Identity): boolean =>
          wasCalled(one, from) && (one.firstId < rank || field.firstId >= (endOf(one, from) ?? 0))
        if (heirs.some(isApplied)) continue
        names.add(to)
        for (const heir of heirs.filter(({ lastId }) => lastId >= rank)) {
          const cause = `because version ${version} has the alias ${from} for ${to}`
          yield [field, `may have values of ${heir.name}, ${cause}`]
          yield [heir, `may lack the values in ${field.name}, ${cause}`]
        }
      }
    }
  }
}

/** Yields the Protobuf fields between which a name has moved. Some writers number by position. */
function* moves(fields: readonly Identity[]): Generator<[Identity, string]> {
  const numbered = fields.filter(({ owners }) => isNumbered(owners[0]))
  for (const field of numbered) {
    for (const [name, , low] of proofsOf(field)) {
      const heir = numbered.find(
        (one) => one.name === name && holderOf(one.owners[0]) === holderOf(field.owners[0]),
      )
      if (heir === undefined || name === field.name || low === 0) continue
      yield [field, `has values that were written as ${name}, which now has another number`]
      yield [heir, `had another number, whose values are in ${field.name}`]
    }
  }
}

/** Returns the ids whose schemas `vouched` needs in its subjects. Without any it finds nothing. */
export function idsToVouch({ fields }: Columns): number[] {
  const ranks = Object.values(fields).flatMap((all) => {
    const hasGrown = new Set(all.filter(isAvro).map(({ firstId }) => firstId)).size > 1
    const hasShrunk = new Set(all.filter(isAvro).map(({ lastId }) => lastId)).size > 1
    return all.flatMap((field) => {
      const own = proofsOf(field).flatMap(([, , ...both]) => both)
      return own.length > 0 || field.doubt || hasGrown || hasShrunk ? [...own, field.lastId] : []
    })
  })
  return [...new Set(ranks.map(Math.floor))].filter(Boolean)
}

/** Returns the columns with their doubts and staleness, or the same object if these are right. */
export function vouched(columns: Columns, subjects: Subjects): Columns {
  const { ancestors, lines } = subjects
  const standings = new Map([...ancestors.values()].map((one) => [one.rank, one.standing]))
  const aliases = aliasesOf(subjects)
  const stale = new Set<Reason>(hasOtherSchema(columns, subjects) ? ['ids'] : [])
  const isIn = (line: ReadonlySet<number>, [, , low, high]: Proof): boolean =>
    line.has(low) || line.has(high)
  const doubtOf = (field: Identity): string | undefined => {
    const proofs = proofsOf(field).filter(([, , low]) => low > 0)
    const open = proofs.filter(
      (proof) =>
        !lines.some((line) => isIn(line, proof)) &&
        !aliases.get(proof[0])?.some((a) => a.isKept && a.to === proof[1] && concerns(a, field)),
    )
    let olds = open.filter(([, , low]) => field.firstId > 0 && field.firstId < low)
    if (isNumbered(field.owners[0])) {
      // A number means one field only within one subject.
      const isOne = lines.some((line) => proofs.every((proof) => isIn(line, proof)))
      olds = isOne ? [] : proofs.filter(([from]) => from !== field.name)
      const [, , , rank = 0] = open.find(([from]) => from === field.name) ?? []
      if (standings.get(rank) === 'withdrawn') stale.add('withdrawn')
      if (rank >= 1 && !standings.has(rank) && open.length < proofs.length) stale.add('ids')
    } else if (open.some(([, , low]) => standings.get(low) === 'withdrawn')) stale.add('withdrawn')
    const names = olds.map(([from]) => from.replace(/^avro:/, 'a field of ')).join(' or ')
    return names ? `has values that were written as ${names}, ${UNCONFIRMED}` : undefined
  }
  const next = withDoubts(columns, (fields) => {
    const others = new Map([...links(aliases, fields), ...moves(fields)])
    return new Map(fields.map((field) => [field, doubtOf(field) ?? others.get(field)]))
  })
  return withStale(next, [...stale])
}

/** Ends the doubt about a rename that no kept version has. */
export const UNCONFIRMED = 'and the registry cannot confirm that rename'

/** Adds the doubts about the empty fields that `columns` has beyond those of `filled`. */
export function withLinks(columns: Columns, filled: Columns, subjects: Subjects): Columns {
  const aliases = aliasesOf(subjects)
  const isFilled = (field: Identity): boolean => (field.columns[0]?.id ?? 0) <= filled.lastId
  return withDoubts(columns, (fields) => {
    const found = new Map(links(aliases, fields, fields.filter(isFilled)))
    return new Map(fields.map((field) => [field, isFilled(field) ? field.doubt : found.get(field)]))
  })
}
