// One worker's entries in the processor's table: it registers the program, stays live, and takes
// and returns leases. Each write depends on the revisions that it was decided from.
import { random } from '../../../client/producer/partitioner.ts'
import type { Change } from '../../../client/table/entry.ts'
import { ProcessorError } from '../../core/error.ts'
import { stepsOf, type Program } from '../../core/graph.ts'
import { planOf } from '../../core/plan.ts'
// A bundle compresses better with this before the runtime.
import { addingSteps, differenceOf, successorOf, warningsAtStart } from './succession.ts'
import { orMissing, passing, refusalOf, type Gateway } from '../gateway.ts'
import { Layout, SUFFIX, stateTopicOf, type TopicLayout } from '../layout.ts'
import type { Row } from '../remote.ts'
import type { Intake } from '../runner.ts'
import { fenceAtRest, isStamped, offsetsOf, otherVersionIn } from './handover.ts'
import { warningsOf } from './report.ts'
import { readRoster } from './roster.ts'
import type { Identity, ProgramInfo, Roster, TaskInfo, WorkerInfo } from './roster.ts'

/** A lease lasts for five renewals. */
const MISSED_RENEWALS_MAX = 4
/** A warning about records is repeated after this time. */
const REMIND_MS = 600_000

/** The settings of a worker, with their defaults filled in. */
export interface Settings extends Identity {
  readonly program: Program
  readonly leaseMs: number
  readonly commitMs: number
  readonly cacheBytes: number
  readonly stateDir: string | null | undefined
  readonly onWarning: (message: string) => void
  /** When each warning was last given. It outlasts a call of `step`. */
  readonly warnedMs: Map<string, number>
}

/** Changes a processor's table. Returns false if a condition has failed. */
export async function change(
  gateway: Gateway,
  name: string,
  changes: readonly Change<unknown>[],
): Promise<boolean> {
  const call = { json: { changes }, purpose: `write the table '${name}${SUFFIX}'` }
  try {
    await gateway.json(`/v1/tables/${name}${SUFFIX}/batch`, call)
    return true
  } catch (error) {
    if (refusalOf(error, 412) === undefined) throw error
    return false
  }
}

/** A worker's membership. */
export class Member {
  readonly id: string = `${Date.now().toString(36)}-${random().toString(36)}`
  readonly settings: Settings
  readonly gateway: Gateway
  readonly #isStepping: boolean
  /** The entry `program`, once it is this program's. */
  stored: ProgramInfo | undefined
  /** The program that its tasks run. */
  program: Program
  intake: Intake = 'all'
  isCongested = false
  readonly #startMs = Date.now()
  /** The entries of all tasks at the last `report`. */
  tasks: readonly TaskInfo[] = []
  #renewedMs = 0
  #renewals = 0
  /** The entry of each task's worker, and `#renewals` when that entry was new. */
  readonly #seen = new Map<number, { readonly row: Row<WorkerInfo>; readonly renewals: number }>()

  constructor(settings: Settings, gateway: Gateway, isStepping: boolean) {
    this.settings = settings
    this.gateway = gateway
    this.program = settings.program
    this.#isStepping = isStepping
  }

