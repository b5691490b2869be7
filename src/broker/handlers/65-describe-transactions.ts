// DescribeTransactions (65), version 0 (KIP-664). Transactions are not served, so there is none of
// any id.
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  DescribeTransactionsRequest,
  DescribeTransactionsResponse,
} from '../../wire/messages/65-describe-transactions.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'

/** Answers DescribeTransactions. */
export const describeTransactions: Handler<
  DescribeTransactionsRequest,
  Input<DescribeTransactionsResponse>
> = ({ transactionalIds }) => ({
  transactionStates: transactionalIds.map((transactionalId) => ({
    transactionalId,
    errorCode:
      transactionalId === '' ? ErrorCode.INVALID_REQUEST : ErrorCode.TRANSACTIONAL_ID_NOT_FOUND,
  })),
})
