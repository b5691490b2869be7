// Restores one partition from its archive. The records stay in the bucket, and a compacted log
// also returns to the disk. If compaction has passed the cut, a past archive replaces the current.
//
// 1. Set aside the records beyond the cut, and upload the part of their first segment that stays.
// 2. Upload an offset gap that covers those records, and those acknowledged but never archived.
// 3. Write a manifest with the gap and the next leader epoch. This fences the previous leader.
// 4. Write the gap segment and the start offsets to local disk, as a running log would.
//
// A note on the disk precedes step 3. A repeated restore that finds the noted gap in the manifest
// goes on after that step, so no partition is truncated twice or gets two gaps.
import { must } from '../../../base/assert.ts'
import { OperatingError } from '../../../base/errors.ts'
import { leaderEpoch, offset, type LeaderEpoch, type Offset } from '../../../base/units.ts'
import { RACE_ATTEMPTS_MAX } from '../../../flow/retry-policies.ts'
import { Directories } from '../../../log/store/directories.ts'
import { partitionDirectory, type PartitionIdentity } from '../../../log/store/log-host.ts'
import { saveLogStart } from '../../../log/partition/log-start.ts'
import { segmentPath } from '../../../log/segment/segment.ts'
import { UNLIMITED_PRODUCERS } from '../../../log/state/producer-snapshot.ts'
import { Producers } from '../../../log/state/producers.ts'
import type { Disk } from '../../../ports/disk.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import {
  downloadSegments,
  openArchive,
  type ArchivePorts,
  type DownloadPorts,
} from '../../../tier/compacted/download.ts'
import { isLost, openPast, type PastName } from '../../../tier/compacted/past.ts'
import { copySegments, setAside } from '../../../tier/rewind/aside.ts'
import { shortenPast } from './return.ts'
import { putFile } from '../../../tier/rewind/rewind.ts'
import { Shortener, type Truncation, type Shortened } from '../../../tier/rewind/shorten.ts'
import { headKey, type ArchiveIdentity } from '../../../tier/keys.ts'
import { trimmed, withLineage, withSegments } from '../../../tier/manifest/change.ts'
import { entryKey } from '../../../tier/manifest/entry.ts'
import { archiveEnd, archiveSize, type Manifest } from '../../../tier/manifest/manifest.ts'
import { PageCache } from '../../../tier/read/page-cache.ts'
import { readTrailer } from '../../../tier/repair/survey.ts'
import { SplicedFile } from '../../../tier/upload/spliced-file.ts'
import { readHead } from '../../../tier/manifest/head.ts'
import { PartitionArchive, type ArchiveOwner } from '../../../tier/upload/partition-archive.ts'
import { deleteKeys, nullIfLocked } from '../../../tier/bucket/bulk-operations.ts'
import { saveLocalManifest } from '../../../tier/bucket/local-manifest.ts'
import { gapsBetween, spansGap } from '../../../tier/bucket/offset-gap.ts'
import type { GapTools, OffsetGap } from '../../../tier/bucket/offset-gap.ts'

/** Dependencies of a partition restore. */
export interface RestorePartitionPorts extends GapTools {
  readonly disk: Disk
  readonly store: ObjectStore
  /** The cluster's restore count, including this restore. */
  readonly generation: number
  /** Whether the partition needs its whole log on disk. By default none does. */
  isCompacted?(manifest: Manifest): boolean
  /** How to end the partition. By default it keeps its whole archive. */
  truncationOf?(identity: ArchiveIdentity): Truncation | null
  /** The past archive that takes the place of the current one, if any. */
  pastOf?(identity: ArchiveIdentity): PastName | undefined
  /** The first offset that a rewind has taken back, if the manifest has missed one. */
  voidFrom?(manifest: Manifest): number
  /** An offset that the partition has reached, whether or not its archive has. */
  knownEnd?(identity: ArchiveIdentity): number
  /** Durable notes by the nonce of their gap. Without them a restore cannot go on. */
  readonly notes?: {
    read(nonce: string): Promise<PartitionNote | null>
    write(nonce: string, note: PartitionNote): Promise<void>
  }
}

/** The work that remains once a partition's manifest is written. */
export interface PartitionNote {
  readonly restored: RestoredPartition
  /** The keys of the segments that the manifest has lost. */
  readonly removed: readonly string[]
  /** The segment of the last gap. */
  readonly segment: Uint8Array
  /** Set once a compacted log is on the disk. */
  readonly isDownloaded?: true
}

/** The state in which a restore leaves a partition. */
export interface PartitionOutcome extends Pick<
  Shortened,
  'isTransactional' | 'isPastCut' | 'untimedEnd' | 'isOffline'
