// Decides which packs may be deleted. No clock takes part, so no pause can cost a record.
//
// The metadata holds a number, the era, which only rises. A pack carries the era in which its
// upload began. Two rules make the packs below some era, the floor, garbage:
//
// 1. A leader refuses a placeholder that is more than one era older than its metadata.
// 2. The leader of every partition reports the oldest era that it has not archived, or would
// accept.
//
// A report counts only from the leader epoch in the collector's metadata, or a later one. Each
// further leader then has at least that metadata, and no placeholder that the reporter lacked.
// proof.ts has the rule for eras that another history may have used.

/** The oldest era that a leader accepts in era `current`. An upload thus has a whole era's time. */
export const oldestAccepted = (current: number): number => current - 1

/** The facts from which a leader reports. */
export interface Holding {
  /** The era in its metadata. */
  readonly era: number
  /** Exclusive end of the offsets that are archived or deleted. */
  readonly doneEnd: number
  /** Its whole log, also above the high watermark. */
  readonly segments: readonly {
    readonly end: number
    readonly packed: { readonly oldestEra: number } | undefined
  }[]
}

/** The oldest era whose packs a partition may still need. */
export const oldestNeeded = ({ era, doneEnd, segments }: Holding): number =>
  segments.reduce(
    (oldest, { end, packed }) =>
      end > doneEnd ? Math.min(oldest, packed?.oldestEra ?? oldest) : oldest,
    oldestAccepted(era),
  )

/** A leader's report on one partition. */
export interface Need {
  readonly leaderEpoch: number
  readonly oldestEra: number
}

/** The packs below `era` are garbage. `holder` is the partition that keeps it from rising. */
export interface Floor<P> {
  readonly era: number
  readonly holder: P | null
}

/** `era` and `partitions` must come from one image, which is older than the reports. */
export function floorOf<P extends { readonly leaderEpoch: number }>(
  era: number,
  partitions: Iterable<P>,
  needOf: (partition: P) => Need | undefined,
): Floor<P> {
  let floor: Floor<P> = { era: oldestAccepted(era), holder: null }
  for (const holder of partitions) {
    const need = needOf(holder)
    const isCurrent = need !== undefined && need.leaderEpoch >= holder.leaderEpoch
    const oldest = isCurrent ? need.oldestEra : 0
    if (oldest < floor.era) floor = { era: oldest, holder }
  }
  return floor
}
