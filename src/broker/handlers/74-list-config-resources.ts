// ListConfigResources lists the resources that have settings.
// v0 client metrics only · v1 type filter, empty selects all (KIP-1142).
import { ResourceType } from '../../cluster/decide/configs.ts'
import {
  listConfigResourcesRequest,
  listConfigResourcesResponse,
} from '../../wire/messages/74-list-config-resources.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The ListConfigResources API. */
export const listConfigResourcesApi: Api = defineAdminApi({
  key: 74,
  minVersion: 0,
  maxVersion: 1,
  request: listConfigResourcesRequest,
  response: listConfigResourcesResponse,
  handle(admin, { resourceTypes }, { version }) {
    const types = version === 0 ? [ResourceType.CLIENT_METRICS] : resourceTypes
    return { configResources: admin.settings.resources(types) }
  },
  failure: (_, { errorCode }) => ({ errorCode }),
})
