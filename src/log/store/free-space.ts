// Whether the disk has room: below a reserve, and after any write that failed for want of room, the
// broker refuses produce and goes on serving reads. It looks again every second, and lets the
// writes that failed be tried again once there is room, so that it recovers by itself. Writes that
// failed for want of something else that comes back, such as file descriptors, are tried again at
// the next look as well; nobody is refused for them.
import { OperatingError } from '../../base/errors.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Disk } from '../../ports/disk.ts'

const LOOK_EVERY_MS = 1000

/** Something whose writes failed for want of room. */
export interface RoomWaiter {
  retryWrites(): void
}

/** Whether a write that failed like this may succeed later, with nothing lost until then. */
export const isPassing = (error: unknown): error is OperatingError =>
  error instanceof OperatingError && (error.kind === 'full' || error.kind === 'retry')

/** Watches the free space of one disk. */
export class FreeSpace {
  readonly #disk: Disk
  readonly #clock: Clock
  readonly #reserveBytes: number
  readonly #onFailure: (error: unknown) => void
  /** Whose writes are to be tried again, and whether only once there is room. */
  readonly #waiting = new Map<RoomWaiter, boolean>()
  #full = false
  #stopped = false
  #cancel: Cancel = () => undefined

  /** `onFailure` is called when the disk cannot tell how much is free. */
  constructor(disk: Disk, clock: Clock, reserveBytes: number, onFailure: (error: unknown) => void) {
    this.#disk = disk
    this.#clock = clock
    this.#reserveBytes = reserveBytes
    this.#onFailure = onFailure
  }

  /** There is no room: refuse what would take more. */
  get full(): boolean {
    return this.#full
  }

  /** Begins to look. */
  start(): void {
    this.#disk.freeBytes().then(
      (free) => {
        if (this.#stopped) return
        this.#full = free < this.#reserveBytes
        this.#retry()
        this.#cancel = this.#clock.after(LOOK_EVERY_MS, () => this.start())
      },
      (error: unknown) => {
        if (this.#stopped) return
        if (isPassing(error)) this.#cancel = this.#clock.after(LOOK_EVERY_MS, () => this.start())
        else this.#onFailure(error)
      },
    )
  }

  /** A write failed with a passing `error`; `waiter` is told when it may be tried again. */
  ranOut(waiter: RoomWaiter, error: OperatingError): void {
    const needsRoom = error.kind === 'full'
    if (needsRoom) this.#full = true
    this.#waiting.set(waiter, needsRoom || this.#waiting.get(waiter) === true)
  }

  /** Looks no more. */
  stop(): void {
    this.#stopped = true
    this.#cancel()
  }

  #retry(): void {
    const ready = [...this.#waiting].filter(([, needsRoom]) => !needsRoom || !this.#full)
    for (const [waiter] of ready) this.#waiting.delete(waiter)
    for (const [waiter] of ready) waiter.retryWrites()
  }
}
