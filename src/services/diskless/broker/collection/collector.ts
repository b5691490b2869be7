// Finds the packs that no partition needs. core/eras.ts has the rules. In each round the
// controller asks the leaders for the floor, has each store swept below it (sweeper.ts), and starts
// the next era.
import { KafkaError, OperatingError } from '../../../../base/errors.ts'
import { partitionKey } from '../../../../base/partition-key.ts'
import {
  ERA_PROPERTY,
  eraIn,
  mayHavePlaceholders,
} from '../../../../cluster/decide/storage-mode.ts'
import {
  DOUBTS_PROPERTY,
  FLOOR_PROPERTY,
  decodeDoubts,
} from '../../../../cluster/decide/storage-mode.ts'
import { deepEqual } from '../../../../cluster/image-delta.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../../../../cluster/image.ts'
import { FailureLog } from '../../../../flow/failure-log.ts'
import { Loop } from '../../../../flow/loop.ts'
import { floorOf, oldestNeeded, type Floor } from '../../core/eras.ts'
import type { Doubt } from '../../core/proof.ts'
import type { Shared } from '../../../../broker/assembly/declaration.ts'
import { updateProperty } from '../../../../broker/tier/membership.ts'
import type { Forks } from '../forks.ts'
import { REPORT_NEEDS, type PartitionNeed } from '../methods.ts'
import type { OrderWriter } from '../order-writer.ts'
import { Sweeper, type Round } from './sweeper.ts'

/** A leader reports this many epochs. An order from before them proves nothing. */
const EPOCHS_MAX = 64
/** The partition that holds the floor is logged after this many rounds without progress. */
const PATIENCE_ROUNDS = 60

type Held = PartitionImage & { readonly topic: TopicImage }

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
  readonly #sweepers: readonly Sweeper[]
  readonly #failures: FailureLog
  /** The stores with a running sweep. A hung one delays no other. */
  readonly #sweeping = new Set<Sweeper>()
  #stuck = { era: -1, rounds: 0 }
  readonly #loop: Loop

  constructor(broker: Shared, orders: readonly OrderWriter[], forks: Forks) {
    const { telemetry, clock } = broker.ports
    this.#broker = broker
    this.#orders = orders
    broker.member.peers.handle(REPORT_NEEDS, async () => ({
      needs: (await forks.doubtRestart()) ? this.#needs() : [],
    }))
    const events = { failing: 'cannot collect packs', recovered: 'packs are collected again' }
    this.#failures = new FailureLog(telemetry, clock, events)
    let era = 0
    this.#loop = new Loop(
      { clock, background: (name, work) => broker.supervisor.watch(name, work) },
      {
        name: 'collect packs',
        round: () => this.#logged(this, () => this.#round(era)),
        pauseMs: () => {
          // The round needs the era in which its pause began.
          era = eraIn(broker.member.image())
          return this.#intervalMs
        },
      },
    )
    const deleted = telemetry.counter(
      'stratalog_diskless_collected_packs_total',
      'Packs that were deleted because no partition needed them.',
    )
    this.#sweepers = orders.map(({ bucket }) => new Sweeper(broker, bucket, deleted))
    telemetry.gauge(
      'stratalog_diskless_oldest_pack_age_seconds',
      'Age of the oldest pack, by store, counted in eras. Only the controller has it.',
      () =>
        this.#sweepers.flatMap(({ bucket, oldestEra }) => {
          const ageMs = (eraIn(broker.member.image()) - (oldestEra ?? 0)) * this.#intervalMs
          return oldestEra === null ? [] : [[{ store: bucket.name }, ageMs / 1000] as const]
        }),
    )
  }

  get #intervalMs(): number {
    return this.#broker.settings.read.number('diskless.collect.interval.ms')
  }

  start(): void {
    this.#loop.start()
  }

  close(): void {
    this.#loop.stop()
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
      if (tier?.isForeign === true) return []
      const doneEnd = Math.max(tier?.archivedEnd ?? 0, log.logStart)
      const oldestEra = oldestNeeded({ era, doneEnd, segments: log.segments })
      const stores = this.#orders
        .filter((order) => order.covers(leader))
        .map((one) => ({ name: one.bucket.name, doneEnd: one.progressOf(leader)?.doneEnd ?? 0 }))
      const epochs = (tier?.reads.lineage() ?? log.state.lineage)
        .entries()
        .filter(({ start }, at, all) => start !== all[at + 1]?.start)
        .slice(-EPOCHS_MAX)
      const offsets = { logStart: log.logStart, logEnd: leader.offsets.logEnd }
      return { topicId, index, leaderEpoch, oldestEra, ...offsets, stores, epochs }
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
    const { member, supervisor } = this.#broker
    if (!member.isController) {
      for (const sweeper of this.#sweepers) sweeper.oldestEra = null
      return
    }
    const image = member.image()
    const needs = await this.#gather(image)
    const all = [...partitionsIn(image)]
    const needOf = ({ topic, index }: Held): PartitionNeed | undefined =>
      needs.get(partitionKey(topic.id, index))
    const floor = floorOf(eraIn(image), all, needOf)
    if (!(await this.#announce(floor.era))) return
    const round = { image, needs, floor: floor.era, isComplete: all.every(needOf) }
    for (const sweeper of this.#sweepers) {
      if (!sweeper.bucket.claimed || this.#sweeping.has(sweeper)) continue
      this.#sweeping.add(sweeper)
      const sweep = this.#logged(sweeper, () => sweeper.sweep(round))
      supervisor.watch(
        'delete packs',
        sweep.finally(() => this.#sweeping.delete(sweeper)),
      )
    }
    await this.#endDoubts()
    // An idle cluster keeps its era, and so writes no metadata.
    if (this.#sweepers.every(({ oldestEra }) => oldestEra === null)) return
    this.#noteHolder(floor)
    await member.controller.setProperty(ERA_PROPERTY, String(agedEra), String(agedEra + 1))
  }

  /** A doubt ends once no store has an object of it, and it is too old for a late upload. */
  #endDoubts(): Promise<void> {
    const { member, ports, settings } = this.#broker
    const sinceMs = ports.clock.wallMs() - settings.broker.tierRestoreWindowMs
    const isOver = (doubt: Doubt): boolean =>
      doubt.atMs < sinceMs &&
      this.#sweepers.every(({ empty }) => empty.some((one) => deepEqual(one, doubt)))
    return updateProperty(member, DOUBTS_PROPERTY, (value) => {
      const rest = decodeDoubts(value).filter((doubt) => !isOver(doubt))
      return rest.length > 0 ? JSON.stringify(rest) : null
    })
  }

  async #gather(image: ClusterImage): Promise<Round['needs']> {
    const { peers } = this.#broker.member
    const calls = image.liveBrokers().map(({ id }) => peers.tryCall(REPORT_NEEDS, id, {}))
    const responses = await Promise.all(calls)
    const all = responses.flatMap((response) => response?.needs ?? [])
    all.sort((a, b) => a.leaderEpoch - b.leaderEpoch)
    return new Map(all.map((need) => [partitionKey(need.topicId, need.index), need]))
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

  async #logged(source: object, work: () => Promise<void>): Promise<void> {
    try {
      await work()
      this.#failures.clear(source)
    } catch (error) {
      if (!(error instanceof OperatingError || error instanceof KafkaError)) throw error
      // A KafkaError means that the controller has moved.
      if (!this.#loop.isClosed && error instanceof OperatingError)
        this.#failures.report(source, error, {})
    }
  }
}
