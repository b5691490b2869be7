// All that a task stores in each commit besides its state and its positions. Times and counts
// stand under the name of their step, so a step that leaves the program finds them on its return.
import type { Newest, PartitionTime, Sample, StepTime } from './time/time.ts'

/** Numbers of records since the first start. */
export interface Counts {
  read: number
  written: number
  late: number
  /** Their timestamps were too far ahead to move the time. */
  ahead: number
  deadLetters: number
}

/** A step that depends on time, as one task or all see it. Times are -1 until they are known. */
export interface StepStatus {
  /** The event time of its inputs. */
  time: number
  /** The partition, step or table that holds it back, and the time of that. */
  heldBy: string
  heldAt: number
  /** Since when results wait for a time or a table that has not moved, or 0. */
  stillMs: number
  late: number
  /** The records of a join that have found a partner, and those that have not. */
  matched: number
  unmatched: number
}

/** The sequences of the last record that has waited for its table, and of the last that may go. */
export interface Holding {
  held: number
  released: number
}

/** The stored part of a task. */
export interface Progress {
  readonly counts: Counts
  readonly partitions: Record<string, PartitionTime>
  readonly newest: Record<string, Newest>
  readonly samples: Record<string, Sample[]>
  readonly clocks: Record<string, StepTime>
  readonly outputs: Record<string, { time: number }>
  readonly gates: Record<string, Holding>
  /** By label. */
  readonly steps: Record<string, StepStatus>
  /** The number of messages to and from each task. */
  readonly sent: number[]
  readonly received: number[]
  /** The records of the next message that are done. */
  delivered: number
  sequence: number
  /** The program that has last run. */
  serial: number
}

/** Returns the progress of a task that has never run. */
export const noProgress = (tasks: number): Progress => ({
  counts: { read: 0, written: 0, late: 0, ahead: 0, deadLetters: 0 },
  partitions: {},
  newest: {},
  samples: {},
  clocks: {},
  outputs: {},
  gates: {},
  steps: {},
  sent: Array<number>(tasks).fill(0),
  received: Array<number>(tasks).fill(0),
  delivered: 0,
  sequence: 0,
  serial: 0,
})

/** Adds up the counts of tasks. */
export function totalOf(all: readonly Counts[]): Counts {
  const total = noProgress(0).counts
  for (const name of Object.keys(total) as (keyof Counts)[])
    for (const counts of all) total[name] += counts[name]
  return total
}
