// The contract between the coordinator and a modern group: a consumer (KIP-848), share (KIP-932) or
// streams (KIP-1071) group, whose partitions the broker assigns. The shard keeps the group's live
// records as bytes. It replays, rewrites and deletes them, and builds the group from them.
//
// A crash can keep any prefix of the records of one change, so a type orders them:
//   1. The group's metadata record comes first. Without it the other records are discarded. Its new
//      epoch makes the next coordinator compute the target assignment again.
//   2. Members' records follow. `restore` accepts a member that lacks some of its records.
//   3. The epoch of the target assignment comes after the members' targets.
//
// Only the records without a name move to another partition or into a snapshot. Members rejoin.
import type { Input, Schema } from '../../../../wire/schema.ts'
import type { ClassicGroup } from '../classic/group.ts'
import type { Instant, JoinEvent, JoinReply, MemberIdentity } from '../classic/types.ts'
import type { StoredGroup, SyncEvent, SyncReply } from '../classic/types.ts'
import type { OffsetOwner, TopicPartition } from '../offsets.ts'
import type { Deadlines } from './deadlines.ts'

/** The types of modern groups, spelled as in ListGroups. */
export type ModernType = 'consumer' | 'share' | 'streams'

/** A failed request, with the field names of Kafka's responses. */
export interface Refusal {
  readonly errorCode: number
  readonly errorMessage: string | null
}

/** A topic that exists in the metadata. */
export interface KnownTopic {
  readonly topic: string
  readonly topicId: string
  /** Partitions are numbered [0, partitions). */
  readonly partitions: number
}

/** Finds topics by name or id. Returns undefined for an unknown topic. */
export interface TopicLookup {
  byName(topic: string): KnownTopic | undefined
  byId(topicId: string): KnownTopic | undefined
}

/** The topics of the cluster. A group compares `version` on each heartbeat. */
export interface TopicCatalog extends TopicLookup {
  /** Changes when a topic is created or deleted, or gains partitions. It is never negative. */
  version(): number
  names(): Iterable<string>
}

/** The effective settings of one group. Each type reads its own. */
export interface ModernSettings {
  readonly consumerSessionMs: number
  readonly consumerHeartbeatMs: number
  readonly consumerAssignmentIntervalMs: number
  readonly queueSessionMs: number
  readonly queueHeartbeatMs: number
  readonly queueAssignmentIntervalMs: number
  readonly streamsSessionMs: number
  readonly streamsHeartbeatMs: number
  readonly streamsAssignmentIntervalMs: number
  readonly streamsStandbyReplicas: number
  readonly streamsInitialDelayMs: number
}

/** The ports that only modern groups use. */
export interface ModernPorts {
  readonly topics: TopicCatalog
  settings(groupId: string): ModernSettings
  /** Imports the code of a type. The coordinator calls it on first use. */
  load(type: ModernType): Promise<GroupType>
}

/**
 * A group's access to its records and to the cluster. A record's `type` is the `apiKey` of Kafka's
 * schema. Its `name` is the second field of its key, such as a member id, or null if it has none.
 */
export interface GroupHost {
  readonly groupId: string
  readonly topics: TopicCatalog
  settings(): ModernSettings
  /**
   * Adds a record to the current change, unless the log has the same value. The name must be
   * storable. If a record or a string is too long, the change is dropped and the group restored.
   */
  put<T>(type: number, name: string | null, schema: Schema<T>, value: Input<T>): void
  /** Adds a tombstone to the current change, unless the log lacks the key. */
  delete(type: number, name: string | null): void
  /** Returns the values of one type by name, as of the last change. No name becomes "". */
  read<T>(type: number, schema: Schema<T>): Map<string, T>
}

/** The partitions of an offset commit, and whether its version has member epochs (9 or later). */
export interface CommitScope {
  readonly items: readonly (TopicPartition & { readonly topicId: string | null })[]
  readonly isBeforeEpochs?: boolean
}

/** Serves the classic protocol within a modern group. Each request is a change of the group. */
export interface ClassicService {
  join(
    request: Omit<JoinEvent, 'at' | 'ticket' | 'freshMemberId'>,
    freshMemberId: string,
    at: Instant,
  ): JoinReply
  sync(request: Omit<SyncEvent, 'at' | 'ticket'>, at: Instant): SyncReply
  heartbeat(identity: MemberIdentity, generation: number, at: Instant): number
  leave(leaving: readonly MemberIdentity[], at: Instant): readonly number[]
  /** Returns the classic group that should replace this one after the last change, or null. */
  takeDowngrade(at: Instant): StoredGroup | null
}

/**
 * A modern group. It may write records only in `expire` and within `GroupCoordinator.change`.
 * `state` must be "Empty" exactly if it has no members.
 */
export interface ModernGroup extends OffsetOwner {
  readonly type: ModernType
  readonly classic?: ClassicService
  readonly memberCount: number
  /** A group that is restored after a dropped change inherits them. */
  readonly deadlines: Deadlines
  /** Whether the group may expire once it has no offsets. */
  readonly isVacant: boolean
  /** The monotonic time at which to call `expire` next, or Infinity. */
  readonly earliestMs: number
  /** Processes the deadlines that have passed. It may be called early. */
  expire(at: Instant): void
  /** Extends all deadlines after a coordinator stall. */
  extendDeadlines(byMs: number, at: Instant): void
  /** Returns the error code of an offset commit. */
  checkCommit(
    identity: MemberIdentity,
    epoch: number,
    at: Instant,
    isTransactional: boolean,
    scope: CommitScope,
  ): number
  /** Returns the error code of an OffsetFetch that names a member or an epoch. */
  checkFetch(memberId: string, epoch: number): number
}

/** The code of one type of modern group. */
export interface GroupType {
  /**
   * Builds a group from its records, with a new session for each member. It writes nothing. A new
   * group has no records, and exists only once a change has written its metadata record.
   */
  restore(host: GroupHost, at: Instant): ModernGroup
  /** Builds a group from a classic one with members. It writes nothing if it refuses. */
  convert?(classic: ClassicGroup, host: GroupHost, at: Instant): ModernGroup | Refusal
}
