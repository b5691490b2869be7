// Turns a request-wide failure into a value. Most admin responses have no top-level error code, so
// their handlers repeat the error for every item.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../base/errors.ts'

/** Maps a failed metadata log write to a client error. Returns null if there is no mapping. */
const toKafkaError = (error: OperatingError): KafkaError | null => {
  if (error.kind === 'retry' || error.kind === 'closed') {
    return new KafkaError(ErrorCode.NOT_CONTROLLER, error.message)
  }
  // The outcome is unknown. A timeout tells clients to check before they retry.
  if (error.kind === 'fenced') return new KafkaError(ErrorCode.REQUEST_TIMED_OUT, error.message)
  return null
}

/**
 * Resolves to the result of `work` or to its KafkaError. Recoverable metadata log failures become
 * KafkaErrors. All other errors are rethrown.
 */
export const orKafkaError = <T>(work: Promise<T>): Promise<T | KafkaError> =>
  work.catch((error: unknown) => {
    if (error instanceof KafkaError) return error
    const mapped = error instanceof OperatingError ? toKafkaError(error) : null
    if (mapped !== null) return mapped
    throw error
  })
