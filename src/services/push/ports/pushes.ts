// The types of pushes, as commands, admin routes and the console see them. Requests travel in the
// Pushes API (wire/pushes.ts). Secrets only go in: no type of a result has room for one.
import type { DeadJob } from '../../queues/ports/queues.ts'

/** How a push delivers. */
export interface PushOptions {
  /** Maximum records in a request. Above 1, every body is a batch. */
  readonly batch: number
  /** Whether a record waits for the earlier ones of its key in its partition. */
  readonly ordered: boolean
  /** A record is sent only if it has all these headers, named in any case, or is a dead job. */
  readonly filter: Readonly<Record<string, string>>
  /** Maximum requests at once. */
  readonly concurrency: number
  /** Maximum requests a second, or 0 for no limit. */
  readonly rate: number
  /** The time limit of an attempt. */
  readonly timeoutMs: number
  /** A record becomes a dead job after so many attempts that count against it. */
  readonly attempts: number
}

/** The options that a new push has unless its request names them. 25 attempts span 3 days. */
export const PUSH_DEFAULTS: PushOptions = {
  batch: 1,
  ordered: false,
  filter: {},
  concurrency: 16,
  rate: 0,
  timeoutMs: 15_000,
  attempts: 25,
}

/** The smallest and the largest value of each option that is an integer. */
export const PUSH_RANGES = {
  batch: [1, 1000],
  concurrency: [1, 256],
  rate: [0, 100_000],
  timeoutMs: [100, 30_000],
  attempts: [1, 100],
} as const

/** The form of a push's name. */
export const PUSH_NAME: RegExp = /^[A-Za-z0-9][\w.-]{0,99}$/

/** Where a push sends. It is secret, apart from the URL's origin and path. */
export interface PushTarget {
  readonly url: string
  /** One signing secret as `whsec_BASE64`, or two while the receiver changes over. */
  readonly secrets: readonly string[]
  /** Fixed headers for the receiver's own login. */
  readonly headers: Readonly<Record<string, string>>
}

/** A place in every partition. An offset outside of a partition stands for its nearer end. */
export type PushFrom = 'start' | 'end' | { readonly offset: number } | { readonly timeMs: number }

/** A push, as the metadata stores it. */
export interface PushDefinition {
  readonly name: string
  readonly topic: string
  /** The origin and the path of the URL. */
  readonly url: string
  readonly headerNames: readonly string[]
  readonly secretCount: number
  readonly options: PushOptions
  /** The principal with whose rights it runs: the last one that has created or altered it. */
  readonly author: string
  /** In Unix milliseconds. */
  readonly createdMs: number
  /** Rises with each change of the above or of `paused`, also across pushes of one name. */
  readonly revision: number
  /** Why a user has paused it, `gone` after the status 410, or null. */
  readonly paused: string | null
  /**
   * The offsets that were deleted or compacted before their delivery, since the last `drop`. Some
   * may have been markers, aborted or filtered. It is null if their number is unknown, because the
   * topic was deleted or restored empty, or the gap of a restore lies among them.
   */
  readonly lost: number | null
}

/**
 * The states of a push:
 *
 *   running   It delivers, or has nothing to deliver.
 *   failing   The receiver accepts nothing or asks for a long wait, or the topic cannot be read.
 *   paused    A user has paused it, until a user resumes it.
 *   gone      The status 410 has paused it, until a user resumes it.
 *   standby   Its topic is a mirror, or has moved to another cluster.
 *   blocked   It lacks a right, its secrets, or a topic that never reuses offsets.
 *   unknown   The broker that runs it does not respond, or has not measured it yet.
 */
export const PUSH_STATES = [
  'running',
  'failing',
  'paused',
  'gone',
  'standby',
  'blocked',
  'unknown',
] as const

/** One request to the receiver. */
export interface PushAttempt {
  /** When it began, in Unix milliseconds. */
  readonly atMs: number
  readonly durationMs: number
  /** The status of the response, or null if there was none. */
  readonly status: number | null
  /** Why it has failed, or '' after a success. */
  readonly error: string
  readonly records: number
  /** Its first record, and the number of that record's attempt. All are -1 for a test. */
  readonly partition: number
  readonly offset: number
  readonly attempt: number
}

