// Reads whole batches from one partition's archive, with the same semantics as the local log. A
// read that starts where another ended counts as sequential and triggers read-ahead. The window
// doubles with each read and crosses segment boundaries.
import { assert } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Pace } from '../../flow/pace.ts'
import type { Offset } from '../../base/units.ts'
import type { LogRead, ReadLimits } from '../../log/cache/log-read.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import type { ArchiveIdentity } from '../keys.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'
import type { SegmentEntry } from '../manifest/entry.ts'
import { archiveEnd, type Manifest } from '../manifest/manifest.ts'
import { BatchWalk } from './batch-walk.ts'
import type { BlockReader, SegmentLocation } from './block-reader.ts'
import { locateOffset, type LoadPage } from './locate.ts'
import type { PageCache } from './page-cache.ts'
import type { Block } from './read-memory.ts'
import { type ColdBatches, Readahead, WINDOW_MAX } from './readahead.ts'

/** Dependencies of ColdReader. */
export interface ColdDeps {
  readonly store: ObjectStore
  readonly blocks: BlockReader
  readonly pages: PageCache
  /** Whether sequential reads trigger read-ahead. Defaults to true. */
  readonly readsAhead?: boolean
  /** Throttles reads while producers wait. */
  readonly pace?: Pace
  /** The cached manifest. The reader calls `refresh` for offsets past its end. */
  manifest(): Promise<Manifest>
  refresh(): Promise<Manifest>
}

/** Read limits with an optional abort signal. */
export interface ColdLimits extends ReadLimits {
  readonly signal?: AbortSignal
}

/** Maximum blocks per read, unless the first batch needs more. */
const BLOCKS_PER_READ = 16

const noop = (): void => undefined

/** Finds and reads archived batches of one partition. */
export class ColdReader {
  readonly #deps: ColdDeps
  readonly #identity: ArchiveIdentity
  readonly #readahead: Readahead

  constructor(deps: ColdDeps, identity: ArchiveIdentity) {
    this.#deps = deps
    this.#identity = identity
    this.#readahead = new Readahead(deps.blocks)
  }

  /**
   * Reads whole batches from one segment, starting with the batch that contains `from`. At the
   * archive's end the result is empty, but `nextOffset` still skips compacted offsets. Throws
   * `absent` if retention has deleted the offset. Errors of BlockReader.read() propagate.
   */
  async read(from: Offset, limits: ColdLimits): Promise<LogRead> {
    let at = from
    await this.#deps.pace?.turn(limits.signal)
    for (;;) {
      const place = await this.#locate(at)
      if (place === null) return { parts: [], bytes: 0, nextOffset: at, release: noop }
      const read = await this.#readSegment(place, at, limits)
      if (read === null) {
        at = place.entry.end
        continue
      }
      const { parts, bytes, nextOffset, release } = read
      const readsAhead = this.#deps.readsAhead ?? true
      if (bytes > 0 && readsAhead) await this.#readAhead(place, at, read)
      return { parts, bytes, nextOffset, release }
    }
  }

