// The types of the admin routes of groups. A position is a committed offset, or the start offset of
// a share group. Lag counts up to the high watermark, as in Kafka's tools.
import type { MissingBroker } from '../../../ports/admin/routes.ts'

/** The routes of groups. */
export interface GroupRoutes {
  'GET /v1/admin/groups': { query: GroupFilter & Window; response: GroupList }
  'GET /v1/admin/groups/{group}': { query: GroupPage; response: GroupDetail }
  'DELETE /v1/admin/groups/{group}': object
  'GET /v1/admin/groups/{group}/reset': { query: ResetQuery; response: ResetPlan }
  'POST /v1/admin/groups/{group}/reset': { body: Reset }
}

/** The types of groups, by Kafka's names. */
export const GROUP_TYPES = ['classic', 'consumer', 'share', 'streams'] as const
/** The protocol through which a group's members get their assignments. */
export type GroupType = (typeof GROUP_TYPES)[number]

/** The items `[offset, offset + limit)` of a list. */
export interface Window {
  readonly offset: number
  readonly limit: number
}

/** Selects groups. `search` and `state` ignore case. */
export interface GroupFilter {
  /** A part of the name. */
  readonly search?: string
  readonly type?: GroupType
  readonly state?: string
  /** A topic that the group reads or has positions in. */
  readonly topic?: string
}

/** A group as its coordinator lists it. */
export interface GroupSummary {
  readonly group: string
  readonly type: GroupType
  /** As in ListGroups, such as `Stable` or `Empty`. */
  readonly state: string
  readonly coordinator: number
  readonly memberCount: number
}

/** A group in a list. With a topic in the filter, `lag` covers only that topic. */
export interface GroupRow extends GroupSummary {
  /** The first few of `topicCount` topics. */
  readonly topics: readonly string[]
  readonly topicCount: number
  /** Null if the group has no position, or a partition is unavailable. */
  readonly lag: number | null
}

/** A page of a list that several brokers contribute to. */
export interface Gathered {
  readonly total: number
  readonly missing: readonly MissingBroker[]
  /** Whether a coordinator was unavailable, so that some items may be missing. */
  readonly isPartial: boolean
  /** Whether more items match than a broker reports. */
  readonly isCut: boolean
}

/** A page of groups, sorted by name. */
export interface GroupList extends Gathered {
  readonly groups: readonly GroupRow[]
}

/** A member. Assignments have entries such as `orders:0,1`, or `active/0:1,2` for tasks. */
export interface GroupMember {
  readonly memberId: string
  readonly instanceId: string | null
  readonly clientId: string
  readonly clientHost: string
  readonly assignment: readonly string[]
  /** The assignment that it is moving to. Null if the type has none. */
  readonly target: readonly string[] | null
  /** The lag of the partitions that it has to itself. */
  readonly lag: number | null
}

/** A group's progress in one partition. `end` is null while the partition has no leader. */
export interface GroupPartition {
  readonly topic: string
  readonly partition: number
  readonly offset: number | null
  readonly end: number | null
  readonly lag: number | null
  readonly memberId: string | null
  readonly clientId: string | null
}

/** The orders of a group's partitions. A `-` means descending. */
export const PARTITION_ORDERS = ['partition', '-partition', 'lag', '-lag'] as const

/** Selects a page of a group's partitions, and the same page of its members. */
export interface GroupPage extends Window {
  readonly sort: (typeof PARTITION_ORDERS)[number]
}

/** One group. */
export interface GroupDetail extends GroupSummary {
  readonly assignor: string
  readonly lag: number | null
  /** At most 1,000 topics, with their numbers of partitions. */
  readonly topics: readonly { readonly topic: string; readonly partitions: number }[]
  readonly members: readonly GroupMember[]
  readonly partitionCount: number
  readonly partitions: readonly GroupPartition[]
  /** The caller's rights on the group. */
  readonly may: { readonly reset: boolean; readonly delete: boolean }
}

/** The kinds of resets. The last three take a value. */
export const RESET_TARGETS = ['earliest', 'latest', 'time', 'offset', 'shift'] as const

/** Maximum partitions of one reset. */
export const RESET_MAX = 10_000

/** A reset to preview. */
export interface ResetQuery {
  readonly to: (typeof RESET_TARGETS)[number]
  /** Unix ms, an offset, or a number of offsets that may be negative. */
  readonly value?: number
  /** Without it, the reset covers every partition in which the group has a position. */
  readonly topic?: string
  readonly partition?: number
}

/** A new position. */
export interface NewOffset {
  readonly topic: string
  /** With it, the offset cannot reach a later topic of the same name. */
  readonly topicId?: string
  readonly partition: number
  readonly offset: number
}

/** The positions to set. */
export interface Reset {
  readonly offsets: readonly NewOffset[]
}

/** A new position in a preview, with the old one and the partition's range `[start, end]`. */
export interface PlannedOffset extends NewOffset {
  readonly before: number | null
  readonly start: number
  readonly end: number
}

/** The preview of a reset. A shift omits the partitions without a position. */
export interface ResetPlan {
  readonly offsets: readonly PlannedOffset[]
}
