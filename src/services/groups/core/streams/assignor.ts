// The sticky task assignor of streams groups. Every task gets one active copy, and a stateful task
// also gets standby copies. A process never gets two copies of a task, because its members share
// one state directory.
//
// The members' counts of active tasks differ by at most one. Within that bound a copy stays with
// its member, or else goes where its state is already on disk. Standby copies even out the totals.
import { must } from '../../../../base/assert.ts'
import type { Assignment } from '../assignors/assignor.ts'
import { keyOf, Role, roleOf, subtopologyOf } from './tasks.ts'
import type { TaskSet } from './topology.ts'

/** A member with its previous target. */
export interface Candidate {
  readonly memberId: string
  readonly processId: string
  readonly current: Assignment
}

interface Process {
  /** Ascending by load. */
  readonly threads: Thread[]
  load: number
}

interface Thread {
  readonly process: Process
  readonly tasks: Map<string, number[]>
  load: number
}

interface Task {
  readonly subtopologyId: string
  readonly partition: number
  readonly isStateful: boolean
  readonly previous: Readonly<Record<Role, Thread[]>>
  /** The processes that have a copy in the new assignment. */
  readonly holders: Process[]
}

const idlest = (process: Process): Thread => must(process.threads[0], 'A process has no member')

const byIdleness = (a: Process, b: Process): number =>
  idlest(a).load - idlest(b).load || a.load / a.threads.length - b.load / b.threads.length

/** Moves an item whose rank has risen behind all items of a sorted list that rank no higher. */
function demote<T>(sorted: T[], item: T, compare: (a: T, b: T) => number): void {
  let low = sorted.indexOf(item)
  sorted.splice(low, 1)
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >>> 1
    if (compare(sorted[middle] ?? item, item) <= 0) low = middle + 1
    else high = middle
  }
  sorted.splice(low, 0, item)
}

function give(thread: Thread, task: Task, role: Role): void {
  const { process, tasks } = thread
  const key = keyOf(role, task.subtopologyId)
  const partitions = tasks.get(key) ?? []
  tasks.set(key, partitions)
  partitions.push(task.partition)
  task.holders.push(process)
  thread.load++
  process.load++
  demote(process.threads, thread, (a, b) => a.load - b.load)
}

/** Gives out copies in one role until each task has `copies` holders. */
function place(processes: Process[], tasks: readonly Task[], role: Role, copies: number): void {
  const threads = processes.flatMap((process) => process.threads)
  const total =
    threads.reduce((sum, { load }) => sum + load, 0) +
    tasks.reduce((sum, { holders }) => sum + copies - holders.length, 0)
  const share = Math.floor(total / threads.length)
  let extras = (total % threads.length) - threads.filter(({ load }) => load > share).length

  // In this order, a member that must give up tasks keeps some of each subtopology.
  const byPartition = tasks.toSorted((a, b) => a.partition - b.partition)
  const other = role === Role.ACTIVE ? Role.STANDBY : Role.ACTIVE
  const preferences: ((task: Task) => readonly Thread[])[] = [
    ({ previous }) => previous[role],
    ({ previous }) => previous[other],
    ({ previous }) => previous[role].concat(previous[other]).map(({ process }) => idlest(process)),
  ]
  for (const preferred of preferences) {
    for (const task of byPartition) {
      for (const thread of preferred(task)) {
        if (task.holders.length === copies || task.holders.includes(thread.process)) continue
        if (thread.load >= (extras > 0 ? share + 1 : share)) continue
        if (thread.load === share) extras--
        give(thread, task, role)
      }
    }
  }

  processes.sort(byIdleness)
  for (const task of tasks) {
    while (task.holders.length < copies) {
      const free = processes.find((process) => !task.holders.includes(process))
      const process = must(free, 'A task has more copies than there are processes')
      give(idlest(process), task, role)
      demote(processes, process, byIdleness)
    }
  }
}

/** Returns each member's target by member id. There are fewer standbys if processes are lacking. */
export function assignTasks(
  members: readonly Candidate[],
  taskSets: ReadonlyMap<string, TaskSet>,
  standbyReplicas: number,
): Map<string, Assignment> {
  if (members.length === 0) return new Map()
  const bySubtopology = new Map<string, Task[]>()
  for (const [subtopologyId, { count, isStateful }] of taskSets) {
    const tasks = Array.from({ length: count }, (_, partition): Task => {
      const previous = { [Role.ACTIVE]: [], [Role.STANDBY]: [] }
      return { subtopologyId, partition, isStateful, previous, holders: [] }
    })
    bySubtopology.set(subtopologyId, tasks)
  }
  const byId = new Map<string, Process>()
  const targets = new Map<string, Map<string, number[]>>()
  for (const { memberId, processId, current } of members) {
    const process = byId.get(processId) ?? { threads: [], load: 0 }
    const thread: Thread = { process, tasks: new Map(), load: 0 }
    byId.set(processId, process)
    process.threads.push(thread)
    targets.set(memberId, thread.tasks)
    for (const [key, partitions] of current) {
      const tasks = bySubtopology.get(subtopologyOf(key))
      for (const partition of partitions) tasks?.[partition]?.previous[roleOf(key)].push(thread)
    }
  }
  const processes = [...byId.values()]
  const tasks = [...bySubtopology.values()].flat()
  place(processes, tasks, Role.ACTIVE, 1)
  const stateful = tasks.filter(({ isStateful }) => isStateful)
  place(processes, stateful, Role.STANDBY, Math.min(1 + standbyReplicas, processes.length))
  for (const target of targets.values()) {
    for (const partitions of target.values()) partitions.sort((a, b) => a - b)
  }
  return targets
}
