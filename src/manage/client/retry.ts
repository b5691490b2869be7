// The client's retries. Transient error codes, lost connections and leader changes are retried
// with exponential backoff until a deadline. All other errors are thrown immediately.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { isRetry, sleep, withRetries } from '../../flow/backoff.ts'
import { CLIENT_RETRY } from '../../flow/retry-policies.ts'
import { createWebClock } from '../../platform/web-clock.ts'

/** The total time for which an operation is retried. */
export const RETRY_MS_MAX = 30_000
const clock = createWebClock()

const retriable: ReadonlySet<number> = new Set([
  ErrorCode.CORRUPT_MESSAGE,
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.REQUEST_TIMED_OUT,
  ErrorCode.BROKER_NOT_AVAILABLE,
  ErrorCode.REPLICA_NOT_AVAILABLE,
  ErrorCode.NETWORK_EXCEPTION,
  ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  ErrorCode.NOT_COORDINATOR,
  ErrorCode.NOT_ENOUGH_REPLICAS,
  ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  ErrorCode.NOT_CONTROLLER,
  ErrorCode.KAFKA_STORAGE_ERROR,
  ErrorCode.FENCED_LEADER_EPOCH,
  ErrorCode.UNKNOWN_LEADER_EPOCH,
  ErrorCode.OFFSET_NOT_AVAILABLE,
  ErrorCode.THROTTLING_QUOTA_EXCEEDED,
  ErrorCode.CONCURRENT_TRANSACTIONS,
  ErrorCode.UNSTABLE_OFFSET_COMMIT,
])

/** Whether a Kafka error code is transient. */
export const isRetriableCode = (code: number): boolean => retriable.has(code)

/**
 * Interprets a code from the broker that the metadata names as leader. That broker may not have
 * heard of a new topic yet. If the topic was deleted, the next metadata lookup reports it.
 */
export const leaderCode = (code: number): number =>
  code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION ? ErrorCode.LEADER_NOT_AVAILABLE : code

/** Whether an error is transient. */
export function isRetriable(error: unknown): boolean {
  if (error instanceof KafkaError) return isRetriableCode(error.code)
  return isRetry(error)
}

/**
 * Throws KafkaError unless `code` is 0. `action` starts the message, as in `Cannot read orders`.
 */
export function check(code: number, action: string, message?: string | null): void {
  if (code === ErrorCode.NONE) return
  const detail = message === null || message === undefined || message === '' ? '' : `: ${message}`
  throw new KafkaError(code, `${action}${detail}`)
}

/** Runs `work` and retries transient errors until `RETRY_MS_MAX` elapses or `stopped` aborts. */
export function retrying<Result>(
  stopped: AbortSignal,
  work: () => Promise<Result>,
): Promise<Result> {
  const deadlineMs = clock.monotonicMs() + RETRY_MS_MAX
  const isRetryable = (error: unknown): boolean => isRetriable(error) && !stopped.aborted
  return withRetries({ clock, signal: stopped, deadlineMs, isRetryable }, CLIENT_RETRY, () =>
    work(),
  )
}

/** Waits, or rejects as soon as `stopped` aborts. */
export const pause = (ms: number, stopped: AbortSignal): Promise<void> => sleep(clock, ms, stopped)
