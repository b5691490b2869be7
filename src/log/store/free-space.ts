// Polls free disk space once a second. The disk counts as full below the reserve and after any
// write that ran out of space. The broker then rejects produce requests but keeps serving reads.
// Failed writes are retried automatically once space is available.
//
// Writes that hit another transient error, such as a shortage of file descriptors, are retried at
// the next poll. They do not cause requests to be rejected.
//
// A deletion must first record the new log start, and another program may have taken the last byte.
// A ballast file holds space for that write, unless the reserve is 0.
import { OperatingError } from '../../base/errors.ts'
import { AT_ONCE, Loop } from '../../flow/loop.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Disk } from '../../ports/disk.ts'

const POLL_INTERVAL_MS = 1000
/** XFS needs up to 256 KiB to create a file, and the ledger is saved too. */
export const BALLAST_BYTES: number = 2 << 20

/** The path of the ballast. */
export const BALLAST = 'log-start.space'

/** A writer whose writes failed with a transient error. */
export interface RetryableWriter {
  retryWrites(): void
}

/** Whether a write that failed with `error` can be retried without data loss. */
export const isTransient = (error: unknown): error is OperatingError =>
  error instanceof OperatingError && (error.kind === 'full' || error.kind === 'retry')

/** Rethrows `error` unless it is transient. For writes that a full disk may skip. */
export function ignoreTransient(error: unknown): void {
  if (!isTransient(error)) throw error
}

/** Bytes that do not compress. ZFS and Btrfs would keep no space for zeros. */
function noise(length: number): Uint8Array {
  const words = new Uint32Array(Math.ceil(length / 4))
  for (let i = 0; i < words.length; i++) words[i] = Math.imul(i, 0x9e3779b1)
  return new Uint8Array(words.buffer, 0, length)
}

/** Watches the free space of one disk. */
export class FreeSpace {
  readonly #disk: Disk
  readonly #reserveBytes: number
  readonly #loop: Loop
  /** Maps each waiting writer to whether its retry requires free space. */
  readonly #waiting = new Map<RetryableWriter, boolean>()
  #full = false
  #freeBytes = NaN
  readonly #deletions = new Set<() => void>()
  /** The write of the ballast, or null if that is due. */
  #ballast: Promise<void> | null = null
  #dropping: Promise<void> | null = null

  /** `onFailure` is called if a poll or the ballast's write fails permanently. */
  constructor(disk: Disk, clock: Clock, reserveBytes: number, onFailure: (error: unknown) => void) {
    this.#disk = disk
    this.#reserveBytes = reserveBytes
    const fail = (error: unknown): void => {
      if (this.#loop.isClosed || isTransient(error)) return
      this.stop()
      onFailure(error)
    }
    this.#loop = new Loop(
      { clock, background: (_, poll) => void poll.catch(fail) },
      { name: 'poll the free space', pauseMs: POLL_INTERVAL_MS, round: () => this.#poll() },
    )
  }

  /** Whether the disk is full, so that appends must be rejected. */
  get full(): boolean {
    return this.#full
  }

  /** The free space at the last poll, or NaN before the first. */
  get freeBytes(): number {
    return this.#freeBytes
  }

  /** Starts polling. */
  start(): void {
    this.#loop.start(AT_ONCE)
  }

  /** Registers `waiter` for a retry after its write failed with the transient `error`. */
  retryLater(waiter: RetryableWriter, error: OperatingError): void {
    const needsSpace = error.kind === 'full'
    if (needsSpace) this.#full = true
    this.#waiting.set(waiter, needsSpace || this.#waiting.get(waiter) === true)
  }

  /** The file needs no sync, because each run of the broker writes it anew. */
  async #writeBallast(): Promise<void> {
    await this.#disk.remove(BALLAST)
    const file = await this.#disk.open(BALLAST, { mode: 'create' })
    const bytes = noise(Math.min(BALLAST_BYTES, this.#reserveBytes))
    await file.writeBehind(0, bytes).finally(() => file.close())
  }

  /**
   * Frees the space of the ballast, for a write that lets segments be deleted. Callers share one
   * removal, because a second would end before the space is free.
   */
  dropBallast(): Promise<void> {
    return (this.#dropping ??= this.#removeBallast().finally(() => (this.#dropping = null)))
  }

  async #removeBallast(): Promise<void> {
    await this.#ballast
    await this.#disk.remove(BALLAST)
    this.#ballast = null
  }

  /** Calls `retry` once, when a deletion that found no room may succeed. */
  onRoom(retry: () => void): void {
    this.#deletions.add(retry)
  }

  /** Stops polling. */
  stop(): void {
    this.#loop.stop()
  }

  /** Waits for the write of the ballast. Never rejects. */
  async idle(): Promise<void> {
    await this.#ballast?.catch(() => undefined)
  }

  async #poll(): Promise<void> {
    const free = await this.#disk.freeBytes()
    if (this.#loop.isClosed) return
    this.#freeBytes = free
    this.#full = free < this.#reserveBytes
    const ready = [...this.#waiting].filter(([, needsSpace]) => !needsSpace || !this.#full)
    for (const [waiter] of ready) this.#waiting.delete(waiter)
    for (const [waiter] of ready) waiter.retryWrites()
    // Other writes may have taken a part of the dropped ballast.
    if (free < BALLAST_BYTES / 4) return
    const deletions = [...this.#deletions]
    this.#deletions.clear()
    for (const retry of deletions) retry()
    // A new ballast must leave room for the writes that the old one was dropped for.
    if (this.#ballast !== null || this.#reserveBytes === 0 || free < 4 * BALLAST_BYTES) return
    this.#ballast = this.#writeBallast().catch((error: unknown) => {
      ignoreTransient(error)
      this.#ballast = null
    })
    await this.#ballast
  }
}
