// Reads the log for one queue partition. Consumers take few records at a time, so one read serves
// many of them. No request waits inside a read: a slow one from the disk or the bucket finishes in
// the background and wakes the waiters, while other partitions are served.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KiB, offset } from '../../../../base/units.ts'
import type { ResponseMemory } from '../../../../broker/kafka/response-memory.ts'
import { backoffMs, type RetryPolicy } from '../../../../flow/backoff.ts'
import type { Supervisor } from '../../../../flow/supervisor.ts'
import type { Cancel, Clock } from '../../../../ports/clock.ts'
import { committedBatches } from '../../../../record/committed.ts'
import * as header from '../../../../record/header.ts'
import { wholeBatches } from '../../../../record/whole-batches.ts'
import type { Isolation, Partition, ReadOutcome } from '../../../../replication/partition.ts'
import type { Range } from '../../core/spans.ts'
import type { Offer, OfferedBatch } from '../../core/window.ts'
import type { Verdict } from './deliverer.ts'

/** The size of one read. The first batch may exceed it. */
export const READ_BYTES: number = 256 * KiB
/** A read is kept for at most this long. */
const HOLD_MS = 1000
/** The pauses of a patient reader. A thaw takes hours. */
const READ_RETRY: RetryPolicy = { firstMs: 100, waitMsMax: 10_000 }

/** Dependencies of ReadAhead. */
export interface ReadAheadDeps {
  readonly clock: Clock
  readonly supervisor: Supervisor
  /** The budget of the reads that all queue partitions hold. */
  readonly memory: ResponseMemory
  /** A failed read is repeated after a pause, and only `trouble` tells of it. */
  readonly isPatient: boolean
}

/** A position in the log, and the end of the visible records when it was read. */
interface Position {
  readonly from: number
  readonly end: number
  readonly isolation: Isolation
}

/** Lists the batches of a read that have records for consumers. They borrow its memory. */
export function offeredBatches({ parts, aborted }: ReadOutcome): OfferedBatch[] {
  const whole = wholeBatches(parts)
  const batches: OfferedBatch[] = []
  for (const part of aborted === null ? whole : committedBatches(whole, aborted)) {
    for (let at = 0, end: number; at < part.length; at = end) {
      end = at + header.batchLength(part, at)
      if (header.isControl(part, at) || header.recordCount(part, at) === 0) continue
      const [from, to] = [header.baseOffset(part, at), header.lastOffset(part, at) + 1]
      batches.push({ from, to, bytes: part.subarray(at, end) })
    }
  }
  return batches
}

/** Lists the offsets of a read that have no record. A read does not show where a gap begins. */
function holesOf({ parts, nextOffset }: ReadOutcome, from: number): Range[] {
  const holes: Range[] = []
  const add = (to: number): void => {
    if (to > from) holes.push({ from, to })
  }
  for (const part of wholeBatches(parts)) {
    for (let at = 0; at < part.length; at += header.batchLength(part, at)) {
      if (header.recordCount(part, at) === 0) continue
      add(header.baseOffset(part, at))
      from = header.nextOffset(part, at)
    }
  }
  add(nextOffset)
  return holes
}

/** Holds the latest read of one queue partition. */
export class ReadAhead {
  readonly #deps: ReadAheadDeps
  readonly #leader: Partition
  readonly #wake: () => void
  readonly #closing: AbortSignal
  #held: (Offer & Position) | null = null
  #failure: Verdict | null = null
  #release: Cancel | null = null
  /** The failures of a patient reader at `from`, and the end of its pause. */
  #stuck: { from: number; failures: number; message: string; untilMs: number } | null = null
  /** Whether a read is in flight. */
  isReading = false

  constructor(deps: ReadAheadDeps, leader: Partition, wake: () => void, closing: AbortSignal) {
    this.#deps = deps
    this.#leader = leader
    this.#wake = wake
    this.#closing = closing
  }

  /**
   * Returns the log from `from` on, valid until the next call or `await`, or the error of a read.
   * Returns null if there is nothing yet. `wake` runs when a read ends or memory is free.
   */
  offer(from: number, isolation: Isolation): Offer | Verdict | null {
    const { lastStable, highWatermark } = this.#leader.offsets
    const end = isolation === 1 ? lastStable : highWatermark
    if (from >= end || this.isReading) return null
    const held = this.#held
    if (held?.isolation === isolation && held.from <= from) {
      // An empty read is not repeated until the log grows.
      if (from < held.to || (held.to === held.from && held.end === end)) return held
    }
    const { clock } = this.#deps
    const pauseMs = this.#stuck?.from === from ? this.#stuck.untilMs - clock.monotonicMs() : 0
    if (pauseMs > 0) {
      this.drop()
      this.#release = clock.after(Math.ceil(pauseMs), this.#wake)
      return null
    }
    if (this.#failure === null) this.#read({ from, end, isolation })
    const failure = this.#failure
    this.#failure = null
    return failure ?? this.#held
  }

  /** Why a patient reader cannot go on, or null. */
  get trouble(): string | null {
    const stuck = this.#stuck
    return stuck !== null && stuck.from >= this.#leader.offsets.logStart ? stuck.message : null
  }

  /** Frees the held read. */
  drop(): void {
    const release = this.#release
    this.#release = this.#held = this.#failure = null
    release?.()
  }

  #read(position: Position): void {
    const { memory, supervisor } = this.#deps
    this.drop()
    const reserved = memory.reserve(READ_BYTES)
    if (reserved === 0) {
      this.#release = memory.onFreed(this.#wake)
      return
    }
    const read = this.#leader.read(offset(position.from), {
      maxBytes: Math.min(READ_BYTES, reserved),
      atLeastOne: true,
      isolation: position.isolation,
      signal: this.#closing,
    })
    if (!(read instanceof Promise)) return this.#hold(read, position, reserved)
    this.isReading = true
    const finished = read.then((outcome) => {
      this.isReading = false
      this.#hold(outcome, position, reserved)
      if (this.#closing.aborted) this.drop()
      this.#wake()
    })
    supervisor.watch('share read', finished)
  }

  #hold(read: ReadOutcome, position: Position, reserved: number): void {
    const { memory, clock } = this.#deps
    memory.release(reserved - read.bytes)
    const cancel = clock.after(HOLD_MS, () => this.drop())
    this.#release = () => {
      cancel()
      read.release()
      memory.release(read.bytes)
    }
    if (read.code === ErrorCode.NONE) {
      const [batches, holes] = [offeredBatches(read), holesOf(read, position.from)]
      this.#held = { ...position, to: read.nextOffset, batches, holes }
      if (this.#stuck?.from === position.from || read.nextOffset > (this.#stuck?.from ?? 0))
        this.#stuck = null
    } else if (position.from >= this.#leader.offsets.logStart) {
      const why = read.why ?? 'the log of the broker says why'
      const message = `The records cannot be read now: ${why}`
      if (!this.#deps.isPatient) {
        this.#failure = { code: ErrorCode.KAFKA_STORAGE_ERROR, message }
        return
      }
      const failures = (this.#stuck?.failures ?? 0) + 1
      const pauseMs = backoffMs(failures, READ_RETRY)
      this.#stuck = {
        from: position.from,
        failures,
        message,
        untilMs: clock.monotonicMs() + pauseMs,
      }
      this.drop()
      this.#release = clock.after(pauseMs, this.#wake)
    }
  }
}
