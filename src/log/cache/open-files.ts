// Limits the number of open segment files, so that partitions can far outnumber file descriptors.
// Each open file occupies a slot. When no slot is free, the least recently used idle file is
// closed, and it reopens on its next use. If all files are in use, the caller waits.
//
// A caller must not acquire a second slot while holding one, because that could deadlock.
import { assert } from '../../base/assert.ts'
import { Semaphore } from '../../flow/semaphore.ts'
import type { DiskFile } from '../../ports/disk.ts'

/**
 * One concurrent open is allowed per this many slots, because syncing a directory needs an extra
 * descriptor. Less concurrency would serialize the directory syncs of new partitions, which the
 * file system can otherwise batch.
 */
const SLOTS_PER_OPENING = 8
const OPENINGS_MIN = 16
const OPENINGS_MAX = 1024

/** A file whose handle may be closed while it is idle. */
export interface SuspendableFile {
  /** Closes the handle, syncing first if needed. The file reopens on use. Never throws. */
  suspend(): Promise<void>
}

/** The open segment files of one broker. */
export class OpenFiles {
  readonly #filesMax: number
  /** Open idle files, least recently used first. */
  readonly #idle = new Set<SuspendableFile>()
  readonly #openings: Semaphore
  readonly #waiting: (() => void)[] = []
  #slotsUsed = 0
  /** Number of evictions in flight. */
  #closing = 0

  constructor(filesMax: number) {
    assert(filesMax >= 1, 'The open file limit is at least 1')
    this.#filesMax = filesMax
    const wanted = Math.floor(filesMax / SLOTS_PER_OPENING)
    const unitsMax = Math.min(Math.max(wanted, OPENINGS_MIN), OPENINGS_MAX)
    this.#openings = new Semaphore({ unitsMax, waitersMax: Infinity })
  }

  /** Files that are open, or being opened. */
  get count(): number {
    return this.#slotsUsed
  }

  /** Opens a long-lived file. Its owner must call `used`, `unused` and finally `closed`. */
  async open(open: () => Promise<DiskFile>): Promise<DiskFile> {
    await this.#acquireSlot()
    try {
      return await this.#openings.with(1, open)
    } catch (error) {
      this.closed()
      throw error
    }
  }

  /** Opens a file, hands it to `use` and closes it. */
  async withFile<T>(
    open: () => Promise<DiskFile>,
    use: (file: DiskFile) => Promise<T>,
  ): Promise<T> {
    const file = await this.open(open)
    try {
      return await use(file)
    } finally {
      await file.close().finally(() => this.closed())
    }
  }

  /** Marks a file as in use, which protects it from eviction. */
  used(file: SuspendableFile): void {
    this.#idle.delete(file)
  }

  /** Marks a file as idle, which makes it evictable. */
  unused(file: SuspendableFile): void {
    this.#idle.add(file)
    if (this.#waiting.length > this.#closing) this.#closeOldest()
  }

  /** Closes half of the idle files. Call when the process runs short of file descriptors. */
  relieve(): void {
    for (let count = Math.ceil(this.#idle.size / 2); count > 0; count--) this.#closeOldest()
  }

  /** Releases the slot of a closed file. */
  closed(): void {
    assert(this.#slotsUsed > 0, 'Only a file that was open is closed')
    const next = this.#waiting.shift()
    if (next === undefined) this.#slotsUsed--
    else next()
  }

  async #acquireSlot(): Promise<void> {
    if (this.#slotsUsed < this.#filesMax) {
      this.#slotsUsed++
      return
    }
    // `closed` passes its slot directly to the first waiter.
    const slot = new Promise<void>((resolve) => this.#waiting.push(resolve))
    this.#closeOldest()
    await slot
  }

  #closeOldest(): void {
    const [oldest] = this.#idle
    if (oldest === undefined) return
    this.#idle.delete(oldest)
    this.#closing++
    void oldest.suspend().then(() => {
      this.#closing--
      this.closed()
    })
  }
}
