// A record under a lease, and the words for what a worker can do with it.
import { LogRecord, type RecordJson } from '../records.ts'

/** An action on a lease. */
export type Action = 'acknowledge' | 'release' | 'reject' | 'extend' | 'start'

/** The options of a release. */
export interface ReleaseOptions {
  /** How long the record waits for its next delivery, up to a day. Defaults to 0. */
  readonly delayMs?: number
  /** The cause. The job keeps its first 1,000 characters if it is given up. */
  readonly error?: unknown
}

const DELAY_MS_MAX = 86_400_000

/** Returns a delay in whole ms. Throws RangeError unless it is from 0 to a day. */
export function checkedDelay(delayMs: number): number {
  if (delayMs >= 0 && delayMs <= DELAY_MS_MAX) return Math.ceil(delayMs)
  throw new RangeError(`delayMs must be from 0 to ${DELAY_MS_MAX}`)
}

/**
 * The outcome of an action. Only `done` means that it was applied. `expired` means that the lease
 * had ended, possibly through an earlier attempt. `invalid` is a receipt that this queue never
 * issued. `refused` is an extension that the group forbids, or a delay that an older server would
 * ignore. `unavailable` is an unknown outcome.
 */
export type Outcome = 'done' | 'expired' | 'invalid' | 'refused' | 'unavailable'

/** A leased record in the gateway's JSON. */
export interface LeaseJson extends RecordJson {
  readonly receipt: string
  readonly partition: number
  readonly deliveries: number
  readonly suspect?: boolean
}

/** A record that one worker has to itself for `leaseMs`. */
export interface QueueRecord extends LogRecord {
  /** Names this lease. Anyone who has it and may use the queue can settle the record. */
  readonly receipt: string
  /** The number of deliveries, including this one. */
  readonly deliveries: number
  readonly leaseMs: number
  /** The job may have killed its workers, so it should run alone. */
  readonly suspect: boolean
}

/** How a job was given up. */
export interface Fate {
  readonly deliveries: number
  /** How its last delivery ended. */
  readonly reason: 'rejected' | 'released' | 'timed out'
  /** The last error that a worker has reported, or ''. */
  readonly error: string
  /** Ms since 1970. */
  readonly failedAt: number
  /** False if the record was deleted or unreadable by then. */
  readonly hasRecord: boolean
}

/** A dead job in the gateway's JSON. */
export type DeadJobJson = RecordJson & Fate & { readonly partition: number }

/** A page of a queue's dead jobs, oldest first. */
export interface DeadJobs<Job = LogRecord & Fate> {
  /** All dead jobs of the queue. */
  readonly count: number
  /** The jobs that were sent back and are not settled yet. */
  readonly retrying: number
  readonly jobs: readonly Job[]
  /** The `from` of the next page, or null. */
  readonly next: number | null
}

/** Decodes a dead job. */
export function deadJob(json: DeadJobJson): LogRecord & Fate {
  const { deliveries, reason, error, failedAt, hasRecord } = json
  const fate = { deliveries, reason, error, failedAt, hasRecord }
  return Object.assign(new LogRecord(json.partition, json), fate)
}

/** Decodes a leased record. */
export function queueRecord(json: LeaseJson, leaseMs: number): QueueRecord {
  const { receipt, deliveries, partition, suspect = false } = json
  return Object.assign(new LogRecord(partition, json), { receipt, deliveries, leaseMs, suspect })
}
