// Implements the replication core's log on a PartitionLog. It verifies received batches and fills
// the holes that compaction left on the sender with empty batches, so that the local log stays
// contiguous. It also follows the leader's segment boundaries and start offsets.
import { concatBytes } from '../base/bytes.ts'
import { FormatError, OperatingError, asError, isDamage } from '../base/errors.ts'
import { leaderEpoch, offset, type Offset } from '../base/units.ts'
import { seedKind } from '../log/ledger/seeds.ts'
import type { PartitionLog } from '../log/partition/partition-log.ts'
import type { PartitionReader } from '../log/partition/partition-reader.ts'
import { openBeforeGap, seedAt } from '../log/partition/transactions.ts'
import { isStub } from '../log/recovery/lost-segment.ts'
import { intactEnd } from '../log/repair/salvage.ts'
import { BATCH_BYTES_MAX, batchFaultName, checkBatch } from '../log/segment/batch-check.ts'
import type { Continuity } from '../log/segment/batch-check.ts'
import type { TransactionSpan } from '../log/state/open-transactions.ts'
import { isTransient } from '../log/store/free-space.ts'
import { maySpan, readSpanning } from '../log/truncation/spanning.ts'
import { resetFreesSpace } from '../log/truncation/truncation.ts'
import { buildBatch } from '../record/builder.ts'
import { endTransactionMarker } from '../record/control.ts'
import * as header from '../record/header.ts'
import { GAP_OFFSETS_MIN, gapsBetween } from '../tier/bucket/offset-gap.ts'
import type { ArchiveCopy } from '../tier/compacted/archive-copy.ts'
import type { Append, Baseline, Begin, EpochStart, Position, Reset } from './core/messages.ts'
import { mayContinue } from './core/purge.ts'
import type { CoreLog } from './core/state.ts'
import type { Placement, ReplicaHost } from './host.ts'
import type { PartitionView } from './read/partition-view.ts'
import { isSeeded, isUsableSeed, seed } from './repair/seed.ts'

/** Maximum offsets of one empty batch. The offset delta has 31 bits. */
const FILLER_OFFSETS_MAX = 2_000_000_000
/** A copy from the archive ends if one read takes this long. */
const SEED_READ_MS = 30_000
const PRODUCER_EPOCH_MAX = 0x7fff
/** Offsets and epochs are checked against the message instead. */
const ANY_POSITION: Continuity = {
  nextOffset: offset(0),
  epoch: leaderEpoch(-1),
  gaps: true,
  offsetLimit: Infinity,
}

/** The replica that owns the log. */
export interface ReplicaLogOwner {
  readonly placement: Pick<Placement, 'epoch' | 'isAvailable' | 'keepsTransactions' | 'isCopy'>
  readonly leader: object | undefined
  /** Resumes the core when a slow operation has finished. */
  supervise(work: Promise<void>): void
  /** The log start offset has advanced. */
  trimmed(): void
}

/** The offsets `[senderStart, end)`, which both this log and the sender of its stream have. */
interface Shared {
  readonly senderStart: number
  readonly end: number
}

/** Whether neither a trailer nor a seed has the producers of archived batches. */
const lacksArchived = (log: PartitionLog): boolean =>
  log.logStart < log.localStart &&
  log.segments[0]?.sealed === null &&
  seedKind(log.host.ledger.get(log.identity), log.localStart) !== 'whole'

