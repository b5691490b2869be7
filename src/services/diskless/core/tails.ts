// The tail of a diskless partition is the part beyond its archive, which order objects and packs
// hold. A restore archives the tails first, and then treats the partition like any other.
//
// The plan and a dry run must not write. They get manifests that already list the tails' segments,
// and a view of the store that builds those on demand.
//
//   read ──▶ preview ──the restore takes the bucket over──▶ archive
import { concatBytes } from '../../../base/bytes.ts'
import { OperatingError } from '../../../base/errors.ts'
import { MiB, leaderEpoch, offset } from '../../../base/units.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import { RACE_ATTEMPTS_MAX } from '../../../flow/retry-policies.ts'
import { PartitionState } from '../../../log/state/partition-state.ts'
import { voidFrom, type Rewind } from '../../../log/truncation/rewind.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import * as header from '../../../record/header.ts'
import type { GapTools } from '../../../tier/bucket/offset-gap.ts'
import type { ArchivePorts } from '../../../tier/compacted/download.ts'
import { putFile } from '../../../tier/rewind/rewind.ts'
import { Shortener } from '../../../tier/rewind/shorten.ts'
import { headKey, newObjectId, type ArchiveIdentity } from '../../../tier/keys.ts'
import { trimmed, withLineage, withSegments } from '../../../tier/manifest/change.ts'
import { entryKey, type SegmentEntry } from '../../../tier/manifest/entry.ts'
import { archiveEnd, archiveSize, type Manifest } from '../../../tier/manifest/manifest.ts'
import { PageCache } from '../../../tier/read/page-cache.ts'
import { PartitionArchive, type ArchiveOwner } from '../../../tier/upload/partition-archive.ts'
import { SegmentObject } from '../../../tier/upload/segment-object.ts'
import type { SplicedFile } from '../../../tier/upload/spliced-file.ts'
import { withGet } from '../../../tier/store/with-get.ts'
import { allOrders, putSaved, readOrder, type OrderPorts, type Piece } from './order.ts'
import type { PackSource } from './pack.ts'
import { stitch } from './stitch.ts'
import { expandIntact, holeSegment, packsOf, sealed, segmentsOf } from './tail-segments.ts'
import type { Loss } from './tail-segments.ts'

/** A partition, as the snapshot and its head show it. */
export interface Known {
  readonly topicName: string
  readonly rewinds: readonly Rewind[]
  readonly manifest: Manifest | undefined
  /** The end on which a plan relies. `preview` sets it. */
  plannedEnd?: number | undefined
}

/** The inputs of a restore's tails. */
export interface TailSources extends OrderPorts, GapTools {
  /** The life of the snapshot. A restore has archived the tails of earlier ones. */
  readonly restores: number
  /** Returns null for a partition that the snapshot lacks. */
  describe(identity: ArchiveIdentity): Known | null
  warn(message: string): void
}

interface Tail extends ArchiveIdentity, Known {
  readonly packs: PackSource
  readonly pieces: (Piece & { readonly atMs: number })[]
}

/** Stores a segment. `expanded` returns its batches again. */
type Keep = (
  owner: ArchiveOwner,
  segment: Parameters<typeof putFile>[2],
  expanded: () => Promise<Uint8Array>,
) => Promise<SegmentEntry>

const READS_MAX = 16
const PARTITIONS_MAX = 8
const PAGES_BYTES = 16 * MiB

const highest = ({ pieces }: Tail, field: 'epoch' | 'atMs'): number =>
  pieces.reduce((most, piece) => Math.max(most, piece[field]), 0)

const ownerOf = ({ topicId, partition, topicName }: Tail, epoch: number): ArchiveOwner => {
  return { topicId, partition, topicName, epoch: leaderEpoch(epoch) }
}

/** The tails in one store. */
export class Tails {
  readonly #sources: TailSources
  readonly #ports: ArchivePorts
  /** By the key of the head. */
  readonly #tails = new Map<string, Tail>()
  /** The segments of the preview, by key. */
  readonly #previews = new Map<string, (from: number, to: number) => Promise<Uint8Array>>()
  readonly #warned = new Set<string>()
  /** The lives whose order objects were read. */
  readonly #lives = new Set<number>()

