// The members of a queue group (KIP-932). Partitions are shared and records are locked one by one,
// so a member revokes nothing: it moves to its target assignment with its next heartbeat.
//
//   a member or a subscribed topic changes ──▶ new group epoch ──assignment interval──▶ new target
//
// A partition is assigned only once its state exists (topics.ts). The group never expires.
import { ErrorCode } from '../../../../base/error-codes.ts'
import type { ShareGroupHeartbeatRequest } from '../../../../wire/messages/76-share-group-heartbeat.ts'
import type { DescribedGroup } from '../../../../wire/messages/77-share-group-describe.ts'
import * as stored from '../../../../wire/messages/internal/share-group.ts'
import { unlessEqual, type Assignment } from '../assignors/assignor.ts'
import type { Instant } from '../classic/types.ts'
import { Deadlines } from '../modern/deadlines.ts'
import { checkEpoch, hashTopics, isAssignmentDue } from '../modern/members.ts'
import { JOIN_EPOCH, LEAVE_EPOCH, refusal } from '../modern/members.ts'
import type { GroupHost, GroupType, KnownTopic, ModernGroup, Refusal } from '../modern/types.ts'
import { sharing } from './assignor.ts'
import { StateTopics } from './topics.ts'

/** The types of the group's records. */
const MEMBER = 10
const GROUP = 11
const TARGET_EPOCH = 12
const TARGET = 13
const CURRENT = 14

/** The shortest heartbeat interval of a member that awaits an assignment. */
const PROMPT_HEARTBEAT_MS = 100
const NOTHING: Assignment = new Map()

/** A ShareGroupHeartbeat with its sender, and the size limit of the group. */
export interface QueueHeartbeat extends ShareGroupHeartbeatRequest {
  readonly clientId: string
  readonly clientHost: string
  readonly membersMax: number
}

interface TopicPartitions {
  readonly topicId: string
  readonly partitions: readonly number[]
}

/** The response to a heartbeat that was accepted. */
export interface QueueReply {
  readonly memberId: string
  readonly memberEpoch: number
  readonly heartbeatIntervalMs: number
  readonly assignment: { readonly topicPartitions: readonly TopicPartitions[] } | null
}

/** A queue group as ShareGroupDescribe reports it. */
export type QueueDescription = Omit<DescribedGroup, keyof Refusal | 'authorizedOperations'>

interface Member {
  metadata: stored.ShareGroupMemberMetadataValue
  epoch: number
  previousEpoch: number
  assigned: Assignment
  target: Assignment
}

const listOf = (assignment: Assignment): TopicPartitions[] =>
  Array.from(assignment, ([topicId, partitions]) => ({ topicId, partitions }))

const assignmentOf = (topics: readonly TopicPartitions[]): Assignment =>
  new Map(topics.map(({ topicId, partitions }) => [topicId, partitions]))

/** One queue group. */
export class QueueGroup implements ModernGroup {
  readonly type = 'share'
  readonly protocolType = 'share'
  readonly topics: null = null
  readonly stateTimestampMs = -1
  readonly stateTopics: StateTopics
  readonly #host: GroupHost
  readonly #members = new Map<string, Member>()
  readonly deadlines: Deadlines = new Deadlines()
  /** The epoch is 0 until the group is stored. */
  #group: stored.ShareGroupMetadataValue
  #target: stored.ShareGroupTargetAssignmentMetadataValue
  /** The versions of the topics that were last claimed, and last hashed. */
  #claimedIn = ''
  #hashedIn = ''

