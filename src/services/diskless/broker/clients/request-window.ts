// Judges whether its requests in flight hold a producer back. The class is pure, has a fixed size,
// and compares no client's clock with the broker's.
//
// A full window alone proves nothing: a quiet producer fills it too, and then sends all that has
// gathered in its next request. A producer is held back if its window is nearly always full, and
// its batches do not grow with the wait. That shows in one of two ways:
//
// - It has a backlog. Its batches are all full, and their timestamps do not keep pace with time.
// - It waits to make records. Its batches are alike, and the records of each were made at once.
import { assert } from '../../../../base/assert.ts'
import { KiB } from '../../../../base/units.ts'

const PERIOD_MS = 10_000
/** A verdict needs this many periods in a row, so a burst or one slow upload raises no alarm. */
const PERIODS_MIN = 2
const REQUESTS_MIN = 4
/** The least share of the time with a full window, and of the requests that are alike. */
const SHARE_MIN = 0.85
/** Timestamps keep pace within this share of the time. */
const PACE_ERROR_MAX = 0.15
/** The records of a request were made at once if their timestamps are this close. */
const AT_ONCE_MS = 20
/** One request of a window may straddle a wait. */
const AT_ONCE_SHARE_MIN = 0.75
/** Larger batches gain little from tuning. */
const TUNED_BYTES = 512 * KiB

/** The diskless batches of one request. */
export interface Load {
  bytes: number
  /** The bytes of the largest batch. */
  batchBytes: number
  records: number
  /** The range of the records' timestamps. */
  firstMs: number
  lastMs: number
}

/** The rate of a producer that is held back. */
export interface Limit {
  readonly inFlight: number
  readonly requestsPerSecond: number
  readonly bytesPerSecond: number
  readonly batchBytes: number
}

const newPeriod = (startMs: number, peak: number) => {
  const counts = { requests: 0, bytes: 0, batchBytes: 0, full: 0, equal: 0, atOnce: 0 }
  return { startMs, peak, peakMs: 0, advanceMs: 0, ...counts }
}

/** The requests of one connection. Times are monotonic. */
export class RequestWindow {
  #inFlight = 0
  #changedMs: number
  #period: ReturnType<typeof newPeriod>
  #last: Load | null = null
  #heldPeriods = 0

  constructor(nowMs: number) {
    this.#changedMs = nowMs
    this.#period = newPeriod(nowMs, 0)
  }

  /** Notes that a request has arrived. */
  begin(nowMs: number): void {
    this.#change(nowMs, 1)
  }

  /** Notes that a request has ended. Returns a limit at the end of each period that proves one. */
  end(nowMs: number, load: Load): Limit | null {
    assert(this.#inFlight > 0, 'A request ends after it began')
    this.#change(nowMs, -1)
    if (load.bytes > 0) this.#count(load)
    const period = this.#period
    const elapsedMs = nowMs - period.startMs
    if (elapsedMs < PERIOD_MS) return null
    this.#heldPeriods = this.#isHeld(elapsedMs) ? this.#heldPeriods + 1 : 0
    this.#period = newPeriod(nowMs, this.#inFlight)
    if (this.#heldPeriods < PERIODS_MIN) return null
    return {
      inFlight: period.peak,
      requestsPerSecond: (1000 * period.requests) / elapsedMs,
      bytesPerSecond: (1000 * period.bytes) / elapsedMs,
      batchBytes: period.batchBytes / period.requests,
    }
  }

  #change(nowMs: number, by: number): void {
    const period = this.#period
    if (this.#inFlight === period.peak) period.peakMs += nowMs - this.#changedMs
    this.#changedMs = nowMs
    this.#inFlight += by
    if (this.#inFlight <= period.peak) return
    period.peak = this.#inFlight
    period.peakMs = 0
  }

  #count(load: Load): void {
    const period = this.#period
    const last = this.#last ?? load
    this.#last = load
    period.requests++
    period.bytes += load.bytes
    period.batchBytes += load.batchBytes
    if (load.lastMs - load.firstMs < AT_ONCE_MS) period.atOnce++
    period.advanceMs += load.lastMs - last.lastMs
    if (2 * load.batchBytes * period.requests >= period.batchBytes) period.full++
    if (load.records === last.records) period.equal++
  }

  #isHeld(elapsedMs: number): boolean {
    const { requests, peak, peakMs, batchBytes, full, equal, advanceMs, atOnce } = this.#period
    if (requests < REQUESTS_MIN || peakMs < SHARE_MIN * elapsedMs) return false
    if (batchBytes >= TUNED_BYTES * requests || full < SHARE_MIN * requests) return false
    // The timestamps may be one round trip ahead or behind.
    const roundTripMs = (elapsedMs * peak) / requests
    if (Math.abs(advanceMs - elapsedMs) > Math.max(PACE_ERROR_MAX * elapsedMs, roundTripMs))
      return true
    // An application may gather records during its one request, and stamp them as it sends them.
    const isAlike = peak > 1 || equal >= SHARE_MIN * requests
    return isAlike && atOnce >= AT_ONCE_SHARE_MIN * requests
  }
}
