// The in-memory model of metrics. A family is one metric name, and a series is one label set within
// a family. Hot paths keep a reference to a series and update plain numbers. Names and labels are
// processed only on registration and on scrape.
import { assert } from '../../base/assert.ts'
import type { Counter, Histogram, Labels } from '../../ports/telemetry.ts'

/**
 * The cardinality limit per family. Further label sets share one overflow series, so
 * client-controlled labels cannot leak memory.
 */
export const SERIES_MAX = 2_000

/** The value of every label in the overflow series. */
const OTHER = 'other'

/** Labels sorted by name. */
export type LabelPairs = readonly (readonly [name: string, value: string])[]

/** A counter with its labels. */
export interface CounterSeries extends Counter {
  readonly labels: LabelPairs
}

/** A histogram with its labels. */
export interface HistogramSeries extends Histogram {
  readonly labels: LabelPairs
  /** Ascending upper bounds, inclusive. */
  readonly bounds: readonly number[]
  /** Non-cumulative counts per bucket. The extra last entry is the +Inf bucket. */
  readonly counts: Float64Array
  /** Sum of all observations. */
  readonly sum: number
}

/** Computes a gauge when it is scraped. */
export type ReadGauge = () => number | Iterable<readonly [Labels, number]>

/** All series of one metric name. */
export type Family =
  | {
      readonly kind: 'counter'
      readonly name: string
      readonly help: string
      readonly series: Map<string, CounterSeries>
    }
  | {
      readonly kind: 'histogram'
      readonly name: string
      readonly help: string
      readonly series: Map<string, HistogramSeries>
    }
  | {
      readonly kind: 'gauge'
      readonly name: string
      readonly help: string
      readonly read: ReadGauge
    }

const METRIC_NAME = /^[a-zA-Z_:][a-zA-Z0-9_:]*$/
const LABEL_NAME = /^(?!__)[a-zA-Z_][a-zA-Z0-9_]*$/

/** Whether `name` is a valid metric name. */
export const isMetricName = (name: string): boolean => METRIC_NAME.test(name)

/** Sorts labels by name and asserts that the names are valid. */
export function labelPairs(labels: Labels): LabelPairs {
  const pairs = Object.entries(labels).sort(([a], [b]) => (a < b ? -1 : 1))
  for (const [name] of pairs) {
    assert(LABEL_NAME.test(name), 'A label name is a word that does not begin with __')
    assert(name !== 'le', 'The label le belongs to histogram buckets')
  }
  return pairs
}

/** Gets or creates the series for `labels`. A full family returns the overflow series instead. */
export function seriesOf<Series>(
  series: Map<string, Series>,
  labels: Labels,
  create: (pairs: LabelPairs) => Series,
): Series {
  const pairs = labelPairs(labels)
  const key = JSON.stringify(pairs)
  const existing = series.get(key)
  if (existing !== undefined) return existing
  if (series.size < SERIES_MAX || pairs.every(([, value]) => value === OTHER)) {
    const created = create(pairs)
    series.set(key, created)
    return created
  }
  return seriesOf(series, Object.fromEntries(pairs.map(([name]) => [name, OTHER])), create)
}

/** A histogram in fixed buckets. */
export class BucketHistogram implements HistogramSeries {
  readonly labels: LabelPairs
  readonly bounds: readonly number[]
  readonly counts: Float64Array
  #sum = 0

  constructor(labels: LabelPairs, bounds: readonly number[]) {
    assert(bounds.length > 0, 'A histogram has buckets')
    for (let i = 1; i < bounds.length; i++) {
      assert((bounds[i] ?? 0) > (bounds[i - 1] ?? 0), 'Bucket bounds ascend')
    }
    this.labels = labels
    // The +Inf bucket is implicit, so drop an explicit one.
    this.bounds = bounds.at(-1) === Infinity ? bounds.slice(0, -1) : bounds
    this.counts = new Float64Array(this.bounds.length + 1)
  }

  get sum(): number {
    return this.#sum
  }

  observe(value: number): void {
    const { bounds, counts } = this
    let low = 0
    let high = bounds.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (value <= (bounds[middle] as number)) high = middle
      else low = middle + 1
    }
    counts[low] = (counts[low] as number) + 1
    this.#sum += value
  }
}
