// The broker's group coordinator. It loads the `__consumer_offsets` partitions that this broker
// leads and routes each request to the group's partition. Errors are returned as codes. A group
// gets COORDINATOR_LOAD_IN_PROGRESS while its partition loads, and NOT_COORDINATOR if another
// broker leads the partition [G19].
//
// A broker that leads all partitions opens them together, because a group stored in the wrong
// partition must move before it is served. offset-service.ts handles offsets, and the broker's
// handlers deal with the wire format.
import { assert, must } from '../base/assert.ts'
import { ErrorCode } from '../base/error-codes.ts'
import { OperatingError } from '../base/errors.ts'
import { sleep } from '../flow/backoff.ts'
import { forEachConcurrent } from '../flow/for-each.ts'
import type { Cancel } from '../ports/clock.ts'
import { joinFailed, syncFailed } from './classic/types.ts'
import type { GroupDescription, JoinReply, MemberIdentity, SyncReply } from './classic/types.ts'
import { partitionFor } from './hash.ts'
import { groupCounters } from './metrics.ts'
import type { GroupCounters } from './metrics.ts'
import { checkDelete } from './offsets.ts'
import type { GroupLimits, GroupPorts } from './options.ts'
import { PartitionCoordinator } from './partition.ts'
import type { JoinRequest, PartitionDeps, SyncRequest } from './partition.ts'
import { isStorable } from './records.ts'
import { relocate } from './relocation.ts'
import type { Relocation } from './relocation.ts'
import type { GroupEntry } from './shard.ts'

/** Length of the "-UUID" suffix that turns a client id or instance id into a member id. */
const MEMBER_SUFFIX_BYTES = 37

/** Failed loads of one partition after which the others open without it. */
const LOAD_ATTEMPTS_MAX = 10

/** Maximum wait of `awaitLoad`, below the request timeouts of clients, and its poll interval. */
const LOAD_WAIT_MS = 5_000
const LOAD_POLL_MS = 10

/** Delay before the next load while the metadata names this broker but its epoch is not open. */
const FENCED_RETRY_MS = 50

/** Maximum concurrent relocations. Bounds the memory for copied records. */
const RELOCATION_CONCURRENCY = 8

/** The load state of a partition. Each period of leadership gets a new slot. */
interface Slot {
  /** The newest leader epoch of this period. */
  epoch: number
  /** Null until it is loaded. */
  partition: PartitionCoordinator | null
  /** Whether its groups are served. */
  isOpen: boolean
  /** Number of consecutive failed loads. */
  failures: number
  /** The scheduled reload, and the error code for requests until then. */
  retry: { readonly cancel: Cancel; readonly code: number } | null
}

/** One group in a listing. */
export interface ListedGroup {
  readonly groupId: string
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

/** The coordinator of all groups on this broker. */
export class GroupCoordinator {
  readonly limits: GroupLimits
  readonly counters: GroupCounters
  readonly #ports: GroupPorts
  readonly #shared: PartitionDeps
  readonly #slots = new Map<number, Slot>()
  /** Partition count of `__consumer_offsets`, or 0 if the topic does not exist. */
  #partitionCount = 0
  #isRelocating = false
  #cancelExpiry: Cancel | null = null
  #isClosed = false

  constructor(limits: GroupLimits, ports: GroupPorts) {
    this.limits = limits
    this.counters = groupCounters(ports.telemetry)
    this.#ports = ports
    this.#shared = {
      ports,
      limits,
      counters: this.counters,
      hasRoomForGroup: () => this.groupCount < limits.groupsMax,
      onLost: (index, isFenced) => this.#onLost(index, isFenced),
      partitionFor: (groupId) => this.partitionFor(groupId),
    }
  }

