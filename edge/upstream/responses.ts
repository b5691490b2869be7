// Decodes the HTTP responses of brokers. It converts problem documents back into errors and
// validates numbers. A response from anything else, such as a proxy's error page, does not reveal
// whether the broker applied the request.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import { ProblemError } from '../problems.ts'

/** A broker's HTTP response. */
export interface BrokerResponse {
  readonly status: number
  readonly headers: Headers
  readonly body: Uint8Array
  /** The body of a streaming response. If it is set, `body` is empty. */
  readonly stream?: ReadableStream<Uint8Array> | null
}

const TYPE_PREFIX = 'urn:stratalog:problem:'

/** Kafka error codes for the problem types that a gateway raises itself. */
const CODES: Readonly<Record<string, number>> = {
  'unknown-topic': ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  'unknown-partition': ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  'topic-differs': ErrorCode.TOPIC_ALREADY_EXISTS,
  'too-large': ErrorCode.MESSAGE_TOO_LARGE,
  forbidden: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
  unauthenticated: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
}

const UNTRUSTED =
  'The brokers do not trust this gateway: give it the valid credentials of a principal in ' +
  'http.trusted.gateways'

/** Problem types that guarantee that the request was not applied. */
const NOT_APPLIED: readonly string[] = ['unavailable', 'too-busy']

/**
 * Statuses with which Cloudflare reports, also to Workers, that it never reached the origin:
 * connection refused, no route, and unknown name or tunnel. A broker of another cluster sends 421.
 */
const NEVER_REACHED: readonly number[] = [421, 521, 523, 530]

const codeNamed = (name: unknown): number | null =>
  typeof name === 'string' && Object.hasOwn(ErrorCode, name)
    ? ErrorCode[name as keyof typeof ErrorCode]
    : null

/** Parses the body as a JSON object or array. Returns an empty object if it is neither. */
export function jsonOf({ body }: BrokerResponse): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(new TextDecoder().decode(body))
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}
  } catch {
    return {}
  }
}

/** Maps each error to the response that caused it. */
const RESPONSES = new WeakMap<object, BrokerResponse>()

/** Returns the response from which `errorOf` created `error`, or null. */
export const responseOfError = (error: unknown): BrokerResponse | null =>
  typeof error === 'object' && error !== null ? (RESPONSES.get(error) ?? null) : null

/** Converts an error response to an error, and records the response for `responseOfError`. */
export function errorOf(response: BrokerResponse, isWrite: boolean): KafkaError | OperatingError {
  const error = classify(response, isWrite)
  RESPONSES.set(error, response)
  return error
}

/** Classifies an error response. A write with an unknown outcome becomes `fenced`. */
function classify(response: BrokerResponse, isWrite: boolean): KafkaError | OperatingError {
  const { type, kafkaError, detail, appended } = jsonOf(response)
  const text = typeof detail === 'string' ? detail : `The response has status ${response.status}`
  if (typeof type !== 'string' || !type.startsWith(TYPE_PREFIX)) {
    return invalidResponse(isWrite && !NEVER_REACHED.includes(response.status))
  }
  // A partly applied request must not be retried, whatever made the rest fail.
  if (appended !== undefined) return new KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR, text)
  const kind = type.slice(TYPE_PREFIX.length)
  if (kind === 'untrusted-gateway') return new OperatingError('refused', UNTRUSTED)
  if (NOT_APPLIED.includes(kind)) return new OperatingError('retry', text)
  if (kind === 'outcome-unknown') return new OperatingError(isWrite ? 'fenced' : 'retry', text)
  const code = codeNamed(kafkaError) ?? (Object.hasOwn(CODES, kind) ? CODES[kind] : undefined)
  if (code !== undefined) return new KafkaError(code, text)
  if (response.status < 500) return new KafkaError(ErrorCode.INVALID_REQUEST, text)
  return new OperatingError(isWrite ? 'fenced' : 'retry', text)
}

/**
 * Converts the failure of a forwarded request, so that the client gets the broker's own problem.
 * `feature` names what a broker without the route lacks.
 */
export function passedOn(error: unknown, feature: string): unknown {
  const rejection = error instanceof KafkaError ? responseOfError(error) : null
  if (rejection === null) return error
  const { type, title, detail, status: _, ...extensions } = jsonOf(rejection)
  if (type === `${TYPE_PREFIX}not-found`) {
    return new ProblemError({
      status: 501,
      type: 'unsupported',
      title: 'Not supported by the brokers',
      detail: `The brokers are of a release without ${feature}: upgrade all of them.`,
    })
  }
  const retryAfter = rejection.headers.get('retry-after')
  return new ProblemError({
    status: rejection.status as ProblemError['problem']['status'],
    type: String(type).slice(TYPE_PREFIX.length),
    title: String(title),
    detail: String(detail),
    extensions,
    headers: retryAfter === null ? {} : { 'retry-after': retryAfter },
  })
}

/** Creates the error for a response that does not follow the gateway's protocol. */
export const invalidResponse = (isWrite: boolean): OperatingError =>
  new OperatingError(
    isWrite ? 'fenced' : 'retry',
    "Invalid response from the broker's address: check that it points to a broker's HTTP port",
  )

/** Validates a non-negative integer from a response. Throws OperatingError if it is invalid. */
export function unsignedOf(value: unknown, isWrite = false): number {
  const number = typeof value === 'string' && value !== '' ? Number(value) : value
  if (typeof number === 'number' && Number.isSafeInteger(number) && number >= 0) return number
  throw invalidResponse(isWrite)
}
