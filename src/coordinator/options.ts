// The contract between a service and the coordinator runtime: the state machine that the service
// supplies, and the ports and limits that the broker supplies.
import type { Clock } from '../ports/clock.ts'
import type { Telemetry } from '../ports/telemetry.ts'
import type { RecordTools } from '../record/section.ts'
import type { KeyValue, Marker, Producer } from './batches.ts'

/**
 * The in-memory state of one partition. A request changes it at once and appends the records of
 * that change in the same turn. Replaying those records must rebuild the same state.
 */
export interface StateMachine {
  /** Applies a record during a load. Its bytes are borrowed. Throws FormatError if malformed. */
  replay(record: KeyValue): void
  /** Like `replay`, for a record that takes effect only if its transaction commits. */
  replayPending?(record: KeyValue, producerId: number): void
  /** Ends a producer's transaction during a load. */
  replayMarker?(producerId: number, commit: boolean): void
  /** Yields the live state as records. The iteration is resumed after later changes. */
  records(): Iterator<KeyValue>
  /**
   * Replaces `records` in a rewrite. A key with a pending record must not be rewritten, because the
   * copy would supersede that record. The iterator yields null to wait for the next marker.
   */
  settledRecords?(): Iterator<KeyValue | null>
  /** The approximate length of `records`. */
  readonly liveRecords: number
  /** Imports the code that the replayed state needs. Returns null if it needs none. */
  prepare?(): Promise<unknown> | null
  /** Called after the last `replay`, with the duration of the load. */
  loaded?(ms: number): void
  /** Called before the first request. Timers start here. */
  open?(): void
  /** Called when the loaded state is dropped. Pending requests must fail with `code`. */
  close?(code: number): void
}

/** A coordinator's access to the partitions of its topic that this broker leads. */
export interface CoordinatorLog {
  /**
   * Appends a batch and takes ownership of it. Resolves with its base offset once it is as durable
   * as any acknowledged record. Batches of one partition are appended in call order.
   *
   * Rejects with an OperatingError in bounded time. The kind is `fenced` or `closed` if this broker
   * does not lead in `epoch`. A rejected batch may still be in the log.
   */
  append(partition: number, batch: Uint8Array, epoch: number): Promise<{ readonly offset: number }>
  /** Like `append`, for a marker that `check` has admitted. */
  appendMarker(
    partition: number,
    marker: Marker,
    epoch: number,
  ): Promise<{ readonly offset: number }>
  /** Returns 0 if the appended batches do not fence a producer or a marker, else an error code. */
  check(partition: number, write: Producer | Marker): number
  /** Whether this broker has lost contact with the cluster, and another may lead by now. */
  isIsolated?(partition: number): boolean
  /** Asks a write quorum whether this broker still leads in `epoch`. Resolves in bounded time. */
  confirm(partition: number, epoch: number): Promise<boolean>
  /**
   * Reads the whole log as of the call, in chunks of whole batches. Each chunk is valid until the
   * next one is requested. Throws `fenced` while this broker's leader epoch is not open.
   */
  read(partition: number): AsyncIterable<Uint8Array>
  /** The topic's `max.message.bytes`. */
  batchBytesMax(): number
  /** Allows the log to delete the records below offset `before`, up to the last stable offset. */
  trim(partition: number, before: number): Promise<void>
}

/** The ports of a coordinator. */
export interface CoordinatorPorts extends RecordTools {
  readonly clock: Clock
  readonly telemetry: Telemetry
  readonly log: CoordinatorLog
}

/** Bounds and delays of a coordinator. */
export interface CoordinatorLimits {
  /** Maximum size of a batch of several records. */
  readonly batchBytesMax: number
  /** Maximum records queued for writing per partition. Further requests are rejected. */
  readonly queuedRecordsMax: number
  /** Minimum number of superseded records before a partition's log is rewritten. */
  readonly rewriteRecordsMin: number
  /** Delay before a partition is reloaded after a failed append or load. */
  readonly reloadDelayMs: number
}

/** The limits that brokers use. */
export const COORDINATOR_LIMITS: CoordinatorLimits = {
  batchBytesMax: 1_000_000,
  queuedRecordsMax: 100_000,
  rewriteRecordsMin: 100_000,
  reloadDelayMs: 1000,
}
