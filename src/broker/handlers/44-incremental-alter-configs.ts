// IncrementalAlterConfigs sets, deletes, appends to or subtracts from settings (KIP-339).
// v1 flexible.
import type {
  IncrementalAlterConfigsRequest,
  IncrementalAlterConfigsResponse,
} from '../../wire/messages/44-incremental-alter-configs.ts'
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from '../../wire/messages/44-incremental-alter-configs.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { AlterConfigsDeps } from './33-alter-configs.ts'
import { alter } from './33-alter-configs.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles IncrementalAlterConfigs. */
export const incrementalAlterConfigs =
  (
    deps: AlterConfigsDeps,
  ): Handler<IncrementalAlterConfigsRequest, Input<IncrementalAlterConfigsResponse>> =>
  async ({ resources, validateOnly }, { access }) => {
    const changes = resources.map(({ resourceType, resourceName, configs }) => ({
      resourceType,
      resourceName,
      steps: configs.map(({ name, configOperation, value }) => ({
        name,
        operation: configOperation,
        value,
      })),
    }))
    return { responses: await alter(deps, access, changes, validateOnly) }
  }

/** The IncrementalAlterConfigs API. */
export const incrementalAlterConfigsApi: Api = defineApi({
  key: 44,
  minVersion: 0,
  maxVersion: 1,
  request: incrementalAlterConfigsRequest,
  response: incrementalAlterConfigsResponse,
  access: perResource('AlterConfigs on each topic or group, and on the cluster for brokers'),
  handler: incrementalAlterConfigs,
})
