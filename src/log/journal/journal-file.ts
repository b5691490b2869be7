// The state of one journal file: its slot, its write position, and the partitions that must be
// checkpointed before it can be reused. The journal, its recovery and the checkpointer share it.
import type { DiskFile } from '../../ports/disk.ts'
import { FILE_HEADER_BYTES, encodeFileHeader } from './journal-format.ts'

/** Directory of the journal files, relative to the data directory. */
export const JOURNAL_DIRECTORY = 'journal'

/** Path of a journal file by its slot number. */
export const journalPath = (slot: number): string =>
  `${JOURNAL_DIRECTORY}/${String(slot).padStart(8, '0')}.wal`

/** A log with appends in a journal file. It must persist them before the file is recycled. */
export interface JournalOwner {
  /** Every append that ends at or below this offset is durable outside the journal. */
  readonly persistedEnd: number
  /** Makes everything appended so far durable outside the journal. */
  persist(): Promise<void>
}

/** One journal file. */
export class JournalFile {
  readonly slot: number
  readonly file: DiskFile
  /** Whether the file is preallocated, so that writes do not extend it. */
  filled: boolean
  sequence = 0
  /** Checksum salt of the broker run that activated the file. */
  salt = 0
  /** Whether the header marks the file as needed for recovery. */
  live = false
  /** Whether the header is durable. The journal must not rotate to the next file before that. */
  anchored = false
  /** Journal position of the file's byte 0. */
  basePosition = 0
  /** File position of the next frame. */
  at = FILE_HEADER_BYTES
  /** Maps each log with appends in the file to the offset up to which it must persist. */
  readonly owners = new Map<JournalOwner, number>()

  constructor(slot: number, file: DiskFile, filled: boolean) {
    this.slot = slot
    this.file = file
    this.filled = filled
  }
}

/**
 * Durably marks the file as not needed for recovery. On a full disk this may leave a torn header,
 * which recovery also treats as free. The call can be retried.
 */
export async function markFree(file: JournalFile): Promise<void> {
  const { salt, sequence: fileSequence, basePosition } = file
  const header = { salt, fileSequence, basePosition, oldestLive: fileSequence, free: true }
  await file.file.writeThrough(0, encodeFileHeader(header))
  file.live = false
}
