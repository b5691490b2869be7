// Moves one member of a consumer group towards its target assignment (KIP-848). A member first
// gives up partitions in its old epoch. It then enters the target's epoch, and gets each new
// partition once the previous owner has released it [N4].
//
//   Stable or Unreleased ──the target lacks a partition that it owns──▶ Unrevoked
//   any state ──it owns nothing outside the target──▶ Unreleased, or Stable if nothing is missing
import type { Assignment } from '../assignors/assignor.ts'
import type { Holding } from '../modern/members.ts'

/** The states of a member, numbered as in Kafka's records. */
export const MemberState = { STABLE: 0, UNREVOKED: 1, UNRELEASED: 2 } as const

/** Partitions by topic id, each with the epoch in which the member got it. No map is empty. */
export type Holdings = ReadonlyMap<string, ReadonlyMap<number, number>>

/** The partitions that a member reports as its own. Null means no change since its last report. */
export type Owned =
  readonly { readonly topicId: string; readonly partitions: readonly number[] }[] | null

/** A member's progress. The member owns `assigned` and `revoking`. */
export interface Progress {
  readonly epoch: number
  readonly previousEpoch: number
  readonly state: number
  readonly assigned: Holdings
  readonly revoking: Holdings
}

/** No partitions. */
export const NOTHING: ReadonlyMap<string, never> = new Map<string, never>()

/** The progress of a new member. */
export const JOINED: Progress = {
  epoch: 0,
  previousEpoch: 0,
  state: MemberState.STABLE,
  assigned: NOTHING,
  revoking: NOTHING,
}

/** The goal of one step. */
export interface Goal {
  readonly epoch: number
  readonly target: Assignment
  /** The subscribed topics. The target may be older than the subscription. */
  readonly topicIds: ReadonlySet<string>
  /** Whether no other member owns a partition. */
  readonly isFree: (topicId: string, partition: number) => boolean
}

/** Holdings under construction. */
export type Draft = Map<string, Map<number, number>>

/** Adds a partition to holdings. */
export function hold(holdings: Draft, topicId: string, partition: number, epoch: number): void {
  holdings.set(topicId, (holdings.get(topicId) ?? new Map<number, number>()).set(partition, epoch))
}

/** Returns the holding of a member that owns a partition. */
export function holdingOf(
  owner: { readonly id: string; readonly progress: Progress } | undefined,
  topicId: string,
  partition: number,
): Holding | undefined {
  if (owner === undefined) return undefined
  const { assigned, revoking } = owner.progress
  const epoch = assigned.get(topicId)?.get(partition) ?? revoking.get(topicId)?.get(partition)
  return epoch === undefined ? undefined : { memberId: owner.id, epoch }
}

/** Yields each partition with its topic id and its epoch. */
export function* partitionsOf(holdings: Holdings): Generator<readonly [string, number, number]> {
  for (const [topicId, partitions] of holdings) {
    for (const [partition, epoch] of partitions) yield [topicId, partition, epoch]
  }
}

const ownsAny = (owned: Owned, holdings: Holdings): boolean =>
  holdings.size > 0 &&
  (owned?.some(({ topicId, partitions }) =>
    partitions.some((partition) => holdings.get(topicId)?.has(partition)),
  ) ??
    true)

/** Whether a member reports only partitions of `holdings`. */
export const ownsOnly = (owned: Owned, holdings: Holdings): boolean =>
  owned?.every(({ topicId, partitions }) =>
    partitions.every((partition) => holdings.get(topicId)?.has(partition)),
  ) ?? false

/** Returns a member's next progress, or `now` if nothing changes. */
export function reconcile(now: Progress, goal: Goal, owned: Owned): Progress {
  const isRevoking = ownsAny(owned, now.revoking)
  const wanted = new Map<string, Set<number>>()
  for (const [topicId, partitions] of goal.target) {
    if (goal.topicIds.has(topicId)) wanted.set(topicId, new Set(partitions))
  }
  const assigned: Draft = new Map()
  const revoking: Draft = new Map()
  for (const [topicId, partition, epoch] of partitionsOf(now.assigned)) {
    const isWanted = wanted.get(topicId)?.delete(partition) === true
    // Only an unsubscribed topic joins a running revocation.
    const isKept = isRevoking ? goal.topicIds.has(topicId) : isWanted
    hold(isKept ? assigned : revoking, topicId, partition, epoch)
  }
  if (isRevoking && revoking.size === 0) return now
  const previousEpoch = now.epoch
  if (isRevoking || ownsAny(owned, revoking)) {
    if (isRevoking) for (const held of partitionsOf(now.revoking)) hold(revoking, ...held)
    return { epoch: now.epoch, previousEpoch, state: MemberState.UNREVOKED, assigned, revoking }
  }
  let state: number = MemberState.STABLE
  let hasChanged = revoking.size > 0
  for (const [topicId, partitions] of wanted) {
    for (const partition of partitions) {
      if (goal.isFree(topicId, partition)) {
        hold(assigned, topicId, partition, goal.epoch)
        hasChanged = true
      } else state = MemberState.UNRELEASED
    }
  }
  if (!hasChanged && state === now.state && goal.epoch === now.epoch) return now
  return {
    epoch: goal.epoch,
    previousEpoch,
    state,
    assigned: hasChanged ? assigned : now.assigned,
    revoking: NOTHING,
  }
}
