// The refusals of a placeholder on which its sender acts. A leader names each by a fixed text,
// because the relay's response has had no other field since release 0.4.0. `errorOf` is the only
// place that reads those texts, so they must never change.
import { ErrorCode, errorName } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { OVERTAKES } from '../../../broker/append/admission.ts'
import type { Refusal } from '../../../replication/partition.ts'

const code = ErrorCode.NOT_LEADER_OR_FOLLOWER

/** Each of these proves that nothing was appended. */
export const REFUSALS = {
  /** The broker does not lead. */
  notLed: { code, message: 'The leader is changing: retry' },
  /** The batch's route is no longer that of its client. */
  rerouted: { code, message: 'Another broker serves this partition now: refresh the metadata' },
  /** An earlier batch of the producer is missing. */
  overtakes: OVERTAKES,
} satisfies Record<string, Refusal>

type Reason = keyof typeof REFUSALS

const REASONS = new Map(
  Object.entries(REFUSALS).map(([name, one]) => [one.message, name as Reason]),
)

/** The error of a placeholder that was refused for a known reason. */
export class RefusedPlaceholder extends KafkaError {
  readonly reason: Reason

  constructor(reason: Reason) {
    super(REFUSALS[reason].code, REFUSALS[reason].message ?? '')
    this.reason = reason
  }
}

/** Returns the error for a leader's response. */
export function errorOf(errorCode: number, text: string): KafkaError {
  const reason = REASONS.get(text)
  return reason
    ? new RefusedPlaceholder(reason)
    : new KafkaError(errorCode, text || errorName(errorCode))
}

/** Whether an error is a refusal for this reason. */
export const isRefusal = (error: unknown, reason: Reason): boolean =>
  error instanceof RefusedPlaceholder && error.reason === reason
