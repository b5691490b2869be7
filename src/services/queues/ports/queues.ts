// The Queues port lets a client without a session use a queue group as a queue. A receipt names one
// lease on one record, so any broker can settle it. Only a gateway inside a broker has the port.
// Other gateways forward the request. Errors are those of the Upstream port.
import type { Requester } from '../../../ports/upstream.ts'

/** A queue is one queue group's view of one topic. */
export interface QueueCall {
  readonly topic: string
  readonly group: string
  /** The duration of new and extended leases. 0 stands for the group's setting. */
  readonly leaseMs: number
}

/** The limits of one receive. */
export interface ReceiveLimits {
  readonly recordsMax: number
  /** Maximum size of keys, values and headers. The first record may exceed it. */
  readonly bytesMax: number
  /** How long to wait for the first record. */
  readonly waitMs: number
  /** The worker sends `start` before it runs a suspect. Until then the delivery does not count. */
  readonly parksSuspects?: boolean
  /** A record is leased only once all earlier ones of its key and partition are done or dead. */
  readonly isOrdered?: boolean
  /** The time after which a wait starts again. A caller that raises it follows the metadata. */
  readonly pollMs?: number
}

/** A record of a queue. The caller owns its bytes. */
export interface Job {
  readonly partition: number
  readonly offset: number
  /** The number of deliveries, including this one. */
  readonly deliveries: number
  readonly timestampMs: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly { readonly key: Uint8Array; readonly value: Uint8Array | null }[]
}

/** A record under a lease. */
export interface LeasedRecord extends Job {
  readonly receipt: string
  /** The job may have killed its workers, so it should run alone. */
  readonly isSuspect: boolean
  /** It is a dead job that was sent back. */
  readonly isRetry?: true
}

/** The ways in which a job is given up: by a worker, or by a failure of its last delivery. */
export const DEATHS = ['rejected', 'released', 'timed out'] as const

/** A job that was given up. */
export interface DeadJob extends Job {
  readonly reason: (typeof DEATHS)[number]
  /** The last error that a worker has reported, or ''. */
  readonly error: string
  readonly failedMs: number
  /** False if the record was deleted or unreadable by then. Such a job is never delivered. */
  readonly hasRecord: boolean
}

/** A page of the dead jobs of a queue, oldest first. */
export interface DeadJobs {
  readonly count: number
  /** The jobs that were sent back and are not settled yet. */
  readonly retrying: number
  readonly jobs: readonly DeadJob[]
  /** The `from` of the next page, or null. */
  readonly next: number | null
}

/** The start of the names of the hidden topics that hold the dead jobs of one queue each. */
export const DEAD_JOBS_PREFIX = '__dead_jobs.'

/** The start of the ids of the groups in which brokers work. Clients can only describe them. */
export const BROKER_GROUP_PREFIX = '__stratalog.'

/** Whether brokers work in a group. Its workers decide by themselves when they give a job up. */
export const isBrokerGroup = (group: string): boolean => group.startsWith(BROKER_GROUP_PREFIX)

/** The longest delay of a release. */
export const DELAY_MS_MAX = 86_400_000
/** A worker's error is truncated to this many characters. */
export const ERROR_LENGTH_MAX = 1000

/** The result of a receive. */
export interface Received {
  readonly leaseMs: number
  readonly records: readonly LeasedRecord[]
}

/** The actions of a worker on a lease. */
export const QUEUE_ACTIONS = ['acknowledge', 'release', 'reject', 'extend', 'start'] as const

/**
 * An action on a lease. Two count no delivery: `undo` ends all leases of a lost response, and
 * `defer` releases one record.
 */
export interface Settlement {
  readonly receipt: string
  readonly action: (typeof QUEUE_ACTIONS)[number] | 'undo' | 'defer'
  /** How long a released record waits. */
  readonly delayMs?: number
  /** Why the record is released or rejected. */
  readonly error?: string
}

/**
 * The outcomes of a settlement:
 *
 *   done          The action is applied. Except for an extension, it is durable. A job that it
 *                 gives up is among the dead jobs.
 *   expired       The lease has ended, so nothing changed. An earlier request may have settled it.
 *   invalid       This queue issued no such receipt.
 *   refused       The group's settings forbid extensions, or an older broker would ignore a delay.
 *   unavailable   The action may or may not be applied. It is safe to repeat.
 */
export const QUEUE_OUTCOMES = ['done', 'expired', 'invalid', 'refused', 'unavailable'] as const
/** See `QUEUE_OUTCOMES`. */
export type QueueOutcome = (typeof QUEUE_OUTCOMES)[number]

/** The queues of a cluster. */
export interface Queues {
  /** Leases records, and creates the group if necessary. An aborted call holds no lease. */
  receive(queue: QueueCall, limits: ReceiveLimits, signal: AbortSignal): Promise<Received>
  /** Returns one outcome for each settlement. The receipts must be distinct. */
  settle(queue: QueueCall, settlements: readonly Settlement[]): Promise<readonly QueueOutcome[]>
  /** Lists dead jobs. The first page has `from` 0. */
  deadJobs(
    queue: QueueCall,
    page: { readonly from: number; readonly limit: number },
  ): Promise<DeadJobs>
  /** Makes all dead jobs available to this queue again. Returns their number. */
  retryDead(queue: QueueCall, by?: Requester): Promise<number>
  /** Deletes all dead jobs. Returns their number, or null if some are still being retried. */
  dropDead(queue: QueueCall, by?: Requester): Promise<number | null>
}
