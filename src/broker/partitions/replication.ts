// Provides the broker's services to its replicas: channels to the other brokers, requests to the
// controller and the archive. It also ticks the replicas and hands leadership over at shutdown.
import { ErrorCode } from '../../base/error-codes.ts'
import { OperatingError } from '../../base/errors.ts'
import type { LeaderEpoch, Offset } from '../../base/units.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { BrokerIdentity } from '../../cluster/decision.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type { Settings } from '../../config/settings.ts'
import { sleep } from '../../flow/backoff.ts'
import type { PartitionLog } from '../../log/partition/partition-log.ts'
import type { Supervisor } from '../../flow/supervisor.ts'
import type { PartitionIdentity } from '../../log/store/log-host.ts'
import type { LogStore } from '../../log/store/log-store.ts'
import type { Peers } from '../../peer/peers.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { RecordTools } from '../../record/section.ts'
import type { EpochRequests, ReplicaHost, Stall } from '../../replication/host.ts'
import type { IncompleteReplicas } from '../../replication/incomplete.ts'
import { replicationMetrics, type ReplicationMetrics } from '../../replication/metrics.ts'
import type { RemoteBatches } from '../../replication/read/remote-batches.ts'
import { Repairer } from '../../replication/repair/repairer.ts'
import type { Replica } from '../../replication/replica.ts'
import { Channels } from '../../replication/transport/channels.ts'
import { Pacing } from '../../replication/transport/pacing.ts'
import type { ArchiveCopy } from '../../tier/compacted/archive-copy.ts'
import type { PartitionTier } from '../../tier/partition-tier.ts'
import type { Tier } from '../../tier/tier.ts'
import type { Policies } from '../policies/policies.ts'
import { epochRequests } from './epoch-requests.ts'
import { ReplicationHealth } from './replication-health.ts'

/** Limit of the handover at shutdown. The controller moves the remaining partitions. */
const HAND_OVER_MS = 1000
const HAND_OVER_CHECK_MS = 5
/** Compaction and new replicas wait this long for a manifest, and then do without. */
const ARCHIVE_CHECK_MS = 2000
/** Minimum interval at which idle leaders look for offsets that their followers do not know. */
const PUBLISH_MS = 2000
/** Replicas that do so in one tick. More partitions lengthen the interval and cost no more CPU. */
const PUBLISHED_MAX = 50
/** Replicas that one tick visits. More take turns, or a failover would spend its time on ticks. */
const TICKED_MAX = 250
/** A tick visits more replicas if a round would otherwise take more ticks than this. */
const ROUND_TICKS_MAX = 10

/** Dependencies of Replication. */
export interface ReplicationDeps {
  readonly store: LogStore
  readonly supervisor: Supervisor
  readonly tools: RecordTools
  readonly telemetry: Telemetry
  readonly settings: Settings
  readonly incomplete: IncompleteReplicas
  readonly fresh: ReplicaHost['fresh']
  /** Null if no object store is configured. */
  readonly tier: Tier | null
  readonly policies: Policies
  /** This broker's membership in the cluster. */
  readonly member: {
    readonly identity: BrokerIdentity
    readonly hasLease: boolean
    readonly peers: Peers
    readonly controller: ControllerApi
    image(): ClusterImage
  }
}

/** The host of one broker's replicas. */
export class Replication implements ReplicaHost {
  readonly selfId: number
  readonly store: LogStore
  readonly tools: RecordTools
  readonly telemetry: Telemetry
  readonly incomplete: IncompleteReplicas
  readonly fresh: ReplicaHost['fresh']
  readonly metrics: ReplicationMetrics
  readonly channels: Channels
  readonly pacing: Pacing
  readonly requests: EpochRequests
  readonly repairer: Repairer
  /** The open replicas. */
  readonly replicas: Set<Replica> = new Set()
  readonly ticking: Set<Replica> = new Set()
  /** The logs whose archives were opened here. Stale entries are dropped when they are read. */
  readonly archived: Set<PartitionLog> = new Set()
  readonly #deps: ReplicationDeps
  readonly #health: ReplicationHealth
  #isLeaving = false
  #hadLease = true
  #wasUnfit = false
  /** The ticking replicas that the current round has yet to visit. */
  #unticked: Replica[] = []
  #roundTicks = 1
  #ticksLeft = 0
  #nextPublishMs = 0
  /** The replicas that the current round of `#publish` has yet to visit. */
  #unpublished: Iterator<Replica, undefined> | null = null

  /** `find` returns a partition's replica if it is open. */
  constructor(deps: ReplicationDeps, find: (partition: PartitionIdentity) => Replica | undefined) {
    const { store, telemetry, settings, member } = deps
    this.#deps = deps
    this.selfId = settings.broker.nodeId
    this.store = store
    this.tools = deps.tools
    this.telemetry = telemetry
    this.incomplete = deps.incomplete
    this.fresh = deps.fresh
    this.metrics = replicationMetrics(telemetry)
    this.channels = new Channels({ store, isUnfit: () => this.isUnfit() })
    this.pacing = new Pacing(store.clock, () => settings.broker.backfillBytesPerSecond)
    this.requests = epochRequests({ clock: store.clock, telemetry, settings }, member)
    this.repairer = new Repairer(this, find)
    this.#health = new ReplicationHealth(telemetry, this.replicas, this.ticking)
  }

