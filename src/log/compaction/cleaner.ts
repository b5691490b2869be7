// Compacts one partition in two passes. The first maps each dirty key to its latest offset, until
// the map is full. The second rewrites all segments below that point in groups of adjacent
// segments, and replaces the groups oldest first.
//
// The caller may pause or abort between steps. After an abort, groups already replaced stay valid.
import { assert } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import { offset } from '../../base/units.ts'
import type { Offset } from '../../base/units.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { RecordCursor } from '../../record/cursor.ts'
import * as header from '../../record/header.ts'
import { recordsSection } from '../../record/section.ts'
import type { RecordTools } from '../../record/section.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import { abortedIn } from '../partition/transactions.ts'
import type { Segment } from '../segment/segment.ts'
import { AbortedLookup } from '../state/aborted.ts'
import { CleanedFile } from './cleaned-file.ts'
import { DECOMPRESSED_MAX, filterBatch, horizonOf } from './filter.ts'
import type { KeepRules } from './filter.ts'
import { OffsetMap } from './offset-map.ts'
import { groupSegments } from './plan.ts'
import type { CompactionPlan, CompactionSegment } from './plan.ts'
import { containsSegments, replaceSegments } from './replace.ts'
import { SegmentWalk, WINDOW_BYTES, WalkMemory } from './segment-walk.ts'

/** The markers of further producers may expire before their records, which no longer need them. */
const UNMARKED_MAX = 100_000

/** Dependencies of a Cleaner. */
export interface CleanerTools extends RecordTools {
  readonly crypto: Crypto
}

/** Parameters of one compaction round. */
export interface CleanOptions {
  /** Maximum size of the offset map in bytes. */
  readonly mapBytesMax: number
  /** Maximum load factor of the offset map. */
  readonly mapLoadFactor: number
  /** Trusted time for expiring tombstones, in ms since 1970. Never ahead of the wall clock. */
  readonly nowMs: number
  /** Wall-clock time in ms since 1970, from which new delete horizons are computed. */
  readonly wallMs: number
  /** Exclusive end of the tombstones that may be purged. Called once, when the first is due. */
  purgeLimit?(): Promise<number>
}

/** The progress of a compaction round. */
export interface CleanStats {
  bytesRead: number
  bytesWritten: number
  recordsRemoved: number
  /** Data size of the replaced segments and of their replacements. */
  bytesBefore: number
  bytesAfter: number
  /** Offsets below this are compacted. */
  cleanedTo: number
}

/** Returns zeroed statistics. */
export const emptyStats = (): CleanStats => ({
  bytesRead: 0,
  bytesWritten: 0,
  recordsRemoved: 0,
  bytesBefore: 0,
  bytesAfter: 0,
  cleanedTo: 0,
})

/** Returns the segment metadata that the planner needs. */
export const viewOf = (segment: Segment): CompactionSegment & { readonly segment: Segment } => ({
  segment,
  base: segment.base,
  end: segment.end,
  dataLength: segment.dataLength,
  maxTimestamp: segment.maxTimestamp,
  footer: segment.sealed?.footer ?? null,
})

/** Compacts one partition once. */
export class Cleaner {
  readonly stats: CleanStats = emptyStats()
  readonly #log: PartitionLog
  readonly #plan: CompactionPlan
  readonly #tools: CleanerTools
  readonly #options: CleanOptions
  readonly #memory = new WalkMemory()
  readonly #aborted: AbortedLookup
  /** The producers that have records left since their previous marker. */
  readonly #unmarked = new Set<number>()
  /** Null until the round meets a tombstone that has expired. */
  #purgeLimit: number | null = null

  constructor(log: PartitionLog, plan: CompactionPlan, tools: CleanerTools, options: CleanOptions) {
    this.#log = log
    this.#plan = plan
    this.#tools = tools
    this.#options = options
    const undecided = log.state.producers.parts.open.firstUndecided() ?? Infinity
    assert(plan.end <= undecided, 'Compaction stops at the last stable offset')
    this.#aborted = new AbortedLookup(abortedIn(log, offset(0), plan.end))
  }

  /**
   * Runs the round, yielding after about every WINDOW_BYTES read. To stop early, call `return` on
   * the generator, which deletes the temporary file. Throws `corrupt` or FormatError on damage and
   * propagates disk errors. Segments that were not yet replaced are unchanged.
   */
  async *steps(): AsyncGenerator<void, void, void> {
    const { end } = this.#plan
    const map = this.#newMap()
    const mapEnd = yield* this.#buildMap(map)
    const segments = this.#log.segments.filter(
      (segment) => segment.sealed !== null && segment.end <= end && segment.base < mapEnd,
    )
    const limits = { bytesMax: this.#log.settings.segmentBytes }
    const groups = groupSegments(segments.map(viewOf), limits)
    const last = segments.at(-1)
    if (last === undefined) return
    for (const group of groups) {
      const sources = group.map(({ segment }) => segment)
      const isReplaced = yield* this.#rewrite(sources, this.#rules(map, mapEnd, last.end))
      if (!isReplaced) return
    }
    this.stats.cleanedTo = mapEnd
  }

  #newMap(): OffsetMap {
    let keysMax = 0
    for (const { sealed, end } of this.#log.segments) {
      const isDirty = end > this.#plan.firstDirty && end <= this.#plan.end
      if (isDirty) keysMax += sealed?.footer.recordCount ?? 0
    }
    const { mapBytesMax: bytesMax, mapLoadFactor: loadFactor } = this.#options
    return new OffsetMap(this.#tools.crypto, { bytesMax, loadFactor, keysMax })
  }

