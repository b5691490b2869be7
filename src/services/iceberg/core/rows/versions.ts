// The versions of a topic's subject. They give the order of its schemas, and the candidates for
// JSON that names none.
import { crc32c } from '../../../../base/crc32c.ts'
import { topicOf } from '../../../schemas/ports/contexts.ts'
import { ranked, type Ancestor } from '../../../schemas/ports/lineage.ts'
import type { SchemaSource } from '../../../schemas/ports/schemas.ts'

/** Among the schemas that a conversion wants, this stands for the versions of the subject. */
export const VERSIONS = 'versions'

/** Each version can cost a value one attempt, and every job carries a copy. */
const VERSIONS_MAX = 1_000
const LENGTH_MAX = 2_000_000

/** A version of a subject. */
export interface Version extends SchemaSource {
  readonly version: number
  readonly id?: number
  readonly isDeleted?: boolean
  /** See `SubjectVersion`. */
  readonly lineage?: readonly Ancestor[] | undefined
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
  const newer = new Set(latest.lineage?.map(({ version }) => version)).add(latest.version + 1)
  for (const at of newer) {
    if (at <= latest.version || at > latest.version + VERSIONS_MAX) continue
    if (length < LENGTH_MAX && (await add(at))) newer.add(at + 1)
  }
  return versions
}

/** Tells the schemas apart that an id can have in different contexts. */
export const checksumOf = ({ text }: SchemaSource): number => crc32c(new TextEncoder().encode(text))

/** Whether a version can rename a field that has no number. */
export const hasAliases = ({ type, text, references }: SchemaSource): boolean =>
  type === 'AVRO' && [{ text }, ...references].some((each) => each.text.includes('"aliases"'))

/** An older or another registry sends no lineage, and shows only which versions are live. */
const lineageIn = (versions: readonly Version[]): readonly Ancestor[] =>
  versions[0]?.lineage ??
  ranked(
    versions.map(({ id = 0, version }) => ({ id, version })),
    (id) => (versions.some((one) => one.id === id && !one.isDeleted) ? 'kept' : 'unknown'),
  )

/** The versions of a topic's subject, and of the other subjects that its records use. */
export class Subjects {
  /** The result of `lastVersions` in the topic's own context. */
  readonly own: readonly Version[]
  /** The schemas that were added, by id. */
  readonly found: Map<number, Pick<Version, 'standing'> & { checksum: number }> = new Map()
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

  /** The schemas that the subjects have or had, by id. */
  get ancestors(): Map<number, Ancestor> {
    const all = [...this.all, ...this.named].flatMap(lineageIn)
    const standingOf = (one: Ancestor) => this.found.get(one.id)?.standing ?? one.standing
    return new Map(all.map((one) => [one.id, { ...one, standing: standingOf(one) }]))
  }

  /** The ranks of each subject's kept schemas, and their ids, which were ranks in older tables. */
  get lines(): Set<number>[] {
    const { ancestors } = this
    const ranksOf = ({ id }: Ancestor): number[] => {
      const { rank = 0, standing } = ancestors.get(id) ?? {}
      return standing === 'kept' ? [id, rank] : []
    }
    return this.all.map((versions) => new Set(lineageIn(versions).flatMap(ranksOf)))
  }

  /** The ids that the subjects in `named` have or had. */
  get namedIds(): number[] {
    return this.named.flatMap(lineageIn).map(({ id }) => id)
  }

  /** Adds schemas that were found for the topic, and their subjects if those can matter. */
  async add(
    sources: Iterable<(SchemaSource & { readonly id?: number }) | null>,
    load: (subject: string) => Promise<readonly Version[]>,
  ): Promise<void> {
    for (const source of sources) {
      const { owner, id, standing, refusal } = source ?? {}
      if (!source || !id || refusal !== undefined || this.found.has(id)) continue
      const isNew = owner && !this.#others.has(owner) && !this.own.some((one) => one.id === id)
      if (isNew && (topicOf(owner) === this.#topic || source.type !== 'JSON'))
        this.#others.set(owner, await load(owner))
      this.found.set(id, { standing, checksum: checksumOf(source) })
    }
  }
}