  get remote(): RemoteBatches {
    return this.#deps.policies.storage.batches
  }

  hasLease(): boolean {
    return this.#deps.member.hasLease
  }

  isUnfit(): boolean {
    return this.#isLeaving || this.store.full
  }

  hasArchive(): boolean {
    return this.#deps.tier?.isShared ?? false
  }

  stalled(stall: Stall): void {
    this.#health.stalled(stall)
  }

  openTier(log: PartitionLog, epoch: LeaderEpoch): Promise<PartitionTier> | null {
    const { tier, member } = this.#deps
    const isOrWasTiered = log.settings.archive !== null || log.logStart < log.localStart
    if (tier === null || !isOrWasTiered) return null
    this.archived.add(log)
    const { topicId, index: partition } = log.identity
    const topicName = member.image().topicById(topicId)?.name ?? topicId
    return tier.open({ topicId, topicName, partition, epoch }, log)
  }

  /**
   * Exclusive end of the tombstones that a replica may purge. A tombstone outlasts the values that
   * it deletes in every store, and all stay while a store does not respond.
   */
  async purgeLimit(replica: Replica): Promise<number> {
    const { log } = replica
    if (log.logStart < log.localStart) return 0
    const { tier } = this.#deps
    const limit = tier === null ? Infinity : await this.#promptly(tier.purgeLimitOf(log), 0)
    return Math.min(limit, replica.purgeLimit)
  }

  async openCopy(log: PartitionLog): Promise<ArchiveCopy | null> {
    const { tier } = this.#deps
    return tier?.isShared === true ? this.#promptly(tier.openCopy(log), null) : null
  }

  async archivedProducers(log: PartitionLog, at: Offset): Promise<Uint8Array | null> {
    const { tier } = this.#deps
    const bytes = tier === null ? null : await this.#promptly(tier.producersAt(log, at), null)
    // The tier closes before the partitions. The next start repeats the repair.
    if (tier?.isClosed === true) throw new OperatingError('closed', 'The archive is closed')
    return bytes
  }

  /** Awaits a request to the stores. Returns `fallback` if it fails or takes too long. */
  #promptly<T>(request: Promise<T>, fallback: T): Promise<T> {
    return new Promise((resolve) => {
      const cancel = this.store.clock.after(ARCHIVE_CHECK_MS, () => resolve(fallback))
      void request.then(resolve, () => resolve(fallback)).finally(cancel)
    })
  }

  tick(nowMs: number): void {
    const isUrgent = this.hasLease() !== this.#hadLease || this.isUnfit() !== this.#wasUnfit
    if (isUrgent) {
      this.#hadLease = this.hasLease()
      this.#wasUnfit = this.isUnfit()
      for (const replica of this.replicas) replica.activate()
    }
    this.#tickReplicas(nowMs, isUrgent)
    this.#publish(nowMs)
    this.channels.grant()
    this.#health.tick(nowMs, this.store.full)
    this.repairer.tick(nowMs)
    if (!this.store.full) this.incomplete.retry()
  }

  /** An urgent tick visits all, or leaders would refuse writes after the lease has returned. */
  #tickReplicas(nowMs: number, isUrgent: boolean): void {
    const { ticking } = this
    if (this.#ticksLeft === 0 || isUrgent) {
      const ticks = Math.min(Math.ceil(ticking.size / TICKED_MAX), ROUND_TICKS_MAX)
      this.#unticked = [...ticking]
      this.#ticksLeft = this.#roundTicks = isUrgent ? 1 : Math.max(ticks, 1)
    }
    const count = Math.ceil(this.#unticked.length / this.#ticksLeft--)
    for (const replica of this.#unticked.splice(0, count)) {
      if (ticking.has(replica)) replica.tick(nowMs, this.#roundTicks)
    }
  }

  #publish(nowMs: number): void {
    if (this.#unpublished === null && nowMs >= this.#nextPublishMs) {
      this.#nextPublishMs = nowMs + PUBLISH_MS
      this.#unpublished = this.replicas.values()
    }
    for (let count = 0; this.#unpublished !== null && count < PUBLISHED_MAX; count++) {
      const replica = this.#unpublished.next().value
      if (replica === undefined) this.#unpublished = null
      replica?.sampleUse()
      replica?.publishOffsets()
      // An eviction may have waited for the bucket, a seal or a repair. An idle leader is silent.
      replica?.trimAgain()
    }
  }

  /** Gives each partition to a replica that has caught up, and waits briefly for the new epochs. */
  async handOver(): Promise<void> {
    const { clock } = this.store
    const deadlineMs = clock.monotonicMs() + HAND_OVER_MS
    this.#isLeaving = true
    this.channels.grant()
    for (const replica of this.replicas) {
      replica.activate()
      replica.monitor?.plan(clock.monotonicMs())
    }
    const isPending = ({ monitor }: Replica): boolean => monitor?.isHandingOver === true
    while ([...this.replicas].some(isPending) && clock.monotonicMs() < deadlineMs) {
      await sleep(clock, HAND_OVER_CHECK_MS)
    }
  }

  async close(): Promise<void> {
    this.repairer.close(this.replicas)
    this.channels.close()
    for (const replica of this.replicas) replica.close(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    this.replicas.clear()
    this.pacing.close()
    await this.incomplete.close()
  }
}
