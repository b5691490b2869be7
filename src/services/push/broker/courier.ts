// Works the queue of one push: it leases records, posts them, and settles each as the pacer decides
// (core/pacer.ts). It keeps nothing that matters. The queue has the counts, the waits and the order
// of keys, and a lease that is not settled ends by itself, so any broker can take over at any time.
//
//   leased ──▶ waiting ──▶ in a request ──▶ settled
//   waiting ──too old, a hold, another plan──▶ given back without a count
//
// A lease covers the longest wait and one attempt, so it is never extended. A replay or a new
// leader ends it while its request runs on, so an ordered push holds one record of a key at a time.
import { assert } from '../../../base/assert.ts'
import { nextTurn } from '../../../base/slices.ts'
import { KiB, MiB } from '../../../base/units.ts'
import { backoffMs, within } from '../../../flow/backoff.ts'
import { SERVICE_RETRY } from '../../../flow/retry-policies.ts'
import type { Cancel } from '../../../ports/clock.ts'
import { murmur2 } from '../../../record/partitioner.ts'
import type { Job, LeasedRecord, QueueCall, Settlement } from '../../queues/ports/queues.ts'
import type { Outcome } from '../core/outcome.ts'
import type { Fate, Pacer } from '../core/pacer.ts'
import type { Receiver } from '../core/receiver.ts'
import type { PushAttempt, PushOptions } from '../ports/pushes.ts'
import type { Attempts } from './attempt.ts'
import type { PushDeps } from './context.ts'
import { expected } from './tasks.ts'

const WAITING_MS_MAX = 5000
/** The part of a lease that is not for its attempt. */
const LEASE_SLACK_MS = 15_000
/** An idle push asks again after this long. A new leader or a broken connection ends it sooner. */
const POLL_MS = 1_200_000
/** A stopping courier gives its requests this long, and then its settlements. */
const GRACE_MS = 1000
/** A record whose key is still held comes again after this long. */
const HELD_KEY_MS = 250
/** The bounds on the records that are leased ahead of the requests. */
const AHEAD = { min: 64, max: 2000 }
const BODY_BYTES_MAX = MiB
const LEASE_BYTES_MAX = 4 * MiB
const PUSH_BYTES_MAX = 32 * MiB
/** Beyond this size of all leased records, a push gets only its even share of it. */
const BROKER_BYTES_MAX = 64 * MiB
const RECORD_OVERHEAD_BYTES = KiB / 4

/** The records that all couriers of a broker hold, and the number of couriers. */
export interface Memory {
  bytes: number
  couriers: number
}

/** How a push delivers. */
export interface Plan {
  readonly receiver: Receiver
  readonly options: PushOptions
  readonly pacer: Pacer
  readonly retryId: string
  /** The records that become dead jobs without another attempt. */
  readonly skipped: readonly Pick<Job, 'partition' | 'offset'>[]
  /** Hears of each attempt. */
  readonly onAttempt: (
    attempt: PushAttempt,
    outcome: Outcome,
    sent: readonly LeasedRecord[],
  ) => void
}

/** Dependencies of Courier. */
export interface CourierDeps extends PushDeps {
  readonly attempts: Attempts
  readonly memory: Memory
}

interface Held extends LeasedRecord {
  readonly bytes: number
  readonly leasedMs: number
  /** See `lineOf`. */
  readonly line: string | null
}

const decoder = new TextDecoder()

/** Whether a record passes the filter. Names match in any case, as those of HTTP do. */
const passes = ({ headers }: Pick<Job, 'headers'>, { filter }: PushOptions): boolean =>
  Object.entries(filter).every(([name, wanted]) =>
    headers.some(
      ({ key, value }) =>
        decoder.decode(key).toLowerCase() === name.toLowerCase() &&
        value &&
        decoder.decode(value) === wanted,
    ),
  )

/** Names the records that keep their order, if any do. Dead jobs have left their lines. */
const lineOf = ({ partition, key, isRetry }: LeasedRecord, options: PushOptions): string | null =>
  options.ordered && key !== null ? `${isRetry} ${partition} ${murmur2(key)}` : null

/** Copies a record, which would otherwise keep its whole batch in memory. */
function held(record: LeasedRecord, leasedMs: number, line: string | null): Held {
  let bytes = RECORD_OVERHEAD_BYTES
  const copy = <Pair extends Pick<Job, 'key' | 'value'>>(pair: Pair): Pair => {
    const { key, value } = pair
    bytes += (key?.length ?? 0) + (value?.length ?? 0)
    return { ...pair, key: key && new Uint8Array(key), value: value && new Uint8Array(value) }
  }
  const own = { ...copy(record), headers: record.headers.map(copy) }
  return { ...own, bytes, leasedMs, line }
}

