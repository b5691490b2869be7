// Turns the entries of all tasks into one status for each step, into warnings and into metrics.
import { totalOf, type StepStatus } from '../../core/progress.ts'
import type { TaskInfo } from './roster.ts'

/** A result may wait this long, besides the time in which a partition becomes idle. */
const STILL_MS = 15_000
const UNMATCHED_MIN = 20

/** The steps that depend on time, by label. The slowest task sets a step's time. */
export function stepStatusOf(tasks: readonly TaskInfo[]): Record<string, StepStatus> {
  const all = new Map<string, StepStatus>()
  for (const [label, one] of tasks.flatMap(({ steps = {} }) => Object.entries(steps))) {
    const known = all.get(label)
    const { heldBy, heldAt } =
      known?.heldBy && (!one.heldBy || known.heldAt <= one.heldAt) ? known : one
    const sum = (name: 'late' | 'matched' | 'unmatched'): number => one[name] + (known?.[name] ?? 0)
    all.set(label, {
      time: Math.min(one.time, known?.time ?? Infinity),
      heldBy,
      heldAt,
      stillMs: Math.min(one.stillMs, known?.stillMs ?? 0) || one.stillMs || (known?.stillMs ?? 0),
      late: sum('late'),
      matched: sum('matched'),
      unmatched: sum('unmatched'),
    })
  }
  return Object.fromEntries(all)
}

const countsOf = (tasks: readonly TaskInfo[]): ReturnType<typeof totalOf> =>
  totalOf(tasks.flatMap(({ counts }) => counts ?? []))

/** The labels of the tables for which no partitioner fits the rows of all tasks. */
function scatteredIn(tasks: readonly TaskInfo[]): string[] {
  const all = new Map<string, number>()
  for (const [label, bits = -1] of tasks.flatMap(({ fits = {} }) => Object.entries(fits)))
    all.set(label, bits & (all.get(label) ?? -1))
  return [...all].flatMap(([label, bits]) => (bits === 0 ? label : []))
}

/** Returns a sentence for each kind of record that was dropped since `before`, or is held now. */
export function warningsOf(
  before: readonly TaskInfo[],
  tasks: readonly TaskInfo[],
  { idleMs, sinceMs }: Readonly<Record<'idleMs' | 'sinceMs', number>>,
): string[] {
  const earlier = stepStatusOf(before)
  const warnings = tasks.flatMap(({ phase, error }) =>
    phase === 'running' && error ? error.message : [],
  )
  if (countsOf(tasks).ahead > countsOf(before).ahead)
    warnings.push(
      "Timestamps are too far ahead to move the time: correct them, or raise 'aheadMsMax'.",
    )
  for (const label of scatteredIn(tasks))
    if (!scatteredIn(before).includes(label))
      warnings.push(
        `A key of ${label} can lie in two partitions, and its older row can then win. The topic ` +
          'has gained partitions, or has mixed or custom partitioners. If a key has moved, write ' +
          'the rows to a new topic, and read that.',
      )
  for (const [label, step] of Object.entries(stepStatusOf(tasks))) {
    const hasGrown = (name: 'late' | 'matched' | 'unmatched'): boolean =>
      step[name] > (earlier[label]?.[name] ?? 0)
    if (hasGrown('late'))
      warnings.push(
        `Step ${label} has late records: raise its 'graceMs' or the processor's 'idleMs'. ` +
          "Its 'late' topic can keep them.",
      )
    // In the other joins, the first record of every pair is unmatched.
    if (!label.startsWith('joinTable')) {
      if (hasGrown('unmatched') && step.matched === 0 && step.unmatched >= UNMATCHED_MIN)
        warnings.push(`Step ${label} has matched nothing so far: compare the keys of its inputs.`)
    } else if (hasGrown('unmatched') && !hasGrown('matched'))
      warnings.push(
        `Step ${label} finds no rows, and drops its records: compare the keys, or set ` +
          "type: 'left'. A row counts only from its time on, unless the table has time: () => 0.",
      )
    if (step.stillMs > 0 && Date.now() > Math.max(step.stillMs, sinceMs) + STILL_MS + 2 * idleMs) {
      const remedy =
        step.heldAt < -1 ? 'end its open transactions' : "if its input is silent, set 'delayMsMax'"
      warnings.push(
        `The time of step ${label} stands still, and results wait for ${step.heldBy}: ` +
          `check that all tasks run, and ${remedy}.`,
      )
    }
  }
  return warnings
}

/** Returns the counts and the steps in Prometheus' text format. */
export function metricsOf(name: string, tasks: readonly TaskInfo[]): string {
  const lines: string[] = []
  const add = (metric: string, labels: string, value: number): unknown =>
    lines.push(`stratalog_processor_${metric}{processor="${name}",${labels}} ${value}\n`)
  for (const [kind, value] of Object.entries({ ...countsOf(tasks) }))
    add('records_total', `kind="${kind}"`, value)
  for (const [label, step] of Object.entries(stepStatusOf(tasks))) {
    const labels = `step="${label}"`
    add('step_time_seconds', labels, step.time < 0 ? NaN : step.time / 1000)
    add(
      'step_still_seconds',
      `${labels},held_by="${step.heldBy}"`,
      step.stillMs && (Date.now() - step.stillMs) / 1000,
    )
    add('step_late_total', labels, step.late)
    add('step_unmatched_total', labels, step.unmatched)
  }
  return lines.sort().join('')
}
