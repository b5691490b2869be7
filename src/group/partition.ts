// Coordinates the groups of one `__consumer_offsets` partition while this broker leads it. Requests
// change memory immediately. A response that depends on a change waits until the change is durable.
// Each group has one timer, set to its earliest deadline.
//
// After a failed append, memory may be ahead of the log. All pending requests then fail, and
// coordinator.ts reloads the partition.
import { assert } from '../base/assert.ts'
import { ErrorCode } from '../base/error-codes.ts'
import { OperatingError } from '../base/errors.ts'
import { MiB } from '../base/units.ts'
import type { Cancel } from '../ports/clock.ts'
import { fits, unpackBatches } from './batches.ts'
import type {
  GroupEffect,
  Instant,
  JoinEvent,
  JoinReply,
  MemberIdentity,
  SyncEvent,
  SyncReply,
} from './classic/types.ts'
import { OffsetsWriter } from './offsets-writer.ts'
import type { GroupCounters } from './metrics.ts'
import type { GroupLimits, GroupPorts } from './options.ts'
import { encodeRecord } from './records.ts'
import type { GroupRecord } from './records.ts'
import { Rewrite } from './rewrite.ts'
import { Shard } from './shard.ts'
import type { GroupEntry } from './shard.ts'

/** Maximum decompressed batch size. Batches written by Kafka may be compressed. */
const DECOMPRESSED_MAX = 128 * MiB

/** The client-supplied fields of a JoinGroup. */
export type JoinRequest = Omit<JoinEvent, 'at' | 'ticket' | 'freshMemberId'>
/** The client-supplied fields of a SyncGroup. */
export type SyncRequest = Omit<SyncEvent, 'at' | 'ticket'>

interface Timer {
  readonly dueMs: number
  readonly cancel: Cancel
}

/** Dependencies shared by all partition coordinators of a broker. */
export interface PartitionDeps {
  readonly ports: GroupPorts
  readonly limits: GroupLimits
  readonly counters: GroupCounters
  /** Whether this broker may take one more group. */
  readonly hasRoomForGroup: () => boolean
  /** Called after a failed append. The partition must be reloaded. */
  readonly onLost: (partition: number, isFenced: boolean) => void
  /** Returns the partition that a group belongs to. */
  readonly partitionFor: (groupId: string) => number
}

/** The coordinator of one partition. Create it with `load`. */
export class PartitionCoordinator {
  readonly index: number
  readonly shard: Shard
  readonly #shared: PartitionDeps
  readonly #writer: OffsetsWriter
  readonly #rewrite: Rewrite
  readonly #joins = new Map<number, (reply: JoinReply) => void>()
  readonly #syncs = new Map<number, (reply: SyncReply) => void>()
  readonly #timers = new Map<string, Timer>()
  /** Callbacks that wait for durability. They receive an error code if the log fails. */
  readonly #waiting = new Set<(code: number) => void>()
  #lastTicket = 0
  #isClosed = false

