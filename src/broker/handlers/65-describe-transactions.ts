// DescribeTransactions (KIP-664) finds no transactional id because the broker does not support
// transactions.
import { ErrorCode } from '../../base/error-codes.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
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
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles DescribeTransactions. */
const describeTransactions: Handler<
  DescribeTransactionsRequest,
  Input<DescribeTransactionsResponse>
> = ({ transactionalIds }, { access }) => ({
  transactionStates: transactionalIds.map((transactionalId) => ({
    transactionalId,
    errorCode:
      access.denial(Operation.DESCRIBE, ResourceType.TRANSACTIONAL_ID, transactionalId)
        ?.errorCode ??
      (transactionalId === '' ? ErrorCode.INVALID_REQUEST : ErrorCode.TRANSACTIONAL_ID_NOT_FOUND),
  })),
})

/** The DescribeTransactions API. */
export const describeTransactionsApi: Api = defineApi({
  key: 65,
  minVersion: 0,
  maxVersion: 0,
  request: describeTransactionsRequest,
  response: describeTransactionsResponse,
  access: perResource('Describe on each transactional id'),
  handler: () => describeTransactions,
})