/** The local log of a replica. */
export class ReplicaLog implements CoreLog {
  isIncomplete: boolean
  /** Set if a log that has lost records has also lost the trailer with its archived producers. */
  missesProducers: boolean
  /** The high watermark in the last append, capped at the log end. */
  reportedHighWatermark = 0
  /** The leader's last `begin`, if the log may start from the archive. */
  begin: Begin | null = null
  /** The last `begin` of any replica. A truncation that is not a loss follows it directly. */
  sender: Begin | null = null
  /** Set if a truncation has ended where the purge rule forbids the sender to continue. */
  #missesPurged = false
  #seeding: AbortController | null = null
  readonly #host: ReplicaHost
  readonly #view: PartitionView
  readonly #log: PartitionLog
  readonly #owner: ReplicaLogOwner
  /** The sender's start offsets, capped at what this log has received from it. */
  #wantedLogStart = 0
  #wantedLocalStart = 0
  /** The log end at which a received batch began earlier, or -1. */
  #splitAt = -1
  /** The highest offset that is known to have been used before a loss. */
  #reached = 0
  #trimming: Promise<void> | null = null
  #firstBatch: { readonly contains: number; readonly base: number } | null = null
  #spanning: { readonly base: Offset; readonly spans: readonly TransactionSpan[] } | null = null

  constructor(host: ReplicaHost, view: PartitionView, owner: ReplicaLogOwner) {
    this.#host = host
    this.#view = view
    this.#log = view.log
    this.#owner = owner
    this.isIncomplete = host.incomplete.has(view.log.identity)
    const { log } = view
    const lacks = lacksArchived(log)
    this.missesProducers = this.isIncomplete && !this.isUnproven && lacks
    // Recovery found no proof of damage, so no repair will bring them.
    if (lacks && !this.missesProducers && log.localStart < log.nextOffset)
      log.host.damage.missedProducers(log.identity, log.localStart)
  }

  get end(): number {
    return this.#log.nextOffset
  }

  get lastEpoch(): number {
    return this.#log.state.lineage.latestEpoch ?? -1
  }

  get logStart(): number {
    return this.#log.logStart
  }

  /** Includes the deleted part of the first batch once that batch is located. */
  get localStart(): number {
    const { localStart } = this.#log
    return this.#firstBatch?.contains === localStart ? this.#firstBatch.base : localStart
  }

  get heldEnd(): number {
    return this.#log.heldEnd
  }

  get heldEpoch(): number {
    return this.#log.heldEpoch
  }

  /** DeleteRecords can end inside a batch. If a crash takes that batch, the log ends there. */
  get endsInsideBatch(): boolean {
    return this.#splitAt === this.end
  }

