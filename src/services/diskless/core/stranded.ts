// A restore sees one store. Another may have order objects and packs of the earlier life with
// records that the restored log lacks. They are set aside there before the collector may delete
// them, like the archived ones (earlier-life.ts). `tier export` prints them.
//
// A restored partition uses no offset twice, so a batch is safe if any archive has its offset.
// Equal epochs would prove nothing. A marker ends the work, so a deleted aside does not return.
import { must } from '../../../base/assert.ts'
import { MiB, leaderEpoch } from '../../../base/units.ts'
import { PartitionState } from '../../../log/state/partition-state.ts'
import type { Rewind } from '../../../log/truncation/rewind.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import * as header from '../../../record/header.ts'
import { openArchive, type ArchivePorts } from '../../../tier/compacted/download.ts'
import { headKey, type ArchiveIdentity } from '../../../tier/keys.ts'
import { withLineage, withSegments } from '../../../tier/manifest/change.ts'
import type { SegmentEntry } from '../../../tier/manifest/entry.ts'
import { readHead } from '../../../tier/manifest/head.ts'
import type { Manifest } from '../../../tier/manifest/manifest.ts'
import { locateOffset } from '../../../tier/read/locate.ts'
import { PageCache } from '../../../tier/read/page-cache.ts'
import { listAsides, viewOf } from '../../../tier/rewind/aside.ts'
import { SET_ASIDE, isAddedAgain } from '../../../tier/rewind/earlier-life.ts'
import { putFile } from '../../../tier/rewind/rewind.ts'
import { PartitionArchive, type ArchiveOwner } from '../../../tier/upload/partition-archive.ts'
import { listOrders, putSaved, readOrder, savedKey, type OrderPorts, type Piece } from './order.ts'
import type { PackSource } from './pack.ts'
import { stitch } from './stitch.ts'
import { expandIntact, packsOf, sealed, segmentsOf } from './tail-segments.ts'

/** A partition of the earlier life, as it is now. A restore may have given its topic a new id. */
export interface Heir extends Omit<ArchiveOwner, 'epoch'> {
  readonly rewinds: readonly Rewind[]
  /** Whether the restore has continued its archive, which must then be found. */
  readonly isKept: boolean
}

/** The inputs of `saveStranded`. */
export interface StrandedSources extends OrderPorts {
  /** The earlier life. */
  readonly restores: number
  /** All stores that the cluster can use, this one included. */
  readonly stores: readonly ObjectStore[]
  /** Returns null if the partition's records may go. */
  heirOf(former: ArchiveIdentity): Promise<Heir | null> | Heir | null
  /** Hears of the records that were set aside. */
  warn(about: string): void
}

interface Saving extends StrandedSources, ArchivePorts {
  readonly packs: PackSource
}

/** An archive or an aside, and the store in which it has the usual keys. */
interface Holder {
  readonly store: ObjectStore
  readonly manifest: Manifest
  /** For each segment that lacks records, by nonce, the base offsets of those that it has. */
  readonly bases: Map<string, Set<number>>
}

const PAGES_BYTES = 16 * MiB

const isData = (batch: Uint8Array): boolean =>
  !header.isControl(batch, 0) && header.recordCount(batch, 0) > 0

/** Returns false if a partition must wait for the store with its archive. It can repeat. */
export async function saveStranded(sources: StrandedSources): Promise<boolean> {
  const { store, crypto, restores } = sources
  if ((await store.head(savedKey(restores))) !== null) return true
  const pieces: Piece[] = []
  for await (const { key } of listOrders(store, restores))
    for (const piece of await readOrder(sources, key, () => undefined)) pieces.push(piece)
  const pages = new PageCache(crypto, PAGES_BYTES)
  const saving = { ...sources, pages, packs: packsOf(sources, restores) }
  let isDone = true
  for (const own of Map.groupBy(pieces, headKey).values())
    isDone = (await savePartition(saving, own)) && isDone
  if (isDone) await putSaved(store, restores)
  return isDone
}

