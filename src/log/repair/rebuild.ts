// Rewrites a damaged, sealed segment from its own intact batches and from copies of the lost ones.
// The new file replaces the old one like the output of a compaction, so a crash leaves one of them.
//
// A copy may be compacted more or less than this log. Its holes become empty batches, unless the
// segment is compacted itself. Such a segment counts as dirty again, because the copy may bring
// back records that this log had removed.
//
// Later segments may have derived their transactions and producers without this one. They are
// corrected first, so that the repair is repeated after a crash.
import { assert, must } from '../../base/assert.ts'
import { OperatingError, isDamage } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { leaderEpoch, offset, type Offset } from '../../base/units.ts'
import { orAborted } from '../../flow/arrivals.ts'
import type { FileRange } from '../../ports/disk.ts'
import { buildBatch } from '../../record/builder.ts'
import * as header from '../../record/header.ts'
import type { RecordTools } from '../../record/section.ts'
import { CleanedFile } from '../compaction/cleaned-file.ts'
import { replaceSegments } from '../compaction/replace.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import { lostSegment } from '../recovery/lost-segment.ts'
import { BATCH_BYTES_MAX, checkBatch } from '../segment/batch-check.ts'
import { tailPath, type Segment } from '../segment/segment.ts'
import { AbortedList } from '../state/aborted.ts'
import { PartitionState } from '../state/partition-state.ts'
import { keepUnaffected, setTransactions } from '../state/producer-rollback.ts'
import { decodeProducers, encodedProducers } from '../state/producer-snapshot.ts'
import type { Producers } from '../state/producers.ts'
import { copyAside } from '../store/set-aside.ts'
import { producersBefore } from '../truncation/truncation.ts'
import { correctActive } from './later-transactions.ts'
import { salvage } from './salvage.ts'

/** The index has 32 bits for a position. */
const DATA_BYTES_MAX = 2 ** 32 - 2 * BATCH_BYTES_MAX

/** The offsets `[from, to)` of one leader epoch. */
export interface Wanted {
  readonly from: number
  readonly to: number
  readonly epoch: number
}

/** All batches from a wanted offset up to `to`, exclusive. */
export interface Copy {
  readonly to: number
  readonly batches: Uint8Array
}

/** The inputs of a rebuild, besides the log. */
export interface RebuildOptions {
  readonly tools: RecordTools
  /** Whether the segment's batches are replaced even if they pass every check. */
  readonly distrustsAll: boolean
  /** The state at the segment's base, if its own transactions were derived from a wrong one. */
  readonly before?: Producers
  /** Producers of earlier batches that the segment's trailer lacks. */
  readonly missed?: Producers
  /** Reads the encoded producers at `base` from the archive. Returns null if it cannot. */
  archivedProducers?(base: Offset): Promise<Uint8Array | null>
  /** Called if the log, or its next recovery, may lack the producers of batches below `below`. */
  losesProducers?(below: Offset): void
  /** Stops the rebuild, which then throws the abort reason. */
  readonly signal: AbortSignal
  /** Returns a copy that satisfies `isValidCopy`, or null if no source has the first offset. */
  fetch(wanted: Wanted): Promise<Copy | null>
}

/** Whether `copy` makes progress and has only valid batches of the wanted epoch, in order. */
export function isValidCopy({ host }: PartitionLog, wanted: Wanted, copy: Copy): boolean {
  const { batches, to } = copy
  const epoch = leaderEpoch(wanted.epoch)
  const expect = { nextOffset: offset(0), epoch, gaps: true, offsetLimit: to }
  for (let at = 0; at < batches.length;) {
    const length = checkBatch(host.crypto, batches, at, batches.length, expect, BATCH_BYTES_MAX)
    if (length < 0 || header.leaderEpoch(batches, at) !== epoch) return false
    expect.nextOffset = header.uncheckedNextOffset(batches, at)
    // Replicas may split their empty batches differently.
    if (expect.nextOffset > to && header.recordCount(batches, at) > 0) return false
    at += length
  }
  return to > wanted.from && to <= wanted.to
}

/**
 * Replaces `segment`. Returns null on success, or the first offsets that no source has. The log is
 * then unchanged. Throws `closed` if the segment is removed meanwhile, and propagates disk errors.
 */
