// The content of one encrypted, append-only file. Each write appends new extents, and no stored
// byte ever changes. A torn write therefore cannot damage data that was synced before it.
//
// A truncation inside an extent keeps that extent and appends an empty one at the new size. Stored
// bytes after the last authentic extent count towards the size and read as damage, so that recovery
// sees a torn or corrupt tail instead of a shorter file.
//
// All handles of a file share one ExtentLog, which runs their operations one at a time. The callers
// bound that queue: a file has one writer, and each read already holds its buffer.
import { assert } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import type { DamageHandler, DiskFile } from '../../ports/disk.ts'
import type { Buffers } from './buffers.ts'
import {
  EXTENT_OVERHEAD_BYTES,
  encodeExtents,
  endOf,
  lengthOf,
  storedBytesMax,
  type Place,
} from './extent-format.ts'
import {
  findEnd,
  isAuthentic,
  readPlaintext,
  visitExtents,
  type ExtentSource,
} from './extent-reader.ts'
import { KEY_HEADER_BYTES, type FileKey } from './file-keys.ts'

const START: Place = { position: 0, address: KEY_HEADER_BYTES }

/** The plaintext of a file. Each method takes the stored file's handle to work through. */
export class ExtentLog {
  readonly #key: FileKey
  readonly #buffers: Buffers
  /** The place after the last authentic extent. */
  #end = START
  /** The estimated plaintext size of the unreadable bytes after `#end`. */
  #damagedBytes = 0
  /** False at first and after a failure. The next operation then finds the end in the file. */
  #isLoaded = false
  #queue: Promise<unknown> = Promise.resolve()

  constructor(key: FileKey, buffers: Buffers) {
    this.#key = key
    this.#buffers = buffers
  }

  get #size(): number {
    return this.#end.position + this.#damagedBytes
  }

  /** Returns the size of the plaintext. */
  size(file: DiskFile): Promise<number> {
    return this.#enqueue(file, () => Promise.resolve(this.#size))
  }

  /** Implements `DiskFile.read`. */
  read(file: DiskFile, at: number, into: Uint8Array, onDamage?: DamageHandler): Promise<number> {
    const reject: DamageHandler = ({ from, to }) => {
      const reason = `bytes ${from} to ${to} are damaged and fail authentication`
      throw new OperatingError('corrupt', `Cannot read from ${file.path}: ${reason}`)
    }
    return this.#enqueue(file, async () => {
      const plain = into.subarray(0, Math.max(0, this.#size - at))
      if (plain.length > 0) await readPlaintext(this.#source(file), at, plain, onDamage ?? reject)
      return plain.length
    })
  }

  /** Appends synchronously while no other operation runs. After a failure, repeat the same call. */
  appendNow(file: DiskFile, at: number, parts: readonly Uint8Array[]): void {
    if (!this.#isLoaded || at !== this.#end.position || this.#damagedBytes > 0) {
      throw this.#misplacedError(file, at)
    }
    const length = lengthOf(parts)
    const { address } = this.#end
    const buffer = this.#buffers.scratch(storedBytesMax(length))
    const stored = encodeExtents(this.#key, this.#end, parts, buffer)
    file.writeNow(address, [stored])
    this.#end = { position: at + length, address: address + stored.length }
  }

  /** Writes at or before the end. The first byte that changes truncates the file there. */
  write(file: DiskFile, at: number, bytes: Uint8Array): Promise<void> {
    return this.#enqueue(file, async () => {
      if (at > this.#size) throw this.#misplacedError(file, at)
      const kept = at < this.#end.position ? await this.#rewriteEqual(file, at, bytes) : 0
      if (kept === bytes.length) return
      await this.#shrink(file, at + kept)
      await this.#append(file, bytes.subarray(kept))
    })
  }

  /** Implements `DiskFile.truncate`. */
  truncate(file: DiskFile, size: number): Promise<void> {
    return this.#enqueue(file, async () => {
      await this.#shrink(file, Math.min(size, this.#size))
      if (size > this.#size) await this.#append(file, new Uint8Array(size - this.#size))
    })
  }

  #append(file: DiskFile, bytes: Uint8Array): Promise<void> {
    return this.#buffers.with(storedBytesMax(bytes.length), async (buffer) => {
      const { position, address } = this.#end
      const stored = encodeExtents(this.#key, this.#end, [bytes], buffer)
      await file.writeBehind(address, stored)
      this.#end = { position: position + bytes.length, address: address + stored.length }
    })
  }

  /**
   * Returns the length of the prefix of `bytes` that the file already holds. Writes its ciphertext
   * again, because after a failed sync it may exist only in pages that no later sync would write.
   */
  async #rewriteEqual(file: DiskFile, at: number, bytes: Uint8Array): Promise<number> {
    const source = this.#source(file)
    const old = new Uint8Array(Math.min(bytes.length, this.#end.position - at))
    let readable = old.length
    await readPlaintext(source, at, old, ({ from }) => {
      readable = Math.min(readable, from - at)
    })
    let equal = 0
    while (equal < readable && old[equal] === bytes[equal]) equal++
    if (equal === 0) return 0
    let from = START.address
    let to = from
    await visitExtents(source, { from: at, to: at + equal }, (extent) => {
      if (extent.position <= at) from = extent.address
      to = endOf(extent).address
    })
    await this.#buffers.with(to - from, async (stored) => {
      await file.writeBehind(from, stored.subarray(0, await file.read(from, stored)))
    })
    return equal
  }

  /** Makes `size` the end of the last authentic extent and of the file. */
  async #shrink(file: DiskFile, size: number): Promise<void> {
    assert(size <= this.#size, 'A file shrinks to at most its size')
    if (size === this.#end.position && this.#damagedBytes === 0) return
    const source = this.#source(file)
    const kept = { address: START.address, endsAtSize: size === 0 }
    await visitExtents(source, { from: size - 1, to: size + 1 }, (extent) => {
      // An empty extent at `size` stays. Without it, a crash could undo an earlier truncation.
      if (extent.position === size && extent.length > 0) return
      const end = endOf(extent)
      kept.address = end.address
      kept.endsAtSize = end.position === size && isAuthentic(source, extent)
    })
    await file.truncate(kept.address)
    // The removed extents are authentic, so they must not reappear among newer ones after a crash.
    await file.sync()
    this.#end = { position: size, address: kept.address }
    this.#damagedBytes = 0
    if (kept.endsAtSize) return
    await this.#append(file, new Uint8Array(0))
    await file.sync()
  }

  #enqueue<T>(file: DiskFile, operation: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(async () => {
      if (!this.#isLoaded) await this.#load(file)
      return operation()
    })
    this.#queue = result.catch(() => {
      this.#isLoaded = false
    })
    return result
  }

  async #load(file: DiskFile): Promise<void> {
    const storedBytes = await file.size()
    this.#end = await findEnd(this.#source(file), storedBytes)
    const excess = storedBytes - this.#end.address
    this.#damagedBytes = excess > 0 ? Math.max(1, excess - EXTENT_OVERHEAD_BYTES) : 0
    this.#isLoaded = true
  }

  #source(file: DiskFile): ExtentSource {
    return { file, key: this.#key, buffers: this.#buffers, start: START, end: this.#end }
  }

  #misplacedError(file: DiskFile, at: number): OperatingError {
    const reason = `its intact content ends at byte ${this.#end.position}`
    return new OperatingError('broken', `Cannot write to ${file.path} at byte ${at}: ${reason}`)
  }
}
