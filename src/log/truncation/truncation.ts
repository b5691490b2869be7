// Prepares and commits the truncation or reset of a log. Preparing only reads, so a failure leaves
// the log unchanged. Saving the ledger entry is the commit point.
//
//   prepare ──▶ save the entry ──▶ switch in memory ──▶ change the files ──▶ clear the change
//
// The last two steps are skipped if the removed batches never reached a segment file, which is the
// common case. A new Segment replaces the truncated one, so reader hints, read caches and pinned
// chunks never see a position reused.
import { assert, must } from '../../base/assert.ts'
import { isDamage } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { offset, type Offset } from '../../base/units.ts'
import type { LedgerEntry } from '../ledger/ledger-format.ts'
import { markedSeed } from '../ledger/seeds.ts'
import type { LogStarts } from '../partition/log-start.ts'
import { seedAt, transactionSeedAt } from '../partition/transactions.ts'
import { doubt } from '../recovery/doubt-file.ts'
import { Segment } from '../segment/segment.ts'
import { Lineage, cappedAt, type EpochStart } from '../state/lineage.ts'
import type { PartitionState } from '../state/partition-state.ts'
import { keepUnaffected, setTransactions } from '../state/producer-rollback.ts'
import { decodeProducers, encodedProducers } from '../state/producer-snapshot.ts'
import { Producers } from '../state/producers.ts'
import type { DamageFinder } from '../store/damage.ts'
import { BALLAST_BYTES } from '../store/free-space.ts'
import type { LogHost, PartitionIdentity } from '../store/log-host.ts'
import { finishFileChange } from './file-change.ts'
import { segmentPrefix } from './segment-prefix.ts'

/** The state of a log after a reset. */
export interface LogReset {
  readonly logStart: Offset
  /** The new local start offset and log end offset. At least `logStart`. */
  readonly base: Offset
  /** Entries that start after `base` are ignored. */
  readonly lineage: readonly EpochStart[]
  /** The producer snapshot at `base`, or null for none. */
  readonly producers: Uint8Array | null
}

/** The log to truncate. It must not change until the truncation has finished. */
export interface TruncatedLog {
  readonly host: LogHost
  readonly identity: PartitionIdentity
  readonly state: PartitionState
  readonly segments: Segment[]
  readonly logStart: Offset
  readonly localStart: Offset
  readonly nextOffset: Offset
  readonly closed: boolean
  readonly purgeOffset: { readonly value: number }
  /** Awaits work that reads `segment`, and reports the damage that it finds. */
  reading<T>(segment: Segment, finder: DamageFinder, work: Promise<T>): Promise<T>
}

/** A prepared truncation or reset. */
export interface Truncation {
  readonly entry: Partial<LedgerEntry> & Pick<LedgerEntry, 'lineage'>
  readonly producers: Producers
  /** The new active segment and the number of segments before it. Null if no batch is removed. */
  readonly active: { readonly segment: Segment; readonly index: number } | null
  /** The new start offsets of a reset, or null. */
  readonly starts: LogStarts | null
}

/** Whether a reset deletes enough to deserve the ballast. */
export const resetFreesSpace = ({ segments }: Pick<TruncatedLog, 'segments'>): boolean =>
  segments.length > 1 || must(segments[0], 'A log has a segment').readableFromFile >= BALLAST_BYTES

/** Prepares to empty the log. Throws FormatError if the producer snapshot is invalid. */
export function prepareReset(log: TruncatedLog, reset: LogReset): Truncation {
  const { logStart, base } = reset
  assert(logStart <= base, 'The log start is at or below the local start')
  const lineage = Lineage.of(reset.lineage.filter(({ start }) => start <= base))
  lineage.truncateFromStart(logStart)
  // Recovery takes a first segment without a seed for one that has lost its trailer.
  const empty = logStart < base ? encodedProducers(new Producers(log.state.producers.limits)) : null
  const producers = reset.producers ?? empty
  const seed = producers === null ? null : markedSeed('whole', base, producers)
  const change = { kind: 'reset', logStart, base } as const
  return {
    entry: { lineage, seed, change, validEnds: [], files: 'none', syncedEnd: base },
    producers: seededProducers(log.state, seed, base),
    active: { segment: Segment.create(log.host, log.identity, base), index: 0 },
    starts: { log: logStart, local: base },
  }
}

/** Returns the producer state before a log's first segment, which starts at `base`. */
export function seededProducers(
  { producers: { limits } }: PartitionState,
  seed: LedgerEntry['seed'],
  base: Offset,
): Producers {
  if (seed?.base !== base) return new Producers(limits)
  return decodeProducers(new Reader(seed.producers), limits)
}

/**
 * Prepares to keep the batches below `end` and the epochs up to `lastEpoch`. On success the
 * affected segment stops writing, so the result must be committed.
 */
