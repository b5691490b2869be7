// A Raft node as a pure, synchronous state machine, modelled on etcd-io/raft. The caller provides
// input through `step`, `tick` and `propose`. It then takes a Ready, persists it, sends its
// messages, applies its entries and calls `advance`. This folder is independent of the broker.
//
// A snapshot travels in one message, and all entries since the last snapshot stay in memory. That
// suits megabytes of metadata, but not partition data.
import { assert } from '../base/assert.ts'
import { FormatError } from '../base/errors.ts'
import type { Term } from '../base/units.ts'
import { term as asTerm } from '../base/units.ts'
import {
  abandonLeader,
  campaign,
  noteWitness,
  onVote,
  onVoteReply,
  ownVoteDurable,
  tickElection,
} from './election.ts'
import { onAppend, onHeartbeat, onSnapshot } from './follower.ts'
import {
  advanceCommit,
  appendMembership,
  appendAsLeader,
  queueRead,
  beginReadRound,
  broadcastAppend,
  mayChangeMembership,
  onAppendReply,
  onHeartbeatReply,
  onRead,
  probeAgain,
  tickLeader,
  transferTo,
} from './leader.ts'
import { RaftLog } from './log.ts'
import type { Membership, NodeId } from './membership.ts'
import { MembershipHistory, decodeMembership } from './membership.ts'
import type { Entry, HardState, Message, Snapshot } from './messages.ts'
import { NO_NODE } from './messages.ts'
import { Tally } from './quorum.ts'
import type { Ready } from './ready.ts'
import { hasReady, takeImmediate, takeReady } from './ready.ts'
import type { RaftOptions, Role, State } from './state.ts'
import { becomeFollower, hasLease, mayCampaign, members, send } from './state.ts'

/** The state recovered from disk. A new node has a snapshot at index 0 with its membership. */
export interface RaftStart {
  readonly hardState: HardState
  /** The caller restores this snapshot into the state machine. */
  readonly snapshot: Snapshot
  /** Contiguous entries that start at or before `snapshot.index + 1`. */
  readonly entries: readonly Entry[]
  /** Whether the log may lack acknowledged entries at its end. See `trustLog`. */
  readonly isUnproven?: boolean
}

/** A proposal's log position. It has committed once an entry with both values is applied. */
export interface Proposed {
  readonly index: number
  readonly term: Term
}

/**
 * The result of a proposal. `not-leader` also covers a leadership transfer in progress. `busy`
 * means that too many bytes are uncommitted.
 */
export type ProposeOutcome = Proposed | 'not-leader' | 'busy'

/** A Raft node. `step`, `tick` and `propose` may be called between `ready` and `advance`. */
export class Raft {
  readonly #s: State
  #pendingReady: Ready | null = null

  /** Throws FormatError when a membership entry on disk cannot be read. */
  constructor(options: RaftOptions, start: RaftStart) {
    assert(options.id > 0, 'Node id must be positive')
    assert(
      options.electionTicks > options.heartbeatTicks,
      'electionTicks must exceed heartbeatTicks',
    )
    this.#s = initialState(options, start)
  }

  get id(): NodeId {
    return this.#s.options.id
  }

  get term(): Term {
    return this.#s.term
  }

  get vote(): NodeId {
    return this.#s.vote
  }

  get role(): Role {
    return this.#s.role
  }

  /** The leader of the current term, or 0 if unknown. */
  get leader(): NodeId {
    return this.#s.leader
  }

  get committed(): number {
    return this.#s.log.committed
  }

  /** Last index returned for applying. */
  get applied(): number {
    return this.#s.log.applied
  }

  get lastIndex(): number {
    return this.#s.log.lastIndex
  }

  /** Index before the first entry still held. */
  get baseIndex(): number {
    return this.#s.log.baseIndex
  }

  /** Term of the entry at `index`, or null if the index is outside the log. */
  termAt(index: number): Term | null {
    return this.#s.log.termAt(index)
  }

