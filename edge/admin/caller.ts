// Decides who may use admin routes, and with which rights. No credential gains a right here.
//
//   A cluster user         has its ACLs, as over Kafka. A trusted gateway has only its own.
//   A key or a JWT         has its ACLs and its grants. Without an authorizer it has its grants,
//                          and may describe and read groups, as on the other routes.
//   An anonymous client    of a secured cluster without an authorizer has all grants, and no more.
//   A token or a signed URL is refused.
//
// Keys, JWTs and anonymous clients may have no way in over Kafka. For them,
// `allow.everyone.if.no.acl.found` therefore opens only what it opens on the other routes.
//
// The guard has already refused other sites' requests with a credential that a browser remembers.
import type { Context } from 'hono'
import type { AdminCaller, Permit } from '../../src/ports/admin/routes.ts'
import { CLUSTER_NAME, Operation, ResourceType } from '../../src/security/acl/acl.ts'
import { HTTP_LISTENER } from '../../src/security/gateway-policy.ts'
import { anonymousIdentity } from '../../src/security/identity.ts'
import { callerOf, credentialsOf, gatewayOf } from '../auth/guard.ts'
import { ACTIONS, covers, type Action, type Grant } from '../auth/permissions.ts'
import { forbidden } from '../problems.ts'
import { forwardedGrants } from '../upstream/relay.ts'

const { READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS } = Operation
const { TOPIC, GROUP, CLUSTER } = ResourceType

/** The operations that a grant gives on the other routes. Describe also reveals offsets. */
const OPERATIONS: Readonly<Record<Action, readonly number[]>> = {
  read: [READ, DESCRIBE, DESCRIBE_CONFIGS],
  write: [WRITE, DESCRIBE_CONFIGS],
  admin: [CREATE, DELETE, DESCRIBE_CONFIGS, ALTER_CONFIGS],
}

const permitsOf = (grants: readonly Grant[]): Permit[] =>
  grants.flatMap(({ action, topics: names }) =>
    OPERATIONS[action].map((operation) => ({ resourceType: TOPIC, operation, names })),
  )

const limitOf = (grants: readonly Grant[], isMonitoring: boolean): Permit[] => [
  ...permitsOf(grants),
  ...[DESCRIBE, READ].map((operation) => ({ resourceType: GROUP, operation, names: '*' })),
  ...(isMonitoring ? [{ resourceType: CLUSTER, operation: DESCRIBE, names: '*' }] : []),
]

const ALL_GRANTS: readonly Grant[] = ACTIONS.map((action) => ({ action, topics: '*' }))

type Limit = readonly Grant[] | null

const within = (outer: readonly Grant[], inner: readonly Grant[]): Grant[] =>
  inner.filter((wanted) => outer.some((held) => covers(held, wanted)))

/** Returns what both allow. Null allows everything. */
const common = (a: Limit, b: Limit): Limit =>
  a && b ? [...within(a, b), ...within(b, a)] : (a ?? b)

/** Throws a 403 problem for a token or a signed URL. */
export function checkAdmitted(context: Context): void {
  const caller = callerOf(context)
  if (caller?.principal.scope === undefined) return
  caller.refused(null, 'a token or signed URL cannot use admin routes')
  throw forbidden('use admin routes', 'use an API key or a password')
}

/**
 * Throws a 403 problem if a gateway that may not alter the cluster has forwarded the request. A
 * gateway can name any user, so its stolen password could otherwise create lasting rights.
 */
export function checkGatewayAlters(context: Context): void {
  const gateway = gatewayOf(context)
  if (gateway?.authorizer?.allows(gateway.identity, ALTER, CLUSTER, CLUSTER_NAME) !== false) return
  callerOf(context)?.refused(null, 'the gateway lacks Alter on the cluster')
  const remedy = `use a broker, or allow ${gateway.identity.principal} to alter the cluster`
  throw forbidden('change security through this gateway', remedy)
}

/** Returns the client of an admitted request. */
export function adminCallerOf(context: Context, isMonitoring: boolean): AdminCaller {
  const caller = callerOf(context)
  const identity =
    caller?.identity ??
    anonymousIdentity({ host: credentialsOf(context).host, listener: HTTP_LISTENER })
  const isAnonymous = caller?.principal.mechanism === 'none'
  const grants = caller?.principal.grants ?? null
  const own = isAnonymous ? ALL_GRANTS : grants
  const only = common(caller?.authorizer === null ? own : null, forwardedGrants(context))
  const isGuest = own !== null && caller?.authorizer?.policy.allowsIfNoAcl === true
  return {
    identity,
    granted: permitsOf(grants ?? []),
    limit: only && limitOf(only, isMonitoring),
    withoutAcl: isGuest ? limitOf(ALL_GRANTS, isMonitoring) : null,
  }
}
