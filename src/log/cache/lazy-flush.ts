// Schedules segment writes for `memory` topics, which bypass the journal. A log is flushed
// `flush.ms` after its first unflushed append or at `flush.bytes` of unflushed data, whichever
// comes first.
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { DirtyLog } from '../store/log-host.ts'

/** Keeps one flush timer per log. */
export class LazyFlush {
  readonly #clock: Clock
  readonly #background: (name: string, work: Promise<void>) => void
  readonly #timers = new Map<DirtyLog, Cancel>()

  /** `background` supervises each flush. */
  constructor(clock: Clock, background: (name: string, work: Promise<void>) => void) {
    this.#clock = clock
    this.#background = background
  }

  /** Flushes `log` or starts its timer. Call after an append. */
  appended(log: DirtyLog): void {
    if (log.unflushedBytes >= log.settings.flushBytes) {
      this.forget(log)
      this.#background('flush', log.flush())
      return
    }
    if (this.#timers.has(log)) return
    const cancel = this.#clock.after(log.settings.flushMs, () => {
      this.#timers.delete(log)
      this.#background('flush', log.flush())
    })
    this.#timers.set(log, cancel)
  }

  /** Cancels the timer of a log that is being flushed or removed. */
  forget(log: DirtyLog): void {
    this.#timers.get(log)?.()
    this.#timers.delete(log)
  }

  /** Cancels all timers. */
  stop(): void {
    for (const cancel of this.#timers.values()) cancel()
    this.#timers.clear()
  }
}
