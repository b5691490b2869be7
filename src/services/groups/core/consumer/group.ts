// Handles the requests of the consumer protocol (KIP-848) for one group: ConsumerGroupHeartbeat,
// ConsumerGroupDescribe, and the checks of offset commits and fetches. The broker has validated
// each request and checked its rights. The code has no I/O or timers.
import { ErrorCode } from '../../../../base/error-codes.ts'
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../../../../wire/messages/68-consumer-group-heartbeat.ts'
import type {
  Assignment,
  DescribedGroup,
} from '../../../../wire/messages/69-consumer-group-describe.ts'
import type { Input } from '../../../../wire/schema.ts'
import { CONSUMER_PROTOCOL_TYPE } from '../classic/subscription.ts'
import type { Instant, MemberIdentity } from '../classic/types.ts'
import type { Deadlines } from '../modern/deadlines.ts'
import { checkEpoch, checkMemberCommit, refusal } from '../modern/members.ts'
import { JOIN_EPOCH, STATIC_LEAVE_EPOCH } from '../modern/members.ts'
import type { CommitScope, GroupHost, GroupType, ModernGroup, Refusal } from '../modern/types.ts'
import { ClassicMembers } from './classic-members.ts'
import { Membership } from './membership.ts'
import type { ConsumerOptions, Member } from './membership.ts'
import { hold, holdingOf, JOINED, ownsOnly, partitionsOf } from './reconcile.ts'
import type { Draft } from './reconcile.ts'
import { listHoldings } from './records.ts'
import type { Profile } from './records.ts'
import type { Resolution } from './subscriptions.ts'

/** A heartbeat as the client sent it. */
export type HeartbeatRequest = ConsumerGroupHeartbeatRequest

/** A heartbeat with its sender. The member id is never empty. */
export interface Heartbeat extends HeartbeatRequest {
  readonly clientId: string
  readonly clientHost: string
}

/** The response to a heartbeat. */
export type HeartbeatReply = Input<ConsumerGroupHeartbeatResponse>

/** A group as ConsumerGroupDescribe shows it. */
export type ConsumerDescription = Omit<DescribedGroup, 'authorizedOperations'>

/** Returns the code of consumer groups. */
export const consumerType = (options: ConsumerOptions): GroupType => ({
  restore: (host, at) => new ConsumerGroup(host, options, at),
  convert(classic, host, at) {
    const group = new ConsumerGroup(host, options, at)
    const reason = group.classic.upgrade(classic, at)
    if (reason === null) return group
    const text = `Cannot upgrade classic group ${host.groupId} to a consumer group: ${reason}.`
    return refusal(ErrorCode.GROUP_ID_NOT_FOUND, text)
  },
})

/** A consumer group. */
export class ConsumerGroup implements ModernGroup {
  readonly type = 'consumer'
  readonly protocolType: string = CONSUMER_PROTOCOL_TYPE
  readonly classic: ClassicMembers
  readonly deadlines: Deadlines
  readonly #core: Membership

