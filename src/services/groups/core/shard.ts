// The in-memory groups and offsets of one `__consumer_offsets` partition. Replaying the log
// rebuilds the same state, so records are enough to move it. The shard lists its live records for
// log rewrites and finds expired offsets. partition.ts handles requests, timers and appends.
//
// A stray is a group that belongs to another partition. Strays are not served, but they stay in the
// log until they are relocated.
import { assert, must } from '../../../base/assert.ts'
import { ClassicGroup } from './classic/group.ts'
import type { ClassicLimits, Instant, StoredGroup } from './classic/types.ts'
import type { ModernGroup, ModernType } from './modern/types.ts'
import { GroupOffsets } from './offsets.ts'
import type { GroupPorts } from './options.ts'
import { PendingOffsets } from './pending-offsets.ts'
import { isNewer, MODERN_RECORDS } from './records.ts'
import type { GroupRecord, ModernRecord, OffsetRecord } from './records.ts'

/** A group of any protocol. Each protocol has a folder with its state machine. */
export type Group = ClassicGroup | ModernGroup

/** A group with its offsets. */
export interface GroupEntry {
  readonly groupId: string
  group: Group
  readonly offsets: GroupOffsets
  /** The last logged state of a classic group, or null if the log has no such record. */
  stored: StoredGroup | null
  /** The live records of a modern group by `slotOf`, or null if there are none. */
  modern: Map<string, ModernRecord> | null
}

/** Identifies a record within its modern group. */
export const slotOf = (type: number, name: string | null): string => `${type}:${name ?? ''}`

/** Whether the log has a record of the group itself. */
export const isStored = (entry: GroupEntry): boolean =>
  entry.stored !== null || entry.modern !== null

/**
 * The type of a group's records, or null if it is classic. A conversion writes the classic record
 * first or deletes it last, so that record wins after a crash.
 */
export function modernTypeOf({ stored, modern }: GroupEntry): ModernType | null {
  if (stored !== null || modern === null) return null
  const types = Object.keys(MODERN_RECORDS) as ModernType[]
  return types.find((type) => modern.has(slotOf(MODERN_RECORDS[type][0], null))) ?? null
}

/** Returns the tombstones of a modern group. The one of its metadata record is first. */
export function modernTombstones({ modern }: GroupEntry): ModernRecord[] {
  const firsts = Object.values(MODERN_RECORDS).map(([type]) => type)
  const rank = ({ type }: ModernRecord): number => (firsts.includes(type) ? 0 : 1)
  const tombstones = Array.from(modern?.values() ?? [], (record) => ({ ...record, value: null }))
  return tombstones.sort((a, b) => rank(a) - rank(b))
}

/** Whether a record belongs in another partition or in a snapshot. A modern member's does not. */
export const isPortable = (record: GroupRecord): boolean =>
  record.kind !== 'modern' || record.name === null

/**
 * A record that keeps an empty group alive after its last offset is deleted. As in Kafka, tools
 * that delete offsets can then still find the group. The next `expire` removes it.
 */
export const emptyGroup = (groupId: string): GroupRecord & { readonly kind: 'group' } => ({
  kind: 'group',
  groupId,
  group: {
    groupId,
    protocolType: '',
    generation: 0,
    protocol: null,
    leader: null,
    stateTimestampMs: -1,
    members: [],
  },
})

/** The state of one partition. */
export class Shard {
  /** Each group with a pending offset has an entry. Change them only through the shard. */
  readonly pending: PendingOffsets = new PendingOffsets()
  readonly #limits: ClassicLimits
  readonly #entries = new Map<string, GroupEntry>()
  readonly #strays = new Map<string, GroupEntry>()
  /** Number of offsets and of modern groups' records, including those of strays. */
  #recordCount = 0

  constructor(limits: ClassicLimits) {
    this.#limits = limits
  }

  /** Number of groups, excluding strays. */
  get size(): number {
    return this.#entries.size
  }

  /** Approximate number of records in a fully compacted log. */
  get liveRecords(): number {
    return this.#entries.size + this.#strays.size + this.#recordCount
  }

  get strayCount(): number {
    return this.#strays.size
  }

  /** The groups that belong to another partition. */
  strays(): IterableIterator<GroupEntry> {
    return this.#strays.values()
  }

  /** Marks the groups that fail `belongs` as strays. Call it before `activate`. */
  markStrays(belongs: (groupId: string) => boolean): void {
    for (const entry of this.#entries.values()) {
      if (belongs(entry.groupId)) continue
      this.#entries.delete(entry.groupId)
      this.#strays.set(entry.groupId, entry)
    }
  }