/** Makes one attempt, and describes it. */
export async function post(
  { attempts, ports: { clock } }: Pick<CourierDeps, 'attempts' | 'ports'>,
  { receiver, options, retryId }: Pick<Plan, 'receiver' | 'options' | 'retryId'>,
  { topic, records }: { readonly topic: string; readonly records: readonly Job[] },
  signal?: AbortSignal,
): Promise<{ attempt: PushAttempt; outcome: Outcome }> {
  const [atMs, startMs] = [Math.floor(clock.wallMs()), clock.monotonicMs()]
  const limits = { timeoutMs: options.timeoutMs, ...(signal && { signal }) }
  const outcome = await attempts.attempt(receiver, { topic, retryId, records }, limits)
  const { partition = -1, offset = -1, deliveries = -1 } = records[0] ?? {}
  const attempt = offset < 0 ? -1 : deliveries
  const place = { records: records.length, partition, offset, attempt }
  const { status, error } = outcome
  const durationMs = Math.round(clock.monotonicMs() - startMs)
  return { attempt: { atMs, durationMs, status, error, ...place }, outcome }
}

/** The worker of one push. */
export class Courier {
  /** Why the last receive has failed, or null. */
  trouble: string | null = null
  readonly #deps: CourierDeps
  readonly #queue: QueueCall
  readonly #onRecords: () => void
  readonly #closing = new AbortController()
  readonly #waiting: Held[] = []
  /** The lines of the records that wait or are in a request. */
  readonly #lines = new Set<string>()
  readonly #settlements: Settlement[] = []
  /** The requests and the calls that settle. */
  readonly #work = new Set<Promise<void>>()
  #plan: Plan | null = null
  #requests = 0
  #bytes = 0
  #receiving: AbortController | null = null
  /** The records of the last lease that the filter has dropped. */
  #filtered = 0
  #failures = 0
  #receivesMs = -Infinity
  #cancelTimer: Cancel | null = null

  /** `onRecords` runs after each lease. */
  constructor(deps: CourierDeps, queue: QueueCall, onRecords: () => void) {
    this.#deps = deps
    this.#queue = queue
    this.#onRecords = onRecords
  }

  /** Starts again with a plan, or stops with null. Running requests go on. */
  follow(plan: Plan | null): void {
    this.#plan = plan
    this.trouble = null
    this.#receiving?.abort()
    this.#receiving = null
    this.#settle(this.#waiting.splice(0), { action: 'defer' })
    this.#pump()
  }

