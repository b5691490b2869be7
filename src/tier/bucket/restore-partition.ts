// Restores one partition from its archive. The records stay in the bucket, and a compacted log
// also returns to the disk.
//
// 1. Upload an offset gap that covers records acknowledged but never archived.
// 2. Write a manifest with the gap and the next leader epoch. This fences the previous leader.
// 3. Write the gap segment and the start offsets to local disk, as a running log would.
import { OperatingError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { leaderEpoch, type LeaderEpoch, type Offset } from '../../base/units.ts'
import { Semaphore } from '../../flow/semaphore.ts'
import { Directories } from '../../log/store/directories.ts'
import { partitionDirectory } from '../../log/store/log-host.ts'
import { saveLogStart } from '../../log/partition/log-start.ts'
import { segmentPath } from '../../log/segment/segment.ts'
import { decodeProducers } from '../../log/state/producer-snapshot.ts'
import { Producers, type ProducerLimits } from '../../log/state/producers.ts'
import type { Disk } from '../../ports/disk.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { downloadSegments, type DownloadPorts } from '../compacted/download.ts'
import { headKey, newObjectId, segmentKey, type ArchiveIdentity } from '../keys.ts'
import { withLineage, withSegments } from '../manifest/change.ts'
import type { SegmentEntry } from '../manifest/entry.ts'
import { archiveEnd, archiveSize, type Manifest } from '../manifest/manifest.ts'
import { readArchiveEnd } from '../read/archive-end.ts'
import { PageCache } from '../read/page-cache.ts'
import { SplicedFile } from '../upload/spliced-file.ts'
import { readHead } from '../manifest/head.ts'
import { PartitionArchive, type ArchiveOwner } from '../upload/partition-archive.ts'
import { putSegment } from '../upload/put-object.ts'
import { SegmentObject } from '../upload/segment-object.ts'
import { saveLocalManifest } from './local-manifest.ts'
import { OffsetGap, type GapTools } from './offset-gap.ts'

/** Dependencies of a partition restore. */
export interface RestorePartitionPorts extends GapTools {
  readonly disk: Disk
  readonly store: ObjectStore
  /** The cluster's restore count, including this restore. */
  readonly generation: number
  /** Whether the partition needs its whole log on disk. By default none does. */
  isCompacted?(manifest: Manifest): boolean
}

/** The result of a partition restore. */
export interface RestoredPartition {
  /** The epoch written to the manifest. The partition continues in this epoch or a later one. */
  readonly epoch: LeaderEpoch
  /** Number of archived records. */
  readonly records: number
  /** Exclusive end of the offsets that may have a record. */
  readonly archivedEnd: Offset
  /** Offset of the first new record. */
  readonly nextOffset: Offset
}

const PAGES_BYTES = 1 << 24
/** Attempts before a restore gives up racing a leader of the old life. */
const ATTEMPTS_MAX = 8
/** Limits that accept every stored producer, whatever the current settings. */
const ANY_PRODUCERS: ProducerLimits = { producersMax: Number.MAX_SAFE_INTEGER, expirationMs: 1 }

/** Reads the objects that `restorePartition` needs, without writing. Throws like it. */
export async function checkRestorable(
  { store, crypto }: Pick<RestorePartitionPorts, 'store' | 'crypto'>,
  identity: ArchiveIdentity,
): Promise<void> {
  const key = headKey(identity)
  const found = await store.get(key)
  if (found === null) return
  const pages = new PageCache(crypto, PAGES_BYTES)
  await readArchiveEnd({ store, crypto, pages }, readHead(crypto, key, identity, found.bytes))
}

/** Restores a partition. Returns null if it has no manifest. */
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
 * Initialises a partition that had no manifest. Writing one fences the previous leader, which could
 * otherwise archive different records at the same offsets. If a manifest has appeared in the
 * meantime, the partition is restored from it.
 */
export async function beginPartition(
  ports: RestorePartitionPorts,
  owner: ArchiveOwner,
): Promise<RestoredPartition> {
  return (
    (await restorePartition(ports, owner)) ?? takeOver(ports, owner, leaderEpoch(owner.epoch + 1))
  )
}

/** Raises the epoch and appends the gap in one write, so the new epoch never lacks the gap. */
async function takeOver(
  ports: RestorePartitionPorts,
  owner: ArchiveOwner,
  epoch: LeaderEpoch,
): Promise<RestoredPartition> {
  const { store, crypto, generation } = ports
  const pages = new PageCache(crypto, PAGES_BYTES)
  const deps = { store, crypto, pages, generation: () => generation }
  const archive = new PartitionArchive(deps, { ...owner, epoch })
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const before = await archive.load()
    const gap = new OffsetGap(archiveEnd(before))
    const { base: archivedEnd, end: nextOffset } = gap
    const encoded = (await readArchiveEnd(deps, before)).producers
    const producers =
      encoded === null
        ? new Producers(ANY_PRODUCERS)
        : decodeProducers(new Reader(encoded), ANY_PRODUCERS)
    const segment = gap.segment(ports, epoch, producers)
    const entry = await putGap(ports, { ...owner, epoch }, segment)
    const manifest = await archive.change((current) => {
      const canTakeOver = current.sequence === 0 || current.writerEpoch < epoch
      if (!canTakeOver || archiveEnd(current) !== archivedEnd) return null
      const lineage = [{ epoch, start: archivedEnd }]
      // Restoring from a mirror promotes it to primary.
      return { ...withLineage(withSegments(current, [entry]), lineage), isCopy: false }
    })
    if (manifest.entries.at(-1)?.nonce === entry.nonce) {
      await writeLocalFiles({ ...ports, pages }, manifest, archivedEnd, segment)
      return { epoch, records: archiveSize(manifest).records, archivedEnd, nextOffset }
    }
    if (manifest.writerEpoch >= epoch) break
  }
  throw new OperatingError(
    'retry',
    `Cannot restore ${owner.topicName}-${owner.partition}: a broker of the old cluster is ` +
      'still archiving; stop it, or try again',
  )
}

