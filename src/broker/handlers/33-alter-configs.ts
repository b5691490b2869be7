// AlterConfigs replaces all settings of a resource. Omitted settings revert to their defaults,
// which is why IncrementalAlterConfigs supersedes it.
// v2 flexible.
import { alterConfigsRequest, alterConfigsResponse } from '../../wire/messages/33-alter-configs.ts'
import { coded, defineAdminApi, type Api } from './shared/api.ts'

/** The AlterConfigs API. */
export const alterConfigsApi: Api = defineAdminApi({
  key: 33,
  minVersion: 0,
  maxVersion: 2,
  request: alterConfigsRequest,
  response: alterConfigsResponse,
  async handle(admin, { resources, validateOnly }) {
    const changes = resources.map(({ configs, ...resource }) => ({ ...resource, replace: configs }))
    return { responses: (await admin.settings.alter(changes, validateOnly)).map(coded) }
  },
})
