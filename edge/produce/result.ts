// The result of a produce request: the offsets of its records, or the error to report. The JSON is
// built as a string, so the common case of a single range allocates no objects.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import { ProblemError, problemOf } from '../problems.ts'

/** A contiguous range of appended records. */
export interface AppendedRange {
  readonly partition: number
  readonly baseOffset: number
  /** Exclusive. Grows as adjacent records are appended. */
  endOffset: number
  /** Whether an earlier request had already appended the records. */
  readonly duplicate: boolean
}

/** Serializes the body of a produce response. */
export function resultJson(ranges: readonly AppendedRange[]): string {
  const [first] = ranges
  if (ranges.length === 1 && first !== undefined) return rangeJson(first)
  const count = ranges.reduce((sum, range) => sum + range.endOffset - range.baseOffset, 0)
  return `{"partitions":[${ranges.map(rangeJson).join(',')}],"count":${count}}`
}

const rangeJson = ({ partition, baseOffset, endOffset, duplicate }: AppendedRange): string =>
  `{"partition":${partition},"baseOffset":${baseOffset},"endOffset":${endOffset},` +
  `"duplicate":${duplicate}}`

/**
 * Picks the error to report if several partitions failed. An unknown outcome ranks first and a
 * retryable error last, because a retry is safe only if no partition appended anything.
 */
export const worstOf = (failures: readonly unknown[]): unknown =>
  failures.find((failure) => failure instanceof OperatingError && failure.kind === 'fenced') ??
  failures.find((failure) => !(failure instanceof OperatingError)) ??
  failures[0]

/** Adds the number of records already appended, if any, to the error of a failed request. */
export function partialFailure(failure: unknown, ranges: readonly AppendedRange[]): unknown {
  const appended = ranges.reduce((sum, range) => sum + range.endOffset - range.baseOffset, 0)
  const problem = appended === 0 ? null : problemOf(failure)
  if (problem === null) return failure
  const reason = problem.detail.replace(/\.$/, '')
  const detail = `${reason}; ${appended} records of the request were already appended.`
  return new ProblemError(
    { ...problem, detail, extensions: { ...problem.extensions, appended } },
    failure,
  )
}

/** Whether an error means that the cached topic or partition no longer exists. */
export const isUnknownTopic = (failure: unknown): boolean =>
  failure instanceof KafkaError && failure.code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
