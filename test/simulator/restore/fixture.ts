// The place where a restore drill runs: a simulated cluster or real processes. The drill sees
// only what a user sees, which is the HTTP API, Kafka's transactions and the restore's result.
import type { Prng } from '../../../src/base/prng.ts'
import { Violation } from '../../support/violation.ts'

/** Makes one request. Status 0 stands for no response. */
export type Http = (
  path: string,
  init: RequestInit,
) => Promise<{ readonly status: number; readonly text: string }>

/** A record to write. */
export interface NewRecord {
  readonly partition: number
  readonly key: string
  readonly value: string
}

/** The outputs of a stage, and the position in its input that they bring it to. */
export interface Transaction {
  readonly records: Readonly<Record<string, readonly NewRecord[]>>
  readonly group: string
  readonly position: { readonly topic: string; readonly partition: number; readonly offset: number }
}

/** A transactional producer of Kafka's protocol. Its methods throw Unavailable. */
export interface KafkaProducer {
  run(transaction: Transaction, end: 'commit' | 'abort'): Promise<void>
  close(): Promise<void>
}

/** The outcome of `tier restore`. */
export interface Restore {
  readonly cutMs: number | null
  readonly warnings: readonly string[]
}

/** A cluster and its bucket. */
export interface DrillFixture {
  readonly prng: Prng
  /** Reaches any broker. */
  readonly http: Http
  /** How long a step may take before the drill fails. */
  readonly patienceMs: number
  wallMs(): number
  sleep(delayMs: number): Promise<void>
  /** Starts a producer, which ends the transaction of its predecessor. Throws Unavailable. */
  producer(transactionalId: string): Promise<KafkaProducer>
  /** Runs `read` on a new gateway that has the bucket and no broker. */
  withBucket<T>(read: (http: Http) => Promise<T>): Promise<T>
}

/** A fixture that can be lost and restored. */
export interface RestoreFixture extends DrillFixture {
  /** How much older than its settings allow a cut may be, or null if its age is unbounded. */
  readonly cutMarginMs: number | null
  /** How far the times of a restore may be off, because a clock has jumped. */
  readonly clockMarginMs?: number
  /** Lets the cluster run, perhaps under faults, and then loses all disks. Returns that time. */
  destroyAfter(delayMs: number): Promise<number>
  /** Restores from the bucket and starts the broker. */
  restore(atMs: number | undefined): Promise<Restore>
}

/** A failure that an outage or a lost race explains. The request may have had its effect. */
export class Unavailable extends Error {}

/** A broker with stale metadata may not know a topic or an offset yet. */
const RETRIED_STATUSES = [0, 404, 409, 416, 429, 502, 503, 504]

/** Sends `METHOD path`, with a path below /v1, and returns the JSON of a success. */
export async function call<T>(
  http: Http,
  request: string,
  body?: unknown,
  headers: Readonly<Record<string, string>> = {},
): Promise<T> {
  const [method = '', path = ''] = request.split(' ')
  const { status, text } = await http(`/v1/${path}`, {
    method,
    headers: { 'content-type': 'application/json', ...headers },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  })
  if (status === 200 || status === 201) return JSON.parse(text) as T
  const message = `${request} got status ${status}: ${text}`
  const isMoved = status === 403 && /[Tt]he link /.test(text)
  throw isMoved || RETRIED_STATUSES.includes(status)
    ? new Unavailable(message)
    : new Violation(message)
}

/** Repeats `attempt` while it throws Unavailable, within the fixture's patience. */
export async function persist<T>(site: DrillFixture, attempt: () => Promise<T>): Promise<T> {
  const deadlineMs = site.wallMs() + site.patienceMs
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error
      if (site.wallMs() > deadlineMs) throw new Violation(`No progress: ${error.message}`)
      await site.sleep(300)
    }
  }
}