  constructor(sources: TailSources) {
    const { store, crypto } = sources
    this.#sources = sources
    this.#ports = { store, crypto, pages: new PageCache(crypto, PAGES_BYTES) }
  }

  /** The store with the segments of the preview. */
  get view(): ObjectStore {
    const { store } = this.#ports
    return withGet(store, async (key, options) => {
      const { from = 0, to = Infinity } = options?.range ?? {}
      const bytes = await this.#previews.get(key)?.(from, to)
      return bytes === undefined ? store.get(key, options) : { bytes, token: key }
    })
  }

  /** Keeps the pieces that add to an archive. A later life's replace those of an earlier one. */
  async read(): Promise<void> {
    const sources = this.#sources
    const all = await allOrders(sources.store)
    const listed = all.filter(({ restores }) => restores >= sources.restores)
    for (const [restores, objects] of Map.groupBy(listed, (one) => one.restores)) {
      const packs = packsOf(sources, restores)
      this.#lives.add(restores)
      await forEachConcurrent(objects, READS_MAX, async ({ key, atMs }) => {
        const onDamage = (reason: string): void => sources.warn(`${key} is damaged: ${reason}`)
        for (const piece of await readOrder(sources, key, onDamage)) this.#add(piece, packs, atMs)
      })
    }
  }

