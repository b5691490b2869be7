// Serves the members of a consumer group that speak the classic protocol, and converts groups
// between the two types [N9]. A classic member reconciles when it sends JoinGroup, gets its
// partitions from SyncGroup, and learns from Heartbeat that it must join again. Its generation is
// its member epoch. No member is the leader, because the broker assigns.
import { must } from '../../../../base/assert.ts'
import { ErrorCode } from '../../../../base/error-codes.ts'
import { FormatError } from '../../../../base/errors.ts'
import { Reader } from '../../../../base/reader.ts'
import { decode } from '../../../../wire/codec.ts'
import {
  consumerProtocolAssignment,
  consumerProtocolSubscription,
} from '../../../../wire/messages/internal/consumer-protocol.ts'
import type { Schema } from '../../../../wire/schema.ts'
import type { ClassicGroup } from '../classic/group.ts'
import { CONSUMER_PROTOCOL_TYPE } from '../classic/subscription.ts'
import { joinFailed, noBytes, syncFailed } from '../classic/types.ts'
import type {
  GroupProtocol,
  Instant,
  JoinEvent,
  JoinReply,
  MemberIdentity,
  StoredGroup,
  SyncEvent,
  SyncReply,
} from '../classic/types.ts'
import type { ClassicService } from '../modern/types.ts'
import { encodeTagged } from '../records.ts'
import type { Member, Membership } from './membership.ts'
import { hold, JOINED, MemberState, NOTHING } from './reconcile.ts'
import type { Draft, Owned } from './reconcile.ts'
import { listHoldings } from './records.ts'
import type { Profile } from './records.ts'

type Joiner = Omit<JoinEvent, 'at' | 'ticket' | 'freshMemberId'>
type ByName = readonly { readonly topic: string; readonly partitions: readonly number[] }[]

/** The classic members of one consumer group. */
export class ClassicMembers implements ClassicService {
  readonly #core: Membership
  /** Whether the last change may have left only classic members, in one generation. */
  #mayDowngrade = false

  constructor(core: Membership) {
    this.#core = core
  }

  /** Takes over the members of a classic group. Returns the reason if that is impossible. */
  upgrade(group: ClassicGroup, at: Instant): string | null {
    const { options } = this.#core
    if (!options.allowsUpgrade) return 'group.consumer.migration.policy forbids it'
    if (group.protocolType !== CONSUMER_PROTOCOL_TYPE) return 'its members are not consumers'
    if (group.memberCount > options.membersMax) return 'it exceeds group.consumer.max.size'
    const members = []
    for (const member of group.members()) {
      const joined = profileOf(member)
      const assignment =
        member.assignment.length === 0
          ? { assignedPartitions: [], userData: null }
          : parse(consumerProtocolAssignment, member.assignment)
      if (joined === null || assignment === null) return "a member's metadata is malformed"
      if (assignment.userData?.length) return 'its assignor passes user data, which would be lost'
      const claims = [assignment.assignedPartitions, joined.owned] as const
      members.push({ id: member.id, profile: joined.profile, claims, assigned: new Map() as Draft })
    }
    // A cooperative member also owns the partitions in its subscription until it has rejoined.
    const epoch = group.generation
    const taken: Draft = new Map()
    for (const round of [0, 1] as const) {
      for (const { claims, assigned } of members) {
        for (const { topicId, partitions } of this.#byId(claims[round])) {
          for (const partition of partitions) {
            if (taken.get(topicId)?.has(partition)) continue
            for (const holdings of [taken, assigned]) hold(holdings, topicId, partition, epoch)
          }
        }
      }
    }
    const adopted = members.map(({ id, profile, assigned }) => ({
      id,
      profile,
      target: new Map(listHoldings(assigned).map((one) => [one.topicId, one.partitions])),
      progress: { ...JOINED, epoch, previousEpoch: epoch, assigned, revoking: NOTHING },
    }))
    this.#core.adopt(epoch, adopted, at)
    return null
  }

  /** Removes members of either protocol. */
  remove(members: ReadonlySet<Member>, at: Instant): void {
    this.#core.remove(members, at)
    this.#mayDowngrade ||= members.size > 0
  }

