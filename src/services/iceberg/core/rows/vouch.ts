// Checks the names of a table's fields against the registry. A value stands under a name that its
// own schema did not give it only while a kept version vouches for the rename. If that version was
// withdrawn, the table is stale. In any other case the field gets a doubt, which queries report.
//
// Each check replaces the doubts. Only a rebuild ends staleness.
import type { Columns, Identity, Proof } from '../format/columns.ts'
import { recordsIn, type AvroRecord } from './avro-records.ts'
import { hasOtherSchema, withStale, type Reason } from './history.ts'
import { endOf, holderOf, isAvro, isNumbered, proofsOf, wasCalled } from './identity.ts'
import { threadsOf, type Thread, type Threads } from './threads.ts'
import { hasAliases, type Subjects, type Version } from './versions.ts'

/** An alias of an Avro field, in the first of consecutive versions that have it. */
interface Alias {
  readonly from: string
  readonly to: string
  readonly owners: readonly string[]
  readonly version: number
  readonly rank: number
  /** Whether the subject has had it before, and dropped it. */
  readonly isRepeated: boolean
  /** Whether one of these versions is kept. */
  isKept: boolean
  /** The records of these versions that have it. */
  readonly records: AvroRecord[]
}

const renamesIn = (version: Version): { from: string; to: string; record: AvroRecord }[] =>
  (hasAliases(version) ? recordsIn(version) : []).flatMap((record) =>
    record.fields.flatMap(([to, ...olds]) => olds.map((from) => ({ from, to, record }))),
  )

/** Returns the aliases by their old names. Withdrawn versions do not count. */
function aliasesOf({ all, ancestors }: Subjects): Map<string, Alias[]> {
  const aliases = new Set<Alias>()
  for (const versions of all) {
    const seen = new Set<string>()
    let [previous, lastRank] = [new Map<string, Alias>(), 0]
    for (const one of versions.toSorted((a, b) => a.version - b.version)) {
      const { rank: own = 0, standing } = ancestors.get(one.id ?? 0) ?? {}
      if (standing === 'withdrawn') continue
      // A schema that is registered again keeps its low rank.
      const place = { version: one.version, rank: own > lastRank ? own : lastRank + 0.5 }
      const present = new Map<string, Alias>()
      for (const { from, to, record } of renamesIn(one)) {
        const rename = { from, to, owners: record.owners }
        const key = JSON.stringify(rename)
        const alias = present.get(key) ??
          previous.get(key) ?? {
            ...rename,
            ...place,
            isRepeated: seen.has(key),
            isKept: false,
            records: [],
          }
        alias.records.push(record)
        alias.isKept ||= standing === 'kept'
        present.set(key, alias)
        aliases.add(alias)
        seen.add(key)
      }
      ;[previous, lastRank] = [present, Math.max(lastRank, own)]
    }
  }
  return Map.groupBy(aliases, ({ from }) => from)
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
  all: readonly Threads[],
  fields: readonly Identity[],
  filled = fields,
): Generator<[Identity, string]> {
  const held = recordsOf(all, fields)
  const isOfNamesake = ({ records }: Alias, field: Identity): boolean => {
    const hasAlias = (threads: Threads): boolean => records.some((one) => threads.records.has(one))
    const holders = held.flatMap(([threads, own]) => (own.includes(field) ? threads : []))
    return holders.length > 0 && !holders.some(hasAlias) && all.some(hasAlias)
  }
  for (const field of filled.filter(({ firstId, isStranded }) => firstId > 0 && !isStranded)) {
    const names = new Set([field.name, ...field.former.map(([name]) => name)])
    for (const from of names) {
      for (const alias of aliases.get(from) ?? []) {
        const { to, rank, version, isKept, isRepeated } = alias
        const isBefore = (isKept ? field.firstId : field.lastId) < rank
        if (!isBefore || !concerns(alias, field) || hasHad(field, to)) continue
        if (isOfNamesake(alias, field)) continue
        const heirs = fields.filter((one) => concerns(alias, one) && hasHad(one, to))
        const isApplied = (one: Identity): boolean =>
          wasCalled(one, from) && (one.firstId < rank || field.firstId >= (endOf(one, from) ?? 0))
        if (!isRepeated && heirs.some(isApplied)) continue
        names.add(to)
        for (const heir of heirs.filter(({ lastId }) => lastId >= rank || isRepeated)) {
          const cause = `because version ${version} has the alias ${from} for ${to}`
          yield [field, `may have values of ${heir.name}, ${cause}`]
          yield [heir, `may lack the values in ${field.name}, ${cause}`]
        }
      }
    }
  }
}

