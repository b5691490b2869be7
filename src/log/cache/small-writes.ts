// Limits the concurrency of small segment writes. Evenly loaded partitions fill their chunks at the
// same moment. Ten thousand writes issued at once would delay the journal's sync, and with it every
// producer.

/**
 * The journal's sync queues behind at most this many small writes. With a lower limit, a thousand
 * busy partitions fill the cache faster than it is flushed.
 */
const CONCURRENCY = 16

/** A queue of background writes. */
export class SmallWrites {
  readonly #concurrency: number
  #running = 0
  /** FIFO queue, bounded by the number of chunks in the write cache. */
  #waiting: (() => Promise<void>)[] = []
  #next = 0

  constructor(concurrency: number = CONCURRENCY) {
    this.#concurrency = concurrency
  }

  /** Runs `write` when a slot is free. `write` must not reject. */
  add(write: () => Promise<void>): void {
    if (this.#running < this.#concurrency) this.#begin(write)
    else this.#waiting.push(write)
  }

  #begin(write: () => Promise<void>): void {
    this.#running++
    void write().then(() => {
      this.#running--
      const next = this.#waiting[this.#next]
      if (next === undefined) return
      if (++this.#next === this.#waiting.length) {
        this.#waiting = []
        this.#next = 0
      }
      this.#begin(next)
    })
  }
}