  get members(): Membership {
    return members(this.#s)
  }

  /** The newest snapshot known. */
  get snapshot(): Snapshot {
    return this.#s.snapshot
  }

  /** Whether this node leads and has committed in its term, so its commit index is current. */
  get isSettledLeader(): boolean {
    const s = this.#s
    return s.role === 'leader' && s.log.termAt(s.log.committed) === s.term
  }

  /** Replication progress of each peer, for status pages and tests. Empty on non-leaders. */
  progress(): readonly {
    readonly id: NodeId
    readonly state: string
    readonly match: number
    readonly next: number
    readonly active: boolean
    readonly disk: number | null
  }[] {
    return [...this.#s.progress].map(([id, p]) => ({
      id,
      state: p.state,
      match: p.match,
      next: p.next,
      active: p.active,
      disk: p.disk,
    }))
  }

  /** Advances the logical clock by one tick. */
  tick(): void {
    if (this.#s.role === 'leader') tickLeader(this.#s)
    else tickElection(this.#s)
  }

  /** Starts a pre-vote immediately if this node may campaign. For operators and tests. */
  campaign(): void {
    if (this.#s.role !== 'leader' && mayCampaign(this.#s)) campaign(this.#s, 'pre')
  }

  /** Reports that `id` cannot lead. If it is the leader, the election starts without a timeout. */
  suspect(id: NodeId): void {
    if (this.#s.leader === id) abandonLeader(this.#s)
  }

  /** Reports that messages to `id` may have been lost. A leader probes its log again at once. */
  reconnected(id: NodeId): void {
    if (this.#s.role === 'leader') probeAgain(this.#s, id)
  }

  /** Reports that the log has caught up with a leader since the start, and so lacks nothing. */
  trustLog(): void {
    this.#s.witnesses = null
  }

  /** Discards what the leader knows about the log of `id`, which may have lost entries. */
  forgetProgress(id: NodeId): void {
    const progress = this.#s.progress.get(id)
    if (progress !== undefined && progress.disk !== null) progress.resetForDisk(progress.disk)
  }

  /** Takes the messages that need not wait for the disk. It may be called during a Ready. */
  immediate(): readonly Message[] {
    beginReadRound(this.#s)
    return takeImmediate(this.#s)
  }

  /** Appends `data` to the log if this node leads. The log owns the bytes from then on. */
  propose(data: Uint8Array): ProposeOutcome {
    const s = this.#s
    if (s.role !== 'leader' || s.transferee !== NO_NODE) return 'not-leader'
    if (s.uncommittedBytes > s.options.uncommittedBytesMax) return 'busy'
    const index = appendAsLeader(s, 'data', data)
    broadcastAppend(s)
    return { index, term: s.term }
  }

  /**
   * Proposes a membership change. Returns `busy` while another change is pending or the leader has
   * not committed in its term. Returns `refused` if more than one voter changes.
   */
  proposeMembership(next: Membership): ProposeOutcome | 'refused' {
    const s = this.#s
    if (s.role !== 'leader' || s.transferee !== NO_NODE) return 'not-leader'
    if (!mayChangeMembership(s, next)) {
      const isPending = s.history.latestIndex > s.log.committed || !this.isSettledLeader
      return isPending ? 'busy' : 'refused'
    }
    const index = appendMembership(s, next)
    broadcastAppend(s)
    return { index, term: s.term }
  }

  /** Requests a read index. Returns false if no leader is known or the read queue is full. */
  read(id: number): boolean {
    const s = this.#s
    if (s.role === 'leader') return queueRead(s, { id, from: s.options.id })
    if (s.leader === NO_NODE) return false
    send(s, { type: 'read', to: s.leader, id })
    return true
  }

  /** Starts a leadership transfer to the voter `to`. Returns false if that is not possible. */
  transferLeadership(to: NodeId): boolean {
    return this.#s.role === 'leader' && transferTo(this.#s, to)
  }

  /** Processes a peer's message. Misaddressed and stale messages do not change the state. */
  step(message: Message): void {
    const s = this.#s
    if (message.to !== s.options.id || message.from === s.options.id) return
    if (message.type === 'vote') noteWitness(s, message)
    if (!checkTerm(s, message)) return
    switch (message.type) {
      case 'vote':
        return onVote(s, message)
      case 'vote-reply':
        return onVoteReply(s, message)
      case 'append':
        return onAppend(s, message)
      case 'heartbeat':
        return onHeartbeat(s, message)
      case 'snapshot':
        return onSnapshot(s, message)
      case 'append-reply':
        return s.role === 'leader' ? onAppendReply(s, message) : undefined
      case 'heartbeat-reply':
        return s.role === 'leader' ? onHeartbeatReply(s, message) : undefined
      case 'timeout-now':
        return s.role !== 'leader' && mayCampaign(s) ? campaign(s, 'transfer') : undefined
      case 'read':
        return s.role === 'leader' ? onRead(s, message) : undefined
      case 'read-reply':
        s.reads.push({ id: message.id, index: message.index })
        return undefined
    }
  }

  /** Whether work remains for `ready` after a call of `immediate`. */
  get hasReady(): boolean {
    return hasReady(this.#s)
  }

  /** Returns the pending work, or null if there is none. Call `advance` before the next call. */
  ready(): Ready | null {
    assert(this.#pendingReady === null, 'A Ready was taken before the last one was advanced')
    beginReadRound(this.#s)
    this.#pendingReady = takeReady(this.#s)
    return this.#pendingReady
  }

  /** Reports that the last Ready is persisted, its messages sent and its entries applied. */
  advance(): void {
    const ready = this.#pendingReady
    assert(ready !== null, 'advance() called without a pending Ready')
    this.#pendingReady = null
    const s = this.#s
    s.log.markPersisted()
    const durable = s.lastHardState.term === s.term && s.lastHardState.vote === s.vote
    if (s.role === 'candidate' && durable) ownVoteDurable(s)
    if (s.role === 'leader') advanceCommit(s)
  }

  /**
   * Builds a snapshot from `data`, the state machine as of entry `index`. Check first that
   * `termAt(index)` is not null, because a newer snapshot from the leader may have replaced the
   * log.
   */
  snapshotAt(index: number, data: Uint8Array): Snapshot {
    const s = this.#s
    const term = s.log.termAt(index)
    assert(term !== null, 'A snapshot is taken outside the log')
    assert(index <= s.log.applied, 'Snapshot index exceeds the applied index')
    return { index, term, membership: s.history.at(index), data }
  }

  /** Discards the entries covered by `snapshot`, except the last `keep`. It must be durable. */
  compact(snapshot: Snapshot, keep: number): void {
    const s = this.#s
    if (snapshot.index <= s.snapshot.index) return
    assert(s.log.termAt(snapshot.index) === snapshot.term, 'Snapshot term does not match the log')
    s.snapshot = snapshot
    s.history.compact(snapshot.index)
    s.log.compact(Math.min(Math.max(s.log.baseIndex, snapshot.index - keep), s.log.stable))
  }
}

function initialState(options: RaftOptions, start: RaftStart): State {
  const { snapshot, entries, hardState } = start
  const first = entries[0]
  const history = new MembershipHistory(snapshot.index, snapshot.membership)
  for (const entry of entries) {
    if (entry.kind !== 'membership' || entry.index <= snapshot.index) continue
    history.push(entry.index, decodeMembership(entry.data))
  }
  // Drop the entries that the snapshot covers. The snapshot supplies the base term.
  const kept = entries.filter((entry) => entry.index > snapshot.index)
  if (first !== undefined && first.index > snapshot.index + 1) {
    throw new FormatError('The log begins after the snapshot ends')
  }
  const last = kept.at(-1)
  const log = new RaftLog({
    baseIndex: snapshot.index,
    baseTerm: snapshot.term,
    entries: kept,
    committed: Math.max(snapshot.index, Math.min(hardState.commit, last?.index ?? 0)),
    applied: snapshot.index,
  })
  const s: State = {
    options,
    log,
    history,
    snapshot,
    term: asTerm(Math.max(hardState.term, log.lastTerm)),
    vote: hardState.term >= log.lastTerm ? hardState.vote : NO_NODE,
    role: 'follower',
    leader: NO_NODE,
    electionElapsed: 0,
    heartbeatElapsed: 0,
    electionTimeout: 0,
    random: options.seed >>> 0,
    witnesses: start.isUnproven === true ? new Map() : null,
    tally: new Tally(),
    rivals: new Set(),
    progress: new Map(),
    transferee: NO_NODE,
    transferAge: 0,
    uncommittedBytes: 0,
    queuedReads: [],
    readRounds: [],
    round: 0,
    outbox: [],
    reads: [],
    pendingSnapshot: null,
    lastHardState: hardState,
  }
  becomeFollower(s, s.term, NO_NODE)
  return s
}

/**
 * Applies the term rules (5.1) and returns whether to process the message. A newer term makes this
 * node a follower. A message with an older term is rejected or dropped.
 */
function checkTerm(s: State, message: Message): boolean {
  const isFromLeader =
    message.type === 'append' || message.type === 'heartbeat' || message.type === 'snapshot'
  if (message.term > s.term) {
    if (message.type === 'vote') {
      // A leader that asks for votes has stepped down.
      if (message.pre && message.from === s.leader) abandonLeader(s)
      if (hasLease(s) && !message.transfer) return false
      if (message.pre) return true
    }
    if (message.type === 'vote-reply' && message.pre && message.granted) return true
    becomeFollower(s, message.term, isFromLeader ? message.from : NO_NODE)
    return true
  }
  if (message.term === s.term) return true
  if (isFromLeader) {
    // The sender is a deposed leader. The term in this reply makes it step down.
    const rejection = { rejected: true, index: 0, hintIndex: 0, hintTerm: s.term }
    send(s, { type: 'append-reply', to: message.from, ...rejection })
  } else if (message.type === 'vote' && message.pre) {
    send(s, { type: 'vote-reply', to: message.from, pre: true, granted: false })
  }
  return false
}
