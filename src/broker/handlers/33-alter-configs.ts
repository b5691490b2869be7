// AlterConfigs replaces all settings of a resource. Omitted settings revert to their defaults,
// which is why IncrementalAlterConfigs supersedes it.
// v2 flexible.
import { KafkaError } from '../../base/errors.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { ConfigChange } from '../../cluster/decide/configs.ts'
import { Operation } from '../../security/acl/acl.ts'
import type { Access } from '../../security/acl/guard.ts'
import type {
  AlterConfigsRequest,
  AlterConfigsResourceResponse,
  AlterConfigsResponse,
} from '../../wire/messages/33-alter-configs.ts'
import { alterConfigsRequest, alterConfigsResponse } from '../../wire/messages/33-alter-configs.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { orKafkaError } from './shared/request-error.ts'
import { perResource, splitByAccess } from './shared/access-rule.ts'
import { configRefusal } from './shared/config-access.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Dependencies of the AlterConfigs handler. */
export interface AlterConfigsDeps {
  readonly controller: Pick<ControllerApi, 'alterConfigs'>
}

/** Applies changes and returns one result per resource. Shared with IncrementalAlterConfigs. */
export const alter = async (
  { controller }: AlterConfigsDeps,
  access: Access,
  changes: readonly ConfigChange[],
  validateOnly: boolean,
): Promise<readonly AlterConfigsResourceResponse[]> => {
  const { allowed, refused } = splitByAccess(changes, (change) =>
    configRefusal(access, Operation.ALTER_CONFIGS, change),
  )
  if (allowed.length === 0) return refused
  const outcome = await orKafkaError(controller.alterConfigs(allowed, validateOnly))
  const results =
    outcome instanceof KafkaError
      ? allowed.map((change) => ({ ...change, code: outcome.code, message: outcome.message }))
      : outcome
  const responses = results.map(({ resourceType, resourceName, code, message }) => ({
    errorCode: code,
    errorMessage: message,
    resourceType,
    resourceName,
  }))
  return [...responses, ...refused]
}

/** Handles AlterConfigs. */
export const alterConfigs =
  (deps: AlterConfigsDeps): Handler<AlterConfigsRequest, Input<AlterConfigsResponse>> =>
  async ({ resources, validateOnly }, { access }) => {
    const changes = resources.map(({ resourceType, resourceName, configs }) => ({
      resourceType,
      resourceName,
      replace: configs,
    }))
    return { responses: await alter(deps, access, changes, validateOnly) }
  }

/** The AlterConfigs API. */
export const alterConfigsApi: Api = defineApi({
  key: 33,
  minVersion: 0,
  maxVersion: 2,
  request: alterConfigsRequest,
  response: alterConfigsResponse,
  access: perResource('AlterConfigs on each topic or group, and on the cluster for brokers'),
  handler: alterConfigs,
})
