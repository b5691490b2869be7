// UnregisterBroker removes a broker from the cluster (KIP-631). Unlike Kafka, the controller
// refuses while the broker runs or holds replicas, so the request cannot strand a partition.
import { KafkaError } from '../../base/errors.ts'
import { Operation } from '../../security/acl/acl.ts'
import {
  unregisterBrokerRequest,
  unregisterBrokerResponse,
} from '../../wire/messages/64-unregister-broker.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'
import { orKafkaError } from './shared/request-error.ts'

/** The UnregisterBroker API. */
export const unregisterBrokerApi: Api = defineApi({
  key: 64,
  minVersion: 0,
  maxVersion: 0,
  request: unregisterBrokerRequest,
  response: unregisterBrokerResponse,
  access: onCluster(Operation.ALTER, (_, denial) => denial),
  handler:
    ({ controller }) =>
    async ({ brokerId }) => {
      const result = await orKafkaError(controller.removeBroker(brokerId))
      return result instanceof KafkaError
        ? { errorCode: result.code, errorMessage: result.message }
        : { errorMessage: null }
    },
})
