// Judges whether the resources of a run level off. It compares the last quarter of the run with
// the second, because caches and retention fill up during the first.
import { median } from '../../../bench/report.ts'
import { AUDIT_RETENTION_MIB } from '../fixture.ts'
import { AUDIT, IDLE, MACHINE, type Gauges } from './gauges.ts'

/** The growth that still counts as level. */
export const GROWTH_MAX = 1.1
/** The quantity of the latencies. */
export const P99 = 'p99 between faults, ms'

/** One measurement. */
export interface Sample {
  /** The time since the load began. */
  readonly minute: number
  readonly gauges: Gauges
  /** The times of the writes since the last sample. Empty if a fault or an audit disturbed them. */
  readonly latenciesMs: Readonly<Record<string, readonly number[]>>
}

/** One series in the second and in the last quarter. */
export interface Level {
  readonly quantity: string
  readonly subject: string
  readonly early: number
  readonly late: number
}

/** Returns the median of each gauge in these samples, and the p99 of each kind of write. */
export function summarize(samples: readonly Sample[]): Gauges {
  const values: Record<string, Record<string, number[]>> = {}
  const add = (quantity: string, subject: string, more: readonly number[]): void =>
    void ((values[quantity] ??= {})[subject] ??= []).push(...more)
  for (const { gauges, latenciesMs } of samples) {
    for (const [quantity, all] of Object.entries(gauges))
      for (const [subject, value] of Object.entries(all)) add(quantity, subject, [value])
    for (const [subject, all] of Object.entries(latenciesMs)) add(P99, subject, all)
  }
  const p99 = (all: number[]): number =>
    all.sort((a, b) => a - b)[Math.floor(all.length * 0.99)] ?? NaN
  const summary: Gauges = {}
  for (const [quantity, subjects] of Object.entries(values))
    for (const [subject, all] of Object.entries(subjects))
      (summary[quantity] ??= {})[subject] = quantity === P99 ? p99(all) : median(all)
  return summary
}

/** Compares the quarters of a run that lasted `minutes`. */
export function levelsOf(samples: readonly Sample[], minutes: number): Level[] {
  const quarter = (index: number): Gauges =>
    summarize(samples.filter(({ minute }) => Math.floor((4 * minute) / minutes) === index))
  const [second, last] = [quarter(1), quarter(3)]
  return Object.entries(second).flatMap(([quantity, all]) =>
    Object.entries(all).map(([subject, early]) => {
      return { quantity, subject, early, late: last[quantity]?.[subject] ?? NaN }
    }),
  )
}

/** Whether a series of the product has grown too much, or has no late value. */
export const hasGrown = ({ quantity, early, late }: Level): boolean =>
  ![MACHINE, IDLE].includes(quantity) &&
  !(late <= (quantity === AUDIT ? AUDIT_RETENTION_MIB : early * GROWTH_MAX))
