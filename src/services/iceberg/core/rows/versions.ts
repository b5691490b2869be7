// The versions of a topic's subject. They give the order of its schemas, and the candidates for
// JSON that names none.
import { topicOf } from '../../../schemas/ports/contexts.ts'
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
  readonly isDeleted?: boolean
  /** See `SubjectVersion`. */
  readonly follows?: number | null | undefined
}

/** The characters of a schema and its references. */
export const lengthOf = ({ text, references }: SchemaSource): number =>
  references.reduce((sum, reference) => sum + reference.text.length, text.length)

/**
 * Returns the last versions of a subject: the latest, the older ones, and then newer ones that are
 * soft-deleted. `find` must find those too, and defaults to the latest.
 */
export async function lastVersions(
  find: (version?: number) => Promise<Version | null>,
): Promise<Version[]> {
  const latest = await find()
  if (latest === null) return []
  const versions = [latest]
  const first = Math.max(1, latest.version - VERSIONS_MAX + 1)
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

/** Whether a version can rename a field that has no number. */
export const hasAliases = ({ type, text, references }: SchemaSource): boolean =>
  type === 'AVRO' && [{ text }, ...references].some((each) => each.text.includes('"aliases"'))

/** The versions of a topic's subject, and of the other subjects that its records use. */
export class Subjects {
  /** The result of `lastVersions` in the topic's own context. */
  readonly own: readonly Version[]
  readonly #topic: string
  readonly #others = new Map<string, readonly Version[]>()

  constructor(topic: string, own: readonly Version[]) {
    this.#topic = topic
    this.own = own
  }

  /** Those that are named after the topic. Its own comes last. */
  get named(): (readonly Version[])[] {
    const others = [...this.#others].filter(([subject]) => topicOf(subject) === this.#topic)
    return [...others.map(([, versions]) => versions), this.own]
  }

  get all(): (readonly Version[])[] {
    return [...this.#others.values(), this.own]
  }

  /** Adds the subjects of schemas that were found by id, if their versions can matter. */
  async add(
    sources: Iterable<(SchemaSource & { readonly id?: number }) | null>,
    load: (subject: string) => Promise<readonly Version[]>,
  ): Promise<void> {
    for (const source of sources) {
      const { owner, id } = source ?? {}
      if (!source || !owner || this.#others.has(owner) || this.own.some((one) => one.id === id))
        continue
      if (topicOf(owner) === this.#topic || source.type === 'PROTOBUF' || hasAliases(source))
        this.#others.set(owner, await load(owner))
    }
  }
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
