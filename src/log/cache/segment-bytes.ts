// The bytes of one segment: a file, plus the write cache chunks that hold its newest part. This
// layer is unaware of batches and recovery.
//
// Appends are copied into chunks. After the acknowledgement, each full chunk is flushed in one
// direct write. Chunks then serve tail reads until the arena evicts them. A partial last block is
// written from a zero-padded copy and rewritten later. An append-only disk instead gets exactly the
// new bytes, one write at a time.
//
// Writes never pass `#flushableTo`, which a journaled log advances only over journaled data. A hole
// in the file is therefore either recoverable from the journal or real corruption. The exception is
// a log that skips the journal, which first says so in the ledger.
import { assert, must } from '../../base/assert.ts'
import { OperatingError, isDamage } from '../../base/errors.ts'
import { KiB, alignDown, alignUp } from '../../base/units.ts'
import { DIRECT_ALIGNMENT, pageAlignedPiece, type FileRange } from '../../ports/disk.ts'
import type { Arena, Chunk, ChunkOwner } from './arena.ts'
import type { ChunkSizes } from './chunk-sizes.ts'
import { SegmentFile } from '../segment/segment-file.ts'
import type { SmallWrites } from './small-writes.ts'
import type { SegmentFileHost, SegmentFileLocation } from '../segment/segment-file.ts'

/** Maximum number of concurrent writes per segment. */
const WRITES_IN_FLIGHT_MAX = 4

/** Writes up to this size go through the SmallWrites queue that all segments share. */
const SMALL_BYTES = 16 * KiB

/** The services that SegmentBytes needs from the log store. */
export interface SegmentHost extends SegmentFileHost {
  readonly arena: Arena
  readonly smallWrites: SmallWrites
  readonly chunkSizes: ChunkSizes
  /** Called when a write fails. The host retries transient failures with `retryWrites`. */
  onWriteFailure(segment: SegmentBytes, error: unknown): void
  /** Called after a write has completed. */
  onFlushed(): void
}

/** One segment's bytes, [0, length). */
export class SegmentBytes implements ChunkOwner {
  readonly host: SegmentHost
  readonly directory: string
  readonly path: string
  /** Bytes appended. */
  length: number
  /** Bytes [0, synced) are durable in the file. */
  synced: number
  /** Chunks in ascending, gapless order; the last one ends at `length` when there are any. */
  readonly chunks: Chunk[] = []
  /** Bytes appended since this process opened the segment. Determines the chunk size. */
  appended = 0
  /** The file holds no batches at or after this position, and none are being written there. */
  issuedTo: number
  readonly #file: SegmentFile
  readonly #appendOnly: boolean
  #inFlight = 0
  #flushableTo = Infinity
  /** How many of the oldest chunks the arena may evict. They are completely flushed. */
  #evictableCount = 0
  #forcedTo = 0
  /** A commit waits for the bytes below. Their write must not wait for the rest of the chunk. */
  #dueTo = 0
  #failure: unknown = undefined
  #closed = false
  #waiters: { readonly to: number; readonly done: (error?: unknown) => void }[] = []
  /** The bytes of the last partial block when no chunk holds them. */
  #partialBlock: Uint8Array | null
  /** The bytes below came from the file unverified. Only reads from the file check them. */
  readonly #unverifiedTo: number

