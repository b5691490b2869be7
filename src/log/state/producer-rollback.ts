// Derives the producer state at an earlier offset from the current state, without reading the log.
// The result is partial, because an entry remembers only its last five batches. A producer whose
// remembered batches are all at or after the offset is omitted. Appending those batches again
// restores it.
import type { Offset } from '../../base/units.ts'
import { Writer } from '../../base/writer.ts'
import { ProducerEntry } from './producer-entry.ts'
import { encodeProducers } from './producer-snapshot.ts'
import { Producers } from './producers.ts'

/** Encodes a snapshot of `current` without the batches and markers at or after `end`. */
export function snapshotBelow(current: Producers, end: Offset): Uint8Array {
  const below = new Producers(current.limits)
  const inTransaction = new Set<number>()
  for (const span of current.parts.open.spans) {
    if (span.firstOffset >= end) break
    const markerOffset = span.markerOffset < end ? span.markerOffset : -1
    if (!current.has(span.producerId)) continue
    if (markerOffset < 0) inTransaction.add(span.producerId)
    below.parts.open.adopt({ ...span, markerOffset })
  }
  for (const entry of current.parts.entries) {
    const copy = entryBelow(entry, end)
    if (copy.count > 0 || entry.count === 0 || inTransaction.has(copy.producerId)) below.adopt(copy)
  }
  const to = new Writer(256)
  encodeProducers(below, to)
  return to.bytes()
}

/**
 * Adds the producers of `current` that `rebuilt` lacks because their batches below `end` are no
 * longer on local disk.
 */
export function keepUnaffected(current: Producers, rebuilt: Producers, end: Offset): void {
  for (const entry of current.parts.entries) {
    if (rebuilt.has(entry.producerId)) continue
    const copy = entryBelow(entry, end)
    if (copy.count > 0) rebuilt.adopt(copy)
  }
}

function entryBelow(entry: ProducerEntry, end: Offset): ProducerEntry {
  const copy = new ProducerEntry(entry.producerId, entry.touchedMs)
  copy.moveTo(entry.epoch)
  copy.coordinatorEpoch = entry.coordinatorEpoch
  for (let i = 0; i < entry.count && entry.endOffsetAt(i) <= end; i++) {
    copy.lastTimestamp = entry.timestampAt(i)
    copy.push(
      entry.firstSequenceAt(i),
      entry.lastSequenceAt(i),
      entry.baseOffsetAt(i),
      entry.endOffsetAt(i),
      copy.lastTimestamp,
    )
  }
  if (copy.count === entry.count) copy.lastTimestamp = entry.lastTimestamp
  return copy
}
