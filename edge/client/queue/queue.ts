// A share group as a queue. Each record is leased to one worker at a time, and returns unless that
// worker settles it. The client keeps no session, so a receipt can be settled from anywhere.
//
//   const jobs = new Queue({ url, topic: 'jobs', group: 'mailers' })
//   await jobs.work((job) => send(job.json<Mail>()), { concurrency: 8, signal })
import {
  Transport,
  backOff,
  pathOf,
  query,
  type ConnectOptions,
  type RetriedRequest,
} from '../transport.ts'
import {
  queueRecord,
  type Action,
  type LeaseJson,
  type Outcome,
  type QueueRecord,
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

interface Pending {
  readonly receipt: string
  readonly action: Action
  resolve(outcome: Outcome): void
  reject(error: unknown): void
}

/** The gateway's limit on the receipts of one request. */
const RECEIPTS_MAX = 1000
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
  /** The settlements of this turn, by receipt. */
  #batch: Map<string, Pending> | null = null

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

  /** Makes a record available again, unless it has reached the group's delivery limit. */
  release(lease: Lease): Promise<Outcome> {
    return this.#settle('release', lease)
  }

  /** Gives a record up for good. It goes to the group's dead-letter topic, if there is one. */
  reject(lease: Lease): Promise<Outcome> {
    return this.#settle('reject', lease)
  }

  /** Restarts a lease. The receipt stays the same. */
  extend(lease: Lease): Promise<Outcome> {
    return this.#settle('extend', lease)
  }

  /**
   * Passes records to `handler` and extends their leases while it runs. Retries through outages.
   * Resolves once the signal has aborted and the running handlers are settled.
   */
  work(handler: Handler, options: WorkOptions = {}): Promise<void> {
    const { signal, onError: onRetry } = options
    const request = { signal, onRetry, retriesMax: Infinity }
    const source = {
      receive: (limit: number, waitMs: number) => this.#receive({ limit, waitMs }, request),
      settle: (action: Action, lease: Lease) => this.#settle(action, lease),
    }
    return work(source, handler, options)
  }

  async #receive(
    limits: Omit<ReceiveOptions, 'signal'>,
    request: RetriedRequest,
  ): Promise<QueueRecord[]> {
    const path = `${this.#path}/receive${query({ ...limits, leaseMs: this.#leaseMs })}`
    const { records, leaseMs } = await this.#transport.json<ReceivedJson>(path, {
      ...request,
      method: 'POST',
    })
    return records.map((record) => queueRecord(record, leaseMs))
  }

  async #settle(action: Action, lease: Lease): Promise<Outcome> {
    const receipt = typeof lease === 'string' ? lease : lease.receipt
    for (let retries = 0; ; retries++) {
      const outcome = await new Promise<Outcome>((resolve, reject) => {
        this.#batchFor(receipt).set(receipt, { receipt, action, resolve, reject })
      })
      if (outcome !== 'unavailable' || retries === UNAVAILABLE_RETRIES_MAX) return outcome
      await backOff(retries)
    }
  }

  #batchFor(receipt: string): Map<string, Pending> {
    if (this.#batch?.has(receipt) === false && this.#batch.size < RECEIPTS_MAX) return this.#batch
    const batch = new Map<string, Pending>()
    setTimeout(() => void this.#send(batch), 0)
    return (this.#batch = batch)
  }

  async #send(batch: Map<string, Pending>): Promise<void> {
    if (this.#batch === batch) this.#batch = null
    const lists: Partial<Record<Action, string[]>> = {}
    for (const { action, receipt } of batch.values()) (lists[action] ??= []).push(receipt)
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

interface ReceivedJson {
  readonly records: readonly LeaseJson[]
  readonly leaseMs: number
}

interface SettledJson {
  readonly results: readonly { readonly receipt: string; readonly outcome: Outcome }[]
}