async function savePartition(saving: Saving, pieces: readonly Piece[]): Promise<boolean> {
  const former = must(pieces[0], 'A piece')
  const heir = await saving.heirOf(former)
  if (heir === null) return true
  // A leader writes an aside before it replaces a head, so the heads come first.
  const heads = await holdersOf(saving, saving.stores, former)
  const isRestored = ({ manifest }: Holder): boolean => manifest.generation > saving.restores
  if (heir.isKept && !heads.some(isRestored)) return false
  const holders = heads.filter((one) => !(isRestored(one) && isAddedAgain(one.manifest)))
  const end = [...pieces, ...holders.map(({ manifest }) => manifest)].reduce(
    (most, { logStart }) => Math.max(most, logStart),
    0,
  )
  for (const store of saving.stores) {
    const asides = await listAsides(store, heir.topicId)
    const own = asides.filter(({ partition }) => partition === heir.partition)
    const views = own.map((aside) => viewOf(store, aside))
    for (const holder of await holdersOf(saving, views, heir)) holders.push(holder)
  }
  const stranded: Uint8Array[] = []
  for (const batch of stitch({ end, epoch: null, rewinds: heir.rewinds }, pieces))
    if (!(await isHeld(saving, holders, batch))) stranded.push(batch)
  const runs = runsOf(await withoutLost(saving, former, stranded)).filter((run) => run.some(isData))
  for (const run of runs) if (!(await putAside(saving, heir, run))) return false
  const name = `${heir.topicName}-${heir.partition}`
  if (runs.length > 0) saving.warn(`${saving.store.traits.url} has records of ${name} ${SET_ASIDE}`)
  return true
}

async function holdersOf(
  { crypto }: Saving,
  stores: readonly ObjectStore[],
  identity: ArchiveIdentity,
): Promise<Holder[]> {
  const key = headKey(identity)
  const holders: Holder[] = []
  for (const store of stores) {
    const found = await store.get(key)
    if (found === null) continue
    const manifest = readHead(crypto, key, identity, found.bytes)
    holders.push({ store, manifest, bases: new Map() })
  }
  return holders
}

async function isHeld(
  ports: ArchivePorts,
  holders: readonly Holder[],
  batch: Uint8Array,
): Promise<boolean> {
  const base = header.baseOffset(batch, 0)
  for (const holder of holders) {
    const { store, manifest, bases } = holder
    const entry = await locateOffset(manifest, base, (ref) =>
      ports.pages.load(store, manifest, ref),
    )
    if (entry === null || entry.recordCount === 0) continue
    if (entry.recordCount >= entry.end - entry.base) return true
    // The restore has found a pack or an order object missing.
    const own = bases.get(entry.nonce) ?? (await basesIn({ ...ports, store }, manifest, entry))
    bases.set(entry.nonce, own)
    if (own.has(base)) return true
  }
  return false
}

async function basesIn(
  ports: ArchivePorts,
  manifest: Manifest,
  entry: SegmentEntry,
): Promise<Set<number>> {
  const bases = new Set<number>()
  for await (const batches of openArchive(ports, manifest).batches(entry, entry.base))
    for (const batch of batches.filter(isData)) bases.add(header.baseOffset(batch, 0))
  return bases
}

/** Another store may have the packs that this one has lost, so no aside may claim their offsets. */
async function withoutLost(
  { packs }: Saving,
  identity: ArchiveIdentity,
  batches: readonly Uint8Array[],
): Promise<Uint8Array[]> {
  const lost = new Set<number>()
  for (const stored of segmentsOf(batches))
    for (const { from } of (await expandIntact(packs, stored, identity)).losses) lost.add(from)
  return batches.filter((batch) => !lost.has(header.baseOffset(batch, 0)))
}

/** Splits batches where offsets are missing. */
function runsOf(batches: readonly Uint8Array[]): Uint8Array[][] {
  const runs: Uint8Array[][] = []
  let next = -1
  for (const batch of batches) {
    if (header.baseOffset(batch, 0) > next) runs.push([])
    runs.at(-1)?.push(batch)
    next = header.nextOffset(batch, 0)
  }
  return runs
}

/** Returns false if another writer has come first. */
async function putAside(saving: Saving, heir: Heir, run: readonly Uint8Array[]): Promise<boolean> {
  const { crypto, pages, packs } = saving
  const end = header.baseOffset(must(run[0], 'A batch'), 0)
  const restore = saving.restores + 1
  const ports = { store: viewOf(saving.store, { ...heir, restore, end }), crypto, pages }
  const { topicId, topicName, partition } = heir
  const epoch = leaderEpoch(header.leaderEpoch(must(run.at(-1), 'A batch'), 0))
  const owner = { topicId, topicName, partition, epoch }
  const state = new PartitionState(1)
  const entries: SegmentEntry[] = []
  for (const stored of segmentsOf(run)) {
    const { real } = await expandIntact(packs, stored, heir)
    const file = sealed(crypto, state, real, 0)
    entries.push(await putFile(ports, owner, { base: header.baseOffset(real, 0), file }))
  }
  const archive = new PartitionArchive({ ...ports, generation: () => restore }, owner)
  const head = await archive.change((current) =>
    current.sequence > 0
      ? null
      : withLineage(withSegments({ ...current, logStart: end }, entries), state.lineage.entries()),
  )
  return head.entries.at(-1)?.nonce === entries.at(-1)?.nonce
}
