// ListTransactions (KIP-664) lists the transactional ids that this broker coordinates and the
// client may describe.
// v1 duration filter (KIP-994) · v2 id pattern (KIP-1152).
import { ErrorCode } from '../../../../base/error-codes.ts'
import { FormatError } from '../../../../base/errors.ts'
import { compileRegex } from '../../../../base/regex/regex.ts'
import { perResource } from '../../../../broker/handlers/shared/access-rule.ts'
import type { Api, ApiDeps } from '../../../../broker/handlers/shared/api.ts'
import { defineApi } from '../../../../broker/handlers/shared/api.ts'
import type { Handler } from '../../../../broker/handlers/shared/handler.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import type {
  ListTransactionsRequest,
  ListTransactionsResponse,
} from '../../../../wire/messages/66-list-transactions.ts'
import {
  listTransactionsRequest,
  listTransactionsResponse,
} from '../../../../wire/messages/66-list-transactions.ts'
import type { Input } from '../../../../wire/schema.ts'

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

/** Returns the test for ids, or null for an invalid pattern. An empty one matches all ids. */
function matcherOf(pattern: string | null): ((id: string) => boolean) | null {
  try {
    return pattern === null || pattern === '' ? () => true : compileRegex(pattern)
  } catch (error) {
    if (error instanceof FormatError) return null
    throw error
  }
}

/** Handles ListTransactions. */
const listTransactions =
  ({
    transactions,
    clock,
  }: ApiDeps): Handler<ListTransactionsRequest, Input<ListTransactionsResponse>> =>
  async (request, { access }) => {
    const { durationFilter, transactionalIdPattern: pattern } = request
    const matches = matcherOf(pattern)
    if (matches === null) return { errorCode: ErrorCode.INVALID_REGULAR_EXPRESSION }
    const { runtime } = (await transactions.service()).coordinator
    if (runtime.listingCode !== ErrorCode.NONE) return { errorCode: runtime.listingCode }
    const statuses = new Set(request.stateFilters)
    const producerIds = new Set(request.producerIdFilters)
    const beforeMs = durationFilter < 0 ? Infinity : clock.wallMs() - durationFilter
    const transactionStates = runtime
      .states()
      .flatMap((shard) => [...shard.all()])
      .filter(
        ([id, { status, producerId, startedMs }]) =>
          (statuses.size === 0 || statuses.has(status)) &&
          (producerIds.size === 0 || producerIds.has(producerId)) &&
          startedMs < beforeMs &&
          access.allows(Operation.DESCRIBE, ResourceType.TRANSACTIONAL_ID, id) &&
          matches(id),
      )
      .map(([transactionalId, { producerId, status }]) => {
        return { transactionalId, producerId, transactionState: status }
      })
    const unknownStateFilters = [...statuses].filter((status) => !STATES.has(status))
    return { unknownStateFilters, transactionStates }
  }

/** The ListTransactions API. */
export const listTransactionsApi: Api = defineApi({
  key: 66,
  minVersion: 0,
  maxVersion: 2,
  request: listTransactionsRequest,
  response: listTransactionsResponse,
  access: perResource('Describe on each transactional id'),
  handler: listTransactions,
})
