// Access control for routes. A route declares the action that it performs on its topic. The guard
// authenticates the request, checks the grant and charges the quota before the handler runs.
import type { Context, MiddlewareHandler } from 'hono'
import { forbidden } from '../problems.ts'
import { parseUnsigned } from '../query.ts'
import type { RequestCredentials, Auth } from './auth.ts'
import { mayDo, type Action, type Principal } from './permissions.ts'
import type { Quotas } from './quota.ts'

/** The access checks of a gateway. */
export interface Guard {
  readonly auth: Auth
  /** Null if no quotas are configured. */
  readonly quotas: Quotas | null
}

/** The part of a route that the guard uses. */
export interface GuardedRoute {
  readonly method: string
  readonly needs?: Action | 'nothing'
  handle(context: Context): Response | Promise<Response>
}

const PRINCIPAL = 'principal'
const QUOTAS = 'quotas'
const ACTIONS: readonly Action[] = ['read', 'write', 'admin']

/** The default action for an HTTP method. */
function actionOf(method: string): Action {
  if (method === 'GET' || method === 'HEAD') return 'read'
  return method === 'POST' ? 'write' : 'admin'
}

/** Wraps the route's handler in the checks of `guard`, if there is one. */
export function guarded(guard: Guard | null, route: GuardedRoute): GuardedRoute['handle'] {
  const handle = (context: Context): Response | Promise<Response> => route.handle(context)
  if (guard === null) return handle
  const action = route.needs ?? actionOf(route.method)
  return async (context) => {
    await admit(guard, context, action, context.req.param('topic') ?? '')
    return handle(context)
  }
}

/** Middleware that authorizes a Durable Streams request against the stream's topic. */
export function guardStreams(guard: Guard, topicOf: (path: string) => string): MiddlewareHandler {
  return async (context, next) => {
    const { method, path } = context.req
    // A CORS preflight carries no credentials and has no effect.
    if (method !== 'OPTIONS') await admit(guard, context, actionOf(method), topicOf(path))
    await next()
  }
}

/**
 * Keeps authenticated responses out of shared caches. `Vary` also stops a browser from reusing them
 * for another user.
 */
export const keepPrivate: MiddlewareHandler = async (context, next) => {
  await next()
  const { headers, status } = context.res
  const caching = headers.get('cache-control') ?? 'private'
  if (principalOf(context) === undefined || status === 101 || caching === 'no-store') return
  headers.set('cache-control', caching.replace('public', 'private'))
  headers.append('vary', 'authorization, x-api-key')
}

/** Stores the principal in the context, or throws a 401, 403 or 429 problem. */
async function admit(
  { auth, quotas }: Guard,
  context: Context,
  action: Action | 'nothing',
  topic: string,
): Promise<void> {
  const credentials = credentialsOf(context)
  const principal =
    action === 'nothing'
      ? await auth.authenticate(credentials)
      : await auth.authorize(credentials, action, topic)
  await quotas?.spend(
    principal.name,
    parseUnsigned(context.req.header('content-length') ?? '') ?? 0,
  )
  context.set(PRINCIPAL, principal)
  context.set(QUOTAS, quotas)
}

/** Charges the quota for a body that had no Content-Length. */
export function countBody(context: Context, bytes: number): void {
  const quotas = context.get(QUOTAS) as Quotas | null | undefined
  quotas?.owe(principalOf(context)?.name ?? '', bytes)
}

/** Returns the request's principal, or undefined if authentication is off. */
export const principalOf = (context: Context): Principal | undefined =>
  context.get(PRINCIPAL) as Principal | undefined

/** Whether the caller may perform `action` on `topic`. */
export function may(context: Context, action: Action, topic: string): boolean {
  const principal = principalOf(context)
  return principal === undefined || mayDo(principal, action, topic)
}

/** Throws a 403 problem unless the action is allowed. Use it for topics named in the body. */
export function checkAllowed(context: Context, action: Action, topic: string): void {
  if (!may(context, action, topic)) throw forbidden(`${action} this topic`)
}

/**
 * Throws a 403 problem if the caller uses a token or link that a gateway issued. A credential
 * derived from it could outlive it. `kind` names the requested credentials in the error.
 */
export function checkCanDelegate(context: Context, kind: string): void {
  if (principalOf(context)?.isDelegated === true)
    throw forbidden(`create ${kind}`, 'use an API key')
}

/** Whether the caller has any grant on the topic and may therefore see that it exists. */
export const maySeeTopic = (context: Context, topic: string): boolean =>
  ACTIONS.some((action) => may(context, action, topic))

function credentialsOf({ req }: Context): RequestCredentials {
  const header = (name: string): string | null => req.header(name) ?? null
  if (req.method !== 'GET') return { header, urlToken: null, signedUrl: null }
  const isSigned = req.query('signature') !== undefined
  // Verify the raw URL, because normalization could give one signature two meanings.
  const signedUrl = isSigned ? req.url.slice(req.url.indexOf('/', 'https://'.length)) : null
  return { header, urlToken: req.query('token') ?? null, signedUrl }
}
