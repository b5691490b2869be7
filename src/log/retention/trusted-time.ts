// A conservative clock for deleting records. The wall clock can be wrong: an hour ahead for an
// hour, or years ahead since boot. Deleting early is irreversible, whereas deleting late is not.
// Only elapsed monotonic time is reliable, so the rule is:
//
//   A record with retention R expires only if every wall clock reading of the last R, advanced by
//   the monotonic time since that reading, says that it has expired.
//
// A record appended while the clock was correct is then really older than R. A forward jump takes
// effect after it has lasted for R, and never if it is reverted. At startup, time resumes from the
// newest record on disk and the uptime since (uptime.ts), so downtime takes effect only after R.
//
// Trusted time also never passes the newest record's timestamp, advanced by monotonic time, because
// lagging producer timestamps suggest that the clock is ahead. Broker-assigned timestamps count
// only if there are no producer timestamps. As an exception, a broker that had no records treats
// records more than a day old as a backfill.
import { assert } from '../../base/assert.ts'

/** Timestamps further ahead of the wall clock than this are ignored as evidence of the time. */
export const FUTURE_MAX_MS = 3_600_000

/** On a previously empty broker, older records are a backfill and do not limit the clock. */
const BACKFILL_AGE_MS = 24 * 3_600_000

/** A smaller gain between two samples is a clock adjustment, not a jump. */
const STEP_MS = 1000

/** Maximum number of tracked jumps. Beyond it the oldest two merge at the later one's time. */
const JUMPS_MAX = 256

/** The newest timestamps of producers and of the broker, or -1. */
export interface RecordTimes {
  readonly newestMs: number
  readonly stampedMs: number
}

/** The times of a broker without records. */
export const NO_TIMES: RecordTimes = { newestMs: -1, stampedMs: -1 }

/** Whether one of the times is too far ahead of the wall clock to be evidence. */
export const isFuture = ({ newestMs, stampedMs }: RecordTimes, wallMs: number): boolean =>
  Math.max(newestMs, stampedMs) > wallMs + FUTURE_MAX_MS

/** One sample of the clocks and the newest record timestamps. */
export interface TimeSample {
  /** Milliseconds since 1970. */
  readonly wallMs: number
  /** Monotonic time in milliseconds. */
  readonly monotonicMs: number
  /** The newest producer-assigned timestamp, or -1 if there is none. */
  readonly newestMs: number
  /** The newest broker-assigned timestamp. */
  readonly stampedMs?: number
  /** Whether the first sample may have lacked a log, whose records are then no backfill. */
  readonly isPartial?: boolean
}

/** A clock offset (wall time minus monotonic time) that was trusted for a period. */
interface OffsetPeriod {
  offsetMs: number
  /** Monotonic time at which the period ended. */
  untilMs: number
}

/** Derives a time that is safe for deletion from clock samples. */
export class TrustedTime {
  /** Ascending in both fields. The last entry reflects the latest sample. */
  readonly #periods: OffsetPeriod[] = []
  #wallMs = 0
  #monotonicMs = 0
  /** The clock offset implied by the newest producer timestamp, or null if unknown. */
  #newestMs: number | null = null
  /** The clock offset implied by the newest broker timestamp, or null if unknown. */
  #stampedMs: number | null = null

  /** Records a sample. The interval between two samples uses the lower of their offsets. */
  observe(sample: TimeSample): void {
    const { wallMs, monotonicMs, newestMs, stampedMs = -1, isPartial = false } = sample
    assert(monotonicMs >= this.#monotonicMs, 'Monotonic time does not go back')
    const clockMs = wallMs - monotonicMs
    const isBackfill = this.#periods.length > 0 && wallMs - newestMs > BACKFILL_AGE_MS
    if (this.#newestMs !== null || isPartial || !isBackfill)
      this.#newestMs = raiseOffset(this.#newestMs, newestMs, sample)
    this.#stampedMs = raiseOffset(this.#stampedMs, stampedMs, sample)
    this.#recordOffset(Math.min(clockMs, this.#newestMs ?? this.#stampedMs ?? clockMs), monotonicMs)
    this.#wallMs = wallMs
    this.#monotonicMs = monotonicMs
  }

  #recordOffset(offsetMs: number, monotonicMs: number): void {
    const periods = this.#periods
    const before = periods.at(-1)
    if (before !== undefined) before.untilMs = monotonicMs
    while ((periods.at(-1)?.offsetMs ?? -Infinity) >= offsetMs) periods.pop()
    const last = periods.at(-1)
    if (last !== undefined && offsetMs - last.offsetMs < STEP_MS) last.untilMs = monotonicMs
    else periods.push({ offsetMs, untilMs: monotonicMs })
    const [first, second] = periods
    if (periods.length <= JUMPS_MAX || first === undefined || second === undefined) return
    second.offsetMs = first.offsetMs
    periods.shift()
  }

  /**
   * Returns the time, in ms since 1970, for expiring records with retention `retentionMs`. The
   * result is as of the latest sample and never exceeds that sample's wall time.
   */
  nowFor(retentionMs: number): number {
    const sinceMs = this.#monotonicMs - Math.max(retentionMs, 0)
    const period = this.#periods.find(({ untilMs }) => untilMs >= sinceMs)
    assert(period !== undefined, 'The clocks have been sampled')
    return this.#monotonicMs + period.offsetMs
  }

  /** The newest timestamps of all samples, advanced to `monotonicMs`. */
  advancedTo(monotonicMs: number): RecordTimes {
    const advance = (offsetMs: number | null): number =>
      offsetMs === null ? -1 : Math.floor(offsetMs + monotonicMs)
    return { newestMs: advance(this.#newestMs), stampedMs: advance(this.#stampedMs) }
  }

  /** How far the wall clock was ahead of the trusted time at the latest sample, in ms. */
  get lagMs(): number {
    const last = this.#periods.at(-1)
    return last === undefined ? 0 : this.#wallMs - this.#monotonicMs - last.offsetMs
  }
}

/** Raises the `known` clock offset to that implied by `recordMs`, capped at the wall clock. */
const raiseOffset = (
  known: number | null,
  recordMs: number,
  { wallMs, monotonicMs }: TimeSample,
): number | null =>
  recordMs < 0 ? known : Math.max(known ?? -Infinity, Math.min(recordMs, wallMs) - monotonicMs)
