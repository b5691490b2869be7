// Event time. A partition's time is the highest timestamp read from it. A step's time is the lowest
// time of all partitions before it, on all tasks, so a slow or dead worker makes no record late.
//
// An idle partition is never left out of that minimum. Its task instead adopts the time that the
// step's other inputs had `idleMs` ago, after checking that the partition is still empty. A backlog
// thus always holds time, and so does a producer that has fallen behind by less.
//
// A source's first timestamp has no predecessor that could expose it as wrong. It moves the time
// only once another record confirms it. A join's table follows it at once, or the join would wait.

/** The time before the first record. */
export const NO_TIME = -1
/** A larger jump counts only if the next record confirms it. */
const JUMP_MS_MAX = 365 * 86_400_000
/** How often an idle partition follows the wall clock. */
const FOLLOW_MS = 500
/** The samples within `idleMs`. */
const SAMPLES = 8

/** See `ProcessorOptions`. */
export interface TimeSettings {
  readonly idleMs: number
  readonly aheadMsMax: number
  readonly delayMsMax: number
}

/** The stored part of a PartitionClock. */
export interface PartitionTime {
  time: number
  /** The wall time of the last record with a plausible timestamp. */
  activeMs: number
  hasJumped: boolean
  /** Its first timestamp while that is unconfirmed, or else NO_TIME. */
  first: number
}

/** The highest event time of a source in any partition, as far as this task knows. */
export interface Newest {
  time: number
  /** The highest first timestamp of a partition. */
  first: number
}

const presumed = ({ time, first }: Newest): number => (time === NO_TIME ? first : time)

/** The confirmed and the presumed time that an idle partition may adopt from a wall time on. */
export type Sample = [time: number, presumed: number, fromMs: number]

/** The newest time of one step's inputs, with its recent past. */
export class Pace {
  /** Oldest first. Only the first may be in force. */
  readonly samples: Sample[]
  readonly #idleMs: number
  readonly #all: ReadonlyMap<Newest, boolean>
  #peers: Newest[] | undefined

  /** `all` tells of each input whether it is a table. */
  constructor({ idleMs }: TimeSettings, samples: Sample[], all: ReadonlyMap<Newest, boolean>) {
    this.samples = samples
    this.#idleMs = idleMs
    this.#all = all
  }

