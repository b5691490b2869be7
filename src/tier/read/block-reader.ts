// Reads blocks of archived segments and verifies each against the manifest's SHA-256. A block comes
// from the read-ahead buffer, a request in flight, the cache or the store. Adjacent missing blocks
// are fetched in one request. A block that decryption has just authenticated needs no hash.
//
// The read-ahead buffer is bounded, and blocks of idle readers are evicted when it is full. A
// request is aborted once none of its blocks is needed.
import { assert, must } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Pace } from '../../flow/pace.ts'
import type { Semaphore } from '../../flow/semaphore.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { ObjectBytes, ObjectMemory, ObjectStore } from '../../ports/object-store.ts'
import { blockKey, type BlockCache as WholeCache } from '../cache/block-cache.ts'
import type { ArchiveIdentity } from '../keys.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'
import { entryKey, type SegmentEntry } from '../manifest/entry.ts'
import { explainSegment } from '../offline.ts'
import { FailoverStore } from '../store/failover.ts'
import { BufferLease, unpooledBlock, type Block } from './read-memory.ts'
import { isValidBlock } from './verify-blocks.ts'

/** The cache behind the read-ahead buffer. Cache hits are verified again. */
export type BlockCache = Pick<WholeCache, 'get' | 'put' | 'putPassing'>

/** Dependencies of BlockReader. */
export interface BlockDeps {
  readonly crypto: Crypto
  readonly memory: ObjectMemory
  readonly cache: BlockCache | null
  /** Limits the bytes in flight from the store. */
  readonly inFlightBytes: Semaphore
  /** Throttles requests while producers wait. */
  readonly pace?: Pace
}

/** An archived segment with its store and partition. */
export interface SegmentLocation {
  readonly store: ObjectStore
  readonly identity: ArchiveIdentity
  readonly entry: SegmentEntry
}

/** The object key of the segment at `place`. */
export const placeKey = ({ identity, entry }: SegmentLocation): string => entryKey(identity, entry)

/** A block that is in flight or in the read-ahead buffer. */
interface HeldBlock {
  readonly block: Promise<Block>
  readonly request: Request
  /** Number of reads waiting for the block. */
  waiting: number
  /** Whether it was read ahead and no read has requested it yet. */
  ahead: boolean
  /** The value of `#demandBytes` when the block was added or last renewed. */
  since: number
}

/** One store request. `wanted` counts its blocks that are still held. */
interface Request {
  readonly abort: AbortController
  wanted: number
}

/**
 * A read-ahead block becomes evictable once this many times the buffer's capacity has been
 * requested since the block was last renewed.
 */
const STALE_AFTER_BUFFERS = 4

/** Reads verified blocks for all partitions. */
export class BlockReader {
  readonly #deps: BlockDeps
  readonly #aheadMax: number
  readonly #held = new Map<string, HeldBlock>()
  #aheadBytes = 0
  /** Total read-ahead bytes requested, granted or not. Serves as the clock for eviction. */
  #demandBytes = 0

  /** `aheadBytesMax` is the capacity of the read-ahead buffer. */
  constructor(deps: BlockDeps, options: { readonly aheadBytesMax: number }) {
    this.#deps = deps
    this.#aheadMax = options.aheadBytesMax
  }

  /** Number of blocks buffered or in flight. */
  get heldBlocks(): number {
    return this.#held.size
  }

  /** Read-ahead bytes buffered or in flight. */
  get aheadBytes(): number {
    return this.#aheadBytes
  }