> {
  /** Number of archived records that stay, and of those beyond the cut. Markers count. */
  readonly records: number
  readonly leftOut: number
  readonly logStart: Offset
  /** The start of the oldest open transaction, or `archivedEnd`. The broker aborts them all. */
  readonly stableEnd: Offset
  /** Exclusive end of the offsets that may have a record. */
  readonly archivedEnd: Offset
  /** The same, without the gaps of earlier restores that no archived record has followed. */
  readonly recordsEnd: Offset
  /** Offset of the first new record. */
  readonly nextOffset: Offset
}

/** The result of a partition restore. */
export interface RestoredPartition extends PartitionOutcome {
  /** The epoch written to the manifest. The partition continues in this epoch or a later one. */
  readonly epoch: LeaderEpoch
}

/** The steps of a partition restore, and their result. */
export interface PlannedPartition {
  readonly outcome: PartitionOutcome
  readonly shortened: Shortened
  readonly gaps: readonly OffsetGap[]
  /** The store with the objects of `shortened`, if those are of a past archive. */
  readonly pastStore?: ObjectStore | undefined
}

const PAGES_BYTES = 1 << 24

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

/** Works out how `restorePartition` would leave an archive, and writes nothing. */
export async function previewPartition(
  ports: Pick<
    RestorePartitionPorts,
    'store' | 'crypto' | 'truncationOf' | 'knownEnd' | 'pastOf' | 'voidFrom'
  >,
  manifest: Manifest,
): Promise<PlannedPartition> {
  const pages = new PageCache(ports.crypto, PAGES_BYTES)
  const truncation = ports.truncationOf?.(manifest) ?? null
  const voidFrom = ports.voidFrom?.(manifest)
  const reading = { ...ports, pages }
  const current = new Shortener(reading, manifest)
  const name = ports.pastOf?.(manifest)
  const past = name && (await openPast(reading, manifest, name))
  const shortened = await (past && truncation
    ? shortenPast(reading, { manifest, truncation }, past)
    : current.shorten(truncation, voidFrom))
  const { end, producers, records, isTransactional, isPastCut, untimedEnd } = shortened
  // The current archive has fewer records below the end than a past one.
  const below = past ? (await current.endAt(end)).records : records
  const gaps = gapsBetween(end, Math.max(archiveEnd(manifest), ports.knownEnd?.(manifest) ?? 0))
  const open = producers.parts.open.firstUndecided() ?? end
  const outcome = {
    records,
    logStart: manifest.logStart,
    stableEnd: offset(Math.max(open, manifest.logStart)),
    archivedEnd: end,
    recordsEnd: shortened.part === null ? endBeforeGaps(shortened.kept, end) : end,
    nextOffset: must(gaps.at(-1), 'A last gap').end,
    leftOut: archiveSize(trimmed(manifest, manifest.logStart).manifest).records - below,
    isTransactional,
    isPastCut,
    untimedEnd,
    ...(shortened.isOffline && { isOffline: shortened.isOffline }),
  }
  return { outcome, shortened, gaps, pastStore: past?.store }
}

const endBeforeGaps = ({ entries }: Manifest, end: Offset): Offset =>
  entries.reduceRight(
    (at, one) =>
      one.end === at && one.recordCount === 0 && spansGap(at - one.base) ? one.base : at,
    end,
  )

