// Holds back this broker's commits while the controller records a moment (moments/capture.ts). Once
// every gate is closed and drained, each transaction has all of its commit markers or none.
// Writes and aborts go on. A gate opens by itself if the controller does not return.
//
//   open ──hold──▶ draining ──earlier commits are complete──▶ held ──release or timeout──▶ open
import type { CoordinatorRuntime } from '../../../coordinator/runtime.ts'
import { sleep } from '../../../flow/backoff.ts'
import type { Cancel, Clock } from '../../../ports/clock.ts'
import type { Shard } from '../core/shard.ts'

/** Maximum wait for earlier commits, and maximum delay of a commit. */
const DRAIN_MS = 500
const HOLD_MS = 1500
const POLL_MS = 1

interface Hold {
  readonly token: number
  readonly opened: PromiseWithResolvers<void>
  readonly cancel: Cancel
  /** The shards that were drained. Null until then. */
  shards: readonly Shard[] | null
}

/** The gate of one broker's coordinators. */
export class CommitGate {
  readonly #clock: Clock
  readonly #runtime: CoordinatorRuntime<Shard>
  #hold: Hold | null = null
  /** The commits that have passed, and are not yet decided. */
  #passed = 0

  constructor(clock: Clock, runtime: CoordinatorRuntime<Shard>) {
    this.#clock = clock
    this.#runtime = runtime
  }

  /** Runs `commit` once the gate is open. */
  async pass<T>(commit: () => Promise<T>): Promise<T> {
    while (this.#hold !== null) await this.#hold.opened.promise
    this.#passed++
    try {
      return await commit()
    } finally {
      this.#passed--
    }
  }

  /** Closes the gate and drains it. Resolves to false, with an open gate, if that fails. */
  async hold(token: number): Promise<boolean> {
    if (this.#hold !== null) return false
    const cancel = this.#clock.after(HOLD_MS, () => this.release(token))
    const hold: Hold = { token, opened: Promise.withResolvers(), cancel, shards: null }
    this.#hold = hold
    const deadlineMs = this.#clock.monotonicMs() + DRAIN_MS
    while (this.#hold === hold && this.#runtime.listingCode === 0) {
      if (this.#isDrained) {
        hold.shards = this.#runtime.states()
        return true
      }
      if (this.#clock.monotonicMs() >= deadlineMs) break
      await sleep(this.#clock, POLL_MS)
    }
    this.release(token)
    return false
  }

  /** Opens the gate. Returns whether it has held since `hold`, with the same shards. */
  release(token: number): boolean {
    const hold = this.#hold
    if (hold?.token !== token) return false
    this.#hold = null
    hold.cancel()
    hold.opened.resolve()
    // A shard that was loaded meanwhile may have sent the markers of a commit in its log.
    const shards = this.#runtime.states()
    return (
      hold.shards?.length === shards.length && shards.every((one) => hold.shards?.includes(one))
    )
  }

  get #isDrained(): boolean {
    const isCommitting = (shard: Shard): boolean =>
      shard.active().some(({ status }) => status === 'PrepareCommit')
    return this.#passed === 0 && !this.#runtime.states().some(isCommitting)
  }
}
