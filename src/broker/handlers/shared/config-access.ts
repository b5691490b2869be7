// Maps the resources of the config APIs to the resources of ACLs. The two use different type codes.
import { ResourceType as ConfigType } from '../../../cluster/decide/configs.ts'
import { ResourceType } from '../../../security/acl/acl.ts'
import type { Access, Denial } from '../../../security/acl/guard.ts'

/** A resource that has settings. */
export interface ConfigResource {
  readonly resourceType: number
  readonly resourceName: string
}

const NAMED: ReadonlyMap<number, number> = new Map([
  [ConfigType.TOPIC, ResourceType.TOPIC],
  [ConfigType.GROUP, ResourceType.GROUP],
])

/** Returns the result for a refused resource, or null. Other types belong to the cluster. */
export function configRefusal(
  access: Access,
  operation: number,
  { resourceType, resourceName }: ConfigResource,
): (ConfigResource & Denial) | null {
  const type = NAMED.get(resourceType)
  const denial =
    type === undefined
      ? access.denial(operation, ResourceType.CLUSTER)
      : access.denial(operation, type, resourceName)
  return denial && { resourceType, resourceName, ...denial }
}