  constructor(host: GroupHost, options: ConsumerOptions, at: Instant) {
    this.#core = new Membership(host, options, at)
    this.classic = new ClassicMembers(this.#core)
    this.deadlines = this.#core.deadlines
  }

  get state(): string {
    return this.#core.state
  }

  /** Null while a pattern is unresolved, so that the offsets of its topics do not expire. */
  get topics(): ReadonlySet<string> | null {
    const { subscriptions } = this.#core
    return subscriptions.isResolved ? subscriptions.names : null
  }

  get stateTimestampMs(): number {
    return this.#core.epochs.assignedMs
  }

  get memberCount(): number {
    return this.#core.members.size
  }

  get isVacant(): boolean {
    return this.memberCount === 0
  }

  get earliestMs(): number {
    return this.deadlines.earliestMs
  }

  expire(at: Instant): void {
    const { deadlines, members, options } = this.#core
    const expired = new Set(deadlines.takeExpired(at).flatMap((id) => members.get(id) ?? []))
    options.expiredMembers.value += expired.size
    this.classic.remove(expired, at)
  }

  extendDeadlines(byMs: number): void {
    this.deadlines.extend(byMs)
  }

  /** Handles a ConsumerGroupHeartbeat [N1]. */
  heartbeat(request: Heartbeat, at: Instant): HeartbeatReply {
    const core = this.#core
    const { memberId, memberEpoch, topicPartitions: owned } = request
    const known = memberEpoch === JOIN_EPOCH ? this.#checkJoin(request) : this.#check(request)
    if (known !== undefined && 'errorCode' in known) return known
    if (known !== undefined && memberEpoch < 0) return this.#leave(known, memberEpoch, at)
    const isUnchanged = known !== undefined && !changesProfile(request, known.profile)
    const member = isUnchanged ? known : core.admit(memberId, profileOf(request, known?.profile))
    const before = member.progress.assigned
    core.update(at)
    if (!isUnchanged || !core.isSettled(member)) {
      core.advance(member, core.nextProgress(member, owned), at)
    }
    core.renewSession(member, at)
    // A client sends all fields after a failure, because it may have missed a response [N3].
    const hasSubscription = (request.subscribedTopicNames ?? request.subscribedTopicRegex) !== null
    const isFull = request.rebalanceTimeoutMs !== -1 && hasSubscription && owned !== null
    const { epoch, assigned } = member.progress
    return {
      memberId,
      memberEpoch: epoch,
      heartbeatIntervalMs: core.host.settings().consumerHeartbeatMs,
      assignment:
        isFull || assigned !== before ? { topicPartitions: listHoldings(assigned) } : null,
    }
  }

  /** Returns a member's pattern if its topics are unknown or may have changed, and else null. */
  stalePatternOf(memberId: string, at: Instant): string | null {
    const { members, subscriptions, host, options } = this.#core
    const pattern = members.get(memberId)?.subscription.pattern ?? ''
    if (pattern === '') return null
    const last = subscriptions.resolutionOf(pattern)
    if (last?.version !== host.topics.version()) return pattern
    return Math.abs(at.wallMs - last.timestamp) >= options.patternRefreshMs ? pattern : null
  }

  usesPattern(pattern: string): boolean {
    return this.#core.subscriptions.resolutionOf(pattern) !== undefined
  }

  /** Takes the topics that matched a pattern. */
  resolve(pattern: string, resolution: Resolution): void {
    this.#core.resolve(pattern, resolution)
  }

  checkCommit(
    identity: MemberIdentity,
    epoch: number,
    _at: Instant,
    isTransactional: boolean,
    scope: CommitScope,
  ): number {
    const { members, host } = this.#core
    const { progress, profile } = members.get(identity.memberId) ?? {}
    const isClassic = Boolean(profile?.classicMemberMetadata)
    const code = checkMemberCommit({
      identity,
      epoch,
      isTransactional,
      scope: isClassic ? { items: scope.items } : scope,
      isGroupEmpty: this.isVacant,
      memberEpoch: progress?.epoch,
      holdingOf: ({ topic, topicId, partition }) => {
        const id = topicId ?? host.topics.byName(topic)?.topicId ?? ''
        return holdingOf(this.#core.ownerOf(id, partition), id, partition)
      },
    })
    return isClassic && code === ErrorCode.STALE_MEMBER_EPOCH ? ErrorCode.ILLEGAL_GENERATION : code
  }

  checkFetch(memberId: string, epoch: number): number {
    const member = this.#core.members.get(memberId)
    if (member === undefined) return ErrorCode.UNKNOWN_MEMBER_ID
    if (epoch === member.progress.epoch) return ErrorCode.NONE
    const isClassic = member.profile.classicMemberMetadata !== null
    return isClassic ? ErrorCode.ILLEGAL_GENERATION : ErrorCode.STALE_MEMBER_EPOCH
  }

  /** Describes the group. A member's assignment includes the partitions that it must give up. */
  describe(): ConsumerDescription {
    const { host, epochs, members, state, assignorName } = this.#core
    const named = (topics: Iterable<readonly [string, readonly number[]]>): Assignment => ({
      topicPartitions: [...topics].flatMap(([topicId, partitions]) => {
        const topicName = host.topics.byId(topicId)?.topic
        return topicName === undefined ? [] : { topicId, topicName, partitions: [...partitions] }
      }),
    })
    return {
      errorCode: ErrorCode.NONE,
      errorMessage: null,
      groupId: host.groupId,
      groupState: state,
      groupEpoch: epochs.epoch,
      assignmentEpoch: epochs.targetEpoch,
      assignorName,
      members: Array.from(members.values(), ({ id, profile, progress, target }) => {
        const held: Draft = new Map()
        for (const holdings of [progress.assigned, progress.revoking]) {
          for (const partition of partitionsOf(holdings)) hold(held, ...partition)
        }
        return {
          memberId: id,
          instanceId: profile.instanceId,
          rackId: profile.rackId,
          memberEpoch: progress.epoch,
          clientId: profile.clientId,
          clientHost: profile.clientHost,
          subscribedTopicNames: profile.subscribedTopicNames,
          subscribedTopicRegex: profile.subscribedTopicRegex,
          assignment: named(
            listHoldings(held).map((one) => [one.topicId, one.partitions] as const),
          ),
          targetAssignment: named(target),
          memberType: profile.classicMemberMetadata === null ? 1 : 0,
        }
      }),
    }
  }

  /** Returns the member whose profile a join continues, if there is one. */
  #checkJoin(request: Heartbeat): Member | Refusal | undefined {
    const core = this.#core
    if (!core.hasRoomFor(request)) {
      const text = `The group has reached its maximum of ${core.options.membersMax} members.`
      return refusal(ErrorCode.GROUP_MAX_SIZE_REACHED, text)
    }
    const holder = core.holderOf(request.instanceId)
    if (holder === undefined) return core.members.get(request.memberId)
    // The same member id may join again, because its first response may have been lost [N6].
    const isReleased =
      holder.id === request.memberId ||
      holder.progress.epoch === STATIC_LEAVE_EPOCH ||
      holder.profile.classicMemberMetadata !== null
    if (isReleased) return holder
    const text = `Member ${holder.id} still uses the instance id ${request.instanceId ?? ''}.`
    return refusal(ErrorCode.UNRELEASED_INSTANCE_ID, text)
  }

  #check(request: Heartbeat): Member | Refusal {
    const { memberId, memberEpoch, topicPartitions } = request
    const member = this.#core.find(request)
    if (typeof member === 'number') {
      const isFenced = member === ErrorCode.FENCED_INSTANCE_ID
      const reason = isFenced ? 'was replaced by one with its instance id' : 'is not in the group'
      return refusal(member, `Member ${memberId} ${reason}.`)
    }
    if (memberEpoch < 0) return member
    const { progress } = member
    const isRetry = (): boolean => ownsOnly(topicPartitions, progress.assigned)
    return checkEpoch(progress, memberEpoch, isRetry) ?? member
  }

