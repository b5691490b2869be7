// The write-ahead log shared by all partitions of a broker. One sync makes the appends of thousands
// of partitions durable. Frames are staged during a turn and written in one call at its end. A sync
// runs concurrently with later turns and covers all data written before it started.
//
// Files have a fixed size and are preallocated with zeros. A file is recycled once all its appends
// are durable in their segments, because overwriting allocated pages is several times faster than
// extending a file. If no spare file is ready, the current file grows, which is slower but safe.
//
// A file is durably marked free before reuse, because new frames under an old header would look
// like corruption. Headers are synced separately from frames. Frames of topics that do not require
// a sync may never reach the device, since their segments do. Syncing the whole file for a header
// would double the device writes of those topics.
//
// A failed write or sync leaves the state of the device unknown. The journal then fails
// permanently, acknowledges nothing more and never retries the sync. A full disk only stalls the
// journal: staged frames wait unacknowledged for space. See journal-recovery.ts for replay.
//
//   running ◀──unstall── stalled ◀──disk full── running ──I/O error──▶ failed
import { assert, must } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import { KiB, MiB, alignUp } from '../../base/units.ts'
import type { Disk, DiskFile } from '../../ports/disk.ts'
import { inRestoredDirectory } from '../store/directories.ts'
import { isTransient } from '../store/free-space.ts'
import type { Frame } from './journal-format.ts'
import { FILE_HEADER_BYTES, FRAME_HEADER_BYTES, encodeFileHeader } from './journal-format.ts'
import type { JournalTip } from './journal-tip.ts'
import { StagedFrames } from './staged-frames.ts'

/** Directory of the journal files, relative to the data directory. */
export const JOURNAL_DIRECTORY = 'journal'
/** One block of the file system. */
const ZERO_BLOCK = new Uint8Array(4 * KiB)
/** A new file is synced in steps, because one sync of all of it would stall other writes. */
const FILL_SYNC_BYTES = 4 * MiB

/** Path of a journal file by its slot number. */
export const journalPath = (slot: number): string =>
  `${JOURNAL_DIRECTORY}/${String(slot).padStart(8, '0')}.wal`

/** A log with appends in a journal file. It must persist them before the file is recycled. */
export interface JournalOwner {
  /** Every append that ends at or below this offset is durable outside the journal. */
  readonly persistedEnd: number
  /** Makes everything appended so far durable outside the journal. */
  persist(): Promise<void>
}

/** One journal file. */
export class JournalFile {
  readonly slot: number
  readonly file: DiskFile
  /** Whether the file is preallocated, so that writes do not extend it. */
  preallocated: boolean
  sequence = 0
  /** Checksum salt of the broker run that activated the file. */
  salt = 0
  /** Whether the header marks the file as needed for recovery. */
  live = false
  /** Whether the header is durable. The journal must not rotate to the next file before that. */
  headerSynced = false
  /** Journal position of the file's byte 0. */
  basePosition = 0
  /** Whether a checkpoint has begun to free the file. */
  isReleasing = false
  /** A damaged file is checkpointed at once, and then deleted. */
  isDamaged = false
  /** File position of the next frame. */
  at = FILE_HEADER_BYTES
  /** Maps each log with appends in the file to the offset up to which it must persist. */
  readonly owners = new Map<JournalOwner, number>()

  constructor(slot: number, file: DiskFile, filled: boolean) {
    this.slot = slot
    this.file = file
    this.preallocated = filled
  }
}

/** Sizes of the journal, in bytes and files. */
export interface JournalOptions {
  /** Size of one file. */
  readonly fileBytes: number
  /** Files kept ready or in use while checkpoints keep up. */
  readonly filesTarget: number
  /** Backpressure starts when this many files wait for a checkpoint. */
  readonly filesMax: number
  /** Disk space that preallocation must leave free. The default is 0. */
  readonly reserveBytes?: number
}

/** The files that the journal writes to. It closes the tip. */
export interface JournalDeps {
  readonly disk: Disk
  readonly tip: JournalTip
}

/** Callbacks from the journal to the log store. */
export interface JournalEvents {
  /** Everything below journal position `position` is durable. */
  onDurable(position: number): void
  /** The journal has failed permanently. */
  onFailure(error: unknown): void
  /** Preallocation failed or the disk is full. Call `unstall` when space may be available. */
  onWriteError(error: unknown): void
  /** The current file was completed, or a file became free. */
  onRotate(): void
}

