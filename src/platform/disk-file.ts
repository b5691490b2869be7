// Implements DiskFile with node:fs on Node, Deno and Bun. Journal writes are synchronous, because a
// thread handoff costs more than the copy into the page cache. Segment reads and writes use the
// thread pool. All writes loop, because the runtimes do not report short writes as errors.
//
//   healthy ──EIO on a write, or any failed sync──▶ broken   (all later writes and syncs fail)
//
// A failed fsync is never retried. The kernel drops the dirty pages, so a second fsync would report
// success for lost data ("fsyncgate", 2018).
import * as fs from 'node:fs'
import * as fsp from 'node:fs/promises'
import { assert } from '../base/assert.ts'
import { OperatingError } from '../base/errors.ts'
import { alignDown, KiB, MiB } from '../base/units.ts'
import { DIRECT_ALIGNMENT } from '../ports/disk.ts'
import type { DiskFile } from '../ports/disk.ts'
import { fileCalls, isLent } from './descriptors/lending.ts'
import { closeDescriptor } from './descriptors/reserve.ts'
import { diskError, errnoOf } from './disk-error.ts'
import { RUNTIME } from './process/runtime.ts'

/** The maximum buffers per writev. Not every runtime respects IOV_MAX (1024 on Linux) itself. */
const WRITEV_PARTS_MAX = 1000

/** The maximum size of one read or write call. The kernel's own cap is just below 2 GiB. */
const CALL_BYTES_MAX = 512 * MiB

/** The size of the buffer that coalesces parts on runtimes without a real writev. */
const GATHER_BYTES = 256 * KiB

/** Deno's writev issues one write per buffer, 3 to 5 times slower than copying small parts. */
const lacksWritev = RUNTIME === 'deno'

/** A scratch buffer for all files. Sharing is safe because `writeNow` is synchronous. */
let gatherMemory = new Uint8Array(0)

/** Makes each write durable without syncing the rest of the file. 0 on Windows. */
export const O_DSYNC: number = (fs.constants as Partial<typeof fs.constants>).O_DSYNC ?? 0

/** An open descriptor with its relative `path`, for messages, and its `absolutePath`. */
export interface OpenFile {
  readonly path: string
  readonly absolutePath: string
  readonly fd: number
  readonly direct: boolean
  /** Whether the descriptor has O_DSYNC. */
  readonly isDsync?: boolean
  readonly onClose?: () => void
}

/** A DiskFile that takes ownership of a file descriptor. */
export class PlatformFile implements DiskFile {
  readonly path: string
  readonly direct: boolean
  readonly #absolutePath: string
  readonly #fd: number
  readonly #isDsync: boolean
  readonly #onClose: (() => void) | undefined
  /** Counts the changes that O_DSYNC does not cover. The first is all that preceded the open. */
  #changes = 1
  #syncedChanges = 0
  #closed = false
  #inFlight = 0
  #broken: OperatingError | null = null

  constructor(file: OpenFile) {
    this.path = file.path
    this.direct = file.direct
    this.#absolutePath = file.absolutePath
    this.#fd = file.fd
    this.#isDsync = file.isDsync ?? false
    this.#onClose = file.onClose
  }

  writeNow(at: number, parts: readonly Uint8Array[]): void {
    assert(!this.direct, 'writeNow is not for direct files')
    assert(Number.isSafeInteger(at) && at >= 0, 'writeNow takes a position')
    this.#checkWritable()
    try {
      const [only] = parts
      if (parts.length === 1 && only !== undefined) this.#writeOne(at, only)
      else if (lacksWritev) this.#writeGathered(at, parts)
      else this.#writeMany(at, parts)
    } catch (error) {
      throw isLent(error) ? lentError(this.path, error) : this.#translateError('write to', error)
    }
  }

  #writeOne(at: number, bytes: Uint8Array): void {
    let done = 0
    while (done < bytes.length) {
      const length = Math.min(bytes.length - done, CALL_BYTES_MAX)
      const count = fs.writeSync(this.#fd, bytes, done, length, at + done)
      if (count <= 0) throw noProgressError(this.path)
      done += count
    }
  }

