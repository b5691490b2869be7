// The leader role. A leader appends, replicates and commits entries, confirms reads and transfers
// leadership. It steps down when it cannot reach a majority.
//
// The leader commits by counting replicas only for entries of its own term (5.4.2). It counts its
// own copy only after that copy is durable.
import { assert, must } from '../base/assert.ts'
import type { Membership, NodeId } from './membership.ts'
import { encodeMembership, isSingleStep, isVoter, voterOf } from './membership.ts'
import type { AppendReply, EntryKind, HeartbeatReply, Message, ReadRequest } from './messages.ts'
import { NO_NODE, entryBytes } from './messages.ts'
import type { Progress } from './progress.ts'
import { isSoleVoter, majority, majorityValue } from './quorum.ts'
import { appendEntries } from './follower.ts'
import type { PendingRead, State } from './state.ts'
import {
  becomeFollower,
  becomeLeader,
  isOwnVoteCounted,
  members,
  send,
  syncProgress,
} from './state.ts'

const NO_BYTES = new Uint8Array(0)

/** Becomes leader and appends an empty entry. Committing that entry commits all older ones. */
export function startLeading(s: State): void {
  becomeLeader(s)
  appendAsLeader(s, 'empty', NO_BYTES)
  broadcastAppend(s)
}

/** Appends an entry in the current term and returns its index. `broadcastAppend` sends it. */
export function appendAsLeader(s: State, kind: EntryKind, data: Uint8Array): number {
  assert(s.role === 'leader', 'Only a leader appends')
  const entry = { index: s.log.lastIndex + 1, term: s.term, kind, data }
  appendEntries(s, [entry])
  s.uncommittedBytes += entryBytes(entry)
  if (kind === 'membership') syncProgress(s)
  return entry.index
}

/**
 * Whether `next` may be proposed now. The leader must have committed an entry in its term, no other
 * change may be pending, and `next` must add or remove at most one voter.
 */
export function mayChangeMembership(s: State, next: Membership): boolean {
  if (s.log.termAt(s.log.committed) !== s.term) return false
  if (s.history.latestIndex > s.log.committed) return false
  return isSingleStep(members(s), next)
}

/** Appends a membership entry, which takes effect immediately. */
export const appendMembership = (s: State, next: Membership): number =>
  appendAsLeader(s, 'membership', encodeMembership(next))

/** Sends each follower its missing entries, up to its in-flight limit. */
export function broadcastAppend(s: State): void {
  for (const id of s.progress.keys()) replicateTo(s, id)
}

/** Sends a follower a heartbeat, whose reply resumes replication, and abandons its snapshot. */
export function probeAgain(s: State, id: NodeId): void {
  const progress = s.progress.get(id)
  if (progress === undefined) return
  if (progress.state === 'snapshot') progress.becomeProbe()
  sendHeartbeat(s, id)
}

function replicateTo(s: State, id: NodeId): void {
  while (sendAppend(s, id, false)) continue
}

/**
 * Sends one append, or a snapshot if the needed entries are compacted. `allowEmpty` permits an
 * append without entries. Returns whether any entries were sent.
 */
function sendAppend(s: State, id: NodeId, allowEmpty: boolean): boolean {
  const progress = must(s.progress.get(id), 'A follower has no progress')
  if (progress.paused) return false
  const prevIndex = progress.next - 1
  const prevTerm = s.log.termAt(prevIndex)
  if (prevTerm === null) {
    if (progress.active) sendSnapshot(s, id, progress)
    return false
  }
  const entries = s.log.slice({
    from: progress.next,
    to: s.log.lastIndex + 1,
    bytesMax: s.options.appendBytesMax,
  })
  if (entries.length === 0 && !allowEmpty) return false
  send(s, { type: 'append', to: id, prevIndex, prevTerm, commit: s.log.committed, entries })
  progress.onSent(prevIndex + entries.length, entries.length)
  progress.sentCommit = s.log.committed
  return entries.length > 0
}

function sendSnapshot(s: State, id: NodeId, progress: Progress): void {
  assert(s.snapshot.index >= s.log.baseIndex, 'Gap between the snapshot and the log')
  progress.becomeSnapshot(s.snapshot.index)
  progress.snapshotAge = 0
  send(s, { type: 'snapshot', to: id, snapshot: s.snapshot })
}

