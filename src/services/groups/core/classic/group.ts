// Handles the classic protocol's requests for one group: JoinGroup, SyncGroup, Heartbeat,
// LeaveGroup and the membership check of OffsetCommit. Each method validates a request, drives the
// state machine in rebalance.ts and returns the resulting effects. The code has no I/O or timers.
// The caller reads `earliestMs` and calls `expire` at that time.
import { assert, must } from '../../../../base/assert.ts'
import { ErrorCode } from '../../../../base/error-codes.ts'
import { describeGroup, joinReplyOf, Rebalance, storedForm, syncReplyOf } from './rebalance.ts'
import { restoredMember, sameProtocols } from './roster.ts'
import type { Member } from './roster.ts'
import { joinFailed, noBytes, syncFailed } from './types.ts'
import type {
  ClassicLimits,
  GroupDescription,
  GroupEffect,
  GroupState,
  Instant,
  JoinEvent,
  MemberIdentity,
  StoredGroup,
  SyncEvent,
} from './types.ts'

/** A static member's new id that is being persisted. */
interface Replacement {
  readonly memberId: string
  readonly ticket: number
  readonly canSkipAssignment: boolean
  /** The previous leader id. Older clients receive it so that they do not act as leader. */
  readonly leaderBefore: string
}

type Effects = readonly GroupEffect[]

/** A classic group. Methods change state immediately and return effects to run in order. */
export class ClassicGroup {
  readonly type = 'classic'
  readonly #core: Rebalance
  readonly #limits: ClassicLimits
  readonly #replacements = new Map<number, Replacement>()

  constructor(groupId: string, limits: ClassicLimits) {
    this.#core = new Rebalance(groupId, limits)
    this.#limits = limits
  }

  /** Restores a stored group. Members get new sessions and need not rejoin [G20]. */
  static restore(stored: StoredGroup, limits: ClassicLimits, at: Instant): ClassicGroup {
    const group = new ClassicGroup(stored.groupId, limits)
    const members = stored.members.map((member) => restoredMember(member, stored.protocol))
    group.#core.restore(stored, at, members)
    return group
  }

  get state(): GroupState {
    return this.#core.state
  }

  get generation(): number {
    return this.#core.generation
  }

  /** Null for a simple group, which only stores offsets. */
  get protocolType(): string | null {
    return this.#core.protocolType
  }

  /** The subscribed topics, or null if the subscriptions cannot be parsed. */
  get topics(): ReadonlySet<string> | null {
    return this.#core.topics
  }

  get memberCount(): number {
    return this.#core.roster.size
  }

  /** Wall time of the last change of state; -1 when unknown. */
  get stateTimestampMs(): number {
    return this.#core.stateTimestampMs
  }

  /** Whether the group has no members and no pending members. */
  get isVacant(): boolean {
    return this.state === 'Empty' && this.#core.roster.pending.size === 0
  }

  /** The monotonic time at which to call `expire` next, or Infinity. */
  get earliestMs(): number {
    return this.#core.earliestMs
  }

