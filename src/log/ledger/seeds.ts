// Tells the two kinds of seed apart. That of a reset or a truncation has all producers. That of an
// eviction has only the open transactions, and leaves the others to the first segment's trailer.
// A last byte marks the kind. Older releases write none, and keep and ignore it.
import { concatBytes } from '../../base/bytes.ts'
import { Reader } from '../../base/reader.ts'
import type { Offset } from '../../base/units.ts'
import { UNLIMITED_PRODUCERS, decodeProducers } from '../state/producer-snapshot.ts'
import type { LedgerEntry } from './ledger-format.ts'

const MARKS = { partial: 1, whole: 2 } as const

/** Only the seed of an older release can be `unknown`. */
export type SeedKind = 'none' | 'unknown' | keyof typeof MARKS

/** Returns a seed with the mark of its kind. */
export const markedSeed = (
  kind: keyof typeof MARKS,
  base: Offset,
  producers: Uint8Array,
): LedgerEntry['seed'] => ({
  base,
  producers: concatBytes([producers, Uint8Array.of(MARKS[kind])]),
})

/** Says which producers before `base` the ledger has. */
export function seedKind({ seed, generation }: LedgerEntry, base: Offset): SeedKind {
  if (seed?.base !== base) return 'none'
  const from = new Reader(seed.producers)
  const { size, parts } = decodeProducers(from, UNLIMITED_PRODUCERS)
  if (from.left > 0) return seed.producers.at(-1) === MARKS.whole ? 'whole' : 'partial'
  // A reset or a truncation would have begun a generation.
  if (generation === 0) return 'partial'
  return size > 0 && size === parts.open.count ? 'unknown' : 'whole'
}
