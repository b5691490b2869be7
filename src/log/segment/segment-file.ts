// Manages the file handle of one segment. The file is opened on first use, and created with its
// directories if needed. The handle is closed when it is idle or evicted by OpenFiles, but never
// during an operation. This layer is unaware of the file's content and of write order.
//
//   absent ──use──▶ open ◀──use/suspend──▶ suspended ──close──▶ closed
//
// Reopening never loses a write error. Direct writes report errors immediately. Buffered writes are
// synced before the handle is closed, because the OS may not report their errors to a later handle.
// If that sync fails, the host is notified at once and the next write or sync throws.
import { assert, must } from '../../base/assert.ts'
import { OperatingError, asError } from '../../base/errors.ts'
import { MiB, alignUp } from '../../base/units.ts'
import { DIRECT_ALIGNMENT, type DamageHandler, type DiskFile } from '../../ports/disk.ts'
import type { OpenFiles, SuspendableFile } from '../cache/open-files.ts'
import { openOrReplace, writeOrPad, type LostFileHost } from './lost-file.ts'
import type { SpareSegment } from '../recycling/spare-segment.ts'

/**
 * An early sync follows this many bytes of direct writes. A device stalls all writes while it
 * empties its cache, so many short syncs delay producers less than the long one of a checkpoint.
 */
const EARLY_SYNC_BYTES = 8 * MiB

/** The location of a segment file, relative to the data directory. */
export interface SegmentFileLocation {
  readonly directory: string
  readonly path: string
}

/** The services that all segment files share. */
export interface SegmentFileHost extends LostFileHost {
  readonly openFiles: OpenFiles
}

/** One segment file and its handle. */
export class SegmentFile implements SuspendableFile {
  readonly path: string
  readonly #location: SegmentFileLocation
  readonly #host: SegmentFileHost
  readonly #onFailure: (error: unknown) => void
  #file: DiskFile | null = null
  #opening: Promise<DiskFile> | null = null
  #exists: boolean
  /** Whether the directory entry is durable. If not, the next open syncs the directory. */
  #entrySynced: boolean
  /** Whether this object writes the file. Only then does it replace a missing one. */
  #isWritten = false
  #users = 0
  #recentlyUsed = false
  /** Whether the page cache may hold unsynced writes of this handle. */
  #unsynced = false
  /** The bytes of direct writes since the last sync began. */
  #cachedBytes = 0
  #runningSyncs = 0
  /** Pending during an early sync. It never rejects. */
  #earlySync: Promise<void> | null = null
  /** Pending while the handle is being closed. */
  #suspending: Promise<void> | null = null
  /** Set after a failed sync or a fatal write error. The file's content is then unknown. */
  #failure: Error | undefined
  #closed = false
  #idleWaiters: (() => void)[] = []
  /** Whether each write is synced. The handle learns of a change when it is next idle. */
  syncsEachWrite = false
  #handleSyncsEachWrite = false
  /** An old file to use instead of a new one. */
  spare: Pick<SpareSegment, 'moveTo'> | null = null
  #hasOldBytes = false
  /** Whether a successor keeps the file after `close`, and so relies on its unsynced writes. */
  isKept = false

  /** `onFailure` receives the errors of background syncs and closes. */
  constructor(
    host: SegmentFileHost,
    location: SegmentFileLocation,
    exists: boolean,
    onFailure: (error: unknown) => void,
  ) {
    this.#host = host
    this.#onFailure = onFailure
    this.#location = location
    this.path = location.path
    this.#exists = exists
    this.#entrySynced = exists
  }

