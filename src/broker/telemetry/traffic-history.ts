// Keeps this broker's traffic of the last hour. It samples the counters that /metrics exports, so
// the request paths do nothing for it. Samples end at multiples of STEP_MS in wall time, so that
// those of different brokers add up. They are in memory only.
import { syncLatency } from '../../log/store/group-commit.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { pathMetrics, requestLatency } from './path-metrics.ts'

/** The time between two samples. */
export const STEP_MS = 5_000
/** The number of samples that a broker keeps. */
export const SAMPLES_MAX = 720
const PRODUCE_API = 0

/** One step of one broker. */
export interface TrafficSample {
  readonly endMs: number
  /** Produced bytes, fetched bytes, produce requests and fetch requests, per second. */
  readonly rates: readonly number[]
  /** The observations in each of LATENCY_BUCKETS_S and above them. Empty if there were none. */
  readonly produces: readonly number[]
  readonly syncs: readonly number[]
}

/** The recent samples of one broker. */
export class TrafficHistory {
  readonly #clock: Clock
  readonly #telemetry: Telemetry
  readonly #samples: TrafficSample[] = []
  #cancel: Cancel = () => undefined

  constructor({ clock, telemetry }: { readonly clock: Clock; readonly telemetry: Telemetry }) {
    this.#clock = clock
    this.#telemetry = telemetry
  }

  /** Begins to sample. The HTTP server calls it, because no other part reads the history. */
  record(): void {
    const clock = this.#clock
    const startMs = clock.monotonicMs()
    const before = this.#totals()
    // A timer may fire early. The margin keeps it from ending the same step twice.
    const nowMs = clock.wallMs()
    const endMs = Math.ceil((nowMs + STEP_MS / 10) / STEP_MS) * STEP_MS
    this.#cancel = clock.after(endMs - nowMs, () => {
      const seconds = Math.max(clock.monotonicMs() - startMs, 1) / 1000
      const [counts = [], produces = [], syncs = []] = this.#totals().map((values, row) =>
        values.map((value, at) => value - (before[row]?.[at] ?? 0)),
      )
      // The wall clock may have been set back.
      while ((this.#samples.at(-1)?.endMs ?? 0) >= endMs) this.#samples.pop()
      if (this.#samples.length >= SAMPLES_MAX) this.#samples.shift()
      this.#samples.push({
        endMs,
        rates: counts.map((count) => Math.round((10 * count) / seconds) / 10),
        produces: produces.some(Boolean) ? produces : [],
        syncs: syncs.some(Boolean) ? syncs : [],
      })
      this.record()
    })
  }

  /** Returns the samples that end after a wall time, oldest first. */
  since(wallMs: number): TrafficSample[] {
    return this.#samples.filter(({ endMs }) => endMs > wallMs)
  }

  close(): void {
    this.#cancel()
  }

  #totals(): number[][] {
    const telemetry = this.#telemetry
    const produced = pathMetrics(telemetry, 'produce')
    const fetched = pathMetrics(telemetry, 'fetch')
    return [
      [produced.bytes, fetched.bytes, produced.requests, fetched.requests].map(
        ({ value }) => value,
      ),
      Array.from(requestLatency(telemetry, PRODUCE_API).counts ?? []),
      Array.from(syncLatency(telemetry).counts ?? []),
    ]
  }
}
