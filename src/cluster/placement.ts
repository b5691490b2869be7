// Replica placement with copysets (Cidon et al., 2013). A simultaneous failure loses data only if
// it includes a whole replica set. Using a few fixed sets instead of random ones makes that less
// likely. The scatter width sets how many peers share the work of rebuilding a broker.
//
// Each set spreads over racks first, then over hosts. The result depends only on the set of
// brokers, not on their order.
import { assert } from '../base/assert.ts'

/** A broker and its failure domains. */
export interface Candidate {
  readonly id: number
  readonly rack: string | null
  /** Brokers with the same label fail together. */
  readonly host: string
}

/** A broker's current number of replicas and leaderships. */
export interface Load {
  readonly replicas: number
  readonly leaders: number
}

/** Default number of peers that a broker shares data with. */
export const SCATTER_WIDTH = 4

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

/** Removes the next member for `group` from `pool`. Prefers a new rack, then a new host. */
const takeMember = (pool: Candidate[], group: readonly Candidate[]): Candidate | undefined => {
  const racks = new Set(group.map((member) => member.rack))
  const hosts = new Set(group.map((member) => member.host))
  let at = pool.findIndex(
    ({ rack, host }) => !hosts.has(host) && (rack === null || !racks.has(rack)),
  )
  if (at < 0) at = pool.findIndex(({ host }) => !hosts.has(host))
  return pool.splice(Math.max(at, 0), 1)[0]
}

const splitIntoGroups = (order: readonly Candidate[], size: number): number[][] => {
  const pool = [...order]
  const groups: number[][] = []
  while (pool.length > 0) {
    const group: Candidate[] = []
    // Fill the last group with brokers that are already in another group.
    const spare = order.filter((candidate) => !pool.includes(candidate))
    while (group.length < size) {
      const next = takeMember(pool.length > 0 ? pool : spare, group)
      if (next === undefined) break
      group.push(next)
    }
    groups.push(group.map(({ id }) => id))
  }
  return groups
}

/** The copysets of `size` brokers each. Empty when there are fewer brokers than that. */
export const copysets = (
  brokers: readonly Candidate[],
  size: number,
  scatterWidth: number = SCATTER_WIDTH,
): readonly (readonly number[])[] => {
  assert(size > 0, 'A copyset has at least one member')
  if (brokers.length < size) return []
  const sorted = [...brokers].sort((a, b) => a.id - b.id)
  const permutations = size === 1 ? 1 : Math.max(1, Math.ceil(scatterWidth / (size - 1)))
  const sets = new Map<string, readonly number[]>()
  for (let seed = 0; seed < permutations; seed++) {
    for (const group of splitIntoGroups(shuffle(sorted, seed), size)) {
      group.sort((a, b) => a - b)
      sets.set(group.join(','), group)
    }
  }
  return [...sets.values()]
}

/**
 * Returns replica lists for `count` new partitions, or null if there are too few brokers. Each
 * partition goes to the least loaded copyset. The member with the fewest leaderships comes first,
 * as the preferred leader.
 */
export const placePartitions = (options: {
  readonly brokers: readonly Candidate[]
  readonly count: number
  readonly replicas: number
  readonly load: (brokerId: number) => Load
}): readonly (readonly number[])[] | null => {
  const { brokers, count, replicas, load } = options
  const sets = copysets(brokers, replicas)
  if (sets.length === 0) return null
  const loads = new Map(brokers.map(({ id }) => [id, { ...load(id) }]))
  const replicasOn = (id: number): number => loads.get(id)?.replicas ?? 0
  const leadersOn = (id: number): number => loads.get(id)?.leaders ?? 0
  const placed: number[][] = []
  for (let i = 0; i < count; i++) {
    let best: readonly number[] = []
    let least = Infinity
    for (const set of sets) {
      const weight = set.reduce((sum, id) => sum + replicasOn(id), 0)
      if (weight < least) [best, least] = [set, weight]
    }
    const order = [...best].sort((a, b) => leadersOn(a) - leadersOn(b) || a - b)
    for (const [at, id] of order.entries()) {
      loads.set(id, { replicas: replicasOn(id) + 1, leaders: leadersOn(id) + (at === 0 ? 1 : 0) })
    }
    placed.push(order)
  }
  return placed
}
