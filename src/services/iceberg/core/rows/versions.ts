// The versions of a topic's subject. They give the order of its schemas, and the candidates for
// JSON that names none.
import type { SchemaSource } from '../../../schemas/ports/schemas.ts'

/** Among the schemas that a conversion wants, this stands for the versions of the subject. */
export const VERSIONS = 'versions'

/** Each version can cost a value one attempt, and every job carries a copy. */
const VERSIONS_MAX = 1_000
const LENGTH_MAX = 2_000_000
const RANK_STEP = 2 ** -12

/** A version of a subject. */
export interface Version extends SchemaSource {
  readonly version: number
  readonly id?: number
}

/** The characters of a schema and its references. */
export const lengthOf = ({ text, references }: SchemaSource): number =>
  references.reduce((sum, reference) => sum + reference.text.length, text.length)

/**
 * Returns the last versions of a subject: the latest, the older ones, and then newer ones that are
 * soft-deleted. `find` must find those too, and defaults to the latest. `known` is an
 * earlier result.
 */
export async function lastVersions(
  find: (version?: number) => Promise<Version | null>,
  known: readonly Version[] = [],
): Promise<Version[]> {
  const latest = await find()
  if (latest === null) return []
  const isKnown = known[0]?.version === latest.version && known[0].id === latest.id
  const versions = isKnown ? known.filter(({ version }) => version <= latest.version) : [latest]
  const first = isKnown ? Infinity : Math.max(1, latest.version - VERSIONS_MAX + 1)
  let length = 0
  const add = async (at: number): Promise<boolean> => {
    const found = await find(at)
    if (found === null) return false
    versions.push(found)
    length += lengthOf(found)
    return true
  }
  for (let at = latest.version - 1; at >= first && length < LENGTH_MAX; at--) await add(at)
  for (let at = latest.version + 1; length < LENGTH_MAX && (await add(at));) at++
  return versions
}

/**
 * Returns the rank of each id, which rises with the versions. It is the id itself, unless an older
 * version has a higher one. A new version changes no rank, so tables can store them.
 */
export function ranksOf(versions: readonly Version[]): Map<number, number> {
  const ranks = new Map<number, number>()
  let rank = 0
  for (const { id = 0 } of versions.toSorted((a, b) => a.version - b.version)) {
    if (id > 0 && !ranks.has(id)) ranks.set(id, (rank = Math.max(id, rank + RANK_STEP)))
  }
  return ranks
}
