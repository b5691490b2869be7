// The types of the admin routes of transactions. `/v1/transactions` runs them.
import type { Gathered, Window } from '../../groups/ports/admin.ts'

/** The routes of transactions. */
export interface TransactionRoutes {
  'GET /v1/admin/transactions': { query: Window; response: TransactionList }
  'POST /v1/admin/transactions/abort': { body: LiveTransaction }
  'POST /v1/admin/transactions/abort-hanging': { body: HangingTransaction }
}

/** Names a live transaction. `startedMs` keeps an abort from hitting the producer's next one. */
export interface LiveTransaction {
  readonly transactionalId: string
  readonly startedMs: number
}

/** Names a transaction that a partition has open, although no coordinator knows it. */
export interface HangingTransaction {
  readonly topic: string
  readonly partition: number
  readonly producerId: number
  readonly firstOffset: number
  /** Aborts it although a coordinator is unavailable. */
  readonly force?: boolean
}

/** An open transaction. A hanging one has a row for each partition. */
export interface TransactionRow {
  readonly transactionalId: string | null
  readonly state: 'Ongoing' | 'PrepareCommit' | 'PrepareAbort' | 'Hanging'
  readonly producerId: number
  readonly producerEpoch: number
  /** Time since its start. For a hanging one, time since the timestamp of its last record. */
  readonly ageMs: number
  readonly timeoutMs: number | null
  /** The first few of `partitionCount` partitions. */
  readonly partitions: readonly { readonly topic: string; readonly partition: number }[]
  readonly partitionCount: number
  /** The body that aborts it. Null if it is decided, or if the caller lacks the right. */
  readonly abort: LiveTransaction | HangingTransaction | null
}

/** A page of open transactions: the hanging ones, and then the oldest. */
export interface TransactionList extends Gathered {
  readonly transactions: readonly TransactionRow[]
}