  /** Continues with the file of `previous`, which is closed and may have created it. */
  takeOver(previous: SegmentFile): void {
    assert(previous.#closed, 'A file has one writer')
    this.#exists = previous.#exists
    this.#entrySynced = previous.#entrySynced
  }

  /** Whether the handle is open. If not, the next operation opens it. */
  get isOpen(): boolean {
    return this.#file !== null
  }

  /**
   * Reads into `into` from `at` and returns the byte count. Both must be aligned for direct I/O.
   * Throws `corrupt` if the file is missing.
   */
  read(at: number, into: Uint8Array, onDamage?: DamageHandler): Promise<number> {
    return this.#use((file) => file.read(at, into, onDamage))
  }

  /** Writes `bytes` at `at`. Both must be aligned, and `bytes` must not change during the write. */
  write(at: number, bytes: Uint8Array): Promise<void> {
    this.#isWritten = true
    const isOutdated = this.syncsEachWrite !== this.#handleSyncsEachWrite
    if (isOutdated && this.#users === 0 && this.#file?.direct === true) void this.#release()
    return this.#use(async (file) => {
      this.#throwIfFailed()
      try {
        await writeOrPad(this.#host, file, at, bytes)
      } catch (error) {
        // Keep the error, so that a reopened handle also rejects writes.
        if (error instanceof OperatingError && error.kind === 'broken') this.#failure ??= error
        throw error
      } finally {
        this.#unsynced ||= !file.direct
      }
      if (file.direct && !this.#handleSyncsEachWrite) this.#cachedBytes += bytes.length
      if (this.#cachedBytes >= EARLY_SYNC_BYTES) this.#syncEarly(file)
    })
  }

  /** No caller relies on this sync. It runs alone, so it cannot hide the failure of another. */
  #syncEarly(file: DiskFile): void {
    if (this.#runningSyncs > 0 || this.#earlySync !== null || this.#closed) return
    this.#earlySync = this.#use(() => this.#sync(file))
      .catch(this.#onFailure)
      .finally(() => (this.#earlySync = null))
  }

  /** Makes all completed writes durable. */
  sync(): Promise<void> {
    this.#isWritten = true
    return this.#use((file) => this.#sync(file))
  }

  /** Durably ends a recycled file with the block that holds its first `length` bytes. */
  async trim(length: number): Promise<void> {
    if (!this.#hasOldBytes) return
    await this.#use(async (file) => {
      await file.truncate(alignUp(length, DIRECT_ALIGNMENT))
      await this.#sync(file)
    })
    this.#hasOldBytes = false
  }

  async #sync(file: DiskFile): Promise<void> {
    this.#runningSyncs++
    try {
      if (this.#earlySync !== null) await this.#earlySync
      this.#throwIfFailed()
      // Clear these first, because the sync does not cover concurrent writes.
      this.#unsynced = false
      this.#cachedBytes = 0
      await file.sync()
    } catch (error) {
      this.#failure ??= asError(error)
      throw error
    } finally {
      this.#runningSyncs--
    }
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure
  }

  /**
   * Keeps the file open until the returned function is called. Use this before renaming another
   * file over it.
   */
  async hold(): Promise<() => void> {
    let release: () => void = () => undefined
    const held = new Promise<void>((resolve) => {
      release = resolve
    })
    await new Promise<void>((resolve, reject) => {
      this.#use(() => {
        resolve()
        return held
      }).catch(reject)
    })
    return release
  }

  /** Closes the handle if it was not used since the previous call. It reopens on demand. */
  async closeIdle(): Promise<void> {
    const idle = !this.#recentlyUsed && this.#users === 0
    this.#recentlyUsed = false
    if (idle && this.#file !== null) await this.#release()
  }

  async #release(): Promise<void> {
    const { openFiles } = this.#host
    openFiles.used(this)
    await this.suspend()
    openFiles.closed()
  }

  suspend(): Promise<void> {
    assert(this.#users === 0, 'Only an idle file is suspended')
    const file = must(this.#file, 'Only an open file is closed')
    this.#file = null
    this.#suspending = this.#closeHandle(file).finally(() => {
      this.#suspending = null
    })
    return this.#suspending
  }

  async #closeHandle(file: DiskFile): Promise<void> {
    try {
      if (this.#unsynced && this.#failure === undefined) await this.#sync(file)
    } catch (error) {
      this.#onFailure(error)
    }
    await file.close().catch((error: unknown) => this.#onFailure(error))
  }

  /** Waits for in-flight operations and closes the file. Later operations throw `closed`. */
  async close(): Promise<void> {
    this.#closed = true
    while (this.#users > 0) await new Promise<void>((resolve) => this.#idleWaiters.push(resolve))
    await this.#suspending
    const file = this.#file
    this.#file = null
    if (file === null) return
    this.#host.openFiles.used(this)
    try {
      await (this.isKept ? this.#closeHandle(file) : file.close())
    } finally {
      this.#host.openFiles.closed()
    }
  }

  async #use<T>(operation: (file: DiskFile) => Promise<T>): Promise<T> {
    if (this.#closed) throw new OperatingError('closed', `Cannot use ${this.path}: it is closed`)
    this.#recentlyUsed = true
    if (this.#users++ === 0 && this.#file !== null) this.#host.openFiles.used(this)
    try {
      return await operation(this.#file ?? (await this.#open()))
    } finally {
      this.#users--
      if (this.#users === 0) {
        if (this.#file !== null) this.#host.openFiles.unused(this)
        const waiting = this.#idleWaiters
        this.#idleWaiters = []
        for (const done of waiting) done()
      }
    }
  }

  #open(): Promise<DiskFile> {
    this.#opening ??= this.#acquireHandle().finally(() => {
      this.#opening = null
    })
    return this.#opening
  }

  async #acquireHandle(): Promise<DiskFile> {
    await this.#suspending
    this.#file = await this.#host.openFiles.open(() => this.#openOrCreate())
    return this.#file
  }

  async #openOrCreate(): Promise<DiskFile> {
    const { directory, path } = this.#location
    const { disk, directories } = this.#host
    const options = { direct: true, syncsEachWrite: this.syncsEachWrite }
    this.#handleSyncsEachWrite = this.syncsEachWrite
    if (this.#entrySynced && this.#isWritten)
      return openOrReplace(this.#host, this.#location, options)
    if (this.#entrySynced) {
      return disk.open(path, { mode: 'write', ...options }).catch((error: unknown) => {
        if (!(error instanceof OperatingError) || error.kind !== 'absent') throw error
        throw new OperatingError('corrupt', `Cannot read ${path}: the file is missing`, error)
      })
    }
    if (!this.#exists && (await this.spare?.moveTo(path)) === true)
      this.#exists = this.#hasOldBytes = true
    const mode = this.#exists ? 'write' : 'create'
    const file = await directories.within(directory, () => disk.open(path, { mode, ...options }))
    this.#exists = true
    try {
      await disk.syncDirectory(directory)
    } catch (error) {
      await file.close()
      throw error
    }
    this.#entrySynced = true
    return file
  }
}
