// The broker's group coordinator. It checks each request and passes it to the group's partition,
// which the coordinator runtime loads. Errors are returned as codes. offset-service.ts handles
// offsets, and the broker's handlers deal with the wire format.
import { ErrorCode } from '../../../base/error-codes.ts'
import type { Marker } from '../../../coordinator/batches.ts'
import { CoordinatorRuntime } from '../../../coordinator/runtime.ts'
import type { ProducerMarker } from '../../../log/state/producers.ts'
import type { Cancel } from '../../../ports/clock.ts'
import { joinFailed, syncFailed } from './classic/types.ts'
import type {
  GroupDescription,
  Instant,
  JoinReply,
  MemberIdentity,
  SyncReply,
} from './classic/types.ts'
import { groupCounters } from './metrics.ts'
import type { GroupCounters } from './metrics.ts'
import { GroupTypes } from './modern/host.ts'
import type { ClassicService, ModernGroup, Refusal } from './modern/types.ts'
import { checkDelete } from './offsets.ts'
import type { GroupLimits, GroupPorts } from './options.ts'
import { GroupPartition } from './partition.ts'
import type { JoinRequest, PartitionDeps, SyncRequest } from './partition.ts'
import { isStorable } from './records.ts'
import { relocation } from './relocation.ts'
import type { Group, GroupEntry } from './shard.ts'

/** Length of the "-UUID" suffix that turns a client id or instance id into a member id. */
const MEMBER_SUFFIX_BYTES = 37

/** The codes after which a transaction coordinator must find the leader and send a marker again. */
const UNAVAILABLE: readonly number[] = [
  ErrorCode.NOT_COORDINATOR,
  ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
]

/** One group in a listing. */
export interface ListedGroup {
  readonly groupId: string
  readonly type: Group['type']
  readonly protocolType: string
  readonly state: string
}

/** A LeaveGroup response. */
export interface LeaveReply {
  /** The top-level error code. */
  readonly code: number
  /** One code per member. Empty after a top-level error. */
  readonly codes: readonly number[]
}

const refused = (errorCode: number, errorMessage: string | null = null): Refusal => ({
  errorCode,
  errorMessage,
})

/** The coordinator of all groups on this broker. */
export class GroupCoordinator {
  readonly limits: GroupLimits
  readonly counters: GroupCounters
  readonly runtime: CoordinatorRuntime<GroupPartition>
  readonly ports: GroupPorts
  readonly #types: GroupTypes
  #cancelExpiry: Cancel | null = null

  constructor(limits: GroupLimits, ports: GroupPorts) {
    this.limits = limits
    this.counters = groupCounters(ports.telemetry)
    this.ports = ports
    this.#types = new GroupTypes(ports.modern)
    const shared: PartitionDeps = {
      types: this.#types,
      ports,
      limits,
      counters: this.counters,
      hasRoomForGroup: () => this.groupCount < limits.groupsMax,
      partitionFor: (groupId) => this.runtime.partitionFor(groupId),
    }
    this.runtime = new CoordinatorRuntime(ports, limits, {
      name: 'group',
      create: (writer, index) => new GroupPartition(writer, index, shared),
      migration: (loaded) => relocation(loaded, shared),
    })
  }

  /** Registers the gauges and starts the periodic expiry check. */
  start(): void {
    this.ports.telemetry.gauge('stratalog_groups', 'Groups on this broker by state', () =>
      this.#countStates(),
    )
    this.#scheduleExpiry()
  }

  /** Groups on this broker. */
  get groupCount(): number {
    return this.runtime.states().reduce((count, { shard }) => count + shard.size, 0)
  }

  /** The groups of the open partitions. */
  *entries(): Generator<GroupEntry, void, undefined> {
    for (const { shard } of this.runtime.states()) yield* shard.entries()
  }

  /** Unloads all partitions and fails pending requests. */
  close(): void {
    this.#cancelExpiry?.()
    this.runtime.close()
  }

  /** Returns the partition that serves a group, or an error code. Valid until the next `await`. */
  locate(groupId: string): GroupPartition | number {
    const partition = this.runtime.locate(groupId)
    const isMoving = typeof partition !== 'number' && partition.awaited.has(groupId)
    return isMoving ? ErrorCode.COORDINATOR_LOAD_IN_PROGRESS : partition
  }

