// The interface between request handlers and a partition that this broker leads. An append is
// acknowledged once the write quorum holds it. Reads and offset lookups stop at the high watermark.
// The interface hides replication and every write to the log, and leader.ts implements it.
import type { LeaderEpoch, Offset } from '../base/units.ts'
import type { PartitionLog } from '../log/partition/partition-log.ts'
import type { ForeignProducers, ProducerMarker } from '../log/state/producers.ts'
import type { Codec } from '../ports/compression.ts'
import type { BatchRules, BatchVerdict } from '../record/validate.ts'
import type { PartitionTier } from '../tier/partition-tier.ts'

/** A topic's parsed settings. The leader sets `nowMs` and `produceVersion` for each append. */
export interface TopicRules extends BatchRules {
  /** The topic's `compression.type`. `producer` keeps the client's codec. */
  readonly compression: Codec | 'producer'
  /** Members that must confirm the leader before a read. 1 is the leader alone. */
  readonly readQuorum: number
  /**
   * Set while clients may not write. A topic that `isCopy` takes only the batches of another log,
   * and one that `isDraining` still takes those that a gateway has acknowledged.
   */
  readonly readOnly?: (Refusal & Readonly<Record<'isCopy' | 'isDraining', boolean>>) | undefined
  /** Set if the topic has been a copy. `ends` has the end of each partition's copied records. */
  readonly copied?:
    (Omit<ForeignProducers, 'end'> & { readonly ends: readonly number[] }) | undefined
}

/** The outcome of a validation that ran before the append. */
export interface Validated {
  /** The partition's `rules` at that time. The verdict is void once they have been replaced. */
  readonly rules: BatchRules
  readonly verdict: BatchVerdict
}

/** A reason to reject appends without trying them. */
export interface Refusal {
  readonly code: number
  readonly message: string | null
  /** The records of the batch that are at fault. */
  readonly badRecordIndexes?: readonly number[]
}

/** The offsets that clients see. Invariants: logStart ≤ lastStable ≤ highWatermark ≤ logEnd. */
export interface PartitionOffsets {
  /** First offset that can be read. */
  readonly logStart: Offset
  /** Exclusive end of the records visible to read_committed consumers. */
  readonly lastStable: Offset
  /** Exclusive end of the records held by the write quorum and visible to consumers. */
  readonly highWatermark: Offset
  /** Exclusive end of the leader's log. */
  readonly logEnd: Offset
}

/** The immediate result of an append. Errors are values, so they affect only one partition. */
export interface AppendOutcome {
  /** 0, or the Kafka error code of a rejected batch. A rejected batch is not appended. */
  readonly code: number
  /** The batch's first offset, or -1 if rejected. A duplicate gets the original's offset. */
  readonly baseOffset: Offset
  /** Exclusive end of the batch; the append is acknowledged once the high watermark reaches it. */
  readonly endOffset: Offset
  /** Whether a stored batch has the same sequences. `Duplicates` compares their records. */
  readonly isDuplicate: boolean
  /** Whether the producer gave a duplicate another timestamp than its original. */
  readonly hasOtherTime?: boolean
  /** Broker time for LogAppendTime topics, else -1. */
  readonly logAppendTimeMs: number
  /** The error message for Kafka's record_errors, or null. */
  readonly message: string | null
  readonly badRecordIndexes: readonly number[]
}

/** Isolation of a reader, numbered as on the wire. */
export type Isolation = 0 /* read_uncommitted */ | 1 /* read_committed */

/** An aborted transaction that overlaps a read. */
export interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: Offset
}

/** Bytes of whole batches, ready to be sent. */
export interface ReadOutcome {
  /** 0, 1 OFFSET_OUT_OF_RANGE, or 56 KAFKA_STORAGE_ERROR. */
  readonly code: number
  /** A sentence that explains the error code, if the cause is known. */
  readonly why?: string
  /**
   * Whole batches in order, borrowed until `release`. The first batch contains the requested
   * offset, or follows it if no record exists in between.
   */
  readonly parts: readonly Uint8Array[]
  /** Sum of the parts' lengths. */
  readonly bytes: number
  /** Exclusive end of the last batch returned, or the requested offset if the read is empty. */
  readonly nextOffset: Offset
  /** The aborted transactions that overlap a read_committed result. Otherwise null. */
  readonly aborted: readonly AbortedTransaction[] | null
  /** Releases the buffers. Call it exactly once, after the parts are sent or dropped. */
  release(): void
}

/** The size limit, isolation level and abort signal of a read. */
export interface FetchLimits {
  readonly maxBytes: number
  /** Return the first batch even if it is larger than `maxBytes`. */
  readonly atLeastOne: boolean
  readonly isolation: Isolation
  readonly signal?: AbortSignal
}

/** A record found by time. */
export interface TimestampHit {
  readonly offset: Offset
  readonly timestampMs: number
  readonly leaderEpoch: LeaderEpoch
}

