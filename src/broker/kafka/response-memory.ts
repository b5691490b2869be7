// Bounds the memory of unsent responses across all connections. A fetch reserves memory before
// reading and gets at most an eighth of the free budget. Many slow consumers therefore get smaller
// responses, and eventually wait. Bytes in socket queues are counted separately.
//
// If either count reaches its limit, the broker is under memory pressure. It then stops reading
// from slow clients, and the listener closes stalled ones.
import { assert } from '../../base/assert.ts'
import { KiB, MiB } from '../../base/units.ts'

/** One response may reserve at most 1/SHARE of the free budget. */
const SHARE = 8
/** Smaller requests are rounded up to this, because a read returns at least one whole batch. */
const RESERVED_MIN = MiB
/** Fetches wait if less than this can be granted. */
const GRANT_MIN = 64 * KiB
/** Maximum waiters woken per release. */
const WAKEUPS_MAX = 8

/** Accounts for the memory of unsent responses. */
export class ResponseMemory {
  readonly budgetBytes: number
  #usedBytes = 0
  #queuedBytes = 0
  readonly #waiting = new Set<() => void>()

  /** `budgetBytes` limits fetched records. Each response may exceed its share by one batch. */
  constructor(budgetBytes: number) {
    assert(budgetBytes >= MiB, 'The response budget holds at least one common batch')
    this.budgetBytes = budgetBytes
  }

  /** Bytes reserved for or held by fetch responses. */
  get usedBytes(): number {
    return this.#usedBytes
  }

  /** Response bytes in socket queues. */
  get queuedBytes(): number {
    return this.#queuedBytes
  }

  /** True under memory pressure, when slow clients delay others. */
  get underPressure(): boolean {
    return this.#grantMax() < GRANT_MIN || this.#queuedBytes > this.budgetBytes
  }

  /** Returns the largest reservation currently allowed. */
  #grantMax(): number {
    return Math.floor((this.budgetBytes - this.#usedBytes) / SHARE)
  }

  /** Reserves memory for a response. Returns the bytes granted, or 0 if the caller must wait. */
  reserve(wanted: number): number {
    const left = this.#grantMax()
    if (left < GRANT_MIN) return 0
    const granted = Math.min(Math.max(wanted, RESERVED_MIN), left)
    this.#usedBytes += granted
    return granted
  }

  /** Releases reserved bytes. A negative value charges for a batch that exceeded its grant. */
  release(bytes: number): void {
    this.#usedBytes -= bytes
    assert(this.#usedBytes >= 0, 'Used response memory is not negative')
    if (bytes <= 0 || this.#waiting.size === 0) return
    let left = WAKEUPS_MAX
    for (const run of this.#waiting) {
      if (left-- === 0 || this.#grantMax() < GRANT_MIN) return
      this.#waiting.delete(run)
      run()
    }
  }

  /** Calls `run` once when memory may be available. Returns a cancel function. */
  onFreed(run: () => void): () => void {
    this.#waiting.add(run)
    return () => this.#waiting.delete(run)
  }

  /** Adjusts the total socket queue size by `bytes`, which may be negative. */
  queued(bytes: number): void {
    this.#queuedBytes += bytes
    assert(this.#queuedBytes >= 0, 'The queued byte count is not negative')
  }
}
