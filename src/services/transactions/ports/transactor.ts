// The Transactor port runs a whole transaction in one call. Only a gateway inside a broker has it.
// Other gateways forward the request, so no transaction ever depends on a gateway.
//
// Errors are those of the Upstream port. After `fenced` the outcome is unknown, and the same call
// finds it out. After any other error this call has committed nothing, and never will.
import type { GroupOffset, Place } from '../../../ports/upstream.ts'

/** One batch without a producer id. Those of one partition are appended in their order. */
export interface PlacedBatch extends Place {
  readonly batch: Uint8Array
}

/** The `expected` value of a partition in which the group has no offset. */
export const NO_OFFSET = -1
/** The `expected` value that sets no condition. */
export const ANY_OFFSET = -2

/** An offset that is committed only if the group's current one is `expected`. */
export interface ConditionalOffset extends GroupOffset {
  readonly expected: number
}

/** The records and offsets that are committed together. */
export interface Transaction {
  /** A short hash that identifies the transaction and its retries. */
  readonly key: string
  /** A short hash of the content, which reveals a reused key. */
  readonly digest: string
  readonly batches: readonly PlacedBatch[]
  /** The group of `offsets`. */
  readonly group: string
  readonly offsets: readonly ConditionalOffset[]
}

/** The offsets `[baseOffset, endOffset)` of a committed batch. */
export interface PlacedRange extends Place {
  readonly baseOffset: number
  readonly endOffset: number
}

/** The end of a transaction. Only `committed` means that this call has changed anything. */
export interface TransactionResult {
  readonly state: 'committed' | 'duplicate' | 'key reused' | 'conflict'
  /** The offsets of the records. A duplicate has the original's. */
  readonly ranges: readonly PlacedRange[]
  /** In a conflict, the group's offsets that differ from the expected ones. */
  readonly conflicts: readonly GroupOffset[]
}

/** Runs transactions. */
export interface Transactor {
  /** Takes no abort signal, because a transaction that has begun must end at once. */
  transact(transaction: Transaction): Promise<TransactionResult>
}

/** The route that runs a transaction. */
export const TRANSACTIONS_PATH = '/v1/transactions'
