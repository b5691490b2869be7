// Merges adjacent small segments into one object. Low-traffic partitions roll by time, and many
// small objects are expensive to store and slow to read. The merged segment is built in memory from
// verified bytes and gets a new trailer. It is then uploaded and checked like any other segment.
// The replaced objects are deleted after the grace period.
//
// Retention deletes a segment with its newest record. A merged segment must therefore stay short,
// or each merge would renew the records in it, and they would never expire.
import { must } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { MiB } from '../../base/units.ts'
import { SEGMENT_OFFSETS_MAX } from '../../log/segment/sparse-index.ts'
import { SegmentBuilder } from '../../log/segment/segment-builder.ts'
import { indexCache, SealedSegment, sealTrailer } from '../../log/segment/sealed-segment.ts'
import {
  SectionKind,
  checkSection,
  decodeFooter,
  sectionOf,
  type SegmentFooter,
} from '../../log/segment/segment-format.ts'
import { AbortedList } from '../../log/state/aborted.ts'
import { Lineage } from '../../log/state/lineage.ts'
import type { LogSettings } from '../../log/store/log-host.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { ObjectMemory } from '../../ports/object-store.ts'
import type { SegmentEntry } from '../manifest/entry.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { placeKey, type SegmentLocation } from '../read/block-reader.ts'
import { areValidBlocks } from '../read/verify-blocks.ts'
import { BatchStream } from './batch-stream.ts'
import { SplicedFile } from './spliced-file.ts'
import type { PartMemory } from './part-memory.ts'
import { SegmentObject } from './segment-object.ts'

/** Maximum data size of a merged segment. */
const MERGED_BYTES_MAX: number = 16 * MiB
/** Larger segments are never merged. */
const SMALL_BYTES: number = MERGED_BYTES_MAX / 8
/** Minimum number of segments that justifies a merge. */
const COUNT_MIN = 8

/** The indexes `[from, to)` of the manifest entries to merge. */
export interface MergePlan {
  readonly from: number
  readonly to: number
}

/** The settings that bound a merged segment. */
export type MergeSettings = Pick<
  LogSettings,
  'retentionMs' | 'retentionBytes' | 'segmentMs' | 'segmentBytes'
>

/** A merge delays retention no more than a local segment may, and by a quarter at most. */
const limitOf = (retention: number, segment: number): number =>
  retention < 0 ? Infinity : Math.min(segment, retention / 4)

/** Whether a log's archive gets merges. Compaction joins segments itself, and a lock keeps them. */
export const isMerged = (settings: LogSettings): boolean =>
  settings.compaction === null && settings.archive !== null && settings.lockMode === undefined

/** The end of the segments that no merge will take. It takes none below `offlineEnd`. */
export function settledEnd(
  { entries, compacted }: Manifest,
  settings: LogSettings,
  offlineEnd: number,
): number {
  if (!isMerged(settings)) return Infinity
  const { from } = openRun(entries, settings, Math.max(compacted?.end ?? 0, offlineEnd))
  return entries[from]?.base ?? Infinity
}

/**
 * Selects the oldest run of small segments worth merging, or returns null. Segments below
 * `compactedEnd` may have holes, which a merged segment cannot.
 */
export function planMerge(
  entries: readonly SegmentEntry[],
  settings: MergeSettings,
  compactedEnd = 0,
): MergePlan | null {
  const run = openRun(entries, settings, compactedEnd)
  return run.to - run.from >= COUNT_MIN ? run : null
}

/** The oldest run worth merging, or else the last run, which later segments may extend. */
function openRun(
  entries: readonly SegmentEntry[],
  settings: MergeSettings,
  compactedEnd = 0,
): MergePlan {
  const spanMsMax = limitOf(settings.retentionMs, settings.segmentMs)
  const bytesMax = Math.min(
    limitOf(settings.retentionBytes, settings.segmentBytes),
    MERGED_BYTES_MAX,
  )
  let from = 0
  let run = NO_RUN
  for (const [i, entry] of entries.entries()) {
    const isCandidate = entry.base >= compactedEnd && isMergeable(entry)
    if (isCandidate) {
      run = extended(run, entry)
      const offsets = entry.end - (entries[from]?.base ?? entry.base)
      const fits = run.bytes <= bytesMax && run.newestMs - run.oldestMs <= spanMsMax
      if (fits && offsets <= SEGMENT_OFFSETS_MAX) continue
    }
    if (i - from >= COUNT_MIN) return { from, to: i }
    from = isCandidate ? i : i + 1
    run = isCandidate ? extended(NO_RUN, entry) : NO_RUN
  }
  return { from, to: entries.length }
}

/** The size and the times of adjacent segments. */
const NO_RUN = { bytes: 0, oldestMs: Infinity, newestMs: -Infinity }

const extended = (run: typeof NO_RUN, entry: SegmentEntry): typeof NO_RUN => ({
  bytes: run.bytes + entry.dataLength,
  oldestMs: entry.minTimestamp < 0 ? run.oldestMs : Math.min(run.oldestMs, entry.minTimestamp),
  newestMs: Math.max(run.newestMs, entry.maxTimestamp),
})

