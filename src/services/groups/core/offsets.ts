// The committed offsets of one group, and the rules for their expiry and deletion. Each commit
// replaces the previous one in log order, so replay reproduces the live state [O9]. The caller
// writes the tombstones. pending-offsets.ts holds the commits of open transactions.
import { ErrorCode } from '../../../base/error-codes.ts'
import type { KeyValue } from '../../../coordinator/batches.ts'
import { CONSUMER_PROTOCOL_TYPE } from './classic/subscription.ts'

/** The retention of a link's commits: thirty days, with an odd end that no client asks for. */
export const COPIED_RETENTION_MS: number = 30 * 86_400_000 + 7

/** A position that a group committed. */
export interface CommittedOffset {
  readonly offset: number
  /** Leader epoch of the last record consumed; -1 when unknown. */
  readonly leaderEpoch: number
  /** Opaque client metadata. */
  readonly metadata: string
  /** Wall time of the commit. */
  readonly commitMs: number
  /** Wall time of expiry if the client requested a retention, else -1. */
  readonly expireMs: number
  /** Id of the topic it belongs to; null when unknown. */
  readonly topicId: string | null
}

/** One partition of a topic. */
export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

/** The offsets of one group. */
export class GroupOffsets {
  readonly #topics = new Map<string, Map<number, CommittedOffset>>()
  #size = 0
  /** A cache of the offsets as records. Each change clears it. */
  encoded: readonly KeyValue[] | null = null

  /** How many partitions have an offset. */
  get size(): number {
    return this.#size
  }

  /** The offset of a partition; undefined when there is none [O5]. */
  get(topic: string, partition: number): CommittedOffset | undefined {
    return this.#topics.get(topic)?.get(partition)
  }

  /** Every topic with its partitions. */
  topics(): IterableIterator<[string, ReadonlyMap<number, CommittedOffset>]> {
    return this.#topics.entries()
  }

  set(topic: string, partition: number, committed: CommittedOffset): void {
    let partitions = this.#topics.get(topic)
    if (partitions === undefined) {
      partitions = new Map()
      this.#topics.set(topic, partitions)
    }
    if (!partitions.has(partition)) this.#size++
    partitions.set(partition, committed)
    this.encoded = null
  }

  /** Deletes a partition's offset. Returns false if it had none. */
  delete(topic: string, partition: number): boolean {
    const partitions = this.#topics.get(topic)
    if (partitions === undefined || !partitions.delete(partition)) return false
    if (partitions.size === 0) this.#topics.delete(topic)
    this.#size--
    this.encoded = null
    return true
  }

  /** The partitions whose offsets have expired at wall time `nowMs` [O8]. */
  expired(group: OffsetOwner, nowMs: number, retentionMs: number): TopicPartition[] {
    const expired: TopicPartition[] = []
    for (const [topic, partitions] of this.#topics) {
      if (isSubscribed(group, topic)) continue
      for (const [partition, committed] of partitions) {
        if (isExpired(group, committed, nowMs, retentionMs)) expired.push({ topic, partition })
      }
    }
    return expired
  }
}

/** The group state that the expiry and deletion rules depend on. */
export interface OffsetOwner {
  readonly type?: string
  /** Spelled as in ListGroups. */
  readonly state: string
  /** null for a simple group. */
  readonly protocolType: string | null
  /** The subscribed topics, or null if the subscriptions cannot be parsed. */
  readonly topics: ReadonlySet<string> | null
  /** Wall time of the last change of state; -1 when unknown. */
  readonly stateTimestampMs: number
}

/** Returns 0 if the group may be deleted, else an error code [G22]. */
export function checkDelete(group: OffsetOwner): number {
  if (group.state === 'Dead') return ErrorCode.GROUP_ID_NOT_FOUND
  return group.state === 'Empty' ? ErrorCode.NONE : ErrorCode.NON_EMPTY_GROUP
}

/** Returns 0 if the group allows offset deletion. Check `isSubscribed` per topic too [G22]. */
export function checkOffsetDelete(group: OffsetOwner): number {
  if (group.state === 'Dead' || group.type === 'share') return ErrorCode.GROUP_ID_NOT_FOUND
  if (group.state === 'Empty') return ErrorCode.NONE
  const isConsumer = group.protocolType === CONSUMER_PROTOCOL_TYPE || group.type === 'streams'
  return isConsumer ? ErrorCode.NONE : ErrorCode.NON_EMPTY_GROUP
}

/** Whether a member reads `topic`; true when a consumer group's subscriptions are unreadable. */
export function isSubscribed(group: OffsetOwner, topic: string): boolean {
  if (group.topics !== null) return group.topics.has(topic)
  return group.protocolType === CONSUMER_PROTOCOL_TYPE && group.state !== 'Empty'
}

/**
 * The wall time at which an unused offset's retention starts, or null if it cannot expire now. For
 * simple groups, and for topics that a stable group no longer reads, this is the commit time. For
 * an empty group it is the time at which the group became empty.
 */
function retentionStartMs(group: OffsetOwner, committed: CommittedOffset): number | null {
  if (group.protocolType === null) return committed.commitMs
  if (group.state === 'Empty') {
    // A commit after the last member left, such as an admin reset, restarts the retention.
    return Math.max(group.stateTimestampMs, committed.commitMs)
  }
  return group.state === 'Stable' && group.topics !== null ? committed.commitMs : null
}

function isExpired(
  group: OffsetOwner,
  committed: CommittedOffset,
  nowMs: number,
  retentionMs: number,
): boolean {
  const fromMs = retentionStartMs(group, committed)
  if (fromMs === null) return false
  const { commitMs, expireMs } = committed
  // After a failover, a copied offset must last as long as one that the group has committed.
  if (expireMs >= 0 && expireMs - commitMs !== COPIED_RETENTION_MS) return nowMs >= expireMs
  return nowMs >= expireMs && nowMs - fromMs >= retentionMs
}
