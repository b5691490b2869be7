// Coverage counters of the chaos simulation. The tests and the lane require every kind of event to
// occur at least once.

/** Event counts across runs. */
export interface ChaosCounts {
  events: number
  batches: number
  reads: number
  coldReads: number
  lookups: number
  failedReads: number
  drops: number
  expired: number
  deletions: number
  restarts: number
  powerCuts: number
  deposed: number
  restores: number
  pauses: number
  fences: number
  corrupted: number
  heads: number
  pages: number
  merges: number
  /** Deleted objects. Garbage was once referenced by a head, and orphans never were. */
  garbage: number
  orphans: number
  /** Faults of the store, by name. */
  faults: Record<string, number>
}

/** All counts at zero. */
export const noChaosCounts = (): ChaosCounts => ({
  events: 0,
  batches: 0,
  reads: 0,
  coldReads: 0,
  lookups: 0,
  failedReads: 0,
  drops: 0,
  expired: 0,
  deletions: 0,
  restarts: 0,
  powerCuts: 0,
  deposed: 0,
  restores: 0,
  pauses: 0,
  fences: 0,
  corrupted: 0,
  heads: 0,
  pages: 0,
  merges: 0,
  garbage: 0,
  orphans: 0,
  faults: {},
})

/** Adds `from` to `to`. */
export function addCounts(to: ChaosCounts, from: ChaosCounts): void {
  const { faults, ...rest } = from
  for (const name of Object.keys(rest) as (keyof typeof rest)[]) to[name] += rest[name]
  for (const [name, count] of Object.entries(faults)) {
    to.faults[name] = (to.faults[name] ?? 0) + count
  }
}

/** The names of events that never occurred. */
export function idle({ faults, ...rest }: ChaosCounts): string[] {
  const all = [...Object.entries(rest), ...Object.entries(faults)]
  return all.filter(([, count]) => count === 0).map(([name]) => name)
}