  /** Reads from one segment. Returns null if its last batch ends at or before `from`. */
  async #readSegment(
    place: SegmentLocation,
    from: Offset,
    limits: ColdLimits,
  ): Promise<ColdBatches | null> {
    const { entry } = place
    const { blocks, dataLength } = entry
    if (dataLength === 0) return null
    const known = this.#readahead.position(entry, from)
    let start = known >= 0 ? known : blocks.startAt(blocks.floor(delta(entry, from)))
    assert(start >= 0, 'A batch begins in the block that is read from')
    // The loop repeats only if compaction removed the offsets at the end of a block.
    while (start < dataLength) {
      const first = Math.floor(start / BLOCK_BYTES)
      const last = lastBlock(entry, first, start, limits.maxBytes)
      const found = await this.#deps.blocks.read(place, first, last + 1, limits.signal)
      const read = collect({ blocks: found, first }, start, from, limits)
      if (read !== null) return read
      start = blocks.startAfter(first, dataLength)
    }
    return null
  }

  /** Records the read and starts read-ahead if it was sequential. */
  async #readAhead(place: SegmentLocation, from: Offset, read: ColdBatches): Promise<void> {
    const { entry } = place
    const isNeeded = this.#readahead.hasReaderAt(from) || read.nextOffset >= entry.end
    const following = isNeeded ? await this.#following(entry) : []
    this.#readahead.recordRead(place, following, from, read)
  }

  /** Locates the segment that contains `at`. Returns null past the archive's end. */
  async #locate(at: Offset): Promise<SegmentLocation | null> {
    let manifest = await this.#deps.manifest()
    if (at >= archiveEnd(manifest)) manifest = await this.#deps.refresh()
    if (at >= archiveEnd(manifest)) return null
    const entry = await locateOffset(manifest, at, this.loadPage)
    if (entry === null) {
      throw new OperatingError('absent', `The archive has nothing at offset ${at} any more`)
    }
    return this.placeOf(entry)
  }

  /** The segments after `entry` that the read-ahead window can reach. Empty if the lookup fails. */
  async #following(entry: SegmentEntry): Promise<SegmentLocation[]> {
    try {
      return await this.#locateFollowing(entry)
    } catch (error) {
      // The current read is still valid. A read of the next segment will report the error.
      if (error instanceof OperatingError) return []
      throw error
    }
  }

  async #locateFollowing(entry: SegmentEntry): Promise<SegmentLocation[]> {
    const manifest = await this.#deps.manifest()
    const end = archiveEnd(manifest)
    const places: SegmentLocation[] = []
    let blocks = 0
    for (let at = entry.end; at < end && blocks < WINDOW_MAX;) {
      const next = await locateOffset(manifest, at, this.loadPage)
      if (next === null) break
      places.push(this.placeOf(next))
      blocks += next.blocks.length
      at = next.end
    }
    return places
  }

  /** The location of one of this partition's segments. */
  placeOf(entry: SegmentEntry): SegmentLocation {
    return { store: this.#deps.store, identity: this.#identity, entry }
  }

  readonly loadPage: LoadPage = (ref) =>
    this.#deps.pages.load(this.#deps.store, this.#identity, ref)
}

const delta = (entry: SegmentEntry, at: Offset): number => at - entry.objectBase

/** The last block to read, so as to cover the whole first batch and about `maxBytes` in total. */
function lastBlock(entry: SegmentEntry, first: number, start: number, maxBytes: number): number {
  const { blocks, dataLength } = entry
  const whole = blocks.startAfter(Math.floor(start / BLOCK_BYTES), dataLength)
  const wanted = Math.min(start + maxBytes, dataLength, (first + BLOCKS_PER_READ) * BLOCK_BYTES)
  return Math.floor((Math.max(whole, wanted) - 1) / BLOCK_BYTES)
}

/**
 * Scans from byte `start` and returns whole batches from the one that contains `from`, or null if
 * all end before it. The caller must release a non-null result. Otherwise the blocks are released
 * here.
 */
function collect(
  { blocks, first }: { readonly blocks: readonly Block[]; readonly first: number },
  start: number,
  from: Offset,
  limits: ReadLimits,
): ColdBatches | null {
  const release = (): void => {
    for (const { lease } of blocks) lease.release()
  }
  try {
    const bytes = blocks.map((block) => block.bytes)
    const found = batchesOf(new BatchWalk(bytes, first), start, from, limits)
    if (found === null) release()
    if (found === null) return null
    const rest = blocks.slice(Math.floor(found.endPosition / BLOCK_BYTES) - first)
    return { ...found, rest, release }
  } catch (error) {
    release()
    throw error
  }
}

function batchesOf(
  walk: BatchWalk,
  start: number,
  from: Offset,
  limits: ReadLimits,
): Omit<ColdBatches, 'rest' | 'release'> | null {
  let more = walk.seek(start)
  while (more && walk.endOffset <= from) more = walk.next()
  if (!more) return null
  const begin = walk.position
  let end = begin
  let nextOffset = from
  while (more && walk.baseOffset < limits.end) {
    const after = walk.position + walk.length
    if (after - begin > limits.maxBytes && !(end === begin && limits.atLeastOne)) break
    end = after
    nextOffset = walk.endOffset
    more = walk.next()
  }
  return {
    parts: walk.views(begin, end),
    bytes: end - begin,
    nextOffset,
    endPosition: end,
  }
}