  /** A table's timestamps say nothing about the progress of streams, so they count only alone. */
  get peers(): readonly Newest[] {
    if (this.#peers !== undefined) return this.#peers
    const all = [...this.#all.keys()]
    const streams = all.filter((one) => !this.#all.get(one))
    return (this.#peers = streams.length > 0 ? streams : all)
  }

  /** With `trusts`, an unconfirmed time counts. */
  highest(trusts: boolean): number {
    return this.peers.reduce(
      (max, one) => Math.max(max, trusts ? presumed(one) : one.time),
      NO_TIME,
    )
  }

  note(nowMs: number): void {
    const { samples } = this
    const [time, first] = [this.highest(false), this.highest(true)]
    const [lastTime = NO_TIME, lastFirst = NO_TIME, lastMs = -1] = samples.at(-1) ?? []
    const fromMs = nowMs + this.#idleMs
    if (time > lastTime || first > lastFirst) {
      if (lastMs >= fromMs) samples.pop()
      samples.push([time, first, lastMs >= fromMs ? lastMs : fromMs + this.#idleMs / SAMPLES])
    }
    // `idleMs` may have been longer, or the clock ahead.
    for (const sample of samples) sample[2] = Math.min(sample[2], fromMs + this.#idleMs / SAMPLES)
    while ((samples[1]?.[2] ?? Infinity) <= nowMs) samples.shift()
  }
}

/** The time of one source in one partition, for one step. */
export class PartitionClock {
  readonly saved: PartitionTime
  readonly #settings: TimeSettings
  readonly #isTable: boolean
  /** Whether the source feeds the table of a join. */
  readonly #trusts: boolean
  readonly #own: Newest
  readonly #pace: Pace
  /** The timestamp of the present record, if it may move the time. */
  #admitted = NO_TIME

  constructor(
    settings: TimeSettings,
    source: { readonly isTable: boolean },
    saved: PartitionTime,
    own: Newest,
    pace: Pace,
    trusts: boolean,
  ) {
    this.saved = saved
    this.#settings = settings
    this.#isTable = source.isTable
    this.#trusts = trusts
    this.#own = own
    this.#pace = pace
  }

  /** Notes a record before it is processed. Returns how many it has found to be too far ahead. */
  admit(timestamp: number, nowMs: number): number {
    const { saved } = this
    const own = this.#own
    this.#admitted = NO_TIME
    if (timestamp > nowMs + this.#settings.aheadMsMax) return 1
    let ahead = 0
    if (saved.first !== NO_TIME) {
      if (!this.#confirmBy(timestamp)) ahead++
      saved.first = NO_TIME
    } else if (own.time === NO_TIME && !this.#trusts) {
      saved.activeMs = nowMs
      saved.first = timestamp
      own.first = Math.max(own.first, timestamp)
      return 0
    }
    saved.hasJumped = !saved.hasJumped && own.time !== NO_TIME && timestamp > own.time + JUMP_MS_MAX
    if (saved.hasJumped) return ahead + 1
    saved.activeMs = nowMs
    own.time = Math.max(own.time, timestamp)
    this.#admitted = timestamp
    return ahead
  }

  /** Returns whether a record of another partition has now confirmed the first timestamp. */
  confirm(): boolean {
    const { first } = this.saved
    const confirms = (time: number): boolean =>
      time !== NO_TIME && time !== first && this.#confirmBy(time)
    return first !== NO_TIME && this.#pace.peers.map(presumed).some(confirms)
  }

  /** Moves the time after a record. A table may have more changes with the same timestamp. */
  pass(timestamp: number = this.#admitted): void {
    this.adopt(this.#isTable ? timestamp - 1 : timestamp)
  }

  adopt(time: number): void {
    if (time > this.saved.time) this.saved.time = time
  }

  /** Returns the time that the partition may adopt if it is found empty after this call. */
  offer(nowMs: number): number {
    if (nowMs < this.#idleAtMs) return NO_TIME
    this.#pace.note(nowMs)
    const [time = NO_TIME, fromMs = 0] = this.#offers[0] ?? []
    return Math.max(fromMs <= nowMs ? time : NO_TIME, nowMs - this.#settings.delayMsMax)
  }

  /** The wall time from which an offer is worth a check. With `rests`, the wall clock's is once. */
  offerAtMs(rests: boolean): number {
    const { time } = this.saved
    const followedMs = time + this.#settings.delayMsMax
    const [, fromMs = Infinity] = this.#offers.find(([offered]) => offered > time) ?? []
    const followMs = rests && followedMs >= this.#idleAtMs ? Infinity : followedMs + FOLLOW_MS
    return Math.max(this.#idleAtMs, Math.min(fromMs, followMs))
  }

  /** A join's table has no producer to wait for. */
  get #offers(): [time: number, fromMs: number][] {
    if (this.#isTable && this.#trusts) return [[this.#pace.highest(this.#trusts), 0]]
    return this.#pace.samples.map((sample) => [sample[this.#trusts ? 1 : 0], sample[2]])
  }

  #confirmBy(time: number): boolean {
    const { first } = this.saved
    if (first > time + JUMP_MS_MAX) return false
    this.#own.time = Math.max(this.#own.time, first)
    this.saved.first = NO_TIME
    this.pass(first)
    return true
  }

  get #idleAtMs(): number {
    const { idleMs } = this.#settings
    return (this.#isTable && this.#trusts) || idleMs === 0 ? 0 : this.saved.activeMs + idleMs
  }
}

/** The stored part of a StepClock. */
export interface StepTime {
  /** The time of all inputs. */
  reached: number
  /** The same, less the grace. It stays if a later program has a longer grace. */
  time: number
  /** The last time that each task has reported. */
  marks: number[]
  /** The last time that this task has reported to all. */
  announced: number
}

/** The time of a stateful step in one task, or the offset up to which it has a table's rows. */
export class StepClock {
  readonly saved: StepTime
  readonly #feeders: readonly { readonly time: number }[]
  readonly #graceMs: number
  readonly #owner: number | undefined
  #frozen: number | undefined

  /** `feeders` come before the step. Only the first `senders` tasks have any, or only `owner`. */
  constructor(
    saved: StepTime,
    feeders: readonly { readonly time: number }[],
    { senders, owner, graceMs }: { senders: number; owner: number | undefined; graceMs: number },
  ) {
    this.saved = saved
    this.#feeders = feeders
    this.#graceMs = graceMs
    this.#owner = owner
    const length = owner === undefined ? senders : 1
    saved.marks = Array.from({ length }, (_, task) => saved.marks[task] ?? NO_TIME)
  }

  /** Returns the time that this task can report. */
  mark(): number {
    if (this.#frozen !== undefined) return this.#frozen
    let mark = this.#feeders[0]?.time ?? NO_TIME
    for (const { time } of this.#feeders) if (time < mark) mark = time
    return mark
  }

  /** Keeps the mark where it is, or lets it go on. */
  freeze(isFrozen: boolean): void {
    this.#frozen = isFrozen ? this.mark() : undefined
  }

  /** Takes the report of a task. All records that it sent before must have been processed. */
  report(from: number, mark: number): void {
    const { saved } = this
    if (from !== (this.#owner ?? from)) return
    const task = this.#owner === undefined ? from : 0
    if (saved.marks[task] === mark || (task >= saved.marks.length && mark === NO_TIME)) return
    // The sender may have seen new partitions first.
    while (saved.marks.length < task) saved.marks.push(NO_TIME)
    saved.marks[task] = mark
    let lowest = mark
    for (const other of saved.marks) if (other < lowest) lowest = other
    saved.reached = Math.max(saved.reached, lowest)
    saved.time = Math.max(saved.time, lowest - this.#graceMs)
  }
}
