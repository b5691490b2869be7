// The in-memory groups and offsets of one `__consumer_offsets` partition. Replaying the log
// rebuilds the same state, so records are enough to move it. The shard lists its live records for
// log rewrites and finds expired offsets. partition.ts handles requests, timers and appends.
//
// A stray is a group that belongs to another partition. Strays are not served, but they stay in the
// log until they are relocated.
import { assert } from '../base/assert.ts'
import { ClassicGroup } from './classic/group.ts'
import type { ClassicLimits, Instant, StoredGroup } from './classic/types.ts'
import { GroupOffsets } from './offsets.ts'
import type { GroupPorts } from './options.ts'
import { isNewer } from './records.ts'
import type { GroupRecord } from './records.ts'

/** A group of any protocol. Each protocol has a folder with its state machine. */
export type Group = ClassicGroup

/** A group with its offsets. */
export interface GroupEntry {
  readonly groupId: string
  group: Group
  readonly offsets: GroupOffsets
  /** The group's last logged state, or null if the log has no group record. */
  stored: StoredGroup | null
}

/**
 * A record that keeps an empty group alive after its last offset is deleted. As in Kafka, tools
 * that delete offsets can then still find the group. The next `expire` removes it.
 */
export const placeholderGroup = (groupId: string): GroupRecord & { readonly kind: 'group' } => ({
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
  readonly #limits: ClassicLimits
  readonly #entries = new Map<string, GroupEntry>()
  readonly #strays = new Map<string, GroupEntry>()
  /** Number of offsets, including those of strays. */
  #offsetCount = 0

  constructor(limits: ClassicLimits) {
    this.#limits = limits
  }

  /** Number of groups, excluding strays. */
  get size(): number {
    return this.#entries.size
  }

  /** Approximate number of records in a fully compacted log. */
  get liveRecords(): number {
    return this.#entries.size + this.#strays.size + this.#offsetCount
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
    this.#offsetCount -= entry.offsets.size
    this.#strays.delete(entry.groupId)
  }

  /** Applies a relocated record if it is newer than the local one. Call it before `activate`. */
  adopt(record: GroupRecord): boolean {
    const existing = this.#entries.get(record.groupId)
    const isNew =
      record.kind === 'group'
        ? isNewer(record, { ...record, group: existing?.stored ?? null })
        : isNewer(record, {
            ...record,
            committed: existing?.offsets.get(record.topic, record.partition) ?? null,
          })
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
      entry = { groupId, group, offsets: new GroupOffsets(), stored: null }
      this.#entries.set(groupId, entry)
    }
    return entry
  }

  /** Removes a group from memory. The caller must write its `tombstones`. */
  remove(entry: GroupEntry): void {
    assert(this.#entries.get(entry.groupId) === entry, 'Cannot remove an unknown group')
    this.#offsetCount -= entry.offsets.size
    this.#entries.delete(entry.groupId)
  }

  /** Applies a live or replayed record. Members are rebuilt only by `activate`. */
  apply(record: GroupRecord): void {
    if (record.kind === 'group') {
      const entry = this.getOrCreate(record.groupId)
      entry.stored = record.group
      if (record.group === null && entry.offsets.size === 0) this.remove(entry)
      return
    }
    const { groupId, topic, partition, committed } = record
    if (committed === null) {
      const entry = this.#entries.get(groupId)
      if (entry?.offsets.delete(topic, partition) !== true) return
      this.#offsetCount--
      if (entry.offsets.size === 0 && entry.stored === null && entry.group.isVacant) {
        this.remove(entry)
      }
      return
    }
    const entry = this.getOrCreate(groupId)
    const before = entry.offsets.size
    entry.offsets.set(topic, partition, committed)
    this.#offsetCount += entry.offsets.size - before
  }

  /** Restores every group from its stored state after replay. Sessions start at `at`. */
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

  /** Returns a tombstone for each of the group's keys in the log. */
  tombstones(entry: GroupEntry): GroupRecord[] {
    const { groupId } = entry
    const records: GroupRecord[] = []
    for (const [topic, partitions] of entry.offsets.topics()) {
      for (const partition of partitions.keys()) {
        records.push({ kind: 'offset', groupId, topic, partition, committed: null })
      }
    }
    if (entry.stored !== null) records.push({ kind: 'group', groupId, group: null })
    return records
  }

  /**
   * Removes the offsets that have expired at wall time `nowMs`, and the groups left without offsets
   * or members. Returns the tombstones to write [O8].
   */
  expire(nowMs: number, retentionMs: number): GroupRecord[] {
    const records: GroupRecord[] = []
    for (const entry of this.#entries.values()) {
      const { groupId, group, offsets } = entry
      for (const { topic, partition } of offsets.expired(group, nowMs, retentionMs)) {
        records.push({ kind: 'offset', groupId, topic, partition, committed: null })
        offsets.delete(topic, partition)
        this.#offsetCount--
      }
      if (offsets.size > 0 || !group.isVacant) continue
      for (const tombstone of this.tombstones(entry)) records.push(tombstone)
      this.remove(entry)
    }
    return records
  }

  /** Removes the offsets of deleted topics. Returns the records to write. */
  deleteTopicOffsets(isDeleted: GroupPorts['isDeleted']): GroupRecord[] {
    const records: GroupRecord[] = []
    for (const entry of this.#entries.values()) {
      const { groupId, offsets } = entry
      const before = offsets.size
      for (const [topic, partitions] of offsets.topics()) {
        for (const [partition, { topicId }] of partitions) {
          if (!isDeleted(topic, topicId)) continue
          records.push({ kind: 'offset', groupId, topic, partition, committed: null })
          offsets.delete(topic, partition)
          this.#offsetCount--
        }
      }
      if (before === 0 || offsets.size > 0 || entry.stored !== null) continue
      const placeholder = placeholderGroup(groupId)
      entry.stored = placeholder.group
      records.push(placeholder)
    }
    return records
  }
}

/** Yields a group's live records. */
export function* recordsOf(entry: GroupEntry): Generator<GroupRecord, void, undefined> {
  const { groupId, stored, offsets } = entry
  if (stored !== null) yield { kind: 'group', groupId, group: stored }
  for (const [topic, partitions] of offsets.topics()) {
    for (const [partition, committed] of partitions) {
      yield { kind: 'offset', groupId, topic, partition, committed }
    }
  }
}