  constructor(
    host: SegmentHost,
    location: SegmentFileLocation,
    state: {
      readonly length: number
      readonly synced: number
      readonly exists: boolean
      readonly stub: Uint8Array | null
      readonly unverifiedTo?: number
    },
  ) {
    assert(state.synced <= state.length, 'No more is durable than was appended')
    this.host = host
    this.directory = location.directory
    this.path = location.path
    this.length = state.length
    this.#unverifiedTo = state.unverifiedTo ?? 0
    this.synced = state.synced
    this.issuedTo = state.length
    this.#file = new SegmentFile(host, location, state.exists, (error) =>
      this.#onFileFailure(error),
    )
    this.#appendOnly = host.disk.appendOnly === true
    this.#partialBlock = state.stub
  }

  /** Position of the first byte that can be read from memory; `length` when none is. */
  get cachedFrom(): number {
    return Math.max(this.#unverifiedTo, this.chunks[0]?.position ?? this.length)
  }

  /** Exclusive end of the bytes written to the file. They are not necessarily synced. */
  get flushed(): number {
    for (let i = this.#evictableCount; i < this.chunks.length; i++) {
      const chunk = this.chunks[i] as Chunk
      if (chunk.flushed < chunk.fill) return chunk.position + chunk.flushed
    }
    return this.length
  }

  /** The number of appended bytes that may not be written yet. */
  get blocked(): number {
    return Math.max(0, this.length - this.#flushableTo)
  }

  /** The parts of the file that a commit to the segment controls. */
  get file(): Pick<SegmentFile, 'syncsEachWrite' | 'spare' | 'trim'> {
    return this.#file
  }

  /** The current write error, or undefined. */
  get failure(): unknown {
    return this.#failure
  }

  /** Appends a copy of `bytes`. */
  append(bytes: Uint8Array): void {
    const last = this.chunks.at(-1)
    if (last !== undefined && !last.retired && bytes.length < last.room) {
      last.bytes.set(bytes, last.fill)
      last.fill += bytes.length
      this.length += bytes.length
      this.appended += bytes.length
      this.host.arena.account(bytes.length)
    } else this.#appendAcrossChunks(bytes)
  }

  #appendAcrossChunks(bytes: Uint8Array): void {
    let from = 0
    const added: Chunk[] = []
    let chunk = this.chunks.at(-1)
    let room = chunk === undefined || chunk.retired ? 0 : chunk.room
    while (room < bytes.length) {
      const first = added.length === 0 && room === 0 && this.chunks.length === 0
      const next = this.#newChunk(first, bytes.length - room)
      added.push(next)
      room += next.room
    }
    let nextAdded = 0
    while (from < bytes.length) {
      if (chunk === undefined || chunk.retired || chunk.room === 0) {
        chunk = must(added[nextAdded++], 'A chunk was taken for these bytes')
        chunk.position = this.length - chunk.fill
        assert(chunk.position % DIRECT_ALIGNMENT === 0, 'Chunks begin on a block')
        this.chunks.push(chunk)
        this.#partialBlock = null
      }
      const count = Math.min(chunk.room, bytes.length - from)
      const part = count === bytes.length ? bytes : bytes.subarray(from, from + count)
      chunk.bytes.set(part, chunk.fill)
      chunk.fill += count
      this.length += count
      from += count
      if (chunk.room === 0) this.host.arena.retire(chunk)
    }
    this.appended += bytes.length
    this.host.arena.account(bytes.length)
    if (chunk !== undefined && (chunk.retired || nextAdded > 0)) this.#issueWrites()
  }

  #newChunk(first: boolean, bytes: number): Chunk {
    const { arena } = this.host
    const sizeClass = this.host.chunkSizes.next({ appended: this.appended, left: bytes })
    const chunk = arena.take(sizeClass, this) ?? arena.takeOverflow(sizeClass, this)
    const stub = first ? this.#partialBlock : null
    if (stub !== null) {
      chunk.bytes.set(stub)
      chunk.fill = chunk.flushed = chunk.issued = stub.length
    }
    return chunk
  }

  /** Ends appending. The last chunk becomes evictable once it is flushed. */
  finish(): void {
    const last = this.chunks.at(-1)
    if (last !== undefined && !last.retired) {
      this.host.arena.retire(last)
      this.#markEvictable()
    }
    this.#issueWrites()
  }

  /** Resolves when the bytes below `dueTo`, or all so far, are written to the file. */
  flush(dueTo?: number): Promise<void> {
    const to = dueTo ?? this.length
    this.#dueTo = Math.max(this.#dueTo, dueTo ?? 0)
    this.#forcedTo = Math.max(this.#forcedTo, to)
    return new Promise((resolve, reject) => {
      const done = (error?: unknown): void => {
        if (error === undefined) resolve()
        else
          reject(
            error instanceof Error ? error : new OperatingError('broken', 'A write failed', error),
          )
      }
      if (this.#failure !== undefined) done(this.#failure)
      else if (this.#closed) done(closedError(this.path))
      else if (this.flushed >= to) resolve()
      else {
        this.#waiters.push({ to, done })
        this.#issueWrites()
      }
    })
  }

  /** Like `flush`, and makes the bytes durable. */
  async sync(dueTo?: number): Promise<void> {
    const to = dueTo ?? this.length
    if (this.synced >= to) return
    await this.flush(dueTo)
    await this.#file.sync()
    this.synced = Math.max(this.synced, to)
  }

  /** Blocks writes at or after position `to` until `allow` raises the limit. */
  restrict(to: number): void {
    this.#flushableTo = to
  }

  /** Allows writes below position `to`. */
  allow(to: number): void {
    if (to <= this.#flushableTo) return
    this.#flushableTo = to
    this.#issueWrites()
  }

  /** Reads batches from the file and returns the byte count. Throws `closed` after `close`. */
  read(at: number, into: Uint8Array): Promise<number> {
    // A torn write may follow the flushed bytes, and would fail the whole read.
    const wanted = this.#appendOnly ? into.subarray(0, Math.max(0, this.flushed - at)) : into
    return this.#file.read(at, wanted)
  }

  /** Keeps the file open until the returned function is called. Null if it is too damaged. */
  hold(): Promise<(() => void) | null> {
    return this.#file.hold().catch((error: unknown) => {
      if (isDamage(error)) return null
      throw error
    })
  }

  /** Returns a read-only view of the file, of known `size`, for reading trailer sections. */
  source(size: number): {
    readonly path: string
    readonly direct: boolean
    read(at: number, into: Uint8Array): Promise<number>
    size(): Promise<number>
  } {
    return {
      path: this.path,
      direct: true,
      read: (at, into) => this.#file.read(at, into),
      size: () => Promise.resolve(size),
    }
  }

  /** Closes the file handle if it was not used since the previous call. */
  closeIdleFile(): Promise<void> {
    return this.#file.closeIdle()
  }

  /** Retries writes after a transient failure. */
  retryWrites(): void {
    if (this.#failure === undefined) return
    this.#failure = undefined
    this.#issueWrites()
  }

  /**
   * Adds views of the cached bytes [from, to) to `parts`. If `pinned` is given, the chunks are
   * pinned until `unpin`. Otherwise the views are valid until the end of the turn.
   */
  views(from: number, to: number, parts: Uint8Array[], pinned: Chunk[] | null): void {
    assert(from >= this.cachedFrom, 'Only cached bytes are viewed')
    assert(to <= this.length, 'Only appended bytes are viewed')
    let i = this.#chunkAt(from)
    let at = from
    while (at < to) {
      const chunk = must(this.chunks[i++], 'Chunks are gapless')
      const end = Math.min(to, chunk.position + chunk.fill)
      parts.push(chunk.bytes.subarray(at - chunk.position, end - chunk.position))
      if (pinned !== null) {
        this.host.arena.pin(chunk)
        pinned.push(chunk)
      }
      at = end
    }
  }

  /** The chunk that holds byte `position`, which must be cached. */
  chunkAt(position: number): Chunk {
    return must(this.chunks[this.#chunkAt(position)], 'The byte is cached')
  }

  /** Copies [at, at + into.length) from memory. */
  copy(at: number, into: Uint8Array): void {
    let i = this.#chunkAt(at)
    let done = 0
    while (done < into.length) {
      const chunk = must(this.chunks[i++], 'Chunks are gapless')
      const from = at + done - chunk.position
      const count = Math.min(chunk.fill - from, into.length - done)
      into.set(chunk.bytes.subarray(from, from + count), done)
      done += count
    }
  }

  /**
   * Stops writing and returns a successor that holds the first `length` bytes in its own chunks.
   * The successor serves reads immediately, and writes after `takeOver`.
   */
  async fork(length: number): Promise<SegmentBytes> {
    const flushed = Math.min(this.flushed, length)
    const from = alignDown(flushed, DIRECT_ALIGNMENT)
    const rest = await this.copyFrom(from, length)
    const stub = flushed > from ? rest.subarray(0, flushed - from) : null
    const synced = Math.min(this.synced, flushed)
    const unverifiedTo = Math.min(this.cachedFrom, flushed)
    const state = { length: flushed, synced, exists: flushed > 0, stub, unverifiedTo }
    const next = new SegmentBytes(this.host, { directory: this.directory, path: this.path }, state)
    this.#file.isKept = true
    this.restrict(0)
    next.restrict(0)
    next.append(rest.subarray(flushed - from))
    next.issuedTo = Math.min(this.issuedTo, length)
    return next
  }

  /** Starts writing to the file of `previous`, which forked this object and is now closed. */
  takeOver(previous: SegmentBytes): void {
    this.#file.takeOver(previous.#file)
    this.allow(this.length)
  }

  /** Copies the bytes [at, to). Evicted bytes are read from the file. */
  async copyFrom(at: number, to: number = this.length): Promise<Uint8Array> {
    const into = new Uint8Array(to - at)
    const cached = Math.min(Math.max(at, this.cachedFrom), to)
    if (cached < to) this.copy(cached, into.subarray(cached - at))
    if (cached === at) return into
    const from = alignDown(at, DIRECT_ALIGNMENT)
    const size = alignDown(cached - from + DIRECT_ALIGNMENT - 1, DIRECT_ALIGNMENT)
    const memory = pageAlignedPiece(size)
    // Damage after the wanted bytes must not fail the copy. A truncation is about to remove it.
    const wanted = this.#appendOnly ? memory.subarray(0, cached - from) : memory
    const bytesRead = await this.read(from, wanted)
    if (bytesRead < cached - from)
      throw new OperatingError('corrupt', `Cannot read ${this.path}: it is shorter than it was`)
    into.set(memory.subarray(at - from, cached - from))
    return into
  }

  /** Like `copyFrom`, but bytes that are missing or unreadable become zeros. */
  async salvage({ from: at, to }: FileRange): Promise<Uint8Array> {
    const from = alignDown(at, DIRECT_ALIGNMENT)
    const memory = pageAlignedPiece(alignUp(to - from, DIRECT_ALIGNMENT))
    const cached = Math.min(Math.max(at, this.cachedFrom), to)
    const rest = new Uint8Array(to - cached)
    if (cached < to) this.copy(cached, rest)
    const release = cached > at ? await this.hold() : null
    try {
      const stored = memory.subarray(0, alignUp(cached - from, DIRECT_ALIGNMENT))
      if (release !== null) await this.#readAround(from, stored)
    } finally {
      release?.()
    }
    memory.set(rest, cached - from)
    return memory.subarray(at - from, to - from)
  }

  /** Bisects a read that fails, to get the blocks around an unreadable one. */
  async #readAround(at: number, into: Uint8Array): Promise<void> {
    try {
      await this.#file.read(at, into, () => undefined)
    } catch (error) {
      if (!isDamage(error)) throw error
      const half = alignDown(into.length / 2, DIRECT_ALIGNMENT)
      if (half === 0) return void into.fill(0)
      await this.#readAround(at, into.subarray(0, half))
      await this.#readAround(at + half, into.subarray(half))
    }
  }

  /** Unpins chunks that `views` pinned. May be called after `close`. */
  unpin(pinned: readonly Chunk[]): void {
    for (const chunk of pinned) this.host.arena.unpin(chunk)
  }

  /** Index of the chunk that holds byte `position`. */
  #chunkAt(position: number): number {
    let low = 0
    let high = this.chunks.length - 1
    while (low < high) {
      const middle = (low + high + 1) >>> 1
      if (must(this.chunks[middle], 'chunk').position <= position) low = middle
      else high = middle - 1
    }
    return low
  }

  /** Called by the arena after it has evicted the oldest chunk. */
  evict(chunk: Chunk): void {
    assert(this.chunks[0] === chunk, 'Chunks of a segment are evicted oldest first')
    this.chunks.shift()
    this.#evictableCount--
  }

  /** Marks retired, flushed chunks as evictable, oldest first. */
  #markEvictable(): void {
    for (;;) {
      const chunk = this.chunks[this.#evictableCount]
      if (chunk === undefined || !chunk.retired || chunk.flushed < chunk.fill) return
      this.#evictableCount++
      this.host.arena.markEvictable(chunk)
    }
  }

  /**
   * Releases all chunks of an idle partition and keeps a copy of the last partial block. Returns
   * false and does nothing if there is no open chunk or some data is unflushed.
   */
  shrink(): boolean {
    const last = this.chunks.at(-1)
    if (last === undefined || last.retired) return false
    for (const chunk of this.chunks) {
      if (chunk.flushed < chunk.fill || chunk.issued > chunk.flushed) return false
    }
    const from = alignDown(last.fill, DIRECT_ALIGNMENT)
    this.#partialBlock =
      from === last.fill ? null : new Uint8Array(last.bytes.subarray(from, last.fill))
    for (const chunk of this.chunks) this.host.arena.release(chunk)
    this.chunks.length = 0
    this.#evictableCount = 0
    return true
  }

  /** Closes the file and releases all memory. Discards unflushed bytes and rejects waiters. */
  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    this.#rejectWaiters(closedError(this.path))
    await this.#file.close()
    for (const chunk of this.chunks) this.host.arena.release(chunk)
    this.chunks.length = 0
    this.#evictableCount = 0
  }

  #issueWrites(): void {
    if (this.#failure !== undefined || this.#closed) return
    for (let i = this.#evictableCount; i < this.chunks.length; i++) {
      const chunk = this.chunks[i] as Chunk
      if (this.#inFlight >= (this.#appendOnly ? 1 : WRITES_IN_FLIGHT_MAX)) return
      const forced = Math.min(this.#forcedTo - chunk.position, chunk.fill)
      const wanted = chunk.retired ? chunk.fill : forced
      const allowed = this.#flushableTo - chunk.position
      const needed = allowed >= wanted ? wanted : this.#dueTo - chunk.position
      if (needed <= chunk.flushed || chunk.issued > chunk.flushed || allowed < needed) continue
      this.#write(chunk, Math.min(chunk.fill, allowed))
    }
  }

  #write(chunk: Chunk, target: number): void {
    const from = this.#appendOnly ? chunk.issued : alignDown(chunk.issued, DIRECT_ALIGNMENT)
    chunk.issued = target
    this.issuedTo = Math.max(this.issuedTo, chunk.position + target)
    this.#inFlight++
    // Bypass the queue if the file is closed. Opens are slow and should run concurrently.
    if (target - from > SMALL_BYTES || !this.#file.isOpen) void this.#writeNow(chunk, from, target)
    else this.host.smallWrites.add(() => this.#writeNow(chunk, from, target))
  }

  async #writeNow(chunk: Chunk, from: number, target: number): Promise<void> {
    // If the segment was closed while this write was queued, the memory may have been reused.
    if (this.#closed) return
    const { arena } = this.host
    const alignedEnd = this.#appendOnly ? target : alignDown(target, DIRECT_ALIGNMENT)
    const work: Promise<void>[] = []
    // A commit waits for its write, and copying all of it is faster than a second write.
    const isDue = target > alignedEnd && chunk.position + from < this.#dueTo
    const scratch = isDue ? arena.takeScratch() : null
    const copyFrom = scratch === null ? alignedEnd : from
    if (copyFrom > from) {
      work.push(this.#file.write(chunk.position + from, chunk.bytes.subarray(from, copyFrom)))
    }
    if (target > copyFrom) {
      // Write from a copy, because appends may modify the last block during the write.
      const memory = scratch ?? arena.takeBlock()
      const copy = memory.subarray(0, alignUp(target - copyFrom, DIRECT_ALIGNMENT))
      copy.fill(0, target - copyFrom).set(chunk.bytes.subarray(copyFrom, target))
      const release = (): void =>
        scratch === null ? arena.releaseBlock(memory) : arena.releaseScratch(memory)
      work.push(this.#file.write(chunk.position + copyFrom, copy).finally(release))
    }
    const outcomes = await Promise.allSettled(work)
    this.#inFlight--
    const failed = outcomes.find((outcome) => outcome.status === 'rejected')
    if (failed === undefined) this.#onWritten(chunk, target)
    else {
      chunk.issued = chunk.flushed
      this.#fail(failed.reason)
    }
  }

  #onWritten(chunk: Chunk, target: number): void {
    if (this.#closed || chunk.owner !== this) return
    this.host.arena.account(chunk.flushed - target)
    chunk.flushed = target
    this.#markEvictable()
    const flushed = this.flushed
    const waiting = this.#waiters
    this.#waiters = []
    for (const waiter of waiting) {
      if (waiter.to <= flushed) waiter.done()
      else this.#waiters.push(waiter)
    }
    this.#issueWrites()
    this.host.onFlushed()
  }

  /** A failed sync counts even after `close`, because a truncation keeps the file. */
  #onFileFailure(error: unknown): void {
    const isBroken = error instanceof OperatingError && error.kind === 'broken'
    if (this.#closed && isBroken) this.host.onWriteFailure(this, error)
    else this.#fail(error)
  }

  #fail(error: unknown): void {
    if (this.#closed) return
    this.#failure = error
    this.#rejectWaiters(error)
    this.host.onWriteFailure(this, error)
  }

  #rejectWaiters(error: unknown): void {
    const waiting = this.#waiters
    this.#waiters = []
    for (const waiter of waiting) waiter.done(error)
  }
}

const closedError = (path: string): OperatingError =>
  new OperatingError('closed', `Cannot use ${path}: it is closed`)
