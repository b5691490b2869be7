// Access control for routes. Every route declares the right that it needs. The guard authenticates
// the request, checks that right and the quotas, and leaves a Caller for the handler's own checks.
import type { Context, MiddlewareHandler } from 'hono'
import { toBase64 } from '../../src/base/base64.ts'
import { OperatingError } from '../../src/base/errors.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Call } from '../../src/ports/upstream.ts'
import { CLUSTER_NAME } from '../../src/security/acl/acl.ts'
import { canonicalHost } from '../../src/security/acl/hosts.ts'
import type { AuditEvent } from '../../src/security/audit/audit-event.ts'
import { HTTP_LISTENER, type ClusterSecurity } from '../../src/security/gateway-policy.ts'
import { anonymousIdentity, type Identity } from '../../src/security/identity.ts'
import type { QuotaKind } from '../../src/security/quota/quota.ts'
import { callOf } from '../deadline.ts'
import { ProblemError, forbidden, unauthenticated } from '../problems.ts'
import { parseUnsigned } from '../query.ts'
import type { SignOn } from '../sign-on/settings.ts'
import type { RequestCredentials, Auth, Unauthenticated } from './auth.ts'
import { Caller, refusalOf } from './caller.ts'
import type { ClusterIssuers } from './jwt.ts'
import type { Need } from './needs.ts'
import { checkOrigin, ownOrigins } from './origin.ts'
import { covers, type Grant, type Principal } from './permissions.ts'
import type { Quotas } from './quota.ts'

/** The request header in which a trusted gateway names its user. */
export const ON_BEHALF_OF = 'stratalog-on-behalf-of'
/** The request header that corresponds to Kafka's `client.id`. */
const CLIENT_ID = 'stratalog-client-id'

/** A user for whom a gateway acts. */
export interface Assertion {
  readonly principal: Principal
  readonly host: string
  readonly clientId: string
}

/** The access checks of a gateway. A reload replaces its members, so read them for each request. */
export interface Guard {
  readonly auth: Auth
  readonly clock: Clock
  /** The quotas of the auth settings, or null. */
  readonly quotas: Quotas | null
  readonly origins: readonly string[]
  /** The provider at which people sign in, if any. */
  readonly signOn?: SignOn | undefined
  /** Null if the gateway enforces only its own grants. */
  readonly cluster: ClusterSecurity | null
  /** Only a broker accepts other gateways. */
  readonly gateways?: {
    readonly trusted: readonly string[]
    /** Parses the value of `ON_BEHALF_OF`. Throws a 400 problem if it is malformed. */
    parse(text: string): Assertion
  }
}

/** A right on the route's resource, any valid credential, or the status of a trusted gateway. */
export type RouteNeed = Need | 'login' | 'trust'

/** The part of a route that the guard uses. */
export interface GuardedRoute {
  readonly method: string
  /** The path pattern, for the audit log. */
  readonly path: string
  readonly needs: RouteNeed
  /** The quota of a route whose rights are in its body. Other routes follow `needs`. */
  readonly quota?: QuotaKind
  /** Sets the request's read hint. It runs before the policy is loaded from the bucket. */
  hint?(context: Context): void
}

/** Connection details that the server passes with each request. */
interface Connection {
  remoteAddress?(): string | null
  readonly peerCertificate?: Uint8Array | undefined
}

const CALLER = 'caller'
const GATEWAY = 'gateway'
const QUOTAS = 'quotas'
const METERED = 'metered'

const QUOTA_KINDS: Partial<Record<RouteNeed, QuotaKind>> = {
  read: 'fetch',
  write: 'produce',
  initialize: 'produce',
}

/**
 * Stores the caller in the context, or throws a 401, 403 or 429 problem. A route that checks its
 * own credential passes the `proven` principal, and all other credentials are then ignored.
 */
export async function admit(
  guard: Guard,
  context: Context,
  route: GuardedRoute,
  resource: string = CLUSTER_NAME,
  proven?: Principal,
): Promise<void> {
  const { needs } = route
  const caller = await identify(guard, context, route, proven)
  if (needs !== 'login' && needs !== 'trust') caller.check(needs, resource)
  const kind = route.quota ?? QUOTA_KINDS[needs] ?? null
  caller.admit(kind)
  const quotas = caller.principal.isGateway === true ? null : guard.quotas
  const length = parseUnsigned(context.req.header('content-length') ?? '') ?? 0
  await quotas?.spend(caller.principal.name, length)
  context.set(CALLER, caller)
  context.set(QUOTAS, quotas)
  context.set(METERED, kind)
}

