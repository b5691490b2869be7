// Decides where a partition ends when its archive returns to an earlier state: before the first
// commit after an offset, or at a time. All functions are pure. shorten.ts applies them.

/** A batch, as the choice of a partition's end sees it. */
export interface BatchFacts {
  readonly base: number
  readonly isCommit: boolean
  /** Its largest timestamp, or -1 if it has none. */
  readonly timestampMs: number
}

/** The time to return to, with the ends of one partition at the moments before and after it. */
export interface TimeBound {
  readonly atMs: number
  readonly before: { readonly atMs: number; readonly end: number }
  /** Without a later moment, this is the time of the restore and Infinity. */
  readonly after: { readonly atMs: number; readonly end: number }
}

/** The ranges in which a partition's end is searched. */
export interface EndRule {
  /** The partition's end at the cut, or Infinity if commit markers do not matter. */
  readonly cutEnd: number
  readonly time: TimeBound | null
}

/** A batch's timestamp may be this far from its append and still tell the time. */
const LINGER_MS = 1000

/** The first offset at which `verdictOf` can be other than `kept`. */
export const searchStart = ({ cutEnd, time }: EndRule): number =>
  Math.min(cutEnd, time?.before.end ?? Infinity)

/**
 * Judges a batch. A partition ends before its first batch that is `out`, and before the `untimed`
 * ones that directly precede it. Between two moments only timestamps tell the time. A producer may
 * set any, so one from outside that interval tells nothing, and later batches decide.
 */
export function verdictOf(
  { cutEnd, time }: EndRule,
  batch: BatchFacts,
): 'kept' | 'out' | 'untimed' {
  const { base, timestampMs } = batch
  if (batch.isCommit && base >= cutEnd) return 'out'
  if (time === null || base < time.before.end) return 'kept'
  if (base >= time.after.end) return 'out'
  if (timestampMs < time.before.atMs - LINGER_MS) return 'untimed'
  if (timestampMs <= time.atMs) return 'kept'
  return timestampMs > time.after.atMs + LINGER_MS ? 'untimed' : 'out'
}
