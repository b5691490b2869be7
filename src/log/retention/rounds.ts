// Runs periodic background work in short slices, so that it does not block clients. A round is a
// sequence of slices separated by short pauses. A longer interval separates rounds. A failed slice
// is reported and ends its round, and the next round starts normally.
//
//   idle ──everyMs──▶ slice ──more to do──▶ pause ──▶ slice … ──done──▶ idle
import { assert } from '../../base/assert.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'

/** The schedule of a periodic task. */
export interface RoundsOptions {
  /** Name of the task in error reports. */
  readonly name: string
  /** Interval between the end of a round and the next round. It is reread after each round. */
  readonly everyMs: number
  /** Pause between two slices. */
  readonly pauseMs: number
  /** Supervises a slice. */
  readonly background: (name: string, work: Promise<void>) => void
}

/** Runs slices until it is closed. */
export class Rounds {
  readonly #clock: Clock
  readonly #options: RoundsOptions
  readonly #slice: () => Promise<boolean | number>
  #cancel: Cancel = () => undefined
  #running: Promise<void> | null = null
  #started = false
  #closed = false

  /**
   * `slice` does a bounded amount of work. It returns false to end the round, true to continue
   * after `pauseMs`, or a custom pause in milliseconds.
   */
  constructor(clock: Clock, options: RoundsOptions, slice: () => Promise<boolean | number>) {
    assert(options.everyMs > 0, 'The interval between rounds is positive')
    this.#clock = clock
    this.#options = options
    this.#slice = slice
  }

  /** Schedules the first round to start in `firstMs`. */
  start(firstMs: number = this.#options.everyMs): void {
    assert(!this.#started, 'Rounds are started once')
    this.#started = true
    this.#schedule(firstMs)
  }

  /** Stops scheduling and waits for the running slice. */
  async close(): Promise<void> {
    this.#closed = true
    this.#cancel()
    await this.#running?.catch(() => undefined)
  }

  #schedule(delayMs: number): void {
    if (!this.#closed) this.#cancel = this.#clock.after(delayMs, () => this.#run())
  }

  #run(): void {
    const { name, pauseMs, background } = this.#options
    this.#running = this.#slice().then(
      (more) => {
        if (typeof more === 'number') this.#schedule(more)
        else this.#schedule(more ? pauseMs : this.#options.everyMs)
      },
      (error: unknown) => {
        this.#schedule(this.#options.everyMs)
        throw error
      },
    )
    background(name, this.#running)
  }
}
