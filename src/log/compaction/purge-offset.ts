// The purge offset of a log. Below it the log may lack records that cancel older ones, such as
// tombstones, and it also lacks the records that they cancelled. A copy of the log that ends below
// the purge offset would keep cancelled records for ever, so it must be made again.
// src/replication/core/purge.ts applies that rule.
//
// The offset is a small file next to the segments. It is durable before the first record goes.
// It is stored twice, because a guess is either too low or may exceed the committed records.
import { crc32c } from '../../base/crc32c.ts'
import { Reader } from '../../base/reader.ts'
import { Writer } from '../../base/writer.ts'
import { readIfPresent, twinOf } from '../../flow/twin-file.ts'
import { replaceFile } from '../../flow/whole-file.ts'
import type { Disk } from '../../ports/disk.ts'
import type { OwningLog } from '../partition/owning-log.ts'
import type { Segment } from '../segment/segment.ts'
import { partitionDirectory } from '../store/log-host.ts'

const MAGIC = 0x534c5031 // "SLP1"
const SIZE = 16

/** The name of the file in a partition's directory. */
export const PURGE_OFFSET_FILE = 'purge-offset'
const PURGE_OFFSET_FILES = [PURGE_OFFSET_FILE, twinOf(PURGE_OFFSET_FILE)]

/** The content of the file, or the reason why there is none. */
export type StoredPurgeOffset = number | 'missing' | 'damaged'

/** Decodes the file. Returns null if it is damaged. */
export function decodePurgeOffset(bytes: Uint8Array): number | null {
  if (bytes.length !== SIZE) return null
  const from = new Reader(bytes)
  if (new Reader(bytes, SIZE - 4).uint32() !== crc32c(bytes.subarray(0, SIZE - 4))) return null
  return from.uint32() === MAGIC ? from.int64() : null
}

/** Reads the file in `directory`, whose entries are `names`. */
export async function loadPurgeOffset(
  disk: Disk,
  directory: string,
  names: readonly string[],
): Promise<StoredPurgeOffset> {
  const values: number[] = []
  const found = PURGE_OFFSET_FILES.filter((name) => names.includes(name))
  for (const name of found) {
    const bytes = await readIfPresent(disk, `${directory}/${name}`)
    const value = bytes && decodePurgeOffset(bytes)
    if (value !== null) values.push(value)
  }
  if (values.length > 0) return Math.max(...values)
  return found.length === 0 ? 'missing' : 'damaged'
}

/** The end of the records that compaction has processed, or 0 if it has processed none. */
export function compactedEnd({ segments }: Pick<OwningLog, 'segments'>): number {
  let end = 0
  for (const segment of segments) {
    const footer = segment.sealed?.footer
    if (footer?.compacted !== true) break
    end = Math.max(segment.base, Math.min(footer.cleanedTo, segment.end))
    if (end < segment.end) break
  }
  return end
}

/** The purge offset of one open log. Its changes must not overlap. */
export class PurgeOffset {
  readonly #log: OwningLog
  #value: number
  #file: 'stored' | 'missing' | 'damaged'

  /** Without a file, the offset is the highest possible one. An earlier version wrote none. */
  constructor(log: OwningLog, stored: StoredPurgeOffset) {
    this.#log = log
    this.#file = typeof stored === 'number' ? 'stored' : stored
    if (typeof stored === 'number') this.#value = stored
    else this.#value = stored === 'missing' ? compactedEnd(log) : log.active.base
  }

  get value(): number {
    return this.#value
  }

  /** Below this offset, no record is left that a later one below it cancels. */
  get cleanedTo(): number {
    return Math.max(compactedEnd(this.#log), this.#value)
  }

  /** The files that are old copies. They may have values whose tombstones the log has purged. */
  get staleSegments(): Segment[] {
    const value = this.#value
    if (value === 0 || this.#file !== 'stored') return []
    const { segments } = this.#log
    // A round rewrites all segments from the first on, and gives each a limit.
    const lastRewritten = segments.findLastIndex(
      ({ base, sealed }) =>
        sealed !== null && sealed.footer.cleanedTo > base && sealed.footer.purgeLimit >= 0,
    )
    return segments.filter(({ base, sealed, isCompacted }, i) => {
      if (sealed === null || base >= value) return false
      const { purgeLimit, cleanedTo, sections } = sealed.footer
      if (purgeLimit >= 0) return purgeLimit < value
      // A stub has no limit, and release 0.3.0 gave some repaired segments none.
      return i < lastRewritten && sections.length > 0 && !(isCompacted && cleanedTo === base)
    })
  }

  /** The files of release 0.3.0 or older that would be old copies without a sign of it. */
  get uncheckedSegments(): Segment[] {
    const { segments } = this.#log
    const end = Math.max(this.#value, segments.findLast((one) => one.isCompacted)?.end ?? 0)
    const stale = this.staleSegments
    return segments.filter((segment) => {
      const footer = segment.sealed?.footer
      if (footer === undefined || segment.base >= end || stale.includes(segment)) return false
      return footer.purgeLimit < 0 && footer.sections.length > 0
    })
  }

  /** Durably raises the offset. Call it before each compacted segment enters the log. */
  async raise(to: number): Promise<void> {
    if (to > this.#value || this.#file !== 'stored') await this.#save(Math.max(to, this.#value))
  }

  /** The log is being emptied at `base`, which deletes the files. `reset` must follow. */
  onEmptied(base: number): void {
    this.#value = Math.min(this.#value, base)
    this.#file = 'missing'
  }

  /**
   * Durably replaces the offset of a log that has just been emptied, which deletes its files. Waits
   * for space, because until then a restart would find another offset than memory has.
   */
  async reset(to: number): Promise<void> {
    if (to > 0 || this.#value > 0 || this.#file !== 'missing')
      await this.#log.host.retry(() => this.#save(to), this.#log)
  }

  /** Whether the directory should have a valid file. */
  get isStored(): boolean {
    return this.#file === 'stored'
  }

  /** Replaces a damaged file. It may overlap with other changes. */
  rewrite(): Promise<void> {
    return this.#save(null)
  }

  #save(wanted: number | null): Promise<void> {
    const log = this.#log
    const directory = partitionDirectory(log.identity)
    // A log that closes waits for this lock, so no file appears in a deleted directory.
    return log.withSegmentLock(async () => {
      if (log.closed) return
      const value = wanted ?? this.#value
      const to = new Writer(SIZE)
      to.uint32(MAGIC)
      to.int64(value)
      to.uint32(crc32c(to.bytes()))
      const { directories, disk } = log.host
      await directories.within(directory, async () => {
        for (const name of PURGE_OFFSET_FILES)
          await replaceFile(disk, `${directory}/${name}`, to.bytes(), { durable: true })
      })
      this.#value = value
      this.#file = 'stored'
    })
  }
}
