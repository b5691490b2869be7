// Batches a coordinator's writes to one partition. Records that arrive in the same turn, or while
// a flush is in flight, share the next flush. Plain records share a batch, and each transactional
// write and marker has its own. Only one flush is in flight at a time, so records are logged and
// waiters are called in arrival order.
//
// After a failed append the end of the log is unknown, and memory may be ahead of it. The runtime
// then closes the writer and reloads the partition.
import { assert } from '../base/assert.ts'
import { ErrorCode } from '../base/error-codes.ts'
import { packBatch, type KeyValue, type Marker, type Producer } from './batches.ts'
import type { CoordinatorLimits, CoordinatorPorts } from './options.ts'

/** Options of a writer. */
export interface WriterOptions {
  readonly ports: CoordinatorPorts
  readonly limits: CoordinatorLimits
  /** The operations of CoordinatorLog on this partition. */
  readonly append: (write: Uint8Array | Marker) => Promise<{ readonly offset: number }>
  readonly check: (write: Producer | Marker) => number
  readonly confirm: () => Promise<boolean>
  /** Called before each flush and after each enqueued marker. They may enqueue records. */
  readonly onFlush: () => void
  readonly onMarker: () => void
  /** Called with the error of a failed append. It must close the writer. */
  readonly onFailure: (reason: unknown) => void
}

/** A callback that is due at record number `at`. */
interface Waiter {
  readonly at: number
  readonly run: (result: number) => void
}

/** Consecutive records of one transaction, or of none. */
interface Run {
  readonly producer: Producer | null
  records: KeyValue[]
}

/** The writer of one partition. Each load of the partition creates a new one. */
export class Writer {
  readonly #options: WriterOptions
  #queue: (Run | Marker)[] = []
  /** Records and markers in the queue. */
  #queued = 0
  /** The producers whose last write is not durable yet. */
  readonly #writing = new Set<number>()
  #waiters: Waiter[] = []
  #mark: Waiter | null = null
  /** Total records and markers enqueued, and how many of them are durable. */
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
    return this.#queued >= this.#options.limits.queuedRecordsMax
  }

  get isClosed(): boolean {
    return this.#code !== ErrorCode.NONE
  }

  /** Enqueues records. They are written in order. */
  append(records: readonly KeyValue[]): void {
    assert(!this.isClosed, 'Cannot append to a closed writer')
    if (records.length === 0) return
    const last = this.#queue.at(-1)
    if (last !== undefined && 'records' in last && last.producer === null) {
      for (const record of records) last.records.push(record)
    } else this.#queue.push({ producer: null, records: [...records] })
    this.#schedule(records.length)
  }

  /** Whether a producer has a write that is not durable. Wait for it before the next `check`. */
  isWriting(producerId: number): boolean {
    return this.#writing.has(producerId)
  }

  /** Returns 0 if a producer's records or a marker may be enqueued now, else an error code. */
  check(write: Producer | Marker): number {
    // The log knows nothing of the queue.
    assert(!this.isWriting(write.producerId), 'A producer has one write in flight')
    return this.#options.check(write)
  }

  /** Enqueues records of a transaction. `check` must have admitted the producer in this turn. */
  appendPending(records: readonly KeyValue[], { producerId, producerEpoch }: Producer): void {
    assert(records.length > 0, 'A transactional write has records')
    const run = { producer: { producerId, producerEpoch }, records: [...records] }
    this.#enqueueFor(producerId, run, records.length)
  }

  /** Enqueues a marker that `check` has admitted in this turn. The state must have applied it. */
  appendMarker(marker: Marker): void {
    this.#enqueueFor(marker.producerId, marker, 1)
    this.#options.onMarker()
  }

  /** Like `durable`, but also fails if another broker may have taken over the partition. */
  async confirmed(): Promise<number> {
    const [code, isLeading] = await Promise.all([this.durable(), this.#options.confirm()])
    return code === ErrorCode.NONE && !isLeading ? ErrorCode.NOT_COORDINATOR : code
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
    this.#queued = 0
    for (const { run } of this.#waiters.splice(0)) run(code)
  }

  #enqueueFor(producerId: number, write: Run | Marker, count: number): void {
    assert(!this.isClosed, 'Cannot append to a closed writer')
    assert(!this.isWriting(producerId), 'A producer has one write in flight')
    this.#queue.push(write)
    this.#schedule(count)
    this.#writing.add(producerId)
    this.whenDurable(() => this.#writing.delete(producerId))
  }

  #schedule(count: number): void {
    this.#enqueued += count
    this.#queued += count
    if (this.#isBusy) return
    this.#isBusy = true
    this.#options.ports.clock.turn(() => this.#flush())
  }

  #flush(): void {
    this.#isBusy = this.#queued > 0
    if (!this.#isBusy) return
    const { append, onFlush, onFailure } = this.#options
    onFlush()
    const appends = this.#pack().map(({ write, count }) =>
      append(write).then(({ offset }) => ({ offset, count })),
    )
    Promise.all(appends).then(
      (batches) => this.#onAppended(batches),
      (reason: unknown) => this.isClosed || onFailure(reason),
    )
  }

  /** Takes batches from the queue until they have about `batchBytesMax` together. */
  #pack(): { readonly write: Uint8Array | Marker; readonly count: number }[] {
    const { ports, limits } = this.#options
    const wallMs = ports.clock.wallMs()
    const batches = []
    let bytesLeft = limits.batchBytesMax
    let taken = 0
    for (const next of this.#queue) {
      if ('records' in next) {
        const { batch, end } = packBatch(next.records, 0, bytesLeft, wallMs, ports, next.producer)
        batches.push({ write: batch, count: end })
        bytesLeft -= batch.length
        next.records = next.records.slice(end)
        if (next.records.length > 0) break
      } else batches.push({ write: next, count: 1 })
      taken++
      if (bytesLeft <= 0) break
    }
    this.#queue.splice(0, taken)
    for (const { count } of batches) this.#queued -= count
    return batches
  }

  #onAppended(batches: readonly { readonly offset: number; readonly count: number }[]): void {
    if (this.isClosed) return
    for (const { offset, count } of batches) {
      this.#durable += count
      if (this.#mark === null || this.#mark.at >= this.#durable) continue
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
