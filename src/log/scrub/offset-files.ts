// Verifies the small files in a partition's directory, and rewrites a damaged one from memory.
import { inspectFile, readSpan, type FileDamage, type ScrubPace } from '../../flow/inspection.ts'
import { twinOf } from '../../flow/twin-file.ts'
import { DIRECT_ALIGNMENT } from '../../ports/disk.ts'
import { PURGE_OFFSET_FILE, decodePurgeOffset } from '../compaction/purge-offset.ts'
import { decodeLogStart, logStartPath } from '../partition/log-start.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import { partitionDirectory } from '../store/log-host.ts'

/** Checks the files of the log's start offsets and purge offset. */
export const scrubOffsetFiles = async (
  log: PartitionLog,
  pace: ScrubPace,
): Promise<FileDamage[]> => [
  ...(await scrubLogStart(log, pace)),
  ...(await scrubPurgeOffset(log, pace, PURGE_OFFSET_FILE)),
  ...(await scrubPurgeOffset(log, pace, twinOf(PURGE_OFFSET_FILE))),
]

async function scrubPurgeOffset(
  log: PartitionLog,
  pace: ScrubPace,
  name: string,
): Promise<FileDamage[]> {
  const { purgeOffset, host } = log
  const { value, isStored } = purgeOffset
  if (!isStored) return []
  const path = `${partitionDirectory(log.identity)}/${name}`
  const reason = await inspectFile({ disk: host.disk, pace }, path, async (file) =>
    decodePurgeOffset(await readSpan(file, 0, DIRECT_ALIGNMENT)) === value
      ? null
      : 'The file is damaged or out of date',
  )
  if (reason === null) return []
  await purgeOffset.rewrite()
  // A change that was in flight explains the finding.
  return log.closed || purgeOffset.value !== value ? [] : [{ path, reason, isRepaired: true }]
}

async function scrubLogStart(log: PartitionLog, pace: ScrubPace): Promise<FileDamage[]> {
  const { disk } = log.host
  const path = logStartPath(partitionDirectory(log.identity))
  const saved = log.bounds.saved
  // Without the file, a log starts at its first segment.
  const isNeeded = saved.local > saved.log || saved.log > (log.segments[0]?.base ?? 0)
  let exists = false
  const reason = await inspectFile({ disk, pace }, path, async (file) => {
    exists = true
    const found = decodeLogStart(await readSpan(file, 0, DIRECT_ALIGNMENT))
    if (found === null) return 'The checksum does not match'
    return isNeeded && found.log < saved.log ? 'The file is out of date' : null
  })
  if (reason === null || !(isNeeded || exists)) return []
  const found: FileDamage[] = []
  await log.withSegmentLock(async () => {
    if (log.closed || log.isTruncating || log.bounds.saved !== saved) return
    await log.bounds.rewrite()
    found.push({ path, reason, isRepaired: true })
  })
  return found
}
