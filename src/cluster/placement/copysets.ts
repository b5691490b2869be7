// Replica placement with copysets (Cidon et al., 2013). A simultaneous failure loses data only if
// it includes a whole replica set. Using a few fixed sets instead of random ones makes that less
// likely. The scatter width sets how many peers share the work of rebuilding a broker.
//
// Each set spreads over hosts and racks as far as they allow. The result depends only on the set of
// brokers, not on their order.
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

/** A broker that stands in for this many others carries at least 90% of the average load. */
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

/** Scores the failure domains that `broker` shares with the other members of `group`. */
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

/** Picks up to `size` brokers. The largest failure domains go first, so that few are left over. */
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

/** The best spread sets in which `broker` stands in for one member of a group. */
const substitutions = <T extends Candidate>(broker: T, groups: readonly T[][]): T[][] => {
  const sets = shuffle(groups, broker.id).flatMap((group) =>
    group.map((_, at) => group.with(at, broker)),
  )
  const least = Math.min(...sets.map(totalOverlap))
  return sets.filter((set) => totalOverlap(set) === least).slice(0, SUBSTITUTIONS_MAX)
}

/**
 * Splits one permutation into disjoint groups. Leftover brokers form a ring with the last group,
 * which balances exactly. If the ring would share more failure domains, they act as substitutes.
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
    let chance = 1
    for (let i = 0; i < size; i++) chance *= (failures - i) / (brokers - i)
    if (size === failures) equalFail += chance
    else smallerSurvive *= 1 - chance
  }
  return Math.min(1, 1 - smallerSurvive * (1 - equalFail))
}