export async function rebuildSegment(
  log: PartitionLog,
  segment: Segment,
  options: RebuildOptions,
): Promise<Wanted | null> {
  assert(segment.sealed !== null, 'Only a sealed segment is rebuilt')
  await extendFront(log, segment, options)
  const file = new CleanedFile(log, [segment])
  let isReplaced = false
  try {
    await log.host.directories.within(segment.bytes.directory, () => file.begin())
    const rebuild = new Rebuild(log, segment, file, options)
    const purgedTo = log.purgeOffset.value
    const missing = await rebuild.copyBatches()
    if (missing !== null) return missing
    const replacement = await rebuild.seal()
    // A copy may lack markers for transactions that were open at the start. A retry forgets those.
    if (rebuild.hasMisled && purgedTo < log.purgeOffset.value) throw goneError(segment)
    if (rebuild.hasMisled) await correctNext(log, segment, rebuild, options)
    if (segment.hidesProducers) await restoreProducers(log, segment, rebuild, options)
    // The repair is worth more than the evidence, for example on a nearly full disk.
    if (options.before === undefined && options.missed === undefined) {
      await copyAside(log.host, segment.path, rebuild.damaged).catch((error: unknown) => {
        if (!(error instanceof OperatingError)) throw error
      })
    }
    if (segment.isCompacted) await log.purgeOffset.raise(0)
    isReplaced = await replaceSegments(log, [segment], file, replacement)
    if (!isReplaced) throw goneError(segment)
    await log.host.disk.remove(tailPath(segment.path))
    return null
  } finally {
    if (!isReplaced) await file.discard().catch(() => undefined)
  }
}

/** Derives the transactions after `segment` again, from the state that `rebuild` has found. */
async function correctNext(
  log: PartitionLog,
  segment: Segment,
  rebuild: Rebuild,
  options: RebuildOptions,
): Promise<void> {
  const next = log.segments.find(({ base }) => base === segment.end)
  if (next === undefined) throw goneError(segment)
  if (next === log.active && (await correctActive(log, next, rebuild.producers())))
    return persist(log, options.signal)
  if (next.sealed === null) await persist(log, options.signal)
  if (next.removed || next.sealed === null) throw goneError(next)
  const before = rebuild.producers()
  const missing = await rebuildSegment(log, next, { ...options, distrustsAll: false, before })
  if (missing === null) return
  next.doubtFrom = 0
  log.reportDamage(next, 'read', `Offsets ${missing.from} to ${missing.to} are damaged`)
}

/** Gives the producers that `segment` has hidden to the log, and to each later snapshot. */
async function restoreProducers(
  log: PartitionLog,
  segment: Segment,
  rebuild: Rebuild,
  { before: _, ...options }: RebuildOptions,
): Promise<void> {
  if (segment.removed || log.isTruncating || log.closed) throw goneError(segment)
  const hidden = (): Producers => {
    const producers = rebuild.producers()
    producers.expire(log.host.clock.wallMs())
    return producers
  }
  const sealed = log.segments.slice(log.segments.indexOf(segment) + 1, -1)
  log.state.producers.adoptNewer(hidden())
  // The sidecar of the active segment may lack them. Its trailer will have them.
  log.roll()
  await persist(log, options.signal)
  // A trailer passes its producers on, so the first that has them ends the search.
  const lacking: Segment[] = []
  for (const later of sealed) {
    if (later.removed) throw goneError(later)
    if ((await storedProducers(log, later))?.adoptNewer(hidden()) === false) break
    lacking.push(later)
  }
  // The newest comes first, so that the search after a crash finds the rest.
  for (const later of lacking.toReversed()) {
    const missed = hidden()
    const missing = await rebuildSegment(log, later, { ...options, distrustsAll: false, missed })
    if (missing === null) continue
    log.reportDamage(later, 'read', `Offsets ${missing.from} to ${missing.to} are damaged`)
    // The records of `segment` must not wait for a source that may never come.
    if (later === log.segments.at(-2)) options.losesProducers?.(segment.end)
  }
}

/** Persists the log. That may wait for a full journal, and a closing log waits for its repair. */
async function persist(log: PartitionLog, signal: AbortSignal): Promise<void> {
  await orAborted(log.persist(), signal)
  signal.throwIfAborted()
}

/** The producers in a segment's trailer, or null if they are damaged. */
const storedProducers = (log: PartitionLog, { sealed }: Segment): Promise<Producers | null> =>
  must(sealed, 'A trailer is in a sealed segment')
    .producers(log.state.producers.limits)
    .catch((error: unknown) => {
      if (!isDamage(error)) throw error
      return null
    })

/** The open transactions, in a form that can be compared. */
const openOf = ({ parts }: Producers): string =>
  parts.open.spans.flatMap((span) => (span.markerOffset < 0 ? [span.firstOffset] : [])).join()

/**
 * Recovery assumes that a missing first segment began at the log start, which DeleteRecords may
 * have put inside a batch. The stub is then replaced by one with room for the whole batch.
 */
