// Lists, describes, repairs and deletes processors, for the command line and the console. Brokers
// know nothing of processors, so all of it is done with their tables, topics and groups.
import type { Topic } from '../client/client.ts'
import { StratalogError } from '../client/error.ts'
import type { GroupOffset } from '../client/transact.ts'
import { pathOf } from '../client/transport.ts'
import { ProcessorError, named } from './core/error.ts'
import { totalOf, type Counts, type StepStatus } from './core/progress.ts'
import { change, released } from './runtime/control/member.ts'
import { stepStatusOf } from './runtime/control/report.ts'
import { holderOf, readRoster } from './runtime/control/roster.ts'
import type { ProgramInfo, Roster, StepInfo, TaskInfo } from './runtime/control/roster.ts'
import { Gateway, orMissing, refusalOf, type GatewayOptions } from './runtime/gateway.ts'
import { SUFFIX, layoutOf, shuffleTopicOf, startIn, stateTopicOf } from './runtime/layout.ts'
import type { TopicLayout } from './runtime/layout.ts'

/** An input partition. Null stands for a value that is not known. */
export interface InputStatus {
  readonly topic: string
  readonly partition: number
  readonly offset: number | null
  readonly lag: number | null
}

/** A task. `queued` counts the offsets of its unread messages from other tasks. */
export interface TaskStatus extends TaskInfo {
  readonly task: number
  readonly lag: number | null
  readonly queued: number | null
}

/** A processor. */
export interface ProcessorStatus {
  readonly name: string
  readonly state: TaskInfo['phase'] | 'rebalancing' | 'resetting'
  readonly version: string
  readonly workers: readonly string[]
  readonly lag: number | null
  readonly counts: Counts
  readonly steps: readonly StepInfo[]
  /** The steps that depend on time, by label. */
  readonly times: Readonly<Record<string, StepStatus>>
  readonly inputs: readonly InputStatus[]
  readonly tasks: readonly TaskStatus[]
}

type Position = GroupOffset & { readonly end: number | null }
type Found = Roster & { readonly program: NonNullable<Roster['program']> }
type Start = 'start' | 'end' | number
type Bounds = Readonly<Record<'start' | 'end', number>>

/** The offsets at which a reset lets an input begin. */
interface Starts {
  readonly topic: TopicLayout
  readonly partitions: (Bounds & { readonly offset: number })[]
}

const LOOK = { purpose: 'describe the processor' }

const lagOf = (inputs: readonly InputStatus[]): number | null =>
  inputs.reduce<number | null>(
    (sum, { lag }) => (sum === null || lag === null ? null : sum + lag),
    0,
  )

/** Turns what the caller may not see, or what is gone, into null. */
function orHidden(error: unknown): null {
  if (refusalOf(error, 403, 404) === undefined) throw error
  return null
}

const inputsOf = (steps: readonly StepInfo[]): string[] => [
  ...new Set(steps.flatMap(({ kind, topic = '' }) => (kind === 'source' ? topic : []))),
]

function notesOn(
  { topic: { name, isCompacted }, partitions }: Starts,
  isOutput: boolean,
): string[] {
  const notes: string[] = []
  const hasRecords = partitions.some(({ offset, end }) => offset < end)
  // Nothing tells whether others write the topic too, so a reset must not pass its records.
  if (isOutput && hasRecords)
    notes.push(
      `The processor writes and reads '${name}', so it will read its earlier results besides the ` +
        `new ones. Unless others write that topic too, delete '${name}' before the next start.`,
    )
  else if (partitions.some(({ offset, start }) => start > 0 && offset <= start))
    notes.push(`'${name}' no longer has its first records, so the new results will lack them.`)
  else if (isCompacted && hasRecords)
    notes.push(`'${name}' is compacted, so the new results may lack its replaced records.`)
  return notes
}

/** The processors of a cluster. */
export class Processors {
  readonly #gateway: Gateway

  constructor(options: GatewayOptions) {
    this.#gateway = new Gateway(options)
  }

