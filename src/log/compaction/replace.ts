// Replaces a group of segments with their compacted version, on disk and in the log.
//
//   <first>.cleaned ──rename──▶ <first>.seg ──sync directory──▶ delete the other sources
//
// Every step is crash-safe. The new file is durable before the rename, and the rename is durable
// before the other sources are deleted. The new footer records the offsets covered, so recovery
// recognizes leftover sources. In-flight reads keep the old file's handle and never reopen its
// path.
//
// Any other overlap of segments is corruption. The footer also records the clean offset. Unlike
// Kafka's separate checkpoint file, it cannot be lost or disagree with a restored log.
import { must } from '../../base/assert.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import type { Segment } from '../segment/segment.ts'
import type { CleanedFile } from './cleaned-file.ts'

/**
 * Replaces the adjacent `sources` with `replacement`, whose `file` must be finished. Returns false
 * and changes nothing if a source was removed or the log is closed. Propagates disk errors. An
 * error before the rename leaves the log unchanged. If the directory sync fails, either file is
 * valid.
 */
export async function replaceSegments(
  log: PartitionLog,
  sources: readonly Segment[],
  file: CleanedFile,
  replacement: Segment,
): Promise<boolean> {
  let isReplaced = false
  const others = sources.slice(1)
  const replacing = log.withSegmentLock(async () => {
    if (!containsSegments(log, sources)) return
    const { disk } = log.host
    const first = must(sources[0], 'A group has a segment')
    const release = await first.bytes.hold()
    try {
      await disk.rename(file.path, file.target)
      isReplaced = true
      await disk.syncDirectory(first.bytes.directory)
    } finally {
      if (isReplaced) log.segments.splice(log.segments.indexOf(first), sources.length, replacement)
      release?.()
      if (isReplaced) for (const segment of sources) await segment.retire()
    }
    for (const segment of others) await segment.remove()
  })
  await replacing.catch((error: unknown) => {
    if (isReplaced) log.leftovers.addSegments(others, error)
    throw error
  })
  return isReplaced
}

/** Whether the log is open and still contains `sources` as adjacent segments. */
export function containsSegments(log: PartitionLog, sources: readonly Segment[]): boolean {
  const at = log.segments.indexOf(must(sources[0], 'A group has a segment'))
  return !log.closed && at >= 0 && sources.every((segment, i) => log.segments[at + i] === segment)
}
