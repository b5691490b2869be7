// Computes `Stream-Cursor`, which clients echo in their next live read. Concurrent clients then
// share one cacheable URL, and that URL changes over time. The cursor counts 20-second intervals
// and is always greater than the one that the client sent.
import type { GatewayDeps } from '../deps.ts'

const INTERVAL_MS = 20_000
/** 2024-10-09T00:00:00Z, from which the protocol counts. */
const EPOCH_MS = 1_728_432_000_000
/** Maximum intervals to add if the client already has the current cursor. */
const JITTER_MAX = 180
const DIGITS = /^\d{1,15}$/

/** Returns the cursor for the response to a request with the cursor `sent`. */
export function cursorAfter(
  { clock, crypto }: Pick<GatewayDeps, 'clock' | 'crypto'>,
  sent: string | undefined,
): string {
  const now = Math.floor((clock.wallMs() - EPOCH_MS) / INTERVAL_MS)
  const last = sent !== undefined && DIGITS.test(sent) ? Number(sent) : -1
  return String(last < now ? now : last + 1 + Math.floor(crypto.random() * JITTER_MAX))
}
