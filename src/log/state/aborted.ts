// The aborted transactions whose markers are in one segment. A read_committed fetch must list every
// aborted transaction that overlaps its range, even one that started much earlier.
//
// Entries are in marker order. Each records the last stable offset at its marker, so a search can
// stop once no later transaction can overlap the range.
import { assert } from '../../base/assert.ts'
import { FormatError } from '../../base/errors.ts'
import type { Reader } from '../../base/reader.ts'
import { offset, type Offset } from '../../base/units.ts'
import type { Writer } from '../../base/writer.ts'
import * as header from '../../record/header.ts'

/** One aborted transaction of one producer. */
export interface AbortedSpan {
  readonly producerId: number
  /** First offset of its data in this partition. */
  readonly firstOffset: Offset
  /** Offset of its abort marker. */
  readonly lastOffset: Offset
  /** The last stable offset just after the marker. */
  readonly lastStableOffset: Offset
}

const ENTRY_BYTES = 32

/** Aborted transactions in marker order. */
export class AbortedList {
  readonly #spans: AbortedSpan[] = []

  /** Number of aborted transactions. */
  get length(): number {
    return this.#spans.length
  }

  /** A borrowed view of all entries. */
  get spans(): readonly AbortedSpan[] {
    return this.#spans
  }

  /** Appends a transaction. Its marker must follow all earlier markers. */
  push(span: AbortedSpan): void {
    const last = this.#spans.at(-1)
    assert(span.firstOffset <= span.lastOffset, 'An aborted transaction begins before it ends')
    assert(last === undefined || last.lastOffset < span.lastOffset, 'Abort markers come in order')
    this.#spans.push(span)
  }

  /**
   * Adds the aborted transactions that overlap `[from, to)` to `into`. Returns true if the search
   * is complete, or false if the caller must continue with the next segment.
   */
  collect(from: Offset, to: Offset, into: AbortedSpan[]): boolean {
    for (let i = this.#firstMarkerAt(from); i < this.#spans.length; i++) {
      const span = this.#spans[i] as AbortedSpan
      if (span.firstOffset < to) into.push(span)
      if (span.lastStableOffset >= to) return true
    }
    return false
  }

  /** The first entry whose marker is at or after `from`. */
  firstFrom(from: Offset): AbortedSpan | undefined {
    return this.#spans[this.#firstMarkerAt(from)]
  }

  /** Encodes the entries from `first` on as a count followed by 32 bytes per entry. */
  encode(to: Writer, first = 0): void {
    to.uint32(this.#spans.length - first)
    for (let i = first; i < this.#spans.length; i++) {
      const span = this.#spans[i] as AbortedSpan
      to.int64(span.producerId)
      to.int64(span.firstOffset)
      to.int64(span.lastOffset)
      to.int64(span.lastStableOffset)
    }
  }

  /** Decodes entries and appends them. Throws FormatError if they are truncated or out of order. */
  decode(from: Reader): void {
    const count = from.uint32()
    if (count > from.left / ENTRY_BYTES) throw new FormatError('An aborted list is cut short')
    let last: number = this.#spans.at(-1)?.lastOffset ?? -1
    for (let i = 0; i < count; i++) {
      const producerId = from.int64()
      const firstOffset = offset(from.int64())
      const lastOffset = offset(from.int64())
      const lastStableOffset = offset(from.int64())
      if (lastOffset <= last || firstOffset > lastOffset || firstOffset < 0) {
        throw new FormatError('An aborted list is out of order')
      }
      this.#spans.push({ producerId, firstOffset, lastOffset, lastStableOffset })
      last = lastOffset
    }
  }

  /** Index of the first entry whose marker is at or after `from`. */
  #firstMarkerAt(from: Offset): number {
    let low = 0
    let high = this.#spans.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#spans[middle] as AbortedSpan).lastOffset < from) low = middle + 1
      else high = middle
    }
    return low
  }
}

/** Finds out whether a transactional batch was aborted. */
export class AbortedLookup {
  readonly #byProducer = new Map<number, AbortedList>()

  /** `spans` are in marker order. */
  constructor(spans: readonly AbortedSpan[]) {
    for (const span of spans) {
      const list = this.#byProducer.get(span.producerId) ?? new AbortedList()
      this.#byProducer.set(span.producerId, list)
      list.push(span)
    }
  }

  /** Whether the batch at `at` holds records of an aborted transaction. */
  has(bytes: Uint8Array, at: number): boolean {
    if (!header.isTransactional(bytes, at) || header.isControl(bytes, at)) return false
    const base = header.uncheckedBaseOffset(bytes, at)
    const span = this.#byProducer.get(header.uncheckedProducerId(bytes, at))?.firstFrom(base)
    return span !== undefined && span.firstOffset <= base
  }
}
