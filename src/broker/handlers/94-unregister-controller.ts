// UnregisterController is always refused, because the cluster chooses its voters itself.
import {
  unregisterControllerRequest,
  unregisterControllerResponse,
} from '../../wire/messages/94-unregister-controller.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The UnregisterController API. */
export const unregisterControllerApi: Api = defineAdminApi({
  key: 94,
  minVersion: 0,
  maxVersion: 0,
  request: unregisterControllerRequest,
  response: unregisterControllerResponse,
  handle: (admin, { controllerId }) => admin.cluster.changeVoter(controllerId).then(() => ({})),
  failure: (_, error) => error,
})
