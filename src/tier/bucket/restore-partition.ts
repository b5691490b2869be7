// Brings one partition back from its archive: its leader's next epoch is written into the manifest,
// which shuts out whoever led it before; what may have been acknowledged behind the archive is
// declared as a gap, in the archive and on this disk; and where the log starts, here and there, is
// written down as a running log would have. The records themselves are read from the bucket.
//
//   gap in the store ──▶ manifest of the next epoch that names it ──▶ gap and starts on disk
import { hex } from '../../base/bytes.ts'
import { FormatError, OperatingError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { leaderEpoch, offset, type LeaderEpoch, type Offset } from '../../base/units.ts'
import { Semaphore } from '../../flow/semaphore.ts'
import { Directories } from '../../log/store/directories.ts'
import { partitionDirectory } from '../../log/store/log-host.ts'
import { saveLogStart } from '../../log/partition/log-start.ts'
import { segmentPath } from '../../log/segment/segment.ts'
import {
  FOOTER_BYTES,
  SectionKind,
  decodeFooter,
  sectionOf,
} from '../../log/segment/segment-format.ts'
import { decodeProducers } from '../../log/state/producer-snapshot.ts'
import { Producers, type ProducerLimits } from '../../log/state/producers.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk } from '../../ports/disk.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { headKey, segmentKey } from '../keys.ts'
import { withLineage, withSegments } from '../manifest/change.ts'
import type { SegmentEntry } from '../manifest/entry.ts'
import { archiveEnd, archiveSize, type Manifest } from '../manifest/manifest.ts'
import { placeKey } from '../read/blocks.ts'
import { locateOffset } from '../read/locate.ts'
import { PageCache } from '../read/pages.ts'
import { SplicedFile } from '../upload/spliced-file.ts'
import { PartitionArchive, readHead, type ArchiveOwner } from '../upload/partition-archive.ts'
import { putSegment } from '../upload/put-object.ts'
import { SegmentObject } from '../upload/segment-object.ts'
import { saveCopy } from './manifest-copy.ts'
import { OffsetGap, type GapTools } from './offset-gap.ts'

/** What a partition is restored through. */
export interface RestorePartitionPorts extends GapTools {
  readonly disk: Disk
  readonly store: ObjectStore
  /** How often the cluster has been restored, this time included. */
  readonly generation: number
}

/** What was brought back. */
export interface RestoredPartition {
  /** The epoch in which the partition goes on, or one before it. */
  readonly epoch: LeaderEpoch
  /** Archived records. */
  readonly records: number
  /** Exclusive end of the offsets that may have a record. */
  readonly archivedEnd: Offset
  /** Where new records begin. */
  readonly nextOffset: Offset
}

const PAGES_BYTES = 1 << 24
/** Races against a leader of the old life that a restore may lose. */
const RACES_MAX = 8
/** However many producers a partition may remember now, and for however long. */
const ANY_PRODUCERS: ProducerLimits = { producersMax: Number.MAX_SAFE_INTEGER, expirationMs: 1 }

/** Restores a partition; null when the bucket has nothing of it. */
export async function restorePartition(
  ports: RestorePartitionPorts,
  owner: ArchiveOwner,
): Promise<RestoredPartition | null> {
  const { store, crypto } = ports
  const key = headKey(owner)
  const found = await store.get(key)
  if (found === null) return null
  const { writerEpoch } = readHead(crypto, key, owner, found.bytes)
  return takeOver(ports, owner, leaderEpoch(Math.max(owner.epoch, writerEpoch) + 1))
}

/**
 * Begins a partition of which the bucket had nothing: an empty manifest shuts out whoever led it
 * before and had not archived anything yet, and would else archive records of another history under
 * the same offsets. What has been archived at the last moment is restored.
 */
export async function beginPartition(
  ports: RestorePartitionPorts,
  owner: ArchiveOwner,
): Promise<RestoredPartition> {
  return (
    (await restorePartition(ports, owner)) ?? takeOver(ports, owner, leaderEpoch(owner.epoch + 1))
  )
}

/**
 * Replaces the manifest once, by one of the next epoch that ends with the gap: there is no moment
 * in which its archive goes on without.
 */
async function takeOver(
  ports: RestorePartitionPorts,
  owner: ArchiveOwner,
  epoch: LeaderEpoch,
): Promise<RestoredPartition> {
  const { store, crypto, generation } = ports
  const pages = new PageCache(crypto, PAGES_BYTES)
  const deps = { store, crypto, pages, generation: () => generation }
  const archive = new PartitionArchive(deps, { ...owner, epoch })
  for (let race = 0; race < RACES_MAX; race++) {
    const before = await archive.load()
    const gap = new OffsetGap(archiveEnd(before))
    const { base: archivedEnd, end: nextOffset } = gap
    const producers = await producersAt(store, crypto, before, pages)
    const segment = gap.segment(ports, epoch, producers)
    const entry = await putGap(ports, { ...owner, epoch }, segment)
    const manifest = await archive.change((now) => {
      const isOurs = now.sequence === 0 || now.writerEpoch < epoch
      if (!isOurs || archiveEnd(now) !== archivedEnd) return null
      const lineage = [{ epoch, start: archivedEnd }]
      // What followed an archive in another store goes on by itself.
      return { ...withLineage(withSegments(now, [entry]), lineage), isCopy: false }
    })
    if (manifest.entries.at(-1)?.nonce === entry.nonce) {
      await bringHome(ports, manifest, archivedEnd, segment)
      return { epoch, records: archiveSize(manifest).records, archivedEnd, nextOffset }
    }
    if (manifest.writerEpoch >= epoch) break
  }
  throw new OperatingError(
    'retry',
    `Cannot restore ${owner.topicName}-${owner.partition}: a leader of the old life has ` +
      'archived at this moment; stop it, or try again',
  )
}

/** Puts the segment of a gap like any other; what a manifest may say of it. */
async function putGap(
  { store, crypto }: RestorePartitionPorts,
  owner: ArchiveOwner,
  segment: Uint8Array,
): Promise<SegmentEntry> {
  const object = await SegmentObject.open(crypto, new SplicedFile('a gap', [segment]))
  const { epoch } = owner
  const { baseOffset: base } = object.footer
  const nonce = hex(crypto.randomBytes(8))
  const slots = new Semaphore({ unitsMax: 1, waitersMax: 0 })
  await putSegment(
    { store, crypto, slots },
    { key: segmentKey(owner, { base, epoch, nonce }), object },
  )
  return object.entry({ epoch, nonce, base })
}

/** Leaves on this disk what a log opens with: the gap, which is all that lies here, and starts. */
async function bringHome(
  { disk, crypto }: RestorePartitionPorts,
  manifest: Manifest,
  base: Offset,
  segment: Uint8Array,
): Promise<void> {
  const identity = { topicId: manifest.topicId, index: manifest.partition }
  const directory = partitionDirectory(identity)
  await new Directories(disk).make(directory)
  const file = await disk.open(segmentPath(identity, base), { mode: 'create' })
  try {
    await file.writeBehind(0, segment)
    await file.sync()
  } finally {
    await file.close()
  }
  // Syncs the directory as well.
  await saveLogStart(disk, directory, { log: manifest.logStart, local: base })
  await saveCopy({ disk, crypto }, manifest)
}

/** The producers of the archive's last batches, which the newest segment's trailer knows. */
async function producersAt(
  store: ObjectStore,
  crypto: Crypto,
  manifest: Manifest,
  pages: PageCache,
): Promise<Producers> {
  if (manifest.pages.length + manifest.entries.length === 0) return new Producers(ANY_PRODUCERS)
  const last = offset(archiveEnd(manifest) - 1)
  const entry = await locateOffset(manifest, last, (ref) => pages.load(store, manifest, ref))
  if (entry === null) throw new FormatError('An archive has its last offset')
  const key = placeKey({ store, identity: manifest, entry })
  const range = { from: entry.dataLength, to: entry.objectBytes }
  const trailer = (await store.get(key, { range }))?.bytes
  try {
    if (trailer?.length !== range.to - range.from) throw new FormatError('It is cut short')
    return decodeTrailer(crypto, trailer, entry)
  } catch (error) {
    if (!(error instanceof FormatError)) throw error
    const what = `Cannot restore ${key}: its trailer is not what was archived`
    throw new OperatingError('corrupt', what, error)
  }
}

/** The producers in a trailer. Throws FormatError unless every byte of it is as it was written. */
function decodeTrailer(
  crypto: Crypto,
  trailer: Uint8Array,
  { objectBase, end, dataLength, objectBytes }: SegmentEntry,
): Producers {
  const footer = decodeFooter(crypto, trailer, objectBytes)
  const isOurs =
    footer.baseOffset === objectBase &&
    footer.endOffset === end &&
    footer.dataLength === dataLength &&
    footer.trailerCrc === crypto.crc32c(trailer.subarray(0, trailer.length - FOOTER_BYTES))
  const place = sectionOf(footer, SectionKind.producers)
  if (!isOurs || place === null) throw new FormatError('It is not that of the segment')
  const at = place.position - dataLength
  return decodeProducers(new Reader(trailer.subarray(at, at + place.length)), ANY_PRODUCERS)
}