/** Sends each follower a heartbeat with the commit index and the current read round. */
function broadcastHeartbeat(s: State): void {
  for (const to of s.progress.keys()) sendHeartbeat(s, to)
}

function sendHeartbeat(s: State, to: NodeId): void {
  const commit = s.log.committed
  const commitTerm = must(s.log.termAt(commit), 'A committed entry has no term')
  send(s, { type: 'heartbeat', to, commit, commitTerm, round: s.round })
}

/** Selects a value from a voter's progress. Returns 0 if the voter's disk id does not match. */
function voterValue(
  s: State,
  voter: { readonly id: NodeId; readonly disk: number },
  select: (progress: Progress) => number,
  own: number,
): number {
  if (voter.id === s.options.id) return voter.disk === s.options.disk ? own : 0
  const progress = s.progress.get(voter.id)
  if (progress === undefined || progress.disk !== voter.disk) return 0
  return select(progress)
}

/** Commits the majority's match index if it is in this term. Returns whether it advanced. */
function maybeCommit(s: State): boolean {
  assert(s.role === 'leader', 'Only a leader commits by quorum')
  const own = s.log.stable
  const index = majorityValue(members(s), (id, disk) =>
    voterValue(s, { id, disk }, (progress) => progress.match, own),
  )
  if (index <= s.log.committed) return false
  if (s.log.termAt(index) !== s.term) return false
  for (let i = s.log.committed + 1; i <= index; i++) {
    s.uncommittedBytes = Math.max(0, s.uncommittedBytes - entryBytes(s.log.at(i)))
  }
  s.log.commitTo(index)
  return true
}

/** Advances and broadcasts the commit index. Steps down once its own removal is committed. */
export function advanceCommit(s: State): void {
  if (!maybeCommit(s)) return
  for (const id of s.progress.keys()) {
    if (!sendAppend(s, id, true)) continue
    replicateTo(s, id)
  }
  const membershipCommitted = s.history.latestIndex <= s.log.committed
  if (membershipCommitted && !isOwnVoteCounted(s)) becomeFollower(s, s.term, NO_NODE)
}

/** Marks the sender active and checks its disk id. Returns null for a non-member. */
function markActive(s: State, message: Message): Progress | null {
  const progress = s.progress.get(message.from)
  if (progress === undefined) return null
  if (progress.disk === null) progress.disk = message.disk
  else if (progress.disk !== message.disk) progress.resetForDisk(message.disk)
  progress.active = true
  return progress
}

/** Handles a follower's reply to an append or a snapshot. */
export function onAppendReply(s: State, message: AppendReply): void {
  assert(s.role === 'leader', 'Only a leader handles replies')
  const progress = markActive(s, message)
  if (progress === null) return
  if (message.rejected) {
    const hint = s.log.findConflict(message.hintIndex, message.hintTerm)
    if (progress.onRejected(message.index, hint.index)) sendAppend(s, message.from, true)
    return
  }
  assert(message.index <= s.log.lastIndex, 'A follower acknowledged an unsent entry')
  const advanced = progress.onAccepted(message.index)
  const matches = message.index === progress.match
  if (progress.state === 'probe' && matches) progress.becomeReplicate()
  if (progress.state === 'snapshot' && s.log.termAt(progress.match) !== null) {
    progress.becomeReplicate()
  }
  // The log was compacted again while the snapshot was in flight, so the next one is due.
  if (progress.state === 'snapshot' && progress.match >= progress.snapshotIndex)
    progress.becomeProbe()
  if (advanced) advanceCommit(s)
  // The leader has stepped down if it just committed its own removal.
  if (s.role !== 'leader') return
  replicateTo(s, message.from)
  // A follower that was paused missed the new commit index. Send it before the next heartbeat.
  if (progress.sentCommit < s.log.committed) sendAppend(s, message.from, true)
  if (s.transferee === message.from) continueTransfer(s)
}

