// The archive of any partition, read from its bucket with no broker: the head says what is archived
// and where, one ranged request brings whole blocks, and nothing leaves here whose SHA-256 is not
// the one in the head. So a first read costs two requests, three where the head has spilled, and
// one while the head is known.
//
// Between calls it keeps values, never a request under way or a turn to wait for: in a Worker those
// end with the request that began them, and whoever waits for them waits for ever.
import { must } from '../../src/base/assert.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import { MiB, offset } from '../../src/base/units.ts'
import { Semaphore } from '../../src/flow/semaphore.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Compression } from '../../src/ports/compression.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import type { ObjectMemory, ObjectStore } from '../../src/ports/object-store.ts'
import { dueCall, type Batches, type Bounds, type DueCall } from '../../src/ports/upstream.ts'
import type { ArchiveIdentity } from '../../src/tier/keys.ts'
import { entryKey, type SegmentEntry } from '../../src/tier/manifest/entry.ts'
import { archiveEnd, type Manifest } from '../../src/tier/manifest/manifest.ts'
import { Blocks, type BlockCache } from '../../src/tier/read/blocks.ts'
import { ColdReader } from '../../src/tier/read/cold-reader.ts'
import { locateOffset } from '../../src/tier/read/locate.ts'
import { PageCache } from '../../src/tier/read/pages.ts'
import { FRESH_MEMORY } from '../../src/tier/read/read-memory.ts'
import { findArchivedTime } from '../../src/tier/read/time-search.ts'
import { inTime } from '../../src/tier/store/in-time.ts'
import { boundedReads } from './bounded-reads.ts'
import { Heads, type ArchiveCall } from './heads.ts'
import { wholeBatches } from '../../src/record/whole-batches.ts'

/** What an archive is read through. */
export interface ArchivePorts {
  readonly store: ObjectStore
  readonly clock: Clock
  readonly crypto: Crypto
  readonly compression: Compression
  /** Where blocks are kept; each is verified again when it comes from there. */
  readonly cache: BlockCache | null
  /** Where blocks are read into; each time anew, if absent. */
  readonly memory?: ObjectMemory
}

/** Bounds on memory, in bytes, and on how old what is known may be, in ms. */
export interface ArchiveLimits {
  /** A head that is older is read again. */
  readonly headAgeMsMax: number
  /** A head that is younger is not, even for an offset that lies behind its end. */
  readonly headAgeMsMin: number
  /** Heads that are kept. */
  readonly headsBytesMax: number
  /** Spilled pages of heads that are kept. */
  readonly pagesBytesMax: number
  /** Batches of one answer, but for a single one that is larger. */
  readonly readBytesMax: number
  /** One request to the store: what a read in flight takes. A larger batch is not read here. */
  readonly rangeBytesMax: number
  /** Records of one batch, decompressed, in a search by time. */
  readonly decompressedBytesMax: number
}

/** What the limits are unless somebody says otherwise: for a Worker, which has 128 MiB. */
export const ARCHIVE_LIMITS: ArchiveLimits = {
  headAgeMsMax: 5_000,
  headAgeMsMin: 500,
  headsBytesMax: 8 * MiB,
  pagesBytesMax: 8 * MiB,
  readBytesMax: 4 * MiB,
  rangeBytesMax: 12 * MiB,
  decompressedBytesMax: 16 * MiB,
}

/** Reads any partition's archive. */
export class Archive {
  readonly #ports: ArchivePorts
  readonly #limits: ArchiveLimits
  readonly #store: ObjectStore
  readonly #heads: Heads
  readonly #pages: PageCache

  constructor(ports: ArchivePorts, limits: ArchiveLimits = ARCHIVE_LIMITS) {
    this.#ports = ports
    this.#limits = limits
    this.#store = boundedReads(ports.store, limits.rangeBytesMax)
    this.#heads = new Heads(ports, limits.headsBytesMax)
    this.#pages = new PageCache(ports.crypto, limits.pagesBytesMax, { joins: false })
  }