/** A partition led by this broker. */
export interface Partition {
  readonly topicId: string
  readonly topic: string
  readonly index: number
  readonly leaderEpoch: LeaderEpoch
  readonly offsets: PartitionOffsets
  /** A change of the topic's settings replaces the object. */
  readonly rules: TopicRules
  /** Bytes in local segments, plus bytes not yet flushed to a segment. */
  readonly sizeBytes: number
  readonly log: Pick<
    PartitionLog,
    'identity' | 'logStart' | 'localStart' | 'nextOffset' | 'settings' | 'state' | 'segments'
  >
  /** Whether the epoch is open. Until then `offsets` may be lower than what clients have seen. */
  readonly isOpen: boolean
  /** Set while an epoch opens or leadership is handed over. Producers wait for it. */
  readonly pending: Promise<void> | null
  /** When this broker took the partition over, or -Infinity if no other can have led before. */
  readonly takeoverMs: number
  /** When the current leader epoch began, in monotonic time. */
  readonly epochMs: number
  /** Whether the broker has lost contact with the cluster, and another may lead by now. */
  readonly isIsolated: boolean
  /** Whether a failover can lose acknowledged records without an offset gap. */
  readonly mayLoseRecords: boolean
  /** The partition's archive; null while its topic is not tiered. */
  readonly tier: PartitionTier | null
  /** Exclusive end of the records that every future leader has, and that may thus be archived. */
  readonly archiveLimit: Offset
  /** Whether a write quorum has the log start, so that no successor has a lower one. */
  readonly isLogStartHeld: boolean

  /**
   * Validates, de-duplicates, assigns offsets and appends one record batch that came from a
   * client by a Produce request of version `produceVersion`. Synchronous: appends take effect in
   * call order. `batch` is stamped in place and copied before it returns. The outcome is reused by
   * the next append to this partition. Without `needsQuorum`, missing replicas do not reject it.
   * Request paths call it through `Admission`. `validated` must belong to the same bytes.
   * A batch that `isAcknowledged` from the intake has passed the limits of size and time then.
   */
  append(
    batch: Uint8Array,
    produceVersion: number,
    needsQuorum?: boolean,
    validated?: Validated,
    isAcknowledged?: boolean,
  ): AppendOutcome
  /** Appends a batch built by the broker, such as group records, without validating it. */
  appendOwn(batch: Uint8Array): AppendOutcome
  /** Like `appendOwn`, for a topic that `isCopy`. Any other topic refuses the batch. */
  appendCopy(batch: Uint8Array): AppendOutcome
  /**
   * Keeps this cluster's producers from being taken for copied ones with the same id. Call it
   * before a batch is compared with the producer state.
   */
  forgetForeignProducers(): void
  /** Ends a producer's transaction, unless a newer producer or coordinator has fenced it. */
  appendMarker(marker: ProducerMarker, transactionVersion: number): AppendOutcome
  /**
   * Calls `done` with 0 once the high watermark reaches `end`. Calls it with REQUEST_TIMED_OUT
   * after the deadline, or with NOT_LEADER_OR_FOLLOWER if leadership is lost. The call may be
   * synchronous.
   */
  acknowledged(end: Offset, deadlineMs: number, done: (code: number) => void): void
  /** Calls `done` once the leader has journaled the records below `end`. Used for acks=1. */
  appended(end: Offset, done: (code: number) => void): void

  /**
   * Resolves once all records acknowledged with acks=1 are readable. Returns null if they already
   * are. An acks=1 response precedes the sync, so a lookup of the log end has to wait for that
   * sync. The wait is bounded, and it is skipped if too few replicas are reachable.
   */
  readable(): Promise<void> | null
  /**
   * Checks with `read.quorum` members that no newer epoch has opened. A read that follows is
   * linearizable. Returns null if no check is needed.
   *
   * A client whose position is beyond this log always causes a check. It may have read from a
   * successor, and would skip or repeat records if it were told to reset its position.
   */
  confirm(seenOffset?: number, seenEpoch?: number): Promise<boolean> | null
  /**
   * Like `confirm`, but asks a write quorum whatever `read.quorum` is. A broker that the controller
   * still reaches keeps asking slow members until the monotonic time `untilMs`.
   */
  confirmEpoch(untilMs?: number): Promise<boolean>
  /**
   * Makes sure that no crash can give the offsets below `end` to other records. Only a single
   * replica without `ack.after=fsync` must sync for that. Others return null. False is a failure.
   */
  pinOffsets(end: number): Promise<boolean> | null
  /**
   * Reads whole batches from the one that contains `from`, up to the bound of `isolation`, at most
   * `maxBytes` but at least one batch if `atLeastOne`. Synchronous when the bytes are in the write
   * cache; else a promise.
   */
  read(from: Offset, limits: FetchLimits): ReadOutcome | Promise<ReadOutcome>
  /** Returns the batch that a placeholder stands for. Throws the errors of the stores. */
  expand(placeholder: Uint8Array): Promise<Uint8Array>
  /** Counts bytes that a consumer has received. */
  countFetched(bytes: number): void
  /**
   * Calls `wake` once when new records become readable, the log start moves or leadership is lost.
   * Returns a function that cancels the watch.
   */
  watch(wake: () => void): () => void

  /**
   * First record with a timestamp at or after `timestampMs`, below the isolation's bound; null if
   * none.
   */
  findTimestamp(timestampMs: number, isolation: Isolation): Promise<TimestampHit | null>
  /** The first visible record that has the largest timestamp; null when there is none. */
  findMaxTimestamp(isolation?: Isolation): Promise<TimestampHit | null>
  /** The epoch of the record at `at`, or the current one at the end of the log. */
  epochAt(at: number): LeaderEpoch
  /** Largest epoch at or below `epoch` and the exclusive end of its records; null when unknown. */
  endOfEpoch(epoch: LeaderEpoch): { readonly epoch: LeaderEpoch; readonly end: Offset } | null
  /**
   * Advances the log start to `to` and resolves once that is durable. The code is
   * OFFSET_OUT_OF_RANGE if `to` exceeds the high watermark, and POLICY_VIOLATION if the log is
   * preserved or locked. With `isEmpty` the caller vouches that no record lies below `to`.
   */
  deleteRecords(
    to: Offset,
    isEmpty?: boolean,
  ): Promise<{ readonly code: number; readonly logStart: Offset }>
}
