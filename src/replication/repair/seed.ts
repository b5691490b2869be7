// Fills the empty log of a compacted partition from its archive, so that the leader sends only the
// rest. An archive is a copy of committed records, like an older disk. The caller applies the purge
// rule to the result, whether it is complete or not.
import { FormatError } from '../../base/errors.ts'
import { leaderEpoch, offset } from '../../base/units.ts'
import type { PartitionLog } from '../../log/partition/partition-log.ts'
import type { LogSettings } from '../../log/store/log-host.ts'
import * as header from '../../record/header.ts'
import type { ArchiveCopy } from '../../tier/compacted/archive-copy.ts'
import {
  archiveBase,
  archiveEnd,
  archiveSize,
  type Manifest,
} from '../../tier/manifest/manifest.ts'
import { commonPrefix } from '../core/history.ts'
import type { Begin, EpochStart } from '../core/messages.ts'

/** The log that is being filled. */
export interface SeededLog {
  readonly log: PartitionLog
  /** Appends empty batches up to `end`. */
  fillTo(end: number): void
  /** Waits until the log can take more. Throws if it must not. */
  ready(): Promise<void>
}

/** Whether a log starts from its archive. Others leave the archived records in the bucket. */
export const isSeeded = ({ compaction, archive }: LogSettings): boolean =>
  compaction !== null && archive !== null

/** Whether the archive covers a log from `base` on, and the sender of `begin` may continue it. */
export function isUsableSeed(manifest: Manifest, base: number, begin: Begin): boolean {
  const end = archiveEnd(manifest)
  if (end <= base || end < begin.purgedTo) return false
  if (Math.max(archiveBase(manifest), manifest.logStart) > base) return false
  // A log may have replaced the archive while its topic was not compacted. Its purges are unknown.
  const isRaw = archiveSize(manifest).records >= end - archiveBase(manifest)
  if (manifest.compacted === undefined && !isRaw) return false
  // `tier recover` leaves no marks, because it may have taken an unfinished replacement.
  if (manifest.compacted?.marks.length === 0) return false
  return commonPrefix({ lineage: manifest.lineage, end }, begin)?.end === end
}

/**
 * Appends the archive's batches from the log's end on, in the epochs of `lineage`. Throws
 * FormatError if they do not fit it, and the errors of the store.
 */
export async function seed(
  { log, fillTo, ready }: SeededLog,
  copy: ArchiveCopy,
  lineage: readonly EpochStart[],
  signal: AbortSignal,
): Promise<void> {
  const starts = lineage.filter(({ epoch }) => epoch > (log.state.lineage.latestEpoch ?? -1))
  /** Fills the log up to `end`, and starts the epochs that begin below `limit` on the way. */
  const advance = (end: number, limit: number): void => {
    for (let next = starts[0]; next !== undefined && next.start < limit; next = starts[0]) {
      fillTo(next.start)
      log.startEpoch(leaderEpoch(next.epoch))
      starts.shift()
    }
    fillTo(end)
  }
  await log.purgeOffset.reset(copy.manifest.compacted?.purgedTo ?? 0)
  for (const entry of await copy.entries()) {
    if (entry.end <= log.nextOffset) continue
    const from = offset(Math.max(entry.base, log.nextOffset))
    for await (const batches of copy.batches(entry, from, signal)) {
      await ready()
      for (const batch of batches) {
        const base = header.uncheckedBaseOffset(batch, 0)
        if (base < log.nextOffset && header.recordCount(batch, 0) === 0) continue
        advance(base, base + 1)
        if (base !== log.nextOffset || header.leaderEpoch(batch, 0) !== log.epoch)
          throw new FormatError(`The archived batch at offset ${base} does not continue the log`)
        log.appendReplicated(batch, log.host.clock.wallMs())
      }
    }
    await ready()
    advance(entry.end, entry.end)
    log.roll()
  }
}