  /** Stops, and gives back all that it holds, so that a successor need not wait for the leases. */
  async close(): Promise<void> {
    const drained = async (): Promise<void> => {
      while (this.#work.size > 0) await Promise.allSettled(this.#work)
    }
    this.follow(null)
    await within(this.#deps.ports.clock, GRACE_MS, drained())
    this.#closing.abort()
    await within(this.#deps.ports.clock, GRACE_MS, drained())
  }

  /** Starts all that may start now, and sets a timer for the rest. */
  #pump(): void {
    const { ports, member } = this.#deps
    const plan = this.#plan
    const waiting = this.#waiting
    this.#cancelTimer?.()
    this.#cancelTimer = null
    if (plan === null) return
    const { pacer } = plan
    const nowMs = ports.clock.monotonicMs()
    // A broker without a lease may have a successor, or may miss a pause or a revocation.
    const heldMs = member.hasLease ? pacer.heldMs : nowMs + GRACE_MS
    const fresh = waiting.findIndex(({ leasedMs }) => nowMs - leasedMs < WAITING_MS_MAX)
    const stale = heldMs > nowMs || fresh < 0 ? waiting.length : fresh
    this.#settle(waiting.splice(0, stale), { action: 'defer' })
    while (waiting.length > 0 && this.#requests < pacer.concurrency && pacer.nextMs <= nowMs)
      this.#watch(this.#send(plan, nowMs))
    const receivesMs = Math.max(heldMs, this.#receivesMs)
    if (receivesMs <= nowMs && this.#receiving === null) this.#lease(plan)
    const dueMs = Math.min(
      ...[receivesMs, waiting.length > 0 ? pacer.nextMs : 0].filter((atMs) => atMs > nowMs),
    )
    if (dueMs < Infinity) this.#cancelTimer = ports.clock.after(dueMs - nowMs, () => this.#pump())
  }

  /** Starts a receive if there is room. The end of a request makes room again. */
  #lease(plan: Plan): void {
    const { memory, supervisor } = this.#deps
    const { pacer, options } = plan
    const { batch, concurrency, rate } = options
    const usual = Math.min(Math.max(batch * concurrency, AHEAD.min), AHEAD.max)
    const ahead = Math.min(usual, batch * (rate || Infinity))
    const share = Math.ceil(BROKER_BYTES_MAX / Math.max(1, memory.couriers))
    const bytesMax = Math.min(share, LEASE_BYTES_MAX, PUSH_BYTES_MAX - this.#bytes)
    if (bytesMax <= 0 || (this.#bytes >= share && memory.bytes >= BROKER_BYTES_MAX)) return
    if (pacer.isDown ? this.#bytes > 0 : this.#waiting.length > ahead / 2) return
    // Each lease decodes its batch anew, so small ones would pass over a large batch slowly.
    const wanted = Math.min(ahead - this.#waiting.length + 2 * this.#filtered, AHEAD.max)
    const recordsMax = pacer.isDown ? pacer.probeDepth() : wanted
    supervisor.watch('lease for a push', this.#receive(plan, { recordsMax, bytesMax }))
  }

  async #receive(
    { options, skipped }: Plan,
    size: { recordsMax: number; bytesMax: number },
  ): Promise<void> {
    const { queues, ports } = this.#deps
    const receiving = (this.#receiving = new AbortController())
    const queue = { ...this.#queue, leaseMs: options.timeoutMs + LEASE_SLACK_MS }
    const limits = { ...size, waitMs: POLL_MS, pollMs: POLL_MS, isOrdered: options.ordered }
    const result = await queues.receive(queue, limits, receiving.signal).catch(expected)
    const nowMs = ports.clock.monotonicMs()
    const records = result instanceof Error ? [] : result.records
    // A user has asked for each replayed dead job, whatever the filter has become.
    const wanted = new Set(records.filter((record) => record.isRetry ?? passes(record, options)))
    this.#filtered = records.length - wanted.size
    // Without a request, nothing else would let the broker's other work run between two leases.
    if (wanted.size === 0) await this.#turn()
    if (receiving.signal.aborted) {
      this.#settle(records, { action: 'defer' })
      return
    }
    this.#receiving = null
    this.trouble = result instanceof Error ? result.message : null
    this.#failures = result instanceof Error ? this.#failures + 1 : 0
    if (this.#failures > 0) this.#receivesMs = nowMs + backoffMs(this.#failures, SERVICE_RETRY)
    for (const record of records) {
      const line = lineOf(record, options)
      if (!wanted.has(record)) this.#settle([record], { action: 'acknowledge' })
      else if (
        skipped.some((at) => at.offset === record.offset && at.partition === record.partition)
      )
        this.#settle([record], { action: 'reject', error: 'A user has skipped it' })
      else if (line !== null && this.#lines.has(line))
        this.#settle([record], { action: 'defer', delayMs: HELD_KEY_MS })
      else this.#waiting.push(this.#count(held(record, nowMs, line), 1))
    }
    if (records.length > 0) this.#onRecords()
    this.#pump()
  }

  /** Takes the records of the next request. One that has failed before goes alone. */
  #take({ options }: Plan): Held[] {
    let bytes = 0
    const end = this.#waiting.findIndex(
      (record, at) =>
        at === options.batch || record.deliveries > 1 || (bytes += record.bytes) > BODY_BYTES_MAX,
    )
    return this.#waiting.splice(0, end < 0 ? Infinity : Math.max(1, end))
  }

  async #send(plan: Plan, nowMs: number): Promise<void> {
    const { pacer } = plan
    const { signal } = this.#closing
    const passed = pacer.isDown ? this.#waiting.length - 1 : null
    this.#settle(this.#waiting.splice(0, passed ?? 0), { action: 'defer' })
    const records = this.#take(plan)
    assert(records.length > 0, 'A request has a record')
    pacer.start(nowMs)
    this.#requests++
    const { topic } = this.#queue
    const { attempt, outcome } = await post(this.#deps, plan, { topic, records }, signal)
    this.#requests--
    if (signal.aborted && outcome.status === null) {
      this.#settle(records, { action: 'defer' })
      return
    }
    const endMs = this.#deps.ports.clock.monotonicMs()
    const fate = pacer.judge({ ...attempt, passed }, outcome, endMs)
    // A repair during the request has ended the waits, and this one is among them.
    const isOutdated = this.#plan !== null && this.#plan.pacer !== pacer
    this.#settle(records, isOutdated ? { ...fate, delayMs: 0 } : fate)
    plan.onAttempt(attempt, outcome, records)
    this.#pump()
  }

  #count(record: Held, sign: number): Held {
    this.#bytes += sign * record.bytes
    this.#deps.memory.bytes += sign * record.bytes
    assert(this.#bytes >= 0, 'A record is settled once')
    if (record.line === null) return record
    assert(this.#lines.has(record.line) === sign < 0, 'One record of a key is held at a time')
    this.#lines[sign > 0 ? 'add' : 'delete'](record.line)
    return record
  }

  /** Settles at the end of the turn. If that fails, the leases end and the records come again. */
  #settle(records: readonly (LeasedRecord | Held)[], fate: Fate): void {
    if (records.length > 0 && this.#settlements.length === 0) this.#watch(this.#flush())
    for (const record of records) {
      if ('bytes' in record) this.#count(record, -1)
      this.#settlements.push({ ...fate, receipt: record.receipt })
    }
  }

  async #flush(): Promise<void> {
    await this.#turn()
    await this.#deps.queues.settle(this.#queue, this.#settlements.splice(0)).catch(expected)
  }

  #turn(): Promise<void> {
    return nextTurn(this.#deps.ports.clock)
  }

  #watch(work: Promise<void>): void {
    const watched = work.finally(() => this.#work.delete(watched))
    this.#work.add(watched)
    this.#deps.supervisor.watch('push', watched)
  }
}
