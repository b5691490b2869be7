// A record under a lease, and the words for what a worker can do with it.
import { LogRecord, type RecordJson } from '../records.ts'

/** An action on a lease. */
export type Action = 'acknowledge' | 'release' | 'reject' | 'extend'

/**
 * The outcome of an action. Only `done` means that it was applied. `expired` means that the lease
 * had ended, possibly through an earlier attempt. `invalid` is a receipt that this queue never
 * issued. `refused` is an extension that the group forbids. `unavailable` is an unknown outcome.
 */
export type Outcome = 'done' | 'expired' | 'invalid' | 'refused' | 'unavailable'

/** A leased record in the gateway's JSON. */
export interface LeaseJson extends RecordJson {
  readonly receipt: string
  readonly partition: number
  readonly deliveries: number
}

/** A record that one worker has to itself for `leaseMs`. */
export interface QueueRecord extends LogRecord {
  /** Names this lease. Anyone who has it and may use the queue can settle the record. */
  readonly receipt: string
  /** The number of deliveries, including this one. */
  readonly deliveries: number
  readonly leaseMs: number
}

/** Decodes a leased record. */
export function queueRecord(json: LeaseJson, leaseMs: number): QueueRecord {
  const { receipt, deliveries, partition } = json
  return Object.assign(new LogRecord(partition, json), { receipt, deliveries, leaseMs })
}
