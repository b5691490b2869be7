// Chooses brokers for replicas. A Placer starts from the load in one image and counts its own
// choices, so a series of placements stays balanced. It uses fenced and draining brokers only for
// new partitions, and only if there are too few others.
import type { BrokerImage, ClusterImage } from '../image.ts'
import { copysets, leastBy, overlap } from './copysets.ts'

/** A broker with its number of wanted replicas and preferred leaderships. */
interface LoadedBroker extends BrokerImage {
  replicas: number
  leaders: number
}

type Copyset = readonly LoadedBroker[]

/** Whether a broker may receive replicas and leaderships. */
export const isEligible = (broker: BrokerImage | undefined): boolean =>
  broker !== undefined && !broker.fenced && !broker.draining

const keyOf = (ids: readonly number[]): string => ids.toSorted((a, b) => a - b).join()

/**
 * Returns a test of whether an eligible broker could take one of `replicas`, so that they share
 * fewer hosts or racks. It remembers its results.
 */
export function spreadCheck(image: ClusterImage): (replicas: readonly number[]) => boolean {
  const eligible = image.brokers().filter(isEligible)
  const known = new Map<string, boolean>()
  const canSpread = (replicas: readonly number[]): boolean => {
    const members = replicas.flatMap((id) => image.broker(id) ?? [])
    const others = eligible.filter(({ id }) => !replicas.includes(id))
    return members.some((member) => {
      const kept = members.filter((other) => other !== member)
      const shared = overlap(member, kept)
      return shared > 0 && others.some((other) => overlap(other, kept) < shared)
    })
  }
  return (replicas) => {
    if (replicas.length === 1) return false
    const key = replicas.join()
    const result = known.get(key) ?? canSpread(replicas)
    known.set(key, result)
    return result
  }
}

/** Places replicas on the brokers of one image. */
export class Placer {
  readonly image: ClusterImage
  readonly #scatterWidth: number
  readonly #brokers = new Map<number, LoadedBroker>()
  readonly #eligible: readonly LoadedBroker[]
  /** The copysets by size, then by member. */
  readonly #copysets = new Map<number, Map<number, Copyset[]>>()
  /** The brokers that best extend a set of replicas, by that set. */
  readonly #candidates = new Map<string, readonly LoadedBroker[]>()
  /** The brokers that `spare` has chosen for a set of replicas, by that set. */
  readonly #spares = new Map<string, Set<LoadedBroker>>()

  /** `targets` narrows down the eligible brokers that may receive replicas. */
  constructor(image: ClusterImage, scatterWidth: number, targets?: ReadonlySet<number>) {
    this.image = image
    this.#scatterWidth = scatterWidth
    for (const broker of image.brokers()) {
      this.#brokers.set(broker.id, { replicas: 0, leaders: 0, ...broker })
    }
    this.#eligible = [...this.#brokers.values()].filter(
      (broker) => isEligible(broker) && (targets?.has(broker.id) ?? true),
    )
    image.forEachPartition(({ replicas }) => this.#count(replicas, 1))
  }

  /** The number of wanted replicas on a broker. */
  replicasOn(id: number): number {
    return this.#brokers.get(id)?.replicas ?? 0
  }

  /** The number of partitions whose preferred leader is this broker. */
  leadersOn(id: number): number {
    return this.#brokers.get(id)?.leaders ?? 0
  }

  /** Scores the failure domains that a broker shares with the other members of `replicas`. */
  overlapOf(id: number, replicas: readonly number[]): number {
    const broker = this.#brokers.get(id)
    const others = replicas.flatMap((other) => this.#brokers.get(other) ?? [])
    return broker === undefined ? 0 : overlap(broker, others)
  }

  /** Counts a change of one partition's replicas. */
  move(from: readonly number[], to: readonly number[]): void {
    this.#count(from, -1)
    this.#count(to, 1)
  }

  /**
   * Returns the replicas of a topic's new partitions, or null if there are too few brokers or none
   * is live. The brokers take turns as preferred leader, each with its least loaded copyset.
   */
  place({ count, size }: { readonly count: number; readonly size: number }): number[][] | null {
    const all = [...this.#brokers.values()]
    const leaders = this.#eligible.length > 0 ? this.#eligible : all.filter(({ fenced }) => !fenced)
    if (all.length < size || leaders.length === 0) return null
    const turns = leaders.toSorted((a, b) => a.leaders - b.leaders || a.replicas - b.replicas)
    const placed: number[][] = []
    while (placed.length < count) {
      for (const { id } of turns.slice(0, count - placed.length)) {
        const replicas = this.#replicasLedBy(id, size)
        this.#count(replicas, 1)
        placed.push(replicas)
      }
    }
    return placed
  }

  /**
   * The least loaded of the `candidates`. It chooses at most the scatter width of different brokers
   * for equal `kept`, so replacing a broker adds few copysets.
   */
  spare(kept: readonly number[]): number | undefined {
    const key = keyOf(kept)
    const chosen = this.#spares.get(key) ?? new Set()
    const isFull = kept.length > 0 && chosen.size >= this.#scatterWidth
    const best = leastBy(isFull ? [...chosen] : this.candidates(kept), ({ replicas }) => replicas)
    if (best !== undefined) this.#spares.set(key, chosen.add(best))
    return best?.id
  }

  /** The eligible brokers that share the fewest failure domains with `kept`. */
  candidates(kept: readonly number[]): readonly LoadedBroker[] {
    const key = keyOf(kept)
    const cached = this.#candidates.get(key)
    if (cached !== undefined) return cached
    const members = kept.flatMap((id) => this.#brokers.get(id) ?? [])
    const others = this.#eligible.filter(({ id }) => !kept.includes(id))
    const least = Math.min(...others.map((broker) => overlap(broker, members)))
    const candidates = others.filter((broker) => overlap(broker, members) === least)
    this.#candidates.set(key, candidates)
    return candidates
  }

  #replicasLedBy(leader: number, size: number): number[] {
    const weight = (set: Copyset): number => set.reduce((sum, { replicas }) => sum + replicas, 0)
    const sets = this.#copysetsOf(size).get(leader) ?? []
    const intact = sets.filter((set) => set.every(isEligible))
    const usable = intact.length > 0 ? intact : sets
    // Ties rotate. Otherwise an even load would only ever use the first permutation.
    const first = this.leadersOn(leader) % usable.length
    const set = leastBy([...usable.slice(first), ...usable.slice(0, first)], weight) ?? []
    const followers = set.filter(({ id }) => id !== leader)
    const replicas = [leader, ...followers.filter(isEligible).map(({ id }) => id)]
    for (const broker of followers) {
      if (!isEligible(broker)) replicas.push(this.spare(replicas) ?? broker.id)
    }
    return replicas
  }

  /** The sets include fenced brokers, so that an outage does not change them. */
  #copysetsOf(size: number): Map<number, Copyset[]> {
    const cached = this.#copysets.get(size)
    if (cached !== undefined) return cached
    const byMember = new Map<number, Copyset[]>()
    for (const set of copysets([...this.#brokers.values()], size, this.#scatterWidth)) {
      for (const { id } of set) byMember.set(id, [...(byMember.get(id) ?? []), set])
    }
    this.#copysets.set(size, byMember)
    return byMember
  }

  #count(replicas: readonly number[], change: number): void {
    for (const id of replicas) {
      const broker = this.#brokers.get(id)
      if (broker === undefined) continue
      broker.replicas += change
      if (id === replicas[0]) broker.leaders += change
    }
  }
}
