// Decides whether a log commits through the journal or straight to its segment. Performs no I/O.
//
// The journal shares one sync among all partitions, but the device then writes each byte twice. A
// commit to the segment needs a write and a sync of its own, which pays off if it is large. A
// change of the route costs three syncs, so it follows an average, and has two thresholds.

/** An average covers this many commits, or fewer if they have enough bytes to decide. */
const COMMITS = 16
/** A log returns to the journal when its commits fall below this share of the threshold. */
const RETURN_SHARE = 1 / 4

/** The route of one log's commits. */
export class CommitRoute {
  #commits = 0
  #bytes = 0

  /** Counts a commit. Returns the route that the recent ones call for, or null for no change. */
  observe(bytes: number, largeBytes: number): 'journal' | 'segment' | null {
    this.#bytes += bytes
    const isLarge = this.#bytes >= COMMITS * largeBytes
    if (++this.#commits < COMMITS && !isLarge) return null
    const isSmall = this.#bytes < COMMITS * largeBytes * RETURN_SHARE
    this.#commits = this.#bytes = 0
    return isLarge ? 'segment' : isSmall ? 'journal' : null
  }
}