/** The initial state of the journal, as determined by recovery. */
export interface JournalStart {
  /** Files whose appends are not all durable elsewhere, oldest first. */
  readonly inUse: readonly JournalFile[]
  /**
   * Files to reuse, oldest first. Live files are freed in this order. Otherwise a power failure
   * could leave a gap between two live files.
   */
  readonly spare: readonly JournalFile[]
  readonly nextSlot: number
  readonly nextSequence: number
  readonly nextPosition: number
  /** A random uint32 that distinguishes this run's frames from those of earlier runs. */
  readonly salt: number
}

type FrameFields = Omit<Frame, 'topicId' | 'length' | 'durable'> & {
  readonly topicIdBytes: Uint8Array
}

/** The shared write-ahead log. */
export class Journal {
  readonly #disk: Disk
  readonly #tip: JournalTip
  readonly #options: JournalOptions
  readonly #events: JournalEvents
  #current: JournalFile
  readonly #full: JournalFile[] = []
  readonly #spare: JournalFile[] = []
  #nextSlot: number
  #nextSequence: number
  readonly #salt: number
  #preparing: Promise<void> | null = null
  #closed = false
  #preallocationFailed = false
  #failure: unknown = undefined

  readonly #staged = new StagedFrames()
  #stalled = false
  #needsHeader = true
  /** The current file's header. */
  #header: Uint8Array = new Uint8Array(0)

  /** The position after the last frame. Unlike `position`, it excludes an unwritten header. */
  #framesEnd = 0
  #durable: number
  #syncWanted = false
  #syncing: Promise<void> | null = null
  #headerSync: Promise<void> | null = null
  #unsynced = new Set<JournalFile>()
  /** Total bytes written to journal files, for metrics. */
  bytesWritten = 0
  /** Total completed syncs, for metrics. */
  syncs = 0

  private constructor(
    { disk, tip }: JournalDeps,
    options: JournalOptions,
    events: JournalEvents,
    start: JournalStart,
    current: JournalFile,
  ) {
    this.#disk = disk
    this.#tip = tip
    this.#options = options
    this.#events = events
    this.#current = current
    this.#full.push(...start.inUse)
    this.#spare.push(...start.spare.filter((file) => file !== current))
    this.#nextSlot = start.nextSlot
    this.#nextSequence = start.nextSequence
    this.#salt = start.salt
    this.#durable = start.nextPosition
  }

  /** Opens the journal for writing after recovery. */
  static async open(
    deps: JournalDeps,
    options: JournalOptions,
    events: JournalEvents,
    start: JournalStart,
  ): Promise<Journal> {
    const { disk, tip } = deps
    await disk.makeDirectory(JOURNAL_DIRECTORY)
    await tip.open({ sequence: start.nextSequence, basePosition: start.nextPosition })
    await disk.syncDirectory('.')
    for (const file of start.spare) if (file.live) await markFree(file)
    let current = start.spare[0]
    let nextSlot = start.nextSlot
    if (current === undefined) {
      const file = await disk.open(journalPath(nextSlot), { mode: 'create' })
      current = new JournalFile(nextSlot, file, false)
      nextSlot++
    }
    // Sync for existing files too: the process that created them may have died before syncing.
    await disk.syncDirectory(JOURNAL_DIRECTORY)
    const journal = new Journal(deps, options, events, { ...start, nextSlot }, current)
    journal.#activate(current, start.nextPosition)
    journal.#prepareSpare()
    return journal
  }

  /** The journal position after the last written frame. */
  get position(): number {
    return this.#current.basePosition + this.#current.at
  }

  /** Completed files that still wait for a checkpoint, oldest first. */
  get full(): readonly JournalFile[] {
    return this.#full
  }

  /** Whether so many files wait for a checkpoint that producers must pause. */
  get backlogged(): boolean {
    return this.#full.length >= this.#options.filesMax
  }

  /** Whether there is no spare file and preallocation failed. A checkpoint should free one. */
  get needsFreeFile(): boolean {
    return this.#preallocationFailed && this.#spare.length === 0
  }

