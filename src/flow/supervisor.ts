// Supervises background tasks that no caller awaits, so that none fails silently (INV-83). A failed
// task is reported by name. The supervisor never restarts a task. A task that can recover must do
// so itself. A bug halts the supervisor for good, which blocks the ports of halting.ts.
//
//   open ──drain()──▶ draining        (tasks may now also end with OperatingError `closed`)
//   any state ──a failed assertion, or an exception in a callback──▶ halted
import { AssertionError, assert } from '../base/assert.ts'
import { OperatingError, asError } from '../base/errors.ts'
import type { Clock } from '../ports/clock.ts'

/** Receives the name and error of each failed task. It must not throw. */
export type TaskFailed = (task: string, error: unknown) => void

/** Watches named promises. */
export class Supervisor {
  /** The clock of tasks that retry by themselves. Its callbacks need `guard`. */
  readonly clock: Clock | undefined
  readonly #onFailure: TaskFailed
  readonly #running = new Map<Promise<void>, string>()
  readonly #haltListeners = new Set<(bug: Error) => void>()
  #draining = false
  #bug: Error | null = null

  /** `onFailure` is called once per failed task, until the supervisor halts. */
  constructor(onFailure: TaskFailed, clock?: Clock) {
    this.clock = clock
    this.#onFailure = onFailure
  }

  /** The error that halted the supervisor, or null. */
  get bug(): Error | null {
    return this.#bug
  }

  /** Halts at once. The listeners run in a microtask, after the failed operation has unwound. */
  halt(bug: Error): void {
    this.#bug ??= bug
    void Promise.resolve(this.#bug).then((first) => {
      for (const listener of this.#haltListeners) {
        this.#haltListeners.delete(listener)
        this.guard(() => listener(first))
      }
    })
  }

  /** Calls `listener` once after the halt, even a past one. Returns a function that cancels it. */
  onHalt(listener: (bug: Error) => void): () => void {
    this.#haltListeners.add(listener)
    if (this.#bug !== null) this.halt(this.#bug)
    return () => void this.#haltListeners.delete(listener)
  }

  /** Runs a callback that has no caller to handle its errors. Any exception halts. */
  guard<T>(callback: () => T): T | undefined {
    try {
      return callback()
    } catch (error) {
      this.halt(asError(error))
      return undefined
    }
  }

  /** Watches `task` under a descriptive name, such as `raft driver` or `upload orders-3`. */
  watch(name: string, task: Promise<unknown>): void {
    assert(name !== '', 'A task has a name')
    const watched: Promise<void> = task.then(
      () => {
        this.#running.delete(watched)
      },
      (error: unknown) => {
        this.#running.delete(watched)
        if (error instanceof AssertionError) this.halt(error)
        if (this.#bug === null && !this.#isExpected(error)) this.#onFailure(name, error)
      },
    )
    this.#running.set(watched, name)
  }

  /** Starts and watches `task`. A synchronous throw also counts as a failure. */
  run(name: string, task: () => Promise<unknown>): void {
    this.watch(name, Promise.resolve().then(task))
  }

  /** The names of unfinished tasks, in registration order. */
  get running(): readonly string[] {
    return [...this.#running.values()]
  }

  /**
   * Waits for all tasks, including those added during the wait. From this call on, `closed` errors
   * are ignored, because tasks in flight get them when their dependencies shut down.
   */
  async drain(): Promise<void> {
    this.#draining = true
    while (this.#running.size > 0) await Promise.all(this.#running.keys())
  }

  #isExpected(error: unknown): boolean {
    return this.#draining && error instanceof OperatingError && error.kind === 'closed'
  }
}
