// Connects the authorizer to a broker's settings and metadata. It warns at startup if the
// settings give every user all rights, or give no user the right to administer.
import type { ClusterImage } from '../../cluster/image.ts'
import { hasAdministrator } from '../../cluster/security/lockout.ts'
import { administrationRules } from '../../config/security/authorization.ts'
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
  const rules = administrationRules(settings.read)
  // Initial credentials are stored later in the start, so any user counts as able to log in.
  const hasUsers = rules.admitsExternal || rules.mechanisms.length > 0
  if (!rules.policy.isEnabled && (hasUsers || image().security.acls.size > 0)) {
    const fix = 'set authorizer.class.name=StandardAuthorizer and super.users=User:NAME'
    deps.telemetry.log('warn', 'authorization is off', { fix })
  } else if (!hasAdministrator(image().security, { ...rules, admitsExternal: hasUsers })) {
    const fix = 'add a user who can log in to super.users and restart this broker'
    deps.telemetry.log('warn', 'no user can administer the cluster', { fix })
  }
  const authorizer = new Authorizer(rules.policy, () => image().security)
  return new Guard({ ...deps, authorizer })
}
