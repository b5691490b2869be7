// Finds the batches of one index interval that are provably intact, whatever happened to the rest.
// The index gives the interval's first and last offset, which anchor the search at both ends. This
// module performs no I/O.
import type { Crypto } from '../../ports/crypto.ts'
import * as header from '../../record/header.ts'
import { fitsLineage, prefixCrc } from '../segment/batch-prefix.ts'
import type { Lineage } from '../state/lineage.ts'

/** The stored bytes of the offsets `[from, to)`. Unreadable bytes are zeros. */
export interface Interval {
  readonly bytes: Uint8Array
  readonly from: number
  readonly to: number
  /** The index's CRC over the batch prefixes if the segment is compacted, or else null. */
  readonly prefixCrc: number | null
}

/** The bytes `[start, end)` hold all batches of the offsets `[from, to)`. */
export interface Run {
  readonly from: number
  readonly to: number
  readonly start: number
  readonly end: number
}

/** Returns the intact parts of an interval in order. Adjacent batches form one run. */
export function intactRuns(crypto: Crypto, interval: Interval, lineage: Lineage): Run[] {
  const { bytes, from, to } = interval
  const runs: Run[] = []
  const addIfIntact = (run: Run): void => {
    const body = bytes.subarray(run.start + header.CRC_EXCLUDED_BYTES, run.end)
    if (run.to > to || crypto.crc32c(body) !== header.crc(bytes, run.start)) return
    if (!fitsLineage(bytes, run.start, lineage)) return
    const last = runs.at(-1)
    if (last?.end === run.start) runs[runs.length - 1] = { ...last, to: run.to, end: run.end }
    else runs.push(run)
  }
  if (interval.prefixCrc !== null) {
    if (prefixCrc(bytes, 0, bytes.length) === interval.prefixCrc) walkSparse(interval, addIfIntact)
    return runs
  }
  walkDense(bytes, { start: 0, from }, addIfIntact)
  const anchor = findAnchor(interval, runs.at(-1) ?? { end: 0, to: from })
  if (anchor !== null) walkDense(bytes, anchor, addIfIntact)
  return runs
}

/** A batch's position and base offset. */
type Place = Pick<Run, 'start' | 'from'>

/** Visits batches with verified prefixes. Each also covers the hole that follows it. */
function walkSparse({ bytes, from, to }: Interval, visit: (batch: Run) => void): void {
  for (let start = 0; start < bytes.length;) {
    const end = start + header.batchLength(bytes, start)
    visit({
      from: start === 0 ? from : header.uncheckedBaseOffset(bytes, start),
      to: end === bytes.length ? to : header.uncheckedBaseOffset(bytes, end),
      start,
      end,
    })
    start = end
  }
}

/** Visits the batches that have the offset which the sizes of their predecessors predict. */
function walkDense(bytes: Uint8Array, first: Place, visit: (batch: Run) => void): void {
  let { start, from } = first
  for (let end = endOf(bytes, start); end > 0; end = endOf(bytes, start)) {
    const to = from + header.lastOffsetDelta(bytes, start) + 1
    if (header.uncheckedBaseOffset(bytes, start) === from) visit({ from, to, start, end })
    start = end
    from = to
  }
}

/**
 * Finds the first batch after a destroyed header. Its successors must lead exactly to the end of
 * the interval, which a batch inside a record's value does not.
 */
function findAnchor({ bytes, to }: Interval, after: Pick<Run, 'end' | 'to'>): Place | null {
  for (let start = after.end + 1; start + header.HEADER_BYTES <= bytes.length; start++) {
    if (header.magic(bytes, start) !== header.MAGIC) continue
    const from: number = header.uncheckedBaseOffset(bytes, start)
    let at = start
    let next = from
    while (endOf(bytes, at) > 0 && header.uncheckedBaseOffset(bytes, at) === next) {
      next = header.uncheckedNextOffset(bytes, at)
      at = endOf(bytes, at)
    }
    if (at === bytes.length && next === to && from > after.to) return { start, from }
  }
  return null
}

/** The position after the batch at `at`, or -1 if its length is impossible. */
function endOf(bytes: Uint8Array, at: number): number {
  if (at + header.HEADER_BYTES > bytes.length) return -1
  const length = header.batchLength(bytes, at)
  return length >= header.HEADER_BYTES && at + length <= bytes.length ? at + length : -1
}