/** Returns the threads of the subjects that have aliases. Withdrawn versions do not count. */
function threadsIn({ all, ancestors }: Subjects): Threads[] {
  const rankOf = ({ id = 0 }: Version): number => {
    const { rank = 0, standing } = ancestors.get(id) ?? {}
    return standing === 'withdrawn' ? 0 : rank
  }
  return all.flatMap((versions) => (versions.some(hasAliases) ? threadsOf(versions, rankOf) : []))
}

/**
 * Returns the records that a struct holds, each with its fields. A nested field knows no namespace,
 * so a record that has exactly the struct's newest fields rules out its namesakes.
 */
function recordsOf(all: readonly Threads[], fields: readonly Identity[]): [Threads, Identity[]][] {
  const owners = [...new Set(fields.flatMap((field) => field.owners))]
  const held = all
    .filter((threads) => owners.some((owner) => threads.owners.has(owner)))
    .map((threads): [Threads, Identity[]] => [
      threads,
      fields.filter(
        ({ owners, records }) =>
          owners.some((owner) => threads.owners.has(owner)) &&
          (records?.some((name) => threads.names.has(name)) ?? true),
      ),
    ])
  const newest = (own: Identity[]): number => Math.max(...own.map(({ lastId }) => lastId))
  const exact = held.filter(([threads, own]) => {
    const rank = newest(own)
    const names = new Set(own.flatMap(({ name, lastId }) => (lastId === rank ? name : [])))
    const declared = threads.ranks.get(rank)?.fields
    return declared?.length === names.size && declared.every(([name]) => names.has(name))
  })
  // The newest fields tell nothing about a record that their version lacks.
  const isRuledOut = ([threads, own]: [Threads, Identity[]]): boolean =>
    exact.some(([, others]) => own.every((field) => others.includes(field))) &&
    threads.ranks.has(newest(own))
  return held.filter((one) => exact.includes(one) || !isRuledOut(one))
}

/** Yields the fields that are not one thread of a record, and those that share one. */
function* tangles(
  threads: Threads,
  fields: readonly Identity[],
  lines: readonly ReadonlySet<number>[],
): Generator<[Identity, string]> {
  const holders = new Map<Thread, Identity>()
  for (const field of fields) {
    const { name, former, lastId } = field
    const names = [name, ...former.map(([old]) => old)].filter((one) => threads.of(one).length > 0)
    const all = names.flatMap((one) => threads.of(one))
    const isAt = (thread: Thread, rank: number): boolean =>
      names.includes(thread.names.get(rank) ?? '')
    // If the field's first version is gone, the next one that has the field stands for it.
    const isGone =
      !threads.ranks.has(field.firstId) &&
      lines.some((line) => line.has(field.firstId) && line.has(lastId))
    const isNext = (rank: number): boolean =>
      rank > field.firstId && rank <= lastId && all.some((one) => isAt(one, rank))
    const firstId = isGone ? ([...threads.ranks.keys()].find(isNext) ?? 0) : field.firstId
    // The subject may lack these schemas.
    if (![firstId, lastId].every((rank) => all.some((one) => isAt(one, rank)))) continue
    // It may also lack the only version with a rename. The standing of that version then decides.
    const isUnseen = ([from, to, low]: Proof): boolean =>
      low > 0 &&
      !threads.ranks.has(low) &&
      !field.owners.includes(from) &&
      !threads.of(to).some(({ known }) => known.has(from))
    if (proofsOf(field).some(isUnseen)) continue
    const path = all.find(
      (one) => isAt(one, firstId) && isAt(one, lastId) && names.every((n) => one.known.has(n)),
    )
    const own = path && (all.find((one) => one.joined.includes(path) && isAt(one, lastId)) ?? path)
    const other = own && holders.get(own)
    if (own === undefined) {
      const shared = names.find((one) => threads.of(one).length > 1) ?? name
      yield [field, `may have values of two fields that have had the name ${shared}`]
    } else if (other === undefined) holders.set(own, field)
    else if (other.name !== name && !other.isStranded && !field.isStranded) {
      yield [field, `may lack the values in ${other.name}, which is another name of this field`]
      yield [other, `may lack the values in ${name}, which is another name of this field`]
    }
  }
}

