// The disk cache's data file, an array of 1 MiB slots with one block each. With direct I/O, blocks
// pass through a few aligned buffers, which also limits concurrent reads. The file is never synced,
// so callers must verify the bytes they read.
import { assert } from '../../base/assert.ts'
import { alignUp } from '../../base/units.ts'
import { Semaphore } from '../../flow/semaphore.ts'
import { parentDirectory } from '../../flow/whole-file.ts'
import { DIRECT_ALIGNMENT, pageAlignedMemory } from '../../ports/disk.ts'
import type { Disk, DiskFile } from '../../ports/disk.ts'
import { BLOCK_BYTES_MAX } from './block-cache.ts'

/** Limits on concurrent and queued reads with direct I/O. */
const READS_MAX = 4
const READS_WAITING_MAX = 256

/** An open file of slots. */
export class SlotFile {
  readonly #file: DiskFile
  readonly #reads = new Semaphore({ unitsMax: READS_MAX, waitersMax: READS_WAITING_MAX })
  /** Aligned read buffers, allocated lazily, at most one per concurrent read. */
  readonly #readBuffers: Uint8Array[] = []
  #writeBuffer: Uint8Array | null = null
  #running = 0
  #onIdle: (() => void) | null = null

  private constructor(file: DiskFile) {
    this.#file = file
  }

  /** Opens or creates the file, truncated to `slotsMax`. Also returns its current slot count. */
  static async open(
    disk: Disk,
    path: string,
    slotsMax: number,
  ): Promise<{ readonly file: SlotFile; readonly slots: number }> {
    const directory = parentDirectory(path)
    await disk.makeDirectory(directory)
    const exists = (await disk.list(directory)).includes(path.slice(directory.length + 1))
    const file = await disk.open(path, { mode: exists ? 'write' : 'create', direct: true })
    try {
      const size = await file.size()
      if (size > slotsMax * BLOCK_BYTES_MAX) await file.truncate(slotsMax * BLOCK_BYTES_MAX)
      // The last block may end before its slot does.
      const slots = Math.min(Math.ceil(size / BLOCK_BYTES_MAX), slotsMax)
      return { file: new SlotFile(file), slots }
    } catch (error) {
      await file.close()
      throw error
    }
  }

  /** Writes a block to a slot. One write at a time. The bytes must not change before it settles. */
  async write(slot: number, bytes: Uint8Array): Promise<void> {
    assert(bytes.length <= BLOCK_BYTES_MAX, 'A block fits into its slot')
    await this.#run(async () => {
      if (!this.#file.direct) {
        await this.#file.writeBehind(slot * BLOCK_BYTES_MAX, bytes)
        return
      }
      this.#writeBuffer ??= pageAlignedMemory(BLOCK_BYTES_MAX)
      const buffer = this.#writeBuffer
      const length = alignUp(bytes.length, DIRECT_ALIGNMENT)
      buffer.set(bytes)
      buffer.fill(0, bytes.length, length)
      await this.#file.writeBehind(slot * BLOCK_BYTES_MAX, buffer.subarray(0, length))
    })
  }

  /**
   * Reads the first `length` bytes of a slot into a new buffer, or fewer at the end of the file.
   * Throws `retry` if the read queue is full.
   */
  read(slot: number, length: number): Promise<Uint8Array> {
    return this.#run(async () => {
      const at = slot * BLOCK_BYTES_MAX
      if (!this.#file.direct) {
        const bytes = new Uint8Array(length)
        return bytes.subarray(0, await this.#file.read(at, bytes))
      }
      return this.#reads.with(1, async () => {
        const buffer = this.#readBuffers.pop() ?? pageAlignedMemory(BLOCK_BYTES_MAX)
        try {
          const into = buffer.subarray(0, alignUp(length, DIRECT_ALIGNMENT))
          const count = await this.#file.read(at, into)
          return new Uint8Array(into.subarray(0, Math.min(count, length)))
        } finally {
          this.#readBuffers.push(buffer)
        }
      })
    })
  }

  /** Waits for operations in flight and closes the file. Call it only once. */
  async close(): Promise<void> {
    assert(this.#onIdle === null, 'A slot file is closed once')
    if (this.#running > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve
      })
    }
    await this.#file.close()
  }

  async #run<T>(operation: () => Promise<T>): Promise<T> {
    this.#running++
    try {
      return await operation()
    } finally {
      this.#running--
      if (this.#running === 0) this.#onIdle?.()
    }
  }
}
