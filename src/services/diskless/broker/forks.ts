// Keeps the packs that another history may have acknowledged, and brings their records back where
// the bucket has their order. core/proof.ts has the rule.
import { Cache } from '../../../base/collections/cache.ts'
import { OperatingError } from '../../../base/errors.ts'
import * as mode from '../../../cluster/decide/storage-mode.ts'
import type { TopicImage } from '../../../cluster/image.ts'
import { rewindsOf } from '../../../cluster/rewinds.ts'
import { lazy } from '../../../flow/lazy.ts'
import type { PartitionLog } from '../../../log/partition/partition-log.ts'
import type { ObjectBytes, ObjectStore } from '../../../ports/object-store.ts'
import { listEras, spanOf, spansBetween } from '../core/era-listing.ts'
import { withDoubt, type Doubt } from '../core/proof.ts'
import type { Tails } from '../core/tails.ts'
import { ORDER_PREFIX } from '../../../tier/keys.ts'
import { supersedes } from '../../../tier/manifest/departure.ts'
import type { Manifest } from '../../../tier/manifest/manifest.ts'
import type { ClaimedStore } from '../../../tier/tier-store.ts'
import { withGet } from '../../../tier/store/with-get.ts'
import type { ArchiveView } from '../../../broker/policies/storage.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import { isSoleReplica } from '../../../broker/partitions/placement.ts'
import { updateProperty } from '../../../broker/tier/membership.ts'
import { restoresIn } from './pack-stores.ts'

const ORDERS_CACHED_MAX = 256

const tailsCode = lazy(() => import('../core/tails.ts'))

/** Puts eras in doubt. Throws `retry` without a controller. */
export function recordDoubt(broker: Shared, eras: Omit<Doubt, 'atMs'>): Promise<void> {
  const { member, ports } = broker
  const atMs = Math.floor(ports.clock.wallMs())
  return updateProperty(member, mode.DOUBTS_PROPERTY, (value) =>
    JSON.stringify(withDoubt(mode.decodeDoubts(value), { ...eras, atMs })),
  )
}

/** One broker's dealings with other histories. */
export class Forks {
  readonly #broker: Shared
  /** The floor at the broker's start. A copy of its disk has the same. */
  readonly #floor: number
  /** A lost disk has many partitions, and each order object serves them all. */
  readonly #orders = new Cache<string, Promise<ObjectBytes | null>>({
    entriesMax: ORDERS_CACHED_MAX,
  })
  #readers = 0
  /** Whether the logs may be from a snapshot, and no other replica would notice. */
  #isUnproven: boolean

  constructor(broker: Shared) {
    this.#broker = broker
    const { member, directory } = broker
    const image = member.image()
    this.#floor = mode.floorIn(image)
    const isSole = (topic: TopicImage): boolean =>
      mode.mayHavePlaceholders(image, topic) &&
      [...topic.partitions.values()].some((one) => isSoleReplica(one, member.peers.selfId))
    this.#isUnproven = !directory.wasClean && !image.isAlone && [...image.allTopics()].some(isSole)
  }

  /**
   * The original of such a snapshot may have acknowledged more. Returns whether its eras are in
   * doubt now, so that this broker may report its needs. `leaveEras` covers a lone broker.
   */
  async doubtRestart(): Promise<boolean> {
    if (!this.#isUnproven) return true
    const to = mode.eraIn(this.#broker.member.image())
    try {
      await recordDoubt(this.#broker, { from: this.#floor, to })
      this.#isUnproven = false
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
    }
    return !this.#isUnproven
  }

  /** Puts the eras that another history may have used in doubt, and goes on after them. */
  async leaveEras({ store }: ClaimedStore, isAdopted: boolean): Promise<void> {
    const { member } = this.#broker
    const restores = restoresIn(member.image())
    let newest = mode.eraIn(member.image())
    // A history that has not changed the mark has gone on for only a few seconds.
    const spans = isAdopted ? null : spansBetween(spanOf(newest), spanOf(newest) + 1)
    for (const kind of ['orders', 'packs'] as const)
      for await (const { era } of listEras(store, kind, { restores, spans }))
        newest = Math.max(newest, era)
    // It may start one more era before it notices.
    const to = newest + 1
    await recordDoubt(this.#broker, { from: this.#floor, to })
    await updateProperty(member, mode.ERA_PROPERTY, (era) => String(Math.max(Number(era), to + 2)))
  }

  /** See `PackSource.archiveTail`. */
  async archiveTail(log: PartitionLog, head: Manifest, store: ObjectStore): Promise<void> {
    const { manifest, tails } = await this.#preview(head, store)
    if (manifest !== head && supersedes(manifest, log)) await tails.archive(head.generation)
  }

  /** See `RemoteStorage.withTail`. */
  async withTail(head: Manifest, store: ObjectStore): Promise<ArchiveView> {
    const { manifest, tails } = await this.#preview(head, store)
    return { manifest, store: tails.view }
  }

  async #preview(
    head: Manifest,
    store: ObjectStore,
  ): Promise<{ manifest: Manifest; tails: Tails }> {
    const { member, ports } = this.#broker
    const { topicId, partition, topicName } = head
    const known = {
      topicName,
      manifest: head,
      rewinds: rewindsOf(member.image(), topicId, partition),
    }
    const tails = new (await tailsCode()).Tails({
      store: this.#cached(store),
      crypto: ports.crypto,
      compression: ports.compression,
      restores: restoresIn(member.image()),
      describe: (one) => (one.topicId === topicId && one.partition === partition ? known : null),
      warn: (reason) => ports.telemetry.log('warn', 'records in the bucket stay lost', { reason }),
    })
    this.#readers++
    try {
      await tails.read()
      const [manifest = head] = await tails.preview()
      return { manifest, tails }
    } finally {
      if (--this.#readers === 0) this.#orders.clear()
    }
  }

  #cached(store: ObjectStore): ObjectStore {
    return withGet(store, (key, options) => {
      if (!key.startsWith(ORDER_PREFIX)) return store.get(key, options)
      const name = `${store.traits.url} ${key}`
      const reading = this.#orders.get(name) ?? store.get(key, options)
      this.#orders.set(name, reading)
      reading.catch(() => this.#orders.delete(name))
      return reading
    })
  }
}
