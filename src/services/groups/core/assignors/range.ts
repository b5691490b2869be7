// The range assignor. Each subscriber of a topic gets consecutive partitions, so members with equal
// subscriptions get the same partitions of topics with equal counts. Joins need that. The assignor
// is not sticky, but static members are ordered by instance id and keep their ranges in a restart.
import { subscribersOf, unlessEqual, type Assignor } from './assignor.ts'

/** Assigns each topic's partitions in ranges. The first members get one more than the others. */
export const range: Assignor = (members, partitionCounts) => {
  const ordered = members
    .map((member) => {
      const rank = member.instanceId === null ? `1${member.memberId}` : `0${member.instanceId}`
      return { ...member, rank, next: new Map<string, number[]>() }
    })
    .sort((a, b) => (a.rank < b.rank ? -1 : 1))
  for (const [topicId, subscribers] of subscribersOf(ordered, partitionCounts)) {
    const count = partitionCounts.get(topicId) ?? 0
    const share = Math.floor(count / subscribers.length)
    let partition = 0
    for (const [at, { next }] of subscribers.entries()) {
      const length = share + (at < count % subscribers.length ? 1 : 0)
      if (length === 0) break
      const partitions = Array.from({ length }, () => partition++)
      next.set(topicId, partitions)
    }
  }
  return new Map(
    ordered.map(({ memberId, current, next }) => [memberId, unlessEqual(current, next)]),
  )
}
