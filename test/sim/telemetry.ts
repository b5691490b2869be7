// A Telemetry port that lets tests read log lines and metrics.
import type { Counter, Histogram, Labels, Telemetry } from '../../src/ports/telemetry.ts'

type ReadGauge = Parameters<Telemetry['gauge']>[2]

/** The telemetry of one simulated process. Histograms are discarded. */
export class SimTelemetry implements Telemetry {
  readonly log: Telemetry['log']
  readonly lines: { level: string; event: string; fields: unknown }[] = []
  readonly #counters = new Map<string, Counter & { name: string; labels: Labels }>()
  readonly #gauges = new Map<string, ReadGauge>()

  /** Hands log lines to `log`, or else keeps them in `lines`. */
  constructor(log?: Telemetry['log']) {
    this.log = log ?? ((level, event, fields) => void this.lines.push({ level, event, fields }))
  }

  /** The kept lines as `LEVEL EVENT`. */
  get events(): string[] {
    return this.lines.map(({ level, event }) => `${level} ${event}`)
  }

  /** The events of the kept lines, whatever their level. */
  get eventNames(): string[] {
    return this.lines.map(({ event }) => event)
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

  /** Returns the value of a gauge, or undefined if there is no such gauge. */
  readGauge(name: string): ReturnType<ReadGauge> | undefined {
    return this.#gauges.get(name)?.()
  }

  /** Sums the series of a counter or gauge that have all of `labels`. */
  metric(name: string, labels: Labels = {}): number {
    const gauge = this.readGauge(name) ?? []
    if (typeof gauge === 'number') return gauge
    const counters = [...this.#counters.values()].filter((counter) => counter.name === name)
    return [...gauge, ...counters.map((counter) => [counter.labels, counter.value] as const)]
      .filter(([own]) => Object.entries(labels).every(([key, value]) => own[key] === value))
      .reduce((sum, [, value]) => sum + value, 0)
  }
}
