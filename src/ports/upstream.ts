// The Upstream port is the gateway's interface to the brokers. It works with record batches and is
// independent of HTTP, JSON and the Kafka protocol. A gateway inside a broker calls the broker
// directly. A standalone gateway calls a broker's HTTP listener.
//
// If a broker rejects an operation, it throws a KafkaError with the broker's code. Other failures
// throw an OperatingError of one of these kinds:
//   retry   No broker is reachable. Nothing was appended.
//   fenced  The outcome is unknown. The batch may have been appended.
//   closed  The caller aborted its signal, or the broker is shutting down.
//
// Contract: test/contract/upstream.ts.
import type { AdminCaller } from './admin/routes.ts'

/** Identifies a partition by topic name and index. */
export interface Place {
  readonly topic: string
  readonly partition: number
}

/** The partition of an append. */
export interface AppendPlace extends Place {
  /** The topic for which the batch was built. Another one of its name counts as unknown. */
  readonly expectedId?: string | undefined
}

/**
 * The isolation level of a reader. `read_committed` ends at the last stable offset, and omits
 * markers and aborted batches. `read_uncommitted` is the log as stored, up to the high watermark.
 */
export type IsolationLevel = 'read_committed' | 'read_uncommitted'

/** Options common to all upstream operations. */
export interface Call {
  readonly signal?: AbortSignal
  /**
   * The monotonic time at which a query fails with `retry`. Defaults to `QUERY_TIMEOUT_MS` after
   * the call, plus any long-poll wait. Writes ignore the deadline.
   */
  readonly deadlineMs?: number
  /** A hint about the caller's next read, which the implementation may prefetch. */
  readonly next?: ReadAhead
  /** Applies to `read`, `bounds` and `offsetAt`. Defaults to `read_committed`. */
  readonly isolation?: IsolationLevel
  /** A `read` for a copy. Only a broker knows which records need the header of their origin. */
  readonly marksOrigins?: boolean
  /** The client of a change of a topic. A broker audits a timeout through `changed`. */
  readonly by?: (Requester & { changed(resource: string, text: string): Promise<void> }) | undefined
  /** Names that client to a broker in another process. */
  readonly headers?: Readonly<Record<string, string>>
}

/** The client behind a change of the metadata, which must not outlast its login or its rights. */
export interface Requester {
  readonly identity: AdminCaller['identity']
  /** Throws if the broker's present metadata denies a right that the request has used. */
  readonly verify?: (() => void) | undefined
}

/** A read position in a topic whose id may still be unknown. Use a new object per request. */
export interface ReadAhead extends Place {
  readonly from: number
  readonly bytesMax: number
}

/** Whether a call opts out of `read_committed`. */
export const isUncommitted = ({ isolation }: Call): boolean => isolation === 'read_uncommitted'

/** Options of a call that reads the log as stored. */
export const UNCOMMITTED: Call = { isolation: 'read_uncommitted' }

/** The default timeout of a query. */
export const QUERY_TIMEOUT_MS = 8_000

/** Call options with a resolved deadline. */
export interface CallWithDeadline extends Call {
  readonly deadlineMs: number
}

/** Fills in the default deadline of a query that starts at `nowMs` and long-polls for `waitMs`. */
export const withDefaultDeadline = <C extends Call>(
  call: C,
  nowMs: number,
  waitMs = 0,
): C & CallWithDeadline => ({
  ...call,
  deadlineMs: call.deadlineMs ?? nowMs + waitMs + QUERY_TIMEOUT_MS,
})

/** The topic metadata that a gateway needs. */
export interface TopicInfo {
  /** A random id that is never reused. A recreated topic gets a new one. */
  readonly id: string
  readonly name: string
  /** The partition count. Partitions are numbered from 0. */
  readonly partitions: number
  /** Settings that override the defaults, keyed by their Kafka names. */
  readonly settings: Readonly<Record<string, string>>
  /** The replication factor. A single broker omits it, and the archive omits a factor of 1. */
  readonly replicas?: number
  /** One entry per partition. A single broker, the archive and lists of topics omit it. */
  readonly placement?: readonly Placement[]
  /** The id in the cluster that created the topic, if a link has copied it. */
  readonly originalId?: string | undefined
  /** Replaces `id` in the identity of idempotent requests, after a link or a restore. */
  readonly retryId?: string | undefined
  /** Its ids before restores. Receipts and the contexts of a table may name them. */
  readonly formerIds?: readonly string[] | undefined
  /** Whether it may have records that another cluster has written. */
  readonly isLinked?: true | undefined
  /** Why a link keeps clients from writing. */
  readonly readOnly?: string | undefined
  /** The records from `end` on are void in an archive that was last written before `epoch`. */
  readonly rewinds?: readonly Readonly<Record<'partition' | 'epoch' | 'end', number>>[]
}

/** The state of a topic that a change expects. */
export interface TopicCondition {
  /** Another id fails with UNKNOWN_TOPIC_OR_PARTITION. */
  readonly id?: string | undefined
  /** The items of `table.indexes`, in any order. Others fail with OPERATION_NOT_ATTEMPTED. */
  readonly indexes?: readonly string[] | undefined
}

/** The brokers of one partition, by id. */
export interface Placement {
  readonly partition: number
  /** Null while no broker leads. */
  readonly leader: number | null
  readonly replicas: readonly number[]
  /** The running replicas that count towards the write quorum. */
  readonly isr: readonly number[]
}

