// Deletes the packs that no partition needs. tier/diskless/eras.ts has the rules. In each round the
// controller asks the leaders for the floor, deletes the packs below it, and starts the next era.
// It works from a listing, so it also finds the packs of failed and late uploads.
//
// An order object goes once the archives in its store have all of its batches. Its packs stay as
// long, so a mirror that lags can still be restored.
//
// The brokers of an earlier life may still run after a restore. Their objects stay for
// `tier.restore.window.ms`.
import { KafkaError, OperatingError } from '../../base/errors.ts'
import { ERA_PROPERTY, eraIn, mayHavePlaceholders } from '../../cluster/decide/storage-mode.ts'
import { FLOOR_PROPERTY } from '../../cluster/decide/storage-mode.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../../cluster/image.ts'
import { FailureLog } from '../../flow/failure-log.ts'
import type { Cancel } from '../../ports/clock.ts'
import type { ListedObject } from '../../ports/object-store.ts'
import type { Counter } from '../../ports/telemetry.ts'
import { floorOf, oldestNeeded, type Floor } from '../../tier/diskless/eras.ts'
import { listOrders, readOrder, type OrderName, type Piece } from '../../tier/diskless/order.ts'
import { eraInKey, packsPrefix } from '../../tier/diskless/pack.ts'
import type { ClaimedStore } from '../../tier/tier-store.ts'
import type { Shared } from '../assembly/declaration.ts'
import { serveMethod } from '../cluster-log/serve-method.ts'
import { keyOf } from '../moments/context.ts'
import { REPORT_NEEDS, type PartitionNeed } from './methods.ts'
import type { OrderWriter } from './order-writer.ts'
import { restoresIn } from './pack-stores.ts'

const PAGE_KEYS = 1000
/** Some stores delete key by key. Small requests end in time, even while those are throttled. */
const DELETE_KEYS = 100
/** The partition that holds the floor is logged after this many rounds without progress. */
const PATIENCE_ROUNDS = 60

type Held = PartitionImage & { readonly topic: TopicImage }

/** The facts of one round. */
interface Round {
  readonly image: ClusterImage
  /** By `keyOf`. */
  readonly needs: ReadonlyMap<string, PartitionNeed>
}

/** Whether a restore from `store` can do without a piece from an era below the floor. */
function isDone({ image, needs }: Round, store: string, piece: Piece): boolean {
  if (image.topicById(piece.topicId) === undefined) return true
  const need = needs.get(keyOf(piece.topicId, piece.partition))
  if (need === undefined || need.leaderEpoch < piece.epoch) return false
  // A failover or a rewind may have taken the piece's records back.
  const end = need.leaderEpoch > piece.epoch ? Math.min(piece.end, need.logEnd) : piece.end
  return need.stores.every(({ name, doneEnd }) => name !== store || end <= doneEnd)
}

function* partitionsIn(image: ClusterImage): Generator<Held> {
  for (const topic of image.allTopics()) {
    if (!mayHavePlaceholders(image, topic)) continue
    for (const partition of topic.partitions.values()) yield { ...partition, topic }
  }
}

/** One broker's part in the collection. */
export class Collector {
  readonly #broker: Shared
  readonly #orders: readonly OrderWriter[]
  readonly #ask
  readonly #deleted: Counter
  readonly #failures: FailureLog
  /** The stores with a running sweep. A hung one delays no other. */
  readonly #sweeping = new Set<ClaimedStore>()
  /** For each store with packs, the era of the oldest. */
  readonly #oldestEras = new Map<ClaimedStore, number>()
  #stuck = { era: -1, rounds: 0 }
  #cancel: Cancel = () => undefined
  #isClosed = false

