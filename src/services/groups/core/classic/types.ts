// The states, events and effects of the classic group protocol (KIP-62, KIP-345, KIP-394). Events
// carry the time and new member ids. A numeric ticket identifies each pending request, and a
// `store` effect requests persistence. The state machine therefore needs no promises, clocks,
// connections or record formats.

/** State of a classic group, spelled as Kafka's admin clients show it. */
export type GroupState = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable' | 'Dead'

/** A point in time. Deadlines use the monotonic clock, and stored values use the wall clock. */
export interface Instant {
  readonly monotonicMs: number
  readonly wallMs: number
}

/** A protocol (assignor) that a member offers; `metadata` is opaque and never rewritten. */
export interface GroupProtocol {
  readonly name: string
  readonly metadata: Uint8Array
}

/** A JoinGroup request. The group keeps the byte arrays, so they must not be borrowed views. */
export interface JoinEvent {
  readonly at: Instant
  /** Identifies the request. Exactly one `joined` effect completes it. */
  readonly ticket: number
  /** "" for a member that has no id yet. */
  readonly memberId: string
  /** Set for static members (KIP-345). */
  readonly instanceId: string | null
  /** The id to use if the group issues a new one. */
  readonly freshMemberId: string
  readonly clientId: string
  readonly clientHost: string
  readonly sessionTimeoutMs: number
  readonly rebalanceTimeoutMs: number
  readonly protocolType: string
  readonly protocols: readonly GroupProtocol[]
  /** From version 4, a new dynamic member must rejoin with its issued id (KIP-394). */
  readonly memberIdRequired: boolean
  /** From version 9 a rejoining static leader can be told to skip the assignment (KIP-814). */
  readonly canSkipAssignment: boolean
}

/** A member as listed in the leader's JoinGroup response. */
export interface JoinedMember {
  readonly memberId: string
  readonly instanceId: string | null
  readonly metadata: Uint8Array
}

/** A JoinGroup response. */
export interface JoinReply {
  readonly code: number
  readonly memberId: string
  /** -1 with an error. */
  readonly generation: number
  readonly protocolType: string | null
  readonly protocol: string | null
  /** "" with an error. */
  readonly leader: string
  readonly skipAssignment: boolean
  /** All members in the leader's response. Empty for followers. */
  readonly members: readonly JoinedMember[]
}

/** A SyncGroup request. The group keeps the assignments' bytes. */
export interface SyncEvent {
  readonly at: Instant
  /** Identifies the request. Exactly one `synced` effect completes it. */
  readonly ticket: number
  readonly memberId: string
  readonly instanceId: string | null
  readonly generation: number
  /** Null before version 5, which skips the check. */
  readonly protocolType: string | null
  readonly protocol: string | null
  /** The leader's assignments by member id. Empty for followers. */
  readonly assignments: ReadonlyMap<string, Uint8Array>
}

/** A SyncGroup response. */
export interface SyncReply {
  readonly code: number
  readonly protocolType: string | null
  readonly protocol: string | null
  readonly assignment: Uint8Array
}

/** Identifies the sender of a heartbeat, leave or commit. */
export interface MemberIdentity {
  readonly memberId: string
  readonly instanceId: string | null
}

/** One member as it is stored. */
export interface StoredMember extends MemberIdentity {
  readonly clientId: string
  readonly clientHost: string
  readonly rebalanceTimeoutMs: number
  readonly sessionTimeoutMs: number
  readonly subscription: Uint8Array
  readonly assignment: Uint8Array
}

/** A group's stored state. A new coordinator resumes from it without a rebalance. */
export interface StoredGroup {
  readonly groupId: string
  /** "" for a group that never had members. */
  readonly protocolType: string
  readonly generation: number
  readonly protocol: string | null
  readonly leader: string | null
  /** Wall time of the last change of state; -1 when unknown. */
  readonly stateTimestampMs: number
  readonly members: readonly StoredMember[]
}

/** An action for the driver to perform. Effects are ordered. */
export type GroupEffect =
  | { readonly kind: 'joined'; readonly ticket: number; readonly reply: JoinReply }
  | { readonly kind: 'synced'; readonly ticket: number; readonly reply: SyncReply }
  /** Persist the group, then call `onStored(token)`, or `onStoreRejected(token)` on failure. */
  | { readonly kind: 'store'; readonly token: number; readonly group: StoredGroup }

/** The configured limits and delays of classic groups. */
export interface ClassicLimits {
  /** Maximum members per group. Further joins get GROUP_MAX_SIZE_REACHED. */
  readonly membersMax: number
  /** Maximum ids issued with MEMBER_ID_REQUIRED whose members have not rejoined. */
  readonly pendingJoinsMax: number
  /** How long the first rebalance of an empty group waits for more members. */
  readonly initialDelayMs: number
  /** How long a new member may wait for its first JoinGroup response before it is removed. */
  readonly newMemberJoinTimeoutMs: number
}

/** One member for DescribeGroups and the command line. */
export interface MemberDescription extends MemberIdentity {
  readonly clientId: string
  readonly clientHost: string
  readonly metadata: Uint8Array
  readonly assignment: Uint8Array
}

/** A group for DescribeGroups and the command line. */
export interface GroupDescription {
  readonly groupId: string
  readonly state: GroupState
  readonly protocolType: string
  /** "" unless Stable. */
  readonly protocol: string
  readonly generation: number
  readonly leader: string
  readonly members: readonly MemberDescription[]
}

/** A shared empty byte array. */
export const noBytes: Uint8Array = new Uint8Array(0)

/** Builds a JoinGroup error response. */
export const joinFailed = (code: number, memberId: string): JoinReply => ({
  code,
  memberId,
  generation: -1,
  protocolType: null,
  protocol: null,
  leader: '',
  skipAssignment: false,
  members: [],
})

/** Builds a SyncGroup error response. */
export const syncFailed = (code: number): SyncReply => ({
  code,
  protocolType: null,
  protocol: null,
  assignment: noBytes,
})
