// The deadline of a request. All upstream calls made for one request share one deadline, so the
// client's wait does not grow with their number. A gateway passes the remaining time to brokers in
// a header.
import type { Context } from 'hono'
import type { Clock } from '../src/ports/clock.ts'
import { QUERY_TIMEOUT_MS, type CallWithDeadline, type ReadAhead } from '../src/ports/upstream.ts'
import { parseUnsigned } from './query.ts'

/** Request header that holds the client's remaining time, in ms. */
export const TIME_LEFT = 'stratalog-time-left'

const DEADLINE = 'deadline'
const NEXT = 'next'

/**
 * Returns the options for an upstream call made for this request. The first use starts the clock.
 * `waitMs` extends the deadline of a long poll.
 */
export function callOf(
  context: Context,
  clock: Pick<Clock, 'monotonicMs'>,
  waitMs = 0,
): CallWithDeadline {
  const storedMs = context.get(DEADLINE) as number | undefined
  const next = context.get(NEXT) as ReadAhead | undefined
  const hint = next && { next }
  if (storedMs !== undefined) return { deadlineMs: storedMs + waitMs, ...hint }
  const leftMs = parseUnsigned(context.req.header(TIME_LEFT) ?? '')
  const deadlineMs = clock.monotonicMs() + Math.min(leftMs ?? QUERY_TIMEOUT_MS, QUERY_TIMEOUT_MS)
  context.set(DEADLINE, deadlineMs)
  return { deadlineMs: deadlineMs + waitMs, ...hint }
}

/** Records the position that the request is about to read, as a hint for prefetching. */
export function setReadHint(context: Context, next: ReadAhead): void {
  if (context.get(NEXT) === undefined) context.set(NEXT, next)
}
