// The transaction route and its OpenAPI description. The first request loads handler.ts.
import type { GatewayDeps } from '../../../../edge/deps.ts'
import { JSON_TYPE, TRANSACTION_TYPE } from '../../../../edge/media-types.ts'
import { Parser } from '../../../../edge/produce/parser.ts'
import type { Route } from '../../../../edge/route.ts'
import { TRANSACTION, TRANSACTION_RESULT } from '../../../../edge/schemas.ts'
import type { TopicCache } from '../../../../edge/topic-cache.ts'
import { lazy } from '../../../flow/lazy.ts'
import { TRANSACTIONS_PATH } from '../ports/transactor.ts'

const code = lazy(() => import('./handler.ts'))

/** Returns the transaction route. */
export function transactionRoutes(deps: GatewayDeps, topics: TopicCache): Route[] {
  const parser = new Parser(deps)
  return [
    {
      method: 'POST',
      path: TRANSACTIONS_PATH,
      needs: 'login',
      quota: 'produce',
      summary: "Append to several partitions and commit a group's offsets, all or nothing",
      parameters: [
        {
          name: 'Idempotency-Key',
          in: 'header',
          description: 'Unique request ID. A retry with it and the same body commits at most once',
        },
      ],
      body: {
        [JSON_TYPE]: TRANSACTION,
        [TRANSACTION_TYPE]: {
          type: 'string',
          description:
            "One line of JSON with 'batches' in place of 'records', and then those record batches.",
        },
      },
      responses: {
        200: {
          description: 'The transaction is committed',
          content: { [JSON_TYPE]: TRANSACTION_RESULT },
        },
        409: {
          description:
            "Aborted, because the group has active members or other offsets than 'expected'. " +
            "The problem's 'offsets' lists those that differ",
        },
        422: { description: 'The Idempotency-Key was already used for another body' },
        501: { description: 'The brokers do not support transactions yet' },
        503: { description: 'This attempt was aborted. Retry with the same Idempotency-Key' },
        504: { description: 'The outcome is unknown. Retry with the same Idempotency-Key' },
      },
      handle: async (context) => (await code()).handleTransaction(deps, topics, parser, context),
    },
  ]
}
