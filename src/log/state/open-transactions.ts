// Tracks the unstable transactions of one partition in start order. A transaction is unstable while
// it is open or its marker is not yet below the high watermark. A read_committed consumer must not
// pass the first of them, or a failover that loses a marker could revoke records it has seen.
import { assert } from '../../base/assert.ts'
import { offset, type Offset } from '../../base/units.ts'

/** One transaction: `markerOffset` is -1 while it is open. */
export interface TransactionSpan {
  readonly producerId: number
  readonly firstOffset: Offset
  markerOffset: number
}

/** Minimum number of entries before `begin` prunes the list. */
const PRUNE_MIN = 64
/**
 * Maximum number of ended transactions after a prune, for replays that know no high watermark. A
 * producer waits for its marker to commit, so far fewer can be unstable.
 */
const ENDED_MAX = 65_536

/** The transactions that hold back the last stable offset. */
export class OpenTransactions {
  #spans: TransactionSpan[] = []
  /** Open transactions by producer id. A producer has at most one. */
  readonly #open = new Map<number, TransactionSpan>()
  #highWatermark = 0
  /** List length that triggers the next prune: twice the length after the previous one. */
  #pruneAt = PRUNE_MIN

  /** Number of open transactions. */
  get count(): number {
    return this.#open.size
  }

  /** A borrowed view of the open and recently ended transactions, oldest first. */
  get spans(): readonly TransactionSpan[] {
    return this.#spans
  }

  /** Opens a transaction. `firstOffset` must exceed that of all tracked transactions. */
  begin(producerId: number, firstOffset: Offset): void {
    const last = this.#spans.at(-1)
    assert(last === undefined || last.firstOffset < firstOffset, 'Transactions begin in order')
    assert(!this.#open.has(producerId), 'A producer has one open transaction')
    if (this.#spans.length >= this.#pruneAt) this.#prune()
    const span = { producerId, firstOffset, markerOffset: -1 }
    this.#spans.push(span)
    this.#open.set(producerId, span)
  }

  /** Ends a transaction whose marker was appended at `markerOffset`. */
  end(producerId: number, firstOffset: Offset, markerOffset: Offset): void {
    const span = this.#open.get(producerId)
    assert(span !== undefined, 'A transaction that ends was open')
    assert(span.firstOffset === firstOffset, 'A transaction ends where it began')
    span.markerOffset = markerOffset
    this.#open.delete(producerId)
  }

  /** Returns the first offset of the oldest open transaction, or null. */
  firstUndecided(): Offset | null {
    if (this.#open.size === 0) return null
    for (const span of this.#spans) if (span.markerOffset < 0) return span.firstOffset
    return null
  }

  /**
   * Returns the first offset of the oldest unstable transaction, or null. Call this whenever the
   * high watermark advances, because it also prunes stable transactions.
   */
  firstUnstable(highWatermark: Offset): Offset | null {
    this.#highWatermark = highWatermark
    const first = this.#spans[0]
    if (first === undefined) return null
    if (this.#unstable(first)) return first.firstOffset
    this.#prune()
    return this.#spans[0]?.firstOffset ?? null
  }

  /** Restores a transaction from a snapshot. Call in order of first offsets. */
  adopt(span: TransactionSpan): void {
    this.begin(span.producerId, span.firstOffset)
    if (span.markerOffset >= 0)
      this.end(span.producerId, span.firstOffset, offset(span.markerOffset))
  }

  /** Forgets all transactions. */
  clear(): void {
    this.#spans = []
    this.#open.clear()
  }

  #unstable(span: TransactionSpan): boolean {
    return span.markerOffset < 0 || span.markerOffset >= this.#highWatermark
  }

  /** Removes the transactions that have become stable. */
  #prune(): void {
    let excess = this.#spans.length - this.#open.size - ENDED_MAX
    this.#spans = this.#spans.filter(
      (span) => span.markerOffset < 0 || (excess-- <= 0 && this.#unstable(span)),
    )
    this.#pruneAt = Math.max(PRUNE_MIN, this.#spans.length * 2)
  }
}
