// The route that reports whether records in the intake are pending, committed or rejected.
import { errorName } from '../../src/base/error-codes.ts'
import type { Inbox } from '../../src/tier/intake/inbox.ts'
import type { Receipt } from '../../src/tier/intake/receipt.ts'
import { JSON_TYPE } from '../media-types.ts'
import { ProblemError } from '../problems.ts'
import type { Route } from '../route.ts'
import { RECEIPT } from '../schemas.ts'

/** Returns the receipt route, or no route if the gateway has no intake. */
export function receiptRoutes(inbox: Pick<Inbox, 'status'> | null): Route[] {
  if (inbox === null) return []
  return [
    {
      method: 'GET',
      path: '/v1/receipts/{receipt}',
      needs: 'nothing',
      summary: 'Get the state of records that were accepted with a receipt',
      responses: {
        200: { description: 'The state of the records', content: { [JSON_TYPE]: RECEIPT } },
      },
      handle: async (context) => {
        const receipt = await inbox.status(context.req.param('receipt') ?? '')
        if (receipt !== null) return context.json(toJson(receipt))
        throw new ProblemError({
          status: 404,
          type: 'unknown-receipt',
          title: 'No such receipt',
          detail: 'The receipt was never issued or has expired.',
        })
      },
    },
  ]
}

const toJson = (receipt: Receipt): object =>
  receipt.state === 'rejected'
    ? { state: receipt.state, why: receipt.why, kafkaError: errorName(receipt.code) }
    : receipt
