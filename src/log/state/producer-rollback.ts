// Derives the producer state at an earlier offset from the current state, without reading the log.
// The result is partial, because an entry remembers only its last five batches. A producer whose
// remembered batches are all at or after the offset is omitted. Appending those batches again
// restores it.
import type { Offset } from '../../base/units.ts'
import type { TransactionSpan } from './open-transactions.ts'
import { NONE, ProducerEntry } from './producer-entry.ts'
import { encodedProducers } from './producer-snapshot.ts'
import { Producers } from './producers.ts'

/** The offset to roll back to. */
export interface Rollback {
  readonly end: Offset
  /** The transactions that begin below `end` and have no marker below it, oldest first. */
  readonly spanning: readonly TransactionSpan[]
  /** Whether producers without such a transaction are left out. */
  readonly omitsIdle?: boolean
}

/** Encodes a snapshot of `current` without the batches and markers at or after `end`. */
export function snapshotBelow(current: Producers, rollback: Rollback): Uint8Array {
  const { end, spanning, omitsIdle = false } = rollback
  const below = new Producers(current.limits)
  const markers = new Map(spanning.map((span) => [span.producerId, span.markerOffset]))
  for (const entry of current.parts.entries) {
    const marker = markers.get(entry.producerId)
    const copy = entryBelow(entry, end)
    if (marker === undefined && (omitsIdle || (copy.count === 0 && entry.count > 0))) continue
    // The marker may have bumped the epoch. If it is lost, that epoch would fence its retry.
    if ((marker ?? -1) >= 0 && copy.count === 0) copy.moveTo(Math.max(entry.epoch - 1, 0))
    below.adopt(copy)
  }
  const open = spanning.map((span) => ({ ...span, markerOffset: -1 }))
  setTransactions(below, open)
  return encodedProducers(below)
}

/** Replaces the transactions of `producers` with `spans`, which are in order of first offsets. */
export function setTransactions(producers: Producers, spans: readonly TransactionSpan[]): void {
  const { entries, open } = producers.parts
  const starts = new Map<number, Offset>()
  open.clear()
  for (const span of spans) {
    open.adopt(span)
    if (span.markerOffset < 0) starts.set(span.producerId, span.firstOffset)
  }
  for (const entry of entries) entry.transactionStart = starts.get(entry.producerId) ?? NONE
  for (const [producerId, start] of starts) {
    if (producers.has(producerId)) continue
    const entry = new ProducerEntry(producerId, 0)
    entry.moveTo(0)
    entry.transactionStart = start
    producers.adopt(entry)
  }
}

/**
 * Adds the producers of `current` that `rebuilt` lacks because their batches below `end` are no
 * longer on local disk. A producer that `rebuilt` already knows gets those batches too.
 */
export function keepUnaffected(current: Producers, rebuilt: Producers, end: Offset): void {
  const byId = new Map([...rebuilt.parts.entries].map((entry) => [entry.producerId, entry]))
  for (const entry of current.parts.entries) {
    const copy = entryBelow(entry, end)
    if (copy.count === 0) continue
    const known = byId.get(entry.producerId)
    if (known === undefined) rebuilt.adopt(copy)
    else if (known.count > 0) known.backfill(copy)
    else if (known.epoch === entry.epoch) pushBelow(entry, end, known)
  }
}

function entryBelow(entry: ProducerEntry, end: Offset): ProducerEntry {
  const copy = new ProducerEntry(entry.producerId, entry.touchedMs)
  copy.moveTo(entry.epoch)
  copy.coordinatorEpoch = entry.coordinatorEpoch
  pushBelow(entry, end, copy)
  if (copy.count === entry.count) copy.lastTimestamp = entry.lastTimestamp
  else if (copy.count > 0) copy.lastTimestamp = copy.timestampAt(copy.count - 1)
  return copy
}

/** Adds the batches of `entry` that end at or below `end` to the window of `into`. */
function pushBelow(entry: ProducerEntry, end: Offset, into: ProducerEntry): void {
  for (let i = 0; i < entry.count && entry.endOffsetAt(i) <= end; i++) {
    into.push(
      entry.firstSequenceAt(i),
      entry.lastSequenceAt(i),
      entry.baseOffsetAt(i),
      entry.endOffsetAt(i),
      entry.timestampAt(i),
    )
  }
}
