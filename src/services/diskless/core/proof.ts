// The proofs on which packs and order objects are deleted.
//
// The floor (eras.ts) shows that no log of this history needs a pack. That is enough while no other
// history can have used the pack's era. A restore, a start that may be from a snapshot of a running
// disk, and an order that differs from the log each put eras in doubt.
//
//   A pack in doubt goes only once order objects account for each of its bytes, and each of those
//   batches is archived or was deleted on purpose. Otherwise it stays for the restore window.
import { voidFrom, type Rewind } from '../../../log/truncation/rewind.ts'
import * as header from '../../../record/header.ts'
import { isPlaceholder, pointerOf } from '../../../record/placeholder.ts'
import { epochAt, type Epochs } from '../../../tier/manifest/departure.ts'
import { batchesIn, type Piece } from './order.ts'
import { PACK_FRAME_BYTES, packKey } from './pack.ts'

/** A partition as its leader reports it to one store's collection. */
export interface Witness {
  readonly leaderEpoch: number
  readonly logStart: number
  readonly logEnd: number
  /** The latest epochs. Empty from an older broker. */
  readonly epochs: Epochs
  readonly rewinds: readonly Rewind[]
  /** Exclusive end of the offsets that the store shows as archived or deleted. */
  readonly doneEnd: number
}

/**
 * - `done`: a restore from the store can do without the piece.
 * - `pending`: the store's archive will get its batches.
 * - `foreign`: the log has other batches at its offsets.
 */
export type Fate = 'done' | 'pending' | 'foreign'

/** Judges a piece. The leader's epoch must be the piece's or a later one. */
export function fateOf(piece: Piece, { epochs, rewinds, ...log }: Witness): Fate {
  const validEnd = Math.min(piece.end, voidFrom(rewinds, piece.epoch))
  const last = batchesIn(piece.stored).findLast((batch) => header.baseOffset(batch, 0) < validEnd)
  if (last !== undefined && epochs.length > 0) {
    const at = header.baseOffset(last, 0)
    const epoch = epochAt(epochs, at)
    if (epoch === null ? at >= log.logStart : epoch !== header.leaderEpoch(last, 0))
      return 'foreign'
  }
  const end = log.leaderEpoch > piece.epoch ? Math.min(validEnd, log.logEnd) : validEnd
  return end <= log.doneEnd ? 'done' : 'pending'
}

/** Adds up the bytes of packs that pieces account for. */
export class Coverage {
  readonly #restores: number
  /** By key, the length of each section by its position. Leaders repeat each other's pieces. */
  readonly #sections = new Map<string, Map<number, number>>()

  constructor(restores: number) {
    this.#restores = restores
  }

  /** Adds a piece that is done. */
  add({ stored }: Piece): void {
    for (const batch of batchesIn(stored)) {
      if (!isPlaceholder(batch, 0)) continue
      const pointer = pointerOf(batch, 0)
      const key = packKey(this.#restores, pointer)
      const sections = this.#sections.get(key) ?? new Map<number, number>()
      this.#sections.set(key, sections.set(pointer.position, pointer.length))
    }
  }

  /** The size of a pack that has nothing but the added batches. */
  sizeOf(key: string): number {
    let size = PACK_FRAME_BYTES
    for (const length of this.#sections.get(key)?.values() ?? []) size += length
    return size
  }
}

/** The eras `from` to `to` of the present life, in doubt since the Unix milliseconds `atMs`. */
export interface Doubt {
  readonly from: number
  readonly to: number
  readonly atMs: number
}

const DOUBTS_MAX = 256

/** Whether all eras from `from` to `to` are in doubt. */
export const isDoubted = (doubts: readonly Doubt[], from: number, to: number = from): boolean =>
  doubts.some((doubt) => doubt.from <= from && to <= doubt.to)

/** Adds a doubt. It joins those that it touches. */
export function withDoubt(doubts: readonly Doubt[], added: Doubt): Doubt[] {
  const isJoined = ({ from, to }: Doubt, at: number): boolean =>
    (from <= added.to + 1 && added.from <= to + 1) || at >= DOUBTS_MAX - 1
  const joined = [added, ...doubts.filter(isJoined)]
  const from = Math.min(...joined.map((doubt) => doubt.from))
  const to = Math.max(...joined.map((doubt) => doubt.to))
  return [...doubts.filter((doubt, at) => !isJoined(doubt, at)), { ...added, from, to }]
}