/** Returns the client, or the user for whom a trusted gateway acts. */
async function identify(
  guard: Guard,
  context: Context,
  route: GuardedRoute,
  proven?: Principal,
): Promise<Caller> {
  const { auth, cluster, clock, gateways } = guard
  const { req } = context
  const action = `${route.method} ${route.path}`
  const callerFor = ({ principal, host, clientId }: Assertion, listener: string): Caller => {
    const { user, mechanism, roles, certificateKey, tokenId = null } = principal
    const identity: Identity = {
      principal: user,
      host,
      listener,
      mechanism,
      tokenId,
      ...(roles && { roles }),
      ...(certificateKey && { certificateKey }),
    }
    const isUpheld = (): boolean => {
      const policy = listener === HTTP_LISTENER ? null : cluster?.policy()
      return (
        guard.auth.upholds(found, auth) && !(policy && refusalOf(found, policy, clock.wallMs()))
      )
    }
    return new Caller({ cluster, clock, principal, identity, action, clientId, isUpheld })
  }
  const credentials = credentialsOf(context)
  const found = await authenticate(guard, context, route, credentials, proven)
  if (proven)
    return callerFor({ principal: found, host: credentials.host, clientId: 'http' }, HTTP_LISTENER)
  const isGateway = found.scope === undefined && gateways?.trusted.includes(found.user) === true
  const principal: Principal = isGateway ? { ...found, isGateway } : found
  const clientId = req.header(CLIENT_ID) ?? 'http'
  const direct = callerFor({ principal, host: credentials.host, clientId }, HTTP_LISTENER)
  direct.loggedIn()
  const assertion = req.header(ON_BEHALF_OF)
  if (assertion === undefined && route.needs !== 'trust') return direct
  if (!isGateway) {
    direct.refused(null, 'not in http.trusted.gateways')
    throw untrusted(403)
  }
  if (assertion === undefined || route.needs === 'trust') return direct
  const asserted = callerFor(gateways.parse(assertion), listenerVia(found.user))
  asserted.verify()
  context.set(GATEWAY, direct)
  return asserted
}

/** Names the gateway through which a user came, in place of a listener. */
export const listenerVia = (gateway: string): string => `${HTTP_LISTENER} via ${gateway}`

async function authenticate(
  guard: Guard,
  context: Context,
  route: GuardedRoute,
  credentials: RequestCredentials,
  proven?: Principal,
): Promise<Principal> {
  const { auth, cluster, clock, origins } = guard
  let refreshed: Promise<void> | null | undefined
  let problem: string | undefined
  const issuers: ClusterIssuers = async () => {
    route.hint?.(context)
    await (refreshed = cluster?.refresh(callOf(context, clock)))
    return cluster?.policy()?.issuers
  }
  let found: Principal | Unauthenticated
  try {
    found = proven ?? (await auth.authenticate(credentials, issuers, (text) => (problem = text)))
  } catch (error) {
    if (error instanceof ProblemError) await auditStranger(guard, context, error.problem.detail)
    throw error
  }
  if (typeof found !== 'string') route.hint?.(context)
  if (cluster !== null) await (refreshed ?? cluster.refresh(callOf(context, clock)))
  const policy = cluster?.policy() ?? null
  const principal = found === 'missing' && policy?.allowsAnonymous ? auth.anonymous : found
  // A gateway must be able to tell its own rejection from that of its user.
  const rejection = route.needs === 'trust' ? () => untrusted(401) : unauthenticated
  // The cluster audits its own refusals, but does not know the issuers of the auth settings.
  if (principal === 'missing' || (principal === 'refused' && !problem)) throw rejection()
  // A cluster user has no grants, so only a policy can limit it.
  const isKnown = typeof principal !== 'string' && (policy !== null || principal.grants !== null)
  const refusal = isKnown && policy ? refusalOf(principal, policy, clock.wallMs()) : null
  if (!isKnown || refusal !== null) {
    const detail = isKnown
      ? `credential of ${principal.user}: ${refusal}`
      : (problem ?? 'invalid or revoked key, token or signed URL')
    policy?.audit.record(failedLogin(credentials.host, detail, isKnown ? principal.user : null))
    throw rejection(refusal ?? undefined)
  }
  if (principal.isAmbient === true) {
    const host = context.req.header('host')
    const allowed = found === 'missing' ? origins : [...origins, ...ownOrigins(host)]
    checkOrigin(context.req.header('origin'), host, allowed)
  }
  return principal
}

const failedLogin = (host: string, detail: string, resource: string | null = null): AuditEvent => ({
  identity: anonymousIdentity({ host, listener: HTTP_LISTENER }),
  action: 'Authenticate',
  resource,
  outcome: 'refused',
  detail,
})

/** Audits a credential that a route has checked and refused. */
export async function auditStranger(
  { cluster, clock }: Guard,
  context: Context,
  detail: string,
): Promise<void> {
  await cluster?.refresh(callOf(context, clock))
  cluster?.policy()?.audit.record(failedLogin(credentialsOf(context).host, detail))
}

