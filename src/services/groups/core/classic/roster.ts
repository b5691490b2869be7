// The members of one classic group. The roster tracks pending joins, issued member ids, static
// instance ids and the number of members that support each protocol. It updates these counts
// incrementally, so the cost of a join does not depend on the group size. Group states, responses
// and timeouts belong to rebalance.ts.
import { assert, must } from '../../../../base/assert.ts'
import { equalBytes } from '../../../../base/bytes.ts'
import { ErrorCode } from '../../../../base/error-codes.ts'
import type { GroupProtocol, MemberIdentity, StoredMember } from './types.ts'

/** One member. Mutable; only the roster and the group change it. */
export interface Member {
  readonly id: string
  readonly instanceId: string | null
  readonly clientId: string
  readonly clientHost: string
  sessionTimeoutMs: number
  rebalanceTimeoutMs: number
  protocols: readonly GroupProtocol[]
  assignment: Uint8Array
  /** Ticket of the pending JoinGroup, if any. Only the roster changes it. */
  joinTicket: number | null
  /** Ticket of the pending SyncGroup, if any. */
  syncTicket: number | null
  /** True until the first JoinGroup response. A new member cannot heartbeat yet. */
  isNew: boolean
  /** True between the member's JoinGroup response and its SyncGroup request. */
  needsSync: boolean
  /** Monotonic session deadline. Ignored while `isWaiting` is true. */
  deadlineMs: number
}

/** Whether both lists name the same protocols in the same order with the same bytes. */
export const sameProtocols = (
  a: readonly GroupProtocol[],
  b: readonly GroupProtocol[],
): boolean => {
  if (a.length !== b.length) return false
  return a.every((protocol, i) => {
    const other = b[i]
    return (
      other !== undefined &&
      protocol.name === other.name &&
      equalBytes(protocol.metadata, other.metadata)
    )
  })
}

/** The metadata a member offered for `protocol`; null when it does not support it. */
export const metadataFor = (member: Member, protocol: string | null): Uint8Array | null =>
  member.protocols.find((offered) => offered.name === protocol)?.metadata ?? null

/** Rebuilds a member from the log, which stores only the selected protocol. */
export const restoredMember = (stored: StoredMember, protocol: string | null): Member => ({
  id: stored.memberId,
  instanceId: stored.instanceId,
  clientId: stored.clientId,
  clientHost: stored.clientHost,
  sessionTimeoutMs: stored.sessionTimeoutMs,
  rebalanceTimeoutMs: stored.rebalanceTimeoutMs,
  protocols: [{ name: protocol ?? '', metadata: stored.subscription }],
  assignment: stored.assignment,
  joinTicket: null,
  syncTicket: null,
  isNew: false,
  needsSync: false,
  deadlineMs: 0,
})

/** Whether an established member has a pending request. It cannot heartbeat meanwhile. */
export const isWaiting = (member: Member): boolean =>
  !member.isNew && (member.joinTicket !== null || member.syncTicket !== null)

/** Members by id, in the order in which they joined. */
export class Roster {
  readonly #members = new Map<string, Member>()
  /** instance id → member id */
  readonly #static = new Map<string, string>()
  /** protocol name → how many members offer it */
  readonly #support = new Map<string, number>()
  /** Issued member ids that have not joined yet, with their deadlines. */
  readonly pending: Map<string, number> = new Map()
  leader: string | null = null
  #awaiting = 0

  get size(): number {
    return this.#members.size
  }

  /** Number of members with a pending JoinGroup. */
  get awaiting(): number {
    return this.#awaiting
  }

  /** Whether all members have rejoined and no issued id is pending. */
  get allJoined(): boolean {
    return this.#members.size === this.#awaiting && this.pending.size === 0
  }

  get(id: string): Member | undefined {
    return this.#members.get(id)
  }

  values(): IterableIterator<Member> {
    return this.#members.values()
  }

  /** The member id that owns `instanceId`, if any does. */
  ownerOf(instanceId: string): string | undefined {
    return this.#static.get(instanceId)
  }