  /** A static member that will return keeps its partitions until its session ends. */
  #leave(member: Member, memberEpoch: number, at: Instant): HeartbeatReply {
    if (memberEpoch === STATIC_LEAVE_EPOCH) {
      const assigned: Draft = new Map()
      for (const [topicId, partition] of partitionsOf(member.progress.assigned)) {
        hold(assigned, topicId, partition, 0)
      }
      this.#core.advance(member, { ...JOINED, epoch: memberEpoch, assigned }, at)
    } else this.classic.remove(new Set([member]), at)
    return { memberId: member.id, memberEpoch }
  }
}

/** Whether a heartbeat has fields that may differ from a member's profile. */
const changesProfile = (request: Heartbeat, profile: Profile): boolean =>
  (request.subscribedTopicNames ?? request.subscribedTopicRegex) !== null ||
  (request.rackId ?? profile.rackId) !== profile.rackId ||
  (request.serverAssignor ?? profile.serverAssignor) !== profile.serverAssignor ||
  request.rebalanceTimeoutMs !== -1 ||
  request.clientId !== profile.clientId ||
  request.clientHost !== profile.clientHost ||
  profile.classicMemberMetadata !== null

/** Applies a heartbeat to a profile. A missing field keeps its value, except in a join. */
function profileOf(request: Heartbeat, known: Profile | undefined): Profile {
  const { clientId, clientHost, rebalanceTimeoutMs: timeoutMs } = request
  const old = request.memberEpoch === JOIN_EPOCH ? undefined : known
  return {
    clientId,
    clientHost,
    instanceId: request.instanceId ?? known?.instanceId ?? null,
    rackId: request.rackId ?? old?.rackId ?? null,
    rebalanceTimeoutMs: timeoutMs === -1 ? (old?.rebalanceTimeoutMs ?? -1) : timeoutMs,
    serverAssignor: request.serverAssignor ?? old?.serverAssignor ?? null,
    subscribedTopicNames: request.subscribedTopicNames ?? old?.subscribedTopicNames ?? [],
    subscribedTopicRegex: request.subscribedTopicRegex ?? old?.subscribedTopicRegex ?? '',
    classicMemberMetadata: null,
  }
}
