// Finds archived records by timestamp, like the log's timestamp-search.ts does on disk. It locates
// the first segment and block whose running maximum reaches the target, then scans batches from
// there. This costs at most one more request than a read by offset.
import { offset, type Offset } from '../../base/units.ts'
import { DECOMPRESSED_MAX, scan, type FoundRecord } from '../../log/partition/timestamp-search.ts'
import * as header from '../../record/header.ts'
import { findTimestampInBatch } from '../../record/reader.ts'
import type { RecordTools } from '../../record/section.ts'
import type { Manifest } from '../manifest/manifest.ts'
import type { ColdReader } from './cold-reader.ts'
import { locateTime } from './locate.ts'

/** The first archived record of `[from, to)` at or after `timestampMs`; null when there is none. */
export async function findArchivedTime(
  reader: ColdReader,
  manifest: Manifest,
  tools: RecordTools,
  timestampMs: number,
  range: { readonly from: Offset; readonly to: Offset },
): Promise<FoundRecord | null> {
  const source = { compression: tools.compression, decompressedMax: DECOMPRESSED_MAX }
  for (let at = range.from; at < range.to;) {
    const entry = await locateTime(manifest, timestampMs, at, reader.loadPage)
    if (entry === null || entry.base >= range.to) return null
    const block = entry.blocks.firstReaching(timestampMs - entry.minTimestamp)
    if (block >= 0) {
      const first = entry.objectBase + entry.blocks.deltaAt(block)
      const start = offset(Math.max(first, entry.base, at))
      const end = offset(Math.min(entry.end, range.to))
      const found = await scan(reader, start, end, (bytes, position) => {
        if (header.maxTimestamp(bytes, position) < timestampMs) return null
        return findTimestampInBatch(bytes, position, timestampMs, source, range.from)
      })
      if (found !== null) return found
    }
    at = entry.end
  }
  return null
}

/** The largest timestamp of the pages and segments that end after `from`, or -1 if none. */
export function newestArchivedMs(manifest: Manifest, from: Offset): number {
  let newest = -1
  for (const range of [...manifest.pages, ...manifest.entries]) {
    if (range.end > from && range.maxTimestamp > newest) newest = range.maxTimestamp
  }
  return newest
}
