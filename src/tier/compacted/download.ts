// Writes the archived segments of a compacted partition to the disk of a restored broker.
// Compaction and table indexes read only the local log. An object may begin with offsets that an
// earlier one has, so each file gets the batches of its entry and a new trailer.
import { concatBytes } from '../../base/bytes.ts'
import { OperatingError } from '../../base/errors.ts'
import { MiB, offset, type Offset } from '../../base/units.ts'
import { Semaphore } from '../../flow/semaphore.ts'
import { firstDirtyOf, type CompactionSegment } from '../../log/compaction/plan.ts'
import { sealTrailer } from '../../log/segment/sealed-segment.ts'
import { SegmentBuilder } from '../../log/segment/segment-builder.ts'
import { segmentPath } from '../../log/segment/segment.ts'
import { AbortedList } from '../../log/state/aborted.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk } from '../../ports/disk.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import * as header from '../../record/header.ts'
import { entryKey, type SegmentEntry } from '../manifest/entry.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { BlockReader } from '../read/block-reader.ts'
import type { PageCache } from '../read/page-cache.ts'
import { UNPOOLED_MEMORY } from '../read/read-memory.ts'
import { readTrailer, type DecodedTrailer } from '../repair/survey.ts'
import { ArchiveCopy } from './archive-copy.ts'

/** The ports that read an archive without a broker. */
export interface ArchivePorts {
  readonly store: ObjectStore
  readonly crypto: Crypto
  readonly pages: PageCache
}

/** Dependencies of `downloadSegments`. */
export interface DownloadPorts extends ArchivePorts {
  readonly disk: Disk
}

const IN_FLIGHT_BYTES = 64 * MiB

/** Opens one version of an archive for a single pass, without a cache. */
export function openArchive(ports: ArchivePorts, manifest: Manifest): ArchiveCopy {
  const inFlightBytes = new Semaphore({ unitsMax: IN_FLIGHT_BYTES, waitersMax: 64 })
  const reading = { crypto: ports.crypto, memory: UNPOOLED_MEMORY, cache: null, inFlightBytes }
  const blocks = new BlockReader(reading, { aheadBytesMax: 0 })
  return new ArchiveCopy({ ...ports, blocks }, manifest)
}

/**
 * Writes and syncs the segments of `manifest` below `end`. The partition's directory must exist.
 * Throws `corrupt` or `absent` if an object is damaged.
 */
export async function downloadSegments(
  ports: DownloadPorts,
  manifest: Manifest,
  end: Offset,
): Promise<void> {
  const copy = openArchive(ports, manifest)
  const entries = (await copy.entries()).filter(
    (entry) => entry.end > manifest.logStart && entry.base < end,
  )
  const segments: CompactionSegment[] = []
  for (const entry of entries)
    segments.push({ ...entry, footer: (await trailerOf(ports, manifest, entry)).footer })
  if (entries.length === 0) return
  const firstDirty = firstDirtyOf(segments)
  for (const entry of entries) await download(ports, copy, entry, firstDirty)
}

async function trailerOf(
  { store, crypto }: ArchivePorts,
  manifest: Manifest,
  entry: SegmentEntry,
): Promise<DecodedTrailer> {
  const trailer = await readTrailer(crypto, { store, identity: manifest, entry })
  if (trailer !== null) return trailer
  const key = entryKey(manifest, entry)
  throw new OperatingError('corrupt', `Cannot restore ${key}: it is missing or damaged`)
}

/** The restored log takes `firstDirty` as its purge offset, so each file must allow that. */
async function download(
  ports: DownloadPorts,
  copy: ArchiveCopy,
  entry: SegmentEntry,
  firstDirty: Offset,
): Promise<void> {
  const { disk, crypto } = ports
  const { manifest } = copy
  const trailer = await trailerOf(ports, manifest, entry)
  const { footer, producers } = trailer
  // The log start may be inside a batch, which must stay whole.
  const base = entry.base <= manifest.logStart ? entry.objectBase : entry.base
  const builder = new SegmentBuilder(base, crypto)
  const identity = { topicId: manifest.topicId, index: manifest.partition }
  const file = await disk.open(segmentPath(identity, base), { mode: 'create' })
  try {
    let hasHoles = footer.compacted
    for await (const batches of copy.batches(entry, entry.base)) {
      const position = builder.dataLength
      const kept = batches.filter((batch) => header.uncheckedBaseOffset(batch, 0) >= base)
      for (const batch of kept) {
        hasHoles ||= header.uncheckedBaseOffset(batch, 0) > builder.endOffset
        builder.append(batch, 0, batch.length)
      }
      if (kept.length > 0) await file.writeBehind(position, concatBytes(kept))
    }
    const aborted = new AbortedList()
    for (const span of trailer.aborted.spans) if (span.lastOffset >= base) aborted.push(span)
    const cleanedTo = offset(Math.max(footer.cleanedTo, base))
    const compacted = { endOffset: entry.end, cleanedTo, maxEpoch: footer.maxEpoch }
    hasHoles ||= builder.endOffset < entry.end
    const lineage = trailer.lineage.slice(base, entry.end)
    const purgeLimit = footer.purgeLimit < 0 ? undefined : Math.max(footer.purgeLimit, firstDirty)
    const input = { builder, aborted, lineage, producers, purgeLimit }
    const sealed = sealTrailer(crypto, { ...input, ...(hasHoles && { compacted }) })
    await file.writeBehind(builder.dataLength, new Uint8Array(sealed))
    await file.sync()
  } finally {
    await file.close()
  }
}
