// By when a request has to be answered. Its client waits once, however many questions its answer
// takes: so each of them gets the same deadline, and a gateway that asks another one tells it how
// much time is left.
import type { Context } from 'hono'
import type { Clock } from '../src/ports/clock.ts'
import { ANSWER_MS, type DueCall, type ReadAhead } from '../src/ports/upstream.ts'
import { parseWhole } from './query.ts'

/** Header with the ms for which the client will go on waiting. */
export const TIME_LEFT = 'stratalog-time-left'

const DEADLINE = 'deadline'
const NEXT = 'next'

/**
 * The call with which everything is asked that the answer to a request takes. The time begins with
 * the first use; `waitMs` is added for a request that waits for records.
 */
export function callOf(context: Context, clock: Pick<Clock, 'monotonicMs'>, waitMs = 0): DueCall {
  const known = context.get(DEADLINE) as number | undefined
  const next = context.get(NEXT) as ReadAhead | undefined
  const ahead = next && { next }
  if (known !== undefined) return { deadlineMs: known + waitMs, ...ahead }
  const leftMs = parseWhole(context.req.header(TIME_LEFT) ?? '')
  const deadlineMs = clock.monotonicMs() + Math.min(leftMs ?? ANSWER_MS, ANSWER_MS)
  context.set(DEADLINE, deadlineMs)
  return { deadlineMs: deadlineMs + waitMs, ...ahead }
}

/** Notes what the answer to a request is about to read. */
export const expect = (context: Context, next: ReadAhead): void => context.set(NEXT, next)