  /** What is archived, as it was at most `ageMsMax` ago; both 0 where nothing ever was. */
  async bounds(
    of: ArchiveIdentity,
    call: ArchiveCall = {},
    ageMsMax: number = this.#limits.headAgeMsMax,
  ): Promise<Bounds> {
    return boundsOf(await this.#heads.get(of, ageMsMax, call))
  }

  /**
   * Whole batches from the one that holds `from` on; none at the archive's end. Throws
   * OFFSET_OUT_OF_RANGE before the first record, `retry` behind the end, where only brokers know.
   */
  async read(
    of: ArchiveIdentity,
    from: number,
    bytesMax: number,
    given: ArchiveCall = {},
  ): Promise<Batches> {
    const { headAgeMsMin, headAgeMsMax } = this.#limits
    const call = this.#due(given)
    let manifest = await this.#heads.get(of, headAgeMsMax, call)
    if (from >= boundsOf(manifest).end) {
      manifest = await this.#heads.get(of, headAgeMsMin, call)
    }
    try {
      return await this.#readFrom(manifest, from, bytesMax, call)
    } catch (error) {
      // Retention or a merge has removed the object since the head was read.
      if (!(error instanceof OperatingError) || error.kind !== 'absent') throw error
      return this.#readFrom(await this.#heads.get(of, 0, call), from, bytesMax, call)
    }
  }

  /** Offset of the first record at or after a time; null when no archived one is. */
  async offsetAt(
    of: ArchiveIdentity,
    timestampMs: number,
    given: ArchiveCall = {},
  ): Promise<number | null> {
    const call = this.#due(given)
    const manifest = await this.#heads.get(of, this.#limits.headAgeMsMax, call)
    if (manifest === null) return null
    const { crypto, compression } = this.#ports
    const limit = this.#limits.decompressedBytesMax
    const tools = {
      crypto,
      compression: {
        ...compression,
        decompress: (...[codec, bytes, bytesMax]: Parameters<Compression['decompress']>) =>
          compression.decompress(codec, bytes, Math.min(bytesMax, limit)),
      },
    }
    const range = { from: manifest.logStart, to: archiveEnd(manifest) }
    const reader = this.#readerOf(manifest, call)
    return (await findArchivedTime(reader, manifest, tools, timestampMs, range))?.offset ?? null
  }

  /** The segment that holds an offset; null where none does. */
  async segmentAt(
    of: ArchiveIdentity,
    at: number,
    given: ArchiveCall = {},
  ): Promise<SegmentEntry | null> {
    const call = this.#due(given)
    const manifest = await this.#heads.get(of, this.#limits.headAgeMsMax, call)
    if (manifest === null) return null
    const store = this.#storeFor(call)
    return locateOffset(manifest, offset(at), (ref) => this.#pages.load(store, of, ref))
  }

  /** Whether there are URLs of segments. */
  get signs(): boolean {
    return this.#ports.store.sign !== undefined
  }

  /** A URL that reads a segment's object for `ttlMs` without credentials, where there are any. */
  async urlOf(
    of: ArchiveIdentity,
    entry: SegmentEntry,
    ttlMs: number,
    given: ArchiveCall = {},
  ): Promise<string> {
    const { store, clock } = this.#ports
    const { deadlineMs } = this.#due(given)
    const signing = inTime(store, clock, () => deadlineMs)
    return must(await signing.sign?.(entryKey(of, entry), ttlMs), 'A store that signs')
  }

  #due(call: ArchiveCall): ArchiveCall & DueCall {
    return dueCall(call, this.#ports.clock.monotonicMs())
  }

  /** The store for one call, which no request outlasts. */
  #storeFor({ ahead, deadlineMs }: ArchiveCall & DueCall): ObjectStore {
    const { rangeBytesMax } = this.#limits
    const store = ahead === undefined ? this.#store : boundedReads(ahead, rangeBytesMax)
    return inTime(store, this.#ports.clock, () => deadlineMs)
  }

  async #readFrom(
    manifest: Manifest | null,
    from: number,
    bytesMax: number,
    call: ArchiveCall & DueCall,
  ): Promise<Batches> {
    const { signal } = call
    const { start, end } = boundsOf(manifest)
    if (from > end) {
      throw new OperatingError(
        'retry',
        `Cannot read offset ${from}: the archive ends at ${end}, and no broker answers for what ` +
          'lies behind; try again when one does',
      )
    }
    if (from < start) {
      throw new KafkaError(
        ErrorCode.OFFSET_OUT_OF_RANGE,
        `There is no offset ${from} any more: read from ${start} on, up to ${end}`,
      )
    }
    const none = { start, end, parts: [], nextOffset: from, release: () => undefined }
    if (manifest === null || from === end) return none
    const maxBytes = Math.min(bytesMax, this.#limits.readBytesMax)
    const read = await this.#readerOf(manifest, call, maxBytes >= LARGE_BYTES).read(offset(from), {
      end: offset(end),
      maxBytes,
      atLeastOne: true,
      ...(signal === undefined ? {} : { signal }),
    })
    const { parts, nextOffset, release } = read
    return { start, end, parts: wholeBatches(parts), nextOffset, release }
  }

  /** A reader for one call, which shares nothing with others but what is known already. */
  #readerOf(manifest: Manifest, call: ArchiveCall & DueCall, isLarge = false): ColdReader {
    const { crypto, cache: whole, memory = FRESH_MEMORY } = this.#ports
    const cache = isLarge && whole !== null ? passing(whole) : whole
    const lane = new Semaphore({ unitsMax: this.#limits.rangeBytesMax, waitersMax: 16 })
    const blocks = new Blocks({ crypto, memory, cache, lane }, { aheadBytesMax: 0 })
    const known = (): Promise<Manifest> => Promise.resolve(manifest)
    return new ColdReader(
      {
        ...{ store: this.#storeFor(call), blocks, pages: this.#pages, readsAhead: false },
        ...{ manifest: known, refresh: known },
      },
      manifest,
    )
  }
}

/**
 * Who reads so much at once reads on, as a rule: in our own memory these blocks would only push out
 * what others come back for.
 */
const LARGE_BYTES: number = 4 * MiB

const passing = (cache: BlockCache): BlockCache => ({
  get: (key) => cache.get(key),
  put: (key, bytes, done) => {
    if (cache.putPassing === undefined) cache.put(key, bytes, done)
    else cache.putPassing(key, bytes, done)
  },
})

const boundsOf = (manifest: Manifest | null): Bounds =>
  manifest === null ? { start: 0, end: 0 } : { start: manifest.logStart, end: archiveEnd(manifest) }
