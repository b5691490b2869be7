// Describes the admin routes of transactions.
import {
  FLAG,
  INTEGER,
  TEXT,
  about,
  choice,
  list,
  nullable,
  object,
  text,
} from '../../../../edge/admin/description.ts'
import type { Descriptions } from '../../../../edge/admin/description.ts'
import { COUNT, GATHERED, INT64, PLACE, WINDOW } from '../../groups/routes/admin.ts'
import type * as txn from '../ports/admin.ts'

const TRANSACTION = object<txn.TransactionRow>({
  transactionalId: nullable(TEXT),
  state: choice('Ongoing', 'PrepareCommit', 'PrepareAbort', 'Hanging'),
  producerId: INTEGER,
  producerEpoch: INTEGER,
  ageMs: INTEGER,
  timeoutMs: COUNT,
  partitions: list(object(PLACE), 20),
  partitionCount: INTEGER,
  abort: about('The body that aborts it, if you may', nullable({ type: 'object' })),
})

/** The routes of transactions. */
export const TRANSACTIONS: Descriptions<txn.TransactionRoutes> = {
  'GET /v1/admin/transactions': {
    summary: 'List the open transactions, hanging ones first',
    query: WINDOW,
    response: object<txn.TransactionList>({ transactions: list(TRANSACTION), ...GATHERED }),
  },
  'POST /v1/admin/transactions/abort': {
    summary: 'Abort a transaction and fence its producer',
    body: object<txn.LiveTransaction>({ transactionalId: text(1, 32_767), startedMs: INT64 }),
  },
  'POST /v1/admin/transactions/abort-hanging': {
    summary: 'Abort a transaction that no coordinator knows, in one partition',
    body: object<txn.HangingTransaction>(
      {
        ...PLACE,
        producerId: INT64,
        firstOffset: INT64,
        force: about('Abort although a coordinator is unavailable', FLAG),
      },
      'force',
    ),
  },
}
