// Decides whether a program may follow the stored one, and what the entry `program` is then.
//
// A state stays stored when its step leaves the program. A program that has run before may come
// back without further ado, and its steps go on where they stopped. A step that takes rows from
// another stateful step must have been present whenever that was, or it would lack rows.
import { ProcessorError, START_OVER } from '../../core/error.ts'
import {
  feedersOf,
  stepsOf,
  upstreamOf,
  type Program,
  type Source,
  type Stateful,
  type Step,
} from '../../core/graph.ts'
import { partitionOf } from '../../core/shuffle.ts'
import { addingWarning } from '../../operators/rows.ts'
import type { Identity, ProgramInfo, StateInfo, StepInfo } from './roster.ts'

/** Commit 72061b47 has this in place of the shape of a retired step. */
const RETIRED = 'a retired step'
const PROGRAMS_MAX = 100

const graceOf = ({ timing }: Stateful): string =>
  timing?.graceMs ? `, with a grace of ${timing.graceMs} ms` : ''

/** Whether only tables feed a step. They alone are read again for a new or returning one. */
const isRefilled = (step: Step): boolean =>
  [...upstreamOf([step])].every((one) => one.kind !== 'source' || one.isTable)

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

/** Whether a step gets its rows from a function, or an output from anything but a source. */
const isMappedIn = (graph: readonly StepInfo[], label: string): boolean =>
  graph.some(
    (one) =>
      one.label === label &&
      one.inputs.some(
        (at, side) =>
          (side > 0 || !label.startsWith('joinTable')) &&
          ['stateless', one.kind === 'sink' && 'stateful'].includes(graph[at]?.kind ?? ''),
      ),
  )

/** The sentences for the start of a program, whose entry follows `former`. */
export function warningsAtStart(
  program: Program,
  stored?: ProgramInfo,
  former?: ProgramInfo,
): string[] {
  const warnings = [
    ...stepsOf(program, 'stateful').flatMap(({ warning }) => warning ?? []),
    ...addingSteps(program, stored).map(({ label }) =>
      addingWarning(label, 'an earlier release has begun its state, so reset the processor'),
    ),
  ]
  if (stored?.keepsQuotes)
    warnings.push(
      "An earlier release has begun the state, so a registry's string keys stay in quotes, and " +
        'outputs encode no keys, until a reset.',
    )
  for (const [name, { leftAt, tables = '' }] of stored?.states ?? []) {
    if (
      leftAt === stored?.serial &&
      stepsOf(program, 'stateful').some(({ label }) => tables.includes(label))
    )
      warnings.push(`The step '${name}' misses rows from now on, so no rollback can bring it back.`)
  }
  const [before, graph] = [new Map(former?.states), former?.steps ?? []]
  for (const step of stepsOf(program, 'stateful'))
    if (before.get(step.name)?.leftAt && !isRefilled(step))
      warnings.push(`Step ${step.label} returns, and lacks the records since it has left.`)
  // A function that is gone has left its rows too.
  const isMapped = (label: string): boolean =>
    [graph, stored?.steps ?? []].some((steps) => isMappedIn(steps, label))
  const derived: Step[] = stepsOf(program, 'stateful').filter(
    ({ name, label, parts, tables }) =>
      (parts ?? (tables && isMapped(label))) && former?.shapes.some(([known]) => known === name),
  )
  for (const step of stepsOf(program, 'sink')) {
    const { label, topic, inputs, isTable } = step
    const hasRows = feedersOf(inputs).some((one) => one.kind === 'source' && one.isTable)
    if (isTable && hasRows && isMapped(label) && before.has(`>${topic}`)) derived.push(step)
  }
  // No program can tell whether a function has changed: it may depend on any variable.
  if (derived.length > 0 && stored?.serial !== (former?.serial ?? 0))
    warnings.push(
      `The rows in ${derived.map(({ label }) => label).join(', ')} stay as earlier programs have ` +
        'made them, until each changes. If this one differs, give the step a new name.',
    )
  for (const { label, topic, inputs } of stepsOf(program, 'sink')) {
    const had = graph.flatMap((one) => (one.label === label ? feedersIn(graph, one.inputs) : []))
    for (const one of feedersOf(inputs)) {
      if (one.kind !== 'stateful' || !one.isTable || !before.has(one.name)) continue
      const leftAt = before.get(one.name)?.leftAt
      if (
        leftAt
          ? leftAt === before.get(`>${topic}`)?.leftAt
          : had.some((at) => at.label === one.label)
      )
        continue
      warnings.push(
        `Step ${label} has missed rows of ${one.label}, and gets only its later changes.`,
      )
    }
  }
  return warnings
}

