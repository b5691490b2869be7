// The lag of a group over time. Brokers keep no history, so a view adds a sample with each poll.

/** The oldest samples are dropped. */
const SAMPLES_MAX = 1800
/** A longer pause between two samples, as of a hidden tab, is drawn as a gap. */
const GAP_MS = 30_000
/** A trend compares the newest sample with the oldest of this span, and needs a minimum span. */
const TREND_MS = 60_000
const TREND_MS_MIN = 4000

/** Samples in the order of their times. A null lag is unknown. */
export interface History {
  readonly timesMs: readonly number[]
  readonly lags: readonly (number | null)[]
}

/** A history without samples. */
export const NO_HISTORY: History = { timesMs: [], lags: [] }

/** Returns the history with one more sample. It starts again if the clock has gone back. */
export function withSample(history: History, timeMs: number, lag: number | null): History {
  const lastMs = history.timesMs.at(-1) ?? timeMs
  const { timesMs, lags } = timeMs < lastMs ? NO_HISTORY : history
  const hasGap = timeMs - lastMs > GAP_MS
  return {
    timesMs: [...timesMs, ...(hasGap ? [lastMs + 1] : []), timeMs].slice(-SAMPLES_MAX),
    lags: [...lags, ...(hasGap ? [null] : []), lag].slice(-SAMPLES_MAX),
  }
}

/** Returns the recent change of the lag per second, or null if there are too few samples. */
export function trendOf({ timesMs, lags }: History): number | null {
  const nowMs = timesMs.at(-1) ?? 0
  const recent = timesMs.findIndex((timeMs) => timeMs >= nowMs - TREND_MS)
  const from = Math.max(recent, lags.lastIndexOf(null) + 1)
  const spanMs = nowMs - (timesMs[from] ?? nowMs)
  if (spanMs < TREND_MS_MIN) return null
  return (((lags.at(-1) ?? 0) - (lags[from] ?? 0)) * 1000) / spanMs
}
