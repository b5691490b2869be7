// A Telemetry port that hands log lines to a callback and lets tests read metrics.
import type { Counter, Histogram, Labels, Telemetry } from '../../src/ports/telemetry.ts'

type ReadGauge = Parameters<Telemetry['gauge']>[2]

/** The telemetry of one simulated process. Histograms are discarded. */
export class SimTelemetry implements Telemetry {
  readonly log: Telemetry['log']
  readonly #counters = new Map<string, Counter & { name: string; labels: Labels }>()
  readonly #gauges = new Map<string, ReadGauge>()

  constructor(log: Telemetry['log']) {
    this.log = log
  }

  counter(name: string, _help: string, labels: Labels = {}): Counter {
    const key = name + JSON.stringify(labels)
    const counter = this.#counters.get(key) ?? { value: 0, name, labels }
    this.#counters.set(key, counter)
    return counter
  }

  histogram(): Histogram {
    return { observe: () => undefined }
  }

  gauge(name: string, _help: string, read: ReadGauge): void {
    this.#gauges.set(name, read)
  }

  /** Sums the series of a counter or gauge that have all of `labels`. */
  metric(name: string, labels: Labels = {}): number {
    const gauge = this.#gauges.get(name)?.() ?? []
    if (typeof gauge === 'number') return gauge
    const counters = [...this.#counters.values()].filter((counter) => counter.name === name)
    return [...gauge, ...counters.map((counter) => [counter.labels, counter.value] as const)]
      .filter(([own]) => Object.entries(labels).every(([key, value]) => own[key] === value))
      .reduce((sum, [, value]) => sum + value, 0)
  }
}