const untrusted = (status: 401 | 403): ProblemError =>
  new ProblemError({
    status,
    type: 'untrusted-gateway',
    title: 'Gateway not trusted',
    detail: "Only the principals in a broker's http.trusted.gateways may act as a gateway.",
    ...(status === 401 && { headers: { ...unauthenticated().problem.headers } }),
  })

/**
 * Keeps authenticated responses out of shared caches. `Vary` also stops a browser from reusing them
 * for another user.
 */
export const keepPrivate: MiddlewareHandler = async (context, next) => {
  await next()
  const { headers, status } = context.res
  const caching = headers.get('cache-control') ?? 'private'
  if (callerOf(context) === undefined || status === 101 || caching === 'no-store') return
  headers.set('cache-control', caching.replace('public', 'private'))
  headers.append('vary', 'authorization, x-api-key')
}

/** Charges the quota of the auth settings for a body that had no Content-Length. */
export function countBody(context: Context, bytes: number): void {
  const quotas = context.get(QUOTAS) as Quotas | null | undefined
  quotas?.owe(callerOf(context)?.principal.name ?? '', bytes)
}

/** Confirms access after an upload, which the client can prolong, and charges any records. */
export async function received(context: Context, caller: Caller, bytes: number): Promise<void> {
  await caller.confirm()
  if (context.get(METERED) === 'produce') caller.charge('produce', bytes)
}

/** Returns the request's caller, or undefined if authentication is off. */
export const callerOf = (context: Context): Caller | undefined =>
  context.get(CALLER) as Caller | undefined

/** Returns the trusted gateway that acts for the request's caller, if any. */
export const gatewayOf = (context: Context): Caller | undefined =>
  context.get(GATEWAY) as Caller | undefined

/** Encodes an assertion as a header value, in base64url. */
export const encodeAssertion = (assertion: Assertion): string =>
  toBase64(new TextEncoder().encode(JSON.stringify(assertion)))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replaceAll('=', '')

/** Names the user, with only the grants that can matter. Headers have a size limit. */
export function assertionOf(context: Context, pattern?: string): Record<string, string> {
  const caller = callerOf(context)
  if (!caller?.policy) return {}
  const { principal, identity, clientId } = caller
  const topics = pattern ?? context.req.param('topic') ?? context.req.param('table') ?? 'stream*'
  const matters = (grant: Grant): boolean =>
    covers(grant, { ...grant, topics }) || covers({ ...grant, topics }, grant)
  const narrowed = {
    ...principal,
    grants: principal.grants?.filter(matters) ?? null,
    ...(principal.scope && { scope: principal.scope.filter(matters) }),
  }
  return { [ON_BEHALF_OF]: encodeAssertion({ principal: narrowed, host: identity.host, clientId }) }
}

/** Names the user of a change, so that a broker can judge her again when it gets to the change. */
export const changeBy = (context: Context): Call => ({
  by: callerOf(context),
  headers: assertionOf(context),
})

/** Whether the caller has a right. Nothing is audited. */
export const may = (context: Context, need: Need, name: string): boolean =>
  callerOf(context)?.may(need, name) ?? true

/** Throws a 403 problem unless the caller has a right. Use it for resources named in the body. */
export const checkAllowed = (context: Context, need: Need, name: string): void =>
  callerOf(context)?.check(need, name)

/**
 * Throws a 403 problem if the caller uses a token or signed URL that a gateway issued. A credential
 * derived from it could outlive it. `kind` names the requested credentials in the error.
 */
export function checkCanDelegate(context: Context, kind: string): void {
  const caller = callerOf(context)
  if (caller === undefined) return
  if (caller.principal.scope === undefined && caller.principal.mechanism !== 'none') return
  caller.refused(null, `cannot create ${kind}`)
  throw forbidden(`create ${kind}`, 'use an API key or a password')
}

/** Returns the parts of a request that identify its client. */
export function credentialsOf({ req, env }: Context): RequestCredentials {
  const connection = (env ?? {}) as Connection
  const address = connection.remoteAddress?.()
  // A reset socket has no address. Its last request must not evade the ACLs that deny its host.
  if (address === null) throw new OperatingError('closed', 'The client has disconnected')
  const common = {
    header: (name: string): string | null => req.header(name) ?? null,
    host: canonicalHost(address ?? ''),
    certificate: connection.peerCertificate ?? null,
  }
  if (req.method !== 'GET') return { ...common, urlToken: null, signedUrl: null }
  const isSigned = req.query('signature') !== undefined
  // Verify the raw URL, because normalization could give one signature two meanings.
  const signedUrl = isSigned ? req.url.slice(req.url.indexOf('/', 'https://'.length)) : null
  return { ...common, urlToken: req.query('token') ?? null, signedUrl }
}
