// The calls of one asynchronous step in one task. The calls of a key run one after the other, and
// those of different keys at once, up to the step's limit. Results leave in the order of their
// records, so they do not depend on which call was faster.
import type { Asynchronous } from './graph.ts'
import type { Item } from './record.ts'

/** A commit waits for the calls that have not started, so a task queues only so much work. */
const QUEUE_MS = 500

type Maybe = Promise<unknown> | undefined

/** A record whose call has not been judged. */
export interface Pending {
  readonly item: Item
  /** The start of its call while that runs. */
  startMs?: number | undefined
}

/** The task's side. `finish` gets a function that returns the result or throws. */
export interface Judge {
  now(): number
  finish(item: Item, outcome: () => unknown): void
}

/** One step's calls. */
export class Effects {
  readonly step: Asynchronous
  /** Oldest first. */
  readonly pending: Set<Pending> = new Set()
  readonly #judge: Judge
  /** The end of the last record of each key, and of all. */
  readonly #tails = new Map<string | null, Promise<void>>()
  #last: Promise<void> | undefined
  #queued = 0
  #isClosed = false

  constructor(step: Asynchronous, judge: Judge) {
    this.step = step
    this.#judge = judge
  }

  get isFull(): boolean {
    const { pendingMax, callMs } = this.step.limit
    return this.pending.size >= pendingMax || this.#queued * callMs >= QUEUE_MS
  }

  /** Returns the record's end, unless its call has returned at once. */
  take(item: Item): Promise<void> | undefined {
    const { key } = item
    const { step } = this
    const before = this.#tails.get(key)
    let call: Maybe
    if (before === undefined && step.limit.take()) {
      try {
        call = step.call(item)
      } finally {
        if (call === undefined) step.limit.release()
      }
      step.limit.quickCalls++
      if (call === undefined) return undefined
    }
    step.limit.quickCalls = 0
    const pending = { item, startMs: call === undefined ? undefined : this.#judge.now() }
    this.pending.add(pending)
    const end = this.#run(pending, call, before, step.emits ? this.#last : undefined).then(() => {
      if (this.#tails.get(key) === end) this.#tails.delete(key)
    })
    if (key !== null) this.#tails.set(key, end)
    return (this.#last = end)
  }

  /** Starts no further call, because a successor repeats them. One that hangs loses its place. */
  close(): void {
    this.#isClosed = true
    for (const pending of this.pending) this.#release(pending)
  }

  async #run(pending: Pending, started: Maybe, before: Maybe, turn: Maybe): Promise<void> {
    const { step } = this
    if (started === undefined) {
      this.#queued++
      await before
      await step.limit.wait()
      this.#queued--
      pending.startMs = this.#judge.now()
    }
    let outcome: () => unknown
    try {
      const result = await (started ?? (this.#isClosed ? undefined : step.call(pending.item)))
      outcome = () => result
    } catch (cause) {
      outcome = () => {
        throw cause
      }
    }
    const nowMs = this.#judge.now()
    step.limit.callMs = (step.limit.callMs + nowMs - (pending.startMs ?? nowMs)) / 2
    this.#release(pending)
    await turn
    if (!this.#isClosed) this.#judge.finish(pending.item, outcome)
    this.pending.delete(pending)
  }

  #release(pending: Pending): void {
    if (pending.startMs !== undefined) this.step.limit.release()
    pending.startMs = undefined
  }
}
