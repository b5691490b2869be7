// The contract of a server-side assignor (KIP-848). An assignor is a pure function from the
// members' subscriptions to their target assignments. Reconciliation moves the members there.

/** The partitions of a member by topic id. Each list is ascending and not empty. */
export type Assignment = ReadonlyMap<string, readonly number[]>

/** A member, as an assignor sees it. */
export interface AssignorMember {
  readonly memberId: string
  readonly instanceId: string | null
  readonly topicIds: ReadonlySet<string>
  /** The previous target. It may name partitions that no longer exist or are not subscribed. */
  readonly current: Assignment
}

/**
 * Gives each partition of a subscribed topic to one of its subscribers. Returns an assignment for
 * every member id. It is the member's `current` object if nothing changes. Topics that
 * `partitionCounts` lacks are ignored.
 */
export type Assignor = (
  members: readonly AssignorMember[],
  partitionCounts: ReadonlyMap<string, number>,
) => Map<string, Assignment>

/** Returns the members of each subscribed topic that exists, in the order of `members`. */
export function subscribersOf<Member extends Pick<AssignorMember, 'topicIds'>>(
  members: readonly Member[],
  partitionCounts: ReadonlyMap<string, number>,
): Map<string, Member[]> {
  const subscribers = new Map<string, Member[]>()
  for (const member of members) {
    for (const topicId of member.topicIds) {
      if (partitionCounts.has(topicId)) append(subscribers, topicId, member)
    }
  }
  return subscribers
}

/** Adds a value to the list of a key. */
export function append<Key, Value>(lists: Map<Key, Value[]>, key: Key, value: Value): void {
  const list = lists.get(key)
  if (list === undefined) lists.set(key, [value])
  else list.push(value)
}

/** Returns `current` if it equals `next`, so that callers can find changes by identity. */
export function unlessEqual(current: Assignment, next: Assignment): Assignment {
  if (current.size !== next.size) return next
  for (const [topicId, partitions] of next) {
    const before = current.get(topicId)
    if (before?.length !== partitions.length) return next
    if (partitions.some((partition, at) => partition !== before[at])) return next
  }
  return current
}