/**
 * Yields the fields of Protobuf messages in which a name has moved to a number that had another.
 * Some writers number by position, so none of the message's renames is then certain.
 */
function* shifts(fields: readonly Identity[]): Generator<[Identity, string]> {
  const numbered = fields.filter(({ owners }) => isNumbered(owners[0]))
  const oldsOf = (field: Identity): string[] =>
    proofsOf(field).flatMap(([name, , low]) => (low > 0 && name !== field.name ? name : []))
  for (const own of Map.groupBy(numbered, ({ owners }) => holderOf(owners[0])).values()) {
    const uses = Map.groupBy(
      own.flatMap((field) => [field.name, ...oldsOf(field)]),
      String,
    )
    const hasMoved = ({ name }: Identity): boolean => uses.get(name)?.length !== 1
    const renamed = own.filter((field) => oldsOf(field).length > 0)
    for (const field of renamed.some(hasMoved) ? [...renamed, ...own.filter(hasMoved)] : [])
      yield [field, 'may be mixed up with another field, because its message was renumbered']
  }
}

/** Returns the ids whose schemas `vouched` needs in its subjects. Without any it finds nothing. */
export function idsToVouch({ fields }: Columns): number[] {
  const ranks = Object.values(fields).flatMap((all) => {
    const hasGrown = new Set(all.filter(isAvro).map(({ firstId }) => firstId)).size > 1
    const hasShrunk = new Set(all.filter(isAvro).map(({ lastId }) => lastId)).size > 1
    return all.flatMap((field) => {
      const own = proofsOf(field).flatMap(([, , ...both]) => both)
      return own.length > 0 || field.doubt || hasGrown || hasShrunk
        ? [...own, field.firstId, field.lastId]
        : []
    })
  })
  return [...new Set(ranks.map(Math.floor))].filter(Boolean)
}

/** Returns the columns with their doubts and staleness, or the same object if these are right. */
export function vouched(columns: Columns, subjects: Subjects): Columns {
  const { ancestors, lines } = subjects
  const standings = new Map([...ancestors.values()].map((one) => [one.rank, one.standing]))
  const aliases = aliasesOf(subjects)
  const threads = threadsIn(subjects)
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
    const tangled = recordsOf(threads, fields).flatMap((record) => [...tangles(...record, lines)])
    const others = new Map([...tangled, ...links(aliases, threads, fields), ...shifts(fields)])
    return new Map(fields.map((field) => [field, doubtOf(field) ?? others.get(field)]))
  })
  return withStale(next, [...stale])
}

/** Ends the doubt about a rename that no kept version has. */
export const UNCONFIRMED = 'and the registry cannot confirm that rename'

/** Adds the doubts about the empty fields that `columns` has beyond those of `filled`. */
export function withLinks(columns: Columns, filled: Columns, subjects: Subjects): Columns {
  const [aliases, threads] = [aliasesOf(subjects), threadsIn(subjects)]
  const isFilled = (field: Identity): boolean => (field.columns[0]?.id ?? 0) <= filled.lastId
  return withDoubts(columns, (fields) => {
    const found = new Map(links(aliases, threads, fields, fields.filter(isFilled)))
    return new Map(fields.map((field) => [field, isFilled(field) ? field.doubt : found.get(field)]))
  })
}
