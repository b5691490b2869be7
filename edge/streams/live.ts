// Waits for new messages on behalf of long polls and event streams. The wait ends when messages
// arrive, the stream is closed or deleted, or the deadline passes. A waiting reader renews the
// stream's TTL.
import { missing } from './headers.ts'
import { isUseToTell, standingOf, tailOf, useMs, type StreamState } from './log/state.ts'
import type { Streams } from './log/streams.ts'
import type { StreamLog } from './log/writer.ts'

/** Appends a `read` entry if the stream has a TTL and its renewal is due. */
export async function tellUse({ deps }: Streams, log: StreamLog): Promise<void> {
  const needsRenewal = (state: StreamState): boolean => {
    const nowMs = deps.clock.wallMs()
    return standingOf(state, nowMs) === 'live' && isUseToTell(state, nowMs)
  }
  if (!needsRenewal(log.follower.state)) return
  await log.write((state) => (needsRenewal(state) ? [{ note: { is: 'read' }, messages: [] }] : []))
}

/** Bounds one wait. */
export interface Patience {
  /** Deadline in monotonic ms. */
  readonly endMs: number
  /** Aborts when the client disconnects. */
  readonly signal: AbortSignal
}

/**
 * Returns the state once it has messages after `position`, or when the wait ends. Throws a problem
 * if the stream no longer exists.
 */
export async function newsOf(
  streams: Streams,
  log: StreamLog,
  position: number,
  { endMs, signal }: Patience,
): Promise<StreamState> {
  const { clock } = streams.deps
  for (;;) {
    await tellUse(streams, log)
    const { state } = log.follower
    const status = standingOf(state, clock.wallMs())
    if (status !== 'live') throw missing(status)
    const leftMs = endMs - clock.monotonicMs()
    const hasChanged = tailOf(state) > position || state.closed !== null
    if (hasChanged || leftMs <= 0 || signal.aborted) return state
    await log.follower.more(state.next, Math.min(leftMs, useMs(state)), signal)
  }
}
