// Proxies a whole request to a broker's gateway and streams the response back. A Worker has a
// limited number of subrequests per request, and only six can be pending at once. A long stream or
// export would exhaust the first limit, and one long poll per partition the second. Brokers have
// neither limit. A secured broker is told the user, so it can throttle or end the response.
import type { Context } from 'hono'
import { KafkaError } from '../../src/base/errors.ts'
import { ROUTING } from '../../src/cluster/gateway-routing.ts'
import type { Upstream } from '../../src/ports/upstream.ts'
import { assertionOf, callerOf } from '../auth/guard.ts'
import { grantText, parseGrant, type Grant } from '../auth/permissions.ts'
import { isUnavailable } from '../bucket/tiered-upstream.ts'
import { responseOfError, invalidResponse, type BrokerResponse } from './responses.ts'
import type { Brokers, BrokerRequest } from './brokers.ts'

/** The parts of a request to forward. Never include credentials. */
export interface RelayRule {
  /** Names of query parameters. */
  readonly parameters: readonly string[]
  readonly headers: readonly string[]
  /** A header name and value prefix that identify a genuine gateway response. */
  readonly expectedHeader: readonly [string, string]
}

/** Connection-specific and CORS headers. A cookie could hold the gateway's session at a proxy. */
const DROPPED_HEADERS =
  /^(connection|keep-alive|transfer-encoding|content-length|date|vary|access-control-.*)$|cookie/
/** A gateway with keys of its own sends its user's grants to an open broker. */
const GRANTS = 'stratalog-grants'
/** Routing headers reveal internal addresses. */
const ROUTING_HEADERS: readonly string[] = Object.values(ROUTING)

/** Forwards whole requests to brokers. */
export class Relay {
  readonly #brokers: Pick<Brokers, 'send'>
  /** The fallback while no broker is available, or null without a store. */
  readonly archived: Upstream | null

  constructor(brokers: Pick<Brokers, 'send'>, archived: Upstream | null) {
    this.#brokers = brokers
    this.archived = archived
  }

  /** Forwards a GET. Returns null if no broker is available. */
  async get(context: Context, rule: RelayRule): Promise<Response | null> {
    try {
      const response = await this.#forward({ method: 'GET', ...copyRequest(context, rule) }, rule)
      if (context.req.method === 'HEAD') await response.body?.cancel()
      return response
    } catch (error) {
      if (isUnavailable(error)) return null
      throw error
    }
  }

  /** Forwards a POST with `body`. Throws like `Upstream.append`. */
  post(context: Context, rule: RelayRule, body: Uint8Array): Promise<Response> {
    const request = { method: 'POST', ...copyRequest(context, rule), body } as const
    const isIdempotent = request.headers?.['idempotency-key'] !== undefined
    return this.#forward({ ...request, isIdempotent }, rule)
  }

  /** Returns the broker's response, including a rejection. Throws if the broker is unavailable. */
  async #forward(
    request: Omit<BrokerRequest, 'isStreaming' | 'call'>,
    { expectedHeader: [name, prefix] }: RelayRule,
  ): Promise<Response> {
    try {
      const response = await this.#brokers.send({ ...request, isStreaming: true, call: {} })
      if (response.headers.get(name)?.startsWith(prefix) === true) return toResponse(response)
      // Release the connection. A Worker has only six.
      void response.stream?.cancel().catch(() => undefined)
    } catch (error) {
      const rejection = responseOfError(error)
      if (rejection !== null && error instanceof KafkaError && !isUnavailable(error)) {
        return toResponse(rejection)
      }
      throw error
    }
    throw invalidResponse(request.method !== 'GET')
  }
}

/** Copies the path and the listed parameters and headers of a request. */
function copyRequest(
  context: Context,
  { parameters, headers: names }: RelayRule,
): Pick<BrokerRequest, 'path' | 'headers'> {
  const { req } = context
  const query = new URLSearchParams()
  for (const name of parameters) {
    for (const value of req.queries(name) ?? []) query.append(name, value)
  }
  const headers: Record<string, string> = assertionOf(context)
  for (const name of names) {
    const value = req.header(name)
    if (value !== undefined) headers[name] = value
  }
  return { path: `${new URL(req.url).pathname}?${query}`, headers }
}

/** Names the user to a broker that checks the rights itself. An open broker gets the grants. */
export function identityHeaders(context: Context): Record<string, string> {
  const caller = callerOf(context)
  const grants = caller?.policy === null ? caller.principal.grants : null
  return {
    ...assertionOf(context, '*'),
    ...(grants && { [GRANTS]: grants.map(grantText).join() || 'none' }),
  }
}

/** Returns the grants of `identityHeaders`, or null. Anyone can send them: they only restrict. */
export const forwardedGrants = ({ req }: Context): Grant[] | null =>
  req
    .header(GRANTS)
    ?.split(',')
    .flatMap((text) => parseGrant(text) ?? []) ?? null

/** Converts a broker's response to one for the client. */
export function toResponse({ status, headers, body, stream }: BrokerResponse): Response {
  const kept = [...headers].filter(
    ([name]) => !DROPPED_HEADERS.test(name) && !ROUTING_HEADERS.includes(name),
  )
  const buffered = body as Uint8Array<ArrayBuffer>
  return new Response(stream === undefined ? buffered : stream, { status, headers: kept })
}
