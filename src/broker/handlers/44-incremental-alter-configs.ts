// IncrementalAlterConfigs sets, deletes, appends to or subtracts from settings (KIP-339).
// v1 flexible.
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from '../../wire/messages/44-incremental-alter-configs.ts'
import { coded, defineAdminApi, type Api } from './shared/api.ts'

/** The IncrementalAlterConfigs API. */
export const incrementalAlterConfigsApi: Api = defineAdminApi({
  key: 44,
  minVersion: 0,
  maxVersion: 1,
  request: incrementalAlterConfigsRequest,
  response: incrementalAlterConfigsResponse,
  async handle(admin, { resources, validateOnly }) {
    const changes = resources.map(({ configs, ...resource }) => ({
      ...resource,
      steps: configs.map(({ configOperation, ...step }) => ({
        ...step,
        operation: configOperation,
      })),
    }))
    return { responses: (await admin.settings.alter(changes, validateOnly)).map(coded) }
  },
})
