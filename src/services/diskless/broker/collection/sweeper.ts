// Deletes packs and order objects from one store, on the proofs of core/proof.ts. It works
// from listings, so it also finds the packs of failed and late uploads.
//
// An order object goes once the archives in its store have all of its batches. Its packs stay as
// long, so a secondary store that lags can still be restored.
import { assert } from '../../../../base/assert.ts'
import * as mode from '../../../../cluster/decide/storage-mode.ts'
import { partitionKey } from '../../../../base/partition-key.ts'
import type { ClusterImage } from '../../../../cluster/image.ts'
import { rewindsOf } from '../../../../cluster/rewinds.ts'
import { presentId } from '../../../../cluster/successors.ts'
import { lazy } from '../../../../flow/lazy.ts'
import type { Counter } from '../../../../ports/telemetry.ts'
import { earlierSpan, listEras, spanOf, spansBetween } from '../../core/era-listing.ts'
import type { EraObject, Scope } from '../../core/era-listing.ts'
import { packsIn, readOrder, savedKey, type Piece } from '../../core/order.ts'
import { packKey } from '../../core/pack.ts'
import { Coverage, fateOf, isDoubted, type Doubt, type Fate } from '../../core/proof.ts'
import type { Heir } from '../../core/stranded.ts'
import { PROBE_PREFIX, type ArchiveIdentity } from '../../../../tier/keys.ts'
import type { ClaimedStore } from '../../../../tier/tier-store.ts'
import type { Shared } from '../../../../broker/assembly/declaration.ts'
import { updateProperty } from '../../../../broker/tier/membership.ts'
import { recordDoubt } from '../forks.ts'
import type { PartitionNeed } from '../methods.ts'
import { restoresIn } from '../pack-stores.ts'

const strandedCode = lazy(() => import('../../core/stranded.ts'))

/** Some stores delete key by key. Small requests end in time, even while those are throttled. */
const DELETE_KEYS = 100
/** The objects in doubt are examined after a deletion of a topic, and after this many rounds. */
const DOUBT_ROUNDS = 60
const CLOCK_KEY = `${PROBE_PREFIX}clock`

/** The facts of one round. */
export interface Round {
  readonly image: ClusterImage
  /** By `keyOf`. */
  readonly needs: ReadonlyMap<string, PartitionNeed>
  readonly floor: number
  /** Whether every partition that may have placeholders has reported. */
  readonly isComplete: boolean
}

/** One store's part in the collection. */
export class Sweeper {
  readonly bucket: ClaimedStore
  /** The era of the oldest object that waits for the floor or an archive. Null if none does. */
  oldestEra: number | null = null
  /** The doubts that had no objects at the last examination. */
  empty: readonly Doubt[] = []
  readonly #broker: Shared
  readonly #deleted: Counter
  #rounds = 0
  /** The circumstances in which the objects in doubt were last examined. */
  #examined = ''
  /** For each earlier life that was listed whole, the spans that still have objects. */
  readonly #remains = new Map<number, readonly number[]>()

  constructor(broker: Shared, bucket: ClaimedStore, deleted: Counter) {
    this.bucket = bucket
    this.#broker = broker
    this.#deleted = deleted
  }

  /** A leader may have added one just before its report, and so after the round's image. */
  get #doubts(): Doubt[] {
    return mode.doubtsIn(this.#broker.member.image())
  }

