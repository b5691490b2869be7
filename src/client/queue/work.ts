// The worker loop of a queue. It leases only as many records as it can start at once, so no lease
// runs out in a buffer and idle workers get the rest. A failed job waits at the broker and frees
// its slot. A suspect runs alone, so if it kills the process, only its own delivery counts.
import { StratalogError } from '../error.ts'
import {
  checkedDelay,
  type Action,
  type Outcome,
  type QueueRecord,
  type ReleaseOptions,
} from './record.ts'

/**
 * Processes a record, which is then acknowledged. If it throws or returns `'release'`, the record
 * comes again after a backoff. It may also return `'reject'`, or return or throw a `Release`.
 * `lost` aborts if the lease ends early.
 */
export type Handler = (record: QueueRecord, lost: AbortSignal) => unknown

/** A handler returns or throws this to choose the delay before the record's next delivery. */
export class Release extends Error {
  override name = 'Release'
  readonly delayMs: number

  /** Throws RangeError unless the delay is from 0 to a day. `cause` becomes the last error. */
  constructor(delayMs: number, options?: ErrorOptions) {
    super(`The record is released for ${delayMs} ms`, options)
    this.delayMs = checkedDelay(delayMs)
  }
}

/** Options of `Queue.work`. */
export interface WorkOptions {
  /** Maximum number of running handlers. Defaults to 1. */
  readonly concurrency?: number
  /** Stops the loop. Running handlers finish first. */
  readonly signal?: AbortSignal | undefined
  /**
   * Receives the errors that the loop survives: of handlers, settlements and retried receives. If
   * it throws, the running handlers finish, and `work` rejects with that error.
   */
  readonly onError?: ((error: unknown, record?: QueueRecord) => void) | undefined
}

/** The requests of a worker. */
interface Source {
  receive(limit: number, waitMs: number): Promise<QueueRecord[]>
  settle(action: Action, record: QueueRecord, how?: ReleaseOptions): Promise<Outcome>
}

const WAIT_MS = 20_000
const RECORDS_MAX = 1000
const BACKOFF_MS_MAX = 600_000

/** Ends once the suspects of all workers in this process are settled. They take turns. */
let suspects: Promise<unknown> = Promise.resolve()

/** Returns 2 s after the first delivery, and twice as much after each further one. */
const backoffMs = ({ deliveries }: QueueRecord): number =>
  Math.min(1000 * 2 ** deliveries, BACKOFF_MS_MAX)

/** See `Queue.work`. */
export async function work(source: Source, handler: Handler, given: WorkOptions): Promise<void> {
  const { concurrency = 1, signal } = given
  if (!Number.isInteger(concurrency) || concurrency < 1) {
    throw new TypeError('concurrency must be a positive integer')
  }
  const faults: unknown[] = []
  const onError: WorkOptions['onError'] = (error, record) => {
    try {
      given.onError?.(error, record)
    } catch (fault) {
      faults.push(fault)
    }
  }
  const options = { ...given, onError }
  const isStopped = (): boolean => signal?.aborted === true || faults.length > 0
  const running = new Set<Promise<void>>()
  let onFree = (): void => undefined
  try {
    while (!isStopped()) {
      const free = Math.min(concurrency - running.size, RECORDS_MAX)
      if (free === 0) await new Promise<void>((resolve) => (onFree = resolve))
      for (const record of free === 0 ? [] : await source.receive(free, WAIT_MS)) {
        const others = record.suspect ? [...running] : []
        const task = run(source, handler, options, record, others).finally(() => {
          running.delete(task)
          // One response frees many slots, which the next receive should all fill.
          setTimeout(onFree, 0)
        })
        running.add(task)
        // A response with a suspect has no other record.
        if (record.suspect) await task
      }
    }
  } catch (error) {
    if (!isStopped()) throw error
  } finally {
    await Promise.all(running)
  }
  if (faults.length > 0) throw faults[0]
}

/** Runs and settles one record. A suspect first waits for the `others` and for its turn. */
async function run(
  source: Source,
  handler: Handler,
  options: WorkOptions,
  record: QueueRecord,
  others: readonly Promise<void>[],
): Promise<void> {
  const lost = new AbortController()
  let stopExtending = keepLeased(source, record, lost)
  const attempt = async (): Promise<void> => {
    // Any other failure is no reason to wait for the next delivery.
    if (record.suspect && (await source.settle('start', record).catch(() => null)) === 'expired')
      return
    const [action, how] = await verdictOn(handler, options, record, lost.signal)
    // A late extension would find the record settled, and tell the handler that it is lost.
    stopExtending()
    let outcome = await source.settle(action, record, how)
    if (outcome === 'refused') {
      stopExtending = keepLeased(source, record, lost)
      // The servers are too old to delay a record, so it waits under its lease.
      await pause(how.delayMs ?? 0, [lost.signal, options.signal ?? lost.signal])
      outcome = await source.settle(action, record, { error: how.error })
    }
    if (outcome !== 'done') throw unsettled(outcome)
  }
  try {
    if (record.suspect) {
      await Promise.all(others)
      const turn = suspects.then(attempt)
      suspects = turn.catch(() => null)
      await turn
    } else await attempt()
  } catch (error) {
    options.onError?.(error, record)
  } finally {
    stopExtending()
  }
}

async function verdictOn(
  handler: Handler,
  { onError }: WorkOptions,
  record: QueueRecord,
  lost: AbortSignal,
): Promise<[Action, ReleaseOptions]> {
  let result: unknown
  try {
    result = await handler(record, lost)
  } catch (error) {
    if (!(error instanceof Release)) {
      onError?.(error, record)
      return ['release', { delayMs: backoffMs(record), error }]
    }
    result = error
  }
  if (result instanceof Release)
    return ['release', { delayMs: result.delayMs, error: result.cause }]
  if (result === 'release') return [result, { delayMs: backoffMs(record) }]
  return [result === 'reject' ? result : 'acknowledge', {}]
}

/** Waits for a time, or until one of the signals aborts. */
function pause(ms: number, signals: AbortSignal[]): Promise<void> {
  const ended = AbortSignal.any(signals)
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ended.aborted ? 0 : ms)
    ended.addEventListener('abort', () => {
      clearTimeout(timer)
      resolve()
    })
  })
}

/** Extends a lease after each third of its time. Returns the function that stops this. */
function keepLeased(source: Source, record: QueueRecord, lost: AbortController): () => void {
  let isOver = false
  let expiry: ReturnType<typeof setTimeout> | undefined
  let next: typeof expiry
  const lose = (): void => lost.abort(unsettled('expired'))
  const schedule = (outcome: Outcome): void => {
    if (isOver || outcome === 'refused') return
    if (outcome === 'expired') return lose()
    if (outcome === 'done') {
      clearTimeout(expiry)
      expiry = setTimeout(lose, record.leaseMs)
    }
    next = setTimeout(() => {
      source.settle('extend', record).then(schedule, () => schedule('unavailable'))
    }, record.leaseMs / 3)
  }
  schedule('done')
  return () => {
    isOver = true
    clearTimeout(expiry)
    clearTimeout(next)
  }
}

const unsettled = (outcome: Outcome): StratalogError =>
  new StratalogError(0, {
    type: 'urn:stratalog:problem:unsettled',
    detail: `The lease is ${outcome}, so the record may be delivered again.`,
    outcome,
  })