  #writeMany(at: number, parts: readonly Uint8Array[]): void {
    let position = at
    let next = 0
    while (next < parts.length) {
      const group = parts.slice(next, next + WRITEV_PARTS_MAX)
      next += group.length
      let left = 0
      for (const part of group) left += part.length
      if (left === 0) continue
      let written = fs.writevSync(this.#fd, group, position)
      position += written
      left -= written
      if (left === 0) continue
      if (written <= 0) throw noProgressError(this.path)
      // After a short write, finish this group part by part.
      for (const part of group) {
        if (written >= part.length) {
          written -= part.length
          continue
        }
        this.#writeOne(position, part.subarray(written))
        position += part.length - written
        written = 0
      }
    }
  }

  #writeGathered(at: number, parts: readonly Uint8Array[]): void {
    if (gatherMemory.length === 0) gatherMemory = new Uint8Array(GATHER_BYTES)
    let position = at
    let buffered = 0
    const flush = (): void => {
      this.#writeOne(position, gatherMemory.subarray(0, buffered))
      position += buffered
      buffered = 0
    }
    for (const part of parts) {
      if (part.length > GATHER_BYTES - buffered) flush()
      if (part.length > GATHER_BYTES) {
        this.#writeOne(position, part)
        position += part.length
      } else {
        gatherMemory.set(part, buffered)
        buffered += part.length
      }
    }
    flush()
  }

  writeBehind(at: number, bytes: Uint8Array): Promise<void> {
    this.#assertAligned(at, bytes)
    return this.#run('write to', async () => {
      this.#checkWritable()
      let done = 0
      while (done < bytes.length) {
        const length = Math.min(bytes.length - done, CALL_BYTES_MAX)
        const count = await this.#write(bytes, done, length, at + done)
        if (count <= 0) throw noProgressError(this.path)
        done += count
        // A direct write must resume at an aligned position, so some bytes are written twice.
        if (this.direct && done < bytes.length) {
          const aligned = alignDown(done, DIRECT_ALIGNMENT)
          if (aligned === done - count) throw noProgressError(this.path)
          done = aligned
        }
      }
    })
  }

  /**
   * Writes through a separate O_DSYNC descriptor, because a sync would wait for all of the file's
   * dirty pages. Falls back to a write and a sync if that descriptor cannot be opened.
   */
  async writeThrough(at: number, bytes: Uint8Array): Promise<void> {
    assert(!this.direct, 'writeThrough is not for direct files')
    assert(Number.isSafeInteger(at) && at >= 0, 'A file operation takes a position')
    await this.#run('write through to', async () => {
      this.#checkWritable()
      const flags = fs.constants.O_WRONLY | O_DSYNC
      const dsyncFile =
        O_DSYNC === 0 ? null : await fsp.open(this.#absolutePath, flags).catch(() => null)
      if (dsyncFile === null) {
        await this.writeBehind(at, bytes)
        return this.sync()
      }
      try {
        for (let done = 0; done < bytes.length;) {
          const { bytesWritten } = await dsyncFile.write(
            bytes,
            done,
            bytes.length - done,
            at + done,
          )
          if (bytesWritten <= 0) throw noProgressError(this.path)
          done += bytesWritten
        }
      } catch (error) {
        // A full disk does not break the file. Unlike a repeated sync, a retry rewrites the data.
        throw NO_SPACE_CODES.has(errnoOf(error))
          ? error
          : this.#markBroken('write through to', error)
      } finally {
        await dsyncFile.close()
      }
    })
  }

  #write(bytes: Uint8Array, from: number, length: number, position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      fileCalls.write(this.#fd, bytes, from, length, position, (error, count) => {
        if (error) reject(error)
        else resolve(count)
      })
    })
  }

  async read(at: number, into: Uint8Array): Promise<number> {
    this.#assertAligned(at, into)
    let done = 0
    await this.#run('read from', async () => {
      while (done < into.length) {
        const length = Math.min(into.length - done, CALL_BYTES_MAX)
        const count = await this.#read(into, done, length, at + done)
        done += count
        // A direct read returns a partial block only at the end of the file.
        if (count === 0 || (this.direct && count % DIRECT_ALIGNMENT !== 0)) return
      }
    })
    return done
  }

  #read(into: Uint8Array, from: number, length: number, position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      fileCalls.read(this.#fd, into, from, length, position, (error, count) => {
        if (error) reject(error)
        else resolve(count)
      })
    })
  }

  sync(): Promise<void> {
    return this.#run('sync', async () => {
      this.#checkWritable()
      const changes = this.#changes
      if (this.#isDsync && changes === this.#syncedChanges) return
      await new Promise<void>((resolve, reject) => {
        fileCalls.fdatasync(this.#fd, (error) => {
          if (error) reject(this.#markBroken('sync', error))
          else if (this.#broken === null) resolve()
          else reject(this.#broken)
        })
      })
      this.#syncedChanges = changes
    })
  }

  truncate(size: number): Promise<void> {
    assert(Number.isSafeInteger(size) && size >= 0, 'truncate takes a size')
    return this.#run('truncate', () => {
      this.#checkWritable()
      return new Promise((resolve, reject) => {
        fileCalls.ftruncate(this.#fd, size, (error) => {
          this.#changes++
          if (error) reject(error)
          else resolve()
        })
      })
    })
  }

  async size(): Promise<number> {
    let size = 0
    await this.#run('measure', () => {
      return new Promise((resolve, reject) => {
        fileCalls.fstat(this.#fd, (error, stats) => {
          if (error) return reject(error)
          size = stats.size
          resolve()
        })
      })
    })
    return size
  }

  close(): Promise<void> {
    if (this.#closed) return Promise.resolve()
    assert(this.#inFlight === 0, 'A file is closed while an operation on it runs')
    this.#closed = true
    this.#onClose?.()
    return new Promise((resolve, reject) => {
      closeDescriptor(this.#fd, (error) => {
        if (error) reject(diskError(`close ${this.path}`, error))
        else resolve()
      })
    })
  }

  async #run(action: string, operation: () => Promise<void>): Promise<void> {
    assert(!this.#closed, 'A closed file is used')
    this.#inFlight++
    try {
      await operation()
    } catch (error) {
      throw this.#translateError(action, error)
    } finally {
      this.#inFlight--
    }
  }

  #checkWritable(): void {
    assert(!this.#closed, 'A closed file is used')
    if (this.#broken !== null) throw this.#broken
  }

  #assertAligned(at: number, bytes: Uint8Array): void {
    assert(Number.isSafeInteger(at) && at >= 0, 'A file operation takes a position')
    if (!this.direct) return
    assert(at % DIRECT_ALIGNMENT === 0, 'A direct operation begins at an aligned position')
    assert(bytes.length % DIRECT_ALIGNMENT === 0, 'A direct operation has an aligned length')
    assert(bytes.byteOffset % DIRECT_ALIGNMENT === 0, 'A direct operation uses aligned memory')
  }

  #translateError(action: string, error: unknown): OperatingError {
    if (errnoOf(error) !== 'EIO') return diskError(`${action} ${this.path}`, error)
    if (action !== 'read from') return this.#markBroken(action, error)
    return new OperatingError('corrupt', `Cannot ${action} ${this.path}: EIO`, error)
  }

  #markBroken(action: string, error: unknown): OperatingError {
    this.#broken ??= new OperatingError(
      'broken',
      `Cannot ${action} ${this.path}: ${errnoOf(error) || String(error)}`,
      error,
    )
    return this.#broken
  }
}

const NO_SPACE_CODES = new Set(['ENOSPC', 'EDQUOT'])

const noProgressError = (path: string): OperatingError =>
  new OperatingError('broken', `Cannot write to ${path}: the write made no progress`)

/**
 * Another thread took the last descriptor just as an operation began. The kind is `full`, because
 * the journal repeats a write after no other error.
 */
const lentError = (path: string, cause: unknown): OperatingError =>
  new OperatingError('full', `Cannot write to ${path}: no file descriptor is free`, cause)
