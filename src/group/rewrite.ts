// Keeps a `__consumer_offsets` partition small without the log compactor. When most records are
// superseded, it appends all live state again in slices, interleaved with normal writes. It then
// trims the log up to the first slice.
//
// The trim is safe because every key that was live at the start has a later record by the end: the
// rewritten value, a newer value or a tombstone.
import type { OffsetsWriter } from './offsets-writer.ts'
import { encodeRecord } from './records.ts'
import type { GroupRecord } from './records.ts'
import type { Shard } from './shard.ts'

/** Records per slice. Small slices keep commit latency low. */
const SLICE_RECORDS = 500

/** Whether a log with `records` records, `live` of them current, is worth rewriting. */
const isWorthRewriting = (records: number, live: number, recordsMin: number): boolean =>
  records - live >= recordsMin && records >= 4 * live

/** Options of a rewrite. */
export interface RewriteOptions {
  readonly shard: Shard
  readonly writer: OffsetsWriter
  /** Records that were in the log when it was loaded. */
  readonly recordsBefore: number
  readonly recordsMin: number
  /** Allows the log to delete the records below offset `before`. */
  readonly trim: (before: number) => void
}

/** Schedules and runs the rewrites of one partition's log, one at a time. */
export class Rewrite {
  readonly #options: RewriteOptions
  /** Records in the log minus the writer's enqueued total. */
  #recordsBase: number
  #isRunning = false

  constructor(options: RewriteOptions) {
    this.#options = options
    this.#recordsBase = options.recordsBefore
  }

  /** Starts a rewrite if one is due. Cheap enough to call after every change. */
  maybeStart(): void {
    const { shard, recordsMin } = this.#options
    if (isWorthRewriting(this.#records, shard.liveRecords, recordsMin)) this.#start()
  }

  /** Starts a rewrite after a load if it would at least halve the next load time. */
  maybeStartAfterLoad(): void {
    const { shard, recordsMin } = this.#options
    const superseded = this.#records - shard.liveRecords
    if (superseded >= shard.liveRecords && superseded >= recordsMin / 10) this.#start()
  }

  get #records(): number {
    return this.#recordsBase + this.#options.writer.enqueued
  }

  #start(): void {
    const { shard, writer } = this.#options
    if (this.#isRunning) return
    this.#isRunning = true
    this.#recordsBase = -writer.enqueued
    let firstOffset = -1
    writer.markNext((offset) => {
      firstOffset = offset
    })
    this.#writeSlice(shard.records(), () => {
      this.#isRunning = false
      // Without live records no slice was written. The next rewrite trims the log.
      if (firstOffset !== -1) this.#options.trim(firstOffset)
    })
  }

  #writeSlice(records: Generator<GroupRecord>, done: () => void): void {
    const { writer } = this.#options
    const slice: GroupRecord[] = []
    while (slice.length < SLICE_RECORDS) {
      const next = records.next()
      if (next.done === true) break
      slice.push(next.value)
    }
    if (slice.length === 0) return done()
    writer.append(slice.map(encodeRecord))
    writer.whenDurable(() => this.#writeSlice(records, done))
  }
}
