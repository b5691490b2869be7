// Routes that delegate access for a limited time: browser tokens and signed URLs. Both require
// `streamSecret`. A delegated credential cannot create another, so its holder cannot extend its
// lifetime.
import type { Context } from 'hono'
import { ResourceType } from '../../src/security/acl/acl.ts'
import type { Caller } from '../auth/caller.ts'
import { bindingOf, type Binding } from '../auth/delegation.ts'
import { callerOf, checkCanDelegate } from '../auth/guard.ts'
import type { Signers } from '../auth/auth.ts'
import {
  SIGNED_URL_S_MAX,
  TOKEN_S_MAX,
  OPERATIONS,
  covers,
  grantText,
  parseGrant,
  type Grant,
} from '../auth/permissions.ts'
import { readBody } from '../body.ts'
import type { GatewayDeps } from '../deps.ts'
import { JsonReader } from '../json/json-reader.ts'
import { jsonText } from '../json/json-text.ts'
import { JSON_TYPE } from '../media-types.ts'
import { ProblemError, badRequest, forbidden } from '../problems.ts'
import type { Route } from '../route.ts'
import { LINK, NEW_LINK, NEW_TOKEN, TOKEN } from '../schemas.ts'

const BODY_BYTES_MAX = 64 * 1024
const DETAIL_LENGTH_MAX = 500
const NO_STORE = { 'cache-control': 'no-store' }

/** Returns the routes for tokens and signed URLs. */
export function accessRoutes(deps: GatewayDeps): Route[] {
  const { guard, compression } = deps
  const body = (context: Context): Promise<Uint8Array> =>
    readBody(context, { compression, bodyBytesMax: BODY_BYTES_MAX })
  return [
    {
      method: 'POST',
      path: '/v1/tokens',
      needs: 'login',
      summary: 'Create a short-lived browser token with a subset of your grants',
      body: { [JSON_TYPE]: NEW_TOKEN },
      responses: {
        200: {
          description: 'The token. Send it as a bearer token, or as ?token= for read-only access',
          content: { [JSON_TYPE]: TOKEN },
        },
        403: { description: 'You lack a requested grant, or used a gateway-issued token' },
        501: { description: 'The gateway has no streamSecret' },
      },
      handle: async (context) => {
        const { signers, caller } = requireSigners(context, guard?.auth.signers)
        const { grants, seconds } = parseTokenRequest(await body(context))
        const detail = `token for ${seconds} s: ${grants.map(grantText).join(' ')}`.slice(
          0,
          DETAIL_LENGTH_MAX,
        )
        if (grants.length === 0 || !grants.every((grant) => mayDelegate(caller, grant))) {
          caller.refused(null, detail)
          throw forbidden('delegate one of these grants')
        }
        const { name } = caller.principal
        const token = await signers.tokens.issue(name, grants, seconds, bind(caller, grants))
        caller.allowed(null, detail)
        return context.json({ token }, 200, NO_STORE)
      },
    },
    {
      method: 'POST',
      path: '/v1/links',
      needs: 'login',
      summary: 'Create a signed URL that reads one resource without a key until it expires',
      body: { [JSON_TYPE]: NEW_LINK },
      responses: {
        200: {
          description: 'The signed URL. Any holder can use it, and any change invalidates it',
          content: { [JSON_TYPE]: LINK },
        },
        403: { description: 'You cannot read this topic, or used a gateway-issued token' },
        501: { description: 'The gateway has no streamSecret' },
      },
      handle: async (context) => {
        const { signers, caller } = requireSigners(context, guard?.auth.signers)
        const { path, seconds } = parseUrlRequest(await body(context))
        const signed = await signers.urls.sign(path, seconds, (topics) =>
          bind(caller, [{ action: 'read', topics }]),
        )
        if (signed === null) {
          throw badRequest("'path' must be under /v1/topics/ or /v1/archive/ and contain no '%'.")
        }
        caller.check('read', signed.topic)
        const url = new URL(signed.path, context.req.url).href
        return context.json({ url }, 200, NO_STORE)
      },
    },
  ]
}

/**
 * Returns the signers and the caller. Throws a 501 or 403 problem if delegation is not possible.
 */
function requireSigners(
  context: Context,
  signers: Signers | null | undefined,
): { readonly signers: Signers; readonly caller: Caller } {
  const caller = callerOf(context)
  if (!signers || caller === undefined) {
    throw new ProblemError({
      status: 501,
      type: 'no-secret',
      title: 'Tokens and links not configured',
      detail:
        "Set 'streamSecret' in the --auth file to at least 32 random characters. Use the same " +
        'value on all gateways.',
    })
  }
  checkCanDelegate(context, 'tokens and signed URLs')
  return { signers, caller }
}

const bind = (caller: Caller, scope: readonly Grant[]): Binding | null =>
  caller.policy === null && caller.principal.keyStamp === undefined
    ? null
    : bindingOf(caller.principal, scope, caller.policy?.guard.authorizer)

/** Under ACLs a prefix needs only some matching right, because every use is checked again. */
function mayDelegate(caller: Caller, grant: Grant): boolean {
  const { authorizer, principal, identity } = caller
  const { action, topics } = grant
  const isHeld = principal.grants?.some((held) => covers(held, grant))
  if (authorizer === null) return isHeld ?? true
  const needs = action === 'admin' ? (['create', 'delete'] as const) : [action]
  if (needs.some((need) => caller.may(need, topics.replace('*', '')))) return true
  return (
    topics.endsWith('*') && authorizer.allowsAny(identity, OPERATIONS[action], ResourceType.TOPIC)
  )
}

function parseTokenRequest(body: Uint8Array): { grants: Grant[]; seconds: number } {
  const grants: Grant[] = []
  const seconds = parseWithTtl(body, TOKEN_S_MAX, 'grants', (reader) => {
    reader.array(() => {
      const at = reader.position()
      const grant = parseGrant(reader.string())
      if (grant === null)
        throw reader.problem('Expected a grant like read:orders or read:logs.*', at)
      grants.push(grant)
    })
  })
  return { grants, seconds }
}

function parseUrlRequest(body: Uint8Array): { path: string; seconds: number } {
  let path = ''
  const seconds = parseWithTtl(body, SIGNED_URL_S_MAX, 'path', (reader) => (path = reader.string()))
  return { path, seconds }
}

/** Parses an object with exactly the members `name` and `ttlSeconds`. Returns the latter. */
function parseWithTtl(
  body: Uint8Array,
  secondsMax: number,
  name: string,
  read: (reader: JsonReader) => void,
): number {
  const reader = new JsonReader(jsonText(body))
  const missing = new Set([name, 'ttlSeconds'])
  let seconds = 0
  reader.object((member, at) => {
    if (!missing.delete(member)) {
      throw reader.problem(`Expected only '${name}' and 'ttlSeconds', once each`, at)
    }
    if (member === name) read(reader)
    else seconds = reader.number()
  })
  reader.finish()
  if (missing.size > 0) throw badRequest(`'${[...missing].join("' and '")}' is missing.`)
  if (Number.isInteger(seconds) && seconds >= 1 && seconds <= secondsMax) return seconds
  throw badRequest(`'ttlSeconds' must be an integer from 1 to ${secondsMax}.`)
}
