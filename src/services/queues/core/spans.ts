// The states of consecutive offsets, stored as runs. The cost of a change depends on the number of
// runs and not on the number of offsets, so a gap of a billion offsets is as cheap as one record.
// This file keeps the runs in order. window.ts decides what they mean.
import { assert } from '../../../base/assert.ts'

/** The state of a record. `archiving` awaits the dead-letter topic. The last two are final. */
export type RecordState =
  'available' | 'delayed' | 'acquired' | 'archiving' | 'acknowledged' | 'archived'

/** The state that all offsets of one run share. */
export interface Mark {
  readonly state: RecordState
  /** Deliveries so far, including the current one. */
  readonly deliveries: number
  /** The number of records in the latest delivery. */
  readonly width: number
  /** The owner and the monotonic end of the lock. They are '' and Infinity without a lock, except
   * that a delayed record has the end of its delay. */
  readonly holder: string
  readonly expiresMs: number
  /** Whether a consumer rejected a discarded record. A reload makes it null. */
  readonly isRejected: boolean | null
  /** An HTTP worker has held the record. The next three fields are for such jobs. */
  readonly isJob: boolean
  /** The latest locks in a row that ended without a verdict. */
  readonly timeouts: number
  /** The job is a suspect that its worker has not started, so the delivery does not count yet. */
  readonly isParked: boolean
  /** The last error that a worker has reported, or ''. */
  readonly error: string
  /** The mark has changed since the last write began. */
  readonly isDirty: boolean
}

/** The offsets `[from, to)`. */
export interface Range {
  readonly from: number
  readonly to: number
}

/** The number of offsets in a range. */
export const sizeOf = ({ from, to }: Range): number => to - from

/** A run of offsets. */
export interface Span extends Range {
  readonly mark: Mark
}

/** The mark of an offset that was never delivered. */
export const FRESH: Mark = {
  state: 'available',
  deliveries: 0,
  width: 0,
  holder: '',
  expiresMs: Infinity,
  isRejected: null,
  isJob: false,
  timeouts: 0,
  isParked: false,
  error: '',
  isDirty: false,
}

/** Whether a record needs no further work. */
export const isFinal = ({ state }: Mark): boolean =>
  state === 'acknowledged' || state === 'archived'

const isSame = (a: Mark, b: Mark): boolean =>
  a.state === b.state &&
  a.deliveries === b.deliveries &&
  a.width === b.width &&
  a.holder === b.holder &&
  a.expiresMs === b.expiresMs &&
  a.isRejected === b.isRejected &&
  a.isJob === b.isJob &&
  a.timeouts === b.timeouts &&
  a.isParked === b.isParked &&
  a.error === b.error &&
  a.isDirty === b.isDirty

/** Runs that cover `[start, end)` without holes. All later offsets are FRESH. */
export class Spans {
  #start: number
  readonly #spans: Span[] = []

  constructor(start: number) {
    this.#start = start
  }

  /** The first offset that is not final. It never decreases. */
  get start(): number {
    return this.#start
  }

  get end(): number {
    return this.#spans.at(-1)?.to ?? this.#start
  }

  /** All runs, ascending. The array is valid until the next change. */
  get all(): readonly Span[] {
    return this.#spans
  }

  /** Returns the runs of a range, limited to it. Offsets below the start have none. */
  within(range: Range): Span[] {
    const { to } = range
    const found: Span[] = []
    let from = Math.max(range.from, this.#start)
    for (let index = this.#indexOf(from); from < to; index++) {
      const span = this.#spans[index]
      const end = Math.min(span?.to ?? to, to)
      found.push({ from, to: end, mark: span?.mark ?? FRESH })
      from = end
    }
    return found
  }

  /** Replaces the marks of a range. `change` also gets the offsets that have the mark. */
  update(range: Range, change: (mark: Mark, run: Range) => Mark): void {
    const spans = this.#spans
    const { end } = this
    if (range.to <= Math.max(range.from, this.#start)) return
    if (range.to > end) spans.push({ from: end, to: range.to, mark: FRESH })
    // One more run on each side may merge with the result.
    const first = Math.max(0, this.#indexOf(range.from) - 1)
    const merged: Span[] = []
    const add = (from: number, to: number, mark: Mark): void => {
      if (from >= to) return
      const last = merged.at(-1)
      if (last === undefined || !isSame(last.mark, mark)) merged.push({ from, to, mark })
      else merged[merged.length - 1] = { from: last.from, to, mark }
    }
    const old = spans.slice(first, this.#indexOf(range.to) + 1)
    for (const { from, to, mark } of old) {
      const low = Math.min(Math.max(from, range.from), to)
      const high = Math.max(Math.min(to, range.to), low)
      add(from, low, mark)
      if (low < high) add(low, high, change(mark, { from: low, to: high }))
      add(high, to, mark)
    }
    assert(merged.at(-1)?.to === old.at(-1)?.to, 'A change leaves no hole')
    spans.splice(first, old.length, ...merged)
    const open = spans.findIndex(({ mark }) => !isFinal(mark))
    this.#start = spans[open]?.from ?? this.end
    spans.splice(0, open < 0 ? spans.length : open)
  }

  /** Returns the index of the first run that ends after `offset`, or the number of runs. */
  #indexOf(offset: number): number {
    let low = 0
    let high = this.#spans.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#spans[middle] as Span).to <= offset) low = middle + 1
      else high = middle
    }
    return low
  }
}
