// Guards the HTTP listener of a secured broker, and serves its trusted gateways. They fetch the
// policy, have their users' credentials checked, and deliver their audit events.
import type { Context } from 'hono'
import { base64url } from 'jose'
import * as z from 'zod/mini'
import { OperatingError } from '../../src/base/errors.ts'
import type { Compression } from '../../src/ports/compression.ts'
import type { BrokerSecurity } from '../../src/security/gateway-policy.ts'
import { admit, callerOf, listenerVia, type Assertion, type GuardedRoute } from '../auth/guard.ts'
import { ACTIONS } from '../auth/permissions.ts'
import { guardOf, type AuthSettings, type GuardPorts, type LiveGuard } from '../auth/settings.ts'
import { readBody } from '../body.ts'
import type { GatewayDeps } from '../deps.ts'
import { JSON_TYPE } from '../media-types.ts'
import { badRequest, problemOf, problemResponse } from '../problems.ts'
import type { Route } from '../route.ts'
import type { CountedEvent, LoginRequest } from './messages.ts'
import { EVENTS_MAX, GATEWAY_PATHS, parseMessage } from './messages.ts'

const BODY_BYTES_MAX = 4 * 1024 * 1024

const text = z.string()
const grants = z.array(z.object({ action: z.enum(ACTIONS), topics: text }))

/** The request of `logins`. */
export const LOGIN_REQUEST: z.ZodMiniType<LoginRequest> = z.object({
  credentials: z.union([z.object({ user: text, password: text }), z.object({ token: text })]),
  host: text,
})

/** The request of `events`. */
export const EVENTS: z.ZodMiniType<readonly CountedEvent[]> = z
  .array(
    z.object({
      identity: z.object({
        principal: text,
        host: text,
        listener: text,
        mechanism: text,
        tokenId: z.nullable(text),
      }),
      action: text,
      resource: z.nullable(text),
      outcome: z.enum(['allowed', 'refused']),
      detail: z.exactOptional(text),
      isChange: z.exactOptional(z.boolean()),
      count: z.int().check(z.positive()),
    }),
  )
  .check(z.maxLength(EVENTS_MAX))

const ASSERTION: z.ZodMiniType<Assertion> = z.object({
  principal: z.object({
    name: text,
    user: text.check(z.startsWith('User:')),
    mechanism: text,
    tokenId: z.exactOptional(text),
    roles: z.exactOptional(z.array(text)),
    certificateKey: z.exactOptional(text),
    grants: z.nullable(grants),
    scope: z.exactOptional(grants),
    stamp: z.exactOptional(z.nullable(text)),
    expiresAtMs: z.exactOptional(z.nullable(z.number())),
  }),
  host: text,
  clientId: text,
})

/** Decodes a header value. Returns null if it is malformed. */
function parseAssertion(header: string): Assertion | null {
  const isEncoded = /^[\w-]+$/.test(header) && header.length % 4 !== 1
  return isEncoded ? parseMessage(ASSERTION, base64url.decode(header)) : null
}

/** The checks of a secured HTTP listener. */
export interface BrokerGuard {
  /** Additions to the dependencies of the broker's gateway. */
  readonly gateway: Pick<GatewayDeps, 'internalRoutes'> & { readonly guard: LiveGuard }
  /** Checks a request for one of the broker's own routes. Returns null if it is admitted. */
  readonly refusal: (context: Context, route: GuardedRoute) => Promise<Response | null>
}

/** Creates the checks. `auth` is the content of `http.auth.file`, or null. */
export function brokerGuard(
  cluster: BrokerSecurity,
  auth: AuthSettings | null,
  ports: GuardPorts & { readonly compression: Compression },
): BrokerGuard {
  const guard = Object.assign(guardOf(auth, { ...ports, cluster, allowsAnonymous: true }), {
    gateways: {
      trusted: cluster.trustedGateways,
      parse: (header: string) => parseAssertion(header) ?? throwMalformed(),
    },
  })
  const internalRoutes = gatewayRoutes(cluster, ports.compression)
  return {
    gateway: { guard, internalRoutes },
    refusal: async (context, route) => {
      try {
        await admit(guard, context, route)
        return null
      } catch (error) {
        const problem = problemOf(error)
        if (problem === null) throw error
        return problemResponse(context, problem)
      }
    },
  }
}

function throwMalformed(): never {
  throw badRequest("The gateway's message is malformed: run the brokers' version on it.")
}

function gatewayRoutes(cluster: BrokerSecurity, compression: Compression): Route[] {
  const read = async <T>(context: Context, schema: z.ZodMiniType<T>): Promise<T> => {
    const body = await readBody(context, { compression, bodyBytesMax: BODY_BYTES_MAX })
    return parseMessage(schema, body) ?? throwMalformed()
  }
  return [
    {
      method: 'GET',
      path: GATEWAY_PATHS.policy,
      needs: 'trust',
      summary: 'Get the ACLs, roles and quotas',
      responses: { 200: { description: 'The policy' }, 304: { description: 'It is unchanged' } },
      handle: (context) => {
        if (!cluster.isCurrent()) {
          throw new OperatingError('retry', 'The broker has lost contact with the controller')
        }
        const { bytes, tag } = cluster.document()
        const headers = { etag: `"${tag}"`, 'cache-control': 'no-store', 'content-type': JSON_TYPE }
        return context.req.header('if-none-match') === headers.etag
          ? context.body(null, 304, headers)
          : context.body(bytes as Uint8Array<ArrayBuffer>, 200, headers)
      },
    },
    {
      method: 'POST',
      path: GATEWAY_PATHS.logins,
      needs: 'trust',
      summary: "Check a user's password or OAuth token",
      responses: { 200: { description: 'The login, or null if the credentials are invalid' } },
      handle: async (context) => {
        const { credentials, host } = await read(context, LOGIN_REQUEST)
        return context.json({ login: await cluster.login(credentials, host) })
      },
    },
    {
      method: 'POST',
      path: GATEWAY_PATHS.events,
      needs: 'trust',
      summary: 'Add events to the audit log',
      responses: { 204: { description: 'The events are queued' } },
      handle: async (context) => {
        // Each entry names its gateway, so it cannot pass for a broker's own observation.
        const listener = listenerVia(callerOf(context)?.identity.principal ?? '')
        const { audit } = cluster.policy()
        for (const event of await read(context, EVENTS)) {
          audit.record({ ...event, identity: { ...event.identity, listener } })
        }
        return context.body(null, 204)
      },
    },
  ]
}
