// Decisions on a mirror's batches. They read only headers and markers.
import { markerOf } from '../../../log/state/marker.ts'
import * as header from '../../../record/header.ts'
import { GAP_OFFSETS_MIN } from '../../../tier/bucket/offset-gap.ts'

/**
 * Yields views of the batches in `bytes`. A response may end with a part of one, which it omits.
 */
export function* batchesOf(bytes: Uint8Array): Generator<Uint8Array, void, undefined> {
  for (let at = 0; at + header.LOG_OVERHEAD_BYTES <= bytes.length;) {
    const end = at + Math.max(header.batchLength(bytes, at), header.LOG_OVERHEAD_BYTES)
    if (end > bytes.length) return
    yield bytes.subarray(at, end)
    at = end
  }
}

/** Whether records are missing in a batch, or between offset `from` and the batch. */
export const hasHoles = (batch: Uint8Array, from: number): boolean =>
  header.baseOffset(batch, 0) > from ||
  header.recordCount(batch, 0) <= header.lastOffsetDelta(batch, 0)

/** Whether a response from offset `from` on has holes. Its batches may be damaged. */
export function isThinned(bytes: Uint8Array, from: number): boolean {
  let next = from
  for (const batch of batchesOf(bytes)) {
    if (batch.length < header.HEADER_BYTES || !header.isSafeInt64At(batch, 0)) break
    if (hasHoles(batch, next)) return true
    next = header.nextOffset(batch, 0)
  }
  return false
}

/**
 * Whether the source still has the mirror's last batch. `theirs` is its response at that batch's
 * last offset. Compaction may have thinned or removed the batch, but a restore leaves a gap in its
 * place. `gapEnd` is the end of a gap that a failover is known to have left.
 */
export function agrees(
  ours: Uint8Array,
  theirs: Uint8Array,
  isCompacted: boolean,
  gapEnd = 0,
): boolean {
  const same = (field: (bytes: Uint8Array, at: number) => number): boolean =>
    field(ours, 0) === field(theirs, 0)
  if (same(header.baseOffset) && same(header.crc)) return true
  if (!isCompacted) return false
  const end = header.nextOffset(ours, 0)
  if (header.recordCount(theirs, 0) === 0 || header.baseOffset(theirs, 0) >= end)
    return header.nextOffset(theirs, 0) - Math.max(end, gapEnd) < GAP_OFFSETS_MIN / 2
  return (
    [header.baseOffset, header.lastOffsetDelta, header.producerId, header.baseSequence].every(
      same,
    ) &&
    (!same(header.recordCount) || same(header.maxTimestamp))
  )
}

/** Where a log ends: at an offset, or before its first commit marker from that offset on. */
export interface Boundary {
  readonly offset: number
  readonly isExact: boolean
  /** Compaction hides commits. A hole then counts as one, and so does a producer's plain batch. */
  readonly isCompacting?: boolean
}

/**
 * The records that a log loses at a boundary. Show it all batches, from before the open ones on.
 */
export class Tail {
  /** The new end, or Infinity if the log keeps everything. */
  end = Infinity
  /** Whether compaction has changed a batch beyond the boundary. */
  #isCompacted = false
  readonly #boundary: Boundary
  /** The markers of each producer, ascending. */
  readonly #markers = new Map<number, { readonly offset: number; readonly commit: boolean }[]>()
  /**
   * The producers with batches outside of transactions. Compaction turns committed ones into such.
   */
  readonly #plain = new Set<number>()
  /** The producers whose last batch awaits its marker. */
  readonly #open = new Set<number>()
  #next: number

  /** `transactional` names the producers that are known to write only transactions. */
  constructor(boundary: Boundary, transactional: readonly number[]) {
    for (const producerId of transactional) this.#markers.set(producerId, [])
    this.#boundary = boundary
    this.#next = boundary.offset
  }

  /** Whether it has seen the end of every transaction that it has seen a batch of. */
  get isDecided(): boolean {
    return this.#open.size === 0
  }

  see(batch: Uint8Array): void {
    const offset = header.baseOffset(batch, 0)
    const producerId = header.producerId(batch, 0)
    const marker = header.isControl(batch, 0) ? markerOf(batch, 0, batch.length) : null
    if (marker !== null) {
      const markers = this.#markers.get(producerId) ?? []
      markers.push({ offset, commit: marker.commit })
      this.#markers.set(producerId, markers)
      this.#open.delete(producerId)
    } else (header.isTransactional(batch, 0) ? this.#open : this.#plain).add(producerId)
    if (header.nextOffset(batch, 0) <= this.#boundary.offset) return
    const { isExact, isCompacting = false } = this.#boundary
    const hasHole = hasHoles(batch, this.#next)
    const mayHideCommit = hasHole || (producerId >= 0 && !header.isTransactional(batch, 0))
    if (isExact || marker?.commit === true || (isCompacting && mayHideCommit))
      this.end = Math.min(this.end, offset)
    this.#isCompacted ||= hasHole || (this.#markers.has(producerId) && this.#plain.has(producerId))
    this.#next = header.nextOffset(batch, 0)
  }

  /**
   * Returns the state of a batch that readers lose, or null. They also lose the transactions that
   * are open at the end. Call it for the same batches in the same order, after all were seen.
   */
  lossOf(batch: Uint8Array): 'plain' | 'committed' | 'open' | null {
    const markers = this.#markers.get(header.producerId(batch, 0)) ?? []
    const offset = header.baseOffset(batch, 0)
    if (markers[0]?.offset === offset) markers.shift()
    if (header.isControl(batch, 0)) return null
    const [marker] = markers
    if (marker?.commit === true && marker.offset >= this.end) return 'committed'
    if (header.isTransactional(batch, 0)) return marker === undefined ? 'open' : null
    // Compaction first clears the flag of a committed batch, and later removes its marker.
    const mayLackMarker = this.#isCompacted && !marker?.commit && header.producerId(batch, 0) >= 0
    return offset >= this.end || mayLackMarker ? 'plain' : null
  }
}
