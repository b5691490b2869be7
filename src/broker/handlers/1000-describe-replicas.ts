// DescribeReplicas returns the state of this broker's replicas and, on request, its metadata and
// diagnostics. This API is Stratalog's own and not advertised.
import { describeReplicasRequest, describeReplicasResponse } from '../../wire/cluster-admin.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The DescribeReplicas API. */
export const describeReplicasApi: Api = defineAdminApi({
  key: 1000,
  minVersion: 0,
  maxVersion: 0,
  request: describeReplicasRequest,
  response: describeReplicasResponse,
  handle: (admin, request) => admin.cluster.replicas(request),
  failure: (_, error) => error,
})
