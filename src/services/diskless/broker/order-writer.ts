// Writes the order of this broker's diskless partitions to one store, so that a restore finds the
// records that are not archived yet. A round writes one object for all partitions, or none if they
// are idle. Each leader epoch starts at the end of the store's archive, so it needs no other's
// objects. core/order.ts has the format, and collection/ deletes the objects.
//
// A store may lack a pack: it has missed an upload, or the topic's stores have changed. A
// partition's primary store then gets the pack from another. In a secondary store the order ends
// before that pack, and goes on once the archive has passed it. A pack that no store has holds back
// no order. Neither does another store that is down.
import { concatBytes } from '../../../base/bytes.ts'
import { OperatingError, isDamage } from '../../../base/errors.ts'
import { MiB, offset } from '../../../base/units.ts'
import { eraIn, isDiskless, mayHavePlaceholders } from '../../../cluster/decide/storage-mode.ts'
import { within } from '../../../flow/backoff.ts'
import { FailureLog } from '../../../flow/failure-log.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import { Loop } from '../../../flow/loop.ts'
import * as header from '../../../record/header.ts'
import type { PackId } from '../../../record/placeholder.ts'
import type { Partition } from '../../../replication/partition.ts'
import type { Replica } from '../../../replication/replica.ts'
import { isLoss } from '../core/expand.ts'
import { Inventory, type Fetched } from '../core/inventory.ts'
import { batchesIn, encodeOrder, type Piece } from '../core/order.ts'
import { headKey } from '../../../tier/keys.ts'
import { departureOf } from '../../../tier/manifest/departure.ts'
import { readHead } from '../../../tier/manifest/head.ts'
import { archiveEnd, emptyManifest, type Manifest } from '../../../tier/manifest/manifest.ts'
import type { PartitionTier } from '../../../tier/partition-tier.ts'
import type { ClaimedStore } from '../../../tier/tier-store.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import { primaryOf, restoresIn, type PackStores } from './pack-stores.ts'

const TASK = 'write an order object'
const INTERVAL_MS = 10_000
/** The pause after a round that has left batches for the next. */
const CATCH_UP_MS = 4_000
/** A clean stop waits this long for its last round. */
const FINAL_WAIT_MS = 2_000
/** A round stops reading at this size, which is about 200,000 placeholders. */
const OBJECT_BYTES = 16 * MiB
const PIECE_BYTES = 4 * MiB
const READ_BYTES = MiB
const READS_MAX = 8
/** The packs that a round fetches from other stores for one partition. */
const FETCHES_MAX = 128

/** How far a store has a partition. The ends are exclusive. */
export interface Progress {
  readonly logStart: number
  /** The end of the offsets that the store shows as archived or deleted. */
  readonly doneEnd: number
  readonly orderedEnd: number
}

/** A partition with news for the store. */
interface Due extends Omit<Piece, 'stored'> {
  readonly replica: Replica
  readonly leader: Partition
  readonly tier: PartitionTier
  readonly from: number
  readonly hasNewStart: boolean
}

/** One broker's order objects in one store. */
export class OrderWriter {
  readonly bucket: ClaimedStore
  readonly #broker: Shared
  readonly #stores: PackStores
  readonly #failures: FailureLog
  /** The last piece of each leader epoch. */
  readonly #written = new WeakMap<PartitionTier, { logStart: number; end: number; atMs: number }>()
  /** The offset at which a missing pack has last ended a piece. */
  readonly #missing = new WeakMap<PartitionTier, { from: number; awaitsArchive: boolean }>()
  /** This store's heads of the leaders without a primary store. Null until their second round. */
  readonly #heads = new WeakMap<PartitionTier, Manifest | null>()
  #running: Promise<unknown> = Promise.resolve()
  readonly #loop: Loop

