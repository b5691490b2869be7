// A share group as a queue. Each record is leased to one worker at a time, and returns unless that
// worker settles it. The client keeps no session, so a receipt can be settled from anywhere.
//
//   const jobs = new Queue({ url, topic: 'jobs', group: 'mailers' })
//   await jobs.work((job) => send(job.json<Mail>()), { concurrency: 8, signal })
import { StratalogError, checkUnapplied } from '../error.ts'
import {
  Transport,
  backOff,
  pathOf,
  query,
  type ConnectOptions,
  type RetriedRequest,
} from '../transport.ts'
import {
  checkedDelay,
  deadJob,
  queueRecord,
  type Action,
  type DeadJobJson,
  type DeadJobs,
  type LeaseJson,
  type Outcome,
  type QueueRecord,
  type ReleaseOptions,
} from './record.ts'
import { work, type Handler, type WorkOptions } from './work.ts'

/** How to reach a gateway, and which queue to use. */
export interface QueueOptions extends Omit<ConnectOptions, 'ordered'> {
  readonly topic: string
  /** The share group. The first receive creates it. */
  readonly group: string
  /** The duration of a lease and of each extension. Defaults to the group's, usually 30 s. */
  readonly leaseMs?: number
}

/** Options of `Queue.receive`. */
export interface ReceiveOptions {
  /** Maximum number of records, up to 1,000. Defaults to 10. */
  readonly limit?: number
  /** How long to wait for the first record, up to 20 s. Defaults to 0. */
  readonly waitMs?: number
  readonly signal?: AbortSignal | undefined
}

/** A record, or its receipt. */
export type Lease = string | { readonly receipt: string }

interface Details {
  readonly delayMs?: number
  readonly error?: string
}

interface Pending {
  /** The receipt, with details if there are any. */
  readonly entry: string | object
  readonly action: Action
  resolve(outcome: Outcome): void
  reject(error: unknown): void
}

/** The gateway's limit on the receipts of one request. */
const RECEIPTS_MAX = 1000
/** So many of the longest errors fit in the gateway's limit on a body. */
const DETAILED_MAX = 100
const ERROR_LENGTH_MAX = 1000
const CAUSES_MAX = 4
/** Retries of a receipt whose partition is unavailable. They take a few seconds. */
const UNAVAILABLE_RETRIES_MAX = 5

/**
 * A client of one queue. Settlements of the same turn share a request. They resolve to an outcome,
 * and throw StratalogError only if the whole request fails.
 */
export class Queue {
  readonly #transport: Transport
  readonly #path: string
  readonly #leaseMs: number | undefined
  /** The settlements of this turn, by receipt. Those that an older server refuses travel apart. */
  readonly #batches = new Map<'plain' | 'detailed', Map<string, Pending>>()

  /** Sends no request. Throws TypeError for an invalid URL or a missing name. */
  constructor(options: QueueOptions) {
    const { topic, group, leaseMs } = options
    if (!topic || !group) throw new TypeError('A queue needs a topic and a group')
    this.#transport = new Transport(options)
    this.#path = `${pathOf(topic)}/queues/${encodeURIComponent(group)}`
    this.#leaseMs = leaseMs
  }

  /** Leases records. Resolves as soon as there are any, or with none after `waitMs`. */
  receive({ signal, ...limits }: ReceiveOptions = {}): Promise<QueueRecord[]> {
    return this.#receive(limits, { signal })
  }

  /** Marks a record as processed. */
  acknowledge(lease: Lease): Promise<Outcome> {
    return this.#settle('acknowledge', lease)
  }

  /** Makes a record available again after `delayMs`. After its last delivery it is a dead job. */
  release(lease: Lease, options?: ReleaseOptions): Promise<Outcome> {
    return this.#settle('release', lease, options)
  }

  /** Gives a record up. It is kept as a dead job, or in the group's dead-letter topic. */
  reject(lease: Lease, options?: Pick<ReleaseOptions, 'error'>): Promise<Outcome> {
    return this.#settle('reject', lease, { error: options?.error })
  }

  /** Restarts a lease. The receipt stays the same. */
  extend(lease: Lease): Promise<Outcome> {
    return this.#settle('extend', lease)
  }

