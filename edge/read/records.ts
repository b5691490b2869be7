// Reads a partition's records from an offset, across any number of batches, and passes them to a
// sink. The stopping point depends only on the records, not on how the upstream splits its
// responses. Repeating a read of a past range therefore gives the same result. The exceptions are
// a long run of aborted records and an unreadable segment: the read then says how far it got.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { FormatError, KafkaError, isOffline } from '../../src/base/errors.ts'
import { atOnce, inSlices, type Steps } from '../../src/base/slices.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Batches, Call, Place, Upstream } from '../../src/ports/upstream.ts'
import { touchesTransaction } from '../../src/record/committed.ts'
import { baseOffset, batchLength, isControl, nextOffset } from '../../src/record/header.ts'
import { readBatch } from '../../src/record/reader.ts'
import type { BatchRecord } from '../../src/record/reader.ts'
import type { SectionSource } from '../../src/record/section.ts'
import { ProblemError } from '../problems.ts'

/** Maximum size of one upstream read, if batches are decoded. */
const FETCH_BYTES_MAX = 2 * 1024 * 1024
/** Maximum upstream reads with transactions. Aborted records count against no other limit. */
const TRANSACTION_READS_MAX = 16
/** Overhead charged against `bytesMax` for each record and each header. */
const OVERHEAD_BYTES = 32
/** Decoding may pause after this many records of a batch. */
const STEP_RECORDS = 64
/** The most reads of a process that pause. Each keeps a batch and its unfinished response. */
const PAUSED_READS_MAX = 4

/** The range and limits of a read. */
export interface ReadOptions {
  readonly from: number
  /** Exclusive end offset, or Infinity for the end of the partition. */
  readonly to: number
  /** Maximum number of records. */
  readonly recordsMax: number
  /** Maximum size of keys, values and headers. The first record may exceed it. */
  readonly bytesMax: number
  /** How long to wait for the first record. */
  readonly waitMs: number
  /** Replaces each whole batch before it is counted. */
  readonly convert?: ((batch: Uint8Array) => Uint8Array) | undefined
  readonly signal?: AbortSignal
  /** Options for the upstream calls. */
  readonly call?: Call
}

/** The position after a read. */
export interface ReadProgress {
  /** The offset to read next. */
  readonly nextOffset: number
  /** The partition's bounds, `[start, end)`. */
  readonly start: number
  readonly end: number
  readonly isArchiveEnd?: boolean
  /** Whether the read stopped before its limits, so a repetition may return more. */
  readonly isCutShort?: boolean
}

/** The ports that a reader uses. */
export interface ReaderDeps extends SectionSource {
  readonly upstream: Pick<Upstream, 'read'>
  readonly clock: Clock
}

/** Receives records or whole batches. Their bytes are valid only during the call. */
export interface Sink {
  /** Receives whole batches. If absent, batches are decoded and passed to `record`. */
  batch?(batch: Uint8Array): void
  /** Announces an upper bound on the size of the batches that follow. */
  expect?(bytes: number): void
  record(record: BatchRecord): void
}

/** Passes the requested records to `sink`. Propagates upstream errors. */
export async function readRecords(
  deps: ReaderDeps,
  place: Place,
  options: ReadOptions,
  sink: Sink,
): Promise<ReadProgress> {
  const cursor = new ReadCursor(deps, options, sink)
  const { signal } = options
  const call = { ...options.call, ...(signal !== undefined && { signal }) }
  // Whole batches are served from a single upstream read, even if it returns less than the limit.
  const isWhole = sink.batch !== undefined
  const bytesMax = isWhole ? options.bytesMax : Math.min(options.bytesMax, FETCH_BYTES_MAX)
  let { waitMs } = options
  let progress: ReadProgress | null = null
  for (let transactionReads = 0; ;) {
    const request = { from: cursor.at, bytesMax, waitMs }
    let batches: Batches
    try {
      batches = await deps.upstream.read(place, request, call)
    } catch (error) {
      // A thaw ends at some segment. The records before it must not fail with it.
      const isStorage = error instanceof KafkaError && error.code === ErrorCode.KAFKA_STORAGE_ERROR
      if (progress === null || !(isStorage || isOffline(error))) throw error
      return { ...progress, isCutShort: true }
    }
    try {
      await decode(deps.clock, cursor.take(batches))
      if (!isWhole && touchesTransaction(batches.parts)) transactionReads++
    } finally {
      batches.release()
    }
    const { start, end, isArchiveEnd = false } = batches
    const isEmpty = batches.parts.length === 0
    const isFinished = isWhole || isEmpty || cursor.isDone || cursor.at >= Math.min(options.to, end)
    progress = { nextOffset: Math.min(cursor.at, options.to), start, end, isArchiveEnd }
    if (isFinished) return progress
    if (transactionReads >= TRANSACTION_READS_MAX) return { ...progress, isCutShort: true }
    waitMs = 0
  }
}