const printOf = (steps: readonly StepInfo[], version: string): number =>
  partitionOf(
    JSON.stringify([steps.map((step) => ({ ...step, format: undefined })), version]),
    2 ** 31,
  )

/** The nearest sources and stateful steps before some steps. */
const feedersIn = (graph: readonly StepInfo[], inputs: readonly number[]): StepInfo[] =>
  inputs.flatMap((at) => {
    const step = graph[at] as StepInfo
    return step.kind === 'stateless' ? feedersIn(graph, step.inputs) : step
  })

/** The tables whose changes reach a step, each as `TABLE STEP` with the step that reads it. */
function readersIn(graph: readonly StepInfo[], label: string): string[] {
  const { inputs = [] } = graph.find((one) => one.label === label) ?? {}
  return feedersIn(graph, label.startsWith('joinTable') ? inputs.toSpliced(1) : inputs).flatMap(
    (one) =>
      one.label.startsWith('table') ? `${one.label} ${label}` : readersIn(graph, one.label),
  )
}

/** A table that reaches a step through another reader than before, and so from another offset. */
function repeatedIn(
  former: readonly StepInfo[],
  graph: readonly StepInfo[],
  label: string,
): string | undefined {
  const [was, is] = [readersIn(former, label), readersIn(graph, label)]
  const only = (all: string[], others: string[]): (string | undefined)[] =>
    all.filter((one) => !others.includes(one)).map((one) => one.split(' ')[0])
  return only(is, was).find((table) => only(was, is).includes(table))
}

/** Returns the labels of each owner's sources. See `ownerOf`. */
function ownersIn(graph: readonly StepInfo[]): Map<string, string[]> {
  const owners = new Map<string, string[]>()
  for (const { kind, label, topic, inputs } of graph) {
    const name = kind === 'sink' ? `>${topic}` : kind === 'stateful' && label.split(/[()]/)[1]
    const sources = feedersIn(graph, inputs).flatMap((one) =>
      one.kind === 'source' ? one.label : [],
    )
    if (name) owners.set(name, [...(owners.get(name) ?? []), ...sources])
  }
  return owners
}

/** Fills in the parts that commit 72061b47 has not stored. */
function upgraded(stored: ProgramInfo, program: Program): ProgramInfo {
  const states = [...ownersIn(stored.steps)].map(([name, sources]) => [name, { sources }] as const)
  const decodes = stepsOf(program, 'source').some(({ format }) => format === 'registry')
  return {
    ...stored,
    states,
    inherited: states.map(([name]) => name),
    keepsQuotes: decodes && stored.shapes.length > 0,
    programs: [printOf(stored.steps, stored.version)],
  }
}

const describe = (shape: string, { tables }: StateInfo): string =>
  shape + (tables ? `, with the rows of ${tables}` : '')