  /** Adds a member and clears its pending id. The first member becomes the leader. */
  add(member: Member): void {
    assert(!this.#members.has(member.id), 'Duplicate member id')
    if (member.instanceId !== null) {
      assert(!this.#static.has(member.instanceId), 'Duplicate instance id')
      this.#static.set(member.instanceId, member.id)
    }
    this.#members.set(member.id, member)
    this.#countSupport(member.protocols, 1)
    if (member.joinTicket !== null) this.#awaiting++
    this.pending.delete(member.id)
    this.leader ??= member.id
  }

  /** Removes a member or a pending id. The member must have no pending requests. */
  remove(id: string): void {
    const member = this.#members.get(id)
    if (member !== undefined) {
      assert(member.joinTicket === null, 'Removed member has a pending JoinGroup')
      assert(member.syncTicket === null, 'Removed member has a pending SyncGroup')
      this.#members.delete(id)
      this.#countSupport(member.protocols, -1)
      if (member.instanceId !== null) this.#static.delete(member.instanceId)
    }
    this.pending.delete(id)
    if (this.leader === id) this.leader = this.#members.keys().next().value ?? null
  }

  /** Changes a static member's id and moves the member to the end of the join order. */
  replace(oldId: string, newId: string): Member {
    const old = must(this.#members.get(oldId), 'Cannot replace an unknown member')
    assert(old.instanceId !== null, 'Cannot replace a dynamic member')
    const wasLeader = this.leader === oldId
    this.remove(oldId)
    const member: Member = { ...old, id: newId }
    this.add(member)
    if (wasLeader) this.leader = newId
    return member
  }

  /** Updates an existing member's protocols and timeouts from a JoinGroup. */
  update(
    member: Member,
    joined: {
      readonly protocols: readonly GroupProtocol[]
      readonly sessionTimeoutMs: number
      readonly rebalanceTimeoutMs: number
    },
  ): void {
    this.#countSupport(member.protocols, -1)
    member.protocols = joined.protocols
    this.#countSupport(member.protocols, 1)
    member.sessionTimeoutMs = joined.sessionTimeoutMs
    member.rebalanceTimeoutMs = joined.rebalanceTimeoutMs
  }

  /** Sets the member's pending JoinGroup. Returns the ticket that it replaces, if any. */
  park(member: Member, ticket: number): number | null {
    const displaced = member.joinTicket
    if (displaced === null) this.#awaiting++
    member.joinTicket = ticket
    return displaced
  }

  /** Clears the member's pending JoinGroup and returns its ticket, if any. */
  unpark(member: Member): number | null {
    const ticket = member.joinTicket
    if (ticket !== null) this.#awaiting--
    member.joinTicket = null
    return ticket
  }

  /** Returns 0 for a valid member, else UNKNOWN_MEMBER_ID or FENCED_INSTANCE_ID. */
  check(identity: MemberIdentity): number {
    if (identity.instanceId !== null) {
      const owner = this.#static.get(identity.instanceId)
      if (owner === undefined) return ErrorCode.UNKNOWN_MEMBER_ID
      if (owner !== identity.memberId) return ErrorCode.FENCED_INSTANCE_ID
    }
    return this.#members.has(identity.memberId) ? ErrorCode.NONE : ErrorCode.UNKNOWN_MEMBER_ID
  }

  /** Whether every member supports one of `protocols`. */
  supports(protocols: readonly GroupProtocol[]): boolean {
    return protocols.some(({ name }) => (this.#support.get(name) ?? 0) === this.#members.size)
  }

  /** The longest rebalance timeout of all members; 0 when there is none. */
  rebalanceTimeoutMs(): number {
    let longest = 0
    for (const { rebalanceTimeoutMs } of this.#members.values()) {
      if (rebalanceTimeoutMs > longest) longest = rebalanceTimeoutMs
    }
    return longest
  }

  /** Picks a leader among rejoined members, preferring the current one. False if none exists. */
  electJoined(): boolean {
    const leader = this.leader === null ? undefined : this.#members.get(this.leader)
    if (leader === undefined) return false
    if (leader.joinTicket !== null) return true
    for (const member of this.#members.values()) {
      if (member.joinTicket === null) continue
      this.leader = member.id
      return true
    }
    return false
  }

  /**
   * Selects a protocol by vote. Each member votes for its first protocol that all members support.
   * A tie goes to the protocol that received a vote first.
   */
  selectProtocol(): string {
    const votes = new Map<string, number>()
    for (const member of this.#members.values()) {
      const vote = member.protocols.find(
        ({ name }) => this.#support.get(name) === this.#members.size,
      )
      assert(vote !== undefined, 'Roster has a member without a common protocol')
      votes.set(vote.name, (votes.get(vote.name) ?? 0) + 1)
    }
    let best: string | null = null
    let mostVotes = 0
    for (const [name, count] of votes) {
      if (count <= mostVotes) continue
      best = name
      mostVotes = count
    }
    return must(best, 'Cannot select a protocol for an empty group')
  }

  #countSupport(protocols: readonly GroupProtocol[], delta: 1 | -1): void {
    // A list may name a protocol twice; the member still counts once.
    for (const name of new Set(protocols.map((protocol) => protocol.name))) {
      const count = (this.#support.get(name) ?? 0) + delta
      assert(count >= 0, 'Protocol count is negative')
      if (count === 0) this.#support.delete(name)
      else this.#support.set(name, count)
    }
  }
}
