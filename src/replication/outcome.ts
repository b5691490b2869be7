// The outcome of appends: one object for each leader, which every append fills anew, so that the
// hot path allocates none.
import { offset } from '../base/units.ts'
import type { AppendOutcome } from './partition.ts'

/** Each leader reuses one outcome object, so the append path does not allocate. */
export type MutableOutcome = { -readonly [K in keyof AppendOutcome]: AppendOutcome[K] }

const NONE = offset(-1)
const NO_INDEXES: readonly number[] = []

export const newOutcome = (): MutableOutcome => ({
  code: 0,
  baseOffset: NONE,
  endOffset: NONE,
  isDuplicate: false,
  logAppendTimeMs: -1,
  message: null,
  badRecordIndexes: NO_INDEXES,
})

/** Resets `outcome` for the next append and returns it. */
export function clearOutcome(outcome: MutableOutcome): MutableOutcome {
  outcome.code = 0
  outcome.baseOffset = NONE
  outcome.endOffset = NONE
  outcome.isDuplicate = false
  outcome.logAppendTimeMs = -1
  outcome.message = null
  outcome.badRecordIndexes = NO_INDEXES
  return outcome
}