  /** Runs one round. Throws the errors of the store and of the controller. */
  async sweep(round: Round): Promise<void> {
    const { member, ports } = this.#broker
    const { image, floor } = round
    const name = mode.sweptProperty(this.bucket.name)
    const swept = image.property(name) ?? null
    const earlier = earlierSpan(Number(swept), ports.crypto.random())
    const spans = [...earlier, ...spansBetween(Number(swept), spanOf(mode.eraIn(image)))]
    const scope = { restores: restoresIn(image), spans: swept === null ? null : spans }
    const ordered = await this.#sweepOrders(round, scope)
    this.oldestEra = (await this.#sweepPacks(round, scope, ordered ?? floor)) ?? ordered
    const next = spanOf(Math.min(this.oldestEra ?? floor, ordered ?? floor, floor))
    await updateProperty(member, name, (span) => String(Math.max(Number(span), next)))
    await this.#sweepDoubts(round)
  }

  /** Deletes order objects, oldest first. Returns the era of the first that waits. */
  async #sweepOrders(round: Round, scope: Scope): Promise<number | null> {
    const doubts = this.#doubts
    const done: EraObject[] = []
    let waiting: number | null = null
    for await (const order of listEras(this.bucket.store, 'orders', scope)) {
      const { era } = order
      // The age must show even if every deletion fails.
      this.oldestEra ??= era
      const pieces = era < round.floor ? await this.#piecesOf(order) : null
      const isInDoubt = isDoubted(doubts, era)
      const fates = pieces?.map((piece) => this.#fateOf(round, piece, isInDoubt)) ?? ['pending']
      const foreign = pieces?.filter((_, at) => fates[at] === 'foreign') ?? []
      const to = [...packsIn(foreign)].reduce((most, pack) => Math.max(most, pack.era), era)
      if (foreign.length > 0 && !isDoubted(doubts, era, to)) {
        await recordDoubt(this.#broker, { from: era, to })
        this.#report(round, foreign)
        // The other objects of these eras are now in doubt too, and so stay for the next round.
        return done[0]?.era ?? era
      }
      if (fates.includes('pending')) waiting = era
      if (waiting !== null) break
      if (!isInDoubt) done.push(order)
    }
    await this.#delete(done)
    return waiting
  }

  /** Deletes the packs below `end` and the floor. Returns the era of the first that waits. */
  async #sweepPacks({ floor }: Round, scope: Scope, end: number): Promise<number | null> {
    const doubts = this.#doubts
    const done: EraObject[] = []
    let waiting: number | null = null
    for await (const pack of listEras(this.bucket.store, 'packs', scope)) {
      this.oldestEra ??= pack.era
      if (pack.era >= Math.min(end, floor)) waiting = pack.era
      if (waiting !== null) break
      if (!isDoubted(doubts, pack.era) && done.push(pack) === 10 * DELETE_KEYS)
        this.#deleted.value += await this.#delete(done.splice(0))
    }
    assert(
      done.every(({ era }) => era < floor),
      'No partition needs a deleted pack',
    )
    this.#deleted.value += await this.#delete(done)
    return waiting
  }

  /** Examines the earlier lives, and the doubts that the floor has passed. */
  async #sweepDoubts(round: Round): Promise<void> {
    const { image, floor } = round
    const restores = restoresIn(image)
    const doubts = this.#doubts.filter(({ to }) => to < floor)
    const period = Math.floor(this.#rounds++ / DOUBT_ROUNDS)
    const circumstances = JSON.stringify([period, doubts, mode.deletedTopicsIn(image)])
    if (!round.isComplete || circumstances === this.#examined) return
    const results: (readonly number[] | null)[] = []
    for (let life = 0; life < restores; life++) results.push(await this.#examineLife(round, life))
    for (const doubt of doubts) {
      const spans = spansBetween(spanOf(doubt.from), spanOf(doubt.to))
      results.push(
        await this.#examine(round, { restores, spans }, (era) => isDoubted([doubt], era)),
      )
    }
    this.empty = doubts.filter((_, at) => results[restores + at]?.length === 0)
    if (!results.includes(null)) this.#examined = circumstances
  }

  /** Like `#examine`, but first sets aside the records that the restore has lacked. */
  async #examineLife(round: Round, restores: number): Promise<readonly number[] | null> {
    const scope = { restores, spans: this.#remains.get(restores) ?? null }
    const { store } = this.bucket
    const hasOrders = async (): Promise<boolean> =>
      (await listEras(store, 'orders', scope).next()).done !== true
    const hadOrders = await hasOrders()
    if (hadOrders && !(await this.#saveStranded(round, restores))) return null
    const spans = await this.#examine(round, scope, () => true)
    // A crash may have left the marker alone.
    const mayBeMarked = hadOrders || scope.spans === null
    if (mayBeMarked && !(await hasOrders())) await store.delete([savedKey(restores)])
    if (spans !== null) this.#remains.set(restores, spans)
    return spans
  }

  async #saveStranded({ image }: Round, restores: number): Promise<boolean> {
    const { ports, tiering } = this.#broker
    const { saveStranded } = await strandedCode()
    const stores = (tiering?.tier.stores ?? []).flatMap((one) => (one.claimed ? one.store : []))
    const warn = (about: string): void => ports.telemetry.log('warn', 'restore warning', { about })
    const heirOf = ({ topicId, partition }: ArchiveIdentity): Heir | null => {
      const id = presentId(image, topicId)
      if (mode.deletedTopicsIn(image).includes(id)) return null
      const topic = image.topicById(id)
      if (topic === undefined) {
        warn(`${this.bucket.name} has packs of the unknown topic ${id}. They are not set aside`)
        return null
      }
      const rewinds = rewindsOf(image, topicId, partition)
      const isKnown = topic.partitions.has(partition)
      if (!isKnown) {
        const remedy = 'Add that partition before "tier export"'
        warn(`${this.bucket.name} has records of the unknown ${topic.name}-${partition}. ${remedy}`)
      }
      const isKept = isKnown && id === topicId
      return { topicId: id, topicName: topic.name, partition, rewinds, isKept }
    }
    const sources = { crypto: ports.crypto, store: this.bucket.store, stores, heirOf, warn }
    return (await this.bucket.confirm()) && saveStranded({ ...sources, restores })
  }

  /**
   * Deletes the proven and the expired objects in doubt. Returns the spans that had any, or null if
   * a piece is pending.
   */
  async #examine(
    round: Round,
    scope: Scope,
    covers: (era: number) => boolean,
  ): Promise<number[] | null> {
    const { store } = this.bucket
    const coverage = new Coverage(scope.restores)
    const orders: { object: EraObject; fates: Fate[]; packs: string[] }[] = []
    for await (const object of listEras(store, 'orders', scope)) {
      if (!covers(object.era)) continue
      const pieces = await this.#piecesOf(object)
      const fates = pieces.map((piece) => this.#fateOf(round, piece, true))
      for (const [at, piece] of pieces.entries()) if (fates[at] === 'done') coverage.add(piece)
      const packs = new Set(Array.from(packsIn(pieces), (pack) => packKey(scope.restores, pack)))
      orders.push({ object, fates: pieces.length > 0 ? fates : ['foreign'], packs: [...packs] })
    }
    const all = orders.flatMap(({ fates }) => fates)
    if (all.includes('pending')) return null
    const packs: EraObject[] = []
    for await (const pack of listEras(store, 'packs', scope)) if (covers(pack.era)) packs.push(pack)
    const objects = [...packs, ...orders.map(({ object }) => object)]
    const isExpired = await this.#expiry(objects)
    const hasDeleted = mode.deletedTopicsIn(round.image).length > 0
    const isAllDeleted = hasDeleted && round.needs.size === 0 && !all.includes('foreign')
    const isProven = ({ key, size }: EraObject): boolean =>
      isAllDeleted || size === coverage.sizeOf(key)
    const kept = new Set(packs.filter((pack) => !isProven(pack) && !isExpired(pack)))
    this.#deleted.value += await this.#delete(packs.filter((pack) => !kept.has(pack)))
    // An order object stays as the proof for its packs, which a later deletion may complete.
    const keptKeys = new Set(Array.from(kept, ({ key }) => key))
    const spare = orders.filter(
      ({ object, fates, packs: named }) =>
        isExpired(object) || !(fates.includes('foreign') || named.some((key) => keptKeys.has(key))),
    )
    await this.#delete(spare.map(({ object }) => object))
    return [...new Set(objects.map(({ era }) => spanOf(era)))]
  }

  /** An object expires only if the clocks of both the broker and the store say so. */
  async #expiry(objects: readonly EraObject[]): Promise<(object: EraObject) => boolean> {
    const { ports, settings } = this.#broker
    let nowMs = ports.clock.wallMs()
    const isExpired = ({ modifiedMs }: EraObject): boolean =>
      modifiedMs >= 0 && modifiedMs < nowMs - settings.broker.tierRestoreWindowMs
    if (!objects.some(isExpired)) return isExpired
    const { store } = this.bucket
    await store.put(CLOCK_KEY, new Uint8Array(0))
    nowMs = Math.min(nowMs, (await store.head(CLOCK_KEY))?.modifiedMs ?? -1)
    await store.delete([CLOCK_KEY])
    return isExpired
  }

  #fateOf({ image, needs }: Round, piece: Piece, isInDoubt: boolean): Fate {
    const { topicId, partition } = piece
    // Another history has topics and epochs that this one never had.
    if (image.topicById(topicId) === undefined)
      return !isInDoubt || mode.deletedTopicsIn(image).includes(topicId) ? 'done' : 'foreign'
    const need = needs.get(partitionKey(topicId, partition))
    if (need === undefined || need.leaderEpoch < piece.epoch)
      return isInDoubt ? 'foreign' : 'pending'
    const { doneEnd = Infinity } = need.stores.find(({ name }) => name === this.bucket.name) ?? {}
    return fateOf(piece, { ...need, doneEnd, rewinds: rewindsOf(image, topicId, partition) })
  }

  #piecesOf({ key }: EraObject): Promise<Piece[]> {
    const { ports } = this.#broker
    return readOrder({ ...ports, store: this.bucket.store }, key, (reason) => {
      ports.telemetry.log('warn', 'order object is damaged', {
        key,
        store: this.bucket.name,
        reason,
      })
    })
  }

  #report({ image }: Round, pieces: readonly Piece[]): void {
    for (const { topicId, partition, end } of pieces) {
      this.#broker.ports.telemetry.log('warn', 'packs have records that the log lacks', {
        topic: image.topicById(topicId)?.name ?? topicId,
        partition,
        below: end,
        store: this.bucket.name,
        fix: 'they stay for tier.restore.window.ms, for a disk that still has those offsets',
      })
    }
  }

  /** Returns the number of deleted objects. None goes once another history has the bucket. */
  async #delete(objects: readonly EraObject[]): Promise<number> {
    if (objects.length === 0 || !(await this.bucket.confirm())) return 0
    for (let at = 0; at < objects.length; at += DELETE_KEYS)
      await this.bucket.store.delete(objects.slice(at, at + DELETE_KEYS).map(({ key }) => key))
    return objects.length
  }
}
