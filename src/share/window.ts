// The records of one share partition that are in flight (KIP-932). All records below the window are
// done, and none above it has been delivered. The window has no clock, log or storage.
//
//   available ──acquire──▶ acquired ──accept──▶ acknowledged
//   acquired ──release, lock expiry──▶ available, or as after a reject at the delivery limit
//   acquired ──reject──▶ archiving ──dead letter written──▶ archived
//   acquired ──reject without a dead-letter topic, gap──▶ archived
//   available, acquired ──the log no longer has the record──▶ archived
//
// Memory runs ahead of storage and never rolls back. The owner writes `takeChange` and responds
// only after that. Locks are not stored, so a reload makes their records available again.
import { assert } from '../base/assert.ts'
import { DeliveryState, type ShareState, type StateBatch } from '../ports/share-state.ts'
import type { Counter } from '../ports/telemetry.ts'
import { AcknowledgeType, type Acknowledgement, type Acquired } from './delivery.ts'
import { FRESH, Spans, isFinal } from './spans.ts'
import type { Mark, Range, RecordState, Span } from './spans.ts'

/** Offsets by which a whole batch may exceed the window. A larger batch is delivered in parts. */
export const OVERSHOOT_MAX = 10_000

/** The settings of the group. */
export interface Rules {
  readonly deliveriesMax: number
  /** The size of the window, in offsets. */
  readonly locksMax: number
  readonly hasDeadLetters: boolean
}

/** Counters of records. `timedOut` counts ended locks, and `deleted` records lost to retention. */
export type Counts = Readonly<
  Record<
    'delivered' | 'accepted' | 'released' | 'rejected' | 'timedOut' | 'exhausted' | 'deleted',
    Counter
  >
>

/** A batch of the log. The window uses only the length of its bytes. */
export interface OfferedBatch extends Range {
  readonly bytes: Uint8Array
}

/** A part of the log. Its offsets outside the ascending `batches` have nothing to deliver. */
export interface Offer extends Range {
  readonly batches: readonly OfferedBatch[]
}

/** The limits on the records that one consumer may still take. */
export interface Claim {
  readonly holder: string
  readonly expiresMs: number
  readonly recordsMax: number
  readonly bytesMax: number
  /** If false, the last batch is taken whole even if it exceeds `recordsMax` (KIP-1206). */
  readonly isExact: boolean
  /** A reported range ends at the first batch boundary after this many records. */
  readonly rangeRecords: number
  /** The response is still empty, so it takes one batch of any size, or suspects. */
  readonly isFirst: boolean
}

/** The records that a claim has locked, and their batches. */
export interface Taken {
  readonly acquired: Acquired[]
  readonly batches: Uint8Array[]
  records: number
  bytes: number
  /** The records have failed repeatedly. The response must hold no others. */
  areSuspects: boolean
}

/** The part of the durable state that the window decides. */
export type Progress = Pick<ShareState, 'startOffset' | 'deliveryCompleteCount' | 'stateBatches'>

const STORED: Readonly<Record<RecordState, number>> = {
  available: DeliveryState.AVAILABLE,
  acquired: DeliveryState.AVAILABLE,
  acknowledged: DeliveryState.ACKNOWLEDGED,
  archiving: DeliveryState.ARCHIVING,
  archived: DeliveryState.ARCHIVED,
}
const LOADED = ['acknowledged', 'archiving', 'archived'] as const

const rangeOf = (of: { firstOffset: number; lastOffset: number }): Range => ({
  from: of.firstOffset,
  to: of.lastOffset + 1,
})

/**
 * Returns how many records may be delivered with one that has this mark. One bad record can make a
 * consumer drop its whole delivery. From half the delivery limit on, each attempt therefore has
 * half as many records, and the last has one (KAFKA-17541).
 */
function companyMax({ deliveries, width }: Mark, { deliveriesMax }: Rules): number {
  if (deliveries < Math.max(2, Math.ceil(deliveriesMax / 2))) return Infinity
  return deliveries >= deliveriesMax - 1 ? 1 : Math.max(1, Math.floor(width / 2))
}

/** The in-flight records of one share partition. */
export class ShareWindow {
  /** Increases with each change that must be stored. */
  version = 0
  readonly #spans: Spans
  readonly #rules: () => Rules
  readonly #counts: Counts
  #logStart = 0

  constructor(stored: Omit<Progress, 'deliveryCompleteCount'>, rules: () => Rules, counts: Counts) {
    assert(stored.startOffset >= 0, 'A window has a start')
    this.#spans = new Spans(stored.startOffset)
    this.#rules = rules
    this.#counts = counts
    for (const batch of stored.stateBatches) {
      const state = LOADED.find((name) => STORED[name] === batch.deliveryState) ?? 'available'
      const deliveries = Math.max(0, batch.deliveryCount)
      this.#spans.update(rangeOf(batch), (_, width) => ({ ...FRESH, state, deliveries, width }))
    }
  }

