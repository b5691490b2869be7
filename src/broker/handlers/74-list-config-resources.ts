// ListConfigResources lists the resources that have settings.
// v0 client metrics only (always empty) · v1 type filter, empty selects all (KIP-1142).
import { ErrorCode } from '../../base/error-codes.ts'
import { ResourceType } from '../../cluster/decide/configs.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { Operation } from '../../security/acl/acl.ts'
import type {
  ConfigResource,
  ListConfigResourcesRequest,
  ListConfigResourcesResponse,
} from '../../wire/messages/74-list-config-resources.ts'
import {
  listConfigResourcesRequest,
  listConfigResourcesResponse,
} from '../../wire/messages/74-list-config-resources.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const KNOWN: readonly number[] = Object.values(ResourceType)

/** Handles ListConfigResources. */
export const listConfigResources =
  (deps: {
    readonly image: () => ClusterImage
  }): Handler<ListConfigResourcesRequest, Input<ListConfigResourcesResponse>> =>
  ({ resourceTypes }, { version }) => {
    if (version === 0) return { configResources: [] }
    if (resourceTypes.some((type) => !KNOWN.includes(type))) {
      return { errorCode: ErrorCode.UNSUPPORTED_VERSION }
    }
    const types = resourceTypes.length === 0 ? KNOWN : [...new Set(resourceTypes)]
    const image = deps.image()
    const configResources: ConfigResource[] = []
    for (const resourceType of types) {
      const names =
        resourceType === ResourceType.TOPIC
          ? image.topicNames()
          : resourceType === ResourceType.BROKER
            ? image.brokers().map(({ id }) => String(id))
            : []
      for (const resourceName of names) configResources.push({ resourceName, resourceType })
    }
    return { configResources }
  }

/** The ListConfigResources API. */
export const listConfigResourcesApi: Api = defineApi({
  key: 74,
  minVersion: 0,
  maxVersion: 1,
  request: listConfigResourcesRequest,
  response: listConfigResourcesResponse,
  access: onCluster(Operation.DESCRIBE_CONFIGS, (_, { errorCode }) => ({ errorCode })),
  handler: listConfigResources,
})
