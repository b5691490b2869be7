// The file of one segment: opened when first used, made with its directories if it does not exist,
// closed when nobody has used it for a while or when another needs its place, and never closed
// while an operation on it runs. It knows positions and bytes, not what is written there or in
// which order.
//
//   absent ──use──▶ open ◀──use/rest──▶ resting ──close──▶ closed
//
// A file that is closed and opened again loses no error of a write. Direct writes tell theirs at
// once; what went through the page cache is synced before the file is closed, because the system
// may tell a later handle nothing. A failure of that sync is told by the next write or sync, and
// to the host at once.
import { assert, must } from '../../base/assert.ts'
import { OperatingError, asError } from '../../base/errors.ts'
import type { Disk, DiskFile } from '../../ports/disk.ts'
import type { OpenFiles, RestingFile } from '../cache/open-files.ts'
import type { Directories } from '../store/directories.ts'

/** Where a segment's file lies, relative to the data directory. */
export interface SegmentPlace {
  readonly directory: string
  readonly path: string
}

/** What the files of segments share. */
export interface SegmentFileHost {
  readonly disk: Disk
  readonly directories: Directories
  readonly openFiles: OpenFiles
}

/** One segment file and its handle. */
export class SegmentFile implements RestingFile {
  readonly path: string
  readonly #place: SegmentPlace
  readonly #host: SegmentFileHost
  readonly #onFailure: (error: unknown) => void
  #file: DiskFile | null = null
  #opening: Promise<DiskFile> | null = null
  #exists: boolean
  /** Whether its directory entry is durable; if it never became so, that is tried again. */
  #anchored: boolean
  #users = 0
  #usedLately = false
  /** Bytes may be in the page cache that no sync of this handle has covered. */
  #unsynced = false
  /** The handle is being closed. */
  #resting: Promise<void> | null = null
  /** A sync that nobody waited for has failed: what the file holds is not known. */
  #failure: Error | undefined
  #closed = false
  #whenIdle: (() => void)[] = []

  /** `onFailure` hears of a failed sync that nobody waits for. */
  constructor(
    host: SegmentFileHost,
    place: SegmentPlace,
    exists: boolean,
    onFailure: (error: unknown) => void,
  ) {
    this.#host = host
    this.#onFailure = onFailure
    this.#place = place
    this.path = place.path
    this.#exists = exists
    this.#anchored = exists
  }

  /** Whether there is a handle; else the next call opens one first. */
  get isOpen(): boolean {
    return this.#file !== null
  }

  /** Reads up to `into.length` bytes from `at`; returns how many. Aligned, as for a direct file. */
  read(at: number, into: Uint8Array): Promise<number> {
    return this.#use((file) => file.read(at, into))
  }

  /** Writes all of `bytes` at `at`, both aligned; they must not change until it settles. */
  write(at: number, bytes: Uint8Array): Promise<void> {
    return this.#use(async (file) => {
      this.#mustBeSound()
      try {
        await file.writeBehind(at, bytes)
      } catch (error) {
        // The handle will take no more; nor may the next one.
        if (error instanceof OperatingError && error.kind === 'broken') this.#failure ??= error
        throw error
      } finally {
        this.#unsynced ||= !file.direct
      }
    })
  }

  /** Makes what was written durable. */
  sync(): Promise<void> {
    return this.#use((file) => {
      this.#mustBeSound()
      return this.#sync(file)
    })
  }

  async #sync(file: DiskFile): Promise<void> {
    // What is written while the sync runs is not covered by it.
    this.#unsynced = false
    try {
      await file.sync()
    } catch (error) {
      this.#failure ??= asError(error)
      throw error
    }
  }

  #mustBeSound(): void {
    if (this.#failure !== undefined) throw this.#failure
  }

  /**
   * Opens the file and keeps the handle until the returned function is called: another file is
   * about to take its name.
   */
  async hold(): Promise<() => void> {
    let letGo: () => void = () => undefined
    const held = new Promise<void>((resolve) => {
      letGo = resolve
    })
    await new Promise<void>((resolve, reject) => {
      this.#use(() => {
        resolve()
        return held
      }).catch(reject)
    })
    return letGo
  }

  /** Closes the handle if nobody has used it since the last call; it opens again when used. */
  async closeIdle(): Promise<void> {
    const idle = !this.#usedLately && this.#users === 0
    this.#usedLately = false
    if (!idle || this.#file === null) return
    const { openFiles } = this.#host
    openFiles.used(this)
    await this.rest()
    openFiles.closed()
  }

  rest(): Promise<void> {
    assert(this.#users === 0, 'A file that is used does not rest')
    const file = must(this.#file, 'Only an open file is closed')
    this.#file = null
    this.#resting = this.#closeHandle(file).finally(() => {
      this.#resting = null
    })
    return this.#resting
  }

  async #closeHandle(file: DiskFile): Promise<void> {
    try {
      if (this.#unsynced && this.#failure === undefined) await this.#sync(file)
    } catch (error) {
      this.#onFailure(error)
    }
    await file.close().catch((error: unknown) => this.#onFailure(error))
  }

  /** Waits for what runs and closes; whatever comes later fails with `closed`. */
  async close(): Promise<void> {
    this.#closed = true
    while (this.#users > 0) await new Promise<void>((resolve) => this.#whenIdle.push(resolve))
    await this.#resting
    const file = this.#file
    this.#file = null
    if (file === null) return
    this.#host.openFiles.used(this)
    try {
      await file.close()
    } finally {
      this.#host.openFiles.closed()
    }
  }

  async #use<T>(act: (file: DiskFile) => Promise<T>): Promise<T> {
    if (this.#closed) throw new OperatingError('closed', `Cannot use ${this.path}: it is closed`)
    this.#usedLately = true
    if (this.#users++ === 0 && this.#file !== null) this.#host.openFiles.used(this)
    try {
      return await act(this.#file ?? (await this.#open()))
    } finally {
      this.#users--
      if (this.#users === 0) {
        if (this.#file !== null) this.#host.openFiles.unused(this)
        const waiting = this.#whenIdle
        this.#whenIdle = []
        for (const done of waiting) done()
      }
    }
  }

  #open(): Promise<DiskFile> {
    this.#opening ??= this.#openAgain().finally(() => {
      this.#opening = null
    })
    return this.#opening
  }

  async #openAgain(): Promise<DiskFile> {
    await this.#resting
    this.#file = await this.#host.openFiles.open(() => this.#openOnce())
    return this.#file
  }

  async #openOnce(): Promise<DiskFile> {
    const { directory, path } = this.#place
    const { disk, directories } = this.#host
    if (this.#anchored) return disk.open(path, { mode: 'write', direct: true })
    await directories.make(directory)
    const mode = this.#exists ? 'write' : 'create'
    const file = await disk.open(path, { mode, direct: true })
    this.#exists = true
    try {
      await disk.syncDirectory(directory)
    } catch (error) {
      await file.close()
      throw error
    }
    this.#anchored = true
    return file
  }
}