  /** The error that failed the journal, or undefined. */
  get failure(): unknown {
    return this.#failure
  }

  /**
   * Stages a frame for the next `commit`. `parts` must not change until then. `owner` must persist
   * up to offset `ownerEnd` before the current file is recycled. Frames without batches have none.
   */
  stage(
    frame: FrameFields,
    parts: readonly Uint8Array[],
    owner: JournalOwner | null,
    ownerEnd: number,
  ): void {
    let length = 0
    for (const part of parts) length += part.length
    const size = FRAME_HEADER_BYTES + length
    if (this.#current.at + this.#staged.bytes + size > this.#options.fileBytes) {
      this.#rotateIfPossible()
    }
    if (this.#staged.isFull) this.commit()
    const { salt, sequence: fileSequence, at, owners } = this.#current
    const location = { salt, fileSequence, filePosition: at + this.#staged.bytes }
    this.#staged.add({ ...frame, length, durable: this.#durable }, location, parts)
    if (this.#stalled) this.#staged.detach()
    if (owner !== null) owners.set(owner, ownerEnd)
  }

  /** Records that the appends of `owner` from offset `end` on no longer need to be persisted. */
  truncated(owner: JournalOwner, end: number): void {
    for (const { owners } of [...this.#full, this.#current]) {
      if ((owners.get(owner) ?? 0) > end) owners.set(owner, end)
    }
  }

  /**
   * Writes the staged frames to the OS and returns the new journal position. Throws if the journal
   * has failed. A full disk stalls the journal instead, so check `stalled` before acknowledging.
   */
  commit(): number {
    if (this.#failure !== undefined) {
      throw new OperatingError('broken', 'Cannot commit: the journal has failed', this.#failure)
    }
    const staged = this.#staged
    if (staged.bytes === 0 || this.#stalled) return this.position
    const current = this.#current
    let at = current.at
    let parts = staged.parts()
    if (this.#needsHeader) {
      this.#header = encodeFileHeader({
        salt: current.salt,
        fileSequence: current.sequence,
        basePosition: current.basePosition,
        oldestLive: this.#full[0]?.sequence ?? current.sequence,
        free: false,
      })
      current.live = true
      parts = [this.#header, ...parts]
      at = 0
    }
    try {
      current.file.writeNow(at, this.#padded(parts))
    } catch (error) {
      if (isFull(error)) {
        this.#stall(error)
        return this.position
      }
      this.#fail(error)
      throw error
    }
    this.#needsHeader = false
    current.at += staged.bytes
    this.#framesEnd = this.position
    this.bytesWritten += staged.bytes
    this.#unsynced.add(current)
    staged.clear()
    if (!current.preallocated) this.#rotateIfReady()
    if (!current.headerSynced) this.#syncHeader(current)
    return this.position
  }

  /**
   * Fills the last block with zeros if the staged frames begin it. Otherwise the kernel would first
   * read a block that has left the page cache, and the event loop would wait for the device.
   */
  #padded(parts: readonly Uint8Array[]): readonly Uint8Array[] {
    const { at, preallocated } = this.#current
    const end = at + this.#staged.bytes
    const blockEnd = alignUp(end, ZERO_BLOCK.length)
    const isNew = end < blockEnd && blockEnd - ZERO_BLOCK.length >= at
    const isAllocated = preallocated && blockEnd <= this.#options.fileBytes
    if (!isNew || !isAllocated || this.#disk.appendOnly === true) return parts
    return [...parts, ZERO_BLOCK.subarray(0, blockEnd - end)]
  }

  /** Records that the committed frames are about to be acknowledged without a sync. */
  acknowledgeWritten({ isShared }: { readonly isShared: boolean }): void {
    if (isShared) this.#tip.advance('written', this.#framesEnd)
    else this.#tip.advanceSoon(this.#framesEnd)
  }

  /**
   * Stalls after a write hit a full disk. This is not fatal because the file's state is known: its
   * old content plus part of the staged frames. None of those frames is acknowledged. Recovery
   * would drop a torn frame, and the retry writes the same bytes at the same position.
   */
  #stall(error: unknown): void {
    this.#stalled = true
    this.#staged.detach()
    this.#events.onWriteError(error)
  }

  /** Whether staged frames are waiting for disk space. `unstall` and `commit` retry them. */
  get stalled(): boolean {
    return this.#stalled
  }

  /** Allows writes and preallocation again, because disk space may be available. */
  unstall(): void {
    this.#stalled = false
    this.#preallocationFailed = false
  }

  /** Schedules a sync of all committed frames without blocking. `onDurable` reports completion. */
  requestSync(): void {
    if (this.#syncing !== null) {
      this.#syncWanted = true
      return
    }
    this.#syncing = this.#sync().then(() => {
      this.#syncing = null
      if (this.#syncWanted && this.#failure === undefined) {
        this.#syncWanted = false
        this.requestSync()
      }
    })
  }

  /** Frees a completed file, once all its owners have persisted. */
  async release(file: JournalFile): Promise<void> {
    assert(this.#full[0] === file, 'Journal files are released oldest first')
    for (const [owner, end] of file.owners) assert(owner.persistedEnd >= end, 'Released too early')
    file.isReleasing = true
    // An in-flight write of the live header must not overwrite the free header.
    await this.#headerSync
    try {
      await this.#tip.startAt(this.#full[1] ?? this.#current)
      await markFree(file)
    } catch (error) {
      // Copy-on-write file systems need space even to overwrite. The checkpointer retries.
      if (!isTransient(error)) this.#fail(error)
      throw error
    }
    this.#unsynced.delete(file)
    await this.#syncing
    this.#full.shift()
    file.owners.clear()
    this.#preallocationFailed = false
    const surplus =
      file.isDamaged || !file.preallocated || this.#spare.length >= this.#options.filesTarget
    if (surplus) {
      await file.file.close()
      await this.#disk.remove(journalPath(file.slot))
    } else {
      // Truncate a file that grew past the configured size.
      if (file.at > this.#options.fileBytes) await file.file.truncate(this.#options.fileBytes)
      this.#spare.push(file)
    }
    this.#events.onRotate()
  }

  /** Commits, then rotates if a spare file is ready, so that the file can be checkpointed. */
  seal(): void {
    this.commit()
    if (this.#current.at > FILE_HEADER_BYTES) this.#rotateIfReady()
  }

  /** The file being written. */
  get current(): JournalFile {
    return this.#current
  }

  /** The files that wait for reuse. */
  get spare(): readonly JournalFile[] {
    return this.#spare
  }

  /** Deletes a damaged spare file. Returns false if the file is no longer a spare. */
  async discardSpare(file: JournalFile): Promise<boolean> {
    if (!this.#spare.includes(file)) return false
    this.#spare.splice(this.#spare.indexOf(file), 1)
    this.#prepareSpare()
    await file.file.close()
    await this.#disk.remove(journalPath(file.slot))
    return true
  }

  /** Marks a file in use as damaged. The current file is replaced once a spare is ready. */
  async retire(file: JournalFile): Promise<void> {
    file.isDamaged = true
    if (file !== this.#current) return
    this.#prepareSpare()
    this.seal()
    const [next] = this.#spare
    if (file !== this.#current || file.at > FILE_HEADER_BYTES) return
    if (next === undefined || this.#staged.bytes > 0) return
    // Recovery has never seen the empty file's header, so the spare takes its sequence number.
    this.#spare[0] = file
    this.#current = next
    this.#nextSequence--
    this.#activate(next, file.basePosition)
    await this.discardSpare(file)
  }

  /** Waits for in-flight I/O and closes the files. Do not stage frames afterwards. */
  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    await this.#preparing
    while (this.#syncing !== null) await this.#syncing
    await this.#headerSync
    for (const file of [this.#current, ...this.#full, ...this.#spare]) await file.file.close()
    await this.#tip.close()
  }

  #activate(file: JournalFile, position: number): void {
    file.sequence = this.#nextSequence++
    file.salt = this.#salt
    file.basePosition = position
    file.at = FILE_HEADER_BYTES
    file.owners.clear()
    file.headerSynced = false
    file.isReleasing = false
    this.#needsHeader = true
  }

  /**
   * Makes a file's header durable. Without the header, recovery ignores the file's frames and sees
   * a gap before the next file. If the disk is full, the next commit retries.
   */
  #syncHeader(file: JournalFile): void {
    this.#headerSync ??= file.file.writeThrough(0, this.#header).then(
      () => {
        file.headerSynced = true
        this.#headerSync = null
      },
      (error: unknown) => {
        this.#headerSync = null
        if (isFull(error)) this.#events.onWriteError(error)
        else this.#fail(error)
      },
    )
  }

  #rotate(): void {
    assert(this.#staged.bytes === 0, 'Staged frames are written before rotation')
    const completed = this.#current
    const next = must(this.#spare.shift(), 'A spare journal file')
    const position = this.position
    this.#full.push(completed)
    this.#current = next
    this.#activate(next, position)
    this.#prepareSpare()
    this.#events.onRotate()
  }

  /** Rotates if a spare file is ready. Otherwise the current file grows while one is prepared. */
  #rotateIfPossible(): void {
    this.commit()
    if (this.#current.at === FILE_HEADER_BYTES) return
    if (this.#spare.length === 0) this.#prepareSpare()
    this.#rotateIfReady()
  }

  #rotateIfReady(): void {
    if (this.#stalled) return
    if (this.#spare.length > 0 && this.#current.headerSynced) this.#rotate()
  }

  #prepareSpare(): void {
    if (this.#preparing !== null || this.#closed || this.#preallocationFailed) return
    if (this.#spare.length > 0 || this.#full.length + 1 >= this.#options.filesMax) return
    this.#preparing = this.#preallocate().then(
      () => {
        this.#preparing = null
        this.#events.onRotate()
      },
      (error: unknown) => {
        // The current file keeps growing, and the store's disk-full handling takes over.
        this.#preparing = null
        this.#preallocationFailed = true
        this.#events.onWriteError(error)
        this.#events.onRotate()
      },
    )
  }

  async #preallocate(): Promise<void> {
    const { reserveBytes = 0, fileBytes } = this.#options
    if (reserveBytes > 0 && (await this.#disk.freeBytes()) < reserveBytes + fileBytes) {
      // Leave the space for metadata. The current file grows only by the appended bytes.
      throw new OperatingError('retry', 'Cannot allocate a journal file: the disk is nearly full')
    }
    const slot = this.#nextSlot++
    await inRestoredDirectory(this.#disk, JOURNAL_DIRECTORY, () => this.#createSpare(slot))
  }

  async #createSpare(slot: number): Promise<void> {
    const file = await this.#disk.open(journalPath(slot), { mode: 'create' })
    try {
      const zeros = new Uint8Array(Math.min(MiB, this.#options.fileBytes))
      for (let at = 0; at < this.#options.fileBytes; at += MiB) {
        await file.writeBehind(at, zeros.subarray(0, Math.min(MiB, this.#options.fileBytes - at)))
        if (this.#closed) break
        if ((at + MiB) % FILL_SYNC_BYTES === 0) await file.sync()
      }
      await file.sync()
      await this.#disk.syncDirectory(JOURNAL_DIRECTORY)
    } catch (error) {
      await file.close()
      await this.#disk.remove(journalPath(slot))
      throw error
    }
    this.#spare.push(new JournalFile(slot, file, !this.#closed))
  }

  async #sync(): Promise<void> {
    const upTo = this.position
    const framesEnd = this.#framesEnd
    const files = [...this.#unsynced]
    this.#unsynced.clear()
    try {
      for (const file of files) {
        await file.file.sync()
        file.headerSynced = true
      }
      this.#tip.advance('synced', framesEnd)
    } catch (error) {
      this.#fail(error)
      return
    }
    this.syncs++
    this.#durable = upTo
    this.#events.onDurable(upTo)
  }

  #fail(error: unknown): void {
    if (this.#failure !== undefined) return
    this.#failure = error
    this.#events.onFailure(error)
  }
}

/**
 * Durably marks the file as not needed for recovery. On a full disk this may leave a torn header,
 * which recovery also treats as free. The call can be retried.
 */
async function markFree(file: JournalFile): Promise<void> {
  const { salt, sequence: fileSequence, basePosition } = file
  const header = { salt, fileSequence, basePosition, oldestLive: fileSequence, free: true }
  await file.file.writeThrough(0, encodeFileHeader(header))
  file.live = false
}

const isFull = (error: unknown): boolean => error instanceof OperatingError && error.kind === 'full'