  get needsBaseline(): boolean {
    // Without the bucket, a reset would fail for as long as it is away.
    return this.isIncomplete && (this.#missesPurged || (this.missesProducers && this.hasArchive))
  }

  get purgedTo(): number {
    return this.#log.purgeOffset.value
  }

  get cleanedTo(): number {
    return this.#log.purgeOffset.cleanedTo
  }

  get isUnproven(): boolean {
    return this.#host.incomplete.markOf(this.#log.identity) === 'unproven'
  }

  get isFresh(): boolean {
    return this.#host.fresh.has(this.#log.identity)
  }

  get hasArchive(): boolean {
    return this.#host.hasArchive()
  }

  lineage(): readonly EpochStart[] {
    return this.#log.state.lineage.entries()
  }

  /**
   * Finds the batch that contains the local start, which `baseline` needs. DeleteRecords can end
   * into a batch, and a new replica must copy all of it. Returns null if there is nothing to find.
   */
  locateFirstBatch(reader: PartitionReader): Promise<void> | null {
    const { localStart, nextOffset: end, segments } = this.#log
    if (this.#firstBatch?.contains === localStart) return null
    if (localStart === end || localStart === segments[0]?.base) return null
    const reading = reader.read(localStart, { end, maxBytes: 1, atLeastOne: true })
    return Promise.resolve(reading).then((read) => {
      const base = read.bytes === 0 ? end : header.uncheckedBaseOffset(concatBytes(read.parts), 0)
      read.release()
      this.#firstBatch = { contains: localStart, base: Math.min(base, localStart) }
    })
  }

  /** Reads the transactions that `baseline` needs. Returns null if there is nothing to read. */
  locateTransactions(skipsArchived: boolean): Promise<void> | null {
    const base = this.#baseOfCopy(skipsArchived)
    if (this.#spanning?.base === base || !maySpan(this.#log, base)) return null
    return readSpanning(this.#log, base).then((spans) => void (this.#spanning = { base, spans }))
  }

  #baseOfCopy(skipsArchived: boolean): Offset {
    const log = this.#log
    const { tier, offsets } = this.#view
    // A compacted log is whole on every disk.
    const maySkip = skipsArchived && log.settings.compaction === null
    const archivedEnd = maySkip ? Math.min(tier?.archivedEnd ?? 0, offsets.highWatermark) : 0
    // The archive is a copy of the log, so the purge rule applies to it too.
    const skips = archivedEnd > log.localStart && archivedEnd >= this.purgedTo
    return offset(skips ? archivedEnd : this.localStart)
  }

  baseline(skipsArchived: boolean): Baseline {
    const log = this.#log
    const base = this.#baseOfCopy(skipsArchived)
    const isLocated = this.#spanning?.base === base && maySpan(log, base)
    const lineage = this.lineage().filter(({ start }) => start < base)
    return {
      logStart: Math.min(log.logStart, base),
      base,
      lineage,
      producers: seedAt(log, base, isLocated ? this.#spanning?.spans : []),
    }
  }

  startEpoch(epoch: number): void {
    this.#log.startEpoch(leaderEpoch(epoch))
  }

  append(message: Append): void {
    const log = this.#log
    const nowMs = this.#host.store.clock.wallMs()
    if (message.segmentBase >= log.nextOffset && message.segmentBase <= message.to) {
      this.#skipTo(message.segmentBase, message, nowMs)
      log.roll()
    }
    for (const part of message.parts) {
      for (let at = 0; at < part.length;) {
        at += this.#appendBatch(part, at, message, nowMs)
        if (this.endsInsideBatch) return
      }
    }
    this.#skipTo(message.to, message, nowMs)
    this.reportedHighWatermark = Math.min(message.highWatermark, message.to)
    this.#wantedLogStart = Math.min(message.logStart, message.to)
    this.#wantedLocalStart = Math.min(message.localStart, message.to)
    this.trim()
  }

  /** Appends the batch at `at` and returns its length. Throws FormatError if it is damaged. */
  #appendBatch(bytes: Uint8Array, at: number, message: Append, nowMs: number): number {
    const log = this.#log
    const { crypto } = this.#host.store
    const length = checkBatch(crypto, bytes, at, bytes.length, ANY_POSITION, BATCH_BYTES_MAX)
    if (length < 0)
      throw new FormatError(`A replicated batch is damaged: ${batchFaultName(length)}`)
    const base = header.uncheckedBaseOffset(bytes, at)
    const end = header.uncheckedNextOffset(bytes, at)
    const isEmpty = header.recordCount(bytes, at) === 0
    if (base < log.nextOffset && isEmpty) {
      // The sender's filler may begin inside this log.
      this.#fillTo(Math.min(end, message.to), nowMs)
      return length
    }
    if (base < log.nextOffset && log.nextOffset === log.localStart) {
      this.#splitAt = log.nextOffset
      return length
    }
    const isInRange = base >= log.nextOffset && end <= message.to
    if (!isInRange || header.leaderEpoch(bytes, at) !== log.epoch) {
      throw new FormatError(`A replicated batch at offset ${base} does not continue the log`)
    }
    this.#skipTo(base, message, nowMs)
    log.appendReplicated(bytes.subarray(at, at + length), nowMs)
    return length
  }

  /**
   * Fills a hole that compaction left. Throws FormatError if the jump may be a damaged offset.
   * Earlier releases do not confirm their holes, so a compacted topic needs no confirmation.
   */
  #skipTo(end: number, { hasHoles }: Append, nowMs: number): void {
    const { nextOffset, settings } = this.#log
    if (end <= nextOffset) return
    if (hasHoles !== true && settings.compaction === null)
      throw new FormatError(`The replicated batches skip offsets ${nextOffset} to ${end}`)
    this.#fillTo(end, nowMs)
  }

  #fillTo(end: number, nowMs: number): void {
    const log = this.#log
    while (log.nextOffset < end) {
      const lastOffsetDelta = Math.min(end - log.nextOffset, FILLER_OFFSETS_MAX) - 1
      const fields = { baseOffset: log.nextOffset, leaderEpoch: log.epoch, lastOffsetDelta }
      log.appendReplicated(buildBatch([], fields, this.#host.tools), nowMs)
    }
  }

  appendGap(): void {
    if (this.#owner.placement.isCopy === true) return
    const log = this.#log
    const { store, telemetry, metrics } = this.#host
    const base = log.nextOffset
    const { topicId, index: partition } = log.identity
    // Fetches skip a segment without records, so each gap gets its own. Sealing also syncs it.
    for (const { end } of gapsBetween(base, this.#reached)) {
      log.roll()
      this.#fillTo(end, store.clock.wallMs())
    }
    log.roll()
    metrics.losses.value++
    telemetry.log('error', 'acknowledged records may be lost', {
      topicId,
      partition,
      keptBelow: base,
      continuesAt: log.nextOffset,
    })
  }

  abortInterrupted(): void {
    const { keepsTransactions, isCopy } = this.#owner.placement
    if (keepsTransactions === true || isCopy === true) return
    const log = this.#log
    const { store, telemetry, tools } = this.#host
    const { topicId, index: partition } = log.identity
    const { nextOffset } = log
    for (const entry of openBeforeGap(log, GAP_OFFSETS_MIN)) {
      const { producerId, epoch, coordinatorEpoch, transactionStart: firstOffset } = entry
      // As after a timeout, the new epoch keeps the producer from committing only the rest.
      const producerEpoch = Math.min(epoch + 1, PRODUCER_EPOCH_MAX)
      const timestampMs = store.clock.wallMs()
      const marker = { producerId, producerEpoch, coordinatorEpoch, timestampMs }
      log.append(endTransactionMarker({ ...marker, outcome: 'abort' }, tools), timestampMs)
      const fields = { topicId, partition, producerId, firstOffset }
      telemetry.log('warn', 'a transaction was aborted at an offset gap', fields)
    }
    // Readers of the bucket stop at these transactions until their markers are archived.
    if (log.nextOffset > nextOffset && log.settings.archive !== null) log.roll()
  }

  markWhole(): void {
    const { host, identity, localStart } = this.#log
    if (this.missesProducers) host.damage.missedProducers(identity, localStart)
    this.isIncomplete = this.#missesPurged = this.missesProducers = false
    this.#host.incomplete.delete(this.#log.identity)
  }

  truncate({ end: wanted, lastEpoch }: Position, isLoss = false): void {
    const { metrics, telemetry } = this.#host
    metrics.truncations.value++
    // One replica is the write quorum of an `available` topic.
    if (this.#owner.placement.isAvailable && wanted < this.end && !isLoss) {
      const { topicId, index: partition } = this.#log.identity
      const fields = { topicId, partition, from: wanted, to: this.end }
      metrics.losses.value++
      telemetry.log('warn', 'a replica discards acknowledged records', fields)
    }
    const sender = isLoss ? null : this.sender
    const senderStart = sender?.localStart ?? 0
    this.#rewrite(async () => {
      const end = await this.#beforeDamage({ end: wanted, senderStart })
      if (isLoss || end < wanted) await this.#markIncomplete()
      // A trim in flight may have passed the target. That needs an accepted loss.
      if (end < this.#log.localStart)
        await this.#reset({ logStart: 0, base: 0, lineage: [], producers: null })
      else await this.#log.truncate(offset(end), leaderEpoch(lastEpoch))
      // The core has checked the rule only for the end that it wanted.
      this.#missesPurged = sender !== null && !mayContinue(this, sender, this.end)
    })
  }

  /**
   * A truncation reads its segment up to `end`, so it waits for a repair. That repair may never end
   * if it lacks records that the sender does not share. The log is then truncated at the first
   * damaged batch instead. A stub never waits, because it has no batch after that one to lose.
   */
  async #beforeDamage({ end, senderStart }: Shared): Promise<number> {
    const log = this.#log
    const segment = log.segments.findLast(({ base }) => base <= end)
    const damage = this.#host.store.damage
      .list(log.identity)
      .find(({ path }) => path === segment?.path)
    if (segment === undefined || damage === undefined) return end
    const isShared = damage.from >= senderStart && damage.from < end
    const mayWait = damage.state !== 'unrepairable' || isShared
    return mayWait && !isStub(segment) ? end : Math.min(end, await intactEnd(log, segment))
  }

  async #markIncomplete(): Promise<void> {
    this.isIncomplete = true
    await this.#host.incomplete.add([this.#log.identity], 'lost')
  }

  reset(to: Reset): void {
    // The message's bytes are borrowed from its frame.
    const owned = { ...to, producers: new Uint8Array(to.producers) }
    // A seal may need the promise of a replica that has records, and a copy would delay it.
    const begin = this.isIncomplete || this.end === 0 ? this.begin : null
    const seeding = (this.#seeding = begin && new AbortController())
    const empty = async (): Promise<void> => {
      const reset = (): Promise<void> => this.#reset(owned)
      await (resetFreesSpace(this.#log) ? this.#host.store.makingRoom(reset) : reset())
      // Any purge offset is true of an empty log, so a crash between the two steps does no harm.
      await this.#log.purgeOffset.reset(to.purgedTo)
    }
    this.#rewrite(async () => {
      if (to.logStart < to.base && !this.hasArchive) {
        throw new OperatingError(
          'retry',
          'Older records are only in a bucket that this broker cannot read; ' +
            'give all brokers the same --store',
        )
      }
      await empty()
      if (begin === null || seeding === null || to.logStart < to.base) return
      const copy = await this.#host.openCopy(this.#log)
      if (copy === null || !isUsableSeed(copy.manifest, to.base, begin)) return
      await this.#seed(copy, begin.lineage, seeding).catch((error: unknown) => {
        if (!(error instanceof OperatingError || error instanceof FormatError)) throw error
        const { topicId, index: partition } = this.#log.identity
        const fields = { topicId, partition, offset: this.end, reason: asError(error).message }
        this.#host.telemetry.log('info', 'a replica stops copying from the bucket', fields)
      })
      if (!mayContinue(this, begin, this.end)) await empty()
    })
  }

  /** Ends a copy from the archive, because the epoch has changed or the replica has closed. */
  interrupt(): void {
    this.#seeding?.abort(new OperatingError('closed', 'The epoch has ended'))
    this.#seeding = null
  }

  async #seed(
    copy: ArchiveCopy,
    lineage: readonly EpochStart[],
    stopping: AbortController,
  ): Promise<void> {
    const log = this.#log
    const { store } = this.#host
    const { signal } = stopping
    const giveUp = (): void => stopping.abort(new OperatingError('retry', 'The store is too slow'))
    let cancel = store.clock.after(SEED_READ_MS, giveUp)
    const ready = async (): Promise<void> => {
      cancel()
      if (store.pressed && !store.full) await new Promise<void>((done) => store.onRelief(done))
      signal.throwIfAborted()
      if (store.full || log.closed) throw new OperatingError('full', 'The log takes no records')
      cancel = store.clock.after(SEED_READ_MS, giveUp)
    }
    const fillTo = (to: number): void => this.#fillTo(to, store.clock.wallMs())
    await seed({ log, fillTo, ready }, copy, lineage, signal).finally(() => cancel())
  }

