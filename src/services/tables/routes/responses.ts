// The responses and problems of the table routes. No cache may keep any of them, because a later
// linearizable read must see later writes.
import type { Context } from 'hono'
import { callerOf } from '../../../../edge/auth/guard.ts'
import { JSON_TYPE } from '../../../../edge/media-types.ts'
import { ProblemError, badRequest, problemOf, type Problem } from '../../../../edge/problems.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import { PARTS, type ResponseParts } from '../../../ports/web-socket.ts'
import { TABLE_HEADER } from './forward.ts'

/** The headers of every response. */
export const HEADERS: Readonly<Record<string, string>> = {
  'cache-control': 'no-store',
  'x-content-type-options': 'nosniff',
  [TABLE_HEADER]: '1',
}

/** The headers of a JSON response. */
export const JSON_HEADERS: Readonly<Record<string, string>> = {
  ...HEADERS,
  'content-type': JSON_TYPE,
}

const TOO_LARGE =
  "The write exceeds the table's max.message.bytes or the limit of a request, and nothing has " +
  'changed: write smaller values, or fewer in one batch.'
const encoder = new TextEncoder()

/** Creates a response that a broker can send without a stream. */
export function responseOf(
  body: ResponseParts['body'],
  headers: ResponseParts['headers'],
  status = 200,
): Response {
  // The cast is safe because values are never backed by a SharedArrayBuffer.
  const response: Response & { [PARTS]?: ResponseParts } = new Response(
    body as string | Uint8Array<ArrayBuffer>,
    { status, headers },
  )
  response[PARTS] = { status, headers, body }
  return response
}

/** Confirms the reader's access, charges its quota and responds with JSON. */
export async function readResponse(
  context: Context,
  json: string,
  { headers, status }: Omit<ResponseParts, 'body'> = { headers: JSON_HEADERS, status: 200 },
): Promise<Response> {
  const body = encoder.encode(json)
  await callerOf(context)?.respond(body.length)
  return responseOf(body, headers, status)
}

/** Serializes a problem that is an ordinary result, without the cost of an exception. */
export function resultProblem(
  { status, type, title, detail, headers }: Problem,
  members = '',
): Response {
  const json = JSON.stringify({ type: `urn:stratalog:problem:${type}`, title, status, detail })
  const all = { ...HEADERS, ...headers, 'content-type': 'application/problem+json' }
  return responseOf(members === '' ? json : `${json.slice(0, -1)},${members}}`, all, status)
}

/** The problem of a key that does not exist. */
export const NO_KEY: Problem = {
  status: 404,
  type: 'unknown-key',
  title: 'No such key',
  detail: 'The key was never written, is deleted or has expired.',
}

/** The problem of a condition that does not hold. */
export const CONDITION_FAILED: Problem = {
  status: 412,
  type: 'condition-failed',
  title: 'Condition failed',
  detail: 'A key has another revision than expected, so nothing has changed: read it again.',
}

/** Creates the error for a table that does not exist. */
export const unknownTable = (): KafkaError =>
  new KafkaError(
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    'The table does not exist: create it with PUT /v1/tables/{table}.',
  )

/** Words an error for the client of a table. Only a write can have an unknown outcome. */
export function tableError(error: unknown, isWrite: boolean): unknown {
  const problem = problemOf(error)
  if (problem === null) return error
  const { status, type, detail } = problem
  const isInvalid = error instanceof KafkaError && error.code === ErrorCode.INVALID_REQUEST
  if (isInvalid || (type === 'invalid-record' && !isWrite)) return badRequest(detail)
  if (status === 413 && isWrite) return new ProblemError({ ...problem, detail: TOO_LARGE }, error)
  if (type === 'unknown-topic') {
    const named = { type: 'unknown-table', title: 'No such table', detail: unknownTable().message }
    return new ProblemError({ ...problem, ...named, headers: HEADERS }, error)
  }
  if (status !== 504) return error
  if (!isWrite) return new OperatingError('retry', detail, error)
  const advice = 'The write may have happened: read the key before you repeat it.'
  if (detail.endsWith(advice)) return error
  return new ProblemError({ ...problem, detail: `${detail.replace(/\.$/, '')}. ${advice}` }, error)
}
