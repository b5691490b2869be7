// The state machine that takes a classic group from one generation to the next:
//
//   Empty → PreparingRebalance                         the first member joins
//   Stable, CompletingRebalance → PreparingRebalance   a member joins, leaves or changes
//   PreparingRebalance → CompletingRebalance           all members rejoined, or timeout
//   PreparingRebalance → Empty                         no members remain
//   CompletingRebalance → Stable                       the leader's assignment is durable
//   any → Dead                                         deleted, or the coordinator moved
//
// It owns the deadlines and builds the responses to pending requests. group.ts validates each
// request before it calls this class.
import { assert } from '../../../../base/assert.ts'
import { ErrorCode } from '../../../../base/error-codes.ts'
import { isWaiting, metadataFor, Roster } from './roster.ts'
import type { Member } from './roster.ts'
import { CONSUMER_PROTOCOL_TYPE, unionOfTopics } from './subscription.ts'
import { joinFailed, noBytes, syncFailed } from './types.ts'
import type {
  ClassicLimits,
  GroupDescription,
  GroupEffect,
  GroupState,
  Instant,
  JoinedMember,
  JoinReply,
  StoredGroup,
  SyncReply,
} from './types.ts'

/** Members get this long to send SyncGroup, even if their rebalance timeout is zero. */
const SYNC_MS_MIN = 500

const VALID_PREVIOUS_STATES: Readonly<Record<GroupState, readonly GroupState[]>> = {
  Empty: ['PreparingRebalance'],
  PreparingRebalance: ['Empty', 'Stable', 'CompletingRebalance'],
  CompletingRebalance: ['PreparingRebalance'],
  Stable: ['CompletingRebalance'],
  Dead: ['Empty', 'PreparingRebalance', 'CompletingRebalance', 'Stable'],
}

const NEVER = Number.POSITIVE_INFINITY

/** The rebalance state of one classic group. Effects accumulate until `takeEffects`. */
export class Rebalance {
  readonly groupId: string
  readonly roster: Roster = new Roster()
  readonly #limits: ClassicLimits
  #state: GroupState = 'Empty'
  #previous: GroupState = 'Empty'
  #generation = 0
  #protocolType: string | null = null
  #protocol: string | null = null
  #topics: ReadonlySet<string> | null = null
  #stateTimestampMs = -1
  #joinDeadlineMs = NEVER
  #syncDeadlineMs = NEVER
  /** Set while the initial rebalance waits for more members. */
  #initial: { readonly delayMs: number; readonly remainingMs: number } | null = null
  /** Whether a member joined during the current initial delay. */
  #newMemberAdded = false
  /** The assignment that is being made durable. */
  #assigning: { token: number; assignments: ReadonlyMap<string, Uint8Array> } | null = null
  /** Number of members that joined this generation and have not sent SyncGroup. */
  #unsyncedCount = 0
  #lastToken = 0
  #earliestMs = NEVER
  #effects: GroupEffect[] = []

  constructor(groupId: string, limits: ClassicLimits) {
    this.groupId = groupId
    this.#limits = limits
  }

  get state(): GroupState {
    return this.#state
  }

  get generation(): number {
    return this.#generation
  }

  get protocolType(): string | null {
    return this.#protocolType
  }

  get protocol(): string | null {
    return this.#protocol
  }

  /** The subscribed topics, or null if the subscriptions cannot be parsed. */
  get topics(): ReadonlySet<string> | null {
    return this.#topics
  }

  /** Wall time of the last change of state; -1 when unknown. */
  get stateTimestampMs(): number {
    return this.#stateTimestampMs
  }

  /** A lower bound on the next deadline, or Infinity if there is none. */
  get earliestMs(): number {
    return this.#earliestMs
  }

  /** Whether the leader's assignment is being persisted. */
  get isAssigning(): boolean {
    return this.#assigning !== null
  }

