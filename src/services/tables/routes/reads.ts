// Handles the reads of a table. A broker asks the Tables port, and another gateway forwards.
import type { Context } from 'hono'
import { callerOf } from '../../../../edge/auth/guard.ts'
import { readBody } from '../../../../edge/body.ts'
import { BYTES_TYPE } from '../../../../edge/media-types.ts'
import { badRequest } from '../../../../edge/problems.ts'
import { integerParameter } from '../../../../edge/query.ts'
import { PRESENT, type Entry } from '../ports/tables.ts'
import { forwardRead, type TableDeps } from './forward.ts'
import { parseCount, parseLookups, parseQuery } from './json-in.ts'
import { entriesMember, entryJson, pageJson } from './json-out.ts'
import { REVISION, keyOf, pagingOf, rangeOf, readOf, tagOf } from './parameters.ts'
import { CONDITION_FAILED, HEADERS, JSON_HEADERS, NO_KEY } from './responses.ts'
import { readResponse, responseOf, resultProblem } from './responses.ts'

/** Enough for the longest keys of a full request in base64. */
const KEYS_BYTES_MAX = 6 * 1024 * 1024
const QUERY_BYTES_MAX = 64 * 1024

/** Handles `GET …/keys/{key}`. */
export async function get(services: TableDeps, context: Context): Promise<Response> {
  const { tables } = services.deps
  const key = keyOf(context)
  if (tables === undefined) return forwardRead(services, context, { key })
  const [match, noneMatch] = [tagOf(context, 'If-Match'), tagOf(context, 'If-None-Match')]
  const minRevision = integerParameter(context, 'minRevision', REVISION) ?? undefined
  const atRevision = integerParameter(context, 'revision', REVISION) ?? undefined
  const [entry = null] = await tables.get(readOf(context), [{ key, minRevision, atRevision }])
  const value = entry?.values[0]
  const caller = callerOf(context)
  if (caller !== undefined) await caller.respond(value?.bytes.length ?? 0)
  if (entry === null) return resultProblem(NO_KEY)
  if (value === undefined) return resultProblem({ ...NO_KEY, headers: contextOf(entry) })
  const headers = headersOf(entry)
  const matches = (tag?: number): boolean => tag === PRESENT || tag === entry.revision
  if (match !== undefined && !matches(match)) return resultProblem({ ...CONDITION_FAILED, headers })
  if (matches(noneMatch)) return new Response(null, { status: 304, headers })
  if (entry.values.length > 1) {
    const init = { status: 300, headers: { ...headers, ...JSON_HEADERS } }
    return readResponse(context, entryJson(entry), init)
  }
  headers['content-type'] = value.contentType ?? BYTES_TYPE
  if (context.req.method === 'HEAD') headers['content-length'] = String(value.bytes.length)
  // A stored page or script must not run with the gateway's origin.
  headers['content-security-policy'] = "default-src 'none'; sandbox"
  return responseOf(value.bytes, headers)
}

const contextOf = ({ context }: Entry): Record<string, string> =>
  context === null ? {} : { 'stratalog-context': context }

function headersOf(entry: Entry): Record<string, string> {
  const headers = Object.assign(contextOf(entry), HEADERS)
  headers['etag'] = `"${entry.revision}"`
  if (entry.expiresMs !== null) headers['stratalog-expires'] = String(entry.expiresMs)
  return headers
}

const bodyOf = ({ deps }: TableDeps, context: Context, bytesMax: number): Promise<Uint8Array> =>
  readBody(context, {
    compression: deps.compression,
    bodyBytesMax: Math.min(bytesMax, deps.limits.bodyBytesMax),
  })

/** Handles `POST …/get`. */
export async function getMany(services: TableDeps, context: Context): Promise<Response> {
  const { tables } = services.deps
  const body = await bodyOf(services, context, KEYS_BYTES_MAX)
  const lookups = parseLookups(body)
  if (tables === undefined) return forwardRead(services, context, { body, key: lookups[0]?.key })
  return readResponse(context, `{${entriesMember(await tables.get(readOf(context), lookups))}}`)
}

/** Other unknown parameters of a GET are ignored, but a client would rely on these. */
function refuseRevisions({ req }: Context): void {
  if ((req.query('minRevision') ?? req.query('revision')) === undefined) return
  throw badRequest("Only a get takes 'minRevision' and 'revision': omit them.")
}

/** Handles `GET …/history/{key}`. */
export async function history(services: TableDeps, context: Context): Promise<Response> {
  const { tables } = services.deps
  const key = keyOf(context)
  refuseRevisions(context)
  if (tables === undefined) return forwardRead(services, context, { key })
  const page = await tables.history(readOf(context), key, pagingOf(context))
  return readResponse(context, pageJson(page))
}

/** Handles `GET …/keys`. */
export async function scan(services: TableDeps, context: Context): Promise<Response> {
  const { tables } = services.deps
  refuseRevisions(context)
  if (tables === undefined) return forwardRead(services, context, {})
  const page = await tables.scan(readOf(context), rangeOf(context), pagingOf(context))
  return readResponse(context, pageJson(page))
}

/** Handles `POST …/query`. */
export async function query(services: TableDeps, context: Context): Promise<Response> {
  const { tables } = services.deps
  const body = await bodyOf(services, context, QUERY_BYTES_MAX)
  if (tables === undefined) return forwardRead(services, context, { body })
  const { filter, orderBy, ...paging } = parseQuery(body)
  const page = await tables.query(readOf(context), { filter, orderBy }, paging)
  return readResponse(context, pageJson(page))
}

/** Handles `POST …/count`. */
export async function count(services: TableDeps, context: Context): Promise<Response> {
  const { tables } = services.deps
  const body = await bodyOf(services, context, QUERY_BYTES_MAX)
  if (tables === undefined) return forwardRead(services, context, { body })
  return readResponse(context, `{"count":${await tables.count(readOf(context), parseCount(body))}}`)
}
