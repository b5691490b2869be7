// The limits and ports that a group coordinator is constructed with. The broker supplies the values
// from its settings, so this file has no defaults.
import type { Clock } from '../ports/clock.ts'
import type { Crypto } from '../ports/crypto.ts'
import type { Telemetry } from '../ports/telemetry.ts'
import type { RecordTools } from '../record/section.ts'
import type { ClassicLimits } from './classic/types.ts'

/** The coordinator's access to the partitions of `__consumer_offsets`. */
export interface OffsetsLog {
  /**
   * Appends a batch and takes ownership of it. Resolves with its base offset once it is as durable
   * as any acknowledged record. Batches of one partition are appended in call order.
   *
   * Rejects with an OperatingError in bounded time. The kind is `fenced` or `closed` if this broker
   * no longer leads. A rejected batch may still be in the log.
   */
  append(partition: number, batch: Uint8Array): Promise<{ readonly offset: number }>
  /**
   * Reads chunks of whole batches from `from`, or from the log start if that is later. Stops at the
   * log end as of the call. Each chunk is valid until the next one is requested. Throws `fenced`
   * while this broker's leader epoch is not open.
   */
  read(partition: number, from: number): AsyncIterable<Uint8Array>
  /** The topic's `max.message.bytes`. */
  batchBytesMax(): number
  /** Allows the log to delete the records below offset `before`. */
  trim(partition: number, before: number): Promise<void>
}

/** Bounds and delays of the whole coordinator. */
export interface GroupLimits extends ClassicLimits {
  /** Maximum groups on this broker. Further groups get COORDINATOR_NOT_AVAILABLE. */
  readonly groupsMax: number
  /** Maximum commit metadata in UTF-16 units, as in Kafka. More gets OFFSET_METADATA_TOO_LARGE. */
  readonly metadataLengthMax: number
  /** The inclusive range of allowed session timeouts. */
  readonly sessionTimeoutMinMs: number
  readonly sessionTimeoutMaxMs: number
  /** How long unused offsets are retained. */
  readonly offsetsRetentionMs: number
  /** Interval between checks for expired offsets and empty groups. */
  readonly expiryIntervalMs: number
  /** Maximum size of a batch of several records. */
  readonly batchBytesMax: number
  /** Maximum records queued for writing per partition. Further requests are rejected. */
  readonly queuedRecordsMax: number
  /** Minimum number of superseded records before a partition's log is rewritten. */
  readonly rewriteRecordsMin: number
  /** Delay before a partition is reloaded after a failed append or load. */
  readonly reloadDelayMs: number
  /** A timer that fires this late indicates a coordinator stall, so sessions are extended. */
  readonly lateTimerMs: number
}

/** The ports of a coordinator. */
export interface GroupPorts {
  readonly clock: Clock
  readonly crypto: Pick<Crypto, 'crc32c' | 'uuid'>
  readonly compression: RecordTools['compression']
  readonly telemetry: Telemetry
  readonly log: OffsetsLog
  /** Whether a topic has been deleted. With an id, a new topic of the same name does not count. */
  isDeleted(topic: string, topicId: string | null): boolean
}
