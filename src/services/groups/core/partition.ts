// The state machine that the coordinator runtime keeps for one `__consumer_offsets` partition.
// Requests change memory immediately. A response that depends on a change waits until the change is
// durable. Each group has one timer, set to its earliest deadline.
import { assert, must } from '../../../base/assert.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { fits, type KeyValue, type Marker, type Producer } from '../../../coordinator/batches.ts'
import type { StateMachine } from '../../../coordinator/options.ts'
import type { Writer } from '../../../coordinator/writer.ts'
import type { Cancel } from '../../../ports/clock.ts'
import { ClassicGroup } from './classic/group.ts'
import { CONSUMER_PROTOCOL_TYPE } from './classic/subscription.ts'
import { noBytes } from './classic/types.ts'
import type {
  GroupEffect,
  Instant,
  JoinEvent,
  JoinReply,
  MemberIdentity,
  StoredGroup,
  SyncEvent,
  SyncReply,
} from './classic/types.ts'
import type { GroupCounters } from './metrics.ts'
import { createHost, isChange } from './modern/host.ts'
import type { GroupTypes } from './modern/host.ts'
import type { ClassicService, ModernGroup, ModernType, Refusal } from './modern/types.ts'
import type { GroupLimits, GroupPorts } from './options.ts'
import { decodeRecord, encodeRecord, MODERN_RECORDS } from './records.ts'
import type { GroupRecord, ModernRecord, OffsetRecord } from './records.ts'
import { isPortable, isStored, modernTombstones, modernTypeOf } from './shard.ts'
import { offsetRecordsOf, ownRecordsOf, emptyGroup, Shard } from './shard.ts'
import type { GroupEntry } from './shard.ts'

/** The client-supplied fields of a JoinGroup. */
export type JoinRequest = Omit<JoinEvent, 'at' | 'ticket' | 'freshMemberId'>
/** The client-supplied fields of a SyncGroup. */
export type SyncRequest = Omit<SyncEvent, 'at' | 'ticket'>

const TOO_LARGE: Refusal = {
  errorCode: ErrorCode.UNKNOWN_SERVER_ERROR,
  errorMessage: 'A name is too long, or a record exceeds max.message.bytes of __consumer_offsets.',
}

/** The time for which a confirmation of the leadership counts. It is far below a session. */
const CONFIRMED_MS = 2000

interface Timer {
  readonly dueMs: number
  readonly cancel: Cancel
}

/** Dependencies shared by all partitions of a broker. */
export interface PartitionDeps {
  readonly ports: GroupPorts
  readonly limits: GroupLimits
  readonly counters: GroupCounters
  readonly types: GroupTypes
  /** Whether this broker may take one more group. */
  readonly hasRoomForGroup: () => boolean
  /** Returns the partition that a group belongs to. */
  readonly partitionFor: (groupId: string) => number
}

/** The groups of one partition. */
export class GroupPartition implements StateMachine {
  readonly index: number
  readonly shard: Shard
  readonly writer: Writer
  /** The groups that move here once their transactions in another partition have ended. */
  readonly awaited: Set<string> = new Set()
  readonly #shared: PartitionDeps
  readonly #joins = new Map<number, (reply: JoinReply) => void>()
  readonly #syncs = new Map<number, (reply: SyncReply) => void>()
  readonly #timers = new Map<string, Timer>()
  /** The records of the modern group that is being changed. */
  readonly #staged: (ModernRecord | null)[] = []
  #lastTicket = 0
  #confirmedMs = -Infinity

  constructor(writer: Writer, index: number, shared: PartitionDeps) {
    this.writer = writer
    this.index = index
    this.shard = new Shard(shared.limits)
    this.#shared = shared
  }

  replay({ key, value }: KeyValue): void {
    const record = decodeRecord(key, value)
    if (record !== null) this.shard.apply(record)
  }

  replayPending({ key, value }: KeyValue, producerId: number): void {
    const record = decodeRecord(key, value)
    if (record?.kind === 'offset' && value !== null) this.shard.stage(record, producerId)
  }

  replayMarker(producerId: number, commit: boolean): void {
    this.shard.complete(producerId, commit)
  }

