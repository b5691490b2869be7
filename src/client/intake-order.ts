// Keeps a client's records in order through an outage. Records sent to a broker would overtake
// those in the intake, so later requests follow them there. Once brokers drain the intake, requests
// pause until it holds nothing of this client, and then go to the brokers again.
//
//   direct ──202──▶ intake ──oldest receipt settles──▶ pause ──all receipts settle──▶ direct
//                      ▲─────────────────────────────────┘ the drain takes too long
//
// Callers share values but never promises, because a Worker cancels I/O when its request ends.
import { StratalogError, isRetriable } from './error.ts'
import { backOff, type Transport } from './transport.ts'

/** Minimum interval between lookups of a backlog's receipts. */
const CHECK_MS = 250
/** Maximum pause. Brokers look at the intake every 10 seconds. */
const PAUSE_MS_MAX = 12_000
/** Receipts kept per backlog. Brokers drain in order, so the oldest and the newest ones suffice. */
const RECEIPTS_MAX = 128
const LOOKUPS_MAX = 16

/** The requests of a topic or partition that may still be in the intake. */
interface Backlog {
  /** Oldest first. */
  receipts: string[]
  /** Monotonic times of the next lookup and of the end of a pause. */
  checkMs: number
  pauseEndMs: number
}

/** Routes produce requests so that none overtakes an earlier one. */
export class IntakeOrder {
  readonly #transport: Transport
  readonly #backlogs = new Map<string, Backlog>()

  constructor(transport: Transport) {
    this.#transport = transport
  }

  /**
   * Records that a request of the sequence `name` went to the intake. If it `mayBeEarly`, brokers
   * may defer it. Later requests then wait for it without a time limit.
   */
  add(name: string, receipt: string, mayBeEarly = false): void {
    const backlog = this.#backlogs.get(name) ?? { receipts: [], checkMs: 0, pauseEndMs: 0 }
    this.#backlogs.set(name, backlog)
    if (mayBeEarly) backlog.pauseEndMs = Infinity
    if (backlog.receipts.push(receipt) > RECEIPTS_MAX) backlog.receipts.splice(1, 1)
  }

  /** Whether requests of `name` may still be in the intake. */
  has(name: string): boolean {
    return this.#backlogs.has(name)
  }

  /** Returns the query parameters that place the next request of `name` after the earlier ones. */
  async next(name: string, signal?: AbortSignal): Promise<{ mode?: string; after?: string }> {
    for (;;) {
      const backlog = this.#backlogs.get(name)
      if (backlog !== undefined && performance.now() >= backlog.checkMs) {
        await this.#check(backlog, signal)
      }
      if (backlog !== this.#backlogs.get(name)) continue
      // The receipts of a topic sort by the time of their objects.
      const after = backlog?.receipts.toSorted().at(-1)
      if (backlog === undefined || after === undefined) {
        this.#backlogs.delete(name)
        return {}
      }
      if (performance.now() >= backlog.pauseEndMs) return { mode: 'intake', after }
      await backOff(0, signal)
      signal?.throwIfAborted()
    }
  }

  /** Drops the settled receipts. The first of them shows that brokers are back. */
  async #check(backlog: Backlog, signal?: AbortSignal): Promise<void> {
    backlog.checkMs = performance.now() + CHECK_MS
    for (let count = 1; backlog.receipts.length > 0; count = LOOKUPS_MAX) {
      const asked = backlog.receipts.slice(0, count)
      const states = await Promise.all(asked.map((receipt) => this.#isSettled(receipt, signal)))
      const settled = asked.filter((_, index) => states[index])
      backlog.receipts = backlog.receipts.filter((receipt) => !settled.includes(receipt))
      if (settled.length > 0) {
        backlog.pauseEndMs = Math.max(backlog.pauseEndMs, performance.now() + PAUSE_MS_MAX)
      }
      if (settled.length < asked.length) return
    }
  }

  async #isSettled(receipt: string, signal?: AbortSignal): Promise<boolean> {
    try {
      const request = { signal, retriesMax: 0 }
      const found = await this.#transport.json<{ state: string }>(
        `/v1/receipts/${receipt}`,
        request,
      )
      return found.state !== 'pending'
    } catch (error) {
      if (!(error instanceof StratalogError)) throw error
      // The receipt has expired, or the caller may not see the offsets of a committed one.
      return error.status !== 401 && !isRetriable(error)
    }
  }
}
