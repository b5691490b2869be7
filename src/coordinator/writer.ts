// Batches a coordinator's writes to one partition. Records that arrive in the same turn, or while
// an append is in flight, share a batch. Only one append is in flight at a time, so records are
// logged and waiters are called in arrival order.
//
// After a failed append the end of the log is unknown, and memory may be ahead of it. The runtime
// then closes the writer and reloads the partition.
import { assert } from '../base/assert.ts'
import { ErrorCode } from '../base/error-codes.ts'
import { packBatch, type KeyValue } from './batches.ts'
import type { CoordinatorLimits, CoordinatorPorts } from './options.ts'

/** Options of a writer. */
export interface WriterOptions {
  readonly ports: CoordinatorPorts
  readonly limits: CoordinatorLimits
  /** Appends one batch; see CoordinatorLog. */
  readonly append: (batch: Uint8Array) => Promise<{ readonly offset: number }>
  /** Called before each batch is packed. It may enqueue records. */
  readonly onFlush: () => void
  /** Called with the error of a failed append. It must close the writer. */
  readonly onFailure: (reason: unknown) => void
}

/** A callback that is due at record number `at`. */
interface Waiter {
  readonly at: number
  readonly run: (result: number) => void
}

/** The writer of one partition. Each load of the partition creates a new one. */
export class Writer {
  readonly #options: WriterOptions
  #queue: KeyValue[] = []
  #waiters: Waiter[] = []
  #mark: Waiter | null = null
  /** Total records enqueued, and how many of them are durable. */
  #enqueued = 0
  #durable = 0
  /** Whether a flush is scheduled or its append is in flight. */
  #isBusy = false
  /** The error code for waiters, or 0 until the writer closes. */
  #code: number = ErrorCode.NONE

  constructor(options: WriterOptions) {
    this.#options = options
  }

  /** Total records enqueued. */
  get enqueued(): number {
    return this.#enqueued
  }

  /** Whether the queue is full. Callers must then reject changes. */
  get isFull(): boolean {
    return this.#queue.length >= this.#options.limits.queuedRecordsMax
  }

  get isClosed(): boolean {
    return this.#code !== ErrorCode.NONE
  }

  /** Enqueues records. They are written in order. */
  append(records: readonly KeyValue[]): void {
    assert(!this.isClosed, 'Cannot append to a closed writer')
    for (const record of records) this.#queue.push(record)
    this.#enqueued += records.length
    if (this.#isBusy || this.#queue.length === 0) return
    this.#isBusy = true
    this.#options.ports.clock.turn(() => this.#flush())
  }

  /**
   * Calls `run` with 0 once all records enqueued so far are durable. Calls it with an error code if
   * the partition is unloaded first. The records may then still be in the log.
   */
  whenDurable(run: (code: number) => void): void {
    if (this.isClosed || this.#durable === this.#enqueued) run(this.#code)
    else this.#waiters.push({ at: this.#enqueued, run })
  }

  /** The promise form of `whenDurable`. */
  durable(): Promise<number> {
    return new Promise((resolve) => this.whenDurable(resolve))
  }

  /** Calls `run` with the base offset of the next record's batch. Replaces an earlier mark. */
  markNext(run: (offset: number) => void): void {
    this.#mark = { at: this.#enqueued, run }
  }

  /** Drops queued records, fails the waiters with `code` and ignores later acknowledgements. */
  close(code: number): void {
    this.#code = code
    this.#queue = []
    for (const { run } of this.#waiters.splice(0)) run(code)
  }

  #flush(): void {
    this.#isBusy = this.#queue.length > 0
    if (!this.#isBusy) return
    const { ports, limits, append, onFlush, onFailure } = this.#options
    onFlush()
    const wallMs = ports.clock.wallMs()
    const { batch, end } = packBatch(this.#queue, 0, limits.batchBytesMax, wallMs, ports)
    this.#queue = this.#queue.slice(end)
    append(batch).then(
      ({ offset }) => this.#onAppended(offset, end),
      (reason: unknown) => this.isClosed || onFailure(reason),
    )
  }

  #onAppended(offset: number, count: number): void {
    if (this.isClosed) return
    this.#durable += count
    if (this.#mark !== null && this.#mark.at < this.#durable) {
      this.#mark.run(offset)
      this.#mark = null
    }
    // Flush before the waiters run, so that the records they append share the following batch.
    this.#flush()
    const waiting = this.#waiters.findIndex(({ at }) => at > this.#durable)
    const ready = this.#waiters.splice(0, waiting === -1 ? Infinity : waiting)
    for (const { run } of ready) run(this.#code)
  }
}
