// VerifyReplicas starts a scrub of this broker and reports its progress. A scrub loads the disks
// and starts repairs, so it needs the right to alter the cluster. This API is Stratalog's own and
// not advertised.
import { KafkaError } from '../../base/errors.ts'
import { Operation } from '../../security/acl/acl.ts'
import { verifyReplicasRequest, verifyReplicasResponse } from '../../wire/verify.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** The VerifyReplicas API. */
export const verifyReplicasApi: Api = defineApi({
  key: 1004,
  minVersion: 0,
  maxVersion: 0,
  request: verifyReplicasRequest,
  response: verifyReplicasResponse,
  access: onCluster(Operation.ALTER, (_, denial) => denial),
  handler:
    ({ scrubber }) =>
    ({ scrubId, topic }) => {
      try {
        return scrubber.poll(scrubId < 0 ? scrubber.verify(topic) : scrubId)
      } catch (error) {
        if (!(error instanceof KafkaError)) throw error
        return { errorCode: error.code, errorMessage: error.message }
      }
    },
})
