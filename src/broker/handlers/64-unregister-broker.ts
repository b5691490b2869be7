// UnregisterBroker removes a broker from the cluster (KIP-631).
import {
  unregisterBrokerRequest,
  unregisterBrokerResponse,
} from '../../wire/messages/64-unregister-broker.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The UnregisterBroker API. */
export const unregisterBrokerApi: Api = defineAdminApi({
  key: 64,
  minVersion: 0,
  maxVersion: 0,
  request: unregisterBrokerRequest,
  response: unregisterBrokerResponse,
  async handle(admin, { brokerId }) {
    await admin.cluster.removeBroker(brokerId)
    return { errorMessage: null }
  },
  failure: (_, error) => error,
})
