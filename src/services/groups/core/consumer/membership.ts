// The state of a consumer group: its members, their target assignments, and the owner of each
// partition. Every change also writes its records, in the order that modern/types.ts requires.
// group.ts and classic-members.ts translate the requests of the two protocols into these changes.
//
//   Empty ──join──▶ Assigning ──target computed──▶ Reconciling ──all members reach it──▶ Stable
//   any state ──a member, a subscription or a topic changes──▶ Assigning or Empty
import { assert, must } from '../../../../base/assert.ts'
import { ErrorCode } from '../../../../base/error-codes.ts'
import type { Counter } from '../../../../ports/telemetry.ts'
import type { Assignment, Assignor } from '../assignors/assignor.ts'
import type { Instant, MemberIdentity } from '../classic/types.ts'
import { Deadlines } from '../modern/deadlines.ts'
import { hashTopics, isAssignmentDue } from '../modern/members.ts'
import type { GroupHost } from '../modern/types.ts'
import { JOINED, MemberState, NOTHING, partitionsOf, reconcile } from './reconcile.ts'
import type { Owned, Progress } from './reconcile.ts'
import { Records, Type } from './records.ts'
import type { Epochs, Profile } from './records.ts'
import { Subscriptions } from './subscriptions.ts'
import type { Resolution, Subscription } from './subscriptions.ts'

/** The broker's settings for all consumer groups. */
export interface ConsumerOptions {
  /** By name. The first is the default. */
  readonly assignors: ReadonlyMap<string, Assignor>
  readonly membersMax: number
  readonly classicMembersMax: number
  /** Whether a classic group with members may become a consumer group, and the reverse. */
  readonly allowsUpgrade: boolean
  readonly allowsDowngrade: boolean
  /** The age at which a pattern is resolved again, so that changed rights take effect. */
  readonly patternRefreshMs: number
  readonly assignments: Counter
  readonly expiredMembers: Counter
}

/** A member. Only Membership changes it. */
export interface Member {
  readonly id: string
  profile: Profile
  subscription: Subscription
  target: Assignment
  progress: Progress
}

/** The members and assignments of one consumer group. */
export class Membership {
  readonly host: GroupHost
  readonly options: ConsumerOptions
  readonly epochs: Epochs
  readonly subscriptions: Subscriptions
  readonly deadlines: Deadlines = new Deadlines()
  readonly #records: Records
  readonly #members = new Map<string, Member>()
  readonly #byInstance = new Map<string, Member>()
  /** By topic id and partition. */
  readonly #owners = new Map<string, Map<number, Member>>()
  /** The names of the records that an interrupted change left without a member. */
  #orphans: string[]
  #topicsVersion = -1