/** A push and its progress. A number that is not known yet is null. */
export interface PushStatus extends PushDefinition {
  readonly state: (typeof PUSH_STATES)[number]
  /** The cause of the state and its remedy, or '' while it is running. */
  readonly reason: string
  /** The broker that runs it, or -1. */
  readonly broker: number
  /** The offsets that are neither delivered nor dead, and the dead jobs that are replayed. */
  readonly lagRecords: number | null
  /** The age of the oldest of them, or 0 if there is none. */
  readonly lagSeconds: number | null
  /** How much of its retention, by time or by size, that record has used. It is lost at 1. */
  readonly retentionUsed: number | null
  readonly deadJobs: number | null
  /** The latest attempts of that broker, newest first. A listing has none. */
  readonly recent: readonly PushAttempt[]
}

/** The outcome of a change. */
export interface PushChanged {
  readonly push: PushDefinition
  /** The names of the options, and of `url`, `secrets`, `headers` and `author`, that differ now. */
  readonly changes: readonly string[]
  /** Sentences for the user. */
  readonly notes: readonly string[]
}

/** A page of dead jobs, oldest first, without their records. */
export interface PushDeadJobs {
  readonly count: number
  /** The jobs that were replayed and are not settled yet. */
  readonly retrying: number
  readonly jobs: readonly Omit<DeadJob, 'key' | 'value' | 'headers'>[]
  /** The `from` of the next page, or null. */
  readonly next: number | null
}

interface Named {
  readonly name: string
}

/** The members that `create` and `alter` share. `dryRun` checks all and changes nothing. */
export interface PushChange extends Named, Partial<PushTarget> {
  readonly options?: Partial<PushOptions>
  readonly dryRun?: boolean
}

/**
 * The request and the result of each action. Describe on `/pushes/NAME` allows `list`, `describe`
 * and `dead`, and Alter all. `create`, `alter`, `resume` and `replay` also need Read on the topic.
 */
export interface PushActions {
  /** The pushes that the caller may describe, by name. Their numbers may be some minutes old. */
  list: { request: object; result: readonly PushStatus[] }
  describe: { request: Named; result: PushStatus }
  /**
   * Starts at `from`. The default is the end, or the progress that a link has copied. A repetition
   * changes nothing, and another push of that name gets DUPLICATE_RESOURCE.
   */
  create: {
    request: PushChange &
      Pick<PushTarget, 'url' | 'secrets'> & { readonly topic: string; readonly from?: PushFrom }
    result: PushChanged
  }
  /**
   * Replaces the members that it has, and makes the caller the author. Another `url` needs
   * `secrets`, and keeps no header.
   */
  alter: { request: PushChange; result: PushChanged }
  pause: { request: Named; result: PushChanged }
  /** Also ends the waits of the records that have failed. `skip` makes one a dead job. */
  resume: {
    request: Named & { readonly skip?: Pick<PushAttempt, 'partition' | 'offset'> }
    result: PushChanged
  }
  /**
   * Sends the dead jobs again, or all records from a place on, whose delivery ends their jobs.
   * It moves no partition forward.
   * `records` counts the jobs, or the offsets that were done and now come again. It is null if the
   * gap of a restore hides their number. `notes` says if the topic may lack records.
   */
  replay: {
    request: Named & { readonly from: PushFrom | 'dead' }
    result: { readonly records: number | null; readonly notes?: readonly string[] }
  }
  /** Makes one attempt with a made-up record, also while the push is paused or on standby. */
  test: { request: Named; result: PushAttempt }
  /** Deletes the push with its progress and its dead jobs. */
  delete: { request: Named; result: PushChanged }
  /** The first page has `from` 0. `limit` is at most 1,000, and 100 by default. */
  dead: {
    request: Named & { readonly from?: number; readonly limit?: number }
    result: PushDeadJobs
  }
  /** Deletes the dead jobs, and counts them. It also clears `lost`. */
  drop: { request: Named; result: { readonly records: number } }
}

/** A request to the Pushes API. An unknown name gets RESOURCE_NOT_FOUND. */
export type PushRequest<Action extends keyof PushActions = keyof PushActions> = {
  [One in Action]: { readonly action: One } & PushActions[One]['request']
}[Action]

/** The result of an action. */
export type PushResult<Action extends keyof PushActions> = PushActions[Action]['result']
