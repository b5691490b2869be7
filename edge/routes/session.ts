// The route that tells a client who it is and what it may do. A gateway answers from its own
// policy, so the route needs no broker.
import { NAMES_MAX, RESOURCE_KINDS } from '../../src/ports/gateway-session.ts'
import type { ResourceRights, Session } from '../../src/ports/gateway-session.ts'
import { FLAG, INTEGER, TEXT, about, choice, list, nullable, object } from '../admin/description.ts'
import { callerOf } from '../auth/guard.ts'
import { isUnrestricted, rightsOn } from '../auth/rights.ts'
import type { GatewayDeps } from '../deps.ts'
import { JSON_TYPE } from '../media-types.ts'
import { badRequest } from '../problems.ts'
import type { Route } from '../route.ts'

const NAMED_KINDS = RESOURCE_KINDS.filter((kind) => kind !== 'cluster')

const SESSION = object<Session>({
  principal: about('Null if the gateway does not authenticate', nullable(TEXT)),
  mechanism: TEXT,
  expiresAtMs: nullable(INTEGER),
  hasBrokers: about('False for a gateway over a bucket alone', FLAG),
  isUnrestricted: about('Whether you have every right', FLAG),
  resources: list(
    object<ResourceRights>({
      kind: choice(...RESOURCE_KINDS),
      name: about('Null stands for at least one resource of the kind', nullable(TEXT)),
      rights: about('Operations of ACLs, such as describeConfigs', list(TEXT)),
    }),
  ),
})

/** Returns the session route. */
export const sessionRoute = ({ admin, forwarder }: GatewayDeps): Route => ({
  method: 'GET',
  path: '/v1/session',
  needs: 'login',
  summary: 'Get your principal and your rights',
  parameters: NAMED_KINDS.map((name) => {
    return { name, in: 'query', description: `A ${name} to list rights on`, schema: list(TEXT) }
  }),
  responses: { 200: { description: 'The session', content: { [JSON_TYPE]: SESSION } } },
  handle: (context) => {
    const caller = callerOf(context)
    const named = NAMED_KINDS.flatMap((kind) =>
      (context.req.queries(kind) ?? []).map((name) => ({ kind, name })),
    )
    if (named.length > NAMES_MAX) throw badRequest(`Name at most ${NAMES_MAX} resources.`)
    const resources =
      named.length > 0 ? named : RESOURCE_KINDS.map((kind) => ({ kind, name: null }))
    const expiresAtMs = caller?.principal.expiresAtMs ?? Infinity
    const session: Session = {
      principal: caller?.identity.principal ?? null,
      mechanism: caller?.identity.mechanism ?? 'none',
      expiresAtMs: Number.isFinite(expiresAtMs) ? expiresAtMs : null,
      hasBrokers: (admin ?? forwarder) !== undefined,
      isUnrestricted: isUnrestricted(caller),
      resources: resources.map((one) => ({ ...one, rights: rightsOn(caller, one.kind, one.name) })),
    }
    return context.json(session, 200, { 'cache-control': 'no-store' })
  },
})
