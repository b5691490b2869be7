// Connects the authorizer to a broker's settings and metadata. It warns at startup if the
// settings give every user all rights, or give no user the right to administer. It refuses
// settings that are weaker than the cluster's.
import { OperatingError } from '../../base/errors.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { hasAdministrator } from '../../cluster/security/lockout.ts'
import { POLICY_PROPERTY, declarePolicy } from '../../cluster/security/policies.ts'
import { administrationRules, brokerPolicy } from '../../config/security/authorization.ts'
import type { Settings } from '../../config/settings.ts'
import { withRetries } from '../../flow/backoff.ts'
import { CLIENT_RETRY } from '../../flow/retry-policies.ts'
import { Authorizer } from '../../security/acl/authorizer.ts'
import type { GuardDeps } from '../../security/acl/guard.ts'
import { Guard } from '../../security/acl/guard.ts'
import type { Core } from '../assembly/core.ts'
import { updateProperty } from '../tier/membership.ts'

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
    const fix =
      'add a user who can log in to super.users, raise security.policy.version and restart'
    deps.telemetry.log('warn', 'no user can administer the cluster', { fix })
  }
  const authorizer = new Authorizer(rules.policy, () => image().security)
  return new Guard({ ...deps, authorizer })
}

/** Records this broker's settings in the metadata. Throws `refused` if they are too weak. */
export async function joinPolicy({ ports, member, settings, options }: Core): Promise<void> {
  const own = { id: settings.broker.nodeId, ...brokerPolicy(settings.read) }
  const { clock, crypto } = ports
  const { signal } = options
  let refusal = null as string | null
  await withRetries(
    { clock, random: () => crypto.random(), signal, attemptsMax: 21 },
    CLIENT_RETRY,
    () =>
      updateProperty(member, POLICY_PROPERTY, (text) => {
        const next = declarePolicy(member.image(), text, own)
        refusal = next.refusal
        return next.text
      }),
  )
  if (refusal !== null) throw new OperatingError('refused', `Cannot start: ${refusal}`)
}
