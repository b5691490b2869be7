// Parses Produce requests in place, with one reusable cursor per connection. Topic names and
// records are exposed as byte ranges, so names can be matched without decoding them. `reset`
// validates the whole body first. A malformed request is thus rejected before any append, and
// iteration cannot fail. The cursor accepts exactly the same input as the generic codec.
import { assert } from '../../base/assert.ts'
import { FormatError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { MiB } from '../../base/units.ts'
import { STRING_BYTES_MAX } from '../read-plan.ts'

const FIRST_FLEXIBLE = 9
const FIRST_TOPIC_ID = 13

/** A slice ends after this many partitions or bytes. */
const SLICE_PARTITIONS = 200
const SLICE_BYTES = 2 * MiB

/** The border between two slices, after a partition. Positions count from the first topic. */
export interface Cut {
  readonly at: number
  readonly topicAt: number
  readonly topicsLeft: number
  readonly partitionsLeft: number
}

/** Iterates over the topics and partitions of a Produce request, versions 3 to 13. */
export class ProduceRequestCursor {
  version = 0
  acks = 0
  timeoutMs = 0
  /** The range of the transactional id in `bytes`. Both values are -1 for null. */
  transactionalIdAt = -1
  transactionalIdEnd = -1
  /** Topics in the request. */
  topicCount = 0
  /** Partitions in all topics. */
  partitionCount = 0
  /** Bytes of records in all partitions. */
  recordsBytes = 0
  /** The range of the current topic's name, or of its 16-byte id from version 13. */
  topicAt = 0
  topicEnd = 0
  /** Partitions in the current topic. */
  topicPartitionCount = 0
  /** The current partition. */
  partition = 0
  /** The range of the current partition's records. Both values are -1 for null. */
  recordsAt = -1
  recordsEnd = -1
  /** Divides a large request into slices. Null if it has only one. */
  cuts: Cut[] | null = null

  #bytes: Uint8Array = new Uint8Array(0)
  #at = 0
  #end = 0
  #topicsAt = 0
  /** Where the current topic begins. */
  #entryAt = 0
  #flexible = false
  #inTopic = false
  #topicsLeft = 0
  #partitionsLeft = 0
  #from: Cut | undefined
  #stop = 0

  /** The buffer that all ranges refer to. It is borrowed until the next `reset`. */
  get bytes(): Uint8Array {
    return this.#bytes
  }

  /**
   * Validates the request body at `bytes[at, end)` and positions the cursor before the first topic.
   * Returns the body's end position, which may be less than `end`. Throws FormatError.
   */
  reset(bytes: Uint8Array, at: number, end: number, version: number): number {
    this.reopen(bytes, at, end, version)
    this.select(undefined, undefined)
    const bodyEnd = this.#check()
    this.rewind()
    return bodyEnd
  }

  /** Returns to a body that `reset` has validated. It may have moved. `select` must follow. */
  reopen(bytes: Uint8Array, at: number, end: number, version: number): void {
    assert(version >= 3, 'Produce version is below the supported range')
    assert(version <= 13, 'Produce version is above the supported range')
    this.#bytes = bytes
    this.#at = at
    this.#end = end
    this.#flexible = version >= FIRST_FLEXIBLE
    this.version = version
    const length = this.#flexible ? this.#uvarint() - 1 : this.#int16()
    if (length > STRING_BYTES_MAX) throw new FormatError('A string is longer than 32767 bytes')
    this.transactionalIdAt = length < 0 ? -1 : this.#take(length)
    this.transactionalIdEnd = length < 0 ? -1 : this.#at
    this.acks = this.#int16()
    this.timeoutMs = this.#int32()
    this.topicCount = this.#count(version >= FIRST_TOPIC_ID ? 18 : this.#flexible ? 3 : 6)
    this.#topicsAt = this.#at
  }

  /** Limits the iteration to a slice. Its first topic continues the last one before `from`. */
  select(from: Cut | undefined, to: Cut | undefined): void {
    this.#from = from
    this.#stop = to === undefined ? -1 : this.#topicsAt + to.at
    this.rewind()
  }

  /** Positions the cursor before the first topic again. */
  rewind(): void {
    const from = this.#from
    this.#at = this.#topicsAt + (from?.topicAt ?? 0)
    this.#inTopic = false
    this.#topicsLeft = from === undefined ? this.topicCount : from.topicsLeft + 1
    this.#partitionsLeft = 0
  }

  #check(): number {
    this.partitionCount = 0
    this.recordsBytes = 0
    this.cuts = null
    let sliceAt = this.#at
    let count = 0
    while (this.nextTopic()) {
      this.partitionCount += this.topicPartitionCount
      while (this.nextPartition()) {
        this.recordsBytes += this.recordsEnd - this.recordsAt
        if (++count < SLICE_PARTITIONS && this.#at - sliceAt < SLICE_BYTES) continue
        if (this.#topicsLeft + this.#partitionsLeft > 0) (this.cuts ??= []).push(this.#cut())
        sliceAt = this.#at
        count = 0
      }
    }
    if (this.#flexible) this.#skipTags()
    assert(!this.#inTopic, 'A Produce request ends inside a topic')
    return this.#at
  }

  #cut(): Cut {
    return {
      at: this.#at - this.#topicsAt,
      topicAt: this.#entryAt - this.#topicsAt,
      topicsLeft: this.#topicsLeft,
      partitionsLeft: this.#partitionsLeft,
    }
  }

  /** Decodes the transactional id. Each call allocates a new string. */
  transactionalId(): string | null {
    if (this.transactionalIdAt < 0) return null
    const reader = new Reader(this.#bytes, this.transactionalIdAt, this.transactionalIdEnd)
    return reader.text(reader.left)
  }

  /** Advances to the next topic, skipping any unread partitions. Returns false at the end. */
  nextTopic(): boolean {
    if (this.#inTopic) {
      while (this.nextPartition());
      if (this.#at === this.#stop) return false
      if (this.#flexible) this.#skipTags()
      this.#inTopic = false
    }
    if (this.#topicsLeft === 0) return false
    this.#topicsLeft--
    this.#inTopic = true
    this.#entryAt = this.#at
    const length =
      this.version >= FIRST_TOPIC_ID ? 16 : this.#flexible ? this.#uvarint() - 1 : this.#int16()
    if (length < 0) throw new FormatError('A topic name is null')
    if (length > STRING_BYTES_MAX) throw new FormatError('A string is longer than 32767 bytes')
    this.topicAt = this.#take(length)
    this.topicEnd = this.#at
    this.topicPartitionCount = this.#count(this.#flexible ? 6 : 8)
    this.#partitionsLeft = this.topicPartitionCount
    if (this.#from?.topicsLeft === this.#topicsLeft) {
      this.#at = this.#topicsAt + this.#from.at
      this.#partitionsLeft = this.#from.partitionsLeft
    }
    return true
  }

  /** Advances to the current topic's next partition. Returns false at the end. */
  nextPartition(): boolean {
    if (this.#partitionsLeft === 0 || this.#at === this.#stop) return false
    this.#partitionsLeft--
    this.partition = this.#int32()
    const length = this.#flexible ? this.#uvarint() - 1 : this.#int32()
    this.recordsAt = length < 0 ? -1 : this.#take(length)
    this.recordsEnd = length < 0 ? -1 : this.#at
    if (this.#flexible) this.#skipTags()
    return true
  }

  /** Reads a list length and checks that the remaining bytes can hold that many items. */
  #count(itemBytesMin: number): number {
    const count = this.#flexible ? this.#uvarint() - 1 : this.#int32()
    if (count < 0) throw new FormatError('A list that must not be null is null')
    if (count * itemBytesMin > this.#end - this.#at) {
      throw new FormatError('A list is longer than the message')
    }
    return count
  }

  #take(count: number): number {
    const at = this.#at
    if (count > this.#end - at) throw new FormatError('Bytes end inside a field')
    this.#at = at + count
    return at
  }

  #int16(): number {
    const at = this.#take(2)
    return (((this.#bytes[at] as number) << 24) >> 16) | (this.#bytes[at + 1] as number)
  }

  #int32(): number {
    const at = this.#take(4)
    const bytes = this.#bytes
    return (
      ((bytes[at] as number) << 24) |
      ((bytes[at + 1] as number) << 16) |
      ((bytes[at + 2] as number) << 8) |
      (bytes[at + 3] as number)
    )
  }

  #uvarint(): number {
    let value = 0
    let scale = 1
    for (let i = 0; i < 5; i++) {
      const byte = this.#bytes[this.#take(1)] as number
      value += (byte & 0x7f) * scale
      if (byte < 0x80) {
        if (value > 0xffffffff) break
        return value
      }
      scale *= 128
    }
    throw new FormatError('A varint is longer than 32 bits')
  }

  #skipTags(): void {
    for (let count = this.#uvarint(); count > 0; count--) {
      this.#uvarint()
      this.#take(this.#uvarint())
    }
  }
}
