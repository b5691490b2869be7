// The Telemetry port provides metrics and structured logging. Components register a metric once and
// keep the returned object, so hot paths update it without a lookup. Metric names follow Prometheus
// conventions: base units, and a `_total` suffix for counters.
//
// Implemented by platform/telemetry.ts. Contract: test/contract/telemetry.ts.

/** A monotonically increasing metric. Increment it with `counter.value += n`. */
export interface Counter {
  value: number
}

/** A distribution in fixed buckets. */
export interface Histogram {
  /** Records one observation, in the unit that the histogram's name states. */
  observe(value: number): void
  /** The observations in each bucket alone, and then those above all. Absent if none are kept. */
  readonly counts?: ArrayLike<number>
}

/** The labels that identify one series of a metric. */
export type Labels = Readonly<Record<string, string>>

/** Registers metrics and logs events. */
export interface Telemetry {
  /** Returns the counter with this name and these labels, creating it on first use. */
  counter(name: string, help: string, labels?: Labels): Counter
  /** Drops the counters that have this value of a label, to make room for new ones. */
  forget?(label: string, value: string): void
  /** Like `counter`, for a histogram. `buckets` are ascending upper bounds. */
  histogram(name: string, help: string, buckets: readonly number[], labels?: Labels): Histogram
  /** Registers a gauge that calls `read` on each scrape. The last registration of a name wins. */
  gauge(name: string, help: string, read: () => number | Iterable<readonly [Labels, number]>): void
  /** Logs one event with structured fields. */
  log(
    level: 'debug' | 'info' | 'warn' | 'error',
    event: string,
    fields?: Readonly<Record<string, unknown>>,
  ): void
}

/** The levels of a logger, as Kafka names them. Each admits fewer lines than the one before. */
export const LOG_THRESHOLDS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'off'] as const

/** The minimum severity that a logger writes. */
export type LogThreshold = (typeof LOG_THRESHOLDS)[number]

/** The logger whose level applies to all events without a level of their own. */
export const ROOT_LOGGER = 'root'

/** Changes log levels at runtime. Each event so far is a logger, with dots for spaces. */
export interface LogLevels {
  /** Returns the effective level of every logger. */
  all(): ReadonlyMap<string, LogThreshold>
  /** Sets the level of a logger that `all` lists. Null makes it follow the root logger. */
  set(logger: string, level: LogThreshold | null): void
}

/** Latency buckets in seconds: 50 µs to 10 s. */
export const LATENCY_BUCKETS_S: readonly number[] = [
  0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5,
  5, 10,
]
