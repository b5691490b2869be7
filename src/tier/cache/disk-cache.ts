// A size-bounded block cache on local disk. Blocks occupy slots in one file, and the index is in
// memory. Writes go through a short queue, one at a time. Blocks that arrive while the queue is
// full are not cached, so a backfill cannot starve the log of disk bandwidth.
//
// Every hit is checked against its CRC, and a stale or corrupt slot counts as a miss. A disk error
// logs one warning and disables the cache until restart. Low disk space only stops the cache from
// growing. Neither fails a read.
//
//   open ──disk error──▶ off ──close()──▶ closed
//     └──────────close()──────────────────▲
import { assert } from '../../base/assert.ts'
import { FormatError, OperatingError } from '../../base/errors.ts'
import type { Supervisor } from '../../flow/supervisor.ts'
import { replaceFile } from '../../flow/whole-file.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk } from '../../ports/disk.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { BlockQueues } from './block-queues.ts'
import { BLOCK_BYTES_MAX } from './block-cache.ts'
import type { BlockCache } from './block-cache.ts'
import type { CacheCounts, CacheMetrics } from './cache-metrics.ts'
import { SlotFile } from './slot-file.ts'
import { decodeIndex, encodeIndex, INDEX_BYTES_MAX } from './slot-index.ts'
import type { SlotEntry } from './slot-index.ts'

/** Options and dependencies of the disk cache. */
export interface DiskCacheOptions {
  readonly disk: Disk
  /** Directory of the cache files, such as `cache`. */
  readonly directory: string
  /** Capacity, rounded down to whole MiB. The minimum is 1 MiB. */
  readonly bytesMax: number
  /** Minimum free disk space. */
  readonly reserveBytes: number
  /** Length of the write queue, including the block being written. */
  readonly queueMax: number
  /** The index is saved after this many block writes, and on close. */
  readonly indexEvery: number
  readonly crypto: Pick<Crypto, 'crc32c'>
  readonly metrics: CacheMetrics
  /** Value of the `cache` metric label. */
  readonly name: string
  readonly telemetry: Telemetry
  /** Supervises the writer task. */
  readonly supervisor: Supervisor
}

type Slot = Omit<SlotEntry, 'key' | 'kept'>

/** A block in the write queue. */
interface PendingWrite {
  readonly bytes: Uint8Array
  /** Returns borrowed bytes to their owner. */
  readonly done: (() => void) | undefined
}

/** Opens the cache with its previous contents. After a disk error it opens disabled. */
export async function openDiskCache(options: DiskCacheOptions): Promise<DiskCache> {
  const blocks = new DiskCache(options)
  await blocks.open()
  return blocks
}

/** A BlockCache on disk. Create it with `openDiskCache`. */
export class DiskCache implements BlockCache {
  readonly #options: DiskCacheOptions
  readonly #counts: CacheCounts
  readonly #queues: BlockQueues
  readonly #slots = new Map<string, Slot>()
  /** The write queue, in arrival order. */
  readonly #writeQueue = new Map<string, PendingWrite>()
  /** The block being written. */
  #current: PendingWrite | null = null
  readonly #freeSlots: number[] = []
  #file: SlotFile | null = null
  #state: 'open' | 'off' | 'closed' = 'open'
  /** The current and maximum number of slots in the file. */
  #slotCount = 0
  #slotsMax: number
  #writing: Promise<void> = Promise.resolve()
  #isWriting = false
  #writtenBlocks = 0

  constructor(options: DiskCacheOptions) {
    assert(options.queueMax >= 1, 'The write queue holds at least one block')
    this.#options = options
    this.#slotsMax = Math.max(1, Math.floor(options.bytesMax / BLOCK_BYTES_MAX))
    this.#queues = new BlockQueues(this.#slotsMax * BLOCK_BYTES_MAX)
    this.#counts = options.metrics.of(options.name, () => this.#queues.bytes)
  }

  /** The cache's counters. */
  get counts(): CacheCounts {
    return this.#counts
  }

  /** Whether the cache is open and no disk error has disabled it. */
  get isOn(): boolean {
    return this.#state === 'open'
  }

  /** Bytes of the slots in use. */
  get usedBytes(): number {
    return this.#queues.bytes
  }

