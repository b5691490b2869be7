// Error responses. Every error becomes an RFC 9457 problem document with a stable `type`, the Kafka
// error name if there is one, and a `detail` that says what to do. A problem never echoes the
// request. Routes throw errors, and this file maps them to HTTP statuses.
import type { Context } from 'hono'
import type { ContentfulStatusCode } from 'hono/utils/http-status'
import { ErrorCode } from '../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../src/base/errors.ts'
import { faultOf } from '../src/services/schemas/ports/payloads.ts'

/** The content of an error response. */
export interface Problem {
  readonly status: ContentfulStatusCode
  /** Last segment of the `type` URN, in letters and dashes. */
  readonly type: string
  /** A short summary, identical for all problems of one type. */
  readonly title: string
  /** One sentence with the cause and the remedy. */
  readonly detail: string
  /** Extension members of the document. */
  readonly extensions?: Readonly<Record<string, unknown>>
  /** Extra response headers. */
  readonly headers?: Readonly<Record<string, string>>
}

/** Thrown by a route to reject a request. */
export class ProblemError extends Error {
  override name = 'ProblemError'
  readonly problem: Problem

  constructor(problem: Problem, cause?: unknown) {
    super(problem.detail, cause === undefined ? undefined : { cause })
    this.problem = problem
  }
}

/** Creates a 400 problem for an invalid request. A retry would fail again. */
export const badRequest = (detail: string, extensions: Problem['extensions'] = {}): ProblemError =>
  new ProblemError({
    status: 400,
    type: 'bad-request',
    title: 'Bad request',
    detail,
    extensions,
  })

/** Creates a 403 problem. `action` is a verb phrase such as "read this topic". */
export const forbidden = (action: string, remedy = 'ask for a grant'): ProblemError =>
  new ProblemError({
    status: 403,
    type: 'forbidden',
    title: 'Not allowed',
    detail: `Your credentials do not allow you to ${action}; ${remedy}.`,
  })

/**
 * Creates the 401 problem. It is the same for all causes, so clients cannot probe for users or
 * keys. It offers no Basic challenge, because a browser would then remember and resend the
 * password.
 */
export const unauthenticated = (reason?: string): ProblemError =>
  new ProblemError({
    status: 401,
    type: 'unauthenticated',
    title: 'Authentication required',
    detail: reason
      ? `The credential is refused: ${reason}.`
      : 'Send a valid API key or an unexpired token as Authorization: Bearer, or the name and ' +
        'password of a cluster user as Authorization: Basic.',
    headers: { 'www-authenticate': 'Bearer realm="stratalog"' },
  })

/** Creates a 429 problem for a client that must wait. */
export const quotaExceeded = (seconds: number): ProblemError =>
  new ProblemError({
    status: 429,
    type: 'quota',
    title: 'Quota exceeded',
    detail: 'Retry after the time in Retry-After, and batch more records into each request.',
    headers: { 'retry-after': String(Math.min(Math.ceil(seconds), 3600)) },
  })

const RETRY_AFTER = { 'retry-after': '1' }

