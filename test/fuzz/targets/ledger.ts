// Fuzzes the ledger format. Decoding must throw FormatError or yield entries that survive a round
// trip. The first byte selects raw input or one block with a repaired header.
import { FormatError } from '../../../src/base/errors.ts'
import { leaderEpoch, offset } from '../../../src/base/units.ts'
import type { LedgerEntry } from '../../../src/log/ledger/ledger-format.ts'
import {
  LEDGER_MAGIC,
  decodeLedger,
  emptyEntry,
  encodeLedgerBlock,
} from '../../../src/log/ledger/ledger-format.ts'
import { Lineage } from '../../../src/log/state/lineage.ts'
import { crypto } from '../../log/batches.ts'

export const name = 'ledger'

/** Returns a block that uses every field, in both modes. */
export function seeds(): Uint8Array[] {
  const empty = emptyEntry({ topicId: '00000000-0000-4000-8000-0000000000aa', index: 3 })
  const base = offset(9)
  const lineage = Lineage.of([{ epoch: leaderEpoch(2), start: base }])
  const seed = { base, producers: Uint8Array.of(1, 2, 3) }
  const entries: LedgerEntry[] = [
    { ...empty, lineage, validEnds: [base], files: 'present', syncedEnd: base },
    { ...empty, generation: 1, change: { kind: 'truncate', segmentBase: base, position: 61 } },
    { ...empty, seed, change: { kind: 'reset', logStart: base, base } },
  ]
  const block = encodeLedgerBlock(crypto, entries, 1)
  const next = encodeLedgerBlock(crypto, entries, 2)
  return [Uint8Array.of(0, ...block, ...next), Uint8Array.of(1, ...block)]
}

/** Runs one input. Throws if an invariant is violated. */
export function run(input: Uint8Array): void {
  const bytes = Uint8Array.from(input.subarray(1))
  if ((input[0] ?? 0) % 2 === 1 && bytes.length >= 12) {
    const view = new DataView(bytes.buffer)
    view.setUint32(0, LEDGER_MAGIC)
    view.setUint32(4, bytes.length - 12)
    view.setUint32(8, crypto.crc32c(bytes.subarray(12), LEDGER_MAGIC))
  }
  let entries: LedgerEntry[]
  try {
    entries = decodeLedger(crypto, bytes).entries
  } catch (error) {
    if (error instanceof FormatError) return
    throw error
  }
  const block = encodeLedgerBlock(crypto, entries, 1)
  const again = encodeLedgerBlock(crypto, decodeLedger(crypto, block).entries, 1)
  if (Buffer.compare(block, again) !== 0) throw new Error('Entries change in a round trip')
}