/** Uploads a gap segment and returns its manifest entry. */
async function putGap(
  { store, crypto }: RestorePartitionPorts,
  owner: ArchiveOwner,
  segment: Uint8Array,
): Promise<SegmentEntry> {
  const object = await SegmentObject.open(crypto, new SplicedFile('a gap', [segment]))
  const { epoch } = owner
  const { baseOffset: base } = object.footer
  const id = newObjectId(crypto, store)
  const slots = new Semaphore({ unitsMax: 1, waitersMax: 0 })
  await putSegment(
    { store, crypto, slots },
    { key: segmentKey(owner, { base, epoch, ...id }), object },
  )
  return object.entry({ epoch, ...id, base })
}

/** Writes the files that the log needs to open: gap segment, start offsets and manifest copy. */
async function writeLocalFiles(
  ports: RestorePartitionPorts & DownloadPorts,
  manifest: Manifest,
  base: Offset,
  segment: Uint8Array,
): Promise<void> {
  const { disk, crypto } = ports
  const { logStart } = manifest
  const identity = { topicId: manifest.topicId, index: manifest.partition }
  const directory = partitionDirectory(identity)
  await new Directories(disk).make(directory)
  const isWhole = ports.isCompacted?.(manifest) === true
  if (isWhole) await downloadSegments(ports, manifest, base)
  const file = await disk.open(segmentPath(identity, base), { mode: 'create' })
  try {
    await file.writeBehind(0, segment)
    await file.sync()
  } finally {
    await file.close()
  }
  // Syncs the directory as well.
  await saveLogStart(disk, directory, { log: logStart, local: isWhole ? logStart : base })
  await saveLocalManifest({ disk, crypto }, manifest)
}
