// ListTransactions (KIP-664) validates its filters and returns an empty list because the broker
// does not support transactions.
// v1 duration filter (KIP-994) · v2 id pattern (KIP-1152).
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  ListTransactionsRequest,
  ListTransactionsResponse,
} from '../../wire/messages/66-list-transactions.ts'
import {
  listTransactionsRequest,
  listTransactionsResponse,
} from '../../wire/messages/66-list-transactions.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { unrestricted } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const STATES: ReadonlySet<string> = new Set([
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
  'PrepareEpochFence',
  'Dead',
])

/** Approximates Kafka's pattern validation. Strips inline flags, which JavaScript lacks. */
const isPattern = (text: string): boolean => {
  const plain = text
    .replaceAll(/\(\?[a-zA-Z-]+\)/g, '')
    .replaceAll(/\(\?[a-zA-Z-]+:/g, '(?:')
    .replaceAll('(?P<', '(?<')
  try {
    new RegExp(plain)
    return true
  } catch {
    return false
  }
}

/** Handles ListTransactions. */
const listTransactions: Handler<ListTransactionsRequest, Input<ListTransactionsResponse>> = ({
  stateFilters,
  transactionalIdPattern: pattern,
}) => {
  if (pattern !== null && !isPattern(pattern)) {
    return { errorCode: ErrorCode.INVALID_REGULAR_EXPRESSION }
  }
  return { unknownStateFilters: [...new Set(stateFilters)].filter((state) => !STATES.has(state)) }
}

/** The ListTransactions API. */
export const listTransactionsApi: Api = defineApi({
  key: 66,
  minVersion: 0,
  maxVersion: 2,
  request: listTransactionsRequest,
  response: listTransactionsResponse,
  access: unrestricted('The list is always empty'),
  handler: () => listTransactions,
})
