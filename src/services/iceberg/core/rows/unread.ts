// Lets columns learn from versions of the subject whose records they have not seen yet. Such a
// version can be the only one with an alias. It changes no column's type. history.ts selects them.
import { orRefusal, type Codecs } from '../../../schemas/core/codec/codec.ts'
import type { SchemaSource } from '../../../schemas/ports/schemas.ts'
import type { Columns } from '../format/columns.ts'
import { informed, type Lesson } from './evolve.ts'
import { holderOf } from './identity.ts'
import { membersOf } from './source.ts'
import type { Version } from './versions.ts'

/** Versions with their ranks. `compile` may throw PayloadError and SchemaError. */
export interface History {
  readonly versions: readonly Version[]
  readonly ranks: ReadonlyMap<number, number>
  readonly ownRanks: readonly number[]
  readonly compile: (source: SchemaSource) => Codecs
}

const rankOf = ({ ranks }: History, { id = 0 }: Version): number => ranks.get(id) ?? id

/** Only the records and messages that the columns hold count. A bad version is passed over. */
function learn(history: History, first: Columns, versions: Version[], lesson: Lesson): Columns {
  const top = (first.fields[0] ?? []).filter(({ lastId }) => lastId > 0)
  const holders = new Set(top.flatMap(({ owners }) => (owners[0] ? owners.map(holderOf) : '')))
  let columns = first
  for (const version of versions) {
    const own = history.ownRanks.includes(rankOf(history, version)) ? history.ownRanks : []
    orRefusal(() => {
      const codecs = history.compile(version)
      const places = codecs.hasIndexes ? [...holders].map((name) => codecs.indexesOf(name)) : [[0]]
      for (const indexes of places.filter((each) => each !== null)) {
        const row = membersOf(codecs.codec(indexes).shape, own)
        const owners = row.members[0]?.owners ?? []
        if (!(owners[0] ? owners.map(holderOf) : ['']).some((name) => holders.has(name))) continue
        columns = informed(columns, row, rankOf(history, version), lesson)
      }
    })
  }
  return columns
}

/** Applies the renames of the versions that lie between the columns' own and `rank`. */
export function withRenamesUpTo(history: History, columns: Columns, rank: number): Columns {
  const seen = (columns.fields[0] ?? []).flatMap(({ firstId, lastId }) => [firstId, lastId])
  const [low, high] = [Math.min(...seen.filter(Boolean)), Math.max(0, ...seen)]
  if (rank === 0 || high === 0) return columns
  const distance = (version: Version): number => Math.abs(rankOf(history, version) - rank)
  const between = history.versions.filter((version) => {
    const own = rankOf(history, version)
    return (high < own && own < rank) || (rank < own && own < low)
  })
  if (between.length === 0) return columns
  between.sort((a, b) => distance(b) - distance(a))
  return learn(history, columns, between, 'names')
}

/** Adds the fields of versions. Those that would rename fields of `first` are listed instead. */
export function withAllVersions(
  history: History,
  first: Columns,
): [Columns, skipped: Map<Version, string[]>] {
  const namesOf = ({ fields, schema }: Columns): string[] => [
    ...schema.fields.map(({ id, name }) => `${id} ${name}`),
    ...Object.values(fields).flatMap((all) =>
      all.map(({ columns, name, isStranded }) => `${columns[0]?.id} ${name} ${isStranded}`),
    ),
  ]
  const [names, skipped] = [namesOf(first), new Map<Version, string[]>()]
  let columns = first
  for (const version of history.versions.toSorted((a, b) => a.version - b.version)) {
    const next = learn(history, columns, [version], 'fields')
    const kept = new Set(namesOf(next))
    const lost = names.filter((name) => !kept.has(name)).map((name) => name.split(' ')[1] ?? '')
    if (lost.length === 0) columns = next
    else skipped.set(version, lost)
  }
  return [columns, skipped]
}
