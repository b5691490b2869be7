// Deduplicates the logging of repeated failures. An object store outage, for example, fails every
// partition, snapshot and reader, each with a different key. The log gets one line per distinct
// cause, and one line with the failure count when all sources have recovered.
import { asError, OperatingError } from '../base/errors.ts'
import type { Clock } from '../ports/clock.ts'
import type { Telemetry } from '../ports/telemetry.ts'

/** The maximum number of remembered causes. Reaching it clears them all. */
const CAUSES_MAX = 1_000
/** The maximum number of remembered failing sources. Reaching it clears them all. */
const SOURCES_MAX = 100_000
/** A cause is logged again if it recurs after this long without an occurrence. */
const QUIET_MS = 300_000

/** The event names to log. */
export interface FailureEvents {
  /** Logged on failure, for example "cannot archive". */
  readonly failing: string
  /** Logged once all sources have recovered. */
  readonly recovered: string
}

/** Tracks which sources are failing and logs each distinct cause once. */
export class FailureLog {
  readonly #telemetry: Pick<Telemetry, 'log'>
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #events: FailureEvents
  readonly #failing = new Set<unknown>()
  /** The monotonic time of each cause's latest occurrence. */
  readonly #lastSeenMs = new Map<string, number>()
  #failures = 0

  constructor(
    telemetry: Pick<Telemetry, 'log'>,
    clock: Pick<Clock, 'monotonicMs'>,
    events: FailureEvents,
  ) {
    this.#telemetry = telemetry
    this.#clock = clock
    this.#events = events
  }

  /** Records a failure of `source` and logs it unless the same cause occurred recently. */
  report(source: unknown, error: unknown, fields: Readonly<Record<string, unknown>>): void {
    if (this.#failing.size >= SOURCES_MAX) this.#failing.clear()
    this.#failing.add(source)
    this.#failures++
    const cause = causeOf(error)
    const nowMs = this.#clock.monotonicMs()
    const isRepeat = nowMs - (this.#lastSeenMs.get(cause) ?? -Infinity) < QUIET_MS
    if (this.#lastSeenMs.size >= CAUSES_MAX) this.#lastSeenMs.clear()
    this.#lastSeenMs.set(cause, nowMs)
    if (isRepeat) return
    const level = error instanceof OperatingError && error.kind === 'retry' ? 'warn' : 'error'
    const reason = asError(error).message
    this.#telemetry.log(level, this.#events.failing, { ...fields, reason })
  }

  /** Records that `source` has recovered or no longer exists. */
  clear(source: unknown): void {
    if (!this.#failing.delete(source) || this.#failing.size > 0) return
    this.#telemetry.log('info', this.#events.recovered, { failures: this.#failures })
    this.#lastSeenMs.clear()
    this.#failures = 0
  }

  /** Whether any source is failing. */
  get isFailing(): boolean {
    return this.#failing.size > 0
  }

  /** Whether the cause of `error` has been logged since the last full recovery. */
  wasLogged(error: OperatingError): boolean {
    return this.#lastSeenMs.has(causeOf(error))
  }
}

/** Returns an error's deduplication key: its summary with numbers and ids masked. */
function causeOf(error: unknown): string {
  const text = error instanceof OperatingError ? error.gist : asError(error).message
  return text.replace(/[0-9a-f]{8}[0-9a-f-]*|\d+/g, '#')
}
