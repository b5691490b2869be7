// A hung broker keeps its connections open, so a request to it just waits. A timeout cannot tell
// that from a long poll or a slow object store. After a quiet period the monitor therefore sends a
// health check, which a broker answers without I/O.
//
// For example, a read has had no response for 300 ms. If the broker answers the check, the read
// keeps waiting, and the next check follows after 600 ms. If the broker misses several checks in a
// row, it is stopped or isolated, and the read is given up.
//
//   healthy ──consecutive missed health checks──▶ unresponsive ──any response──▶ healthy
//
// All waiting requests share one check. They share its result through timestamps and never through
// a promise, because a Worker cancels I/O when the request that started it ends.
import type { Cancel, Clock } from '../../src/ports/clock.ts'

/** Quiet period before the first health check. It doubles after each successful check. */
const QUIET_MS = 300
/** The longest quiet period. It keeps a minute's checks within a Worker's subrequest limit. */
const QUIET_MS_MAX = 4_000
/** Timeout of a health check. */
const CHECK_MS = 1_000
/** How long an unresponsive broker receives no requests. */
const BACKOFF_MS = 2_000
/** A long poll extends the quiet period by at most this much. */
const WAIT_MS_MAX = 2_000

/** The result of a health check. */
type CheckResult = 'response' | 'timeout' | 'failure'

/** Tracks whether one broker is responsive. */
export class HealthMonitor {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'after' | 'turn'>
  readonly #check: (signal: AbortSignal) => Promise<unknown>
  readonly #missesMax: () => number
  /** Consecutive health checks that timed out. */
  #misses = 0
  #lastResponseMs = -Infinity
  /** When a health check last timed out. */
  #lastMissMs = -Infinity
  #backoffUntilMs = -Infinity
  /** Deadline of the health check in flight. Other watchers wait until then. */
  #checkDeadlineMs = -Infinity

  /**
   * `check` sends a health check. It resolves on any response and rejects on a network error. The
   * broker is unresponsive after `missesMax` consecutive timeouts.
   */
  constructor(
    clock: Pick<Clock, 'monotonicMs' | 'after' | 'turn'>,
    check: (signal: AbortSignal) => Promise<unknown>,
    missesMax: () => number,
  ) {
    this.#clock = clock
    this.#check = check
    this.#missesMax = missesMax
  }

  /** Whether the broker has missed `missesMax` health checks since its last response. */
  get isUnresponsive(): boolean {
    return this.#misses > 0 && this.#misses >= this.#missesMax()
  }

  /** Returns whether an unresponsive broker has recovered. Probes once per backoff period. */
  async hasRecovered(): Promise<boolean> {
    const nowMs = this.#clock.monotonicMs()
    // After an idle time the misses say nothing, so all requests wait for a probe.
    const isRecent = nowMs < this.#lastMissMs + 2 * BACKOFF_MS
    if (isRecent && nowMs < this.#backoffUntilMs) return false
    this.#backoffUntilMs = nowMs + BACKOFF_MS
    const result = await this.#runCheck(new AbortController().signal)
    // A refused connection fails fast, so it needs no backoff.
    if (result === 'failure') this.#misses = 0
    return !this.isUnresponsive
  }

  /** Records a response from the broker. */
  recordResponse(): void {
    this.#lastResponseMs = this.#clock.monotonicMs()
    this.#misses = 0
  }

  /**
   * Monitors a request that was just sent. Calls `onHang` after `missesMax + extraMisses` missed
   * health checks. `waitMs` is the request's long-poll time. Returns a function that stops
   * monitoring.
   */
  watch(extraMisses: number, waitMs: number, onHang: () => void): Cancel {
    const ended = new AbortController()
    let cancel: Cancel = () => undefined
    let quietMs = QUIET_MS + Math.min(waitMs, WAIT_MS_MAX)
    // The start of the broker's silence, and the time of the last miss that `misses` includes.
    let sinceMs = this.#clock.monotonicMs()
    let countedMs = sinceMs
    let misses = 0
    const schedule = (atMs: number): void => {
      cancel = this.#clock.after(Math.max(atMs - this.#clock.monotonicMs(), 1), poll)
    }
    // Takes in the responses and misses that any request has seen. Then gives up, waits or checks.
    const poll = (): void => {
      if (this.#lastResponseMs > sinceMs) {
        sinceMs = this.#lastResponseMs
        misses = 0
      }
      if (this.#lastMissMs > countedMs) {
        countedMs = this.#lastMissMs
        misses++
      }
      const nowMs = this.#clock.monotonicMs()
      const dueMs = misses === 0 ? sinceMs + quietMs : nowMs
      if (misses >= this.#missesMax() + extraMisses) onHang()
      else if (nowMs < dueMs) schedule(dueMs)
      else if (nowMs < this.#checkDeadlineMs) schedule(this.#checkDeadlineMs)
      else void this.#runCheck(ended.signal).then(onResult)
    }
    const onResult = (result: CheckResult): void => {
      if (ended.signal.aborted) return
      if (result === 'response') quietMs = Math.min(2 * quietMs, QUIET_MS_MAX)
      // A broker that refuses new connections may still finish the requests that it accepted.
      if (result === 'failure') schedule(this.#clock.monotonicMs() + CHECK_MS)
      else poll()
    }
    schedule(sinceMs + quietMs)
    return () => {
      ended.abort()
      cancel()
    }
  }

  /** Runs one health check and records its result for all watchers. */
  async #runCheck(ended: AbortSignal): Promise<CheckResult> {
    this.#checkDeadlineMs = this.#clock.monotonicMs() + CHECK_MS
    const result = await this.#checkWithTimeout(ended)
    this.#checkDeadlineMs = -Infinity
    if (result === 'response') this.recordResponse()
    if (result !== 'timeout') return result
    this.#misses++
    this.#lastMissMs = this.#clock.monotonicMs()
    this.#backoffUntilMs = this.#lastMissMs + BACKOFF_MS
    return result
  }

  #checkWithTimeout(ended: AbortSignal): Promise<CheckResult> {
    const { promise, resolve } = Promise.withResolvers<CheckResult>()
    const controller = new AbortController()
    const end = (result: CheckResult): void => {
      cancel()
      ended.removeEventListener('abort', fail)
      resolve(result)
      controller.abort()
    }
    const fail = (): void => end('failure')
    // Wait one more turn. If this process stalled, the response may already be waiting.
    const cancel = this.#clock.after(CHECK_MS, () => this.#clock.turn(() => end('timeout')))
    ended.addEventListener('abort', fail, { once: true })
    this.#check(controller.signal).then(() => end('response'), fail)
    return promise
  }
}
