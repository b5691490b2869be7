// Batches the coordinator's writes to one `__consumer_offsets` partition. Records that arrive in
// the same turn, or while an append is in flight, share a batch. Only one append is in flight at a
// time, so records are logged and waiters are called in arrival order.
//
// After a failed append the end of the log is unknown. The writer then closes, and its owner
// reloads the partition.
import { assert } from '../base/assert.ts'
import type { Clock } from '../ports/clock.ts'
import type { RecordTools } from '../record/section.ts'
import { packBatch } from './batches.ts'
import type { KeyValue } from './records.ts'

/** Options of an offsets writer. */
export interface OffsetsWriterOptions {
  readonly clock: Clock
  readonly tools: RecordTools
  readonly batchBytesMax: number
  readonly queuedRecordsMax: number
  /** Appends one batch; see OffsetsLog. */
  readonly append: (batch: Uint8Array) => Promise<{ readonly offset: number }>
  /** Called once with the error of a failed append, after all waiters are dropped. */
  readonly onFailure: (reason: unknown) => void
}

interface Waiter {
  /** Count of records that must be durable. */
  readonly at: number
  readonly run: () => void
}

/** The writer of one partition. Each load of the partition creates a new one. */
export class OffsetsWriter {
  readonly #options: OffsetsWriterOptions
  #queue: KeyValue[] = []
  #waiters: Waiter[] = []
  /** Total records enqueued, and how many of them are durable. */
  #enqueued = 0
  #durable = 0
  #isFlushScheduled = false
  #isAppending = false
  #isClosed = false
  #marks: { readonly at: number; readonly run: (offset: number) => void }[] = []

  constructor(options: OffsetsWriterOptions) {
    this.#options = options
  }

  /** Total records enqueued. */
  get enqueued(): number {
    return this.#enqueued
  }

  /** Whether the queue is full. Callers must then reject new requests. */
  get isFull(): boolean {
    return this.#queue.length >= this.#options.queuedRecordsMax
  }

  /** Enqueues records. They are written in order. */
  append(records: readonly KeyValue[]): void {
    assert(!this.#isClosed, 'Cannot append to a closed writer')
    for (const record of records) this.#queue.push(record)
    this.#enqueued += records.length
    if (this.#isFlushScheduled || this.#isAppending || this.#queue.length === 0) return
    this.#isFlushScheduled = true
    this.#options.clock.turn(() => {
      this.#isFlushScheduled = false
      this.#flush()
    })
  }

  /** Calls `run` once all records enqueued so far are durable. Never calls it after a failure. */
  whenDurable(run: () => void): void {
    assert(!this.#isClosed, 'Cannot wait on a closed writer')
    if (this.#durable === this.#enqueued) run()
    else this.#waiters.push({ at: this.#enqueued, run })
  }

  /** Calls `run` with the base offset of the next record's batch, once that batch is durable. */
  markNext(run: (offset: number) => void): void {
    this.#marks.push({ at: this.#enqueued, run })
  }

  /** Drops queued records and waiters without calling them. Ignores later acknowledgements. */
  close(): void {
    this.#isClosed = true
    this.#queue = []
    this.#waiters = []
    this.#marks = []
  }

  #flush(): void {
    if (this.#isClosed || this.#queue.length === 0) return
    assert(!this.#isAppending, 'An append is already in flight')
    const { clock, tools, batchBytesMax, append } = this.#options
    const { batch, end } = packBatch(this.#queue, 0, batchBytesMax, clock.wallMs(), tools)
    this.#queue = end === this.#queue.length ? [] : this.#queue.slice(end)
    this.#isAppending = true
    append(batch).then(
      ({ offset }) => this.#onAppended(offset, end),
      (reason: unknown) => this.#onFailed(reason),
    )
  }

  #onAppended(offset: number, count: number): void {
    if (this.#isClosed) return
    this.#isAppending = false
    this.#durable += count
    const marks = this.#marks.filter(({ at }) => at < this.#durable)
    if (marks.length > 0) this.#marks = this.#marks.filter(({ at }) => at >= this.#durable)
    for (const { run } of marks) run(offset)
    // Flush before the waiters run, so that the records they append share the following batch.
    this.#flush()
    let done = 0
    for (const waiter of this.#waiters) {
      if (waiter.at > this.#durable) break
      done++
    }
    const ready = this.#waiters.splice(0, done)
    for (const { run } of ready) if (!this.#isClosed) run()
  }

  #onFailed(reason: unknown): void {
    if (this.#isClosed) return
    this.close()
    this.#options.onFailure(reason)
  }
}
