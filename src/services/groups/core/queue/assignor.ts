// The assignor of queue groups. The uniform assignor first gives each partition to one member.
// Every member that is left without work then shares one partition with others. It stays where it
// was, unless another partition has two members fewer.
import { unlessEqual, type Assignment, type Assignor } from '../assignors/assignor.ts'
import { uniform } from '../assignors/uniform.ts'

interface Slot {
  readonly topicId: string
  readonly partition: number
  /** The members beyond its first. */
  sharers: number
}

/** Assigns every partition, and gives a partition to every member whose topics have one. */
export const sharing: Assignor = (members, partitionCounts) => {
  const assignments = uniform(members, partitionCounts)
  const slots = new Map<string, Slot[]>()
  const slotsOf = (topicId: string): Slot[] => {
    const length = partitionCounts.get(topicId) ?? 0
    const found =
      slots.get(topicId) ??
      Array.from({ length }, (_, partition) => ({ topicId, partition, sharers: 0 }))
    slots.set(topicId, found)
    return found
  }
  const idle = members
    .filter(({ memberId }) => assignments.get(memberId)?.size === 0)
    .map(({ memberId, topicIds, current }) => {
      const options = [...topicIds].flatMap(slotsOf)
      const held = options.find((one) => current.get(one.topicId)?.includes(one.partition))
      if (held !== undefined) held.sharers++
      return { memberId, current, options, held }
    })
  // Members without a place choose first, which may spare the others a move.
  idle.sort((a, b) => Number(a.held !== undefined) - Number(b.held !== undefined))
  for (const { memberId, current, options, held } of idle) {
    if (options.length === 0) continue
    if (held !== undefined) held.sharers--
    const least = options.reduce((best, one) => (one.sharers < best.sharers ? one : best))
    const chosen = held !== undefined && held.sharers === least.sharers ? held : least
    chosen.sharers++
    const next: Assignment = new Map([[chosen.topicId, [chosen.partition]]])
    assignments.set(memberId, unlessEqual(current, next))
  }
  return assignments
}
