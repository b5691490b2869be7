// Classifies broker errors for streams: the topic was deleted, another gateway appended first, or
// the outcome of an append is unknown.
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../src/base/errors.ts'

/** Whether `error` is a KafkaError with one of `codes`. */
export const hasCode = (error: unknown, ...codes: readonly number[]): boolean =>
  error instanceof KafkaError && codes.includes(error.code)

/** Whether the topic no longer exists. */
export const isTopicMissing = (error: unknown): boolean =>
  hasCode(error, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)

/** Whether the log rejected a batch because another gateway appended first. */
export const isOvertaken = (error: unknown): boolean =>
  hasCode(error, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode.DUPLICATE_SEQUENCE_NUMBER)

/** Whether an append may have happened although it failed. */
export const isOutcomeUnknown = (error: unknown): boolean =>
  error instanceof OperatingError && error.kind === 'fenced'
