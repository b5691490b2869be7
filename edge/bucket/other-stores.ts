// Decides whether a partition without a manifest is empty, or archived in a store that this gateway
// lacks. Brokers leave a read hint in every store that names the primary. Until they have, and in
// buckets of older versions, the topic's `tier.stores` decides.
import { FormatError, OperatingError } from '../../src/base/errors.ts'
import { sleep } from '../../src/flow/backoff.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import type { TopicInfo } from '../../src/ports/upstream.ts'
import { firstObjects, listAll } from '../../src/tier/bucket/bulk-operations.ts'
import { icebergPrefix, topicPrefix } from '../../src/tier/keys.ts'
import { decodeHint, hintKey, hintPrefix, type ReadHint } from '../../src/tier/read-hint.ts'

/** How long a partition stays known as empty, and a listing of hints stays in use. */
const AGE_MS_MAX = 5_000
/** Maximum number of remembered partitions and of topics. A full table is cleared. */
const ENTRIES_MAX = 10_000
/** Calls cannot share a promise in a Worker, so they poll for a listing that another has begun. */
const POLL_MS = 10
const POLLING_MS_MAX = 1_000

/** The partitions of a topic that have a hint, or null while they are being listed. */
interface Hinted {
  readonly readMs: number
  readonly partitions: ReadonlySet<number> | null
}

/** The ports of OtherStores. */
export interface OtherStoresDeps {
  /** The names of the gateway's stores. */
  readonly names: readonly string[]
  readonly crypto: Crypto
  readonly clock: Clock
}

/** Finds the partitions whose archive is in a store that the gateway lacks. */
export class OtherStores {
  readonly #deps: OtherStoresDeps
  /** When each partition without a manifest was last confirmed to be empty. */
  readonly #emptyMs = new Map<string, number>()
  readonly #hinted = new Map<string, Hinted>()

  constructor(deps: OtherStoresDeps) {
    this.#deps = deps
  }

  /**
   * Throws `retry` if the partition, which has no manifest in `store`, may have one elsewhere. A
   * request for many partitions lists the hints first, because one more request for each empty
   * partition would exceed a Worker's subrequest limit.
   */
  async check(
    store: ObjectStore,
    topic: TopicInfo,
    { partition, isSingle }: { readonly partition: number; readonly isSingle: boolean },
  ): Promise<void> {
    const { names, crypto, clock } = this.#deps
    const [key, nowMs] = [`${topic.id}/${partition}`, clock.monotonicMs()]
    if (nowMs - (this.#emptyMs.get(key) ?? -Infinity) < AGE_MS_MAX) return
    const own = { store, names, crypto }
    const isHinted = isSingle || (await this.#hintedOf(store, topic.name)).has(partition)
    const hint = isHinted ? await readHint(own, topic.name, partition) : null
    const other = (hint?.topicId === topic.id ? hint.elsewhere : null) ?? (await listed(own, topic))
    if (other !== null) {
      const flag = other === 'main' ? 'that store as --store' : `--mirror ${other}=URL`
      throw new OperatingError(
        'retry',
        `Partition ${partition} of ${topic.name} is archived in the store '${other}', which this ` +
          `gateway does not read: give it ${flag}, or ask a broker`,
      )
    }
    if (this.#emptyMs.size >= ENTRIES_MAX) this.#emptyMs.clear()
    this.#emptyMs.set(key, nowMs)
  }

  async #hintedOf(store: ObjectStore, topic: string): Promise<ReadonlySet<number>> {
    const { crypto, clock } = this.#deps
    for (;;) {
      const { readMs = -Infinity, partitions = null } = this.#hinted.get(topic) ?? {}
      const ageMs = clock.monotonicMs() - readMs
      if (ageMs >= (partitions === null ? POLLING_MS_MAX : AGE_MS_MAX)) break
      if (partitions !== null) return partitions
      await sleep(clock, POLL_MS)
    }
    if (this.#hinted.size >= ENTRIES_MAX) this.#hinted.clear()
    this.#hinted.set(topic, { readMs: clock.monotonicMs(), partitions: null })
    const [prefix, partitions] = [hintPrefix(crypto, topic), new Set<number>()]
    try {
      for await (const { key } of listAll(store, prefix)) {
        partitions.add(Number(key.substring(prefix.length)))
      }
    } catch (error) {
      this.#hinted.delete(topic)
      throw error
    }
    this.#hinted.set(topic, { readMs: clock.monotonicMs(), partitions })
    return partitions
  }
}

/** The gateway's main store, and the names of all its stores. */
interface OwnStores extends Omit<OtherStoresDeps, 'clock'> {
  readonly store: ObjectStore
}

async function readHint(
  { store, crypto }: OwnStores,
  topic: string,
  partition: number,
): Promise<ReadHint | null> {
  const found = await store.get(hintKey(crypto, topic, partition))
  try {
    return found && decodeHint(crypto, found.bytes)
  } catch (error) {
    if (error instanceof FormatError) return null
    throw error
  }
}

/** Returns the topic's configured primary store, unless the gateway reads it. */
async function listed({ store, names }: OwnStores, topic: TopicInfo): Promise<string | null> {
  const primary = topic.settings['tier.stores']?.split(',')[0]?.trim() ?? ''
  if (primary === '' || names.includes(primary)) return null
  // The gateway's main store may have another name on the brokers.
  const objects = await firstObjects(store, topicPrefix(topic.id), 1)
  return objects.some(({ key }) => !key.startsWith(icebergPrefix(topic.id))) ? null : primary
}
