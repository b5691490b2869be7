// Turns a user's program into the graph that tasks run. The user's graph stays its identity.
//
// - A step with parts, such as a join by a foreign key, becomes these parts.
// - A table's position belongs to the step that keeps or writes its rows. That step gets its own
//   copy of the source and of the steps after it, so a new or returning step misses no row.
import { upstreamOf, type Program, type Sink, type Stateful, type Step } from './graph.ts'

/** The name under which a step's positions are stored. */
export const ownerOf = (step: Stateful | Sink): string =>
  step.kind === 'sink' ? `>${step.topic}` : step.name

/** The steps named in `adding` have a state from before totals withdrew, and go on as they did. */
export function planOf(program: Program, adding: readonly string[] = []): Program {
  const steps: Step[] = []
  const planned = new Map<Step, Step>()
  const plannedOf = (step: Step): Step => planned.get(step) as Step
  const listed = <S extends Step>(step: S): S => (steps.push(step), step)

  const add = <S extends Stateful | Sink>(step: S): S => {
    const rowSides = step.kind === 'stateful' ? step.rowSides : []
    const inputs = step.inputs.map((input, side) => {
      const copies = new Map<Step, Step>()
      const copyOf = (one: Step): Step => {
        if (one.kind === 'stateful' || copies.has(one)) return copies.get(one) ?? one
        const before = one.inputs.map(copyOf)
        const isOwn =
          one.kind === 'source'
            ? one.isTable || rowSides?.includes(side) === true
            : before.some((copy, at) => copy !== one.inputs[at])
        const copy = { ...one, inputs: before, reader: `${ownerOf(step)} ${side}` }
        copies.set(one, isOwn ? listed(copy) : one)
        return copyOf(one)
      }
      return copyOf(input)
    })
    return listed({ ...step, inputs })
  }

  const sources = new Map<string, number>()
  for (const step of program.steps) {
    const copy = { ...step, inputs: step.inputs.map(plannedOf) }
    if (copy.kind === 'source') {
      const ordinal = sources.get(copy.topic) ?? 0
      sources.set(copy.topic, ordinal + 1)
      planned.set(step, listed({ ...copy, ordinal }))
    } else if (copy.kind === 'stateless') planned.set(step, listed(copy))
    else if (copy.kind === 'stateful' && copy.parts && !adding.includes(copy.name))
      planned.set(step, copy.parts(copy, add, plannedOf))
    else planned.set(step, add(copy))
  }
  const followed = new Set(program.steps.flatMap(({ inputs }) => inputs))
  const ends = program.steps.filter((step) => !followed.has(step) || step.kind === 'stateful')
  const used = upstreamOf(ends.map(plannedOf))
  return { ...program, steps: steps.filter((step) => used.has(step)) }
}