  /** Removes a stray from memory. The caller must write its `tombstones`. */
  removeStray(entry: GroupEntry): void {
    assert(this.#strays.get(entry.groupId) === entry, 'Cannot remove an unknown stray')
    this.#recordCount -= entry.offsets.size + (entry.modern?.size ?? 0)
    this.#strays.delete(entry.groupId)
  }

  /** Applies a relocated record if it is newer than the local one. Call it before `activate`. */
  adopt(record: GroupRecord): boolean {
    const isNew = supersedes(record, this.#entries.get(record.groupId))
    if (isNew) this.apply(record)
    return isNew
  }

  get(groupId: string): GroupEntry | undefined {
    return this.#entries.get(groupId)
  }

  entries(): IterableIterator<GroupEntry> {
    return this.#entries.values()
  }

  /** Returns the group, creating an empty one without a protocol if needed. */
  getOrCreate(groupId: string): GroupEntry {
    let entry = this.#entries.get(groupId)
    if (entry === undefined) {
      const group = new ClassicGroup(groupId, this.#limits)
      entry = { groupId, group, offsets: new GroupOffsets(), stored: null, modern: null }
      this.#entries.set(groupId, entry)
    }
    return entry
  }

  /** Removes a group from memory. The caller must write its `tombstones`. */
  remove(entry: GroupEntry): void {
    assert(this.#entries.get(entry.groupId) === entry, 'Cannot remove an unknown group')
    this.#recordCount -= entry.offsets.size + (entry.modern?.size ?? 0)
    this.#entries.delete(entry.groupId)
    for (const record of this.pending.of(entry.groupId)) this.pending.delete(record)
  }

  /** Whether a group has a committed or a pending offset. */
  hasOffsets({ groupId, offsets }: GroupEntry): boolean {
    return offsets.size > 0 || this.pending.hasGroup(groupId)
  }

  /** Applies a live or replayed record. Members are rebuilt only by `activate`. */
  apply(record: GroupRecord): void {
    if (record.kind !== 'offset') {
      const entry = this.getOrCreate(record.groupId)
      if (record.kind === 'group') entry.stored = record.group
      else this.#setModern(entry, record)
      return this.#removeIfUnused(entry)
    }
    if (record.committed !== null) {
      this.pending.supersede(record)
      return this.#setOffset(this.getOrCreate(record.groupId), record)
    }
    const entry = this.#entries.get(record.groupId)
    if (entry === undefined) return
    this.#deleteOffset(entry, record)
    this.#removeIfUnused(entry)
  }

  /** Holds back a live or replayed commit until the producer's transaction ends. */
  stage(record: OffsetRecord, producerId: number): void {
    this.getOrCreate(record.groupId)
    this.pending.add(record, producerId)
  }

  /** Applies a live or replayed marker. Returns the groups that had offsets in the transaction. */
  complete(producerId: number, commit: boolean): Set<GroupEntry> {
    const entries = new Set<GroupEntry>()
    for (const { record, isSuperseded } of this.pending.end(producerId, commit)) {
      const entry = must(this.#find(record.groupId), 'A pending offset has no group')
      if (commit && !isSuperseded) this.#setOffset(entry, record)
      entries.add(entry)
    }
    for (const entry of entries) this.#removeIfUnused(entry)
    return entries
  }

  /** Restores every classic group from its stored state after replay. Sessions start at `at`. */
  activate(at: Instant): void {
    for (const entry of this.#entries.values()) {
      if (entry.stored === null) continue
      entry.group = ClassicGroup.restore(entry.stored, this.#limits, at)
    }
  }

  /** All live state as records. Groups and offsets may change while it is being iterated. */
  *records(): Generator<GroupRecord, void, undefined> {
    for (const groups of [this.#entries, this.#strays]) {
      for (const entry of groups.values()) {
        for (const record of recordsOf(entry)) {
          // The group was removed during iteration. No record may follow its tombstones.
          if (groups.get(entry.groupId) !== entry) break
          yield record
        }
      }
    }
  }

  /** Like `records`, but waits with each pending offset's key. Yields null while it waits. */
  *settledRecords(): Generator<GroupRecord | null, void, undefined> {
    const waiting = new Set(this.pending.all())
    for (const record of this.records()) {
      if (record.kind === 'offset' && this.pending.has(record)) waiting.add(record)
      else yield record
    }
    while (waiting.size > 0) {
      const before = waiting.size
      for (const key of waiting) {
        if (this.pending.has(key)) continue
        waiting.delete(key)
        const committed = this.#find(key.groupId)?.offsets.get(key.topic, key.partition)
        if (committed !== undefined) yield { ...key, committed }
      }
      if (waiting.size === before) yield null
    }
  }

  /** Returns a tombstone for each of the group's keys in the log. */
  tombstones(entry: GroupEntry): GroupRecord[] {
    const { groupId } = entry
    const records: GroupRecord[] = []
    for (const [topic, partitions] of entry.offsets.topics()) {
      for (const partition of partitions.keys()) {
        records.push({ kind: 'offset', groupId, topic, partition, committed: null })
      }
    }
    for (const record of this.pending.of(groupId)) {
      const isCommitted = entry.offsets.get(record.topic, record.partition) !== undefined
      if (!isCommitted) records.push({ ...record, committed: null })
    }
    if (entry.stored !== null) records.push({ kind: 'group', groupId, group: null })
    return records.concat(modernTombstones(entry))
  }

  /**
   * Removes the offsets that have expired at wall time `nowMs`, and the groups left without offsets
   * or members. A pending offset keeps its partition and its group. Returns the tombstones [O8].
   */
  expire(nowMs: number, retentionMs: number): GroupRecord[] {
    const records: GroupRecord[] = []
    for (const entry of this.#entries.values()) {
      const { groupId, group, offsets } = entry
      for (const { topic, partition } of offsets.expired(group, nowMs, retentionMs)) {
        const record = { kind: 'offset', groupId, topic, partition, committed: null } as const
        if (!this.pending.has(record)) records.push(this.#deleteOffset(entry, record))
      }
      if (this.hasOffsets(entry) || !group.isVacant) continue
      for (const tombstone of this.tombstones(entry)) records.push(tombstone)
      this.remove(entry)
    }
    return records
  }

  /** Removes the offsets of deleted topics, which are all `among`. Returns the records to write. */
  deleteTopicOffsets(
    isDeleted: GroupPorts['isDeleted'],
    among?: ReadonlySet<string>,
  ): GroupRecord[] {
    const records: GroupRecord[] = []
    for (const entry of this.#entries.values()) {
      const { groupId, offsets } = entry
      const before = records.length
      for (const [topic, partitions] of offsets.topics()) {
        if (among?.has(topic) === false) continue
        for (const [partition, { topicId }] of partitions) {
          if (!isDeleted(topic, topicId)) continue
          const record = { kind: 'offset', groupId, topic, partition, committed: null } as const
          records.push(this.#deleteOffset(entry, record))
        }
      }
      for (const record of this.pending.of(groupId)) {
        if (!isDeleted(record.topic, record.committed?.topicId ?? null)) continue
        records.push(this.#deleteOffset(entry, { ...record, committed: null }))
      }
      if (records.length === before || offsets.size > 0 || isStored(entry)) continue
      const empty = emptyGroup(groupId)
      entry.stored = empty.group
      records.push(empty)
    }
    return records
  }

  #find(groupId: string): GroupEntry | undefined {
    return this.#entries.get(groupId) ?? this.#strays.get(groupId)
  }

  #setModern(entry: GroupEntry, record: ModernRecord): void {
    const records = entry.modern ?? new Map<string, ModernRecord>()
    const before = records.size
    if (record.value === null) records.delete(slotOf(record.type, record.name))
    else records.set(slotOf(record.type, record.name), record)
    this.#recordCount += records.size - before
    entry.modern = records.size === 0 ? null : records
  }

  #setOffset({ offsets }: GroupEntry, { topic, partition, committed }: OffsetRecord): void {
    assert(committed !== null, 'A tombstone sets no offset')
    const before = offsets.size
    offsets.set(topic, partition, committed)
    this.#recordCount += offsets.size - before
  }

  /** Applies and returns a tombstone. As in Kafka, it deletes the pending offsets too. */
  #deleteOffset({ offsets }: GroupEntry, tombstone: OffsetRecord): OffsetRecord {
    if (offsets.delete(tombstone.topic, tombstone.partition)) this.#recordCount--
    this.pending.delete(tombstone)
    return tombstone
  }

  #removeIfUnused(entry: GroupEntry): void {
    const isUnused = !isStored(entry) && !this.hasOffsets(entry) && entry.group.isVacant
    if (isUnused && this.#entries.get(entry.groupId) === entry) this.remove(entry)
  }
}

/** Whether a relocated record replaces the local state. A local group keeps its type. */
function supersedes(record: GroupRecord, local: GroupEntry | undefined): boolean {
  if (local === undefined) return isPortable(record)
  if (record.kind === 'modern') {
    const type = modernTypeOf(local)
    const isOwn = type === null ? local.stored === null : MODERN_RECORDS[type].includes(record.type)
    return isOwn && isPortable(record) && !local.modern?.has(slotOf(record.type, null))
  }
  if (record.kind === 'group') {
    return local.modern === null && isNewer(record, { ...record, group: local.stored })
  }
  const committed = local.offsets.get(record.topic, record.partition) ?? null
  return isNewer(record, { ...record, committed })
}

/** Yields a group's live records. */
export function* recordsOf(entry: GroupEntry): Generator<GroupRecord, void, undefined> {
  yield* ownRecordsOf(entry)
  yield* offsetRecordsOf(entry)
}

/** Yields the records of the group itself. */
export function* ownRecordsOf({ groupId, stored, modern }: GroupEntry): Generator<GroupRecord> {
  if (stored !== null) yield { kind: 'group', groupId, group: stored }
  yield* modern?.values() ?? []
}

/** Yields the records of its offsets. */
export function* offsetRecordsOf({ groupId, offsets }: GroupEntry): Generator<GroupRecord> {
  for (const [topic, partitions] of offsets.topics()) {
    for (const [partition, committed] of partitions) {
      yield { kind: 'offset', groupId, topic, partition, committed }
    }
  }
}
