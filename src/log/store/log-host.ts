// The interfaces between a partition log and the log store, and the settings of a log. The store
// provides the shared disk, write cache and journal through `LogHost`, so that a partition log does
// not depend on the store's implementation.
import type { OperatingError } from '../../base/errors.ts'
import type { Offset } from '../../base/units.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { LockMode } from '../../ports/keeping.ts'
import type { BatchCursor } from '../cache/batch-cursor.ts'
import type { Journal } from '../journal/journal.ts'
import type { IndexCache } from '../segment/sealed-segment.ts'
import type { SegmentHost } from '../cache/segment-bytes.ts'
import type { Frame } from '../journal/journal-format.ts'
import type { Ledger } from '../ledger/ledger.ts'
import type { Semaphore } from '../../flow/semaphore.ts'
import type { DamageRegistry } from './damage.ts'
import type { LogStarts } from '../partition/log-start.ts'

/** The durability level at which this replica acknowledges an append. */
export type AckAfter = 'fsync' | 'write' | 'memory'

/** Compaction settings of a topic, with Kafka's semantics. Times are in milliseconds. */
export interface CompactionSettings {
  /** `delete.retention.ms`: how long a tombstone is kept after its first compaction. */
  readonly deleteRetentionMs: number
  /** `min.compaction.lag.ms`: younger records are not compacted. */
  readonly lagMinMs: number
  /** `max.compaction.lag.ms`: older records are compacted regardless of the dirty ratio. */
  readonly lagMaxMs: number
  /** `min.cleanable.dirty.ratio`: compaction runs above this dirty fraction, from 0 to 1. */
  readonly dirtyRatioMin: number
}

/** Archive settings of a topic. Times are in milliseconds, sizes in bytes. -1 is unlimited. */
export interface ArchiveSettings {
  /** `local.retention.ms`: archived segments older than this are deleted from local disk. */
  readonly localRetentionMs: number
  /** `local.retention.bytes`: archived segments beyond this size are deleted from local disk. */
  readonly localRetentionBytes: number
  /** `tier.upload.max.lag.ms`: maximum archive lag of a low-traffic partition. */
  readonly lagMaxMs: number
  /** Whether a quiet partition may exceed the lag, because the bucket has its records anyway. */
  readonly mayLag?: boolean
  /** How long the bucket keeps an archive that compaction has replaced. Absent if it does not. */
  readonly pastMs?: number
}

/** The settings of one partition's log. Times in milliseconds, sizes in bytes; -1 is unlimited. */
export interface LogSettings {
  readonly ackAfter: AckAfter
  readonly segmentBytes: number
  readonly segmentMs: number
  readonly retentionBytes: number
  readonly retentionMs: number
  /** Whether old segments are deleted at all: cleanup.policy contains delete. */
  readonly deletes: boolean
  /** Set while no record may be destroyed. Archived segments may still leave the disk. */
  readonly isPreserved?: boolean
  /** Null unless cleanup.policy contains compact. */
  readonly compaction: CompactionSettings | null
  /** Null unless sealed segments go to the object store. */
  readonly archive: ArchiveSettings | null
  /** `tier.stores`: the object stores that hold the archive. Empty keeps the current ones. */
  readonly stores: readonly string[]
  /** `tier.ack.stores`: how many stores must hold a segment before it is deleted locally. */
  readonly ackStores: number
  /** `tier.cold.after.ms` and the items of `tier.cold.class`. Absent unless segments go cold. */
  readonly cold?: { readonly afterMs: number; readonly classes: readonly string[] }
  /** `tier.lock.mode`. Absent unless segments are locked. */
  readonly lockMode?: LockMode
  /** With `ackAfter: 'memory'`, the log flushes after `flushMs` or `flushBytes`. */
  readonly flushMs: number
  readonly flushBytes: number
  readonly producerExpirationMs: number
  /** Whether the topic's records are remote or have ever been. See record/placeholder.ts. */
  readonly mayHavePlaceholders?: boolean
}

/** Identifies a partition. */
export interface PartitionIdentity {
  /** UUID text. */
  readonly topicId: string
  readonly index: number
}

/** Directory of a partition, relative to the data directory. Paths never contain topic names. */
export const partitionDirectory = (identity: PartitionIdentity): string =>
  `topics/${identity.topicId}/${identity.index}`

/** Formats an offset as a 20-digit file name. */
export const offsetName = (base: number): string => String(base).padStart(20, '0')

