// Finds the replica from which a fetch reads each partition, or the error that the client gets
// instead. A leader serves every client. A follower serves only one that names its rack or has a
// route (policies/routes.ts).
import { ErrorCode } from '../../../base/error-codes.ts'
import { firstEpoch } from '../../../cluster/decide/first-epochs.ts'
import type { Replica } from '../../../replication/replica.ts'
import type { FetchRoute } from '../../policies/routes.ts'
import { checkedPart, isDecided, partOf, FIRST_TOPIC_ID, type FetchLimits } from './fetch-part.ts'
import type { FetchTarget, PartitionFetch } from './fetch-part.ts'
import { preferredReplica } from './read-replica.ts'
import type { ReadOutcome } from '../../../replication/partition.ts'
import { CLUSTER_NAME, Operation, ResourceType } from '../../../security/acl/acl.ts'
import type { Guard } from '../../../security/acl/guard.ts'
import type { Partitions, TopicEntry } from '../../partitions/partitions.ts'
import type { RequestSource } from '../connection-host.ts'
import type { LateReads } from './late-reads.ts'

/** First version whose response redirects the client to the current leader (KIP-951). */
const FIRST_LEADER = 16

/** Dependencies of FetchSources. */
export interface SourceDeps {
  readonly partitions: Partitions
  readonly guard: Guard
  readonly late: LateReads
}

/** The targets of a fetch, as they were when it arrived. */
export interface Opened {
  /** The partitions that exist, and that the client may read. */
  readonly targets: readonly FetchTarget[]
  /** The results of all others. */
  readonly absent: readonly PartitionFetch[]
  /** Resolves once the targets can be asked. Null means now. */
  readonly pending: Promise<unknown> | null
}

const NONE: readonly PartitionFetch[] = []

/** The replicas of one fetch. */
export class FetchSources {
  readonly #deps: SourceDeps
  readonly #source: RequestSource
  readonly #limits: FetchLimits
  /** Partitions whose replicas did not confirm this leader. */
  #unconfirmed: Set<FetchTarget> | null = null
  /** Partitions whose leader has found the fetch offset outside its log. */
  #outOfRange: Set<FetchTarget> | null = null
  /** Undefined until a topic with remote records has asked for it. */
  #route: FetchRoute | null | undefined
  /** Consecutive targets usually share their topic. */
  #lastTopic: TopicEntry | null = null

  constructor(deps: SourceDeps, source: RequestSource, limits: FetchLimits) {
    this.#deps = deps
    this.#source = source
    this.#limits = limits
  }

