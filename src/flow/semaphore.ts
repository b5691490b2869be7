// A weighted FIFO semaphore that bounds requests or bytes in flight. Small requests never overtake
// a large one, which could otherwise starve. The wait queue is bounded too. When it is full,
// `acquire` throws `retry`, so callers see overload immediately.
import { assert } from '../base/assert.ts'
import { OperatingError } from '../base/errors.ts'

/** The limits of a semaphore. */
export interface SemaphoreLimits {
  /** The maximum number of units held at once. */
  readonly unitsMax: number
  /** The maximum length of the wait queue. */
  readonly waitersMax: number
}

interface Waiter {
  readonly units: number
  readonly grant: () => void
  readonly fail: (error: OperatingError) => void
}

/** Grants units to callers in arrival order. */
export class Semaphore {
  readonly #limits: SemaphoreLimits
  /** A Set preserves arrival order and lets an aborted waiter leave from the middle. */
  readonly #waiters = new Set<Waiter>()
  #free: number
  #closed = false

  constructor(limits: SemaphoreLimits) {
    assert(limits.unitsMax > 0, 'unitsMax must be positive')
    assert(limits.waitersMax >= 0, 'waitersMax must not be negative')
    this.#limits = limits
    this.#free = limits.unitsMax
  }

  /** The number of available units. */
  get free(): number {
    return this.#free
  }

  /** The number of queued requests. */
  get waiting(): number {
    return this.#waiters.size
  }

  /**
   * Waits for `units`, capped at `unitsMax`, and returns an idempotent release function. Throws
   * `retry` if the queue is full, `closed` after `close`, and the abort reason if `signal` aborts.
   */
  async acquire(units: number, signal?: AbortSignal): Promise<() => void> {
    assert(units > 0, 'A request is for a positive number of units')
    if (this.#closed) throw closedError()
    signal?.throwIfAborted()
    const granted = Math.min(units, this.#limits.unitsMax)
    if (this.#waiters.size > 0 || granted > this.#free) await this.#wait(granted, signal)
    else this.#free -= granted
    let held = true
    return () => {
      if (!held) return
      held = false
      this.#free += granted
      assert(this.#free <= this.#limits.unitsMax, 'Released more units than were acquired')
      this.#grant()
    }
  }

  /** Runs `task` while holding `units`, and releases them even if it throws. */
  async with<T>(units: number, task: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    const release = await this.acquire(units, signal)
    try {
      return await task()
    } finally {
      release()
    }
  }

  /** Rejects all current and future waiters. Holders may still release their units. */
  close(): void {
    this.#closed = true
    const waiters = [...this.#waiters]
    this.#waiters.clear()
    for (const waiter of waiters) waiter.fail(closedError())
  }

  #wait(units: number, signal: AbortSignal | undefined): Promise<void> {
    if (this.#waiters.size >= this.#limits.waitersMax) {
      throw new OperatingError('retry', `Cannot queue: ${this.#waiters.size} requests are waiting`)
    }
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        this.#waiters.delete(waiter)
        reject(signal?.reason as Error)
        // If this waiter was at the head, the ones behind it may now fit.
        this.#grant()
      }
      const waiter: Waiter = {
        units,
        grant: () => {
          signal?.removeEventListener('abort', onAbort)
          resolve()
        },
        fail: (error) => {
          signal?.removeEventListener('abort', onAbort)
          reject(error)
        },
      }
      this.#waiters.add(waiter)
      signal?.addEventListener('abort', onAbort, { once: true })
    })
  }

  /** Grants requests from the head of the queue until one does not fit. */
  #grant(): void {
    for (const waiter of this.#waiters) {
      if (waiter.units > this.#free) return
      this.#free -= waiter.units
      this.#waiters.delete(waiter)
      waiter.grant()
    }
  }
}

const closedError = (): OperatingError =>
  new OperatingError('closed', 'Cannot wait for units: the semaphore is closed')
