// Keeps a coordinator's partition small without the log compactor. When most records are
// superseded, it appends all live state again in slices, interleaved with normal writes. It then
// trims the log up to the first slice.
//
// The trim is safe because every key that was live at the start has a later record by the end: the
// rewritten value, a newer value or a tombstone. A key in an open transaction is rewritten after
// its marker, so the trim waits for the transactions that were open at the start.
import type { KeyValue } from './batches.ts'
import type { StateMachine } from './options.ts'
import type { Writer } from './writer.ts'

/** Records per slice. Small slices keep commit latency low. */
const SLICE_RECORDS = 500

/** Options of a rewrite. */
export interface RewriteOptions {
  readonly state: StateMachine
  readonly writer: Writer
  readonly recordsMin: number
  /** Allows the log to delete the records below offset `before`. */
  readonly trim: (before: number) => void
}

/** Schedules and runs the rewrites of one partition's log, one at a time. */
export class Rewrite {
  readonly #options: RewriteOptions
  /** Records in the log minus the writer's enqueued total. */
  #recordsBase = 0
  #isRunning = false
  /** Continues a rewrite that waits for a marker. */
  #resume: (() => void) | null = null

  constructor(options: RewriteOptions) {
    this.#options = options
  }

  /** Counts a record that was in the log before the load. */
  replayed(): void {
    this.#recordsBase++
  }

  /** Starts a rewrite if three quarters of the records are superseded. */
  maybeStart(): void {
    const { state, recordsMin } = this.#options
    const superseded = this.#records - state.liveRecords
    if (superseded >= 3 * state.liveRecords && superseded >= recordsMin) this.#start()
  }

  /** Starts a rewrite after a load if it would at least halve the next load time. */
  maybeStartAfterLoad(): void {
    const { state, recordsMin } = this.#options
    const superseded = this.#records - state.liveRecords
    if (superseded >= state.liveRecords && superseded >= recordsMin / 10) this.#start()
  }

  /** Call this in the turn of each marker, before the next transaction can take the same keys. */
  onMarker(): void {
    const resume = this.#resume
    this.#resume = null
    resume?.()
  }

  get #records(): number {
    return this.#recordsBase + this.#options.writer.enqueued
  }

  #start(): void {
    const { state, writer } = this.#options
    if (this.#isRunning) return
    this.#isRunning = true
    this.#recordsBase = -writer.enqueued
    let firstOffset = -1
    writer.markNext((offset) => {
      firstOffset = offset
    })
    this.#writeSlice(state.settledRecords?.() ?? state.records(), () => {
      this.#isRunning = false
      // Without live records no slice was written. The next rewrite trims the log.
      if (firstOffset !== -1) this.#options.trim(firstOffset)
    })
  }

  #writeSlice(records: Iterator<KeyValue | null>, done: () => void): void {
    const { writer } = this.#options
    const proceed = (): void => this.#writeSlice(records, done)
    const slice: KeyValue[] = []
    let next = records.next()
    while (next.done !== true && next.value !== null) {
      if (slice.push(next.value) === SLICE_RECORDS) break
      next = records.next()
    }
    if (slice.length === 0 && next.done !== true) {
      this.#resume = proceed
      return
    }
    writer.append(slice)
    writer.whenDurable((code) => code === 0 && (slice.length === 0 ? done() : proceed()))
  }
}
