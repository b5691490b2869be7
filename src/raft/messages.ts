// The data types of Raft: log entries, persistent state and messages. They are plain values, so
// transports, log files and the simulator can all carry them. Entry payloads are opaque. Log
// indexes start at 1, and 0 means "before the first entry".
//
// Section numbers refer to "In Search of an Understandable Consensus Algorithm" (Ongaro and
// Ousterhout, 2014) or, where stated, to Ongaro's dissertation.
import type { Term } from '../base/units.ts'
import type { Membership, NodeId } from './membership.ts'

/** Stands for "no node" in votes and leader hints. */
export const NO_NODE: NodeId = 0

/**
 * `data` carries an application payload, `empty` starts a leader's term, and `membership` carries
 * an encoded Membership.
 */
export type EntryKind = 'data' | 'empty' | 'membership'

/** An entry of the replicated log. The entry owns `data`, which must not be modified. */
export interface Entry {
  readonly index: number
  readonly term: Term
  readonly kind: EntryKind
  readonly data: Uint8Array
}

/**
 * The state that a node persists besides its log. `term` and `vote` must be durable before the node
 * sends a message that depends on them. `commit` is a hint and may lag.
 */
export interface HardState {
  readonly term: Term
  readonly vote: NodeId
  readonly commit: number
}

/** The state machine and the membership as of entry `index`. */
export interface Snapshot {
  readonly index: number
  readonly term: Term
  readonly membership: Membership
  readonly data: Uint8Array
}

/** Fields of every message. A sender with a new `disk` id counts as a different voter. */
interface Envelope {
  readonly from: NodeId
  readonly to: NodeId
  readonly disk: number
  readonly term: Term
}

/** Requests a vote, or a non-binding pre-vote if `pre` is set (dissertation 9.6). */
export interface VoteRequest extends Envelope {
  readonly type: 'vote'
  readonly pre: boolean
  /** Set during a leadership transfer. Voters then disregard the leader's lease. */
  readonly transfer: boolean
  readonly lastIndex: number
  readonly lastTerm: Term
}

/** A vote reply. A granted pre-vote echoes the requested term. Others carry the sender's term. */
export interface VoteReply extends Envelope {
  readonly type: 'vote-reply'
  readonly pre: boolean
  readonly granted: boolean
}

/** Replicates the `entries` that follow (prevIndex, prevTerm). A probe may have no entries. */
export interface AppendRequest extends Envelope {
  readonly type: 'append'
  readonly prevIndex: number
  readonly prevTerm: Term
  readonly commit: number
  readonly entries: readonly Entry[]
}

/**
 * The reply to an append, a snapshot, or a message from a deposed leader.
 *
 * If accepted, the sender has persisted the leader's log up to `index`. If rejected, `index` is the
 * request's prevIndex, and the logs can match only at or below `hintIndex`. `hintTerm` is the
 * sender's term at `hintIndex`.
 */
export interface AppendReply extends Envelope {
  readonly type: 'append-reply'
  readonly rejected: boolean
  readonly index: number
  readonly hintIndex: number
  readonly hintTerm: Term
}

/** Resets a follower's election timer. Carries the commit index and the current read round. */
export interface Heartbeat extends Envelope {
  readonly type: 'heartbeat'
  readonly commit: number
  /** Term of the entry at `commit`. A log with that entry has all earlier ones too (5.3). */
  readonly commitTerm: Term
  readonly round: number
}

/** Confirms that the sender still followed this leader in `round`. */
export interface HeartbeatReply extends Envelope {
  readonly type: 'heartbeat-reply'
  readonly round: number
}

/** Replaces the log of a follower that is behind the leader's first entry. */
export interface SnapshotRequest extends Envelope {
  readonly type: 'snapshot'
  readonly snapshot: Snapshot
}

/** Tells a caught-up follower to campaign at once (leadership transfer, dissertation 3.10). */
export interface TimeoutNow extends Envelope {
  readonly type: 'timeout-now'
}

/** A follower's request for a read index. The follower chooses `id`. */
export interface ReadRequest extends Envelope {
  readonly type: 'read'
  readonly id: number
}

/** The index that the follower must apply before it serves read `id`. */
export interface ReadReply extends Envelope {
  readonly type: 'read-reply'
  readonly id: number
  readonly index: number
}

/** Any message between two nodes. */
export type Message =
  | VoteRequest
  | VoteReply
  | AppendRequest
  | AppendReply
  | Heartbeat
  | HeartbeatReply
  | SnapshotRequest
  | TimeoutNow
  | ReadRequest
  | ReadReply

/** The size of an entry, including overhead, for message and queue limits. */
export const entryBytes = (entry: Entry): number => entry.data.length + 32
