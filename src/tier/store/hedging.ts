// Hedged reads (Dean and Barroso, "The Tail at Scale", 2013). If a read exceeds the p95 latency of
// recent reads of similar size, a second request is sent. The first success wins and the other
// request is aborted. A budget keeps hedging from doubling the load on a uniformly slow store.
// A put may be hedged too, if its key never gets other bytes.
import { asError, OperatingError } from '../../base/errors.ts'
import { assert } from '../../base/assert.ts'
import { KiB } from '../../base/units.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Counter } from '../../ports/telemetry.ts'

/** The hedging policy. */
export interface HedgeOptions {
  /** The hedge delay until enough latencies have been sampled. */
  readonly firstMs: number
  /** The minimum hedge delay. */
  readonly leastMs: number
  /** The maximum hedge delay. There is none by default. */
  readonly mostMs?: number
  /** Maximum share of reads that are hedged, in (0, 1]. */
  readonly shareMax: number
}

/** Hedging metrics. */
export interface HedgeCounts {
  /** Hedge requests sent. */
  readonly hedges: Counter
  /** Hedge requests whose response was used. */
  readonly hedgesWon: Counter
}

/** Starts a read. The signal is aborted when its result is no longer needed. */
export type Start<T> = (signal: AbortSignal) => Promise<T>

/** Maximum number of hedges that the budget can accumulate. */
const BURST = 10

/** Latency samples kept per size class, and the minimum needed for a percentile. */
const SAMPLES = 128
const SAMPLES_MIN = 16
/** The percentile is recomputed after this many samples. */
const REFRESH = 8

/** Tracks the p95 latency over a sliding window of reads. */
class RecentLatencies {
  readonly #samples = new Float64Array(SAMPLES)
  #count = 0
  #p95Ms = -1

  /** -1 until there are enough samples. */
  get p95Ms(): number {
    return this.#p95Ms
  }

  add(latencyMs: number): void {
    this.#samples[this.#count++ % SAMPLES] = latencyMs
    if (this.#count < SAMPLES_MIN || this.#count % REFRESH !== 0) return
    const sorted = this.#samples.subarray(0, Math.min(this.#count, SAMPLES)).toSorted()
    this.#p95Ms = sorted[Math.ceil(sorted.length * 0.95) - 1] ?? -1
  }
}

/** Hedges the reads of one store. */
export class Hedging {
  readonly #clock: Clock
  readonly #options: HedgeOptions
  readonly #counts: HedgeCounts
  /** Latencies by size class: unknown size, up to 64 KiB, then doubling. */
  readonly #recent: RecentLatencies[] = Array.from({ length: 10 }, () => new RecentLatencies())
  /** Hedges currently allowed. The total never exceeds 1 + `shareMax` × reads. */
  #budget = 1

  constructor(clock: Clock, options: HedgeOptions, counts: HedgeCounts) {
    assert(options.shareMax > 0, 'shareMax is positive')
    assert(options.shareMax <= 1, 'shareMax is at most 1')
    this.#clock = clock
    this.#options = options
    this.#counts = counts
  }

  /** Returns the hedge delay for a read of `size` bytes, where -1 means unknown. */
  delayMs(size: number): number {
    const p95Ms = this.#recentOf(size).p95Ms
    const { firstMs, leastMs, mostMs = Infinity } = this.#options
    return Math.min(Math.max(p95Ms < 0 ? firstMs : p95Ms, leastMs), mostMs)
  }

  /**
   * Calls `start`, and calls it again if the first call is slow. Rejects when all started calls
   * have failed. Rejects at once on abort, or on an error that would affect both calls.
   */
  run<T>(size: number, signal: AbortSignal, start: Start<T>): Promise<T> {
    this.#budget = Math.min(this.#budget + this.#options.shareMax, BURST)
    const recent = this.#recentOf(size)
    const startedMs = this.#clock.monotonicMs()
    const elapsedMs = (sinceMs: number): number => this.#clock.monotonicMs() - sinceMs

    return new Promise((resolve, reject) => {
      const running = new Map<number, AbortController>()
      let cancel: Cancel = () => {}
      let ended = false
      const end = (settle: () => void): void => {
        ended = true
        cancel()
        signal.removeEventListener('abort', onAbort)
        settle()
        const cancelled = new OperatingError('closed', 'Read cancelled: no longer needed')
        for (const controller of running.values()) controller.abort(cancelled)
      }
      const onAbort = (): void => {
        // Record a timeout as a lower bound on the latency.
        const reason = asError(signal.reason)
        const timedOut = reason instanceof OperatingError && reason.kind === 'retry'
        if (timedOut && running.has(0)) recent.add(elapsedMs(startedMs))
        end(() => reject(reason))
      }
      const launch = (index: number): void => {
        const controller = new AbortController()
        const launchedMs = this.#clock.monotonicMs()
        running.set(index, controller)
        start(controller.signal).then(
          (value) => {
            running.delete(index)
            if (ended) return
            // The aborted request's latency is unknown. The budget keeps such cases so rare that
            // the estimate drops to the p90 at worst.
            recent.add(elapsedMs(launchedMs))
            if (index === 1) this.#counts.hedgesWon.value++
            end(() => resolve(value))
          },
          (error: unknown) => {
            running.delete(index)
            if (ended || (running.size > 0 && isTransient(error))) return
            end(() => reject(asError(error)))
          },
        )
      }
      if (signal.aborted) {
        onAbort()
        return
      }
      signal.addEventListener('abort', onAbort)
      cancel = this.#clock.after(this.delayMs(size), () => {
        if (!running.has(0) || !this.#spend()) return
        this.#counts.hedges.value++
        launch(1)
      })
      launch(0)
    })
  }

  #spend(): boolean {
    if (this.#budget < 1) return false
    this.#budget--
    return true
  }

  #recentOf(size: number): RecentLatencies {
    const octave = Math.ceil(Math.log2(Math.max(size, 1) / (64 * KiB)))
    const index = size < 0 ? 0 : 1 + Math.min(Math.max(octave, 0), this.#recent.length - 2)
    const recent = this.#recent[index]
    assert(recent !== undefined, 'Every size has a class')
    return recent
  }
}

/** Whether the other request of a hedged read may still succeed after this error. */
const isTransient = (error: unknown): boolean =>
  error instanceof OperatingError && (error.kind === 'retry' || error.kind === 'corrupt')