  constructor(host: GroupHost, at: Instant) {
    this.#host = host
    this.stateTopics = new StateTopics(host)
    const group = host.read(GROUP, stored.shareGroupMetadataValue).get('')
    const target = host.read(TARGET_EPOCH, stored.shareGroupTargetAssignmentMetadataValue).get('')
    this.#group = group ?? { epoch: 0, metadataHash: 0 }
    this.#target = target ?? { assignmentEpoch: 1, assignmentTimestamp: 0 }
    for (const [id, metadata] of host.read(MEMBER, stored.shareGroupMemberMetadataValue)) {
      this.#member(id).metadata = metadata
    }
    for (const [id, value] of host.read(TARGET, stored.shareGroupTargetAssignmentMemberValue)) {
      this.#member(id).target = assignmentOf(value.topicPartitions)
    }
    for (const [id, value] of host.read(CURRENT, stored.shareGroupCurrentMemberAssignmentValue)) {
      const member = this.#member(id)
      member.epoch = value.memberEpoch
      member.previousEpoch = value.previousMemberEpoch
      member.assigned = assignmentOf(value.assignedPartitions)
    }
    const { queueSessionMs } = host.settings()
    for (const id of this.#members.keys()) this.deadlines.renewSession(id, queueSessionMs, at)
  }

  get state(): string {
    return this.#members.size === 0 ? 'Empty' : 'Stable'
  }

  get memberCount(): number {
    return this.#members.size
  }

  get isVacant(): boolean {
    return this.#group.epoch === 0
  }

  get earliestMs(): number {
    return this.deadlines.earliestMs
  }

  /** Stores the group if it is new, and asks for state in the topics. */
  claim(topics: readonly KnownTopic[]): void {
    if (this.isVacant) this.#advance()
    this.stateTopics.claim(topics)
  }

  /** Checks a heartbeat, and claims the topics that it needs. Call it before `heartbeat`. */
  admit(request: QueueHeartbeat): Refusal | null {
    const { memberId, memberEpoch, membersMax, subscribedTopicNames: names } = request
    const member = this.#members.get(memberId)
    if (member === undefined && memberEpoch !== JOIN_EPOCH) {
      const text = `Member ${memberId} is not a member of group ${this.#host.groupId}.`
      return refusal(ErrorCode.UNKNOWN_MEMBER_ID, text)
    }
    if (member === undefined && this.#members.size >= membersMax) {
      const text = `The share group has ${membersMax} members: see group.share.max.size.`
      return refusal(ErrorCode.GROUP_MAX_SIZE_REACHED, text)
    }
    if (memberEpoch === LEAVE_EPOCH) return null
    const fenced = member && checkEpoch(member, memberEpoch, () => true)
    if (fenced) return fenced
    if (names !== null) this.claim(this.#known(names))
    if (this.#claimedIn !== this.#version) this.claim(this.#known(this.#subscribed()))
    this.#claimedIn = this.#version
    return null
  }

  /** Handles a heartbeat that `admit` has accepted in this turn. */
  heartbeat(request: QueueHeartbeat, at: Instant): QueueReply {
    const { memberId, memberEpoch } = request
    if (memberEpoch === LEAVE_EPOCH) {
      this.#remove([memberId])
      return { memberId, memberEpoch, heartbeatIntervalMs: 0, assignment: null }
    }
    const { queueSessionMs, queueHeartbeatMs, queueAssignmentIntervalMs } = this.#host.settings()
    const member = this.#update(request)
    const isStale = (): boolean => this.#target.assignmentEpoch < this.#group.epoch
    const { assignmentTimestamp } = this.#target
    if (isStale() && isAssignmentDue(assignmentTimestamp, queueAssignmentIntervalMs, at)) {
      this.#assign(at)
    }
    const hasChanged = this.#reconcile(memberId, member, isStale())
    this.deadlines.renewSession(memberId, queueSessionMs, at)
    const soonMs = isStale() ? Math.max(queueAssignmentIntervalMs, PROMPT_HEARTBEAT_MS) : Infinity
    // An older epoch means that the response with the assignment was lost.
    const sends = hasChanged || request.subscribedTopicNames !== null || memberEpoch < member.epoch
    return {
      memberId,
      memberEpoch: member.epoch,
      heartbeatIntervalMs: Math.min(queueHeartbeatMs, soonMs),
      assignment: sends ? { topicPartitions: listOf(member.assigned) } : null,
    }
  }

  describe(): QueueDescription {
    const named = ({ topicId, partitions }: TopicPartitions) => {
      const topicName = this.#host.topics.byId(topicId)?.topic
      return topicName === undefined ? [] : { topicId, topicName, partitions }
    }
    return {
      groupId: this.#host.groupId,
      groupState: this.state,
      groupEpoch: this.#group.epoch,
      assignmentEpoch: this.#target.assignmentEpoch,
      assignorName: 'simple',
      members: Array.from(this.#members, ([memberId, { metadata, epoch, assigned }]) => ({
        ...metadata,
        memberId,
        memberEpoch: epoch,
        assignment: { topicPartitions: listOf(assigned).flatMap(named) },
      })),
    }
  }

  expire(at: Instant): void {
    const expired = this.deadlines.takeExpired(at)
    if (expired.length > 0) this.#remove(expired)
  }

  extendDeadlines(byMs: number): void {
    this.deadlines.extend(byMs)
  }

  /** A queue group has no committed offsets. */
  checkCommit(): number {
    return ErrorCode.GROUP_ID_NOT_FOUND
  }

  checkFetch(): number {
    return ErrorCode.GROUP_ID_NOT_FOUND
  }

  get #version(): string {
    return `${this.#host.topics.version()} ${this.stateTopics.version}`
  }

