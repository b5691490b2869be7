// The types of the admin routes of topics. `/v1/topics` creates and deletes them. Like those
// routes, they hide the topics of coordinators.
import type { LockMode } from '../keeping.ts'
import type { MissingBroker } from './routes.ts'

/** The routes of topics. */
export interface TopicRoutes {
  'GET /v1/admin/topics': { query: TopicQuery; response: TopicList }
  'GET /v1/admin/topics/{topic}': { response: TopicDetail }
  'GET /v1/admin/topics/{topic}/partitions': { query: Paging; response: PartitionList }
  'POST /v1/admin/topics/{topic}/partitions': { query: TopicId; body: Growth }
  'GET /v1/admin/topics/{topic}/cost': { response: TopicCost }
  'GET /v1/admin/topics/{topic}/settings': { response: SettingList }
  'POST /v1/admin/topics/{topic}/settings': { query: TopicId; body: SettingChange }
}

/** Spares a later topic of the same name. An older broker ignores it. */
export interface TopicId {
  readonly id?: string
}

/** Selects a page of a list. */
export interface Paging {
  readonly offset: number
  readonly limit: number
}

/** The orders of the list of topics. */
export const TOPIC_SORTS = ['name', 'partitions', 'records', 'size', 'produce', 'fetch'] as const

/** Selects topics. */
export interface TopicQuery extends Paging {
  /** A part of the name, in any case. */
  readonly filter: string
  readonly sort: (typeof TOPIC_SORTS)[number]
  readonly descending: boolean
}

/** A page of the topics that the caller may describe. */
export interface TopicList {
  /** The number of topics that match the filter. */
  readonly total: number
  readonly topics: readonly TopicSummary[]
  /** `usage` lacks the partitions that these brokers lead. */
  readonly missing: readonly MissingBroker[]
}

/** One topic. */
export interface TopicSummary {
  readonly name: string
  readonly partitions: number
  readonly replicas: number
  /** The partitions without a running leader, and the others that lack a running replica. */
  readonly offline: number
  readonly underReplicated: number
  /** The link that makes it read-only. It is `fenced` if another cluster has taken it over. */
  readonly link?: { readonly name: string; readonly state: 'mirror' | 'frozen' | 'fenced' } | null
  /** Set while a hold keeps all its records. */
  readonly isHeld?: true
  /** Null without DescribeConfigs. */
  readonly retention: TopicRetention | null
  /** Null without Read on the topic or Describe on the cluster, or if no leader answers. */
  readonly usage: TopicUsage | null
}

/** What a topic keeps. */
export interface TopicRetention {
  /** The limits of a partition. Null is unlimited. */
  readonly ms: number | null
  readonly bytes: number | null
  readonly isCompacted: boolean
  readonly isArchived: boolean
  readonly isTable: boolean
  /** Set if archived segments get locks. */
  readonly lockMode?: LockMode
  /** Set if segments move to a cold class. `classes` has the items of `tier.cold.class`. */
  readonly cold?: { readonly afterMs: number; readonly classes: readonly string[] }
}

/** The content and traffic of a topic. */
export interface TopicUsage {
  /** The number of offsets. Compaction and transactions leave some of them without a record. */
  readonly records: number
  /** One copy of the records, on disk or in the bucket. */
  readonly sizeBytes: number
  readonly bucketBytes: number
  /** Bytes per second, averaged over about five minutes. */
  readonly produceRate: number
  readonly fetchRate: number
}

/** One topic, and what the caller may do with it. */
export interface TopicDetail extends TopicSummary {
  readonly id: string
  readonly may: Readonly<Record<'read' | 'write' | 'grow' | 'configure' | 'delete', boolean>>
  readonly missing: readonly MissingBroker[]
}

/** US dollars a month. `network` is the traffic between zones. */
export interface ModeCost extends Readonly<Record<'network' | 'puts' | 'gets' | 'total', number>> {
  /** The storage of packs, also after their deletion. An older broker leaves it out. */
  readonly packs?: number
}

/** The cost of each `storage.mode`. `unhinted` is `bucket` with producers that name no zone. */
export type ModeComparison = Readonly<Record<'disk' | 'bucket' | 'unhinted', ModeCost>>

/** The cost of a topic's traffic of about the last five minutes, if it lasted for a month. */
export interface TopicCost {
  readonly mode: 'disk' | 'bucket'
  /** Bytes and batches per second. */
  readonly produceRate: number
  readonly batchRate: number
  readonly zones: number
  /** The name and the month of the price list. */
  readonly prices: string
  readonly modes: ModeComparison
  /** The reasons why the comparison may mislead. */
  readonly warnings: readonly string[]
}

/** A page of a topic's partitions. */
export interface PartitionList {
  readonly total: number
  readonly partitions: readonly PartitionStatus[]
  /** The first groups by name with a position on this page that the caller may describe. */
  readonly groups: readonly GroupPositions[]
  readonly hasMoreGroups: boolean
  readonly missing: readonly MissingBroker[]
}

/** One partition. */
export interface PartitionStatus {
  readonly partition: number
  /** Null while no running broker leads. */
  readonly leader: number | null
  readonly replicas: readonly number[]
  /** The running replicas that count towards the write quorum. */
  readonly isr: readonly number[]
  /** Null if the leader has not answered. */
  readonly offsets: PartitionOffsets | null
}

/** The bucket holds `[start, bucketEnd)` and the leader's disk `[diskStart, end)`. */
export interface PartitionOffsets {
  readonly start: number
  readonly diskStart: number
  readonly bucketEnd: number
  /** The last stable offset. An open transaction keeps it below `end`. */
  readonly stable: number
  /** The high watermark. */
  readonly end: number
}

/** The committed offsets of a group, or the start offsets of a share group. */
export interface GroupPositions {
  readonly group: string
  /** One for each partition of the page, or null. */
  readonly offsets: readonly (number | null)[]
}

/** The number of partitions that a topic should have. */
export interface Growth {
  readonly count: number
}

/** All settings of a topic, by name. */
export interface SettingList {
  readonly settings: readonly TopicSetting[]
  /** Why a leader cannot archive the topic at present, or null. */
  readonly archivingError: string | null
  /** The Iceberg table's rebuild, its need for one or what it lacks, or null. */
  readonly icebergStatus?: string | null
}

/** One setting. Values are text, as in Kafka. */
export interface TopicSetting {
  readonly name: string
  readonly value: string
  readonly source: 'topic' | 'cluster' | 'default'
  /** The value that the topic has without one of its own. */
  readonly default: string
  readonly description: string
  /** Kafka's type, such as `long`, `boolean` or `list`. */
  readonly type: string
  readonly min?: number
  readonly max?: number
  /** The allowed values, or those of a list's items. */
  readonly choices?: readonly string[]
  /** Why the setting is ignored. */
  readonly noEffect?: string
}

/** Changes settings, all or none. */
export interface SettingChange {
  /** Null returns a setting to its default. */
  readonly settings: Readonly<Record<string, string | null>>
  /** Whether to check the change without making it. */
  readonly dryRun?: boolean
  /** Allows a new, longer or stricter lock. Without it, the refusal names the cost. */
  readonly acceptsLock?: boolean
}
