// Keeps the archived records that a restore leaves out. They form a small archive of their own
// below the topic's prefix, where no leader collects them and deleting the topic removes them:
//
//   <xx>/<topicId>/aside/<restore>-<end>/<partition>/{head,page/…,seg/…}
//
// `end` is the first offset that the restored log lacks. The archive begins earlier if transactions
// were open there. The restored log aborts them, so all of their records count as left out.
import { MiB, offset, type Offset } from '../../base/units.ts'
import { forEachConcurrent } from '../../flow/for-each.ts'
import { Semaphore } from '../../flow/semaphore.ts'
import { AbortedLookup, type AbortedSpan } from '../../log/state/aborted.ts'
import { OperatingError } from '../../base/errors.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import * as header from '../../record/header.ts'
import { listUnordered } from '../bucket/bulk-operations.ts'
import { openArchive, type ArchivePorts } from '../compacted/download.ts'
import { asidePrefix, headKey, topicPrefix, type ArchiveIdentity } from '../keys.ts'
import { trimmed } from '../manifest/change.ts'
import { entryKey, type SegmentEntry } from '../manifest/entry.ts'
import { readHead } from '../manifest/head.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { copySegment } from '../secondary/copy-segment.ts'
import { allEntries } from '../read/locate.ts'
import { readTrailer } from '../repair/survey.ts'
import { movedView } from '../store/moved-view.ts'
import { PartMemory } from '../upload/part-memory.ts'
import { PartitionArchive } from '../upload/partition-archive.ts'

/** The records that one restore has left out of one partition. */
export interface Aside extends ArchiveIdentity {
  /** The number of the restore, from 1. */
  readonly restore: number
  readonly end: Offset
  /** Set for the whole archive of a topic that came back empty. It keeps its usual keys. */
  readonly isFormer?: true
}

const UPLOAD_POOL_BYTES = 32 * MiB
const UPLOADS_MAX = 2
const HEAD = /^(\d{1,5})-(\d{1,16})\/(\d{1,10})\/head$/

const prefixOf = ({ topicId, restore, end }: Aside): string =>
  `${asidePrefix(topicId)}${restore}-${end}/`

/** The key in `aside` that corresponds to a usual key of the partition. */
export const asideKey = (aside: Aside, key: string): string =>
  key.replace(topicPrefix(aside.topicId), prefixOf(aside))

/** A view of `store` in which the partition's usual keys name the objects of `aside`. */
export const viewOf = (store: ObjectStore, aside: Aside): ObjectStore =>
  aside.isFormer
    ? store
    : movedView(store, { usual: topicPrefix(aside.topicId), moved: prefixOf(aside) })

/** Copies the segments of `manifest` from offset `from` on. The head is written last. */
export async function setAside(
  { store, crypto, pages }: ArchivePorts,
  manifest: Manifest,
  { from, ...aside }: Aside & { readonly from: Offset },
): Promise<void> {
  const rest = trimmed(manifest, from).manifest
  const all = await allEntries(rest, (ref) => pages.load(store, manifest, ref))
  const entries = all.filter(({ end }) => end > rest.logStart)
  const target = { store: viewOf(store, aside), crypto }
  await copySegments(target, { store, identity: manifest }, entries)
  const deps = { ...target, pages, generation: () => aside.restore }
  const archive = new PartitionArchive(deps, { ...manifest, epoch: manifest.writerEpoch })
  await archive.change(() => ({ ...rest, pages: [], entries }))
}

/** Copies segments to `to.store`, without the pools of a broker. */
export async function copySegments(
  to: Omit<ArchivePorts, 'pages'>,
  from: { readonly store: ObjectStore; readonly identity: ArchiveIdentity },
  entries: readonly SegmentEntry[],
): Promise<void> {
  const slots = new Semaphore({ unitsMax: UPLOADS_MAX, waitersMax: UPLOADS_MAX })
  const target = { ...to, slots, memory: new PartMemory(UPLOAD_POOL_BYTES), local: null }
  await forEachConcurrent(entries, UPLOADS_MAX, async (entry) => {
    await copySegment(target, { ...from, entry })
  })
}

/** Lists the records that restores have left out of a topic, by restore and partition. */
export async function listAsides(store: ObjectStore, topicId: string): Promise<Aside[]> {
  const prefix = asidePrefix(topicId)
  const found: Aside[] = []
  for await (const { key } of listUnordered(store, prefix)) {
    const [, restore = 0, end = 0, partition] =
      HEAD.exec(key.substring(prefix.length))?.map(Number) ?? []
    if (partition !== undefined) found.push({ topicId, partition, restore, end: offset(end) })
  }
  return found.sort((a, b) => a.restore - b.restore || a.partition - b.partition || a.end - b.end)
}

/** Lists the archives of partitions whose topic has got a new id. */
export async function listFormer(
  { store, crypto }: Omit<ArchivePorts, 'pages'>,
  partitions: readonly ArchiveIdentity[],
): Promise<Aside[]> {
  const found: Aside[] = []
  for (const identity of partitions) {
    const head = await store.get(headKey(identity))
    if (head === null) continue
    const { generation } = readHead(crypto, headKey(identity), identity, head.bytes)
    found.push({ ...identity, restore: generation + 1, end: offset(0), isFormer: true })
  }
  return found
}

/**
 * Yields the batches that the restore left out, without markers and aborted transactions. A
 * transaction whose marker was never archived is included, because it may have committed.
 */
export async function* asideBatches(
  given: ArchivePorts,
  aside: Aside,
): AsyncGenerator<Uint8Array, void, undefined> {
  const ports = { ...given, store: viewOf(given.store, aside) }
  const { store, crypto } = ports
  const found = await store.get(headKey(aside))
  if (found === null) return
  const manifest = readHead(crypto, headKey(aside), aside, found.bytes)
  const copy = openArchive(ports, manifest)
  const entries = await copy.entries()
  const spans: AbortedSpan[] = []
  for (const entry of entries.filter(({ hasAborted }) => hasAborted)) {
    const trailer = await readTrailer(crypto, { store, identity: aside, entry })
    if (trailer === null) {
      throw new OperatingError('corrupt', `Cannot read ${entryKey(aside, entry)}: it is damaged`)
    }
    for (const span of trailer.aborted.spans) if (span.lastOffset >= entry.base) spans.push(span)
  }
  const aborted = new AbortedLookup(spans)
  async function* batchesBelow(end: number): AsyncGenerator<Uint8Array, void, undefined> {
    for (const entry of entries.filter(({ base }) => base < end)) {
      const from = offset(Math.max(entry.base, manifest.logStart))
      for await (const batches of copy.batches(entry, from)) {
        yield* batches.filter((batch) => header.baseOffset(batch, 0) < end)
      }
    }
  }
  // The restored log has each producer's transactions up to its last marker below the end.
  const lastMarkers = new Map<number, number>()
  for await (const batch of batchesBelow(aside.end)) {
    if (header.isControl(batch, 0))
      lastMarkers.set(header.producerId(batch, 0), header.baseOffset(batch, 0))
  }
  for await (const batch of batchesBelow(Infinity)) {
    const base = header.baseOffset(batch, 0)
    const wasOpen =
      header.isTransactional(batch, 0) &&
      base > (lastMarkers.get(header.producerId(batch, 0)) ?? -1)
    if ((base >= aside.end || wasOpen) && !header.isControl(batch, 0) && !aborted.has(batch, 0))
      yield batch
  }
}
