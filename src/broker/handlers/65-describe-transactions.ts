// DescribeTransactions (KIP-664) finds no transactional id because the broker does not support
// transactions.
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  DescribeTransactionsRequest,
  DescribeTransactionsResponse,
} from '../../wire/messages/65-describe-transactions.ts'
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
} from '../../wire/messages/65-describe-transactions.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles DescribeTransactions. */
const describeTransactions: Handler<
  DescribeTransactionsRequest,
  Input<DescribeTransactionsResponse>
> = ({ transactionalIds }) => ({
  transactionStates: transactionalIds.map((transactionalId) => ({
    transactionalId,
    errorCode:
      transactionalId === '' ? ErrorCode.INVALID_REQUEST : ErrorCode.TRANSACTIONAL_ID_NOT_FOUND,
  })),
})

/** The DescribeTransactions API. */
export const describeTransactionsApi: Api = defineApi({
  key: 65,
  minVersion: 0,
  maxVersion: 0,
  request: describeTransactionsRequest,
  response: describeTransactionsResponse,
  handler: () => describeTransactions,
})
