// InitProducerId gives an idempotent producer a new id with epoch 0 on every call. A transactional
// producer gets the next epoch of its id, which fences its predecessor.
// v2 flexible · v3 previous id and epoch (KIP-360) · v4 PRODUCER_FENCED · v6 is unstable in Kafka
// and not supported.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError } from '../../../../base/errors.ts'
import { orKafkaError } from '../../../../broker/admin/request-error.ts'
import type { Api } from '../../../../broker/handlers/shared/api.ts'
import { defineApi } from '../../../../broker/handlers/shared/api.ts'
import type { Handler } from '../../../../broker/handlers/shared/handler.ts'
import type { ProducerIds } from '../../../../broker/metadata/producer-ids.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import type { Access } from '../../../../security/acl/guard.ts'
import type {
  InitProducerIdRequest,
  InitProducerIdResponse,
} from '../../../../wire/messages/22-init-producer-id.ts'
import {
  initProducerIdRequest,
  initProducerIdResponse,
} from '../../../../wire/messages/22-init-producer-id.ts'
import type { Input } from '../../../../wire/schema.ts'
import { NOT_ENABLED, type Transactions } from '../transactions.ts'
import { fencedAs } from './shared.ts'

const refused = (errorCode: number): Input<InitProducerIdResponse> => ({
  errorCode,
  producerId: -1,
  producerEpoch: -1,
})

/** Without a transactional id, Write on any topic can replace IdempotentWrite (KIP-679). */
function refuse(
  { transactionalId }: InitProducerIdRequest,
  access: Access,
): Input<InitProducerIdResponse> | null {
  if (transactionalId === null && access.allowsAny(Operation.WRITE, ResourceType.TOPIC)) return null
  const denial =
    transactionalId === null
      ? access.denial(Operation.IDEMPOTENT_WRITE, ResourceType.CLUSTER)
      : access.denial(Operation.WRITE, ResourceType.TRANSACTIONAL_ID, transactionalId)
  return denial && refused(denial.errorCode)
}

/** Handles InitProducerId. */
export const initProducerId =
  (deps: {
    readonly producerIds: Pick<ProducerIds, 'next'>
    readonly transactions: Pick<Transactions, 'level' | 'service'>
  }): Handler<InitProducerIdRequest, Input<InitProducerIdResponse>> =>
  async ({ transactionalId, producerId, producerEpoch, transactionTimeoutMs }, { version }) => {
    if ((producerId === -1) !== (producerEpoch === -1)) return refused(ErrorCode.INVALID_REQUEST)
    if (transactionalId === '') return refused(ErrorCode.INVALID_REQUEST)
    if (transactionalId !== null) {
      if (deps.transactions.level === 0) return refused(NOT_ENABLED.code)
      const { coordinator } = await deps.transactions.service()
      const session = { transactionalId, producerId, producerEpoch }
      const { code, ...next } = await coordinator.init(session, transactionTimeoutMs)
      return { errorCode: fencedAs(code, version >= 4), ...next }
    }
    const next = await orKafkaError(deps.producerIds.next())
    if (!(next instanceof KafkaError)) return { producerId: next, producerEpoch: 0 }
    // Producers retry COORDINATOR_LOAD_IN_PROGRESS but do not handle NOT_CONTROLLER.
    const isNotController = next.code === ErrorCode.NOT_CONTROLLER
    return refused(isNotController ? ErrorCode.COORDINATOR_LOAD_IN_PROGRESS : next.code)
  }

/** The InitProducerId API. */
export const initProducerIdApi: Api = defineApi({
  key: 22,
  minVersion: 0,
  maxVersion: 5,
  request: initProducerIdRequest,
  response: initProducerIdResponse,
  access: { refuse },
  handler: initProducerId,
})
