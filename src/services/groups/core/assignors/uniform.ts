// The uniform assignor. It evens out the members' partition counts and moves as few as it can.
//
// Topics with the same subscribers form a pool, so a group with equal subscriptions has one pool.
// The assignor first decides how many partitions of each pool a member gets. It levels one pool at
// a time against the members' loads from the other pools. Then each member keeps its partitions up
// to that quota, and the rest are dealt out.
import { assert, must } from '../../../../base/assert.ts'
import { append, subscribersOf, unlessEqual } from './assignor.ts'
import type { Assignor, AssignorMember } from './assignor.ts'

/** Bounds the time for mixed subscriptions. Each round but the last improves the balance. */
const ROUNDS_MAX = 100

interface Member extends AssignorMember {
  readonly index: number
  readonly next: Map<string, number[]>
  /** The sum of its quotas. */
  load: number
}

interface Slot {
  readonly topicId: string
  readonly partition: number
  owner: Member | null
}

/** A member's part of a pool. */
interface Share {
  readonly member: Member
  /** The partitions that it had before. */
  readonly held: Slot[]
  quota: number
}

interface Pool {
  readonly shares: readonly Share[]
  readonly slots: Slot[]
}

/** Assigns so that no member has two partitions more than another that could take one of them. */
export const uniform: Assignor = (subscribed, partitionCounts) => {
  const members = subscribed.map(({ memberId, instanceId, topicIds, current }, index): Member => {
    return { memberId, instanceId, topicIds, current, index, next: new Map(), load: 0 }
  })
  const pools = poolsOf(members, partitionCounts)
  for (let round = 0, hasChanged = true; hasChanged && round < ROUNDS_MAX; round++) {
    hasChanged = false
    for (const pool of pools) hasChanged = level(pool) || hasChanged
  }
  for (const pool of pools) deal(pool)
  return new Map(
    members.map(({ memberId, current, next }) => [memberId, unlessEqual(current, next)]),
  )
}

/** Returns the pools with the fewest subscribers first. Quotas start at the current counts. */
function poolsOf(members: readonly Member[], counts: ReadonlyMap<string, number>): Pool[] {
  const pools = new Map<string, Pool>()
  for (const [topicId, subscribers] of subscribersOf(members, counts)) {
    const key = subscribers.map(({ index }) => index).join()
    const pool = pools.get(key) ?? {
      shares: subscribers.map((member): Share => ({ member, held: [], quota: 0 })),
      slots: [],
    }
    pools.set(key, pool)
    const first = pool.slots.length
    for (let partition = 0; partition < (counts.get(topicId) ?? 0); partition++) {
      pool.slots.push({ topicId, partition, owner: null })
    }
    for (const share of pool.shares) {
      for (const partition of share.member.current.get(topicId) ?? []) {
        const slot = pool.slots[first + partition]
        if (slot?.owner !== null) continue
        slot.owner = share.member
        share.held.push(slot)
        setQuota(share, share.quota + 1)
      }
    }
  }
  return [...pools.values()].sort((a, b) => a.shares.length - b.shares.length)
}

function setQuota(share: Share, quota: number): void {
  share.member.load += quota - share.quota
  share.quota = quota
}

/** Sets a pool's quotas so that its members' loads are level. Returns whether any changed. */
function level({ shares, slots }: Pool): boolean {
  const others = (share: Share): number => share.member.load - share.quota
  const fill = (load: number): number =>
    shares.reduce((sum, share) => sum + Math.max(0, load - others(share)), 0)
  // Find the highest load to which the pool can raise all members.
  let low = 0
  let high = slots.length + others(must(shares[0], 'A pool has no member'))
  while (low < high) {
    const middle = Math.ceil((low + high) / 2)
    if (fill(middle) <= slots.length) low = middle
    else high = middle - 1
  }
  // The remainder stays where it is if possible, and otherwise returns to a previous owner.
  const claim = (share: Share): number =>
    (share.member.load > low ? 2 : 0) + (others(share) + share.held.length > low ? 1 : 0)
  const candidates = shares.filter((share) => others(share) <= low)
  const raised = new Set(
    candidates.sort((a, b) => claim(b) - claim(a)).splice(0, slots.length - fill(low)),
  )
  let hasChanged = false
  for (const share of shares) {
    const quota = Math.max(0, low - others(share)) + (raised.has(share) ? 1 : 0)
    hasChanged ||= quota !== share.quota
    setQuota(share, quota)
  }
  return hasChanged
}

/** Frees the partitions above each quota, and deals the free ones in turn to spread each topic. */
function deal({ shares, slots }: Pool): void {
  const wanting: Share[] = []
  for (const share of shares) {
    const { held, quota } = share
    if (held.length < quota) wanting.push(share)
    // A member gives up partitions at even distances, and so from all of its topics.
    const excess = held.length - quota
    for (let at = 0; at < excess; at++) {
      const index = held.length - 1 - Math.floor((at * held.length) / excess)
      must(held[index], 'An excess partition is not held').owner = null
    }
  }
  let turn = 0
  for (const slot of slots) {
    if (slot.owner === null) {
      const share = must(wanting[turn++], 'The quotas are below the partition count')
      slot.owner = share.member
      if (share.held.push(slot) < share.quota) wanting.push(share)
    }
    append(slot.owner.next, slot.topicId, slot.partition)
  }
  assert(turn === wanting.length, 'The quotas exceed the partition count')
}