  /** Adds the dirty keys to `map`. Returns the exclusive end of the offsets that fit. */
  async *#buildMap(map: OffsetMap): AsyncGenerator<void, Offset, void> {
    const { firstDirty, end } = this.#plan
    let mapEnd = firstDirty
    for (const segment of [...this.#log.segments]) {
      if (segment.end <= firstDirty || segment.end > end || segment.sealed === null) continue
      const walk = this.#walk(segment)
      let countedBytes = 0
      while (await walk.next()) {
        const overflowOffset = this.#mapBatch(walk.bytes, walk.at, map)
        if (overflowOffset !== null) return overflowOffset
        if (walk.bytesRead - countedBytes < WINDOW_BYTES) continue
        this.stats.bytesRead += walk.bytesRead - countedBytes
        countedBytes = walk.bytesRead
        yield
      }
      this.stats.bytesRead += walk.bytesRead - countedBytes
      mapEnd = segment.end
      yield
    }
    return mapEnd
  }

  #walk(segment: Segment): SegmentWalk {
    // Retention may delete segments during the round.
    if (segment.removed)
      throw new OperatingError('closed', `Cannot read ${segment.path}: it is gone`)
    return new SegmentWalk(this.#log, segment, this.#memory)
  }

  /** Adds the keys of one batch. Returns the first offset that did not fit, or null. */
  #mapBatch(bytes: Uint8Array, at: number, map: OffsetMap): Offset | null {
    if (header.isControl(bytes, at) || this.#aborted.has(bytes, at)) return null
    if (header.nextOffset(bytes, at) <= this.#plan.firstDirty) return null
    const { compression } = this.#tools
    const source = { compression, decompressedMax: DECOMPRESSED_MAX }
    const cursor = new RecordCursor(recordsSection(bytes, at, source))
    const base = header.baseOffset(bytes, at)
    while (cursor.next()) {
      const record = base + cursor.offsetDelta
      const key = cursor.key()
      if (record < this.#plan.firstDirty || key === null) continue
      if (!map.put(key, record)) return offset(record)
    }
    return null
  }

  #rules(map: OffsetMap, mapEnd: Offset, roundEnd: Offset): KeepRules {
    const { nowMs, wallMs } = this.#options
    const retentionMs = this.#log.settings.compaction?.deleteRetentionMs ?? 0
    const producerEndOffsets = new Set<number>()
    for (const entry of this.#log.state.producers.parts.entries) {
      if (entry.count > 0) producerEndOffsets.add(entry.endOffsetAt(entry.count - 1))
    }
    return {
      newest: map,
      mapEnd,
      nowMs,
      purgeLimit: this.#purgeLimit ?? 0,
      horizonMs: Math.min(wallMs + retentionMs, Number.MAX_SAFE_INTEGER),
      aborted: this.#aborted,
      unmarked: this.#unmarked,
      // Keep the round's last batch, so that consumers can advance to its end offset.
      mustStay: (bytes, at) => {
        const end = header.nextOffset(bytes, at)
        if (end === roundEnd) return true
        return header.producerId(bytes, at) >= 0 && producerEndOffsets.has(end)
      },
    }
  }

  #noteProducer(bytes: Uint8Array, at: number, kept: Uint8Array | null): void {
    const producerId = header.uncheckedProducerId(bytes, at)
    if (producerId < 0) return
    if (header.isControl(bytes, at)) this.#unmarked.delete(producerId)
    else if (kept !== null && header.recordCount(kept, 0) > 0 && this.#unmarked.size < UNMARKED_MAX)
      this.#unmarked.add(producerId)
  }

  /** A tombstone or marker goes only after an earlier round has applied it to older records. */
  async #findPurgeLimit(): Promise<number> {
    const allowed = (await this.#options.purgeLimit?.()) ?? Infinity
    this.#purgeLimit = Math.min(allowed, this.#plan.firstDirty)
    return this.#purgeLimit
  }

  /** Rewrites and replaces one group. Returns false if a source is no longer in the log. */
  async *#rewrite(
    sources: readonly Segment[],
    initialRules: KeepRules,
  ): AsyncGenerator<void, boolean, void> {
    const { stats } = this
    if (!containsSegments(this.#log, sources)) return false
    const file = new CleanedFile(this.#log, sources)
    let isReplaced = false
    let removed = 0
    let purgedTo = 0
    let rules = initialRules
    try {
      await file.begin()
      for (const segment of sources) {
        const walk = this.#walk(segment)
        let countedBytes = 0
        while (await walk.next()) {
          const { bytes, at, length } = walk
          if (this.#purgeLimit === null && (horizonOf(bytes, at) ?? Infinity) <= rules.nowMs)
            rules = { ...rules, purgeLimit: await this.#findPurgeLimit() }
          const filtered = filterBatch(bytes, at, length, rules, this.#tools)
          purgedTo = filtered.purgedTo ?? purgedTo
          removed += filtered.removed
          this.#noteProducer(bytes, at, filtered.bytes)
          if (filtered.bytes !== null) await file.append(filtered.bytes)
          if (walk.bytesRead - countedBytes < WINDOW_BYTES) continue
          stats.bytesRead += walk.bytesRead - countedBytes
          countedBytes = walk.bytesRead
          yield
        }
        stats.bytesRead += walk.bytesRead - countedBytes
        yield
      }
      const replacement = await file.finish(rules.mapEnd)
      stats.bytesWritten += file.bytesWritten
      yield
      await this.#log.purgeOffset.raise(purgedTo)
      isReplaced = await replaceSegments(this.#log, sources, file, replacement)
      if (isReplaced) {
        stats.recordsRemoved += removed
        stats.bytesAfter += replacement.dataLength
        for (const { dataLength } of sources) stats.bytesBefore += dataLength
      }
    } finally {
      // If this fails, the log's leftovers or its next open delete the file.
      if (!isReplaced) await file.discard().catch(() => undefined)
    }
    return isReplaced
  }
}