  prepare(logStart: number, isLossy: boolean): void {
    const log = this.#log
    const { epoch, isCopy } = this.#owner.placement
    this.#rewrite(async () => {
      await log.advanceLogStart(offset(logStart))
      if (isLossy) await this.#joinArchive()
      if (!isLossy || isCopy === true) return
      const reached = Math.max(log.nextOffset, log.syncedEnd)
      this.#reached = await this.#host.requests.recordGap(log.identity, epoch, reached)
    })
  }

  /** Moves on to the archive's end if that is later. */
  async #joinArchive(): Promise<void> {
    await this.#view.tierOpening
    const archived = (await this.#view.tier?.loadEnd()) ?? null
    if (archived?.isLater !== true) return
    const copy = isSeeded(this.#log.settings) ? await this.#view.tier?.openCopy() : undefined
    if (copy !== undefined && (await this.#takeArchive(copy))) return
    await this.#reset({ ...archived, base: archived.end })
  }

  /** Replaces a compacted log with its archive. Returns false if that is damaged. */
  async #takeArchive(copy: ArchiveCopy): Promise<boolean> {
    const { lineage, logStart } = copy.manifest
    // The log start may be inside the first batch.
    const base = Math.min((await copy.entries())[0]?.base ?? logStart, logStart)
    await this.#reset({ logStart: base, base, lineage, producers: null })
    try {
      await this.#seed(copy, lineage, (this.#seeding = new AbortController()))
    } catch (error) {
      if (isDamage(error)) return false
      throw error
    }
    await this.#log.advanceLogStart(logStart)
    return true
  }

  #rewrite(change: () => Promise<void>): void {
    this.reportedHighWatermark = 0
    this.#firstBatch = this.#spanning = null
    this.#missesPurged = false
    this.#wantedLogStart = 0
    this.#wantedLocalStart = 0
    this.#owner.supervise((this.#trimming ?? Promise.resolve()).then(change, change))
  }

  async #reset(
    to: Omit<Baseline, 'producers'> & { readonly producers: Uint8Array | null },
  ): Promise<void> {
    const log = this.#log
    await this.#markIncomplete()
    if (to.base === 0 && this.end === 0 && this.lastEpoch < 0) return
    await log.reset({
      logStart: offset(to.logStart),
      base: offset(to.base),
      lineage: to.lineage.map(({ epoch, start }) => ({
        epoch: leaderEpoch(epoch),
        start: offset(start),
      })),
      producers: to.producers,
    })
    this.missesProducers = false
  }

  /** Deletes what the leader has deleted. Does nothing if there is no such data. */
  trim(): void {
    if (this.#trimming !== null) return
    const work = this.#nextTrim()
    if (work === null) return
    this.#trimming = work.finally(() => (this.#trimming = null))
    const reported = this.#trimming.then(
      () => this.#owner.trimmed(),
      (error: unknown) => {
        if (this.#log.closed) return
        if (isTransient(error)) this.#host.store.onRoom(this.trimAgain)
        throw error
      },
    )
    this.#host.store.background('follow the log start', reported)
  }

  /** A replica that has become the leader decides anew what to delete. */
  readonly trimAgain = (): void => {
    if (!this.#log.closed && this.#owner.leader === undefined) this.trim()
  }

  #nextTrim(): Promise<void> | null {
    const log = this.#log
    const wanted = offset(this.#wantedLogStart)
    if (wanted > log.logStart) return log.advanceLogStart(wanted)
    const firstEnd = log.segments[1]?.base ?? Infinity
    if (firstEnd <= this.#wantedLogStart) return log.dropSegmentsBelow(log.logStart)
    if (firstEnd > this.#wantedLocalStart || !this.hasArchive) return null
    // Crash recovery reads producers and epochs from the newest sealed segment.
    const newest = log.newestSealedBelow(this.reportedHighWatermark)
    const limit = Math.min(this.#wantedLocalStart, newest?.base ?? 0)
    return firstEnd <= limit && this.purgedTo <= limit ? log.dropArchivedBelow(offset(limit)) : null
  }
}
