// Serves the admin routes inside a broker, or forwards them to one in the user's name. The broker
// validates the request, and its Admin checks the rights and audits the changes.
import type { Context } from 'hono'
import { ErrorCode, errorName } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import type { Reach } from '../../src/ports/admin/security.ts'
import { LINKS } from '../../src/services/links/routes/admin.ts'
import { PUSHES } from '../../src/services/push/routes/admin.ts'
import { readBody } from '../body.ts'
import { callOf } from '../deadline.ts'
import type { GatewayDeps } from '../deps.ts'
import { JSON_TYPE } from '../media-types.ts'
import { ProblemError, problemOf, type Problem } from '../problems.ts'
import type { BrokerRequest } from '../upstream/brokers.ts'
import { identityHeaders, toResponse } from '../upstream/relay.ts'
import { invalidResponse, passedOn } from '../upstream/responses.ts'
import { adminCallerOf, checkAdmitted, checkGatewayAlters } from './caller.ts'
import type { Description } from './description.ts'
import { SECURITY } from './security.ts'
import { parseBody, parseQuery } from './validation.ts'

const BODY_BYTES_MAX = 1024 * 1024
/** A broker marks its responses, so that a proxy's page cannot pass for one. */
const MARK = 'stratalog-admin'
const HEADERS = { 'cache-control': 'no-store', [MARK]: '1' }

/** The problems of the Kafka errors that only admin routes meet, by the error's name. */
const PROBLEMS: readonly (readonly [RegExp, Problem['status'], type: string, title: string])[] = [
  [/AUTHORIZATION_FAILED|NOT_ALLOWED/, 403, 'forbidden', 'Not allowed'],
  [/NOT_FOUND|UNKNOWN_TOPIC_ID/, 404, 'unknown-resource', 'No such resource'],
  [
    /NOT_CONTROLLER|NOT_AVAILABLE|NOT_ATTEMPTED|CONCURRENT/,
    503,
    'unavailable',
    'Service unavailable',
  ],
  [/DISABLED/, 409, 'disabled', 'The feature is off'],
  [/NON_EMPTY|SUBSCRIBED|IN_PROGRESS|TXN_STATE|FENCED/, 409, 'conflict', 'Not possible now'],
  [/INVALID|UNACCEPTABLE|UNSUPPORTED|DUPLICATE/, 400, 'bad-request', 'Bad request'],
]

function explained(error: unknown): unknown {
  // The type `not-found` would tell a gateway that the broker lacks the route.
  if (error instanceof OperatingError && error.kind === 'absent')
    return explained(new KafkaError(ErrorCode.RESOURCE_NOT_FOUND, error.message))
  const general = problemOf(error)
  if (!(error instanceof KafkaError) || general?.status !== 500) return error
  const found = PROBLEMS.find(([names]) => names.test(errorName(error.code)))
  if (found === undefined) return error
  const [, status, type, title] = found
  const headers = status === 503 ? { 'retry-after': '1' } : {}
  return new ProblemError({ ...general, status, type, title, headers })
}

/** Handles `route`, which is a method and a path pattern. */
export async function handle(
  deps: GatewayDeps,
  context: Context,
  route: string,
  { query = {}, body: schema, response: described, isMonitoring }: Description,
): Promise<Response> {
  checkAdmitted(context)
  const isLasting = route in SECURITY || route in LINKS || route in PUSHES
  if (isLasting && !route.startsWith('GET')) checkGatewayAlters(context)
  const options = { compression: deps.compression, bodyBytesMax: BODY_BYTES_MAX }
  const body = schema && (await readBody(context, options))
  if (deps.admin === undefined) return forward(deps, context, Object.keys(query), body)
  const request = {
    route,
    caller: adminCallerOf(context, isMonitoring === true),
    params: context.req.param(),
    query: parseQuery(query, context.req.queries() as Record<string, string[]>),
    body: body && parseBody(schema, body),
  }
  const response = await deps.admin.serve(request).catch((error: unknown) => {
    throw explained(error)
  })
  const ids = (response as Partial<Reach> | undefined)?.unconfirmed?.join()
  const headers = { ...HEADERS, ...(ids && { 'stratalog-unconfirmed-brokers': ids }) }
  if (described === undefined) return context.body(null, 204, headers)
  return context.body(JSON.stringify(response), 200, { ...headers, 'content-type': JSON_TYPE })
}

async function forward(
  { forwarder, clock }: GatewayDeps,
  context: Context,
  parameters: readonly string[],
  body: Uint8Array | undefined,
): Promise<Response> {
  if (forwarder === undefined) {
    const detail = 'This gateway has only a bucket: start it with --brokers to use admin routes.'
    throw new ProblemError({ status: 501, type: 'needs-broker', title: 'No broker', detail })
  }
  const method = context.req.method.replace('HEAD', 'GET') as BrokerRequest['method']
  const { pathname, searchParams } = new URL(context.req.url)
  const query = new URLSearchParams([...searchParams].filter(([name]) => parameters.includes(name)))
  const response = await forwarder
    .send({
      method,
      path: `${pathname.slice(pathname.indexOf('/v1/admin/'))}?${query}`,
      headers: identityHeaders(context),
      ...(body && { type: JSON_TYPE, body }),
      call: method === 'GET' ? callOf(context, clock) : {},
    })
    .catch((error: unknown) => {
      throw passedOn(error, 'this admin route')
    })
  if (!response.headers.has(MARK)) throw invalidResponse(method !== 'GET')
  return toResponse(response.status === 204 ? { ...response, stream: null } : response)
}
