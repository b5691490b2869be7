// VerifyReplicas starts a scrub of this broker and reports its progress.
// This API is Stratalog's own and not advertised.
import { verifyReplicasRequest, verifyReplicasResponse } from '../../wire/verify.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The VerifyReplicas API. */
export const verifyReplicasApi: Api = defineAdminApi({
  key: 1004,
  minVersion: 0,
  maxVersion: 0,
  request: verifyReplicasRequest,
  response: verifyReplicasResponse,
  handle: (admin, { scrubId, topic }) => admin.cluster.verify(scrubId, topic),
  failure: (_, error) => error,
})