  constructor(host: GroupHost, options: ConsumerOptions, at: Instant) {
    this.host = host
    this.options = options
    this.subscriptions = new Subscriptions(host.topics)
    this.#records = new Records(host)
    const { epochs, profiles, targets, progress, patterns } = this.#records.read()
    this.epochs = epochs
    for (const [id, profile] of profiles) {
      const member = this.#insert(id, profile, targets.get(id), progress.get(id))
      this.renewSession(member, at)
      if (member.progress.revoking.size > 0) this.#timeRevocation(member, at)
    }
    for (const [pattern, resolution] of patterns) this.subscriptions.resolve(pattern, resolution)
    this.#orphans = [
      ...[...targets.keys(), ...progress.keys()].filter((id) => !profiles.has(id)),
      ...[...patterns.keys()].filter((one) => this.subscriptions.resolutionOf(one) === undefined),
    ]
    const isBehind = epochs.epoch > epochs.targetEpoch
    // The stored targets may be a mix of two assignments, so the next one must not wait.
    if (profiles.size > 0 && isBehind) epochs.assignedMs = 0
    // A snapshot or a crash can lose the time of the last leave. The retention then starts now.
    if (profiles.size === 0 && (isBehind || epochs.topicsHash !== 0)) epochs.assignedMs = at.wallMs
  }

  get members(): ReadonlyMap<string, Member> {
    return this.#members
  }

  get state(): 'Empty' | 'Assigning' | 'Reconciling' | 'Stable' {
    if (this.#members.size === 0) return 'Empty'
    if (this.epochs.epoch > this.epochs.targetEpoch) return 'Assigning'
    for (const member of this.#members.values()) if (!this.isSettled(member)) return 'Reconciling'
    return 'Stable'
  }

  /** The assignor that most members ask for. A tie goes to the earlier one in the settings. */
  get assignorName(): string {
    const members = [...this.#members.values()]
    const votes = (name: string): number =>
      members.filter(({ profile }) => profile.serverAssignor === name).length
    return [...this.options.assignors.keys()].reduce((a, b) => (votes(b) > votes(a) ? b : a))
  }

  /** Returns the member that has an instance id. */
  holderOf(instanceId: string | null): Member | undefined {
    return instanceId === null ? undefined : this.#byInstance.get(instanceId)
  }

  ownerOf(topicId: string, partition: number): Member | undefined {
    return this.#owners.get(topicId)?.get(partition)
  }

  /** Returns a request's member, or an error code. */
  find({ memberId, instanceId }: MemberIdentity): Member | number {
    const member = instanceId === null ? this.#members.get(memberId) : this.holderOf(instanceId)
    if (member === undefined) return ErrorCode.UNKNOWN_MEMBER_ID
    return member.id === memberId ? member : ErrorCode.FENCED_INSTANCE_ID
  }

  /** Whether a join may proceed. A known or a returning member does not grow the group. */
  hasRoomFor({ memberId, instanceId }: MemberIdentity): boolean {
    const isKnown = this.#members.has(memberId) || this.holderOf(instanceId) !== undefined
    return isKnown || this.#members.size < this.options.membersMax
  }

  /** Whether a member has reached the target assignment. */
  isSettled({ progress }: Member): boolean {
    return progress.state === MemberState.STABLE && progress.epoch === this.epochs.targetEpoch
  }

  renewSession({ id, profile }: Member, at: Instant): void {
    const timeoutMs =
      profile.classicMemberMetadata?.sessionTimeoutMs ?? this.host.settings().consumerSessionMs
    this.deadlines.renewSession(id, timeoutMs, at)
  }

  /** Adds or updates a member. It takes the place of an earlier member with its instance id. */
  admit(id: string, profile: Profile): Member {
    const holder = this.holderOf(profile.instanceId)
    if (holder !== undefined && holder.id !== id) this.#succeed(holder, id)
    const member = this.#members.get(id)
    if (member === undefined) {
      this.#bump()
      this.#records.putProfile(id, profile)
      return this.#insert(id, profile)
    }
    const old = { ...member }
    this.#unlistInstance(member)
    member.profile = profile
    member.subscription = this.#subscribe(profile)
    if (profile.instanceId !== null) this.#byInstance.set(profile.instanceId, member)
    const isSameAssignor = profile.serverAssignor === old.profile.serverAssignor
    if (member.subscription !== old.subscription || !isSameAssignor) this.#bump()
    this.#records.putProfile(id, profile)
    this.#unsubscribe(old.subscription)
    return member
  }

  /** Takes over the members of a classic group, each with the partitions that it owns. */
  adopt(generation: number, members: readonly Omit<Member, 'subscription'>[], at: Instant): void {
    assert(this.#members.size === 0, 'Only a new group adopts members')
    this.epochs.epoch = this.epochs.targetEpoch = Math.max(1, generation)
    this.#bump()
    this.#records.putTargetEpoch(this.epochs)
    for (const { id, profile, target, progress } of members) {
      this.renewSession(this.#insert(id, profile, target, progress), at)
      this.#records.putProfile(id, profile)
      this.#records.putTarget(id, target)
      this.#records.putProgress(id, progress)
    }
  }

  /** Removes members and frees their partitions. */
  remove(members: ReadonlySet<Member>, at: Instant): void {
    if (members.size === 0) return
    this.#bump()
    for (const member of members) this.#drop(member)
    // The time of this empty assignment starts the retention of the offsets.
    if (this.#members.size === 0) this.#assign(at)
  }

  /** Keeps the topics that matched a pattern, if a member still uses it. */
  resolve(pattern: string, resolution: Resolution): void {
    const old = this.subscriptions.resolutionOf(pattern)
    if (old === undefined) return
    this.subscriptions.resolve(pattern, resolution)
    if ((old?.topics.join() ?? '') === resolution.topics.join()) return
    this.#bump()
    this.#records.putPattern(pattern, resolution)
  }

  /** Follows changes of topics [N8], and computes the target assignment if it is due. */
  update(at: Instant): void {
    const { epochs, subscriptions, host } = this
    const version = host.topics.version()
    if (version !== this.#topicsVersion) {
      this.#topicsVersion = version
      subscriptions.invalidate()
      const isCurrent = epochs.epoch === epochs.targetEpoch
      if (isCurrent && hashTopics(subscriptions.topics()) !== epochs.topicsHash) this.#bump()
    }
    if (this.#orphans.length > 0) this.#bump()
    if (epochs.epoch === epochs.targetEpoch) return
    // The interval batches the joins of a large group. A lone member has nobody to wait for.
    const intervalMs = this.#members.size === 1 ? 0 : host.settings().consumerAssignmentIntervalMs
    if (isAssignmentDue(epochs.assignedMs, intervalMs, at)) this.#assign(at)
  }

  /** Returns a member's next step towards the target, without taking it. */
  nextProgress(member: Member, owned: Owned): Progress {
    const goal = {
      epoch: this.epochs.targetEpoch,
      target: member.target,
      topicIds: this.subscriptions.topicIdsOf(member.subscription),
      isFree: (topicId: string, partition: number): boolean =>
        (this.ownerOf(topicId, partition) ?? member) === member,
    }
    return reconcile(member.progress, goal, owned)
  }

  /** Records a step of a member. A member that must give up partitions gets a deadline. */
  advance(member: Member, progress: Progress, at: Instant): void {
    if (progress === member.progress) return
    this.#release(member)
    member.progress = progress
    this.#claim(member)
    this.#records.putProgress(member.id, progress)
    this.deadlines.endRebalance(member.id)
    if (progress.revoking.size > 0) this.#timeRevocation(member, at)
  }

  #timeRevocation({ id, profile }: Member, at: Instant): void {
    this.deadlines.startRebalance(id, profile.rebalanceTimeoutMs, at)
  }

  #bump(): void {
    this.epochs.epoch++
    this.#records.putEpoch(this.epochs)
    for (const name of this.#orphans.splice(0)) {
      if (!this.#members.has(name)) this.#records.deleteMember(name)
      if (!this.subscriptions.resolutionOf(name)) this.host.delete(Type.PATTERN, name)
    }
  }

  #assign(at: Instant): void {
    const { epochs, subscriptions } = this
    const topics = subscriptions.topics()
    const assignor = must(this.options.assignors.get(this.assignorName), 'The assignor exists')
    const targets = assignor(
      Array.from(this.#members.values(), ({ id, profile, subscription, target }) => ({
        memberId: id,
        instanceId: profile.instanceId,
        topicIds: subscriptions.topicIdsOf(subscription),
        current: target,
      })),
      new Map(topics.map(({ topicId, partitions }) => [topicId, partitions])),
    )
    epochs.topicsHash = hashTopics(topics)
    this.#records.putEpoch(epochs)
    for (const member of this.#members.values()) {
      const target = must(targets.get(member.id), 'The assignor covers every member')
      if (target !== member.target) this.#records.putTarget(member.id, target)
      member.target = target
    }
    epochs.targetEpoch = epochs.epoch
    epochs.assignedMs = at.wallMs
    this.#records.putTargetEpoch(epochs)
    this.options.assignments.value++
  }

  /**
   * Gives a static member's place to a new member id, without a new epoch. Each prefix of these
   * records leaves an orphan, which makes the next coordinator compute a new assignment.
   */
  #succeed(old: Member, id: string): void {
    const namesake = this.#members.get(id)
    if (namesake !== undefined) {
      this.#bump()
      this.#drop(namesake)
    }
    const progress = { ...old.progress, epoch: 0, previousEpoch: 0 }
    this.#records.putTarget(id, old.target)
    this.#records.putProgress(id, progress)
    this.host.delete(Type.PROFILE, old.id)
    this.#records.putProfile(id, old.profile)
    this.#release(old)
    this.#insert(id, old.profile, old.target, progress)
    this.#drop(old)
  }

  #insert(id: string, profile: Profile, target: Assignment = NOTHING, progress = JOINED): Member {
    assert(!this.#members.has(id), 'Duplicate member id')
    const member = { id, profile, subscription: this.#subscribe(profile), target, progress }
    this.#members.set(id, member)
    if (profile.instanceId !== null) this.#byInstance.set(profile.instanceId, member)
    this.#claim(member)
    return member
  }

  #drop(member: Member): void {
    assert(this.#members.delete(member.id), 'Cannot remove an unknown member')
    this.#unlistInstance(member)
    this.#release(member)
    this.deadlines.remove(member.id)
    this.#records.deleteMember(member.id)
    this.#unsubscribe(member.subscription)
  }

  #unlistInstance(member: Member): void {
    const { instanceId } = member.profile
    if (instanceId !== null && this.holderOf(instanceId) === member) {
      this.#byInstance.delete(instanceId)
    }
  }

  #subscribe({ subscribedTopicNames, subscribedTopicRegex }: Profile): Subscription {
    return this.subscriptions.acquire(subscribedTopicNames, subscribedTopicRegex ?? '')
  }

  #unsubscribe(old: Subscription): void {
    if (this.subscriptions.release(old)) this.host.delete(Type.PATTERN, old.pattern)
  }

  #claim(member: Member): void {
    for (const holdings of [member.progress.assigned, member.progress.revoking]) {
      for (const [topicId, partition] of partitionsOf(holdings)) {
        const owners = this.#owners.get(topicId) ?? new Map<number, Member>()
        this.#owners.set(topicId, owners.set(partition, member))
      }
    }
  }

  #release(member: Member): void {
    for (const holdings of [member.progress.assigned, member.progress.revoking]) {
      for (const [topicId, partition] of partitionsOf(holdings)) {
        const owners = this.#owners.get(topicId)
        if (owners?.get(partition) === member) owners.delete(partition)
        if (owners?.size === 0) this.#owners.delete(topicId)
      }
    }
  }
}