/** Handles a heartbeat reply, which resumes replication and confirms a read round. */
export function onHeartbeatReply(s: State, message: HeartbeatReply): void {
  assert(s.role === 'leader', 'Only a leader handles replies')
  const progress = markActive(s, message)
  if (progress === null) return
  progress.onHeartbeatReply()
  progress.round = Math.max(progress.round, message.round)
  if (progress.match < s.log.lastIndex || progress.state === 'probe') {
    sendAppend(s, message.from, true)
  }
  releaseReads(s)
}

/** Ticks a leader: times out snapshots and transfers, checks the quorum, sends heartbeats. */
export function tickLeader(s: State): void {
  s.electionElapsed += 1
  s.heartbeatElapsed += 1
  for (const progress of s.progress.values()) {
    if (progress.state !== 'snapshot') continue
    progress.snapshotAge += 1
    if (progress.snapshotAge >= s.options.snapshotTicks) progress.becomeProbe()
  }
  s.transferAge += 1
  if (s.transferAge >= s.options.electionTicks) s.transferee = NO_NODE
  if (s.electionElapsed >= s.options.electionTicks) {
    s.electionElapsed = 0
    checkQuorum(s)
    if (s.role !== 'leader') return
  }
  if (s.heartbeatElapsed >= s.options.heartbeatTicks) {
    s.heartbeatElapsed = 0
    broadcastHeartbeat(s)
  }
}

/** Steps down unless a majority has responded since the last check. */
function checkQuorum(s: State): void {
  let active = 0
  for (const voter of members(s).voters) {
    active += voterValue(s, voter, (progress) => (progress.active ? 1 : 0), 1)
  }
  for (const progress of s.progress.values()) progress.active = false
  const lostQuorum = active < majority(members(s).voters.length)
  if (lostQuorum) becomeFollower(s, s.term, NO_NODE)
}

/** Starts a leadership transfer. Proposals are rejected until it completes or times out. */
export function transferTo(s: State, to: NodeId): boolean {
  assert(s.role === 'leader', 'Only a leader transfers leadership')
  if (to === s.options.id || voterOf(members(s), to) === null) return false
  s.transferee = to
  s.transferAge = 0
  continueTransfer(s)
  return true
}

function continueTransfer(s: State): void {
  const to = s.transferee
  const progress = must(s.progress.get(to), 'A transferee has no progress')
  if (!isVoter(members(s), to, progress.disk ?? -1)) return
  if (progress.match === s.log.lastIndex) send(s, { type: 'timeout-now', to })
  else sendAppend(s, to, true)
}

/** Queues a read for the next round, unless it waits already. Returns false without room. */
export function queueRead(s: State, read: PendingRead): boolean {
  assert(s.role === 'leader', 'Only a leader confirms reads')
  const waiting = s.readRounds.flatMap((round) => round.reads).concat(s.queuedReads)
  if (waiting.some(({ id, from }) => id === read.id && from === read.from)) return true
  if (waiting.length >= s.options.readsMax) return false
  s.queuedReads.push(read)
  return true
}

/** Queues a follower's read. If the queue is full the request is dropped and must be retried. */
export function onRead(s: State, message: ReadRequest): void {
  queueRead(s, { id: message.id, from: message.from })
}

/**
 * Starts one heartbeat round for all queued reads (dissertation 6.4). Reads stay queued until the
 * leader commits an entry in its term, because its commit index may be stale before that.
 */
export function beginReadRound(s: State): void {
  if (s.role !== 'leader' || s.queuedReads.length === 0) return
  if (s.log.termAt(s.log.committed) !== s.term) return
  s.round += 1
  s.readRounds.push({ round: s.round, index: s.log.committed, reads: s.queuedReads })
  s.queuedReads = []
  if (!isSoleVoter(members(s), s.options.id, s.options.disk)) broadcastHeartbeat(s)
  releaseReads(s)
}

function releaseReads(s: State): void {
  const confirmed = majorityValue(members(s), (id, disk) =>
    voterValue(s, { id, disk }, (progress) => progress.round, s.round),
  )
  while (s.readRounds.length > 0) {
    const round = must(s.readRounds[0], 'Read round is missing')
    if (round.round > confirmed) return
    s.readRounds.shift()
    for (const { id, from } of round.reads) {
      if (from === s.options.id) s.reads.push({ id, index: round.index })
      else send(s, { type: 'read-reply', to: from, id, index: round.index })
    }
  }
}
