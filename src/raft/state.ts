// The state of a Raft node and its role transitions. election.ts, leader.ts and follower.ts are
// functions over this state, and raft.ts is the entry point. The code is synchronous and
// deterministic. Time arrives as ticks, and election jitter derives from a seed.
//
// Legal transitions:
//   follower      ──timeout──▶ pre-candidate      candidate ──majority──▶ leader
//   follower      ──timeout-now──▶ candidate      leader    ──no quorum, or removed──▶ follower
//   pre-candidate ──majority──▶ candidate         any       ──higher term──▶ follower
//   pre-candidate | candidate ──leader of this term, or lost──▶ follower
//   pre-candidate | candidate ──timeout──▶ pre-candidate
import { assert } from '../base/assert.ts'
import type { Term } from '../base/units.ts'
import { term as asTerm } from '../base/units.ts'
import type { RaftLog } from './log.ts'
import type { Membership, MembershipHistory, NodeId } from './membership.ts'
import { isMember, isVoter } from './membership.ts'
import type { HardState, Message, Snapshot } from './messages.ts'
import { NO_NODE } from './messages.ts'
import { Progress } from './progress.ts'
import { Tally } from './quorum.ts'

/** The role of a node. */
export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

/** Settings of a node. The caller decides how long a tick is. */
export interface RaftOptions {
  readonly id: NodeId
  /** The 32-bit id of this node's disk. A replacement disk must have a new id. */
  readonly disk: number
  /** Seeds the jitter of election timeouts; 32 bits, different on every node and start. */
  readonly seed: number
  /** A follower campaigns after [electionTicks, electionTicks + jitterTicks) silent ticks. */
  readonly electionTicks: number
  /** Defaults to `electionTicks`. */
  readonly jitterTicks?: number
  /** Ticks after which a pre-candidate repeats its requests. By default it awaits its timeout. */
  readonly retryTicks?: number
  readonly heartbeatTicks: number
  /** Ticks after which a snapshot that was not acknowledged is sent again. */
  readonly snapshotTicks: number
  /** Maximum bytes of entries per append. A larger entry is sent alone. */
  readonly appendBytesMax: number
  /** Maximum appends in flight per follower. */
  readonly inflightMax: number
  /** Maximum bytes of uncommitted entries. Further proposals return `busy`. */
  readonly uncommittedBytesMax: number
  /** Maximum reads awaiting confirmation. Further reads are rejected. */
  readonly readsMax: number
}

/** A read that awaits confirmation by a majority. */
export interface PendingRead {
  readonly id: number
  readonly from: NodeId
}

/** A read to serve once `index` is applied. An index of -1 means leadership was lost: retry. */
export interface ReadState {
  readonly id: number
  readonly index: number
}

/** Reads that share one round of heartbeats. */
export interface ReadRound {
  readonly round: number
  readonly index: number
  readonly reads: readonly PendingRead[]
}

/** The last entry of a log. */
export interface LogEnd {
  readonly index: number
  readonly term: Term
}

/** The complete state of a node. Only the functions in this folder modify it. */
export interface State {
  readonly options: RaftOptions
  readonly log: RaftLog
  history: MembershipHistory
  snapshot: Snapshot

  term: Term
  vote: NodeId
  role: Role
  leader: NodeId
  /** Ticks since the last message from the leader. On a leader, since the last quorum check. */
  electionElapsed: number
  heartbeatElapsed: number
  /** The election timeout in ticks. Randomized on every role change. */
  electionTimeout: number
  random: number

  /** The logs of the other voters, while this node cannot prove that its own is complete. */
  witnesses: Map<NodeId, LogEnd> | null

  tally: Tally
  /** Pre-candidates that this node has asked to yield since it last knew a leader. */
  readonly rivals: Set<NodeId>
  readonly progress: Map<NodeId, Progress>
  transferee: NodeId
  transferAge: number
  uncommittedBytes: number
  /** Reads queued for the next round. */
  queuedReads: PendingRead[]
  /** Rounds that await a majority, oldest first. */
  readRounds: ReadRound[]
  /** Number of the last round started. */
  round: number

  /** Messages for the next Ready. */
  outbox: Message[]
  reads: ReadState[]
  /** A snapshot from the leader for the next Ready. */
  pendingSnapshot: Snapshot | null
  /** The hard state as of the last Ready. */
  lastHardState: HardState
}

/** A message without the fields that `send` fills in. */
type Draft<M> = M extends Message ? Omit<M, 'from' | 'disk' | 'term'> & { term?: Term } : never

/** Queues a message for the next Ready. Fills in the sender, its disk id and the default term. */
export function send(s: State, draft: Draft<Message>): void {
  assert(draft.to !== s.options.id, 'A node sends to itself')
  assert(draft.to !== NO_NODE, 'Message has no recipient')
  const { id, disk } = s.options
  s.outbox.push({ ...draft, from: id, disk, term: draft.term ?? s.term })
}