async function extendFront(
  log: PartitionLog,
  segment: Segment,
  options: RebuildOptions,
): Promise<void> {
  const { base: from, end, dataLength, maxTimestamp } = segment
  if (segment !== log.segments[0] || dataLength > 0 || from !== log.logStart) return
  const copy = await options.fetch({ from, ...epochAt(log, from, end, 0) })
  if (copy === null || copy.batches.length === 0) return
  const base = header.uncheckedBaseOffset(copy.batches, 0)
  if (base >= from || header.recordCount(copy.batches, 0) === 0) return
  await log.withSegmentLock(async () => {
    if (segment !== log.segments[0] || log.closed) return
    const extended = lostSegment(log.host, log.identity, { base, end, dataLength, maxTimestamp })
    extended.doubtFrom = 0
    extended.hidesProducers = segment.hidesProducers
    log.segments[0] = extended
    log.reportDamage(extended, 'recovery', 'The file is missing')
    await segment.remove()
  })
  throw goneError(segment)
}

/** The epoch of offset `from` and its end, at most `end`. Deleted offsets get `fallback`. */
function epochAt(
  { state: { lineage } }: PartitionLog,
  from: number,
  end: number,
  fallback: number,
): Omit<Wanted, 'from'> {
  const next = lineage.entries().find(({ start }) => start > from)
  return { epoch: lineage.epochAt(offset(from)) ?? fallback, to: Math.min(next?.start ?? end, end) }
}

const goneError = ({ path }: Segment): OperatingError =>
  new OperatingError('closed', `Cannot repair ${path}: it is gone`)

/** The state of one rewrite. */
class Rebuild {
  /** Whether later segments may have begun with other transactions. `seal` sets it. */
  hasMisled = false
  readonly #log: PartitionLog
  readonly #segment: Segment
  readonly #file: CleanedFile
  readonly #options: RebuildOptions
  /** The producers after the batches so far. They stand in for a damaged trailer. */
  readonly #state: PartitionState
  readonly #aborted = new AbortedList()
  #damaged: FileRange | null = null
  /** The exclusive end of the offsets that the new file covers. */
  #end: number
  #epoch = 0

  constructor(log: PartitionLog, segment: Segment, file: CleanedFile, options: RebuildOptions) {
    this.#log = log
    this.#segment = segment
    this.#file = file
    this.#options = options
    this.#state = new PartitionState(log.state.producers.limits.expirationMs)
    this.#end = segment.base
  }

  /** The bytes of the old file that span all damage. If the batches are intact, its trailer. */
  get damaged(): FileRange {
    return this.#damaged ?? { from: this.#segment.dataLength, to: Infinity }
  }

