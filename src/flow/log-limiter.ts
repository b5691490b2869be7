// Limits how often a line is logged. Clients retry in loops and strangers can connect at any rate,
// so each distinct line is admitted once in a window, and a window has a bounded number of lines.
// A window begins with the first line after the previous window's end. It needs no timer.
//
// A lasting failure is a state with a beginning and an end. failure-log.ts logs those two instead.

/** The limits of a LogLimiter. */
export interface LogLimits {
  /** The default is a minute. */
  readonly windowMs?: number
  /** The most lines in a window. The default is 1. It also bounds the memory. */
  readonly linesMax?: number
  /** The most lines of one sender in a window, so that it cannot hide the others. */
  readonly senderLinesMax?: number
}

/** Decides which lines are logged. */
export class LogLimiter {
  readonly #limits: LogLimits
  /** The keys of this window's lines, by sender. */
  readonly #keys = new Map<string, Set<string>>()
  #lines = 0
  #endMs = -Infinity

  constructor(limits: LogLimits = {}) {
    this.#limits = limits
  }

  /** Whether to log a line at the monotonic time `nowMs`. Lines with equal keys are repeats. */
  admits(nowMs: number, key = '', sender = ''): boolean {
    const { windowMs = 60_000, linesMax = 1, senderLinesMax = linesMax } = this.#limits
    if (nowMs >= this.#endMs) {
      this.#endMs = nowMs + windowMs
      this.#keys.clear()
      this.#lines = 0
    }
    if (this.#lines >= linesMax) return false
    const keys = this.#keys.get(sender) ?? new Set<string>()
    if (keys.has(key) || keys.size >= senderLinesMax) return false
    this.#keys.set(sender, keys.add(key))
    this.#lines++
    return true
  }
}