/** The effective membership. */
export const members = (s: State): Membership => s.history.latest

/** The ids of all other voters and learners. */
export const peerIds = (s: State): readonly NodeId[] => {
  const { voters, learners } = members(s)
  return [...voters.map((voter) => voter.id), ...learners].filter((id) => id !== s.options.id)
}

/** Whether this node is a voter and has the disk id recorded in the membership. */
export const isOwnVoteCounted = (s: State): boolean =>
  isVoter(members(s), s.options.id, s.options.disk)

/**
 * Whether this node is a voter in the latest or the committed membership. A leader that was
 * removing itself may have the only log that can win an election (dissertation 4.2.2). It may then
 * campaign, but its own vote does not count.
 */
export const mayCampaign = (s: State): boolean =>
  isOwnVoteCounted(s) || isVoter(s.history.at(s.log.committed), s.options.id, s.options.disk)

/** Whether the leader has been in contact within the minimum election timeout. */
export const hasLease = (s: State): boolean =>
  s.leader !== NO_NODE && s.electionElapsed < s.options.electionTicks

/** Picks a new election timeout with the seeded mulberry32 generator. */
function randomizeElectionTimeout(s: State): void {
  s.random = (s.random + 0x6d2b79f5) >>> 0
  let mixed = s.random
  mixed = Math.imul(mixed ^ (mixed >>> 15), mixed | 1)
  mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
  const unit = ((mixed ^ (mixed >>> 14)) >>> 0) / 4294967296
  const { electionTicks, jitterTicks = electionTicks } = s.options
  s.electionTimeout = electionTicks + Math.floor(unit * jitterTicks)
  assert(s.electionTimeout >= s.options.electionTicks, 'An election timeout is too short')
}

/** Switches to `role` and resets all per-role state. */
function enterRole(s: State, role: Role): void {
  for (const read of s.queuedReads) dropRead(s, read)
  for (const round of s.readRounds) for (const read of round.reads) dropRead(s, read)
  s.queuedReads = []
  s.readRounds = []
  s.progress.clear()
  s.transferee = NO_NODE
  s.transferAge = 0
  s.uncommittedBytes = 0
  s.electionElapsed = 0
  s.heartbeatElapsed = 0
  s.tally = new Tally()
  s.role = role
  randomizeElectionTimeout(s)
}

function dropRead(s: State, read: PendingRead): void {
  if (read.from === s.options.id) s.reads.push({ id: read.id, index: -1 })
}

/** Advances the term. A new term clears the vote. */
function raiseTerm(s: State, to: Term): void {
  assert(to >= s.term, 'Term must not decrease')
  if (to === s.term) return
  s.term = to
  s.vote = NO_NODE
}

/** Becomes a follower in term `to`. `leader` is `NO_NODE` if unknown. */
export function becomeFollower(s: State, to: Term, leader: NodeId): void {
  assert(leader !== s.options.id, 'A node follows itself')
  raiseTerm(s, to)
  enterRole(s, 'follower')
  s.leader = leader
  if (leader !== NO_NODE) s.rivals.clear()
}

/** Becomes a pre-candidate. The term and the vote do not change. */
export function becomePreCandidate(s: State): void {
  assert(s.role !== 'leader', 'A leader must not campaign')
  enterRole(s, 'pre-candidate')
  s.leader = NO_NODE
}

/** Starts a new term and votes for this node. The vote counts once it is durable. */
export function becomeCandidate(s: State): void {
  assert(s.role !== 'leader', 'A leader must not campaign')
  assert(mayCampaign(s), 'Only a voter may campaign')
  raiseTerm(s, asTerm(s.term + 1))
  enterRole(s, 'candidate')
  s.vote = s.options.id
  s.leader = NO_NODE
}

/** Becomes the leader of the current term. The caller appends the term's first entry. */
export function becomeLeader(s: State): void {
  assert(s.role === 'candidate', 'A node leads without an election')
  assert(s.vote === s.options.id, 'A leader did not vote for itself')
  enterRole(s, 'leader')
  s.leader = s.options.id
  s.round = 0
  s.rivals.clear()
  syncProgress(s)
}

/** Adds and removes Progress entries to match the effective membership. Leaders only. */
export function syncProgress(s: State): void {
  assert(s.role === 'leader', 'Only a leader tracks progress')
  for (const id of s.progress.keys()) {
    if (!isMember(members(s), id)) s.progress.delete(id)
  }
  for (const id of peerIds(s)) {
    if (s.progress.has(id)) continue
    const progress = new Progress(s.log.lastIndex + 1, s.options.inflightMax)
    // A new member counts as active until the next quorum check.
    progress.active = true
    s.progress.set(id, progress)
  }
  assert(s.progress.size === peerIds(s).length, 'Progress and membership disagree')
}