  *records(): Generator<KeyValue, void, undefined> {
    for (const record of this.shard.records()) yield encodeRecord(record)
  }

  /** The records that belong in a snapshot. Commits wait for it, so it reuses encoded offsets. */
  portableRecords(): KeyValue[] {
    const records: KeyValue[] = []
    for (const entry of [...this.shard.entries(), ...this.shard.strays()]) {
      for (const record of ownRecordsOf(entry)) {
        if (isPortable(record)) records.push(encodeRecord(record))
      }
      entry.offsets.encoded ??= Array.from(offsetRecordsOf(entry), encodeRecord)
      for (const record of entry.offsets.encoded) records.push(record)
    }
    return records
  }

  *settledRecords(): Generator<KeyValue | null, void, undefined> {
    for (const record of this.shard.settledRecords()) yield record && encodeRecord(record)
  }

  get liveRecords(): number {
    return this.shard.liveRecords
  }

  prepare(): Promise<unknown> | null {
    const types = new Set<ModernType | null>()
    for (const entry of this.shard.entries()) types.add(modernTypeOf(entry))
    const needed = [...types].filter((type) => type !== null)
    if (needed.length === 0) return null
    return Promise.all(needed.map((type) => this.#shared.types.load(type)))
  }

  loaded(ms: number): void {
    const { index: partition, shard } = this
    shard.markStrays((groupId) => this.#shared.partitionFor(groupId) === partition)
    // Most partitions of a new cluster are empty. Keep their fifty lines out of the info log.
    const level = shard.size === 0 ? 'debug' : 'info'
    this.#shared.ports.telemetry.log(level, 'group.loaded', { partition, groups: shard.size, ms })
  }

  /** Resumes every group from its stored state, with a new session for each member. */
  open(): void {
    const { ports } = this.#shared
    this.shard.activate(this.now())
    for (const entry of this.shard.entries()) {
      if (entry.modern !== null) this.#restoreModern(entry)
      this.#arm(entry)
    }
    // The previous coordinator may have stopped before it wrote the tombstones.
    this.deleteTopicOffsets(ports.isDeleted)
    const groups = this.shard.strayCount
    if (groups > 0)
      ports.telemetry.log('warn', 'group.misplaced', { partition: this.index, groups })
  }

  now(): Instant {
    const { clock } = this.#shared.ports
    return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() }
  }

  /** Returns the group, creating it if needed. Returns null if the group limit is reached. */
  getOrCreate(groupId: string): GroupEntry | null {
    const entry = this.shard.get(groupId)
    if (entry !== undefined) return entry
    return this.#shared.hasRoomForGroup() ? this.shard.getOrCreate(groupId) : null
  }

  /** Builds a modern group from the entry's records. It replaces the entry's group in `change`. */
  build(entry: GroupEntry, type: ModernType): ModernGroup {
    const host = createHost(entry, this.#shared.ports.modern, this.#staged)
    return this.#shared.types.get(type).restore(host, this.now())
  }

  /** Builds the modern group that replaces a classic one. Returns null if the type cannot. */
  convert(entry: GroupEntry, type: ModernType): ModernGroup | Refusal | null {
    const { group } = entry
    if (group.type !== 'classic') return null
    if (group.state === 'Empty') return type === 'share' ? null : this.build(entry, type)
    const host = createHost(entry, this.#shared.ports.modern, this.#staged)
    return this.#shared.types.get(type).convert?.(group, host, this.now()) ?? null
  }

  /** Runs a classic request in a modern group. Returns null if the group serves none. */
  serveClassic<R>(
    entry: GroupEntry | undefined,
    run: (service: ClassicService, at: Instant) => R,
    failed: (code: number) => R,
  ): R | null {
    if (entry === undefined || entry.group.type === 'classic') return null
    const { classic } = entry.group
    if (classic === undefined) return null
    if (this.writer.isFull) return failed(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    const result = this.change(entry, entry.group, (at) => [run(classic, at)] as const)
    return 'errorCode' in result ? failed(result.errorCode) : result[0]
  }

  /** Resolves with `reply` once all changes so far are durable. */
  async whenDurable<R>(reply: R, failed: (code: number) => R): Promise<R> {
    const code = await this.writer.durable()
    return code === ErrorCode.NONE ? reply : failed(code)
  }

  /**
   * Like `Writer.durable`, but fails soon after another broker has taken over. A heartbeat writes
   * nothing, so members would otherwise keep partitions that the successor has given away.
   */
  async settled(): Promise<number> {
    const startMs = this.#shared.ports.clock.monotonicMs()
    if (startMs < this.#confirmedMs + CONFIRMED_MS) return this.writer.durable()
    const code = await this.writer.confirmed()
    if (code === ErrorCode.NONE) this.#confirmedMs = startMs
    return code
  }

  newMemberId({ instanceId, clientId }: JoinRequest): string {
    return `${instanceId ?? clientId}-${this.#shared.ports.crypto.uuid()}`
  }

  /** Runs a change of a modern group, and writes its records. */
  change<R>(entry: GroupEntry, group: ModernGroup, run: (at: Instant) => R): R | Refusal {
    const at = this.now()
    const result = run(at)
    const records = this.#staged.splice(0)
    const old = entry.group
    if (!records.every((record) => this.#fits(record))) {
      this.#shared.counters.refusedStores.value++
      if (old === group) {
        entry.group = this.build(entry, group.type)
        entry.group.deadlines.inherit(group.deadlines)
      }
      this.refresh(entry)
      return TOO_LARGE
    }
    for (const record of records) if (isChange(entry, record)) this.#apply([record])
    if (old.type === 'classic' && entry.modern !== null) {
      entry.group = group
      if (entry.stored !== null)
        this.#apply([{ kind: 'group', groupId: entry.groupId, group: null }])
      this.#sendReplies(old.end(ErrorCode.REBALANCE_IN_PROGRESS, at))
    }
    const downgraded = group.classic?.takeDowngrade(at)
    if (downgraded) this.#downgrade(entry, downgraded, at)
    this.refresh(entry)
    return result
  }

  /** Replaces an empty modern group with an empty classic one. Its offsets keep their retention. */
  makeClassic(entry: GroupEntry): void {
    const { groupId, group } = entry
    const stored = {
      ...must(emptyGroup(groupId).group, 'An empty group is no tombstone'),
      protocolType: CONSUMER_PROTOCOL_TYPE,
      stateTimestampMs: group.stateTimestampMs,
    }
    entry.group = ClassicGroup.restore(stored, this.#shared.limits, this.now())
    this.#apply([{ kind: 'group', groupId, group: stored }, ...modernTombstones(entry)])
    this.refresh(entry)
  }

  join(entry: GroupEntry, request: JoinRequest, done: (reply: JoinReply) => void): void {
    const ticket = ++this.#lastTicket
    this.#joins.set(ticket, done)
    const freshMemberId = this.newMemberId(request)
    const group = classicOf(entry)
    this.#runEffects(entry, group.join({ ...request, at: this.now(), ticket, freshMemberId }))
  }

  sync(entry: GroupEntry, request: SyncRequest, done: (reply: SyncReply) => void): void {
    const ticket = ++this.#lastTicket
    this.#syncs.set(ticket, done)
    this.#runEffects(entry, classicOf(entry).sync({ ...request, at: this.now(), ticket }))
  }

  leave(entry: GroupEntry, leaving: readonly MemberIdentity[]): readonly number[] {
    const { codes, effects } = classicOf(entry).leave(leaving, this.now())
    this.#runEffects(entry, effects)
    return codes
  }

  /** Queues records for writing. The caller has already applied them to the shard. */
  write(records: readonly GroupRecord[]): void {
    this.writer.append(records.map(encodeRecord))
  }

  /** Applies and writes commits, which take effect with the producer's transaction if any. */
  commit(records: readonly OffsetRecord[], producer: Producer | null): void {
    if (producer === null || records.length === 0) return this.#apply(records)
    for (const record of records) this.shard.stage(record, producer.producerId)
    this.writer.appendPending(records.map(encodeRecord), producer)
  }

  /** Applies and writes a marker. Returns the groups that had offsets in the transaction. */
  complete(marker: Marker): Set<GroupEntry> {
    const entries = this.shard.complete(marker.producerId, marker.commit)
    this.writer.appendMarker(marker)
    for (const entry of entries) this.refresh(entry)
    return entries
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

  /** Deletes all offsets of deleted topics. */
  deleteTopicOffsets(isDeleted: GroupPorts['isDeleted'], among?: ReadonlySet<string>): void {
    const records = this.shard.deleteTopicOffsets(isDeleted, among)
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
    this.#end(entry, ErrorCode.GROUP_ID_NOT_FOUND)
    this.write(records)
  }

  close(code: number): void {
    for (const { cancel } of this.#timers.values()) cancel()
    this.#timers.clear()
    for (const entry of this.shard.entries()) this.#end(entry, code)
    assert(this.#joins.size === 0, 'Partition closed with pending JoinGroup requests')
    assert(this.#syncs.size === 0, 'Partition closed with pending SyncGroup requests')
  }

  #end({ group }: GroupEntry, code: number): void {
    if (group.type === 'classic') this.#sendReplies(group.end(code, this.now()))
  }

  #fits<R extends GroupRecord>(record: R | null): record is R {
    const { ports } = this.#shared
    return record !== null && fits(encodeRecord(record), ports.log.batchBytesMax(), ports)
  }

  #apply(records: readonly GroupRecord[]): void {
    for (const record of records) this.shard.apply(record)
    this.write(records)
  }

  /**
   * Replaces a consumer group with a classic one, which must rebalance to get a leader. An extra
   * member is stored and leaves at once. After a crash, its timeout starts the rebalance.
   */
  #downgrade(entry: GroupEntry, { members, ...rest }: StoredGroup, at: Instant): void {
    const { ports, limits } = this.#shared
    const first = must(members[0], 'A downgraded group has a member')
    const extra = { ...first, memberId: ports.crypto.uuid(), instanceId: null, assignment: noBytes }
    const stored = { ...rest, members: [...members, extra] }
    const record = { kind: 'group', groupId: entry.groupId, group: stored } as const
    if (!this.#fits(record)) return
    entry.group = ClassicGroup.restore(stored, limits, at)
    this.#apply([record, ...modernTombstones(entry)])
    this.leave(entry, [extra])
  }

  /** Builds a replayed group, and deletes the records that an interrupted change left behind. */
  #restoreModern(entry: GroupEntry): void {
    const type = modernTypeOf(entry)
    const own: readonly number[] = type === null ? [] : MODERN_RECORDS[type]
    this.#apply(modernTombstones(entry).filter((record) => !own.includes(record.type)))
    if (type !== null) entry.group = this.build(entry, type)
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
    const hasNoRecords = !isStored(entry) && !this.shard.hasOffsets(entry)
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
    const group = classicOf(entry)
    const { log } = this.#shared.ports
    if (!fits(record, log.batchBytesMax(), this.#shared.ports)) {
      const code = ErrorCode.UNKNOWN_SERVER_ERROR
      this.#shared.counters.refusedStores.value++
      // Defer the failure, because the group's current effects are still being processed.
      this.#shared.ports.clock.turn(() => {
        if (this.writer.isClosed) return
        this.#runEffects(entry, group.onStoreRejected(token, code, this.now()))
      })
      return
    }
    entry.stored = effect.group
    this.#shared.counters.stores.value++
    this.writer.append([record])
    this.writer.whenDurable((code) => {
      if (code === ErrorCode.NONE) this.#runEffects(entry, group.onStored(token, this.now()))
    })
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
    assert(!this.writer.isClosed, 'A timer fires in a partition that is closed')
    this.#timers.delete(entry.groupId)
    assert(this.shard.get(entry.groupId) === entry, 'A timer outlives its group')
    const at = this.now()
    const lateMs = at.monotonicMs - dueMs
    const { lateTimerMs } = this.#shared.limits
    if (lateMs > lateTimerMs) {
      this.#shared.counters.lateTimers.value++
      entry.group.extendDeadlines(lateMs + lateTimerMs, at)
    }
    const { group } = entry
    if (group.type === 'classic') this.#runEffects(entry, group.expire(at))
    else this.change(entry, group, () => group.expire(at))
  }
}

const classicOf = ({ group }: GroupEntry): ClassicGroup =>
  must(group.type === 'classic' ? group : null, 'The group is not classic')
