// Applies a rewind to the archive in one store. The first leader that reads an older head does it:
//
//   upload the valid part of the last segment ──▶ replace the head ──▶ delete the void objects
//
// The objects get no grace period. A reader with the earlier head must fail, and `tier recover`
// must not adopt them. After a crash between two steps, the scrubber deletes the orphans.
import { OperatingError } from '../../base/errors.ts'
import { offset, type Offset } from '../../base/units.ts'
import { Semaphore } from '../../flow/semaphore.ts'
import { encodedProducers } from '../../log/state/producer-snapshot.ts'
import { deleteKeys, nullIfLocked } from '../bucket/bulk-operations.ts'
import type { ArchivePorts } from '../compacted/download.ts'
import { cleanedToOf } from '../compacted/rules.ts'
import { newObjectId, pageKey, segmentKey } from '../keys.ts'
import { withSegments } from '../manifest/change.ts'
import { entryKey, type SegmentEntry } from '../manifest/entry.ts'
import { archiveEnd, type Manifest } from '../manifest/manifest.ts'
import { allEntries, isReferenced, type LoadPage } from '../read/locate.ts'
import type { ArchiveOwner, Rewinding } from '../upload/partition-archive.ts'
import { putSegment } from '../upload/put-object.ts'
import { SegmentObject } from '../upload/segment-object.ts'
import type { SplicedFile } from '../upload/spliced-file.ts'
import { Shortener } from './shorten.ts'

/** Removes the void records from an archive, unless another write wins its head. */
export async function rewindArchive(
  ports: ArchivePorts,
  { owner, manifest, end, commit }: Rewinding,
): Promise<void> {
  if (archiveEnd(manifest) <= end) return void (await commit(manifest))
  const { store } = ports
  const loadPage: LoadPage = (ref) => ports.pages.load(store, owner, ref)
  const next = await shortened(ports, owner, manifest, offset(end))
  const pages = manifest.pages.filter((page) => !next.pages.includes(page))
  const entries = [...(await allEntries({ ...manifest, pages }, loadPage)), ...next.entries]
  const keys = new Set(entries.map((entry) => entryKey(owner, entry)))
  for (const page of pages) keys.add(pageKey(owner, page))
  const stored = await commit({ ...next, lineage: next.lineage.filter(({ start }) => start < end) })
  // A restore elsewhere may have set the objects aside.
  if (stored.generation !== manifest.generation) return
  for (const key of keys) if (await isReferenced(stored, key, loadPage)) keys.delete(key)
  await deleteKeys(store, [...keys]).catch(nullIfLocked)
}

async function shortened(
  ports: ArchivePorts,
  owner: ArchiveOwner,
  manifest: Manifest,
  end: Offset,
): Promise<Manifest> {
  const { logStart, compacted } = manifest
  if (end <= logStart)
    return { ...manifest, logStart: end, pages: [], entries: [], lineage: [], compacted: undefined }
  if (cleanedToOf(manifest) > end) {
    const name = `${owner.topicName}-${owner.partition}`
    throw new OperatingError('refused', `Cannot rewind ${name} to ${end}: compaction has passed it`)
  }
  const { kept, part } = await new Shortener(ports, manifest).endAt(end)
  return {
    ...withSegments(kept, part === null ? [] : [await putFile(ports, owner, part)]),
    compacted: compacted && { ...compacted, end: Math.min(compacted.end, end) },
  }
}

/** Encodes the producer state at `end`, which the archive must reach. */
export async function producersAt(
  ports: ArchivePorts,
  manifest: Manifest,
  end: Offset,
): Promise<Uint8Array> {
  return encodedProducers((await new Shortener(ports, manifest).endAt(end)).producers)
}

/** Uploads a segment and returns its manifest entry, which starts at `base`. */
export async function putFile(
  { store, crypto }: Omit<ArchivePorts, 'pages'>,
  owner: ArchiveOwner,
  { base, file }: { readonly base: Offset; readonly file: SplicedFile },
): Promise<SegmentEntry> {
  const object = await SegmentObject.open(crypto, file)
  const name = { epoch: owner.epoch, ...newObjectId(crypto, store) }
  const key = segmentKey(owner, { ...name, base: object.footer.baseOffset })
  const slots = new Semaphore({ unitsMax: 1, waitersMax: 0 })
  await putSegment({ store, crypto, slots }, { key, object })
  return object.entry({ ...name, base })
}
