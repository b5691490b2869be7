// A partition loses data when all brokers of its replicas fail together. With random placement and
// many partitions, almost any three brokers hold all replicas of some partition. So replicas are
// placed only on a few fixed sets of brokers, the copysets (Cidon et al., 2013).
//
// For example, nine brokers can form 84 sets of three. With only {1,2,3}, {4,5,6} and {7,8,9} in
// use, 3 of the 84 triple failures lose data. But then only two peers can rebuild a broker. The
// scatter width is the wanted number of such peers. A width of 4 adds a second split of the
// brokers, such as {1,4,7}, {2,5,8} and {3,6,9}.
//
// Each split shuffles the brokers with a fixed seed and divides them into groups that span hosts
// and racks as far as possible. The result depends only on the set of brokers, not on their order.
import { assert } from '../../base/assert.ts'

/** A broker and its failure domains. */
export interface Candidate {
  readonly id: number
  readonly rack: string | null
  /** Brokers with the same label fail together. */
  readonly host: string
}

/** A shared host outweighs any number of shared racks. */
const HOST_OVERLAP = 1000

/** A leftover broker joins at most this many sets. That gives it 90% of the average load. */
const SUBSTITUTIONS_MAX = 9

/** The first item with the lowest score. */
export const leastBy = <T>(items: readonly T[], scoreOf: (item: T) => number): T | undefined => {
  let best: T | undefined
  let least = Infinity
  for (const item of items) {
    const score = scoreOf(item)
    if (score >= least) continue
    best = item
    least = score
  }
  return best
}

/** Scores the hosts and racks that `broker` shares with the others in `group`. 0 is the best. */
export const overlap = (broker: Candidate, group: readonly Candidate[]): number => {
  let score = 0
  for (const { id, host, rack } of group) {
    if (id === broker.id) continue
    if (host === broker.host) score += HOST_OVERLAP
    if (rack !== null && rack === broker.rack) score += 1
  }
  return score
}

/** Scores all failure domains that the members of `group` share. */
export const totalOverlap = (group: readonly Candidate[]): number =>
  group.reduce((sum, member) => sum + overlap(member, group), 0)

/** A Fisher-Yates shuffle. The same seed gives the same order on every broker. */
const shuffle = <T>(items: readonly T[], seed: number): T[] => {
  const out = [...items]
  let state = seed + 1
  for (let i = out.length - 1; i > 0; i--) {
    state = (Math.imul(state, 1664525) + 1013904223) | 0
    const j = (state >>> 8) % (i + 1)
    const [a, b] = [out[i], out[j]]
    if (a === undefined || b === undefined) continue
    out[i] = b
    out[j] = a
  }
  return out
}

/**
 * Picks up to `size` brokers, each time the one that overlaps least with those already picked. Ties
 * go to the largest rack or host, so that the last groups are not left with only its brokers.
 */
const pickGroup = <T extends Candidate>(pool: readonly T[], size: number): T[] => {
  const sizes = new Map<string, number>()
  const sizeOf = ({ rack, host }: T): number => sizes.get(rack ?? host) ?? 0
  for (const broker of pool) sizes.set(broker.rack ?? broker.host, sizeOf(broker) + 1)
  const order = pool.toSorted((a, b) => sizeOf(b) - sizeOf(a))
  const group: T[] = []
  while (group.length < size) {
    const next = leastBy(order, (broker) =>
      group.includes(broker) ? Infinity : overlap(broker, group),
    )
    if (next === undefined) break
    group.push(next)
  }
  return group
}

/**
 * Returns sets for a broker that is in no group. Each is a group with one member replaced by that
 * broker: {1,2,3} gives {4,2,3}, {1,4,3} and {1,2,4}. Only those with the least overlap count.
 */
const substitutions = <T extends Candidate>(broker: T, groups: readonly T[][]): T[][] => {
  const sets = shuffle(groups, broker.id).flatMap((group) =>
    group.map((_, at) => group.with(at, broker)),
  )
  const least = Math.min(...sets.map(totalOverlap))
  return sets.filter((set) => totalOverlap(set) === least).slice(0, SUBSTITUTIONS_MAX)
}

/**
 * Divides shuffled brokers into disjoint groups, for as long as each is spread as well as the
 * first.
 *
 * Leftover brokers form a ring with the last group, and every `size` neighbours on it are a set.
 * {1,2,3} and a leftover 4 give {1,2,3}, {2,3,4}, {3,4,1} and {4,1,2}, so all four carry the same
 * load. If one of those sets is spread worse, the leftovers get `substitutions` instead.
 */
const splitIntoGroups = <T extends Candidate>(order: readonly T[], size: number): T[][] => {
  const overlapMax = totalOverlap(pickGroup(order, size))
  const isSpread = (group: readonly T[]): boolean => totalOverlap(group) <= overlapMax
  const groups: T[][] = []
  let pool = order
  while (pool.length >= size) {
    const group = pickGroup(pool, size)
    if (!isSpread(group)) break
    groups.push(group)
    pool = pool.filter((broker) => !group.includes(broker))
  }
  const ring = [...(groups.at(-1) ?? []), ...pool]
  const windows = ring.map((_, at) => [...ring, ...ring].slice(at, at + size))
  if (windows.every(isSpread)) return [...groups, ...windows]
  return [...groups, ...pool.flatMap((broker) => substitutions(broker, groups))]
}

/** The copysets of `size` brokers each. Empty when there are fewer brokers than that. */
export const copysets = <T extends Candidate>(
  brokers: readonly T[],
  size: number,
  scatterWidth: number,
): readonly (readonly T[])[] => {
  assert(size > 0, 'A copyset has at least one member')
  if (brokers.length < size) return []
  const sorted = brokers.toSorted((a, b) => a.id - b.id)
  const peers = Math.min(scatterWidth, brokers.length)
  // Each split gives a broker `size - 1` more peers.
  const permutations = size === 1 ? 1 : Math.ceil(peers / (size - 1))
  const sets = new Map<string, readonly T[]>()
  for (let seed = 0; seed < permutations; seed++) {
    for (const group of splitIntoGroups(shuffle(sorted, seed), size)) {
      group.sort((a, b) => a.id - b.id)
      sets.set(group.map(({ id }) => id).join(), group)
    }
  }
  return [...sets.values()]
}

/**
 * Estimates the probability that `failures` random brokers include a whole copyset (Cidon et al.,
 * 2013). `sizes` has one item per distinct copyset. The result is exact unless a copyset is smaller
 * than `failures`.
 */
export function lossProbability(
  sizes: readonly number[],
  { brokers, failures }: { readonly brokers: number; readonly failures: number },
): number {
  let smallerSurvive = 1
  let equalFail = 0
  for (const size of sizes.filter((one) => one <= failures)) {
    // The chance that all members of this copyset are among the failed brokers.
    let chance = 1
    for (let i = 0; i < size; i++) chance *= (failures - i) / (brokers - i)
    // Two sets of `failures` members cannot both fail, so their chances add up. Smaller sets count
    // as independent.
    if (size === failures) equalFail += chance
    else smallerSurvive *= 1 - chance
  }
  return Math.min(1, 1 - smallerSurvive * (1 - equalFail))
}