  #add(piece: Piece, packs: PackSource, atMs: number): void {
    const { topicId, partition, end, logStart } = piece
    const known = this.#sources.describe(piece)
    if (known === null) return
    const { manifest } = known
    if (manifest && end <= archiveEnd(manifest) && logStart <= manifest.logStart) return
    let tail = this.#tails.get(headKey(piece))
    if (tail?.packs !== packs) tail = { ...known, topicId, partition, packs, pieces: [] }
    this.#tails.set(headKey(piece), tail)
    tail.pieces.push({ ...piece, atMs, stored: new Uint8Array(piece.stored) })
  }

  /** Verifies all records and warns of lost ones. Returns the manifests that `archive` gives. */
  async preview(): Promise<Manifest[]> {
    const manifests: Manifest[] = []
    await forEachConcurrent(this.#tails.values(), PARTITIONS_MAX, async (tail) => {
      const { after } = await this.#extendCurrent(tail, this.#keepPreview)
      manifests.push(after)
      tail.plannedEnd = archiveEnd(after)
    })
    return manifests
  }

  readonly #keepPreview: Keep = async (owner, { base, file }, expanded) => {
    const { crypto, store } = this.#ports
    const object = await SegmentObject.open(crypto, file)
    const { dataLength } = object.footer
    const trailer = new Uint8Array((await object.read(0, object.size)).subarray(dataLength))
    const entry = object.entry({ epoch: owner.epoch, base, ...newObjectId(crypto, store) })
    this.#previews.set(entryKey(owner, entry), async (from, to) =>
      from >= dataLength
        ? trailer.subarray(from - dataLength, to - dataLength)
        : concatBytes([await expanded(), trailer]).subarray(from, to),
    )
    return entry
  }

  /** Writes the tails to the archives, which fences the leaders of earlier lives. */
  archive(generation: number): Promise<void> {
    const ports = { ...this.#ports, generation: () => generation }
    const keep: Keep = (owner, segment) => putFile(ports, owner, segment)
    return forEachConcurrent(this.#tails.values(), PARTITIONS_MAX, async (tail) => {
      const failure = (reason: string): OperatingError =>
        new OperatingError('retry', `Cannot restore ${tail.topicName}-${tail.partition}: ${reason}`)
      for (let attempt = 0; attempt < RACE_ATTEMPTS_MAX; attempt++) {
        const { before, after } = await this.#extendCurrent(tail, keep)
        if (archiveEnd(after) < (tail.plannedEnd ?? 0))
          throw failure('its order has changed since the plan; restore into an empty directory')
        const stored = await new PartitionArchive(ports, ownerOf(tail, after.writerEpoch)).change(
          ({ nonce }) => (nonce === before.nonce ? after : null),
          { overwriteOlderGeneration: true },
        )
        if (stored.generation === generation) return
      }
      throw failure('a broker of the old cluster is still archiving; stop it, or try again')
    })
  }

  /** Tells the collector that a restore has archived all tails in this store. See stranded.ts. */
  async markSaved(): Promise<void> {
    for (const life of this.#lives) await putSaved(this.#ports.store, life)
  }

  /** An object may be missing only because the old cluster has archived its records meanwhile. */
  async #extendCurrent(tail: Tail, keep: Keep): Promise<{ before: Manifest; after: Manifest }> {
    const archive = new PartitionArchive(this.#ports, ownerOf(tail, 0))
    for (;;) {
      const before = await archive.load()
      const { after, losses } = await this.#extend(tail, before, keep)
      const passed = Math.max(archiveEnd(before), losses[0]?.from ?? Infinity)
      if (passed < Infinity && archiveEnd(await archive.refresh()) > passed) continue
      for (const { from, to, reason } of joined(losses)) {
        this.#warn(tail, `loses offsets ${from} to ${to - 1}. ${reason}`)
      }
      return { before, after }
    }
  }

  #warn({ topicName, partition }: Tail, about: string): void {
    const text = `${topicName}-${partition} ${about}`
    if (!this.#warned.has(text)) this.#sources.warn(text)
    this.#warned.add(text)
  }

  async #extend(
    tail: Tail,
    before: Manifest,
    keep: Keep,
  ): Promise<{ after: Manifest; losses: Loss[] }> {
    const { packs, pieces, rewinds } = tail
    const { crypto } = this.#ports
    const losses: Loss[] = []
    if (voidFrom(rewinds, before.writerEpoch) < archiveEnd(before)) return { after: before, losses }
    const owner = ownerOf(tail, Math.max(before.writerEpoch, highest(tail, 'epoch')))
    const logStart = pieces.reduce(
      (most, one) => Math.max(most, Math.min(one.logStart, voidFrom(rewinds, one.epoch))),
      0,
    )
    let after = { ...trimmed(before, offset(logStart)).manifest, writerEpoch: owner.epoch }
    const end = archiveEnd(after)
    const lastEpoch = before.lineage.findLast(({ start }) => start < end)?.epoch ?? 0
    const epoch = archiveSize(after).segments === 0 ? null : lastEpoch
    const state = new PartitionState(1)
    const { producers, isOffline } = await new Shortener(this.#ports, after).shorten(null)
    if (isOffline) this.#warn(tail, 'forgets the producers of its offline segments')
    state.producers = producers
    const add = async (file: SplicedFile, expanded: () => Promise<Uint8Array>): Promise<void> => {
      after = withSegments(after, [await keep(owner, { base: archiveEnd(after), file }, expanded)])
    }
    for (const stored of segmentsOf(stitch({ end, epoch, rewinds }, pieces))) {
      for (const to = header.baseOffset(stored, 0); archiveEnd(after) < to;) {
        const place = {
          from: archiveEnd(after),
          leaderEpoch: state.lineage.latestEpoch ?? lastEpoch,
        }
        const hole = holeSegment(this.#sources, state, { ...place, to })
        losses.push(hole.loss)
        await add(hole.file, () => Promise.resolve(hole.real))
      }
      const expanded = await expandIntact(packs, stored, tail)
      for (const loss of expanded.losses) losses.push(loss)
      const file = sealed(crypto, state, expanded.real, highest(tail, 'atMs'))
      await add(file, async () => (await expandIntact(packs, stored, tail)).real)
    }
    return { after: withLineage(after, state.lineage.entries()), losses }
  }
}

/** Joins the neighbours that have one reason. */
function joined(losses: readonly Loss[]): Loss[] {
  const all: Loss[] = []
  for (const loss of losses) {
    const last = all.at(-1)
    if (last?.to === loss.from && last.reason === loss.reason)
      all.splice(-1, 1, { ...last, to: loss.to })
    else all.push(loss)
  }
  return all
}
