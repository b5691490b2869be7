// ListTransactions (66), versions 0-2 (KIP-664): the transactions that this broker coordinates,
// which are none. v1 by duration (KIP-994) · v2 by a pattern of ids (KIP-1152).
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  ListTransactionsRequest,
  ListTransactionsResponse,
} from '../../wire/messages/66-list-transactions.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'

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

/** Whether Kafka would take the pattern, as near as that can be told: JavaScript lacks its flags. */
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

/** Answers ListTransactions. */
export const listTransactions: Handler<
  ListTransactionsRequest,
  Input<ListTransactionsResponse>
> = ({ stateFilters, transactionalIdPattern: pattern }) => {
  if (pattern !== null && !isPattern(pattern)) {
    return { errorCode: ErrorCode.INVALID_REGULAR_EXPRESSION }
  }
  return { unknownStateFilters: [...new Set(stateFilters)].filter((state) => !STATES.has(state)) }
}
