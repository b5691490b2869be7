// Connects the authorizer to a broker's settings and metadata.
import type { ClusterImage } from '../../cluster/image.ts'
import { accessPolicy } from '../../config/security/authorization.ts'
import type { Settings } from '../../config/settings.ts'
import { Authorizer } from '../../security/acl/authorizer.ts'
import type { GuardDeps } from '../../security/acl/guard.ts'
import { Guard } from '../../security/acl/guard.ts'

/** Dependencies of a broker's guard. */
export interface AuthorizationDeps extends Omit<GuardDeps, 'authorizer'> {
  readonly settings: Settings
  readonly image: () => ClusterImage
}

/** Creates the guard that checks all requests of a broker. */
export function brokerGuard({ settings, image, ...deps }: AuthorizationDeps): Guard {
  const authorizer = new Authorizer(accessPolicy(settings.read), () => image().security)
  return new Guard({ ...deps, authorizer })
}
