// Joins the pieces of one partition to the batches that continue its archive. Pieces overlap,
// because each leader starts at the archive's end and repeats an upload that may have failed.
// Where two differ, the later leader's wins, as it does on a follower. A lost piece leaves a hole,
// and the batches after it keep their offsets.
import { must } from '../../../base/assert.ts'
import { equalBytes } from '../../../base/bytes.ts'
import { voidFrom, type Rewind } from '../../../log/truncation/rewind.ts'
import * as header from '../../../record/header.ts'
import { batchesIn, type Piece } from './order.ts'

/** The place at which a tail must begin. */
export interface Seam {
  readonly end: number
  /** The epoch of the last archived batch. Null for an empty archive, which may end inside one. */
  readonly epoch: number | null
  readonly rewinds: readonly Rewind[]
}

const baseOf = ({ stored, end }: Piece): number =>
  stored.length === 0 ? end : header.baseOffset(stored, 0)

/** Returns the batches from the seam on, in the order of their offsets. They may have holes. */
export function stitch(seam: Seam, pieces: readonly Piece[]): Uint8Array[] {
  const batches: Uint8Array[] = []
  /** The writer whose batches do not fit the archive, so that its log is another. */
  let foreign = -1
  for (const piece of pieces.toSorted((a, b) => a.epoch - b.epoch || baseOf(a) - baseOf(b))) {
    const validEnd = voidFrom(seam.rewinds, piece.epoch)
    for (const batch of batchesIn(piece.stored)) {
      const [first, next] = [header.baseOffset(batch, 0), header.nextOffset(batch, 0)]
      if (next <= seam.end || first >= validEnd) continue
      if (header.leaderEpoch(batch, 0) < (seam.epoch ?? 0)) continue
      if (first < seam.end && seam.epoch !== null) foreign = piece.epoch
      if (piece.epoch !== foreign) insert(batches, batch)
    }
  }
  return batches
}

/** Yields the offsets `[from, to)` that stitched batches lack after `end`. */
export function* holesIn(
  end: number,
  batches: readonly Uint8Array[],
): Generator<{ from: number; to: number }> {
  for (const batch of batches) {
    const to = header.baseOffset(batch, 0)
    if (end < to) yield { from: end, to }
    end = header.nextOffset(batch, 0)
  }
}

/** Adds a batch, and drops those that cannot be in one log with it. Epochs never fall in a log. */
function insert(batches: Uint8Array[], batch: Uint8Array): void {
  const [first, epoch] = [header.baseOffset(batch, 0), header.leaderEpoch(batch, 0)]
  let at = 0
  for (let end = batches.length; at < end;) {
    const middle = (at + end) >>> 1
    const one = must(batches[middle], 'A batch')
    if (header.nextOffset(one, 0) <= first && header.leaderEpoch(one, 0) <= epoch) at = middle + 1
    else end = middle
  }
  const later = batches[at]
  if (later !== undefined && equalBytes(later, batch)) return
  const fits =
    later !== undefined &&
    header.baseOffset(later, 0) >= header.nextOffset(batch, 0) &&
    header.leaderEpoch(later, 0) >= epoch
  batches.splice(at, fits ? 0 : Infinity, batch)
}