/** Whether a segment is small and uses its whole object. Gaps stay separate to remain visible. */
const isMergeable = ({ dataLength, objectBase, base, recordCount }: SegmentEntry): boolean =>
  dataLength <= SMALL_BYTES && objectBase === base && recordCount > 0

/** Buffer pools for a merge. Without them it allocates. */
export interface MergeMemory {
  /** Pool for the input objects. */
  readonly reading?: ObjectMemory
  /** Pool for the upload parts. */
  readonly sending?: PartMemory
}

/** A merged segment. Call `release` after the upload to return its buffers. */
export interface Merged {
  readonly object: SegmentObject
  release(): void
}

/** A downloaded input segment. */
interface Fetched {
  /** The whole object, borrowed from the pool. */
  readonly bytes: Uint8Array
  readonly entry: SegmentEntry
  readonly data: Uint8Array
  readonly trailer: Uint8Array
  readonly footer: SegmentFooter
}

/**
 * Downloads the consecutive segments in `places` and merges them. Throws `corrupt` if one fails
 * verification, and `absent` if one is missing.
 */
export async function mergeSegments(
  crypto: Crypto,
  places: readonly SegmentLocation[],
  memory: MergeMemory = {},
): Promise<Merged> {
  const fetched: Fetched[] = []
  const release = (): void => {
    for (const { bytes } of fetched.splice(0)) memory.reading?.give(bytes)
  }
  try {
    for (const place of places) fetched.push(await fetchWhole(crypto, place, memory.reading))
    const file = new SplicedFile('a merged segment', await mergedParts(crypto, fetched))
    const options = memory.sending === undefined ? {} : { memory: memory.sending }
    const object = await SegmentObject.open(crypto, file, options)
    const dataLength = fetched.reduce((sum, { data }) => sum + data.length, 0)
    const last = must(fetched.at(-1), 'A last segment')
    if (object.footer.dataLength !== dataLength || object.footer.endOffset !== last.entry.end) {
      throw new OperatingError('corrupt', 'Cannot merge segments that do not follow each other')
    }
    return { object, release }
  } catch (error) {
    release()
    throw error
  }
}

/** Returns the batches of all segments, followed by a combined trailer. */
async function mergedParts(crypto: Crypto, fetched: readonly Fetched[]): Promise<Uint8Array[]> {
  const first = must(fetched[0], 'A first segment')
  const last = must(fetched.at(-1), 'A last segment')
  const builder = new SegmentBuilder(first.entry.base, crypto, first.footer.indexInterval)
  const batches = new BatchStream(crypto, (headerView, length) => {
    builder.append(headerView, 0, length)
  })
  const aborted = new AbortedList()
  const lineage = new Lineage()
  for (const segment of fetched) {
    batches.push(segment.data)
    const list = readSection(crypto, segment, SectionKind.aborted)
    if (list !== null) aborted.decode(new Reader(list))
    const epochs = readSection(crypto, segment, SectionKind.lineage)
    for (const { epoch, start } of epochs === null
      ? []
      : Lineage.decode(new Reader(epochs)).entries()) {
      if (epoch > (lineage.latestEpoch ?? -1)) lineage.append(epoch, start)
    }
  }
  batches.finish()
  const producers = await new SealedSegment(
    crypto,
    new SplicedFile('a merged segment', [last.bytes]),
    indexCache(MiB),
    last.footer,
  ).producers({ producersMax: Number.MAX_SAFE_INTEGER, expirationMs: 1 })
  const trailer = new Uint8Array(sealTrailer(crypto, { builder, aborted, lineage, producers }))
  return [...fetched.map(({ data }) => data), trailer]
}

async function fetchWhole(
  crypto: Crypto,
  place: SegmentLocation,
  memory: ObjectMemory | undefined,
): Promise<Fetched> {
  const { store, entry } = place
  const key = placeKey(place)
  const range = { from: 0, to: entry.objectBytes }
  const found = await store.get(key, { range, ...(memory && { memory }) })
  if (found === null) throw new OperatingError('absent', `Cannot merge ${key}: it is gone`)
  const { bytes } = found
  try {
    const isValid =
      bytes.length === entry.objectBytes && (await areValidBlocks(crypto, entry, 0, bytes))
    if (!isValid) {
      const text = `Cannot merge ${key}: its bytes are not what was archived`
      throw new OperatingError('corrupt', text)
    }
    const trailer = bytes.subarray(entry.dataLength)
    const footer = decodeFooter(crypto, trailer, bytes.length)
    return { entry, bytes, data: bytes.subarray(0, entry.dataLength), trailer, footer }
  } catch (error) {
    memory?.give(bytes)
    throw error
  }
}

function readSection(
  crypto: Crypto,
  { footer, trailer }: Fetched,
  kind: SectionKind,
): Uint8Array | null {
  const place = sectionOf(footer, kind)
  if (place === null) return null
  const at = place.position - footer.dataLength
  const bytes = trailer.subarray(at, at + place.length)
  checkSection(crypto, place, bytes)
  return bytes
}