/** Status, problem type and title by Kafka error code. Other codes map to 500. */
const KAFKA_PROBLEMS: Readonly<Record<number, readonly [ContentfulStatusCode, string, string]>> = {
  [ErrorCode.OFFSET_OUT_OF_RANGE]: [416, 'offset-out-of-range', 'Offset out of range'],
  [ErrorCode.CORRUPT_MESSAGE]: [400, 'corrupt-batch', 'Corrupt record batch'],
  [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]: [404, 'unknown-topic', 'No such topic or partition'],
  [ErrorCode.LEADER_NOT_AVAILABLE]: [503, 'no-leader', 'Leader not available'],
  [ErrorCode.NOT_LEADER_OR_FOLLOWER]: [503, 'no-leader', 'Leader not available'],
  [ErrorCode.NOT_ENOUGH_REPLICAS]: [503, 'too-few-replicas', 'Too few replicas are running'],
  [ErrorCode.REQUEST_TIMED_OUT]: [504, 'outcome-unknown', 'Outcome unknown'],
  [ErrorCode.MESSAGE_TOO_LARGE]: [413, 'too-large', 'Too large'],
  [ErrorCode.INVALID_TOPIC_EXCEPTION]: [400, 'invalid-topic', 'Invalid topic name'],
  [ErrorCode.INVALID_TIMESTAMP]: [400, 'invalid-timestamp', 'A timestamp is out of bounds'],
  [ErrorCode.TOPIC_AUTHORIZATION_FAILED]: [403, 'forbidden', 'Not allowed'],
  [ErrorCode.TOPIC_ALREADY_EXISTS]: [409, 'topic-exists', 'Topic already exists'],
  [ErrorCode.INVALID_PARTITIONS]: [400, 'invalid-partitions', 'Invalid partition count'],
  [ErrorCode.INVALID_REPLICATION_FACTOR]: [400, 'invalid-replicas', 'Invalid replication factor'],
  [ErrorCode.INVALID_CONFIG]: [400, 'invalid-settings', 'Invalid topic setting'],
  [ErrorCode.TOPIC_DELETION_DISABLED]: [403, 'policy', 'Forbidden by cluster policy'],
  [ErrorCode.POLICY_VIOLATION]: [403, 'policy', 'Forbidden by cluster policy'],
  [ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER]: [409, 'sequence-gap', 'Sequence gap'],
  [ErrorCode.OPERATION_NOT_ATTEMPTED]: [409, 'too-many-siblings', 'Too many siblings'],
  [ErrorCode.INVALID_PRODUCER_EPOCH]: [403, 'fenced', 'Producer fenced by a newer epoch'],
  [ErrorCode.KAFKA_STORAGE_ERROR]: [503, 'storage', 'Broker storage unavailable'],
  [ErrorCode.COORDINATOR_LOAD_IN_PROGRESS]: [503, 'no-coordinator', 'Coordinator unavailable'],
  [ErrorCode.COORDINATOR_NOT_AVAILABLE]: [503, 'no-coordinator', 'Coordinator unavailable'],
  [ErrorCode.NOT_COORDINATOR]: [503, 'no-coordinator', 'Coordinator unavailable'],
  [ErrorCode.UNKNOWN_MEMBER_ID]: [409, 'group-in-use', 'The group has members'],
  [ErrorCode.INCONSISTENT_GROUP_PROTOCOL]: [409, 'group-type', 'The group is of another type'],
  [ErrorCode.INVALID_SESSION_TIMEOUT]: [400, 'invalid-lease', 'Invalid lease duration'],
  [ErrorCode.INVALID_GROUP_ID]: [400, 'invalid-group', 'Invalid group name'],
  [ErrorCode.OFFSET_METADATA_TOO_LARGE]: [413, 'too-large', 'Too large'],
  [ErrorCode.INVALID_RECORD]: [400, 'invalid-record', 'Invalid record'],
  [ErrorCode.UNSUPPORTED_VERSION]: [501, 'unsupported', 'Not supported by the brokers'],
  [ErrorCode.THROTTLING_QUOTA_EXCEEDED]: [429, 'quota', 'Quota exceeded'],
}

const nameOf = (code: number): string =>
  Object.entries(ErrorCode).find(([, value]) => value === code)?.[0] ?? 'UNKNOWN_SERVER_ERROR'

/** Maps an error to a problem. Returns null for a bug, whose details must not reach clients. */
export function problemOf(error: unknown): Problem | null {
  if (error instanceof ProblemError) return error.problem
  if (error instanceof KafkaError) {
    const name = nameOf(error.code)
    const fault = faultOf(error.message)
    if (fault !== null) {
      const [title, extensions] = [
        'A record does not fit its schema',
        { kafkaError: name, ...fault },
      ]
      return { status: 422, type: 'schema-violation', title, detail: error.message, extensions }
    }
    const [status, type, title] = KAFKA_PROBLEMS[error.code] ?? [
      500,
      'refused',
      'Rejected by broker',
    ]
    const headers = status === 503 || status === 429 ? RETRY_AFTER : {}
    return { status, type, title, detail: error.message, extensions: { kafkaError: name }, headers }
  }
  if (!(error instanceof OperatingError)) return null
  const { kind, message: detail } = error
  if (kind === 'fenced') {
    return { status: 504, type: 'outcome-unknown', title: 'Outcome unknown', detail }
  }
  if (kind === 'absent') return { status: 404, type: 'not-found', title: 'Not found', detail }
  return {
    status: 503,
    type: 'unavailable',
    title: 'Service unavailable',
    detail,
    headers: RETRY_AFTER,
  }
}

/** Serializes a problem as an HTTP response. */
export function problemResponse(context: Context, problem: Problem): Response {
  const { status, type, title, detail, extensions, headers } = problem
  const body = { type: `urn:stratalog:problem:${type}`, title, status, detail, ...extensions }
  return context.body(JSON.stringify(body), status, {
    ...headers,
    'content-type': 'application/problem+json',
  })
}

/** Responds to an exception of a route. One that is no problem is a bug, and is reported. */
export function failureResponse(
  context: Context,
  error: unknown,
  deps: { failed(error: unknown, method: string, path: string): void },
  adapt = (_: Context, problem: Problem): Problem => problem,
): Response {
  const problem = problemOf(error)
  if (problem !== null) return problemResponse(context, adapt(context, problem))
  deps.failed(error, context.req.method, context.req.path)
  return problemResponse(context, {
    status: 500,
    type: 'internal',
    title: 'The request failed',
    detail: 'See the gateway log for the cause.',
  })
}