  private constructor(index: number, shard: Shard, replayed: number, shared: PartitionDeps) {
    this.index = index
    this.shard = shard
    this.#shared = shared
    const { ports, limits } = shared
    this.#writer = new OffsetsWriter({
      clock: ports.clock,
      tools: ports,
      batchBytesMax: limits.batchBytesMax,
      queuedRecordsMax: limits.queuedRecordsMax,
      append: (batch) => ports.log.append(index, batch),
      onFailure: (reason) => this.#fail(reason),
    })
    this.#rewrite = new Rewrite({
      shard,
      writer: this.#writer,
      recordsBefore: replayed,
      recordsMin: limits.rewriteRecordsMin,
      trim: (before) => this.#trim(before),
    })
  }

  /**
   * Replays the partition's log. The groups stay inactive until `activate`. Checks `isCurrent`
   * between chunks and returns null once leadership has moved. Throws FormatError on a malformed
   * log and propagates read errors.
   */
  static async load(
    index: number,
    shared: PartitionDeps,
    isCurrent: () => boolean,
  ): Promise<PartitionCoordinator | null> {
    const { ports, limits } = shared
    const shard = new Shard(limits)
    let replayed = 0
    for await (const chunk of ports.log.read(index, 0)) {
      if (!isCurrent()) return null
      for (const record of unpackBatches(chunk, ports.compression, DECOMPRESSED_MAX)) {
        shard.apply(record)
        replayed++
      }
    }
    if (!isCurrent()) return null
    shard.markStrays((groupId) => shared.partitionFor(groupId) === index)
    return new PartitionCoordinator(index, shard, replayed, shared)
  }

  /** Resumes every group from its stored state, with a new session for each member. */
  activate(): void {
    this.shard.activate(this.now())
    for (const entry of this.shard.entries()) this.#arm(entry)
    // The previous coordinator may have stopped before it wrote the tombstones.
    this.deleteTopicOffsets(this.#shared.ports.isDeleted)
    this.#rewrite.maybeStartAfterLoad()
  }

  now(): Instant {
    const { clock } = this.#shared.ports
    return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() }
  }

  /** Whether the write queue is full. Callers must then reject changes. */
  get isFull(): boolean {
    return this.#writer.isFull
  }

  /** Returns the group, creating it if needed. Returns null if the group limit is reached. */
  getOrCreate(groupId: string): GroupEntry | null {
    const entry = this.shard.get(groupId)
    if (entry !== undefined) return entry
    return this.#shared.hasRoomForGroup() ? this.shard.getOrCreate(groupId) : null
  }

  join(entry: GroupEntry, request: JoinRequest, done: (reply: JoinReply) => void): void {
    const ticket = ++this.#lastTicket
    this.#joins.set(ticket, done)
    const prefix = request.instanceId ?? request.clientId
    const freshMemberId = `${prefix}-${this.#shared.ports.crypto.uuid()}`
    this.#runEffects(entry, entry.group.join({ ...request, at: this.now(), ticket, freshMemberId }))
  }

  sync(entry: GroupEntry, request: SyncRequest, done: (reply: SyncReply) => void): void {
    const ticket = ++this.#lastTicket
    this.#syncs.set(ticket, done)
    this.#runEffects(entry, entry.group.sync({ ...request, at: this.now(), ticket }))
  }

  leave(entry: GroupEntry, leaving: readonly MemberIdentity[]): readonly number[] {
    const { codes, effects } = entry.group.leave(leaving, this.now())
    this.#runEffects(entry, effects)
    return codes
  }

  /** Queues records for writing. The caller has already applied them to the shard. */
  write(records: readonly GroupRecord[]): void {
    if (records.length === 0) return
    this.#writer.append(records.map(encodeRecord))
    this.#rewrite.maybeStart()
  }

  /**
   * Writes records and resolves once they are durable. Rejects with `closed` if the partition is
   * unloaded first. The records may then still be in the log.
   */
  async persist(records: readonly GroupRecord[]): Promise<void> {
    let code: number = ErrorCode.NOT_COORDINATOR
    if (!this.#isClosed) {
      this.write(records)
      code = await new Promise<number>((resolve) => this.whenDurable(resolve))
    }
    if (code === ErrorCode.NONE) return
    throw new OperatingError(
      'closed',
      `Cannot write to __consumer_offsets-${this.index}: the partition was unloaded`,
    )
  }

  /** Calls `run` with 0 once all state is durable, or with an error code on close. */
  whenDurable(run: (code: number) => void): void {
    this.#waiting.add(run)
    this.#writer.whenDurable(() => {
      if (this.#waiting.delete(run)) run(ErrorCode.NONE)
    })
  }

  /** Updates a group's timer after a change, or removes the group if it has no state left. */
  refresh(entry: GroupEntry): void {
    this.#runEffects(entry, [])
  }

  /** Deletes expired offsets and groups. */
  expire(): void {
    const { limits } = this.#shared
    const records = this.shard.expire(this.now().wallMs, limits.offsetsRetentionMs)
    for (const groupId of this.#timers.keys()) {
      if (this.shard.get(groupId) === undefined) this.#disarm(groupId)
    }
    this.#shared.counters.expired.value += records.length
    this.write(records)
  }

  /** Deletes all committed offsets of deleted topics. */
  deleteTopicOffsets(isDeleted: GroupPorts['isDeleted']): void {
    const records = this.shard.deleteTopicOffsets(isDeleted)
    this.write(records)
    for (const groupId of new Set(records.map((record) => record.groupId))) {
      const entry = this.shard.get(groupId)
      if (entry !== undefined) this.refresh(entry)
    }
  }

  /** Deletes a group and its offsets, and writes the tombstones. */
  delete(entry: GroupEntry): void {
    const records = this.shard.tombstones(entry)
    this.shard.remove(entry)
    this.#disarm(entry.groupId)
    this.#runEffects(entry, entry.group.end(ErrorCode.GROUP_ID_NOT_FOUND, this.now()))
    this.write(records)
  }

  /** Stops writing and fails all pending requests with `code`. */
  close(code: number): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#writer.close()
    for (const { cancel } of this.#timers.values()) cancel()
    this.#timers.clear()
    for (const { group } of this.shard.entries()) this.#sendReplies(group.end(code, this.now()))
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    for (const run of waiting) run(code)
    assert(this.#joins.size === 0, 'Partition closed with pending JoinGroup requests')
    assert(this.#syncs.size === 0, 'Partition closed with pending SyncGroup requests')
  }

  /** Runs a group's effects and updates its timer. Removes the group if it has no state left. */
  #runEffects(entry: GroupEntry, effects: readonly GroupEffect[]): void {
    for (const effect of effects) {
      if (effect.kind === 'store') this.#store(entry, effect)
    }
    this.#sendReplies(effects)
    const current = this.shard.get(entry.groupId)
    if (current === undefined) this.#disarm(entry.groupId)
    if (current !== entry) return
    const hasNoRecords = entry.stored === null && entry.offsets.size === 0
    if (hasNoRecords && entry.group.isVacant) {
      this.shard.remove(entry)
      this.#disarm(entry.groupId)
    } else this.#arm(entry)
  }

  #sendReplies(effects: readonly GroupEffect[]): void {
    for (const effect of effects) {
      if (effect.kind === 'joined') {
        const done = this.#joins.get(effect.ticket)
        this.#joins.delete(effect.ticket)
        assert(done !== undefined, 'A join is answered twice')
        done(effect.reply)
      } else if (effect.kind === 'synced') {
        const done = this.#syncs.get(effect.ticket)
        this.#syncs.delete(effect.ticket)
        assert(done !== undefined, 'A sync is answered twice')
        done(effect.reply)
      }
    }
  }

  #store(entry: GroupEntry, effect: GroupEffect & { readonly kind: 'store' }): void {
    const { groupId } = entry
    const record = encodeRecord({ kind: 'group', groupId, group: effect.group })
    const { token } = effect
    const { log } = this.#shared.ports
    if (!fits(record, log.batchBytesMax(), this.#shared.ports)) {
      const code = ErrorCode.UNKNOWN_SERVER_ERROR
      this.#shared.counters.refusedStores.value++
      // Defer the failure, because the group's current effects are still being processed.
      this.#shared.ports.clock.turn(() => {
        if (this.#isClosed) return
        this.#runEffects(entry, entry.group.onStoreRejected(token, code, this.now()))
      })
      return
    }
    entry.stored = effect.group
    this.#shared.counters.stores.value++
    this.#writer.append([record])
    this.#writer.whenDurable(() => this.#runEffects(entry, entry.group.onStored(token, this.now())))
    this.#rewrite.maybeStart()
  }

  #arm(entry: GroupEntry): void {
    const { groupId, group } = entry
    const dueMs = group.earliestMs
    const timer = this.#timers.get(groupId)
    if (timer !== undefined && timer.dueMs <= dueMs) return
    timer?.cancel()
    if (dueMs === Number.POSITIVE_INFINITY) return
    const { clock } = this.#shared.ports
    const delayMs = Math.max(0, dueMs - clock.monotonicMs())
    const cancel = clock.after(delayMs, () => this.#onTimer(entry, dueMs))
    this.#timers.set(groupId, { dueMs, cancel })
  }

  #disarm(groupId: string): void {
    this.#timers.get(groupId)?.cancel()
    this.#timers.delete(groupId)
  }

  #onTimer(entry: GroupEntry, dueMs: number): void {
    assert(!this.#isClosed, 'A timer fires in a partition that is closed')
    this.#timers.delete(entry.groupId)
    assert(this.shard.get(entry.groupId) === entry, 'A timer outlives its group')
    const at = this.now()
    const lateMs = at.monotonicMs - dueMs
    const { lateTimerMs } = this.#shared.limits
    if (lateMs > lateTimerMs) {
      this.#shared.counters.lateTimers.value++
      entry.group.extendDeadlines(lateMs + lateTimerMs, at)
    }
    this.#runEffects(entry, entry.group.expire(at))
  }

  #trim(before: number): void {
    const { log, telemetry } = this.#shared.ports
    log.trim(this.index, before).then(
      () => telemetry.log('info', 'group.log.trimmed', { partition: this.index, before }),
      // A failed trim only wastes disk space until the next rewrite.
      (cause: unknown) => {
        if (this.#isClosed) return
        telemetry.log('warn', 'group.log.trim-failed', { partition: this.index, cause })
      },
    )
  }

  #fail(reason: unknown): void {
    const kind = reason instanceof OperatingError ? reason.kind : 'broken'
    const isFenced = kind === 'fenced' || kind === 'closed'
    const { telemetry } = this.#shared.ports
    if (!isFenced) {
      telemetry.log('warn', 'group.append-failed', { partition: this.index, kind, cause: reason })
    }
    this.close(isFenced ? ErrorCode.NOT_COORDINATOR : ErrorCode.COORDINATOR_NOT_AVAILABLE)
    this.#shared.onLost(this.index, isFenced)
  }
}