  takeDowngrade(at: Instant): StoredGroup | null {
    const { options, members, host } = this.#core
    if (!this.#mayDowngrade) return null
    this.#mayDowngrade = false
    if (!options.allowsDowngrade || members.size > options.classicMembersMax) return null
    const [first] = members.values()
    if (first === undefined) return null
    // A member of an older generation would lose its partitions without a commit, so it is awaited.
    const generation = first.progress.epoch
    for (const { profile, progress } of members.values()) {
      if (profile.classicMemberMetadata === null || progress.epoch !== generation) return null
    }
    const protocol = this.#commonProtocol(protocolsOf(first))
    if (protocol === undefined) return null
    return {
      groupId: host.groupId,
      protocolType: CONSUMER_PROTOCOL_TYPE,
      generation,
      protocol,
      leader: null,
      stateTimestampMs: at.wallMs,
      members: Array.from(members.values(), (member) => ({
        ...member.profile,
        memberId: member.id,
        sessionTimeoutMs: member.profile.classicMemberMetadata?.sessionTimeoutMs ?? 0,
        subscription:
          protocolsOf(member).find(({ name }) => name === protocol)?.metadata ?? noBytes,
        assignment: this.#assignmentOf(member),
      })),
    }
  }

  join(request: Joiner, freshMemberId: string, at: Instant): JoinReply {
    const core = this.#core
    const { instanceId } = request
    const isNew = request.memberId === ''
    const memberId = isNew ? freshMemberId : request.memberId
    const failed = (code: number): JoinReply => joinFailed(code, request.memberId)
    const joined = request.protocolType === CONSUMER_PROTOCOL_TYPE ? profileOf(request) : null
    const mayMix = core.options.allowsUpgrade || core.options.allowsDowngrade
    if (!mayMix || joined === null || this.#commonProtocol(request.protocols) === undefined) {
      return failed(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
    }
    if (!core.hasRoomFor({ memberId, instanceId })) return failed(ErrorCode.GROUP_MAX_SIZE_REACHED)
    if (isNew && instanceId === null && request.memberIdRequired) {
      return joinFailed(ErrorCode.MEMBER_ID_REQUIRED, memberId)
    }
    const known = core.find(request)
    if (!isNew && instanceId !== null && typeof known === 'number') return failed(known)
    const member = core.admit(memberId, joined.profile)
    core.update(at)
    core.advance(member, core.nextProgress(member, this.#byId(joined.owned)), at)
    core.renewSession(member, at)
    core.deadlines.endRebalance(memberId)
    core.deadlines.startRebalance(memberId, request.rebalanceTimeoutMs, at)
    return {
      ...joinFailed(ErrorCode.NONE, memberId),
      generation: member.progress.epoch,
      protocolType: CONSUMER_PROTOCOL_TYPE,
      protocol: protocolsOf(member)[0]?.name ?? null,
    }
  }

  sync(request: Omit<SyncEvent, 'at' | 'ticket'>, at: Instant): SyncReply {
    const core = this.#core
    const member = this.#find(request, request.generation)
    if (typeof member === 'number') return syncFailed(member)
    const protocolType = CONSUMER_PROTOCOL_TYPE
    const protocol = protocolsOf(member)[0]?.name ?? null
    const isOtherType = (request.protocolType ?? protocolType) !== protocolType
    if (isOtherType || (request.protocol ?? protocol) !== protocol) {
      return syncFailed(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
    }
    // A member that must give up partitions needs the response to learn which ones.
    const { epoch, state } = member.progress
    if (epoch < core.epochs.targetEpoch && state !== MemberState.UNREVOKED) {
      return syncFailed(this.#demandJoin(member, at))
    }
    core.renewSession(member, at)
    core.deadlines.endRebalance(member.id)
    this.#mayDowngrade = true
    return { code: ErrorCode.NONE, protocolType, protocol, assignment: this.#assignmentOf(member) }
  }

  heartbeat(identity: MemberIdentity, generation: number, at: Instant): number {
    const core = this.#core
    const member = this.#find(identity, generation)
    if (typeof member === 'number') return member
    core.renewSession(member, at)
    core.update(at)
    if (core.isSettled(member)) return ErrorCode.NONE
    const { progress } = member
    const mustJoin =
      progress.state === MemberState.UNREVOKED ||
      progress.epoch < core.epochs.targetEpoch ||
      core.nextProgress(member, null).state === MemberState.STABLE
    return mustJoin ? this.#demandJoin(member, at) : ErrorCode.NONE
  }

  leave(leaving: readonly MemberIdentity[], at: Instant): number[] {
    const found = leaving.map((identity) => {
      // An operator removes a static member by its instance id alone.
      const holder = identity.memberId === '' ? this.#core.holderOf(identity.instanceId) : undefined
      return holder ?? this.#core.find(identity)
    })
    this.remove(new Set(found.filter((member) => typeof member !== 'number')), at)
    return found.map((member) => (typeof member === 'number' ? member : ErrorCode.NONE))
  }

  #find(identity: MemberIdentity, generation: number): Member | number {
    const member = this.#core.find(identity)
    if (typeof member === 'number') return member
    if (member.profile.classicMemberMetadata === null) return ErrorCode.UNKNOWN_MEMBER_ID
    return generation === member.progress.epoch ? member : ErrorCode.ILLEGAL_GENERATION
  }

  #demandJoin({ id, profile }: Member, at: Instant): number {
    this.#core.deadlines.startRebalance(id, profile.rebalanceTimeoutMs, at)
    return ErrorCode.REBALANCE_IN_PROGRESS
  }

  /** Returns the first of `protocols` that all classic members support. */
  #commonProtocol(protocols: readonly GroupProtocol[]): string | undefined {
    let common = protocols.map(({ name }) => name)
    for (const { profile } of this.#core.members.values()) {
      const supported = profile.classicMemberMetadata?.supportedProtocols
      if (supported === undefined) continue
      const names = new Set(supported.map(({ name }) => name))
      common = common.filter((name) => names.has(name))
    }
    return common[0]
  }

  #byId(topics: ByName): NonNullable<Owned> {
    return topics.flatMap(({ topic, partitions }) => {
      const known = this.#core.host.topics.byName(topic)
      const exists = (partition: number): boolean =>
        partition >= 0 && partition < (known?.partitions ?? 0)
      return known ? { topicId: known.topicId, partitions: partitions.filter(exists) } : []
    })
  }

  /** Encodes a member's partitions in the version of its subscription. */
  #assignmentOf(member: Member): Uint8Array {
    const assignedPartitions = listHoldings(member.progress.assigned).flatMap((one) => {
      const topic = this.#core.host.topics.byId(one.topicId)?.topic
      return topic === undefined ? [] : { topic, partitions: one.partitions }
    })
    const { metadata } = must(protocolsOf(member)[0], 'A classic member has a protocol')
    const version = Math.min(new Reader(metadata).int16(), consumerProtocolAssignment.max)
    const value = { assignedPartitions, userData: null }
    return encodeTagged(version, consumerProtocolAssignment, version, value)
  }
}

const protocolsOf = ({ profile }: Member): readonly GroupProtocol[] =>
  profile.classicMemberMetadata?.supportedProtocols ?? []

/** Reads a classic member's subscription. Returns null if it is malformed. */
function profileOf(
  member: Omit<Joiner, 'memberId' | 'protocolType' | 'memberIdRequired' | 'canSkipAssignment'>,
): { readonly profile: Profile; readonly owned: ByName } | null {
  const { instanceId, clientId, clientHost, rebalanceTimeoutMs, sessionTimeoutMs } = member
  const subscription = parse(consumerProtocolSubscription, member.protocols[0]?.metadata ?? noBytes)
  if (subscription === null) return null
  const profile = {
    instanceId,
    clientId,
    clientHost,
    rebalanceTimeoutMs,
    rackId: subscription.rackId,
    subscribedTopicNames: subscription.topics,
    subscribedTopicRegex: '',
    serverAssignor: null,
    classicMemberMetadata: { sessionTimeoutMs, supportedProtocols: [...member.protocols] },
  }
  return { profile, owned: subscription.ownedPartitions }
}

/** Decodes a client's bytes, or returns null. A newer version starts like the newest known one. */
function parse<T>(schema: Schema<T>, bytes: Uint8Array): T | null {
  try {
    const reader = new Reader(bytes)
    const version = reader.int16()
    return version < 0 ? null : decode(schema, Math.min(version, schema.max), reader)
  } catch (error) {
    if (error instanceof FormatError) return null
    throw error
  }
}
