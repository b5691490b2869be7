// Tells which packs one store has. A write counts once `tier.ack.stores` stores have its pack, so
// each of the others may lack it. One listing for each era costs less than a request for each pack.
import { forEachConcurrent } from '../../../flow/for-each.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { isPlaceholder, pointerOf, type PackId } from '../../../record/placeholder.ts'
import { listAll } from '../../../tier/bucket/bulk-operations.ts'
import { positionsIn } from './expand.ts'
import { eraPrefix, packKey } from './pack.ts'

/** A batch whose pack the store lacks, and the packs of that era which it has. */
interface Missing {
  readonly at: number
  readonly key: string
  readonly pack: PackId
  readonly listed: Set<string>
}

/** Where a missing pack is after a fetch. */
export type Fetched = 'here' | 'elsewhere' | 'lost'

/** Each fetch holds a whole pack in memory. */
const FETCHES_MAX = 2

/** The packs of one life. It lists each era once, and so misses later uploads. */
export class Inventory {
  readonly #store: ObjectStore
  readonly #restores: number
  readonly #eras = new Map<number, Promise<Set<string>>>()
  readonly #fetches = new Map<string, Promise<Fetched>>()

  constructor(store: ObjectStore, restores: number) {
    this.#store = store
    this.#restores = restores
  }

  /** Returns the position of the first batch whose pack is missing, or null. */
  async firstMissing(stored: Uint8Array): Promise<number | null> {
    for await (const { at } of this.#missingIn(stored)) return at
    return null
  }

  /**
   * Calls `fetch` for the first `count` missing packs. Partitions share a call. A lost pack no
   * longer counts as missing, because it will not come. Returns the position of a batch in one.
   */
  async fill(
    stored: Uint8Array,
    count: number,
    fetch: (key: string, pack: PackId) => Promise<Fetched>,
  ): Promise<number | null> {
    const wanted = new Map<string, Missing>()
    for await (const one of this.#missingIn(stored))
      if (wanted.set(one.key, one).size >= count) break
    let lostAt: number | null = null
    await forEachConcurrent(wanted.values(), FETCHES_MAX, async ({ at, key, pack, listed }) => {
      const fetching = this.#fetches.get(key) ?? fetch(key, pack)
      this.#fetches.set(key, fetching)
      const fetched = await fetching
      if (fetched === 'lost') lostAt = Math.max(lostAt ?? 0, at)
      if (fetched !== 'elsewhere') listed.add(key)
    })
    return lostAt
  }

  async *#missingIn(stored: Uint8Array): AsyncGenerator<Missing> {
    for (const at of positionsIn(stored)) {
      if (!isPlaceholder(stored, at)) continue
      const pack = pointerOf(stored, at)
      const listing = this.#eras.get(pack.era) ?? this.#list(pack.era)
      this.#eras.set(pack.era, listing)
      const [key, listed] = [packKey(this.#restores, pack), await listing]
      if (!listed.has(key)) yield { at, key, pack, listed }
    }
  }

  async #list(era: number): Promise<Set<string>> {
    const keys = new Set<string>()
    for await (const { key } of listAll(this.#store, eraPrefix(this.#restores, era))) keys.add(key)
    return keys
  }
}
