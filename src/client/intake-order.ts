// Keeps a client's writes in order through an outage. Records sent to a broker would overtake
// those in the intake, so later requests follow them there. Once brokers drain the intake, requests
// pause until it holds nothing of this client, and then go to the brokers again.
//
//   direct ──202──▶ intake ──oldest receipt settles──▶ pause ──all receipts settle──▶ direct
//                      ▲─────────────────────────────────┘ the drain takes too long
//
// A write that the intake cannot take, such as a transaction, waits until it is empty.
//
// Callers share values but never promises, because a Worker cancels I/O when its request ends.
import { StratalogError, isRetriable } from './error.ts'
import { backOff, type Transport } from './transport.ts'

/** Minimum interval between lookups of a backlog's receipts. */
const CHECK_MS = 250
/** Maximum pause. Brokers look at the intake every 10 seconds. */
const PAUSE_MS_MAX = 12_000
/** Maximum wait of a write that cannot go to the intake. Retries take about as long. */
const WAIT_MS_MAX = 30_000
/** Receipts kept per backlog. */
const RECEIPTS_MAX = 128
const LOOKUPS_MAX = 16
/** Makes a receipt stand for all earlier ones of its topic. */
const EARLIER = '?earlier=true'
/** A receipt starts with its topic's id, which a restore may change. Its time follows. */
const TIME_AT = 37

/** The requests of a topic or partition that may still be in the intake. */
interface Backlog {
  /** Oldest first. */
  receipts: string[]
  /** Monotonic times of the next lookup and of the end of a pause. */
  checkMs: number
  pauseEndMs: number
  hasRecords?: true
}

/** The backlogs by `fetch` and name. All clients of one gateway share them. */
const BACKLOGS = new WeakMap<object, Map<string, Backlog>>()

const plain = (receipt = ''): string => receipt.replace(EARLIER, '')

const sorted = (receipts: string[]): string[] =>
  receipts.sort((a, b) => (a.slice(TIME_AT) < b.slice(TIME_AT) ? -1 : 1))

/**
 * Routes writes so that none overtakes an earlier one. The `name` of a write is `TOPIC/`, or
 * `TOPIC/PARTITION/` if the client knows its partition.
 */
export class IntakeOrder {
  readonly #transport: Transport
  readonly #backlogs: Map<string, Backlog>

  constructor(transport: Transport, send: object = fetch) {
    this.#transport = transport
    this.#backlogs = BACKLOGS.get(send) ?? new Map<string, Backlog>()
    BACKLOGS.set(send, this.#backlogs)
  }

  /**
   * Records that a write went to the intake. Brokers may defer an `early` one. Later writes then
   * wait for it without a time limit.
   */
  add(name: string, receipt: string, kind?: 'put' | 'early'): void {
    const key = `${this.#transport.url} ${name}`
    const backlog = this.#backlogs.get(key) ?? { receipts: [], checkMs: 0, pauseEndMs: 0 }
    const { receipts } = backlog
    this.#backlogs.set(key, backlog)
    if (kind === 'early') backlog.pauseEndMs = Infinity
    if (kind !== 'put') backlog.hasRecords = true
    receipts.push(receipt)
    if (sorted(receipts).length > RECEIPTS_MAX) receipts.splice(1, 2, plain(receipts[2]) + EARLIER)
  }

  /** Whether a write of `name` could overtake one in the intake. */
  has(name: string): boolean {
    return this.#ahead(name).length > 0
  }

  /** Returns the query parameters that place a write after the earlier ones. */
  async next(name: string, signal?: AbortSignal): Promise<{ mode?: string; after?: string }> {
    for (;;) {
      for (const backlog of this.#ahead(name)) {
        if (performance.now() >= backlog.checkMs) await this.#check(backlog, signal)
      }
      const backlogs = this.#ahead(name)
      const after = plain(sorted(backlogs.flatMap(({ receipts }) => receipts)).pop())
      if (after === '') return {}
      if (backlogs.every(({ pauseEndMs }) => performance.now() >= pauseEndMs))
        return { mode: 'intake', after }
      await backOff(0, signal)
      signal?.throwIfAborted()
    }
  }

  /** Like `next`, for a put. A waiting record could win against it by its timestamp. */
  async nextPut(name: string, signal?: AbortSignal): ReturnType<IntakeOrder['next']> {
    if (this.#ahead(name).some(({ hasRecords }) => hasRecords)) await this.drained(name, signal)
    return this.next(name, signal)
  }

  /** Waits until the intake has no earlier write. Throws a 503 if that takes too long. */
  async drained(name: string, signal?: AbortSignal): Promise<void> {
    const endMs = performance.now() + WAIT_MS_MAX
    while ((await this.next(name, signal)).after) {
      if (performance.now() > endMs)
        throw new StratalogError(503, {
          detail: 'An earlier write is in the intake.',
          outcome: 'aborted',
        })
      await backOff(0, signal)
      signal?.throwIfAborted()
    }
  }

  /** The backlogs that may share a partition with `name`. */
  #ahead(name: string): Backlog[] {
    const key = `${this.#transport.url} ${name}`
    return [...this.#backlogs].flatMap(([other, backlog]) => {
      if (backlog.receipts.length === 0) this.#backlogs.delete(other)
      else if (other.startsWith(key) || key.startsWith(other)) return backlog
      return []
    })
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
