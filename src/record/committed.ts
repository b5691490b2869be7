// Removes markers and aborted batches from a read, for readers that know nothing of transactions.
// A Kafka consumer does this itself, with the list of aborted transactions in its fetch response.
//
// The result looks like a compacted log: it has gaps, and an empty batch stands in for a removed
// last batch. A reader therefore always advances to the end of the last batch that it received.
import { crc32c } from '../base/crc32c.ts'
import { putChecksum, putHeader } from './builder.ts'
import * as header from './header.ts'

/** An aborted transaction. It covers its producer's batches from `firstOffset` to the marker. */
export interface Aborted {
  readonly producerId: number
  readonly firstOffset: number
}

/**
 * Returns views of the batches in `parts` that a read_committed reader sees. The batches must be
 * whole and below the last stable offset. `aborted` lists the transactions that overlap them.
 */
export function committedBatches(
  parts: readonly Uint8Array[],
  aborted: readonly Aborted[],
): readonly Uint8Array[] {
  const upcoming = aborted.toSorted((a, b) => b.firstOffset - a.firstOffset)
  const aborting = new Set<number>()
  const isHidden = (part: Uint8Array, at: number): boolean => {
    const last = header.lastOffset(part, at)
    while ((upcoming.at(-1)?.firstOffset ?? Infinity) <= last) {
      aborting.add((upcoming.pop() as Aborted).producerId)
    }
    if (!header.isControl(part, at)) return aborting.has(header.producerId(part, at))
    aborting.delete(header.producerId(part, at))
    return true
  }
  const kept: Uint8Array[] = []
  for (const [index, part] of parts.entries()) {
    let runFrom = 0
    for (let at = 0, end: number; at < part.length; at = end) {
      end = at + header.batchLength(part, at)
      if (!isOfTransaction(part, at) || !isHidden(part, at)) continue
      if (at > runFrom) kept.push(part.subarray(runFrom, at))
      runFrom = end
      if (end === part.length && index === parts.length - 1) kept.push(emptyBatch(part, at))
    }
    if (runFrom < part.length) kept.push(runFrom === 0 ? part : part.subarray(runFrom))
  }
  return kept
}

const OF_TRANSACTION = header.Attribute.transactional | header.Attribute.control

/** Whether the batch at `at` is a marker or holds records of a transaction. */
const isOfTransaction = (bytes: Uint8Array, at: number): boolean =>
  (header.attributes(bytes, at) & OF_TRANSACTION) !== 0

/** Whether a read has a batch of a transaction, or an empty one that may stand in for it. */
export function touchesTransaction(parts: readonly Uint8Array[]): boolean {
  for (const part of parts) {
    for (let at = 0; at < part.length; at += header.batchLength(part, at)) {
      if (isOfTransaction(part, at) || header.recordCount(part, at) === 0) return true
    }
  }
  return false
}

/** Builds an empty batch with the offsets of the batch at `at`. */
function emptyBatch(bytes: Uint8Array, at: number): Uint8Array {
  const empty = new Uint8Array(header.HEADER_BYTES)
  putHeader(empty, {
    baseOffset: header.baseOffset(bytes, at),
    leaderEpoch: header.leaderEpoch(bytes, at),
    lastOffsetDelta: header.lastOffsetDelta(bytes, at),
    attributes: 0,
    baseTimestamp: header.NONE,
    maxTimestamp: header.NONE,
    recordCount: 0,
  })
  putChecksum(empty, { crc32c })
  return empty
}