/** Reads the segments that a restore will download or set aside. Throws as it would then. */
export async function checkCopied(
  ports: ArchivePorts & Pick<RestorePartitionPorts, 'isCompacted' | 'pastOf'>,
  manifest: Manifest,
  { leftOut, logStart, stableEnd }: PartitionOutcome,
): Promise<void> {
  const { store, crypto } = ports
  // `findPast` has read a past archive.
  const isWhole = ports.isCompacted?.(manifest) === true && ports.pastOf?.(manifest) === undefined
  if (!isWhole && leftOut <= 0) return
  const from = isWhole ? logStart : stableEnd
  const pages = manifest.pages.filter(({ end }) => end > from)
  const copy = openArchive(ports, { ...manifest, pages })
  try {
    for (const entry of await copy.entries()) {
      if (entry.end <= from) continue
      if ((await readTrailer(crypto, { store, identity: manifest, entry })) === null) {
        const key = entryKey(manifest, entry)
        throw new OperatingError('corrupt', `Cannot restore ${key}: it is missing or damaged`)
      }
      for await (const _ of copy.batches(entry, entry.base)) continue
    }
  } catch (error) {
    // The old cluster may have replaced the segment meanwhile.
    const key = headKey(manifest)
    const head = isLost(error) ? await store.get(key) : null
    if (!head || readHead(crypto, key, manifest, head.bytes).nonce === manifest.nonce) throw error
  }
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
  const writer = { ...owner, epoch }
  const archive = new PartitionArchive(deps, writer)
  for (let attempt = 0; attempt < RACE_ATTEMPTS_MAX; attempt++) {
    const before = await archive.load()
    const noted = await ports.notes?.read(before.entries.at(-1)?.nonce ?? '')
    if (noted) return complete({ ...ports, pages }, before, noted)
    if (attempt > 0 && before.writerEpoch >= epoch) break
    const { outcome, shortened, gaps, pastStore } = await previewPartition(ports, before)
    const { end, kept, part, producers } = shortened
    const aside = { ...owner, restore: generation, end, from: outcome.stableEnd }
    if (outcome.leftOut > 0) await setAside(deps, before, aside)
    let { removed } = shortened
    if (pastStore !== undefined) {
      await copySegments({ store, crypto }, { store: pastStore, identity: owner }, kept.entries)
      const stays = new Set(kept.entries.map(({ nonce }) => nonce))
      const former = await openArchive(deps, before).entries()
      removed = former.filter(({ nonce }) => !stays.has(nonce))
    }
    const added = part === null ? [] : [await putFile(ports, writer, part)]
    const segments = gaps.map((gap) => gap.segment(ports, epoch, producers))
    for (const [i, { base }] of gaps.entries()) {
      const file = new SplicedFile('a gap', segments.slice(i, i + 1))
      added.push(await putFile(ports, writer, { base, file }))
    }
    const { nonce } = must(added.at(-1), 'A gap')
    const note = {
      restored: { ...outcome, epoch },
      removed: removed.map((entry) => entryKey(owner, entry)),
      segment: must(segments.at(-1), 'A gap'),
    }
    await ports.notes?.write(nonce, note)
    const manifest = await archive.change((current) => {
      const canTakeOver = current.sequence === 0 || current.writerEpoch < epoch
      if (!canTakeOver || current.nonce !== before.nonce) return null
      // Restoring from a secondary store promotes it to primary.
      return { ...withLineage(withSegments(kept, added), [{ epoch, start: end }]), isCopy: false }
    })
    if (manifest.entries.at(-1)?.nonce === nonce)
      return complete({ ...ports, pages }, manifest, note)
  }
  throw new OperatingError(
    'retry',
    `Cannot restore ${owner.topicName}-${owner.partition}: a broker of the old cluster is ` +
      'still archiving; stop it, or try again',
  )
}

/** Writes the files that the log needs to open: gap segment, start offsets and manifest copy. */
async function complete(
  ports: RestorePartitionPorts & DownloadPorts,
  manifest: Manifest,
  note: PartitionNote,
): Promise<RestoredPartition> {
  if (note.isDownloaded === true) return note.restored
  const { disk, store, crypto } = ports
  const { logStart } = manifest
  const { base, nonce } = must(manifest.entries.at(-1), 'A gap')
  // A reader with the earlier head must fail, and `tier recover` must not adopt these again.
  // The gap keeps it from adopting a locked one.
  await deleteKeys(store, note.removed).catch(nullIfLocked)
  const identity = { topicId: manifest.topicId, index: manifest.partition }
  const directory = partitionDirectory(identity)
  await disk.remove(directory)
  await new Directories(disk).make(directory)
  const isWhole = ports.isCompacted?.(manifest) === true
  if (isWhole) await downloadSegments(ports, manifest, base)
  await writeSegment(disk, segmentPath(identity, base), note.segment)
  // Syncs the directory as well.
  await saveLogStart(disk, directory, { log: logStart, local: isWhole ? logStart : base })
  await saveLocalManifest({ disk, crypto }, manifest)
  if (isWhole) await ports.notes?.write(nonce, { ...note, isDownloaded: true })
  return note.restored
}

/**
 * Writes the log of a partition that has no archive: only gaps, from offset 0 to beyond `reached`.
 * A consumer with any former position thus gets the new records. Returns the next offset.
 */
export async function beginEmpty(
  ports: GapTools & { readonly disk: Disk },
  identity: PartitionIdentity,
  { epoch, reached }: { readonly epoch: LeaderEpoch; readonly reached: number },
): Promise<Offset> {
  const { disk } = ports
  const directory = partitionDirectory(identity)
  await new Directories(disk).make(directory)
  const gaps = gapsBetween(offset(0), reached)
  for (const gap of gaps) {
    const segment = gap.segment(ports, epoch, new Producers(UNLIMITED_PRODUCERS))
    await writeSegment(disk, segmentPath(identity, gap.base), segment)
  }
  await disk.syncDirectory(directory)
  return must(gaps.at(-1), 'A last gap').end
}

async function writeSegment(disk: Disk, path: string, segment: Uint8Array): Promise<void> {
  const file = await disk.open(path, { mode: 'create' })
  try {
    await file.writeBehind(0, segment)
    await file.sync()
  } finally {
    await file.close()
  }
}