/** A topic to create. */
export interface NewTopicInfo {
  readonly name: string
  /** The partition count. Defaults to the broker's setting. */
  readonly partitions?: number
  /** The replication factor. Defaults to the broker's setting. */
  readonly replicas?: number
  readonly settings: Readonly<Record<string, string>>
}

/** The result of an append that the write quorum acknowledged at the topic's `ack.after` level. */
export interface Appended {
  /** The offset of the batch's first record. A duplicate reports the original batch's offset. */
  readonly baseOffset: number
  /** The offset after the batch's last record. */
  readonly endOffset: number
  /** True if the producer had already sent this sequence, so nothing was appended. */
  readonly isDuplicate: boolean
}

/** The readable offset range `[start, end)` of a partition. Invariant: start ≤ end. */
export interface Bounds {
  /** The first readable offset. */
  readonly start: number
  /** The offset after the last record visible at the call's isolation level. */
  readonly end: number
  /** The first offset on broker disks. Set if earlier records exist only in the archive. */
  readonly localStart?: number
  /** True if `end` is the archive's end, and not a broker's. Newer records may exist. */
  readonly isArchiveEnd?: boolean
}

/** Parameters of `Upstream.read`. */
export interface ReadRequest {
  /** The read starts at the batch that contains this offset, or else at the next batch. */
  readonly from: number
  /** The maximum size of the result. The first batch is returned even if it is larger. */
  readonly bytesMax: number
  /** How long to wait if no batch is available yet. 0 returns immediately. */
  readonly waitMs: number
}

/**
 * The result of a read: complete batches of one partition, exactly as acknowledged. The last one
 * may be empty, in place of a marker or an aborted batch.
 */
export interface Batches extends Bounds {
  /** Borrowed views, valid until `release`. A batch never spans two parts. */
  readonly parts: readonly Uint8Array[]
  /** The offset after the last batch, or the requested offset if the result is empty. */
  readonly nextOffset: number
  /** Releases the memory of `parts`. The caller must call this exactly once. */
  release(): void
}

/** The timestamps `[fromMs, toMs)` in Unix ms. Either bound may be infinite. */
export interface Times {
  readonly fromMs: number
  readonly toMs: number
}

/** The offsets `[from, to)`. `to` may be Infinity. */
export interface Span {
  readonly from: number
  readonly to: number
}

/** Parameters of `Upstream.spanAt`. */
export interface SpanQuery extends Times {
  /** The first offset of interest. */
  readonly from: number
}

/** A consumer group's committed offset in one partition. */
export interface GroupOffset extends Place {
  /** The next offset that the group will read. */
  readonly offset: number
  /** The metadata committed with the offset. May be empty. */
  readonly metadata: string
}

/** A committed offset together with the partition's end, for computing lag. */
export interface GroupPosition extends GroupOffset {
  /** The offset after the last record visible to consumers, or null if unknown. */
  readonly end: number | null
}

/** The broker operations available to a gateway. */
export interface Upstream {
  /** Lists all topics except internal ones, sorted by name. */
  topics(call?: Call): Promise<readonly TopicInfo[]>
  /** Returns the topic, or null if it does not exist. */
  topic(name: string, call?: Call): Promise<TopicInfo | null>
  /** The id that a name has now. Only the upstream inside a broker knows it without a request. */
  idOf?(name: string): string | undefined
  /** Creates a topic and resolves once it accepts writes. */
  createTopic(topic: NewTopicInfo, call?: Call): Promise<TopicInfo>
  /**
   * Returns the topic, creating it with the broker's defaults if necessary. Returns null if it does
   * not exist and `auto.create.topics.enable` is off.
   */
  autoCreateTopic(name: string, call?: Call): Promise<TopicInfo | null>
  /** With an `id`, a later topic of the same name counts as unknown. */
  deleteTopic(name: string, call?: Call, id?: string): Promise<void>
  /** Sets some settings of a topic. Only the upstream inside a broker can. */
  configureTopic?(
    name: string,
    settings: NewTopicInfo['settings'],
    expected?: TopicCondition,
    call?: Call,
  ): Promise<void>
  /**
   * Appends one record batch (magic 2). The caller must not modify `batch` until the promise
   * settles. The log deduplicates by producer id, epoch and sequence while it retains the
   * producer's state.
   */
  append(to: AppendPlace, batch: Uint8Array, call?: Call): Promise<Appended>
  read(from: Place, request: ReadRequest, call?: Call): Promise<Batches>
  bounds(of: Place, call?: Call): Promise<Bounds>
  /** Returns the offset of the first record at or after `timestampMs`, or else the end offset. */
  offsetAt(of: Place, timestampMs: number, call?: Call): Promise<number>
  /**
   * Returns the next offsets that may have records of some times. No such record lies between
   * `query.from` and their start. They may be none, but they end after `query.from`.
   */
  spanAt?(of: Place, query: SpanQuery, call?: Call): Promise<Span>
  /**
   * Returns a group's committed offsets in `topic`, or in all topics if `topic` is null. The result
   * is sorted by partition and is empty for an unknown group.
   */
  groupOffsets(group: string, topic: string | null, call?: Call): Promise<readonly GroupPosition[]>
  /**
   * Commits offsets on behalf of a group, like Kafka's admin tools. Throws UNKNOWN_MEMBER_ID (25)
   * if the group has active members. Commits nothing if any partition does not exist.
   */
  commitOffsets(group: string, offsets: readonly GroupOffset[], call?: Call): Promise<void>
}