/** Returns the entry for a program that follows `found`. Throws if it cannot use the state. */
export function successorOf(
  found: ProgramInfo | undefined,
  program: Program,
  { name, version, tasks, retired }: Identity,
  defaultTasks: number,
  starts: ProgramInfo['starts'],
): ProgramInfo {
  const stored = found?.tasks && !found.programs ? upgraded(found, program) : found
  const refuse = (text: string, step?: string): never => {
    throw new ProcessorError(`${text}, or ${START_OVER}`, { step })
  }
  const rename = (step: string, fault: string): never =>
    refuse(`Step ${step} ${fault}: give the step a new name and retire the old one`, step)
  if (stored?.isResetting) refuse(`A reset of '${name}' has not ended: wait for it`)
  if (stored?.tasks && tasks !== undefined && tasks !== stored.tasks)
    refuse(`The state of '${name}' is divided into ${stored.tasks} tasks: keep that number`)
  const graph = graphOf(program)
  const print = printOf(graph, version)
  const { programs = [], serial = 0, inherited = [], keepsQuotes = false } = stored ?? {}
  const hasRun = programs.includes(print)
  const [shapes, before] = [new Map(stored?.shapes), new Map(stored?.states)]
  const states = new Map<string, StateInfo>(before)
  const owners = ownersIn(graph)
  for (const [owner, labels] of owners) {
    const sources = [...new Set([...(before.get(owner)?.sources ?? []), ...labels])]
    // A stream and a table have different positions.
    const twin = labels
      .map((one) => one.replace(/^\w+/, (kind) => (kind === 'from' ? 'table' : 'from')))
      .find((one) => sources.includes(one) && !labels.includes(one))
    if (twin)
      refuse(
        `'${owner.replace('>', '')}' has come from ${twin}, and would get its records again: ` +
          'keep that',
      )
    states.set(owner, { sources })
  }
  /** Equal for two steps that have missed the same records. */
  const absenceOf = (state: string): number =>
    shapes.has(state) ? (before.get(state)?.leftAt ?? 0) : -1
  const steps = stepsOf(program, 'stateful')
  for (const step of steps) {
    const { label, shape, timing } = step
    const known = before.get(step.name) ?? {}
    const isAdding = step.regroups && inherited.includes(step.name)
    const feeders = (isAdding ? [] : (step.tables ?? [])).map((one) => feedersOf([one]))
    const nameOf = (one: Source | Stateful): string =>
      one.kind === 'source' ? `'${one.topic}'` : one.label
    const tables = feeders.map((all) => all.map(nameOf).sort().join(', ')).join(' and ')
    const state = { ...states.get(step.name), tables, emitsLater: timing?.emitsLater === true }
    const oldShape = known.leftAt && !hasRun ? RETIRED : (shapes.get(step.name) ?? shape)
    const [is, was] = [describe(shape, state), describe(oldShape, { ...state, ...known })]
    if (is !== was) rename(label, `is "${is}", but its state is that of "${was}"`)
    if (known.emitsLater && !state.emitsLater)
      rename(label, 'would never emit the results that wait in its state')
    const repeated = !tables && repeatedIn(stored?.steps ?? [], graph, label)
    if (repeated && shapes.has(step.name))
      rename(label, `would get the records of ${repeated} again`)
    // Commit 72061b47 has stored only the sources.
    for (const one of tables && known.tables === undefined ? (known.sources ?? []) : [])
      if (one.startsWith('table') && !owners.get(step.name)?.includes(one))
        rename(label, `has the rows of ${one}`)
    for (const one of feeders.flat()) {
      if (one.kind !== 'stateful' || absenceOf(one.name) === absenceOf(step.name)) continue
      // A renamed total of streams would start from nothing.
      const remedy = isRefilled(one) ? 'give both new names' : 'leave it out'
      refuse(
        `Step ${label} would lack rows of ${one.label}, which has run without it: ${remedy}`,
        label,
      )
    }
    states.set(step.name, state)
  }
  for (const [state, shape] of shapes) {
    const known = before.get(state)
    if (shape === RETIRED || known?.leftAt || owners.has(state)) continue
    if (!hasRun && !retired.includes(state)) {
      const text = `The processor '${name}' has the state '${state}', which this program lacks`
      refuse(`${text}: give another program another name, set retired: ['${state}']`)
    }
    states.set(state, { ...known, leftAt: serial + 1 })
  }
  for (const [owner, known] of before)
    if (owner.startsWith('>') && !owners.has(owner))
      states.set(owner, { leftAt: serial + 1, ...known })
  for (const step of steps) shapes.set(step.name, step.shape)
  return {
    steps: graph,
    version,
    tasks: stored?.tasks || (tasks ?? defaultTasks),
    shapes: [...shapes],
    starts,
    states: [...states],
    inherited,
    keepsQuotes,
    serial: serial + Number(programs[0] !== print),
    programs: [...new Set([print, ...programs])].toSpliced(PROGRAMS_MAX),
  }
}
