// A Ready is a batch of work that the Raft core passes to its driver. The driver must, in order:
//
// 1. Persist `hardState`, `snapshot` and `entries`.
// 2. Send `messages`. Votes and acknowledgements must survive a crash, so this follows step 1.
// 3. Restore `snapshot` and apply `committed`.
// 4. Call `advance`.
//
// The driver may take the other messages at any time with `immediate` and send them at once.
import { assert } from '../base/assert.ts'
import type { Entry, HardState, Message, Snapshot } from './messages.ts'
import type { ReadState, State } from './state.ts'

/** Maximum bytes of committed entries per Ready. A long backlog is applied in several batches. */
const COMMITTED_BYTES_MAX = 4 * 1024 * 1024

/** A batch of work. The caller owns its arrays. */
export interface Ready {
  /** New term, vote or commit hint; null when none changed. */
  readonly hardState: HardState | null
  /** Whether to sync before sending `messages`. A new commit hint alone needs no sync. */
  readonly mustSync: boolean
  /** A snapshot from the leader that replaces the stored log and the state machine, or null. */
  readonly snapshot: Snapshot | null
  /** Entries to persist. If they overlap the stored log, they replace its tail. */
  readonly entries: readonly Entry[]
  readonly messages: readonly Message[]
  /** Entries to apply in order, each exactly once. */
  readonly committed: readonly Entry[]
  /** Reads that may be served once their index is applied. */
  readonly reads: readonly ReadState[]
}

/**
 * Whether a message claims that its sender has persisted something. A leader's messages do not: its
 * term is durable, and it counts its own entries only after their sync (dissertation 10.2.1).
 */
const needsDisk = (message: Message): boolean =>
  message.type === 'append-reply' ||
  ((message.type === 'vote' || message.type === 'vote-reply') && !message.pre)

/** Removes the messages that may be sent before any write and returns them. */
export function takeImmediate(s: State): readonly Message[] {
  const immediate = s.outbox.filter((message) => !needsDisk(message))
  if (immediate.length > 0) s.outbox = s.outbox.filter(needsDisk)
  return immediate
}

/** Whether `takeReady` has work to return. */
export const hasReady = (s: State): boolean =>
  s.outbox.length > 0 ||
  s.reads.length > 0 ||
  s.pendingSnapshot !== null ||
  s.log.hasUnstable ||
  s.log.applied < s.log.committed ||
  s.term !== s.lastHardState.term ||
  s.vote !== s.lastHardState.vote ||
  s.log.committed !== s.lastHardState.commit

/** Removes the pending work from `s` and returns it. Returns null if there is none. */
export function takeReady(s: State): Ready | null {
  if (!hasReady(s)) return null
  const hardState: HardState = { term: s.term, vote: s.vote, commit: s.log.committed }
  const termOrVoteChanged =
    hardState.term !== s.lastHardState.term || hardState.vote !== s.lastHardState.vote
  const changed = termOrVoteChanged || hardState.commit !== s.lastHardState.commit
  const snapshot = s.pendingSnapshot
  const entries = s.log.hasUnstable ? s.log.takeUnstable() : []
  const committed = s.log.takeCommitted(COMMITTED_BYTES_MAX)
  const ready: Ready = {
    hardState: changed ? hardState : null,
    mustSync: termOrVoteChanged || snapshot !== null || entries.length > 0,
    snapshot,
    entries,
    messages: s.outbox,
    committed,
    reads: s.reads,
  }
  s.lastHardState = hardState
  s.pendingSnapshot = null
  s.outbox = []
  s.reads = []
  assert(!s.log.hasUnstable, 'Ready must include all unstable entries')
  assert(s.log.applied <= s.log.committed, 'An entry is applied before it is committed')
  return ready
}
