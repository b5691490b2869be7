// The sessions and rebalance timeouts of a modern group's members. They exist only in memory, so a
// new coordinator starts them again.
import type { Instant } from '../classic/types.ts'

/** The monotonic deadlines of a group's members. A member that misses one is removed. */
export class Deadlines {
  readonly #sessions = new Map<string, number>()
  readonly #rebalances = new Map<string, number>()
  #earliestMs = Infinity

  /** No deadline is earlier. A renewal does not update it, so a heartbeat takes constant time. */
  get earliestMs(): number {
    return this.#earliestMs
  }

  renewSession(memberId: string, timeoutMs: number, at: Instant): void {
    this.#set(this.#sessions, memberId, at.monotonicMs + timeoutMs)
  }

  /** Starts the time within which a member must give up partitions, unless it runs already. */
  startRebalance(memberId: string, timeoutMs: number, at: Instant): void {
    if (this.#rebalances.has(memberId)) return
    this.#set(this.#rebalances, memberId, at.monotonicMs + timeoutMs)
  }

  endRebalance(memberId: string): void {
    this.#rebalances.delete(memberId)
  }

  remove(memberId: string): void {
    this.#sessions.delete(memberId)
    this.#rebalances.delete(memberId)
  }

  extend(byMs: number): void {
    for (const deadlines of [this.#sessions, this.#rebalances]) {
      for (const [memberId, dueMs] of deadlines) deadlines.set(memberId, dueMs + byMs)
    }
  }

  /** Takes the deadlines that the same members had in `old`, so that a restore renews none. */
  inherit(old: Deadlines): void {
    for (const [own, before] of [
      [this.#sessions, old.#sessions],
      [this.#rebalances, old.#rebalances],
    ] as const) {
      for (const [memberId, dueMs] of own) this.#set(own, memberId, before.get(memberId) ?? dueMs)
    }
  }

  /** Removes and returns the members that have missed a deadline. */
  takeExpired(at: Instant): string[] {
    const expired: string[] = []
    this.#earliestMs = Infinity
    for (const deadlines of [this.#sessions, this.#rebalances]) {
      for (const [memberId, dueMs] of deadlines) {
        if (dueMs > at.monotonicMs) this.#earliestMs = Math.min(this.#earliestMs, dueMs)
        else {
          expired.push(memberId)
          this.remove(memberId)
        }
      }
    }
    return expired
  }

  #set(deadlines: Map<string, number>, memberId: string, dueMs: number): void {
    deadlines.set(memberId, dueMs)
    this.#earliestMs = Math.min(this.#earliestMs, dueMs)
  }
}
