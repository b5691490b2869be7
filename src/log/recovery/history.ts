// Reconciles recovered data with a partition's ledger entry. The journal, the stop file and
// quarantine files keep frames that a later truncation revoked, and the ledger may know epochs
// whose preceding batches were lost. Recovery must use neither. This module performs no I/O.
import { OperatingError } from '../../base/errors.ts'
import type { Offset } from '../../base/units.ts'
import * as header from '../../record/header.ts'
import type { Frame } from '../journal/journal-format.ts'
import { LEDGER_PATH } from '../ledger/ledger.ts'
import type { LedgerEntry } from '../ledger/ledger-format.ts'
import { Lineage, type EpochStart } from '../state/lineage.ts'

/**
 * Returns the part of a frame's payload that no truncation removed, or null if the frame is
 * obsolete. Epoch starts of older generations are obsolete, because a truncation saves the lineage.
 */
export function validPayload(
  entry: LedgerEntry,
  frame: Frame,
  payload: Uint8Array,
): Uint8Array | null {
  const end = validEnd(entry, frame)
  if (end === Infinity) return payload
  let at = 0
  while (at < payload.length && header.uncheckedNextOffset(payload, at) <= end) {
    at += header.batchLength(payload, at)
  }
  return at === 0 ? null : payload.subarray(0, at)
}

/** Returns the end offset that a mark still proves. */
export const markedEnd = (entry: LedgerEntry, mark: Frame): number =>
  Math.min(mark.baseOffset, validEnd(entry, mark))

function validEnd(entry: LedgerEntry, frame: Frame): number {
  const age = entry.generation - frame.generation
  if (age < 0) {
    throw new OperatingError(
      'corrupt',
      `Cannot open partition ${entry.index} of topic ${entry.topicId}: ${LEDGER_PATH} lacks its ` +
        'last truncation. Restore the data directory from a backup, or replace this replica',
    )
  }
  return age === 0 ? Infinity : (entry.validEnds.at(-age) ?? 0)
}

/**
 * Returns the lineage of a log that was recovered up to `end`: the `saved` one, followed by the
 * newer epochs `found` in segments and frames. A segment reports an epoch that began earlier at its
 * own base offset, so the lowest start of an epoch is the true one.
 */
export function recoveredLineage(saved: Lineage, found: EpochStart[], end: Offset): Lineage {
  const lineage = new Lineage()
  found.sort((a, b) => a.epoch - b.epoch || a.start - b.start)
  let previous = 0
  for (const { epoch, start } of [...saved.entries(), ...found]) {
    if (start > end || epoch <= (lineage.latestEpoch ?? -1)) continue
    // The files were replaced, for example by a restore. They take precedence over the ledger.
    if (start < previous) lineage.truncateFromEnd(start)
    lineage.append(epoch, start)
    previous = start
  }
  return lineage
}

/**
 * Whether a segment file cannot be right in ending `epoch` at the offset `last`. No checksum covers
 * a batch's epoch, and an old copy of the file can have batches that a truncation has replaced.
 */
export function contradictsHistory(
  { lineage: saved, syncedEnd }: LedgerEntry,
  recovered: Lineage,
  { epoch, last }: { readonly epoch: number; readonly last: Offset },
): boolean {
  if ((recovered.epochAt(last) ?? epoch) > epoch) return true
  const isKnown = last < syncedEnd || epoch <= (saved.latestEpoch ?? -1)
  return isKnown && (saved.epochAt(last) ?? epoch) !== epoch
}
