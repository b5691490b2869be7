// The routes through which the console signs in. They relay each step to the provider, so the page
// needs no other origin and a client secret stays here. The browser holds all state, so any server
// can take any step. The routes are public, and give a token only for a code or a refresh token.
import type { Context } from 'hono'
import { OperatingError } from '../../src/base/errors.ts'
import { INTEGER, TEXT, choice, map, nullable, object, text } from '../admin/description.ts'
import { parseBody } from '../admin/validation.ts'
import { credentialsOf } from '../auth/guard.ts'
import { checkOrigin, ownOrigins } from '../auth/origin.ts'
import { Quotas } from '../auth/quota.ts'
import { readBody } from '../body.ts'
import type { GatewayDeps } from '../deps.ts'
import { JSON_TYPE } from '../media-types.ts'
import { ProblemError } from '../problems.ts'
import type { Route, Schema } from '../route.ts'
import type * as Flow from './provider.ts'
import type { SignOn } from './settings.ts'
import type { Attempt, Tokens } from './tokens.ts'

const BODY_BYTES_MAX = 65_536
/** Limits the requests that one address can cause at the provider. */
const RATE = {
  requestsPerSecond: 10,
  burstSeconds: 10,
  bytesPerSecond: Infinity,
  principalsMax: 10_000,
}
const NO_STORE = { 'cache-control': 'no-store' }

const VALUE = text(1, BODY_BYTES_MAX)
const ATTEMPT = object<Attempt>({ state: VALUE, nonce: VALUE, verifier: VALUE })
const TOKENS = object<Tokens>(
  { token: TEXT, lifetimeMs: INTEGER, refreshToken: TEXT, logoutHint: TEXT, summary: TEXT },
  'refreshToken',
  'logoutHint',
)
const DEVICE = { clientId: TEXT, scope: TEXT, token: choice('access', 'id'), parameters: map(TEXT) }

/** The members of all bodies. A step's schema names those that it has. */
interface Body {
  readonly redirectUri: string
  readonly attempt: Attempt
  readonly query: string
  readonly refreshToken?: string
  readonly logoutHint?: string
}

type PublicRoute = Omit<Route, 'needs'>

interface Step {
  readonly summary: string
  readonly body: Schema
  readonly response: Schema
  run(flow: typeof Flow, provider: Flow.Provider, body: Body): Promise<object>
}

const STEPS: Readonly<Record<string, Step>> = {
  start: {
    summary: "Get the URL of the provider's login page",
    body: object({ redirectUri: VALUE }),
    response: object({ url: TEXT, attempt: ATTEMPT }),
    run: (flow, provider, body) => flow.start(provider, body.redirectUri),
  },
  finish: {
    summary: "Exchange the provider's answer for tokens",
    body: object({ redirectUri: VALUE, attempt: ATTEMPT, query: VALUE }),
    response: TOKENS,
    run: (flow, provider, body) =>
      flow.finish(provider, body.redirectUri, body.attempt, body.query),
  },
  refresh: {
    summary: 'Exchange a refresh token for new tokens',
    body: object({ refreshToken: VALUE }),
    response: TOKENS,
    run: (flow, provider, { refreshToken = '' }) => flow.refresh(provider, refreshToken),
  },
  end: {
    summary: "Revoke a refresh token, and get the URL of the provider's logout page",
    body: object(
      { redirectUri: VALUE, refreshToken: VALUE, logoutHint: VALUE },
      'refreshToken',
      'logoutHint',
    ),
    response: object({ url: nullable(TEXT) }),
    run: async (flow, provider, { redirectUri, refreshToken, logoutHint }) => {
      if (refreshToken !== undefined) await flow.revoke(provider, refreshToken)
      return { url: flow.logoutUrl(provider, redirectUri, logoutHint) }
    },
  },
}

const responsesOf = (schema: Schema): Route['responses'] => ({
  200: { description: 'The result', content: { [JSON_TYPE]: schema } },
})

/** Returns the routes. They need no credentials. */
export function signOnRoutes(deps: GatewayDeps): PublicRoute[] {
  const rate = new Quotas(deps.clock, RATE)
  const relay = async (context: Context, step: Step): Promise<Response> => {
    const signOn = signOnOf(deps)
    const host = context.req.header('host')
    const origins = [...(deps.guard?.origins ?? []), ...ownOrigins(host)]
    checkOrigin(context.req.header('origin'), host, origins)
    await rate.spend(credentialsOf(context).host, 0)
    const limits = { compression: deps.compression, bodyBytesMax: BODY_BYTES_MAX }
    const body = parseBody(step.body, await readBody(context, limits)) as Body
    const flow = await import('./provider.ts')
    try {
      if ('redirectUri' in body) flow.checkRedirect(body.redirectUri, origins)
      const provider = await flow.discover(signOn, deps.clock)
      return context.json(await step.run(flow, provider, body), 200, NO_STORE)
    } catch (error) {
      if (!(error instanceof OperatingError) || error.kind !== 'refused') throw error
      const detail = `${error.message}.`
      throw new ProblemError({ status: 400, type: 'sign-on', title: 'Login failed', detail })
    }
  }
  return [
    {
      method: 'GET',
      path: '/v1/sign-on',
      summary: 'Get the identity provider, and its client for the device flow',
      responses: responsesOf(object({ issuer: TEXT, device: nullable(object(DEVICE)) })),
      handle: (context) => {
        const { settings } = signOnOf(deps)
        const { issuer, scope, token, parameters, clientSecret, deviceClientId } = settings
        const clientId = deviceClientId ?? (clientSecret === undefined ? settings.clientId : null)
        const device = clientId === null ? null : { clientId, scope, token, parameters }
        return context.json({ issuer, device }, 200, NO_STORE)
      },
    },
    ...Object.entries(STEPS).map(([name, step]): PublicRoute => ({
      method: 'POST',
      path: `/v1/sign-on/${name}`,
      summary: step.summary,
      body: { [JSON_TYPE]: step.body },
      responses: responsesOf(step.response),
      handle: (context) => relay(context, step),
    })),
  ]
}

/** The auth settings can change at any time, so each request reads them. */
function signOnOf({ guard }: GatewayDeps): SignOn {
  const signOn = guard?.signOn
  if (signOn !== undefined) return signOn
  const detail = 'Add signOn to the auth settings of this server.'
  throw new ProblemError({ status: 404, type: 'no-sign-on', title: 'No single sign-on', detail })
}
