// Leader election. A node runs a pre-vote before it raises its term, so a node that returns from a
// network partition cannot depose a healthy leader. A node also ignores vote requests while its
// current leader holds a lease. Section numbers refer to the Raft paper.
//
// A node whose log had a torn tail may have lost an entry that it acknowledged. If that entry is
// committed, another voter has it. The node therefore learns the logs of all other voters from
// their pre-votes, and supports no candidate whose log is older than any of them.
import { assert } from '../base/assert.ts'
import type { VoteReply, VoteRequest } from './messages.ts'
import { NO_NODE } from './messages.ts'
import type { Term } from '../base/units.ts'
import { term as asTerm } from '../base/units.ts'
import type { NodeId } from './membership.ts'
import { isVoter, voterOf } from './membership.ts'
import { isSoleVoter } from './quorum.ts'
import { startLeading } from './leader.ts'
import type { LogEnd, State } from './state.ts'
import {
  becomeCandidate,
  becomeFollower,
  becomePreCandidate,
  mayCampaign,
  members,
  peerIds,
  send,
} from './state.ts'

/** Ticks a non-leader. A voter campaigns after its election timeout, a sole voter immediately. */
export function tickElection(s: State): void {
  assert(s.role !== 'leader', 'A leader must not run the election timer')
  s.electionElapsed += 1
  if (!mayCampaign(s) || s.pendingSnapshot !== null) return
  const alone = isSoleVoter(members(s), s.options.id, s.options.disk)
  // A sole candidate only waits for its own vote to become durable.
  if (alone && s.role === 'candidate') return
  const retryTicks = s.role === 'pre-candidate' ? s.options.retryTicks : undefined
  if (alone || s.electionElapsed >= (retryTicks ?? s.electionTimeout)) campaign(s, 'pre')
}

/** Gives up on the current leader, which may be this node. A voter campaigns at once. */
export function abandonLeader(s: State): void {
  becomeFollower(s, s.term, NO_NODE)
  if (mayCampaign(s) && s.pendingSnapshot === null) campaign(s, 'pre')
}

/** Notes the log of a candidate. Call it for every vote request, whatever its term. */
export function noteWitness(s: State, { from, disk, lastIndex, lastTerm }: VoteRequest): void {
  if (isVoter(members(s), from, disk)) s.witnesses?.set(from, { index: lastIndex, term: lastTerm })
}

/** Whether a log that ends at `end` has every committed entry that this node may have lost. */
function coversLostTail(s: State, end: LogEnd): boolean {
  const { witnesses } = s
  if (witnesses === null) return true
  return members(s).voters.every(({ id }) => {
    const other = witnesses.get(id)
    if (other === undefined) return id === s.options.id
    return (end.term - other.term || end.index - other.index) >= 0
  })
}

const mayLead = (s: State): boolean =>
  coversLostTail(s, { index: s.log.lastIndex, term: s.log.lastTerm })

function requestVote(s: State, to: NodeId, kind: 'pre' | 'real' | 'transfer'): void {
  const pre = kind === 'pre'
  const term: Term = pre ? asTerm(s.term + 1) : s.term
  const { lastIndex, lastTerm } = s.log
  send(s, { type: 'vote', to, term, pre, transfer: kind === 'transfer', lastIndex, lastTerm })
}

/**
 * Breaks the tie between simultaneous pre-candidates, which would split the vote. The one with the
 * newer log, or else the lower id, responds with its own request. It does so once per rival, so a
 * node that cannot win does not block one that can. Returns whether it did.
 */
function outranks(s: State, rival: VoteRequest): boolean {
  if (!rival.pre || s.role !== 'pre-candidate' || rival.term !== s.term + 1) return false
  const lead =
    s.log.lastTerm - rival.lastTerm ||
    s.log.lastIndex - rival.lastIndex ||
    rival.from - s.options.id
  if (lead < 0 || s.rivals.has(rival.from)) return false
  s.rivals.add(rival.from)
  requestVote(s, rival.from, 'pre')
  return true
}

/** Requests votes. `pre` starts a pre-vote. `transfer` overrides the current leader's lease. */
export function campaign(s: State, kind: 'pre' | 'real' | 'transfer'): void {
  assert(mayCampaign(s), 'Only a voter may campaign')
  if (kind !== 'pre' && !mayLead(s)) return
  const pre = kind === 'pre'
  if (pre) becomePreCandidate(s)
  else becomeCandidate(s)
  for (const to of peerIds(s)) {
    if (voterOf(members(s), to) !== null) requestVote(s, to, kind)
  }
  // A pre-vote needs no persistence. The node's real vote is counted in `ownVoteDurable`.
  if (pre) countVote(s, { from: s.options.id, disk: s.options.disk, granted: true })
}

/** Counts the candidate's own vote. Call it once that vote is on disk. */
export function ownVoteDurable(s: State): void {
  assert(s.role === 'candidate', 'Only a candidate counts its own vote')
  assert(s.vote === s.options.id, 'A candidate must vote for itself')
  countVote(s, { from: s.options.id, disk: s.options.disk, granted: true })
}

function countVote(
  s: State,
  ballot: { readonly from: NodeId; readonly disk: number; readonly granted: boolean },
): void {
  s.tally.record(ballot.from, { disk: ballot.disk, granted: ballot.granted })
  const outcome = s.tally.outcome(members(s))
  if (outcome === 'pending') return
  if (outcome === 'lost') becomeFollower(s, s.term, NO_NODE)
  else if (s.role === 'pre-candidate') campaign(s, 'real')
  else startLeading(s)
}

/**
 * Grants or rejects a vote (5.2, 5.4.1). A granted vote is persisted before the reply is sent.
 *
 * The node replies even if it does not consider itself a voter, because its membership may be
 * stale. A node with a replaced disk replies too. The reply carries the disk id, so the candidate
 * does not count it.
 */
export function onVote(s: State, message: VoteRequest): void {
  assert(message.term >= s.term, 'Vote request has a stale term')
  if (outranks(s, message)) return
  const isVoteFree = s.vote === message.from || (s.vote === NO_NODE && s.leader === NO_NODE)
  const canVote = isVoteFree || (message.pre && message.term > s.term)
  const end = { index: message.lastIndex, term: message.lastTerm }
  const granted = canVote && s.log.isUpToDate(end) && coversLostTail(s, end)
  if (granted && !message.pre) {
    assert(message.term === s.term, 'Vote granted for a different term')
    s.vote = message.from
    s.electionElapsed = 0
  }
  const term = granted ? message.term : s.term
  send(s, { type: 'vote-reply', to: message.from, term, pre: message.pre, granted })
}

/** Counts a reply to the current campaign. Ignores replies to earlier campaigns. */
export function onVoteReply(s: State, message: VoteReply): void {
  const expectedRole = message.pre ? 'pre-candidate' : 'candidate'
  if (s.role !== expectedRole) return
  if (message.pre && message.granted && message.term !== s.term + 1) return
  if (!message.pre) assert(message.term === s.term, 'Vote reply has a different term')
  countVote(s, { from: message.from, disk: message.disk, granted: message.granted })
}