let pausedReads = 0

/** Further reads run at once, because a Worker's requests cannot wait for each other. */
async function decode<T>(clock: Clock, steps: Steps<T>): Promise<T> {
  if (pausedReads >= PAUSED_READS_MAX) return atOnce(steps)
  pausedReads++
  return inSlices(clock, steps, 'GET of records').finally(() => pausedReads--)
}

/** Tracks the offset and the limits of one read across batches. */
class ReadCursor {
  /** The next offset to deliver. */
  at: number
  isDone = false
  readonly #source: SectionSource
  readonly #options: ReadOptions
  readonly #sink: Sink
  #records = 0
  #bytes = 0

  constructor(source: SectionSource, options: ReadOptions, sink: Sink) {
    this.at = options.from
    this.#source = source
    this.#options = options
    this.#sink = sink
  }

  *take(batches: Batches): Steps<void> {
    this.#sink.expect?.(batches.parts.reduce((sum, { length }) => sum + length, 0))
    for (const part of batches.parts) {
      for (let at = 0; at < part.length && !this.isDone;) {
        const end = at + batchLength(part, at)
        const batch = part.subarray(at, end)
        if (this.#sink.batch !== undefined) this.#emitBatch(batch)
        else if (isControl(batch, 0)) this.at = nextOffset(batch, 0)
        else yield* this.#emitRecords(batch)
        at = end
        yield
      }
      if (this.isDone) return
    }
    this.at = Math.max(this.at, batches.nextOffset)
  }

  #emitBatch(stored: Uint8Array): void {
    const batch = this.#options.convert?.(stored) ?? stored
    // Cross the gap before the batch, because the range may end in it.
    this.at = Math.max(this.at, baseOffset(batch, 0))
    const isOverLimit = this.#bytes > 0 && this.#bytes + batch.length > this.#options.bytesMax
    if (isOverLimit || this.at >= this.#options.to) {
      this.isDone = true
      return
    }
    this.#sink.batch?.(batch)
    this.#bytes += batch.length
    this.at = nextOffset(batch, 0)
  }

  *#emitRecords(batch: Uint8Array): Steps<void> {
    const { to, recordsMax, bytesMax } = this.#options
    let count = 0
    try {
      for (const record of readBatch(batch, 0, this.#source)) {
        if (++count % STEP_RECORDS === 0) yield
        if (record.offset < this.at) continue
        this.at = record.offset
        const bytes = bytesOf(record)
        const isOverLimit = this.#records > 0 && this.#bytes + bytes > bytesMax
        if (isOverLimit || this.at >= to || this.#records >= recordsMax) {
          this.isDone = true
          return
        }
        this.#sink.record(record)
        this.#records++
        this.#bytes += bytes
        this.at = record.offset + 1
      }
    } catch (error) {
      throw error instanceof FormatError ? unreadable(batch, error) : error
    }
    this.at = nextOffset(batch, 0)
  }
}

function bytesOf({ key, value, headers }: BatchRecord): number {
  let bytes = OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  for (const header of headers)
    bytes += OVERHEAD_BYTES + header.key.length + (header.value?.length ?? 0)
  return bytes
}

/** Creates the 422 problem for a batch that is corrupt or too large when decompressed. */
export function unreadable(batch: Uint8Array, cause: FormatError): ProblemError {
  const next = nextOffset(batch, 0)
  return new ProblemError(
    {
      status: 422,
      type: 'unreadable-batch',
      title: 'Cannot decode the batch',
      detail: `${cause.message}: read it with format=batch, or continue at offset ${next}.`,
      extensions: { nextOffset: next },
    },
    cause,
  )
}
