// Decides when a push may make its next attempt, and what becomes of the records of one that has
// failed. An attempt counts only if its failure may be the record's fault. It cannot be if the
// receiver is absent, which means unreachable or busy, or if so many others fail that it is down:
//
//   up ──DOWN_AFTER failures in a row, of different records or by absence──▶ down
//   down ──a probe succeeds──▶ up
//
// While the receiver is down, one record at a time probes it. Nothing tells a few bad records from
// a receiver that fails on all, so those die. The queue stores the counts and the waits.
import { Cache } from '../../../base/collections/cache.ts'
import { backoffMs, type RetryPolicy } from '../../../flow/backoff.ts'
import type { Settlement } from '../../queues/ports/queues.ts'
import type { PushOptions } from '../ports/pushes.ts'
import type { Outcome } from './outcome.ts'

/** The waits of a record. The first 24 add up to 77 hours. */
const RECORD_RETRY: RetryPolicy = { firstMs: 5000, waitMsMax: 6 * 3_600_000 }
const PROBE_RETRY: RetryPolicy = { firstMs: 1000, waitMsMax: 30_000 }
const JITTER = 0.2
const DOWN_AFTER = 16
const SPLIT_AFTER = 4
/** A probe passes at most this many records, which may be all bad. */
const PROBE_DEPTH_MAX = 1024
/** The statuses with which a working receiver refuses one request. */
const BLAMING: readonly (number | null)[] = [400, 409, 413, 415, 422]
/** The statuses with which a receiver refuses every request for now. */
const BUSY: readonly (number | null)[] = [429, 503]
/** The longest time for which one response stops the whole push. */
const HOLD_MS_MAX = 3_600_000
/** The same time by default. After 410, it covers the storing of the pause. */
const HOLDS_MS: Readonly<Record<number, number>> = { 410: 10_000, 429: 1000, 503: 0 }
/** Each of these statuses halves the concurrency, and each success adds a little to it. */
const OVERLOADED: readonly (number | null)[] = [429, 502, 503, 504]
const CONCURRENCY_STEP = 1 / 16
/** Timers are late, so a rate may catch up by this much. */
const CATCH_UP_MS = 10

/** One request. */
export interface Trial {
  /** The number of each record's attempt. All are 1 in a batch. */
  readonly attempt: number
  readonly records: number
  /** Its first record. */
  readonly partition: number
  readonly offset: number
  /** For a probe, the number of records that it has passed. Otherwise null. */
  readonly passed: number | null
}

/** The settlement of all records of a request. */
export type Fate = Omit<Settlement, 'receipt'>

/** The knowledge about one receiver. Times are monotonic. */
export class Pacer {
  readonly #options: PushOptions
  readonly #random: () => number
  #concurrency: number
  #streak = 0
  #probes = 0
  /** The records that have failed, until a success that is no probe. The outage may be older. */
  #failed: Set<string> | null = new Set()
  /** By a batch's first record: how often it has got 503 right after a success. */
  readonly #refusals = new Cache<string, number>({ entriesMax: PROBE_DEPTH_MAX })
  #heldMs = -Infinity
  #slotMs = -Infinity

  constructor(options: PushOptions, random: () => number) {
    this.#options = options
    this.#random = random
    this.#concurrency = options.concurrency
  }

  get isDown(): boolean {
    return this.#streak >= DOWN_AFTER
  }

  /** Maximum requests at once. */
  get concurrency(): number {
    return this.isDown ? 1 : Math.ceil(this.#concurrency)
  }

  /** The time before which the receiver must be left alone. */
  get heldMs(): number {
    return this.#heldMs
  }

  /** The time before which no request starts. */
  get nextMs(): number {
    return Math.max(this.#heldMs, this.#slotMs)
  }

  /** The number of records from which a probe takes the last. */
  probeDepth(): number {
    return Math.floor(PROBE_DEPTH_MAX ** this.#random())
  }

  /** Notes the start of a request. */
  start(nowMs: number): void {
    const { rate } = this.#options
    const lateMs = nowMs - this.#slotMs
    if (rate > 0) this.#slotMs = (lateMs > CATCH_UP_MS ? nowMs : this.#slotMs) + 1000 / rate
  }

  /** Notes the end of a request. */
  judge(trial: Trial, outcome: Outcome, nowMs: number): Fate {
    const { attempt, records, passed } = trial
    const { kind, status, retryAfterMs, error } = outcome
    const isBlamed = BLAMING.includes(status)
    // The records that a probe has passed get their attempts before the receiver is down again.
    if (kind === 'success' || (isBlamed && passed !== null)) this.#streak = -(passed ?? 0)
    if (!this.isDown) this.#probes = 0
    if (kind === 'success') {
      this.#failed = passed === null ? null : new Set()
      this.#concurrency = Math.min(this.#concurrency + CONCURRENCY_STEP, this.#options.concurrency)
      return { action: 'acknowledge' }
    }
    if (OVERLOADED.includes(status)) this.#concurrency = Math.max(1 / 2, this.#concurrency / 2)
    const holdMs = HOLDS_MS[status ?? 0]
    if (holdMs !== undefined) this.#hold(nowMs + Math.min(retryAfterMs || holdMs, HOLD_MS_MAX))
    if (kind === 'gone') return { action: 'defer' }
    const wasDown = this.isDown
    const isAbsent = kind === 'refused' || outcome.isUnsent === true || BUSY.includes(status)
    const counts = !wasDown && (!isAbsent || (status === 503 && this.#isSingledOut(trial)))
    if (!isBlamed && !wasDown && (isAbsent || this.#isNew(trial))) this.#streak++
    if (this.#streak <= 0) this.#failed?.clear()
    if (this.isDown && (!wasDown || passed !== null))
      this.#hold(nowMs + backoffMs(++this.#probes, PROBE_RETRY))
    if (counts && records === 1 && attempt >= this.#options.attempts)
      return { action: 'reject', error }
    const waitMs = backoffMs(attempt, RECORD_RETRY) * (1 + JITTER * this.#random())
    const delayMs = Math.ceil(Math.max(waitMs, retryAfterMs))
    return { action: counts ? 'release' : 'defer', delayMs, error }
  }

  /** Whether a failure is news. A known bad record says nothing about the receiver. */
  #isNew({ attempt, partition, offset }: Trial): boolean {
    const size = this.#failed?.size
    if (this.#failed?.add(`${partition}/${offset}`).size !== size) return true
    // A record's first attempt alone is its second if the first was in a batch.
    return attempt <= (this.#options.batch > 1 ? 2 : 1)
  }

  /**
   * Whether a batch keeps failing between successes. Platforms answer 503 if a record crashes
   * their function. One counted attempt sends the records alone, and kills none.
   */
  #isSingledOut({ records, partition, offset }: Trial): boolean {
    if (records === 1 || this.#streak > 0) return false
    const first = `${partition}/${offset}`
    const refusals = (this.#refusals.get(first) ?? 0) + 1
    this.#refusals.set(first, refusals)
    return refusals >= SPLIT_AFTER
  }

  #hold(untilMs: number): void {
    this.#heldMs = Math.max(this.#heldMs, untilMs)
  }
}
