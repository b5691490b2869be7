// The client's error type. It wraps a gateway's problem document (RFC 9457) or a network failure.
// The status alone decides whether a request is retriable.

/** A failed request. An aborted request throws the signal's reason instead. */
export class StratalogError extends Error {
  override name = 'StratalogError'
  /** A stable id such as `urn:stratalog:problem:unknown-topic`, or `about:blank` from a proxy. */
  declare readonly type: string
  /** The HTTP status, or 0 if there was no response. */
  declare readonly status: number
  /** The name of Kafka's error, if it is one. */
  declare readonly kafkaError: string | null
  /** The cause and the remedy. */
  declare readonly detail: string
  /**
   * The whole problem document, with fields such as `start` and `end` for an offset out of range.
   */
  declare readonly problem: Readonly<Record<string, unknown>>
  /** The gateway's Retry-After in ms. */
  declare readonly retryAfterMs: number

  constructor(
    status: number,
    problem: Readonly<Record<string, unknown>>,
    { cause, retryAfterMs = 0 }: { cause?: unknown; retryAfterMs?: number } = {},
  ) {
    const text = (name: string): string | null => {
      const value = problem[name]
      return typeof value === 'string' ? value : null
    }
    const detail = text('detail') ?? text('title') ?? `The answer was ${status}`
    super(detail, { cause })
    this.type = text('type') ?? 'about:blank'
    this.status = status
    this.kafkaError = text('kafkaError')
    this.detail = detail
    this.problem = problem
    this.retryAfterMs = retryAfterMs
  }
}

/** A write to a table or to dead jobs that may have happened, or may still happen. */
export class UnknownOutcomeError extends StratalogError {
  override name = 'UnknownOutcomeError'
}

/** Throws unless a failed write has certainly not happened. A proxy's 503 proves nothing. */
export function checkUnapplied(error: StratalogError): void {
  const { status, type, problem } = error
  if (status === 503 ? !type.startsWith('urn:stratalog') : status !== 429)
    throw new UnknownOutcomeError(status, problem, error)
}

/** Whether the same request may succeed later. */
export const isRetriable = (error: unknown): error is StratalogError =>
  error instanceof StratalogError &&
  error.status !== 501 &&
  (error.status === 0 || error.status === 408 || error.status === 429 || error.status >= 500)