  /** All records below this offset are done. */
  get start(): number {
    return this.#spans.start
  }

  /** The first offset that can be acquired, or Infinity while the window is full. */
  get next(): number {
    const { all, start, end } = this.#spans
    const available = all.find(({ mark }) => mark.state === 'available')
    return available?.from ?? (end < start + this.#rules().locksMax ? end : Infinity)
  }

  /** The time at which the first lock ends, or Infinity. */
  get expiresMs(): number {
    return this.#spans.all.reduce((first, { mark }) => Math.min(first, mark.expiresMs), Infinity)
  }

  /** The ascending runs that await the dead-letter topic. */
  get archiving(): Span[] {
    return this.#spans.all.filter(({ mark }) => mark.state === 'archiving')
  }

  /** Counts the offsets of the window that pass a test. */
  count(test: (mark: Mark) => boolean): number {
    return this.#spans.all.reduce(
      (sum, { from, to, mark }) => sum + (test(mark) ? to - from : 0),
      0,
    )
  }

  /** Locks available records of an offer that includes `next`, and archives the gaps among them. */
  acquire(offer: Offer, claim: Claim): Taken {
    assert(offer.from <= this.next, 'An offer skips no available record')
    assert(claim.recordsMax > 0, 'A claim has room')
    const taken = this.#choose(offer, claim)
    const { holder, expiresMs } = claim
    for (const range of taken.acquired) {
      this.#spans.update(rangeOf(range), (mark) => {
        assert(mark.state === 'available', 'A record has one holder')
        const deliveries = range.deliveryCount
        return { ...mark, state: 'acquired', deliveries, width: taken.records, holder, expiresMs }
      })
    }
    this.#counts.delivered.value += taken.records
    return taken
  }

  #choose(offer: Offer, claim: Claim): Taken {
    const rules = this.#rules()
    const spans = this.#spans
    const taken: Taken = { acquired: [], batches: [], records: 0, bytes: 0, areSuspects: false }
    const knownEnd = spans.end
    let { recordsMax, isExact } = claim
    let at = this.next
    for (const batch of offer.batches) {
      if (batch.to <= at) continue
      if (batch.from > at) this.#skip({ from: at, to: batch.from })
      at = Math.max(at, batch.from)
      const windowEnd = spans.start + rules.locksMax
      const newEnd = at < windowEnd ? windowEnd + (isExact ? 0 : OVERSHOOT_MAX) : 0
      const to = Math.min(batch.to, Math.max(knownEnd, newEnd))
      const isEmpty = claim.isFirst && taken.records === 0
      if (!isEmpty && taken.bytes + batch.bytes.length > claim.bytesMax) return taken
      for (const { from, to: end, mark } of spans.within({ from: at, to })) {
        if (mark.state !== 'available') continue
        const company = companyMax(mark, rules)
        const deliveryCount = mark.deliveries + 1
        const last = taken.acquired.at(-1)
        if (company < Infinity && claim.isFirst && last === undefined) {
          taken.areSuspects = isExact = true
          recordsMax = Math.min(recordsMax, company)
        } else if (taken.areSuspects ? deliveryCount !== last?.deliveryCount : company < Infinity) {
          return taken
        }
        const count = isExact ? Math.min(end - from, recordsMax - taken.records) : end - from
        if (count === 0) return taken
        const joins =
          last?.lastOffset === from - 1 &&
          last.deliveryCount === deliveryCount &&
          (from > batch.from || from - last.firstOffset < claim.rangeRecords)
        if (joins) taken.acquired.pop()
        const firstOffset = joins ? last.firstOffset : from
        taken.acquired.push({ firstOffset, lastOffset: from + count - 1, deliveryCount })
        taken.records += count
        if (taken.batches.at(-1) === batch.bytes) continue
        taken.batches.push(batch.bytes)
        taken.bytes += batch.bytes.length
      }
      if (to < batch.to || taken.records >= recordsMax) return taken
      at = to
    }
    this.#skip({ from: at, to: offer.to })
    return taken
  }

  /** Archives available offsets that have no record, or a marker or an aborted one. */
  #skip(range: Range): void {
    this.#spans.update(range, (mark) =>
      mark.state === 'available' ? this.#moved(mark, 'archived') : mark,
    )
  }

  /**
   * Applies ascending acknowledgements. Returns false and changes nothing if the holder lacks a
   * lock. Offsets that the log has deleted are ignored. Unless `isStrict`, so are all below the
   * window, as in Kafka. Renewed locks end at `expiresMs`.
   */
  acknowledge(
    { holder, expiresMs, isStrict }: { holder: string; expiresMs: number; isStrict: boolean },
    acknowledgements: readonly Acknowledgement[],
  ): boolean {
    const held = acknowledgements.map(({ firstOffset, lastOffset, type }) => {
      const floor = isStrict ? this.#logStart : Math.max(this.#logStart, this.start)
      const from = type === AcknowledgeType.RENEW ? firstOffset : Math.max(firstOffset, floor)
      return { from, to: lastOffset + 1, type }
    })
    const isHeld = (range: Range): boolean =>
      range.from >= Math.min(range.to, this.start) &&
      this.#spans.within(range).every(({ mark }) => mark.holder === holder)
    assert(holder !== '', 'A holder has a name')
    if (!held.every(isHeld)) return false
    for (const range of held) {
      this.#spans.update(range, (mark, count) => {
        assert(mark.state === 'acquired', 'Acknowledgements do not overlap')
        if (range.type === AcknowledgeType.RENEW) return { ...mark, expiresMs }
        return this.#settled(mark, count, range.type)
      })
    }
    return true
  }

  #settled(mark: Mark, count: number, type: AcknowledgeType): Mark {
    if (type === AcknowledgeType.GAP) return this.#moved(mark, 'archived')
    if (type === AcknowledgeType.ACCEPT) {
      this.#counts.accepted.value += count
      return this.#moved(mark, 'acknowledged')
    }
    const isRejected = type === AcknowledgeType.REJECT
    this.#counts[isRejected ? 'rejected' : 'released'].value += count
    return isRejected ? this.#discarded(mark, true) : this.#unlocked(mark, count)
  }

  /** Ends the locks that are due at `nowMs`. */
  expire(nowMs: number): void {
    this.#updateAll((mark, count) => {
      if (mark.expiresMs > nowMs) return mark
      this.#counts.timedOut.value += count
      return this.#unlocked(mark, count)
    })
  }

  /** Ends all locks of a holder. Unless `counts`, their deliveries are undone. */
  abandon(holder: string, counts: boolean): void {
    this.#updateAll((mark, count) => {
      if (mark.holder !== holder) return mark
      if (counts) return this.#unlocked(mark, count)
      return { ...FRESH, deliveries: mark.deliveries - 1, width: mark.width, isDirty: mark.isDirty }
    })
  }

  /** Archives a range whose dead letters are durable. */
  archive(range: Range): void {
    this.#spans.update(range, (mark) => {
      assert(mark.state === 'archiving', 'Only a discarded record has a dead letter')
      return this.#moved(mark, 'archived')
    })
  }

  /** Gives up the records below the log start. A discarded one still gets its dead letter. */
  trim(logStart: number): void {
    if (logStart <= this.#logStart) return
    this.#logStart = logStart
    this.#spans.update({ from: 0, to: logStart }, (mark, count) => {
      if (isFinal(mark) || mark.state === 'archiving') return mark
      this.#counts.deleted.value += count
      return this.#moved(mark, 'archived')
    })
  }

  /** Returns what has changed since the last call. After a failed write, `isWhole` repeats all. */
  takeChange(isWhole: boolean): Progress {
    const stateBatches: StateBatch[] = []
    for (const { from, to, mark } of this.#spans.all) {
      const deliveryState = STORED[mark.state]
      const deliveryCount = mark.deliveries - (mark.state === 'acquired' ? 1 : 0)
      const isFresh = deliveryState === DeliveryState.AVAILABLE && deliveryCount === 0
      if (isFresh || !(mark.isDirty || isWhole)) continue
      stateBatches.push({ firstOffset: from, lastOffset: to - 1, deliveryState, deliveryCount })
    }
    this.#updateAll((mark) => (mark.isDirty ? { ...mark, isDirty: false } : mark))
    // The count is an int32 in storage, and a gap can be larger.
    const deliveryCompleteCount = Math.min(this.count(isFinal), 2 ** 31 - 1)
    return { startOffset: this.start, deliveryCompleteCount, stateBatches }
  }

  #updateAll(change: (mark: Mark, count: number) => Mark): void {
    this.#spans.update({ from: 0, to: this.#spans.end }, change)
  }

  #unlocked(mark: Mark, count: number): Mark {
    if (mark.deliveries < this.#rules().deliveriesMax) return this.#moved(mark, 'available')
    this.#counts.exhausted.value += count
    return this.#discarded(mark, false)
  }

  #discarded(mark: Mark, isRejected: boolean): Mark {
    if (!this.#rules().hasDeadLetters) return this.#moved(mark, 'archived')
    return { ...this.#moved(mark, 'archiving'), isRejected }
  }

  /** Returns the unlocked mark in a new state, which must be stored. */
  #moved({ deliveries, width }: Mark, state: RecordState): Mark {
    this.version++
    return { ...FRESH, state, deliveries, width: state === 'available' ? width : 0, isDirty: true }
  }
}