  /**
   * Runs a request on a modern group, and resolves once the state that it saw or wrote is durable.
   * `join` creates a missing group, and `read` must write nothing. The caller checks the feature.
   */
  async change<G extends ModernGroup, R>(
    { type, groupId, mode }: { type: G['type']; groupId: string; mode: 'join' | 'write' | 'read' },
    run: (group: G, at: Instant) => R,
  ): Promise<R | Refusal> {
    if (mode === 'join' && !isStorable(groupId)) return refused(ErrorCode.INVALID_GROUP_ID)
    if (mode === 'join') await this.#types.load(type)
    const partition = this.locate(groupId)
    if (typeof partition === 'number') return refused(partition)
    const { shard, writer } = partition
    if (mode !== 'read' && writer.isFull) return refused(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    const old = shard.get(groupId)?.group
    const notFound = (reason: string): Refusal =>
      refused(ErrorCode.GROUP_ID_NOT_FOUND, `Group ${groupId} ${reason}.`)
    if (old === undefined && mode !== 'join') return notFound('not found')
    const entry = partition.getOrCreate(groupId)
    if (entry === null) return refused(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    let group: ModernGroup | Refusal | null = null
    if (old === undefined) group = partition.build(entry, type)
    else if (old.type !== 'classic' && old.type === type) group = old
    else if (mode === 'join') group = partition.convert(entry, type)
    if (group === null) return notFound(`is not a ${type} group`)
    if ('errorCode' in group) return group
    const result = partition.change(entry, group, (at) => run(group as G, at))
    const code = await (mode === 'read' ? writer.durable() : partition.settled())
    return code === ErrorCode.NONE ? result : refused(code)
  }

  /** Handles a JoinGroup. Resolves when the join phase ends. Retains the request's bytes. */
  join(groupId: string, request: JoinRequest): Promise<JoinReply> | JoinReply {
    const { memberId } = request
    if (groupId === '' || !isStorable(groupId)) {
      return joinFailed(ErrorCode.INVALID_GROUP_ID, memberId)
    }
    const { sessionTimeoutMinMs, sessionTimeoutMaxMs } = this.limits
    const { sessionTimeoutMs } = request
    if (sessionTimeoutMs < sessionTimeoutMinMs || sessionTimeoutMs > sessionTimeoutMaxMs) {
      return joinFailed(ErrorCode.INVALID_SESSION_TIMEOUT, memberId)
    }
    if (!hasStorableNames(request)) return joinFailed(ErrorCode.INVALID_REQUEST, memberId)
    const partition = this.locate(groupId)
    if (typeof partition === 'number') return joinFailed(partition, memberId)
    if (partition.writer.isFull) return joinFailed(ErrorCode.COORDINATOR_NOT_AVAILABLE, memberId)
    const old = partition.shard.get(groupId)
    if (old !== undefined && old.group.type !== 'classic') {
      const isReplaced = old.group.state === 'Empty' && old.group.type !== 'share'
      if (!isReplaced) {
        const failed = (code: number): JoinReply => joinFailed(code, memberId)
        const freshId = partition.newMemberId(request)
        const reply = partition.serveClassic(
          old,
          (one, at) => one.join(request, freshId, at),
          failed,
        )
        return partition.whenDurable(reply ?? failed(ErrorCode.INCONSISTENT_GROUP_PROTOCOL), failed)
      }
      if (memberId !== '') return joinFailed(ErrorCode.UNKNOWN_MEMBER_ID, memberId)
      partition.makeClassic(old)
    }
    // Only a join without a member id may create a group.
    const entry = memberId === '' ? partition.getOrCreate(groupId) : partition.shard.get(groupId)
    if (entry === undefined) return joinFailed(ErrorCode.UNKNOWN_MEMBER_ID, memberId)
    if (entry === null) return joinFailed(ErrorCode.COORDINATOR_NOT_AVAILABLE, memberId)
    return new Promise((resolve) => partition.join(entry, request, resolve))
  }

  /** Handles a SyncGroup. Resolves when the assignment is durable. Retains the request's bytes. */
  sync(groupId: string, request: SyncRequest): Promise<SyncReply> | SyncReply {
    const found = this.#find(groupId)
    if (typeof found === 'number') return syncFailed(found)
    const { partition, entry } = found
    const reply = partition.serveClassic(entry, (one, at) => one.sync(request, at), syncFailed)
    if (reply !== null) return partition.whenDurable(reply, syncFailed)
    if (entry?.group.type !== 'classic') return syncFailed(ErrorCode.UNKNOWN_MEMBER_ID)
    return new Promise((resolve) => partition.sync(entry, request, resolve))
  }

  /** Handles a Heartbeat. Returns 0 during a load, because the member may still be valid. */
  heartbeat(groupId: string, identity: MemberIdentity, generation: number): number {
    const found = this.#find(groupId)
    if (found === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS) return ErrorCode.NONE
    if (typeof found === 'number') return found
    const { partition, entry } = found
    if (entry?.group.type !== 'classic') {
      const run = (one: ClassicService, at: Instant): number =>
        one.heartbeat(identity, generation, at)
      return partition.serveClassic(entry, run, (code) => code) ?? ErrorCode.UNKNOWN_MEMBER_ID
    }
    // A heartbeat only extends a deadline, so the group's timer needs no update.
    return entry.group.heartbeat(identity, generation, partition.now())
  }

  /** Handles a LeaveGroup. Resolves once any resulting change is durable. */
  leave(groupId: string, leaving: readonly MemberIdentity[]): Promise<LeaveReply> | LeaveReply {
    const found = this.#find(groupId)
    if (typeof found === 'number') return { code: found, codes: [] }
    const { partition, entry } = found
    const failed = (code: number): LeaveReply => ({ code, codes: [] })
    const left = (codes: readonly number[]): LeaveReply => ({ code: ErrorCode.NONE, codes })
    const reply =
      entry?.group.type === 'classic'
        ? left(partition.leave(entry, leaving))
        : partition.serveClassic(entry, (one, at) => left(one.leave(leaving, at)), failed)
    if (reply === null) return left(leaving.map(() => ErrorCode.UNKNOWN_MEMBER_ID))
    return partition.whenDurable(reply, failed)
  }

  /** Returns a classic group's description, null if there is none, or an error code. */
  describe(groupId: string): GroupDescription | null | number {
    const partition = this.locate(groupId)
    if (typeof partition === 'number') return partition
    const group = partition.shard.get(groupId)?.group
    return group?.type === 'classic' ? group.describe() : null
  }

  /** Lists this broker's groups. Returns an error code until all its partitions are loaded. */
  list(): readonly ListedGroup[] | number {
    const code = this.runtime.listingCode
    if (code !== ErrorCode.NONE) return code
    return Array.from(this.entries(), ({ groupId, group: { type, protocolType, state } }) => {
      return { groupId, type, protocolType: protocolType ?? '', state }
    })
  }

  /** Deletes an empty group and its offsets. Resolves once the deletion is durable [G22]. */
  delete(groupId: string): Promise<number> | number {
    const partition = this.locate(groupId)
    if (typeof partition === 'number') return partition
    const entry = partition.shard.get(groupId)
    if (entry === undefined) return ErrorCode.GROUP_ID_NOT_FOUND
    const code = checkDelete(entry.group)
    if (code !== ErrorCode.NONE) return code
    if (partition.writer.isFull) return ErrorCode.COORDINATOR_NOT_AVAILABLE
    partition.delete(entry)
    return partition.writer.durable()
  }

  /**
   * Writes a marker to partition `index` and commits or drops the producer's pending offsets.
   * Resolves with the error code of WriteTxnMarkers once the marker is durable.
   */
  async completeTransaction(
    index: number,
    marker: ProducerMarker,
    transactionVersion: number,
  ): Promise<number> {
    const code = await this.#complete(index, { ...marker, transactionVersion })
    return UNAVAILABLE.includes(code) ? ErrorCode.NOT_LEADER_OR_FOLLOWER : code
  }

  /** Deletes all offsets of the given topics. */
  topicsDeleted(topics: ReadonlySet<string>): void {
    const isDeleted = (topic: string): boolean => topics.has(topic)
    for (const partition of this.runtime.loaded().values())
      partition.deleteTopicOffsets(isDeleted, topics)
  }

  async #complete(index: number, marker: Marker): Promise<number> {
    const partition = this.runtime.at(index)
    if (typeof partition === 'number') return partition
    const { writer } = partition
    if (writer.isFull) return ErrorCode.COORDINATOR_NOT_AVAILABLE
    while (writer.isWriting(marker.producerId)) await writer.durable()
    const code = writer.isClosed ? ErrorCode.NOT_COORDINATOR : writer.check(marker)
    if (code !== ErrorCode.NONE) return code
    for (const { groupId } of partition.complete(marker)) {
      // The relocation of a stray has waited for this marker.
      const home = this.runtime.partitionFor(groupId)
      if (home !== index) this.runtime.reopen(home)
    }
    return writer.durable()
  }

  #find(groupId: string): { partition: GroupPartition; entry: GroupEntry | undefined } | number {
    if (groupId === '') return ErrorCode.INVALID_GROUP_ID
    const partition = this.locate(groupId)
    if (typeof partition === 'number') return partition
    return { partition, entry: partition.shard.get(groupId) }
  }

  #scheduleExpiry(): void {
    this.#cancelExpiry = this.ports.clock.after(this.limits.expiryIntervalMs, () => {
      for (const partition of this.runtime.states()) partition.expire()
      this.#scheduleExpiry()
    })
  }

  #countStates(): Iterable<readonly [Readonly<Record<string, string>>, number]> {
    const counts = new Map<string, number>()
    for (const { group } of this.entries())
      counts.set(group.state, (counts.get(group.state) ?? 0) + 1)
    return Array.from(counts, ([state, count]) => [{ state }, count] as const)
  }
}

const hasStorableNames = (request: JoinRequest): boolean =>
  isStorable(request.memberId) &&
  isStorable(request.instanceId ?? '', MEMBER_SUFFIX_BYTES) &&
  isStorable(request.clientId, MEMBER_SUFFIX_BYTES) &&
  isStorable(request.protocolType) &&
  request.protocols.every(({ name }) => isStorable(name))
