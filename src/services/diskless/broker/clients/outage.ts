// Judges one broker's access to one store from its probes. The class is pure.
//
//   working ──probes fail──▶ out ──a peer reaches the store, and probes still fail──▶ marked
//   out ──a probe succeeds──▶ working          marked ──probes succeed for long──▶ working
//
// Only a marked broker gives its partitions away. An outage of the store itself has no witness, so
// it moves nothing.
import { assert } from '../../../../base/assert.ts'

/** The pause between two probes. */
export const PROBE_MS = 2_000
/** Shorter failures are no outage. */
const OUT_MS = 4_000
/** The time for this broker's probes to succeed too, if the witness has seen the store return. */
const WITNESS_MS = 2 * PROBE_MS
/** A mark goes after this long without a failure. The time doubles with each early relapse. */
const RECOVERY_MS_MIN = 30_000
const RECOVERY_MS_MAX = 600_000

/** The results of the probes. All times are monotonic. */
export class Outage {
  /** The start and the end of the latest probe that has succeeded. */
  #success = { startedMs: -Infinity, endedMs: -Infinity }
  #suspectedMs = -Infinity
  #failedMs = -Infinity
  /** Set if a probe has failed that started after the latest success. */
  #reason: string | null = null
  #witnessedMs = Infinity
  #recoveryMs = RECOVERY_MS_MIN
  #unmarkedMs = -Infinity

  /** Starts a series of probes. */
  suspect(nowMs: number): void {
    this.#suspectedMs = nowMs
    this.#failedMs = nowMs
  }

  /** Whether the latest probe of this series has succeeded. */
  get isCleared(): boolean {
    return this.#reason === null && this.#success.endedMs >= this.#suspectedMs
  }

  /** Takes the result of a probe. Probes overlap, so an older one may end later. */
  probed(startedMs: number, endedMs: number, failure: string | null): void {
    assert(startedMs <= endedMs, 'A probe ends after its start')
    if (startedMs < this.#success.startedMs) return
    this.#reason = failure
    if (failure !== null) this.#failedMs = endedMs
    else {
      this.#success = { startedMs, endedMs }
      this.#witnessedMs = Infinity
    }
  }

  /** Why the store is out, or null. */
  reasonAt(nowMs: number): string | null {
    const sinceMs = Math.max(this.#success.endedMs, this.#suspectedMs)
    return nowMs - sinceMs >= OUT_MS ? this.#reason : null
  }

  /** Notes that another broker has just reached the store. */
  witnessed(nowMs: number): void {
    if (this.reasonAt(nowMs) !== null) this.#witnessedMs = Math.min(this.#witnessedMs, nowMs)
  }

  /** Whether the broker should have the mark. */
  deservesMark(nowMs: number, isMarked: boolean): boolean {
    if (!isMarked) return this.#reason !== null && nowMs - this.#witnessedMs >= WITNESS_MS
    const isWorking = this.isCleared && nowMs - this.#success.endedMs < OUT_MS
    return !isWorking || nowMs - this.#failedMs < this.#recoveryMs
  }

  /** Notes that the mark was set or removed. */
  marked(nowMs: number, isMarked: boolean): void {
    if (!isMarked) this.#unmarkedMs = nowMs
    else if (nowMs - this.#unmarkedMs >= RECOVERY_MS_MAX) this.#recoveryMs = RECOVERY_MS_MIN
    else this.#recoveryMs = Math.min(2 * this.#recoveryMs, RECOVERY_MS_MAX)
  }
}