/** A log as seen by the group commit at the end of a turn. */
export interface DirtyLog {
  /** Whether the log is in the store's dirty list. The store maintains this flag. */
  dirty: boolean
  /** Whether other replicas rely on this log's acknowledgements. */
  readonly isShared: boolean
  readonly settings: LogSettings
  /** Exclusive end offset of the appends that are staged or bypass the journal. */
  readonly stagedEnd: Offset
  /** The newest epoch start that is staged, or -1. */
  readonly stagedEpoch: number
  /** Commits the turn's appends without the journal and returns true, if that is their route. */
  commitToSegment(): boolean
  /** Stages the appends since the previous call. */
  stage(journal: Journal): void
  /** Reports that offsets below `end` and the start of `epoch` have reached `ackAfter`. */
  held(end: Offset, epoch: number): void
  /**
   * Reports that offsets below `end` are journaled, but maybe not synced. This satisfies acks=1.
   */
  written(end: Offset): void
  /** Reports that the staged appends are waiting for disk space, possibly for a long time. */
  delayed(): void
  /** Writes cached bytes to the segment file. Used for `memory` topics. */
  flush(): Promise<void>
  readonly unflushedBytes: number
}

/** The stop file as seen by partition recovery. */
export interface StopFrames {
  /** Calls `onFrame` for each frame of the partition, in order. */
  replay(
    identity: PartitionIdentity,
    onFrame: (frame: Frame, payload: Uint8Array) => Promise<void>,
  ): Promise<void>
  /**
   * Returns the durable length, at the last shutdown, of the segment at `segmentBase`. Later bytes
   * come from the frames. Returns null if the length must be derived from the segment file.
   */
  syncedTo(identity: PartitionIdentity, segmentBase: number): number | null
  /** Whether the stop file holds all unsynced data of the partition, so opening needs no sync. */
  covers(identity: PartitionIdentity): boolean
  /** Returns the generation of an unopened partition's frames, or null if it has none. */
  generationOf(identity: PartitionIdentity): number | null
  /** Marks the partition as open. Its log is responsible for the frames' data from now on. */
  markOpened(identity: PartitionIdentity): void
}

/** The services that the store provides to a partition log. */
export interface LogHost extends SegmentHost {
  readonly clock: Clock
  readonly crypto: Crypto
  readonly journal: Journal
  readonly ledger: Ledger
  readonly damage: DamageRegistry
  /** Limits the number of truncations that read their segments at the same time. */
  readonly truncations: Semaphore
  /** Whether the store is closing or has failed. */
  readonly stopped: boolean
  readonly failure: Error | null
  /** A log whose commits average this many bytes skips the journal. */
  readonly largeCommitBytes: number
  /** Whether such a log may write over the files of its deleted segments. */
  readonly recyclesFiles: boolean
  readonly cursor: BatchCursor
  /** The segment data that was unsynced at the last clean shutdown. */
  readonly stopFile: StopFrames
  /** Indexes of sealed segments in memory. */
  readonly indexes: IndexCache
  /** Drops a closed segment from the read cache. */
  forgetReads(readKey: string): void
  /** Includes the log in the group commit at the end of this turn. */
  markDirty(log: DirtyLog): void
  /** Whether the large commits of a log with these settings should skip the journal now. */
  gainsFromSkipping(settings: LogSettings): boolean
  /** Writes the staged mark of a round. Returns false if the store has failed. */
  commitMark(log: DirtyLog, roundMs: number): boolean
  /**
   * Supervises a background task.
   * After a transient failure, `retry` is called once the disk can be written again.
   */
  background(name: string, work: Promise<void>, retry?: () => void): void
  /**
   * Runs `write` until it succeeds, waiting while the disk is full. Throws `closed` if `owner` or
   * the store closes meanwhile. A permanent error fails the store. By default, a delay is logged.
   */
  retry(
    write: () => Promise<void>,
    owner?: { readonly closed: boolean },
    onDelay?: (error: OperatingError) => void,
  ): Promise<void>
  /** Runs a write that lets segments be deleted. On a full disk the ballast makes room for it. */
  makingRoom(write: () => Promise<void>): Promise<void>
  /** Durably records a partition's start offsets. A transient error means that nothing changed. */
  saveLogStart(identity: PartitionIdentity, starts: LogStarts): Promise<void>
}