export async function prepareTruncation(
  log: TruncatedLog,
  keep: { readonly end: Offset; readonly lastEpoch: number; readonly keepsEpochs: boolean },
): Promise<Truncation> {
  const { host, state, segments, logStart, localStart } = log
  const entries = state.lineage.entries()
  const epochs = entries.filter(({ epoch }) => epoch <= keep.lastEpoch)
  const end = offset(Math.min(keep.end, entries[epochs.length]?.start ?? log.nextOffset))
  const { validEnds, syncedEnd } = host.ledger.get(log.identity)
  const epochsTo = (at: Offset): EpochStart[] =>
    keep.keepsEpochs ? cappedAt(epochs, at) : epochs.filter(({ start }) => start <= at)
  const entryAt = (at: Offset): Truncation['entry'] => ({
    lineage: Lineage.of(epochsTo(at)),
    validEnds: [...validEnds.map((before) => offset(Math.min(before, at))), at],
    syncedEnd: offset(Math.min(syncedEnd, at)),
  })
  if (end === log.nextOffset) {
    return { entry: entryAt(end), producers: state.producers, active: null, starts: null }
  }
  const emptyAt = (base: Offset): Truncation => {
    const producers = seedAt(log, base)
    const start = offset(Math.min(logStart, base))
    return prepareReset(log, { logStart: start, base, lineage: epochsTo(base), producers })
  }
  if (end < localStart) return emptyAt(end)
  const index = segments.findLastIndex(({ base }) => base <= end)
  const old = must(segments[index], 'A segment holds the local start offset')
  // A seal in flight would write to a file that is about to change.
  for (const segment of segments.slice(Math.max(0, index - 1), -1)) await segment.persist(state)
  // An active segment cannot have gaps, so a compacted segment is removed entirely.
  const wanted = old.sealed?.footer.compacted === true ? old.base : end
  const initial = { limits: state.producers.limits, load: () => producersBefore(log, index) }
  const replay = segmentPrefix({ host, lineage: state.lineage }, old, wanted, initial)
  const { producers, ...prefix } = await log.reading(old, 'truncation', replay)
  const { endOffset, dataLength: position } = prefix.builder
  if (endOffset < localStart) return emptyAt(endOffset)
  keepUnaffected(state.producers, producers, endOffset)
  const seeded = index === 0 && logStart < old.base && { seed: await seedOfFirst(log) }
  const bytes = await log.reading(old, 'truncation', old.bytes.fork(position))
  const segment = new Segment(host, { ...prefix, base: old.base, bytes, sealed: null })
  const isInFile = old.finished || old.bytes.issuedTo > position
  const change = isInFile ? ({ kind: 'truncate', segmentBase: old.base, position } as const) : null
  const entry = { ...entryAt(endOffset), change, ...seeded }
  return { entry, producers, active: { segment, index }, starts: null }
}

/**
 * The producers of the archived batches. The trailer of the first segment is their only other
 * record on disk, and a truncation of that segment removes it.
 */
async function seedOfFirst(log: TruncatedLog): Promise<LedgerEntry['seed']> {
  const { base } = must(log.segments[0], 'A log has a segment')
  const producers = await storedBefore(log, 0)
  keepUnaffected(log.state.producers, producers, base)
  return markedSeed('whole', base, encodedProducers(producers))
}

/**
 * Reads the producer state before segment `index`. If that is damaged, the state is empty, and with
 * `isNeeded` the repair must restore it to the later snapshots.
 */
export async function producersBefore(
  log: TruncatedLog,
  index: number,
  isNeeded = true,
): Promise<Producers> {
  const { base } = must(log.segments[index], 'The segment exists')
  const producers = await storedBefore(log, index, isNeeded)
  // Compaction has settled all earlier records, and may have purged their markers.
  const isSettled = log.segments[index - 1]?.isCompacted ?? log.logStart >= base
  if (isSettled && base <= log.purgeOffset.value) setTransactions(producers, [])
  return producers
}

async function storedBefore(log: TruncatedLog, index: number, isNeeded = true): Promise<Producers> {
  const { host, state, segments } = log
  const previous = segments[index - 1]
  if (previous !== undefined) {
    // A full disk can delay its seal beyond that of the next segment.
    if (previous.sealed === null) await previous.seal()
    const sealed = must(previous.sealed, 'The previous segment is sealed')
    const { limits } = state.producers
    return log.reading(previous, 'read', sealed.producers(limits)).catch(async (error: unknown) => {
      if (!isDamage(error)) throw error
      previous.hidesProducers ||= isNeeded
      await doubt(host, previous, log)
      return new Producers(limits)
    })
  }
  const { base } = must(segments[0], 'A log has a segment')
  const { seed } = host.ledger.get(log.identity)
  if (seed?.base === base || log.logStart >= base) return seededProducers(state, seed, base)
  // An eviction saves the seed and the local start in two steps, so they may not match.
  const producers = transactionSeedAt(log, base, [])
  return seededProducers(state, producers && { base, producers }, base)
}

/**
 * Makes a truncation durable and applies it, waiting for disk space if needed. `onSwitch` runs when
 * the log's segments and state have been replaced. After a failure the log must not be used.
 */
export async function commitTruncation(
  log: TruncatedLog,
  { entry, producers, active, starts }: Truncation,
  onSwitch: () => void,
): Promise<void> {
  const { host, identity, state, segments } = log
  const { ledger } = host
  const save = (): Promise<void> => ledger.save()
  const freesSegment =
    starts === null ? active !== null && active.index < segments.length - 1 : resetFreesSpace(log)
  try {
    ledger.update(identity, { ...entry, generation: ledger.get(identity).generation + 1 })
    await host.retry(freesSegment ? () => host.makingRoom(save) : save, log)
  } catch (error) {
    await active?.segment.close()
    throw error
  }
  const removed = active === null ? [] : segments.splice(active.index, Infinity, active.segment)
  state.lineage = entry.lineage
  state.producers = producers
  onSwitch()
  if (active === null) return
  await Promise.all(removed.map((segment) => segment.retire()))
  // The log may have closed its segments just before the switch.
  if (log.closed) await active.segment.close()
  await host.retry(() => finishFileChange(host, identity), log)
  if (starts === null) active.segment.bytes.takeOver(must(removed[0], 'A replaced segment').bytes)
}