  /** Returns and clears the accumulated effects. */
  takeEffects(): readonly GroupEffect[] {
    const effects = this.#effects
    if (effects.length > 0) this.#effects = []
    return effects
  }

  /** Restores the stored state and starts a new session for every member. */
  restore(stored: StoredGroup, at: Instant, members: readonly Member[]): void {
    assert(this.#stateTimestampMs === -1, 'Cannot restore a group that is in use')
    this.#state = members.length === 0 ? 'Empty' : 'Stable'
    this.#previous = this.#state
    this.#generation = stored.generation
    this.#protocolType = stored.protocolType === '' ? null : stored.protocolType
    this.#protocol = stored.protocol
    this.#stateTimestampMs = stored.stateTimestampMs
    for (const member of members) {
      this.roster.add(member)
      this.renewSession(member, at)
    }
    if (stored.leader !== null && this.roster.get(stored.leader)) this.roster.leader = stored.leader
    this.#topics = this.#subscriptions()
  }

  /** Whether the current state allows a new rebalance. */
  get canPrepare(): boolean {
    return VALID_PREVIOUS_STATES.PreparingRebalance.includes(this.#state)
  }

  /** Adds a member with a pending JoinGroup, then starts or advances the rebalance. */
  addMember(member: Member, protocolType: string, at: Instant): void {
    assert(member.joinTicket !== null, 'New member has no pending JoinGroup')
    if (this.roster.size === 0) this.#protocolType = protocolType
    assert(this.#protocolType === protocolType, 'New member has a different protocol type')
    if (this.#initial !== null) this.#newMemberAdded = true
    this.roster.add(member)
    this.setDeadline(member, at.monotonicMs + this.#limits.newMemberJoinTimeoutMs)
    this.prepareOrComplete(at)
  }

  prepareOrComplete(at: Instant): void {
    if (this.canPrepare) this.prepare(at)
    else this.completeIfAllJoined(at)
  }

  /** Starts a rebalance. Pending SyncGroup requests fail, so those members rejoin. */
  prepare(at: Instant): void {
    const isInitial = this.#state === 'Empty'
    this.#assigning = null
    this.#syncDeadlineMs = NEVER
    this.#unsyncedCount = 0
    for (const member of this.roster.values()) {
      member.needsSync = false
      if (this.#state !== 'CompletingRebalance') continue
      member.assignment = noBytes
      this.replySync(member, syncFailed(ErrorCode.REBALANCE_IN_PROGRESS), at)
    }
    this.#transition('PreparingRebalance', at)
    if (!isInitial) {
      if (this.roster.allJoined) this.#completeJoin(at)
      else this.#setJoinDeadline(at.monotonicMs + this.roster.rebalanceTimeoutMs())
      return
    }
    const delayMs = this.#limits.initialDelayMs
    const remainingMs = Math.max(this.roster.rebalanceTimeoutMs() - delayMs, 0)
    this.#initial = { delayMs, remainingMs }
    this.#newMemberAdded = false
    this.#setJoinDeadline(at.monotonicMs + delayMs)
  }

  /** Ends the join phase if all members have joined. The initial delay is never cut short. */
  completeIfAllJoined(at: Instant): void {
    if (this.#state !== 'PreparingRebalance' || this.#previous === 'Empty') return
    if (this.roster.allJoined) this.#completeJoin(at)
  }

  /** Fails a member's pending requests and removes it. The caller advances the rebalance. */
  removeMember(member: Member, code: number, at: Instant): void {
    this.replyJoin(member, joinFailed(code, ''), at)
    this.replySync(member, syncFailed(code), at)
    if (member.needsSync) this.#unsyncedCount--
    this.roster.remove(member.id)
  }

  /** Sets the time at which the member's session expires. */
  setDeadline(member: Member, deadlineMs: number): void {
    member.deadlineMs = deadlineMs
    if (deadlineMs < this.#earliestMs) this.#earliestMs = deadlineMs
  }

  /** Restarts the member's session timeout. */
  renewSession(member: Member, at: Instant): void {
    this.setDeadline(member, at.monotonicMs + member.sessionTimeoutMs)
  }

  /** Reserves a newly issued member id until `deadlineMs`. */
  addPendingMember(memberId: string, deadlineMs: number): void {
    this.roster.pending.set(memberId, deadlineMs)
    if (deadlineMs < this.#earliestMs) this.#earliestMs = deadlineMs
  }

  /** Extends all deadlines by `byMs` after a stall. Each member gets at least a full session. */
  extendDeadlines(byMs: number, at: Instant): void {
    assert(byMs >= 0, 'Deadline extension must not be negative')
    for (const [id, dueMs] of this.roster.pending) this.roster.pending.set(id, dueMs + byMs)
    for (const member of this.roster.values()) {
      const session = at.monotonicMs + member.sessionTimeoutMs
      member.deadlineMs = Math.max(member.deadlineMs + byMs, session)
    }
    this.#joinDeadlineMs += byMs
    this.#syncDeadlineMs += byMs
    this.#updateEarliest()
  }

  /** Processes expired deadlines in order: sessions, the join phase, the sync phase. */
  expire(at: Instant): void {
    if (this.#state === 'Dead') return
    this.#expireMembers(at)
    if (this.#joinDeadlineMs <= at.monotonicMs) this.#onJoinTimeout(at)
    if (this.#syncDeadlineMs <= at.monotonicMs) this.#onSyncTimeout(at)
    this.#updateEarliest()
  }

  /** Starts persisting the leader's assignments. Members receive them once they are durable. */
  assign(assignments: ReadonlyMap<string, Uint8Array>): void {
    assert(this.#state === 'CompletingRebalance', 'Assignment received in an invalid state')
    assert(this.#assigning === null, 'Generation already has an assignment')
    this.#assigning = { token: this.store(assignments), assignments }
  }

  /** Emits a store effect and returns its token. `assignments` overrides the current ones. */
  store(assignments: ReadonlyMap<string, Uint8Array> | null): number {
    const token = ++this.#lastToken
    this.#effects.push({ kind: 'store', token, group: storedForm(this, assignments) })
    return token
  }

  /** Sends the now durable assignment to the members. Ignores a stale `token`. */
  onAssignmentStored(token: number, at: Instant): void {
    const assigning = this.#assigning
    if (assigning === null || assigning.token !== token) return
    assert(this.#state === 'CompletingRebalance', 'Assignment stored in an invalid state')
    this.#assigning = null
    this.#transition('Stable', at)
    for (const member of this.roster.values()) {
      member.assignment = assigning.assignments.get(member.id) ?? noBytes
      this.replySync(member, syncReplyOf(this, member), at)
    }
  }

  /** Fails pending SyncGroup requests and rebalances, because the log rejected the assignment. */
  onAssignmentRejected(token: number, code: number, at: Instant): void {
    if (this.#assigning === null || this.#assigning.token !== token) return
    for (const member of this.roster.values()) this.replySync(member, syncFailed(code), at)
    this.prepare(at)
  }

  /** Records that the member has sent its SyncGroup. */
  markSynced(member: Member): void {
    if (!member.needsSync) return
    member.needsSync = false
    if (--this.#unsyncedCount === 0) this.#syncDeadlineMs = NEVER
  }

  /** Marks the group Dead and fails all pending requests with `code`. */
  end(code: number, at: Instant): void {
    if (this.#state === 'Dead') return
    for (const member of this.roster.values()) {
      this.replyJoin(member, joinFailed(code, member.id), at)
      this.replySync(member, syncFailed(code), at)
    }
    this.#assigning = null
    this.#transition('Dead', at)
    this.#earliestMs = NEVER
  }

  /** Completes the member's pending JoinGroup, if any, and renews its session. */
  replyJoin(member: Member, reply: JoinReply, at: Instant): boolean {
    const ticket = this.roster.unpark(member)
    if (ticket === null) return false
    this.emitJoinReply(ticket, reply)
    this.renewSession(member, at)
    return true
  }

  /** Completes the member's pending SyncGroup, if any, and renews its session. */
  replySync(member: Member, reply: SyncReply, at: Instant): void {
    if (member.syncTicket === null) return
    this.emitSyncReply(member.syncTicket, reply)
    member.syncTicket = null
    this.renewSession(member, at)
  }

  emitJoinReply(ticket: number, reply: JoinReply): void {
    this.#effects.push({ kind: 'joined', ticket, reply })
  }

  emitSyncReply(ticket: number, reply: SyncReply): void {
    this.#effects.push({ kind: 'synced', ticket, reply })
  }

  #transition(to: GroupState, at: Instant): void {
    assert(VALID_PREVIOUS_STATES[to].includes(this.#state), 'Illegal group state transition')
    this.#previous = this.#state
    this.#state = to
    this.#stateTimestampMs = at.wallMs
  }

  #setJoinDeadline(deadlineMs: number): void {
    this.#joinDeadlineMs = deadlineMs
    if (deadlineMs < this.#earliestMs) this.#earliestMs = deadlineMs
  }

  #completeJoin(at: Instant): void {
    this.#joinDeadlineMs = NEVER
    this.#initial = null
    for (const member of [...this.roster.values()]) {
      // A static member that is restarting keeps its place until its session ends (KIP-345).
      if (member.joinTicket === null && member.instanceId === null) this.roster.remove(member.id)
    }
    if (this.roster.size > 0 && !this.roster.electJoined()) {
      // Only absent static members remain. Wait until they rejoin or their sessions expire.
      this.#setJoinDeadline(at.monotonicMs + this.roster.rebalanceTimeoutMs())
      return
    }
    this.#generation++
    if (this.roster.size === 0) {
      this.#protocol = null
      this.#topics = this.#subscriptions()
      this.#transition('Empty', at)
      this.store(null)
      return
    }
    this.#protocol = this.roster.selectProtocol()
    this.#topics = this.#subscriptions()
    this.#transition('CompletingRebalance', at)
    for (const member of this.roster.values()) {
      member.isNew = false
      member.needsSync = this.replyJoin(member, joinReplyOf(this, member), at)
      if (member.needsSync) this.#unsyncedCount++
    }
    this.#syncDeadlineMs = at.monotonicMs + Math.max(this.roster.rebalanceTimeoutMs(), SYNC_MS_MIN)
    this.#earliestMs = Math.min(this.#earliestMs, this.#syncDeadlineMs)
  }

  #expireMembers(at: Instant): void {
    const now = at.monotonicMs
    let isChanged = false
    for (const [id, deadlineMs] of this.roster.pending) {
      if (deadlineMs > now) continue
      this.roster.remove(id)
      isChanged = true
    }
    const expired = Array.from(this.roster.values()).filter(
      (member) => member.deadlineMs <= now && !isWaiting(member),
    )
    for (const member of expired) this.removeMember(member, ErrorCode.UNKNOWN_MEMBER_ID, at)
    if (expired.length > 0) this.prepareOrComplete(at)
    else if (isChanged) this.completeIfAllJoined(at)
  }

  #onJoinTimeout(at: Instant): void {
    assert(this.#state === 'PreparingRebalance', 'Join timeout fired in an invalid state')
    const initial = this.#initial
    if (initial === null || !this.#newMemberAdded || initial.remainingMs === 0)
      return this.#completeJoin(at)
    this.#newMemberAdded = false
    this.#initial = {
      delayMs: Math.min(this.#limits.initialDelayMs, initial.remainingMs),
      remainingMs: Math.max(initial.remainingMs - initial.delayMs, 0),
    }
    this.#setJoinDeadline(at.monotonicMs + this.#initial.delayMs)
  }

  #onSyncTimeout(at: Instant): void {
    this.#syncDeadlineMs = NEVER
    const missing = Array.from(this.roster.values()).filter((member) => member.needsSync)
    assert(missing.length === this.#unsyncedCount, 'Count of unsynced members is wrong')
    for (const member of missing) this.removeMember(member, ErrorCode.UNKNOWN_MEMBER_ID, at)
    this.prepare(at)
  }

  #updateEarliest(): void {
    let earliest = Math.min(this.#joinDeadlineMs, this.#syncDeadlineMs)
    for (const dueMs of this.roster.pending.values()) earliest = Math.min(earliest, dueMs)
    for (const member of this.roster.values()) {
      if (member.deadlineMs < earliest && !isWaiting(member)) earliest = member.deadlineMs
    }
    this.#earliestMs = earliest
  }

  #subscriptions(): ReadonlySet<string> | null {
    if (this.#protocolType !== CONSUMER_PROTOCOL_TYPE) return null
    return unionOfTopics(joinedMembers(this).map((member) => member.metadata))
  }
}

/** All members with their metadata for the selected protocol, as sent to the leader. */
const joinedMembers = (group: Rebalance): readonly JoinedMember[] =>
  Array.from(group.roster.values(), (member) => ({
    memberId: member.id,
    instanceId: member.instanceId,
    metadata: metadataFor(member, group.protocol) ?? noBytes,
  }))

/** Builds a member's JoinGroup response for the current generation. */
export const joinReplyOf = (group: Rebalance, member: Member): JoinReply => ({
  code: ErrorCode.NONE,
  memberId: member.id,
  generation: group.generation,
  protocolType: group.protocolType,
  protocol: group.protocol,
  leader: group.roster.leader ?? '',
  skipAssignment: false,
  members: group.roster.leader === member.id ? joinedMembers(group) : [],
})

/** Builds a member's SyncGroup response for the current generation. */
export const syncReplyOf = (group: Rebalance, member: Member): SyncReply => ({
  code: ErrorCode.NONE,
  protocolType: group.protocolType,
  protocol: group.protocol,
  assignment: member.assignment,
})

/** Builds the group's stored form. `assignments`, if set, overrides the current assignments. */
export const storedForm = (
  group: Rebalance,
  assignments: ReadonlyMap<string, Uint8Array> | null,
): StoredGroup => ({
  groupId: group.groupId,
  protocolType: group.protocolType ?? '',
  generation: group.generation,
  protocol: group.protocol,
  leader: group.roster.leader,
  stateTimestampMs: group.stateTimestampMs,
  members: Array.from(group.roster.values(), (member) => ({
    memberId: member.id,
    instanceId: member.instanceId,
    clientId: member.clientId,
    clientHost: member.clientHost,
    rebalanceTimeoutMs: member.rebalanceTimeoutMs,
    sessionTimeoutMs: member.sessionTimeoutMs,
    subscription: metadataFor(member, group.protocol) ?? noBytes,
    assignment: assignments === null ? member.assignment : (assignments.get(member.id) ?? noBytes),
  })),
})

/** Describes the group for DescribeGroups and the CLI. Only a Stable group includes metadata. */
export function describeGroup(group: Rebalance): GroupDescription {
  const isStable = group.state === 'Stable'
  return {
    groupId: group.groupId,
    state: group.state,
    protocolType: group.protocolType ?? '',
    protocol: isStable ? (group.protocol ?? '') : '',
    generation: group.generation,
    leader: group.roster.leader ?? '',
    members: Array.from(group.roster.values(), (member) => ({
      memberId: member.id,
      instanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      metadata: isStable ? (metadataFor(member, group.protocol) ?? noBytes) : noBytes,
      assignment: member.assignment,
    })),
  }
}