  /** Handles a JoinGroup. The response may be delayed until the join phase ends. */
  join(event: JoinEvent): Effects {
    if (!this.#hasRoom(event)) this.#rejectGroupFull(event)
    else if (event.memberId === '') this.#joinNew(event)
    else this.#joinKnown(event)
    return this.#core.takeEffects()
  }

  /** Handles a SyncGroup. The response may be delayed until the assignment is durable. */
  sync(event: SyncEvent): Effects {
    const code = this.#checkSync(event)
    if (code === ErrorCode.NONE) this.#acceptSync(event)
    else this.#core.emitSyncReply(event.ticket, syncFailed(code))
    return this.#core.takeEffects()
  }

  /** Handles a Heartbeat and returns its error code. Renews a valid member's session [G10]. */
  heartbeat(identity: MemberIdentity, generation: number, at: Instant): number {
    const core = this.#core
    if (core.state === 'Dead') return ErrorCode.COORDINATOR_NOT_AVAILABLE
    const code = core.roster.check(identity)
    if (code !== ErrorCode.NONE) return code
    if (generation !== core.generation) return ErrorCode.ILLEGAL_GENERATION
    this.#renewSession(identity.memberId, at)
    if (core.state === 'PreparingRebalance') return ErrorCode.REBALANCE_IN_PROGRESS
    return ErrorCode.NONE
  }

  /** Removes members by member id or by instance id alone. Returns one code each [G13]. */
  leave(
    leaving: readonly MemberIdentity[],
    at: Instant,
  ): { readonly codes: readonly number[]; readonly effects: Effects } {
    const codes = leaving.map((identity) => this.#leaveOne(identity, at))
    if (codes.includes(ErrorCode.NONE)) {
      if (this.state === 'Stable' || this.state === 'CompletingRebalance') this.#core.prepare(at)
      else this.#core.completeIfAllJoined(at)
    }
    return { codes, effects: this.#core.takeEffects() }
  }

  /** Validates an offset commit and returns its error code. Renews the session [G15, O2, O3]. */
  checkCommit(
    identity: MemberIdentity,
    generation: number,
    at: Instant,
    isTransactional: boolean,
  ): number {
    const core = this.#core
    if (core.state === 'Dead') return ErrorCode.COORDINATOR_NOT_AVAILABLE
    if (generation < 0 && core.state === 'Empty') return ErrorCode.NONE
    if (generation >= 0 || identity.memberId !== '' || identity.instanceId !== null) {
      const code = core.roster.check(identity)
      if (code !== ErrorCode.NONE) return code
      if (generation !== core.generation) return ErrorCode.ILLEGAL_GENERATION
    } else if (!isTransactional) return ErrorCode.UNKNOWN_MEMBER_ID
    if (isTransactional) return ErrorCode.NONE
    if (core.state === 'CompletingRebalance') return ErrorCode.REBALANCE_IN_PROGRESS
    this.#renewSession(identity.memberId, at)
    return ErrorCode.NONE
  }

  /** Processes the deadlines that have passed. Calling it early is harmless. */
  expire(at: Instant): Effects {
    this.#core.expire(at)
    return this.#core.takeEffects()
  }

  /** Extends all deadlines after a coordinator stall, so that the stall expires no member. */
  extendDeadlines(byMs: number, at: Instant): void {
    this.#core.extendDeadlines(byMs, at)
  }

  /** Reports that the store effect with this token is durable. */
  onStored(token: number, at: Instant): Effects {
    const replacement = this.#replacements.get(token)
    if (replacement === undefined) this.#core.onAssignmentStored(token, at)
    else {
      this.#replacements.delete(token)
      this.#finishReplacement(replacement, at)
    }
    return this.#core.takeEffects()
  }

  /** Reports that a store effect failed permanently, for example because it is too large. */
  onStoreRejected(token: number, code: number, at: Instant): Effects {
    const replacement = this.#replacements.get(token)
    this.#replacements.delete(token)
    if (replacement === undefined) this.#core.onAssignmentRejected(token, code, at)
    else if (this.state === 'Stable') this.#core.prepare(at)
    return this.#core.takeEffects()
  }

  /** Marks the group Dead and fails all pending requests with `code`. */
  end(code: number, at: Instant): Effects {
    this.#core.end(code, at)
    this.#replacements.clear()
    return this.#core.takeEffects()
  }

  /** Returns the current state in its stored form. */
  toStored(): StoredGroup {
    return storedForm(this.#core, null)
  }

  members(): Iterable<Readonly<Member>> {
    return this.#core.roster.values()
  }

  describe(): GroupDescription {
    return describeGroup(this.#core)
  }

  #hasRoom(event: JoinEvent): boolean {
    const { state, roster } = this.#core
    if (state === 'Empty' || state === 'Dead') return true
    // A restarting static member replaces itself, so it does not grow the group.
    const owner = event.instanceId === null ? undefined : roster.ownerOf(event.instanceId)
    const known = roster.get(event.memberId === '' ? (owner ?? '') : event.memberId)
    if (state !== 'PreparingRebalance') {
      return known !== undefined || roster.size < this.#limits.membersMax
    }
    // Members that have rejoined stay. If the limit was lowered, the last to rejoin are rejected.
    if (known !== undefined && known.joinTicket !== null) return true
    return roster.awaiting < this.#limits.membersMax
  }

  #rejectGroupFull(event: JoinEvent): void {
    const member = this.#core.roster.get(event.memberId)
    const code = ErrorCode.GROUP_MAX_SIZE_REACHED
    if (member === undefined) this.#core.roster.remove(event.memberId)
    else this.#core.removeMember(member, code, event.at)
    this.#core.emitJoinReply(event.ticket, joinFailed(code, ''))
    this.#core.completeIfAllJoined(event.at)
  }

  #joinNew(event: JoinEvent): void {
    const core = this.#core
    const code = this.#checkProtocols(event)
    if (code !== ErrorCode.NONE) return core.emitJoinReply(event.ticket, joinFailed(code, ''))
    const owner = event.instanceId === null ? undefined : core.roster.ownerOf(event.instanceId)
    if (owner !== undefined) return this.#replaceStaticMember(owner, event)
    if (event.instanceId !== null || !event.memberIdRequired) {
      return this.#addMember(event.freshMemberId, event)
    }
    if (core.roster.pending.size >= this.#limits.pendingJoinsMax) {
      const full = joinFailed(ErrorCode.COORDINATOR_NOT_AVAILABLE, '')
      return core.emitJoinReply(event.ticket, full)
    }
    core.addPendingMember(event.freshMemberId, event.at.monotonicMs + event.sessionTimeoutMs)
    core.emitJoinReply(event.ticket, joinFailed(ErrorCode.MEMBER_ID_REQUIRED, event.freshMemberId))
  }

  #joinKnown(event: JoinEvent): void {
    const core = this.#core
    const code = this.#checkProtocols(event)
    if (code !== ErrorCode.NONE)
      return core.emitJoinReply(event.ticket, joinFailed(code, event.memberId))
    if (core.roster.pending.has(event.memberId) && event.instanceId === null) {
      return this.#addMember(event.memberId, event)
    }
    const memberCode = core.roster.check(event)
    if (memberCode !== ErrorCode.NONE)
      return core.emitJoinReply(event.ticket, joinFailed(memberCode, event.memberId))
    const member = must(core.roster.get(event.memberId), 'Validated member is missing')
    const isSame = sameProtocols(member.protocols, event.protocols)
    const isLeader = core.roster.leader === member.id
    // A retry after a lost response, or an unchanged follower, needs no rebalance [G7, G8].
    const keepsGeneration =
      isSame && (core.state === 'CompletingRebalance' || (core.state === 'Stable' && !isLeader))
    if (keepsGeneration && member.joinTicket === null) {
      core.renewSession(member, event.at)
      return core.emitJoinReply(event.ticket, joinReplyOf(core, member))
    }
    core.roster.update(member, event)
    this.#park(member, event.ticket)
    core.prepareOrComplete(event.at)
  }

  #addMember(memberId: string, event: JoinEvent): void {
    const member: Member = {
      id: memberId,
      instanceId: event.instanceId,
      clientId: event.clientId,
      clientHost: event.clientHost,
      sessionTimeoutMs: event.sessionTimeoutMs,
      rebalanceTimeoutMs: event.rebalanceTimeoutMs,
      protocols: event.protocols,
      assignment: noBytes,
      joinTicket: event.ticket,
      syncTicket: null,
      isNew: true,
      needsSync: false,
      deadlineMs: 0,
    }
    this.#core.addMember(member, event.protocolType, event.at)
  }

