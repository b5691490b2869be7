// The replies of the registry that a broker caches for validation and conversions. They hold for
// one topic `_schemas`, because a new one issues the same ids for other schemas.
import type { Clock } from '../../../../ports/clock.ts'
import type { SchemaKey } from '../../core/codec/framing.ts'
import type { Owner, RegisteredSchema, Schemas } from '../../ports/schemas.ts'
import { Recent } from './recent.ts'
import { lengthOf, type Task } from './tasks.ts'

/** The time until a deleted version is refused. */
const OWNERS_FRESH_MS = 5_000
/** The time between questions for the latest version while the registry is down. */
const LATEST_FRESH_MS = 1_000
/** The schemas that workers may need again, by the length of their texts. */
const SOURCES_LENGTH_MAX = 16_000_000

/** Dependencies of Known. */
export interface KnownDeps {
  readonly schemas: Schemas
  readonly clock: Clock
  /** Returns a name that changes when the registry's topic is replaced or rewound. */
  readonly registryId: () => string | undefined
}

/** The caches of one registry. */
export class Known {
  readonly registryId: string | undefined
  /** See `Task.era`. */
  readonly era: number
  /** The id of each subject's latest version. */
  readonly latest: Recent<string, number | null>
  readonly #schemas: Schemas
  readonly #revision: Recent<null, number>
  /** A GUID has an entry of its own, because it outlives the id of a deleted schema. */
  readonly #owners: Recent<string, readonly Owner[]>
  readonly #sources = new Map<string, RegisteredSchema>()
  #sourcesLength = 0

  constructor({ schemas, clock, registryId }: KnownDeps, era: number) {
    this.registryId = registryId()
    this.era = era
    this.#schemas = schemas
    this.#revision = new Recent(clock, LATEST_FRESH_MS, () => schemas.revision())
    this.#owners = new Recent(clock, OWNERS_FRESH_MS, (name) =>
      schemas.ownersOf(...(JSON.parse(name) as [SchemaKey, string])),
    )
    const latestId = async (subject: string): Promise<number | null> =>
      (await schemas.bySubject(subject))?.id ?? null
    this.latest = new Recent(clock, LATEST_FRESH_MS, latestId)
  }

  /** Whether a version of the schema passes `test`. It asks the registry before it says no. */
  async hasOwner(key: SchemaKey, scope: string, test: (owner: Owner) => boolean): Promise<boolean> {
    const name = JSON.stringify([key, scope])
    return (
      (await this.#owners.get(name)).some(test) || (await this.#owners.refresh(name)).some(test)
    )
  }

  /** Returns the registry's present revision, or during an outage the last one. */
  revision(): Promise<number> {
    return this.#revision.currentOrLast(null).catch(() => -1)
  }

  /** Returns null for an unknown schema. */
  async source(key: SchemaKey, { scope, revision }: Task): Promise<RegisteredSchema | null> {
    const name = `${scope} ${revision} ${key}`
    const cached = this.#sources.get(name)
    if (cached !== undefined) return cached
    const schemas = this.#schemas
    const source = await (typeof key === 'number'
      ? schemas.byId(key, scope)
      : schemas.byGuid(key, scope))
    if (source === null) return null
    const length = lengthOf(source) + 1000
    if (this.#sourcesLength + length > SOURCES_LENGTH_MAX) {
      this.#sources.clear()
      this.#sourcesLength = 0
    }
    this.#sources.set(name, source)
    this.#sourcesLength += length
    return source
  }
}
