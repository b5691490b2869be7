// Frees disk space so that a broker can start on a full disk. Before it can serve reads, a broker
// must record that it uses the data directory and that it is the leader. This module deletes
// journal files that recovery does not need. The journal recreates them when space is available.
import type { Disk } from '../../ports/disk.ts'
import { findFiles, sequenceOf } from './journal-recovery.ts'
import { TIP_PATH } from './journal-tip.ts'
import { JOURNAL_DIRECTORY, journalPath } from './journal.ts'

/**
 * Deletes journal files until `bytes` are free or no removable file is left, and returns the free
 * bytes. Free files are always removable. Live files are removable after a `clean` shutdown. The
 * oldest are deleted first, because recovery would treat a gap as corruption.
 */
export async function reclaimJournalSpace(
  disk: Disk,
  clean: boolean,
  bytes: number,
): Promise<number> {
  let freeBytes = await disk.freeBytes()
  if (freeBytes >= bytes) return freeBytes
  const found = await findFiles(disk)
  const isFree = (file: (typeof found)[number]): boolean => file.header?.free !== false
  const removable = found.filter((file) => clean || isFree(file))
  removable.sort((a, b) => Number(isFree(b)) - Number(isFree(a)) || sequenceOf(a) - sequenceOf(b))
  for (const file of removable) {
    if (freeBytes >= bytes) break
    if (!isFree(file)) {
      // If this start fails, the tip would make the next one report the file as lost.
      await disk.remove(TIP_PATH)
      await disk.syncDirectory('')
    }
    await disk.remove(journalPath(file.slot))
    await disk.syncDirectory(JOURNAL_DIRECTORY)
    freeBytes = await disk.freeBytes()
  }
  return freeBytes
}