  async copyBatches(): Promise<Wanted | null> {
    const log = this.#log
    const segment = this.#segment
    const index = log.segments.indexOf(segment)
    if (index < 0) throw goneError(segment)
    // Unless some are hidden, the log knows the producers of a damaged trailer before this one.
    const isNeeded = log.segments.some(({ hidesProducers }) => hidesProducers)
    this.#state.producers = this.#options.before ?? (await producersBefore(log, index, isNeeded))
    while (this.#end < segment.end) {
      this.#options.signal.throwIfAborted()
      if (segment.removed) throw goneError(segment)
      const { to, batches, range } = this.#options.distrustsAll
        ? { to: segment.end, batches: null, range: { from: 0, to: Infinity } }
        : await salvage(log, segment, this.#end)
      if (batches !== null) await this.#add({ to, batches })
      else {
        // The file of a stub goes on after its valid batches.
        const rangeEnd = to === segment.end ? Infinity : range.to
        this.#damaged = { from: this.#damaged?.from ?? range.from, to: rangeEnd }
        const missing = await this.#fetch(to)
        if (missing !== null) return missing
      }
    }
    return null
  }

  /** Adds copies of the offsets up to `end`. Deleted offsets need none. */
  async #fetch(end: number): Promise<Wanted | null> {
    const log = this.#log
    while (this.#end < end) {
      const from = offset(Math.max(this.#end, log.logStart))
      if (from >= end) await this.#fill(end)
      else {
        const wanted = { from, ...epochAt(log, from, end, this.#epoch) }
        const copy = await this.#options.fetch(wanted)
        if (copy === null) return wanted
        await this.#add(copy)
      }
    }
    return null
  }

  async #add({ to, batches }: Copy): Promise<void> {
    for (let at = 0; at < batches.length; at += header.batchLength(batches, at)) {
      const batch = batches.subarray(at, at + header.batchLength(batches, at))
      const base = header.uncheckedBaseOffset(batch, 0)
      if (base >= this.#end && header.uncheckedNextOffset(batch, 0) <= to) {
        await this.#fill(base)
        await this.#append(batch)
      } else if (header.recordCount(batch, 0) > 0) {
        const reason = `a copy of offset ${base} overlaps the batch before it`
        throw new OperatingError('corrupt', `Cannot repair ${this.#segment.path}: ${reason}`)
      }
    }
    await this.#fill(to)
  }

  /** Covers the offsets up to `end` without records. */
  async #fill(end: number): Promise<void> {
    // Consumers need a batch that reaches the end of the segment.
    if (this.#segment.isCompacted && end < this.#segment.end) this.#end = Math.max(this.#end, end)
    while (this.#end < end) {
      const { epoch, to } = epochAt(this.#log, this.#end, end, this.#epoch)
      const fields = {
        baseOffset: offset(this.#end),
        leaderEpoch: leaderEpoch(epoch),
        lastOffsetDelta: to - this.#end - 1,
      }
      await this.#append(buildBatch([], fields, this.#options.tools))
    }
  }

  async #append(batch: Uint8Array): Promise<void> {
    if (this.#file.bytesWritten > DATA_BYTES_MAX) {
      const reason = 'its records do not fit one file; reassign the partition'
      throw new OperatingError('refused', `Cannot repair ${this.#segment.path}: ${reason}`)
    }
    this.#state.apply(batch, 0, batch.length, this.#log.host.clock.wallMs(), this.#aborted)
    this.#end = header.uncheckedNextOffset(batch, 0)
    this.#epoch = header.leaderEpoch(batch, 0)
    await this.#file.append(batch)
  }

  async seal(): Promise<Segment> {
    const { base, end, sealed, aborted, isCompacted } = this.#segment
    const { lineage, producers: current } = this.#log.state
    assert(this.#end === end, 'A rebuilt segment has the offsets of the damaged one')
    const stored = await storedProducers(this.#log, this.#segment)
    const derived = this.#state.producers
    const isDoubted =
      this.#options.before !== undefined ||
      this.#segment.doubtFrom < Infinity ||
      (stored !== null && this.#revives(stored))
    if (stored === null) {
      this.hasMisled = derived.parts.open.count > 0
      await this.#addArchived(derived)
      keepUnaffected(current, derived, end)
    } else {
      this.hasMisled = isDoubted && openOf(stored) !== openOf(derived)
      if (isDoubted) setTransactions(stored, derived.parts.open.spans)
      this.#state.producers = stored
    }
    if (this.#options.missed !== undefined) this.#state.producers.adoptNewer(this.#options.missed)
    const maxEpoch = leaderEpoch(Math.max(this.#epoch, sealed?.footer.maxEpoch ?? -1))
    return this.#file.seal({
      aborted: aborted.length > 0 && !isDoubted ? aborted : this.#aborted,
      lineage: lineage.slice(base, end),
      producers: this.#state.producers,
      ...(isCompacted && { compacted: { endOffset: end, cleanedTo: base, maxEpoch } }),
      purgeLimit: this.#log.purgeOffset.value,
    })
  }

  /** The first trailer was the only local record of the producers of archived batches. */
  async #addArchived(producers: Producers): Promise<void> {
    const { segments, logStart } = this.#log
    const { base } = this.#segment
    // The repair of a later segment starts from this trailer.
    const isNeeded = segments.some(({ hidesProducers }) => hidesProducers)
    if (!isNeeded || this.#segment !== segments[0] || base <= logStart) return
    const bytes = await this.#options.archivedProducers?.(base)
    if (bytes) producers.adoptNewer(decodeProducers(new Reader(bytes), producers.limits))
    else this.#options.losesProducers?.(base)
  }

  /**
   * Whether a copy has brought back a transaction that compaction had removed from this log.
   * Sources omit aborted records only while the topic is compacted.
   */
  #revives(stored: Producers): boolean {
    const { base, aborted } = this.#segment
    if (this.#log.settings.compaction !== null) return false
    if (this.#aborted.length > aborted.length) return true
    return this.#state.producers.parts.open.spans.some(
      ({ producerId, firstOffset, markerOffset }) => {
        const known = stored.openTransaction(producerId)?.transactionStart ?? Infinity
        return markerOffset < 0 && firstOffset >= base && firstOffset < known
      },
    )
  }

  /** A copy of the state at the segment's end. */
  producers(): Producers {
    const { producers } = this.#state
    return decodeProducers(new Reader(encodedProducers(producers)), producers.limits)
  }
}
