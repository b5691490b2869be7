// Tells the two kinds of seed apart. That of a reset or a truncation has all producers. That of an
// eviction has only the open transactions, and leaves the others to the first segment's trailer.
// It ends with one more byte, which older releases keep and ignore.
import { concatBytes } from '../../base/bytes.ts'
import { Reader } from '../../base/reader.ts'
import type { Offset } from '../../base/units.ts'
import { UNLIMITED_PRODUCERS, decodeProducers } from '../state/producer-snapshot.ts'
import type { LedgerEntry } from './ledger-format.ts'

const PARTIAL = Uint8Array.of(1)

/** Returns the seed of an eviction. */
export const partialSeed = (base: Offset, producers: Uint8Array): LedgerEntry['seed'] => ({
  base,
  producers: concatBytes([producers, PARTIAL]),
})

/** Says which producers before `base` the ledger has. */
export function seedKind(
  { seed, generation }: LedgerEntry,
  base: Offset,
): 'none' | 'partial' | 'whole' {
  if (seed?.base !== base) return 'none'
  const from = new Reader(seed.producers)
  decodeProducers(from, UNLIMITED_PRODUCERS)
  // Older releases mark no seed. A reset or a truncation would have begun a generation.
  return from.left > 0 || generation === 0 ? 'partial' : 'whole'
}
