// Paces all scrubs of a broker. Background scrubs share one rate limit. Every scrub yields to
// producers, whose appends show in the journal on leaders and followers alike.
import { KiB } from '../../base/units.ts'
import { sleep } from '../../flow/backoff.ts'
import type { ScrubPace } from '../../flow/inspection.ts'
import { Pace } from '../../flow/pace.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Counter } from '../../ports/telemetry.ts'

/** A smaller read counts as this much, because it costs the device about the same. */
const READ_BYTES_MIN = 32 * KiB
/** Producers count as active for this long after an append. */
const PRODUCING_MS = 1000
/** Shorter delays add up before a scrub sleeps. */
const SLEEP_MS_MIN = 10
/** A scrub yields to producers once per this many bytes. */
const STEP_BYTES = 256 * KiB

/** Options of a Throttle. */
export interface ThrottleOptions {
  readonly clock: Clock
  readonly bytesRead: Counter
  bytesPerSecond(): number
  /** A number that changes with every append. */
  appended(): number
}

/** A pace that counts the bytes of its scrub. */
export interface CountingPace extends ScrubPace {
  readonly bytesRead: number
}

/** The limits of one broker. */
export class Throttle {
  readonly #options: ThrottleOptions
  readonly #idle: Pace
  /** The time at which the background scrubs have paid for their reads. */
  #paidMs = 0
  #appended = 0
  #appendedMs = -Infinity

  constructor(options: ThrottleOptions) {
    this.#options = options
    this.#idle = new Pace({ clock: options.clock, isBusy: () => this.#isProducing() })
  }

  /** Returns the pace of one scrub. An urgent scrub ignores the rate limit. */
  paceOf(signal: AbortSignal, isUrgent: boolean): CountingPace {
    const { clock } = this.#options
    let stepBytes = 0
    const pace = {
      bytesRead: 0,
      pause: (delayMs: number) => sleep(clock, delayMs, signal),
      spend: async (bytes: number) => {
        const cost = Math.max(bytes, READ_BYTES_MIN)
        pace.bytesRead += bytes
        this.#options.bytesRead.value += bytes
        signal.throwIfAborted()
        const delayMs = isUrgent ? 0 : this.#charge(cost)
        if (delayMs >= SLEEP_MS_MIN) await pace.pause(delayMs)
        stepBytes += cost
        if (stepBytes < STEP_BYTES) return
        stepBytes = 0
        await (this.#idle.isBusy ? this.#idle.turn(signal) : pace.pause(0))
      },
    }
    return pace
  }

  /** Returns the delay that keeps the rate. */
  #charge(bytes: number): number {
    const nowMs = this.#options.clock.monotonicMs()
    const rate = this.#options.bytesPerSecond()
    this.#paidMs = Math.max(this.#paidMs, nowMs) + (rate > 0 ? (bytes / rate) * 1000 : 0)
    return this.#paidMs - nowMs
  }

  #isProducing(): boolean {
    const nowMs = this.#options.clock.monotonicMs()
    const appended = this.#options.appended()
    if (appended !== this.#appended) this.#appendedMs = nowMs
    this.#appended = appended
    return nowMs - this.#appendedMs < PRODUCING_MS
  }
}