  #member(memberId: string): Member {
    const member = this.#members.get(memberId) ?? {
      metadata: { rackId: null, clientId: '', clientHost: '', subscribedTopicNames: [] },
      epoch: 0,
      previousEpoch: -1,
      assigned: NOTHING,
      target: NOTHING,
    }
    this.#members.set(memberId, member)
    return member
  }

  #subscribed(): Set<string> {
    return new Set([...this.#members.values()].flatMap((one) => one.metadata.subscribedTopicNames))
  }

  #known(names: Iterable<string>): KnownTopic[] {
    return [...names].flatMap((name) => this.#host.topics.byName(name) ?? [])
  }

  /** The subscribed topics, limited to the partitions that have state. */
  #assignable(): KnownTopic[] {
    return this.#known(this.#subscribed())
      .map((topic) => ({ ...topic, partitions: this.stateTopics.readyCount(topic.topicId) }))
      .filter(({ partitions }) => partitions > 0)
  }

  #advance(): void {
    this.#group = { epoch: this.#group.epoch + 1, metadataHash: hashTopics(this.#assignable()) }
    this.#hashedIn = this.#version
    this.#host.put(GROUP, null, stored.shareGroupMetadataValue, this.#group)
  }

  /** Applies a heartbeat's fields, and advances the epoch if the assignment may be outdated. */
  #update(request: QueueHeartbeat): Member {
    const { memberId, clientId, clientHost, subscribedTopicNames: names } = request
    const member = this.#member(memberId)
    const old = member.metadata
    const rackId = request.rackId ?? old.rackId
    const before = old.subscribedTopicNames
    const next = names === null ? before : [...new Set(names)].sort()
    const resubscribes =
      next !== before && (next.length !== before.length || next.some((n, at) => n !== before[at]))
    member.metadata = { rackId, clientId, clientHost, subscribedTopicNames: next }
    const hasNewTopics =
      this.#hashedIn !== this.#version &&
      hashTopics(this.#assignable()) !== this.#group.metadataHash
    this.#hashedIn = this.#version
    if (resubscribes || hasNewTopics) this.#advance()
    const isSame =
      rackId === old.rackId && clientId === old.clientId && clientHost === old.clientHost
    if (resubscribes || !isSame) {
      this.#host.put(MEMBER, memberId, stored.shareGroupMemberMetadataValue, member.metadata)
    }
    return member
  }

  #topicIdsOf({ metadata }: Member): Set<string> {
    return new Set(this.#known(metadata.subscribedTopicNames).map(({ topicId }) => topicId))
  }

  #assign(at: Instant): void {
    const targets = sharing(
      Array.from(this.#members, ([memberId, member]) => {
        const topicIds = this.#topicIdsOf(member)
        return { memberId, instanceId: null, topicIds, current: member.target }
      }),
      new Map(this.#assignable().map(({ topicId, partitions }) => [topicId, partitions])),
    )
    for (const [memberId, target] of targets) {
      const member = this.#member(memberId)
      if (target === member.target) continue
      member.target = target
      const value = { topicPartitions: listOf(target) }
      this.#host.put(TARGET, memberId, stored.shareGroupTargetAssignmentMemberValue, value)
    }
    const assignmentTimestamp = Math.floor(at.wallMs)
    this.#target = { assignmentEpoch: this.#group.epoch, assignmentTimestamp }
    this.#host.put(TARGET_EPOCH, null, stored.shareGroupTargetAssignmentMetadataValue, this.#target)
  }

  /** Moves a member to its target. Returns whether its partitions changed. */
  #reconcile(memberId: string, member: Member, isStale: boolean): boolean {
    const epoch = this.#target.assignmentEpoch
    if (member.epoch === epoch && !isStale) return false
    // A stale target may have topics that the member has dropped, or that were deleted.
    const topicIds = this.#topicIdsOf(member)
    const kept = new Map([...member.target].filter(([topicId]) => topicIds.has(topicId)))
    const assigned = unlessEqual(member.assigned, kept)
    const hasChanged = assigned !== member.assigned
    if (member.epoch !== epoch) member.previousEpoch = member.epoch
    member.epoch = epoch
    member.assigned = assigned
    this.#host.put(CURRENT, memberId, stored.shareGroupCurrentMemberAssignmentValue, {
      memberEpoch: epoch,
      previousMemberEpoch: member.previousEpoch,
      assignedPartitions: listOf(assigned),
    })
    return hasChanged
  }

  #remove(memberIds: readonly string[]): void {
    for (const memberId of memberIds) this.#members.delete(memberId)
    this.#advance()
    for (const memberId of memberIds) {
      this.deadlines.remove(memberId)
      for (const type of [CURRENT, TARGET, MEMBER]) this.#host.delete(type, memberId)
    }
  }
}

/** The code of queue groups. */
export const queueGroupType: GroupType = { restore: (host, at) => new QueueGroup(host, at) }
