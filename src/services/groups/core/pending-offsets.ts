// The offsets that open transactions have committed in one `__consumer_offsets` partition. They are
// invisible until their transaction commits, and vanish if it aborts [T15].
//
// Of two commits for the same key, the one whose record is later in the log wins, whichever marker
// comes first. The log compactor keeps that one too, so a replay gives the same offset [O9].
import { assert } from '../../../base/assert.ts'
import type { OffsetRecord } from './records.ts'

/** A commit that waits for its marker. */
export interface PendingOffset {
  readonly record: OffsetRecord
  readonly producerId: number
  /** Whether a later commit has taken effect. */
  isSuperseded: boolean
}

type OffsetKey = Pick<OffsetRecord, 'groupId' | 'topic' | 'partition'>

const nameOf = ({ topic, partition }: OffsetKey): string => `${partition}:${topic}`

/** The pending offsets of all groups of a partition. */
export class PendingOffsets {
  /** By group and partition, in log order. No map or list in here is empty. */
  readonly #groups = new Map<string, Map<string, PendingOffset[]>>()
  readonly #producers = new Map<number, Set<PendingOffset>>()
  #size = 0

  get size(): number {
    return this.#size
  }

  has(key: OffsetKey): boolean {
    return this.#at(key) !== undefined
  }

  hasGroup(groupId: string): boolean {
    return this.#groups.has(groupId)
  }

  /** One record for each partition in which the group has a pending offset. */
  *of(groupId: string): Generator<OffsetRecord, void, undefined> {
    for (const [first] of this.#groups.get(groupId)?.values() ?? []) if (first) yield first.record
  }

  /** Like `of`, for all groups. */
  *all(): Generator<OffsetRecord, void, undefined> {
    for (const groupId of this.#groups.keys()) yield* this.of(groupId)
  }

  /** Adds a commit. It replaces the producer's earlier one for the same key. */
  add(record: OffsetRecord, producerId: number): void {
    assert(record.committed !== null, 'A tombstone is never pending')
    const earlier = this.#at(record)?.find((other) => other.producerId === producerId)
    if (earlier !== undefined) this.#remove(earlier)
    const pending = { record, producerId, isSuperseded: false }
    const group = this.#groups.get(record.groupId) ?? new Map<string, PendingOffset[]>()
    this.#groups.set(record.groupId, group)
    group.set(nameOf(record), [...(this.#at(record) ?? []), pending])
    this.#producers.set(producerId, (this.#producers.get(producerId) ?? new Set()).add(pending))
    this.#size++
  }

  /** Notes a plain commit. The key stays unstable until its transactions end, as in Kafka. */
  supersede(key: OffsetKey): void {
    for (const pending of this.#at(key) ?? []) pending.isSuperseded = true
  }

  /** Drops the offsets of all producers for a key. */
  delete(key: OffsetKey): void {
    for (const pending of this.#at(key) ?? []) this.#remove(pending)
  }

  /** Removes and returns the offsets of a transaction. */
  end(producerId: number, commit: boolean): PendingOffset[] {
    const ended = [...(this.#producers.get(producerId) ?? [])]
    for (const pending of ended) {
      for (const earlier of this.#at(pending.record) ?? []) {
        if (!commit || earlier === pending) break
        earlier.isSuperseded = true
      }
      this.#remove(pending)
    }
    return ended
  }

  #at(key: OffsetKey): readonly PendingOffset[] | undefined {
    return this.#groups.get(key.groupId)?.get(nameOf(key))
  }

  #remove(pending: PendingOffset): void {
    const { record, producerId } = pending
    const group = this.#groups.get(record.groupId)
    const own = this.#producers.get(producerId)
    assert(group !== undefined, 'A pending offset is listed by its group')
    assert(own?.delete(pending) === true, 'A pending offset is listed by its producer')
    const others = this.#at(record)?.filter((other) => other !== pending) ?? []
    if (others.length > 0) group.set(nameOf(record), others)
    else group.delete(nameOf(record))
    if (group.size === 0) this.#groups.delete(record.groupId)
    if (own.size === 0) this.#producers.delete(producerId)
    this.#size--
  }
}
