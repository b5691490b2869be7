// One worker's entries in the processor's table: it registers the program, stays live, and takes
// and returns leases. Each write depends on the revisions that it was decided from.
import { random } from '../../client/producer/partitioner.ts'
import type { Change } from '../../client/table/entry.ts'
import { ProcessorError } from '../core/error.ts'
import type { Program } from '../core/graph.ts'
import { orMissing, passing, refusalOf, type Gateway } from './gateway.ts'
import { Layout, SUFFIX } from './layout.ts'
import type { Row } from './remote.ts'
import { differenceOf, readRoster, successorOf } from './roster.ts'
import type { Identity, ProgramInfo, Roster, TaskInfo, WorkerInfo } from './roster.ts'

/** A lease lasts for five renewals. */
const MISSED_RENEWALS_MAX = 4

/** The settings of a worker, with their defaults filled in. */
export interface Settings extends Identity {
  readonly program: Program
  readonly leaseMs: number
  readonly commitMs: number
  readonly cacheBytes: number
  readonly stateDir: string | null | undefined
  readonly onWarning: (message: string) => void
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
  #program: ProgramInfo | undefined
  /** The highest revision that workers of another program had when this one first saw them. */
  #rivalRevision: number | undefined
  #renewedMs = 0
  #renewals = 0
  /** The entry of each task's worker, and `#renewals` when that entry was new. */
  readonly #seen = new Map<number, { readonly row: Row<WorkerInfo>; readonly renewals: number }>()

  constructor(settings: Settings, gateway: Gateway, isStepping: boolean) {
    this.settings = settings
    this.gateway = gateway
    this.#isStepping = isStepping
  }

  get starts(): ProgramInfo['starts'] {
    return this.#program?.starts ?? {}
  }

  get isRenewalDue(): boolean {
    return Math.abs(Date.now() - this.#renewedMs) >= this.settings.leaseMs / 5
  }

  /** Finds or creates all topics. The first call registers the program. */
  async survey(isRemote: boolean): Promise<Layout> {
    const layout = new Layout(this.gateway, this.settings.name, this.settings.program)
    // A worker that has slept through a deletion must not create anything again.
    if (this.#program !== undefined) await this.roster()
    await layout.begin()
    while (this.#program === undefined) this.#program = await this.#register(layout.tasks)
    await layout.complete(this.#program.tasks, isRemote)
    return layout
  }

  /** Reads the table. Throws if it is no longer this program's. */
  async roster(): Promise<Roster> {
    const { name } = this.settings
    const roster = await readRoster(this.gateway, name).catch(orMissing)
    if (roster && JSON.stringify(roster.program?.value) === JSON.stringify(this.#program))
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

  /** Returns all leases, with the last status of each task. If that fails, they expire. */
  async leave(statusOf: (task: number) => Partial<TaskInfo> | undefined): Promise<void> {
    if (this.#program === undefined) return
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
    const value = { isStepping: this.#isStepping }
    return { key: `worker/${this.id}`, value, ttlMs: this.settings.leaseMs }
  }

  async #register(defaultTasks: number): Promise<ProgramInfo | undefined> {
    const { name, program, version } = this.settings
    const { program: stored, workers } = await readRoster(this.gateway, name)
    const difference = stored && differenceOf(stored.value, program, version)
    const value = successorOf(stored?.value, program, this.settings, defaultTasks)
    if (difference && workers.size > 0) {
      const text =
        `Another program runs under the name '${name}'. ${difference}. ` +
        'Stop its workers first, or choose another name.'
      // Workers that have crashed expire. Only a renewal proves that one lives.
      const revision = Math.max(...[...workers.values()].map((row) => row.revision))
      throw revision > (this.#rivalRevision ??= revision) ? new ProcessorError(text) : passing(text)
    }
    if (JSON.stringify(value) === JSON.stringify(stored?.value)) return value
    const put: Change<unknown> = { key: 'program', value, ifRevision: stored?.revision ?? 'absent' }
    return (await change(this.gateway, name, [put, this.#heartbeat])) ? value : undefined
  }
}

/** Returns the entry of a task that its worker gives up. A failure stays visible. */
export const released = (task: TaskInfo): TaskInfo =>
  task.phase === 'failed'
    ? { ...task, worker: null }
    : { worker: null, phase: 'stopped', counts: task.counts }
