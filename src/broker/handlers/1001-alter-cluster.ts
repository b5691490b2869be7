// AlterCluster passes an operator's action to the controller.
// This API is Stratalog's own and not advertised.
import { alterClusterRequest, alterClusterResponse } from '../../wire/cluster-admin.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The AlterCluster API. */
export const alterClusterApi: Api = defineAdminApi({
  key: 1001,
  minVersion: 0,
  maxVersion: 0,
  request: alterClusterRequest,
  response: alterClusterResponse,
  handle: (admin, request) => admin.cluster.alter(request),
  failure: (_, error) => error,
})
