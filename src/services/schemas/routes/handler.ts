// Serves a request of the schema registry inside a broker, or forwards it to one. Errors are
// problem documents that also have Confluent's members `error_code` and `message`.
import type { Context } from 'hono'
import { callerOf } from '../../../../edge/auth/guard.ts'
import { hasRight, phraseOf } from '../../../../edge/auth/needs.ts'
import { readBody } from '../../../../edge/body.ts'
import { callOf } from '../../../../edge/deadline.ts'
import type { GatewayDeps } from '../../../../edge/deps.ts'
import { REGISTRY_TYPE } from '../../../../edge/media-types.ts'
import { ProblemError, forbidden, type Problem } from '../../../../edge/problems.ts'
import type { BrokerRequest } from '../../../../edge/upstream/brokers.ts'
import { forwardedGrants, identityHeaders, toResponse } from '../../../../edge/upstream/relay.ts'
import { invalidResponse, passedOn, unsignedOf } from '../../../../edge/upstream/responses.ts'
import { OperatingError } from '../../../base/errors.ts'
import { SUBJECT_PREFIX } from '../../../security/acl/acl.ts'
import { WARNING_HEADER, type RegistryClient } from '../ports/schemas.ts'

function clientOf(context: Context): RegistryClient {
  const caller = callerOf(context)
  const grants = forwardedGrants(context)
  const holder = {
    principal: { name: '', user: '', mechanism: '', grants },
    identity: { principal: '', host: '' },
  }
  return {
    may: (need, subject) =>
      hasRight(null, holder, need, subject) && caller?.may(need, subject) !== false,
    check(need, subject) {
      caller?.check(need, subject)
      if (!hasRight(null, holder, need, subject)) throw forbidden(phraseOf(need))
    },
    changed: async (subject, detail) =>
      caller?.changed(`Topic:${SUBJECT_PREFIX}${subject}`, detail),
  }
}

/** Handles `route`, which is a method and a path pattern. */
export async function handleRegistry(
  deps: GatewayDeps,
  context: Context,
  route: string,
): Promise<Response> {
  const { req } = context
  const body = route.startsWith('P') ? await readBody(context, { ...deps, ...deps.limits }) : null
  if (deps.registry === undefined) {
    const { pathname, searchParams } = new URL(req.url)
    for (const credential of ['token', 'signature']) searchParams.delete(credential)
    return forward(deps, context, `${pathname}?${searchParams}`, body)
  }
  const { subject = '', version, id, guid } = req.param() as Record<string, string | undefined>
  const item = version ?? id ?? guid ?? ''
  const request = {
    route,
    subject,
    context: req.param('context'),
    item,
    query: req.queries() as Record<string, string[]>,
    body: body ? new TextDecoder().decode(body) : '',
  }
  const { code, text, warning } = await deps.registry.serve(request, clientOf(context))
  if (warning !== undefined) context.header(WARNING_HEADER, warning)
  if (code === 0)
    return context.body(text, 200, { 'content-type': REGISTRY_TYPE, 'cache-control': 'no-store' })
  throw refusal(code, text)
}

/** Registers an Avro schema with the rights of a POST request's caller, and returns its id. */
export async function registerSchema(
  deps: GatewayDeps,
  context: Context,
  { subject, schema }: { readonly subject: string; readonly schema: string },
): Promise<number> {
  const body = JSON.stringify({ schema })
  const idOf = (text: string): number => unsignedOf((JSON.parse(text) as { id?: unknown }).id)
  if (deps.registry === undefined) {
    const path = `/subjects/${encodeURIComponent(subject)}/versions`
    return idOf(await (await forward(deps, context, path, body)).text())
  }
  const request = { route: 'POST /subjects/{subject}/versions', subject, item: '', query: {}, body }
  const { code, text } = await deps.registry.serve(request, clientOf(context))
  if (code !== 0) throw refusal(code, text)
  return idOf(text)
}

const refusal = (code: number, text: string): ProblemError =>
  new ProblemError({
    status: Number(String(code).slice(0, 3)) as Problem['status'],
    type: 'registry',
    title: 'Refused by the schema registry',
    detail: text,
    extensions: { error_code: code },
  })

async function forward(
  { forwarder, clock }: GatewayDeps,
  context: Context,
  path: string,
  body: Uint8Array | string | null,
): Promise<Response> {
  if (forwarder === undefined) {
    throw new OperatingError(
      'retry',
      'The schema registry needs a broker: start the gateway with --brokers',
    )
  }
  const method = context.req.method.replace('HEAD', 'GET') as BrokerRequest['method']
  const response = await forwarder
    .send({
      method,
      path,
      headers: identityHeaders(context),
      ...(body && { type: REGISTRY_TYPE, body, isIdempotent: true }),
      call: body ? {} : callOf(context, clock),
    })
    .catch((error: unknown) => {
      throw passedOn(error, 'a schema registry')
    })
  if (response.headers.get('content-type') !== REGISTRY_TYPE)
    throw invalidResponse(method !== 'GET')
  return toResponse(response)
}
