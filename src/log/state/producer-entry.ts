// The state of one producer on one partition: its epoch, its last five batches and its open
// transaction. The batch window is a preallocated ring of numbers, so appends allocate nothing. The
// validation rules are in producers.ts.
import { assert } from '../../base/assert.ts'
import { offset, type Offset } from '../../base/units.ts'

/** Batches tracked per producer. Matches the in-flight limit of Kafka's clients. */
export const WINDOW_BATCHES = 5

/** "No offset", as on the wire. */
export const NONE: Offset = offset(-1)

/** Numbers per batch: first sequence, last sequence, base offset, end offset, timestamp. */
const FIELDS = 5

/** One producer on one partition. */
export class ProducerEntry {
  readonly producerId: number
  /** -1 until the first batch or marker. */
  epoch = -1
  /** Epoch of the coordinator that wrote the last marker; -1 before the first. */
  coordinatorEpoch = -1
  /** Record timestamp of the latest batch or marker. */
  lastTimestamp = -1
  /** Broker time of the newest batch or marker. */
  touchedMs: number
  /** Whether the producer was active since the last eviction pass (the second-chance bit). */
  referenced = false
  /** First offset of the open transaction; -1 when none is. */
  transactionStart: Offset = NONE
  /** Whether the latest marker has aborted records. Snapshots omit it. */
  hasAborted = false
  /** Number of batches in the window. */
  count = 0
  /** Ring index of the oldest batch. */
  #oldest = 0
  readonly #window: number[] = new Array<number>(WINDOW_BATCHES * FIELDS).fill(0.5)

  constructor(producerId: number, touchedMs: number) {
    this.producerId = producerId
    this.touchedMs = touchedMs
  }

  /** Sequence of the newest record; -1 when the window is empty. */
  get lastSequence(): number {
    return this.count === 0 ? -1 : (this.#window[this.#at(this.count - 1) + 1] as number)
  }

  /** Switches to `epoch`. A change of epoch clears the window. */
  moveTo(epoch: number): void {
    if (epoch === this.epoch) return
    this.epoch = epoch
    this.count = 0
    this.#oldest = 0
  }

  /** Adds a batch to the window, replacing the oldest if the window is full. */
  push(
    firstSequence: number,
    lastSequence: number,
    baseOffset: Offset,
    endOffset: Offset,
    timestampMs: number,
  ): void {
    if (this.count === WINDOW_BATCHES) this.#oldest = (this.#oldest + 1) % WINDOW_BATCHES
    else this.count++
    const at = this.#at(this.count - 1)
    this.#window[at] = firstSequence
    this.#window[at + 1] = lastSequence
    this.#window[at + 2] = baseOffset
    this.#window[at + 3] = endOffset
    this.#window[at + 4] = timestampMs
  }

  /** Adds the batches of `other` that the window lacks before its last. Returns whether any fit. */
  backfill(other: ProducerEntry): boolean {
    if (other.epoch !== this.epoch || this.count === 0) return false
    const own = this.#batches()
    const last = this.baseOffsetAt(this.count - 1)
    const added = other
      .#batches()
      .filter(([, , base]) => base < last && own.every((batch) => batch[2] !== base))
    const kept = [...own, ...added].sort((a, b) => a[2] - b[2]).slice(-WINDOW_BATCHES)
    this.count = 0
    for (const batch of kept) this.push(...batch)
    return added.some((batch) => kept.includes(batch))
  }

  #batches(): Parameters<ProducerEntry['push']>[] {
    return Array.from({ length: this.count }, (_, i) => [
      this.firstSequenceAt(i),
      this.lastSequenceAt(i),
      this.baseOffsetAt(i),
      this.endOffsetAt(i),
      this.timestampAt(i),
    ])
  }

  /** Removes the batches below offset `end` from the window. */
  dropBelow(end: number): void {
    for (; this.count > 0 && this.baseOffsetAt(0) < end; this.count--)
      this.#oldest = (this.#oldest + 1) % WINDOW_BATCHES
  }

  /** Returns the index of the batch with exactly these sequences, or -1. */
  find(firstSequence: number, lastSequence: number): number {
    for (let i = this.count - 1; i >= 0; i--) {
      const at = this.#at(i)
      if (this.#window[at] === firstSequence && this.#window[at + 1] === lastSequence) return i
    }
    return -1
  }

  /** Whether a batch that began at this sequence is stored, but not in the open transaction. */
  hasEnded(firstSequence: number): boolean {
    for (let i = this.count - 1; i >= 0; i--) {
      if (this.firstSequenceAt(i) !== firstSequence) continue
      return this.transactionStart === NONE || this.baseOffsetAt(i) < this.transactionStart
    }
    return false
  }

  /** First sequence of batch `i`, counted from the oldest. */
  firstSequenceAt(i: number): number {
    return this.#window[this.#at(i)] as number
  }

  /** Last sequence of batch `i`. */
  lastSequenceAt(i: number): number {
    return this.#window[this.#at(i) + 1] as number
  }

  /** First offset of batch `i`. */
  baseOffsetAt(i: number): Offset {
    return offset(this.#window[this.#at(i) + 2] as number)
  }

  /** Exclusive end offset of batch `i`. */
  endOffsetAt(i: number): Offset {
    return offset(this.#window[this.#at(i) + 3] as number)
  }

  /** Largest timestamp of batch `i` in milliseconds. */
  timestampAt(i: number): number {
    return this.#window[this.#at(i) + 4] as number
  }

  #at(i: number): number {
    assert(i < this.count, 'A producer window holds the batch asked for')
    return ((this.#oldest + i) % WINDOW_BATCHES) * FIELDS
  }
}
