// The Queues port lets a client without a session use a share group as a queue. A receipt names one
// lease on one record, so any broker can settle it. Only a gateway inside a broker has the port.
// Other gateways forward the request. Errors are those of the Upstream port.

/** A queue is one share group's view of one topic. */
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
}

/** A record under a lease. The caller owns its bytes. */
export interface LeasedRecord {
  readonly receipt: string
  readonly partition: number
  readonly offset: number
  /** The number of deliveries, including this one. */
  readonly deliveries: number
  readonly timestampMs: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly { readonly key: Uint8Array; readonly value: Uint8Array | null }[]
}

/** The result of a receive. */
export interface Received {
  readonly leaseMs: number
  readonly records: readonly LeasedRecord[]
}

/** The actions of a worker on a lease. */
export const QUEUE_ACTIONS = ['acknowledge', 'release', 'reject', 'extend'] as const

/** An action on a lease. `undo` ends all leases of a lost response, without counting a delivery. */
export interface Settlement {
  readonly receipt: string
  readonly action: (typeof QUEUE_ACTIONS)[number] | 'undo'
}

/**
 * The outcomes of a settlement:
 *
 *   done          The action is applied. Except for an extension, it is durable.
 *   expired       The lease has ended, so nothing changed. An earlier request may have settled it.
 *   invalid       This queue issued no such receipt.
 *   refused       The group's settings forbid extensions.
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
}