  get isRenewalDue(): boolean {
    return Math.abs(Date.now() - this.#renewedMs) >= this.settings.leaseMs / 5
  }

  /** Finds or creates all topics. The first call registers the program. */
  async survey(isRemote: boolean): Promise<Layout> {
    const layout = new Layout(this.gateway, this.settings.name, this.settings.program)
    // A worker that has slept through a deletion must not create anything again.
    if (this.stored !== undefined) await this.roster()
    await layout.begin()
    while (this.stored === undefined) await this.#register(layout, isRemote)
    await layout.complete(this.stored.tasks, isRemote, !this.stored.keepsQuotes)
    if (layout.warning) this.warn(layout.warning)
    return layout
  }

  /** Reads the table. Throws if it is no longer this program's. */
  async roster(): Promise<Roster> {
    const { name } = this.settings
    const roster = await readRoster(this.gateway, name).catch(orMissing)
    if (roster && JSON.stringify(roster.program?.value) === JSON.stringify(this.stored))
      return this.#withGrace(roster)
    throw new ProcessorError(
      `The processor '${name}' was reset, deleted or given another program: ` +
        'start the current program again.',
    )
  }

  /** Renews the worker and sets entries of tasks. Returns false if `roster` was outdated. */
  async publish(
    roster: Roster,
    tasks: ReadonlyMap<number, TaskInfo>,
    leaves = false,
  ): Promise<boolean> {
    const nowMs = Date.now()
    const isApplied = await change(this.gateway, this.settings.name, [
      { op: 'check', key: 'program', ifRevision: roster.program?.revision },
      leaves ? { op: 'delete', key: `worker/${this.id}` } : this.#heartbeat,
      ...[...tasks].map(([task, value]): Change<TaskInfo> => {
        return {
          key: `task/${task}`,
          value,
          ifRevision: roster.tasks.get(task)?.revision ?? 'absent',
        }
      }),
    ])
    if (isApplied && this.isRenewalDue) {
      this.#renewedMs = nowMs
      this.#renewals++
    }
    return isApplied
  }

  /** Returns the entry with which it takes a task. That names the changelog before any commit. */
  leaseOf(layout: Layout, task: number, phase: TaskInfo['phase'], last?: TaskInfo): TaskInfo {
    const { originalId } = layout.topic(stateTopicOf(layout.name, task))
    const { changelogId = originalId, counts, steps, skips } = last ?? {}
    return { worker: this.id, phase, changelogId, counts, steps, skips }
  }

  /** Warns of the records that the tasks have dropped since the last call, or hold. */
  report(tasks: readonly TaskInfo[]): void {
    // The time in which no worker ran is no standstill.
    const times = { idleMs: this.program.idleMs, sinceMs: this.#isStepping ? 0 : this.#startMs }
    for (const text of warningsOf(this.tasks, tasks, times)) this.warn(text)
    this.tasks = tasks
  }

  warn(text: string): void {
    const { warnedMs, onWarning } = this.settings
    if (Date.now() < (warnedMs.get(text) ?? -Infinity) + REMIND_MS) return
    warnedMs.set(text, Date.now())
    onWarning(text)
  }

  /** Returns all leases, with the last status of each task. If that fails, they expire. */
  async leave(statusOf: (task: number) => Partial<TaskInfo> | undefined): Promise<void> {
    if (this.stored === undefined) return
    try {
      const roster = await this.roster()
      const tasks = new Map<number, TaskInfo>()
      for (const [task, { value }] of roster.tasks)
        if (value.worker === this.id) tasks.set(task, released({ ...value, ...statusOf(task) }))
      await this.publish(roster, tasks, true)
    } catch {
      return
    }
  }

  /**
   * A quota or an outage stops the renewals of all workers. An expired worker therefore keeps its
   * tasks until it has missed renewals that this one could make.
   */
  #withGrace(roster: Roster): Roster {
    for (const [task, { value }] of roster.tasks) {
      const worker = value.worker ?? ''
      const [row, seen] = [roster.workers.get(worker), this.#seen.get(task)]
      if (row && row.revision !== seen?.row.revision)
        this.#seen.set(task, { row, renewals: this.#renewals })
      else if (
        seen?.row.key === `worker/${worker}` &&
        this.#renewals < seen.renewals + MISSED_RENEWALS_MAX
      )
        roster.workers.set(worker, seen.row)
    }
    return roster
  }

  get #heartbeat(): Change<unknown> {
    const value = { isStepping: this.#isStepping, isLeaving: this.intake !== 'all' }
    return { key: `worker/${this.id}`, value, ttlMs: this.settings.leaseMs }
  }

  /** Sets `stored`, unless the table has changed meanwhile. */
  async #register(layout: Layout, isRemote: boolean): Promise<void> {
    const { gateway, settings } = this
    const { name, program, version } = settings
    const { program: row, workers, tasks } = await readRoster(gateway, name)
    const stored = row?.value
    const starts = { ...stored?.starts }
    for (const { topic, isTable } of stepsOf(program, 'source'))
      if (!isTable)
        starts[topic] ??= (layout.topic(topic) as TopicLayout | undefined)?.partitions ?? 0
    const value = successorOf(stored, program, settings, layout.tasks, starts)
    const difference = stored?.tasks ? differenceOf(stored, program, version) : null
    const isOlder = stored?.tasks && stored.programs === undefined
    if ((difference ?? isOlder) && workers.size > 0) {
      const text = difference ?? 'It uses an older release'
      throw passing(
        `Another program runs under the name '${name}'. ${text}. ` +
          'This one takes over once that has stopped',
      )
    }
    const keepsSteps = value.states?.every(([, { leftAt }]) => leftAt !== value.serial)
    const offsets = await offsetsOf(gateway, name)
    const other = otherVersionIn(offsets, value)
    if (other !== undefined && !stored)
      throw new ProcessorError(
        `The table '${name}${SUFFIX}' was deleted or not restored: start version '${other}' again.`,
      )
    if (stored && (other !== undefined || (difference && !isStamped(offsets)))) {
      const last = otherVersionIn(offsets, stored) ?? stored.version
      const continues = keepsSteps && settings.continues.includes(last)
      // A worker that wakes up must then take its task anew, which this one notices.
      const releases = [...tasks.values()].flatMap(({ key, revision: ifRevision, value: task }) =>
        task.worker === null ? [] : { key, ifRevision, value: released(task) },
      )
      if (releases.length > 0) return void (await change(gateway, name, releases))
      await layout.complete(value.tasks, isRemote)
      if (!(await fenceAtRest(gateway, layout, value, continues ? null : last))) return
    }
    const checks = Array.from({ length: value.tasks }, (_, task): Change<unknown> => {
      return { op: 'check', key: `task/${task}`, ifRevision: tasks.get(task)?.revision ?? 'absent' }
    })
    const put: Change<unknown> = { key: 'program', value, ifRevision: row?.revision ?? 'absent' }
    const isSame = JSON.stringify(value) === JSON.stringify(stored)
    if (!isSame && !(await change(gateway, name, [put, ...checks, this.#heartbeat]))) return
    const adding = addingSteps(program, value).map((step) => step.name)
    this.stored = value
    this.program = { ...planOf(program, adding), keepsQuotes: value.keepsQuotes === true }
    this.tasks = [...tasks.values()].map((task) => task.value)
    for (const text of warningsAtStart(program, value, stored)) this.warn(text)
  }
}

/** Returns the entry of a task that its worker gives up. A failure stays visible. */
export function released(task: TaskInfo): TaskInfo {
  const { phase, changelogId, counts, steps, skips, error } = task
  const isFailed = phase === 'failed' || error?.record !== undefined
  return {
    worker: null,
    phase: isFailed ? 'failed' : 'stopped',
    changelogId,
    counts,
    steps,
    skips,
    ...(isFailed && { error }),
  }
}
