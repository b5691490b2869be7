// The worker loop of a queue. It leases only as many records as it can start at once, so no lease
// runs out in a buffer and idle workers get the rest.
import { StratalogError } from '../error.ts'
import { backOff } from '../transport.ts'
import type { Action, Outcome, QueueRecord } from './record.ts'

/**
 * Processes a record, which is then acknowledged. It may return `'release'` or `'reject'` instead.
 * If it throws, the record is released after a backoff. `lost` aborts if the lease ends early.
 */
export type Handler = (record: QueueRecord, lost: AbortSignal) => unknown

/** Options of `Queue.work`. */
export interface WorkOptions {
  /** Maximum number of running handlers. Defaults to 1. */
  readonly concurrency?: number
  /** Stops the loop. Running handlers finish first. */
  readonly signal?: AbortSignal | undefined
  /** Receives the errors that the loop survives: of handlers, settlements and retried receives. */
  readonly onError?: ((error: unknown, record?: QueueRecord) => void) | undefined
}

/** The requests of a worker. */
interface Source {
  receive(limit: number, waitMs: number): Promise<QueueRecord[]>
  settle(action: Action, record: QueueRecord): Promise<Outcome>
}

const WAIT_MS = 20_000
const RECORDS_MAX = 1000
/** A failed record waits up to 1.6 s, and twice as long after each further delivery. */
const BACKOFF_STEPS = 3

/** See `Queue.work`. */
export async function work(source: Source, handler: Handler, options: WorkOptions): Promise<void> {
  const { concurrency = 1, signal } = options
  if (!Number.isInteger(concurrency) || concurrency < 1) {
    throw new TypeError('concurrency must be a positive integer')
  }
  const isStopped = (): boolean => signal?.aborted === true
  const running = new Set<Promise<void>>()
  let onFree = (): void => undefined
  try {
    while (!isStopped()) {
      const free = Math.min(concurrency - running.size, RECORDS_MAX)
      if (free === 0) await new Promise<void>((resolve) => (onFree = resolve))
      for (const record of free === 0 ? [] : await source.receive(free, WAIT_MS)) {
        const task = run(source, handler, options, record).finally(() => {
          running.delete(task)
          // One response frees many slots, which the next receive should all fill.
          setTimeout(onFree, 0)
        })
        running.add(task)
      }
    }
  } catch (error) {
    if (!isStopped()) throw error
  } finally {
    await Promise.all(running)
  }
}

async function run(
  source: Source,
  handler: Handler,
  { signal, onError }: WorkOptions,
  record: QueueRecord,
): Promise<void> {
  const lost = new AbortController()
  const stopExtending = keepLeased(source, record, lost)
  let action: Action = 'release'
  try {
    const result = await handler(record, lost.signal)
    action = result === 'release' || result === 'reject' ? result : 'acknowledge'
  } catch (error) {
    onError?.(error, record)
    // A brief failure of a dependency would otherwise use up all deliveries.
    await backOff(record.deliveries + BACKOFF_STEPS, signal)
  } finally {
    stopExtending()
  }
  try {
    const outcome = await source.settle(action, record)
    if (outcome !== 'done') throw unsettled(outcome)
  } catch (error) {
    onError?.(error, record)
  }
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