  /** Lists the jobs that were given up. `limit` defaults to 100. */
  async deadJobs(
    page: { readonly from?: number; readonly limit?: number } = {},
  ): Promise<DeadJobs> {
    const found = await this.#transport.json<DeadJobs<DeadJobJson>>(
      `${this.#path}/dead${query(page)}`,
    )
    return { ...found, jobs: found.jobs.map(deadJob) }
  }

  /** Sends all dead jobs back to this queue, and to no other consumer. Returns their number. */
  retryDead(): Promise<number> {
    return this.#changeDead('retry')
  }

  /** Deletes all dead jobs and returns their number. Throws while some are being retried. */
  dropDead(): Promise<number> {
    return this.#changeDead('drop')
  }

  async #changeDead(verb: string): Promise<number> {
    const path = `${this.#path}/dead/${verb}`
    // A repetition would take the jobs that have died since, and miscount.
    const request = { method: 'POST', onRetry: checkUnapplied }
    return (await this.#transport.json<{ count: number }>(path, request)).count
  }

  /**
   * Passes records to `handler` and extends their leases while it runs. Retries through outages.
   * Resolves once the signal has aborted and the running handlers are settled.
   */
  work(handler: Handler, options: WorkOptions = {}): Promise<void> {
    const { signal, onError: onRetry } = options
    const request = { signal, onRetry, retriesMax: Infinity }
    const source = {
      receive: (limit: number, waitMs: number) =>
        this.#receive({ limit, waitMs, suspects: 'park' }, request),
      settle: (action: Action, lease: Lease, how?: ReleaseOptions) =>
        this.#settle(action, lease, how),
    }
    return work(source, handler, options)
  }

  async #receive(
    limits: Omit<ReceiveOptions, 'signal'> & { readonly suspects?: 'park' },
    request: RetriedRequest,
  ): Promise<QueueRecord[]> {
    const path = `${this.#path}/receive${query({ ...limits, leaseMs: this.#leaseMs })}`
    const { records, leaseMs } = await this.#transport.json<ReceivedJson>(path, {
      ...request,
      method: 'POST',
    })
    return records.map((record) => queueRecord(record, leaseMs))
  }

  async #settle(
    action: Action,
    lease: Lease,
    { delayMs = 0, error }: ReleaseOptions = {},
  ): Promise<Outcome> {
    const receipt = typeof lease === 'string' ? lease : lease.receipt
    const details = {
      ...(delayMs !== 0 && { delayMs: checkedDelay(delayMs) }),
      ...(error !== undefined && {
        error: textOf(error).slice(0, ERROR_LENGTH_MAX).toWellFormed(),
      }),
    }
    const isEssential = delayMs !== 0 || action === 'start'
    if (!isEssential && error === undefined) return this.#repeat(action, receipt, null)
    try {
      return await this.#repeat(action, receipt, details)
    } catch (failure) {
      // An older server takes only receipts.
      if (!(failure instanceof StratalogError) || failure.status !== 400) throw failure
      return isEssential ? 'refused' : this.#repeat(action, receipt, null)
    }
  }

  async #repeat(action: Action, receipt: string, details: Details | null): Promise<Outcome> {
    const entry = details === null ? receipt : { receipt, ...details }
    for (let retries = 0; ; retries++) {
      const outcome = await new Promise<Outcome>((resolve, reject) => {
        const batch = this.#batchFor(details === null ? 'plain' : 'detailed', receipt)
        batch.set(receipt, { entry, action, resolve, reject })
      })
      if (outcome !== 'unavailable' || retries === UNAVAILABLE_RETRIES_MAX) return outcome
      await backOff(retries)
    }
  }

  #batchFor(kind: 'plain' | 'detailed', receipt: string): Map<string, Pending> {
    const open = this.#batches.get(kind)
    const sizeMax = kind === 'plain' ? RECEIPTS_MAX : DETAILED_MAX
    if (open?.has(receipt) === false && open.size < sizeMax) return open
    const batch = new Map<string, Pending>()
    this.#batches.set(kind, batch)
    setTimeout(() => {
      if (this.#batches.get(kind) === batch) this.#batches.delete(kind)
      void this.#send(batch)
    }, 0)
    return batch
  }

  async #send(batch: Map<string, Pending>): Promise<void> {
    const lists: Partial<Record<Action, unknown[]>> = {}
    for (const { action, entry } of batch.values()) (lists[action] ??= []).push(entry)
    try {
      const path = `${this.#path}/settle${query({ leaseMs: this.#leaseMs })}`
      const headers = { 'content-type': 'application/json' }
      const request = { method: 'POST', headers, body: JSON.stringify(lists) }
      const { results } = await this.#transport.json<SettledJson>(path, request)
      for (const { receipt, outcome } of results) batch.get(receipt)?.resolve(outcome)
    } catch (error) {
      for (const pending of batch.values()) pending.reject(error)
    }
  }
}

/**
 * Describes anything that a handler may throw. `fetch` puts its reason into `cause`, and a failed
 * connection into `errors`. An error of another realm is no `instanceof Error`.
 */
function textOf(error: unknown, depth = 0): string {
  const { stack, message, cause, errors } = Object(error) as Partial<AggregateError>
  try {
    const isData = typeof error === 'object' && (!stack || error?.constructor === Object)
    const text = isData ? JSON.stringify(error) : String(error)
    const inner: unknown = isData || depth === CAUSES_MAX ? undefined : (cause ?? errors?.[0])
    return inner === undefined ? text : `${text}: ${textOf(inner, depth + 1)}`
  } catch {
    return typeof message === 'string' ? message : 'An error that has no text'
  }
}

interface ReceivedJson {
  readonly records: readonly LeaseJson[]
  readonly leaseMs: number
}

interface SettledJson {
  readonly results: readonly { readonly receipt: string; readonly outcome: Outcome }[]
}
