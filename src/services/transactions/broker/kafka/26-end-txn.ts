// EndTxn commits or aborts a transaction. It responds once the decision is durable, and the markers
// follow.
// v2 PRODUCER_FENCED · v3 flexible · v4 TRANSACTION_ABORTABLE · v5 transaction version 2: the
// response has the producer's next epoch (KIP-890).
import { perResource } from '../../../../broker/handlers/shared/access-rule.ts'
import { defineApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { endTxnRequest, endTxnResponse } from '../../../../wire/messages/26-end-txn.ts'
import { coordinatorFor, fencedAs } from './shared.ts'

/** The EndTxn API. */
export const endTxnApi: Api = defineApi({
  key: 26,
  minVersion: 0,
  maxVersion: 5,
  request: endTxnRequest,
  response: endTxnResponse,
  access: perResource('Write on the transactional id'),
  handler:
    ({ transactions }) =>
    async ({ committed, ...session }, { version, access }) => {
      const coordinator = await coordinatorFor(transactions, access, session.transactionalId)
      if (typeof coordinator === 'number') return { errorCode: coordinator }
      const { code, ...next } = await coordinator.end(session, committed, version >= 5 ? 2 : 1)
      return { errorCode: fencedAs(code, version >= 2), ...next }
    },
})
