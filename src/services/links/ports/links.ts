// Links as their users see them: the definition, the requests and the status. All are plain JSON.
// The Links API carries them over Kafka's protocol, and the admin routes over HTTP.
//
//   create, reverse ──▶ active ◀──pause, resume──▶ paused
//   active, paused ──promote──▶ promoting ──source has ended──▶ finishing ──▶ promoted
//   promoting ──resume──▶ active
//   active, paused, promoting ──failover──▶ failing-over ──▶ failed-over
//
// The brokers complete `finishing` and `failing-over` by themselves, also after a crash.
import type { ClientTls } from '../../../ports/network.ts'

/**
 * The state of a link. `handed-over` is its state in the source, after a promotion. A `deleted`
 * link has left mirrors, which stay read-only until a new link adopts them or a failover ends them.
 */
export type LinkState =
  | 'active'
  | 'paused'
  | 'promoting'
  | 'finishing'
  | 'promoted'
  | 'failing-over'
  | 'failed-over'
  | 'handed-over'
  | 'deleted'

/** The choices of a link. A pattern is a name in which `*` stands for any text. `!` excludes. */
export interface LinkOptions {
  /** Brokers of the source, as `HOST:PORT`. */
  readonly from: readonly string[]
  readonly topics: readonly string[]
  readonly groups: readonly string[]
  /** The tables that take writes in both clusters. They are merged instead of mirrored. */
  readonly sharedTables: readonly string[]
  readonly acls: boolean
  readonly schemas: boolean
  /** Whether the deletion of a topic at the source deletes its mirror. */
  readonly deletions: boolean
  /** New mirrors begin at this time, in Unix milliseconds. Null is the source's log start. */
  readonly startMs: number | null
  /** The limit for all brokers together, or null. */
  readonly bytesPerSecond: number | null
}

/** The link's access to its source. No response, log or bucket contains it. */
export interface LinkCredentials {
  readonly tls?: ClientTls
  readonly login?:
    | {
        readonly mechanism: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512'
        readonly user: string
        readonly password: string
      }
    | { readonly mechanism: 'OAUTHBEARER'; readonly token: string }
}

/** A reason why a link or a topic does not advance. */
export interface Problem {
  /** A stable word for programs, such as `diverged`. */
  readonly kind: string
  readonly cause: string
  readonly remedy: string
}

/** The distance to the source. Null if it is unknown. */
export interface Lag {
  /** Offsets that the source had at the last contact, and that the mirror lacks. 0 is recent. */
  readonly lagRecords: number | null
  /** The age of the source's newest state that the mirror has in full. */
  readonly lagSeconds: number | null
}

/** One topic of a link. */
export interface TopicStatus extends Lag {
  readonly name: string
  readonly state: 'mirror' | 'stopped' | 'frozen' | 'writable' | 'fenced' | 'shared'
  readonly partitions: number
  readonly problem: Problem | null
}

/** The effect of a promotion, failover or reversal on one topic. */
export interface TopicOutcome {
  readonly name: string
  /** By partition: the end of the offsets that both clusters share. */
  readonly ends: readonly number[]
  /** The records that leave the log, and the topic that keeps them. */
  readonly savedRecords: number
  readonly savedTo: string | null
}

/** The effect of a promotion, failover or reversal, or its plan. */
export interface Cutover extends Lag {
  /** The source's state to which transactions and groups return, in Unix milliseconds, or null. */
  readonly cutMs: number | null
  readonly topics: readonly TopicOutcome[]
  /** Sentences for the operator. */
  readonly warnings: readonly string[]
}

/** A link and its progress. */
export interface LinkStatus extends Lag {
  readonly name: string
  /** Unix milliseconds. It tells this link from an earlier one of its name. */
  readonly createdMs: number
  readonly state: LinkState
  readonly options: LinkOptions
  readonly source: { readonly clusterId: string; readonly kind: 'stratalog' | 'kafka' }
  readonly problem: Problem | null
  /** The age of the cut. Groups stand there, and a failover returns transactions to it. */
  readonly cutAgeSeconds: number | null
  readonly topics: readonly TopicStatus[]
  /** The number of groups and queues that follow. */
  readonly groups: number
  /** Sentences on all that waits or is left out, such as a group that is active here. */
  readonly notes: readonly string[]
  /** The plan after a dry run, and the result once the link has ended. */
  readonly cutover: Cutover | null
}

/** An operation on links. It returns once the new state is durable, and can be repeated. */
export interface LinkRequest {
  readonly action:
    | 'list'
    | 'status'
    | 'create'
    | 'alter'
    | 'pause'
    | 'resume'
    | 'delete'
    | 'promote'
    | 'failover'
    | 'reverse'
  /** Empty for `list`. */
  readonly name: string
  /** For `create`, `alter` and `reverse`. An omitted option keeps its value or default. */
  readonly options?: Partial<LinkOptions>
  readonly credentials?: LinkCredentials
  /** For `resume`: skips the records that the source has deleted before they were copied. */
  readonly acceptLoss?: boolean
  /** For `resume`: follows a source that was emptied, restored or started from a backup. */
  readonly acceptSource?: boolean
  /** Checks the request and changes nothing. */
  readonly dryRun?: boolean
  /**
   * Lets the new source pass `reverse` on to the old one, if `options.from` is absent. These are
   * the addresses at which the old source reaches this cluster.
   */
  readonly here?: readonly string[]
}

/** The ACLs and settings of a cluster that follow its links, and that no user has declared. */
export interface Copies {
  /** Each as its `aclKey`. */
  readonly acls: readonly string[]
  /** The ACLs that a link would copy if they were missing. Older brokers name none. */
  readonly sourced?: readonly string[]
  readonly settings: readonly (readonly [topic: string, names: readonly string[]])[]
}
