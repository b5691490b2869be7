// The content of a processor's table, and the decisions that workers take from it.
//
//   program      the graph, the number of tasks, and the shape of every state it has ever had
//   worker/ID    one for each live worker. It expires unless the worker renews it
//   task/N       the task's worker and status. The lease holds while that worker is live
//
// Leases only divide the work. The fence in changelog.ts keeps it exact.
import type { Place } from '../../core/error.ts'
import type { Step } from '../../core/graph.ts'
import type { Counts, StepStatus } from '../../core/progress.ts'
import type { Gateway } from '../gateway.ts'
import { SUFFIX } from '../layout.ts'
import { scan, type Row } from '../remote.ts'

/** A step, for people and for comparing programs. `inputs` are indexes of earlier steps. */
export interface StepInfo {
  readonly kind: Step['kind']
  readonly label: string
  readonly inputs: readonly number[]
  readonly topic?: string
  readonly detail?: string
}

/** A named state, or the positions of an output under `>TOPIC`. */
export interface StateInfo {
  /** Names the topics and steps whose rows it has. */
  readonly tables?: string
  /** The labels of the sources that have fed it. */
  readonly sources?: readonly string[]
  /** Whether it keeps results until their time has come. */
  readonly emitsLater?: boolean
  /** The serial of the first program that has lacked it, while it is absent. */
  readonly leftAt?: number
}

/** The entry `program`. Commit 72061b47 and a reset omit its optional parts. */
export interface ProgramInfo {
  readonly steps: readonly StepInfo[]
  readonly version: string
  /** 0 after a reset. */
  readonly tasks: number
  readonly shapes: readonly (readonly [name: string, shape: string])[]
  /**
   * The first offsets by topic id and partition, if a reset has chosen them. Under a stream's topic
   * name, the number of partitions at its first start.
   */
  readonly starts: Readonly<Record<string, number>>
  readonly isResetting?: true
  readonly states?: readonly (readonly [name: string, state: StateInfo])[]
  /** The states that commit 72061b47 has begun, and whether their keys may be in quotes. */
  readonly inherited?: readonly string[]
  readonly keepsQuotes?: boolean
  /** The number of changes, and the hashes of the programs that have run, the latest first. */
  readonly serial?: number
  readonly programs?: readonly number[]
}

/** The entry of a worker. One that only takes a step gets no share of its own. */
export interface WorkerInfo {
  readonly isStepping: boolean
  /** Set while it stops. */
  readonly isLeaving?: boolean
}

/** The entry of a task. */
export interface TaskInfo {
  readonly worker: string | null
  readonly phase: 'restoring' | 'running' | 'retrying' | 'failed' | 'stopped'
  /** The original id of its changelog, from its first lease to a reset. */
  readonly changelogId?: string | undefined
  readonly counts?: Counts | undefined
  readonly steps?: Readonly<Record<string, StepStatus>> | undefined
  /** While its worker stops: whether records wait for a table, or else whether all is committed. */
  readonly drain?: 'holding' | 'busy' | 'done' | undefined
  /** Whether it cannot keep up with its messages. */
  readonly isBehind?: boolean | undefined
  /** By the label of a table: the partitioners that fit its rows. See placement.ts. */
  readonly fits?: Readonly<Record<string, number | undefined>> | undefined
  /** The records that an operator has skipped, until that is committed. */
  readonly skips?: readonly string[] | undefined
  readonly error?: (Place & { readonly message: string; readonly atMs: number }) | undefined
}

/** The table at about one moment. */
export interface Roster {
  readonly program: Row<ProgramInfo> | undefined
  /** By id, which starts with the time of the worker's start. */
  readonly workers: Map<string, Row<WorkerInfo>>
  readonly tasks: ReadonlyMap<number, Row<TaskInfo>>
}

/** A program's description of itself. */
export interface Identity {
  readonly name: string
  readonly version: string
  readonly tasks: number | undefined
  readonly retired: readonly string[]
  readonly continues: readonly string[]
}

/** Reads a processor's table. */
export async function readRoster(gateway: Gateway, name: string): Promise<Roster> {
  const rows = await scan(gateway, name + SUFFIX)
  const under = <T>(prefix: string): [string, Row<T>][] =>
    rows
      .filter(({ key }) => String(key).startsWith(prefix))
      .map((row) => [row.key.substring(prefix.length), row as Row<T>])
  return {
    program: under<ProgramInfo>('program')[0]?.[1],
    workers: new Map(under('worker/')),
    tasks: new Map(under<TaskInfo>('task/').map(([task, row]) => [Number(task), row])),
  }
}

/** Returns the live worker that holds a task, or null. */
export function holderOf({ tasks, workers }: Roster, task: number): string | null {
  const worker = tasks.get(task)?.value.worker ?? ''
  return workers.has(worker) ? worker : null
}

/** Returns how many tasks a running worker should hold. Older workers take the remainder. */
export function shareOf({ workers }: Roster, worker: string, tasks: number): number {
  const running = [...workers].filter(([, { value }]) => !value.isStepping).map(([id]) => id)
  const ids = [...new Set([worker, ...running])].sort()
  return Math.floor(tasks / ids.length) + Number(ids.indexOf(worker) < tasks % ids.length)
}
