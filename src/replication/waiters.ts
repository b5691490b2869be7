// A queue of requests that wait for an offset, such as produce requests waiting for the high
// watermark. The queue is sorted by offset, so completion only removes from the front. It has no
// clock. The owner enforces deadlines by calling `expire`.
import { must } from '../base/assert.ts'

interface Waiter {
  readonly end: number
  readonly deadlineMs: number
  readonly done: (code: number) => void
}

/** A queue of callbacks ordered by the offset they wait for. */
export class Waiters {
  #queue: Waiter[] = []
  #head = 0

  /** Number of pending waiters. */
  get size(): number {
    return this.#queue.length - this.#head
  }

  /** Adds a waiter. Takes constant time if offsets arrive in ascending order, as most do. */
  add(end: number, deadlineMs: number, done: (code: number) => void): void {
    const queue = this.#queue
    let at = queue.length
    while (at > this.#head && must(queue[at - 1], 'waiter').end > end) at--
    if (at === queue.length) queue.push({ end, deadlineMs, done })
    else queue.splice(at, 0, { end, deadlineMs, done })
  }

  /** Completes the waiters at or below offset `end` with code 0. */
  completeUpTo(end: number): void {
    while (this.#head < this.#queue.length) {
      const waiter = must(this.#queue[this.#head], 'waiter')
      if (waiter.end > end) break
      this.#head++
      waiter.done(0)
    }
    if (this.#head === this.#queue.length) {
      this.#queue.length = 0
      this.#head = 0
    } else if (this.#head > 1024) {
      this.#queue = this.#queue.slice(this.#head)
      this.#head = 0
    }
  }

  /** Fails the waiters whose deadline is at or before `nowMs`. */
  expire(nowMs: number, code: number): void {
    const waiting = this.#queue.slice(this.#head)
    if (!waiting.some((waiter) => waiter.deadlineMs <= nowMs)) return
    this.#queue = waiting.filter((waiter) => waiter.deadlineMs > nowMs)
    this.#head = 0
    for (const waiter of waiting) if (waiter.deadlineMs <= nowMs) waiter.done(code)
  }

  /** Fails the waiters above offset `end`. */
  failAbove(end: number, code: number): void {
    const waiting = this.#queue.slice(this.#head)
    this.#queue = waiting.filter((waiter) => waiter.end <= end)
    this.#head = 0
    for (const waiter of waiting) if (waiter.end > end) waiter.done(code)
  }

  /** Fails all waiters. */
  fail(code: number): void {
    const waiting = this.#queue.slice(this.#head)
    this.#queue = []
    this.#head = 0
    for (const waiter of waiting) waiter.done(code)
  }
}

interface Condition {
  readonly isMet: () => boolean
  readonly deadlineMs: number
  readonly resolve: (wasMet: boolean) => void
}

/** Requests that wait for something other than an offset. Each check tests all of them. */
export class ConditionWaiters {
  #waiting: Condition[] = []

  get size(): number {
    return this.#waiting.length
  }

  /** Resolves with true once `isMet` holds, or with false at the deadline. */
  wait(isMet: () => boolean, deadlineMs: number): Promise<boolean> {
    if (isMet()) return Promise.resolve(true)
    return new Promise((resolve) => this.#waiting.push({ isMet, deadlineMs, resolve }))
  }

  /** Completes the conditions that are met. */
  check(): void {
    if (this.#waiting.length > 0) this.#finish(({ isMet }) => isMet(), true)
  }

  /** Fails the conditions whose deadline is at or before `nowMs`. */
  expire(nowMs: number): void {
    if (this.#waiting.length > 0) this.#finish(({ deadlineMs }) => deadlineMs <= nowMs, false)
  }

  #finish(isDue: (condition: Condition) => boolean, wasMet: boolean): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const condition of waiting) {
      if (isDue(condition)) condition.resolve(wasMet)
      else this.#waiting.push(condition)
    }
  }
}