  /** Registers the gauges and starts the periodic expiry check. */
  start(): void {
    this.#ports.telemetry.gauge('stratalog_groups', 'Groups on this broker by state', () =>
      this.#countStates(),
    )
    this.#scheduleExpiry()
  }

  /** Groups on this broker. */
  get groupCount(): number {
    let count = 0
    for (const partition of this.#active()) count += partition.shard.size
    return count
  }

  /** The partition of `__consumer_offsets` that keeps `groupId` [G18]. */
  partitionFor(groupId: string): number {
    return this.#partitionCount === 0 ? 0 : partitionFor(groupId, this.#partitionCount)
  }

  /** Sets the partition count of `__consumer_offsets` (0 if absent). A change moves groups. */
  resize(partitions: number): void {
    if (partitions === this.#partitionCount) return
    this.#partitionCount = partitions
    const led = [...this.#slots]
    for (const [index] of led) this.#unload(index)
    for (const [index, { epoch }] of led) if (index < partitions) this.lead(index, epoch)
  }

  /**
   * Starts loading a partition that this broker leads in `epoch`. Requests fail until it is loaded.
   * Loaded groups stay if the epochs are consecutive. Otherwise another broker may have written.
   */
  lead(index: number, epoch = 0): void {
    assert(index >= 0 && index < this.#partitionCount, 'Offsets partition is out of range')
    if (this.#isClosed) return
    const current = this.#slots.get(index)
    if (current?.retry === null && epoch <= current.epoch + 1) {
      current.epoch = epoch
      return
    }
    this.#unload(index)
    const slot: Slot = { epoch, partition: null, isOpen: false, failures: 0, retry: null }
    this.#slots.set(index, slot)
    this.#load(index, slot)
  }

  /** Unloads a partition that this broker no longer leads. Requests get NOT_COORDINATOR. */
  resign(index: number): void {
    this.#unload(index)
    this.#openLoaded()
  }

  /** Unloads all partitions and fails pending requests. */
  close(): void {
    this.#isClosed = true
    this.#cancelExpiry?.()
    for (const index of [...this.#slots.keys()]) this.resign(index)
  }

  /** Returns the group's active partition coordinator, or an error code. */
  locate(groupId: string): PartitionCoordinator | number {
    return this.partitionAt(this.partitionFor(groupId))
  }

  /** Returns the active coordinator of a partition, or an error code. */
  partitionAt(index: number): PartitionCoordinator | number {
    if (this.#isClosed) return ErrorCode.COORDINATOR_NOT_AVAILABLE
    const slot = this.#slots.get(index)
    if (slot === undefined) return ErrorCode.NOT_COORDINATOR
    return slot.partition !== null && slot.isOpen ? slot.partition : unavailableCode(slot)
  }

  /** Resolves once none of the groups is loading, or after `LOAD_WAIT_MS`. */
  async awaitLoad(groupIds: readonly string[]): Promise<void> {
    const { clock } = this.#ports
    const deadlineMs = clock.monotonicMs() + LOAD_WAIT_MS
    for (const groupId of groupIds) {
      while (this.locate(groupId) === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS) {
        if (clock.monotonicMs() >= deadlineMs) return
        await sleep(clock, LOAD_POLL_MS)
      }
    }
  }

  /** The active coordinators of this broker. */
  partitions(): readonly PartitionCoordinator[] {
    return [...this.#active()]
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
    if (partition.isFull) return joinFailed(ErrorCode.COORDINATOR_NOT_AVAILABLE, memberId)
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
    if (entry === undefined) return syncFailed(ErrorCode.UNKNOWN_MEMBER_ID)
    return new Promise((resolve) => partition.sync(entry, request, resolve))
  }

  /** Handles a Heartbeat. Returns 0 during a load, because the member may still be valid. */
  heartbeat(groupId: string, identity: MemberIdentity, generation: number): number {
    const found = this.#find(groupId)
    if (found === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS) return ErrorCode.NONE
    if (typeof found === 'number') return found
    const { partition, entry } = found
    if (entry === undefined) return ErrorCode.UNKNOWN_MEMBER_ID
    // A heartbeat only extends a deadline, so the group's timer needs no update.
    return entry.group.heartbeat(identity, generation, partition.now())
  }

  /** Handles a LeaveGroup. Resolves once any resulting change is durable. */
  leave(groupId: string, leaving: readonly MemberIdentity[]): Promise<LeaveReply> | LeaveReply {
    const found = this.#find(groupId)
    if (typeof found === 'number') return { code: found, codes: [] }
    const { partition, entry } = found
    const unknown = ErrorCode.UNKNOWN_MEMBER_ID
    if (entry === undefined) return { code: ErrorCode.NONE, codes: leaving.map(() => unknown) }
    const codes = partition.leave(entry, leaving)
    return new Promise((resolve) => {
      partition.whenDurable((code) => resolve({ code, codes: code === 0 ? codes : [] }))
    })
  }

  /** Returns the group's description, null if it does not exist, or an error code. */
  describe(groupId: string): GroupDescription | null | number {
    const partition = this.locate(groupId)
    if (typeof partition === 'number') return partition
    return partition.shard.get(groupId)?.group.describe() ?? null
  }

  /** Lists this broker's groups. Returns an error code until all its partitions are loaded. */
  list(): readonly ListedGroup[] | number {
    if (this.#isClosed) return ErrorCode.COORDINATOR_NOT_AVAILABLE
    const groups: ListedGroup[] = []
    for (const slot of this.#slots.values()) {
      // Clients do not expect NOT_COORDINATOR from ListGroups.
      if (slot.retry !== null) return ErrorCode.COORDINATOR_NOT_AVAILABLE
      if (slot.partition === null || !slot.isOpen) return ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
      for (const { groupId, group } of slot.partition.shard.entries()) {
        groups.push({ groupId, protocolType: group.protocolType ?? '', state: group.state })
      }
    }
    return groups
  }

  /** Deletes an empty group and its offsets. Resolves once the deletion is durable [G22]. */
  delete(groupId: string): Promise<number> | number {
    const partition = this.locate(groupId)
    if (typeof partition === 'number') return partition
    const entry = partition.shard.get(groupId)
    if (entry === undefined) return ErrorCode.GROUP_ID_NOT_FOUND
    const code = checkDelete(entry.group)
    if (code !== ErrorCode.NONE) return code
    if (partition.isFull) return ErrorCode.COORDINATOR_NOT_AVAILABLE
    partition.delete(entry)
    return new Promise((resolve) => partition.whenDurable(resolve))
  }

  /** Deletes all committed offsets of the given topics. */
  topicsDeleted(topics: ReadonlySet<string>): void {
    const isDeleted = (topic: string): boolean => topics.has(topic)
    for (const { partition } of this.#slots.values()) partition?.deleteTopicOffsets(isDeleted)
  }

  #find(
    groupId: string,
  ): { partition: PartitionCoordinator; entry: GroupEntry | undefined } | number {
    if (groupId === '') return ErrorCode.INVALID_GROUP_ID
    const partition = this.locate(groupId)
    if (typeof partition === 'number') return partition
    return { partition, entry: partition.shard.get(groupId) }
  }

  *#active(): Generator<PartitionCoordinator, void, undefined> {
    for (const { partition, isOpen } of this.#slots.values()) {
      if (partition !== null && isOpen) yield partition
    }
  }

  #unload(index: number): void {
    const slot = this.#slots.get(index)
    if (slot === undefined) return
    this.#slots.delete(index)
    slot.retry?.cancel()
    slot.partition?.close(ErrorCode.NOT_COORDINATOR)
  }

  #load(index: number, slot: Slot): void {
    const { telemetry, clock } = this.#ports
    slot.retry = null
    const startMs = clock.monotonicMs()
    const isCurrent = (): boolean => this.#slots.get(index) === slot
    PartitionCoordinator.load(index, this.#shared, isCurrent).then(
      (partition) => {
        if (partition === null) return
        if (!isCurrent()) return partition.close(ErrorCode.NOT_COORDINATOR)
        slot.partition = partition
        slot.failures = 0
        const ms = Math.round(clock.monotonicMs() - startMs)
        const groups = partition.shard.size
        // Most partitions of a new cluster are empty. Keep their fifty lines out of the info log.
        const level = groups === 0 ? 'debug' : 'info'
        telemetry.log(level, 'group.loaded', { partition: index, groups, ms })
        this.#openLoaded()
      },
      (cause: unknown) => {
        if (!isCurrent()) return
        const kind = cause instanceof OperatingError ? cause.kind : 'broken'
        if (kind !== 'fenced' && slot.failures % LOAD_ATTEMPTS_MAX === 0) {
          const level = kind === 'retry' ? 'warn' : 'error'
          telemetry.log(level, 'group.load-failed', { partition: index, cause })
        }
        slot.failures++
        if (kind === 'fenced') this.#reload(index, slot, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        else this.#reload(index, slot, ErrorCode.COORDINATOR_NOT_AVAILABLE)
        this.#openLoaded()
      },
    )
  }

  /**
   * Opens the loaded partitions once all loads have finished and misplaced groups have moved. An
   * unreadable partition delays the others for at most `LOAD_ATTEMPTS_MAX` attempts. If other
   * brokers lead some partitions, none waits, because each has its own replicas.
   */
  #openLoaded(): void {
    if (this.#isClosed || this.#isRelocating) return
    const slots = [...this.#slots.values()]
    const isLoading = ({ partition, failures }: Slot): boolean =>
      partition === null && failures < LOAD_ATTEMPTS_MAX
    if (slots.length === this.#partitionCount && slots.some(isLoading)) return
    if (slots.every(({ partition, isOpen }) => partition === null || isOpen)) return
    const relocations = this.#relocations()
    if (relocations === null) return
    if (relocations.length > 0) return this.#relocate(relocations)
    for (const slot of slots) {
      const { partition, isOpen } = slot
      if (partition === null || isOpen) continue
      partition.activate()
      slot.isOpen = true
      const { index, shard } = partition
      if (shard.strayCount === 0) continue
      const groups = shard.strayCount
      this.#ports.telemetry.log('warn', 'group.misplaced', { partition: index, groups })
    }
  }

  /**
   * Lists the groups to move between partitions led by this broker. If a target partition is
   * already open, reloads it and returns null. A target must not serve requests during a move.
   */
  #relocations(): Relocation[] | null {
    const found = new Map<string, { from: PartitionCoordinator; to: Slot; groups: GroupEntry[] }>()
    const inUse = new Map<number, Slot>()
    for (const [index, { partition: from }] of this.#slots) {
      for (const entry of from?.shard.strays() ?? []) {
        const target = this.partitionFor(entry.groupId)
        const to = this.#slots.get(target)
        // If the target is led elsewhere or failed to load, the group stays in its current log.
        if (from === null || to === undefined || to.partition === null) continue
        if (to.isOpen) inUse.set(target, to)
        const key = `${index} ${target}`
        const relocation = found.get(key) ?? { from, to, groups: [] }
        found.set(key, relocation)
        relocation.groups.push(entry)
      }
    }
    for (const [index, { epoch }] of inUse) {
      this.#unload(index)
      this.lead(index, epoch)
    }
    if (inUse.size > 0) return null
    return Array.from(found.values(), ({ from, to, groups }) => {
      return { from, to: must(to.partition, 'Relocation target is not loaded'), groups }
    })
  }

  #relocate(relocations: readonly Relocation[]): void {
    const { telemetry, clock } = this.#ports
    const startMs = clock.monotonicMs()
    const groups = relocations.reduce((sum, relocation) => sum + relocation.groups.length, 0)
    this.#isRelocating = true
    const finish = (): void => {
      this.#isRelocating = false
      this.#openLoaded()
    }
    forEachConcurrent(relocations, RELOCATION_CONCURRENCY, relocate).then(
      () => {
        const ms = Math.round(clock.monotonicMs() - startMs)
        telemetry.log('info', 'group.relocated', { groups, ms })
        finish()
      },
      (cause: unknown) => {
        // A partition failed. The remaining groups move after it is reloaded.
        if (!this.#isClosed) telemetry.log('warn', 'group.relocation-failed', { groups, cause })
        finish()
      },
    )
  }

  /** Schedules a load. Until it starts, requests get `code`. */
  #reload(index: number, slot: Slot, code: number): void {
    const isFailure = code === ErrorCode.COORDINATOR_NOT_AVAILABLE
    const delayMs = isFailure ? this.limits.reloadDelayMs : FENCED_RETRY_MS
    slot.partition = null
    slot.isOpen = false
    slot.retry = { code, cancel: this.#ports.clock.after(delayMs, () => this.#load(index, slot)) }
  }

  #onLost(index: number, isFenced: boolean): void {
    const slot = this.#slots.get(index)
    if (slot === undefined) return
    // A fenced partition is reloaded too, unless `resign` follows. A handover can be abandoned.
    const code = isFenced ? ErrorCode.NOT_COORDINATOR : ErrorCode.COORDINATOR_NOT_AVAILABLE
    this.#reload(index, slot, code)
  }

  #scheduleExpiry(): void {
    this.#cancelExpiry = this.#ports.clock.after(this.limits.expiryIntervalMs, () => {
      for (const partition of this.partitions()) partition.expire()
      this.#scheduleExpiry()
    })
  }

  #countStates(): Iterable<readonly [Readonly<Record<string, string>>, number]> {
    const counts = new Map<string, number>()
    for (const partition of this.#active()) {
      for (const { group } of partition.shard.entries()) {
        counts.set(group.state, (counts.get(group.state) ?? 0) + 1)
      }
    }
    return Array.from(counts, ([state, count]) => [{ state }, count] as const)
  }
}

/** The error code for a partition that is not open. */
const unavailableCode = ({ retry }: Slot): number =>
  retry?.code ?? ErrorCode.COORDINATOR_LOAD_IN_PROGRESS

const hasStorableNames = (request: JoinRequest): boolean =>
  isStorable(request.memberId) &&
  isStorable(request.instanceId ?? '', MEMBER_SUFFIX_BYTES) &&
  isStorable(request.clientId, MEMBER_SUFFIX_BYTES) &&
  isStorable(request.protocolType) &&
  request.protocols.every(({ name }) => isStorable(name))
