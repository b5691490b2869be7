// Decides which replicas are wrong where their records differ. A record needs the votes of more
// than half of all members, including the silent ones. Compaction explains a missing record, but
// never a different one. This module performs no I/O.
import type { Digest } from './digest.ts'

/** The detailed digest of one replica. */
export interface Ballot extends Pick<Digest, 'mayBeCompacted' | 'offsets' | 'fingerprints'> {
  readonly id: number
}

/** The outcome for one range. */
export interface Verdict {
  /** The offsets at which the majority disagrees with a replica, by its id. */
  readonly outvoted: ReadonlyMap<number, readonly number[]>
  /** The first offset at which replicas differ without a majority, or null. */
  readonly undecidedAt: number | null
}

/** Compares the offsets `[from, to)`. `members` is the size of the copyset. */
export function judge(
  ballots: readonly Ballot[],
  { from, to, members }: { readonly from: number; readonly to: number; readonly members: number },
): Verdict {
  const known = new Set(ballots.flatMap(({ offsets }) => offsets).filter((at) => at < to))
  // A replica may have copied its holes from any other, even one that has left. A hole that all
  // have is the trace of that.
  const mayLack =
    ballots.length < members ||
    known.size < to - from ||
    ballots.some(({ mayBeCompacted }) => mayBeCompacted)
  const records = ballots.map(
    ({ offsets, fingerprints }) => new Map(offsets.map((at, i) => [at, fingerprints[i]])),
  )
  const outvoted = new Map<number, number[]>()
  let undecidedAt: number | null = null
  for (const at of known) {
    const votes = ballots
      .map(({ id }, i) => ({ id, record: records[i]?.get(at) }))
      .filter(({ record }) => record !== undefined || !mayLack)
    if (votes.every(({ record }) => record === votes[0]?.record)) continue
    const winner = votes.find(
      (one) => votes.filter(({ record }) => record === one.record).length > members / 2,
    )
    // The only copy of a record is never discarded in favour of holes.
    if (winner?.record === undefined) undecidedAt = Math.min(undecidedAt ?? at, at)
    else {
      for (const { id, record } of votes) {
        if (record === winner.record) continue
        const offsets = outvoted.get(id) ?? []
        outvoted.set(id, offsets)
        offsets.push(at)
      }
    }
  }
  return { outvoted, undecidedAt }
}