  /** Returns those that the caller may read, by name. */
  async list(): Promise<ProcessorStatus[]> {
    const tables = await this.#gateway.json<Topic[]>('/v1/tables', { purpose: 'list tables' })
    const all: ProcessorStatus[] = []
    for (const table of tables.filter(({ name }) => name.endsWith(SUFFIX))) {
      const name = table.name.substring(0, table.name.length - SUFFIX.length)
      const roster = await readRoster(this.#gateway, name).catch(orHidden)
      if (isProcessor(roster)) all.push(await this.#statusOf(name, roster))
    }
    return all
  }

  async describe(name: string): Promise<ProcessorStatus> {
    return this.#statusOf(name, await this.#find(name))
  }

  /** Makes each task that has failed or hangs at a record pass it. Returns these records. */
  async skip(name: string): Promise<string[]> {
    for (;;) {
      const { tasks } = await this.#find(name)
      const changes = [...tasks.values()].flatMap(({ key, revision: ifRevision, value }) => {
        const { skips = [], error: { record } = {} } = value
        if (record === undefined) return []
        return { key, ifRevision, value: { ...value, skips: [...new Set([record, ...skips])] } }
      })
      if (changes.length === 0)
        throw new ProcessorError(`No task of '${name}' has failed or hangs at a record.`)
      if (await change(this.#gateway, name, changes))
        return changes.map(({ value }) => value.skips[0] ?? '')
    }
  }

  /**
   * Deletes the state. Streams are read again from `to`, and tables from their start. Returns a
   * sentence for each stream that makes the new results differ from the old.
   */
  async reset(name: string, to: Start = 'start'): Promise<string[]> {
    const roster = await this.#find(name)
    const { steps, version } = roster.program.value
    const starts: Record<string, number> = {}
    const notes: string[] = []
    for (const input of inputsOf(steps.filter(({ label }) => label.startsWith('from(')))) {
      // A reset to the start needs no input, and no right on it.
      const found = await this.#startsIn(input, to).catch((error: unknown) => {
        if (to !== 'start') throw error
        return orHidden(error)
      })
      if (found === null) continue
      const isOutput = steps.some(({ kind, topic }) => kind === 'sink' && topic === input)
      if (to !== 'end') notes.push(...notesOn(found, isOutput))
      const { id, originalId } = found.topic
      for (const [partition, { offset }] of to === 'start' ? [] : found.partitions.entries())
        // Commit 72061b47 knows only the id.
        for (const one of [id, originalId]) starts[`${one} ${partition}`] = offset
    }
    await this.#clear(name, roster)
    const value: ProgramInfo = { steps, version, tasks: 0, shapes: [], starts }
    const tasks = [...roster.tasks.values()].map(({ key }) => ({ op: 'delete', key }) as const)
    await change(this.#gateway, name, [{ key: 'program', value }, ...tasks])
    return notes
  }

  /** Deletes the processor's own topics and its group. Inputs and outputs stay. */
  async delete(name: string): Promise<void> {
    await this.#clear(name, await this.#find(name))
    await this.#remove(`/v1/tables/${name}${SUFFIX}`)
  }

  async #startsIn(input: string, to: Start): Promise<Starts> {
    const topic = layoutOf(await this.#gateway.json(pathOf(input), LOOK))
    const partitions: Starts['partitions'] = []
    for (let partition = 0; partition < topic.partitions; partition++) {
      const path = `${pathOf(input)}/partitions/${partition}`
      const bounds = await this.#gateway.json<Bounds>(path, LOOK)
      const { offset } =
        typeof to === 'string'
          ? { offset: bounds[to] }
          : await this.#gateway.json<{ offset: number }>(`${path}/offset?time=${to}`, LOOK)
      partitions.push({ ...bounds, offset })
    }
    return { topic, partitions }
  }

  async #find(name: string): Promise<Found> {
    const roster = await readRoster(this.#gateway, named('A processor', name)).catch(orMissing)
    if (isProcessor(roster)) return roster
    const detail = `There is no processor '${name}': see 'stratalog processor list'.`
    throw new ProcessorError(detail, {}, new StratalogError(404, { detail }))
  }

  /** The mark keeps workers out until the end, so an interrupted call can be repeated. */
  async #clear(name: string, { program, workers }: Found): Promise<void> {
    const value = { ...program.value, isResetting: true }
    const mark = { key: 'program', value, ifRevision: program.revision }
    if (workers.size > 0 || !(await change(this.#gateway, name, [mark]))) {
      const remedy = 'stop them first. One that was killed counts until its lease ends.'
      throw new ProcessorError(`The processor '${name}' has running workers: ${remedy}`)
    }
    try {
      await this.#remove(`/v1/admin/groups/${name}${SUFFIX}`)
      await this.#remove(pathOf(shuffleTopicOf(name)))
    } catch (error) {
      // The state is whole, so a caller without the rights must not lock the workers out.
      if (refusalOf(error, 403))
        await change(this.#gateway, name, [{ key: 'program', value: program.value }])
      throw error
    }
    for (let task = 0; task < value.tasks; task++)
      await this.#remove(pathOf(stateTopicOf(name, task)))
  }

  async #remove(path: string): Promise<void> {
    const purpose = `delete '${path.substring(path.lastIndexOf('/') + 1)}'`
    await this.#gateway.send(path, { method: 'DELETE', purpose }).catch(orMissing)
  }

  async #statusOf(name: string, roster: Found): Promise<ProcessorStatus> {
    const program = roster.program.value
    const { steps, version } = program
    const path = `/v1/groups/${name}${SUFFIX}/offsets`
    const positions = await this.#gateway.json<Position[]>(path, LOOK).catch(orHidden)
    const topics = [shuffleTopicOf(name), ...inputsOf(steps)]
    const [shuffle, ...others] = await Promise.all(
      topics.map((topic) => this.#partitionsOf(topic, positions, program)),
    )
    const inputs = others.flat()
    const tasks = Array.from({ length: program.tasks }, (_, task): TaskStatus => {
      const stored = roster.tasks.get(task)?.value ?? { worker: null, phase: 'stopped' }
      const lag = lagOf(inputs.filter(({ partition }) => partition % program.tasks === task))
      const info = holderOf(roster, task) === null ? released(stored) : stored
      return { task, ...info, lag, queued: shuffle?.[task]?.lag ?? null }
    })
    const workers = [...roster.workers.keys()]
    const counts = totalOf(tasks.flatMap((task) => task.counts ?? []))
    const state = program.isResetting ? 'resetting' : stateOf(tasks, workers.length)
    return {
      name,
      state,
      version,
      workers,
      lag: lagOf(inputs),
      counts,
      steps,
      times: stepStatusOf(tasks),
      inputs,
      tasks,
    }
  }

  async #partitionsOf(
    topic: string,
    positions: readonly Position[] | null,
    { starts }: ProgramInfo,
  ): Promise<InputStatus[]> {
    const found = await this.#gateway.json<Topic>(pathOf(topic), LOOK).catch(orHidden)
    if (found === null || positions === null)
      return [{ topic, partition: 0, offset: null, lag: null }]
    const all = Array.from({ length: found.partitions }, async (_, partition) => {
      const unread = async (): Promise<Pick<Position, 'offset' | 'end'>> => {
        const path = `${pathOf(topic)}/partitions/${partition}`
        const { start, end } = await this.#gateway.json<{ start: number; end: number }>(path, LOOK)
        return { offset: startIn(starts, layoutOf(found), partition) ?? start, end }
      }
      const { offset, end } =
        positions.find((one) => one.topic === topic && one.partition === partition) ??
        (await unread())
      return { topic, partition, offset, lag: end === null ? null : Math.max(0, end - offset) }
    })
    return Promise.all(all)
  }
}

const isProcessor = (roster: Roster | null): roster is Found =>
  Array.isArray((roster?.program?.value as Partial<ProgramInfo> | null | undefined)?.steps)

function stateOf(tasks: readonly TaskStatus[], workers: number): ProcessorStatus['state'] {
  const phases = new Set(tasks.map(({ phase }) => phase))
  const worst = (['failed', 'retrying', 'restoring'] as const).find((phase) => phases.has(phase))
  return worst ?? (workers === 0 ? 'stopped' : phases.has('stopped') ? 'rebalancing' : 'running')
}
