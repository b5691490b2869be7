// Handles a leader's append, heartbeat and snapshot messages. The leader's log is authoritative: a
// follower truncates and replaces any uncommitted tail that conflicts with it. A reply goes into
// the same Ready as the entries it acknowledges, so it is sent only after they are durable.
import { assert } from '../base/assert.ts'
import { decodeMembership, MembershipHistory } from './membership.ts'
import type { AppendRequest, Entry, Heartbeat, SnapshotRequest } from './messages.ts'
import type { State } from './state.ts'
import { becomeFollower, send } from './state.ts'

/** Follows `from`, the leader of the current term, and resets the election timer. */
function followLeader(s: State, from: number): void {
  assert(s.role !== 'leader', 'Two leaders in one term')
  if (s.role !== 'follower' || s.leader !== from) becomeFollower(s, s.term, from)
  s.electionElapsed = 0
}

/** Appends entries to the log. Membership entries take effect immediately. */
export function appendEntries(s: State, entries: readonly Entry[]): void {
  s.log.append(entries)
  for (const entry of entries) {
    if (entry.kind === 'membership') s.history.push(entry.index, decodeMembership(entry.data))
  }
}

/** Removes the entries at and after `from` and rolls back their membership changes. */
function truncateEntries(s: State, from: number): void {
  if (from > s.log.lastIndex) return
  s.log.truncateFrom(from)
  s.history.truncateFrom(from)
}

/** Handles AppendEntries (5.3). Uses etcd's conflict hint: one probe per conflicting term. */
export function onAppend(s: State, message: AppendRequest): void {
  assert(message.term === s.term, 'Append has a different term')
  followLeader(s, message.from)
  const { prevIndex, prevTerm, entries } = message
  if (prevIndex < s.log.committed) {
    // Committed entries always match the leader's, so the leader need not probe further back.
    accept(s, message.from, s.log.committed)
    return
  }
  if (s.log.termAt(prevIndex) !== prevTerm) {
    const hint = s.log.findConflict(prevIndex, prevTerm)
    send(s, {
      type: 'append-reply',
      to: message.from,
      rejected: true,
      index: prevIndex,
      hintIndex: hint.index,
      hintTerm: hint.term,
    })
    return
  }
  const from = s.log.firstNew(entries)
  if (from > 0) {
    const newEntries = entries.filter((entry) => entry.index >= from)
    truncateEntries(s, from)
    appendEntries(s, newEntries)
  }
  const matched = prevIndex + entries.length
  // Entries after `matched` may come from another leader. This commit index does not cover them.
  s.log.commitTo(Math.min(message.commit, matched))
  assert(s.log.lastIndex >= matched, 'An accepted append was not appended')
  accept(s, message.from, matched)
}

function accept(s: State, to: number, index: number): void {
  send(s, { type: 'append-reply', to, rejected: false, index, hintIndex: 0, hintTerm: s.term })
}

/** Handles a heartbeat. Advances the commit index only if the entry at that index matches. */
export function onHeartbeat(s: State, message: Heartbeat): void {
  assert(message.term === s.term, 'Heartbeat has a different term')
  followLeader(s, message.from)
  const { commit, commitTerm } = message
  if (s.log.termAt(commit) === commitTerm) s.log.commitTo(commit)
  send(s, { type: 'heartbeat-reply', to: message.from, round: message.round })
}

/** Replaces the log with the leader's snapshot, unless the log already covers the snapshot. */
export function onSnapshot(s: State, message: SnapshotRequest): void {
  assert(message.term === s.term, 'Snapshot has a different term')
  followLeader(s, message.from)
  const { snapshot } = message
  if (snapshot.index <= s.log.committed) {
    accept(s, message.from, s.log.committed)
    return
  }
  if (s.log.termAt(snapshot.index) === snapshot.term) {
    // The log contains the snapshot's last entry. Committing it is cheaper than a restore.
    s.log.commitTo(snapshot.index)
    accept(s, message.from, s.log.committed)
    return
  }
  s.log.reset(snapshot.index, snapshot.term)
  s.history = new MembershipHistory(snapshot.index, snapshot.membership)
  s.snapshot = snapshot
  s.pendingSnapshot = snapshot
  assert(s.log.lastIndex === snapshot.index, 'A snapshot was not installed')
  accept(s, message.from, snapshot.index)
}
