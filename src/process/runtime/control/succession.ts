// Decides whether a program may follow the stored one, and what the entry `program` is then.
//
// A state stays stored when its step leaves the program. A program that has run before may come
// back without further ado, and its steps go on where they stopped. A step that takes rows from
// another stateful step must have been present whenever that was, or it would lack rows.
import { ProcessorError, START_OVER } from '../../core/error.ts'
import { feedersOf, stepsOf, type Program, type Stateful } from '../../core/graph.ts'
import { partitionOf } from '../../core/shuffle.ts'
import { addingWarning } from '../../operators/rows.ts'
import type { Identity, ProgramInfo, StateInfo, StepInfo } from './roster.ts'

/** Commit 72061b47 has this in place of the shape of a retired step. */
const RETIRED = 'a retired step'
const PROGRAMS_MAX = 100

const graceOf = ({ timing }: Stateful): string =>
  timing?.graceMs ? `, with a grace of ${timing.graceMs} ms` : ''

/** Describes the steps. `format` makes this another program for the workers of commit 72061b47. */
const graphOf = ({ steps }: Program): StepInfo[] =>
  steps.map((step, at) => ({
    kind: step.kind,
    label: step.label,
    inputs: step.inputs.map((input) => steps.indexOf(input)),
    ...('topic' in step && { topic: step.topic }),
    ...(step.kind === 'stateful' && { detail: step.shape + graceOf(step) }),
    ...(at === 0 && { format: 3 }),
  }))

/** Names the first difference between a stored program and this one, or returns null. */
export function differenceOf(
  stored: ProgramInfo,
  program: Program,
  version: string,
): string | null {
  if (stored.version !== version) return `It has version '${stored.version}', not '${version}'`
  const steps = graphOf(program)
  const textOf = (step: StepInfo | undefined): string =>
    JSON.stringify({ ...step, format: undefined })
  const show = (step: StepInfo | undefined): string =>
    step === undefined ? 'no step' : step.label + (step.detail ? ` as ${step.detail}` : '')
  for (let at = 0; at < Math.max(steps.length, stored.steps.length); at++) {
    if (textOf(steps[at]) !== textOf(stored.steps[at]))
      return `It has ${show(stored.steps[at])} where this one has ${show(steps[at])}`
  }
  return null
}

/** The totals that add each update, because their state is from before they could withdraw. */
export const addingSteps = (program: Program, stored: ProgramInfo | undefined): Stateful[] =>
  stepsOf(program, 'stateful').filter(
    ({ name, regroups }) => regroups && stored?.inherited?.includes(name),
  )

/** Whether the state has a registry's string keys in quotes. */
export const keepsQuotes = (program: Program, stored: ProgramInfo | undefined): boolean =>
  stepsOf(program, 'source').some(({ format }) => format === 'registry') &&
  stepsOf(program, 'stateful').some(({ name }) => stored?.inherited?.includes(name))

/** The sentences for the start of a program. */
export const warningsAtStart = (program: Program, stored?: ProgramInfo): string[] => [
  ...stepsOf(program, 'stateful').flatMap(({ warning }) => warning ?? []),
  ...addingSteps(program, stored).map(({ label }) =>
    addingWarning(label, 'an earlier release has begun its state, so reset the processor'),
  ),
  ...(keepsQuotes(program, stored)
    ? [
        "An earlier release has begun the state, so a registry's string keys stay in quotes " +
          'until a reset.',
      ]
    : []),
]

/** Returns the entry for a program that follows `stored`. Throws if it cannot use the state. */
export function successorOf(
  stored: ProgramInfo | undefined,
  program: Program,
  { name, version, tasks, retired }: Identity,
  defaultTasks: number,
): ProgramInfo {
  const refuse = (text: string, step?: string): never => {
    throw new ProcessorError(`${text}, or ${START_OVER}`, { step })
  }
  if (stored?.isResetting) refuse(`A reset of '${name}' has not ended: wait for it`)
  if (stored?.tasks && tasks !== undefined && tasks !== stored.tasks)
    refuse(`The state of '${name}' is divided into ${stored.tasks} tasks: keep that number`)
  const graph = graphOf(program)
  const print = partitionOf(JSON.stringify([graph, version]), 2 ** 31)
  const { programs = [], serial = 0 } = stored ?? {}
  const hasRun = programs.includes(print)
  const shapes = new Map(stored?.shapes)
  const inherited = stored?.tasks ? (stored.inherited ?? [...shapes.keys()]) : []
  const before = new Map(stored?.states)
  const states = new Map<string, StateInfo>(before)
  const steps = stepsOf(program, 'stateful')
  /** Equal for two steps that have missed the same records. */
  const absenceOf = (state: string): number =>
    shapes.has(state) ? (before.get(state)?.leftAt ?? 0) : -1
  for (const step of steps) {
    const { label } = step
    const known = before.get(step.name)
    const withdraws = step.regroups === true && !inherited.includes(step.name)
    const feeders = (step.regroups && !withdraws ? [] : (step.tables ?? [])).map((one) =>
      feedersOf([one]),
    )
    const tables = feeders
      .map((all) =>
        all
          .map((one) => (one.kind === 'source' ? `'${one.topic}'` : one.label))
          .sort()
          .join(', '),
      )
      .join(' and ')
    const stateShape = known?.leftAt && !hasRun ? RETIRED : shapes.get(step.name)
    const describe = (shape: string, rows: string): string =>
      shape + (rows && `, with the rows of ${rows}`)
    const [is, was] = [
      describe(step.shape, tables),
      describe(stateShape ?? step.shape, known?.tables ?? tables),
    ]
    if (is !== was)
      refuse(
        `Step ${label} is "${is}", but its state is that of "${was}": ` +
          `give the step a new name and retire the old one`,
        label,
      )
    for (const one of feeders.flat()) {
      if (one.kind === 'stateful' && absenceOf(one.name) !== absenceOf(step.name))
        refuse(
          `Step ${label} would lack rows of ${one.label}, which has run without it: ` +
            'give this program another name',
          label,
        )
    }
    states.set(step.name, { tables })
  }
  for (const [state, shape] of shapes) {
    const known = before.get(state)
    if (shape === RETIRED || known?.leftAt || steps.some((step) => step.name === state)) continue
    if (!hasRun && !retired.includes(state)) {
      const text = `The processor '${name}' has the state '${state}', which this program lacks`
      refuse(`${text}: give another program another name, set retired: ['${state}']`)
    }
    states.set(state, { ...known, leftAt: serial + 1 })
  }
  for (const step of steps) shapes.set(step.name, step.shape)
  return {
    steps: graph,
    version,
    tasks: stored?.tasks || (tasks ?? defaultTasks),
    shapes: [...shapes],
    starts: stored?.starts ?? {},
    states: [...states],
    inherited,
    serial: serial + Number(programs[0] !== print),
    programs: [...new Set([print, ...programs])].toSpliced(PROGRAMS_MAX),
  }
}