  /** Opens closed partitions, starts leadership checks and sets unknown partitions aside. */
  open(targets: readonly FetchTarget[]): Opened {
    const { partitions } = this.#deps
    let opening: Promise<unknown>[] | null = null
    let absent: Map<FetchTarget, PartitionFetch> | null = null
    for (const target of targets) {
      const topic = this.#topic(target)
      const leader = topic?.leaders[target.partition]
      if (!this.#mayRead(target, topic)) {
        absent ??= new Map()
        absent.set(target, partOf(target, null, ErrorCode.TOPIC_AUTHORIZATION_FAILED))
      } else if (leader !== undefined) {
        // A new partition opens within milliseconds. Until then it has no offsets to report.
        const isNew =
          !leader.isOpen && leader.leaderEpoch <= firstEpoch(partitions.image(), topic?.name ?? '')
        if (isNew && leader.pending !== null) (opening ??= []).push(leader.pending)
        const confirming = leader.confirm(target.fetchOffset, target.lastFetchedEpoch)
        if (confirming === null) continue
        opening ??= []
        opening.push(this.#awaitConfirmation(target, confirming))
      } else if (topic === null || partitions.describe(topic.id, target.partition) === undefined) {
        absent ??= new Map()
        absent.set(target, partOf(target, null, this.#unknownCode(topic)))
      } else if (partitions.isClosed(topic, target.partition)) {
        opening ??= []
        opening.push(partitions.lead(topic, target.partition))
      } else {
        const asking = this.#askLeader(topic, target)
        if (asking !== null) (opening ??= []).push(asking)
      }
    }
    const pending = opening === null ? null : Promise.all(opening)
    if (absent === null) return { targets, absent: NONE, pending }
    const known = absent
    return {
      targets: targets.filter((one) => !known.has(one)),
      absent: [...known.values()],
      pending,
    }
  }

  /** Returns the present state of a target: its replica, a redirect or an error. */
  partOf(target: FetchTarget): PartitionFetch {
    const { partitions } = this.#deps
    const topic = this.#topic(target)
    // The ACLs may have changed while the fetch waited.
    if (!this.#mayRead(target, topic))
      return partOf(target, null, ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    // The topic was deleted during the fetch. Kafka uses this code in all versions.
    if (topic === null) return partOf(target, null, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    const replica = topic.replicas[target.partition]
    if (replica === undefined)
      return this.#refuse(target, topic, partitions.whyNotLed(topic.id, target.partition))
    const { view, leader, placement } = replica
    const { currentLeaderEpoch: epoch, fetchOffset } = target
    const route = this.#routeFor(topic)
    const canServe = leader !== undefined || this.#canFollow(topic, replica, fetchOffset)
    if (!canServe || this.#unconfirmed?.has(target) === true)
      return this.#refuse(target, topic, ErrorCode.NOT_LEADER_OR_FOLLOWER)
    // A successor may have further records. This broker cannot name it.
    if (leader?.isIsolated === true && fetchOffset >= view.offsets.lastStable)
      return partOf(target, null, ErrorCode.NOT_LEADER_OR_FOLLOWER)
    if (epoch >= 0 && epoch < placement.epoch)
      return this.#refuse(target, topic, ErrorCode.FENCED_LEADER_EPOCH)
    if (epoch > placement.epoch) return this.#refuse(target, topic, ErrorCode.UNKNOWN_LEADER_EPOCH)
    if (this.#outOfRange?.has(target)) return partOf(target, view, ErrorCode.OFFSET_OUT_OF_RANGE)
    const part = checkedPart(target, view)
    if (part.code !== 0 && leader === undefined && route !== null)
      return this.#refuse(target, topic, ErrorCode.NOT_LEADER_OR_FOLLOWER)
    // With a `read.quorum`, every fetch must confirm the leader.
    part.mayIdle = replica.allowsFollowerReads
    const { rack } = this.#limits
    if (rack === '' || isDecided(part) || route?.mayRedirect() === false) return part
    return {
      ...part,
      readReplica: preferredReplica(partitions.image(), replica, rack, fetchOffset),
    }
  }

  /** Hears the outcome of a read from a store. The leader may reach one that a follower cannot. */
  onRemoteRead({ view }: PartitionFetch, { code }: ReadOutcome): void {
    if (code === ErrorCode.KAFKA_STORAGE_ERROR && view?.isFollowing === true)
      this.#route?.onFailure()
  }

  /** Whether this broker may serve a partition as its follower. */
  #canFollow(topic: TopicEntry, replica: Replica, fetchOffset: number): boolean {
    const { partitions, late } = this.#deps
    const { rack, isDebugging } = this.#limits
    const { view } = replica
    const isRouted = this.#routeFor(topic) !== null
    const isWanted = isDebugging || ((rack !== '' || isRouted) && replica.allowsFollowerReads)
    const hasOffset = fetchOffset >= view.log.localStart || topic.storage !== 'disk'
    if (!isWanted || !view.isFollowing || !hasOffset) return false
    // A full follower gets no records, and the client would take its end for the partition's.
    const isFull = partitions.store.full && !isDebugging
    if (!isRouted) return !isFull || fetchOffset < view.offsets.lastStable
    if (isFull) return false
    // Only an error makes the client of a stand-in ask for metadata.
    return !late.isStuck(view, fetchOffset)
  }

  #refuse(target: FetchTarget, topic: TopicEntry, code: number): PartitionFetch {
    const route = this.#routeFor(topic)
    const index = target.partition
    route?.onRefusal({ topicId: topic.id, index })
    const current = route?.hasStandIns === true ? null : this.#leaderFor(code, topic, index)
    return partOf(target, null, code, null, current)
  }

  /** The client's route, if it may depend on a follower's way to the remote records. */
  #routeFor({ storage }: TopicEntry): FetchRoute | null {
    const { client, rack } = this.#limits
    if (storage === 'disk' || (storage === 'mixed' && rack === '')) return null
    if (this.#route === undefined)
      this.#route = this.#deps.partitions.policies.storage.loaded()?.routes.forFetch(client, rack)
    return this.#route ?? null
  }

  /**
   * Only the leader knows which offsets exist. A stand-in may still lack the newest ones, and keeps
   * the log start of a DeleteRecords that failed while it led.
   */
  #askLeader(topic: TopicEntry, target: FetchTarget): Promise<void> | null {
    const view = topic.replicas[target.partition]?.view
    if (view?.isFollowing !== true) return null
    const { fetchOffset } = target
    if (fetchOffset >= view.log.logStart && fetchOffset <= view.log.nextOffset) return null
    const asking = this.#routeFor(topic)?.isOutOfRange(view.log.identity, fetchOffset)
    const note = (isOutside: boolean): void => {
      if (isOutside) (this.#outOfRange ??= new Set()).add(target)
    }
    return asking?.then(note) ?? null
  }

  async #awaitConfirmation(target: FetchTarget, confirming: Promise<boolean>): Promise<void> {
    if (!(await confirming)) (this.#unconfirmed ??= new Set()).add(target)
  }

  /** An unknown name is checked too, so its absence stays hidden. An unknown id has no ACLs. */
  #mayRead(target: FetchTarget, topic: TopicEntry | null): boolean {
    const { guard } = this.#deps
    if (!guard.isEnabled) return true
    const { identity } = this.#source
    if (this.#limits.isReplica) {
      return guard.check(
        identity,
        'Fetch',
        Operation.CLUSTER_ACTION,
        ResourceType.CLUSTER,
        CLUSTER_NAME,
      )
    }
    if (topic === null && this.#limits.version >= FIRST_TOPIC_ID) return true
    const name = topic?.name ?? target.topic
    return guard.check(identity, 'Fetch', Operation.READ, ResourceType.TOPIC, name)
  }

  /** Returns the error code for an unknown topic or partition. */
  #unknownCode(topic: TopicEntry | null): number {
    return topic === null && this.#limits.version >= FIRST_TOPIC_ID
      ? ErrorCode.UNKNOWN_TOPIC_ID
      : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
  }

  #topic(target: FetchTarget): TopicEntry | null {
    const { partitions } = this.#deps
    const hasId = this.#limits.version >= FIRST_TOPIC_ID
    const last = this.#lastTopic
    if (last?.dead === false && (hasId ? last.id === target.topicId : last.name === target.topic))
      return last
    this.#lastTopic = hasId ? partitions.byId(target.topicId) : partitions.byName(target.topic)
    return this.#lastTopic
  }

  /** Returns the current leader if `code` indicates stale metadata and the version supports it. */
  #leaderFor(code: number, topic: TopicEntry, index: number): PartitionFetch['currentLeader'] {
    if (this.#limits.version < FIRST_LEADER) return null
    if (code !== ErrorCode.NOT_LEADER_OR_FOLLOWER && code !== ErrorCode.FENCED_LEADER_EPOCH) {
      return null
    }
    const known = this.#deps.partitions.describe(topic.id, index)
    if (known === undefined || known.leader < 0) return null
    return { leaderId: known.leader, leaderEpoch: known.leaderEpoch }
  }
}