  /** Opens the files. Called once, before anything else. */
  async open(): Promise<void> {
    assert(this.#file === null, 'A cache is opened once')
    const { disk, directory } = this.#options
    await this.#guarded(async () => {
      const { file, slots } = await SlotFile.open(disk, `${directory}/blocks`, this.#slotsMax)
      this.#file = file
      this.#slotCount = slots
      const entries = await this.#readIndex(slots)
      const taken = new Set(entries.map(({ slot }) => slot))
      for (const { key, slot, length, crc, kept } of entries) {
        this.#slots.set(key, { slot, length, crc })
        this.#queues.restore(key, BLOCK_BYTES_MAX, kept)
      }
      for (let slot = slots - 1; slot >= 0; slot--) {
        if (!taken.has(slot)) this.#freeSlots.push(slot)
      }
    })
  }

  async get(key: string): Promise<Uint8Array | null> {
    const pending = this.#writeQueue.get(key)
    const found = pending === undefined ? await this.#read(key) : new Uint8Array(pending.bytes)
    if (found === null) {
      this.#counts.misses.value++
      return null
    }
    this.#counts.hits.value++
    this.#counts.hitBytes.value += found.length
    return found
  }

  put(key: string, bytes: Uint8Array, done?: () => void): void {
    assert(bytes.length > 0, 'A block has bytes')
    assert(bytes.length <= BLOCK_BYTES_MAX, 'A block is at most 1 MiB')
    if (!this.#shouldWrite(key, bytes)) {
      done?.()
      return
    }
    this.#dequeue(key)
    this.#writeQueue.set(key, { bytes, done })
    if (this.#isWriting) return
    this.#isWriting = true
    this.#writing = this.#writeAll()
    this.#options.supervisor.watch('block cache writer', this.#writing)
  }

  #shouldWrite(key: string, bytes: Uint8Array): boolean {
    if (this.#state !== 'open') return false
    const existing = this.#slots.get(key)
    if (existing?.length === bytes.length && existing.crc === this.#options.crypto.crc32c(bytes)) {
      return false
    }
    this.#remove(key)
    const hasRoom = this.#writeQueue.size < this.#options.queueMax || this.#writeQueue.has(key)
    if (!hasRoom) this.#counts.refused.value++
    return hasRoom
  }

  /** Dequeues and releases a block. The block being written is released after its write. */
  #dequeue(key: string): void {
    const pending = this.#writeQueue.get(key)
    this.#writeQueue.delete(key)
    if (pending !== undefined && pending !== this.#current) pending.done?.()
  }

  drop(keyPrefix: string): void {
    for (const key of this.#writeQueue.keys()) if (key.startsWith(keyPrefix)) this.#dequeue(key)
    for (const key of this.#slots.keys()) if (key.startsWith(keyPrefix)) this.#remove(key)
  }

  /** Resolves once the write queue is empty. */
  async idle(): Promise<void> {
    while (this.#isWriting) await this.#writing
  }

  async close(): Promise<void> {
    if (this.#state === 'closed') return
    const wasOn = this.#state === 'open'
    this.#state = 'closed'
    for (const key of this.#writeQueue.keys()) this.#dequeue(key)
    await this.#writing
    await this.#orWarn(async () => (wasOn ? this.#writeIndex() : undefined))
    await this.#orWarn(async () => this.#file?.close())
    this.#slots.clear()
    this.#queues.clear()
  }

  async #read(key: string): Promise<Uint8Array | null> {
    const slot = this.#slots.get(key)
    const file = this.#file
    if (slot === undefined || file === null || this.#state !== 'open') return null
    const bytes = await this.#guarded(() => file.read(slot.slot, slot.length))
    // The block may have been evicted and its slot reused during the read.
    if (bytes === null || this.#slots.get(key) !== slot) return null
    const hasFullLength = bytes.length === slot.length
    if (!hasFullLength || this.#options.crypto.crc32c(bytes) !== slot.crc) {
      this.#counts.torn.value++
      this.#remove(key)
      return null
    }
    this.#queues.touch(key)
    return bytes
  }

  /** Drains the write queue. */
  async #writeAll(): Promise<void> {
    for (;;) {
      const next = this.#writeQueue.entries().next()
      if (next.done === true || this.#state !== 'open') {
        this.#isWriting = false
        return
      }
      const [key, pending] = next.value
      this.#current = pending
      await this.#guarded(() => this.#writeBlock(key, pending))
      this.#current = null
      // The key may have been dropped or replaced during the write.
      if (this.#writeQueue.get(key) === pending) this.#writeQueue.delete(key)
      pending.done?.()
    }
  }

  async #writeBlock(key: string, pending: PendingWrite): Promise<void> {
    const { bytes } = pending
    const file = this.#file
    if (file === null) return
    const slot = await this.#takeSlot()
    if (slot === null) return
    const crc = this.#options.crypto.crc32c(bytes)
    await file.write(slot, bytes)
    if (this.#state !== 'open') return
    if (this.#writeQueue.get(key) !== pending) {
      this.#freeSlots.push(slot)
      return
    }
    // `#takeSlot` already made room, and a concurrent drop only adds more.
    for (const evicted of this.#queues.admit(key, BLOCK_BYTES_MAX)) this.#evict(evicted)
    this.#slots.set(key, { slot, length: bytes.length, crc })
    assert(this.#slots.size === this.#queues.count, 'Every block is in a queue')
    this.#writtenBlocks++
    if (this.#writtenBlocks % this.#options.indexEvery === 0) await this.#writeIndex()
  }

  /** Returns a free slot, growing the file or evicting if needed. Null if there is none. */
  async #takeSlot(): Promise<number | null> {
    const free = this.#freeSlots.pop()
    if (free !== undefined) return free
    if (this.#slotCount < this.#slotsMax) {
      const left = (await this.#options.disk.freeBytes()) - this.#options.reserveBytes
      if (left >= BLOCK_BYTES_MAX) return this.#slotCount++
      this.#stopGrowing()
    }
    if (this.#slotsMax === 0) return null
    for (const evicted of this.#queues.makeRoom(BLOCK_BYTES_MAX)) this.#evict(evicted)
    return this.#freeSlots.pop() ?? null
  }

  /** Caps the cache at its current size until restart, because disk space is low. */
  #stopGrowing(): void {
    this.#slotsMax = this.#slotCount
    const usedBytes = this.#slotCount * BLOCK_BYTES_MAX
    this.#options.telemetry.log('info', 'block cache stops growing', { usedBytes })
    if (usedBytes === 0) return
    for (const evicted of this.#queues.shrink(usedBytes)) this.#evict(evicted)
  }

  #evict(key: string): void {
    this.#counts.evictions.value++
    const slot = this.#slots.get(key)
    assert(slot !== undefined, 'An evicted block has a slot')
    this.#slots.delete(key)
    this.#freeSlots.push(slot.slot)
  }

  #remove(key: string): void {
    const slot = this.#slots.get(key)
    if (slot === undefined) return
    this.#slots.delete(key)
    this.#queues.remove(key)
    this.#freeSlots.push(slot.slot)
  }

  async #readIndex(slots: number): Promise<readonly SlotEntry[]> {
    const { disk, directory, crypto } = this.#options
    if (!(await disk.list(directory)).includes('index')) return []
    const file = await disk.open(`${directory}/index`, { mode: 'read' })
    try {
      const size = await file.size()
      if (size > INDEX_BYTES_MAX) return []
      const bytes = new Uint8Array(size)
      const count = await file.read(0, bytes)
      return decodeIndex(bytes.subarray(0, count), slots, crypto)
    } catch (error) {
      if (error instanceof FormatError) return []
      throw error
    } finally {
      await file.close()
    }
  }

  async #writeIndex(): Promise<void> {
    const { disk, directory, crypto } = this.#options
    const bytes = encodeIndex(this.#entries(), crypto)
    await replaceFile(disk, `${directory}/index`, bytes, { durable: false })
  }

  *#entries(): Generator<SlotEntry> {
    for (const { key, kept } of this.#queues.entries()) {
      const slot = this.#slots.get(key)
      assert(slot !== undefined, 'A cached block has a slot')
      yield { key, kept, ...slot }
    }
  }

  /** Runs a disk operation. On failure it disables the cache and returns null. */
  async #guarded<T>(operation: () => Promise<T>): Promise<T | null> {
    try {
      return await operation()
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
      // `retry` means that the read queue is full. That is a miss, not a disk fault.
      if (error.kind !== 'retry') this.#turnOff(error)
      return null
    }
  }

  async #orWarn(operation: () => Promise<void>): Promise<void> {
    try {
      await operation()
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
      this.#options.telemetry.log('warn', 'block cache was not closed cleanly', { error })
    }
  }

  #turnOff(error: OperatingError): void {
    if (this.#state !== 'open') return
    this.#state = 'off'
    for (const key of this.#writeQueue.keys()) this.#dequeue(key)
    this.#slots.clear()
    this.#queues.clear()
    this.#options.telemetry.log('warn', 'block cache is off', { error })
  }
}