  /**
   * Reads blocks `[from, to)`. The caller must release each one. Throws `corrupt` if verification
   * fails, `absent` if the object is missing, `retry` if the store is unreachable, and `closed` if
   * `signal` is aborted.
   */
  async read(
    place: SegmentLocation,
    from: number,
    to: number,
    signal?: AbortSignal,
  ): Promise<Block[]> {
    assert(from < to, 'A read covers at least one block')
    assert(to <= place.entry.blocks.length, 'A segment has the blocks that are read')
    if (signal?.aborted === true) throw abortedError()
    const key = placeKey(place)
    this.#hold(place, key, { from, to, ahead: false })
    const waits: Promise<Block>[] = []
    for (let i = from; i < to; i++) waits.push(this.#wait(blockKey(key, i), signal))
    const outcomes = await Promise.allSettled(waits)
    const blocks = outcomes.flatMap((outcome) =>
      outcome.status === 'fulfilled' ? [outcome.value] : [],
    )
    const failed = outcomes.find((outcome) => outcome.status === 'rejected')
    if (failed === undefined) return blocks
    for (const { lease } of blocks) lease.release()
    throw failed.reason
  }

  /** Capacity of the read-ahead buffer in blocks. */
  get aheadBlocksMax(): number {
    return Math.floor(this.#aheadMax / BLOCK_BYTES)
  }

  /**
   * Prefetches blocks `[from, to)` and renews those already buffered. Returns false and fetches
   * nothing unless all of them fit.
   */
  readAhead(place: SegmentLocation, from: number, to: number): boolean {
    assert(to <= place.entry.blocks.length, 'A segment has the blocks that are read')
    const key = placeKey(place)
    let missing = 0
    for (let i = from; i < to; i++) {
      const name = blockKey(key, i)
      const held = this.#held.get(name)
      if (held === undefined) missing++
      else if (held.ahead) this.#renew(name, held)
    }
    if (!this.#hasRoom(missing)) return false
    this.#hold(place, key, { from, to, ahead: true })
    return true
  }

  /** Buffers block `i`, already read, because the reader's next fetch will need it. */
  keep(place: SegmentLocation, i: number, read: Block): void {
    const name = blockKey(placeKey(place), i)
    if (this.#held.has(name) || !this.#hasRoom(1)) return
    const block = Promise.resolve(this.#detach(read))
    const request = { abort: new AbortController(), wanted: 1 }
    this.#held.set(name, { block, request, waiting: 0, ahead: true, since: this.#demandBytes })
    this.#aheadBytes += BLOCK_BYTES
  }

  /** Retains a block. Copies it out of a multi-block buffer, which it would otherwise pin. */
  #detach(read: Block): Block {
    const { bytes, lease } = read
    if (lease.bytes.length < 2 * BLOCK_BYTES) {
      lease.retain()
      return read
    }
    const { memory } = this.#deps
    const copy = memory.take(bytes.length)
    copy.set(bytes)
    return { bytes: copy, lease: new BufferLease(copy, memory) }
  }

  /** Drops the read-ahead blocks in `[from, to)`. */
  dropReadAhead(place: SegmentLocation, from: number, to: number): void {
    const key = placeKey(place)
    for (let i = from; i < to; i++) {
      const held = this.#held.get(blockKey(key, i))
      if (held?.ahead === true) this.#drop(blockKey(key, i), held)
    }
  }

  /** Evicts stale blocks as needed and returns whether `count` more blocks fit. */
  #hasRoom(count: number): boolean {
    const bytes = count * BLOCK_BYTES
    this.#demandBytes += bytes
    for (const [name, held] of this.#held) {
      if (this.#aheadBytes + bytes <= this.#aheadMax) break
      if (this.#demandBytes - held.since < STALE_AFTER_BUFFERS * this.#aheadMax) break
      if (held.ahead) this.#drop(name, held)
    }
    return this.#aheadBytes + bytes <= this.#aheadMax
  }

  /** Moves a read-ahead block to the end of the eviction order. */
  #renew(name: string, held: HeldBlock): void {
    this.#held.delete(name)
    this.#held.set(name, held)
    held.since = this.#demandBytes
  }

  /** Starts loading the blocks in `[from, to)` that are not held yet, one load per adjacent run. */
  #hold(
    place: SegmentLocation,
    key: string,
    { from, to, ahead }: { readonly from: number; readonly to: number; readonly ahead: boolean },
  ): void {
    for (let next = from; next < to; next++) {
      let end = next
      while (end < to && !this.#held.has(blockKey(key, end))) end++
      if (end === next) continue
      this.#startLoad(place, key, { from: next, to: end, ahead })
      next = end
    }
  }

  /** Waits for a block that is held. */
  async #wait(name: string, signal: AbortSignal | undefined): Promise<Block> {
    const held = must(this.#held.get(name), 'A requested block is held')
    held.waiting++
    if (held.ahead) {
      held.ahead = false
      this.#aheadBytes -= BLOCK_BYTES
    }
    try {
      const block = await (signal === undefined ? held.block : unlessAborted(held.block, signal))
      // A block stays held while it has waiters, so its buffer is still live.
      block.lease.retain()
      return block
    } finally {
      held.waiting--
      if (held.waiting === 0) this.#drop(name, held)
    }
  }

  /** Releases a held block. Aborts its request if this was the request's last block. */
  #drop(name: string, held: HeldBlock): void {
    if (this.#held.get(name) !== held) return
    this.#held.delete(name)
    if (held.ahead) this.#aheadBytes -= BLOCK_BYTES
    held.block.then(
      ({ lease }) => lease.release(),
      () => undefined,
    )
    held.request.wanted--
    if (held.request.wanted === 0) held.request.abort.abort()
  }

  /** Starts loading blocks `[from, to)` and holds them. None may be held already. */
  #startLoad(
    place: SegmentLocation,
    key: string,
    { from, to, ahead }: { readonly from: number; readonly to: number; readonly ahead: boolean },
  ): void {
    const request: Request = { abort: new AbortController(), wanted: to - from }
    const loading = this.#load(place, key, { from, to, ahead, signal: request.abort.signal })
    for (let i = from; i < to; i++) {
      const name = blockKey(key, i)
      const block = loading.then((blocks) => must(blocks[i - from], 'A loaded block'))
      const held: HeldBlock = { block, request, waiting: 0, ahead, since: this.#demandBytes }
      if (ahead) this.#aheadBytes += BLOCK_BYTES
      this.#held.set(name, held)
      // Current waiters get the error. Later reads start a new request.
      block.catch(() => this.#drop(name, held))
    }
  }

  /** Looks up blocks `[from, to)` in the cache and starts fetching the misses. */
  async #load(
    place: SegmentLocation,
    key: string,
    {
      from,
      to,
      ahead,
      signal,
    }: {
      readonly from: number
      readonly to: number
      readonly ahead: boolean
      readonly signal: AbortSignal
    },
  ): Promise<readonly Promise<Block>[]> {
    const lookups: Promise<Uint8Array | null>[] = []
    for (let i = from; i < to; i++) lookups.push(this.#cached(place.entry, blockKey(key, i), i))
    const found = await Promise.all(lookups)
    const blocks: Promise<Block>[] = []
    while (blocks.length < found.length) {
      const first = blocks.length
      const cached = found[first] ?? null
      if (cached !== null) {
        blocks.push(Promise.resolve(unpooledBlock(cached)))
        continue
      }
      let end = first
      while (end < found.length && found[end] === null) end++
      const fetched = this.#get(place, key, { from: from + first, to: from + end, signal })
      for (let i = first; i < end; i++) {
        const block = fetched.then(({ lease, isAuthentic }) => {
          const at = (i - first) * BLOCK_BYTES
          const bytes = lease.bytes.subarray(at, at + BLOCK_BYTES)
          return this.#verified(place, key, from + i, {
            block: { bytes, lease },
            isAuthentic,
            ahead,
            signal,
          })
        })
        blocks.push(block)
      }
    }
    return blocks
  }

  /** Returns a cached block, or null if it is missing or fails verification. */
  async #cached(entry: SegmentEntry, name: string, i: number): Promise<Uint8Array | null> {
    const { cache } = this.#deps
    const bytes = cache === null ? null : await cache.get(name)
    return bytes !== null && (await this.#isValid(entry, i, bytes)) ? bytes : null
  }

  /** Verifies and caches a block, with failover if corrupt. Read-ahead skips the memory cache. */
  async #verified(
    place: SegmentLocation,
    key: string,
    i: number,
    {
      block: fetched,
      isAuthentic,
      ahead,
      signal,
    }: {
      readonly block: Block
      readonly isAuthentic: boolean
      readonly ahead: boolean
      readonly signal: AbortSignal
    },
  ): Promise<Block> {
    const name = blockKey(key, i)
    const isValid = isAuthentic || (await this.#isValid(place.entry, i, fetched.bytes))
    if (!isValid) fetched.lease.release()
    const block = isValid
      ? fetched
      : await this.#fetchFromOtherStore(place, key, i, signal).catch(explainSegment(place))
    if (block === null) {
      throw new OperatingError(
        'corrupt',
        `Cannot use ${name}: its bytes (from ${i * BLOCK_BYTES} on) are not what was archived`,
      )
    }
    const { cache } = this.#deps
    if (cache === null) return block
    const { bytes, lease } = block
    lease.retain()
    const done = (): void => lease.release()
    if (ahead && cache.putPassing !== undefined) cache.putPassing(name, bytes, done)
    else cache.put(name, bytes, done)
    return block
  }

  /** Fetches an intact copy of a block from another store, or returns null. */
  async #fetchFromOtherStore(
    { store, entry }: SegmentLocation,
    key: string,
    i: number,
    signal: AbortSignal,
  ): Promise<Block | null> {
    if (!(store instanceof FailoverStore)) return null
    const range = { from: i * BLOCK_BYTES, to: Math.min((i + 1) * BLOCK_BYTES, entry.dataLength) }
    const isValid = (bytes: Uint8Array): Promise<boolean> => this.#isValid(entry, i, bytes)
    const found = await store.getVerified(key, { range, signal }, isValid)
    return found === null ? null : unpooledBlock(found.bytes)
  }

  /** Fetches blocks `[from, to)` into one buffer that has one reference per block. */
  async #get(
    place: SegmentLocation,
    key: string,
    {
      from,
      to,
      signal,
    }: { readonly from: number; readonly to: number; readonly signal: AbortSignal },
  ): Promise<{ readonly lease: BufferLease; readonly isAuthentic: boolean }> {
    const { memory } = this.#deps
    const { store, entry } = place
    const references = to - from
    const range = { from: from * BLOCK_BYTES, to: Math.min(to * BLOCK_BYTES, entry.dataLength) }
    const release = await this.#deps.inFlightBytes.acquire(range.to - range.from, signal)
    try {
      const found = await this.#getThrottled(store, key, range, signal).catch(explainSegment(place))
      if (found === null) throw new OperatingError('absent', `Cannot read ${key}: it is gone`)
      const length = range.to - range.from
      const { bytes, isAuthentic = false } = found
      if (bytes.length === length) {
        return { lease: new BufferLease(bytes, memory, references), isAuthentic }
      }
      memory.give(found.bytes)
      const hasFullLength = (bytes: Uint8Array): Promise<boolean> =>
        Promise.resolve(bytes.length === length)
      const other =
        store instanceof FailoverStore
          ? await store
              .getVerified(key, { range, signal }, hasFullLength)
              .catch(explainSegment(place))
          : null
      if (other !== null) {
        return { lease: new BufferLease(other.bytes, null, references), isAuthentic: false }
      }
      throw new OperatingError('corrupt', `Cannot use ${key}: it is shorter than was archived`)
    } finally {
      release()
    }
  }

  /** Fetches a byte range, one block at a time while producers are waiting. */
  async #getThrottled(
    store: ObjectStore,
    key: string,
    range: { readonly from: number; readonly to: number },
    signal: AbortSignal,
  ): Promise<ObjectBytes | null> {
    const { memory, pace } = this.#deps
    const get = (from: number, to: number): Promise<ObjectBytes | null> =>
      store.get(key, { range: { from, to }, signal, memory })
    const length = range.to - range.from
    await pace?.turn(signal)
    if (pace?.isBusy !== true || length <= BLOCK_BYTES) return get(range.from, range.to)
    const bytes = memory.take(length)
    let isAuthentic = true
    for (let from = range.from; ; from += BLOCK_BYTES) {
      const to = Math.min(from + BLOCK_BYTES, range.to)
      const found = await get(from, to)
      if (found === null) return null
      isAuthentic &&= found.isAuthentic === true
      bytes.set(found.bytes, from - range.from)
      memory.give(found.bytes)
      const isTruncated = found.bytes.length < to - from
      const end = from - range.from + found.bytes.length
      if (isTruncated || to === range.to) {
        return { ...found, isAuthentic, bytes: bytes.subarray(0, end) }
      }
      await pace.turn(signal)
    }
  }

  #isValid(entry: SegmentEntry, i: number, bytes: Uint8Array): Promise<boolean> {
    return isValidBlock(this.#deps.crypto, entry, i, bytes)
  }
}

const abortedError = (): OperatingError => new OperatingError('closed', 'The read was aborted')

/** Settles like `work`, but rejects with `closed` as soon as `signal` is aborted. */
function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const stop = (): void => reject(abortedError())
    signal.addEventListener('abort', stop, { once: true })
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', stop))
  })
}
