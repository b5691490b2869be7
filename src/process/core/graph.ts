// A program is a list of steps, each after its inputs. Every task runs all steps. A stateful step
// gets the records whose keys belong to the task, from all tasks.
import type { Limit } from './limit.ts'
import type { Holding, StepStatus } from './progress.ts'
import type { Item } from './record.ts'
import type { State } from './state.ts'
import type { TimeSettings } from './time/time.ts'
import type { Expiry, Timeline } from './time/timeline.ts'

/** Passes a record on. */
export type Emit = (item: Item) => void

interface Common {
  /** Names the step in errors and graphs, as in `count(totals)`. */
  readonly label: string
  readonly inputs: readonly Step[]
  /** Whether it emits the changes of a table. A sink writes one. */
  readonly isTable?: boolean
}

/** Reads a topic. */
export interface Source extends Common {
  readonly kind: 'source'
  readonly topic: string
  readonly format: 'json' | 'text' | 'bytes' | 'registry'
  readonly isTable: boolean
  readonly skipsGaps: boolean
  /** In a plan: its place among the sources of its topic, and the owner of its position. */
  readonly ordinal?: number
  readonly reader?: string
  /** Checks the value and sets the event time. */
  prepare(item: Item, keepsQuotes: boolean): Item
}

/** Handles each record by itself. */
export interface Stateless extends Common {
  readonly kind: 'stateless'
  readonly method: string
  readonly apply: (item: Item, emit: Emit) => void
}

/** Calls a function that may return a promise, for which the commit waits. */
export interface Asynchronous extends Omit<Stateless, 'apply'> {
  readonly apply?: undefined
  readonly limit: Limit
  /** Whether the promise gives a record for the next steps. */
  readonly emits: boolean
  call(item: Item): Promise<unknown> | undefined
}

/** A topic that a program writes. */
export interface Target {
  readonly label: string
  readonly topic: string
  readonly isTable?: boolean
  readonly format?: Source['format'] | undefined
  /** The broker encodes the JSON with this schema of the registry. */
  readonly registry?: { readonly schema: number | 'latest'; readonly message: string | undefined }
}

/** A record on its way to a topic. */
export interface Written extends Pick<Item, 'key' | 'timestamp' | 'headers'> {
  readonly value: string | Uint8Array | null
  readonly origin: Item
}

/** Writes a topic. */
export interface Sink extends Common, Target {
  readonly kind: 'sink'
  encode(item: Item): Written
}

/** A task gives these to its operators. */
export interface Context {
  readonly state: State
  /** The start of the step's keys in the state. */
  readonly prefix: string
  readonly emit: Emit
  readonly status: StepStatus
  /** Set for a join that waits for the offsets of a table. */
  readonly holding: Holding | undefined
  /** Counts and routes a record that has come too late. */
  readonly late: Emit
  /** Creates a timeline. Due entries of an earlier one fire first. */
  timeline(name: string, expiry: Expiry): Timeline
  /** The event time of all inputs, less the grace. It never goes back. */
  time(): number
  /** The time up to which the second input is complete, if streams feed it. */
  tableTime(): number | undefined
  /** The highest plausible event time that any input has had, or takes from the wall clock. */
  newest(): number
  now(): number
  /** Returns a number that is higher than all earlier ones. */
  sequence(): number
}

/** The logic of a stateful step. `id` is the escaped key, and `side` the index of the input. */
export interface Operator {
  /** Performs all reads of `accept`. */
  read(item: Item, id: string, side: number): unknown
  /** If it throws, it must have changed nothing. */
  accept(item: Item, id: string, side: number): void
}

/** How a step depends on event time. */
export interface Timing {
  readonly graceMs: number
  /** How far the timestamp of a result can lie behind the time of the inputs. */
  readonly holdMs: number
  /** Whether time alone can cause results. */
  readonly emitsLater?: boolean
  /** Whether its time must never pass that of the step before it. */
  readonly trails?: boolean
  readonly joinsTable?: boolean
  readonly late?: Target | undefined
}

/** Keeps state by key. */
export interface Stateful extends Common {
  readonly kind: 'stateful'
  readonly name: string
  /** Describes the stored entries. A later program can use them only if it has the same. */
  readonly shape: string
  readonly ignoresValues?: boolean
  readonly timing?: Timing | undefined
  /** The steps whose rows it needs from the first on, and the inputs that bring them. */
  readonly tables?: readonly Step[]
  readonly rowSides?: readonly number[]
  /** Set for a total that withdraws old values. */
  readonly regroups?: true
  /** A sentence for the start of the program. */
  readonly warning?: string
  /** Adds the steps that take its place in a plan, and returns the last. */
  readonly parts?: (
    step: Stateful,
    add: (part: Stateful) => Stateful,
    plannedOf: (step: Step) => Step,
  ) => Stateful
  open(context: Context): Operator
}

/** A step of a program. */
export type Step = Source | Stateless | Asynchronous | Sink | Stateful

/** A program with the settings that affect its results. */
export interface Program extends TimeSettings {
  readonly steps: readonly Step[]
  readonly deadLetters: Target | undefined
  /** Set if the state has a registry's string keys in quotes, as commit 72061b47 read them. */
  readonly keepsQuotes?: boolean
}

/** Returns the steps of one kind. */
export const stepsOf = <Kind extends Step['kind']>(
  { steps }: Pick<Program, 'steps'>,
  kind: Kind,
): Extract<Step, { kind: Kind }>[] =>
  steps.filter((step): step is Extract<Step, { kind: Kind }> => step.kind === kind)

/** Returns all topics that a program writes. */
export const targetsOf = (program: Program): Target[] =>
  [
    ...stepsOf(program, 'sink'),
    ...stepsOf(program, 'stateful').map(({ timing }) => timing?.late),
    program.deadLetters,
  ].filter((target) => target !== undefined)

/** Returns `steps` and all steps before them. The search ends at those that `stops` selects. */
export function upstreamOf(steps: readonly Step[], stops?: (step: Step) => boolean): Set<Step> {
  const found = new Set(steps)
  for (const step of found) if (!stops?.(step)) for (const input of step.inputs) found.add(input)
  return found
}

const isFeeder = (step: Step): step is Source | Stateful =>
  step.kind === 'source' || step.kind === 'stateful'

/** Returns the nearest sources and stateful steps, from `steps` on upstream. */
export const feedersOf = (steps: readonly Step[]): (Source | Stateful)[] =>
  [...upstreamOf(steps, isFeeder)].filter(isFeeder)

/** Returns the steps that feed the table of a join. Other steps have none. */
export const tableSideOf = ({ timing, inputs }: Stateful): Set<Step> =>
  upstreamOf(timing?.joinsTable ? inputs.toSpliced(0, 1) : [])