  constructor(broker: Shared, orders: readonly OrderWriter[]) {
    const { telemetry, clock } = broker.ports
    this.#broker = broker
    this.#orders = orders
    this.#ask = serveMethod(broker, REPORT_NEEDS, () => Promise.resolve({ needs: this.#needs() }))
    const events = { failing: 'cannot collect packs', recovered: 'packs are collected again' }
    this.#failures = new FailureLog(telemetry, clock, events)
    this.#deleted = telemetry.counter(
      'stratalog_diskless_collected_packs_total',
      'Packs that were deleted because no partition needed them.',
    )
    telemetry.gauge(
      'stratalog_diskless_oldest_pack_age_seconds',
      'Age of the oldest pack, by store, counted in eras. Only the controller has it.',
      () =>
        Array.from(this.#oldestEras, ([{ name }, era]) => {
          const ageMs = (eraIn(broker.member.image()) - era) * this.#intervalMs
          return [{ store: name }, ageMs / 1000] as const
        }),
    )
  }

  get #intervalMs(): number {
    return this.#broker.settings.read.number('diskless.collect.interval.ms')
  }

  start(): void {
    const { member, ports, supervisor } = this.#broker
    if (this.#isClosed) return
    const era = eraIn(member.image())
    this.#cancel = ports.clock.after(this.#intervalMs, () => {
      const round = this.#logged(this, () => this.#round(era)).finally(() => this.start())
      supervisor.watch('collect packs', round)
    })
  }

  close(): void {
    this.#isClosed = true
    this.#cancel()
  }

  /** Reports in one turn, so that the era and the logs belong together. */
  #needs(): PartitionNeed[] {
    const { member, partitions } = this.#broker
    const era = eraIn(member.image())
    return [...partitionsIn(member.image())].flatMap(({ topic: { id: topicId }, index }) => {
      const leader = partitions.get(topicId, index)
      if (leader === undefined) this.#open(topicId, index)
      // A successor could serve deleted records again, and damage may hide placeholders.
      if (leader?.isOpen !== true || !leader.isLogStartHeld) return []
      if (partitions.store.damage.has({ topicId, index })) return []
      const { log, tier, leaderEpoch } = leader
      const doneEnd = Math.max(tier?.archivedEnd ?? 0, log.logStart)
      const oldestEra = oldestNeeded({ era, doneEnd, segments: log.segments })
      const stores = this.#orders
        .filter((order) => order.covers(leader))
        .map((one) => ({ name: one.bucket.name, doneEnd: one.progressOf(leader)?.doneEnd ?? 0 }))
      return { topicId, index, leaderEpoch, oldestEra, logEnd: leader.offsets.logEnd, stores }
    })
  }

  /** A partition with one replica opens only when it is used. */
  #open(topicId: string, index: number): void {
    const { partitions, supervisor } = this.#broker
    const topic = partitions.byId(topicId)
    if (topic !== null && partitions.isClosed(topic, index))
      supervisor.watch('open a partition', partitions.lead(topic, index))
  }

  /** `agedEra` has lasted for a whole interval, if it is still the current one. */
  async #round(agedEra: number): Promise<void> {
    const { member, tiering, supervisor } = this.#broker
    if (!member.isController) {
      this.#oldestEras.clear()
      return
    }
    const image = member.image()
    const needs = await this.#gather(image)
    const floor = floorOf(eraIn(image), partitionsIn(image), ({ topic, index }) =>
      needs.get(keyOf(topic.id, index)),
    )
    if (!(await this.#announce(floor.era))) return
    for (const bucket of tiering?.tier.stores ?? []) {
      if (!bucket.claimed || this.#sweeping.has(bucket)) continue
      this.#sweeping.add(bucket)
      const sweep = this.#logged(bucket, () => this.#sweep(bucket, { image, needs }, floor.era))
      supervisor.watch(
        'delete packs',
        sweep.finally(() => this.#sweeping.delete(bucket)),
      )
    }
    // An idle cluster keeps its era, and so writes no metadata.
    if (this.#oldestEras.size === 0) return
    this.#noteHolder(floor)
    await member.controller.setProperty(ERA_PROPERTY, String(agedEra), String(agedEra + 1))
  }

  async #gather(image: ClusterImage): Promise<Round['needs']> {
    const responses = await Promise.all(image.liveBrokers().map(({ id }) => this.#ask(id, {})))
    const all = responses.flatMap((response) => response?.needs ?? [])
    all.sort((a, b) => a.leaderEpoch - b.leaderEpoch)
    return new Map(all.map((need) => [keyOf(need.topicId, need.index), need]))
  }

  /** Records the floor before its packs go (revival.ts). Returns whether that has succeeded. */
  async #announce(floor: number): Promise<boolean> {
    const { member } = this.#broker
    const known = member.image().property(FLOOR_PROPERTY) ?? null
    if (floor <= Number(known)) return true
    return Number(await member.controller.setProperty(FLOOR_PROPERTY, known, `${floor}`)) >= floor
  }

  #noteHolder({ era, holder }: Floor<Held>): void {
    if (era > this.#stuck.era) this.#stuck = { era, rounds: 0 }
    if (++this.#stuck.rounds % PATIENCE_ROUNDS !== 0 || holder === null) return
    this.#broker.ports.telemetry.log('info', 'packs wait for a partition', {
      topic: holder.topic.name,
      partition: holder.index,
      reason: era === 0 ? 'it has no healthy leader' : 'its oldest records are not archived yet',
    })
  }

  async #sweep(bucket: ClaimedStore, round: Round, floor: number): Promise<void> {
    const { ports, settings } = this.#broker
    const restores = restoresIn(round.image)
    const ordered = await this.#deleteOrders(bucket, restores, async ({ key, era }) => {
      if (!this.#oldestEras.has(bucket)) this.#oldestEras.set(bucket, era)
      if (era >= floor) return false
      const pieces = await readOrder({ ...ports, store: bucket.store }, key, (reason) => {
        ports.telemetry.log('warn', 'order object is damaged', { key, store: bucket.name, reason })
      })
      return pieces.every((piece) => isDone(round, bucket.name, piece))
    })
    const packed = await this.#deleteWhile(bucket, restores, ({ era }) => {
      // The age must show even if every deletion fails.
      if (!this.#oldestEras.has(bucket)) this.#oldestEras.set(bucket, era)
      return era < floor && era < (ordered ?? Infinity)
    })
    const oldest = packed ?? ordered
    if (oldest === null) this.#oldestEras.delete(bucket)
    else this.#oldestEras.set(bucket, oldest)
    const expiredMs = ports.clock.wallMs() - settings.broker.tierRestoreWindowMs
    for (let life = 0; life < restores; life++) {
      await this.#deleteOrders(bucket, life, ({ atMs }) => atMs < expiredMs)
      await this.#deleteWhile(bucket, life, ({ modifiedMs }) => modifiedMs < expiredMs)
    }
  }

  /** Like `#deleteWhile`, for order objects. */
  async #deleteOrders(
    bucket: ClaimedStore,
    restores: number,
    isGarbage: (order: OrderName & { readonly key: string }) => Promise<boolean> | boolean,
  ): Promise<number | null> {
    const keys: string[] = []
    const flush = async (): Promise<void> => {
      if (keys.length > 0 && (await bucket.confirm())) await bucket.store.delete(keys.splice(0))
    }
    for await (const order of listOrders(bucket.store, restores)) {
      if (!(await isGarbage(order))) return flush().then(() => order.era)
      if (keys.push(order.key) === DELETE_KEYS) await flush()
    }
    await flush()
    return null
  }

  /** Deletes the packs of one life, oldest first. Returns the era of the first that stays. */
  async #deleteWhile(
    bucket: ClaimedStore,
    restores: number,
    isGarbage: (pack: ListedObject & { readonly era: number }) => boolean,
  ): Promise<number | null> {
    const listing = { prefix: packsPrefix(restores), limit: PAGE_KEYS }
    for (let page = await bucket.store.list(listing); ;) {
      const packs = page.objects.flatMap((object) => {
        const era = eraInKey(object.key)
        return era === null ? [] : { ...object, era }
      })
      const kept = packs.find((pack) => !isGarbage(pack))
      const keys = packs.slice(0, kept && packs.indexOf(kept)).map(({ key }) => key)
      // A restore may need these packs, and the brokers of this life must then leave them alone.
      if (keys.length > 0 && !(await bucket.confirm())) return null
      while (keys.length > 0) {
        const some = keys.splice(0, DELETE_KEYS)
        await bucket.store.delete(some)
        this.#deleted.value += some.length
      }
      if (kept !== undefined || page.next === null) return kept?.era ?? null
      page = await bucket.store.list({ ...listing, cursor: page.next })
    }
  }

  async #logged(source: object, work: () => Promise<void>): Promise<void> {
    try {
      await work()
      this.#failures.clear(source)
    } catch (error) {
      if (!(error instanceof OperatingError || error instanceof KafkaError)) throw error
      // A KafkaError means that the controller has moved.
      if (!this.#isClosed && error instanceof OperatingError)
        this.#failures.report(source, error, {})
    }
  }
}