  constructor(broker: Shared, stores: PackStores, bucket: ClaimedStore) {
    this.bucket = bucket
    this.#broker = broker
    this.#stores = stores
    this.#failures = new FailureLog(broker.ports.telemetry, broker.ports.clock, {
      failing: 'cannot write the order of diskless topics',
      recovered: 'the order of diskless topics is written again',
    })
    const { ports, supervisor } = broker
    const round = async (): Promise<number> =>
      this.#capped((await this.#enqueue()) ? INTERVAL_MS : CATCH_UP_MS)
    this.#loop = new Loop(
      { clock: ports.clock, background: (name, work) => supervisor.watch(name, work) },
      // A round throws only on a bug, which would fail all later rounds too.
      { name: TASK, pauseMs: Infinity, round },
    )
  }

  start(): void {
    this.#loop.start(this.#capped(INTERVAL_MS))
  }

  /** Writes a round now, and waits briefly for it. */
  async flush(): Promise<void> {
    const { ports, supervisor } = this.#broker
    this.#running = this.#running.then(() => this.#logged(this, () => this.#loadHeads()))
    const round = this.#enqueue()
    supervisor.watch(TASK, round)
    await within(
      ports.clock,
      FINAL_WAIT_MS,
      round.catch(() => undefined),
    )
  }

  close(): void {
    this.#loop.stop()
  }

  /** Whether this store has the partition's archive, may have it, or gets its packs. */
  covers({ topicId, tier }: Partition): boolean {
    if ((primaryOf(tier) ?? this.bucket.name) === this.bucket.name) return true
    return this.#stores.listedFor(topicId).includes(this.bucket)
  }

  /** Returns null until the leader knows its archive in this store. */
  progressOf({ tier }: Partition): Progress | null {
    if (tier === null || tier.isGone || tier.isForeign) return null
    const manifest =
      tier.archive.manifest === null
        ? this.#heads.get(tier)
        : [...tier.manifests()].find(({ store }) => store === this.bucket.name)?.manifest
    if (!manifest) return null
    const written = this.#written.get(tier)
    const logStart = Math.max(manifest.logStart, written?.logStart ?? 0)
    const doneEnd = Math.max(archiveEnd(manifest), logStart)
    return { logStart, doneEnd, orderedEnd: Math.max(doneEnd, written?.end ?? 0) }
  }

  /** The leaders that do not know their archives yet. */
  get #newLeaders(): Partition[] {
    const isNew = ({ log, tier }: Partition): boolean =>
      log.settings.mayHavePlaceholders === true && tier?.archive.manifest === null
    return this.bucket.claimed ? [...this.#broker.partitions.archived()].filter(isNew) : []
  }

  async #loadHeads(): Promise<void> {
    const load = async ({ tier }: Partition): Promise<void> => void (await tier?.openCopy())
    await forEachConcurrent(this.#newLeaders, READS_MAX, load)
  }

  /** A leader that begins while another store is down takes writes, but finds no primary store. */
  async #readOwnHead({ topicId, tier, log }: Partition): Promise<void> {
    const listed = this.#stores.listedFor(topicId)
    if (!tier || this.#heads.get(tier) || listed.length < 2 || !listed.includes(this.bucket)) return
    if (!this.#heads.has(tier)) return void this.#heads.set(tier, null)
    const { member, ports } = this.#broker
    const { owner } = tier
    const generation = restoresIn(member.image())
    const found = await this.bucket.store.get(headKey(owner))
    const empty = { ...emptyManifest(owner, ''), generation, writerEpoch: owner.epoch, nonce: '' }
    const head = found ? readHead(ports.crypto, headKey(owner), owner, found.bytes) : empty
    if (!tier.isGone && head.generation === generation && departureOf(log, head) === Infinity)
      this.#heads.set(tier, head)
  }

  #capped(pauseMs: number): number {
    return Math.min(pauseMs, this.#broker.settings.broker.tierSnapshotMs)
  }

  #enqueue(): Promise<boolean | null> {
    const round = this.#running.then(() => this.#logged(this, () => this.#round()))
    this.#running = round
    return round
  }

  /** Returns whether the store has all that was due. */
  async #round(): Promise<boolean> {
    if (this.#loop.isClosed || !this.bucket.claimed) return false
    await forEachConcurrent(this.#newLeaders, READS_MAX, async (leader) => {
      await this.#logged(leader, () => this.#readOwnHead(leader))
    })
    // A full object must not leave out the same partitions each time.
    const servedMs = ({ tier }: Due): number => this.#written.get(tier)?.atMs ?? 0
    const all = [...this.#due()].sort((a, b) => servedMs(a) - servedMs(b))
    const pieces = new Map<PartitionTier, Piece>()
    const room = { bytes: OBJECT_BYTES }
    const { member, tiering } = this.#broker
    const hasSecondaries = (tiering?.tier.stores.length ?? 0) > 1
    const packs = new Inventory(this.bucket.store, restoresIn(member.image()))
    await forEachConcurrent(all, READS_MAX, async (due) => {
      const read = await this.#logged(due.replica, () => this.#read(due, room))
      // A sole store has confirmed each upload, but may since have been replaced by an old copy.
      if (read && (hasSecondaries || !this.#written.has(due.tier)))
        await this.#logged(due.tier, () => this.#fill(due, read, packs))
      const piece = read && hasSecondaries ? await this.#restorable(due, read, packs) : read
      // A follower's log may have other batches at these offsets.
      if (piece === null || due.tier.isGone) return
      if (piece.stored.length > 0 || due.hasNewStart) pieces.set(due.tier, piece)
    })
    if (pieces.size > 0 && !(await this.#put([...pieces.values()]))) return false
    const atMs = this.#broker.ports.clock.monotonicMs()
    for (const [tier, { logStart, end }] of pieces) this.#written.set(tier, { logStart, end, atMs })
    return all.every(({ tier, end }) => pieces.get(tier)?.end === end)
  }

  *#due(): Generator<Due> {
    const { member, partitions } = this.#broker
    for (const topic of member.image().allTopics()) {
      if (!mayHavePlaceholders(member.image(), topic)) continue
      for (const replica of partitions.byId(topic.id)?.replicas ?? []) {
        const leader = replica?.leader
        const progress = leader?.isOpen === true ? this.progressOf(leader) : null
        if (!replica || !leader?.tier || progress === null || !this.covers(leader)) continue
        const { topicId, index: partition, leaderEpoch: epoch, log, tier } = leader
        const logStart = leader.isLogStartHeld ? log.logStart : progress.logStart
        const from = Math.max(progress.orderedEnd, logStart)
        // The archive waits for open transactions. A cut need not, because a restore aborts them.
        const limit = leader.mayLoseRecords ? leader.archiveLimit : leader.offsets.highWatermark
        // A secondary store that lags behind the disk must first get the archive.
        const isReadable = isDiskless(topic.configs) && from >= log.localStart
        const missing = this.#missing.get(tier)
        const isBlocked = missing?.awaitsArchive === true && from === missing.from
        const end = isReadable && !isBlocked ? Math.max(limit, from) : from
        const hasNewStart = logStart > progress.logStart
        if (end > from || hasNewStart)
          yield {
            topicId,
            partition,
            epoch,
            logStart,
            end,
            from,
            hasNewStart,
            replica,
            leader,
            tier,
          }
      }
    }
  }

  async #read(due: Due, room: { bytes: number }): Promise<Piece> {
    const { reader, log } = due.replica
    const limits = { end: offset(due.end), maxBytes: READ_BYTES, atLeastOne: true }
    const isPinned = (await due.leader.pinOffsets(due.end)) !== false
    const parts: Uint8Array[] = []
    let [end, bytes] = [due.from, 0]
    const isWanted = (): boolean => end < due.end && bytes < PIECE_BYTES && room.bytes > 0
    while (isPinned && isWanted() && !due.tier.isGone && end >= log.localStart) {
      const read = await reader.read(offset(end), limits)
      parts.push(concatBytes(read.parts))
      read.release()
      if (read.bytes === 0) break
      bytes += read.bytes
      room.bytes -= read.bytes
      end = read.nextOffset
    }
    // The archive is the faster way for many plain batches, such as those from the mode `disk`.
    if (bytes >= PIECE_BYTES && !due.tier.isGone && log.active.base < due.end) log.roll()
    const stored = concatBytes(parts)
    const { crypto } = this.#broker.ports
    for (const batch of batchesIn(stored)) {
      if (crypto.crc32c(batch.subarray(header.Field.attributes)) !== header.crc(batch, 0) >>> 0)
        throw new OperatingError('corrupt', `A batch of ${due.tier.name} is damaged`)
    }
    return { ...due, end, stored }
  }

  /** Gives a primary its missing packs. A lost one seals its segment, whose upload reports it. */
  async #fill({ tier, topicId }: Due, { stored }: Piece, packs: Inventory): Promise<void> {
    const isPrimary = primaryOf(tier) === this.bucket.name
    const fetch = async (key: string, pack: PackId): Promise<Fetched> => {
      const bytes = await this.#stores.getWhole(topicId, pack).catch((error: unknown) => {
        if (!isLoss(error)) throw error
      })
      if (bytes === undefined) return 'lost'
      if (isPrimary) await this.#stores.sendPatiently(this.bucket, key, bytes)
      return isPrimary ? 'here' : 'elsewhere'
    }
    const at = await packs.fill(stored, isPrimary ? FETCHES_MAX : 1, fetch)
    if (at !== null && !tier.isGone && tier.log.active.base <= header.baseOffset(stored, at))
      tier.log.roll()
  }

  /** Ends a piece before its first missing pack. A late upload has until the next round. */
  async #restorable({ tier, replica, from }: Due, piece: Piece, packs: Inventory): Promise<Piece> {
    const position = await packs.firstMissing(piece.stored)
    if (position === null || tier.isGone) return piece
    const end = Math.max(header.baseOffset(piece.stored, position), from)
    const awaitsArchive = this.#missing.get(tier)?.from === end
    this.#missing.set(tier, { from: end, awaitsArchive })
    if (awaitsArchive && replica.log.active.base <= end) replica.log.roll()
    return { ...piece, end, stored: piece.stored.subarray(0, position) }
  }

  /** Returns false if a restore has taken the bucket. */
  async #put(pieces: readonly Piece[]): Promise<boolean> {
    const { member, ports, tiering } = this.#broker
    const { clock, crypto } = ports
    await tiering?.schemasArchived(this.bucket)
    if (!(await this.bucket.confirm())) return false
    const image = member.image()
    const name = {
      restores: restoresIn(image),
      era: eraIn(image),
      atMs: Math.floor(clock.wallMs()),
    }
    const { key, bytes } = encodeOrder(crypto, name, pieces)
    await this.#stores.sendPatiently(this.bucket, key, bytes)
    return true
  }

  /** A broker that has lost its claim reports that elsewhere, and cannot judge the store. */
  async #logged<T>(source: object, work: () => Promise<T>): Promise<T | null> {
    try {
      const result = await work()
      if (this.bucket.claimed) this.#failures.clear(source)
      return result
    } catch (error) {
      if (!(error instanceof OperatingError || isDamage(error))) throw error
      if (this.bucket.claimed && !this.#loop.isClosed)
        this.#failures.report(source, error, { store: this.bucket.name })
      return null
    }
  }
}
