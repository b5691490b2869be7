// Joins the parts of diskless topics in one broker.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { sameBucketless } from '../../../cluster/decide/bucketless.ts'
import { eraIn, mayHavePlaceholders } from '../../../cluster/decide/storage-mode.ts'
import type { ImageDelta } from '../../../cluster/image-delta.ts'
import { isIdempotent } from '../../../record/header.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { eraOf } from '../../../record/placeholder.ts'
import type { Partition, Refusal } from '../../../replication/partition.ts'
import { oldestAccepted } from '../core/eras.ts'
import type { Manifest } from '../../../tier/manifest/manifest.ts'
import { rollDelayMs } from '../../../tier/upload/roller.ts'
import type { LossQuery, LossReport, Notices } from '../../../wire/cluster-admin.ts'
import {
  type ArchiveView,
  type BucketRequest,
  type Placed,
  type Sender,
  RefusedBatch,
  type RemoteStorage,
  type Unplaced,
} from '../../../broker/policies/storage.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import { BucketAccess } from './clients/bucket-access.ts'
import { RouteOrder } from './clients/route-order.ts'
import { SlowProducers } from './clients/slow-producers.ts'
import { Collector } from './collection/collector.ts'
import { Forks } from './forks.ts'
import { OrderWriter } from './order-writer.ts'
import { findLosses } from './losses.ts'
import type { Ticket } from './methods.ts'
import { PackCache } from './pack-cache.ts'
import { PackStores } from './pack-stores.ts'
import { Predecessors } from './predecessors.ts'
import { isRefusal } from './refusals.ts'
import { Relay } from './relay.ts'
import { Writer } from './writer.ts'
import { Zones } from './zones.ts'

/** The code makes clients refresh their metadata, and leads them away from a stale stand-in. */
const OUTDATED: Refusal = {
  code: ErrorCode.KAFKA_STORAGE_ERROR,
  message: 'The upload took longer than diskless.collect.interval.ms, or metadata lags: retry',
}

const UNKNOWN_OUTCOME = { code: ErrorCode.REQUEST_TIMED_OUT, message: null }
/** The errors of a broker that cannot reach the leader or the store. */
const UNREACHED: readonly number[] = [
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.REQUEST_TIMED_OUT,
  ErrorCode.KAFKA_STORAGE_ERROR,
]

function unplaced(error: unknown): Unplaced {
  const { code, message } = error instanceof KafkaError ? error : UNKNOWN_OUTCOME
  const badRecordIndexes = error instanceof RefusedBatch ? error.badRecordIndexes : []
  return { code, message, badRecordIndexes, overtakes: isRefusal(error, 'overtakes') }
}

/** The rounds of the collector that an archived pack may outlive. */
const COLLECT_ROUNDS = 5

function packAgeLimitMs({ partitions, settings }: Shared): number {
  const logs = [...partitions.replicas()].flatMap(({ leader, log }) =>
    leader !== undefined && log.settings.mayHavePlaceholders === true ? log : [],
  )
  return rollDelayMs(logs) + COLLECT_ROUNDS * settings.read.number('diskless.collect.interval.ms')
}

/** The diskless topics of one broker. */
export class DisklessService implements RemoteStorage {
  readonly packs: PackCache
  readonly writer: Writer
  readonly routes: Zones
  readonly forks: Forks
  readonly #broker: Shared
  readonly #stores: PackStores
  readonly #access: BucketAccess
  readonly #routeOrder: RouteOrder
  readonly #relay: Relay
  readonly #slow: SlowProducers
  readonly #orderWriters: readonly OrderWriter[]
  readonly #collector: Collector

  constructor(broker: Shared) {
    this.#broker = broker
    this.#stores = new PackStores(broker)
    this.packs = new PackCache(broker, this.#stores)
    this.writer = new Writer(broker, this.#stores, this.packs)
    this.routes = new Zones(broker)
    this.#access = new BucketAccess(broker, this.#stores)
    this.#routeOrder = new RouteOrder(broker, this.routes, this.writer)
    this.#relay = new Relay(broker, new Predecessors(broker, this.writer), this.#routeOrder)
    this.#slow = new SlowProducers(broker)
    this.forks = new Forks(broker)
    const buckets = broker.tiering?.tier.stores ?? []
    this.#orderWriters = buckets.map((bucket) => new OrderWriter(broker, this.#stores, bucket))
    this.#collector = new Collector(broker, this.#orderWriters, this.forks)
    broker.ports.telemetry.gauge(
      'stratalog_diskless_pack_age_limit_seconds',
      'Age that a pack may reach while the partitions led here are archived on time.',
      () => packAgeLimitMs(broker) / 1000,
    )
  }

  start(): void {
    this.#access.start()
    this.#collector.start()
    for (const order of this.#orderWriters) order.start()
  }

  recoverableEnd(leader: Partition, store: string): number {
    const order = this.#orderWriters.find(({ bucket }) => bucket.name === store)
    return order?.progressOf(leader)?.orderedEnd ?? 0
  }

  /** Writes the order of the latest records. */
  async flush(): Promise<void> {
    await Promise.all(this.#orderWriters.map((order) => order.flush()))
  }

  /** Refuses a placeholder whose pack the collector would not keep. */
  refusal({ topicId }: Partition, placeholder: Uint8Array): Refusal | null {
    const image = this.#broker.member.image()
    const isKept = eraOf(placeholder, 0) >= oldestAccepted(eraIn(image))
    return isKept && mayHavePlaceholders(image, image.topicById(topicId)) ? null : OUTDATED
  }

  begin(sender: Sender, isAwaited: boolean): BucketRequest {
    const watched = isAwaited ? this.#slow.watch(sender) : null
    return {
      write: (write, transactionalId) => {
        const { topicId, index, version } = write
        watched?.add(write.batchView)
        const append = (placeholder: Uint8Array, ticket?: Ticket): Promise<Placed> =>
          this.#relay.append({ topicId, version, transactionalId }, { index, placeholder, ticket })
        const standsIn = this.#broker.partitions.get(topicId, index) === undefined
        const writing = isIdempotent(write.batchView)
          ? this.writer.write(write, append)
          : this.#routeOrder.write(sender, write, append)
        return writing.catch((error: unknown) => {
          const outcome = unplaced(error)
          if (standsIn && UNREACHED.includes(outcome.code) && !isRefusal(error, 'rerouted'))
            this.routes.cannotServe(sender, false)
          return outcome
        })
      },
      end: () => watched?.end(),
    }
  }

  slowProducers(): Notices['producers'] {
    return this.#slow.report()
  }

  withTail(head: Manifest, store: ObjectStore): Promise<ArchiveView> {
    return this.forks.withTail(head, store)
  }

  findLosses(query: LossQuery): Promise<LossReport> {
    return findLosses(this.#broker, this.packs, query)
  }

  onMetadata(delta: ImageDelta): void {
    const { brokers, topicConfigs, partitions, before, image } = delta
    this.routes.onMetadata(delta)
    this.#routeOrder.onMetadata(delta)
    if (brokers.length > 0) this.#relay.abandonFenced()
    const changed = [...topicConfigs, ...partitions.map(({ topicId }) => topicId)]
    if (
      brokers.length > 0 ||
      !sameBucketless(before, image) ||
      changed.some((id) => mayHavePlaceholders(before, before.topicById(id)))
    )
      this.#broker.partitions.admission.order.rerouted()
  }

  async close(isClean: boolean): Promise<void> {
    if (isClean) await this.writer.finish()
    this.#access.close()
    this.#collector.close()
    for (const order of this.#orderWriters) order.close()
    this.writer.close()
    this.#stores.close()
  }
}