  /** Gives a restarted static member a new member id and fences the old one [G12]. */
  #replaceStaticMember(oldId: string, event: JoinEvent): void {
    const core = this.#core
    const old = must(core.roster.get(oldId), 'Instance id maps to a missing member')
    const leaderBefore = core.roster.leader ?? ''
    core.replyJoin(old, joinFailed(ErrorCode.FENCED_INSTANCE_ID, oldId), event.at)
    core.replySync(old, syncFailed(ErrorCode.FENCED_INSTANCE_ID), event.at)
    const member = core.roster.replace(oldId, event.freshMemberId)
    core.roster.update(member, event)
    core.renewSession(member, event.at)
    this.#park(member, event.ticket)
    if (core.state === 'Stable' && core.roster.selectProtocol() === core.protocol) {
      const { canSkipAssignment, ticket } = event
      const replacement = { memberId: member.id, ticket, canSkipAssignment, leaderBefore }
      this.#replacements.set(core.store(null), replacement)
      return
    }
    // The leader may be computing an assignment for the old id, so all members must rejoin.
    assert(core.state !== 'Empty', 'Empty group has a static member')
    core.prepareOrComplete(event.at)
  }

  #finishReplacement(replacement: Replacement, at: Instant): void {
    const core = this.#core
    const member = core.roster.get(replacement.memberId)
    // Skip if the member left or got its response. A new rebalance sends the response itself.
    if (member === undefined || member.joinTicket !== replacement.ticket) return
    if (core.state !== 'Stable') return
    const reply = joinReplyOf(core, member)
    const isLeader = core.roster.leader === member.id
    if (replacement.canSkipAssignment) {
      core.replyJoin(member, { ...reply, skipAssignment: isLeader }, at)
      return
    }
    core.replyJoin(member, { ...reply, leader: replacement.leaderBefore, members: [] }, at)
  }

  #park(member: Member, ticket: number): void {
    const displaced = this.#core.roster.park(member, ticket)
    // Fail the member's earlier JoinGroup, which was probably sent on a broken connection.
    const code = ErrorCode.REBALANCE_IN_PROGRESS
    if (displaced !== null) this.#core.emitJoinReply(displaced, joinFailed(code, member.id))
  }

  #checkProtocols(event: JoinEvent): number {
    const core = this.#core
    if (core.state === 'Dead') return ErrorCode.COORDINATOR_NOT_AVAILABLE
    const isCompatible =
      core.state === 'Empty'
        ? event.protocolType !== '' && event.protocols.length > 0
        : event.protocolType === core.protocolType && core.roster.supports(event.protocols)
    return isCompatible ? ErrorCode.NONE : ErrorCode.INCONSISTENT_GROUP_PROTOCOL
  }

  #checkSync(event: SyncEvent): number {
    const core = this.#core
    if (core.state === 'Dead') return ErrorCode.COORDINATOR_NOT_AVAILABLE
    const code = core.roster.check(event)
    if (code !== ErrorCode.NONE) return code
    if (event.generation !== core.generation) return ErrorCode.ILLEGAL_GENERATION
    const isOtherType = event.protocolType !== null && event.protocolType !== core.protocolType
    const isOtherProtocol = event.protocol !== null && event.protocol !== core.protocol
    if (isOtherType || isOtherProtocol) return ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    if (core.state === 'PreparingRebalance') return ErrorCode.REBALANCE_IN_PROGRESS
    return ErrorCode.NONE
  }

  #acceptSync(event: SyncEvent): void {
    const core = this.#core
    const member = must(core.roster.get(event.memberId), 'Validated member is missing')
    core.markSynced(member)
    if (core.state === 'Stable') {
      core.renewSession(member, event.at)
      return core.emitSyncReply(event.ticket, syncReplyOf(core, member))
    }
    assert(core.state === 'CompletingRebalance', 'SyncGroup accepted in an invalid state')
    if (member.syncTicket !== null) {
      core.emitSyncReply(member.syncTicket, syncFailed(ErrorCode.REBALANCE_IN_PROGRESS))
    }
    member.syncTicket = event.ticket
    // If the leader retries, keep its first assignment. The second one could differ.
    if (core.roster.leader !== member.id || core.isAssigning) return
    core.assign(event.assignments)
  }

  #leaveOne(identity: MemberIdentity, at: Instant): number {
    const core = this.#core
    if (core.state === 'Dead') return ErrorCode.COORDINATOR_NOT_AVAILABLE
    if (identity.memberId === '') {
      const owner =
        identity.instanceId === null ? undefined : core.roster.ownerOf(identity.instanceId)
      const member = owner === undefined ? undefined : core.roster.get(owner)
      if (member === undefined) return ErrorCode.UNKNOWN_MEMBER_ID
      core.removeMember(member, ErrorCode.UNKNOWN_MEMBER_ID, at)
      return ErrorCode.NONE
    }
    if (core.roster.pending.has(identity.memberId)) {
      core.roster.remove(identity.memberId)
      return ErrorCode.NONE
    }
    const code = core.roster.check(identity)
    const member = core.roster.get(identity.memberId)
    if (code === ErrorCode.NONE && member !== undefined) {
      core.removeMember(member, ErrorCode.UNKNOWN_MEMBER_ID, at)
    }
    return code
  }

  #renewSession(memberId: string, at: Instant): void {
    const member = this.#core.roster.get(memberId)
    if (member !== undefined) this.#core.renewSession(member, at)
  }
}
